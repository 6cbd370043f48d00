// Results of earlier runs: how long suites take, and which passed on the current working tree.
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { root } from './run-limited.mjs';
import { treeId } from './working-tree.mjs';

/** Committed, in seconds, for machines that have measured nothing yet. It does not count as a change of the files. */
const COMMITTED = 'test/durations.json';
const GUESSES_MS = { contract: 60_000, machines: 360_000, e2e: 90_000, chaos: 120_000 };

const read = (file) => (existsSync(file) ? JSON.parse(readFileSync(file, 'utf8')) : {});
const write = (file, value) => writeFileSync(file, `${JSON.stringify(value, undefined, 2)}\n`);

/** @param {string} folder for the files of this machine, which git ignores */
export const openRecord = (folder) => {
  const tree = treeId([COMMITTED]);
  const [measuredFile, passedFile, committedFile] = [join(folder, 'durations.json'), join(folder, 'passed.json'), join(root, COMMITTED)];
  const before = read(passedFile);
  const passed = tree !== undefined && before.tree === tree ? before.suites : {};
  const [measured, committed] = [read(measuredFile), read(committedFile)];
  return {
    tree: tree ?? '',
    /** The counts of a suite that has passed with these files. */
    passedBefore: ({ name }) => passed[name],
    /** Adds the expected duration: the local measurement, otherwise the committed one, otherwise a guess. */
    expect: (suite) => {
      const known = measured[suite.name] ?? committed[suite.name];
      return { ...suite, isMeasured: known !== undefined, expectedMs: known === undefined ? (suite.expectedMs ?? GUESSES_MS[suite.part] ?? 120_000) : known * 1000 };
    },
    remember: ({ suite, passed: count, skipped, durationMs }) => {
      measured[suite.name] = Math.ceil(durationMs / 1000);
      write(measuredFile, measured);
      passed[suite.name] = { passed: count, skipped };
      // A file may have changed while the suite ran.
      if (tree !== undefined && treeId([COMMITTED]) === tree) write(passedFile, { tree, suites: passed });
    },
    /** For other machines. */
    commitDurations: () => write(committedFile, Object.fromEntries(Object.entries({ ...committed, ...measured }).sort(([one], [other]) => (one < other ? -1 : 1)))),
  };
};

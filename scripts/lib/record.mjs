// Results of earlier runs: how long suites take, and which passed on the current working tree.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { COMMITTED, readJson as read, withDuration } from './durations.mjs';
import { root } from './run-limited.mjs';
import { treeId } from './working-tree.mjs';

/** Lets another machine resume the gate. */
export const GATE_RESULTS = 'test/gate/results.generated.json';
/** What `--record` writes. It does not count as a change of the files. */
export const RECORDED = [COMMITTED, GATE_RESULTS];

/**
 * Returns the id of the files under test.
 * @type {() => string | undefined}
 */
export const testedTree = () => treeId(RECORDED);

const write = (file, value) => writeFileSync(file, `${JSON.stringify(value, undefined, 2)}\n`);

/** @param {string} folder for the files of this machine, which git ignores */
export const openRecord = (folder) => {
  const tree = testedTree();
  const [measuredFile, passedFile, committedFile] = [join(folder, 'durations.json'), join(folder, 'passed.json'), join(root, COMMITTED)];
  const before = read(passedFile);
  const passed = tree !== undefined && before.tree === tree ? before.suites : {};
  const [measured, committed] = [read(measuredFile), read(committedFile)];
  return {
    /** The counts of a suite that has passed with these files. */
    passedBefore: ({ name }) => passed[name],
    /** Adds the expected duration: the local measurement, otherwise the committed one, otherwise a guess. */
    expect: (suite) => withDuration(suite, { ...committed, ...measured }),
    remember: ({ suite, passed: count, skipped, durationMs }) => {
      measured[suite.name] = Math.ceil(durationMs / 1000);
      write(measuredFile, measured);
      passed[suite.name] = { passed: count, skipped };
      // A file may have changed while the suite ran.
      if (tree !== undefined && testedTree() === tree) write(passedFile, { tree, suites: passed });
    },
    /** For other machines. */
    commitDurations: () => write(committedFile, Object.fromEntries(Object.entries({ ...committed, ...measured }).sort(([one], [other]) => (one < other ? -1 : 1)))),
  };
};

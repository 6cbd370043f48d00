// The gate's results for one tree. Failures are kept too, so that resuming cannot turn one into a pass.
import { renameSync, writeFileSync } from 'node:fs';
import { readJson } from './durations.mjs';

/** @typedef {import('./run-suite.mjs').Result} Result */
/** @typedef {{ result?: Result, earlierFailures?: number }} Entry */

/** @type {(entry: Entry) => number} */
const failuresOf = ({ result, earlierFailures = 0 }) => earlierFailures + (result?.failed > 0 ? 1 : 0);

/**
 * A suite's notes quote its output, which can have paths and passwords.
 * @type {(entry: Entry) => Entry}
 */
const withoutOutput = ({ result, earlierFailures }) => {
  const notes = result?.failed > 0 ? [`${result.failedTitles?.join('; ') || 'the suite'}\nSee its log on the machine that ran it.`] : [];
  return { result: result && { ...result, notes }, earlierFailures };
};

/**
 * @param {string} file
 * @param {() => string | undefined} currentTree returns the id of the files as they are now
 * @param {string} sharedFile has the results of other machines; `share` adds this one's
 * @returns {{ tree?: string, resultOf: (suite: object) => Result | undefined, keep: (result: Result) => void, forget: (suite: object) => void,
 *   share: () => void }}
 */
export const openGateRecord = (file, currentTree, sharedFile) => {
  const tree = currentTree();
  /** Results that belong to no known tree. They are reported, but not stored. */
  const unstored = new Map();
  const entriesIn = (path) => {
    const stored = readJson(path);
    return tree !== undefined && stored.tree === tree ? stored.suites : {};
  };
  const read = () => {
    const [own, shared] = [file, sharedFile].map(entriesIn);
    const adopted = Object.entries(shared).filter(([name, entry]) => own[name] === undefined || failuresOf(entry) > failuresOf(own[name]));
    return { ...own, ...Object.fromEntries(adopted) };
  };
  const write = (name, entry) => {
    writeFileSync(`${file}.${process.pid}`, JSON.stringify({ tree, suites: { ...read(), [name]: entry } }));
    renameSync(`${file}.${process.pid}`, file);
  };
  return {
    tree,
    resultOf: (suite) => {
      const { result, earlierFailures } = read()[suite.name] ?? {};
      return unstored.get(suite.name) ?? (result && { ...result, suite, earlierFailures });
    },
    keep: ({ suite, ...result }) => {
      if (result.stopped && result.failed === 0) return;
      if (tree !== undefined && currentTree() === tree) write(suite.name, { ...read()[suite.name], result });
      else unstored.set(suite.name, { ...result, suite, isOfOtherFiles: true });
    },
    forget: ({ name }) => {
      const entry = read()[name];
      if (entry?.result !== undefined) write(name, { earlierFailures: failuresOf(entry) });
    },
    share: () => {
      const known = Object.entries(read()).filter(([, entry]) => entry.result !== undefined || failuresOf(entry) > 0);
      const entries = [...Object.entries(entriesIn(sharedFile)), ...known].map(([name, entry]) => [name, withoutOutput(entry)]);
      if (entries.length > 0) writeFileSync(sharedFile, `${JSON.stringify({ tree, suites: Object.fromEntries(entries) }, undefined, 2)}\n`);
    },
  };
};

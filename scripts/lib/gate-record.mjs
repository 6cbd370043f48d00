// The gate's results for one tree. Failures are kept too, so that resuming cannot turn one into a pass.
import { renameSync, writeFileSync } from 'node:fs';
import { readJson } from './durations.mjs';

/** @typedef {import('./run-suite.mjs').Result} Result */

/**
 * @param {string} file
 * @param {() => string | undefined} currentTree returns the id of the files as they are now
 * @returns {{ tree?: string, resultOf: (suite: object) => Result | undefined, keep: (result: Result) => void, forget: (suite: object) => void }}
 */
export const openGateRecord = (file, currentTree) => {
  const tree = currentTree();
  /** Results that belong to no known tree. They are reported, but not stored. */
  const unstored = new Map();
  const read = () => {
    const stored = readJson(file);
    return tree !== undefined && stored.tree === tree ? stored.suites : {};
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
      const { result, earlierFailures = 0 } = read()[name] ?? {};
      if (result !== undefined) write(name, { earlierFailures: earlierFailures + (result.failed > 0 ? 1 : 0) });
    },
  };
};

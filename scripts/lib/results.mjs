// Collects the result of each suite, and reruns failed suites on request.

/** These parts do not depend on servers or on machine load, except journeys: a second run must not hide a lost write. */
const NEVER_REPEATED = ['check', 'unit', 'simulation', 'model', 'journey'];

/** Narrows a group of chaos cells to the failed cell, if exactly one failed. */
const whatFailed = ({ suite, failedTitles = [] }) =>
  suite.env.HOLDFAST_CHAOS !== undefined && failedTitles.length === 1 && failedTitles[0].split('/').length > 4 ? { ...suite, env: { HOLDFAST_CHAOS: failedTitles[0] } } : suite;

/**
 * @param {{ run: (suite: object) => Promise<object>, remember: (result: object) => void, repeatsFailed: boolean, lanes: number }} options
 *   `run` returns a suite's counts; `remember` is called for suites that passed at once. With `repeatsFailed` a suite that failed is run once more in
 *   all `lanes`, and counts as passed when it passes then.
 * @returns {{ results: Map<string, object>, unstable: object[], runAndKeep: (suite: object) => Promise<object | undefined> }}
 *   `runAndKeep` returns the suite to rerun; `unstable` lists the first results of the suites that passed only on the rerun
 */
export const collectResults = ({ run, remember, repeatsFailed, lanes }) => {
  const results = new Map();
  const unstable = [];
  const keep = (result) => {
    results.set(result.suite.name, result);
    if (result.failed === 0 && !result.stopped) remember(result);
  };
  const runAndKeep = async (suite) => {
    const before = results.get(suite.name);
    const result = await run(suite);
    if (before === undefined) {
      keep(result);
      const isRepeated = repeatsFailed && result.failed > 0 && !result.stopped && !NEVER_REPEATED.includes(suite.part);
      return isRepeated ? { ...whatFailed(result), lanes, isRepeat: true } : undefined;
    }
    if (result.failed === 0 && !result.stopped) {
      unstable.push(before);
      results.set(suite.name, { ...result, passed: Math.max(result.passed, before.passed + before.failed), durationMs: before.durationMs });
    }
    return undefined;
  };
  return { results, unstable, runAndKeep };
};

/**
 * Adds one failure if suites were interrupted or never started.
 * @type {(results: import('./run-suite.mjs').Result[], notStarted: { name: string }[]) => import('./run-suite.mjs').Result[]}
 */
export const withInterruption = (results, notStarted) => {
  const names = [...results.filter(({ stopped }) => stopped).map(({ suite }) => suite), ...notStarted].map(({ name }) => name);
  if (names.length === 0) return results;
  const notes = [`A signal or CI's time limit stopped the run.\nUnfinished (${names.length}): ${names.join(', ')}`];
  return [...results, { suite: { name: 'runner', part: 'runner' }, passed: 0, failed: 1, skipped: 0, durationMs: 0, stopped: false, notes }];
};

// The report with which the gate ends.
import { clock, countsOf, failureLines, plural, section, sumOf } from './summary.mjs';

/** @typedef {import('./run-suite.mjs').Result} Result */

/** @type {(chapter: { title: string, status: string }) => string[]} */
const expectedFailuresOf = ({ title, status }) => (status === 'passed' ? (/ \(expected failures: (.+)\)$/.exec(title)?.[1].split(', ') ?? []) : []);

/** @type {(word: string, durationMs: number, text: string) => string} */
const row = (word, durationMs, text) => `${word.padEnd(7)} ${clock(durationMs).padStart(6)}  ${text}`;

/** @type {(result: Result) => string[]} */
const rowsOf = (result) => {
  const remarks = [
    countsOf(result),
    ...(result.earlierFailures > 0 ? [`UNSTABLE: ${plural(result.earlierFailures, 'earlier run')} of this tree failed`] : []),
    ...(result.isOfOtherFiles ? ['files changed during the run'] : []),
  ];
  return [
    row(result.failed > 0 ? 'FAILED' : 'ok', result.durationMs, `${result.suite.name}: ${remarks.join('; ')}`),
    ...(result.chapters ?? []).map(({ title, status, durationMs }) => row({ passed: 'ok', failed: 'FAILED' }[status] ?? 'not run', durationMs, `  ${title}`)),
  ];
};

/**
 * @param {import('./suites.mjs').Suite[]} suites
 * @param {(suite: object) => Result | undefined} resultOf
 * @returns {'failed' | 'incomplete' | 'unstable' | 'passed'}
 */
export const verdictOf = (suites, resultOf) => {
  const results = suites.map(resultOf);
  if (results.some((result) => result?.failed > 0)) return 'failed';
  if (results.some((result) => result === undefined || result.isOfOtherFiles)) return 'incomplete';
  return results.some(({ earlierFailures }) => earlierFailures > 0) ? 'unstable' : 'passed';
};

/**
 * Returns the time during which any suite ran, which leaves out the pauses of a resumed gate.
 * @type {(results: Result[]) => number}
 */
export const elapsedMs = (results) => {
  const spans = results.map(({ startedMs = 0, durationMs }) => [startedMs, startedMs + durationMs]).sort(([one], [other]) => one - other);
  let [totalMs, countedUntil] = [0, 0];
  for (const [start, end] of spans) {
    totalMs += Math.max(0, end - Math.max(start, countedUntil));
    countedUntil = Math.max(countedUntil, end);
  }
  return totalMs;
};

/**
 * Reports on the whole gate, also on parts that were run earlier or not at all. The last line is `N passed, N failed`.
 * @param {{ commit?: string, isDirty: boolean, tree?: string, suites: object[], resultOf: (suite: object) => Result | undefined }} gate
 * @returns {string}
 */
export const gateReport = ({ commit = 'unknown', isDirty, tree = 'unknown', suites, resultOf }) => {
  const resultsOf = (own) => own.flatMap((suite) => resultOf(suite) ?? []);
  const parts = [...new Set(suites.map(({ gatePart }) => gatePart))].map((part) => [part, suites.filter(({ gatePart }) => gatePart === part)]);
  const results = resultsOf(suites);
  const expected = results.flatMap(({ suite, chapters = [] }) => chapters.flatMap(expectedFailuresOf).map((id) => ({ id, name: suite.name })));
  const ids = [...new Set(expected.map(({ id }) => id))].sort();
  const whereSeen = (id) => `${id}: ${[...new Set(expected.filter((each) => each.id === id).map(({ name }) => name))].join(', ')}`;
  const notRun = parts.flatMap(([part, own]) => {
    const names = own.filter((suite) => resultOf(suite) === undefined).map(({ name }) => name);
    return names.length === 0 ? [] : [`${part}: ${names.length === own.length ? 'the whole part' : names.join(', ')}`];
  });
  return [
    `Commit: ${commit}`,
    `Tree:   ${tree} (${isDirty ? 'dirty' : 'clean'})`,
    ...parts.flatMap(([part, own]) => section(`Part ${part}: ${verdictOf(own, resultOf)}`, resultsOf(own).flatMap(rowsOf))),
    ...section(`Expected failures: ${ids.length}, seen ${plural(expected.length, 'time')}`, ids.map(whereSeen)),
    ...section('Not run:', notRun),
    ...section('Failed:', failureLines(results)),
    '',
    `Gate: ${verdictOf(suites, resultOf)}. ${results.length} of ${suites.length} suites have run, in ${clock(elapsedMs(results))}.`,
    countsOf(sumOf(results)),
  ].join('\n');
};

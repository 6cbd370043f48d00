// What is printed about suites, while they run and at the end.

const MINUTE = 60_000;
const SLOWEST = 15;
const NAMES_SHOWN = 10;

export const clock = (ms) => `${Math.floor(ms / MINUTE)}:${String(Math.floor((ms % MINUTE) / 1000)).padStart(2, '0')}`;
export const plural = (count, what) => `${count} ${what}${count === 1 ? '' : 's'}`;
export const sumOf = (results) => {
  const sum = (key) => results.reduce((total, result) => total + result[key], 0);
  return { passed: sum('passed'), failed: sum('failed'), skipped: sum('skipped'), durationMs: sum('durationMs') };
};
export const countsOf = ({ passed, failed, skipped }) => `${passed} passed, ${failed} failed${skipped > 0 ? `, ${skipped} skipped` : ''}`;

/** One line for a suite that has ended, and below it why tests failed. */
export const lineOf = (result, sinceMs) => {
  const word = result.failed > 0 ? 'FAILED' : result.stopped ? 'ended ' : 'ok    ';
  const notes = result.notes.map((note) => `   ${result.failed > 0 ? '✗' : '·'} ${note.replaceAll('\n', '\n   ')}`);
  return [`${clock(sinceMs).padStart(6)}  ${word} ${result.suite.name.padEnd(44)} ${countsOf(result).padEnd(24)} ${clock(result.durationMs)}`, ...notes].join('\n');
};

/** @param {{ results: object[], notStarted: object[], unstable: object[], sinceMs: number }} run the last line is `N passed, N failed` */
export const summaryOf = ({ results, notStarted, unstable, sinceMs }) => {
  const parts = [...new Set(results.map(({ suite }) => suite.part))].map((part) => {
    const own = results.filter(({ suite }) => suite.part === part);
    const sum = sumOf(own);
    return `${part.padEnd(10)} ${plural(own.length, 'suite').padEnd(12)} ${countsOf(sum).padEnd(36)} ${clock(sum.durationMs)}`;
  });
  const slowest = [...results].sort((one, other) => other.durationMs - one.durationMs).slice(0, SLOWEST);
  const names = (suites) => `${suites.slice(0, NAMES_SHOWN).map(({ name }) => name).join(', ')}${suites.length > NAMES_SHOWN ? ', …' : ''}`;
  const endedEarly = results.filter(({ stopped }) => stopped).map(({ suite }) => suite);
  const guards = notStarted.filter(({ reason }) => reason === 'changed');
  return [
    '',
    ...parts,
    ...(results.length > SLOWEST ? ['', 'Slowest suites:', ...slowest.map(({ suite, durationMs }) => `${clock(durationMs).padStart(6)}  ${suite.name}`)] : []),
    ...(endedEarly.length > 0 ? ['', `Ended before they were done, because the time was over: ${names(endedEarly)}.`] : []),
    ...(notStarted.length > 0 ? ['', `Not run, because no time was left: ${plural(notStarted.length, 'suite')}. ./holdfast test --all goes on with them.`] : []),
    ...(guards.length > 0 ? [`Of these, ${guards.length} guard what was changed: ${names(guards)}.`] : []),
    ...(unstable.length > 0 ? ['', `Unstable: failed at first and passed when run again by itself: ${names(unstable)}. See the failures above.`] : []),
    '',
    `Took ${clock(sinceMs)}. Whole output: tmp/test/.`,
    countsOf(sumOf(results)),
  ].join('\n');
};

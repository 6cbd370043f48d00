// What is printed about suites, while they run and at the end.

const MINUTE = 60_000;
const SLOWEST = 15;
const NOTES_SHOWN = 20;
const CAUSE_LENGTH_MAX = 400;
/** Lines of jest, the compiler and the linter that say what is wrong. */
const TELLING = /error|●|^[-+] |^(?:Expected|Received)/i;
/** Stack traces and quoted code. */
const SOURCE = /^(?:at |(?:> )?\d+ \||\| \^)/;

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
  const notes = result.notes.slice(0, NOTES_SHOWN).map((note) => `   ${result.failed > 0 ? '✗' : '·'} ${note.replaceAll('\n', '\n   ')}`);
  return [`${clock(sinceMs).padStart(6)}  ${word} ${result.suite.name.padEnd(44)} ${countsOf(result).padEnd(24)} ${clock(result.durationMs)}`, ...notes].join('\n');
};

/** @type {(title: string, lines: string[]) => string[]} */
export const section = (title, lines) => (lines.length === 0 ? [] : ['', title, ...lines.map((line) => `  ${line}`)]);

/**
 * One line for each failure: the suite, the test and the cause.
 * @type {(results: import('./run-suite.mjs').Result[]) => string[]}
 */
export const failureLines = (results) =>
  results.flatMap(({ suite, failed, notes }) => (failed > 0 ? notes.map((note) => `${suite.name}: ${inOneLine(note)}`) : []));

const inOneLine = (note) => {
  const [title, ...lines] = note.split('\n').map((line) => line.trim().replaceAll(/\s+/g, ' '));
  const all = lines.filter((line) => line !== '' && !SOURCE.test(line));
  const telling = all.filter((line, at) => TELLING.test(line) || all[at - 1]?.startsWith('●'));
  const cause = (all.join(' ').length > CAUSE_LENGTH_MAX && telling.length > 1 ? telling : all).join(' ').slice(0, CAUSE_LENGTH_MAX);
  return cause === '' ? title : `${title} — ${cause}`;
};

/** @param {{ results: object[], unstable: object[], leftOut?: object[], sinceMs: number }} run the last line is `N passed, N failed` */
export const summaryOf = ({ results, unstable, leftOut = [], sinceMs }) => {
  const parts = [...new Set(results.map(({ suite }) => suite.part))].map((part) => {
    const own = results.filter(({ suite }) => suite.part === part);
    const sum = sumOf(own);
    return `${part.padEnd(10)} ${plural(own.length, 'suite').padEnd(12)} ${countsOf(sum).padEnd(36)} ${clock(sum.durationMs)}`;
  });
  const slowest = [...results].sort((one, other) => other.durationMs - one.durationMs).slice(0, SLOWEST);
  return [
    '',
    ...parts,
    ...(results.length > SLOWEST ? ['', 'Slowest suites:', ...slowest.map(({ suite, durationMs }) => `${clock(durationMs).padStart(6)}  ${suite.name}`)] : []),
    '',
    `Took ${clock(sinceMs)}. Whole output: tmp/test/.`,
    ...section('NOT RUN: this machine is too slow to end them in time. Run them with ./holdfast test NAME.', leftOut.map(({ name }) => name)),
    ...section('Unstable: failed at first, and passed when run again by itself:', failureLines(unstable)),
    ...section('Failed:', failureLines(results)),
    countsOf(sumOf(results)),
  ].join('\n');
};

// The result of a suite: how many tests passed and failed, and in a few lines why.
import { existsSync, readFileSync } from 'node:fs';

const LINES_SHOWN = 30;

const readReport = (file) => (existsSync(file) ? JSON.parse(readFileSync(file, 'utf8')) : undefined);

/**
 * Counts of a run of jest. A file that could not be run counts as one failed test, and so does a run that ended badly although every
 * test passed (a crash, an open handle, the time limit). A run that the caller stopped has failed only if a file had failed before.
 */
export const countJest = (reportFile, { exitCode, timedOut, stopped, limitMs, output }) => {
  const results = readReport(reportFile);
  const counts = {
    passed: results?.numPassedTests ?? 0,
    failed: (results?.numFailedTests ?? 0) + (results?.numRuntimeErrorTestSuites ?? 0),
    skipped: (results?.numPendingTests ?? 0) + (results?.numTodoTests ?? 0),
  };
  const notes = results === undefined ? [] : failuresOf(results);
  const fail = (why) => {
    counts.failed += 1;
    notes.push(`${why}\n${lastLines(output)}`);
  };
  if (stopped) {
    if (results === undefined && /^FAIL /m.test(output)) fail('It was ended before its time, and a file had failed.');
  } else if (timedOut) fail(`It took longer than ${Math.round(limitMs / 60_000)} minutes and was ended.`);
  else if (results === undefined || counts.passed + counts.failed === 0) fail(`No test was run; jest ended with ${exitCode}.`);
  else if (exitCode !== 0 && counts.failed === 0) fail(`Every test passed, but jest ended with ${exitCode}.`);
  return { ...counts, notes, failedTitles: titlesOf(results) };
};

const titlesOf = (results) => (results?.testResults ?? []).flatMap((suite) => suite.assertionResults.filter(({ status }) => status === 'failed').map(({ title }) => title));

/** @type {(reportFile: string) => import('./run-suite.mjs').Chapter[]} */
export const chaptersOf = (reportFile) =>
  (readReport(reportFile)?.testResults ?? [])
    .flatMap(({ assertionResults }) => assertionResults)
    .map(({ title, status, duration }) => ({ title, status, durationMs: duration ?? 0 }));

/** Counts of `npm run check`: each of its parts is a test. */
export const countCheck = (reportFile, { exitCode, timedOut, stopped }) => {
  const results = readReport(reportFile) ?? [];
  const failed = results.filter((result) => !result.ok);
  const isLost = !stopped && (results.length === 0 || (exitCode !== 0 && failed.length === 0));
  return {
    passed: results.length - failed.length,
    failed: failed.length + (isLost ? 1 : 0),
    skipped: 0,
    notes: [...failed.map((result) => [`check ${result.name}`, ...result.tail.map((line) => `    ${line}`)].join('\n')), ...(isLost ? [timedOut ? 'It took too long and was ended.' : `It ended with ${exitCode}.`] : [])],
  };
};

const failuresOf = (results) => {
  return results.testResults.flatMap((suite) => {
    const failed = suite.assertionResults.filter((test) => test.status === 'failed');
    if (failed.length > 0) return failed.map((test) => `${test.fullName}\n${shorten(test.failureMessages.join('\n'))}`);
    return suite.status === 'failed' ? [`${suite.name}\n${shorten(suite.message)}`] : [];
  });
};

const lastLines = (output) => shorten(output.trimEnd().split('\n').slice(-LINES_SHOWN).join('\n'));

const shorten = (text) =>
  text
    .split('\n')
    .filter((line) => !/^\s+at .*node_modules/.test(line))
    .slice(0, LINES_SHOWN)
    .map((line) => `    ${line}`)
    .join('\n');

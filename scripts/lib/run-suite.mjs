// Runs one suite, and counts its tests.
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { chaptersOf, countCheck, countJest } from './counts.mjs';
import { makeOwnFolder, removeOwnFolder } from './own-folder.mjs';
import { nodeProgram, root, runLimited } from './run-limited.mjs';
import { TOOLING_TESTS } from './suites.mjs';

/**
 * @typedef {import('./suites.mjs').Suite & { testName?: string, isRepeat?: boolean }} Suite
 * @typedef {{ title: string, status: string, durationMs: number }} Chapter
 * @typedef {{ suite: Suite, passed: number, failed: number, skipped: number, durationMs: number, stopped: boolean, notes: string[],
 *   startedMs?: number, failedTitles?: string[], chapters?: Chapter[], earlierFailures?: number, isOfOtherFiles?: boolean }} Result
 */

const MINUTE = 60_000;
/** A suite's timeout is this multiple of its expected duration, and at least LIMIT_MS_MIN: enough for a busy machine, while a hung suite still ends. */
const LIMIT_FACTOR = 10;
const LIMIT_MS_MIN = 50 * MINUTE;
/** HOLDFAST_CHAOS may select every cell, so allow a whole day. */
const LIMIT_MS = process.env.HOLDFAST_CHAOS === undefined ? 0 : 24 * 60 * MINUTE;

const node = nodeProgram();

/** @type {(suite: Suite, jsonFile: string) => string[]} */
const jestCommand = (suite, jsonFile) => [
  ...[node, '--experimental-vm-modules', '--disable-warning=ExperimentalWarning', join(root, 'node_modules/jest/bin/jest.js')],
  ...[`--selectProjects=${suite.part}`, '--ci', '--json', `--outputFile=${jsonFile}`],
  // A test that failed may leave a client that writes for ever.
  '--forceExit',
  // Node.js frees little of a test file's modules, so the hundreds of files of `unit` need a worker that is replaced now and then.
  ...(suite.lanes > 1 || suite.name === 'unit' ? [`--maxWorkers=${suite.lanes}`, '--workerIdleMemoryLimit=1GB'] : ['--runInBand']),
  ...(suite.testName === undefined ? [] : [`--testNamePattern=${suite.testName}`]),
  // `check` runs these already, with coverage.
  ...(suite.name === 'unit'
    ? ['--testPathIgnorePatterns', '/node_modules/', 'test/tidy(\\.test|/(engine-names|modes))', '<rootDir>/(domain|workflows)/src/', ...TOOLING_TESTS]
    : []),
  ...(suite.files.length > 0 ? ['--runTestsByPath', ...suite.files.map((file) => join(root, file))] : []),
];

/**
 * Runs a suite in a folder of its own for temporary files.
 * @type {(suite: Suite, context: { logs: string, env: Record<string, string>, stop: AbortSignal }) => Promise<Result>}
 */
export const runSuite = async (suite, { logs, env, stop }) => {
  const fileName = `${suite.name.replaceAll(/[^\w.-]+/g, '-')}${suite.isRepeat ? '.repeat' : ''}`;
  const jsonFile = join(logs, `${fileName}.json`);
  rmSync(jsonFile, { force: true });
  const isCheck = suite.part === 'check';
  const limitMs = Math.max(LIMIT_MS_MIN, LIMIT_MS, suite.expectedMs * LIMIT_FACTOR);
  const folder = makeOwnFolder();
  const startedMs = Date.now();
  const ended = await runLimited(isCheck ? [node, join(root, 'scripts/check.mjs'), '--report', jsonFile] : jestCommand(suite, jsonFile), {
    timeoutMs: limitMs,
    logFile: join(logs, `${fileName}.log`),
    env: { ...env, ...suite.env, TMPDIR: folder, FORCE_COLOR: '0' },
    stop,
  });
  const left = await removeOwnFolder(folder);
  const counts = isCheck ? countCheck(jsonFile, ended) : countJest(jsonFile, { ...ended, limitMs });
  const notes = left.length > 0 && counts.failed === 0 && !ended.stopped ? [`It left behind, and the runner ended: ${left.join(', ')}.`] : [];
  const chapters = suite.part === 'journey' ? chaptersOf(jsonFile) : [];
  return { suite, chapters, startedMs, durationMs: ended.durationMs, stopped: ended.stopped, ...counts, notes: [...counts.notes, ...notes] };
};

// `./holdfast test undo`: undoes past fixes in a copy of the last commit, to show that the gate would notice.
import { execFileSync, spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { chmodSync, existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { CATCHES, DRAWS, SEED } from '../../test/gate/undone-fixes.mjs';
import { nodeProgram, root, runLimited } from './run-limited.mjs';
import { fileSuites } from './suites.mjs';
import { failureLines } from './summary.mjs';

/** @typedef {{ commit: string, subject: string }} Fix */
/** @typedef {import('./run-suite.mjs').Result} Result */
/** @typedef {{ logs: string, env: Record<string, string>, stop: AbortSignal }} Context */

const NOT_PRODUCT = ['test', 'scripts', '*.test.ts', '*.test-support.ts', '*.md', '*.generated.*'].map((path) => `:!${path}`);
const PACKAGES = ['domain', 'workflows', 'activities', 'infra', 'engines', 'client', 'api', 'worker', 'projector', 'cli', 'dashboard'];
const BUILD_MS = 10 * 60_000;
const TEST_MS = 10 * 60_000;

/** @returns {Fix[]} the fixes with the lowest SHA-256 of `SEED COMMIT` */
export const drawnFixes = () => {
  const lines = readFileSync(join(root, 'test/gate/fixes.txt'), 'utf8').trimEnd().split('\n');
  const keyOf = ({ commit }) => createHash('sha256').update(`${SEED} ${commit}`).digest('hex');
  const fixes = lines.map((line) => ({ commit: line.slice(0, 8), subject: line.slice(9) }));
  return fixes.sort((one, other) => (keyOf(one) < keyOf(other) ? -1 : 1)).slice(0, DRAWS);
};

/**
 * A catch is a test that passes with the fix and fails without it. A crash of jest, or a file that cannot be loaded, is none.
 * @type {(withFix: Result, withoutFix: Result) => string}
 */
export const catchVerdict = (withFix, withoutFix) => {
  if (withFix.stopped || withoutFix.stopped) return 'interrupted';
  if (withFix.failed > 0) return 'fails with the fix too';
  if (withoutFix.failedTitles.length > 0) return 'caught';
  return withoutFix.failed > 0 ? 'no test ran' : 'missed';
};

/**
 * Prints a table with a row for each fix.
 * @param {Fix[]} fixes
 * @param {Context} context
 * @returns {Promise<number>} how many were caught
 */
export const undoFixes = async (fixes, context) => {
  const copy = mkdtempSync(join(tmpdir(), 'holdfast-undo-'));
  const rows = [];
  try {
    checkOut(copy);
    for (const { commit, subject } of fixes) {
      const verdict = context.stop.aborted ? 'interrupted' : await tryFix(commit, copy, context);
      console.log(`${commit} ${verdict}`);
      rows.push([commit, subject, CATCHES[commit].suite, existsSync(patchFileOf(commit)) ? 'stored patch' : 'reversal', verdict]);
    }
  } finally {
    rmSync(copy, { recursive: true, force: true });
  }
  const header = ['commit', 'fix', 'suite', 'undone by', 'result'];
  for (const cells of [header, header.map(() => '---'), ...rows]) console.log(`| ${cells.join(' | ')} |`);
  return rows.filter((cells) => cells.at(-1) === 'caught').length;
};

/** @type {(commit: string) => string} */
const patchFileOf = (commit) => join(root, `test/gate/patches/${commit}.patch`);

/** @type {(copy: string) => void} */
const checkOut = (copy) => {
  // Servers run as other users.
  chmodSync(copy, 0o755);
  execFileSync('git', ['clone', '--quiet', '--shared', root, copy]);
  const folders = ['.', ...readdirSync(copy), ...readdirSync(join(copy, 'services')).map((name) => `services/${name}`)];
  for (const modules of folders.map((folder) => join(folder, 'node_modules')).filter((path) => existsSync(join(root, path)))) {
    const paths = [join(root, modules), join(copy, modules)];
    // Hard links work only within one file system.
    if (spawnSync('cp', ['-alT', ...paths]).status !== 0) execFileSync('cp', ['-aT', ...paths]);
  }
};

/** @type {(commit: string, copy: string, context: Context) => Promise<string>} */
const tryFix = async (commit, copy, { logs, env, stop }) => {
  // The copy's module runs the copy's files.
  const { runSuite } = await import(pathToFileURL(join(copy, 'scripts/lib/run-suite.mjs')).href);
  const { suite: name, file, test } = CATCHES[commit];
  const suite = { ...fileSuites({}).find((each) => each.name === name), ...(file && { files: [file] }), testName: test, expectedMs: TEST_MS };
  const buildAndRun = async (side) => {
    const folder = join(logs, 'undo', commit, side);
    mkdirSync(folder, { recursive: true });
    const options = { timeoutMs: BUILD_MS, logFile: join(folder, 'build.log'), stop };
    const { exitCode } = await runLimited([nodeProgram(), join(copy, 'scripts/build.mjs'), ...PACKAGES], options);
    return exitCode === 0 || stop.aborted ? runSuite(suite, { logs: folder, env, stop }) : undefined;
  };

  execFileSync('git', ['reset', '--quiet', '--hard'], { cwd: copy });
  const withFix = await buildAndRun('with-fix');
  const stored = patchFileOf(commit);
  const input = existsSync(stored) ? readFileSync(stored) : execFileSync('git', ['diff', commit, `${commit}^`, '--', ...NOT_PRODUCT], { cwd: copy });
  if (spawnSync('git', ['apply', '--3way'], { cwd: copy, input }).status !== 0) return 'does not apply';
  const withoutFix = await buildAndRun('without-fix');
  if (withFix === undefined || withoutFix === undefined) return 'does not compile';
  for (const line of failureLines([withFix, withoutFix])) console.log(`${commit} ${line}`);
  return catchVerdict(withFix, withoutFix);
};

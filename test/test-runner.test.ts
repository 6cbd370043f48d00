// `./holdfast test` must never call a run good that was not, and the same files must give the same run.
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { repository } from './tidy/repository-files.js';

interface Suite {
  readonly name: string;
  readonly part: string;
  readonly tier: string;
  readonly files: readonly string[];
  readonly env: Readonly<Record<string, string>>;
  readonly lanes: number;
  readonly uses: readonly string[];
  readonly expectedMs: number;
}
interface Ended {
  readonly exitCode: number | null;
  readonly timedOut: boolean;
  readonly stopped: boolean;
  readonly output: string;
}
interface Result {
  readonly suite: Suite;
  readonly passed: number;
  readonly failed: number;
  readonly failedTitles: readonly string[];
  readonly durationMs: number;
}
interface Runner {
  countJest(file: string, result: Ended & { limitMs: number }): { passed: number; failed: number; skipped: number; notes: string[] };
  runLimited(argv: string[], options: { timeoutMs: number; logFile: string; onLine?: (line: string) => void; stop?: AbortSignal }): Promise<Ended>;
  runSuites(suites: readonly Suite[], options: { lanes: number; run: (suite: Suite) => Promise<Suite | undefined>; stop?: AbortSignal }): Promise<Suite[]>;
  collectResults(options: { run: (suite: Suite) => Promise<Result>; remember: (result: Result) => void; repeatsFailed: boolean; lanes: number }): {
    results: Map<string, Result>;
    unstable: Result[];
    runAndKeep: (suite: Suite) => Promise<Suite | undefined>;
  };
  treeId(except?: readonly string[], folder?: string): string | undefined;
  headOf(folder?: string): { commit?: string; isDirty: boolean };
  makeOwnFolder(): string;
  removeOwnFolder(folder: string): Promise<string[]>;
}

let folder: string;
let runner: Runner;
beforeAll(async () => {
  folder = mkdtempSync(join(tmpdir(), 'test-runner-'));
  const parts = await Promise.all(['counts', 'run-limited', 'run-suites', 'results', 'working-tree', 'own-folder'].map((name) => import(join(repository, `scripts/lib/${name}.mjs`)) as Promise<object>));
  runner = Object.assign({}, ...parts) as Runner;
});
afterAll(() => rmSync(folder, { recursive: true, force: true }));

describe('what is made of a report of jest', () => {
  const ENDED_WELL = { exitCode: 0, timedOut: false, stopped: false, limitMs: 60_000, output: 'its last words' };
  const report = (changes: object): string => {
    const file = join(folder, 'report.json');
    const suite = { name: 'a.test.ts', status: 'passed', message: '', assertionResults: [] };
    const empty = { numPassedTests: 0, numFailedTests: 0, numRuntimeErrorTestSuites: 0, numPendingTests: 0, numTodoTests: 0, testResults: [suite] };
    writeFileSync(file, JSON.stringify({ ...empty, ...changes }));
    return file;
  };

  it('counts passed, failed and skipped tests', () => {
    expect(runner.countJest(report({ numPassedTests: 3, numPendingTests: 1, numTodoTests: 1 }), ENDED_WELL)).toEqual({ passed: 3, failed: 0, skipped: 2, notes: [], failedTitles: [] });
  });
  it('tells the failed ones with the first lines of why', () => {
    const failed = { fullName: 'a suite it holds', title: 'it holds', status: 'failed', failureMessages: ['Expected 1\nReceived 2'] };
    const testResults = [{ name: 'a.test.ts', status: 'failed', message: '', assertionResults: [failed] }];
    expect(runner.countJest(report({ numPassedTests: 1, numFailedTests: 1, testResults }), { ...ENDED_WELL, exitCode: 1 })).toEqual({
      passed: 1,
      failed: 1,
      skipped: 0,
      notes: ['a suite it holds\n    Expected 1\n    Received 2'],
      failedTitles: ['it holds'],
    });
  });
  it('counts a file that could not be run', () => {
    const testResults = [{ name: 'a.test.ts', status: 'failed', message: 'Cannot find module', assertionResults: [] }];
    expect(runner.countJest(report({ numPassedTests: 5, numRuntimeErrorTestSuites: 1, testResults }), { ...ENDED_WELL, exitCode: 1 })).toMatchObject({
      failed: 1,
      notes: ['a.test.ts\n    Cannot find module'],
    });
  });
  it('counts a run that ended badly although every test passed, one past its limit, and one without tests or report', () => {
    const missing = join(folder, 'not-there.json');
    expect(runner.countJest(report({ numPassedTests: 5 }), { ...ENDED_WELL, exitCode: 1 })).toMatchObject({ passed: 5, failed: 1, notes: ['Every test passed, but jest ended with 1.\n    its last words'] });
    expect(runner.countJest(missing, { ...ENDED_WELL, exitCode: null, timedOut: true })).toMatchObject({ failed: 1 });
    expect(runner.countJest(report({}), ENDED_WELL)).toMatchObject({ passed: 0, failed: 1 });
    expect(runner.countJest(missing, { ...ENDED_WELL, exitCode: 1 })).toMatchObject({ passed: 0, failed: 1 });
  });
  it('calls one that the runner ended early failed only where a file had failed', () => {
    const ended = { ...ENDED_WELL, exitCode: null, stopped: true };
    expect(runner.countJest(join(folder, 'not-there.json'), ended)).toEqual({ passed: 0, failed: 0, skipped: 0, notes: [], failedTitles: [] });
    expect(runner.countJest(join(folder, 'not-there.json'), { ...ended, output: 'PASS a\nFAIL b\n' })).toMatchObject({ failed: 1 });
  });
});

describe('a program with a time limit', () => {
  const logFile = (): string => join(folder, 'log');
  const sleeper = [process.execPath, '-e', "const c = require('node:child_process').spawn('sleep', ['60'], { stdio: 'ignore' }); console.log(c.pid); setInterval(() => 0, 1000)"];
  /** A killed one needs the processor once more to end. */
  const ends = (pid: string): void => {
    expect(pid).toMatch(/^\d+$/);
    const state = (): string => spawnSync('ps', ['-o', 'stat=', '-p', pid], { encoding: 'utf8' }).stdout.trim();
    for (const deadline = performance.now() + 20_000; !/^(?:Z.*)?$/.test(state()) && performance.now() < deadline; );
    expect(state()).toMatch(/^(?:Z.*)?$/);
  };

  it('is ended with all it started', async () => {
    const result = await runner.runLimited(sleeper, { timeoutMs: 4000, logFile: logFile() });
    expect(result).toMatchObject({ timedOut: true, stopped: false });
    ends(result.output.trim());
  });
  it('is ended when the caller says so', async () => {
    const stopping = new AbortController();
    const result = await runner.runLimited(sleeper, { timeoutMs: 60_000, logFile: logFile(), stop: stopping.signal, onLine: () => stopping.abort() });
    expect(result).toMatchObject({ timedOut: false, stopped: true });
    ends(result.output.trim());
  });
  it('answers its exit code and its output, line by line', async () => {
    const lines: string[] = [];
    const argv = [process.execPath, '-e', "console.log('one\\ntwo'); process.stderr.write('three'); process.exitCode = 7"];
    expect(await runner.runLimited(argv, { timeoutMs: 20_000, logFile: logFile(), onLine: (line) => lines.push(line) })).toMatchObject({ exitCode: 7, timedOut: false });
    expect([...lines].sort()).toEqual(['one', 'three', 'two']);
    expect(readFileSync(logFile(), 'utf8')).toContain('two');
  });
});

it('a folder of a suite is removed with the processes that work in it', async () => {
  const own = runner.makeOwnFolder();
  mkdirSync(join(own, 'data'));
  const left = spawn('sleep', ['60'], { cwd: join(own, 'data'), stdio: 'ignore', detached: true });
  const ended = new Promise((resolve) => left.once('exit', (_, signal) => resolve(signal)));
  expect(await runner.removeOwnFolder(own)).toEqual(['sleep']);
  expect(await ended).toBe('SIGTERM');
  expect(existsSync(own)).toBe(false);
});

it('a folder of a suite is removed with the supervisor of an installation in it', async () => {
  const own = runner.makeOwnFolder();
  spawn('sleep', ['60'], { cwd: '/', env: { ...process.env, HOLDFAST_HOME: join(own, 'home') }, stdio: 'ignore', detached: true });
  expect(await runner.removeOwnFolder(own)).toEqual(['sleep']);
});

describe('the suites', () => {
  const named = (name: string, changes: Partial<Suite> = {}): Suite => ({ name, part: name, tier: 'usual', files: [], env: {}, lanes: 1, uses: [], expectedMs: 10, ...changes });

  it('run beside each other as far as lanes and what they share allow', async () => {
    let now = 0;
    const log: string[] = [];
    const running = new Set<Suite>();
    /** Each ends after what is expected of it, the shortest first. */
    const run = async (suite: Suite): Promise<undefined> => {
      running.add(suite);
      log.push([...running].map(({ name }) => name).join('+'));
      const end = now + suite.expectedMs;
      for (let turn = 0; turn < end; turn += 1) await Promise.resolve();
      now = Math.max(now, end);
      running.delete(suite);
    };
    const suites = [
      named('both', { lanes: 2 }),
      named('docker-1', { uses: ['docker'], expectedMs: 30 }),
      named('docker-2', { uses: ['docker'] }),
      named('small'),
    ];
    const left = await runner.runSuites(suites, { lanes: 2, run });
    expect(left).toEqual([]);
    expect(log.slice(0, 3)).toEqual(['both', 'docker-1', 'docker-1+small']);
    expect(log.filter((line) => line.includes('docker-1') && line.includes('docker-2'))).toEqual([]);
  });

  it('are not started after an interruption', async () => {
    const stopping = new AbortController();
    const run = async (): Promise<undefined> => void stopping.abort();
    expect(await runner.runSuites([named('one'), named('two')], { lanes: 1, run, stop: stopping.signal })).toEqual([named('two')]);
  });

  it('that failed are run once more by themselves where that is wanted, of cells only the one that failed, and are named when they pass then', async () => {
    const cell = 'valkey/sharded/local/add-shard/move-slots/worker';
    const suites = [named('breaks'), named('shaky'), named('cells', { env: { HOLDFAST_CHAOS: 'valkey/sharded/local/add-shard/worker' } }), named('unit'), named('good')];
    const play = async (repeatsFailed: boolean): Promise<object> => {
      const runs: string[] = [];
      const remembered: string[] = [];
      const run = async (suite: Suite): Promise<Result> => {
        const isFirst = !runs.some((line) => line.startsWith(suite.name));
        runs.push(`${suite.name} ${suite.env['HOLDFAST_CHAOS'] ?? ''}`.trim());
        const failed = ['breaks', 'unit'].includes(suite.name) || (isFirst && suite.name !== 'good') ? 1 : 0;
        return { suite, passed: 4, failed, failedTitles: [cell], durationMs: 1 };
      };
      const { results, unstable, runAndKeep } = runner.collectResults({ run, remember: ({ suite }) => remembered.push(suite.name), repeatsFailed, lanes: 2 });
      await runner.runSuites(suites, { lanes: 2, run: runAndKeep });
      const counts = [...results.values()].map(({ suite, passed, failed }) => `${suite.name} ${passed} ${failed}`).sort();
      return { runs: runs.sort(), remembered: remembered.sort(), unstable: unstable.map(({ suite }) => suite.name).sort(), counts };
    };
    const once = ['breaks', 'cells valkey/sharded/local/add-shard/worker', 'good', 'shaky', 'unit'];
    expect(await play(false)).toEqual({ runs: once, remembered: ['good'], unstable: [], counts: ['breaks 4 1', 'cells 4 1', 'good 4 0', 'shaky 4 1', 'unit 4 1'] });
    expect(await play(true)).toEqual({
      runs: [...once, 'breaks', `cells ${cell}`, 'shaky'].sort(),
      remembered: ['good'],
      unstable: ['cells', 'shaky'],
      counts: ['breaks 4 1', 'cells 5 0', 'good 4 0', 'shaky 5 0', 'unit 4 1'],
    });
  });
});

describe('the files that are tested', () => {
  const git = (at: string, ...argv: string[]): string =>
    execFileSync('git', ['-c', 'user.name=a', '-c', 'user.email=a@b', ...argv], { cwd: at, encoding: 'utf8', env: { ...process.env, GIT_COMMITTER_DATE: git.date, GIT_AUTHOR_DATE: git.date } }).trim();
  git.date = '2026-01-01T00:00:00Z';
  const commit = (at: string, name: string, date: string): void => {
    writeFileSync(join(at, name), name);
    git.date = date;
    git(at, 'add', '.');
    git(at, 'commit', '-q', '-m', name);
  };

  it('have an id that is the same in every clone and before and after the commit', () => {
    const [origin, clone, shallow] = ['origin', 'a clone', 'shallow'].map((name) => join(folder, name)) as [string, string, string];
    mkdirSync(origin);
    git(origin, 'init', '-q', '-b', 'main');
    commit(origin, 'old', '2026-01-01T00:00:00Z');
    commit(origin, 'lately', '2026-01-03T00:00:00Z');
    writeFileSync(join(origin, 'new'), 'new');
    const before = runner.treeId([], origin);
    expect(runner.headOf(origin)).toEqual({ commit: git(origin, 'rev-parse', 'HEAD'), isDirty: true });
    commit(origin, 'new', '2026-01-03T01:00:00Z');
    expect(runner.treeId([], origin)).toBe(before);
    expect(git(origin, 'rev-parse', 'HEAD^{tree}')).toBe(before);
    git(folder, 'clone', '-q', origin, clone);
    expect([runner.treeId([], clone), runner.headOf(clone).isDirty]).toEqual([before, false]);
    git(folder, 'clone', '-q', '--depth', '1', `file://${origin}`, shallow);
    expect(runner.treeId([], shallow)).toBe(before);
    git(clone, 'checkout', '-q', '-b', 'branch');
    commit(clone, 'of-the-branch', '2026-01-03T02:00:00Z');
    expect(runner.treeId([], clone)).not.toBe(before);
    expect(runner.treeId(['of-the-branch'], clone)).toBe(before);
    expect(runner.treeId([], folder)).toBeUndefined();
  });
});

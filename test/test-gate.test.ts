// The gate's list, its record and its report; what CI runs; and the proof by undone fixes.
import { afterAll, describe, expect, it } from '@jest/globals';
import { execFileSync, spawnSync } from 'node:child_process';
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import * as domain from '@holdfast/domain';
import { ENGINES } from '@holdfast/engines/specs';
import { JOURNEYS } from './journeys/table.js';
import { repository } from './tidy/repository-files.js';

const load = (path: string) => import(join(repository, `${path}.mjs`));
const { allowanceMs, ciSuites, gateFaults, gateSuites, partInTurn } = await load('scripts/lib/gate');
const { openGateRecord } = await load('scripts/lib/gate-record');
const { elapsedMs, verdictOf } = await load('scripts/lib/gate-report');
const { withInterruption } = await load('scripts/lib/results');
const { fileSuites } = await load('scripts/lib/suites');
const { failureLines, summaryOf } = await load('scripts/lib/summary');
const { supportMatrix } = await load('scripts/lib/support-matrix');
const { catchVerdict, drawnFixes } = await load('scripts/lib/undo');
const { GATE } = await load('test/gate/parts');
const { CATCHES } = await load('test/gate/undone-fixes');

const folder = mkdtempSync(join(tmpdir(), 'test-gate-'));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

const namesOf = (suites: { name: string }[]) => suites.map(({ name }) => name);
const suite = (name: string, minutes = 1, uses: string[] = []) => {
  return { name, part: name.split('/')[0], files: [`test/${name.split(' ')[0]}.test.ts`], lanes: 1, uses, expectedMs: minutes * 60_000 };
};
const result = (changes = {}) => ({ suite: suite('e2e/a'), passed: 1, failed: 0, stopped: false, failedTitles: [], ...changes });

describe('the check of the list', () => {
  const suites = [suite('e2e/a one'), suite('e2e/a two'), suite('e2e/b')];
  const files = ['test/e2e/a.test.ts', 'test/e2e/b.test.ts', 'domain/src/a.test.ts', 'test/journeys/table.test.ts'];
  const good = { suites, files, gate: { first: ['e2e/a one'] }, leftOut: ['e2e/b'] };

  it('accepts a file of which one variant is in the gate', () => expect(gateFaults(good)).toEqual([]));
  it.each([
    ['unknown-suite', 'e2e/a', { gate: { first: ['e2e/a one', 'e2e/a'] } }],
    ['unknown-suite', 'e2e/c', { leftOut: ['e2e/b', 'e2e/c'] }],
    ['listed-twice', 'e2e/a one', { gate: { first: ['e2e/a one'], second: ['e2e/a one'] } }],
    ['listed-twice', 'e2e/a', { leftOut: ['e2e/a', 'e2e/b'] }],
    ['not-listed', 'test/e2e/b.test.ts', { leftOut: [] }],
    ['not-listed', 'test/new/c.test.ts', { files: ['test/new/c.test.ts'] }],
    ['not-listed', 'journey/new', { suites: [...suites, suite('journey/new')] }],
  ])('finds %s: %s', (code, subject, changes) => expect(gateFaults({ ...good, ...changes })).toEqual([{ code, subject }]));

  it('counts several lanes, but only one for Docker', () => {
    const faults = (uses: string[]) => gateFaults({ suites: [suite('a', 30, uses), suite('b', 30, uses)], files: [], gate: { both: ['a', 'b'] }, leftOut: [] });
    expect([faults([]), faults(['docker'])]).toMatchObject([[], [{ code: 'over-budget' }]]);
  });
  it('limits the whole, although each part fits', () => {
    const many = Array.from({ length: 18 }, (_, at) => suite(`s${at}`, 49));
    const gate = Object.fromEntries(many.map(({ name }) => [name, [name]]));
    expect(gateFaults({ suites: many, files: [], gate, leftOut: [] })).toEqual([{ code: 'over-budget', subject: expect.stringContaining('294') }]);
  });
});

it('CI runs the first tier and the simulation in every turn, and the whole gate in one lap', () => {
  const suites: { name: string; tier: string; part: string }[] = fileSuites({});
  const always = namesOf(suites.filter(({ tier, part }) => tier === 'first' || part === 'simulation'));
  const runs = Object.keys(GATE).map((_, at) => namesOf(ciSuites(suites, [partInTurn(1000 + at)])));
  for (const run of runs) expect(run.filter((name) => always.includes(name)).sort()).toEqual(always.sort());
  expect(runs.flat()).toEqual(expect.arrayContaining(namesOf(gateSuites(suites))));
});

it('CI has time for a journey on a fast machine, and on a slow one only for shorter suites', () => {
  const fits = (minutes: number, slowness: number) =>
    allowanceMs(suite('journey/a', minutes), [{ suite: suite('unit', 3), durationMs: 3 * slowness * 60_000 }]) <= 60 * 60_000;
  expect([fits(22, 1), fits(22, 2.5), fits(9, 2.5)]).toEqual([true, false, true]);
});

it('CI names what it had no time for, and does not count it as passed', () => {
  const summary = summaryOf({ results: [result({ skipped: 0, durationMs: 1 })], unstable: [], leftOut: [suite('journey/a')], sinceMs: 1 });
  expect(summary).toMatch(/NOT RUN.*\n +journey\/a\n1 passed, 0 failed$/);
});

it('the gate has every journey of the table', () => {
  const journeys = namesOf(gateSuites(fileSuites({}))).filter((name) => name.startsWith('journey/'));
  expect(journeys.sort()).toEqual(JOURNEYS.map(({ name }) => `journey/${name}`).sort());
});

it('a variant of a journey runs its row with another server, outside the gate', () => {
  const variant = fileSuites({ HOLDFAST_KEYDB: 'a server' }).find(({ name }: { name: string }) => name === 'journey/valkey keydb-6');
  expect(variant).toMatchObject({ tier: 'further', env: { HOLDFAST_TEST_JOURNEY: 'valkey', HOLDFAST_TEST_SERVER: 'keydb-6' } });
  expect(gateFaults({ suites: [suite('journey/valkey'), variant], files: [], gate: { one: ['journey/valkey'] }, leftOut: [] })).toEqual([]);
});

it('the support matrix says works only for what the gate runs, and keeps previews', () => {
  const modesOf = (title: string, journeys: object[] = []) =>
    new RegExp(`^\\| ${title} \\| (.*) \\|$`, 'm').exec(supportMatrix(ENGINES, domain, journeys))?.[1]?.split(' | ') ?? [];
  const journey = { name: 'postgresql', engine: 'postgresql', versions: ['16'], mode: 'primary-replica' };
  expect(modesOf('PostgreSQL 18').slice(0, 2)).toEqual(['works', 'works']);
  expect(modesOf('PostgreSQL 16').slice(0, 2)).toEqual(['tested by hand', 'tested by hand']);
  expect(modesOf('PostgreSQL 16', [journey]).slice(0, 2)).toEqual(['tested by hand', 'works']);
  expect(modesOf('MariaDB 11.8', [{ name: 'galera', engine: 'mariadb', versions: ['11.8'], mode: 'multi-primary' }])[2]).toBe('**preview**');
});

it.each([
  ['ssh', 'pointInTimeRecovery', true],
  ['shards', 'sharding', true],
  ['galera', 'pointInTimeRecovery', true],
  ['galera', 'changeCapture', false],
  ['valkey', 'pool', false],
  ['clickhouse', 'encryption:sharded', false],
] as const)('the support matrix credits the journey %s with %s: %s', (name, feature, isCredited) => {
  const row = new RegExp(`journey/${name}.*in the gate`).exec(supportMatrix(ENGINES, domain, JOURNEYS));
  expect(row?.[0].includes(domain.FEATURE_TITLES[feature])).toBe(isCredited);
});

it('the elapsed time counts suites side by side once, and no pause', () => {
  const results = Object.entries({ 100: 50, 110: 10, 140: 20, 900: 5 }).map(([start, durationMs]) => ({ startedMs: Number(start), durationMs }));
  expect(elapsedMs(results.toReversed())).toBe(65);
});

it('names the message of a suite that cannot be loaded, not the code that threw it', () => {
  const note = `a.test.ts\n● Test suite failed to run\nNo chapter nope. ${'x'.repeat(400)}\n> 21 | throw new Error(why);\n     |   ^`;
  expect(failureLines([result({ failed: 1, notes: [note] })])[0]).toContain('No chapter nope.');
});

it('an interrupted run has failed', () => {
  expect(withInterruption([result()], [])).toMatchObject([{ failed: 0 }]);
  expect(withInterruption([result({ stopped: true })], [])).toMatchObject([{ failed: 0 }, { failed: 1 }]);
  expect(withInterruption([], [suite('e2e/b')])).toMatchObject([{ failed: 1 }]);
});

it.each([
  ['was interrupted', { stopped: true }, 'one', 'one'],
  ['ran while the files changed', {}, 'one', 'two'],
  ['ran without git', {}, undefined, undefined],
])('a suite that %s has not passed the gate', (name, changes, before, after) => {
  const trees = [before, after];
  const record = openGateRecord(join(folder, name), () => trees.shift(), join(folder, 'shared'));
  record.keep(result(changes));
  expect(verdictOf([suite('e2e/a')], record.resultOf)).toBe('incomplete');
  expect(openGateRecord(join(folder, name), () => before, join(folder, 'shared')).resultOf(suite('e2e/a'))).toBeUndefined();
});

it('a pass on this machine does not hide a failure on another', () => {
  const [here, there] = ['here', 'there'].map((name) => openGateRecord(join(folder, name), () => 'tree', join(folder, 'both')));
  here.keep(result());
  there.keep(result({ failed: 1 }));
  there.share();
  expect(verdictOf([suite('e2e/a')], here.resultOf)).toBe('failed');
});

it('an interrupted rerun does not erase a shared pass', () => {
  const [here, there] = ['reruns', 'resumes'].map((name) => openGateRecord(join(folder, name), () => 'tree', join(folder, 'passes')));
  here.keep(result());
  here.share();
  here.forget(suite('e2e/a'));
  here.share();
  expect(verdictOf([suite('e2e/a')], there.resultOf)).toBe('passed');
});

describe('the command, with real jest in a small repository,', () => {
  const JOURNEY = `
    const { HOLDFAST_TEST_JOURNEY: name = 'mysql', HOLDFAST_TEST_CHAPTERS: chapters, FAILS_ONCE } = process.env;
    const fs = require('node:fs');
    const isFirst = !fs.readFileSync('tmp/runs', 'utf8').includes(name);
    fs.appendFileSync('tmp/runs', [name, ...(chapters ? [chapters] : [])].join(':') + ' ');
    it('clone (expected failures: lost-pool, lost-role)', () => {});
    it('deploy', () => { if (FAILS_ONCE === name && isFirst) throw new Error('two-writers'); });`;
  const FILES = {
    '.gitignore': 'tmp\nnode_modules',
    'jest.config.mjs': `export default { displayName: process.env.HOLDFAST_TEST_JOURNEY ? 'journey' : 'e2e', transform: {} };`,
    'scripts/build.mjs': '',
    'infra/dist/configuration/index.js': `exports.readConfiguration = () => ({ tools: 'none' });`,
    'infra/dist/toolchain/index.js': 'exports.ensureTools = () => {};',
    'test/gate/parts.mjs': `export const GATE = { one: ['journey/mysql'], two: ['journey/valkey'] };`,
    'test/journeys/cluster.journey.test.ts': JOURNEY,
    'test/e2e/life.e2e.test.ts': JOURNEY,
    'tmp/runs': '',
  };
  const newRepository = () => {
    const cwd = mkdtempSync(join(folder, 'repository-'));
    for (const path of ['scripts', 'test/gate']) cpSync(join(repository, path), join(cwd, path), { recursive: true });
    for (const name of ['simulation', 'workflow', 'contracts', 'machines', 'clouds', 'model', 'e2e', 'browser', 'chaos']) mkdirSync(join(cwd, 'test', name));
    for (const [path, text] of Object.entries(FILES)) {
      mkdirSync(dirname(join(cwd, path)), { recursive: true });
      writeFileSync(join(cwd, path), text);
    }
    symlinkSync(join(repository, 'node_modules'), join(cwd, 'node_modules'));
    const script = 'git init -q -b main && git add . && git -c user.name=a -c user.email=a@b commit -qm a && git rev-parse HEAD';
    const commit = execFileSync('sh', ['-c', script], { cwd, encoding: 'utf8' }).trim();
    const run = (words: string, env = {}) => {
      const options = { cwd, encoding: 'utf8', env: { PATH: process.env['PATH'], ...env } } as const;
      const { status, stdout } = spawnSync(process.execPath, ['scripts/test.mjs', ...words.split(' ')], options);
      return { status, stdout, last: stdout.trim().split('\n').at(-1), runs: readFileSync(join(cwd, 'tmp/runs'), 'utf8').trim() };
    };
    return { cwd, commit, run };
  };

  it('resumes for the same tree, and reports on all parts', () => {
    const { cwd, commit, run } = newRepository();
    expect(run('gate one')).toMatchObject({ status: 0, runs: 'mysql', stdout: expect.stringMatching(/Not run:\s+two[^]*Gate: incomplete/) });
    const whole = run('gate');
    expect(whole).toMatchObject({ status: 0, runs: 'mysql valkey', last: '4 passed, 0 failed' });
    const report = readFileSync(join(cwd, 'tmp/test/gate-report.txt'), 'utf8');
    expect(whole.stdout).toContain(report);
    for (const fact of [commit, '(clean)', /ok +\d+:\d\d +deploy/, 'failures: 2, seen 4', 'lost-pool: journey/mysql, journey/valkey', 'Gate: passed']) {
      expect(report).toMatch(fact);
    }
    writeFileSync(join(cwd, 'new'), '');
    expect(run('gate --report')).toMatchObject({ status: 1, last: '0 passed, 0 failed', stdout: expect.stringContaining('(dirty)') });
  });

  it('resumes on another machine from what was recorded, which has no output', () => {
    const { cwd, run } = newRepository();
    run('gate one --record', { FAILS_ONCE: 'mysql' });
    expect(readFileSync(join(cwd, 'test/gate/results.generated.json'), 'utf8')).not.toMatch('two-writers');
    rmSync(join(cwd, 'tmp/test'), { recursive: true });
    expect(run('gate')).toMatchObject({
      runs: 'mysql valkey',
      last: '3 passed, 1 failed',
      stdout: expect.stringMatching(/\(clean\)[^]*journey\/mysql: deploy/),
    });
    writeFileSync(join(cwd, 'new'), '');
    expect(run('gate --report').last).toBe('0 passed, 0 failed');
  });

  it('never turns a failure of the gate into a pass', () => {
    const { run } = newRepository();
    const failed = { status: 1, runs: 'mysql', last: '1 passed, 1 failed', stdout: expect.stringMatching(/journey\/mysql: deploy.*two-writers/) };
    expect(run('gate one', { FAILS_ONCE: 'mysql' })).toMatchObject(failed);
    expect(run('gate one')).toMatchObject(failed);
    expect(run('gate one --again')).toMatchObject({ status: 1, runs: 'mysql mysql', stdout: expect.stringContaining('UNSTABLE') });
  });

  it.each([
    ['journey/mysql', 1, /Failed.*\n.*journey\/mysql: deploy.*two-writers\n1 passed, 1 failed\n$/],
    ['journey/mysql --repeat-failed', 1, /Failed.*\n.*journey\/mysql: deploy.*two-writers\n1 passed, 1 failed\n$/],
    ['e2e/life --repeat-failed', 0, /Unstable.*\n.*e2e\/life: deploy.*two-writers\n2 passed, 0 failed\n$/],
  ])('ends %s with the cause and the counts', (words, status, end) => {
    expect(newRepository().run(words, { FAILS_ONCE: 'mysql' })).toMatchObject({ status, stdout: expect.stringMatching(end) });
  });

  it('passes chapters on, and does not take them for the whole journey', () => {
    const { cwd, run } = newRepository();
    expect(run('journey/mysql --chapter deploy --chapter clone')).toMatchObject({ status: 0, runs: 'mysql:deploy,clone' });
    expect(() => readFileSync(join(cwd, 'tmp/test/passed.json'))).toThrow('ENOENT');
  });

  it.each([
    ['clouds/hetzner.driver', 'test/clouds/hetzner.driver.test.ts'],
    ['e2e/upgrade 0c016c71', 'test/e2e/upgrade.e2e.test.ts'],
  ])('starts nothing if the machine lacks what %s needs', (name, file) => {
    const { cwd, run } = newRepository();
    writeFileSync(join(cwd, file), '');
    writeFileSync(join(cwd, 'test/gate/parts.mjs'), `export const GATE = { one: ['journey/mysql', '${name}'] };`);
    for (const command of ['gate', 'ci']) expect(run(command)).toMatchObject({ status: 2, runs: '' });
  });

  it('refuses unknown names, and whatever would narrow or repeat the gate', () => {
    const { run } = newRepository();
    for (const words of ['everything', 'gate three', 'ci three', 'gate --repeat-failed', 'gate --chapter deploy', 'unit --chapter deploy', 'undo 0000']) {
      expect({ words, ...run(words) }).toMatchObject({ words, status: 2, runs: '' });
    }
    expect(run('gate', { HOLDFAST_TEST_LANES: '0' })).toMatchObject({ status: 2, runs: '' });
    expect(run('gate', { HOLDFAST_TEST_CHAPTERS: 'deploy' })).toMatchObject({ status: 2, runs: '' });
  });
});

describe('undone fixes', () => {
  it('are those that the seed draws, and each is tried with a suite of the gate', () => {
    expect(Object.keys(CATCHES)).toEqual(drawnFixes().map(({ commit }: { commit: string }) => commit));
    const named = Object.values<{ suite: string }>(CATCHES).map((each) => each.suite);
    expect(namesOf(gateSuites(fileSuites({})))).toEqual(expect.arrayContaining(named));
  });

  const failing = { failed: 1, failedTitles: ['a'] };
  it.each([
    ['caught', {}, failing],
    ['missed', {}, {}],
    ['fails with the fix too', failing, failing],
    ['no test ran', {}, { failed: 1 }],
    ['interrupted', { stopped: true }, failing],
  ])('can end as: %s', (verdict, withFix, withoutFix) => expect(catchVerdict(result(withFix), result(withoutFix))).toBe(verdict));
});

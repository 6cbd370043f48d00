// What `holdfast apply` does with answers that real servers rarely give, and at a terminal. test/e2e/apply.e2e.test.ts has real ones.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeEach, describe, expect, it } from '@jest/globals';
import type { Report } from '../../../services/cli/src/apply/report.js';
import { accepted, operation } from './cli.sample.js';
import { problem, StubApi, type Ended, type SeenRequest, type StubAnswer, type Surroundings } from './cli.stub-api.js';

const folder = mkdtempSync(join(tmpdir(), 'holdfast-apply-'));
const file = join(folder, 'clusters.yaml');
let api: StubApi;

beforeEach(async () => {
  await (api = new StubApi()).open();
  writeFileSync(file, 'clusters:\n  - name: shop\n    nodes: 3\n    login: { id: { env: KEY_ID }, key: { file: key } }\n');
  api.on('PUT /v1/clusters/cl-1/settings', { body: { operation: { id: 'of-somebody-else' } } });
  api.on('POST /v1/clusters/cl-1/nodes', { status: 202, body: accepted() });
  api.on('GET /v1/operations/add-node-1', { body: operation('succeeded') });
  api.on('GET /v1/session', { body: { actor: 'token:admin' } });
});
afterEach(() => api.close());
afterAll(() => rmSync(folder, { recursive: true }));

const setting = (key: string, more: object = {}): object => ({
  ...{ key, field: 'nodes', summary: `Do ${key}.`, expectedWritePauseMs: 0, warnings: [] },
  request: { method: 'PUT', path: '/v1/clusters/cl-1/settings', headers: { 'If-Match': '"tag"' }, body: { key } },
  ...more,
});
const ADDITION = setting('nodes:3', { operation: 'add-node', request: { method: 'POST', path: '/v1/clusters/cl-1/nodes', headers: {}, body: {} } });
const [A, B, DROP] = [setting('a'), setting('b'), setting('drop', { destroys: 'the database old' })];

const comparison = (changes: object[], more: object = {}): object => ({
  ...{ name: 'shop', result: changes.length > 0 ? 'change' : 'unchanged', changes, refusals: [], notes: [], hash: 'h' },
  ...more,
});

/** The answers to the comparisons, in order. The last one stays. */
const compares = (...answers: (object[] | object)[]): void =>
  api.on('POST /v1/comparisons', () => {
    const answer = (answers.length > 1 ? answers.shift() : answers[0]) ?? [];
    return { body: { items: [Array.isArray(answer) ? comparison(answer) : answer] } };
  });

const apply = (options: string[] = [], surroundings?: Surroundings): Promise<Ended> => api.holdfast(['apply', '-f', file, ...options], surroundings);
const changesSent = (): SeenRequest[] => api.seen.filter(({ method, path }) => method !== 'GET' && path !== '/v1/comparisons');

describe('a plan', () => {
  it('shows pause, cost, warnings and what is destroyed, and changes nothing', async () => {
    const price = { perHourMicros: 10_000, perMonthMicros: 7_000_000 };
    const cost = { total: price, currency: 'EUR', pricedAt: '2026-12-01T00:00:00Z', items: [{ count: 1, title: 'server', price }] };
    compares([setting('a', { expectedWritePauseMs: 250, cost, warnings: ['Connections\u001b[2J break.'] }), DROP]);
    const { code, out } = await apply(['--plan-only']);
    expect(out).toMatch(/1\. Do a\.\n +Write pause +about 250 ms\n +Cost change .*7\.00.*\n +Warning +Connections\\x1b\[2J break\.\n +2\. Do drop\./);
    expect(out).toMatch(/DESTROYS +the database old\n\n1 cluster: 1 to change\.\nPlan hash: [\da-f]{64}\n$/);
    expect([code, changesSent()]).toEqual([5, []]);
  });

  it('names the line of a refusal and the flag of a consent, which it sends', async () => {
    compares(comparison([], { result: 'refused', refusals: [{ field: 'nodes', code: 'consent-required', detail: 'It stops.', consent: 'downtime' }] }));
    const { code, err } = await apply(['--plan-only', '--allow-lockout', '--allow-data-loss', '--preview']);
    expect([code, err]).toEqual([2, expect.stringContaining(`${file}:3:5: nodes: It stops. Add: --allow-downtime`)]);
    expect(api.seen[0]?.body).toMatchObject({ allow: ['data-loss', 'lockout', 'preview'] });
  });

  it('is requested in halves if it has too many changes for one request', async () => {
    writeFileSync(file, 'clusters: [{ name: one }, { name: two }, { name: three }]');
    api.on('POST /v1/comparisons', ({ body }) => {
      const { clusters } = body as { clusters: object[] };
      return clusters.length > 1 ? problem(422, 'too-many-changes', 'Too many.') : { body: { items: [comparison([A], clusters[0])] } };
    });
    const { code, out } = await apply(['--plan-only', '--json']);
    expect([code, (JSON.parse(out) as Report).clusters.map(({ name }) => name)]).toEqual([5, ['one', 'two', 'three']]);
  });

  it('is requested in batches that the API takes, and errors of each get their lines', async () => {
    const lines = Array.from(
      { length: 1200 },
      (_, index) => `- { name: c${index}, ${index === 1100 ? 'nods' : 'plan'}: ${'x'.repeat(index < 300 ? 5000 : 1)} }`,
    );
    writeFileSync(file, `clusters:\n${lines.join('\n')}`);
    api.on('POST /v1/comparisons', ({ body }) => {
      const { clusters } = body as { clusters: object[] };
      const index = clusters.findIndex((cluster) => 'nods' in cluster);
      if (clusters.length > 1000 || JSON.stringify(body).length > 1024 ** 2) return problem(413, 'too-large', 'Too large.');
      if (index < 0) return { body: { items: clusters.map(() => comparison([])) } };
      return problem(400, 'malformed', 'No.', { errors: [{ field: `clusters.${index}.nods`, code: 'unknown-field', detail: 'Did you mean nodes?' }] });
    });
    const { code, out } = await apply(['--plan-only', '--json']);
    expect([code, JSON.parse(out)]).toMatchObject([2, { code: 'invalid-file', errors: [{ file, line: 1102, column: 18, field: 'nods' }] }]);
  });
});

describe('consent', () => {
  it.each<[string, object, string[], Surroundings, number]>([
    ['a no at the prompt', A, [], { terminal: true, typed: 'n\n' }, 2],
    ['a yes at the prompt', A, [], { terminal: true, typed: 'y\n' }, 0],
    ['a script', A, [], {}, 0],
    ['--yes for a drop in a script', DROP, ['--yes'], {}, 2],
    ['--yes and a yes for a drop', DROP, ['--yes'], { terminal: true, typed: 'y\n' }, 2],
    ['the name of another cluster', DROP, ['--confirm', 'other'], {}, 2],
    ['the typed name', DROP, [], { terminal: true, typed: 'shop\n' }, 0],
    ['the name among others', DROP, ['--confirm', 'shop', '--confirm', 'other'], {}, 0],
  ])('by %s', async (_, change, options, surroundings, exitCode) => {
    compares([change], []);
    expect([(await apply(options, surroundings)).code, changesSent().length]).toEqual([exitCode, exitCode === 0 ? 1 : 0]);
  });

  it('to a proposal makes no change that cannot be proposed', async () => {
    compares([A]);
    const { code, err } = await apply(['--propose']);
    expect([code, err, changesSent()]).toEqual([2, expect.stringContaining('not-proposable'), []]);
  });
});

describe('secrets', () => {
  const secrets = [
    { field: 'login.id', env: 'KEY_ID' },
    { field: 'login.key', file: 'key' },
  ];

  it('are read beside the file, go only into their request, and are not printed', async () => {
    writeFileSync(join(folder, 'key'), '\ufeffhunter2\r\n');
    compares([setting('a', { secrets })], []);
    const { code, out, err } = await apply(['--json', '--reason', 'new key'], { env: { KEY_ID: 'hunter1' } });
    expect(changesSent()).toMatchObject([
      { body: { key: 'a', login: { id: 'hunter1', key: 'hunter2' }, reason: 'new key' }, headers: { 'if-match': '"tag"' } },
    ]);
    expect(code).toBe(0);
    expect(out + err + JSON.stringify(api.seen.filter(({ path }) => path === '/v1/comparisons'))).not.toContain('hunter');
  });

  it('are named in the plan', async () => {
    compares([setting('a', { secrets })]);
    const [text, json] = [await apply(['--plan-only'], { env: { KEY_ID: 'hunter1' } }), await apply(['--plan-only', '--json'])];
    expect(text.out).toMatch(/Sends +the variable KEY_ID as login\.id\n +Sends +the file key as login\.key\n/);
    expect(text.out).not.toContain('hunter');
    expect((JSON.parse(json.out) as Report).clusters[0]?.changes[0]?.secrets).toEqual(secrets);
  });

  it('of a later change that are missing stop the first one', async () => {
    rmSync(join(folder, 'key'), { force: true });
    compares([A, setting('b', { secrets })]);
    const { code, err } = await apply();
    expect(err).toMatch(/:4:14: login\.id: The environment variable is not set.*\n.*:4:35: login\.key: The secret's file cannot be used/);
    expect([code, changesSent()]).toEqual([2, []]);
  });

  it('that the file does not name are not sent', async () => {
    compares([setting('a', { secrets: [{ field: 'login.id', env: 'OTHER' }] })]);
    expect([(await apply([], { env: { OTHER: 'private' } })).code, changesSent()]).toEqual([1, []]);
  });
});

describe('a run stops', () => {
  it.each<[string, object[]]>([
    ['a change that it did not show', [setting('c'), B]],
    ['a change that it has already made', [A, B]],
    ['a change that destroys something now', [setting('b', { destroys: 'a node' })]],
  ])('before %s', async (_, next) => {
    compares([A, B], next);
    const { code, out, err } = await apply();
    expect([code, changesSent().length]).toEqual([2, 1]);
    expect(err).toMatch(/cluster shop.*somebody else/);
    expect(out).toMatch(/\ndone +shop: Do a\.\nnot done +shop: Do b\.\nDone: 1 of 2 changes\./);
  });

  it.each([
    ['another node', 'the node pg-c3'],
    ['nothing', undefined],
  ])('before a removal that now destroys %s', async (_, destroys) => {
    compares([A, setting('nodes:2', { destroys: 'the node pg-b2' })], [setting('nodes:2', { destroys })], []);
    expect([(await apply(['--confirm', 'shop'])).code, changesSent().length]).toEqual([2, 1]);
  });

  it('if somebody has changed the cluster while the plan was read', async () => {
    compares([A]);
    api.on('PUT /v1/clusters/cl-1/settings', problem(412, 'cluster-changed', 'Changed.'));
    const { code, err } = await apply([], { terminal: true, typed: 'y\n' });
    expect([code, err, changesSent().length]).toEqual([2, expect.stringContaining('changed by somebody else'), 1]);
  });

  it.each([
    ['failed', [], 1, 'operation-failed', 'failed'],
    ['stuck', [], 3, 'operation-stuck', 'stuck'],
    ['running', ['--timeout', '0.2'], 1, 'wait-timeout', 'started'],
  ])('at an operation that is %s, and says what is left', async (state, options, exitCode, code, status) => {
    compares([A, ADDITION, B], [ADDITION, B]);
    api.on('GET /v1/operations/add-node-1', { body: operation(state) });
    const ended = await apply(['--json', ...options]);
    const changes = [{ status: 'done' }, { status, operationId: 'add-node-1' }, { status: 'pending' }];
    expect([ended.code, JSON.parse(ended.out)]).toMatchObject([exitCode, { code, clusters: [{ changes }] }]);
  });

  it('at a stuck operation of somebody else', async () => {
    compares(comparison([A], { busyWith: 'add-node-1' }));
    api.on('GET /v1/operations/add-node-1', { body: operation('stuck', { allowedAnswers: ['retry', 'abort'] }) });
    const { code, err } = await apply();
    expect([code, err, changesSent()]).toEqual([3, expect.stringContaining('holdfast operations retry|abort add-node-1'), []]);
  });
});

describe('Ctrl-C', () => {
  const interrupting = (answer: StubAnswer) => (): StubAnswer => {
    process.emit('SIGINT');
    return answer;
  };

  it.each([
    ['an operation', 'GET /v1/operations/add-node-1', { body: operation('running') }, [ADDITION, B], 'started'],
    ['a request', 'PUT /v1/clusters/cl-1/settings', {}, [A, B], 'done'],
    ['the request for an operation', 'POST /v1/clusters/cl-1/nodes', { status: 202, body: accepted() }, [ADDITION, B], 'started'],
  ])('during %s starts nothing more, and says what is left', async (_, route, answer, changes, status) => {
    compares(changes, [B], []);
    api.on('GET /v1/operations/add-node-1', { body: operation('running') });
    api.on(route, interrupting(answer));
    const { code, out } = await apply(['--json', '--timeout', '10']);
    expect([code, JSON.parse(out)]).toMatchObject([130, { code: 'interrupted', clusters: [{ changes: [{ status }, { status: 'pending' }] }] }]);
    expect([changesSent().length, process.listenerCount('SIGINT')]).toEqual([1, 0]);
  });
});

const busy = (changes: object[], more: object = {}): object => comparison(changes, { busyWith: 'other-1', ...more });
const other = (kind: string, actor: string, state: string): void =>
  api.on('GET /v1/operations/other-1', { body: operation(state, { id: 'other-1', kind, actor }) });
const planHash = async (): Promise<string> => (JSON.parse((await apply(['--plan-only', '--json'])).out) as Report).planHash;

describe('an operation that the run did not start', () => {
  it.each([
    ['repair-cluster', 'system:watcher'],
    ['add-node', 'system:watcher'],
    ['configure-cluster', 'token:admin'],
  ])('is ignored on an unchanged cluster: %s by %s', async (kind, actor) => {
    writeFileSync(file, 'clusters: [{ name: idle, nodes: 3 }, { name: shop }]');
    other(kind, actor, 'stuck');
    let idle = comparison([], { name: 'idle' });
    api.on('POST /v1/comparisons', ({ body }) => ({
      body: { items: (body as { clusters: object[] }).clusters.length === 1 ? [comparison([])] : [idle, comparison([A])] },
    }));
    const hash = await planHash();
    idle = busy([], { name: 'idle', hash: 'after its start' });
    expect([(await apply(['--plan-hash', hash])).code, changesSent().length]).toEqual([0, 1]);
  });

  it.each([
    ['repair-cluster', 0],
    ['add-node', 5],
  ])('is a difference for --plan-only only if the run would wait for it: %s', async (kind, exitCode) => {
    compares(busy([]));
    other(kind, 'token:admin', 'running');
    expect(await apply(['--plan-only'])).toMatchObject({ code: exitCode, out: expect.stringContaining('other-1') });
  });

  it.each(
    Object.entries({
      ...{ 'deploy-cluster': 'engine', 'restrict-access': 'allowlist', 'add-node': 'shards', 'remove-node': 'nodes', 'resize-cluster': 'disk' },
      ...{ 'add-extensions': 'extensions', 'configure-cluster': 'parameters', 'set-replication': 'replication', 'upgrade-cluster': 'version' },
      ...{ 'enable-pool': 'pool', 'disable-pool': 'pool', 'create-user': 'users', 'drop-user': 'users' },
      ...{ 'create-database': 'databases', 'drop-database': 'databases' },
    }),
  )('is waited for if it is %s and the file has %s', async (kind, field) => {
    writeFileSync(file, `{ name: shop, ${field}: x }`);
    compares(busy([]), []);
    other(kind, 'token:admin', 'succeeded');
    expect(await apply()).toMatchObject({ code: 0, err: expect.stringContaining('waiting for the running operation other-1') });
  });

  it('is reported when it fails, if an interrupted run may have started it', async () => {
    compares(busy([]), [ADDITION], []);
    other('add-node', 'token:admin', 'failed');
    const { code, err } = await apply();
    expect([code, err, changesSent()]).toEqual([1, expect.stringContaining('add-node of shop did not succeed'), []]);
  });

  it.each([
    ['before the plan', 'repair-cluster', 'failed', [busy([A]), [A], []]],
    ['that made the cluster look unchanged', 'add-node', 'cancelled', [busy([]), [A], []]],
    ['after the last change', 'add-node', 'stuck', [[A], busy([])]],
  ])('of somebody else %s does not fail the run', async (_, kind, state, answers) => {
    compares(...answers);
    other(kind, 'token:other', state);
    expect([(await apply()).code, changesSent().length]).toEqual([0, 1]);
  });

  it('ends the run if others keep following it', async () => {
    compares(...Array.from({ length: 20 }, () => busy([A])), [A], []);
    other('repair-cluster', 'system:watcher', 'succeeded');
    const { code, err } = await apply();
    expect([code, err, changesSent()]).toEqual([2, expect.stringContaining('cluster-busy'), []]);
  });
});

describe('--plan-hash', () => {
  const applyPlan = async (plan: object[], ...later: object[]): Promise<number> => {
    compares(plan, plan, ...later);
    return (await apply(['--plan-hash', await planHash()])).code;
  };

  it.each([
    ['a later request', [{}, problem(412, 'cluster-changed', 'Changed.')], [[B], [B], []]],
    ['a request that is repeated', [problem(409, 'cluster-busy', 'Busy.'), problem(412, 'cluster-changed', 'Changed.')], [[A, B], [A, B], [B], []]],
    ['the comparison before the first change', [problem(409, 'cluster-busy', 'Busy.')], [comparison([A, B], { hash: 'other' }), [B], []]],
  ])('stops when %s finds the cluster changed', async (_, answers, later) => {
    const left: StubAnswer[] = [...answers];
    api.on('PUT /v1/clusters/cl-1/settings', () => left.shift() ?? {});
    expect([await applyPlan([A, B], ...later), changesSent().length]).toEqual([2, answers.length]);
  });

  it.each([
    ['stops at an operation of somebody else', 'configure-cluster', [ADDITION, B], 2, 1],
    ['stops at one that only resembles a planned change', 'add-node', [ADDITION, B], 2, 1],
    ['goes on after one that has made a planned change', 'add-node', [B], 0, 2],
  ])('%s', async (_, kind, after, exitCode, sent) => {
    other(kind, 'token:other', 'succeeded');
    expect([await applyPlan([A, ADDITION, B], busy(after), after, after.slice(1), []), changesSent().length]).toEqual([exitCode, sent]);
  });

  it('goes on after a repair', async () => {
    other('repair-cluster', 'system:watcher', 'succeeded');
    expect([await applyPlan([A, B], busy([B]), [B], []), changesSent().length]).toEqual([0, 2]);
  });
});

it('a run goes on after another has made its next change', async () => {
  compares([ADDITION, B], comparison([B], { busyWith: 'add-node-1' }), [B], []);
  api.on('POST /v1/clusters/cl-1/nodes', problem(412, 'cluster-changed', 'Changed.'));
  const { code, out } = await apply(['--json']);
  expect([code, (JSON.parse(out) as Report).clusters[0]?.changes.map(({ status }) => status)]).toEqual([0, ['done-elsewhere', 'done']]);
});

it('--idempotency-key gives each change a key of its own, and the same in every run', async () => {
  for (const key of ['one', 'one', 'two']) {
    compares([A, B], [B], []);
    await apply(['--idempotency-key', key]);
  }
  const keys = changesSent().map(({ headers }) => headers['idempotency-key']);
  expect(keys.map((key) => keys.indexOf(key))).toEqual([0, 1, 0, 1, 4, 5]);
});

it('an export needs names or --all, and puts notes on standard error', async () => {
  api.on('GET /v1/clusters/shop/document', { body: { id: 'cl-1', document: { name: 'shop', version: '18', pool: 'off', at: '02:00' }, notes: ['A note.'] } });
  const out = 'clusters:\n  - name: shop\n    version: "18"\n    pool: "off"\n    at: "02:00"\n';
  expect(await api.holdfast(['clusters', 'export', 'shop', 'shop'])).toEqual({ code: 0, out, err: 'shop: A note.\n' });
  for (const words of [[], ['shop', '--all'], ['shop', 'unknown']])
    expect(await api.holdfast(['clusters', 'export', ...words])).toMatchObject({ code: 2, out: '' });
});

it('an export of all clusters reads every page, and reports a refusal of one', async () => {
  for (const name of ['a', 'b']) api.on(`GET /v1/clusters/${name}/document`, { body: { id: name, document: { name }, notes: [] } });
  let second: StubAnswer = { body: { items: [{ name: 'a' }, { name: 'gone', status: 'deleting' }] } };
  api.on('GET /v1/clusters', ({ query }) => (query.get('cursor') === 'next' ? second : { body: { items: [{ name: 'b' }], nextCursor: 'next' } }));
  expect(await api.holdfast(['clusters', 'export', '--all'])).toMatchObject({ code: 0, out: 'clusters:\n  - name: a\n  - name: b\n' });
  second = problem(403, 'forbidden', 'Not allowed.');
  expect(await api.holdfast(['clusters', 'export', '--all'])).toMatchObject({ code: 2, out: '', err: expect.stringContaining('Not allowed.') });
});

// What `holdfast apply` does with answers that real servers rarely give, and at a terminal. test/e2e/apply.e2e.test.ts has real ones.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeEach, describe, expect, it } from '@jest/globals';
import type { Report } from '../../services/cli/src/apply/report.js';
import { accepted, operation } from './cli.sample.js';
import { problem, StubApi, type Ended, type SeenRequest, type Surroundings } from './cli.stub-api.js';

const folder = mkdtempSync(join(tmpdir(), 'holdfast-apply-'));
const file = join(folder, 'clusters.yaml');
let api: StubApi;

beforeEach(async () => {
  await (api = new StubApi()).open();
  writeFileSync(file, 'clusters:\n  - name: shop\n    nodes: 3\n    login: { id: { env: KEY_ID }, key: { file: key } }\n');
  api.on('PUT /v1/clusters/cl-1/settings', { body: { operation: { id: 'of-somebody-else' } } });
  api.on('POST /v1/clusters/cl-1/nodes', { status: 202, body: accepted() });
  api.on('GET /v1/operations/add-node-1', { body: operation('succeeded') });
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
    expect(err).toContain('The cluster shop was changed by somebody else.');
    expect(out).toMatch(/\ndone +shop: Do a\.\nnot done +shop: Do b\.\nDone: 1 of 2 changes\./);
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
    api.on('GET /v1/operations/add-node-1', { body: operation('stuck') });
    expect([(await apply()).code, changesSent()]).toEqual([3, []]);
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

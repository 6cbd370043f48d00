// The manners of the command line: exit codes, what goes where, and that it never waits for somebody who is not there.
import { afterEach, beforeEach, describe, expect, it, jest } from '@jest/globals';
import { execFile } from 'node:child_process';
import { createServer, type Server } from 'node:net';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { REPOSITORY } from '../../../services/cli/src/context.js';
import { accepted, CLUSTER } from './cli.sample.js';
import { problem, StubApi } from './cli.stub-api.js';

jest.setTimeout(30_000);

let api: StubApi;
beforeEach(async () => {
  api = new StubApi();
  await api.open();
});
afterEach(() => api.close());

describe('lists and documents', () => {
  const row = { ...CLUSTER, nodeCount: 2, health: 'degraded' };
  beforeEach(() => api.on('GET /v1/clusters', { body: { items: [row, { ...row, name: 'evil\u001b[2J\tname\n', status: 'deploying' }] } }));

  it('are tables in a terminal and tab-separated in a pipe', async () => {
    const piped = await api.holdfast(['clusters', 'list']);
    expect(piped.code).toBe(0);
    expect(piped.out.split('\n')[0]).toBe('shop\trunning\tpostgresql 18\tprimary-replica\t2\tlocal/local\tSMALL-1C-1G\t2026-11-21T06:01:00.000Z\tdegraded');
    const shown = await api.holdfast(['clusters', 'list'], { terminal: true });
    expect(shown.out).toMatch(/^NAME {2,}STATUS {2,}ENGINE.* {2,}HEALTH/);
    expect((await api.holdfast(['clusters', 'list', '--no-headers'], { terminal: true })).out).not.toContain('NAME');
  });

  it.each([
    ['clusters', /no clusters.*holdfast clusters deploy --help/],
    ['alerts', /No alerts/],
    ['service-accounts', /no service accounts/],
    ['tokens', /empty/],
  ])('say in a terminal that there are no %s, and nothing to a program', async (noun, sentence) => {
    api.on(`GET /v1/${noun}`, { body: { items: [] } });
    expect(await api.holdfast([noun, 'list'], { terminal: true })).toEqual({ code: 0, out: '', err: expect.stringMatching(sentence) });
    expect(await api.holdfast([noun, 'list'])).toEqual({ code: 0, out: '', err: '' });
    expect(await api.holdfast([noun, 'list', '--json'], { terminal: true })).toEqual({ code: 0, out: '{\n  "items": []\n}\n', err: '' });
  });

  it('of metrics begin with the first sample in a terminal, and keep later gaps', async () => {
    const metrics = (connections: (number | null)[], terminal: boolean) => {
      api.on('GET /v1/nodes/pg-a1', { body: { cluster: { id: 'shop' } } });
      api.on('GET /v1/clusters/shop/nodes/pg-a1/metrics', { body: { times: connections.map((_, at) => `2026-11-21T06:0${at}:00.000Z`), nodes: [{ series: { connections } }], ofComputer: [] } });
      return api.holdfast(['nodes', 'metrics', 'pg-a1', '--no-headers'], { terminal });
    };
    const shown = (await metrics([null, null, 0, null, 7], true)).out;
    expect(shown.trimEnd().split('\n').map((line) => line.split(/ {2,}/)[6])).toEqual(['0', '-', '7']);
    expect((await metrics([null, null, 0, null, 7], false)).out.trimEnd().split('\n')).toHaveLength(5);
    expect(await metrics([null, null], true)).toEqual({ code: 0, out: '', err: expect.stringContaining('no metrics for this period') });
  });

  it('never hand control characters to a terminal', async () => {
    for (const terminal of [true, false]) {
      const { out } = await api.holdfast(['clusters', 'list'], { terminal });
      expect(out).toContain('evil\\x1b[2J\\tname\\n');
      expect(out).not.toContain('\u001b');
      expect(out.trimEnd().split('\n')).toHaveLength(terminal ? 3 : 2);
    }
  });

  it('are one document with --json, and nothing beside it', async () => {
    const { out, err, code } = await api.holdfast(['clusters', 'list', '--json'], { terminal: true });
    expect([code, err]).toEqual([0, '']);
    expect(JSON.parse(out).items[1].name).toBe('evil\u001b[2J\tname\n');
    expect(out).not.toContain('\u001b');
  });

  it('have colour only where a person looks and does not mind', async () => {
    const coloured = '\u001b[32mrunning';
    const env = { NO_COLOR: undefined };
    expect((await api.holdfast(['clusters', 'list'], { terminal: true, env })).out).toContain(coloured);
    expect((await api.holdfast(['clusters', 'list'], { terminal: true, env: { NO_COLOR: '1' } })).out).not.toContain(coloured);
    expect((await api.holdfast(['clusters', 'list', '--no-color'], { terminal: true, env })).out).not.toContain(coloured);
    expect((await api.holdfast(['clusters', 'list', '--json'], { terminal: true, env: { FORCE_COLOR: '1' } })).out).not.toContain('\u001b');
  });

  it('offer the versions of engines that can be had, and where', async () => {
    const engine = { id: 'postgresql', title: 'PostgreSQL', versions: ['18', '17', '14'], defaultVersion: '18', modes: ['single'], replication: ['async'], capabilities: {}, available: { local: ['18', '17'], docker: ['18'], ssh: [] } };
    api.on('GET /v1/catalogue/engines', { body: { items: [engine] } });
    expect((await api.holdfast(['catalogue', 'engines'])).out).toBe('postgresql\tPostgreSQL\tlocal: 18, 17; docker: 18\tsingle\tasync\t-\tyes\t-\t-\t-\n');
    const support = { '17': { untested: ['mode single'], needsPreview: ['single'] }, '14': { unmaintained: { instead: '18' } } };
    api.on('GET /v1/catalogue/engines', { body: { items: [{ ...engine, support }] } });
    expect((await api.holdfast(['catalogue', 'engines'])).out).toContain('\tyes\t14: use 18\t17 (--preview for single): mode single\t-\n');
  });

  it('find engines by category, by words and by any text of a row', async () => {
    const common = { title: '', versions: [], modes: [], replication: [], capabilities: {}, available: {} };
    const items = [
      { ...common, id: 'oak', category: 'relational', description: 'Tables of rows.', modes: ['sharded'] },
      { ...common, id: 'elm', category: 'time-series', description: 'Rows by time.' },
    ];
    api.on('GET /v1/catalogue/engines', { body: { items } });
    const found = async (...options: string[]) => (await api.holdfast(['catalogue', 'engines', ...options])).out.match(/^\w+/gm);
    expect(await found('--category', 'time-series', '--search', 'rows')).toEqual(['elm']);
    expect(await found('--search', 'rows tables')).toEqual(['oak']);
    expect(await found('--search', 'sharded')).toEqual(['oak']);
    expect((await api.holdfast(['catalogue', 'engines', '--category', 'graph'])).err).toContain('time-series');
  });

  it('send the token from its file', async () => {
    await api.holdfast(['clusters', 'list', '--limit', '5']);
    expect(api.seen[0]?.headers.authorization).toBe('Bearer hf_pat_of_a_test');
    expect(api.seen[0]?.query.get('limit')).toBe('5');
  });
});

describe('a cluster', () => {
  it('is shown as it was at an instant', async () => {
    api.on('GET /v1/clusters/shop', { body: CLUSTER });
    const { out, code } = await api.holdfast(['clusters', 'show', 'shop', '--at', '2026-11-21T12:00:01+01:00'], { terminal: true });
    expect(code).toBe(0);
    expect(api.seen[0]?.query.get('at')).toBe('2026-11-21T11:00:01.000Z');
    expect(out).toContain('State at 2026-11-21T11:00:01.000Z');
    expect(out).toMatch(/Read-write +127\.0\.0\.9:6432 → pg-a1/);
    expect(out).toMatch(/pg-b2 +replica +reserved +- /);
    expect((await api.holdfast(['clusters', 'show', 'shop', '--at', 'soon'])).code).toBe(2);
  });
  it('that is not healthy says what to do next', async () => {
    const health = { state: 'degraded', evidence: 'pg-a1: it does not answer.', advice: 'To begin a repair: ./holdfast clusters repair shop' };
    api.on('GET /v1/clusters/shop', { body: { ...CLUSTER, health } });
    expect((await api.holdfast(['clusters', 'show', 'shop'])).out).toContain('\nHealth        degraded: pg-a1: it does not answer.\nWhat to do    To begin a repair: ./holdfast clusters repair shop\n');
  });
});

describe('what is set aside, and settings,', () => {
  const note = { by: 'token:ana', at: '2026-11-21T12:00:00.000Z', reason: 'new disk' };
  const until = '2026-11-21T14:00:00.000Z';
  const [primary, replica] = CLUSTER.nodes;
  it('are told with whoever decided it, and why', async () => {
    const settings = { terminationProtection: true, autoFailover: true, maxLossBytes: 67_108_864, failoversPerHour: 5, settingsChanged: { terminationProtection: note } };
    api.on('GET /v1/clusters/shop', { body: { ...CLUSTER, ...settings, nodes: [primary, { ...replica, drained: true, maintenance: { ...note, until } }] } });
    const { out } = await api.holdfast(['clusters', 'show', 'shop']);
    expect(out).toContain('Protection    on: it cannot be deleted (token:ana, 2026-11-21T12:00:00.000Z: new disk)');
    expect(out).toMatch(/Failover +automatic.* 5 per hour.* 64 MiB/);
    expect(out).toContain(`Maintenance   pg-b2 until ${until} (token:ana, 2026-11-21T12:00:00.000Z: new disk)`);
    expect(out).toContain('reserved, drained, in maintenance');
  });
  it('are sent in the units of the API', async () => {
    api.on('PUT /v1/clusters/shop/settings', { body: CLUSTER });
    api.on('PUT /v1/clusters/cl-1/maintenance', { body: { ...CLUSTER, nodes: [primary, { ...replica, maintenance: { ...note, until } }] } });
    api.on('GET /v1/nodes/pg-b2', { body: { ...replica, cluster: { id: 'cl-1', name: 'shop' } } });
    api.on('POST /v1/clusters/cl-1/nodes/pg-b2/drain', { status: 202, body: accepted('drain-node') });
    expect((await api.holdfast(['clusters', 'auto-failover', 'shop', 'on', '--max-loss', '64MiB', '--per-hour', '5', '--reason', 'tested'])).code).toBe(0);
    expect((await api.holdfast(['nodes', 'maintenance', 'pg-b2', 'on', '--for', '2h', '--reason', 'new disk'])).out).toContain(`until ${until}`);
    expect((await api.holdfast(['nodes', 'maintenance', 'pg-b2', 'off'])).out).toMatch(/pg-b2.*ended/);
    expect((await api.holdfast(['nodes', 'drain', 'pg-b2', '--grace', '10m'])).code).toBe(0);
    expect(api.seen.filter(({ method }) => method !== 'GET').map(({ body }) => body)).toEqual([
      { autoFailover: true, maxLossBytes: 67_108_864, failoversPerHour: 5, reason: 'tested' },
      { node: 'pg-b2', forMs: 7_200_000, reason: 'new disk' },
      { node: 'pg-b2', forMs: 0 },
      { graceMs: 600_000 },
    ]);
  });
  it.each([['clusters', 'auto-failover', 'shop', 'on', '--max-loss', 'much'], ['clusters', 'maintenance', 'shop', 'on', '--for', 'long'], ['clusters', 'maintenance', 'shop', 'perhaps'], ['clusters', 'protect', 'shop', 'maybe']])('are refused when they are malformed: %s %s %s %s', async (...words) => {
    expect((await api.holdfast(words)).code).toBe(2);
    expect(api.seen).toEqual([]);
  });
});

describe('credentials', () => {
  it("are the application's, or the administrator's", async () => {
    const address = { host: '127.0.0.9', port: 5432, url: 'postgresql://admin:x@127.0.0.9:5432/app' };
    api.on('GET /v1/clusters/shop/credentials', { body: { engine: 'postgresql', version: '18', user: 'admin', password: 'x', database: 'app', readWrite: address, readOnly: address } });
    expect((await api.holdfast(['clusters', 'connect', 'shop', '--administrator'])).out).toBe(`${address.url}\n`);
    const shown = await api.holdfast(['credentials', 'show', 'shop', '--administrator'], { terminal: true });
    expect(shown.out).toMatch(/^WHAT .*\nurl +postgresql:.*\nuser +admin\npassword +x\ndatabase +app\nread-write +127\.0\.0\.9:5432\n/);
    await api.holdfast(['clusters', 'connect', 'shop']);
    expect(api.seen.map(({ query }) => query.get('login'))).toEqual(['administrator', 'administrator', null]);
  });
});

describe('refusals', () => {
  it('end with 2, the sentence, the code and what to do', async () => {
    api.on('POST /v1/clusters/shop/nodes', problem(409, 'cluster-busy', 'Cluster shop is busy with promote-node.', { operationId: 'promote-node-7' }));
    const { code, out, err } = await api.holdfast(['nodes', 'add', 'shop']);
    expect([code, out]).toEqual([2, '']);
    expect(err).toMatch(/^holdfast: Cluster shop is busy with promote-node\.\n {2}code: cluster-busy\n.*holdfast operations show promote-node-7\n$/);
  });

  it('are problem documents on standard output with --json, and keep their exit code', async () => {
    api.on('POST /v1/clusters', problem(422, 'invalid-request', 'Two things.', { errors: [{ field: 'nodes', code: 'too-many', detail: 'At most 16.' }] }));
    const { code, out, err } = await api.holdfast(['clusters', 'deploy', 'shop', '--engine', 'postgresql', '--nodes', '100', '--json']);
    expect([code, err]).toEqual([2, '']);
    expect(JSON.parse(out)).toMatchObject({ code: 'invalid-request', status: 422, errors: [{ field: 'nodes' }] });
  });

  it('tell all faults of a request', async () => {
    const errors = [
      { field: 'name', code: 'wrong-format', detail: 'Lower-case letters.' },
      { field: 'nodes', code: 'too-small', detail: 'At least 1.' },
    ];
    api.on('POST /v1/clusters', problem(400, 'malformed-request', 'The request is malformed.', { errors }));
    const { code, err } = await api.holdfast(['clusters', 'deploy', 'A B', '--engine', 'postgresql', '--version', '18', '--nodes', '0']);
    expect(code).toBe(2);
    expect(err).toContain('  name: Lower-case letters.\n  nodes: At least 1.\n');
    expect(api.seen[0]?.body).toEqual({ name: 'A B', engine: 'postgresql', version: '18', nodes: 0 });
  });

  it('by the command line itself suggest what was meant', async () => {
    for (const argv of [['clusters', 'lst'], ['cluster', 'list'], ['clusters', 'list', '--jsn']]) {
      const { code, out, err } = await api.holdfast(argv);
      expect([code, out]).toEqual([2, '']);
      expect(err).toContain('Did you mean');
    }
    const { code, out } = await api.holdfast(['clusters', 'show', '--json']);
    expect(code).toBe(2);
    expect(JSON.parse(out)).toMatchObject({ code: 'malformed-command', detail: "missing required argument 'cluster'" });
    expect(api.seen).toEqual([]);
  });

  it('of a token name its file', async () => {
    api.on('GET /v1/clusters', problem(401, 'unauthenticated', 'It was revoked.'));
    const missing = await api.holdfast(['clusters', 'list'], { env: { HOLDFAST_TOKEN_FILE: '/nowhere/token' } });
    expect(missing).toMatchObject({ code: 2, err: expect.stringMatching(/^holdfast: The token file \/nowhere\/token does not exist\.\n.*\n {2}Create a new token: \.\/holdfast up/) });
    expect((await api.holdfast(['clusters', 'list'])).err).toMatch(/^holdfast: The API rejected the token in \S+\/admin-token: It was revoked\.\n/);
  });

  it('of the server side end with 1, or 4 when it cannot serve now', async () => {
    api.on('GET /v1/operations', problem(500, 'internal', 'A bug.'));
    expect((await api.holdfast(['operations', 'list'])).code).toBe(1);
    api.on('GET /v1/operations', problem(503, 'event-store-unavailable', 'The event store is away.'));
    expect((await api.holdfast(['operations', 'list'])).code).toBe(4);
  });
});

describe('an API that cannot be reached', () => {
  it('ends with 4 and says what to run', async () => {
    const { code, out, err } = await api.holdfast(['clusters', 'list'], { env: { HOLDFAST_API_URL: 'http://127.0.0.1:1' } });
    expect([code, out]).toEqual([4, '']);
    expect(err).toMatch(/http:\/\/127\.0\.0\.1:1 .*connection refused/);
    expect(err).toContain('./holdfast up');
    const json = await api.holdfast(['clusters', 'list', '--json'], { env: { HOLDFAST_API_URL: 'http://127.0.0.1:1' } });
    expect([json.code, JSON.parse(json.out).code]).toEqual([4, 'api-unreachable']);
  });

  it('is given up on when it accepts and never answers', async () => {
    api.on('GET /v1/clusters', { silent: true });
    const { code, err } = await api.holdfast(['clusters', 'list']);
    expect([code, err]).toEqual([4, expect.stringContaining('no answer within 10 s')]);
  });

  it('is asked again with the same key when the connection breaks, so that nothing happens twice', async () => {
    let broken = 1;
    api.on('POST /v1/clusters/shop/nodes', () => (broken-- > 0 ? { broken: true } : { status: 202, body: accepted() }));
    expect(await api.holdfast(['nodes', 'add', 'shop'])).toMatchObject({ code: 0, out: 'add-node-1\n' });
    const keys = api.seen.map(({ headers }) => headers['idempotency-key']);
    expect(keys).toEqual([expect.stringMatching(/^[0-9a-f-]{36}$/), keys[0]]);
  });

  it('that is no API is no crash', async () => {
    const stranger: Server = createServer((socket) => socket.on('error', () => socket.destroy()).end('SSH-2.0-OpenSSH_9.2\r\n'));
    await new Promise<void>((resolve) => stranger.listen(0, '127.0.0.1', resolve));
    const address = stranger.address();
    const port = typeof address === 'object' ? address?.port : 0;
    expect((await api.holdfast(['clusters', 'list'], { env: { HOLDFAST_API_URL: `http://127.0.0.1:${port}` } })).code).toBe(4);
    stranger.close();
  });
});

describe('help', () => {
  it('begins with examples and knows its topics', async () => {
    const { code, out } = await api.holdfast(['clusters', 'deploy', '--help']);
    expect(code).toBe(0);
    expect(out.startsWith('Examples:\n  ./holdfast clusters deploy shop')).toBe(true);
    for (const topic of ['exit-codes', 'json', 'environment']) expect((await api.holdfast(['help', topic])).out.length).toBeGreaterThan(100);
    expect((await api.holdfast(['help', 'nodes', 'promote'])).out).toContain('--confirm <name>');
    expect((await api.holdfast(['help', 'nothing'])).code).toBe(2);
    expect((await api.holdfast(['help', 'environment'])).out).toContain('\n  HOLDFAST_ENCRYPT_PAYLOADS\n');
    expect((await api.holdfast(['help', 'environment'])).out).toContain('on whose nodes terminals (docs/how-to/monitor.md) may be opened');
    expect(await api.holdfast(['clusters'])).toMatchObject({ code: 0, err: '', out: expect.stringMatching(/^Usage: holdfast clusters/) });
    expect((await api.holdfast(['--version'])).out).toMatch(/^\d+\.\d+\.\d+\n$/);
  });
});

describe('a command that only asks the API', () => {
  it('loads neither the drivers of machines and databases, nor the operations, nor fetch: each takes longer than it runs', async () => {
    api.on('GET /v1/clusters', { body: { items: [] } });
    const hook = `import { registerHooks } from 'node:module'; const seen = []; registerHooks({ load: (url, context, next) => (seen.push(url), next(url, context)) }); process.on('exit', () => console.error(seen.join('\\n')));`;
    const program = join(REPOSITORY, 'services/cli/dist/main.js');
    const { stdout, stderr } = await promisify(execFile)(process.execPath, ['--import', `data:text/javascript,${encodeURIComponent(hook)}`, program, 'clusters', 'list', '--json'], { env: { ...process.env, HOLDFAST_API_URL: api.url } });
    expect(JSON.parse(stdout)).toEqual({ items: [] });
    expect(stderr).toContain('/services/cli/dist/clusters/index.js');
    expect(stderr).not.toMatch(/node_modules\/(?!commander|\.)|node:(?:https?|net)$|infra\/dist\/(?!configuration|scripts\/index\.js$)|domain\/dist\/(?!grammar|catalogue)|workflows\/dist\//m);
  });
});

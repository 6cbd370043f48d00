// Metrics, logs and terminals through the API, the real relay and a worker's part, on local machines whose service only waits.
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { appendFileSync, copyFileSync, readFileSync, truncateSync } from 'node:fs';
import { get } from 'node:http';
import type { Socket } from 'node:net';
import { join } from 'node:path';
import { ENGINE_DRIVERS } from '@holdfast/engines/drivers';
import { afterAll, beforeAll, describe, expect, it, jest } from '@jest/globals';
import { CLUSTER_FOLD, clusterStream, credentialsStream, NODE_METRICS, recordBackups, type ExistingCluster } from '@holdfast/domain';
import { NodeSamples } from '@holdfast/infra/read-models';
import { RelayCaller } from '@holdfast/infra/relay';
import { NodeAccess, Sampler } from '@holdfast/worker';
import { holdsSoon } from '../../support/holds-soon.js';
import { SseReader } from '../../support/sse-reader.js';
import { ApiHarness, expectProblem, PASSWORD } from '../api/api.harness.js';
import { join as invite } from '../api/api.people-support.js';
import { pidLives, request } from '../machines/machine.harness.js';
import { localHarness, type LocalHarness } from '../machines/machine.local-harness.js';

jest.setTimeout(120_000);

const KEY = Buffer.alloc(32, 7);
const stopping = new AbortController();
const limits = { idleMs: 60_000, abandonedMs: 60_000 };
const terminals = { providers: ['local'], forOperators: false };
let api: ApiHarness;
let local: LocalHarness;
let origin: string;
let cluster: ExistingCluster;
let path: string;
let logFile: string;
let worker: Promise<unknown>;

beforeAll(async () => {
  [api, local] = await Promise.all([ApiHarness.open(), localHarness()]);
  const { store } = api;
  Object.assign(api.dependencies.nodes, { workers: new RelayCaller(store.pool, KEY), terminals });
  api.project();
  await api.app.listen(0, '127.0.0.1');
  origin = await api.app.getUrl();
  const { id } = (await api.post('/clusters', { name: 'shop', engine: 'postgresql', version: '18', nodes: 1 })).body.operation.cluster;
  const [node] = (await api.facts.deployed(id)).nodes;
  cluster = (await store.readState(clusterStream(id), CLUSTER_FOLD))?.state as ExistingCluster;
  path = `/clusters/shop/nodes/${node!.name}`;
  const machine = await local.provider.create(request([], node!.id));
  await machine.ensureService({ name: 'postgresql', argv: ['sleep', '3600'], stopSignal: 'SIGTERM' });
  logFile = join(machine.dataDirectory, '../services/postgresql/log');
  const secrets = { get: async () => PASSWORD };
  const parts = { clusters: () => [cluster], secrets, engines: ENGINE_DRIVERS, providers: { local: local.provider }, logger: api.dependencies.logger };
  const sampler = new Sampler({ ...parts, samples: new NodeSamples(store.pool) });
  worker = Promise.all([sampler.run(stopping.signal), new NodeAccess({ ...parts, store, pool: store.pool, sampler, limits }).run(KEY, stopping.signal)]);
  await holdsSoon(async () => expect((await api.get(`${path}/logs`)).body).toEqual({ items: [] }));
}, 180_000);
afterAll(async () => {
  stopping.abort();
  await worker;
  await api.dependencies.nodes.workers.close();
  await Promise.all([api.close(), local.destroy()]);
});

describe('metrics', () => {
  it('come as events to those who ask, and what is unknown is absent', async () => {
    const events = await SseReader.open(`${origin}/v1/events?samples=shop,unknown`, { authorization: `Bearer ${api.token}` });
    const [sample] = await events.take(1).finally(() => events.close());
    expect(sample).toMatchObject({ id: '', type: 'sample' });
    expect(JSON.parse(sample!.data)).toMatchObject({ clusterId: cluster.id, nodeId: cluster.nodes[0]!.id, values: { diskTotalBytes: expect.any(Number) } });
    expect(sample!.data).not.toContain('connections');
  });

  it('are stored, with null where they are unknown', async () => {
    await holdsSoon(async () => expect((await api.get(`${path}/metrics`)).body.nodes[0].latest).toHaveProperty('diskTotalBytes'));
    const { body } = await api.get(`${path}/metrics?points=6`);
    expect(body).toMatchObject({ stepSeconds: 600, ofComputer: expect.arrayContaining(['diskUsedBytes']), nodes: [{ series: { connections: Array(6).fill(null) } }] });
    expect(body.nodes[0].series.diskTotalBytes).toContainEqual(expect.any(Number));
    const exported = (await api.get('//metrics')).body;
    expect(exported).toContain(`holdfast_node_disk_total_bytes{cluster="shop",node="${cluster.nodes[0]!.name}"} `);
    expect(exported).not.toContain('holdfast_node_connections{');
  });

  it('are all shown by the Grafana dashboard, which asks for nothing else', async () => {
    const exported = [...String((await api.get('//metrics')).body).matchAll(/^# TYPE (holdfast_\w+)/gm)].map(([, name]) => name!);
    const dashboard = JSON.stringify(JSON.parse(readFileSync(new URL('../../../deploy/grafana/holdfast.json', import.meta.url), 'utf8')));
    const asked = new Set(dashboard.match(/holdfast_\w+/g));
    expect([...asked].filter((name) => !exported.includes(name))).toEqual([]);
    expect([...asked].filter((name) => name.startsWith('holdfast_node_'))).toHaveLength(NODE_METRICS.length);
  });

  it('refuse bad input', async () => {
    for (const query of ['points=0', 'points=1001', 'from=2999-01-01T00:00:00Z', 'from=yesterday']) expectProblem(await api.get(`${path}/metrics?${query}`), 400, 'malformed-request');
    expectProblem(await api.get('/clusters/shop/nodes/pg-000000/metrics'), 404, 'unknown-node');
  });
});

describe('logs', () => {
  const write = (...lines: string[]): void => appendFileSync(logFile, lines.map((line) => `${line}\n`).join(''));
  const read = async (query: string) => (await api.get(`${path}/logs?${query}`)).body;
  const textsOf = (page: { items: { text: string }[] }): string[] => page.items.map(({ text }) => text);
  const numbered = Array.from({ length: 6000 }, (_, at) => `line ${at} ${'x'.repeat(40)}`);
  const ERROR = '2030-01-01 12:00:00.000 UTC [7] app@app ERROR:  ';

  it('are read to their beginning and to their end, without a gap, across a rotation', async () => {
    write(...numbered.slice(0, 4000));
    const beforeRotation = await read('limit=1');
    write(...numbered.slice(4000, 4500));
    copyFileSync(logFile, `${logFile}.1`);
    truncateSync(logFile);
    write(...numbered.slice(4500));
    const [older, newer]: [string[], string[]] = [[], []];
    for (let page = await read('limit=2500'); page !== undefined; page = page.previous && (await read(`limit=2500&before=${page.previous}`))) older.unshift(...textsOf(page));
    for (let page = await read(`limit=700&after=${beforeRotation.next}`); page.items.length > 0; page = await read(`limit=700&after=${page.next}`)) newer.push(...textsOf(page));
    expect(older).toEqual(numbered);
    expect(newer).toEqual(numbered.slice(4000));
    expect(textsOf(await read(`limit=1&from=${beforeRotation.next}`))).toEqual([numbered[3999]]);
  });

  it('are followed, and show no terminal code and no password, not even to a search', async () => {
    const following = read(`follow=true&level=error&after=${(await read('limit=1')).next}`);
    write('only information', `${ERROR}\u001b[2J<script>${PASSWORD}`);
    expect(textsOf(await following)).toEqual([`${ERROR}<script>***`]);
    expect(textsOf(await read(`contains=${encodeURIComponent(PASSWORD.slice(0, 4))}`))).toEqual([]);
    expect(textsOf(await read('contains=LINE+5998+'))).toEqual([numbered[5998]]);
  });

  it('show no password to an id that points into its line', async () => {
    const line = `${ERROR}${PASSWORD} PASSWORD 'of-a-client'`;
    write(line);
    const [generation, start] = (await read('limit=1')).next.split('-');
    for (const within of [ERROR.length + 1, line.indexOf('of-a-client')]) {
      expect(textsOf(await read(`from=${generation}-${Number(start) + within}`))).toEqual([`${ERROR}*** PASSWORD ***`]);
    }
  });

  it('go on after a line of a megabyte', async () => {
    const { next } = await read('limit=1');
    write('\0y'.repeat(500_000), 'afterwards');
    let page = { items: [], next };
    await holdsSoon(async () => expect(textsOf((page = await read(`contains=afterwards&after=${page.next}`))).join()).toContain('afterwards'));
  });

  it('refuse bad input, and callers without the permission', async () => {
    for (const query of ['after=../x', 'after=0-0&before=0-9', 'level=loud', 'limit=5001']) expectProblem(await api.get(`${path}/logs?${query}`), 400, 'malformed-request');
    expectProblem(await api.get(`${path}/logs?after=nonsense`), 409, 'node-not-available');
    const { token } = await api.newToken({ permissions: ['cluster.read', 'cluster.metrics'] });
    expectProblem(await api.get(`${path}/logs`, { authorization: `Bearer ${token}` }), 403, 'forbidden');
  });
});

it('roles and projects decide who gets metrics, logs and terminals', async () => {
  await api.post('/projects', { name: 'other' });
  const statuses = async (caller: Record<string, string>): Promise<number[]> => {
    const ofNode = ['metrics', 'logs', 'terminal'].map((part) => `/nodes/${cluster.nodes[0]!.id}/${part}`);
    return Promise.all(['/metrics', ...ofNode].map(async (rest) => (await api.get(`/clusters/${cluster.id}${rest}`, caller)).status));
  };
  expect(await statuses(await invite(api, 'default', 'vera', 'viewer'))).toEqual([200, 200, 403, 403]);
  expect(await statuses(await invite(api, 'default', 'otto', 'operator'))).toEqual([200, 200, 200, 403]);
  const [admin, stranger] = [await invite(api, 'default', 'ada', 'admin'), await invite(api, 'other', 'sam', 'owner')];
  expect(await statuses(admin)).toEqual([200, 200, 200, 200]);
  expect(await statuses(stranger)).toEqual([404, 404, 404, 404]);
  const [foreign, own] = await Promise.all([stranger, admin].map((caller) => SseReader.open(`${origin}/v1/events?samples=${cluster.id}`, caller)));
  await own!.take(2);
  await api.post('/members', { name: 'marker', role: 'viewer' }, stranger);
  expect((await foreign!.take(1))[0]?.type).not.toBe('sample');
  await Promise.all([foreign!.close(), own!.close()]);
  const fromOtherPage = new Client('', { cookie: admin['cookie']!, origin: 'http://evil.test' });
  await fromOtherPage.sees({ isRefused: true });
});

/** A terminal's client. */
class Client {
  readonly socket: WebSocket;
  seen: { terminalId?: string; offset?: number; ended?: string; problem?: string; isRefused?: true } = {};
  text = '';

  constructor(query = '', caller: string | Record<string, string> = api.token) {
    this.socket = new WebSocket(`${origin.replace('http', 'ws')}/v1${path}/terminal?${query}`, { headers: typeof caller === 'string' ? { authorization: `Bearer ${caller}` } : caller });
    this.socket.onerror = () => (this.seen.isRefused = true);
    this.socket.onmessage = ({ data }) => {
      const { text = '', ...rest } = JSON.parse(String(data));
      this.text = (this.text + text).slice(-10_000);
      Object.assign(this.seen, rest);
    };
  }

  sees(wanted: object): Promise<void> {
    return holdsSoon(async () => expect(this.seen).toMatchObject({ ...wanted }));
  }

  async run(command: string, output: RegExp): Promise<string> {
    await this.sees({ offset: expect.any(Number) });
    this.socket.send(JSON.stringify({ text: `${command}\n` }));
    await holdsSoon(async () => expect(this.text).toMatch(output));
    return output.exec(this.text)?.[1] ?? '';
  }

  /** Waits until the opening and this end, and nothing else, are recorded. */
  endsAs(why: string): Promise<void> {
    return holdsSoon(async () => {
      const facts = (await api.store.readStream(credentialsStream(cluster.id))).filter(({ data }) => (data as { terminalId: string }).terminalId === this.seen.terminalId);
      expect(facts).toMatchObject([{ type: 'TerminalOpened', meta: { actor: expect.stringMatching(/^token:/) } }, { type: 'TerminalClosed', data: { why }, meta: { actor: facts[0]?.meta.actor } }]);
    });
  }
}

describe('a terminal', () => {
  it('runs commands, changes its size, and records both ends', async () => {
    const client = new Client('rows=30&columns=100');
    await client.run('stty size', /30 100/);
    client.socket.send(JSON.stringify({ size: { rows: 40, columns: 120 } }));
    await client.run('stty size', /40 120/);
    client.socket.send('{');
    await client.sees({ problem: 'The message is not JSON.' });
    client.socket.send('['.repeat(1_000));
    await client.sees({ problem: expect.stringContaining('32 levels') });
    await client.run('exit', /exit/);
    await client.sees({ ended: 'exited' });
    await client.endsAs('exited');
  });

  it('goes on after a cut, with the output that was missed, and only for the one who opened it', async () => {
    const first = new Client();
    const pid = await first.run('echo pid-$$; sleep 1; echo missed-$((6*7))', /pid-(\d+)/);
    first.socket.close(4000);
    const resume = `resume=${first.seen.terminalId}&offset=${first.seen.offset}`;
    const stranger = new Client(resume, (await api.newToken()).token);
    await stranger.sees({ ended: 'abandoned' });
    expect(stranger.text).toBe('');
    const second = new Client(resume);
    expect(await second.run('echo again-$$', /again-(\d+)/)).toBe(pid);
    expect(first.text + second.text).toContain('missed-42');
    second.socket.close(1000);
    await second.endsAs('closed');
    await holdsSoon(async () => expect(pidLives(Number(pid))).toBe(false));
  });

  it('goes on when the database drops the connections that listen, and takes no calls without the key', async () => {
    const client = new Client();
    await client.run('kept=$((6*7)); echo before-$kept', /before-42/);
    await api.store.pool.query(`select pg_notify('holdfast_calls', '0 {"name":"closeTerminal"}')`);
    const dropped = await api.store.pool.query(`select pg_terminate_backend(pid, 5000) from pg_stat_activity where query = 'select' or query like 'set tcp_user_timeout%'`);
    expect(dropped.rowCount).toBe(2);
    await holdsSoon(async () => expect((await api.get(`${path}/logs`)).status).toBe(200));
    await client.run('echo after-$kept; exit', /after-42/);
    await client.endsAs('exited');
  });

  it('ends with its token, also in a flood of output', async () => {
    const { id, token } = await api.newToken();
    const client = new Client('', token);
    await client.run('yes flood', /(flood\r\n){100}/);
    await api.request('DELETE', `/tokens/${id}`);
    await client.sees({ ended: 'access-ended' });
    await client.endsAs('access-ended');
  });

  it.each([['idleMs', 'idle'], ['abandonedMs', 'abandoned']] as const)('ends after %s', async (limit, why) => {
    limits[limit] = 3_000;
    const client = new Client();
    await client.sees({ offset: expect.any(Number) }).finally(() => (limits[limit] = 60_000));
    if (why === 'abandoned') client.socket.close(4000);
    await client.endsAs(why);
  });

  it('takes no input from a client that ignores the end of its connection, since its rights are no longer checked', async () => {
    limits.abandonedMs = 6_000;
    const client = new Client();
    await client.run('echo ready-$((6*7))', /ready-42/).finally(() => (limits.abandonedMs = 60_000));
    client.socket.close(4000);
    const upgrade = { connection: 'Upgrade', upgrade: 'websocket', 'sec-websocket-version': '13', 'sec-websocket-key': Buffer.alloc(16).toString('base64') };
    const asked = get(`${origin}/v1${path}/terminal?resume=${client.seen.terminalId}`, { headers: { ...upgrade, authorization: `Bearer ${api.token}` } });
    const [, socket] = (await once(asked, 'upgrade')) as [unknown, Socket];
    // A short text with a mask of zeros: RFC 6455, 5.2.
    const frameOf = (text: string): Buffer => Buffer.concat([Buffer.from([0x81, 0x80 + text.length, 0, 0, 0, 0]), Buffer.from(text)]);
    let heard = '';
    socket.on('data', (data) => (heard += data.toString())).write(Buffer.concat(Array<Buffer>(1500).fill(frameOf('{'))));
    await holdsSoon(async () => expect(heard).toContain('Too many messages'));
    socket.write(frameOf(JSON.stringify({ text: 'exit\n' })));
    await client.endsAs('abandoned').finally(() => socket.destroy());
  });

  it('is no way to more than its caller may do, unless the installation allows it', async () => {
    const facts = await api.factCount();
    const [reader, operator] = [await api.newToken({ permissions: ['cluster.read'] }), await api.newToken({ permissions: ['node.terminal'] })];
    for (const token of [reader.token, operator.token, 'wrong']) await new Client('', token).sees({ isRefused: true });
    terminals.forOperators = true;
    expect((await api.get(`${path}/terminal`, { authorization: `Bearer ${operator.token}` })).body).toEqual({ idleSeconds: 1800 });
    terminals.providers = ['docker', 'ssh'];
    expectProblem(await api.get(`${path}/terminal`), 403, 'terminals-disabled');
    await new Client().sees({ isRefused: true });
    terminals.providers = ['local'];
    expect(await api.factCount()).toBe(facts + 2);
  });

  it('ends when its lease has expired, since another worker may have recorded its end', async () => {
    const client = new Client();
    await client.sees({ offset: expect.any(Number) });
    await api.store.pool.query('update node_health.terminals set until = now()');
    await client.sees({ ended: 'failed' });
    await client.endsAs('failed');
  });

  it('ends when four eyes are turned on, and none opens then', async () => {
    const client = new Client();
    await client.sees({ offset: expect.any(Number) });
    await api.request('PUT', '/four-eyes', { enabled: true });
    try {
      await client.endsAs('access-ended');
      expect(expectProblem(await api.get(`${path}/terminal`), 403, 'terminals-disabled').detail).toContain('four eyes');
      await new Client().sees({ isRefused: true });
    } finally {
      for (const owner of [await invite(api, 'default', 'olga', 'owner'), await invite(api, 'default', 'oskar', 'owner')]) await api.request('PUT', '/four-eyes', { enabled: false }, owner);
    }
  });

  it('of a member ends when the cluster gets a shared login', async () => {
    const client = new Client('', await invite(api, 'default', 'mona', 'owner'));
    await client.sees({ offset: expect.any(Number) });
    const repository = { id: 'shared', location: { kind: 's3', url: 's3://bucket/shared' }, defaultOf: 'installation' } as const;
    const recording = { clusterId: cluster.id, meta: { actor: 'test', correlationId: 'test' }, newId: randomUUID };
    await recordBackups(api.store, recording, () => [{ type: 'RepositoryConfigured', data: { repository } }]);
    await client.sees({ ended: 'access-ended' });
  });

  it('leaves other requests for an upgrade alone', async () => {
    const status = await new Promise((resolve) => get(`${origin}/healthz`, { headers: { connection: 'Upgrade', upgrade: 'h2c' } }, (response) => resolve(response.resume().statusCode)));
    expect(status).toBe(200);
  });

  it('is one of at most two on a node, and ends with its worker', async () => {
    const clients = [new Client(), new Client()];
    for (const client of clients) await client.sees({ offset: expect.any(Number) });
    const third = new Client();
    await third.sees({ problem: expect.stringContaining('2 open terminals') });
    await third.endsAs('failed');
    stopping.abort();
    for (const client of clients) await client.sees({ ended: 'worker-stopped' }).then(() => client.endsAs('worker-stopped'));
    expectProblem(await api.get(`${path}/logs`), 503, 'no-worker');
  });
});

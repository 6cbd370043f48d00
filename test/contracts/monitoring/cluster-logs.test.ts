// Collected logs, from the files of local machines through workers and the database to the API.
import { spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { appendFileSync, copyFileSync, mkdtempSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { recordBackups, type BackupEvent } from '@holdfast/domain';
import { afterAll, afterEach, beforeAll, expect, it, jest } from '@jest/globals';
import { holdsSoon } from '../../support/holds-soon.js';
import { REPOSITORY_ROOT } from '../../support/repository-root.js';
import { expectProblem, PASSWORD } from '../api/api.harness.js';
import { join as invite } from '../api/api.people-support.js';
import { ERROR, LogScene, type LoggingNode } from './logs.scene.js';

jest.setTimeout(120_000);

let scene: LogScene;
beforeAll(async () => void (scene = await LogScene.open()), 180_000);
afterEach(async () => {
  await scene.stopWorkers();
  scene.watched.clear();
  expect(scene.api.log.filter((line) => /cannot be collected|logs failed/.test(line))).toEqual([]);
});
afterAll(() => scene.close());

const numbered = (from: number, to: number, width = 40): string[] => Array.from({ length: to - from }, (_, at) => `line ${from + at} ${'x'.repeat(width)}`);
const has = (cluster: string, texts: unknown[], query = ''): Promise<void> => holdsSoon(async () => expect(await scene.texts(cluster, query)).toEqual(texts));
const rotate = ({ file }: LoggingNode): void => {
  copyFileSync(file, `${file}.1`);
  truncateSync(file);
};
/** The stored sizes are what the limits go by, so they must be those of the rows. */
const storedBytes = async (cluster: string): Promise<number> => {
  const { rows } = await scene.api.store.pool.query(
    `select sum(bytes)::int as noted, sum((select sum(bytes) from node_health.log_lines where node_id = source.node_id))::int as real
     from node_health.log_sources source where cluster = $1`,
    [cluster],
  );
  expect(rows[0].noted).toBe(rows[0].real);
  return rows[0].real;
};

it('has each line once and in order, with two workers, after a restart and across a rotation', async () => {
  const [node] = await scene.deploy('once');
  node!.write(...numbered(0, 10));
  scene.startWorker();
  scene.startWorker();
  await has('once', numbered(0, 10));
  node!.write(...numbered(10, 3000));
  await has('once', numbered(0, 3000));
  await scene.stopWorkers();
  node!.write(...numbered(3000, 3500));
  // The supervisor has copied the log, and not emptied it yet.
  copyFileSync(node!.file, `${node!.file}.1`);
  scene.startWorker();
  await has('once', numbered(0, 3500));
  await scene.stopWorkers();
  node!.write(...numbered(3500, 4000));
  rotate(node!);
  node!.write(...numbered(4000, 4500));
  scene.startWorker();
  await has('once', numbered(0, 4500));

  const forwards: string[] = [];
  for (
    let page = await scene.read('once', 'after=0&limit=999');
    page.items.length > 0;
    page = await scene.read('once', `after=${String(page.next)}&limit=999`)
  ) {
    forwards.push(...page.items.map(({ text }) => text));
  }
  expect(forwards).toEqual(numbered(0, 4500));

  await scene.stopWorkers();
  for (const text of ['lost', 'rotated']) {
    rotate(node!);
    node!.write(text);
  }
  rotate(node!);
  node!.write('current');
  scene.startWorker();
  await has('once', [...numbered(0, 4500), expect.stringContaining('Lines may be missing'), 'rotated', 'current']);
});

it('searches all nodes in the order of time, also a removed one, and follows them', async () => {
  const [first, second] = await scene.deploy('shop', 2);
  const at = (second: number, text: string): string => `2020-01-01 12:00:0${second}.000 UTC [7] ${text}`;
  const lines = [at(1, 'LOG:  Ready'), at(2, 'WARNING:  100% ready'), at(3, 'FATAL:  gone'), '\tfor good', at(4, 'LOG:  alone')];
  first!.write(lines[0]!, lines[4]!);
  second!.write(...lines.slice(1, 4));
  scene.startWorker();
  await has('shop', lines);
  await scene.removeNode('shop', second!);
  expect(await scene.texts('shop', `node=${second!.name}`)).toEqual(lines.slice(1, 4));
  expect(await scene.texts('shop', 'level=error')).toEqual(lines.slice(2, 4));
  expect(await scene.texts('shop', 'contains=READY')).toEqual(lines.slice(0, 2));
  expect(await scene.texts('shop', 'contains=%25')).toEqual([lines[1]]);
  expect(await scene.texts('shop', 'since=2020-01-01T12:00:02Z&until=2020-01-01T12:00:04Z')).toEqual(lines.slice(1, 4));
  const { next, nodes, items } = await scene.read('shop', 'limit=1');
  expect(items).toEqual([{ id: expect.any(String), at: '2020-01-01T12:00:04.000Z', node: first!.name, level: 'info', text: lines[4] }]);
  expect(new Set(nodes)).toEqual(new Set([first, second].map((node) => ({ id: node!.id, name: node!.name, isRemoved: node === second }))));
  first!.write('not wanted', `${ERROR}new`);
  await holdsSoon(async () =>
    expect((await scene.read('shop', `follow=true&level=error&after=${String(next)}`)).items).toMatchObject([{ text: `${ERROR}new` }]),
  );
});

it('the command line follows the nodes, and prints each line once when a worker hands over', async () => {
  const [first, second] = await scene.deploy('followed', 2);
  first!.write('line of before');
  const stop = scene.startWorker();
  await has('followed', ['line of before']);
  const home = mkdtempSync(join(tmpdir(), 'holdfast-logs-'));
  writeFileSync(join(home, 'admin-token'), scene.api.token);
  await scene.api.app.listen(0, '127.0.0.1');
  const env = { HOLDFAST_HOME: home, HOLDFAST_API_URL: await scene.api.app.getUrl() };
  const argv = [join(REPOSITORY_ROOT, 'services/cli/dist/main.js'), ...'clusters logs followed --follow --contains line --json'.split(' ')];
  const follower = spawn(process.execPath, argv, { env, stdio: ['ignore', 'pipe', 'inherit'] });
  let out = '';
  follower.stdout.on('data', (piece) => (out += String(piece)));
  const texts = (): string[] => out.match(/.+\n/g)?.map((line) => JSON.parse(line).text) ?? [];
  const prints = (expected: string[]): Promise<void> => holdsSoon(async () => expect(texts()).toEqual(['line of before', ...expected]));
  try {
    await prints([]);
    second!.write('unwanted', ...numbered(0, 300));
    await prints(numbered(0, 300));
    scene.startWorker();
    first!.write(...numbered(300, 600));
    await stop();
    await prints(numbered(0, 600));
  } finally {
    follower.kill();
    rmSync(home, { recursive: true });
  }
});

it('stores markup, control characters, invalid UTF-8 and a huge line as harmless text, and no password', async () => {
  const [node] = await scene.deploy('hostile');
  node!.write(`${ERROR}\u001b[2J<script>\0\u202e${PASSWORD} PASSWORD 'of-a-client'`);
  appendFileSync(node!.file, Buffer.from([0x61, 0xff, 0xc3, 0x0a]));
  scene.startWorker();
  await has('hostile', [`${ERROR}<script>*** PASSWORD ***`, 'a\ufffd\ufffd']);
  node!.write('y'.repeat(10_000_000), 'afterwards');
  await has('hostile', ['afterwards'], 'contains=afterwards');
  expect(Math.max(...(await scene.texts('hostile')).map(({ length }) => length))).toBeLessThan(4_030);
  expect(await scene.texts('hostile', 'contains=dropped')).toHaveLength(1);
});

it('drops most of a flood and says how much, keeps the limit, and leaves the lines of the other node', async () => {
  const [loud, quiet] = await scene.deploy('flood', 2);
  quiet!.write('last words');
  loud!.write('before');
  scene.startWorker({ HOLDFAST_LOGS_PER_CLUSTER: '1MiB' });
  await holdsSoon(async () => expect(await scene.texts('flood')).toHaveLength(2));
  const flood = numbered(100_000, 200_000);
  appendFileSync(loud!.file, `${flood.join('\n')}\n`);
  await has('flood', [flood.at(-1)], 'contains=line+199999');
  await scene.stopWorkers();
  const { items, dropped } = await scene.read('flood', `node=${loud!.name}&limit=5000`);
  const note = items.findIndex((line) => line.dropped !== undefined);
  const [before, after] = [note - 1, note + 1].map((index) => flood.indexOf(items[index].text));
  expect(items[note]).toMatchObject({ level: 'warning', dropped, text: expect.stringContaining(`About ${dropped.toLocaleString('en')} lines were dropped`) });
  expect(dropped).toBe(after! - before! - 1);
  expect(dropped).toBeGreaterThan(80_000);
  expect(await storedBytes('flood')).toBeLessThanOrEqual(1024 ** 2);
  expect(await scene.texts('flood', `node=${quiet!.name}`)).toEqual(['last words']);
});

it('finds a line behind more than one statement looks at, in both directions', async () => {
  const [node] = await scene.deploy('deep');
  node!.write('needle');
  scene.startWorker();
  await has('deep', ['needle']);
  await scene.stopWorkers();
  const hay = `insert into node_health.log_lines (at, bytes, cluster_id, node_id, level, text)
    select now(), 1, $1, $2, 'info', case n when 45000 then 'needle too' else 'hay' end from generate_series(1, 50000) n`;
  await scene.api.store.pool.query(hay, [scene.watched.get('deep')!.id, node!.id]);
  const noted = `update node_health.log_sources set bytes = bytes + 50000, last_id = (select max(id) from node_health.log_lines) where node_id = $1`;
  await scene.api.store.pool.query(noted, [node!.id]);
  expect(await scene.texts('deep', 'contains=needle')).toEqual(['needle', 'needle too']);
  const found: string[] = [];
  for (let after = '0'; found.length < 2;) {
    const { items, next } = await scene.read('deep', `contains=needle&after=${after}`);
    expect(next).not.toBe(after);
    found.push(...items.map(({ text }) => text));
    after = next;
  }
  expect(found).toEqual(['needle', 'needle too']);
});

it('removes lines after 30 days, and those of a deleted cluster with its backups', async () => {
  const [node] = await scene.deploy('gone');
  const clusterId = scene.watched.get('gone')!.id;
  node!.write('old', 'young');
  scene.startWorker();
  await has('gone', ['old', 'young']);
  const record = (event: BackupEvent) =>
    recordBackups(scene.api.store, { clusterId, meta: { actor: 'system:test', correlationId: 'test' }, newId: randomUUID }, () => [event]);
  expect((await scene.api.request('DELETE', '/clusters/gone', { confirm: 'gone', noBackup: true })).status).toBe(202);
  await scene.api.facts.deleted(clusterId);
  await record({ type: 'BackupsRetained', data: { until: '2999-01-01T00:00:00.000Z', days: 7 } });
  scene.watched.clear();
  await scene.api.store.pool.query(`update node_health.log_lines set stored_at = now() - interval '31 days' where text = 'old'`);
  await has('gone', ['young']);
  expect((await scene.read('gone')).nodes).toMatchObject([{ isRemoved: true }]);
  await record({ type: 'BackupKeysDestroyed', data: {} });
  await has('gone', []);
});

it('forgets a removed node with its last line, but not where the log of a silent node goes on', async () => {
  const [silent, removed] = await scene.deploy('silent', 2);
  for (const node of [silent, removed]) node!.write('long ago');
  scene.startWorker();
  await has('silent', ['long ago', 'long ago']);
  await scene.removeNode('silent', removed!);
  const { pool } = scene.api.store;
  await pool.query(`insert into node_health.leases values ($1, 'worker', now() + interval '1 hour')`, [scene.watched.get('silent')!.id]);
  await pool.query(`update node_health.log_lines set stored_at = now() - interval '31 days' where text = 'long ago'`);
  const sources = `select node, bytes::int from node_health.log_sources where cluster = 'silent'`;
  await holdsSoon(async () => expect((await pool.query(sources)).rows).toEqual([{ node: silent!.name, bytes: 0 }]));
});

it('refuses bad input, callers without the permission, and other projects', async () => {
  const { api } = scene;
  const times = 'since=2020-01-02T00:00:00Z&until=2020-01-01T00:00:00Z';
  for (const query of ['after=x', 'before=1', 'after=0&before=0-0', 'follow=true', 'contains=%00', 'level=loud', 'limit=5001', times]) {
    expectProblem(await api.get(`/clusters/shop/logs?${query}`), 400, 'malformed-request');
  }
  expect((await scene.read('shop', 'before=99999999999999-999999999999999&limit=1')).items).toHaveLength(1);
  expectProblem(await api.get('/clusters/shop/logs?node=once-1'), 404, 'unknown-node');
  await api.post('/projects', { name: 'other' });
  const { id } = (await api.get('/clusters/shop')).body;
  const callers = [
    await invite(api, 'default', 'vera', 'viewer'),
    await invite(api, 'default', 'otto', 'operator'),
    await invite(api, 'other', 'sam', 'owner'),
  ];
  expect(await Promise.all(callers.map(async (caller) => (await api.get(`/clusters/${id}/logs`, caller)).status))).toEqual([403, 200, 404]);
});

it('keeps the installation’s limit at the cost of the largest logs, and nothing with a limit of 0', async () => {
  const stop = scene.startWorker({ HOLDFAST_LOGS_TOTAL: '1MiB' });
  const total = async (): Promise<number> =>
    (await scene.api.store.pool.query('select coalesce(sum(bytes), 0)::int from node_health.log_lines')).rows[0].coalesce;
  await holdsSoon(async () => expect(await total()).toBeLessThanOrEqual(1024 ** 2));
  expect(await scene.texts('shop')).toHaveLength(7);
  await stop();
  scene.startWorker({ HOLDFAST_LOGS_PER_CLUSTER: '0' });
  await holdsSoon(async () => expect(await total()).toBe(0));
});

it('takes the installation’s excess from the old lines of several nodes, and removes expired lines although the excess never ends', async () => {
  const [idle, ...nodes] = await scene.deploy('full', 5);
  const haveNewest = async (): Promise<void> => expect(await scene.texts('full', 'contains=line+399')).toHaveLength(4);
  idle!.write('expired');
  for (const node of nodes) node.write('first');
  const stop = scene.startWorker();
  await holdsSoon(async () => expect(await scene.texts('full')).toHaveLength(5));
  for (const node of nodes) node.write(...numbered(0, 400, 1000));
  await holdsSoon(haveNewest);
  await stop();
  scene.startWorker({ HOLDFAST_LOGS_TOTAL: '1MiB' });
  await holdsSoon(async () => expect(await storedBytes('full')).toBeLessThanOrEqual(1024 ** 2));
  await haveNewest();

  const writing = setInterval(() => nodes.forEach((node) => node.write('busy')), 20);
  try {
    await holdsSoon(async () => expect((await scene.texts('full', 'contains=busy')).length).toBeGreaterThan(200));
    await scene.api.store.pool.query(`update node_health.log_lines set stored_at = now() - interval '31 days' where text = 'expired'`);
    await has('full', [], 'contains=expired');
  } finally {
    clearInterval(writing);
  }
});

it('shares the rate of writing among all workers', async () => {
  const [node] = await scene.deploy('shared', 2);
  const readsOn = (count: number, from = scene.reads): Promise<void> => holdsSoon(async () => expect(scene.reads).toBeGreaterThan(from + count));
  await scene.api.store.pool.query(`insert into node_health.watchers select n::text, now() + interval '1 hour' from generate_series(1, 50000) n`);
  scene.startWorker();
  await readsOn(6);
  node!.write('z'.repeat(3000));
  await holdsSoon(async () => expect(await scene.texts('shared')).toHaveLength(1));
  node!.write('beyond its share');
  await readsOn(20);
  expect(await scene.texts('shared')).toHaveLength(1);
});

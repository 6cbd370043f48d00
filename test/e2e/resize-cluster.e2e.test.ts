// HOLDFAST_TEST_RESIZE chooses among PARTS.
import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import { clusterStream, servingPrimaryOf } from '@holdfast/domain';
import { eventually } from '../support/api-client.js';
import { run } from '../support/backups.js';
import { clientUrl } from '../support/client-url.js';
import { clusterIsAsFactsSay, writeTo } from '../support/mode-truth.js';
import { underPooledClients } from '../support/pooled-clients.js';
import { onServer } from '../support/servers/mysql-asker.js';
import { onRedisServer } from '../support/servers/redis-asker.js';
import { TestStack } from '../support/test-stack.js';
import { onNode, readCluster, stepStarted, targetOf } from '../support/truth.js';

const [SMALL, LARGER, MIB, PATIENCE_MS] = ['SMALL-1C-1G', 'SMALL-1C-2G', 1024 ** 2, 400_000];
let stack: TestStack;

jest.setTimeout(900_000);
beforeAll(async () => void (stack = await TestStack.start()));
afterAll(() => stack.stop());

const begin = (name: string, input: object): Promise<string> =>
  eventually('the resize is accepted', 30_000, () => stack.api.accepted('POST', `/clusters/${name}/resize`, input));
const resize = async (name: string, input: object): Promise<void> => {
  await stack.succeeded(await begin(name, input), PATIENCE_MS);
  await clusterIsAsFactsSay(stack, name);
};
const promotions = async (name: string): Promise<number> =>
  (await stack.store.readStream(clusterStream((await readCluster(stack, name)).id))).filter(({ type }) => type === 'NodePromoted').length;
const underWrites = async (name: string, work: () => Promise<void>): Promise<void> => {
  const writer = await writeTo(stack, name);
  await writer.nextAcknowledged(PATIENCE_MS);
  await work().finally(async () => expect((await writer.stop()).missingIds).toEqual([]));
};
const targets = async (name: string) => {
  const cluster = await readCluster(stack, name);
  return Promise.all(cluster.nodes.map((node) => targetOf(stack, cluster, node)));
};
const buffers = async (name: string): Promise<string[]> => {
  const cluster = await readCluster(stack, name);
  const answers = await Promise.all(cluster.nodes.map((node) => onNode(stack, cluster, node, (client) => client.query('show shared_buffers'))));
  return answers.map(({ rows }) => rows[0].shared_buffers).sort();
};
const limits = async (name: string): Promise<number[]> =>
  Promise.all(
    (await targets(name)).map((target) => onRedisServer(target, async (ask) => Number(/^maxmemory:(\d+)/m.exec(String(await ask('INFO')))?.[1]) / MIB)),
  );

const postgresql = async (): Promise<void> => {
  const name = 'resized';
  await stack.deploy(name, { replication: 'sync' });
  await run(stack, `clusters enable-pool ${name} --wait`);
  const report = await underPooledClients(clientUrl((await stack.api.get(`/clusters/${name}/credentials`)).body, 'pooled'), async () => {
    const cancelled = await begin(name, { plan: LARGER });
    await stepStarted(stack, cancelled, 'stop-node-3', PATIENCE_MS);
    expect((await stack.api.post(`/operations/${cancelled}/cancel`)).status).toBeLessThan(300);
    expect(await stack.ended(cancelled, PATIENCE_MS)).toBe('cancelled');
    expect(new Set(await buffers(name))).toEqual(new Set(['256MB', '512MB']));
    await run(stack, `clusters resize ${name} --plan ${LARGER} --wait`);
    expect([await buffers(name), await promotions(name), (await readCluster(stack, name)).plan]).toEqual([Array(3).fill('512MB'), 1, LARGER]);
    await resize(name, { plan: SMALL, newNodes: true });
    expect([await buffers(name), await promotions(name)]).toEqual([Array(3).fill('256MB'), 2]);
  });
  expect(report).toMatchObject({ errors: [], missingCount: 0 });
  await run(stack, `clusters stop ${name} --confirm ${name} --wait`);
  await stack.succeeded(await begin(name, { plan: LARGER }));
  await run(stack, `clusters start ${name} --wait`);
  expect(await buffers(name)).toEqual(Array(3).fill('512MB'));
};

const valkey = async (): Promise<void> => {
  const name = 'resized-cache';
  await stack.deploy(name, { engine: 'valkey', version: '9', mode: 'single', nodes: 1 });
  await resize(name, { plan: LARGER });
  const cluster = await readCluster(stack, name);
  const primary = await targetOf(stack, cluster, servingPrimaryOf(cluster));
  await onRedisServer(primary, async (ask) => {
    for (const key of ['a', 'b']) await ask('SETRANGE', key, String(400 * MIB), 'x');
  });
  // By the plan or by the first step, depending on whether the node was measured since.
  const refused = await stack.cli('clusters', 'resize', name, '--plan', SMALL, '--allow-downtime', '--wait');
  expect([refused.stderr, await limits(name)]).toEqual([expect.stringMatching(/Its data is|more than a maxmemory/), [1536]]);
  await onRedisServer(primary, (ask) => ask('FLUSHALL'));
  await underWrites(name, () => resize(name, { plan: SMALL, newNodes: true }));
  expect([await limits(name), (await readCluster(stack, name)).mode]).toEqual([[768], 'single']);
};

const shards = async (): Promise<void> => {
  const name = 'resized-shards';
  await stack.deploy(name, { engine: 'valkey', version: '9', mode: 'sharded', shards: 3, replicasPerShard: 1, nodes: 6 });
  await underWrites(name, async () => {
    await resize(name, { plan: LARGER, newNodes: true });
    expect([await limits(name), await promotions(name)]).toEqual([Array(6).fill(1536), 3]);
    await resize(name, { plan: SMALL });
    expect([await limits(name), await promotions(name)]).toEqual([Array(6).fill(768), 6]);
  });
};

const group = async (): Promise<void> => {
  const name = 'resized-group';
  const pool = async (target: Awaited<ReturnType<typeof targetOf>>): Promise<number> => {
    const [rows] = await onServer(target, (connection) => connection.query('select @@innodb_buffer_pool_size as bytes'));
    return Number((rows as { bytes: number }[])[0]?.bytes) / MIB;
  };
  await stack.deploy(name, { engine: 'mariadb', version: '10.11', mode: 'multi-primary' });
  await underWrites(name, async () => {
    await resize(name, { plan: LARGER });
    expect(await Promise.all((await targets(name)).map(pool))).toEqual([1024, 1024, 1024]);
    await resize(name, { plan: SMALL, newNodes: true });
    expect(await Promise.all((await targets(name)).map(pool))).toEqual([512, 512, 512]);
  });
};

const PARTS: Record<string, () => Promise<void>> = { postgresql, valkey, shards, group };

it.each(process.env['HOLDFAST_TEST_RESIZE']?.split(' ') ?? Object.keys(PARTS))('resizes a cluster: %s', (part) => PARTS[part]!());

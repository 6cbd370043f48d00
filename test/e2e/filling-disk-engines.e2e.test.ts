// Servers that keep running on a full disk, with the repository away: MariaDB and MySQL wait, and Valkey refuses writes.
// HOLDFAST_TEST_ENGINES names them, separated by blanks; they run side by side. In this order: each test goes on from where the last ended.
import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import { nodeIdFor, replicasOf, servingPrimaryOf, type Alert, type ClusterNode } from '@holdfast/domain';
import { backupsOf, provenBackups } from '../support/backups.js';
import { holdsSoon } from '../support/holds-soon.js';
import { startS3, type S3Server } from '../support/s3-server.js';
import { onServer } from '../support/servers/mysql-asker.js';
import { onRedisServer } from '../support/servers/redis-asker.js';
import { SmallDisks } from '../support/small-disks.js';
import { TestStack } from '../support/test-stack.js';
import { readCluster, serversSayWhatFactsSay, stopWriters, targetOf, writeThroughEndpoint } from '../support/truth.js';

const MIB = 1024 ** 2;
const SOON_MS = 200_000;
/** Longer than the watcher waits for a server that hangs. */
const QUIET_MS = 15_000;
jest.setTimeout(2 * SOON_MS);

const VERSIONS: Readonly<Record<string, string>> = { mariadb: '10.11', mysql: '9.7', valkey: '9' };
/** Also the names of the clusters. */
const ENGINES = (process.env['HOLDFAST_TEST_ENGINES'] ?? 'mariadb valkey').split(' ');

let stack: TestStack, s3: S3Server;
let outage: Promise<void> | undefined, growing: Promise<unknown> | undefined;
const [outageOver, grown] = [new AbortController(), new AbortController()];
const disks = new SmallDisks();
const writers = new Map<string, Awaited<ReturnType<typeof writeThroughEndpoint>>>();
/** Why the last large write of each cluster failed. */
const refusals = new Map<string, string>();

const diskOf = (nodeId: string): string => join(stack.configuration.machinesDirectory, 'machines', nodeId, 'data');
const soon = (assertions: () => Promise<void> | void): Promise<void> => holdsSoon(() => delay(500).then(assertions), SOON_MS);
const onAll = async (work: (name: string) => Promise<unknown>): Promise<void> => void (await Promise.all(ENGINES.map(work)));
/** Repeated, since the server may have written more in between than would be free. */
const leaveFree = ({ id }: ClusterNode, bytes: number): Promise<void> => holdsSoon(() => Promise.resolve().then(() => disks.leaveFree(diskOf(id), bytes)));
const alertOf = async (name: string, rule: string): Promise<Alert | undefined> =>
  ((await stack.api.get(`/alerts?cluster=${name}`)).body['items'] as unknown as Alert[]).find((alert) => alert.rule === rule);
const status = async (name: string): Promise<string> => JSON.stringify((await stack.api.get(`/clusters/${name}`)).body);
const failovers = async (name: string): Promise<unknown[]> =>
  Object.values((await readCluster(stack, name)).operations).filter(({ kind }) => kind.startsWith('fail-over'));

/** Logs half a MiB. The SQL servers change one row, so that it is their binary log that grows. */
const writeMuch = async (name: string): Promise<unknown> => {
  const cluster = await readCluster(stack, name);
  const target = await targetOf(stack, cluster, servingPrimaryOf(cluster));
  const value = randomBytes(MIB / 4).toString('hex');
  if (name === 'valkey') return onRedisServer(target, (ask) => ask('SET', value.slice(0, 16), value));
  return onServer(target, async (connection) => {
    await connection.query('CREATE TABLE IF NOT EXISTS app.churn (id INT PRIMARY KEY, filler LONGBLOB)');
    await connection.query({ sql: 'REPLACE INTO app.churn VALUES (1, ?)', values: [value], timeout: 10_000 });
  });
};

const keepWriting = async (name: string): Promise<void> => {
  for (; !grown.signal.aborted; await delay(1_000)) await writeMuch(name).catch((error: unknown) => refusals.set(name, String(error)));
};

beforeAll(async () => {
  [s3, stack] = await Promise.all([startS3(), TestStack.start()]);
  // The disks are mounted once the nodes have ids, and before they are made.
  await stack.stopPart('worker');
  const operations: string[] = [];
  for (const name of ENGINES) {
    const body = { name, engine: name, version: VERSIONS[name], nodes: 3, provider: 'local', mode: 'primary-replica', replication: 'sync' };
    operations.push(await stack.api.accepted('POST', '/clusters', body));
    const { id } = await readCluster(stack, name);
    for (const number of [1, 2, 3]) disks.mount(diskOf(nodeIdFor(id, number)));
  }
  await stack.startPart('worker');
  for (const operation of operations) await stack.succeeded(operation);
  await onAll(async (name) => {
    await stack.api.request('PUT', `/clusters/${name}/backup-repository`, { ...s3.location, login: s3.login });
    await provenBackups(stack, name, 1);
  });
  outage = s3.whileAway(() => new Promise((resolve) => outageOver.signal.addEventListener('abort', () => resolve())));
});

afterAll(async () => {
  for (const ending of [outageOver, grown]) ending.abort();
  await Promise.allSettled([outage, growing, stopWriters()]);
  disks.unmount();
  await Promise.all([stack.stop(), s3.stop()]);
});

it('an alert foresees the full disk, and says what fills it', async () => {
  await stack.api.request('PUT', '/alert-rules/disk-filling', { forSeconds: 0 });
  growing = onAll(keepWriting);
  await onAll(async (name) => {
    await leaveFree(servingPrimaryOf(await readCluster(stack, name)), 160 * MIB);
    await soon(async () => expect((await alertOf(name, 'disk-filling'))?.evidence).toMatch(/\d+ (minutes|seconds).* log/));
  });
});

it('writes go on while one of two replicas is full', () =>
  onAll(async (name) => {
    const cluster = await readCluster(stack, name);
    const [replica] = replicasOf(cluster) as [ClusterNode];
    const writer = await writeThroughEndpoint(stack, name);
    writers.set(name, writer);
    await leaveFree(replica, MIB / 4);
    await delay(5_000);
    await writer.nextAcknowledged(SOON_MS);
    refusals.delete(name);
  }));

it('a full primary is not failed over although a replica has room, and the status says what to do', async () => {
  await onAll(async (name) => {
    const primary = servingPrimaryOf(await readCluster(stack, name));
    await leaveFree(primary, MIB / 4);
    await soon(() => expect(refusals.get(name)).toMatch(name === 'valkey' ? /MISCONF/ : /timeout|full|space/i));
    await soon(async () => expect(await status(name)).toMatch(new RegExp(`${primary.name}: its disk is full`)));
    await delay(QUIET_MS);
    expect([await failovers(name), await status(name)]).toEqual([[], expect.stringContaining('Enlarge the disk')]);
    await soon(async () => expect(await alertOf(name, 'disk-full')).toBeDefined());
  });
  grown.abort();
});

it('the cluster recovers when its disks are enlarged, with every acknowledged write, and its archive has no gap', async () => {
  const returnedAt = new Date().toISOString();
  outageOver.abort();
  await onAll(async (name) => {
    for (const node of (await readCluster(stack, name)).nodes) await leaveFree(node, 1024 * MIB);
    await writers.get(name)?.nextAcknowledged(SOON_MS);
    await soon(() => serversSayWhatFactsSay(stack, name));
    expect((await writers.get(name)?.stop())?.missingIds).toEqual([]);
    await soon(async () => expect((await stack.api.get(`/clusters/${name}`)).body['health']).toMatchObject({ state: 'healthy' }));
    expect(await failovers(name)).toEqual([]);
    // Valkey's log is not archived.
    if (name === 'valkey') return;
    await soon(async () => expect((await backupsOf(stack, name)).restorable.map(({ from, to }) => from < returnedAt && to > returnedAt)).toEqual([true]));
  });
});

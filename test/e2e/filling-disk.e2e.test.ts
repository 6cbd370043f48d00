// PostgreSQL on small disks of its own, with the repository away. Needs root, to mount them. In this order: each test goes on from where the last ended.
import { execFileSync } from 'node:child_process';
import { mkdirSync, rmSync, statfsSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import { nodeIdFor, replicasOf, servingPrimaryOf, type Alert, type ClusterNode } from '@holdfast/domain';
import { backupsOf, provenBackups, run } from '../support/backups.js';
import { holdsSoon } from '../support/holds-soon.js';
import { startS3, type S3Server } from '../support/s3-server.js';
import { TestStack } from '../support/test-stack.js';
import { onNode, readCluster, serversSayWhatFactsSay, stopWriters, writeThroughEndpoint } from '../support/truth.js';

const MIB = 1024 ** 2;
const DISK_MIB = 900;
const SOON_MS = 150_000;
/** Several times as long as the watcher waits for a crashed server. */
const QUIET_MS = 8_000;
jest.setTimeout(2 * SOON_MS);

/** The disks of `filled` run full. `busy` writes more log than its disk holds; its archive heals meanwhile. */
const NODES = { filled: 3, busy: 1 } as const;
const SYNCHRONOUS = { mode: 'primary-replica', replication: 'sync' };
type Name = keyof typeof NODES;

let stack: TestStack, stores: Record<Name, S3Server>;
let writer: Awaited<ReturnType<typeof writeThroughEndpoint>>;
let outage: Promise<void> | undefined, growing: Promise<void> | undefined;
const [outageOver, grown] = [new AbortController(), new AbortController()];
let returnedAt = '';
const mounted: string[] = [];

const diskOf = (nodeId: string): string => join(stack.configuration.machinesDirectory, 'machines', nodeId, 'data');
const soon = (assertions: () => Promise<void>): Promise<void> => holdsSoon(() => delay(250).then(assertions), SOON_MS);
const primary = async (name: Name): Promise<ClusterNode> => servingPrimaryOf(await readCluster(stack, name));
const sql = async (name: Name, text: string): Promise<unknown> =>
  onNode(stack, await readCluster(stack, name), await primary(name), (client) => client.query(text));
const writeLog = (name: Name, segments: number): Promise<unknown> =>
  sql(name, `select pg_logical_emit_message(false, '', ''), pg_switch_wal() from generate_series(1, ${segments})`);
const alertOf = async (name: Name, rule: string): Promise<Alert | undefined> =>
  ((await stack.api.get(`/alerts?cluster=${name}`)).body['items'] as unknown as Alert[]).find((alert) => alert.rule === rule);
const status = async (): Promise<string> => JSON.stringify((await stack.api.get('/clusters/filled')).body);
const remedies = async (): Promise<string[]> =>
  Object.values((await readCluster(stack, 'filled')).operations).flatMap(({ kind, outcome }) =>
    /^(fail-over|repair)/.test(kind) ? [`${kind} ${outcome}`] : [],
  );

/** Leaves less than a segment of log. */
const fill = ({ id }: ClusterNode): void => {
  const { bavail, bsize } = statfsSync(diskOf(id));
  execFileSync('fallocate', ['-l', String(bavail * bsize - 4 * MIB), join(diskOf(id), '.other-files')]);
};
const free = ({ id }: ClusterNode): void => rmSync(join(diskOf(id), '.other-files'), { force: true });

const deployOnSmallDisks = async (): Promise<void> => {
  // The disks are mounted once the nodes have ids, and before they are made.
  await stack.stopPart('worker');
  const operations: string[] = [];
  for (const [name, nodes] of Object.entries(NODES)) {
    const body = { name, nodes, engine: 'postgresql', version: '18', provider: 'local', ...(nodes === 1 ? { mode: 'single' } : SYNCHRONOUS) };
    operations.push(await stack.api.accepted('POST', '/clusters', body));
    const { id } = await readCluster(stack, name);
    for (const disk of Array.from({ length: nodes }, (_, at) => diskOf(nodeIdFor(id, at + 1)))) {
      mkdirSync(disk, { recursive: true });
      execFileSync('mount', ['-t', 'tmpfs', '-o', `size=${DISK_MIB}m,mode=0755`, 'holdfast-test', disk]);
      mounted.push(disk);
    }
  }
  await stack.startPart('worker');
  for (const operation of operations) await stack.succeeded(operation);
};

beforeAll(async () => {
  const [filled, busy] = await Promise.all([startS3(), startS3(), TestStack.start().then((started) => (stack = started))]);
  stores = { filled, busy };
  await deployOnSmallDisks();
  await Promise.all(
    (['filled', 'busy'] as const).map(async (name) => {
      // The default is larger than these disks.
      await run(stack, `clusters configure ${name} --set max_wal_size=128MB --wait`);
      await stack.api.request('PUT', `/clusters/${name}/backup-repository`, { ...stores[name].location, login: stores[name].login });
      await provenBackups(stack, name, 1);
    }),
  );
  writer = await writeThroughEndpoint(stack, 'filled');
  outage = filled.whileAway(() => new Promise((resolve) => outageOver.signal.addEventListener('abort', () => resolve())));
});

afterAll(async () => {
  for (const ending of [outageOver, grown]) ending.abort();
  await Promise.allSettled([outage, growing, stopWriters()]);
  // Lazily, since the servers still run.
  for (const disk of mounted) execFileSync('umount', ['-l', disk]);
  await Promise.all([stack.stop(), ...Object.values(stores).map((store) => store.stop())]);
});

it('log that cannot be archived is dropped before it fills the disk, and that is told', async () => {
  await stack.api.request('PUT', '/alert-rules/disk-filling', { forSeconds: 0 });
  await sql('filled', 'create table orders (note text); alter table orders alter note set storage plain');
  growing = (async () => {
    for (; !grown.signal.aborted; await delay(1_000)) await sql('filled', `insert into orders select repeat('x', 2000) from generate_series(1, 1000)`);
  })();
  await stores.busy.whileAway(async () => {
    for (let writtenMib = 0; writtenMib < DISK_MIB; writtenMib += 64) await writeLog('busy', 4).then(() => sql('busy', 'checkpoint'));
    await soon(async () => expect((await alertOf('busy', 'log-dropped'))?.evidence).toContain('before it was archived'));
  });
  returnedAt = new Date().toISOString();
});

it('an alert foresees the full disk, and says what fills it', async () => {
  await soon(async () => expect((await alertOf('filled', 'disk-filling'))?.evidence).toMatch(/\d+ (minutes|seconds).* log/));
  expect(await run(stack, 'alerts list')).toMatch(/the disk of \S+ will be full/);
  grown.abort();
  await growing;
});

it('no failover begins while no replica has room, and the status says what to do', async () => {
  (await readCluster(stack, 'filled')).nodes.forEach(fill);
  await expect(writeLog('filled', 40)).rejects.toThrow();
  await delay(QUIET_MS);
  expect(await remedies()).toEqual([]);
  expect(await status()).toMatch(/its disk is full.*Enlarge the disk/);
  await soon(async () => expect(await alertOf('filled', 'disk-full')).toBeDefined());
});

it('a replica takes over once it has room, and no other after it', async () => {
  replicasOf(await readCluster(stack, 'filled')).forEach(free);
  const once = ['fail-over-cluster succeeded'];
  await soon(async () => expect(await remedies()).toEqual(once));
  await writer.nextAcknowledged(SOON_MS);
  fill(await primary('filled'));
  await expect(writeLog('filled', 40)).rejects.toThrow();
  await delay(QUIET_MS);
  expect(await remedies()).toEqual(once);
  expect(await status()).toContain('only once a day');
});

it('the cluster recovers when space is freed, with every acknowledged write', async () => {
  (await readCluster(stack, 'filled')).nodes.forEach(free);
  await writer.nextAcknowledged(SOON_MS);
  await soon(() => serversSayWhatFactsSay(stack, 'filled'));
  expect((await writer.stop()).missingIds).toEqual([]);
  expect((await remedies()).filter((remedy) => remedy.startsWith('fail-over'))).toHaveLength(1);
});

it('a new backup closes the gap in the archive', async () => {
  await soon(async () => {
    const { items, restorable } = await backupsOf(stack, 'busy');
    expect([items.length, restorable.some(({ to }) => to > returnedAt)]).toEqual([2, true]);
  });
});

// Faults during a migration of PostgreSQL. HOLDFAST_TEST_MIGRATION_FAULTS chooses them: `network` (the default) or `disks`. The tests of each build on each other.
import { execFileSync, spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, statSync, truncateSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, it, jest } from '@jest/globals';
import { LOGINS, nodeIdFor, operationStream, secretReference, writerOf, type Side } from '@holdfast/domain';
import { clusterIdFor } from '../../services/api/src/clusters/cluster-locator.js';
import { acknowledges } from '../support/acknowledges.js';
import { eventually, type Json } from '../support/api-client.js';
import { queryAs, startForeignPostgresql, type ForeignPostgresql } from '../support/foreign-postgresql.js';
import { holdsSoon } from '../support/holds-soon.js';
import { MigrationScene } from '../support/migration-scene.js';
import type { Shopper } from '../support/shopper.js';
import { startRelay, type TcpRelay } from '../support/tcp-relay.js';
import { TestStack } from '../support/test-stack.js';
import { readCluster } from '../support/truth.js';

const FAULTS = process.env['HOLDFAST_TEST_MIGRATION_FAULTS'] ?? 'network';
const NAME = `faulty-${FAULTS}`;
const MIB = 2 ** 20;
const SOON_MS = 180_000;
jest.setTimeout(400_000);

let stack: TestStack;
let foreign: ForeignPostgresql;
let relay: TcpRelay;
let scene: MigrationScene;
let shopper: Shopper;
let start: object;
const disks: Partial<Record<Side, string>> = {};

const mountDisk = (side: Side, folder: string): string => {
  mkdirSync(folder, { recursive: true });
  execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=400m,mode=0755', 'holdfast-test', folder]);
  return (disks[side] = folder);
};

/** Takes the room that the disk has beyond so many bytes. */
const fillDisk = (side: Side, leftBytes = 0): void => {
  const ballast = join(disks[side] as string, 'ballast');
  const filling = spawnSync('dd', ['if=/dev/zero', `of=${ballast}`, 'bs=1M'], { encoding: 'utf8', env: { ...process.env, LC_ALL: 'C' } });
  expect(filling.stderr).toContain('No space left');
  truncateSync(ballast, statSync(ballast).size - leftBytes);
};
const makeRoom = (side: Side): void => rmSync(join(disks[side] as string, 'ballast'), { force: true });

beforeAll(async () => {
  stack = await TestStack.start();
  if (FAULTS === 'disks') mountDisk('target', join(stack.configuration.machinesDirectory, 'machines', nodeIdFor(clusterIdFor(NAME, 1), 1), 'data'));
  const parent = FAULTS === 'disks' ? mountDisk('source', mkdtempSync(join(tmpdir(), 'holdfast-disk-'))) : tmpdir();
  [foreign] = await Promise.all([startForeignPostgresql({ version: '18', parent }), stack.deploy(NAME, { mode: 'single', nodes: 1 })]);
  await foreign.fill((FAULTS === 'disks' ? 40 : 8) * MIB);
  relay = await startRelay(foreign.source.port);
  scene = new MigrationScene(stack, NAME, { ...foreign, source: { ...foreign.source, port: relay.port } });
  await scene.configure();
});
afterEach(() => relay.recover());
afterAll(async () => {
  await shopper?.stop();
  await relay?.close();
  await foreign?.destroy();
  for (const folder of Object.values(disks)) execFileSync('umount', ['-l', folder]);
  if (disks.source !== undefined) rmSync(disks.source, { recursive: true });
  await stack.stop();
});

const journalOf = async (operationId: string): Promise<{ type: string; step: string; message: string }[]> =>
  (await stack.store.readStream(operationStream(operationId))).map(({ type, data }) => ({ type, step: (data as Json)['step'], message: (data as Json)['problem']?.['message'] ?? '' }));
const stepOf = async (operationId: string): Promise<string | undefined> => (await journalOf(operationId)).findLast(({ type }) => type === 'StepStarted')?.step;
const failureOf = (operationId: string): Promise<{ step: string; message: string }> => eventually('a step fails', SOON_MS, async () => (await journalOf(operationId)).find(({ type }) => type === 'StepFailed'));
const problemOf = async (operationId: string): Promise<string> => JSON.stringify((await stack.api.get(`/operations/${operationId}`)).body['problem']);

/** An operation that was stuck tries again by itself after a minute. Answering saves that time. */
const endedWithRetries = (operationId: string): Promise<string> =>
  eventually(`${operationId} ends`, SOON_MS, async () => {
    const { body } = await stack.api.get(`/operations/${operationId}`);
    if (body['endedAt'] !== undefined) return String(body['state']);
    if (String(body['state']) === 'stuck') await stack.api.post(`/operations/${operationId}/retry`, { step: body['stuck']?.['step'] });
    throw new Error(JSON.stringify((await journalOf(operationId)).slice(-4)));
  });

/** Order 0 is nobody's, so it may be there any number of times. */
const takesWrites = (login = foreign.shop): Promise<boolean> => foreign.connect(login).then((client) => client.order(0).finally(() => client.close())).then(() => true, () => false);

const admitsClients = (): Promise<boolean> => foreign.connect(foreign.shop).then((client) => client.close()).then(() => true, () => false);

/** Clients are served by this side and by no other, and the other side follows. */
const isServedBy = async (side: Side): Promise<void> => {
  const cluster = await readCluster(stack, NAME);
  expect([writerOf(cluster), cluster.migration?.interruption]).toEqual([side, undefined]);
  await acknowledges(shopper, 10);
  const { address = '', port = 0 } = cluster.nodes[0] ?? {};
  expect({ source: await takesWrites(), target: await takesWrites({ ...foreign.shop, host: address, port }) }).toEqual({ source: side === 'source', target: side === 'target' });
  const follower = side === 'target' ? foreign.root : { ...LOGINS.superuser, password: await stack.secrets.get(secretReference(cluster.id, 'superuser')), host: address, port };
  const newest = `select from orders where number = ${shopper.acknowledged.at(-1)}`;
  await holdsSoon(async () => expect(await queryAs(follower, newest)).toHaveLength(1), SOON_MS);
};

const hasLostNothing = async (): Promise<void> => {
  await shopper.stop();
  expect(shopper.faultsIn((await scene.orders()).filter((number) => number > 0))).toEqual({ lost: [], doubled: [] });
};

const isCancelled = async (): Promise<void> => {
  expect([await foreign.leftovers(), await takesWrites()]).toEqual([[], true]);
  await scene.configure();
  // Also shows that the cluster is empty again.
  await scene.run('validate');
};

interface Cut {
  readonly input?: object;
  /** Narrows the moment within the step. */
  readonly when?: (bytes: number) => boolean | Promise<boolean>;
  /** What must have happened before the network is mended. */
  readonly until?: (operationId: string) => Promise<boolean>;
}

/** Cuts the network when something crosses it in this step, and mends it after the operation has recorded a failure. Returns how the operation has ended. */
const cutIn = async (verb: string, step: string, { input = {}, when = () => true, until = () => Promise.resolve(true) }: Cut = {}): Promise<string> => {
  const requested = scene.request(verb, input);
  const cut = relay.failWhen(async (bytes) => (await stepOf(await requested)) === step && when(bytes));
  const [operationId, failure] = await Promise.all([requested, requested.then(failureOf), cut]);
  expect(failure.step).toBe(step);
  // An undo that begins at once must find the network still down.
  const before = relay.connections();
  await eventually('the source is tried again', SOON_MS, async () => relay.connections() > before + 1 || (await readCluster(stack, NAME)).busyWith === undefined || undefined);
  await eventually('the outage is long enough', SOON_MS, async () => (await until(operationId)) || undefined);
  relay.recover();
  return endedWithRetries(operationId);
};

/** On a slow computer, even a short outage voids the comparison. The rows are compared again at the end. */
const UNCOMPARED = { allowDifferences: true };

const network = (): void => {
  it('validate: fails, and says that the source cannot be reached', async () => {
    expect(await cutIn('validate', 'check', { when: (bytes) => bytes > 5_000 })).toBe('failed');
    expect(((await scene.view())['validation'] as Json)['checks']).toMatchObject([{ id: 'connection', level: 'red', fix: expect.stringContaining('firewall') }]);
    start = await scene.validate();
  });

  it('start: copies again, and has one slot', async () => {
    expect(await cutIn('start', 'copy', { input: start, when: (bytes) => bytes > 2 * MIB })).toBe('succeeded');
    expect(await foreign.sql('select from pg_replication_slots')).toHaveLength(1);
  });

  it('cancel: waits for the source, and leaves nothing there', async () => {
    expect(await cutIn('cancel', 'clean-source')).toBe('succeeded');
    await isCancelled();
    await scene.run('start', { ...start, forward: true });
    shopper = await scene.shop(1);
    await isServedBy('source');
  });

  it('replicating: a silent network shows, and the changes of that time arrive afterwards', async () => {
    relay.fallSilent();
    await foreign.sql('update stock set count = count + 1 where id <= 1000');
    await scene.replicationIs('broken');
    relay.recover();
    await scene.replicationIs('streaming');
    await isServedBy('source');
  });

  it('compare: begins again, and finds no difference', async () => {
    expect(await cutIn('compare', 'compare', { when: (bytes) => bytes > 20_000 })).toBe('succeeded');
    expect((await scene.view())['comparison']).toMatchObject({ differingTables: 0 });
  });

  it.each<[string, Cut]>([
    ['before the fence', { when: admitsClients }],
    ['when replication is reversed', { when: async () => (await foreign.sql('select from pg_subscription where subenabled')).length > 0 }],
  ])('cut-over, %s: is undone, and replication goes on', async (_, cut) => {
    expect(await cutIn('cut-over', 'hand-over', { ...cut, input: UNCOMPARED })).toBe('failed');
    await isServedBy('source');
  });

  it('cut-over, after the fence and for long: opens the source when it is back, and wants a new comparison', async () => {
    const until = async (operationId: string): Promise<boolean> => (await readCluster(stack, NAME)).migration?.doubtedBy === operationId;
    expect(await cutIn('cut-over', 'hand-over', { input: UNCOMPARED, when: async () => !(await admitsClients()), until })).toBe('failed');
    await isServedBy('source');
    expect((await stack.api.post(`${scene.route}/cut-over`, { confirm: NAME })).body).toMatchObject({ code: 'not-compared' });
    await scene.run('compare');
  });

  it('cut-over, in its checks: waits for the source', async () => {
    expect(await cutIn('cut-over', 'preflight')).toBe('succeeded');
    await isServedBy('target');
  });

  it('roll-back, after the fence: is undone, and replication goes on', async () => {
    expect(await cutIn('roll-back', 'hand-over')).toBe('failed');
    await isServedBy('target');
  });

  it('roll-back, after the point of no return: waits for the source', async () => {
    expect(await cutIn('roll-back', 'switch', { input: UNCOMPARED })).toBe('succeeded');
    await isServedBy('source');
    await scene.run('cut-over', UNCOMPARED);
    await isServedBy('target');
    await scene.run('compare');
  });

  it('finish: waits for the source, and no acknowledged write is lost or doubled', async () => {
    expect(await cutIn('finish', 'clean-source')).toBe('succeeded');
    await isFinished();
  });
};

const isFinished = async (): Promise<void> => {
  await acknowledges(shopper, 10);
  await hasLostNothing();
  expect(await foreign.sql('select slot_name from pg_replication_slots union all select pubname from pg_publication union all select subname from pg_subscription')).toEqual([]);
  expect(await takesWrites()).toBe(false);
};

const fullDisks = (): void => {
  it('a target that is too small is refused, with both sizes', async () => {
    start = { ...(await scene.validate()), forward: true };
    fillDisk('target', 50 * MIB);
    const operationId = await scene.request('start', start);
    expect(await stack.ended(operationId, SOON_MS).finally(() => makeRoom('target'))).toBe('failed');
    expect(await problemOf(operationId)).toMatch(/disk-space: (\D+\d+ MiB){3}/);
    expect(await foreign.leftovers()).toEqual([]);
    await scene.validate();
  });

  it('a target that fills up during the copy says so, and leaves nothing on the source once it has room', async () => {
    let isFull = false;
    const watching = relay.failWhen((bytes) => {
      if (bytes > 2 * MIB && !isFull) fillDisk('target');
      isFull ||= bytes > 2 * MIB;
      return false;
    });
    const operationId = await scene.request('start', start);
    const failure = await Promise.race([failureOf(operationId), watching]).finally(() => makeRoom('target'));
    expect(failure).toMatchObject({ step: 'copy', message: expect.stringContaining('No space left on device') });
    expect([await endedWithRetries(operationId), await foreign.leftovers()]).toEqual(['failed', []]);
  });

  it('a source that protects its disk by giving up the slot is not cut over from, and the migration can be cancelled', async () => {
    await scene.run('start', start);
    await scene.run('compare');
    await relay.failWhen(() => true);
    for (const statement of [`alter system set max_slot_wal_keep_size = '16MB'`, 'select pg_reload_conf()']) await foreign.sql(statement);
    await holdsSoon(async () => {
      for (const statement of [NEXT_WAL_FILE, 'checkpoint']) await foreign.sql(statement);
      expect(await foreign.sql('select wal_status from pg_replication_slots')).toEqual([{ wal_status: 'lost' }]);
    });
    for (const statement of ['alter system reset max_slot_wal_keep_size', 'select pg_reload_conf()']) await foreign.sql(statement);
    relay.recover();
    await holdsSoon(async () => expect((await scene.view())['replication']).toMatchObject({ state: 'broken', problem: expect.stringMatching(/past max_slot_wal_keep_size\. Cancel/) }));
    const operationId = await scene.request('cut-over');
    expect([await stack.ended(operationId, SOON_MS), await problemOf(operationId)]).toEqual(['failed', expect.stringContaining('slot is lost')]);
    await scene.run('cancel');
    await isCancelled();
  });

  it('a source that dies with a full disk shows, and no acknowledged write is lost when it has room again', async () => {
    await scene.run('start', start);
    shopper = await scene.shop(1);
    await isServedBy('source');
    fillDisk('source');
    await holdsSoon(async () => {
      await expect(foreign.sql(NEXT_WAL_FILE)).rejects.toThrow();
      expect(foreign.log()).toMatch(/PANIC|No space left/);
    });
    await foreign.crash();
    await scene.replicationIs('broken');
    makeRoom('source');
    await foreign.restart();
    await isServedBy('source');
    for (const verb of ['compare', 'cut-over', 'finish']) await scene.run(verb);
    await isFinished();
  });
};

const NEXT_WAL_FILE = 'update stock set count = count + 1 where id = 1; select pg_switch_wal()';

const GROUPS: Readonly<Record<string, readonly [title: string, tests: () => void]>> = {
  network: ['the network to the source is cut in', network],
  disks: ['a disk is full:', fullDisks],
};
const group = GROUPS[FAULTS];
if (group === undefined) throw new Error(`HOLDFAST_TEST_MIGRATION_FAULTS must be one of ${Object.keys(GROUPS).join(', ')}.`);
describe(...group);

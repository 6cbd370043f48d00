import type { EngineCredentials, EngineNode, ServerBackup } from '@holdfast/domain';
import { RedisEngine, type RedisFlavour, RedisShardedEngine } from '@holdfast/engines/redis';
import { holdsSoon } from '../../support/holds-soon.js';
import { connectToShards } from '../../support/servers/shard-client.js';
import { BackupScene, dyingAtSandbox, leftovers, NEW_CREDENTIALS } from './backups-engines.scene.js';
import { ask, PORT, REDIS_CREDENTIALS, redisHarness, SERVICE, setUser } from '../engines/redis/engine-redis.harness.js';
import { join, never, PATIENCE_MS } from '../engines/engine.harness.js';
import { authorityAt } from '../engines/node-identity.js';

const [flavour, version] = (process.env['HOLDFAST_TEST_REDIS'] ?? 'valkey-9').split('-') as [RedisFlavour, string];
const TEST_MS = 300_000;

describe(`backups of ${flavour} ${version}`, () => {
  const engine = new RedisEngine(flavour);
  const scene = new BackupScene(engine, version, [PORT], REDIS_CREDENTIALS);
  const harness = redisHarness(flavour, version, async (name) => (await scene.installed(name)).machine, () => scene.close());
  const reader = { user: 'reader', password: 'of the reader' };
  let primary: EngineNode, replica: EngineNode, backup: ServerBackup;

  beforeAll(async () => {
    await scene.open();
    [primary, replica] = [await scene.installed('source-1'), await scene.installed('source-2')];
    await engine.startAsPrimary(primary, REDIS_CREDENTIALS);
    await setUser(primary, reader, ['~*', '+@read', '+@connection']);
    await ask(primary, ['SET', 'kept', 'original']);
    await ask(primary, ['SET', 'expiring', '1', 'EX', '86400']);
    await join(harness, replica, primary);
    backup = await scene.take(replica);
    await ask(primary, ['SET', 'later', '1']);
  }, TEST_MS);
  afterAll(() => scene.close(), TEST_MS);

  it('reports the size of a first backup with its progress', () => expect(scene.progress?.totalBytes).toBeGreaterThanOrEqual(backup.dataBytes));

  it('restores keys and users to a cluster with new passwords, which keeps them over a restart', async () => {
    const [first, second] = [await scene.installed('new-1'), await scene.installed('new-2')];
    await scene.restore(first, backup);
    await engine.startAsPrimary(first, NEW_CREDENTIALS);
    await ask(first, ['SET', 'new', '1'], NEW_CREDENTIALS.application);
    await scene.restore(first, backup);
    await first.machine.stopService(SERVICE, { timeoutMs: PATIENCE_MS, killAfterTimeout: false });
    await engine.startAsPrimary(first, NEW_CREDENTIALS);
    await join({ ...harness, credentials: NEW_CREDENTIALS }, second, first);
    expect(await ask(second, ['MGET', 'kept', 'later', 'new'], reader)).toEqual(['original', null, '1']);
    expect(await ask(second, ['TTL', 'expiring'], reader)).toBeGreaterThan(0);
    for (const login of [REDIS_CREDENTIALS.application, REDIS_CREDENTIALS.superuser]) await expect(ask(first, ['PING'], login)).rejects.toThrow(/WRONGPASS/);
  }, TEST_MS);

  it('backs up a primary without becoming its replica, verifies, and leaves nothing', async () => {
    expect(await scene.verify(primary, await scene.take(primary))).toContain('Keys: 3.');
    expect(await ask(primary, ['INFO', 'stats'])).toContain('sync_full:1\r');
    expect(await leftovers(primary)).toEqual([]);
    expect(await primary.machine.fileExists('data/dump.rdb')).toBe(false);
  }, TEST_MS);

  it('finds a damaged snapshot, and removes the sandbox of a dead worker', async () => {
    await expect(scene.verify(replica, await scene.tampered(replica, backup, 'sed s/original/tampered/ object'))).rejects.toThrow(/data in the backup is damaged/);
    await expect(scene.verify(replica, backup, { node: dyingAtSandbox(replica) })).rejects.toThrow(/dead/);
    expect(await leftovers(replica)).toEqual(['folder', 'sandbox']);
    await engine.backups.cleanUp(replica);
    expect(await leftovers(replica)).toEqual([]);
  }, TEST_MS);

  it('refuses a used node, a time, another version, and a sandbox that does not fit', async () => {
    await expect(scene.restore(primary, backup)).rejects.toThrow(/has already run/);
    await expect(scene.verify(replica, backup, { at: backup.consistentAt })).rejects.toThrow(/no point-in-time/);
    await expect(scene.verify({ ...replica, engineVersion: '99' }, backup)).rejects.toThrow(/same engine and version/);
    await expect(scene.verify(replica, { ...backup, dataBytes: 2 ** 50 })).rejects.toThrow(/free disk space/);
    await expect(scene.verify(replica, { ...backup, details: { ...backup.details, memoryBytes: String(2 ** 50) } })).rejects.toThrow(/of memory/);
  }, TEST_MS);

  it('does not start empty after a failed restore', async () => {
    const node = await scene.installed('failed-1');
    await expect(scene.restore(node, await scene.tampered(node, backup, 'head -c 520 object'))).rejects.toThrow();
    await expect(engine.startAsPrimary(node, NEW_CREDENTIALS)).rejects.toThrow(/restore of its data is not complete/);
  }, TEST_MS);
});

const backupsOfShards = (): void => {
  const engine = new RedisShardedEngine(flavour);
  const scene = new BackupScene(engine, version, [PORT, PORT + 10_000], REDIS_CREDENTIALS);
  const keys = Array.from({ length: 200 }, (_, at) => `key:${at}`);
  type Nodes = [first: EngineNode, second: EngineNode, replicaOfSecond: EngineNode];
  const create = async (prefix: string): Promise<Nodes> => [await scene.installed(`${prefix}-1`), await scene.installed(`${prefix}-2`), await scene.installed(`${prefix}-3`)];
  const form = async (nodes: Nodes, credentials: EngineCredentials): ReturnType<typeof connectToShards> => {
    const [first, second, replica] = nodes;
    for (const node of nodes) await engine.startEmpty(node, 0, credentials);
    await engine.formCluster([{ primary: first, replicas: [] }, { primary: second, replicas: [replica] }], credentials, never());
    return connectToShards([{ host: first.machine.address, port: PORT }], credentials.application, authorityAt(first.machine.address));
  };

  beforeAll(() => scene.open(), TEST_MS);
  afterAll(() => scene.close(), TEST_MS);

  it('disconnects clients and refuses them, until they are admitted again', async () => {
    const node = await scene.installed('closed');
    await engine.startEmpty(node, 0, REDIS_CREDENTIALS);
    await engine.formCluster([{ primary: node, replicas: [] }], REDIS_CREDENTIALS, never());
    const asClient = (...command: [string, ...string[]]): Promise<unknown> => ask(node, command, REDIS_CREDENTIALS.application);
    const waiting = Promise.allSettled([asClient('BLPOP', 'queue', '0')]);
    await holdsSoon(async () => expect(await ask(node, ['CLIENT', 'LIST'])).toContain('cmd=blpop'));
    await engine.backups.admitClients(node, REDIS_CREDENTIALS, false);
    expect(await ask(node, ['CLIENT', 'LIST'])).not.toContain('cmd=blpop');
    await expect(waiting.then(() => asClient('SET', 'late', '1'))).rejects.toThrow(/WRONGPASS/);
    await engine.backups.admitClients(node, REDIS_CREDENTIALS, true);
    expect(await asClient('SET', 'late', '1')).toBe('OK');
  }, TEST_MS);

  it('restores the slots of the backup, and refuses snapshots during and across a move', async () => {
    const [first, second, replica] = await create('source');
    const writer = await form([first, second, replica], REDIS_CREDENTIALS);
    const beforeMove = await scene.take(first);
    const [firstId, secondId] = [String(await ask(first, ['CLUSTER', 'MYID'])), String(await ask(second, ['CLUSTER', 'MYID']))];
    await ask(second, ['CLUSTER', 'SETSLOT', '7', 'IMPORTING', firstId]);
    await expect(scene.take(replica)).rejects.toThrow(/slots are moving/);
    for (const node of [second, first]) await ask(node, ['CLUSTER', 'SETSLOT', '7', 'NODE', secondId]);
    for (const key of keys) await writer.write(key, key);
    await writer.close();
    const [low, high] = await Promise.all([scene.take(first), scene.take(replica)]);
    expect(engine.backups.whyIncomplete([low, high])).toBeUndefined();
    expect(engine.backups.whyIncomplete([beforeMove, high])).toMatch(/hold 1 twice/);
    expect(await scene.verify(replica, high)).toContain(`Keys: ${String(await ask(second, ['DBSIZE']))}.`);

    const nodes = await create('new');
    await scene.restore(nodes[0], high);
    await scene.restore(nodes[1], low);
    const reader = await form(nodes, NEW_CREDENTIALS);
    expect(await Promise.all(keys.map((key) => reader.read(key))).finally(() => reader.close())).toEqual(keys);
    expect(await ask(nodes[0], ['CLUSTER', 'NODES'], NEW_CREDENTIALS.superuser)).toMatch(/myself.* connected 7 8192-16383$/m);
    expect(await ask(nodes[2], ['DBSIZE'], NEW_CREDENTIALS.superuser)).toBe(await ask(first, ['DBSIZE']));
  }, TEST_MS);
};

if (flavour !== 'keydb') describe(`backups of sharded ${flavour} ${version}`, backupsOfShards);

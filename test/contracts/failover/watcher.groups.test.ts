// The watcher on clusters without one primary: a group of MariaDB, and shards of Valkey.
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import type { EngineNode, Shard } from '@holdfast/domain';
import { RedisShardedEngine } from '@holdfast/engines/redis';
import { PostgresEventStore } from '@holdfast/infra/event-store-postgres';
import { startEventStoreServer, type EventStoreServer } from '../../support/event-store-server.js';
import { galeraHarness } from '../engines/mysql/engine-galera.harness.js';
import { never } from '../engines/engine.harness.js';
import { PORT, REDIS_CREDENTIALS, SERVICE } from '../engines/redis/engine-redis.harness.js';
import { request } from '../machines/machine.harness.js';
import { localHarness, type LocalHarness } from '../machines/machine.local-harness.js';
import { deployGroup, type GroupHarness } from '../engines/multi-primary-engine.harness.js';
import { startWatcher, WatchedScene } from './watcher.scene.js';

const TEST_MS = 300_000;

let server: EventStoreServer;
let store: PostgresEventStore;
beforeAll(async () => {
  server = await startEventStoreServer();
  store = PostgresEventStore.connect(server.url);
  await store.migrate();
}, TEST_MS);
afterAll(async () => {
  await store.close();
  await server.stop();
});

describe('the watcher and a group', () => {
  let harness: GroupHarness;
  let members: EngineNode[];
  let scene: WatchedScene;
  let watcher: ReturnType<typeof startWatcher>;

  beforeAll(async () => {
    harness = await galeraHarness();
    members = await deployGroup(harness, ['member-1', 'member-2', 'member-3']);
    scene = new WatchedScene(store, { engine: 'mariadb', mode: 'multi-primary' }, members.map((member) => ({ role: 'member', server: member })));
    await scene.deploy();
    watcher = startWatcher(store, { mariadb: [{ topology: 'group', server: harness.engine }] }, harness.credentials);
  }, TEST_MS);
  afterAll(async () => {
    await watcher.stop();
    await harness.destroy();
  }, TEST_MS);

  it(
    'tells a member that is cut off from the others from one whose machine is lost',
    async () => {
      const [, second, third] = members as [EngineNode, EngineNode, EngineNode];
      await scene.isWhole();
      await harness.stepOut(second);
      expect(await scene.seen(second, 'not-serving')).toMatchObject({ state: 'degraded', evidence: expect.stringMatching(/^member-2: it does not accept/) });
      await harness.stepIn(second);
      await scene.isWhole();
      await harness.cutPower(third);
      expect(await scene.seen(third, 'unreachable')).toMatchObject({ state: 'degraded', evidence: expect.stringContaining('member-3: it does not answer') });
    },
    TEST_MS,
  );
});

describe('the watcher and shards', () => {
  const engine = new RedisShardedEngine('valkey');
  let local: LocalHarness;
  let shards: Shard[];
  let scene: WatchedScene;
  let watcher: ReturnType<typeof startWatcher>;

  const emptyNode = async (name: string): Promise<EngineNode> => {
    const node = { machine: await local.provider.create(request([PORT, PORT + 10_000], name)), name, port: PORT, engineVersion: '9', memoryBytes: 64 * 1024 * 1024 };
    await engine.install(node);
    await engine.startEmpty(node, 0, REDIS_CREDENTIALS);
    return node;
  };

  beforeAll(async () => {
    local = await localHarness();
    shards = await Promise.all([1, 2, 3].map(async (shard) => ({ primary: await emptyNode(`primary-${shard}`), replicas: [await emptyNode(`replica-${shard}`)] })));
    await engine.formCluster(shards, REDIS_CREDENTIALS, never());
    const nodes = shards.flatMap(({ primary, replicas }) => [{ role: 'shard-primary' as const, server: primary }, ...replicas.map((replica) => ({ role: 'shard-replica' as const, server: replica }))]);
    scene = new WatchedScene(store, { engine: 'valkey', mode: 'sharded' }, nodes);
    await scene.deploy();
    watcher = startWatcher(store, { valkey: [{ topology: 'slots', server: engine }] }, REDIS_CREDENTIALS);
  }, TEST_MS);
  afterAll(async () => {
    await watcher.stop();
    await local.destroy();
  }, TEST_MS);

  it(
    'tells a lost machine, and no other fault once its replica has taken over',
    async () => {
      const [{ primary }, { primary: other }] = shards as [Shard, Shard];
      await scene.isWhole();
      const { pid = 0 } = await primary.machine.serviceStatus(SERVICE);
      await local.killSupervisor(primary.machine, SERVICE);
      process.kill(pid, 'SIGKILL');
      await scene.seen(primary, 'unreachable');
      expect(await scene.seen(other, 'healthy')).toMatchObject({ state: 'degraded', evidence: expect.stringContaining('primary-1: it does not answer') });
    },
    TEST_MS,
  );
});

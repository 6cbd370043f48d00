// The watcher on real servers: what it says when a process hangs, a machine dies, or replication stops.
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import type { EngineNode } from '@holdfast/domain';
import { PostgresEventStore } from '@holdfast/infra/event-store-postgres';
import { startEventStoreServer, type EventStoreServer } from '../../support/event-store-server.js';
import { credentialsOf, deploy, type EngineHarness, type TestCluster } from '../engines/engine.harness.js';
import { inOneSession, mysqlHarness } from '../engines/mysql/engine-mysql.harness.js';
import { connectTo, postgresqlHarness } from '../engines/postgresql/engine-postgresql.harness.js';
import { ask, clearRedisHarness } from '../engines/redis/engine-redis.harness.js';
import { eventually, pidLives, request } from '../machines/machine.harness.js';
import { localHarness, type LocalHarness } from '../machines/machine.local-harness.js';
import { startWatcher, WatchedScene } from './watcher.scene.js';

const TEST_MS = 300_000;

interface Engine {
  readonly id: string;
  readonly service: string;
  make(local: LocalHarness): EngineHarness;
  /** Ends a replica's replication, or lets it go on; both sides keep serving clients. */
  setReplication(harness: EngineHarness, replica: EngineNode, isOn: boolean): Promise<void>;
}

const ENGINES: readonly Engine[] = [
  {
    id: 'postgresql',
    service: 'postgresql',
    // With the superuser's name that clusters have.
    make: (local) => ({ ...postgresqlHarness('18', (name, port) => local.provider.create({ ...request([port], name) }), local.destroy), credentials: credentialsOf() }),
    setReplication: async ({ credentials }, replica, isOn) => {
      const client = await connectTo(replica, credentials.superuser);
      await client.query(isOn ? 'alter system reset primary_conninfo' : "alter system set primary_conninfo = ''");
      await client.query('select pg_reload_conf()');
      await client.end();
    },
  },
  {
    id: 'mariadb',
    service: 'mysql',
    make: (local) => mysqlHarness('mariadb', '10.11', (name, port) => local.provider.create({ ...request([port], name) }), local.destroy),
    setReplication: async (_, replica, isOn) => void (await inOneSession(replica, [isOn ? 'START REPLICA' : 'STOP REPLICA'])),
  },
  {
    id: 'valkey',
    service: 'redis',
    make: (local) => clearRedisHarness('valkey', '9', (name, port) => local.provider.create({ ...request([port], name) }), local.destroy),
    setReplication: async ({ credentials }, replica, isOn) => {
      await ask(replica, ['CONFIG', 'SET', 'masterauth', isOn ? credentials.replication.password : 'wrong']);
      await ask(replica, ['CLIENT', 'KILL', 'TYPE', 'master']);
    },
  },
];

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

/** Server and supervisor at once: nothing says goodbye, and nothing comes back. */
const killMachine = async (local: LocalHarness, { machine }: EngineNode, service: string): Promise<void> => {
  const { pid = 0 } = await machine.serviceStatus(service);
  await local.killSupervisor(machine, service);
  process.kill(pid, 'SIGKILL');
  await eventually('the server is gone', () => !pidLives(pid));
};

describe.each(ENGINES)('the watcher and $id', ({ id, service, make, setReplication }) => {
  let local: LocalHarness;
  let harness: EngineHarness;
  let cluster: TestCluster;
  let scene: WatchedScene;
  let watcher: ReturnType<typeof startWatcher>;
  const replicaOf = (): EngineNode => cluster.replicas[0] as EngineNode;

  beforeAll(async () => {
    local = await localHarness();
    harness = make(local);
    cluster = await deploy(harness, 'watched', 1);
    scene = new WatchedScene(store, { engine: id, mode: 'primary-replica' }, [{ role: 'primary', server: cluster.primary }, { role: 'replica', server: replicaOf() }]);
    await scene.deploy();
    watcher = startWatcher(store, { [id]: [{ topology: 'primary-replica', server: harness.engine }] }, harness.credentials);
  }, TEST_MS);
  afterAll(async () => {
    await watcher.stop();
    await harness.destroy();
  }, TEST_MS);

  it('says that a cluster is healthy', async () => {
    await scene.isWhole();
    expect(await scene.told(cluster.primary)).toEqual([]);
  });

  it('says that the replication of a replica is broken, while its server answers', async () => {
    const replica = replicaOf();
    await setReplication(harness, replica, false);
    const health = await scene.seen(replica, 'replication-broken');
    expect(health).toMatchObject({ state: 'degraded', since: expect.any(String), evidence: expect.stringContaining(`${replica.name}: its replication is broken`) });
    await setReplication(harness, replica, true);
    await scene.isWhole();
  });

  it('says that a primary whose process is frozen does not answer, and that clients cannot write', async () => {
    const thaw = await harness.freeze(cluster.primary);
    try {
      expect(await scene.seen(cluster.primary, 'unreachable')).toMatchObject({ state: 'degraded', evidence: expect.stringMatching(/^Clients cannot write\. watched-1: /) });
    } finally {
      await thaw();
    }
    await scene.isWhole();
  });

  it('says that a primary whose machine was killed does not answer, and records it once', async () => {
    await killMachine(local, cluster.primary, service);
    const health = await scene.seen(cluster.primary, 'unreachable');
    expect(health).toMatchObject({ state: 'degraded', evidence: expect.stringContaining('ECONNREFUSED') });
    await eventually('it is recorded', async () => (await scene.told(cluster.primary)).includes('NodeUnhealthy unreachable'));
    expect((await scene.told(cluster.primary)).filter((line) => line === 'NodeUnhealthy unreachable')).toHaveLength(1);
    expect(watcher.log.join('\n')).not.toContain(harness.credentials.superuser.password);
  });
});

// The sampler on real servers, and the table of samples.
import { ENGINE_DRIVERS } from '@holdfast/engines/drivers';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { CLUSTER_FOLD, clusterStream, type EngineNode, type ExistingCluster, type MetricValues, type NodeSample } from '@holdfast/domain';
import { PostgresEventStore } from '@holdfast/infra/event-store-postgres';
import { NodeSamples } from '@holdfast/infra/read-models';
import { Sampler } from '@holdfast/worker';
import { startEventStoreServer, type EventStoreServer } from '../../support/event-store-server.js';
import { holdsSoon } from '../../support/holds-soon.js';
import { credentialsOf, deploy, writeRows, type EngineHarness, type TestCluster } from '../engines/engine.harness.js';
import { inOneSession, mysqlHarness } from '../engines/mysql/engine-mysql.harness.js';
import { connectTo, postgresqlHarness } from '../engines/postgresql/engine-postgresql.harness.js';
import { ask, clearRedisHarness } from '../engines/redis/engine-redis.harness.js';
import { request } from '../machines/machine.harness.js';
import { localHarness, type LocalHarness } from '../machines/machine.local-harness.js';
import { WatchedScene } from '../failover/watcher.scene.js';

const TEST_MS = 300_000;
const PATIENCE_MS = 60_000;
const MINUTE_MS = 60_000;

let server: EventStoreServer;
let store: PostgresEventStore;
let samples: NodeSamples;
beforeAll(async () => {
  server = await startEventStoreServer();
  store = PostgresEventStore.connect(server.url);
  await store.migrate();
  samples = new NodeSamples(store.pool);
}, TEST_MS);
afterAll(async () => {
  await store.close();
  await server.stop();
});

describe('the table of samples', () => {
  const start = Date.parse('2030-01-01T00:00:00Z');
  const at = (minutes: number): Date => new Date(start + minutes * MINUTE_MS);
  const save = (nodeId: string, minutes: number, values: MetricValues): Promise<void> => samples.save([{ clusterId: 'cl-table', nodeId, at: at(minutes).toISOString(), values }]);
  const read = async (nodeId: string, from: number, to: number, points: number, now: number): Promise<unknown> => {
    const { stepSeconds, nodes } = await samples.series([nodeId], { from: at(from), to: at(to), points }, at(now));
    return [stepSeconds, nodes.get(nodeId)];
  };

  it('has no value where nothing was measured', async () => {
    await save('gaps', 0, { connections: 0 });
    await save('gaps', 0.5, { cpuPercent: 5 });
    expect(await read('gaps', 0, 1, 400, 1)).toEqual([10, [{ connections: 0 }, {}, {}, { cpuPercent: 5 }, {}, {}]]);
    expect((await samples.latest(['cl-table'], at(0.75))).map(({ values }) => values)).toEqual([{ cpuPercent: 5 }]);
    expect(await samples.latest(['cl-table'], at(2))).toEqual([]);
  });

  it('keeps averages, and the peaks of lag, at falling resolution for 30 days', async () => {
    await save('aging', 0, { cpuPercent: 10, lagSeconds: 9 });
    await samples.condense(['aging']);
    await save('aging', 0.5, { cpuPercent: 30, lagSeconds: 1 });
    await save('aging', 1, { cpuPercent: 60 });
    await samples.condense(['aging']);
    const day = 24 * 60;
    await samples.expire(at(day));
    expect(await read('aging', 0, 2, 400, day)).toEqual([60, [{ cpuPercent: 20, lagSeconds: 9 }, { cpuPercent: 60 }]]);
    expect(await read('aging', 0, 2, 1, day)).toEqual([120, [{ cpuPercent: 40, lagSeconds: 9 }]]);
    await samples.expire(at(29 * day));
    expect(await read('aging', 0, 60, 400, 29 * day)).toEqual([1800, [{ cpuPercent: 40, lagSeconds: 9 }, {}]]);
    expect((await store.pool.query(`select from node_health.samples where node_id = 'aging'`)).rowCount).toBe(1);
    await samples.expire(at(31 * day));
    expect((await store.pool.query('select from node_health.samples')).rowCount).toBe(0);
  });
});

it('a cluster that cannot be measured is logged, and is tried again', async () => {
  const [ending, warnings] = [new AbortController(), [] as unknown[]];
  const clusters = () => [{ id: 'cl-broken', status: 'running' } as ExistingCluster];
  const sampler = new Sampler({
    clusters,
    samples,
    engines: ENGINE_DRIVERS,
    providers: {},
    secrets: { get: async () => '' },
    logger: { warn: (about: unknown) => void warnings.push(about) },
  });
  const running = sampler.run(ending.signal);
  const answers = [await sampler.next('cl-broken'), await sampler.next('cl-broken')];
  ending.abort();
  await running;
  expect([answers, warnings[1]]).toMatchObject([[[], []], { clusterId: 'cl-broken' }]);
}, PATIENCE_MS);

interface Engine {
  readonly id: string;
  make(local: LocalHarness): EngineHarness;
  /** Makes the replica fall behind. */
  delay(harness: EngineHarness, replica: EngineNode): Promise<unknown>;
}

const machinesOf = (local: LocalHarness) => [(name: string, port: number) => local.provider.create(request([port], name)), local.destroy] as const;

const ENGINES: readonly Engine[] = [
  {
    id: 'postgresql',
    make: (local) => ({ ...postgresqlHarness('18', ...machinesOf(local)), credentials: credentialsOf() }),
    delay: async ({ credentials }, replica) => {
      const client = await connectTo(replica, credentials.superuser);
      await client.query('select pg_wal_replay_pause()');
      await client.end();
    },
  },
  { id: 'mariadb', make: (local) => mysqlHarness('mariadb', '10.11', ...machinesOf(local)), delay: (_, replica) => inOneSession(replica, ['STOP REPLICA', 'CHANGE MASTER TO MASTER_DELAY = 3600', 'START REPLICA']) },
  { id: 'mysql', make: (local) => mysqlHarness('mysql', '9.7', ...machinesOf(local)), delay: (_, replica) => inOneSession(replica, ['STOP REPLICA', 'CHANGE REPLICATION SOURCE TO SOURCE_DELAY = 3600', 'START REPLICA']) },
  {
    id: 'valkey',
    make: (local) => clearRedisHarness('valkey', '9', ...machinesOf(local)),
    delay: async (_, replica) => [await ask(replica, ['CONFIG', 'SET', 'masterauth', 'wrong']), await ask(replica, ['CLIENT', 'KILL', 'TYPE', 'master'])],
  },
];

// HOLDFAST_TEST_ENGINES chooses others, separated by commas.
const chosen = (process.env['HOLDFAST_TEST_ENGINES'] ?? 'postgresql').split(',');

describe.each(ENGINES.filter(({ id }) => chosen.includes(id)))('the sampler and $id', ({ id, make, delay }) => {
  const ending = new AbortController();
  const warnings: unknown[] = [];
  let harness: EngineHarness;
  let cluster: TestCluster;
  let scene: WatchedScene;
  let sampler: Sampler;
  let running: Promise<void>;
  let row = 100;

  const next = async (): Promise<MetricValues[]> => ((await sampler.next(scene.clusterId)) ?? []).map(({ values }: NodeSample) => values);

  beforeAll(async () => {
    const local = await localHarness();
    harness = make(local);
    cluster = await deploy(harness, 'sampled', 1);
    scene = new WatchedScene(store, { engine: id, mode: 'primary-replica' }, [{ role: 'primary', server: cluster.primary }, { role: 'replica', server: cluster.replicas[0]! }]);
    await scene.deploy();
    const state = (await store.readState(clusterStream(scene.clusterId), CLUSTER_FOLD))?.state as ExistingCluster;
    const providers = { local: { ...local.provider, get: (nodeId: string) => local.provider.get(nodeId.slice(scene.clusterId.length + 1)) } as never };
    sampler = new Sampler({
      clusters: () => [state],
      samples,
      engines: ENGINE_DRIVERS,
      providers,
      secrets: { get: async () => harness.credentials.superuser.password },
      logger: { warn: (...said: unknown[]) => void warnings.push(said) },
    });
    running = sampler.run(ending.signal);
  }, TEST_MS);
  afterAll(async () => {
    ending.abort();
    await running;
    await harness.destroy();
  }, TEST_MS);

  it('measures machines and servers, and stores the samples', async () => {
    const number = expect.any(Number);
    const io = { diskReadBytesPerSecond: number, diskWriteBytesPerSecond: number, diskOperationsPerSecond: number, diskBusyPercent: number };
    const all = { ...io, cpuPercent: number, memoryUsedBytes: number, memoryTotalBytes: number, diskUsedBytes: number, diskTotalBytes: number, networkInBytesPerSecond: number, networkOutBytesPerSecond: number, connections: number, connectionsMax: number, writesPerSecond: number };
    await holdsSoon(async () => expect([...(await next()), warnings]).toEqual([all, { ...all, lagBytes: 0, lagSeconds: 0 }, []]), PATIENCE_MS);
    await holdsSoon(async () => expect((await samples.latest([scene.clusterId])).map(({ values }) => values.memoryUsedBytes! > 1e5 && values.connections! >= 1)).toEqual([true, true]), PATIENCE_MS);
  }, TEST_MS);

  it('gives the limits at which applications are refused', async () => {
    const [values = {}] = await next();
    if (id === 'valkey') expect(String(await ask(cluster.primary, ['CONFIG', 'GET', 'maxmemory']))).toContain(String(values.memoryTotalBytes));
    if (id !== 'postgresql') return;
    const clients: Awaited<ReturnType<typeof connectTo>>[] = [];
    const fill = async (): Promise<void> => {
      for (;;) clients.push(await connectTo(cluster.primary, harness.credentials.application));
    };
    try {
      await expect(fill()).rejects.toThrow('connection slots are reserved');
      await holdsSoon(async () => expect((await next())[0]?.connections).toBeGreaterThan(0.95 * values.connectionsMax!), PATIENCE_MS);
    } finally {
      await Promise.all(clients.map((client) => client.end()));
    }
  }, TEST_MS);

  it('sees writes, and a replica that falls behind', async () => {
    await delay(harness, cluster.replicas[0]!);
    await holdsSoon(async () => {
      await writeRows(harness, cluster.primary, [row++]);
      const [primary, replica] = await next();
      expect(primary?.writesPerSecond).toBeGreaterThan(0);
      expect(replica?.lagBytes).toBeGreaterThan(0);
      expect(replica?.lagSeconds).toBeGreaterThan(2);
    }, PATIENCE_MS);
  }, TEST_MS);

  it('knows nothing of a frozen server but its machine, and goes on with the others', async () => {
    const thaw = await harness.freeze(cluster.primary);
    try {
      await holdsSoon(async () => expect((await next()).map(({ connections, diskTotalBytes }) => [typeof connections, typeof diskTotalBytes])).toEqual([['undefined', 'number'], ['number', 'number']]), PATIENCE_MS);
    } finally {
      await thaw();
    }
    await holdsSoon(async () => expect((await next())[0]).toHaveProperty('connections'), PATIENCE_MS);
    expect(warnings).toEqual([]);
  }, TEST_MS);
});

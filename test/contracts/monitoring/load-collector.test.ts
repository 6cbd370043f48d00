// The collector of load on real servers. HOLDFAST_TEST_ENGINES chooses some of ENGINES, separated by commas.
import { CLUSTER_FOLD, clusterStream, type EngineNode, type ExistingCluster, type LoadMetric } from '@holdfast/domain';
import { ENGINE_DRIVERS } from '@holdfast/engines/drivers';
import { PostgresEventStore } from '@holdfast/infra/event-store-postgres';
import { LoadHistory, NodeSamples, WHOLE_CLUSTER, type LoadSeries } from '@holdfast/infra/read-models';
import { LoadCollector, Sampler } from '@holdfast/worker';
import { afterAll, beforeAll, describe, expect, it, jest } from '@jest/globals';
import { startEventStoreServer, type EventStoreServer } from '../../support/event-store-server.js';
import { holdsSoon } from '../../support/holds-soon.js';
import { credentialsOf, deploy, type EngineHarness } from '../engines/engine.harness.js';
import { connectTo as connectToMysql, mysqlHarness } from '../engines/mysql/engine-mysql.harness.js';
import { connectTo, postgresqlHarness } from '../engines/postgresql/engine-postgresql.harness.js';
import { WatchedScene } from '../failover/watcher.scene.js';
import { request } from '../machines/machine.harness.js';
import { localHarness, type LocalHarness } from '../machines/machine.local-harness.js';

jest.setTimeout(300_000);

interface Client {
  query(sql: string): Promise<unknown>;
  close(): unknown;
}

interface Engine {
  readonly id: string;
  readonly engine: string;
  make(local: LocalHarness): EngineHarness;
  connect(node: EngineNode, login: { user: string; password: string }): Promise<Client>;
  /** What the note on missing statistics names, how to lose them, and how to get them. */
  readonly statistics: string;
  readonly disable: readonly string[];
  enable(harness: EngineHarness, node: EngineNode, superuser: Client): Promise<unknown>;
  readonly reset: string;
  /** Makes the table `big` of several megabytes. */
  readonly fill: readonly string[];
  readonly lock: readonly string[];
  readonly wait: string;
}

const machinesOf = (local: LocalHarness) => [(name: string, port: number) => local.provider.create(request([port], name)), local.destroy] as const;

const restart = async ({ engine, credentials }: EngineHarness, node: EngineNode): Promise<void> => {
  await engine.halt(node);
  await engine.start(node, credentials);
};

const postgresql = (id: string, version: string): Engine => ({
  id,
  engine: 'postgresql',
  make: (local) => ({ ...postgresqlHarness(version, ...machinesOf(local)), credentials: credentialsOf() }),
  connect: async (node, login) => {
    const client = await connectTo(node, login);
    return { query: (sql) => client.query(sql), close: () => client.end() };
  },
  statistics: 'pg_stat_statements',
  disable: ['drop extension pg_stat_statements'],
  enable: (_, __, superuser) => superuser.query('create extension pg_stat_statements'),
  reset: 'select pg_stat_statements_reset()',
  fill: [
    'create table big (id int primary key, body text) partition by hash (id)',
    ...[0, 1].map((part) => `create table big_${part} partition of big for values with (modulus 2, remainder ${part})`),
    // Values of this size are stored out of line.
    `insert into big select id, (select string_agg(md5(id || '-' || n), '') from generate_series(1, 200) n) from generate_series(1, 1000) id`,
    // The owner's function must not run in place of the built-in one.
    'create schema own',
    `create function own.pg_ls_dir(text) returns setof text language plpgsql as $$ begin raise 'called'; end $$`,
    'alter database app set search_path = own, public, pg_catalog',
  ],
  lock: ['begin', 'lock table big'],
  wait: 'Lock: relation',
});

const mysql = (id: 'mariadb' | 'mysql', version: string): Engine => ({
  id,
  engine: id,
  make: (local) => mysqlHarness(id, version, ...machinesOf(local)),
  connect: ({ machine, port }, login) => connectToMysql(machine.address, port, login),
  statistics: 'performance_schema',
  disable: [],
  enable: async (harness, node, superuser) => {
    if (id === 'mysql') await superuser.query('SET PERSIST_ONLY performance_schema = ON');
    else await harness.engine.configure(node, { parameters: { performance_schema: 'ON' } }, harness.credentials);
    await restart(harness, node);
  },
  reset: 'TRUNCATE performance_schema.events_statements_summary_by_digest',
  fill: [
    'CREATE TABLE big (id INT PRIMARY KEY, body TEXT) PARTITION BY HASH (id) PARTITIONS 2',
    `INSERT INTO big WITH RECURSIVE ids (id) AS (SELECT 1 UNION ALL SELECT id + 1 FROM ids WHERE id < 1000) SELECT id, REPEAT('x', 6400) FROM ids`,
    'ANALYZE TABLE big',
  ],
  lock: ['LOCK TABLES big WRITE'],
  wait: 'Waiting for table metadata lock',
});

const ENGINES = [postgresql('postgresql', '18'), postgresql('postgresql-14', '14'), mysql('mariadb', '10.11'), mysql('mysql', '9.7')];
const chosen = (process.env['HOLDFAST_TEST_ENGINES'] ?? 'postgresql').split(',');

let server: EventStoreServer;
let store: PostgresEventStore;
beforeAll(async () => {
  server = await startEventStoreServer();
  store = PostgresEventStore.connect(server.url);
  await store.migrate();
});
afterAll(async () => {
  await store.close();
  await server.stop();
});

describe.each(ENGINES.filter(({ id }) => chosen.includes(id)))('the load of $id', (engine) => {
  const COUNT = 'select count(*) from row_written where id > 1';
  const ending = new AbortController();
  const warnings: unknown[] = [];
  let harness: EngineHarness;
  let primary: EngineNode;
  let replica: EngineNode;
  let cluster: ExistingCluster;
  let history: LoadHistory;
  let collector: LoadCollector;
  let sampler: Sampler;
  let sampling: Promise<void>;
  let nowMs = Date.parse('2030-01-01T00:00:00Z');

  const parts = () => ({
    clusters: () => [cluster],
    engines: ENGINE_DRIVERS,
    secrets: { get: async () => harness.credentials.superuser.password },
    logger: { warn: (...said: unknown[]) => void warnings.push(said) },
  });
  const withClient = async (node: EngineNode, login: 'application' | 'superuser', work: (client: Client) => Promise<unknown>): Promise<void> => {
    const client = await engine.connect(node, harness.credentials[login]);
    await work(client).finally(() => client.close());
  };
  const run = (node: EngineNode, statements: readonly string[], login: 'application' | 'superuser' = 'application'): Promise<void> =>
    withClient(node, login, async (client) => {
      for (const sql of statements) await client.query(sql);
    });
  const count = (node: EngineNode, times: number): Promise<void> => run(node, Array<string>(times).fill(COUNT));
  const lastStep = (metric: LoadMetric, nodeId = WHOLE_CLUSTER): Promise<LoadSeries> =>
    history.series(cluster.id, nodeId, metric, { from: new Date(nowMs), to: new Date(nowMs + 60_000), points: 1, limit: 50 }, new Date(nowMs));
  const collect = async (metric: LoadMetric = 'calls', minutes = 1): Promise<LoadSeries> => {
    await collector.collect(cluster, new Date((nowMs += minutes * 60_000)));
    return lastStep(metric);
  };
  const callsIn = ({ lines }: LoadSeries): number | undefined => lines.find(({ subject }) => /count.*row_written/i.test(subject?.name ?? ''))?.calls;

  beforeAll(async () => {
    harness = engine.make(await localHarness());
    const servers = await deploy(harness, 'loaded', 1);
    [primary, replica] = [servers.primary, servers.replicas[0]!];
    const scene = new WatchedScene(store, { engine: engine.engine, mode: 'primary-replica' }, [
      { role: 'primary', server: primary },
      { role: 'replica', server: replica },
    ]);
    await scene.deploy();
    cluster = (await store.readState(clusterStream(scene.clusterId), CLUSTER_FOLD))?.state as ExistingCluster;
    history = new LoadHistory(store.pool);
    collector = new LoadCollector({ ...parts(), history });
    sampler = new Sampler({ ...parts(), providers: {}, samples: new NodeSamples(store.pool), onWaits: (...seen) => collector.countWaits(...seen) });
    sampling = sampler.run(ending.signal);
    await run(primary, engine.fill);
  });
  afterAll(async () => {
    ending.abort();
    await sampling;
    await harness.destroy();
  });

  it('has sizes and waits while a table is locked', async () => {
    await withClient(primary, 'application', async (locker) => {
      for (const sql of engine.lock) await locker.query(sql);
      const blocked = run(primary, ['select count(*) from big']);
      const tables = await collect('tables', 10);
      expect(tables.notes).toEqual([]);
      expect(tables.lines[0]?.subject).toEqual({ name: expect.stringMatching(/^(public\.)?big$/), database: 'app' });
      expect(tables.lines[0]?.bytes).toBeGreaterThan(6_000_000);
      expect((await lastStep('databases')).lines[0]).toMatchObject({ subject: { name: 'app' } });
      await holdsSoon(async () => {
        await sampler.next(cluster.id);
        expect((await collect('waits')).lines).toMatchObject([{ subject: { name: engine.wait }, meanSessions: 1 }]);
      }, 60_000);
      await locker.close();
      await blocked;
    });
  });

  it('says how to get statistics where a server has none', async () => {
    await run(primary, engine.disable, 'superuser');
    const { notes } = await collect();
    expect(notes[0]).toMatch(new RegExp(`^${primary.name}: .*${engine.statistics}.*${cluster.name}`));
    for (const node of engine.disable.length > 0 ? [primary] : [replica, primary]) {
      await withClient(node, 'superuser', (superuser) => engine.enable(harness, node, superuser));
    }
    await holdsSoon(async () => expect((await collect()).notes).toEqual([]));
  });

  it('counts what ran in each step, for each node and for all', async () => {
    await count(primary, 500);
    await collect();
    await count(primary, 30);
    await count(replica, 12);
    expect(callsIn(await collect())).toBe(42);
    expect(callsIn(await lastStep('calls', cluster.nodes[1]!.id))).toBe(12);
    expect(callsIn(await collect())).toBeUndefined();
  });

  it('has no spike after a new worker, a swap of roles or a reset', async () => {
    collector = new LoadCollector({ ...parts(), history });
    expect((await collect()).lines).toEqual([]);
    cluster = { ...cluster, nodes: cluster.nodes.map((node) => ({ ...node, role: node.role === 'primary' ? 'replica' : 'primary' })) };
    await count(replica, 5);
    expect(callsIn(await collect())).toBe(5);
    await run(primary, [engine.reset], 'superuser');
    await count(primary, 7);
    expect(callsIn(await collect())).toBe(7);
  });

  it('cuts a statement of 10 MB, keeps control characters as text, and stores no password', async () => {
    const columns = Array.from({ length: 1000 }, (_, at) => `id as c${at}`).join();
    const quote = engine.engine === 'postgresql' ? '"' : '`';
    const huge = `select id as ${quote}<b>\u001b[2J${quote}, ${columns} /* ${'x'.repeat(10_000_000)} */ from row_written`;
    await run(primary, [huge]);
    // Only PostgreSQL keeps constants, and only in statements such as this one.
    if (engine.engine === 'postgresql') await run(primary, ['begin', `alter role app password 'top-secret'`, 'rollback']);
    const texts = (await collect('time')).lines.map(({ subject }) => subject?.name ?? '');
    expect(texts).toContainEqual(expect.stringContaining('<b>\u001b[2J'));
    expect(Math.max(...texts.map(({ length }) => length))).toBeLessThanOrEqual(2000);
    expect(JSON.stringify((await store.pool.query('select subject from node_health.load_subjects')).rows)).not.toContain('top-secret');
  });

  if (engine.engine === 'postgresql') {
    it('does not make the server load a file of texts that could exhaust its memory', async () => {
      const huge = Array.from({ length: 8 }, (_, at) => `select ${'id, '.repeat(at)}/* ${'x'.repeat(10_000_000)} */ id from row_written`);
      await run(primary, huge);
      const step = await collect();
      expect([step.notes, step.lines.length]).toEqual([[expect.stringContaining('too much text')], 1]);
      const top = await ENGINE_DRIVERS['postgresql'][0].sql?.statements(primary, harness.credentials.superuser, 'total', 1);
      expect(top?.items).toMatchObject([{ text: expect.stringContaining('too much text') }]);
      await run(primary, [engine.reset], 'superuser');
    });
  }

  it('goes on with the other nodes while one is frozen, and has no spike after its restart', async () => {
    await count(replica, 300);
    await collect();
    const thaw = await harness.freeze(replica);
    try {
      await count(primary, 3);
      const step = await collect();
      expect([callsIn(step), step.notes]).toEqual([3, [expect.stringContaining(`${replica.name}: The statements could not be read`)]]);
    } finally {
      await thaw();
    }
    await restart(harness, replica);
    await holdsSoon(() => count(replica, 0));
    expect(callsIn(await collect())).toBeUndefined();
    await count(replica, 2);
    expect(callsIn(await collect())).toBe(2);
    expect(warnings).toEqual([]);
  });
});

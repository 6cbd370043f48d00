// The storage of the history of load. The real collector stores two hours of simulated servers, and those rows are repeated to fill the 30 days.
import { createHash } from 'node:crypto';
import { CLUSTER_FOLD, clusterStream, type ExistingCluster, type LoadReader, type ServerAddress } from '@holdfast/domain';
import { ENGINE_DRIVERS } from '@holdfast/engines/drivers';
import { PostgresEventStore } from '@holdfast/infra/event-store-postgres';
import { LOAD_RESOLUTIONS, LoadHistory, WHOLE_CLUSTER } from '@holdfast/infra/read-models';
import { LoadCollector } from '@holdfast/worker';
import { WatchedScene } from '../contracts/failover/watcher.scene.js';
import { startEventStoreServer } from '../support/event-store-server.js';
import { using, type Benchmark } from './benchmark.js';
import { timed, type Figure } from './figures.js';

const USUAL = { nodes: 3, statements: 500, databases: 3, tables: 1_000 };
const MINUTES = 120;
const TEXT_CHARACTERS = 1_000;
const WAITS = 15;
const DAY_MS = 86_400_000;

/** It does not compress, unlike most real statements. */
const textOf = (key: string): string => createHash('shake256', { outputLength: TEXT_CHARACTERS }).update(key).digest('base64').slice(0, TEXT_CHARACTERS);

/** Every statement runs on every node, and others lead in each minute, so every step is full. */
const simulated = ({ statements, databases, tables }: typeof USUAL): LoadReader => {
  const counts = new Map<string, { totalMs: number; calls: number; rows: number }[]>();
  const named = (count: number, name: string) => Array.from({ length: count }, (_, at) => ({ name: `${name}_${at}`, bytes: Math.round(Math.random() * 1e9) }));
  return {
    statements: async ({ name }: ServerAddress) => {
      const before = counts.get(name) ?? Array.from({ length: statements }, () => ({ totalMs: 0, calls: 0, rows: 0 }));
      const more = (): number => Math.ceil(Math.random() * 1e4);
      const now = before.map(({ totalMs, calls, rows }) => ({ totalMs: totalMs + Math.random() * 1e4, calls: calls + more(), rows: rows + more() }));
      counts.set(name, now);
      return { run: '', counters: now.map((count, at) => ({ key: `s${at}`, since: '', ...count })) };
    },
    texts: async (_, __, keys) => new Map(keys.map((key) => [key, { name: textOf(key), database: 'app', user: 'app' }])),
    sizes: async () => ({ databases: named(databases, 'database'), tables: named(tables, 'public.table') }),
  };
};

const measure = async (store: PostgresEventStore, factor: number): Promise<Figure[]> => {
  const size = { nodes: USUAL.nodes * factor, statements: USUAL.statements * factor, databases: USUAL.databases * factor, tables: USUAL.tables * factor };
  const nodes = Array.from({ length: size.nodes }, (_, at) => ({
    role: at === 0 ? ('primary' as const) : ('replica' as const),
    server: { name: `n${at}`, port: 1, machine: { address: '127.0.0.1' } },
  }));
  const scene = new WatchedScene(store, { engine: 'postgresql', mode: 'primary-replica' }, nodes);
  await scene.deploy();
  const cluster = (await store.readState(clusterStream(scene.clusterId), CLUSTER_FOLD))?.state as ExistingCluster;
  const load = simulated(size);
  const engines = { postgresql: ENGINE_DRIVERS['postgresql'].map((driver) => ({ ...driver, monitor: { ...driver.monitor!, load } })) };
  const history = new LoadHistory(store.pool);
  const collector = new LoadCollector({ clusters: () => [cluster], engines, history, secrets: { get: async () => '' }, logger: console });
  await store.pool.query('truncate node_health.load_steps, node_health.load_subjects');
  const startMs = Date.parse('2030-01-01T00:00:00Z');
  for (let minute = 0; minute < MINUTES; minute += 1) {
    const waits = Object.fromEntries(Array.from({ length: WAITS }, (_, at) => [`wait ${at}`, Math.random()]));
    for (const { id } of cluster.nodes) collector.countWaits(cluster.id, id, waits);
    await collector.collect(cluster, new Date(startMs + minute * 60_000));
  }
  for (const { stepSeconds, keptSeconds } of LOAD_RESOLUTIONS) {
    await store.pool.query(
      `insert into node_health.load_steps
       select cluster_id, kind, node_id, step_seconds, at - copy * interval '${MINUTES} minutes', seconds, ids, amounts, notes
       from node_health.load_steps, generate_series(1, $2::int) as copy where step_seconds = $1`,
      [stepSeconds, keptSeconds / 60 / MINUTES - 1],
    );
  }
  await store.pool.query('analyze node_health.load_steps');
  const { rows } = await store.pool.query(
    `select pg_total_relation_size('node_health.load_steps') + pg_total_relation_size('node_health.load_subjects') as bytes`,
  );
  const to = new Date(startMs + MINUTES * 60_000);
  const week = { from: new Date(to.getTime() - 7 * DAY_MS), to, points: 180, limit: 5 };
  const readMs = await timed(() => history.series(cluster.id, WHOLE_CLUSTER, 'time', week, to));
  const [bench, of] = ['load-storage', `${size.nodes} nodes, ${size.statements} statements, ${size.tables} tables`];
  return [
    { bench, what: `30 days of load with indexes: ${of}`, unit: 'MB', ours: Number(rows[0].bytes) / 1e6, runs: 1 },
    { bench, what: `reading a week of statements: ${of}`, unit: 'ms', ours: readMs, runs: 1 },
  ];
};

export const loadStorage: Benchmark = {
  name: 'load-storage',
  measures: 'The storage of a full history of load, for a usual cluster and one of ten times its size. The servers are simulated.',
  run: () =>
    using(
      startEventStoreServer,
      (server) => server.stop(),
      (server) =>
        using(
          async () => PostgresEventStore.connect(server.url),
          (store) => store.close(),
          async (store) => {
            await store.migrate();
            return [...(await measure(store, 1)), ...(await measure(store, 10))];
          },
        ),
    ),
};

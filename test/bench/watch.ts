import { fork } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as delay } from 'node:timers/promises';
import { LOGINS, type EngineCredentials, type EngineRegistry } from '@holdfast/domain';
import { PostgresqlEngine } from '@holdfast/engines/postgresql';
import { PostgresEventStore } from '@holdfast/infra/event-store-postgres';
import { startWatcher, WatchedScene } from '../contracts/failover/watcher.scene.js';
import { eventually } from '../support/api-client.js';
import { startEventStoreServer } from '../support/event-store-server.js';
import { freePorts } from '../support/free-ports.js';
import { using, type Benchmark } from './benchmark.js';
import type { Figure } from './figures.js';

const [FEW, MANY] = [300, 3_000];
const ROLES = ['primary', 'replica', 'replica'] as const;
const WARM_UP_MS = 10_000;
const FEW_MS = 15_000;
const GROWTH_MB_MAX = 10;

interface Usage {
  readonly probesPerSecond: number;
  readonly corePercent: number;
  readonly probeMicroseconds: number;
  readonly growthMb: number;
  readonly facts: number;
}

export const watch: Benchmark = {
  name: 'watch',
  measures: `one watcher with ${MANY} simulated nodes of PostgreSQL, a minute for each run, against the same with ${FEW}.`,
  run: async ({ runs = 1, say }) => {
    const ports = await freePorts(2);
    return using(async () => fork(new URL('simulated-nodes.ts', import.meta.url), ports.map(String)), async (nodes) => nodes.kill(), async (nodes): Promise<Figure[]> => {
      await once(nodes, 'message', { signal: AbortSignal.timeout(60_000) });
      const few = await withStore((store) => measure(store, ports, FEW, FEW_MS));
      say(`${FEW} nodes took ${few.corePercent.toFixed(1)} % of a core; now ${MANY}, for ${runs} min`);
      const many = await withStore((store) => measure(store, ports, MANY, runs * 60_000));
      const common = { bench: 'watch', runs };
      const ratio = many.probeMicroseconds / few.probeMicroseconds;
      return [
        { ...common, what: `probes of ${MANY} nodes`, unit: 'probes/s', ours: many.probesPerSecond, goal: `≥ ${0.95 * MANY}`, met: many.probesPerSecond >= 0.95 * MANY },
        { ...common, what: 'share of one core', unit: '%', ours: many.corePercent, goal: '< 100', met: many.corePercent < 100 },
        { ...common, what: `processor time of a probe, against ${FEW} nodes`, unit: 'µs', ours: many.probeMicroseconds, raw: few.probeMicroseconds, ratio, goal: 'ratio ≤ 1.3', met: ratio <= 1.3 },
        { ...common, what: 'growth of the heap', unit: 'MB', ours: many.growthMb, goal: `≤ ${GROWTH_MB_MAX}`, met: many.growthMb <= GROWTH_MB_MAX },
        { ...common, what: 'facts recorded; each workflow begins with one', unit: 'facts', ours: many.facts, goal: '0', met: many.facts === 0 },
      ];
    });
  },
};

const withStore = <R>(work: (store: PostgresEventStore) => Promise<R>): Promise<R> =>
  using(startEventStoreServer, (server) => server.stop(), ({ url }) => using(async () => PostgresEventStore.connect(url), (store) => store.close(), work));

/** The real driver, with a connection to each node. */
class CountingEngine extends PostgresqlEngine {
  answers = 0;

  override probe(...given: Parameters<PostgresqlEngine['probe']>): ReturnType<PostgresqlEngine['probe']> {
    const probe = super.probe(...given);
    return {
      close: () => probe.close(),
      look: async () => {
        const health = await probe.look();
        if (health.reachable) this.answers += 1;
        return health;
      },
    };
  }
}

const measure = async (store: PostgresEventStore, [primaryPort = 0, replicaPort = 0]: readonly number[], nodeCount: number, durationMs: number): Promise<Usage> => {
  await store.migrate();
  const nodes = ROLES.map((role, index) => ({ role, server: { name: `pg-${index}`, port: role === 'primary' ? primaryPort : replicaPort, machine: { address: '127.0.0.1' } } }));
  const scenes = Array.from({ length: nodeCount / nodes.length }, () => new WatchedScene(store, { engine: 'postgresql', mode: 'primary-replica' }, nodes));
  for (const scene of scenes) await scene.deploy();
  const engine = new CountingEngine();
  const credentials = { superuser: { ...LOGINS.superuser, password: 'never asked for' } } as EngineCredentials;
  const count = async (rows: string): Promise<number> => Number((await store.pool.query<{ count: string }>(`select count(*) from ${rows}`)).rows[0]?.count);
  const factsBefore = await count('event_store.events');
  const engines: EngineRegistry = { postgresql: [{ topology: 'primary-replica', server: engine }] };
  return using(async () => startWatcher(store, engines, credentials), (watcher) => watcher.stop(), async () => {
    await eventually('all nodes are found healthy', 120_000, async () => ((await count(`node_health.readings where condition = 'healthy'`)) === nodeCount ? true : undefined));
    await delay(WARM_UP_MS);
    const heapBefore = await heapMb();
    const [cpuBefore, answersBefore] = [process.cpuUsage(), engine.answers];
    await delay(durationMs);
    const [{ user, system }, probes] = [process.cpuUsage(cpuBefore), engine.answers - answersBefore];
    return {
      probesPerSecond: (probes / durationMs) * 1000,
      corePercent: (user + system) / durationMs / 10,
      probeMicroseconds: (user + system) / probes,
      growthMb: (await heapMb()) - heapBefore,
      facts: (await count('event_store.events')) - factsBefore,
    };
  });
};

/** The least of several looks: probes that are under way hold memory, too. */
const heapMb = async (): Promise<number> => {
  let least = Infinity;
  for (let look = 0; look < 4; look += 1) {
    globalThis.gc?.();
    least = Math.min(least, process.memoryUsage().heapUsed / 1e6);
    await delay(700);
  }
  return least;
};

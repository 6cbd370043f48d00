// The main process of the benchmark `fleet`, so that it has a worker's options and none of the other benchmarks' memory.
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { setTimeout as delay } from 'node:timers/promises';
import { LOGINS, type EngineCredentials, type EngineRegistry } from '@holdfast/domain';
import { PostgresqlEngine } from '@holdfast/engines/postgresql';
import { PostgresEventStore } from '@holdfast/infra/event-store-postgres';
import { pino } from 'pino';
import { BackgroundProcess } from '../../services/worker/src/main/background-process.js';
import { startWatcher } from '../contracts/failover/watcher.scene.js';
import { eventually } from '../support/api-client.js';
import type { Figure } from './figures.js';
import { CLUSTERS, peakMemoryMb, ROLES, startKeepers, type KeeperProgress } from './fleet-keepers.js';

const CREDENTIALS = { superuser: { ...LOGINS.superuser, password: 'never asked for' } } as EngineCredentials;
const [DELAY_MS_MAX, MEMORY_MB_MAX] = [50, 1_000];
const [STEADY_MS, SHARED_MS] = [45_000, 15_000];

type Progress = KeeperProgress & { readonly processorMs: number; readonly peakMb: number };

const say = (line: string): void => void process.send?.(line);

const watchAndMeasure = async (): Promise<Figure[]> => {
  say(`memory before the first cluster: ${Math.round(peakMemoryMb())} MB`);
  const store = PostgresEventStore.connect(String(process.env['HOLDFAST_EVENT_STORE_URL']));
  const engines: EngineRegistry = { postgresql: [{ topology: 'primary-replica', server: new PostgresqlEngine() }] };
  const watcher = startWatcher(store, engines, CREDENTIALS);
  try {
    const healthy = "select from node_health.readings where condition = 'healthy'";
    await eventually('all nodes are healthy', 120_000, async () => (await store.pool.query(healthy)).rowCount === CLUSTERS * ROLES.length || undefined);
    return await measure(store);
  } finally {
    // The store stays open for the checks that are still under way.
    await watcher.stop();
  }
};

const measure = async (store: PostgresEventStore): Promise<Figure[]> => {
  const background = new BackgroundProcess(new URL('fleet-background.ts', import.meta.url), pino());
  const [ending, begunMs] = [new AbortController(), performance.now()];
  const running = background.run(ending.signal);
  const common = { bench: 'fleet', runs: 1 };
  const delayFigure = (what: string, ours: number): Figure => ({ ...common, what, unit: 'ms', ours, goal: `≤ ${DELAY_MS_MAX}`, met: ours <= DELAY_MS_MAX });
  const figures: Figure[] = [];
  try {
    say('reading every archive');
    const reading = await delayP99(untilRead(store, background));
    const [readMs, before] = [performance.now() - begunMs, progressOf(background)];
    say(`that took ${Math.round(readMs / 1000)} s; now the routine checks`);
    const steady = await delayP99(delay(STEADY_MS));
    const after = progressOf(background);
    const memoryMb = after.peakMb + peakMemoryMb();
    say(`peak memory: ${Math.round(peakMemoryMb())} MB, and ${Math.round(after.peakMb)} MB in the background process`);
    figures.push(
      delayFigure("the watcher's delay, p99, while every archive is read", reading),
      delayFigure("the watcher's delay, p99, afterwards", steady),
      {
        ...common,
        what: 'peak memory of both processes, with their TypeScript loaders',
        unit: 'MB',
        ours: memoryMb,
        goal: `≤ ${MEMORY_MB_MAX}`,
        met: memoryMb <= MEMORY_MB_MAX,
      },
      { ...common, what: 'until every archive is read', unit: 'ms', ours: readMs },
      { ...common, what: 'afterwards, a cluster is checked every', unit: 'ms', ours: (CLUSTERS * STEADY_MS) / (after.looks - before.looks) },
      { ...common, what: "afterwards, the keepers' share of one core", unit: '%', ours: (100 * (after.processorMs - before.processorMs)) / STEADY_MS },
    );
  } finally {
    ending.abort();
    await running;
  }
  await expectNoProblem(store);
  const { done } = startKeepers(store, AbortSignal.timeout(SHARED_MS));
  return [...figures, { ...common, what: "the delay, p99, if archives are read in the watcher's process", unit: 'ms', ours: await delayP99(done) }];
};

const progressOf = (background: BackgroundProcess): Progress => JSON.parse(background.check('progress')) as Progress;

const untilRead = async (store: PostgresEventStore, background: BackgroundProcess): Promise<void> => {
  await eventually('the background process reports', 60_000, async () => progressOf(background));
  while (progressOf(background).clusters < CLUSTERS) await expectNoProblem(store).then(() => delay(2_000));
};

const expectNoProblem = async (store: PostgresEventStore): Promise<void> => {
  const { rows } = await store.pool.query("select data from event_store.events where type = 'BackupProblemFound' limit 1");
  if (rows.length > 0) throw new Error(`A keeper reported a problem: ${JSON.stringify(rows[0])}`);
};

/** By how much the event loop of this process is late. */
const delayP99 = async (work: Promise<unknown>): Promise<number> => {
  const resolution = 10;
  const histogram = monitorEventLoopDelay({ resolution });
  histogram.enable();
  await work;
  histogram.disable();
  return histogram.percentile(99) / 1e6 - resolution;
};

process.send?.(await watchAndMeasure());

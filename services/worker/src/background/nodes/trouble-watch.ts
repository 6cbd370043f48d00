import { findDriver } from '@holdfast/activities';
import { FINDING_LIMITS, HOUR_MS, MINUTE_MS, type ExistingCluster } from '@holdfast/domain';
import { repeat } from '../../shared/repeat.js';
import { ClusterChecks, type CheckParts } from './cluster-checks.js';
import type { SamplerParts } from './sampler.js';

const TICK_MS = 1_000;
const NODES_INTERVAL_MS = 30_000;
const ROUND_INTERVAL_MS = 5 * MINUTE_MS;
/** After a database, the next one waits this many times as long as the check took. Large catalogues are so read less often, and cost no more. */
const REST_FACTOR = 100;
const REST_MS_MAX = 30 * MINUTE_MS;
/** Clusters at a time. Catalogues get only some of the places, so that slow ones cannot keep the cheap checks waiting. */
const AT_ONCE_MAX = { nodes: 8, databases: 2 };

type Work = keyof typeof AT_ONCE_MAX;

export interface TroubleWatchParts extends Pick<SamplerParts, 'clusters' | 'engines' | 'logger'>, Omit<CheckParts, 'limits'> {}

/** Times are those of `performance.now()`. */
interface Progress {
  /** The nodes and their roles. When they change, everything is due again. */
  readonly layout: string;
  readonly dueAt: Record<Work, number>;
  round: { readonly startedAt: number; readonly size: number; readonly left: string[] };
}

/** Decides when the watched clusters are checked for trouble. It shares no connection with the watcher or the sampler, and neither waits for it. */
export class TroubleWatch {
  private progress = new Map<string, Progress>();
  /** By cluster id. */
  private readonly running = new Map<string, Work>();

  constructor(private readonly parts: TroubleWatchParts) {}

  /** Does not wait for running checks when it stops: they only read. */
  async run(signal: AbortSignal): Promise<void> {
    const { logger, reports } = this.parts;
    await Promise.all([
      repeat({ name: 'Looking for trouble', intervalMs: TICK_MS, signal, logger }, async () => this.tick(signal)),
      repeat({ name: 'Removing old findings', intervalMs: HOUR_MS, signal, logger }, () => reports.expire()),
    ]);
  }

  private tick(signal: AbortSignal): void {
    const clusters = this.parts.clusters().filter(({ status }) => status === 'running');
    const all = clusters.map((cluster) => ({ cluster, progress: this.progressOf(cluster) }));
    this.progress = new Map(all.map(({ cluster, progress }) => [cluster.id, progress]));
    for (const work of ['databases', 'nodes'] as const) {
      // A session in a database would be in the way of an operation that drops, copies or upgrades it.
      const due = all.filter(({ cluster, progress }) => progress.dueAt[work] <= performance.now() && (work === 'nodes' || cluster.busyWith === undefined));
      due.sort((one, other) => one.progress.dueAt[work] - other.progress.dueAt[work]);
      const free = AT_ONCE_MAX[work] - [...this.running.values()].filter((each) => each === work).length;
      for (const { cluster, progress } of due.filter((each) => !this.running.has(each.cluster.id)).slice(0, free)) {
        void this.check(cluster, progress, work, signal);
      }
    }
  }

  private progressOf({ id, nodes, standby }: ExistingCluster): Progress {
    const layout = JSON.stringify([nodes.map((node) => [node.id, node.role]), standby !== undefined]);
    const known = this.progress.get(id);
    return known?.layout === layout ? known : { layout, dueAt: { nodes: 0, databases: 0 }, round: { startedAt: 0, size: 0, left: [] } };
  }

  private async check(cluster: ExistingCluster, progress: Progress, work: Work, signal: AbortSignal): Promise<void> {
    const checker = findDriver(this.parts.engines, cluster)?.checker;
    progress.dueAt[work] = checker === undefined ? Infinity : performance.now() + NODES_INTERVAL_MS;
    if (checker === undefined) return;
    this.running.set(cluster.id, work);
    try {
      const checks = new ClusterChecks({ ...this.parts, limits: FINDING_LIMITS }, cluster, checker);
      await (work === 'nodes' ? checks.checkNodes() : this.checkNextDatabase(checks, progress));
    } catch (error) {
      if (!signal.aborted)
        this.parts.logger.warn({ err: error, clusterId: cluster.id }, 'The findings of a cluster cannot be stored; retrying at its next check.');
    } finally {
      this.running.delete(cluster.id);
    }
  }

  private async checkNextDatabase(checks: ClusterChecks, progress: Progress): Promise<void> {
    const startedAt = performance.now();
    if (progress.round.left.length === 0) {
      const left = await checks.listDatabases();
      progress.round = { startedAt, size: left.length, left };
    }
    const { round } = progress;
    const database = round.left.shift();
    if (database !== undefined) await checks.checkDatabase(database, round.size);
    const restedAt = performance.now() + Math.min(REST_FACTOR * (performance.now() - startedAt), REST_MS_MAX);
    progress.dueAt.databases = round.left.length > 0 ? restedAt : Math.max(restedAt, round.startedAt + ROUND_INTERVAL_MS);
  }
}

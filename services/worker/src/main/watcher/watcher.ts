import { randomUUID } from 'node:crypto';
import { setInterval } from 'node:timers';
import type { ProviderRegistry } from '@holdfast/activities';
import { CLUSTER_FOLD, CLUSTER_STREAM_PREFIX, type EngineRegistry, type ExistingCluster, type Secrets } from '@holdfast/domain';
import { LEASE_MS, type NodeReadings } from '@holdfast/infra/read-models';
import { Admission } from './admission.js';
import { ClusterWatch, type WatchParts } from './cluster-watch.js';
import type { RemedyParts } from '../remedies/remedies.js';
import { Sleeper } from './sleeper.js';
import { repeat } from '../../shared/repeat.js';

const LEASE_INTERVAL_MS = 1_000;
const RETRY_MS = 500;

export interface WatcherParts extends RemedyParts, Pick<WatchParts, 'onProbe' | 'readerGate' | 'poolProbe'> {
  readonly readings: NodeReadings;
  readonly secrets: Pick<Secrets, 'get'>;
  readonly engines: EngineRegistry;
  readonly providers: ProviderRegistry;
  /** This computer. Machines that are part of another one cannot be reached from here; see `Provider.workerHost`. */
  readonly workerHost?: string;
  /** Called with each new state of a watched cluster, and without one when it is no longer watched. */
  readonly onWatched?: (clusterId: string, cluster: ExistingCluster | undefined) => void;
}

interface Watch {
  readonly ending: AbortController;
  readonly done: Promise<void>;
}

/**
 * Watches the nodes of clusters: see ClusterWatch. Workers share the clusters by leases in Holdfast's database; those of a worker that
 * dies are watched by the others within LEASE_MS and a second. Needs no Temporal.
 */
export class Watcher {
  /** By id; without the deleted ones. */
  private readonly clusters = new Map<string, ExistingCluster>();
  private readonly watches = new Map<string, Watch>();
  private readonly parts: WatchParts;
  private readonly workerHost: string | undefined;
  private readonly onWatched: WatcherParts['onWatched'];

  constructor(parts: WatcherParts) {
    this.workerHost = parts.workerHost;
    this.onWatched = parts.onWatched;
    this.parts = { ...parts, admission: new Admission(parts.providers), worker: randomUUID(), stoodStillSince: noticeStandstills() };
  }

  /** The number of clusters that this worker watches. */
  get watched(): number {
    return this.watches.size;
  }

  /** The present state of the clusters that this worker watches. */
  watchedClusters(): ExistingCluster[] {
    return [...this.watches.keys()].flatMap((clusterId) => this.clusters.get(clusterId) ?? []);
  }

  /** Runs until the signal is aborted, then releases its leases so that other workers can take over immediately. */
  async run(signal: AbortSignal): Promise<void> {
    const { logger, readings, worker } = this.parts;
    // The release does not wait for the watches, which may be waiting for a silent node. If the database is down, the leases expire anyway.
    const handOver = (): Promise<unknown> => Promise.all([this.watchOnly(new Set()), readings.release(worker).catch(() => undefined)]);
    const sleeper = new Sleeper(signal);
    const follow = (): Promise<void> => this.follow(signal, () => sleeper.wake());
    const following = repeat({ name: 'Following clusters for the watcher', intervalMs: RETRY_MS, signal, logger }, follow);
    await Promise.all([following, this.keepLeases(signal, sleeper).then(handOver)]);
  }

  /** Keeps `clusters` up to date with the facts. */
  private async follow(signal: AbortSignal, onLoaded: () => void): Promise<void> {
    const { store } = this.parts;
    const after = await store.head();
    const known = [...this.clusters.keys()].map((clusterId) => `${CLUSTER_STREAM_PREFIX}${clusterId}`);
    // Also reload known clusters, which may be gone if the store was restored.
    for (const stream of new Set([...(await store.listStreams(CLUSTER_STREAM_PREFIX)), ...known])) await this.load(stream);
    onLoaded();
    for await (const { facts } of store.subscribe({ after, streamPrefix: CLUSTER_STREAM_PREFIX, signal })) {
      for (const stream of new Set(facts.map((fact) => fact.stream))) await this.load(stream);
    }
  }

  private async load(stream: string): Promise<void> {
    const clusterId = stream.slice(CLUSTER_STREAM_PREFIX.length);
    const cluster = (await this.parts.store.readState(stream, CLUSTER_FOLD))?.state;
    if (cluster !== undefined && cluster.status !== 'absent' && cluster.status !== 'deleted') {
      this.clusters.set(clusterId, cluster);
      if (this.watches.has(clusterId)) this.onWatched?.(clusterId, cluster);
    } else if (this.clusters.delete(clusterId)) {
      this.onWatched?.(clusterId, undefined);
      await this.parts.readings.forget(clusterId);
    }
  }

  private async keepLeases(signal: AbortSignal, sleeper: Sleeper): Promise<void> {
    let heldUntil = 0;
    while (!signal.aborted) {
      const begun = performance.now();
      try {
        await this.watchOnly(await this.parts.readings.lease(this.parts.worker, this.reachable(), this.reachable().filter((clusterId) => this.clusters.get(clusterId)?.workerHost !== undefined)));
        heldUntil = begun + LEASE_MS;
      } catch (error) {
        if (this.watches.size > 0) this.parts.logger.warn({ err: error }, 'The leases of watched clusters cannot be renewed; retrying.');
        if (performance.now() > heldUntil) await this.watchOnly(new Set());
      }
      await sleeper.sleep(LEASE_INTERVAL_MS);
    }
  }

  private reachable(): string[] {
    return [...this.clusters].filter(([, cluster]) => cluster.workerHost === undefined || cluster.workerHost === this.workerHost).map(([clusterId]) => clusterId);
  }

  private async watchOnly(clusterIds: ReadonlySet<string>): Promise<void> {
    const others = [...this.watches].filter(([clusterId]) => !clusterIds.has(clusterId));
    for (const [clusterId, { ending }] of others) {
      ending.abort();
      this.watches.delete(clusterId);
      this.onWatched?.(clusterId, undefined);
    }
    for (const clusterId of clusterIds) {
      if (this.watches.has(clusterId)) continue;
      const ending = new AbortController();
      const watch = new ClusterWatch(this.parts, clusterId, () => this.clusters.get(clusterId));
      this.watches.set(clusterId, { ending, done: watch.run(ending.signal) });
      this.onWatched?.(clusterId, this.clusters.get(clusterId));
    }
    await Promise.all(others.map(([, { done }]) => done));
  }
}

const TICK_MS = 100;
/** Shorter stalls fit within a probe's timeout. */
const STANDSTILL_MS_MIN = 300;

/** Detects stalls of this process (a pause or a blocked event loop) by a timer that fires late. */
const noticeStandstills = (): ((time: number) => boolean) => {
  let [last, late] = [performance.now(), -Infinity];
  const isLate = (now: number): boolean => now - last > TICK_MS + STANDSTILL_MS_MIN;
  setInterval(() => {
    const now = performance.now();
    if (isLate(now)) late = now;
    last = now;
  }, TICK_MS).unref();
  return (time) => late >= time || isLate(performance.now());
};

import type { DnsNames } from '@holdfast/activities';
import { DNS_STREAM_PREFIX, dnsNameOf, messageOf, type EventStore, type ExistingCluster } from '@holdfast/domain';
import type { Logger } from 'pino';
import { repeat } from '../shared/repeat.js';

export interface DnsTimes {
  readonly lookMs: number;
  /** The pause after a failure doubles up to this. */
  readonly retryMsMax: number;
  /** The hook is told again this often. That corrects a change by hand, and the late call of a worker that died before it could. */
  readonly refreshMs: number;
}

export const TIMES: DnsTimes = { lookMs: 250, retryMsMax: 30_000, refreshMs: 300_000 };

export interface DnsKeeperParts {
  readonly names: DnsNames;
  readonly store: Pick<EventStore, 'listStreams'>;
  /** Those that this worker watches. */
  readonly clusters: () => readonly ExistingCluster[];
  readonly logger: Pick<Logger, 'warn'>;
}

interface Kept {
  /** The cluster and address for which the name was last settled. */
  wanted: string;
  dueAtMs: number;
  failures: number;
  isBusy: boolean;
}

/** Keeps the DNS names of the watched clusters right, and removes the names that no cluster has any more. Needs no Temporal. */
export class DnsKeeper {
  private readonly kept = new Map<string, Kept>();

  constructor(
    private readonly parts: DnsKeeperParts,
    private readonly times = TIMES,
  ) {}

  async run(signal: AbortSignal): Promise<void> {
    const { logger } = this.parts;
    await Promise.all([
      repeat({ name: 'Maintaining DNS names', intervalMs: this.times.lookMs, signal, logger }, async () => this.look()),
      repeat({ name: 'Looking for leftover DNS names', intervalMs: this.times.refreshMs, signal, logger }, () => this.sweep(signal)),
    ]);
  }

  private look(): void {
    const named = new Map(this.parts.clusters().map((cluster) => [dnsNameOf(cluster), cluster]));
    for (const name of new Set([...named.keys(), ...this.kept.keys()])) {
      if (name === undefined) continue;
      const cluster = named.get(name);
      const wanted = cluster === undefined ? '' : `${cluster.id} ${cluster.endpoint?.address}`;
      const kept = this.kept.get(name) ?? { wanted: '', dueAtMs: 0, failures: 0, isBusy: false };
      this.kept.set(name, kept);
      // Not awaited: a hook that hangs for one name must not delay the others.
      if (!kept.isBusy && (kept.wanted !== wanted || performance.now() >= kept.dueAtMs)) void this.settle(name, cluster?.id, kept, wanted);
    }
  }

  private async settle(name: string, clusterId: string | undefined, kept: Kept, wanted: string): Promise<void> {
    const isRefresh = clusterId !== undefined && kept.wanted === wanted && kept.failures === 0;
    kept.isBusy = true;
    const problem = await this.parts.names.settle(name, clusterId, isRefresh).catch(messageOf);
    if (problem !== undefined && kept.failures === 0) this.parts.logger.warn({ clusterId, dnsName: name }, `${problem} Holdfast will retry.`);
    const { lookMs, retryMsMax, refreshMs } = this.times;
    const failures = problem === undefined ? 0 : kept.failures + 1;
    // At random, so that the refreshes of many clusters do not come together.
    const pauseMs = failures === 0 ? refreshMs * (0.5 + Math.random() / 2) : Math.min(retryMsMax, lookMs * 2 ** failures);
    Object.assign(kept, { wanted, failures, dueAtMs: performance.now() + pauseMs, isBusy: false });
    if (clusterId === undefined && failures === 0) this.kept.delete(name);
  }

  /** Finds the names whose cluster was deleted while no worker watched it. */
  private async sweep(signal: AbortSignal): Promise<void> {
    for (const stream of await this.parts.store.listStreams(DNS_STREAM_PREFIX)) {
      const name = stream.slice(DNS_STREAM_PREFIX.length);
      if (!signal.aborted && !this.kept.has(name)) await this.parts.names.settle(name);
    }
  }
}

import { setTimeout as delay } from 'node:timers/promises';
import { grantorOf, LEASE_QUIET_MS, type ExistingCluster, type NodeReading } from '@holdfast/domain';
import type { MachineWatch } from './machine-watch.js';
import { Sleeper } from './sleeper.js';

/** A primary renews its lease every half second. A probe that begins at this age times out just before the lease counts as quiet. */
const OVERDUE_MS = 650;
const IDLE_MS = 1_000;
/** Keeps a timer that fires a little early from costing a whole round. */
const MARGIN_MS = 10;
/** Limits the probes of a grantor whose every answer is just short of overdue. */
const PAUSE_MS_MIN = 20;

/** Follows the renewals of a primary's lease, so that its loss is noticed as soon as a failover may begin. */
export class RenewalWatch {
  constructor(
    private readonly machines: Pick<MachineWatch, 'look'>,
    private readonly readingOf: (nodeId: string) => NodeReading | undefined,
  ) {}

  /** Calls `onOverdue` when a primary that counts as reachable misses a renewal. Runs until the signal is aborted. */
  async run(clusterNow: () => ExistingCluster | undefined, onOverdue: () => void, signal: AbortSignal): Promise<void> {
    const sleeper = new Sleeper(signal);
    while (!signal.aborted) {
      const cluster = clusterNow();
      const primaryId = cluster?.endpoint?.leasedNodeId;
      const isWatched = cluster !== undefined && primaryId !== undefined && this.readingOf(primaryId)?.condition !== 'unreachable';
      const ageMs = isWatched ? await this.ageMs(cluster) : undefined;
      if (ageMs !== undefined && ageMs >= OVERDUE_MS) onOverdue();
      await sleeper.sleep(ageMs !== undefined && ageMs < OVERDUE_MS ? Math.max(OVERDUE_MS - ageMs + MARGIN_MS, PAUSE_MS_MIN) : IDLE_MS);
    }
  }

  /** Reports whether the node is a primary that has stopped renewing its lease. If a renewal is overdue, waits until that is known. */
  async isQuiet(cluster: ExistingCluster, nodeId: string): Promise<boolean> {
    if (nodeId !== cluster.endpoint?.leasedNodeId) return false;
    const ageMs = (await this.ageMs(cluster)) ?? 0;
    if (ageMs < OVERDUE_MS || ageMs >= LEASE_QUIET_MS) return ageMs >= LEASE_QUIET_MS;
    await delay(LEASE_QUIET_MS - ageMs + MARGIN_MS);
    return ((await this.ageMs(cluster)) ?? 0) >= LEASE_QUIET_MS;
  }

  private async ageMs(cluster: ExistingCluster): Promise<number | undefined> {
    const { endpoint } = cluster;
    const grantor = grantorOf(cluster) ?? (endpoint && { id: endpoint.machineId, address: endpoint.address });
    // Asking a lost grantor would only delay its replacement.
    return grantor === undefined || this.readingOf(grantor.id)?.isSilent === true ? undefined : this.machines.look(grantor);
  }
}

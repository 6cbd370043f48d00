import { setTimeout as delay } from 'node:timers/promises';
import { grantorsOf, LEASE_QUIET_MS, type ClusterNode, type ExistingCluster, type NodeReading } from '@holdfast/domain';
import type { MachineWatch } from './machine-watch.js';
import { Sleeper } from './sleeper.js';

/** A primary renews its lease every half second. A probe that begins at this age times out just before the lease counts as quiet. */
const OVERDUE_MS = 650;
const IDLE_MS = 1_000;
/** Keeps a timer that fires a little early from costing a whole round. */
const MARGIN_MS = 10;
/** Limits the probes of a grantor whose every answer is just short of overdue. */
const PAUSE_MS_MIN = 20;
/** A grantor whose last grant is this much older than the other's is not reached by the primary. */
const UNUSED_MS = 10_000;

/** Follows the renewals of a primary's lease, so that its loss is noticed as soon as a failover may begin. */
export class RenewalWatch {
  private unusedId: string | undefined;

  constructor(
    private readonly machines: Pick<MachineWatch, 'look'>,
    private readonly readingOf: (nodeId: string) => NodeReading | undefined,
  ) {}

  /** Calls `onOverdue` when a primary that counts as reachable misses a renewal. Runs until the signal is aborted. */
  async run(clusterNow: () => ExistingCluster | undefined, onOverdue: (cluster: ExistingCluster) => void, signal: AbortSignal): Promise<void> {
    const sleeper = new Sleeper(signal);
    while (!signal.aborted) {
      const cluster = clusterNow();
      const primaryId = cluster?.endpoint?.leasedNodeId;
      const isWatched = cluster !== undefined && primaryId !== undefined && this.readingOf(primaryId)?.condition !== 'unreachable';
      const ageMs = isWatched ? await this.ageMs(cluster) : undefined;
      if (isWatched && ageMs !== undefined && ageMs >= OVERDUE_MS) onOverdue(cluster);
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

  /** Returns a warning for one of two grantors that grants nothing. Clients would notice that only when the other is lost. */
  problemOf(cluster: ExistingCluster, { id, name }: ClusterNode): string | undefined {
    if (id !== this.unusedId || cluster.endpoint?.secondGrantorId === undefined) return undefined;
    return `${name} grants the primary no leases, so losing the other grantor would stop writes. Check that UDP port 4747 is open between them.`;
  }

  /** The age of the latest grant. Undefined unless every grantor answers. */
  private async ageMs(cluster: ExistingCluster): Promise<number | undefined> {
    const [{ endpoint }, nodes] = [cluster, grantorsOf(cluster)];
    const grantors = nodes.length > 0 || endpoint === undefined ? nodes : [{ id: endpoint.machineId, address: endpoint.address }];
    // Asking a lost grantor would only delay its replacement.
    if (grantors.some(({ id }) => this.readingOf(id)?.isSilent === true)) return undefined;
    const ages = await Promise.all(grantors.map((grantor) => this.machines.look(grantor)));
    if (!ages.every((ageMs) => ageMs !== undefined)) return undefined;
    const latestMs = Math.min(...ages);
    this.unusedId = grantors[ages.findIndex((ageMs) => ageMs > latestMs + UNUSED_MS)]?.id;
    return latestMs;
  }
}

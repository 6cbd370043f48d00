import { isHeld, maintenanceOf, statusWord, type ExistingCluster, type NodeReading } from '@holdfast/domain';
import { usableAddresses } from './address-changes.js';

/** One kind of automatic operation, with exponential backoff while it does not fix the fault. */
export class Remedy {
  private lastAt = -Infinity;
  private pauseMs: number;
  private circumstances = '';
  private versionIn: (readings: readonly NodeReading[]) => string | undefined = () => undefined;
  private heedsMaintenance = true;
  /** The node faults seen since the remedy was last unneeded. A recurring fault does not count as new. */
  private readonly reasons = new Set<string>();

  constructor(
    readonly kind: string,
    private readonly needed: (cluster: ExistingCluster, readings: readonly NodeReading[], now: Date) => object | undefined,
    private readonly pause: { readonly min: number; readonly max: number },
    /** Whether it is due also while another operation holds the cluster. */
    private readonly takesOver: (cluster: ExistingCluster, readings: readonly NodeReading[], now: Date) => boolean = () => false,
  ) {
    this.pauseMs = pause.min;
  }

  /** For a remedy that touches no server and destroys nothing. */
  evenInMaintenance(): this {
    this.heedsMaintenance = false;
    return this;
  }

  /** For a remedy that follows something. A new version of that is a new fault, and no sign that the last operation failed. */
  following(versionIn: Remedy['versionIn']): this {
    this.versionIn = versionIn;
    return this;
  }

  /** Returns the operation's input if it should start now. */
  due(cluster: ExistingCluster, readings: readonly NodeReading[], now: Date): object | undefined {
    const { busyWith } = cluster;
    if (busyWith?.kind === this.kind) {
      this.lastAt = now.getTime();
      return undefined;
    }
    if (busyWith !== undefined && (['deleting', 'stopping'].includes(statusWord(cluster)) || !this.takesOver(cluster, readings, now))) return undefined;
    if (isHeld(cluster, now)) return undefined;
    if (cluster.status !== 'running' || (this.heedsMaintenance && maintenanceOf(cluster, cluster.id, now) !== undefined)) return undefined;
    const input = this.needed(cluster, readings, now);
    const circumstances = [usableAddresses(cluster), this.versionIn(readings)].join();
    if (input === undefined || circumstances !== this.circumstances) {
      // Reset the backoff, so that the next fault, or a machine that is back at a new address, is handled immediately.
      this.circumstances = circumstances;
      this.lastAt = -Infinity;
      this.pauseMs = this.pause.min;
      this.reasons.clear();
      if (input === undefined) return undefined;
    }
    const known = this.reasons.size;
    for (const { nodeId, condition } of readings) if (condition !== 'healthy') this.reasons.add(`${nodeId} ${condition}`);
    // A new fault resets the backoff of a persistent one, or of a request that no repair has fulfilled yet.
    if ((known > 0 || cluster.isRepairRequested === true) && this.reasons.size > known) {
      this.lastAt = -Infinity;
      this.pauseMs = this.pause.min;
    }
    return now.getTime() - this.lastAt >= this.pauseMs ? input : undefined;
  }

  begun(now: Date): void {
    if (this.lastAt > 0) this.pauseMs = Math.min(2 * this.pauseMs, this.pause.max);
    this.lastAt = now.getTime();
  }
}

import { LEASE_MS, type KeptReading, type NodeReadings } from '@holdfast/infra/read-models';

/** The watchers' leases and readings. A worker takes every cluster that is free. */
export class MemoryReadings implements Pick<NodeReadings, 'lease' | 'save' | 'kept' | 'watchedMsAgo' | 'forget'> {
  private readonly leases = new Map<string, { readonly worker: string; readonly until: number }>();
  private readonly readings = new Map<string, readonly KeptReading[]>();

  async lease(worker: string, clusterIds: readonly string[]): Promise<ReadonlySet<string>> {
    const held = clusterIds.filter((id) => (this.watcherOf(id) ?? worker) === worker);
    for (const id of held) this.leases.set(id, { worker, until: Date.now() + LEASE_MS });
    return new Set(held);
  }

  async save(worker: string, clusterId: string, readings: readonly KeptReading[]): Promise<boolean> {
    if (this.watcherOf(clusterId) !== worker) return false;
    // The table has no columns for these.
    const stored = readings.map(({ isDown: _, isQuiet: __, hasCrashed: ___, ...reading }) => reading);
    this.readings.set(clusterId, stored);
    return true;
  }

  async kept(clusterId: string): Promise<readonly KeptReading[]> {
    return this.readings.get(clusterId) ?? [];
  }

  async watchedMsAgo(clusterId: string): Promise<number | undefined> {
    const lease = this.leases.get(clusterId);
    return lease && Math.max(0, Date.now() - lease.until);
  }

  async forget(clusterId: string): Promise<void> {
    this.leases.delete(clusterId);
    this.readings.delete(clusterId);
  }

  private watcherOf(clusterId: string): string | undefined {
    const lease = this.leases.get(clusterId);
    return lease !== undefined && lease.until > Date.now() ? lease.worker : undefined;
  }
}

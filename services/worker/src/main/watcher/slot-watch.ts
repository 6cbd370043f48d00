import {
  replicasOf,
  type ClusterNode,
  type ExistingCluster,
  type PasswordLogin,
  type ServerAddress,
  type SlotKeeper,
  type SlotReading,
  type SlotTending,
} from '@holdfast/domain';
import type { Logger } from 'pino';

const INTERVAL_MS = 2_000;

type Reach = (cluster: ExistingCluster, node: ClusterNode) => Promise<[ServerAddress, PasswordLogin]>;

/** Tends the replication slots of one cluster while change data capture is on, and keeps what was last seen of them. */
export class SlotWatch {
  private tending: SlotTending | undefined;
  private seen: { readonly nodeId: string; readonly slots: readonly SlotReading[] } | undefined;
  private call: Promise<void> | undefined;
  private dueAtMs = 0;
  private failure = '';

  constructor(
    private readonly reach: Reach,
    private readonly logger: Pick<Logger, 'warn'>,
  ) {}

  /** Call after every check. Returns at once: a slow server must not delay a failover. */
  update(cluster: ExistingCluster, keeper: SlotKeeper | undefined): void {
    if (cluster.changeCapture === undefined) [this.tending, this.seen] = [undefined, undefined];
    const primary = cluster.nodes.find(({ role, status }) => role === 'primary' && status === 'active');
    if (cluster.changeCapture === undefined || cluster.status !== 'running' || keeper === undefined || primary === undefined) return;
    if (this.call !== undefined || performance.now() < this.dueAtMs) return;
    this.dueAtMs = performance.now() + INTERVAL_MS;
    this.call = this.tend(cluster, primary, (this.tending ??= keeper.begin())).finally(() => (this.call = undefined));
  }

  /** What belongs into the node's reading. */
  of(nodeId: string): { readonly slots?: readonly SlotReading[] } {
    return this.seen?.nodeId === nodeId && this.seen.slots.length > 0 ? { slots: this.seen.slots } : {};
  }

  async settled(): Promise<void> {
    await this.call;
  }

  private async tend(cluster: ExistingCluster, node: ClusterNode, tending: SlotTending): Promise<void> {
    try {
      const [primary, superuser] = await this.reach(cluster, node);
      const active = replicasOf(cluster).filter(({ status }) => status === 'active');
      const replicas = await Promise.all(active.map(async (replica) => (await this.reach(cluster, replica))[0]));
      this.seen = { nodeId: node.id, slots: (await tending.tend({ primary, replicas }, superuser)) ?? [] };
      this.failure = '';
    } catch (error) {
      if (String(error) !== this.failure)
        this.logger.warn({ err: error, clusterId: cluster.id }, 'The replication slots of a cluster cannot be maintained; retrying.');
      this.failure = String(error);
    }
  }
}

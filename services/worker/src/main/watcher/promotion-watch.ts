import { confirmsCommits, primaryOf, TOGETHER_MS, type ExistingCluster, type NodeReading } from '@holdfast/domain';

/** A successor may be lost before any check has seen its replicas recover. They would seem to have stopped before it, with the former primary. */
export class PromotionWatch {
  private followedId: string | undefined;
  private isStandby = false;

  /**
   * Returns, once after a promotion, the nodes whose replication has not been broken for longer than that.
   * Only the facts of a synchronous cluster prove that one has caught up since, and its failover compares them all.
   * In a standby that takes over, they are those that had lost their link together with the new primary.
   */
  caughtUpIds(cluster: ExistingCluster, readings: ReadonlyMap<string, NodeReading>): string[] {
    const [ids, primaryId, wasStandby] = [cluster.nodes.map(({ id }) => id), primaryOf(cluster)?.id, this.isStandby];
    this.isStandby = cluster.standby !== undefined;
    if (cluster.standby !== undefined) this.followedId = cluster.standby.sourceId;
    if (confirmsCommits(cluster) && cluster.hasSoleCopy !== true) {
      const formerId = this.followedId;
      this.followedId = primaryId;
      return formerId === undefined || formerId === primaryId ? [] : ids;
    }
    const untilMsOf = (id = ''): number => Date.parse(readings.get(id)?.standby?.hasAllUntil ?? '');
    return wasStandby && !this.isStandby ? ids.filter((id) => untilMsOf(id) >= untilMsOf(primaryId) - TOGETHER_MS) : [];
  }
}

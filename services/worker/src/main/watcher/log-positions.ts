import { confirmsCommits, type ExistingCluster, type NodeFinding, type NodeReading } from '@holdfast/domain';

type Position = Pick<NodeFinding, 'logBytes'>;

/** Positions change every second. They are stored only when one has moved by this share of the loss limit. */
const STORED_SHARE = 1 / 8;

const positionIn = (positions: ReadonlyMap<string, number>, nodeId: string): Position => {
  const logBytes = positions.get(nodeId);
  return logBytes === undefined ? {} : { logBytes };
};

/** The last known log position of each node. The next watcher needs them to apply the loss limit to a primary that it has never reached. */
export class LogPositions {
  private readonly latest = new Map<string, number>();
  private stored = new Map<string, number>();

  note(nodeId: string, logBytes: number | undefined): void {
    if (logBytes !== undefined) this.latest.set(nodeId, logBytes);
  }

  forget(nodeId: string): void {
    this.latest.delete(nodeId);
  }

  of(nodeId: string): Position {
    return positionIn(this.latest, nodeId);
  }

  /** Adds positions to the readings that lack one. */
  toStore<R extends NodeReading>(cluster: ExistingCluster, readings: readonly R[]): readonly R[] {
    // Here an unknown loss needs consent, and an old position would understate it.
    if (cluster.replication === 'sync' && !confirmsCommits(cluster)) return readings;
    const hasMoved = [...this.latest].some(([id, bytes]) => Math.abs(bytes - (this.stored.get(id) ?? Infinity)) > cluster.maxLossBytes * STORED_SHARE);
    if (hasMoved) this.stored = new Map(this.latest);
    return readings.map((reading) => ({ ...positionIn(this.stored, reading.nodeId), ...reading }));
  }
}

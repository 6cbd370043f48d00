// When the backups and proofs that Holdfast begins by itself give way to a user's request. See docs/explanation/backups.md.
import type { ClusterShape } from '../cluster/cluster.shape.js';
import { FAILOVER, isBackupWork, type ExistingCluster } from '../cluster/cluster.state.js';
import { needsBothLocks } from '../cluster/operation.decide.js';
import type { ClusterBackups } from './backups.state.js';

/** The actor of scheduled backups and proofs, and of their cancellation in favour of a request. */
export const KEEPER = 'system:backups';

/** Whether the cluster has had a schedule from its beginning, without anybody asking for one. */
export const isBackedUpByDefault = ({ defaultBackups }: Pick<ClusterShape, 'defaultBackups'>): boolean =>
  defaultBackups?.outcome === 'scheduled' || defaultBackups?.outcome === 'inherited';

/** Whether the first scheduled backup of such a cluster, or its proof, is still to come. */
export const isFirstBackupDue = (cluster: Pick<ClusterShape, 'defaultBackups'>, { backups }: ClusterBackups): boolean =>
  isBackedUpByDefault(cluster) && !backups.some(({ origin, proof }) => origin === 'scheduled' && proof !== undefined);

/** The operation that holds the lock of the backups. */
export interface RunningBackupWork {
  readonly actor: string;
  /** See `isFirstBackupDue`. */
  readonly isFirst: boolean;
}

/**
 * Whether the work is cancelled for a request of this kind.
 * - `required`: the request is refused until the work has ended.
 * - `preferred`: the request may run beside it, but could be hindered by its locks, clones and sandboxes.
 */
export const mustGiveWay = (cluster: ExistingCluster, work: RunningBackupWork, kind: string): 'required' | 'preferred' | undefined => {
  if (work.actor !== KEEPER) return undefined;
  if (isBackupWork(kind)) return isBackedUpByDefault(cluster) && !needsBothLocks(cluster.busyWith?.kind) ? 'required' : undefined;
  // A request that is refused anyway cancels nothing, and a failover waits for nothing.
  if (cluster.busyWith !== undefined || kind === FAILOVER) return undefined;
  if (needsBothLocks(kind)) return 'required';
  return work.isFirst ? 'preferred' : undefined;
};

import type { SyncPolicy } from '../ports/engine.js';
import type { ExistingCluster } from './cluster.state.js';

/** A replica further behind than this must not be promoted: catching up would keep clients waiting. */
export const PROMOTION_LAG_BYTES_MAX = 16 * 1024 * 1024;

/** Replicas that must confirm a commit of a synchronous cluster. One bounds the write pause of a slow replica, and survives one loss. */
export const SYNC_REPLICAS_REQUIRED = 1;

/** Whether a replica has each commit that was acknowledged. */
export const confirmsCommits = ({ replication, unconfirmed }: Pick<ExistingCluster, 'replication' | 'unconfirmed'>): boolean => replication === 'sync' && unconfirmed !== true;

/**
 * The policy is identical on every node and includes the primary's name. A replica ignores the policy and a primary ignores
 * its own name, so the policy takes effect at the moment of promotion.
 */
export const syncPolicyOf = (cluster: Pick<ExistingCluster, 'replication'>, nodeNames: readonly string[]): SyncPolicy =>
  cluster.replication === 'sync' && nodeNames.length > 1
    ? { required: SYNC_REPLICAS_REQUIRED, among: [...nodeNames].sort() }
    : { required: 0, among: [] };

import type { ClusterMode } from './capabilities.js';
import type { Warning } from '../operation/plan-review.js';

/** A change of the members of a cluster of peers. */
export type PeerChange = 'add' | 'remove' | 'drain' | 'replace';

/** What plans need to know of one mode of an engine whose servers are peers. */
export interface PeersMode {
  readonly nodesMin: number;
  /** A majority of voters must be up, so an even number of them survives no more losses than one fewer. */
  readonly hasVoters: boolean;
  /** Data can have copies on several members. If not, a member's data is unavailable while it is down. */
  readonly keepsCopies: boolean;
  /** The driver's `awaitSettled` waits for just what a verification checks: that every member serves and sees the others. */
  readonly settlingVerifies?: true;
  /** A sentence. With it, a cluster that others can reach must have an allowlist. */
  readonly whyNeedsAllowlist?: string;
  /** A sentence. With it, Holdfast's own passwords cannot be rotated. */
  readonly whyPasswordsStay?: string;
  /** What the engine cannot do in this mode, each with sentences that say why and what to do instead. */
  readonly refusals?: Readonly<Partial<Record<PeerChange, string>>>;
  /** Sentences for the plans of these changes. `rebalance` is for those that rebalance without a new node. */
  readonly warnings?: Readonly<Partial<Record<PeerChange | 'deploy' | 'rebalance' | 'restart' | 'passwords', Warning>>>;
}

export interface PeersTrait {
  /** A request for several nodes that names no mode gets the first after `single`. */
  readonly modes: Readonly<Partial<Record<ClusterMode, PeersMode>>>;
  /** The least memory of a node's plan or host. */
  readonly memoryBytesMin: number;
  /** The nodes keep their data in an S3 bucket, which a deployment names. */
  readonly needsBucket?: true;
  /** A server loads its certificate only when it starts, so `certify` restarts it. Only for engines with a single node. */
  readonly renewalRestarts?: true;
  /** A server loads its CAs only when it starts, so their replacement restarts it. */
  readonly authorityRestarts?: true;
  /** A certificate alone admits a member, so `certify` makes servers trust the cluster's CAs without their issuers. */
  readonly trustsOnlySigners?: true;
  /** How often a rotation of Holdfast's own passwords restarts each server: see `PeerPasswords`. */
  readonly passwordRestarts?: number;
  /** A sentence that says which writes survive the loss of a node. */
  readonly safeWrites: string;
  /** Sentences that say exactly what a restore gives, and what it does not. */
  readonly restoreGives: string;
  /** Its backups have `admitClients`, so a deletion's last backup misses no write. */
  readonly shutsClientsOut?: true;
  readonly hasIncrementalBackups?: true;
}

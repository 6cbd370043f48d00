import type { Backup, CaptureObjects, ClusterPool, InspectionOrder, Proof, RepositoryKind } from '@holdfast/domain';
import type { RestoreSource, RetentionPolicy, TakenBackup, Told } from '@holdfast/domain';
import type { StepContext } from './activity-context.js';
import type { RowActivities } from './row-activities.js';

export interface BackupOrder {
  /** The safest repository when absent. */
  readonly to?: RepositoryKind;
  readonly origin: TakenBackup['origin'];
  readonly incremental?: true;
  /** For a clone: it must have every write that was acknowledged before it began. */
  readonly forCopy?: true;
}

export interface BackupInspectionActivities {
  /** Starts the read-only copy or moves it to another time, and records that. */
  inspectBackup(context: StepContext, order: InspectionOrder): Promise<void>;
  describeBackupInspection(context: StepContext): Promise<{ notice: string }>;
  /** Removes copies from all nodes, and records the end. When the node of an open inspection does not answer, records nothing, and throws unless `where-possible`. */
  endBackupInspection(context: StepContext, how?: 'where-possible'): Promise<void>;
}

/** Whose data some servers have, and from when. */
export type DataOrigin = Pick<RestoreSource, 'clusterId' | 'at' | 'isPresent'> & { readonly backupId?: string };

export interface InheritanceActivities {
  /**
   * Gives restored users the passwords that Holdfast has set since the data's time, and removes what is left of change data capture and of comparisons of rows.
   * A new cluster stores the passwords that work. `refused` has the other users. It is absent if Holdfast has given no user a password.
   * @param capture turns it on instead, with those of these publications that the data has
   */
  adoptAccounts(context: StepContext, origin: DataOrigin, capture?: CaptureObjects): Promise<{ refused?: readonly string[]; notice?: string } | undefined>;
  /** Records a pool and opens it. A lasting failure gives a notice, since the restored data is worth more. */
  inheritPool(context: StepContext, pool: Pick<ClusterPool, 'mode'>): Promise<Told>;
  /** Before a swap. A node that does not respond within seconds is named in the notice. */
  stopDirectWrites(context: StepContext): Promise<Told>;
  /** Undoes that. Requests a repair for a node that does not respond. Does nothing unless a swap was given up lately. */
  resumeDirectWrites(context: StepContext): Promise<Told>;
}

export interface BackupKeyActivities {
  /** Makes this operation's key, and tests it in the repositories that get backups. */
  prepareBackupKey(context: StepContext): Promise<void>;
  discardBackupKey(context: StepContext): Promise<void>;
  /** Makes that key the present one, and replaces the key that signs manifests. */
  switchBackupKey(context: StepContext): Promise<void>;
  /** Nodes that do not answer are named in the notice. */
  handOutBackupKey(context: StepContext): Promise<{ notice: string }>;
}

export interface BackupActivities extends BackupInspectionActivities, BackupKeyActivities, InheritanceActivities, RowActivities {
  /** Throws unless the safest repository can be written to. */
  checkRepository(context: StepContext): Promise<void>;
  /** Disconnects the clients of all shards and refuses their logins, or admits them again. */
  admitShardClients(context: StepContext, areAdmitted: boolean): Promise<void>;
  /** Archives the remaining log. Returns a notice instead of failing. */
  flushLog(context: StepContext): Promise<{ notice?: string }>;
  /** Stores this operation's backup. It counts as unfinished until it is published. A last backup comes with its proof, unless there is no room for a sandbox. */
  takeBackup(context: StepContext, order: BackupOrder): Promise<Backup>;
  publishBackup(context: StepContext, backup: Backup): Promise<{ notice: string }>;
  /** Removes the leftovers of an unfinished backup or a sandbox. An unreachable node or repository is skipped and cleaned up later. */
  cleanUpBackup(context: StepContext): Promise<void>;
  /** Restores the backup in a sandbox. When that fails, records why and throws. */
  verifyBackup(context: StepContext, backupId: string, fromSecond?: true): Promise<Proof>;
  publishProof(context: StepContext, backupId: string, proof: Proof, fromSecond?: true): Promise<{ notice: string }>;
  /** Throws when the backup is needed by another one or by a restore. */
  expectUnneeded(context: StepContext, backupId: string, dependentIds?: readonly string[]): Promise<void>;
  deleteBackup(context: StepContext, backupId: string, dependentIds?: readonly string[]): Promise<{ notice?: string }>;
  /** Copies the newest backup and the log to the second repository, if there is one. Returns a notice instead of failing. */
  copyLastBackup(context: StepContext): Promise<Told>;
  /** Keeps the backups of a cluster that is being deleted for so many days, with its clients' credentials. */
  retainBackups(context: StepContext, days: number, how?: 'host-is-gone'): Promise<{ notice?: string }>;
  /** Removes from the repositories what is no longer kept. */
  purgeBackups(context: StepContext): Promise<{ notice?: string }>;
  /** Returns a backup and a time that have all of the source's writes so far. Archives its log, or else has it backed up. */
  captureSource(context: StepContext, source: RestoreSource): Promise<RestoreSource & { notice: string }>;
  /** Keeps the backup, those that it builds on, and the log after it until this operation ends. An undeletion also takes over its credentials. */
  claimBackup(context: StepContext, source: RestoreSource): Promise<void>;
  restoreNode(context: StepContext, nodeId: string, source: RestoreSource): Promise<{ notice: string } | undefined>;
  /** Lets the nodes whose machines answer admit no clients, where machines have a firewall. `enforceAllowlist` admits them again. */
  shutOutClients(context: StepContext): Promise<void>;
  /** Before a swap: gives the nodes whose machines answer the cluster's present parameters and passwords, ends sessions, and admits its pool. */
  adoptSettings(context: StepContext): Promise<void>;
  /** After a swap: archives the rest of the log, and ends archiving and leases. A broken node gives a notice, not a failure. */
  endArchiving(context: StepContext): Promise<{ notice?: string }>;
  /** Stops them in this order. Those that cannot be stopped are named in the notice: trying on would hold up a failover of the nodes that serve. */
  stopReplaced(context: StepContext, nodeIds: readonly string[]): Promise<{ notice: string }>;
  /** Whether the facts still list the node. */
  hasNode(context: StepContext, nodeId: string): Promise<boolean>;
  /** Whether each of these servers answers, and in a group belongs to the majority. It need not take writes. */
  areNodesUp(context: StepContext, nodeIds: readonly string[]): Promise<boolean>;
  /** Fails if the running endpoint routes to a node that the facts list as set aside. */
  expectUnrouted(context: StepContext): Promise<void>;
  /** Does nothing if the cluster has a retention of its own. */
  inheritRetention(context: StepContext, policy: RetentionPolicy): Promise<void>;
  /** Configures the repositories and schedules of the source for this cluster, each with a folder of its own. */
  inheritRepositories(context: StepContext, source: RestoreSource): Promise<{ notice?: string }>;
}

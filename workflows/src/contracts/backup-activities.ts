import type { Backup, InspectionOrder, Proof, RepositoryKind, RestoreSource, TakenBackup } from '@holdfast/domain';
import type { StepContext } from './activity-context.js';

export interface BackupOrder {
  /** The safest repository when absent. */
  readonly to?: RepositoryKind;
  readonly origin: TakenBackup['origin'];
  readonly incremental?: true;
}

export interface BackupInspectionActivities {
  /** Starts the read-only copy or moves it to another time, and records that. */
  inspectBackup(context: StepContext, order: InspectionOrder): Promise<void>;
  describeBackupInspection(context: StepContext): Promise<{ notice: string }>;
  /** Removes copies from all nodes, and records the end. When the node of an open inspection does not answer, records nothing, and throws unless `where-possible`. */
  endBackupInspection(context: StepContext, how?: 'where-possible'): Promise<void>;
}

export interface BackupActivities extends BackupInspectionActivities {
  /** Throws unless the safest repository can be written to. */
  checkRepository(context: StepContext): Promise<void>;
  /** Says so, and does not fail, when the rest of the log cannot be archived. */
  flushLog(context: StepContext): Promise<{ notice?: string }>;
  /** Stores this operation's backup. It counts as unfinished until it is published. A last backup comes with its proof, unless there is no room for a sandbox. */
  takeBackup(context: StepContext, order: BackupOrder): Promise<Backup>;
  publishBackup(context: StepContext, backup: Backup): Promise<{ notice: string }>;
  /** Removes what an unfinished backup or a sandbox has left. Never fails for a node or repository that is away: that is caught up later. */
  cleanUpBackup(context: StepContext): Promise<void>;
  /** Restores the backup in a sandbox. When that fails, records why and throws. */
  verifyBackup(context: StepContext, backupId: string): Promise<Proof>;
  publishProof(context: StepContext, backupId: string, proof: Proof): Promise<{ notice: string }>;
  /** Throws when the backup is needed by another one or by a restore. */
  expectUnneeded(context: StepContext, backupId: string): Promise<void>;
  deleteBackup(context: StepContext, backupId: string): Promise<{ notice?: string }>;
  /** Keeps the backups of a cluster that is being deleted for so many days, with its clients' credentials. */
  retainBackups(context: StepContext, days: number, how?: 'host-is-gone'): Promise<{ notice?: string }>;
  /** Removes from the repositories what is no longer kept. */
  purgeBackups(context: StepContext): Promise<{ notice?: string }>;
  /** Keeps the source from being purged while this cluster is deployed. An undeletion also takes over its credentials. */
  claimBackup(context: StepContext, source: RestoreSource): Promise<void>;
  restoreNode(context: StepContext, nodeId: string, source: RestoreSource): Promise<void>;
  /** Configures the repositories and schedules of the source for this cluster, each with a folder of its own. */
  inheritRepositories(context: StepContext, source: RestoreSource): Promise<{ notice?: string }>;
}

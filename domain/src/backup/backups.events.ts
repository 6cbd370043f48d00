import type { DeployClusterInput } from '../cluster/deployment.rules.js';
import type { RepositoryLocation, ServerBackup, ShownCopy } from '../ports/backups.js';
import type { DefaultScope } from './backup-choice.js';
import type { KeyState } from './backup-keys.js';
import type { RowEvent } from './row-comparison.js';

/** Runs are due at `offsetMs` after each multiple of `everyMs` since 1970, in UTC. */
export interface BackupSchedule {
  readonly everyMs: number;
  readonly offsetMs: number;
}

/** How long scheduled backups are kept, in place of the support level's preset. */
export interface RetentionPolicy {
  /** Every backup, and the log, for point-in-time recovery. */
  readonly days: number;
  /** Of so many days, weeks, months and years, the first backup stays, without log. */
  readonly daily: number;
  readonly weekly: number;
  readonly monthly: number;
  readonly yearly: number;
}

export interface Repository {
  /** Also the name of its folder. Partly random: two installations with a cluster of the same name may share a bucket. */
  readonly id: string;
  readonly location: RepositoryLocation;
  readonly schedule?: BackupSchedule;
  /** New backups go to another repository of the same kind, or to one that has replaced this default. */
  readonly isRetired?: true;
  /** It came from a default, and is retired when a user configures a repository of any kind. */
  readonly defaultOf?: DefaultScope;
  /** Its scheduled backups are kept for the days of the support level, even if it is of kind `local`. */
  readonly keepsDays?: true;
  /** It gets a copy of every backup and of the log, and no backups of its own. A cluster has one that is not retired, of any kind. */
  readonly isSecond?: true;
  /** It was given the machines' own role as its login. */
  readonly hasMachineRole?: true;
  /** See `RepositoryLogin.confineNodes`. */
  readonly hasConfinedNodes?: true;
}

export type LoginTraits = Pick<Repository, 'hasMachineRole' | 'hasConfinedNodes'>;

export interface TakenBackup {
  readonly id: string;
  readonly repositoryId: string;
  /** `last`: taken when the cluster was deleted. */
  readonly origin: 'manual' | 'scheduled' | 'last';
  /** Taken for a clone. It expires when its repository has a newer backup that is proven. */
  readonly forCopy?: true;
  readonly startedAt: string;
  readonly durationMs: number;
  /** Of a scheduled backup: its repository's schedule at that time. Earlier versions did not record it. */
  readonly schedule?: BackupSchedule;
  /** Of an incremental backup. */
  readonly parentId?: string;
  /** Whose archived log continues it: see `eraOf`. 0 when absent. */
  readonly era?: number;
  /** The cluster at that time. Without a retention policy, its support level decides how long the backup is kept. */
  readonly shape: Pick<DeployClusterInput, 'version' | 'mode' | 'nodes' | 'shards' | 'supportLevel'>;
  /** In the order of the shards. */
  readonly parts: readonly [ServerBackup, ...ServerBackup[]];
}

/** The result of restoring a backup in a sandbox. `failed` may be the sandbox's fault; `damaged` is the backup's. */
export interface Proof {
  readonly outcome: 'proven' | 'failed' | 'damaged';
  /** It has `failed`, and nothing says that the cause was outside the backup. */
  readonly isSuspect?: true;
  readonly at: string;
  readonly durationMs: number;
  readonly detail: string;
}

export interface Backup extends TakenBackup {
  readonly proof?: Proof;
  /** Its last proof could not be completed, and an earlier one succeeded. */
  readonly wasProven?: true;
}

/** A read-only copy of the cluster as it was at `at`. The node's machine removes it at `until`. */
export interface BackupInspection extends ShownCopy {
  readonly backupId: string;
  readonly at: string;
  readonly nodeId: string;
  readonly port: number;
  readonly forMs: number;
  readonly until: string;
}

export interface BackupPlace {
  readonly backupId: string;
  readonly repositoryId: string;
}

/** A restore needs this backup while its operation holds the target cluster. Earlier versions named no operation. */
export interface BackupClaim {
  readonly backupId: string;
  readonly targetId: string;
  readonly operationId?: string;
}

/** The facts of stream `backups-{clusterId}`. Each is stored with the `clusterId`. */
export type BackupEvent =
  /** Retires another repository of the same kind, and a default one. */
  | { type: 'RepositoryConfigured'; data: { repository: Repository } }
  | { type: 'BackupScheduleChanged'; data: { repository: Repository } }
  /** A user has changed nothing else, or the traits of the login of the cluster's default have changed. */
  | { type: 'RepositoryLoginChanged'; data: { repositoryId: string } & LoginTraits }
  /** A listing has shown that nothing of Holdfast's is left there. */
  | { type: 'RepositoryPurged'; data: { repositoryId: string } }
  /** A user gave up the repository. Its objects were not touched. The copies of its backups take their place. */
  | { type: 'RepositoryForgotten'; data: { repositoryId: string } }
  /** Without a repository, archiving is off. */
  | { type: 'LogArchiveChosen'; data: { repositoryId?: string } }
  | { type: 'BackupStarted'; data: BackupPlace }
  | { type: 'BackupTaken'; data: { backup: TakenBackup } }
  | { type: 'BackupVerified'; data: { backupId: string; proof: Proof } }
  /** It can no longer be restored. Its objects stay until BackupPurged. */
  | { type: 'BackupDeleted'; data: BackupPlace & { cause: 'unfinished' | 'expired' | 'requested' } }
  /** Earlier versions named no repository. */
  | { type: 'BackupPurged'; data: { backupId: string; repositoryId?: string } }
  /** Retires the one before it. Without a repository, nothing is copied any more. */
  | { type: 'SecondRepositoryChanged'; data: { repository?: Repository } }
  /** A second repository has all its objects and a manifest, and the backups that it builds on. */
  | { type: 'BackupCopied'; data: BackupPlace }
  /** A listing has shown that this is no longer so. */
  | { type: 'BackupCopyLost'; data: BackupPlace }
  | { type: 'BackupCopyVerified'; data: { backupId: string; proof: Proof } }
  /** Without a policy, the support level's preset applies again. */
  | { type: 'BackupRetentionChanged'; data: { policy?: RetentionPolicy } }
  | { type: 'BackupHeld'; data: { backupId: string } }
  | { type: 'BackupHoldReleased'; data: { backupId: string } }
  /** Which backups may not be restorable for lack of their server's version. Without a text, none. */
  | { type: 'BackupVersionsChecked'; data: { warning?: string } }
  | { type: 'BackupDownloaded'; data: { backupId: string } }
  | { type: 'RestoreStarted'; data: BackupClaim }
  /** Somebody with the bucket's login had deleted or replaced locked objects. */
  | { type: 'BackupObjectsRecovered'; data: { repositoryId: string; count: number } }
  /** Also for each move to another time. */
  | { type: 'BackupInspected'; data: { inspection: BackupInspection; isExtended?: true } }
  | { type: 'BackupInspectionEnded'; data: object }
  | RowEvent
  | { type: 'BackupProblemFound'; data: { problem: string } }
  | { type: 'BackupProblemSolved'; data: object }
  | { type: 'RecoveryFileRevealed'; data: object }
  | { type: 'BackupKeyRotated'; data: { keyId: string } }
  /** Every node that archives has this key, so backups that begin later need no former one. */
  | { type: 'BackupKeyDelivered'; data: { keyId: string } }
  | { type: 'FormerBackupKeyDestroyed'; data: { keyId: string } }
  /** The backups belong to another installation and are read-only. */
  | { type: 'BackupsImported'; data: KeyState & { lacksNewerKey?: true } }
  /** The cluster was deleted. Its backups are purged once `until` has passed and `days` days have been counted. */
  | { type: 'BackupsRetained'; data: { until: string; days: number; isHostGone?: true } }
  | { type: 'RetentionDayCounted'; data: { countedAt: string } }
  | { type: 'BackupKeysDestroyed'; data: object };

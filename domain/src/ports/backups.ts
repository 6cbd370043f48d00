import type { RepositoryKind } from '../backup/backup-choice.js';
import type { ExtensionVersions } from '../catalogue/extensions.js';
import type { ListPage, LogRun, LogScope } from './archive-listing.js';
import type { CopyProgress, EngineCredentials, EngineNode } from './engine.js';
import type { Command, Machine } from './machine.js';
import type { Peers } from './peers.js';

/** Where a cluster's backups are stored. Holds no secret. */
export interface RepositoryLocation {
  readonly kind: RepositoryKind;
  /** `local` and `borg`: an absolute path that nodes and workers share, or `ssh://user@host:port/path`. `s3`: `s3://bucket/prefix`. */
  readonly url: string;
  /** Over SSH: the server's public key, `ssh-ed25519 AAAA…`. */
  readonly hostKey?: string;
  /** Borg over SSH: the name or path of the program on the server; `borg` when absent. */
  readonly remotePath?: string;
  /** S3: the service's address; Amazon's when absent. */
  readonly endpoint?: string;
  readonly region?: string;
  readonly pathStyle?: boolean;
  /** S3: false for services that refuse the CRC32 headers of newer clients. */
  readonly checksums?: boolean;
}

export interface RepositoryLogin {
  readonly accessKeyId?: string;
  readonly secretAccessKey?: string;
  /** S3, instead of a key: the control plane and each node log in with their own role. Only an installation's administrator may choose it. */
  readonly machineRole?: boolean;
  /** Where the nodes' instance metadata service is, if not at the usual address. */
  readonly metadataEndpoint?: string;
  /** S3: a role to assume with the key or the machine's role. Its credentials are renewed. */
  readonly roleArn?: string;
  readonly externalId?: string;
  /** Default: Amazon's for Amazon's buckets, and otherwise the location's endpoint. */
  readonly stsEndpoint?: string;
  readonly sshPrivateKey?: string;
  /** Nodes get another login, for their cluster's folder only. Holdfast makes it, unless a key for them is given. */
  readonly confineNodes?: boolean;
  readonly nodeAccessKeyId?: string;
  readonly nodeSecretAccessKey?: string;
  /** Only in a login that Holdfast has made for nodes. */
  readonly sessionToken?: string;
}

/** A recovery file holds these fields. */
export interface BackupKeys {
  /** From `BackupRepositories.generateKey`. New objects are encrypted with it alone. */
  readonly key: string;
  /** Absent until the first rotation. */
  readonly keyId?: string | undefined;
  /** They open older objects. Newest first. */
  readonly formerKeys?: readonly { readonly id: string; readonly key: string }[] | undefined;
}

/** All that is needed to read and write one cluster's objects. They lie under `{url}/{clusterId}`; nothing else is touched. */
export interface RepositoryAccess extends BackupKeys {
  readonly clusterId: string;
  readonly location: RepositoryLocation;
  readonly login: RepositoryLogin;
}

export interface BackupRepositories {
  generateKey(): Promise<string>;
  /** Opens no connection. */
  open(access: RepositoryAccess): BackupRepository;
}

/**
 * One cluster's objects in one repository, as the control plane sees them. Names are paths of letters, digits, `.`, `_` and `-`.
 * Every object is compressed and encrypted before it leaves its machine, and appears whole or not at all. Methods throw RepositoryFailed.
 */
export interface BackupRepository {
  /**
   * Creates the cluster's folder if needed, then writes, reads and removes a test object. `mustExist` creates no folder: a missing one may only be unmounted.
   * Also tests that the login of confined nodes works, and reaches no further than it should.
   */
  check(options?: { readonly mustExist?: boolean }): Promise<void>;
  /** Names that begin with the prefix, sorted. Throws, and never returns an empty list, when the repository cannot be reached. */
  list(prefix: string): Promise<readonly string[]>;
  /** For any number of objects. A bucket does not read what is skipped. */
  readonly listPage: ListPage;
  /** For small texts. Replaces an earlier one. */
  writeText(name: string, text: string): Promise<void>;
  readText(name: string): Promise<string>;
  /** Objects that do not exist are ignored. With object lock, those that are locked stay, and so may those beyond some thousands: call it again later. */
  remove(names: readonly string[]): Promise<void>;
  /**
   * Removes all objects and unfinished uploads with the prefix, and throws if a listing still shows one. The empty prefix removes all that Holdfast stores (`base/`, `log/` and test objects),
   * and the cluster's folder unless something else is in it, such as another repository. Former versions in a bucket stay if the login may not delete them.
   * If locked objects are left, returns when the last of their locks ends.
   */
  purge(prefix: string): Promise<string | undefined>;
  /** Removes what is stored apart for this key, with its objects. Only Borg stores anything so. Does nothing for a key that the access lacks. */
  dropKey(keyId: string): Promise<void>;
  /** Removes what killed transfers have left under the prefix, and no object. None may be running there. */
  removeUnfinished(prefix: string): Promise<void>;
  /**
   * In a bucket with object lock: locks objects so that no login can destroy them, and brings back those that were deleted or replaced. An object is then what was
   * first stored under its name. To be called regularly. Elsewhere it does nothing, and returns undefined.
   * @param beforeFailing gets what was achieved, if some objects could not be protected
   * @param log without it, only the backups and the first thousands of the other objects are protected
   */
  protect(
    lockOf: (name: string) => ObjectLock | undefined,
    beforeFailing?: (done: Protection) => Promise<void>,
    log?: LogScope,
  ): Promise<Protection | undefined>;
  /** Frees the repository of the locks of removed machines: those whose ids have the prefix and are not in the list. Only Borg in a folder needs it. */
  releaseRemoved(idPrefix: string, machineIds: readonly string[]): Promise<void>;
  /** A shell pipeline of standard tools that prints the object's content, given the keys in the file `backup.key`, newest first. For S3 it holds an address that is signed for an hour. */
  downloadCommand(name: string): Promise<string>;
  /** Installs the tools, login and key on a machine, so that data moves directly between it and the repository. Cheap when repeated. */
  attach(machine: Machine): Promise<CopyingRepository>;
  /** Ends the machine's transfers with this repository, and removes login and key from it. */
  detach(machine: Machine): Promise<void>;
}

/** The later of two times, both by the repository's clock. A lock is never shortened. */
export interface ObjectLock {
  readonly fromWriteMs: number;
  /** Extended when half of it, or two days, have passed. */
  readonly fromNowMs: number;
}

export interface Protection {
  /** How many objects somebody had deleted or replaced. */
  readonly uncovered: number;
  /** When the last lock that is known ends. */
  readonly lockedUntil?: string;
}

export interface StoredObject {
  readonly name: string;
  /** Before compression. */
  readonly bytes: number;
  readonly storedBytes: number;
  /** Opaque. `get` refuses an object whose checksum differs. */
  readonly checksum: string;
}

/** Where a long command runs as a service on its machine. A later call with the same place waits for it, or takes its result. */
export interface JobPlace {
  readonly name: string;
  readonly key: string;
  /** A script that the machine runs every few seconds. When it succeeds, the command is ended. */
  readonly guard?: string;
  /** Added to the command's environment. */
  readonly env?: Readonly<Record<string, string>>;
}

/** The job that reads a backup without a sandbox. A driver's `cleanUp` ends it. */
export const READ_BACK_JOB = 'backup-read-back';

export interface TransferOptions {
  /** Without it, the transfer ends with the call. */
  readonly place?: JobPlace | undefined;
  readonly signal: AbortSignal;
  /** Called every few seconds during progress. A transfer has no time limit, but fails if it stalls. */
  readonly onProgress?: (progress: CopyProgress) => void;
}

export type PipedCommand = Pick<Command, 'argv' | 'env' | 'cwd'>;

/** A repository as one machine uses it. */
export interface AttachedRepository {
  /** Stores the producer's standard output, but only if it exits with 0. Ends an earlier transfer of the name. Only a confined node may fail to replace an object. */
  put(name: string, producer: PipedCommand, options: TransferOptions): Promise<StoredObject>;
  /** Pipes an object into the consumer. Throws when it was changed, cut or swapped; the consumer's output must then be discarded. */
  get(object: StoredObject, consumer: PipedCommand, options: TransferOptions): Promise<void>;
  /** Lists from the control plane. */
  readonly listPage: ListPage;
  /**
   * Absolute path of a program for scripts on the machine, which work while Holdfast is away:
   * - `push NAME FILE` stores a file. An existing object is never replaced: the same content exits with 0, another with 3.
   * - `pull NAME FILE` fetches what `push` has stored under that name, or exits with 4 if there is none.
   * - `push-all` and `pull-all`, with `FOLDER/ [NAME FILE]...`, move many files in any order, print each name that is done, and exit as the first failure.
   * - `list PREFIX` prints names, sorted. `list PREFIX unsorted` prints any number, some perhaps twice.
   * Every other failure exits with 1 and explains itself on standard error.
   */
  readonly program: string;
}

export interface CopyingRepository extends AttachedRepository {
  /**
   * Streams an object from another repository on the same machine, without using its disk. The object keeps its name and checksum, and gets this
   * repository's present key. If the name exists here, it only compares, and a difference is `object-damaged`.
   * @param object what `put` has returned, or the name of what `push` has stored
   */
  copyFrom(source: CopyingRepository, object: StoredObject | string, options: TransferOptions): Promise<void>;
}

export class RepositoryFailed extends Error {
  override readonly name = 'RepositoryFailed';
  constructor(
    readonly code: 'repository-unreachable' | 'repository-refused' | 'repository-missing' | 'repository-full' | 'object-missing' | 'object-damaged',
    message: string,
    options?: ErrorOptions,
  ) {
    super(message, options);
  }
}

/** The backup of one server. A backup of a sharded cluster has one for each shard. It is recorded as a fact: small, and without secrets. */
export interface ServerBackup {
  readonly objects: readonly StoredObject[];
  /** Whether it needs the parent that `take` was given. */
  readonly isIncremental: boolean;
  /** It holds no commit from after this time. RFC 3339, by the node's clock. */
  readonly consistentAt: string;
  /** Size of the restored data. */
  readonly dataBytes: number;
  /** The extensions that its databases have created. Absent if there are none, and in backups of earlier releases. */
  readonly extensions?: ExtensionVersions;
  /** The exact version of its server, such as `8.0.2`. Absent in backups of earlier releases. */
  readonly serverVersion?: string;
  /** Read by the driver alone: log positions, slots of a shard. */
  readonly details: Readonly<Record<string, string>>;
}

export interface BackupJob extends TransferOptions {
  /**
   * With a key, `take`, `restore` and `verify` go on after WorkerStopping or a lost connection, and the next call with that key continues them.
   * A backup keeps the prefix of the call that began it.
   */
  readonly key?: string;
  readonly node: EngineNode;
  readonly credentials: EngineCredentials;
  readonly repository: AttachedRepository;
  /** Only in the topology `peers`, where one call backs up, verifies or restores the whole cluster, and may use every member. */
  readonly cluster?: { readonly peers: Peers; repositoryOn(member: EngineNode): Promise<AttachedRepository> };
}

export interface RestoreJob extends BackupJob {
  /** Disables the scheduled jobs that could reach other servers or delete restored rows. */
  readonly withoutJobs?: true;
  /** Users other than Holdfast's keep their rights, and lose their passwords before the server takes clients. */
  readonly locksUsers?: true;
  /** The source runs the same jobs until the swap. A driver with `releaseJobs` holds them back. */
  readonly isInPlace?: true;
  /** The source keeps running, so the copy must not take its messages from a queue. */
  readonly isClone?: true;
  /** A full backup, then the incremental ones that build on it. */
  readonly chain: readonly [ServerBackup, ...ServerBackup[]];
  /** Also replays the archived log: every commit up to this time and none after it. Fails if the log does not reach it. */
  readonly at?: string;
}

/** Backups of one engine in one mode. Every method may be repeated after it was killed. */
export interface EngineBackups {
  /**
   * Backs up a running server of any role into objects whose names begin with `prefix`. They can be restored without the archived log.
   * Takes a full backup where an incremental one on `parent` is impossible.
   */
  take(job: BackupJob & { readonly prefix: string; readonly parent?: ServerBackup }): Promise<ServerBackup>;
  /**
   * Fills an installed node that has never run. The mode's usual first steps (`startAsPrimary`, bootstrapping the group, starting and forming
   * the shards) then serve this data. The accounts in `credentials` get these passwords, and no other; nothing of the source's replication or archiving remains.
   * Peers differ: their new cluster already runs, with its accounts and without data.
   */
  restore(job: RestoreJob): Promise<void>;
  /**
   * Restores into a sandbox beside the node's own server, starts and checks it, and removes it. Returns what was checked.
   * Throws an error named `NoRoomForBackup` when disk or memory run short, and one named `BackupDamaged` for corrupt data.
   */
  verify(job: RestoreJob): Promise<string>;
  /** Ends and removes whatever a killed `take` or `verify` has left on the node. */
  cleanUp(node: EngineNode): Promise<void>;
  /** Keeps what `take` has switched on in a server from filling its disk. To be called regularly for every node, whether or not the log is archived. */
  guard?(node: EngineNode, credentials: EngineCredentials): Promise<void>;
  /** After a restore `withoutJobs`: sentences that say how to resume the jobs that it has paused, if any. */
  howToResumeJobs?(node: EngineNode): Promise<string | undefined>;
  /** Lets the jobs run that a restore in place has held back on this primary, if any. */
  releaseJobs?(node: EngineNode, credentials: EngineCredentials): Promise<void>;
  /** For clients that bypass the endpoint: disconnects them and refuses their logins or writes, or admits them again. So does a restart, or for peers a repair. */
  admitClients?(node: EngineNode, credentials: EngineCredentials, areAdmitted: boolean): Promise<void>;
  /** Returns why the shards' backups do not form a complete backup (slots moved between them), or undefined. */
  whyIncomplete?(shards: readonly ServerBackup[]): string | undefined;
  /** Absent where the engine has no point-in-time recovery. */
  readonly log?: LogArchiving;
  /** Present where `log` is. */
  readonly inspection?: BackupInspector;
}

/** Something that happened, and that a person may want to restore to just before. Names tables, but quotes no rows or statements. */
export interface Moment {
  readonly at: string;
  readonly what: string;
}

export interface InspectionJob extends RestoreJob {
  readonly at: string;
  readonly port: number;
  /** So long after `show` has returned, the machine stops the server and removes the copy. */
  readonly forMs: number;
}

export interface ShownCopy {
  /** Where replay began: at the backup from the repository, at a copy-on-write clone of it, or at the time shown before. */
  readonly source: 'repository' | 'clone' | 'previous';
  readonly moments: readonly Moment[];
  /** Which part of the log was searched for them, or why none was, as a sentence. */
  readonly searched: string;
}

/** A read-only server on a backup that was rolled forward to a time, beside the node's own. `take`, `verify` and `cleanUp` leave it alone, but must not run during `show`. */
export interface BackupInspector {
  /** Starts it, or moves it to another time, which ends its sessions. It admits only the application, the administrator and Holdfast, with the job's passwords. */
  show(job: InspectionJob): Promise<ShownCopy>;
  /** Lets the copy stay so long from now. Throws if it is gone. */
  keep(node: EngineNode, forMs: number): Promise<void>;
  end(node: EngineNode): Promise<void>;
}

/** Continuous archiving of WAL or binary logs, into objects under `log/`. */
export interface LogArchiving {
  /**
   * For every node, in any role, without a restart; cheap when repeated. Archiving goes on without a gap after a switchover or failover, and is at most
   * about a minute behind. While the repository is away the log is kept; before that fills the disk it is dropped, which leaves a gap.
   */
  start(node: EngineNode, credentials: EngineCredentials, repository: AttachedRepository): Promise<void>;
  stop(node: EngineNode, credentials: EngineCredentials): Promise<void>;
  /** Returns when everything that the primary has committed is in the repository. */
  flush(primary: EngineNode, credentials: EngineCredentials, signal: AbortSignal): Promise<void>;
  /** Waits until a former primary has archived what it wrote. Returns false if it cannot, or not in time. */
  awaitRest?(node: EngineNode, timeoutMs: number, signal: AbortSignal): Promise<boolean>;
  /** Why the primary's archiving fails or lags, as a sentence; undefined when it keeps up. @param archived names under `log/` */
  findProblem(primary: EngineNode, credentials: EngineCredentials, archived: readonly string[]): Promise<string | undefined>;
  /** The latest time to which the backup can be rolled forward without a gap; its `consistentAt` when there is no such log. */
  restorableUntil(backup: ServerBackup, archived: readonly string[]): string;
  /** Returns the archived names that neither these backups nor later ones need. */
  obsolete(backups: readonly [ServerBackup, ...ServerBackup[]], archived: readonly string[]): readonly string[];
  /**
   * Extends the runs by names from outside their ranges. `restorableUntil` gives no later time for the runs' summaries and the names outside
   * their ranges than for all names. A run that the names make useless is left out, and its range must be listed again.
   */
  condense(runs: readonly LogRun[], archived: readonly string[]): LogRun[];
}

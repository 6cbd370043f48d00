import type { ServerSize } from '../catalogue/tuning-spec.js';
import type { KeptData, ServerParameters } from '../cluster/cluster.shape.js';
import type { LocaleChoice } from '../cluster/locale.js';
import type { LoginWithOwnPassword } from '../cluster/logins.js';
import type { Identity } from './secrets.js';
import type { Machine } from './machine.js';
import type { InStandby } from '../standby/standby.shape.js';

/** What is needed to connect to a node's server. */
export interface ServerAddress {
  readonly machine: Pick<Machine, 'address'> & Partial<Pick<Machine, 'addresses'>>;
  /** The node's name, used as its replication name. */
  readonly name: string;
  readonly port: number;
  /**
   * The cluster's CA certificate, PEM. The server's certificate and address are verified against it before anything is sent.
   * Absent if the server has no certificate; connections are then unencrypted.
   */
  readonly authority?: string;
}

/** One node as an engine driver sees it. */
export interface EngineNode extends ServerAddress, LocaleChoice, ServerSize, InStandby {
  readonly machine: Machine;
  /** The servers of its cluster. A driver follows an address that this server reports only to one of them. */
  readonly members?: readonly ServerAddress[];
  /** The server refuses unencrypted connections, except from its own computer. */
  readonly onlyEncrypted?: boolean;
  /** Change data capture is on in the node's cluster. */
  readonly capturesChanges?: boolean;
  readonly engineVersion: string;
  /** `engineVersion` is that of a backup in a sandbox, and not of the node's own server, whose files must stay as they are. */
  readonly isOtherVersion?: true;
  /** Names of the extensions that were added to its cluster. */
  readonly extensions?: readonly string[];
}

/** How many replicas must confirm a commit, of which names. 0 means asynchronous. */
export interface SyncPolicy {
  readonly required: number;
  readonly among: readonly string[];
}

/** A server's key and certificate, and the authority with which it verifies peers. */
export interface ServerIdentity extends Identity {
  /** Certificate of the authority that has signed it, PEM. */
  readonly authority: string;
  /** See `EngineNode`. */
  readonly onlyEncrypted: boolean;
}

/** Passwords, resolved from references inside the activity; never part of a fact or a workflow payload. */
export interface EngineCredentials {
  readonly superuser: PasswordLogin;
  readonly replication: PasswordLogin;
  /** The user may change this password. Drivers set it when they create the user, and later only if `configure` is told to. */
  readonly application: { readonly user: string; readonly password: string; readonly database: string };
  /** Manages databases and users, but not the server or replication. If absent, no such user is created. */
  readonly administrator?: { readonly username: string; readonly password: string };
  /** Of the accounts whose credentials were rotated. */
  readonly rotated?: Readonly<Partial<Record<LoginWithOwnPassword, AcceptedLogins>>>;
  /** Password of the endpoint's health check on SQL servers. Absent if there is no such check. */
  readonly checkPassword?: string;
  /** The endpoint's check cannot prove a password yet: see `hasOpenCheck`. */
  readonly isCheckOpen?: true;
  /** Random text from which a new group's name is derived. If absent, the driver chooses. An existing group keeps its name. */
  readonly groupIdentity?: string;
}

export interface PasswordLogin {
  readonly user: string;
  readonly password: string;
  /** Only of Holdfast's own accounts, during their rotation. A server that can is given both; any other may have either. */
  readonly otherPassword?: string;
}

/** The valid logins of an account: the current one and, during a grace period, the previous one. */
export type AcceptedLogins = readonly [current: PasswordLogin] | readonly [current: PasswordLogin, former: PasswordLogin];

/** Passwords of clients' accounts on a running server, in any mode. `account` is the name that the account was created with. */
export interface ClientPasswords {
  /** Whether replication carries passwords: then they are set on one node that takes writes, else on every node. */
  readonly areReplicated: boolean;
  /** Persistently makes these the account's only logins. A login that stays valid works throughout the change. Open sessions are kept. */
  set(node: EngineNode, account: string, logins: AcceptedLogins, credentials: EngineCredentials): Promise<void>;
  /** Whether the server has all of these logins, and whether it has others for the account. */
  compare(node: EngineNode, account: string, logins: AcceptedLogins, credentials: EngineCredentials): Promise<{ readonly hasAll: boolean; readonly hasOthers: boolean }>;
  /** Ends the account's sessions on this server, whichever password opened them. */
  endSessions(node: EngineNode, account: string, credentials: EngineCredentials): Promise<void>;
}

/** Prepares running servers for an owner who operates them without Holdfast. */
export interface EngineHandOver {
  /**
   * Replaces the passwords of the superuser and of replication with `theirs`, and removes what only Holdfast's backups and decisions need. Restarts no server.
   * Call it for primaries first. It may be repeated.
   */
  apply(node: EngineNode, ours: EngineCredentials, theirs: EngineCredentials): Promise<void>;
  /** Engines with a pool: sets the password with which it looks up users, and waits for no replica. */
  setPoolPassword?(primary: EngineNode, password: string, credentials: EngineCredentials): Promise<void>;
  /** The password with which replicas log in, where that is not the one in the credentials. */
  replicationPasswordOf?(credentials: EngineCredentials): string;
}

/** Desired settings of a node, apart from its role. Omitted settings are unchanged. */
export interface NodeSettings {
  readonly parameters?: ServerParameters;
  /** Logins whose passwords are reset to those in the credentials. */
  readonly resetPasswords?: readonly LoginWithOwnPassword[];
}

/** What `configure` found and could not change by itself. */
export interface Configured {
  /** Parameters whose new values a restart would put in force now. A replica cannot go below its primary in some, and does not list those. */
  readonly restartNeeded: readonly string[];
  /** Of a primary: those of `restartNeeded` that a switchover cannot lower, since every replica needs at least the primary's value. */
  readonly stillHigher?: readonly string[];
  /** A sentence for the user about something that could not be set up. */
  readonly notice?: string;
  /** Users who changed their own password, so that the stored one no longer works. */
  readonly changedPasswords: readonly LoginWithOwnPassword[];
}

/** A position in the engine's log: an LSN, a GTID set. Text, compared by the driver only. */
export type LogPosition = string;

export interface ReplicaView {
  readonly name: string;
  readonly streaming: boolean;
  readonly synchronous: boolean;
  readonly replayLagBytes: number;
  /** It is connected, and has not yet received all that the primary wrote. */
  readonly catchingUp?: true;
}

export type NodeHealth =
  | {
      readonly reachable: false;
      /** A sentence that begins with the node's name. */
      readonly problem: string;
      /**
       * `starting`: the server runs but accepts no connections yet; after a crash it may have data that no replica has. `full`: no free connection.
       * `down`: nothing is listening. Absent if there is no response: the server may hang, or the network may be down.
       */
      readonly because?: 'starting' | 'full' | 'down';
    }
  | {
      readonly reachable: true;
      readonly role: 'primary' | 'replica';
      /** A primary that was not stopped cleanly. It refuses clients until `reopenPrimary`, and reports itself as a replica that is not streaming. */
      readonly isClosed?: true;
      readonly position: LogPosition;
      /** On a replica: connected to its upstream and receiving. */
      readonly streaming: boolean;
      /** On a replica: bytes of log received but not replayed; an estimate where the engine counts otherwise. */
      readonly replayLagBytes: number;
      /** How much log it has, applied or not, in bytes from the beginning of its history. Absent where the engine does not count them. */
      readonly logBytes?: number;
      /** On a primary: the connected replicas. */
      readonly replicas: readonly ReplicaView[];
      readonly serverVersion: string;
      /** Only from a probe: parameters whose configured values are not in force until the server restarts. Absent if there are none. */
      readonly pendingRestart?: readonly string[];
    };

/** A table that is not replicated. */
export interface LocalTable {
  /** With its database and schema, as far as the engine has them. */
  readonly name: string;
  readonly bytes: number;
}

/** A node's health without its replicas. Cheap enough to query every second. */
export type OwnHealth = Extract<NodeHealth, { reachable: false }> | Omit<Extract<NodeHealth, { reachable: true }>, 'replicas'>;

/** Checks one server repeatedly over a persistent connection. */
export interface NodeProbe<Health> {
  /**
   * Runs one check; calls must not overlap. A server that does not respond within PROBE_TIMEOUT_MS is unreachable. Throws if the server
   * rejects the check. In both cases the next check uses a new connection. The first check waits longer for its connection.
   */
  look(): Promise<Health>;
  close(): void;
}

/** Timeout for connecting, and for each of the two or three statements of a check. */
export const PROBE_TIMEOUT_MS = 800;

export interface CopyProgress {
  readonly doneBytes: number;
  /** An estimate; absent until there is one. */
  readonly totalBytes?: number;
}

/**
 * Abort reason for a worker shutdown during an operation. The call ends immediately, but a copy in progress keeps running, and the
 * next call waits for that copy. Any other abort reason also stops the copy.
 */
export class WorkerStopping extends Error {
  override readonly name = 'WorkerStopping';
  constructor() {
    super('This worker is stopping; another one will continue the operation.');
  }
}

/** A read-only server on a copy of kept data, beside the node's own server. */
export interface Inspection {
  readonly node: EngineNode;
  readonly kept: KeptData;
  readonly port: number;
  readonly credentials: EngineCredentials;
  readonly signal: AbortSignal;
}

/** How a former primary became a replica: see `ReplicatedEngine.rejoinAsReplica`. */
export interface Rejoined {
  readonly way: 'as-is' | 'rewind' | 'clone';
  /** Absent if no data of the node was discarded. */
  readonly kept?: KeptData;
}

/** Why a replica must be aligned with its primary. */
export interface Divergence {
  /** Part of a sentence about the replica: `it has transactions that …`. */
  readonly problem: string;
  /** Its data must be replaced, whatever its log says. */
  readonly needsCopy: boolean;
}

/** The result of comparing the rows of a replica with those of its primary. Both lists name tables or count keys; they hold no data. */
export interface RowComparison {
  readonly different: readonly string[];
  /** What could not be compared, each with the reason. */
  readonly skipped: readonly string[];
}

export interface ReopenOptions {
  readonly signal: AbortSignal;
  /** Do not wait for unreachable replicas; data that only they have is lost. Decided by an operation or a user. */
  readonly withoutSilent: boolean;
}

/** How a closed primary came to serve again. */
export interface Reopened {
  /** `was-open`: there was nothing to do. `own-data`: no replica had more. `from-replica`: it took over the newer data of `source` first. */
  readonly way: 'was-open' | 'own-data' | 'from-replica';
  readonly source?: string;
  /** Replicas that did not answer and were not waited for. */
  readonly silent: readonly string[];
  /** Data that only this node had, if it adopted a replica's data. */
  readonly kept?: KeptData;
}

/** What every engine does with one server, in any topology. Independent of the provider. Every method is idempotent, even after an interrupted call. */
export interface ServerDriver<Health> {
  /** Installs the engine in the node's version. */
  install(node: EngineNode): Promise<void>;
  /**
   * Installs the certificate for new connections, without a restart and without closing open connections. Returns false and does
   * nothing if the server was built without TLS. Absent if the engine has no TLS support.
   *
   * @param credentials absent before the server's first start
   */
  certify?(node: EngineNode, identity: ServerIdentity, credentials?: EngineCredentials): Promise<boolean>;
  /** Says what this worker cannot give the first server of a cluster, and what to do about it. */
  noticeOfFirstStart?(): Promise<{ notice: string } | undefined>;
  /**
   * Applies parameters, users and privileges to a running node, without a restart. If users are replicated, they are changed only on
   * the primary. Throws `ParameterRefused`, before changing it, for a parameter that users may not set, and for a value that the
   * server rejects.
   */
  configure(node: EngineNode, settings: NodeSettings, credentials: EngineCredentials): Promise<Configured>;
  /**
   * Shuts the server down cleanly. Throws on timeout. A primary or replica then still serves; a member of a group may have left it.
   * @param patience lets the driver extend the timeout, for up to an hour, while the server writes its memory to disk. Not for a stop that writes wait for.
   * @param signal ends that longer wait. The shutdown goes on, and the machine then starts the server again.
   */
  stop(node: EngineNode, credentials: EngineCredentials, timeoutMs: number, patience?: 'while-flushing', signal?: AbortSignal): Promise<void>;
  /** Creates a probe without connecting. `onBroken` may be called if the connection breaks between checks, as when the server dies. */
  probe(node: ServerAddress, superuser: EngineCredentials['superuser'], onBroken?: () => void): NodeProbe<Health>;
}

/**
 * The driver of an engine family with one writable primary. Independent of the provider. Every method is idempotent,
 * even after an interrupted call.
 */
export interface ReplicatedEngine extends ServerDriver<OwnHealth> {
  /** Creates the data directory, configuration and users, and starts the server. Returns when it accepts writes, with a notice as `promote` has. */
  startAsPrimary(node: EngineNode, credentials: EngineCredentials): Promise<{ readonly notice: string } | void>;
  /** Makes the upstream retain the log that the replica needs (PostgreSQL: a physical replication slot). */
  reserveReplica(upstream: EngineNode, replicaName: string, credentials: EngineCredentials): Promise<void>;
  /** Lists the reservations once, and releases those of these names that are not in use and that `mayRelease` confirms. Only where they retain log. */
  releaseIdle?(upstream: EngineNode, names: readonly string[], credentials: EngineCredentials, mayRelease: (name: string) => Promise<boolean>): Promise<void>;
  /** Undoes `reserveReplica`. */
  releaseReplica(upstream: EngineNode, replicaName: string, credentials: EngineCredentials): Promise<void>;
  /**
   * Copies all of the upstream's data to an empty node. Resumes another worker's copy if the engine can; otherwise discards
   * the partial copy. `onProgress` is called every few seconds, but not while the copy is stalled.
   */
  cloneFrom(node: EngineNode, upstream: EngineNode, credentials: EngineCredentials, signal: AbortSignal, onProgress?: (progress: CopyProgress) => void): Promise<void>;
  /**
   * Starts a node that holds a copy as a replica of `upstream`, or points a running replica to it. Reserves its place there if need be.
   * `isProvisional`: does only what waiting commits need, and stops no server. A call without it must follow.
   */
  followUpstream(node: EngineNode, upstream: EngineNode, credentials: EngineCredentials, options?: { readonly isProvisional: boolean }): Promise<void>;
  /** Returns when the replica is streaming and has replayed all that the upstream had at the time of the call. */
  waitUntilCaughtUp(node: EngineNode, upstream: EngineNode, credentials: EngineCredentials, signal: AbortSignal): Promise<void>;
  setSyncPolicy(node: EngineNode, policy: SyncPolicy, credentials: EngineCredentials): Promise<void>;
  /** @param patienceMs how long the connection and each statement may take; by default two seconds, which a busy server can exceed */
  health(node: EngineNode, credentials: EngineCredentials, patienceMs?: number): Promise<NodeHealth>;
  /** Shortens the stop of a primary that is about to be restarted (PostgreSQL: a checkpoint). */
  prepareRestart?(node: EngineNode, credentials: EngineCredentials): Promise<void>;

  /**
   * Tables whose rows only the primary has, the largest first and at most 20: after another node has taken over they are empty
   * (PostgreSQL: unlogged tables).
   */
  tablesLostBySwitchover?(primary: EngineNode, credentials: EngineCredentials): Promise<readonly LocalTable[]>;
  /** Lets a pool log in with this password and look up users; see `POOL_LOOKUP`. Absent where the engine has no pool. */
  admitPool?(primary: EngineNode, password: string, credentials: EngineCredentials): Promise<void>;
  dismissPool?(primary: EngineNode, credentials: EngineCredentials): Promise<void>;
  /** Shortens the write pause (PostgreSQL: a checkpoint). Runs on the primary, the candidate and the other reachable replicas. */
  prepareSwitchover(primary: EngineNode, candidate: EngineNode, credentials: EngineCredentials, others?: readonly ServerAddress[]): Promise<void>;
  /**
   * Stops a primary from accepting writes until `unfence`, even across restarts, and ends sessions that could still write. All its log is
   * sent to connected members. PostgreSQL: a clean shutdown. Returns the last log position. Throws on timeout,
   * in which case the primary still serves.
   * @param members the only replicas that the driver may connect to. Default: all that the primary reports.
   */
  fence(node: EngineNode, credentials: EngineCredentials, timeoutMs: number, members?: readonly ServerAddress[]): Promise<LogPosition>;
  /** Lets a fenced primary serve again. Returns when it accepts writes. */
  unfence(node: EngineNode, credentials: EngineCredentials): Promise<void>;
  /** Where a driver reuses connections: opens one for the next calls, so that clients do not wait for that. */
  connectAhead?(node: EngineNode, credentials: EngineCredentials): Promise<void>;
  /** Returns when the replica has replayed up to the position. Throws on timeout. */
  waitForPosition(node: EngineNode, position: LogPosition, credentials: EngineCredentials, timeoutMs: number): Promise<void>;
  /**
   * Reports whether `replica` has received log, applied or not, that `other` lacks. Used to choose a failover candidate. If the two have diverged,
   * true only for the one whose log comes from the newer primary: a failover has discarded the rest of the older primary's log.
   */
  hasMore(replica: EngineNode, other: EngineNode, credentials: EngineCredentials): Promise<boolean>;
  /**
   * Gives a replica all the log that another has received from their lost primary. Throws on timeout. Neither takes clients' writes, and afterwards the node
   * no longer streams from the donor. It may need `followUpstream` or `rejoinAsReplica` to follow a primary again.
   */
  catchUpFrom(node: EngineNode, donor: EngineNode, credentials: EngineCredentials, timeoutMs: number): Promise<void>;
  /** Only where the donor of an interrupted `catchUpFrom` reports itself as a primary: makes it a replica again. Does nothing to other nodes. */
  endCatchUp?(node: EngineNode, credentials: EngineCredentials): Promise<void>;
  /** Only for engines whose `hasMore` may have to estimate (Valkey, Redis). Returns the name of a replica that may have more than the one that `hasMore` prefers. */
  findRival?(replicas: readonly EngineNode[], credentials: EngineCredentials): Promise<string | undefined>;
  /** Only where a replica forgets unapplied log when it restarts (MySQL, MariaDB). Reports whether it may lack commits that it has confirmed. */
  mayHaveLostLog?(replica: EngineNode, credentials: EngineCredentials): Promise<boolean>;
  /** Stops the server, by force if a clean shutdown fails. It stays stopped after a reboot. */
  halt(node: EngineNode): Promise<void>;
  /** Starts a stopped node in its configured role. The signal ends the wait of a driver whose server may still be flushing. */
  start(node: EngineNode, credentials: EngineCredentials, signal?: AbortSignal): Promise<void>;
  /**
   * Only for engines whose primary can lose writes that its replicas have (Valkey, Redis). After a crash or power cut, a primary with replicas
   * starts closed: it refuses clients and replicas. This method compares it with its replicas, adopts newer data from them, and opens it.
   * It also opens a fenced primary, so the caller must hold the cluster's lock. Does nothing if the primary is open. Throws if a replica
   * is unreachable (unless `withoutSilent`) or has been promoted.
   */
  reopenPrimary?(node: EngineNode, replicas: readonly EngineNode[], credentials: EngineCredentials, options: ReopenOptions): Promise<Reopened>;
  /** Only where servers keep their log for days (MySQL, MariaDB): removes from the node the log that each of the others has applied. */
  dropLog?(node: EngineNode, others: readonly EngineNode[], credentials: EngineCredentials): Promise<void>;
  /**
   * Replaces any earlier inspection of the node. The server replicates with nobody, and admits only the application, the administrator and Holdfast,
   * with their current passwords. Returns a sentence about the lost statements where the engine logs them.
   */
  startInspection?(inspection: Inspection): Promise<{ readonly statements?: string }>;
  /** Removes the server and its copy. The kept data stays. */
  endInspection?(node: EngineNode): Promise<void>;
  /** Compares the replication state of a running replica with its primary. Returns undefined when it follows it and has nothing of its own. Changes nothing. */
  findDivergence(node: EngineNode, primary: EngineNode, credentials: EngineCredentials): Promise<Divergence | undefined>;
  /** Compares hashes of the rows of a replica that follows. Clients may write meanwhile: what they change is compared exactly or skipped, never reported as different. */
  compareRows(node: EngineNode, primary: EngineNode, credentials: EngineCredentials, signal: AbortSignal): Promise<RowComparison>;
  /** Only where a restart discards log that was received and not applied (MySQL, MariaDB): whether a running replica confirms commits, until its next start. */
  setConfirming?(node: EngineNode, confirms: boolean, credentials: EngineCredentials): Promise<void>;
  /** Throws if a copy of the primary would not fit in place of the replica's data. Changes nothing. */
  requireRoomForCopy(node: EngineNode, primary: EngineNode, credentials: EngineCredentials): Promise<void>;
  /** Marks the data of a halted replica, so that the next `rejoinAsReplica` moves it aside and makes a new copy. */
  condemnData(node: EngineNode, primary: EngineNode, credentials: EngineCredentials): Promise<void>;
  /** False from `condemnData` until the new copy is complete, and during any other copy or rewind. A server may answer meanwhile. */
  hasCompleteData(node: EngineNode): Promise<boolean>;
  /** Promotes a replica and returns when it accepts writes. Does nothing if it is already a primary. A notice names what it could not take over. */
  promote(node: EngineNode, credentials: EngineCredentials): Promise<{ readonly notice: string } | void>;
  /**
   * Makes a former primary (fenced or stopped) a replica of `upstream`: unchanged if its log is a prefix of the upstream's,
   * else by rewind, else by a new copy. Returns the method used, and the location of any data that only this node had.
   */
  rejoinAsReplica(
    node: EngineNode,
    upstream: EngineNode,
    credentials: EngineCredentials,
    signal: AbortSignal,
    onProgress?: (progress: CopyProgress) => void,
  ): Promise<Rejoined>;
}

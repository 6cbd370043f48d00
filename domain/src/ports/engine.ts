import type { KeptData, ServerParameters } from '../cluster/cluster.shape.js';
import type { LoginWithOwnPassword } from '../cluster/logins.js';
import type { Identity } from './secrets.js';
import type { Machine } from './machine.js';

/** Where a node's server listens: enough to ask it. */
export interface ServerAddress {
  readonly machine: Pick<Machine, 'address'>;
  /** The node's name, used as its replication name. */
  readonly name: string;
  readonly port: number;
  /**
   * Certificate of the cluster's authority, PEM. Who connects sends nothing before the server has shown a certificate that it has signed, for the
   * address asked. Absent where the server has none: then it is spoken to in clear.
   */
  readonly authority?: string;
}

/** One node as an engine driver sees it. */
export interface EngineNode extends ServerAddress {
  readonly machine: Machine;
  /** The server refuses connections in clear, but those that do not leave its computer. */
  readonly onlyEncrypted?: boolean;
  readonly engineVersion: string;
  readonly memoryBytes: number;
}

/** How many replicas must confirm a commit, of which names. 0 means asynchronous. */
export interface SyncPolicy {
  readonly required: number;
  readonly among: readonly string[];
}

/** What a server shows, and by whom it knows others. */
export interface ServerIdentity extends Identity {
  /** Certificate of the authority that has signed it, PEM. */
  readonly authority: string;
  /** See `EngineNode`. */
  readonly onlyEncrypted: boolean;
}

/** Passwords, resolved from references inside the activity; never part of a fact or a workflow payload. */
export interface EngineCredentials {
  readonly superuser: { readonly user: string; readonly password: string };
  readonly replication: { readonly user: string; readonly password: string };
  /** Its password belongs to its user: drivers set it when they make the user, and later only when `configure` is told to. */
  readonly application: { readonly user: string; readonly password: string; readonly database: string };
  /** Who manages databases and users, but neither the server nor replication. Absent where there shall be none. */
  readonly administrator?: { readonly username: string; readonly password: string };
  /** Of the accounts whose credentials were rotated. */
  readonly rotated?: Readonly<Partial<Record<LoginWithOwnPassword, AcceptedLogins>>>;
  /** By which endpoints ask a server of PostgreSQL whether it serves; absent where nobody asks. */
  readonly checkPassword?: string;
  /** Random text that a new group of members is named after; absent where the driver shall choose. A group keeps the name that it began with. */
  readonly groupIdentity?: string;
}

export interface PasswordLogin {
  readonly user: string;
  readonly password: string;
}

/** How clients get into one account: the current login, and during a grace period the former one. */
export type AcceptedLogins = readonly [current: PasswordLogin] | readonly [current: PasswordLogin, former: PasswordLogin];

/** Passwords of clients' accounts on a running server, in any mode. `account` is the name that the account was created with. */
export interface ClientPasswords {
  /** Whether replication carries passwords: then they are set on one node that takes writes, else on every node. */
  readonly areReplicated: boolean;
  /** Makes these the only logins of the account, also after a restart. One that was valid and stays so is never refused in between. Sessions stay. */
  set(node: EngineNode, account: string, logins: AcceptedLogins, credentials: EngineCredentials): Promise<void>;
  /** Whether the server has all of these logins, and whether it has others for the account. */
  compare(node: EngineNode, account: string, logins: AcceptedLogins, credentials: EngineCredentials): Promise<{ readonly hasAll: boolean; readonly hasOthers: boolean }>;
  /** Ends the account's sessions on this server, whichever password opened them. */
  endSessions(node: EngineNode, account: string, credentials: EngineCredentials): Promise<void>;
}

/** What is wanted of a node apart from its role. What is not named stays as it is. */
export interface NodeSettings {
  readonly parameters?: ServerParameters;
  /** Whose passwords are set to those in the credentials, whatever they are. */
  readonly resetPasswords?: readonly LoginWithOwnPassword[];
}

/** What `configure` found and could not change by itself. */
export interface Configured {
  /** Parameters whose new values are in force only after a restart. */
  readonly restartNeeded: readonly string[];
  /** Users who have given themselves another password: the one in the credentials does not let them in. */
  readonly changedPasswords: readonly LoginWithOwnPassword[];
}

/** A user of the databases that people make, beside the application's. */
export interface DatabaseUser {
  readonly name: string;
  readonly password: string;
  readonly access: 'read-write' | 'read-only';
  /** Pattern of the keys that it may use; default: all. */
  readonly keys?: string;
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
       * `starting`: there is a server, or its machine says so, and it lets nobody in yet: after a crash it may have what no replica has. `full`: it serves, and has no
       * free connection. `down`: no program listens. Absent where nobody answers: it may hang, or the network may be broken.
       */
      readonly because?: 'starting' | 'full' | 'down';
    }
  | {
      readonly reachable: true;
      readonly role: 'primary' | 'replica';
      /** On a primary that was not stopped cleanly: it serves nobody until `reopenPrimary`, and calls itself a replica that does not stream. */
      readonly isClosed?: true;
      readonly position: LogPosition;
      /** On a replica: connected to its upstream and receiving. */
      readonly streaming: boolean;
      /** On a replica: bytes of log received but not replayed; an estimate where the engine counts otherwise. */
      readonly replayLagBytes: number;
      /** How much log it has, applied or not, in bytes from the beginning of its history. Absent where the engine does not count them. */
      readonly logBytes?: number;
      /** On a primary: those who stream from it. */
      readonly replicas: readonly ReplicaView[];
      readonly serverVersion: string;
    };

/** A table that is not replicated. */
export interface LocalTable {
  /** With its database and schema, as far as the engine has them. */
  readonly name: string;
  readonly bytes: number;
}

/** What a node says of itself, without its replicas: cheap enough to be asked each second. */
export type OwnHealth = Extract<NodeHealth, { reachable: false }> | Omit<Extract<NodeHealth, { reachable: true }>, 'replicas'>;

/** Asks one server again and again, over a connection that stays open between the questions. */
export interface NodeProbe<Health> {
  /**
   * One question at a time. A server that does not answer within PROBE_TIMEOUT_MS is not reachable. Throws when the server answers and
   * refuses to be asked. The next question opens a new connection after either.
   */
  look(): Promise<Health>;
  close(): void;
}

/** Each of the two or three statements of a question, and opening the connection, may take this long. */
export const PROBE_TIMEOUT_MS = 800;

/** How far a copy is. */
export interface CopyProgress {
  readonly doneBytes: number;
  /** An estimate; absent until there is one. */
  readonly totalBytes?: number;
}

/**
 * Reason to abort a signal with when this worker stops and the operation does not: the call ends at once, and a copy that it waits for
 * runs on. The next call finds that copy and waits for it. With any other reason nothing is left running.
 */
export class WorkerStopping extends Error {
  override readonly name = 'WorkerStopping';
  constructor() {
    super('This worker stops; another one goes on with the operation.');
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
  /** Absent when nothing of the node's own was given up. */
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
  /** Replicas that do not answer are not waited for: what only they have is lost. A decision of an operation or a person. */
  readonly withoutSilent: boolean;
}

/** How a closed primary came to serve again. */
export interface Reopened {
  /** `was-open`: there was nothing to do. `own-data`: no replica had more. `from-replica`: it took over the newer data of `source` first. */
  readonly way: 'was-open' | 'own-data' | 'from-replica';
  readonly source?: string;
  /** Replicas that did not answer and were not waited for. */
  readonly silent: readonly string[];
  /** What only this node had, where it took over a replica's data. */
  readonly kept?: KeptData;
}

/**
 * The driver of one engine family with one writable primary, on any machine. It knows no provider. Every method may be
 * repeated after it was killed in the middle, and answers the same.
 */
export interface ReplicatedEngine {
  readonly passwords: ClientPasswords;
  /** Programs on the machine, in the right version. */
  install(node: EngineNode): Promise<void>;
  /**
   * Has the server show this certificate to whoever connects from now on, also while it runs: without a restart, and connections that are open
   * stay. Answers false, and does nothing, where the server was built without TLS. Absent where no server of the engine has it.
   *
   * @param credentials absent before the server's first start
   */
  certify?(node: EngineNode, identity: ServerIdentity, credentials?: EngineCredentials): Promise<boolean>;
  /** Data directory, configuration, server, users; answers when it accepts writes. */
  startAsPrimary(node: EngineNode, credentials: EngineCredentials): Promise<void>;
  /** Room for the replica on its upstream (PostgreSQL: a physical slot), so that the log it needs is kept. */
  reserveReplica(upstream: EngineNode, replicaName: string, credentials: EngineCredentials): Promise<void>;
  /** Gives that room back. */
  releaseReplica(upstream: EngineNode, replicaName: string, credentials: EngineCredentials): Promise<void>;
  /**
   * Full copy of the upstream's data into an empty node. Goes on with a copy that another worker has begun where the engine can; else
   * a half copy is thrown away. `onProgress` is called every few seconds while the copy gets further, and not while it stands still.
   */
  cloneFrom(node: EngineNode, upstream: EngineNode, credentials: EngineCredentials, signal: AbortSignal, onProgress?: (progress: CopyProgress) => void): Promise<void>;
  /** Starts a node that holds a copy as a replica of `upstream`, or points a running replica to it. */
  followUpstream(node: EngineNode, upstream: EngineNode, credentials: EngineCredentials): Promise<void>;
  /** Answers when the replica streams and has replayed what the upstream had at the call. */
  waitUntilCaughtUp(node: EngineNode, upstream: EngineNode, credentials: EngineCredentials, signal: AbortSignal): Promise<void>;
  setSyncPolicy(node: EngineNode, policy: SyncPolicy, credentials: EngineCredentials): Promise<void>;
  health(node: EngineNode, credentials: EngineCredentials): Promise<NodeHealth>;
  /**
   * Brings a running node to what is wanted: its parameters, and its users with their rights, on a primary alone where replicas get them by
   * replication. Without a restart. Throws `ParameterRefused` before it changes a parameter that is not open to users, and for a value that the
   * server does not take.
   */
  configure(node: EngineNode, settings: NodeSettings, credentials: EngineCredentials): Promise<Configured>;
  /** For watching a node. Opens no connection yet. `onBroken` is called when its connection breaks between two questions: the server may have died. */
  probe(node: ServerAddress, superuser: EngineCredentials['superuser'], onBroken?: () => void): NodeProbe<OwnHealth>;
  /**
   * These two only where the administrator cannot do it on the server: Valkey and Redis let who may make one user give every right to all. On
   * every node of the cluster, and for those that join later. They refuse what replication and Holdfast need.
   */
  setUser?(nodes: readonly EngineNode[], user: DatabaseUser, credentials: EngineCredentials): Promise<void>;
  removeUser?(nodes: readonly EngineNode[], name: string, credentials: EngineCredentials): Promise<void>;

  /**
   * Tables whose rows only the primary has, the largest first and at most 20: after another node has taken over they are empty
   * (PostgreSQL: unlogged tables).
   */
  tablesLostBySwitchover?(primary: EngineNode, credentials: EngineCredentials): Promise<readonly LocalTable[]>;
  /** Lets a pool log in with this password and look up users; see `POOL_LOOKUP`. Absent where the engine has no pool. */
  admitPool?(primary: EngineNode, password: string, credentials: EngineCredentials): Promise<void>;
  dismissPool?(primary: EngineNode, credentials: EngineCredentials): Promise<void>;
  /** Makes the write pause short (PostgreSQL: checkpoint) on the old and the coming primary, and on those of the other replicas that answer. */
  prepareSwitchover(primary: EngineNode, candidate: EngineNode, credentials: EngineCredentials, others?: readonly ServerAddress[]): Promise<void>;
  /**
   * Keeps a primary from accepting writes, also over its restart, until `unfence`, and ends what could still write; all its log is
   * handed to connected replicas. PostgreSQL: a clean stop. Answers the last position. Throws when that takes longer than allowed,
   * and the primary then still serves.
   */
  fence(node: EngineNode, credentials: EngineCredentials, timeoutMs: number): Promise<LogPosition>;
  /** Lets a fenced primary serve again; answers when it accepts writes. */
  unfence(node: EngineNode, credentials: EngineCredentials): Promise<void>;
  /** Answers when the replica has received and replayed everything up to the position; throws at the limit. */
  waitForPosition(node: EngineNode, position: LogPosition, credentials: EngineCredentials, timeoutMs: number): Promise<void>;
  /** Clean stop. Throws when it does not stop in time, and it then still serves. */
  stopCleanly(node: EngineNode, credentials: EngineCredentials, timeoutMs: number): Promise<void>;
  /**
   * Whether a replica has received log that another one lacks, applied or not. For choosing the successor of a primary that is gone. Where each has
   * something that the other lacks, true only for the one whose log comes from the newer primary: a failover has given up the rest of the older one's.
   */
  hasMore(replica: EngineNode, other: EngineNode, credentials: EngineCredentials): Promise<boolean>;
  /** Ends the server for certain, by force where it does not end in good order. It stays stopped over a restart of its machine. */
  halt(node: EngineNode): Promise<void>;
  /** Starts a stopped node in the role its files say. */
  start(node: EngineNode, credentials: EngineCredentials): Promise<void>;
  /**
   * Only where an engine can lose writes that its replicas have (Valkey, Redis). After an unclean stop (power cut, crash) a primary with replicas
   * starts closed: it serves no client and feeds no replica. This compares it with its replicas, lets it take over what they have more, and
   * opens it. Opens a fenced one too, so it is only for the holder of the cluster's lock. Nothing to do when it is open. Throws while a replica
   * is silent, unless `withoutSilent`, and when one was promoted meanwhile.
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
  /** Makes a replica the primary; answers when it accepts writes. Nothing to do when it is one. */
  promote(node: EngineNode, credentials: EngineCredentials): Promise<void>;
  /**
   * Makes a former primary (fenced or stopped) a replica of `upstream`: as it is where its log is a prefix of the
   * upstream's, else by rewind, else by a new copy. Answers which way, and where data lies now that only this node had.
   */
  rejoinAsReplica(
    node: EngineNode,
    upstream: EngineNode,
    credentials: EngineCredentials,
    signal: AbortSignal,
    onProgress?: (progress: CopyProgress) => void,
  ): Promise<Rejoined>;
}

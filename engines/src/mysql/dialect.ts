import type { AcceptedLogins, CopyProgress, EngineCredentials, EngineNode, PasswordLogin, SyncPolicy } from '@holdfast/domain';
import type { Address } from '../kit/members.js';
import type { Role } from './layout.js';

export type Row = Readonly<Record<string, string | null>>;

/** One open connection. */
export interface Session {
  readonly dialect: Dialect;
  readonly nodeName: string;
  /** The CA certificate that verifies all servers of the cluster; see `ServerAddress`. */
  readonly authority?: string | undefined;
  /** Name of the lock that serializes this login's sessions. Derived from the password: any account can take a lock whose name it knows. */
  readonly lockName: string;
  /** Rows of one statement, each value as text. Values for `?` are quoted by the client. */
  query(sql: string, values?: readonly unknown[], timeoutMs?: number): Promise<readonly Row[]>;
}

/** A replica's view of its upstream. */
export interface Upstream extends Address {
  readonly isEncrypted: boolean;
  readonly receiving: boolean;
  readonly applying: boolean;
  /** The upstream has accepted the requested position, and is sending events or waiting for more. */
  readonly settled: boolean;
  readonly received: string;
  readonly unappliedBytes: number;
  readonly problem: string;
  /** The receiving side's error number; 0 when there is none. */
  readonly receiveError: number;
  readonly applyError: number;
}

/** Why a server cannot follow another, and so needs a new copy. */
export interface Gap {
  readonly problem: string;
  /** It has, or may have, transactions that the upstream lacks: a copy replaces data that exist nowhere else. */
  readonly hasMore: boolean;
}

/** Where a node's programs are. */
export interface Programs {
  program(node: EngineNode, name: string): Promise<string>;
}

/** A copy to be made. */
export interface Copying {
  readonly server: Programs;
  readonly node: EngineNode;
  readonly upstream: EngineNode;
  readonly credentials: EngineCredentials;
  readonly signal: AbortSignal;
  readonly onProgress?: ((progress: CopyProgress) => void) | undefined;
}

/** Name and value of a server's setting. */
export type Setting = readonly [string, string];

/** Parts of `Dialect.ownSession`. The client escapes values with backslashes, and the administrator's procedures keep the mode that they were created in. */
export const OWN_SQL_MODE = 'STRICT_TRANS_TABLES,ERROR_FOR_DIVISION_BY_ZERO,NO_ENGINE_SUBSTITUTION';
export const OWN_VARIABLES = "time_zone = '+00:00', wait_timeout = 28800";

/** The differences between MariaDB and MySQL. The rest of the driver uses only SQL that both support. */
export interface Dialect {
  readonly software: 'mariadb' | 'mysql';
  /** Name of the server's program, and of its section in the configuration. */
  readonly serverProgram: string;
  /** Name of the client's program. */
  readonly clientProgram: string;
  /** Options, without dashes, that let the client in over the local socket although the server's certificate has expired. */
  readonly socketOptions: readonly string[];
  /** A second port for the driver alone, see `adminPortOf`. */
  adminSettings(address: string, port: number): readonly Setting[];
  /** Settings that only this dialect has, besides those of the role. */
  settings(memoryBytes: number): readonly Setting[];
  /** Settings that depend on the role. Written to the configuration, and applied to a running server in this order. */
  roleSettings(role: Role): readonly Setting[];
  /** One line that shields a session of the driver from the values that users have given to the server's variables. */
  readonly ownSession: string;
  /** Statement that makes the server read-only. It waits for commits in progress. */
  readonly refuseWrites: string;
  /** How many replicas a commit waits for. Throws NotASyncPolicy for a rule that the server cannot keep. */
  requiredAcksOf(policy: SyncPolicy): number;
  /** Initializes the data directory, which must exist and be empty. */
  initialise(server: Programs, node: EngineNode): Promise<void>;

  /** Returns the clause that sets an account's password by its hash. */
  identifiedBy(login: PasswordLogin, credentials: EngineCredentials): string;
  /** The clause for an account without a password. */
  readonly noPassword: string;
  /** Returns the statement that removes an account's password, also on replicas. @param name the account, quoted */
  clearPassword(name: string): string;
  readonly passwords: {
    hashOf(login: PasswordLogin, credentials: EngineCredentials, saltedLike?: string): string;
    /** Returns one hash for each password that the account accepts. */
    storedHashes(session: Session, user: string): Promise<readonly string[]>;
    /** Ends of ALTER USER statements that, in this order, leave an account with exactly these passwords. */
    clauses(logins: AcceptedLogins, credentials: EngineCredentials): readonly string[];
  };
  /** Removes accounts that a new server has without a password. */
  readonly removeOpenAccounts: readonly string[];
  /** Statements that create the account with which endpoints check replicas. */
  checkAccount(credentials: EngineCredentials): string;
  /** Statements that give an administrator's account its rights. @param name the account, quoted */
  administration(credentials: EngineCredentials, name: string): readonly string[];
  /** Right that keeps an administrator from changing the accounts that have it; undefined where there is none. */
  readonly protection: string | undefined;
  /** End of an ALTER USER that exempts an account from the users' limit on the time of statements; undefined where there is none. */
  readonly withoutTimeLimit: string | undefined;
  /** Rights of the account that copies are made with. */
  readonly copyRights: string;
  /** Lets `work` change accounts on this server only, even if it is read-only. Safe during a concurrent role change. */
  editAccounts(session: Session, work: () => Promise<void>): Promise<void>;
  /** Serializes changes to the accounts and the role of this server. */
  exclusively(session: Session, work: () => Promise<void>): Promise<void>;

  /** Installs the programs that `copy` needs on both machines. Changes no data. */
  prepareCopy(copying: Copying): Promise<void>;
  /** Copies the upstream into the node's data directory, which must not exist. Returns the role's `seed`. */
  copy(copying: Copying): Promise<string>;
  /** Prepares a new copy for replication. Idempotent, even if the server is already replicating. */
  plant(session: Session, seed: string): Promise<void>;

  /** Expression for a server's replication position, which is shown to users and which other servers can wait for. */
  readonly position: string;
  /** Expression for all transactions that a server has, as `hasReached` reads them. */
  readonly applied: string;
  /** Whether a server that has `applied` has everything up to the position `goal`. */
  hasReached(applied: string, goal: string): boolean;
  /** Set if `applied` can include transactions not yet visible: an expression that is 1 when a replica's readers see everything up to `?`. */
  readonly isVisible?: string;
  /** From the row of SHOW REPLICA STATUS. */
  upstreamIn(row: Row): Upstream;
  readonly listReplicas: string;
  /** Marks a former primary's own transactions as applied, if the server does not do that itself. Replication must be stopped. */
  standWhereItWrote(session: Session): Promise<void>;
  /** Why a server at `position` cannot go on with the upstream's log; undefined when it can. */
  gapTo(upstream: Session, position: string, upstreamNode: EngineNode): Promise<Gap | undefined>;
  /** With `?` for host, port, account and its password. */
  readonly changeUpstream: string;
  /**
   * The beginning of `changeUpstream`, and options of that statement. `byFile` has `?` for a file and an offset in the relay log, and replaces `byGtid`.
   * `archiveFile` is what a replica shows as its upstream's file while its relay log is from the archive.
   */
  readonly upstreamOptions: Readonly<Record<'change' | 'delay' | 'byGtid' | 'byFile' | 'archiveFile', string>>;
  /** Suffix of `changeUpstream`, with `?` for the CA file that verifies the upstream. */
  readonly checkUpstream: string;
  /** Suffix of `changeUpstream` for an upstream without a certificate of the cluster. */
  readonly plainUpstream?: string;
  /** Reports whether the server can load a certificate without a restart. @param ask runs a statement and returns its result as text */
  takesCertificate(ask: (sql: string) => Promise<string>): Promise<boolean>;
  /** Statements that have the running server read its key and certificate again. @param identity path of the file that holds both */
  reloadCertificate(identity: string, authority: string): string;
  /** "Fatal error from the upstream while reading its log": it lacks the node's last transaction, or has thrown away what comes after it. */
  readonly fatalReadErrors: readonly number[];
}

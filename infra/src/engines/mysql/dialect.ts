import type { AcceptedLogins, CopyProgress, EngineCredentials, EngineNode, SyncPolicy } from '@holdfast/domain';
import type { Address, Role } from './layout.js';

export interface Login {
  readonly user: string;
  readonly password: string;
}

export type Row = Readonly<Record<string, string | null>>;

/** One open connection. */
export interface Session {
  /** What the server speaks. */
  readonly dialect: Dialect;
  readonly nodeName: string;
  /** By which all servers of the cluster are known; see `ServerAddress`. */
  readonly authority?: string | undefined;
  /** By which sessions of one login exclude each other. Made from its password: any account can take any lock whose name it knows. */
  readonly lockName: string;
  /** Rows of one statement, each value as text. Values for `?` are quoted by the client. */
  query(sql: string, values?: readonly unknown[], timeoutMs?: number): Promise<readonly Row[]>;
}

/** What a server says of the one that feeds it. */
export interface Upstream extends Address {
  readonly isEncrypted: boolean;
  readonly receiving: boolean;
  readonly applying: boolean;
  /** The upstream has taken the position that was asked for, and sends or waits for more. */
  readonly settled: boolean;
  readonly received: string;
  readonly unappliedBytes: number;
  readonly problem: string;
  /** The receiving side's error number; 0 when there is none. */
  readonly receiveError: number;
  readonly applyError: number;
}

/** What keeps a server from following another, so that it must be copied anew. */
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

/** What MariaDB and MySQL do differently. All else of the driver is the same for both, in statements and answers that both know. */
export interface Dialect {
  readonly software: 'mariadb' | 'mysql';
  /** Name of the server's program, and of its section in the configuration. */
  readonly serverProgram: string;
  /** Name of the client's program. */
  readonly clientProgram: string;
  /** A second port for the driver alone, see `adminPortOf`. */
  adminSettings(address: string, port: number): readonly Setting[];
  /** Settings that only this dialect has, besides those of the role. */
  settings(memoryBytes: number): readonly Setting[];
  /** Settings that follow from the role: in the configuration, and told to a running server in this order. */
  roleSettings(role: Role): readonly Setting[];
  /** Tells the server to take no writes any more; waits for commits that are under way. */
  readonly refuseWrites: string;
  /** How many replicas a commit waits for. Throws NotASyncPolicy for a rule that the server cannot keep. */
  requiredAcksOf(policy: SyncPolicy): number;
  /** Makes an empty data directory in the node's folder for it, which is there and empty. */
  initialise(server: Programs, node: EngineNode): Promise<void>;

  /** The part of a statement that gives an account its password, without the password. */
  identifiedBy(login: Login, credentials: EngineCredentials): string;
  /** The same for one that has none. */
  readonly noPassword: string;
  readonly passwords: {
    hashOf(login: Login, credentials: EngineCredentials): string;
    /** One for each way into the account. */
    storedHashes(session: Session, user: string): Promise<readonly string[]>;
    /** Ends of ALTER USER statements that, in this order, leave an account with exactly these passwords. */
    clauses(logins: AcceptedLogins, credentials: EngineCredentials): readonly string[];
  };
  /** Removes accounts that a new server has without a password. */
  readonly removeOpenAccounts: readonly string[];
  /** Statements for the account that endpoints ask replicas with. */
  readonly checkAccount: string;
  /** Statements that give an administrator's account its rights. @param name the account, quoted */
  administration(credentials: EngineCredentials, name: string): readonly string[];
  /** Right that keeps an administrator from changing the accounts that have it; undefined where there is none. */
  readonly protection: string | undefined;
  /** Rights of the account that copies are made with. */
  readonly copyRights: string;
  /** Lets `work` change accounts of this server alone, also where it is read-only. Told apart from a change of its role. */
  editAccounts(session: Session, work: () => Promise<void>): Promise<void>;
  /** Keeps out others who change accounts or the role of this server. */
  exclusively(session: Session, work: () => Promise<void>): Promise<void>;

  /** Fills the node's data directory, which is not there, from the upstream; answers the role's `seed`. */
  copy(copying: Copying): Promise<string>;
  /** Makes a server that holds a copy ready to follow. May be repeated, also when it follows already. */
  plant(session: Session, seed: string): Promise<void>;

  /** Expression for a server's position in replication: shown to people, and a goal for other servers. */
  readonly position: string;
  /** Expression for all transactions that a server has, as `hasReached` reads them. */
  readonly applied: string;
  /** Whether a server that has `applied` has everything up to the position `goal`. */
  hasReached(applied: string, goal: string): boolean;
  /** Where `applied` names transactions that readers do not see yet: an expression that is 1 when they see all up to `?`, on a replica. */
  readonly isVisible?: string;
  /** From the row of SHOW REPLICA STATUS. */
  upstreamIn(row: Row): Upstream;
  readonly listReplicas: string;
  /** Counts what a former primary wrote itself as applied, where that is not a matter of course. It replicates from nobody meanwhile. */
  standWhereItWrote(session: Session): Promise<void>;
  /** Why a server at `position` cannot go on with the upstream's log; undefined when it can. */
  gapTo(upstream: Session, position: string): Promise<Gap | undefined>;
  /** With `?` for host, port, account and its password. */
  readonly changeUpstream: string;
  /** What comes behind it, with `?` for the file of the authority by which the upstream is known. */
  readonly checkUpstream: string;
  /** Whether the running server takes a certificate without a restart. @param ask a statement's answer as text */
  takesCertificate(ask: (sql: string) => Promise<string>): Promise<boolean>;
  /** Statements that have the running server read its key and certificate again. @param identity path of the file that holds both */
  reloadCertificate(identity: string, authority: string): string;
  /** "Fatal error from the upstream while reading its log": it lacks the node's last transaction, or has thrown away what comes after it. */
  readonly fatalReadErrors: readonly number[];
}

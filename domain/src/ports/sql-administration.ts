import type { ConsoleStatement, StatementResult } from '../cluster/sql-console.js';
import type { SqlChange } from '../cluster/sql-objects.js';
import type { EngineCredentials, EngineNode, ServerAddress } from './engine.js';

type Superuser = EngineCredentials['superuser'];

/** Selects names in the order of their bytes. */
export interface NamePage {
  readonly after?: string | undefined;
  /** Only names that contain this text, in any case. */
  readonly search?: string | undefined;
  readonly limit: number;
  /** Databases: measures them too, for at most SIZES_MS. */
  readonly withSizes?: boolean | undefined;
}

export const SIZES_MS = 2_000;

export interface SqlDatabase {
  readonly name: string;
  /** Absent where databases have no owners. */
  readonly owner?: string;
  readonly encoding: string;
  /** Only if it was asked for, and measured in time. */
  readonly sizeBytes?: number;
  /** It belongs to the server or to Holdfast, and cannot be dropped. */
  readonly isProtected: boolean;
}

export interface SqlUser {
  readonly name: string;
  /** It belongs to the server or to Holdfast, and cannot be changed. */
  readonly isProtected: boolean;
}

export interface RunningQuery {
  /** Names this run of the query, not its session. */
  readonly id: string;
  readonly user: string;
  readonly database?: string | undefined;
  readonly client?: string | undefined;
  /** In the server's words. */
  readonly state: string;
  readonly durationMs: number;
  readonly canCancel: boolean;
  readonly text?: string | undefined;
}

/** The totals of all statements that differ only in their constants. */
export interface StatementTotals {
  readonly id: string;
  readonly database?: string | undefined;
  readonly user?: string | undefined;
  readonly calls: number;
  readonly totalMs: number;
  readonly meanMs: number;
  readonly rows: number;
  readonly text?: string | undefined;
}

export const STATEMENT_ORDERS = ['total', 'mean', 'calls'] as const;
export type StatementOrder = (typeof STATEMENT_ORDERS)[number];

export interface TopStatements {
  readonly items: readonly StatementTotals[];
  /** Present if the server keeps no statistics: how to turn them on. CLUSTER and NODE stand for their names. */
  readonly howToEnable?: string;
}

/** A server that takes writes. */
export interface SqlTarget {
  readonly server: EngineNode;
  readonly credentials: EngineCredentials;
}

/** Trying again cannot help. The message is meant for the user. */
export class SqlChangeRefused extends Error {
  override readonly name = 'SqlChangeRefused';
  constructor(
    readonly code: string,
    message: string,
  ) {
    super(message);
  }
}

/** The databases, users and queries of an SQL server. Sessions of the server, of replication and of Holdfast are neither listed nor cancelled. */
export interface SqlAdministration {
  databases(server: ServerAddress, superuser: Superuser, page: NamePage): Promise<readonly SqlDatabase[]>;
  users(server: ServerAddress, superuser: Superuser, page: NamePage): Promise<readonly SqlUser[]>;
  /** The longest first. */
  queries(server: ServerAddress, superuser: Superuser, limit: number): Promise<readonly RunningQuery[]>;
  statements(server: ServerAddress, superuser: Superuser, order: StatementOrder, limit: number): Promise<TopStatements>;
  /** Returns false, and cancels nothing, if that query has ended. */
  cancel(server: ServerAddress, superuser: Superuser, queryId: string): Promise<boolean>;
  /**
   * Logs in as the statement's user, and runs it within CONSOLE_LIMITS. The superuser only ends that session at a limit.
   * Throws only before the statement is sent.
   */
  runStatement(server: ServerAddress, superuser: Superuser, statement: ConsoleStatement): Promise<StatementResult>;

  /** Also those of a user that was just dropped. */
  endSessions(server: ServerAddress, superuser: Superuser, user: string): Promise<void>;

  /** Throws SqlChangeRefused unless the change can be made now. Changes nothing. */
  check(target: SqlTarget, change: SqlChange): Promise<void>;
  /**
   * Makes a change that has passed `check`. Idempotent, even after an interrupted call. Throws SqlChangeRefused.
   * @param password returns the new password, the same at every call. The server gets only its hash.
   */
  apply(target: SqlTarget, change: SqlChange, password: () => Promise<string>): Promise<void>;
  /** False also if the user does not exist. Changes nothing. */
  hasPassword(target: SqlTarget, user: string, password: string): Promise<boolean>;
  /**
   * Undoes a creation, also half of one. Keeps a database that has tables and a user with another password, since somebody else has made or used them.
   * For a drop, it waits until the server has ended the statement.
   */
  withdraw(target: SqlTarget, change: SqlChange, password: () => Promise<string>): Promise<void>;
}

type OfNode = { readonly clusterId: string; readonly nodeId: string };

/** The API's calls for the SQL console. Two workers can watch a cluster for a moment, so a statement names the one that is to run it. */
export interface ConsoleCalls {
  findStatementRunner: [OfNode, string];
  runStatement: [OfNode & { runnerId: string; statement: ConsoleStatement }, StatementResult];
}

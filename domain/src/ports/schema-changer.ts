// Runs users' SQL files. See docs/how-to/change-a-schema.md.
import type { PasswordLogin, ServerAddress } from './engine.js';

export interface ScriptStatement {
  readonly line: number;
  readonly text: string;
  /** `setting`: it changes only the session, and can be repeated in a new one. `leaves`, `reads`: state of the session that a new one would lack. */
  readonly session?: 'setting' | 'leaves' | 'reads';
}

/** What commits at once: a statement, or those from the file's `opening` to its COMMIT. */
export interface ScriptUnit {
  readonly opening?: string;
  readonly statements: readonly [ScriptStatement, ...ScriptStatement[]];
}

/** What a lock keeps other sessions from, the least first. `briefly`: from everything, but only at the statement's start and end. */
export const LOCK_EFFECTS = ['nothing', 'briefly', 'writes', 'reads-and-writes'] as const;

export interface TableLock {
  readonly table: string;
  /** In the engine's words. */
  readonly mode: string;
  readonly blocks: (typeof LOCK_EFFECTS)[number];
}

export interface StatementMeasure {
  readonly durationMs: number;
  /** On tables that existed before its transaction, also those that earlier statements of it took. */
  readonly locks: readonly TableLock[];
  readonly rewrites: readonly string[];
  readonly changedRows?: number;
}

export interface StatementFailure {
  readonly line: number;
  readonly code: string;
  /** It may quote users' data. */
  readonly message: string;
  /** `none`: all was rolled back. `blocked`: likewise, since a lock was not free. `unknown`: a part may have taken effect. */
  readonly effect: 'none' | 'blocked' | 'unknown';
}

export interface SchemaTarget {
  readonly server: ServerAddress;
  readonly superuser: PasswordLogin;
  /** The statements get only this user's rights. */
  readonly login: PasswordLogin & { readonly database: string };
}

export interface SchemaSessionOptions {
  readonly lockTimeoutMs: number;
  /** Finds locks and rewrites. That holds locks for longer, so it is only for copies. */
  readonly measures?: true;
  readonly signal: AbortSignal;
}

/** The mark of a unit that commits in parts, so that the schema does not tell what became of it. */
export const OPAQUE_MARK = 'opaque';

export interface SchemaSession {
  /** @param note is awaited before anything can become permanent. Its mark is for `outcomeOf`. */
  run(
    unit: ScriptUnit,
    note: (mark: string) => Promise<void>,
  ): Promise<{ readonly measures: readonly StatementMeasure[] } | { readonly failure: StatementFailure }>;
  /** Of a unit whose session has ended. Undefined if the server cannot tell. */
  outcomeOf(mark: string): Promise<'applied' | 'not-applied' | undefined>;
}

/** A bad file or login throws SqlChangeRefused. */
export interface SchemaChanger {
  split(text: string): ScriptUnit[];
  /** A digest of the database's definitions. It is the same on a copy that has had the same statements. */
  fingerprint(target: SchemaTarget): Promise<string>;
  /** Opens the only session for schema changes of the database. It waits for the statement of an earlier one, and then ends that session. */
  claim<T>(target: SchemaTarget, options: SchemaSessionOptions, work: (session: SchemaSession) => Promise<T>): Promise<T>;
  /** Ends that session with its statement. */
  stop(target: SchemaTarget): Promise<void>;
}

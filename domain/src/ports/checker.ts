import type { PasswordLogin, ServerAddress } from './engine.js';

/** In the order in which findings of one severity are listed. */
export const FINDING_KINDS = [
  'wraparound',
  'key-exhaustion',
  'connections',
  'lock-queue',
  'cleanup-held',
  'idle-transaction',
  'long-transaction',
  'evictions',
  'slow-command',
  'big-key',
  'invalid-index',
  'bloat',
  'duplicate-index',
  'unused-index',
] as const;
export type FindingKind = (typeof FINDING_KINDS)[number];

export interface FindingRemedy {
  readonly advice: string;
  /** For the engine's own client, with every name quoted. */
  readonly statement?: string | undefined;
  /** For a shell. */
  readonly command?: string | undefined;
}

export interface SeenSession {
  readonly id: string;
  readonly user: string;
  readonly database?: string | undefined;
  /** 0 outside a transaction. */
  readonly transactionMs: number;
  /** Present while it runs no statement. */
  readonly idleMs?: number | undefined;
  /** Its current or last statement. */
  readonly text?: string | undefined;
  /** How to end it. */
  readonly remedy: FindingRemedy;
}

export interface LockWait {
  readonly sessionId: string;
  readonly waitMs: number;
  /** Empty if the server does not tell. */
  readonly blockerIds: readonly string[];
}

/** What a server has measured. Whether it is trouble is not the driver's decision. */
export type Observation =
  | { readonly type: 'transaction'; readonly session: SeenSession }
  /** `sessions`: the blockers, as far as they are sessions. `unknown`: what to do about any other blocker. */
  | { readonly type: 'locks'; readonly waits: readonly LockWait[]; readonly sessions: readonly SeenSession[]; readonly unknown: FindingRemedy }
  | ({ readonly remedy: FindingRemedy; readonly database?: string | undefined } & (
      | { readonly type: 'wraparound'; readonly counter: string; readonly used: number; readonly most: number }
      /** `holder` keeps the row versions of the last `transactions`. `forMs` is only of what is forgotten if it lasts, such as a prepared transaction. */
      | { readonly type: 'horizon'; readonly holder: string; readonly transactions?: number; readonly forMs?: number }
      /** A temporary table, which only its session can vacuum. `holder` is that session, if the server tells. */
      | { readonly type: 'unfrozen'; readonly name: string; readonly transactions: number; readonly holder?: string | undefined }
      /** `oldest`: the session with the oldest open transaction. `remedy` applies unless that is to blame. */
      | { readonly type: 'purge'; readonly transactions: number; readonly oldest?: SeenSession | undefined }
      | { readonly type: 'connections'; readonly used: number; readonly most: number; readonly idle?: number; readonly topUser?: string }
      /** It counts from `first` towards `last`, which `limitedBy` sets. */
      | { readonly type: 'key'; readonly name: string; readonly first: bigint; readonly value: bigint; readonly last: bigint; readonly limitedBy: string }
      | { readonly type: 'space'; readonly name: string; readonly bytes: number; readonly wastedBytes: number }
      | { readonly type: 'invalid-index'; readonly name: string; readonly table: string }
      | { readonly type: 'evictions'; readonly keys: number; readonly withinMs: number; readonly policy: string; readonly limitBytes: number }
      /** `key` and the remedy's statement are users' data. */
      | { readonly type: 'key-size'; readonly key: string; readonly keyType: string; readonly bytes: number }
      | { readonly type: 'slow-command'; readonly name: string; readonly count: number; readonly longestMs: number; readonly text: string }
    ));

/** Checks that have not run, or not on everything. */
export interface SkippedCheck {
  readonly kinds: readonly FindingKind[];
  readonly reason: string;
  /** A limit and no failure: later checks will leave out the same. */
  readonly isLasting?: boolean;
}

export interface Observed {
  readonly observations: readonly Observation[];
  readonly skipped: readonly SkippedCheck[];
}

/** A valid index. */
export interface SeenIndex {
  /** The same on every node. */
  readonly id: string;
  /** Unique in its database. */
  readonly name: string;
  readonly table: string;
  /** Only indexes of one form can replace each other: it stands for the method, the predicate and the like. */
  readonly form: string;
  readonly columns: readonly string[];
  /** Whether it also serves searches for its first columns alone. */
  readonly servesPrefixes: boolean;
  readonly isUnique: boolean;
  /** It cannot simply be dropped, like that of a primary key. */
  readonly isRequired: boolean;
  /** It is needed even if no query reads it, like that of a foreign key. */
  readonly worksUncounted: boolean;
  readonly bytes?: number | undefined;
}

/** By index id: a text that changes with each use. An index that was not used since the statistics began has none. */
export type UseMarks = ReadonlyMap<string, string>;

export interface CheckedServer {
  readonly server: ServerAddress;
  readonly superuser: PasswordLogin;
  /** For the commands in remedies. */
  readonly clusterName: string;
  readonly isReplica: boolean;
}

/** Checks that read a database's whole catalogue. */
export interface DatabaseChecker {
  /** The names of users' databases, in order. */
  list(at: CheckedServer, limit: number): Promise<string[]>;
  check(at: CheckedServer, database: string): Promise<Observed & { readonly indexes: readonly SeenIndex[] }>;
  /** Throws if the server does not count uses. */
  uses(at: CheckedServer, database: string, indexIds: readonly string[]): Promise<UseMarks>;
  dropping(database: string, index: SeenIndex, why: 'duplicate' | 'unused'): FindingRemedy;
}

/** Looks for trouble. Each call only reads, uses one connection, and limits each statement's time. It throws if it cannot connect. */
export interface Checker {
  /** Cheap checks. @param memory what the last call for this node returned, after a trip through JSON */
  checkServer(at: CheckedServer, memory: unknown): Promise<Observed & { readonly memory?: unknown }>;
  readonly databases?: DatabaseChecker;
}

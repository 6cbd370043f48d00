import type { EngineCredentials, EngineNode } from './engine.js';

/**
 * How a row of the past differs from today's.
 * - `missing`: no row has its key.
 * - `changed`: it was changed within the period of the mistake, and not since.
 * - `conflict`: today's state may be a later write.
 * - `later`: the mistake did not touch it.
 */
export const ROW_KINDS = ['missing', 'changed', 'conflict', 'later'] as const;
export type RowKind = (typeof ROW_KINDS)[number];

/**
 * Why a row was left as it is. `refused`: by a check or a trigger. `referenced`: deleting it would change other rows.
 * `other-parent`: the row that has its parent's key today may be another one.
 */
export const ROW_PROBLEMS = ['written-since', 'duplicate', 'foreign-key', 'referenced', 'refused', 'locked', 'other-parent'] as const;
export type RowProblem = (typeof ROW_PROBLEMS)[number];

/** The differing rows of a table. Those that were `restored` or `skipped` still count under their kind. */
export type RowCounts = Readonly<Record<RowKind | 'restored' | 'skipped', number>>;

/** A table whose differing rows are set aside on the primary. */
export interface StagedTable {
  readonly name: string;
  readonly isDropped: boolean;
  /** Rows that only today's table has. */
  readonly added: number;
  /** Sentences about its triggers, foreign keys and changed columns. They hold names, and no values. */
  readonly notes: readonly string[];
  /** Only for the driver. It survives JSON, and may quote users' data. */
  readonly details: unknown;
}

/** Users' data, which must not reach a fact, a history or a log. Long values are cut. */
export interface SampleRow {
  readonly kind: RowKind;
  readonly isRestored: boolean;
  readonly problem?: RowProblem | undefined;
  readonly key: Readonly<Record<string, string | null>>;
  /** If today's table has the row, only the columns that differ. */
  readonly past: Readonly<Record<string, string | null>>;
  readonly present?: Readonly<Record<string, string | null>> | undefined;
}

export interface TableSurvey {
  readonly counts: RowCounts;
  /** Skipped rows first, then conflicts. */
  readonly samples: readonly SampleRow[];
  /** Replace the table's. */
  readonly notes?: readonly string[];
}

export interface RowsJob {
  /** Names the comparison: twelve hexadecimal digits. */
  readonly id: string;
  readonly database: string;
  readonly primary: EngineNode;
  readonly credentials: EngineCredentials;
  readonly signal: AbortSignal;
}

/** The read-only server of an inspection. `server` has that server's port. */
export interface PastCopy {
  readonly server: EngineNode;
  readonly of: 'backup' | 'kept-data';
}

/**
 * Gives rows back from a read-only copy. Rows move only between servers, and no user's function runs as the superuser. The differing rows are kept in
 * the cluster's own data, so every call after `compare` can be continued on another primary. All are idempotent, and throw RowsRefused if trying again cannot help.
 */
export interface RowRestorer {
  /** Scans each table once on both servers. Changes no table of a user. */
  compare(job: RowsJob, copy: PastCopy, tables: readonly string[]): Promise<readonly StagedTable[]>;
  /** With a copy from just after the mistake: tells what the mistake did from what was written later. Returns the tables to go on with. */
  narrow(job: RowsJob, copy: PastCopy, tables: readonly StagedTable[]): Promise<readonly StagedTable[]>;
  survey(job: RowsJob, table: StagedTable): Promise<TableSurvey>;
  /** Writes the missing and changed rows in short transactions, and skips those that were written since the comparison. */
  restore(job: RowsJob, tables: readonly StagedTable[], conflicts: 'keep' | 'overwrite'): Promise<void>;
  /** Takes back what `restore` wrote, except rows that were written since. */
  undo(job: RowsJob, tables: readonly StagedTable[]): Promise<void>;
  /** Removes the rows that were set aside. */
  discard(job: RowsJob): Promise<void>;
}

/** Trying again cannot help. The message is meant for the user, and quotes no value. */
export class RowsRefused extends Error {
  override readonly name = 'RowsRefused';
  constructor(
    readonly code: string,
    message: string,
  ) {
    super(message);
  }
}

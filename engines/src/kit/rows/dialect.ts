// What an engine supplies so that rows can be given back. See docs/explanation/backups.md.
import type { EngineNode, PastCopy, RowProblem, RowsJob } from '@holdfast/domain';

/** An operator, and what must follow each operand so that no other operator of that name fits better. */
export type Equality = readonly [operator: string, left: string, right: string];

/** A column that statements can set. */
export interface Column {
  readonly name: string;
  /** In the engine's words, with all that decides how a value is stored. */
  readonly type: string;
  /** An INSERT must name it. */
  readonly isRequired: boolean;
  /** An UPDATE must not name it. */
  readonly isFixed?: boolean;
  /** That of the key's index, if it is not `=`. */
  readonly equals?: Equality | null;
  /** The clause that a value needs to be found by that index, if `type` does not say. */
  readonly collation?: string;
}

/** A foreign key of another table, or of the same, that refers to a table. */
export interface Reference {
  readonly table: string;
  readonly quoted: string;
  /** The referred column is the left operand. */
  readonly columns: readonly (readonly [referring: string, referred: string, equals?: Equality])[];
  /** Deleting a row deletes or changes the rows that refer to it. */
  readonly cascades: boolean;
  /** The owner of the referred table cannot read all its rows. */
  readonly isHidden?: boolean;
}

export interface TableShape {
  readonly name: string;
  readonly quoted: string;
  /** Empty where tables have no owners. */
  readonly owner: string;
  readonly columns: readonly Column[];
  /** The columns of the primary key, or else of a unique index without nulls. Empty if there is neither. */
  readonly key: readonly string[];
  /** What must follow its alias so that rows are looked up by that index, whatever the statistics say. */
  readonly hint?: string;
  /** Estimates. */
  readonly rows: number;
  readonly bytes: number;
  /** Why its rows cannot be given back, as the end of a sentence. */
  readonly obstacle?: string | null;
  readonly triggers: readonly string[];
  /** Sentences on what else people must know. */
  readonly notes?: readonly string[];
  /** The tables that it refers to. */
  readonly parents: readonly string[];
  readonly references: readonly Reference[];
  /** The counters from which clients draw values for its columns. */
  readonly sequences: readonly { readonly quoted: string; readonly lastValue: string }[];
}

/** The statements that make a dropped table. */
export interface Definition {
  readonly beforeRows: readonly string[];
  readonly afterRows: readonly string[];
  readonly notes: readonly string[];
}

export type Row = Readonly<Record<string, unknown>>;

/** A command-line client that reads statements from its input, and prints rows with tabs between their values. */
export interface Client {
  readonly argv: readonly string[];
  readonly passwordVariable: string;
  readonly password: string;
  /** Statements for the beginning of its session. */
  readonly settings: string;
  /** Writes the names in statements so that the client cannot take a part of one for a command of its own. */
  readonly escape?: (statements: string) => string;
}

/** A session on the primary that is not the superuser's, and cannot write once the server is fenced. It waits at most a second for a lock. */
export interface Writer {
  /** Throws StatementFailed. */
  query(sql: string): Promise<readonly Row[]>;
  /** All or none. Throws StatementFailed. */
  transact(statements: readonly string[]): Promise<void>;
  /** The same account, from another node of the cluster. */
  clientOn(node: EngineNode): Promise<Client>;
}

/** The server has rejected a statement. The message has only its code, since the server's own may quote values. */
export class StatementFailed extends Error {
  override readonly name = 'StatementFailed';
  readonly #said: string;
  constructor(
    nodeName: string,
    readonly code: string,
    /** `passing`: the server is read-only or short of something. `definition`: the statement does not fit the schema, or lacks a right. */
    readonly reason: RowProblem | 'passing' | 'definition' | 'exists' | 'no-table',
    said: string,
  ) {
    super(`${nodeName} rejected a statement with the error ${code}.`);
    this.#said = said;
  }

  /** The server's message. Only for statements that handle no rows. */
  said(): string {
    return this.#said;
  }
}

/** A row is stored as text: for each column `x` and its bytes in hexadecimal, or nothing for null, with commas between them. */
export interface RowsSql {
  quote(name: string): string;
  /** An expression for these columns of `t` in that form. With `bytesMax`, values are cut. */
  encode(columns: readonly Column[], bytesMax?: number): string;
  /** An expression for the text of one column in an encoded row. Positions begin at 1. */
  field(encoded: string, position: number): string;
  /** An expression for the value in such a field. */
  decode(column: Column, field: string): string;
  /** An expression for 32 hexadecimal digits from these columns of `t`. */
  hash(columns: readonly Column[]): string;
  /** What stands before and after a query whose rows a client is to print in constant memory. */
  readonly streamed: readonly [string, string];
  /** The word before each row of VALUES in a query. */
  readonly rowWord: string;
  /** Joins `t` to the rows on its left, by looking each up. */
  readonly lookUp: string;
  /** The end of an INSERT that sets this column in rows whose `id` exists. */
  upsert(column: string): string;
  /** A statement that indexes `row_key`. */
  indexKeys(stage: string): string;
  /** What stands between an INSERT's columns and its query. */
  readonly overriding: string;
  /** Every statement that changes a user's table passes through this, since triggers run in it. Only for `transact`. */
  firing(statement: string): string;
  /** These two change the rows of `t` that match rows of `s`. `table` has its alias. */
  update(table: string, stage: string, assignments: readonly (readonly [column: string, value: string])[], where: string): string;
  delete(table: string, stage: string, where: string): string;
}

export interface RowsDialect {
  readonly sql: RowsSql;
  /** Reads only the catalogue. Undefined if the table or its database does not exist. */
  describe(job: RowsJob, server: EngineNode, table: string): Promise<TableShape | undefined>;
  /** Throws RowsRefused if the table cannot be made again. */
  define(job: RowsJob, copy: PastCopy, table: TableShape): Promise<Definition>;
  readerOf(job: RowsJob, copy: PastCopy, table: TableShape): Promise<Client>;
  /** Whether the owner has the other's rights today. Absent where tables have no owners. */
  actsAs?(job: RowsJob, owner: string, other: string): Promise<boolean>;
  /**
   * Ends the writers of earlier calls, and removes the account afterwards. Throws RowsRefused if the database does not exist.
   *
   * @param stage `new` if the work is to make the stage
   */
  withWriter<T>(job: RowsJob, table: TableShape, work: (writer: Writer) => Promise<T>, stage?: 'new'): Promise<T>;
  /** The quoted name of the table that holds the differing rows of the comparison's table at this position. */
  stageOf(job: RowsJob, table: TableShape, position: number): string;
  /** Replaces that table. @param columns its columns, given the type for long text */
  makeStage(job: RowsJob, writer: Writer, stage: string, columns: (text: string) => string): Promise<void>;
  /** Moves a sequence forward to the value, and never back. */
  advance(writer: Writer, sequence: TableShape['sequences'][number]): Promise<void>;
  dropIfEmpty(writer: Writer, table: TableShape): Promise<void>;
  /** Removes the stages of all comparisons in all databases. The job's own database need not exist. */
  discard(job: RowsJob): Promise<void>;
}

/** The writer's account. */
export const WRITER = 'holdfast_rows';
/** Matches the databases of MySQL that hold stages. */
export const STAGE_DATABASES = `^${WRITER}_[0-9a-f]{12}$`;
/** The server ends the session of a worker that freezes within a transaction. */
export const IDLE_SECONDS = 5;

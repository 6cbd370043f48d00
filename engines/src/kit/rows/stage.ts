// The table on the primary that holds the differing rows of a user's table. In all statements it is `s`, and the user's table is `t`.
import { RowsRefused } from '@holdfast/domain';
import { type Column, type Equality, type RowsSql, StatementFailed, type TableShape, type Writer } from './dialect.js';
import type { TablePlan } from './table-plan.js';

/** In place of a hash: there is no such row. */
export const ABSENT = `'-'`;

/**
 * `seen_hash` is of the row as the comparison saw it on the primary, `after_hash` as it was just after the mistake, and `written_hash` as a restore left it.
 * `former` is the row that a restore overwrote. The row with the id 0 says that a restore has made the table itself.
 */
export const stageColumns = (text: string): string =>
  `id bigint primary key, row_key ${text}, past ${text}, former ${text}, past_hash varchar(32), seen_hash varchar(32), after_hash varchar(32),
   written_hash varchar(32), problem varchar(16)`;

/** The RowKind of the staged row with this alias. */
export const kindOf = (s: string): string => `case when ${s}.after_hash = ${s}.past_hash then 'later' when ${s}.after_hash <> ${s}.seen_hash then 'conflict'
  when ${s}.seen_hash = ${ABSENT} then 'missing' when ${s}.after_hash is null then 'conflict' else 'changed' end`;
export const KIND = kindOf('s');

export const valueIn = (sql: RowsSql, encoded: string, columns: readonly Column[], column: Column): string =>
  sql.decode(column, sql.field(encoded, columns.findIndex(({ name }) => name === column.name) + 1));

/** A user's table in a statement that looks its rows up. */
export const byKey = ({ quoted, hint = '' }: TableShape): string => `${quoted} as t ${hint}`;

export const equal = (left: string, right: string, equality?: Equality | null): string => {
  const [operator, afterLeft, afterRight] = equality ?? ['=', '', ''];
  return `${left}${afterLeft} ${operator} (${right})${afterRight}`;
};

/** The condition that `t` is the row that `s` is about. */
export const sameKey = (sql: RowsSql, { key }: Pick<TablePlan, 'key'>, s = 's'): string =>
  key.map((column) => equal(`t.${sql.quote(column.name)}`, valueIn(sql, `${s}.row_key`, key, column), column.equals)).join(' and ');

/** An expression of `t`, or null if the table lacks the row that `s` is about. */
export const ofRow = (sql: RowsSql, plan: Pick<TablePlan, 'key' | 'table'>, expression: string, s = 's'): string =>
  `(select ${expression} from ${byKey(plan.table)} where ${sameKey(sql, plan, s)})`;

export const countStaged = async (writer: Writer, { stage }: TablePlan, where: string): Promise<number> =>
  Number((await writer.query(`select count(*) as n from ${stage} as s where ${where}`))[0]?.['n']);

/** A failover can lose the last commits of a comparison, and a restore of the cluster all of them. */
export const requireStaged = async (writer: Writer, plan: TablePlan): Promise<void> => {
  const found = await countStaged(writer, plan, `s.id > 0${plan.isNarrowed ? ' and s.after_hash is not null' : ''}`).catch((error: unknown) => {
    if (error instanceof StatementFailed && error.reason === 'no-table') return undefined;
    throw error;
  });
  if (found !== plan.total) throw comparisonLost(plan.table);
};

export const comparisonLost = ({ name }: TableShape): RowsRefused =>
  new RowsRefused('comparison-lost', `The primary no longer has all rows that were set aside for ${name}. Compare the table again.`);

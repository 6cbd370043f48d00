// Restores staged rows, and takes them back. Each transaction also marks its rows in the stage, so the work can be repeated, on any primary.
import { type RowsJob, RowsRefused, type StagedTable } from '@holdfast/domain';
import { type Batch, inBatches, mark, type Pass, ROWS_MAX, TableLocked } from './batches.js';
import { type Reference, type RowsDialect, type RowsSql, StatementFailed, type TableShape, type Writer } from './dialect.js';
import { hasOtherParent, lacksParent } from './parents.js';
import { ABSENT, byKey, countStaged, equal, KIND, ofRow, requireStaged, sameKey, valueIn } from './stage.js';
import { hiddenFrom, isSameShape, listed, namesOf, parentsFirst, planOf, type TablePlan } from './table-plan.js';

const RESTORED = 's.written_hash is not null';
/** A row with one of these may succeed once other rows have been written. */
const DEPENDS_ON_OTHERS = `s.problem in ('foreign-key', 'duplicate', 'referenced', 'other-parent')`;

/** What is done with the rows of a table. The conditions are on `s`, and undefined where they cannot hold. */
interface Work extends Omit<Pass, 'held'> {
  readonly hasOtherParent?: string | undefined;
  /** A foreign key would reject the row again. Finding that out by trying would cost a chain of rows a rollback for each pair. */
  readonly mustWait: string | undefined;
}

export const restoreTables = async (dialect: RowsDialect, job: RowsJob, tables: readonly StagedTable[], conflicts: 'keep' | 'overwrite'): Promise<void> => {
  const plans: TablePlan[] = [];
  for (const plan of parentsFirst(tables.map(planOf))) plans.push({ ...plan, table: (await checkTable(dialect, job, plan)) ?? plan.table });
  for (const plan of plans) await dialect.withWriter(job, plan.table, (writer) => prepareTable(dialect, job, writer, plan));
  const chosen = `s.written_hash is null and ${KIND} in ('missing', 'changed'${conflicts === 'overwrite' ? `, 'conflict'` : ''})`;
  await inPasses(dialect, job, plans, (plan) => ({
    chosen,
    hasOtherParent: hasOtherParent(dialect.sql, plan, plans, conflicts),
    mustWait: lacksParent(dialect.sql, plan, plans),
    statements: (batch) => restoring(dialect.sql, plan, batch),
  }));
  for (const plan of plans.filter(({ definition }) => definition !== undefined)) {
    await dialect.withWriter(job, plan.table, async (writer) => {
      for (const statement of plan.definition?.afterRows ?? []) await define(writer, plan, [statement]);
    });
  }
};

export const undoTables = async (dialect: RowsDialect, job: RowsJob, tables: readonly StagedTable[]): Promise<void> => {
  const plans: TablePlan[] = [];
  for (const plan of parentsFirst(tables.map(planOf)).toReversed()) {
    // With today's foreign keys, which decide what a deletion would take with it.
    const table = await checkTable(dialect, job, plan);
    if (table !== undefined) plans.push({ ...plan, table });
  }
  for (const plan of plans) await refuseBlindDeletion(dialect, job, plan);
  await inPasses(dialect, job, plans, (plan) => ({
    chosen: RESTORED,
    mustWait: isReferenced(dialect.sql, plan, ({ quoted, isHidden }) => quoted === plan.table.quoted && !isHidden),
    statements: (batch) => undoing(dialect.sql, plan, batch),
  }));
  for (const { table, stage } of plans.filter(({ definition }) => definition !== undefined)) {
    await dialect.withWriter(job, table, (writer) => dialect.dropIfEmpty(writer, table));
    if ((await dialect.describe(job, job.primary, table.name)) !== undefined) continue;
    await dialect.withWriter(job, table, (writer) => writer.query(`delete from ${stage} where id = 0`));
  }
};

const refuseBlindDeletion = async (dialect: RowsDialect, job: RowsJob, plan: TablePlan): Promise<void> => {
  const [{ table }, hidden] = [plan, hiddenFrom(plan.table)];
  if (hidden.length === 0 || (await dialect.withWriter(job, table, (writer) => countStaged(writer, plan, `${RESTORED} and s.seen_hash = ${ABSENT}`))) === 0)
    return;
  const remedy = 'Grant it SELECT there, without row security, and undo again.';
  throw new RowsRefused(
    'table-not-supported',
    `Deleting rows of ${table.name} can change rows of ${listed(hidden)}, which ${table.owner} cannot read. ${remedy}`,
  );
};

/** Returns today's table, unless it is still dropped. Throws RowsRefused unless the comparison still fits it. */
const checkTable = async (dialect: RowsDialect, job: RowsJob, plan: TablePlan): Promise<TableShape | undefined> => {
  const table = await dialect.describe(job, job.primary, plan.table.name);
  const refusal = (what: string): RowsRefused => new RowsRefused('schema-changed', `${plan.table.name} ${what} since it was compared. Compare it again.`);
  if (table === undefined && plan.definition === undefined) throw refusal('was dropped');
  if (table !== undefined && (table.obstacle || !isSameShape(table, plan.table))) throw refusal('has changed its definition');
  await dialect.withWriter(job, plan.table, async (writer) => {
    await requireStaged(writer, plan);
    if (table !== undefined && plan.definition !== undefined && (await countStaged(writer, plan, 's.id = 0')) === 0) throw refusal('was created');
  });
  return table;
};

/** Sequences come before the rows, so that no client draws the key of one. */
const prepareTable = async (dialect: RowsDialect, job: RowsJob, writer: Writer, plan: TablePlan): Promise<void> => {
  const { definition, stage, table, sequences } = plan;
  if (definition !== undefined && (await dialect.describe(job, job.primary, table.name)) === undefined) {
    await writer.transact([
      `delete from ${stage} where id = 0`,
      `insert into ${stage} (id) values (0)`,
      `update ${stage} set written_hash = null where written_hash is not null`,
    ]);
    await define(writer, plan, definition.beforeRows, 'must-be-new');
  }
  for (const sequence of sequences) await dialect.advance(writer, sequence);
};

const define = async (writer: Writer, { table }: TablePlan, statements: readonly string[], manner?: 'must-be-new'): Promise<void> => {
  try {
    await writer.transact(statements);
  } catch (error) {
    if (!(error instanceof StatementFailed) || error.reason === 'passing') throw error;
    if (error.reason === 'locked') throw new TableLocked(`${table.name} or a table that it refers to`);
    if (error.reason === 'exists' && manner === undefined) return;
    throw new RowsRefused('cannot-create-table', `${table.name} could not be made again: ${error.said()}. Put back what it needs, and try again.`);
  }
};

/** Goes through all tables, and again through the rows that waited for others, as long as that helps. */
const inPasses = async (dialect: RowsDialect, job: RowsJob, plans: readonly TablePlan[], workOf: (plan: TablePlan) => Work): Promise<void> => {
  for (let before = Infinity; ;) {
    const isFirst = before === Infinity;
    let waiting = 0;
    for (const plan of plans) {
      const { chosen, hasOtherParent, mustWait, statements } = workOf(plan);
      const again = `${chosen} and ${DEPENDS_ON_OTHERS}`;
      const held = [hasOtherParent, isFirst ? undefined : mustWait].filter((condition) => condition !== undefined).join(' or ') || undefined;
      waiting += await dialect.withWriter(job, plan.table, async (writer) => {
        if (isFirst) await writer.query(`update ${plan.stage} set problem = null where problem is not null`);
        await inBatches(writer, plan, { chosen: isFirst ? chosen : again, held, statements }, job.signal);
        if (hasOtherParent !== undefined) await mark(writer, plan, `${chosen} and ${hasOtherParent}`, 'other-parent');
        return countStaged(writer, plan, again);
      });
    }
    if (waiting === 0) return;
    if (waiting >= before) break;
    before = waiting;
  }
  for (const owned of Map.groupBy(plans, ({ table }) => table.owner).values()) await allAtOnce(dialect, job, owned, workOf);
};

/** Rows that refer to each other through deferred keys can be written only in one transaction. If that fails, they keep their problem. */
const allAtOnce = async (dialect: RowsDialect, job: RowsJob, plans: readonly TablePlan[], workOf: (plan: TablePlan) => Work): Promise<void> => {
  const rowsOf = (plan: TablePlan): string => `${workOf(plan).chosen} and s.problem = 'foreign-key'`;
  const referred = plans.filter(({ table }) => plans.some((other) => other.table.parents.includes(table.name)));
  if (referred[0] === undefined) return;
  await dialect.withWriter(job, referred[0].table, async (writer) => {
    let count = 0;
    for (const plan of plans) count += await countStaged(writer, plan, rowsOf(plan));
    if (count < 2 || count > ROWS_MAX) return;
    await writer.transact(plans.flatMap((plan) => workOf(plan).statements({ range: 's.id > 0', rows: rowsOf(plan) }))).catch((error: unknown) => {
      if (!(error instanceof StatementFailed) || error.reason === 'passing') throw error;
    });
  });
};

/** Marks the rows that this transaction writes. No other transaction sees it. */
const TAKEN = `'taken'`;

const lock = (sql: RowsSql, plan: TablePlan, rows: string): string =>
  `select 1 from ${plan.stage} as s ${sql.lookUp} ${byKey(plan.table)} on ${sameKey(sql, plan)} where ${rows} for update nowait`;

const overwrite = (sql: RowsSql, plan: TablePlan, from: string, rows: string): string[] => {
  const { table, stage, columns, key } = plan;
  const changing = columns.filter(({ name, isFixed }) => isFixed !== true && !namesOf(key).includes(name));
  const assignments = changing.map((column) => [sql.quote(column.name), valueIn(sql, from, columns, column)] as const);
  return changing.length === 0
    ? []
    : [sql.firing(sql.update(byKey(table), stage, assignments, `${rows} and s.seen_hash <> ${ABSENT} and ${sameKey(sql, plan)}`))];
};

const restoring = (sql: RowsSql, plan: TablePlan, { rows, range }: Batch): string[] => {
  const { table, stage, columns } = plan;
  const taken = `${range} and s.problem = ${TAKEN}`;
  const names = columns.map(({ name }) => sql.quote(name));
  const values = columns.map((column) => valueIn(sql, 's.past', columns, column));
  return [
    lock(sql, plan, rows),
    `update ${stage} as s set former = ${ofRow(sql, plan, sql.encode(columns))},
       problem = case when coalesce(${ofRow(sql, plan, sql.hash(columns))}, ${ABSENT}) = s.seen_hash then ${TAKEN} else 'written-since' end where ${rows}`,
    ...overwrite(sql, plan, 's.past', taken),
    sql.firing(`insert into ${table.quoted} (${names.join(', ')}) ${sql.overriding}
       select ${values.join(', ')} from ${stage} as s where ${taken} and s.seen_hash = ${ABSENT}`),
    // A trigger may have changed the row.
    `update ${stage} as s set written_hash = ${ofRow(sql, plan, sql.hash(table.columns))} where ${taken}`,
    // Fails the transaction if a trigger has kept a row out or given it another key: no undo could find what was written in its place.
    `update ${stage} as s set id = null where ${taken} and s.written_hash is null`,
    `update ${stage} as s set problem = null where ${taken}`,
  ];
};

/** The condition that `s` is about an inserted row to which another refers by such a foreign key. */
const isReferenced = (sql: RowsSql, plan: TablePlan, counts: (reference: Reference) => boolean): string | undefined => {
  const { table, key } = plan;
  const isOther = `not (${key.map(({ name, equals }) => equal(`r.${sql.quote(name)}`, `t.${sql.quote(name)}`, equals)).join(' and ')})`;
  const referring = table.references.filter(counts).map(({ quoted, columns }) => {
    const conditions = columns.map(([own, referred, equals]) => equal(`t.${sql.quote(referred)}`, `r.${sql.quote(own)}`, equals));
    return `exists (select 1 from ${quoted} as r where ${[...conditions, ...(quoted === table.quoted ? [isOther] : [])].join(' and ')})`;
  });
  return referring.length === 0 ? undefined : `s.seen_hash = ${ABSENT} and coalesce(${ofRow(sql, plan, referring.join(' or '))}, false)`;
};

const undoing = (sql: RowsSql, plan: TablePlan, { rows, range }: Batch): string[] => {
  const { table, stage } = plan;
  const taken = `${range} and s.problem = ${TAKEN}`;
  // With a hidden table, the undo has been refused unless it deletes nothing.
  const wouldCascade = isReferenced(sql, plan, ({ cascades, isHidden }) => cascades && !isHidden);
  const referenced = wouldCascade === undefined ? '' : `when ${wouldCascade} then 'referenced'`;
  return [
    lock(sql, plan, rows),
    `update ${stage} as s set problem = case when coalesce(${ofRow(sql, plan, sql.hash(table.columns))}, ${ABSENT}) <> s.written_hash then 'written-since'
       ${referenced} else ${TAKEN} end where ${rows}`,
    sql.firing(sql.delete(byKey(table), stage, `${taken} and s.seen_hash = ${ABSENT} and ${sameKey(sql, plan)}`)),
    ...overwrite(sql, plan, 's.former', taken),
    // A trigger may have kept the row.
    `update ${stage} as s set problem = 'refused' where ${taken} and s.seen_hash = ${ABSENT} and ${ofRow(sql, plan, '1')} = 1`,
    `update ${stage} as s set written_hash = null, former = null, problem = null where ${taken}`,
  ];
};

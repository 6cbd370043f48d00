// Counts the staged rows of a table, and reads a few of them for people.
import { isUtf8 } from 'node:buffer';
import {
  counted,
  ROW_KINDS,
  type RowCounts,
  type RowKind,
  type RowProblem,
  type RowsJob,
  type SampleRow,
  type StagedTable,
  type TableSurvey,
} from '@holdfast/domain';
import type { Column, Row, RowsDialect, RowsSql } from './dialect.js';
import { countStaged, KIND, ofRow, requireStaged } from './stage.js';
import { isSameShape, planOf, type TablePlan } from './table-plan.js';

/** Which rows are shown, and how many at most. */
const samplesOf = (altered: string): (readonly [string, number])[] => [
  ['s.problem is not null', 100],
  [`s.problem is null and ${altered}`, 10],
  [`s.problem is null and ${KIND} = 'conflict' and not ${altered}`, 100],
  [`s.problem is null and ${KIND} = 'changed' and not ${altered}`, 10],
  [`s.problem is null and ${KIND} = 'missing' and not ${altered}`, 10],
];
const ALTERED = 'Not as in the past, as when a trigger has changed values:';
const VALUE_BYTES_MAX = 100;
const COLUMNS_MAX = 50;
const SAMPLES_CHARACTERS_MAX = 100_000;

/** The condition that a restore has left `s` with other values than it wrote. If the table has gained columns, only its row can tell. */
const isAltered = (sql: RowsSql, plan: TablePlan, isReadable: boolean): string => {
  const { columns, table } = plan;
  if (columns.length === table.columns.length) return 'coalesce(s.written_hash <> s.past_hash, false)';
  if (!isReadable || table.triggers.length === 0) return 'false';
  const differs = ofRow(sql, plan, `${sql.hash(table.columns)} = s.written_hash and ${sql.hash(columns)} <> s.past_hash`);
  return `(s.written_hash is not null and coalesce(${differs}, false))`;
};

export const surveyTable = async (dialect: RowsDialect, job: RowsJob, staged: StagedTable): Promise<TableSurvey> => {
  const [{ sql }, plan] = [dialect, planOf(staged)];
  const table = await dialect.describe(job, job.primary, plan.table.name);
  const columns = plan.columns.slice(0, COLUMNS_MAX);
  const isReadable = table !== undefined && !table.obstacle && isSameShape(table, plan.table);
  const altered = isAltered(sql, plan, isReadable);
  // One more than is shown, to see that a value goes on.
  const present = isReadable ? ofRow(sql, { ...plan, table }, sql.encode(columns, VALUE_BYTES_MAX + 1)) : 'null';
  const past = columns.map((_, at) => `left(${sql.field('s.past', at + 1)}, ${1 + 2 * (VALUE_BYTES_MAX + 1)})`).join(', ');
  return dialect.withWriter(job, plan.table, async (writer) => {
    await requireStaged(writer, plan);
    const sums = [
      ...ROW_KINDS.map((kind) => `count(case when ${KIND} = '${kind}' then 1 end) as ${sql.quote(kind)}`),
      'count(s.written_hash) as restored',
      'count(s.problem) as skipped',
    ];
    const [summed = {}] = await writer.query(`select ${sums.join(', ')} from ${plan.stage} as s where s.id > 0`);
    const counts = Object.fromEntries(Object.entries(summed).map(([name, count]) => [name, Number(count)])) as RowCounts;
    const samples: SampleRow[] = [];
    let characters = 0;
    for (const [where, limit] of samplesOf(altered)) {
      const rows = await writer.query(
        `select ${KIND} as kind, s.problem, s.written_hash, s.row_key, concat_ws(',', ${past}) as past, case when s.written_hash is null or ${altered} then ${present} end as present
         from (select * from ${plan.stage} as s where s.id > 0 and ${where} order by s.id limit ${limit}) as s order by s.id`,
      );
      samples.push(
        ...rows.map((row) => sampleOf(plan.key, columns, row)).filter((sample) => (characters += JSON.stringify(sample).length) <= SAMPLES_CHARACTERS_MAX),
      );
    }
    const count = counts.restored > 0 ? await countStaged(writer, plan, altered) : 0;
    const notes = staged.notes.filter((note) => !note.startsWith(ALTERED));
    return { counts, samples, notes: count === 0 ? notes : [...notes, `${ALTERED} ${counted(count, 'restored row')} of ${staged.name}.`] };
  });
};

const sampleOf = (keyColumns: readonly Column[], columns: readonly Column[], row: Row): SampleRow => {
  const [key, past] = [decoded(keyColumns, row['row_key'] as string), decoded(columns, row['past'] as string)];
  const present = typeof row['present'] === 'string' ? decoded(columns, row['present']) : undefined;
  const shown = (values: SampleRow['past']): SampleRow['past'] =>
    Object.fromEntries(Object.entries(values).filter(([name]) => !Object.hasOwn(key, name) && past[name] !== present?.[name]));
  const problem = (row['problem'] ?? undefined) as RowProblem | undefined;
  return { kind: row['kind'] as RowKind, isRestored: row['written_hash'] !== null, problem, key, past: shown(past), present: present && shown(present) };
};

const decoded = (columns: readonly Column[], encoded: string): SampleRow['past'] => {
  const fields = encoded.split(',');
  return Object.fromEntries(columns.map(({ name }, at) => [name, fields[at] ? textOf(Buffer.from(fields[at].slice(1), 'hex')) : null]));
};

/** Bytes that are no text are shown in hexadecimal. A cut may fall within a character of up to four bytes. */
const textOf = (bytes: Buffer): string => {
  const isCut = bytes.length > VALUE_BYTES_MAX;
  const starts = (isCut ? [0, 1, 2, 3] : [0]).map((less) => bytes.subarray(0, VALUE_BYTES_MAX - less));
  const text = starts.find((start) => isUtf8(start) && !start.includes(0))?.toString();
  return `${text ?? `0x${bytes.subarray(0, VALUE_BYTES_MAX).toString('hex')}`}${isCut ? '…' : ''}`;
};

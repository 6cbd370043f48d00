// Counts the staged rows of a table, and reads a few of them for people.
import { isUtf8 } from 'node:buffer';
import { ROW_KINDS, type RowCounts, type RowKind, type RowProblem, type RowsJob, type SampleRow, type TableSurvey } from '@holdfast/domain';
import type { Column, Row, RowsDialect } from './dialect.js';
import { KIND, ofRow, requireStaged } from './stage.js';
import { isSameShape, type TablePlan } from './table-plan.js';

/** Which rows are shown, and how many at most. */
const SAMPLES: readonly (readonly [string, number])[] = [
  ['s.problem is not null', 100],
  [`s.problem is null and ${KIND} = 'conflict'`, 100],
  [`s.problem is null and ${KIND} = 'changed'`, 10],
  [`s.problem is null and ${KIND} = 'missing'`, 10],
];
const VALUE_BYTES_MAX = 100;
const COLUMNS_MAX = 50;
const SAMPLES_CHARACTERS_MAX = 100_000;

export const surveyTable = async (dialect: RowsDialect, job: RowsJob, plan: TablePlan): Promise<TableSurvey> => {
  const { sql } = dialect;
  const table = await dialect.describe(job, job.primary, plan.table.name);
  const columns = plan.columns.slice(0, COLUMNS_MAX);
  // One more than is shown, to see that a value goes on.
  const present = table !== undefined && isSameShape(table, plan.table) ? ofRow(sql, { ...plan, table }, sql.encode(columns, VALUE_BYTES_MAX + 1)) : 'null';
  const past = columns.map((_, at) => `left(${sql.field('s.past', at + 1)}, ${1 + 2 * (VALUE_BYTES_MAX + 1)})`).join(', ');
  return dialect.withWriter(job, plan.table, async (writer) => {
    await requireStaged(writer, plan);
    const sums = [
      ...ROW_KINDS.map((kind) => `count(case when ${KIND} = '${kind}' then 1 end) as ${sql.quote(kind)}`),
      'count(s.written_hash) as restored',
      'count(s.problem) as skipped',
    ];
    const [counted = {}] = await writer.query(`select ${sums.join(', ')} from ${plan.stage} as s where s.id > 0`);
    const counts = Object.fromEntries(Object.entries(counted).map(([name, count]) => [name, Number(count)])) as RowCounts;
    const samples: SampleRow[] = [];
    let characters = 0;
    for (const [where, limit] of SAMPLES) {
      const rows = await writer.query(
        `select ${KIND} as kind, s.problem, s.written_hash, s.row_key, concat_ws(',', ${past}) as past, ${present} as present
         from (select * from ${plan.stage} as s where s.id > 0 and ${where} order by s.id limit ${limit}) as s order by s.id`,
      );
      samples.push(
        ...rows.map((row) => sampleOf(plan.key, columns, row)).filter((sample) => (characters += JSON.stringify(sample).length) <= SAMPLES_CHARACTERS_MAX),
      );
    }
    return { counts, samples };
  });
};

const sampleOf = (keyColumns: readonly Column[], columns: readonly Column[], row: Row): SampleRow => {
  const [key, past] = [decoded(keyColumns, row['row_key'] as string), decoded(columns, row['past'] as string)];
  const present = typeof row['present'] === 'string' && row['written_hash'] === null ? decoded(columns, row['present']) : undefined;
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

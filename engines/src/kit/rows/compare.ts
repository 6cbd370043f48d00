// Finds the rows that differ, and sets them aside on the primary. The copy's machine does the work, so no row passes through a worker.
import { bytesInWords, CommandFailed, type EngineNode, type PastCopy, type RowsJob, RowsRefused, type StagedTable } from '@holdfast/domain';
import { quoteForShell, readScript } from '@holdfast/infra/scripts';
import { BACKUP_INSPECTION, COPY_TIMEOUT_MS, hasRoomBesideKept, INSPECTION } from '../kept-data.js';
import type { Client, RowsDialect, TableShape, Writer } from './dialect.js';
import { isLookedUp, notesOnParents } from './parents.js';
import { ABSENT, byKey, ofRow, requireStaged, sameKey, stageColumns } from './stage.js';
import { BY_HAND, isSameShape, matchShapes, notesOf, planOf, refuseObstacle, type TablePlan } from './table-plan.js';

const COMPARE = readScript(import.meta.url, 'compare-rows.sh');
const BATCH = readScript(import.meta.url, 'batch-rows.pl');
const TOOL_TIMEOUT_MS = 60_000;
/** A line with a row's key and hash, while it is sorted and afterwards. */
const SORTED_ROW_BYTES = 200;
/** A staged row is hexadecimal, and is written again when it is restored, both times also to the log. */
const STAGED_COPIES = 6;
/** Errors of the script's clients that come again: of data, checks, syntax, logins, rights and limits. */
const FINAL_ERRORS = /ERROR:? +(?:(?:22|42|54|P0)\w{3}|23514|1054|1064|1142|1153|1301|2020|1045)\b|too large|password authentication failed/;

export const compareTables = async (dialect: RowsDialect, job: RowsJob, copy: PastCopy, names: readonly string[]): Promise<StagedTable[]> => {
  // Every refusal comes before the first scan.
  const pairs = new Map<string, { past: TableShape; present: TableShape | undefined; plan: Omit<TablePlan, 'total'> }>();
  for (const name of names) {
    const past = await dialect.describe(job, copy.server, name);
    if (past === undefined) {
      throw new RowsRefused('no-such-table', `The copy has no table ${name} in the database ${job.database}. Check both names, or choose another time.`);
    }
    const present = await dialect.describe(job, job.primary, past.name);
    const matched = matchShapes(past, present);
    await requireHeir(dialect, job, past, matched.table);
    const definition = present ? undefined : await dialect.define(job, copy, past);
    const plan = { ...matched, definition, stage: dialect.stageOf(job, matched.table, pairs.size + 1) };
    if (!pairs.has(past.name)) pairs.set(past.name, { past, present, plan });
  }
  const staged: StagedTable[] = [];
  const plans = [...pairs.values()].map(({ plan }) => plan);
  for (const [name, { past, present, plan }] of pairs) {
    const stage = async (writer: Writer): ReturnType<typeof stageTable> => {
      const found = await stageTable(dialect, { job, copy, writer, past }, plan);
      if (isLookedUp(plan, plans)) await writer.query(dialect.sql.indexKeys(plan.stage));
      return found;
    };
    const { total, added } = await dialect.withWriter(job, plan.table, stage, 'new');
    const notes = [...notesOf(past, present, [...pairs.keys()]), ...notesOnParents(plan, plans), ...(plan.definition?.notes ?? [])];
    staged.push({ name, isDropped: present === undefined, added, notes, details: { ...plan, total } satisfies TablePlan });
  }
  return staged;
};

/** What is read from the copy goes to today's owner, who may merely have taken the table's name. */
const requireHeir = async (dialect: RowsDialect, job: RowsJob, past: TableShape, { name, owner }: TableShape): Promise<void> => {
  if (owner === past.owner || (await dialect.actsAs?.(job, owner, past.owner))) return;
  throw new RowsRefused('schema-changed', `${name} belonged to ${past.owner}, and now belongs to ${owner}, who is no member of that role. ${BY_HAND}`);
};

interface Sides {
  readonly job: RowsJob;
  readonly copy: PastCopy;
  readonly writer: Writer;
  /** The table as the copy has it. */
  readonly past: TableShape;
}

const stageTable = async (dialect: RowsDialect, sides: Sides, plan: Omit<TablePlan, 'total'>): Promise<{ total: number; added: number }> => {
  const [{ sql }, { job, copy, writer, past }, { table, columns, key, stage }] = [dialect, sides, plan];
  const [open, close] = sql.streamed;
  const scan = `${open}select ${sql.encode(key)}, ${sql.hash(columns)} from ${table.quoted} as t${close};\n`;
  await requireRoom(copy.server, (past.rows + table.rows) * SORTED_ROW_BYTES, `to sort the keys of ${table.name}`);
  await dialect.makeStage(job, writer, stage, stageColumns);
  const files = {
    'past.sql': scan,
    'present.sql': plan.definition ? '' : scan,
    'read.batch': [
      `${open}with s (id, row_key, past_hash, seen_hash) as (values `,
      sql.rowWord,
      `) select s.id, s.row_key, s.past_hash, s.seen_hash, ${sql.encode(columns)} from s ${sql.lookUp} ${byKey(past)} on ${sameKey(sql, plan)}${close}`,
    ].join('\0'),
    'write.batch': [`insert into ${stage} (id, row_key, past_hash, seen_hash, past) values `, '', ''].join('\0'),
  };
  return withScript(dialect, sides, files, async (run) => {
    const [total = NaN, added = NaN, pastRows = NaN] = (await run('find')).split(' ').map(Number);
    await requireRoom(job.primary, (past.bytes * STAGED_COPIES * total) / Math.max(pastRows, 1), `for ${total} rows of ${table.name}`);
    await run('stage');
    await requireStaged(writer, { ...plan, total });
    return { total, added };
  });
};

/** Records each differing row as it was just after the mistake. A dropped table is given back whole. */
export const narrowTables = async (dialect: RowsDialect, job: RowsJob, copy: PastCopy, tables: readonly StagedTable[]): Promise<StagedTable[]> => {
  const { sql } = dialect;
  const [open, close] = sql.streamed;
  for (const plan of tables.filter(({ isDropped }) => !isDropped).map(planOf)) {
    const { table, stage, columns } = plan;
    const found = await dialect.describe(job, copy.server, table.name);
    const compared = (shape: TableShape): TableShape => ({
      ...shape,
      owner: '',
      columns: shape.columns.filter(({ name }) => columns.some((each) => each.name === name)),
    });
    if (found !== undefined && !isSameShape(compared(found), compared(table))) {
      throw new RowsRefused('schema-changed', `${table.name} had other columns at the end of the period. Choose another end, or compare without one.`);
    }
    if (found !== undefined) {
      refuseObstacle(found);
      await requireHeir(dialect, job, found, table);
    }
    const hash = found ? `coalesce(${ofRow(sql, { ...plan, table: found }, sql.hash(columns))}, ${ABSENT})` : ABSENT;
    const files = {
      'present.sql': `${open}select id, row_key from ${stage}${close};\n`,
      'read.batch': [`${open}with s (id, row_key) as (values `, sql.rowWord, `) select s.id, ${hash} from s${close}`].join('\0'),
      'write.batch': [`insert into ${stage} (id, after_hash) values `, '', ` ${sql.upsert('after_hash')}`].join('\0'),
    };
    await dialect.withWriter(job, table, async (writer) => {
      await requireStaged(writer, plan);
      await withScript(dialect, { job, copy, writer, past: found ?? table }, files, (run) => run('narrow'));
    });
  }
  return tables.map((table) => (table.isDropped ? table : { ...table, details: { ...planOf(table), isNarrowed: true } satisfies TablePlan }));
};

const requireRoom = async ({ machine, name }: EngineNode, bytes: number, purpose: string): Promise<void> => {
  if (await hasRoomBesideKept(machine, bytes)) return;
  throw new RowsRefused(
    'no-room-for-rows',
    `${name} needs about ${bytesInWords(bytes)} ${purpose}, which would nearly fill its disk. Free disk space, and try again.`,
  );
};

export const folderOf = ({ of }: PastCopy): string => (of === 'backup' ? BACKUP_INSPECTION : INSPECTION);

type Run = (step: 'find' | 'stage' | 'narrow') => Promise<string>;

/** The work folder lies within the inspection's, so whatever a killed worker leaves is removed with that. */
const withScript = async <T>(dialect: RowsDialect, sides: Sides, files: Readonly<Record<string, string>>, work: (run: Run) => Promise<T>): Promise<T> => {
  const { job, copy, writer } = sides;
  const { machine } = copy.server;
  const folder = `${folderOf(copy)}/compared-rows`;
  const [past, present] = [await dialect.readerOf(job, copy, sides.past), await writer.clientOn(copy.server)];
  await machine.run({ argv: ['sh', '-c', 'rm -rf "$1" && mkdir -m 700 "$1"', 'sh', folder], timeoutMs: TOOL_TIMEOUT_MS });
  const statements = Object.fromEntries(Object.entries(files).map(([name, text]) => [name, past.escape?.(text) ?? text]));
  const all = { ...statements, 'past.sh': starterOf(past, 'PAST_PASSWORD'), 'present.sh': starterOf(present, 'PRESENT_PASSWORD'), 'batch-rows.pl': BATCH };
  await Promise.all(Object.entries(all).map(([name, text]) => machine.writeFile(`${folder}/${name}`, text, { mode: 0o600 })));
  const run: Run = async (step) => {
    const env = { PAST_PASSWORD: past.password, PRESENT_PASSWORD: present.password };
    try {
      return (await machine.run({ argv: ['bash', '-c', COMPARE, 'bash', folder, step], env, timeoutMs: COPY_TIMEOUT_MS, signal: job.signal })).stdout;
    } catch (error) {
      if (!(error instanceof CommandFailed) || !FINAL_ERRORS.test(error.outputTail)) throw error;
      throw new RowsRefused('cannot-compare-rows', `${sides.past.name} could not be compared on ${copy.server.name}: ${error.outputTail.trim()}`);
    }
  };
  const result = await work(run);
  await machine.removePath(folder);
  return result;
};

const starterOf = ({ argv, passwordVariable, settings, escape }: Client, password: string): string =>
  `{ printf '%s\\n' ${quoteForShell([escape?.(settings) ?? settings])}; cat; } | ${passwordVariable}="$${password}" ${quoteForShell(argv)}\n`;

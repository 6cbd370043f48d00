// Copies the extensions' tables and sequences that differ between the sides. The servers compare them, and the worker holds one batch at a time.
import { z } from 'zod';
import { MigrationRefused } from '@holdfast/domain';
import { allEnded } from '@holdfast/infra/waiting';
import { inWords } from '../migration/catalog.js';
import { type Link, QUERY_CANCELED, SideFailed } from '../migration/links.js';
import { type Pair, withPair } from '../migration/replication.js';
import { quoteLiteral } from '../sql.js';
import { extensionTables, type Kept, NOT_CARRIED } from './extension-tables.js';

const BATCH_ROWS = 1_000;
/** Rows are read, deleted and inserted, and each may take as long as a statement. */
const PASSES = 3;

/** What both sides keep under one name, and the connections that may read and write it. */
interface Carried {
  readonly here: Kept;
  readonly there: Kept;
  /** Those that both versions have. Any other keeps its default. */
  readonly columns: string;
  readonly writer: Link;
  readonly reader: Link;
}

/** Runs work on these tables, and says what to do if it is too late for that, or a statement takes too long. */
type InTime = <T>(tables: readonly Carried[], work: () => Promise<T>) => Promise<T>;

const timeLimit = (database: string, timeoutMs: number): InTime => {
  const deadline = performance.now() + PASSES * timeoutMs;
  return async (tables, work) => {
    const tooSlow = (): Error => {
      const names = inWords(tables.map(({ there }) => there.name));
      return new MigrationRefused(`In ${database}, it took too long to copy the extension's data in ${names}. Delete rows there, and try again.`);
    };
    if (performance.now() > deadline) throw tooSlow();
    return work().catch((error: unknown) => {
      throw error instanceof SideFailed && error.sqlState === QUERY_CANCELED ? tooSlow() : error;
    });
  };
};

/** @param timeoutMs that of a statement on the pair's links */
export const carryExtensionData = async (pair: Pair, timeoutMs: number): Promise<void> => {
  const inTime = timeLimit(pair.database, timeoutMs);
  const [wanted, present] = await Promise.all([extensionTables(pair.writer), extensionTables(pair.reader)]);
  const carry = (unprivileged: Pair): Promise<void> => {
    const linksFor = ({ isOfUser }: Kept): Pair => (isOfUser ? unprivileged : pair);
    const carried = present.flatMap((there): Carried[] => {
      const here = wanted.find(({ name }) => name === there.name);
      if (!here || NOT_CARRIED.includes(here.name)) return [];
      const columns = here.columns.filter((column) => there.columns.includes(column)).join();
      return [{ here, there, columns, writer: linksFor(here).writer, reader: linksFor(there).reader }];
    });
    return carryDiffering(carried, inTime);
  };
  // Writes may be paused, so no further connections are opened without need.
  if (![...wanted, ...present].some(({ isOfUser }) => isOfUser)) return carry(pair);
  return withPair(pair.job, pair.database, pair.writer.side, carry, { isUnprivileged: true, timeoutMs });
};

const carryDiffering = async (carried: readonly Carried[], inTime: InTime): Promise<void> => {
  const differences = await allEnded(carried.map((each) => inTime([each], () => differs(each))));
  const differing = carried.filter((_, at) => differences[at]);
  for (const sequence of differing.filter(({ there }) => there.isSequence)) await copySequence(sequence);
  const names = new Set(differing.filter(({ there }) => !there.isSequence).map(({ there }) => there.name));
  // A table's rows can be deleted only after those that refer to them. The loop also visits the names that it adds.
  for (const name of names) for (const { there } of carried) if (there.refersTo.includes(name)) names.add(there.name);
  const tables = carried.filter(({ there }) => names.has(there.name));
  for (const [reader, own] of Map.groupBy(tables, (table) => table.reader)) await replaceRows(reader, own, inTime);
};

const differs = async ({ here, there, columns, writer, reader }: Carried): Promise<boolean> => {
  const digest = ({ rowSource }: Kept): string =>
    `select concat(count(*), ' ', sum(hashtextextended(row(kept.*)::text collate "C", 0))) from (select ${columns} from ${rowSource}) as kept`;
  const [[wanted], [present]] = await Promise.all([writer.texts(digest(here)), reader.texts(digest(there))]);
  return wanted !== present;
};

const SEQUENCE = { value: z.string(), isCalled: z.boolean() };

const copySequence = async ({ here: { name }, writer, reader }: Carried): Promise<void> => {
  const { value, isCalled } = await writer.row(`select last_value::text as value, is_called as "isCalled" from ${name}`, SEQUENCE);
  await reader.run(`select setval(${quoteLiteral(name)}, ${quoteLiteral(value)}, ${isCalled})`);
};

/**
 * The superuser deletes without triggers: that of postgis_topology reads users' relations, which can call their functions, and keeps rows that are in use.
 * Insertions fire them, as when a dump is restored. pg_cron needs that to reload its jobs.
 */
const deletionOf = ({ rowSource, isOfUser }: Kept): string =>
  isOfUser
    ? `delete from ${rowSource}`
    : `set local session_replication_role = replica; delete from ${rowSource}; set local session_replication_role to default`;

/** One transaction on each side. After a failure the links are closed, which ends them. */
const replaceRows = async (reader: Link, tables: readonly Carried[], inTime: InTime): Promise<void> => {
  const writers = [...new Set(tables.map(({ writer }) => writer))];
  const deletions = tables.toReversed().map(({ there }) => deletionOf(there));
  const emptied = inTime(tables, () => reader.run(['begin', ...deletions].join(';')));
  await allEnded([emptied, ...writers.map((writer) => writer.run('begin isolation level repeatable read'))]);
  for (const table of tables) await copyRows(table, inTime);
  await allEnded([...writers, reader].map((link) => link.run('commit')));
};

const copyRows = async (table: Carried, inTime: InTime): Promise<void> => {
  const { here, columns, writer } = table;
  await writer.run(`declare batches no scroll cursor for select to_json(kept.*)::text as result from (select ${columns} from ${here.rowSource}) as kept`);
  while (await inTime([table], () => copyBatch(table)));
  await writer.run('close batches');
};

/** Returns whether more rows may follow. */
const copyBatch = async ({ there: { name, refersTo }, columns, writer, reader }: Carried): Promise<boolean> => {
  // Rows that refer to each other must be inserted by one statement.
  const count = refersTo.includes(name) ? 'all' : BATCH_ROWS;
  const rows = (await writer.run(`fetch ${count} from batches`)).map((row) => String(row['result']));
  await reader.run(`insert into ${name} (${columns}) overriding system value
    select ${columns} from json_populate_recordset(null::${name}, ${quoteLiteral(`[${rows.join()}]`)}) on conflict do nothing`);
  return rows.length === count;
};

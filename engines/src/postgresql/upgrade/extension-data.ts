// The tables and sequences in which extensions keep users' data, such as pg_cron's jobs. Replication leaves them out.
import { z } from 'zod';
import { type ExtensionVersions, MigrationRefused } from '@holdfast/domain';
import { allEnded } from '@holdfast/infra/waiting';
import { belongsToExtension, inWords } from '../migration/catalog.js';
import type { Link } from '../migration/links.js';
import { type Pair, withPair } from '../migration/replication.js';
import { quoteLiteral } from '../sql.js';

const IS_OF_USER = 'not (select rolsuper from pg_roles r where r.oid = relowner)';

/**
 * An extension whose script runs with its creator's rights, such as pg_partman 5, leaves its tables to a user.
 * Even planning a query of such a table can call that user's functions, so the superuser never reads it.
 */
const KEPT = `
  select c.oid::regclass::text as name, relkind = 'S' as "isSequence", extname as extension, extversion as version,
    format('%s %s %s', case when relkind <> 'p' then 'only' end, c.oid::regclass, condition) as "rowSource",
    ${IS_OF_USER} as "isOfUser",
    array(select quote_ident(attname) from pg_attribute where attrelid = id and attnum > 0 and not attisdropped and attgenerated = '') as columns
  from pg_extension, unnest(extconfig, extcondition) as kept(id, condition), pg_class c where c.oid = id`;

const IS_KEPT = 'c.oid in (select unnest(extconfig) from pg_extension)';

/** Names those of these tables that belong to a user and meet a condition on `pg_class c`. */
export const keptByUsers = (condition: string): string => `select c.oid::regclass::text from pg_class c where ${IS_KEPT} and ${IS_OF_USER} and ${condition}`;

/**
 * A dump leaves out such a trigger, and either would act when the table's rows are replaced during a switch.
 * A plain foreign key to rows that come with the extension, such as those of spatial_ref_sys, does no harm.
 */
export const TIED_TO_KEPT = `
  select format('%I on %s', conname, conrelid::regclass) from pg_constraint join pg_class c on c.oid = confrelid
    where ${IS_KEPT} and (${IS_OF_USER} or confdeltype not in ('a', 'r')) and not ${belongsToExtension('pg_class', 'conrelid')}
  union all select format('%I on %s', tgname, tgrelid::regclass) from pg_trigger join pg_class c on c.oid = tgrelid
    where ${IS_KEPT} and not tgisinternal and (${IS_OF_USER} or tgfoid in (select p.oid from pg_proc p join pg_roles r on r.oid = proowner where not rolsuper))
      and not exists (select from pg_depend join pg_extension e on e.oid = refobjid
        where classid = 'pg_proc'::regclass and objid = tgfoid and deptype = 'e' and c.oid = any(extconfig))`;

const SHAPE = {
  name: z.string(),
  isSequence: z.boolean(),
  /** What follows FROM to name its own kept rows, without those of tables that inherit from it. */
  rowSource: z.string(),
  extension: z.string(),
  version: z.string(),
  isOfUser: z.boolean(),
  columns: z.array(z.string()),
};
type Kept = z.infer<z.ZodObject<typeof SHAPE>>;

/** Each after those that it refers to. */
const ORDER = `(with recursive referred(relation) as (
    select c.oid union select confrelid from referred join pg_constraint on conrelid = relation and contype = 'f')
  select count(*) from referred)`;

export const extensionData = (link: Link): Promise<Kept[]> => link.rows(`${KEPT} and extname <> 'timescaledb' order by ${ORDER}`, SHAPE);

/** pg_cron's log has no bound, and each side writes its own. */
const LOGS = ['cron.job_run_details', 'cron.runid_seq'];

/** What both sides keep under one name, and the connections that may read and write it. */
interface Carried {
  readonly here: Kept;
  readonly there: Kept;
  readonly writer: Link;
  readonly reader: Link;
}

export const carryExtensionData = async (pair: Pair): Promise<void> => {
  const [wanted, present] = await Promise.all([extensionData(pair.writer), extensionData(pair.reader)]);
  const carry = async (unprivileged: Pair): Promise<void> => {
    const linksFor = ({ isOfUser }: Kept): Pair => (isOfUser ? unprivileged : pair);
    const carried = present.flatMap((there): Carried[] => {
      const here = wanted.find(({ name }) => name === there.name);
      return here && !LOGS.includes(here.name) ? [{ here, there, writer: linksFor(here).writer, reader: linksFor(there).reader }] : [];
    });
    for (const extension of new Set(carried.map(({ here }) => here.extension))) await carryTogether(carried.filter(({ here }) => here.extension === extension));
  };
  // Writes may be paused, so no further connections are opened without need.
  if (![...wanted, ...present].some(({ isOfUser }) => isOfUser)) return carry(pair);
  return withPair(pair.job, pair.database, pair.writer.side, carry, { isUnprivileged: true });
};

/** A column that only one version has keeps its default. */
const compare = async ({ here, there, writer, reader }: Carried): Promise<{ columns: string; rows: string; isSame: boolean }> => {
  const columns = here.columns.filter((column) => there.columns.includes(column)).join();
  const select = ({ rowSource }: Kept): string => `select coalesce(json_agg(each), '[]') from (select ${columns} from ${rowSource}) as each`;
  const [[rows = '[]'], [copied]] = await Promise.all([writer.texts(select(here)), reader.texts(select(there))]);
  return { columns, rows, isSame: rows === copied };
};

/** An extension's tables may refer to each other, so if one differs, all are replaced. */
const carryTogether = async (carried: readonly Carried[]): Promise<void> => {
  const compared = await allEnded(carried.map(async (each) => ({ ...each.there, reader: each.reader, ...(await compare(each)) })));
  for (const { name, reader, rows } of compared.filter(({ isSequence, isSame }) => isSequence && !isSame)) {
    const state = `json_to_recordset(${quoteLiteral(rows)}) as s(last_value int8, is_called bool)`;
    await reader.run(`select setval(${quoteLiteral(name)}, last_value, is_called) from ${state}`);
  }
  const tables = compared.filter(({ isSequence }) => !isSequence);
  if (tables.every(({ isSame }) => isSame)) return;
  for (const [reader, own] of Map.groupBy(tables, (table) => table.reader)) {
    const inserts = own.map(
      ({ name, columns, rows }) => `insert into ${name} (${columns}) overriding system value
        select ${columns} from json_populate_recordset(null::${name}, ${quoteLiteral(rows)}) on conflict do nothing`,
    );
    // Statements that are sent together are one transaction.
    await reader.run([...own.toReversed().map(({ rowSource }) => `delete from ${rowSource}`), ...inserts].join(';'));
  }
};

/** An owner can add a table to an extension, or a column to its table. Neither its script nor a dump creates those, which shows on the target. */
export const refuseAdditions = async (database: string, source: Link, target: Link): Promise<void> => {
  const members = `select c.oid::regclass::text from pg_class c where relkind in ('r', 'p') and ${belongsToExtension('pg_class', 'c.oid')}`;
  const [tables, created] = await Promise.all([source.texts(`${members} and ${IS_OF_USER}`), target.texts(members)]);
  const [wanted, present] = await Promise.all([extensionData(source), extensionData(target)]);
  const addedColumns = wanted.flatMap(({ name, version, columns }) => {
    const there = present.find((each) => each.name === name && each.version === version);
    return columns.filter((column) => there?.columns.includes(column) === false).map((column) => `${name}.${column}`);
  });
  const added = [...tables.filter((name) => !created.includes(name)), ...addedColumns];
  if (added.length === 0) return;
  throw new MigrationRefused(
    `In ${database}, a live upgrade would lose these tables or columns, which were added to an extension: ${inWords(added)}. ` +
      'Release such a table with ALTER EXTENSION … DROP TABLE and drop such a column, or upgrade with --offline.',
  );
};

/**
 * Names the extensions of a database that keep rows, and would get another major version. Only their update scripts could convert the rows.
 * A user's table counts until a vacuum has removed its last row.
 */
export const unconvertedExtensions = async (source: Link, newVersions: ExtensionVersions): Promise<string[]> => {
  const found = new Set<string>();
  for (const { extension, version, name, rowSource, isOfUser } of await source.rows(`${KEPT} and relkind <> 'S'`, SHAPE)) {
    const next = newVersions[extension] ?? version;
    if (next.split('.')[0] === version.split('.')[0]) continue;
    const rows = isOfUser ? `where pg_relation_size(${quoteLiteral(name)}) > 0` : `from (select from ${rowSource}) as kept limit 1`;
    if ((await source.texts(`select 1 ${rows}`)).length > 0) found.add(`${extension} ${version} (${next})`);
  }
  return [...found];
};

// What a live upgrade could not carry of the extensions' tables, or only slowly.
import { type ExtensionVersions, MigrationRefused } from '@holdfast/domain';
import { belongsToExtension, inWords } from '../migration/catalog.js';
import { type Link, textArray } from '../migration/links.js';
import { quoteLiteral } from '../sql.js';
import { extensionTables, IS_OF_USER, NOT_CARRIED } from './extension-tables.js';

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

/** The limit is above the size of PostGIS's own rows in spatial_ref_sys. */
export const LARGE_KEPT = `
  select format('%s (%s)', c.oid::regclass, pg_size_pretty(bytes))
  from pg_class c, lateral (select sum(pg_table_size(id)) as bytes from (select c.oid union select relid from pg_partition_tree(c.oid)) as parts(id)) as size
  where ${IS_KEPT} and c.oid::regclass::text <> all(${textArray(NOT_CARRIED)}) and bytes > pg_size_bytes('16 MB')`;

/** A table that the extension's new version lacks was dropped by its makers, unless it belongs to a user. */
const membersExpectedIn = (versions: readonly string[]): string => `
  select c.oid::regclass::text from pg_class c
    join pg_depend on classid = 'pg_class'::regclass and objid = c.oid and deptype = 'e' join pg_extension e on e.oid = refobjid
  where relkind in ('r', 'p') and (${IS_OF_USER} or extname || ' ' || extversion = any(${textArray(versions)}))`;

/** An owner can add a table to an extension, or a column to its table. Neither its script nor a dump creates those, which shows on the target. */
export const refuseAdditions = async (database: string, source: Link, target: Link): Promise<void> => {
  const versions = await target.texts(`select extname || ' ' || extversion from pg_extension`);
  const [tables, created] = await Promise.all([
    source.texts(membersExpectedIn(versions)),
    target.texts(`select c.oid::regclass::text from pg_class c where ${belongsToExtension('pg_class', 'c.oid')}`),
  ]);
  const [wanted, present] = await Promise.all([extensionTables(source), extensionTables(target)]);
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
  for (const { extension, version, name, rowSource, isOfUser, isSequence } of await extensionTables(source)) {
    const next = newVersions[extension] ?? version;
    if (isSequence || next.split('.')[0] === version.split('.')[0]) continue;
    const rows = isOfUser ? `where pg_relation_size(${quoteLiteral(name)}) > 0` : `from (select from ${rowSource}) as kept limit 1`;
    if ((await source.texts(`select 1 ${rows}`)).length > 0) found.add(`${extension} ${version} (${next})`);
  }
  return [...found];
};

// What both sides are asked about their tables and definitions. The queries work on PostgreSQL 13 and newer, and give the same text on each version.
import { z } from 'zod';
import type { TableDifference } from '@holdfast/domain';
import { quoteIdentifier } from '../sql.js';
import { type Job, type Link, textArray } from './links.js';

/** A name in the catalogue. The server would shorten a longer one, which could then mean another object. */
export const NAME = z.string().refine((name) => name !== '' && Buffer.byteLength(name) < 64 && !name.includes('\0'));

export const belongsToExtension = (catalog: string, oid: string): string => `exists (select from pg_depend where classid = '${catalog}'::regclass and objid = ${oid} and deptype = 'e')`;

/** A source that is a Holdfast cluster has the administrator's functions in this schema. */
export const HAS_ADMINISTRATOR_SCHEMA = `exists (select from pg_proc p join pg_namespace s on s.oid = pronamespace where s.nspname = 'holdfast' and proname = 'create_extension')`;

/** For `pg_namespace n`. */
export const IS_USER_SCHEMA = `n.nspname !~ '^(pg_|information_schema$|holdfast_migration_|_timescaledb_|timescaledb_)' and (n.nspname <> 'holdfast' or not ${HAS_ADMINISTRATOR_SCHEMA})`;

/** The users' relations of all kinds, as `c`, in their schemas `n`. Further conditions follow with `and`. */
export const RELATIONS = `pg_class c join pg_namespace n on n.oid = c.relnamespace where ${IS_USER_SCHEMA} and not ${belongsToExtension('pg_class', 'c.oid')}`;
export const FUNCTIONS = `pg_proc p join pg_namespace n on n.oid = p.pronamespace where ${IS_USER_SCHEMA}
  and not exists (select from pg_depend where classid = 'pg_proc'::regclass and objid = p.oid and deptype in ('e', 'i'))`;

/** As users write it in `excludedTables`. */
export const PLAIN_NAME = `n.nspname || '.' || c.relname`;
export const QUOTED_NAME = `format('%I.%I', n.nspname, c.relname)`;

/** Excluding a partitioned table excludes its partitions. */
export const isExcluded = ({ source }: Job, oid = 'c.oid'): string =>
  source.excludedTables.length === 0
    ? 'false'
    : `${oid} in (select unnest(array(select relid::oid from pg_partition_tree(c.oid)) || c.oid) from ${RELATIONS} and ${PLAIN_NAME} = any(${textArray(source.excludedTables)}))`;

/** The tables whose changes are replicated. Partitions are published one by one. */
export const replicatedTables = (job: Job): string => `${RELATIONS} and c.relkind = 'r' and c.relpersistence = 'p' and not ${isExcluded(job)}`;

const IS_IDENTITY_INDEX = `i.indrelid = c.oid and i.indisvalid and i.indimmediate and case c.relreplident when 'd' then i.indisprimary when 'i' then i.indisreplident else false end`;
const COLUMNS = `pg_attribute a where a.attrelid = c.oid and a.attnum > 0 and not a.attisdropped`;

/** Whether the column `a` is or contains a type without a default operator class, such as json or point. Domains, arrays and composite types are unfolded. */
const LACKS_EQUALITY = `exists (
  with recursive parts(type) as (
    select a.atttypid union
    select part from parts join pg_type t on t.oid = type, lateral (
      select t.typbasetype where t.typtype = 'd' union all select t.typelem where t.typtype = 'b' and t.typcategory = 'A'
      union all select atttypid from pg_attribute where attrelid = t.typrelid and attnum > 0 and not attisdropped) as contained(part))
  select from parts join pg_type t on t.oid = type where t.typtype = 'b' and t.typcategory <> 'A' and not exists (
    select from pg_opclass join pg_am m on m.oid = opcmethod where opcdefault and amname in ('btree', 'hash')
      and (opcintype = t.oid or opcintype in (select casttarget from pg_cast where castsource = t.oid and castmethod = 'b' and castcontext = 'i'))))`;

/**
 * Once such a table is published, its UPDATE and DELETE fail: it has no replica identity, or, from version 18 on, one with a generated column. Or they
 * cannot be applied, because whole rows must be compared and a type has no equality.
 */
export const LACKS_IDENTITY = `case when c.relreplident = 'f'
  then exists (select from ${COLUMNS} and (a.attgenerated <> ''
    or not exists (select from pg_index where indrelid = c.oid and indisprimary and indimmediate) and ${LACKS_EQUALITY}))
  else not exists (select from pg_index i where ${IS_IDENTITY_INDEX} and not exists (select from ${COLUMNS} and a.attgenerated <> '' and a.attnum = any(i.indkey))) end`;

/** The binary form of other types may hold object IDs, which differ between servers, or may not exist. */
const HAS_PORTABLE_BINARY = `exists (select from pg_type t left join pg_type e on e.oid = t.typelem where t.oid = a.atttypid
  and (t.typtype = 'e' or t.oid < 10000 and t.typtype <> 'c' and t.typname !~ '^_?reg' and coalesce(e.typsend, t.typsend)::oid <> 0))`;

/** The operators of other types are not in the search path. Text in SQL_ASCII may not be UTF-8, in which keys are passed. */
const IS_BUILT_IN = `exists (select from pg_type t where t.oid = a.atttypid and (t.oid < 10000 or t.typtype = 'e')
  and (a.attcollation = 0 or current_setting('server_encoding') <> 'SQL_ASCII'))`;

const TABLE = {
  schema: NAME,
  name: NAME,
  columns: z.array(NAME),
  /** The primary key, or the index of the replica identity. Empty if there is none that can be used. */
  key: z.array(NAME),
  isBinary: z.boolean(),
  isExcluded: z.boolean(),
  isUnlogged: z.boolean(),
  pages: z.int(),
  bytes: z.number(),
  /** An estimate. */
  rows: z.number(),
};
export type Table = z.infer<z.ZodObject<typeof TABLE>>;

export const quotedName = ({ schema, name }: Pick<Table, 'schema' | 'name'>): string => `${quoteIdentifier(schema)}.${quoteIdentifier(name)}`;

/** All tables with rows of their own, the largest first. Generated columns are left out. */
export const tablesOf = (job: Job, link: Link): Promise<Table[]> =>
  link.rows(
    `select n.nspname as schema, c.relname as name, array(select attname from ${COLUMNS} and attgenerated = '' order by attnum) as columns,
       coalesce((select array(select attname from ${COLUMNS} and attnum = any(indkey[0:indnkeyatts - 1]) order by array_position(indkey::int2[], attnum)) from pg_index i
                 where indrelid = c.oid and (indisprimary or indisreplident) and not exists (select from ${COLUMNS} and attnum = any(indkey) and not ${IS_BUILT_IN})
                 order by indisprimary desc limit 1), '{}') as key,
       not exists (select from ${COLUMNS} and not ${HAS_PORTABLE_BINARY}) as "isBinary", ${isExcluded(job)} as "isExcluded", relpersistence = 'u' as "isUnlogged",
       coalesce(pg_relation_size(c.oid), 0) / current_setting('block_size')::int as pages, coalesce(pg_table_size(c.oid), 0) as bytes,
       greatest(reltuples::bigint, pg_stat_get_live_tuples(c.oid)) as rows
     from ${RELATIONS} and relkind = 'r' order by bytes desc, 1, 2`,
    TABLE,
  );

const listOf = (expression: string, from: string): string => `array(select (${expression}) collate "C" from ${from} order by 1)::text`;
const digestOf = (text: string): string => `hashtextextended((${text}) collate "C", 0)::text`;

/** Expressions are compared by their objects' names only: each version prints them in its own way. Version 18 has no unlogged partitioned tables. */
const ASPECT = `case aspect
    when 'columns' then relkind::text || (relkind = 'r' and relpersistence = 'u')::text
      || ${listOf(`format('%I %s %s %s %s %s', attname, format_type(atttypid, atttypmod), attnotnull, atthasdef, attidentity, attgenerated)`, COLUMNS)}
    when 'indexes' then relreplident::text || ${listOf(`format('%s %s', indexrelid::regclass, indisunique)`, 'pg_index where indrelid = c.oid and indisvalid')}
    when 'constraints' then ${listOf(`format('%I %s', conname, contype)`, `pg_constraint where conrelid = c.oid and contype <> 'n' and conparentid = 0`)}
    when 'triggers' then ${listOf('tgname::text', `pg_trigger where tgrelid = c.oid and not tgisinternal and tgparentid = 0 and tgname !~ '^holdfast_migration_'`)}
    else relrowsecurity::text || ${listOf('polname::text', 'pg_policy where polrelid = c.oid')} end`;

const DEFINITIONS = `
  select ${PLAIN_NAME} as object, aspect, ${digestOf(ASPECT)} as digest
  from unnest('{columns,indexes,constraints,triggers,policies}'::text[]) as aspect, ${RELATIONS} and relkind in ('r', 'p', 'v', 'm', 'f', 'S', 'c')
  union all
  select p.oid::regprocedure::text, 'statements', ${digestOf('prosrc')} from ${FUNCTIONS}
  union all
  select t.oid::regtype::text, 'values', ${digestOf('array(select enumlabel from pg_enum where enumtypid = t.oid order by enumsortorder)::text')}
  from pg_type t join pg_namespace n on n.oid = typnamespace where typtype = 'e' and ${IS_USER_SCHEMA} and not ${belongsToExtension('pg_type', 't.oid')}`;

/** Relations, functions and enumerated types that differ between the sides. */
export const differingDefinitions = async (links: readonly [Link, Link]): Promise<Pick<TableDifference, 'table' | 'problem'>[]> => {
  const read = async (link: Link): Promise<Map<string, Map<string, string>>> => {
    const objects = new Map<string, Map<string, string>>();
    for (const { object, aspect, digest } of await link.rows(DEFINITIONS, { object: z.string(), aspect: z.string().max(20), digest: z.string() })) {
      objects.set(object, (objects.get(object) ?? new Map<string, string>()).set(aspect, digest));
    }
    return objects;
  };
  const [one, other] = await Promise.all([read(links[0]), read(links[1])]);
  return [...new Set([...one.keys(), ...other.keys()])].sort().flatMap((table) => {
    const [here, there] = [one.get(table), other.get(table)];
    if (!here || !there) return { table, problem: `It exists only on the ${links[here ? 0 : 1].side}.` };
    const aspects = [...here.keys()].filter((aspect) => here.get(aspect) !== there.get(aspect));
    return aspects.length === 0 ? [] : { table, problem: `Its ${aspects.join(' and ')} differ.` };
  });
};

const NAMES_SHOWN = 10;
export const firstFew = <T>(names: readonly T[]): T[] => names.slice(0, NAMES_SHOWN);
export const inWords = (names: readonly string[]): string => firstFew(names).join(', ') + (names.length > NAMES_SHOWN ? ` and ${names.length - NAMES_SHOWN} more` : '');

export const relations = (condition: string): string => `select ${QUOTED_NAME} from ${RELATIONS} and ${condition}`;

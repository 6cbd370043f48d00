// What the catalogue says about a table. The superuser asks, so nothing here reads a user's rows.
import { type EngineNode, type RowsJob, RowsRefused } from '@holdfast/domain';
import type { TableShape } from '../../kit/rows/dialect.js';
import { listed } from '../../kit/rows/table-plan.js';
import { withSession } from '../sql.js';
import { lacksDatabase } from './writer.js';

const nameOf = (oid: string): string => `(select nspname || '.' || relname from pg_class x join pg_namespace y on y.oid = relnamespace where x.oid = ${oid})`;
const columnOf = (table: string, number: string): string => `(select attname from pg_attribute where attrelid = ${table} and attnum = ${number})`;

/** Any user who may create operators in a schema could add one there that fits a domain or a subtype better. */
const equalityOf = (operator: string): string => {
  const cast = (type: string): string => `case when oprnamespace = 'pg_catalog'::regnamespace then '' else '::' || format_type(${type}, -1) end`;
  return `(select array[format('operator(%s.%s)', oprnamespace::regnamespace, oprname), ${cast('oprleft')}, ${cast('oprright')}] from pg_operator where oid = ${operator})`;
};

/** The primary key, or else the oldest unique index on plain columns without nulls. Each column comes with the index's own equality. */
const KEY = `
  select k.attnum, k.place, (
      select ${equalityOf('amopopr')}
      from pg_opclass join pg_amop on amopfamily = opcfamily and amoplefttype = opcintype and amoprighttype = opcintype and amopstrategy = 3
      where pg_opclass.oid = k.class) as equals
  from (
    select * from pg_index i where indrelid = (select oid from chosen) and indisunique and indisvalid and indpred is null and indexprs is null and not indisexclusion
      and not exists (select from pg_attribute where attrelid = indrelid and attnum = any (indkey[0:indnkeyatts - 1]) and (not attnotnull or attgenerated <> ''))
    order by indisprimary desc, indexrelid limit 1
  ) i, unnest(indkey[0:indnkeyatts - 1], indclass[0:]) with ordinality as k (attnum, class, place)`;

/** The types of its columns, and those of which they are made. */
const TYPES = `
  select atttypid as id, attnum in (select attnum from key) as "isOfKey" from pg_attribute where attrelid = (select oid from chosen) and attnum > 0
  union select part, "isOfKey" from types join pg_type t on t.oid = id, unnest(array[typbasetype, typelem]
    || array(select atttypid from pg_attribute where attrelid = typrelid) || array(select rngsubtype from pg_range where t.oid in (rngtypid, rngmultitypid))) as part`;

/** A type's owner can add a check or a cast at any time. Merely comparing would run it with the rights of the table's owner. */
const OBSTACLE = `case
  when relkind not in ('r', 'p') then 'it is not a table.'
  when relkind = 'r' and exists (select from pg_inherits where inhparent = c.oid) then 'other tables inherit from it, as the chunks of a hypertable do.'
  when relpersistence <> 'p' then 'it is unlogged, so no copy has its rows.'
  when relkind = 'r' and relam <> (select oid from pg_am where amname = 'heap') then 'it is not stored as a heap.'
  when relforcerowsecurity then 'row security is forced on its owner, or was then.'
  when exists (select from pg_rewrite where ev_class = c.oid) then 'it has rules, which would rewrite the statements.'
  when exists (select from pg_roles where (rolsuper or rolreplication) and pg_has_role(relowner, oid, 'member')) then 'a superuser owns it.'
  when pg_get_userbyid(relowner) ~ '^pg_' then 'a predefined role owns it.'
  when exists (select from types join pg_type t on t.oid = id where "isOfKey" and not pg_has_role(typowner, relowner, 'member'))
    then 'the type of its key belongs to another user, whose code would run as the table''s owner.'
  when exists (select from types join pg_cast on casttarget = id and castsource = 'text'::regtype join pg_proc p on p.oid = castfunc
      where not pg_has_role(proowner, relowner, 'member'))
    then 'a cast from text to the type of a column would run another user''s function as the table''s owner.'
  end`;

/** Sequences that count upwards, and that its columns own or have in their defaults. */
const SEQUENCES = `
  select seqrelid::regclass::text as quoted, coalesce(pg_sequence_last_value(seqrelid), seqstart - 1)::text as "lastValue" from pg_sequence
  where seqincrement > 0 and not seqcycle and seqrelid in (
    select objid from pg_depend where classid = 'pg_class'::regclass and refclassid = 'pg_class'::regclass and refobjid = c.oid
    union select refobjid from pg_depend join pg_attrdef on classid = 'pg_attrdef'::regclass and objid = pg_attrdef.oid where adrelid = c.oid)`;

const PARTITIONS = 'select relid::oid from pg_partition_tree(c.oid)';

const REFERENCES = `
  select ${nameOf('conrelid')} as table, conrelid::regclass::text as quoted, confdeltype in ('c', 'n', 'd') as cascades,
    (select not has_table_privilege(c.relowner, r.oid, 'select') or not has_schema_privilege(c.relowner, r.relnamespace, 'usage')
        or r.relrowsecurity and (r.relforcerowsecurity or not pg_has_role(c.relowner, r.relowner, 'usage')) and not (select rolbypassrls from pg_roles where oid = c.relowner)
      from pg_class r where r.oid = conrelid) as "isHidden",
    (select json_agg(json_build_array(${columnOf('conrelid', 'own')}, ${columnOf('confrelid', 'other')}, ${equalityOf('equals')}))
      from unnest(conkey, confkey, conpfeqop) as k (own, other, equals)) as columns
  from pg_constraint where contype = 'f'
    and (confrelid = c.oid and (conparentid = 0 or c.relispartition) or conparentid = 0 and confrelid in (${PARTITIONS}))`;

const COLUMNS = `
  select attname as name, format_type(atttypid, atttypmod) as type, attnotnull and not atthasdef and attidentity = '' as "isRequired",
    attidentity = 'a' as "isFixed", (select equals from key where key.attnum = a.attnum) as equals,
    case when attcollation = 0 then '' else 'collate ' || attcollation::regcollation end as collation
  from pg_attribute a where attrelid = c.oid and attnum > 0 and not attisdropped and attgenerated = '' order by attnum`;

const all = (query: string): string => `(select coalesce(json_agg(found), '[]') from (${query}) as found)`;

/** A table without statistics counts as having a row in every 100 bytes. */
const SHAPE = `
  with recursive chosen as (
    select c.oid from pg_class c join pg_namespace n on n.oid = relnamespace
    where $1::text in (nspname || '.' || relname, case when nspname = 'public' then relname::text end) order by nspname = 'public' limit 1
  ), key as (${KEY}), types as (${TYPES})
  select ${nameOf('c.oid')} as name, c.oid::regclass::text as quoted, pg_get_userbyid(relowner)::text as owner, ${OBSTACLE} as obstacle, size.*,
    ${all(COLUMNS)} as columns, ${all(REFERENCES)} as references, ${all(SEQUENCES)} as sequences,
    array(select ${columnOf('c.oid', 'key.attnum')}::text from key order by place) as key,
    array(select distinct tgname::text from pg_trigger
      where (tgrelid = c.oid or tgrelid in (${PARTITIONS})) and not tgisinternal and tgenabled in ('O', 'A') order by 1) as triggers,
    array(select ${nameOf('confrelid')} from pg_constraint where contype = 'f' and conrelid = c.oid and conparentid = 0) as parents
  from pg_class c, lateral (
    select sum(pg_table_size(p.oid))::float8 as bytes, sum(case when p.reltuples > 0 then p.reltuples else pg_relation_size(p.oid) / 100 end)::float8 as rows
    from pg_class p where p.oid = c.oid and p.relkind <> 'p' or p.oid in (select relid from pg_partition_tree(c.oid) where isleaf)
  ) size where c.oid = (select oid from chosen)`;

export const describeTable = async ({ credentials, database }: RowsJob, server: EngineNode, table: string): Promise<TableShape | undefined> => {
  try {
    return await withSession(server, { ...credentials.superuser, database }, async (session) => {
      await session.query('set jit = off');
      return (await session.query(SHAPE, [table]))[0] as TableShape | undefined;
    });
  } catch (error) {
    if (!lacksDatabase(error)) throw error;
    return undefined;
  }
};

/** Returns sentences on what was dropped with a table, and is not made again. Throws RowsRefused if it cannot be made alone. */
export const surroundingsOf = ({ credentials, database }: RowsJob, server: EngineNode, { name, quoted }: TableShape): Promise<string[]> =>
  withSession(server, { ...credentials.superuser, database }, async (session) => {
    const isOfTree = `oid = $1::regclass and (relkind = 'p' or exists (select from pg_inherits where inhrelid = oid))`;
    if ((await session.query(`select from pg_class where ${isOfTree}`, [quoted])).length > 0) {
      const remedy = 'Create it empty, and compare it again.';
      throw new RowsRefused('table-not-supported', `${name} was partitioned, a partition or inherited columns, so Holdfast cannot make it again. ${remedy}`);
    }
    const note = async (sentence: string, query: string): Promise<string[]> => {
      const names = (await session.query<{ name: string }>(`${query} = $1::regclass order by 1`, [quoted])).map((row) => row.name);
      return names.length === 0 ? [] : [`${sentence}: ${listed(names)}.`];
    };
    return [
      ...(await note(
        `Views that were dropped with ${name} are not made again`,
        `select distinct ${nameOf('ev_class')} as name from pg_depend join pg_rewrite on classid = 'pg_rewrite'::regclass and objid = pg_rewrite.oid
         where refclassid = 'pg_class'::regclass and refobjid`,
      )),
      ...(await note(
        `Consumers get no change of ${name} until you add it to these publications again`,
        'select pubname as name from pg_publication p join pg_publication_rel on prpubid = p.oid where prrelid',
      )),
      ...(await note(`Statistics objects of ${name} are not made again`, 'select stxname as name from pg_statistic_ext where stxrelid')),
    ];
  });

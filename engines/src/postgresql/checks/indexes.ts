import type { FindingRemedy, Observation, SeenIndex, UseMarks } from '@holdfast/domain';
import { CHECKED_MAX } from '../../kit/checks.js';
import { oneRow, type Session } from '../sql.js';

const majorOf = async (session: Session): Promise<number> =>
  (await oneRow<{ major: number }>(session, `select current_setting('server_version_num')::int / 10000 as major`)).major;

/** pg_get_indexdef would lock each table, so expressions are compared as stored, without their positions in the statement. */
const hashOf = (tree: string): string => `coalesce(hashtextextended(regexp_replace(${tree}::text, ':location -?[0-9]+', '', 'g'), 0), 0)`;

/** Also true for other parents in such a database, for which a hypertable's remedies work too. */
const IS_HYPERTABLE = `t.relkind = 'r' and t.relhassubclass and exists (select from pg_extension where extname = 'timescaledb')`;

/** TimescaleDB reports no progress for the hypertable of such a build. */
const IS_BUILT_BY_CHUNK = `indexrelid in (select relation from pg_locks join pg_stat_activity using (pid)
  where relation is not null and datname = current_database() and state = 'active' and query ~* 'transaction_per_chunk')`;

/**
 * A partition's index counts as part of its parent's, with which alone it can be dropped. So do the indexes of TimescaleDB's chunks.
 * The index of a foreign key may wait for months for the deletion of a referenced row, which without it would scan the whole table.
 */
const indexesSql = (major: number): string => `
  with parts as (
    select pg_partition_root(oid)::oid as root, sum(relpages) as pages from pg_class where relkind = 'i' and relispartition group by 1
  )
  select indexrelid::text as id, indexrelid::regclass::text as name, indrelid::regclass::text as table, indisvalid as "isValid", indisunique as "isUnique",
    concat_ws(' ', case when ${IS_HYPERTABLE} then 'H' else i.relkind::text end, i.relam, indimmediate, ${major >= 15 ? 'indnullsnotdistinct,' : ''}
      ${hashOf('indexprs')}, ${hashOf('indpred')}, (indkey::int2[])[indnkeyatts:]) as form,
    indkey::text as keys, indclass::text as classes, indcollation::text as collations, indoption::text as options,
    i.relam = (select oid from pg_am where amname = 'btree') as "servesPrefixes",
    indisreplident or indisclustered or i.relispartition or indexrelid in (select conindid from pg_constraint) as "isRequired",
    t.relkind = 'r' and t.relhassubclass
      or (indrelid, indkey[0]) in (select conrelid, unnest(conkey) from pg_constraint where contype = 'f') as "worksUncounted",
    coalesce(parts.pages, i.relpages)::float8 * current_setting('block_size')::int as bytes
  from pg_index join pg_class i on i.oid = indexrelid join pg_class t on t.oid = indrelid left join parts on root = indexrelid
  where indexrelid >= 16384 and t.relkind in ('r', 'm', 'p') and t.relpersistence <> 't' and not (i.relispartition and indisvalid)
    and t.relnamespace not in (select oid from pg_namespace where nspname ~ '^_timescaledb_')
    and indrelid not in (select objid from pg_depend where classid = 'pg_class'::regclass and deptype = 'e')
    and (indisvalid or indrelid not in (select relid from pg_stat_progress_create_index where datname = current_database()) and not ${IS_BUILT_BY_CHUNK})
  order by indisvalid, bytes desc limit ${CHECKED_MAX.indexes + 1}`;

type IndexRow = Omit<SeenIndex, 'columns'> & Record<'keys' | 'classes' | 'collations' | 'options', string> & { isValid: boolean };

export const readIndexes = async (
  session: Session,
  database: string,
  skip: (reason: string) => void,
): Promise<{ valid: SeenIndex[]; invalid: Observation[] }> => {
  const rows = await session.query<IndexRow>(indexesSql(await majorOf(session)));
  if (rows.length > CHECKED_MAX.indexes) skip(`Only the ${CHECKED_MAX.indexes} largest indexes are read.`);
  const [valid, invalid] = [[] as SeenIndex[], [] as Observation[]];
  for (const { keys, classes, collations, options, isValid, ...index } of rows) {
    const [numbers, collated, ordered] = [keys.split(' '), collations.split(' '), options.split(' ')];
    const columns = classes.split(' ').map((operators, at) => [numbers[at], operators, collated[at], ordered[at]].join());
    if (isValid) valid.push({ ...index, columns });
    else invalid.push({ type: 'invalid-index', database, name: index.name, table: index.table, remedy: repairing(index) });
  }
  return { valid, invalid };
};

type Named = Pick<SeenIndex, 'name' | 'form'>;

const isPartitioned = ({ form }: Named): boolean => form.startsWith('I');
const isOfHypertable = ({ form }: Named): boolean => form.startsWith('H');

const BLOCKS = 'That locks every partition, and all queries queue behind it while it waits, so set lock_timeout first.';

export const dropping = (index: Named, advice: string): FindingRemedy =>
  isPartitioned(index) || isOfHypertable(index)
    ? { advice: `${advice} ${BLOCKS}`, statement: `DROP INDEX ${index.name};` }
    : { advice, statement: `DROP INDEX CONCURRENTLY ${index.name};` };

const repairing = (index: Named): FindingRemedy => {
  if (isPartitioned(index)) return { advice: 'A partition lacks its part. Create that, and add it with ALTER INDEX … ATTACH PARTITION.' };
  if (isOfHypertable(index)) return dropping(index, 'Its build failed or was interrupted. Drop it, remove the cause, and create it again.');
  if (/_cc(?:new|old)\d*"?$/.test(index.name)) return dropping(index, 'An interrupted REINDEX has left it behind. Drop it.');
  const advice = 'Its build failed or was interrupted. Remove the cause, such as duplicate values, and build it again; or drop it.';
  return { advice, statement: `REINDEX INDEX CONCURRENTLY ${index.name};` };
};

/** The time of the last scan, or else of the last reset, tells a count from the same count after a reset. */
const usesSql = (major: number): string => `
  select id::text, concat_ws(' ', sum(pg_stat_get_numscans(part)), extract(epoch from ${
    major >= 16 ? 'max(pg_stat_get_lastscan(part))' : '(select stats_reset from pg_stat_database where datname = current_database())'
  })) as mark
  from (select oid as part, case when relispartition then pg_partition_root(oid)::oid else oid end as id from pg_class where relkind = 'i') as parts
  where id = any($1::oid[]) group by id having sum(pg_stat_get_numscans(part)) > 0`;

export const readUses = async (session: Session, nodeName: string, ids: readonly string[]): Promise<UseMarks> => {
  const { counts } = await oneRow<{ counts: boolean }>(session, `select current_setting('track_counts')::bool as counts`);
  if (!counts) throw new Error(`${nodeName} counts no uses, because track_counts is off.`);
  const rows = await session.query<{ id: string; mark: string }>(usesSql(await majorOf(session)), [ids]);
  return new Map(rows.map(({ id, mark }) => [id, mark]));
};

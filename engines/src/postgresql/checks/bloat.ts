import { FINDING_LIMITS, type Observation } from '@holdfast/domain';
import { CHECKED_MAX } from '../../kit/checks.js';
import type { Session } from '../sql.js';

/**
 * The largest tables and B-tree indexes, with the average width of a row as ANALYZE last saw it. Nothing is opened or locked.
 * Indexes on expressions keep their statistics under their own id. A partial index often leaves out just the rows with nulls.
 */
const LARGEST = `
  with largest as (
    select oid, relkind, relpages, reltuples, reloptions from pg_class
    where relkind in ('r', 'm', 'i') and relpersistence <> 't' and oid >= 16384 and relpages > 0
      and relam in (select oid from pg_am where amname in ('heap', 'btree')) order by relpages desc limit ${CHECKED_MAX.largest}
  )
  select oid::regclass::text as name, relkind = 'i' as "isIndex", relpages::float8 as pages, reltuples::float8 as rows, width, columns,
    current_setting('block_size')::int as "pageBytes", (select option_value from pg_options_to_table(reloptions) where option_name = 'fillfactor') as fill
  from largest left join pg_index on indexrelid = oid, lateral (
    select case when count(*) = count(stawidth) then sum(stawidth * case when indpred is null then 1 - stanullfrac else 1 end)::float8 end as width,
      count(*)::int as columns
    from pg_attribute left join pg_statistic on not stainherit
      and starelid = case when indkey[attnum - 1] > 0 then indrelid else attrelid end and staattnum = coalesce(nullif(indkey[attnum - 1], 0), attnum)
    where attrelid = largest.oid and attnum > 0 and not attisdropped
  ) as statistics`;

type Relation = { name: string; isIndex: boolean; pages: number; rows: number; width: number | null; columns: number; pageBytes: number; fill: string | null };

const TABLE_ADVICE =
  'New rows will reuse the space. To give it back, rewrite the table: this statement locks out even readers and needs room for a copy. ' +
  'It frees nothing while the cleanup of old rows is held back. The extension pg_repack does it without that lock.';
const INDEX_ADVICE = 'Build it anew. Reads and writes go on meanwhile.';

const aligned = (bytes: number): number => Math.ceil(bytes / 8) * 8;

/** Compares each relation with the pages that its rows need. Unlike the count of dead rows, that survives a vacuum and a failover. */
export const readBloat = async (session: Session, database: string, skip: (reason: string) => void): Promise<Observation[]> =>
  (await session.query<Relation>(LARGEST)).flatMap(({ name, isIndex, pages, rows, width, columns, pageBytes, fill }): Observation[] => {
    const bytes = pages * pageBytes;
    if (rows < 0 || (width === null && rows > 0)) {
      if (bytes >= FINDING_LIMITS.wastedBytes) skip(`${name} has no statistics yet. Run ANALYZE.`);
      return [];
    }
    // A line pointer, a header, and the values with a byte of padding each.
    const rowBytes = 4 + (isIndex ? 8 : aligned(23 + columns / 8)) + aligned((width ?? 0) + (isIndex ? 0 : columns));
    const rowsPerPage = Math.max(1, Math.floor(((pageBytes - 40) * Number(fill ?? (isIndex ? 90 : 100))) / 100 / rowBytes));
    const wastedBytes = Math.max(0, pages - 1 - Math.ceil(rows / rowsPerPage)) * pageBytes;
    const remedy = isIndex
      ? { advice: INDEX_ADVICE, statement: `REINDEX INDEX CONCURRENTLY ${name};` }
      : { advice: TABLE_ADVICE, statement: `VACUUM (FULL, ANALYZE) ${name};` };
    return [{ type: 'space', database, name: `The ${isIndex ? 'index' : 'table'} ${name}`, bytes, wastedBytes, remedy }];
  });

// What the catalog shows of a schema change. No query here takes a lock on users' tables.
import type { StatementMeasure, TableLock } from '@holdfast/domain';
import { oneRow, type Session } from '../sql.js';

const OF_USERS = `nspname !~ '^(pg_|information_schema$|_timescaledb_|holdfast_rows_)'`;

/** By name, since new objects get other OIDs on a copy. Partitions come and go by themselves. */
const FINGERPRINT = `
  with spaces as (select oid, nspname from pg_namespace where ${OF_USERS}),
  relations as (
    select c.oid, nspname || '.' || relname as name, relkind, relpersistence from pg_class c join spaces s on s.oid = relnamespace where not relispartition
      and not exists (select from pg_index join pg_class t on t.oid = indrelid where indexrelid = c.oid and t.relispartition)),
  parts(part) as (
    select nspname::text from spaces
    union all select concat_ws(' ', name, relkind, relpersistence, (select indisvalid from pg_index where indexrelid = r.oid)) from relations r
    union all select concat_ws(' ', name, attname, format_type(atttypid, atttypmod), attnotnull, atthasdef)
      from pg_attribute join relations r on r.oid = attrelid where attnum > 0 and not attisdropped
    union all select concat_ws(' ', name, conname, contype, convalidated) from pg_constraint join relations r on r.oid = conrelid where conparentid = 0
    union all select concat_ws(' ', name, tgname) from pg_trigger join relations r on r.oid = tgrelid where not tgisinternal
    union all select concat_ws(' ', p.oid::regprocedure, md5(prosrc)) from pg_proc p join spaces s on s.oid = pronamespace
    union all select concat_ws(' ', enumtypid::regtype, enumlabel) from pg_enum)
  select concat(count(*), ' ', sum(('x' || left(md5(part), 15))::bit(60)::bigint)) as digest from parts`;

export const fingerprintOf = async (session: Session): Promise<string> => (await oneRow<{ digest: string }>(session, FINGERPRINT)).digest;

const TABLES = `select c.oid::text, nspname || '.' || relname as name, relfilenode::text as file
  from pg_catalog.pg_class c join pg_catalog.pg_namespace n on n.oid = relnamespace where relkind in ('r', 'p', 'm', 'v') and ${OF_USERS}`;

/** The weakest first. */
const MODES: readonly (readonly [string, TableLock['blocks']])[] = [
  ['RowExclusiveLock', 'nothing'],
  ['ShareUpdateExclusiveLock', 'nothing'],
  ['ShareLock', 'writes'],
  ['ShareRowExclusiveLock', 'writes'],
  ['ExclusiveLock', 'writes'],
  ['AccessExclusiveLock', 'reads-and-writes'],
];

type Table = { oid: string; name: string; file: string };

/** Follows one transaction of the session with this process id. */
export class TableWatch {
  private readonly ranks = new Map<string, number>();

  private constructor(
    private readonly observer: Session,
    private readonly pid: number,
    private readonly tables: Map<string, Table>,
  ) {}

  static async begin(observer: Session, pid: number): Promise<TableWatch> {
    return new TableWatch(observer, pid, new Map((await observer.query<Table>(TABLES)).map((table) => [table.oid, table])));
  }

  async sampleLocks(): Promise<void> {
    const sql = `select relation::text, mode from pg_locks where pid = $1 and locktype = 'relation' and granted`;
    for (const { relation, mode } of await this.observer.query<{ relation: string; mode: string }>(sql, [this.pid])) {
      const rank = MODES.findIndex(([name]) => name === mode);
      if (rank > (this.ranks.get(relation) ?? -1)) this.ranks.set(relation, rank);
    }
  }

  /** @param own the watched session, which alone sees what it has not committed. Absent if it has changed nothing. */
  async afterStatement(own: Session | undefined): Promise<Pick<StatementMeasure, 'locks' | 'rewrites'>> {
    await this.sampleLocks();
    const locks = [...this.ranks].flatMap(([oid, rank]): TableLock[] => {
      const [table, [mode = '', blocks = 'nothing'] = []] = [this.tables.get(oid)?.name, MODES[rank]];
      return table === undefined ? [] : [{ table, mode, blocks }];
    });
    const rewritten = ((await own?.query<Table>(TABLES)) ?? []).filter(({ oid, file }) => (this.tables.get(oid)?.file ?? file) !== file);
    for (const table of rewritten) this.tables.set(table.oid, table);
    return { locks, rewrites: rewritten.map(({ name }) => name) };
  }
}

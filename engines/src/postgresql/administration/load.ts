import { COUNTERS_MAX, LOAD_TOP, LOGINS, messageOf, QUERY_CHARACTERS_MAX, type LoadReader, type Sizes, type StatementCounter } from '@holdfast/domain';
import { errorCode, isGarbled, oneRow, quoteIdentifier, SQLSTATE, TAKES_CONNECTIONS, withSession, type Row, type Session } from '../sql.js';
import { hasTooManyTexts, HOW_TO_ENABLE, OF_CLIENTS, TOO_MANY_TEXTS } from './queries.js';

/** An expression: the number of clients' processes that are at work, by what they wait for. */
export const WAITS = `(
  select coalesce(json_object_agg(wait, sessions), '{}') from (
    select coalesce(wait_event_type || ': ' || wait_event, 'CPU') as wait, count(*) as sessions from pg_stat_activity
    where state = 'active' and (${OF_CLIENTS} or backend_type = 'parallel worker') group by 1) as waits)`;

/** DROP DATABASE and CREATE DATABASE … TEMPLATE wait five seconds for other sessions to leave. A database's owner can change the planner's settings. */
const LIMITS = `set statement_timeout = 4000; set lock_timeout = 200; set jit = off; set max_parallel_workers_per_gather = 0;
  set enable_nestloop = off; set enable_hashjoin = on`;
/** Tables are measured in this many databases, the largest first, and no further database is begun after this time. */
const DATABASES_MAX = 20;
const TABLES_MS_MAX = 15_000;

const withLimits: typeof withSession = (server, login, work) =>
  withSession(
    server,
    login,
    async (session) => {
      await session.query(LIMITS);
      return work(session);
    },
    { queryTimeoutMs: 5_000 },
  );

/** The extension in the database `postgres`, where clients can create nothing. `stats_since` came with its version 1.11. */
const findExtension = async (session: Session): Promise<{ schema: string; hasSince: boolean } | undefined> => {
  const [found] = await session.query<{ schema: string; hasSince: boolean }>(
    `select nspname as schema, string_to_array(extversion, '.')::int[] >= '{1,11}' as "hasSince"
     from pg_extension join pg_namespace on pg_namespace.oid = extnamespace where extname = 'pg_stat_statements'`,
  );
  return found && { ...found, schema: quoteIdentifier(found.schema) };
};

const KEY = `concat_ws('-', dbid, userid, queryid)`;

/** Does not read the file of texts. The time of a nested statement is part of its caller's. */
const countersIn = (schema: string, hasSince: boolean): string => `
  select ${KEY} as key, ${hasSince ? 'extract(epoch from stats_since)::text' : `''`} as since, total_exec_time as "totalMs", calls::float8, rows::float8
  from ${schema}.pg_stat_statements(false)
  where toplevel and userid not in (select oid from pg_roles where rolname ~* '^${LOGINS.superuser.user}') limit ${COUNTERS_MAX}`;

const textsIn = (schema: string): string => `
  select ${KEY} as key, left(query, ${QUERY_CHARACTERS_MAX}) as name,
    coalesce(datname::text, '(dropped)') as database, coalesce(rolname::text, '(dropped)') as user
  from ${schema}.pg_stat_statements(true) left join pg_database on pg_database.oid = dbid left join pg_roles on pg_roles.oid = userid
  where toplevel and query is not null and ${KEY} = any($1)`;

/** A server that was stopped cleanly loads its counters from a file, which may have come with another server's data. */
const RUN = `select extract(epoch from pg_postmaster_start_time())::text as run,
  (select setting = 'none' from pg_file_settings where name = 'pg_stat_statements.track' and applied) as "isOff"`;
const IS_OFF = 'pg_stat_statements.track is none, so the server counts no statements.';

const DATABASES = `select datname::text as name, coalesce(pg_database_size(oid), 0)::float8 as bytes, ${TAKES_CONNECTIONS} as "isOpen"
  from pg_database where not datistemplate order by 2 desc`;

/** From the files themselves: pg_total_relation_size would lock each table, and so wait behind every ALTER TABLE. */
const TABLES = `
  with files as (
    select substring(file from '^[0-9]+')::oid as relfilenode, sum((pg_stat_file(folder || '/' || file, true)).size) as bytes
    from (select 'base/' || oid as folder from pg_database where datname = current_database()) as own, pg_ls_dir(folder) as file
    where file ~ '^[0-9]' group by 1),
  with_indexes as (
    select coalesce(indrelid, pg_class.oid) as relation, bytes from files join pg_class using (relfilenode) left join pg_index on indexrelid = pg_class.oid),
  with_toast as (
    select coalesce(pg_class.oid, relation) as relation, sum(bytes) as bytes from with_indexes left join pg_class on reltoastrelid = relation group by 1),
  with_partitions as (
    select case when relispartition then pg_partition_root(relation)::oid else relation end as relation, sum(bytes) as bytes
    from with_toast join pg_class on pg_class.oid = relation where relkind in ('r', 'm') group by 1)
  select nspname || '.' || relname as name, coalesce(bytes, 0)::float8 as bytes
  from with_partitions join pg_class on pg_class.oid = relation join pg_namespace on pg_namespace.oid = relnamespace
  where nspname not in ('pg_catalog', 'information_schema') order by 2 desc limit ${Math.max(...LOAD_TOP.tables)}`;

const sizes: LoadReader['sizes'] = async (server, superuser) => {
  const deadline = performance.now() + TABLES_MS_MAX;
  const databases = await withLimits(server, superuser, (session) => session.query<{ name: string; bytes: number; isOpen: boolean }>(DATABASES));
  const open = databases.filter(({ name, isOpen }) => isOpen && !isGarbled(name));
  const tables: Sizes['tables'][number][] = [];
  let note: string | undefined;
  for (const [at, { name: database }] of open.entries()) {
    if (at === DATABASES_MAX || performance.now() > deadline) {
      note ??= `Tables are measured only in the ${at} largest databases.`;
      break;
    }
    try {
      const rows = await withLimits(server, { ...superuser, database }, (session) => session.query<{ name: string; bytes: number }>(TABLES));
      tables.push(...rows.map((row) => ({ ...row, database })));
    } catch (error) {
      if (errorCode(error) !== SQLSTATE.undefinedDatabase) note ??= `The tables of the database ${database} could not be measured: ${messageOf(error)}`;
    }
  }
  return { databases, tables, note };
};

export const POSTGRESQL_LOAD: LoadReader = {
  statements: (server, superuser) =>
    withLimits(server, superuser, async (session) => {
      const extension = await findExtension(session);
      if (extension === undefined) return { howToEnable: HOW_TO_ENABLE };
      const { run, isOff } = await oneRow<{ run: string; isOff: boolean | null }>(session, RUN);
      const counters = await session.query<Row & StatementCounter>(countersIn(extension.schema, extension.hasSince));
      return { run, counters, note: isOff === true ? IS_OFF : undefined };
    }),
  texts: (server, superuser, keys) =>
    withLimits(server, superuser, async (session) => {
      if (await hasTooManyTexts(session)) throw new Error(TOO_MANY_TEXTS);
      const extension = await findExtension(session);
      const rows = extension && (await session.query<{ key: string; name: string; database: string; user: string }>(textsIn(extension.schema), [keys]));
      return new Map(rows?.map(({ key, ...subject }) => [key, subject]));
    }),
  sizes,
};

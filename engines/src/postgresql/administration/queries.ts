import { createHmac } from 'node:crypto';
import { LOGINS, QUERY_CHARACTERS_MAX, type RunningQuery, type SqlAdministration, type StatementOrder, type StatementTotals } from '@holdfast/domain';
import { quoteIdentifier, withSession, type Row, type Session } from '../sql.js';

/** Shorter than the API waits for a worker. */
const READ_MS = 5_000;

/** A session for reports, whose statements the server ends if they take long. */
export const withReportSession: typeof withSession = (server, login, work) =>
  withSession(server, login, async (session) => {
    await session.query(`set statement_timeout = ${READ_MS}`);
    return work(session);
  });

export const OF_CLIENTS = `backend_type = 'client backend' and usename !~* '^${LOGINS.superuser.user}'`;
/** A process id is used again, but never with the same start of a query, which is counted in microseconds. */
const QUERY_ID = `pid || '-' || (extract(epoch from query_start) * 1000000)::bigint`;

const RUNNING = `
  select ${QUERY_ID} as id, usename::text as user, datname::text as database, coalesce(host(client_addr), 'local') as client,
    state || case when state = 'active' then coalesce(', waiting for ' || wait_event_type || ': ' || wait_event, '') else '' end as state,
    greatest(0, round(extract(epoch from clock_timestamp() - began) * 1000))::float8 as "durationMs",
    state = 'active' as "canCancel", left(query, ${QUERY_CHARACTERS_MAX}) as text
  from pg_stat_activity, lateral (select case state when 'active' then query_start else xact_start end as began) as time
  where ${OF_CLIENTS} and state <> 'idle' and query_start is not null order by began limit $1`;

const COLUMNS: Readonly<Record<StatementOrder, string>> = { total: '"totalMs"', mean: '"meanMs"', calls: 'calls' };

/** Clients can create nothing in the database `postgres`. In any other, its owner could replace the view with code that the superuser would run. */
export const HOW_TO_ENABLE = 'The database postgres lacks the extension pg_stat_statements. To create it, run: ./holdfast clusters configure CLUSTER';

export const TOO_MANY_TEXTS = 'the server has too much text to load. To forget it, set pg_stat_statements.save=off and reboot the node.';

/** To show any text, the server reads the file of all texts into the session's memory. If it runs out of memory, it ends all sessions. */
export const hasTooManyTexts = async (session: Session): Promise<boolean> => {
  const sql = `select from pg_stat_file('pg_stat_tmp/pgss_query_texts.stat', true)
    where size > least(pg_size_bytes(current_setting('shared_buffers')), pg_size_bytes('256 MB'))`;
  return (await session.query(sql)).length > 0;
};

const statementsIn = (schema: string, order: StatementOrder, withTexts: boolean): string => `
  select concat_ws('-', dbid, userid, queryid) as id, coalesce(datname::text, '(dropped)') as database, coalesce(rolname::text, '(dropped)') as user,
    sum(calls)::float8 as calls, sum(total_exec_time) as "totalMs", sum(total_exec_time) / sum(calls)::float8 as "meanMs", sum(rows)::float8 as rows,
    coalesce(min(left(query, ${QUERY_CHARACTERS_MAX})), '${withTexts ? '' : `-- Not shown: ${TOO_MANY_TEXTS}`}') as text
  from ${quoteIdentifier(schema)}.pg_stat_statements(${withTexts}) left join pg_database on pg_database.oid = dbid left join pg_roles on pg_roles.oid = userid
  where calls > 0 and coalesce(rolname, '') !~* '^${LOGINS.superuser.user}' group by 1, 2, 3 order by ${COLUMNS[order]} desc limit $1`;

export const POSTGRESQL_QUERIES: Pick<SqlAdministration, 'queries' | 'statements' | 'cancel'> = {
  queries: (server, superuser, limit) => withReportSession(server, superuser, (session) => session.query<Row & RunningQuery>(RUNNING, [limit])),
  statements: (server, superuser, order, limit) =>
    withReportSession(server, superuser, async (session) => {
      const [found] = await session.query<{ schema: string }>(
        `select nspname as schema from pg_extension join pg_namespace on pg_namespace.oid = extnamespace where extname = 'pg_stat_statements'`,
      );
      if (!found) return { items: [], howToEnable: HOW_TO_ENABLE };
      const rows = await session.query<Row & StatementTotals>(statementsIn(found.schema, order, !(await hasTooManyTexts(session))), [limit]);
      // Keyed, since ids are also shown to those who may not see the text: the queryid of ALTER ROLE … PASSWORD is a hash that covers the password.
      return { items: rows.map((row) => ({ ...row, id: createHmac('sha256', superuser.password).update(row.id).digest('hex').slice(0, 16) })) };
    }),
  cancel: (server, superuser, queryId) =>
    withReportSession(server, superuser, async (session) => {
      const [row] = await session.query<{ signalled: boolean }>(
        `select pg_cancel_backend(pid) as signalled from pg_stat_activity where ${OF_CLIENTS} and state = 'active' and ${QUERY_ID} = $1`,
        [queryId],
      );
      return row?.signalled === true;
    }),
};

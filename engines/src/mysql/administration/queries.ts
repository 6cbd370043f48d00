import { createHmac } from 'node:crypto';
import { LOGINS, type PasswordLogin, QUERY_CHARACTERS_MAX, type RunningQuery, type SqlAdministration, type StatementOrder } from '@holdfast/domain';
import { escape } from 'mysql2';
import { SERVERS_OWN } from '../accounts.js';
import type { Dialect } from '../dialect.js';
import { REPLICA_PREFIX } from '../layout.js';
import { errorCode, withSession, type Row, type Session } from '../session.js';

/** Shorter than the API waits for a worker. */
export const REPORT = { timeoutMs: 5_000 } as const;

export const OF_CLIENTS = `COMMAND IN ('Query', 'Execute') AND INFO IS NOT NULL AND BINARY USER NOT IN (${SERVERS_OWN.map((name) => escape(name)).join()})
  AND USER NOT LIKE '${LOGINS.superuser.user}%' AND USER NOT LIKE '${REPLICA_PREFIX}%'`;

/**
 * MariaDB numbers its queries. MySQL only tells, to within a second, when one began. A query that has run this long began clearly
 * before the next one of its session, so only such a query gets an id that can be cancelled.
 */
const DISTINCT_AFTER_SECONDS = 4;

const processes = ({ software }: Dialect, rest: string): string => `
  SELECT ID AS session, USER AS user, DB AS db, HOST AS client, STATE AS state, LEFT(INFO, ${QUERY_CHARACTERS_MAX}) AS text,
    ${software === 'mariadb' ? 'TIME_MS AS ms, QUERY_ID' : 'TIME * 1000 AS ms, UNIX_TIMESTAMP() - TIME'} AS run
  FROM information_schema.PROCESSLIST WHERE ${OF_CLIENTS} ${rest}`;

/** Keyed, since ids are also shown to those who may not see the text. */
const markOf = (row: Row, { password }: PasswordLogin): string =>
  createHmac('sha256', password).update(`${row['user']} ${row['text']}`).digest('hex').slice(0, 8);

const queryOf = ({ software }: Dialect, row: Row, superuser: PasswordLogin): RunningQuery => ({
  id: [row['session'], row['run'], ...(software === 'mariadb' ? [] : [markOf(row, superuser)])].join('-'),
  user: row['user'] ?? '',
  database: row['db'] ?? undefined,
  client: row['client']?.replace(/:\d+$/, ''),
  state: row['state'] || 'active',
  durationMs: Math.max(0, Math.round(Number(row['ms']))),
  canCancel: software === 'mariadb' || Number(row['ms']) >= DISTINCT_AFTER_SECONDS * 1000,
  text: row['text'] ?? '',
});

const cancel = async (session: Session, superuser: PasswordLogin, queryId: string): Promise<boolean> => {
  const [, id, run, mark] = /^(\d+)-(\d+)(?:-(\w+))?$/.exec(queryId) ?? [];
  const [row] = id === undefined ? [] : await session.query(processes(session.dialect, `AND ID = ${id}`));
  if (row === undefined) return false;
  const isNumbered = session.dialect.software === 'mariadb';
  const isLong = queryOf(session.dialect, row, superuser).canCancel;
  if (!(isNumbered ? row['run'] === run : isLong && Math.abs(Number(row['run']) - Number(run)) <= 1 && markOf(row, superuser) === mark)) return false;
  try {
    await session.query(isNumbered ? `KILL QUERY ID ${run}` : `KILL QUERY ${id}`);
    return true;
  } catch (error) {
    if (errorCode(error) === 'ER_NO_SUCH_THREAD' || (error as { errno?: number }).errno === NO_SUCH_QUERY) return false;
    throw error;
  }
};

/** MariaDB's ER_NO_SUCH_QUERY, which the client does not know by name. */
const NO_SUCH_QUERY = 1957;

const COLUMNS: Readonly<Record<StatementOrder, string>> = { total: 'SUM_TIMER_WAIT', mean: 'AVG_TIMER_WAIT', calls: 'COUNT_STAR' };
export const PICOSECONDS_PER_MS = 1e9;

/** The summary has no users. Holdfast's own sessions are left out by having no default database. */
const statements = (order: StatementOrder): string => `
  SELECT DIGEST AS digest, SCHEMA_NAME AS db, COUNT_STAR AS calls, SUM_TIMER_WAIT AS total, AVG_TIMER_WAIT AS mean,
    SUM_ROWS_SENT + SUM_ROWS_AFFECTED AS row_count, LEFT(DIGEST_TEXT, ${QUERY_CHARACTERS_MAX}) AS text
  FROM performance_schema.events_statements_summary_by_digest WHERE SCHEMA_NAME IS NOT NULL ORDER BY ${COLUMNS[order]} DESC LIMIT ?`;

export const HOW_TO_ENABLE: Readonly<Record<Dialect['software'], string>> = {
  mariadb:
    'performance_schema is off. It needs about 100 MB of memory and a restart. To turn it on, run: ' +
    './holdfast clusters configure CLUSTER --set performance_schema=ON and then ./holdfast nodes reboot NODE',
  mysql:
    'performance_schema is off because it needs about 250 MB and this node has less than 2 GiB of memory. It is on for larger nodes: ' +
    'add one with ./holdfast nodes add CLUSTER --plan PLAN and promote it.',
};

export const mysqlQueries = (dialect: Dialect): Pick<SqlAdministration, 'queries' | 'statements' | 'cancel'> => ({
  queries: async (server, superuser, limit) => {
    const rows = await withSession(dialect, server, superuser, (session) => session.query(processes(dialect, 'ORDER BY ms DESC LIMIT ?'), [limit]), REPORT);
    return rows.map((row) => queryOf(dialect, row, superuser));
  },
  statements: async (server, superuser, order, limit) => {
    const read = async (session: Session): Promise<readonly Row[] | undefined> =>
      (await session.query('SELECT @@global.performance_schema AS is_on'))[0]?.['is_on'] === '1' ? session.query(statements(order), [limit]) : undefined;
    const rows = await withSession(dialect, server, superuser, read, REPORT);
    if (rows === undefined) return { items: [], howToEnable: HOW_TO_ENABLE[dialect.software] };
    return {
      items: rows.map((row) => ({
        id: createHmac('sha256', superuser.password).update(`${row['db']} ${row['digest']}`).digest('hex').slice(0, 16),
        database: row['db'] ?? undefined,
        calls: Number(row['calls']),
        totalMs: Number(row['total']) / PICOSECONDS_PER_MS,
        meanMs: Number(row['mean']) / PICOSECONDS_PER_MS,
        rows: Number(row['row_count']),
        text: row['text'] ?? '',
      })),
    };
  },
  cancel: (server, superuser, queryId) => withSession(dialect, server, superuser, (session) => cancel(session, superuser, queryId), REPORT),
});

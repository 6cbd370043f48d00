import { COUNTERS_MAX, LOAD_TOP, QUERY_CHARACTERS_MAX, type LoadReader, type PasswordLogin, type ServerAddress } from '@holdfast/domain';
import { SYSTEM_SCHEMAS } from '../accounts.js';
import type { Dialect } from '../dialect.js';
import { withSession, type Session } from '../session.js';
import { HOW_TO_ENABLE, OF_CLIENTS, PICOSECONDS_PER_MS, REPORT } from './queries.js';

/** The number of clients' sessions that are at work, by their state. It needs no performance schema. */
export const readWaits = async (session: Session): Promise<Record<string, number>> => {
  const rows = await session.query(`SELECT STATE AS state, COUNT(*) AS sessions FROM information_schema.PROCESSLIST WHERE ${OF_CLIENTS} GROUP BY STATE`);
  const waits = new Map<string, number>();
  for (const row of rows) {
    // Some states count their progress, as in `WSREP: committing (4711)`.
    const state = row['state']?.replace(/\s*\(-?\d+\)/, '') || 'executing';
    waits.set(state, (waits.get(state) ?? 0) + Number(row['sessions']));
  }
  return Object.fromEntries(waits);
};

const SECONDS_MAX = 4;
const DIGESTS = 'performance_schema.events_statements_summary_by_digest';
const KEY = `CONCAT_WS(' ', DIGEST, HEX(SCHEMA_NAME))`;

/** Holdfast's own sessions have no default database. When the summary is full, the row without a digest counts all new statements. */
const COUNTERS = `
  SELECT ${KEY} AS id, FIRST_SEEN AS since, SUM_TIMER_WAIT AS total, COUNT_STAR AS calls, SUM_ROWS_SENT + SUM_ROWS_AFFECTED AS row_count
  FROM ${DIGESTS} WHERE SCHEMA_NAME IS NOT NULL OR DIGEST IS NULL LIMIT ${COUNTERS_MAX}`;
const TEXTS = `SELECT ${KEY} AS id, SCHEMA_NAME AS db, LEFT(DIGEST_TEXT, ${QUERY_CHARACTERS_MAX}) AS text
  FROM ${DIGESTS} WHERE DIGEST IS NOT NULL AND ${KEY} IN (?)`;
const IS_FULL = 'The performance schema’s summary of statements is full. Until the server restarts, new statements count as other.';

/** InnoDB's own statistics: information_schema.TABLES would open every table, or give figures that are a day old. */
const BYTES = 'SUM(clustered_index_size + sum_of_other_index_sizes) * @@global.innodb_page_size AS bytes';
const STATISTICS = 'FROM mysql.innodb_table_stats WHERE database_name NOT IN (?)';
const DATABASES = `SELECT database_name AS db, ${BYTES} ${STATISTICS} GROUP BY 1`;
/** A partition is named `table#p#name`, in MariaDB with `#P#`. */
const TABLES = `SELECT database_name AS db, SUBSTRING_INDEX(SUBSTRING_INDEX(table_name, '#p#', 1), '#P#', 1) AS name, ${BYTES} ${STATISTICS}
  GROUP BY 1, 2 ORDER BY bytes DESC LIMIT ${Math.max(...LOAD_TOP.tables)}`;

export const mysqlLoad = (dialect: Dialect): LoadReader => {
  const timeLimit = dialect.software === 'mariadb' ? `max_statement_time = ${SECONDS_MAX}` : `max_execution_time = ${SECONDS_MAX * 1000}`;
  const withLimits = <T>(server: ServerAddress, superuser: PasswordLogin, work: (session: Session) => Promise<T>): Promise<T> =>
    withSession({ ...dialect, ownSession: `${dialect.ownSession}, lock_wait_timeout = 1, ${timeLimit}` }, server, superuser, work, REPORT);
  return {
    statements: (server, superuser) =>
      withLimits(server, superuser, async (session) => {
        const [own] = await session.query('SELECT @@global.performance_schema AS is_on');
        if (own?.['is_on'] !== '1') return { howToEnable: HOW_TO_ENABLE[dialect.software] };
        const counters = (await session.query(COUNTERS)).map((row) => ({
          key: row['id'] ?? '',
          since: row['since'] ?? '',
          totalMs: Number(row['total']) / PICOSECONDS_PER_MS,
          calls: Number(row['calls']),
          rows: Number(row['row_count']),
        }));
        // The summary is empty after every start, so the runs of a server need not be told apart.
        return { run: '', counters, note: counters.some(({ key }) => key === '') ? IS_FULL : undefined };
      }),
    texts: (server, superuser, keys) =>
      withLimits(server, superuser, async (session) => {
        const rows = await session.query(TEXTS, [keys]);
        return new Map(rows.map((row) => [row['id'] ?? '', { name: row['text'] ?? '', database: row['db'] ?? undefined }]));
      }),
    sizes: (server, superuser) =>
      withLimits(server, superuser, async (session) => {
        const [databases, tables] = [await session.query(DATABASES, [SYSTEM_SCHEMAS]), await session.query(TABLES, [SYSTEM_SCHEMAS])];
        return {
          databases: databases.map((row) => ({ name: row['db'] ?? '', bytes: Number(row['bytes']) })),
          tables: tables.map((row) => ({ name: row['name'] ?? '', database: row['db'] ?? '', bytes: Number(row['bytes']) })),
        };
      }),
  };
};

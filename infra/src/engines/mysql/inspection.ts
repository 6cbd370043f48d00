import type { Inspection } from '@holdfast/domain';
import { escape } from 'mysql2';
import { AnswerTooLarge } from '../../engine-support/answer-limit.js';
import { copyForInspection, inspectorsOf, serveInspection } from '../../engine-support/inspection.js';
import { INSPECTED_DATA, INSPECTION } from '../../engine-support/kept-data.js';
import { lines, renderServer } from './configuration.js';
import type { Dialect } from './dialect.js';
import { LAYOUT, pathOn, pathsOf } from './layout.js';
import type { Server } from './server.js';
import { type Row, type Session, withSession } from './session.js';
import { readState } from './state.js';

const CONFIG = `${INSPECTION}/server.cnf`;
const INIT_FILE = `${INSPECTION}/init.sql`;
const MEMORY_BYTES = 64 * 1024 ** 2;
const SCHEMA = 'holdfast_inspection';
const TABLE = `${SCHEMA}.lost_statements`;
const PAGE_EVENTS_MAX = 4_096;
const QUERY_TIMEOUT_MS = 60_000;

type Ask = <T>(work: (session: Session) => Promise<T>) => Promise<T>;

/** Runs the copy read-only and without replication, and lists in a table what its binary log has and the primary lacked. */
export const startInspection = async (server: Server, inspection: Inspection): Promise<{ statements: string }> => {
  const { node, kept, port, credentials, signal } = inspection;
  const { dialect } = server;
  await copyForInspection(inspection, LAYOUT.data);
  await node.machine.writeFile(INIT_FILE, renderInitFile(dialect, inspection), { mode: 0o600 });
  await node.machine.writeFile(CONFIG, renderConfig(dialect, inspection), { mode: 0o600 });
  const ask: Ask = (work) => withSession(dialect, { ...node, port }, credentials.superuser, work, { timeoutMs: QUERY_TIMEOUT_MS });
  const argv = [await server.program(node, dialect.serverProgram), `--defaults-file=${pathOn(node, CONFIG)}`] as const;
  await serveInspection(inspection, { argv, stopSignal: 'SIGTERM' }, async () => (await ask(readState)).readOnly);
  if (kept.upstreamPosition === undefined) return { statements: 'Lost statements are not listed: what the primary had was not recorded with this data.' };
  try {
    return { statements: `Transactions that the primary lacked: ${await listLost(dialect, ask, kept.upstreamPosition, signal)}. The administrator finds their statements in ${TABLE}.` };
  } catch (error) {
    if (!(error instanceof AnswerTooLarge)) throw error;
    return { statements: `${TABLE} is incomplete: a statement is too large to be read. The binary log is in ${kept.path}.` };
  }
};

const renderConfig = (dialect: Dialect, { node, port }: Inspection): string => {
  const paths = { ...pathsOf(node), data: pathOn(node, INSPECTED_DATA), temporary: pathOn(node, INSPECTION) };
  // Without a port for administration, which the allowlist would not cover.
  const common = renderServer({ ...dialect, adminSettings: () => [] }, { address: node.machine.address, port, memoryBytes: MEMORY_BYTES, paths, encrypts: node.authority !== undefined });
  return `${common}${lines([
    ...dialect.settings(MEMORY_BYTES),
    ...dialect.roleSettings({ role: 'replica', requiredAcks: 0 }),
    [dialect.software === 'mariadb' ? 'skip_slave_start' : 'skip_replica_start', '1'],
    ['init_file', pathOn(node, INIT_FILE)],
    ['log_bin', 'binlog'],
    ['relay_log', 'relay'],
    ['binlog_expire_logs_seconds', '0'],
    ['max_allowed_packet', '1G'],
  ])}`;
};

/** The server runs these statements before it accepts connections. */
const renderInitFile = (dialect: Dialect, inspection: Inspection): string => {
  const { credentials } = inspection;
  const logins = inspectorsOf(inspection);
  const isMariadb = dialect.software === 'mariadb';
  const lock = isMariadb ? "UPDATE mysql.global_priv SET Priv = JSON_SET(Priv, '$.account_locked', true)" : "UPDATE mysql.user SET account_locked = 'Y'";
  return [
    'SET sql_log_bin = 0',
    `${lock} WHERE Host <> '%' OR User NOT IN (${escape(logins.map(({ user }) => user))})`,
    'FLUSH PRIVILEGES',
    ...logins.flatMap((login) => {
      const [name, by] = [`${escape(login.user)}@'%'`, dialect.identifiedBy(login, credentials)];
      return [`CREATE USER IF NOT EXISTS ${name} ${by}`, `ALTER USER ${name} ${by}`, ...(isMariadb ? [] : [`ALTER USER ${name} DISCARD OLD PASSWORD`])];
    }),
    // The administrator's procedures run as the superuser, whom read_only does not stop.
    'DROP DATABASE IF EXISTS holdfast',
    `CREATE DATABASE IF NOT EXISTS ${SCHEMA}`,
    `CREATE TABLE IF NOT EXISTS ${TABLE} (id SERIAL, gtid VARCHAR(128) NOT NULL, event VARCHAR(64) NOT NULL, statement LONGTEXT)`,
    ...(credentials.administrator === undefined ? [] : [`GRANT SELECT ON ${TABLE} TO ${escape(credentials.administrator.username)}@'%'`]),
  ].map((statement) => `${statement};\n`).join('');
};

/** Fills the table, and returns the number of transactions in it. */
const listLost = async (dialect: Dialect, ask: Ask, upstreamPosition: string, signal: AbortSignal): Promise<number> => {
  let count = 0;
  let lostGtid: string | undefined;
  for (const file of await ask((session) => filesAfter(session, upstreamPosition))) {
    for await (const events of pagesOf(ask, file)) {
      signal.throwIfAborted();
      const rows: unknown[][] = [];
      for (const { Event_type: type, Info: info } of events) {
        const gtid = /^Gtid(?:_tagged.*)?$/.test(type ?? '') ? /(?:GTID |GTID_NEXT= ')([\w:-]+)/.exec(info ?? '')?.[1] : undefined;
        if (gtid !== undefined) {
          lostGtid = dialect.hasReached(upstreamPosition, gtid) ? undefined : gtid;
          if (lostGtid !== undefined) count += 1;
        } else if (lostGtid !== undefined && /^(?:Query|Annotate_rows|Rows_query|Table_map)$/.test(type ?? '') && info !== 'BEGIN') {
          rows.push([lostGtid, type, type === 'Rows_query' ? info?.replace(/^# /, '') : info]);
        }
      }
      // As accounts are changed: outside the log, and although the server is read-only.
      if (rows.length > 0) await ask((session) => dialect.editAccounts(session, async () => void (await session.query(`INSERT INTO ${TABLE} (gtid, event, statement) VALUES ?`, [rows]))));
    }
  }
  return count;
};

/** The files that may hold transactions after the position, oldest first. The second event of a file lists what came before it. */
const filesAfter = async (session: Session, position: string): Promise<string[]> => {
  const files: string[] = [];
  for (const log of [...(await session.query('SHOW BINARY LOGS'))].reverse()) {
    files.unshift(log['Log_name'] ?? '');
    const [, header] = await session.query('SHOW BINLOG EVENTS IN ? LIMIT 2', [files[0]]);
    if (/^(?:Previous_gtids|Gtid_list)$/.test(header?.['Event_type'] ?? '') && session.dialect.hasReached(position, (header?.['Info'] ?? '').replaceAll(/[\s[\]]/g, ''))) break;
  }
  return files;
};

/** Pages shrink where statements are large. Each begins with the last event of the one before: newer MariaDB does not tell where an event ends. */
async function* pagesOf(ask: Ask, file: string): AsyncGenerator<readonly Row[]> {
  // The first event only describes the format of the file.
  for (let last = 4, size = PAGE_EVENTS_MAX; ; ) {
    try {
      const events = await ask((session) => session.query('SHOW BINLOG EVENTS IN ? FROM ? LIMIT 1, ?', [file, last, size]));
      yield events;
      if (events.length < size) return;
      last = Number(events.at(-1)?.['Pos']);
      size = Math.min(size * 2, PAGE_EVENTS_MAX);
    } catch (error) {
      if (!(error instanceof AnswerTooLarge) || size === 1) throw error;
      size = Math.ceil(size / 8);
    }
  }
}

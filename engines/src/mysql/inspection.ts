// Read-only servers beside the node's own: on kept data, and on a backup.
import type { BackupInspector, Inspection } from '@holdfast/domain';
import { readScript } from '@holdfast/infra/scripts';
import { escape } from 'mysql2';
import { backupInspector, LARGE_ROWS } from '../kit/backup-inspection.js';
import { backupFor, inResumedWorkspace, runFor, stopSandbox, WORKSPACE, WORKSPACE_DATA } from '../kit/backup-workspace.js';
import { AnswerTooLarge } from '../kit/connection-checks.js';
import { copyForInspection, inspectorsOf, type SecondServer, serveInspection } from '../kit/kept-data.js';
import { once } from '../kit/resumable.js';
import { timelineAt } from './backups/archive.js';
import { listForReplay } from './backups/replay-listing.js';
import { REMOVE_NOTES, Sandbox } from './backups/sandbox.js';
import { cleanUp } from './backups/take.js';
import type { Dialect } from './dialect.js';
import { LAYOUT, pathOn, pathsOf } from './layout.js';
import { shareParameters } from './parameters.js';
import { refusingClear } from './primary.js';
import { lines, renderServer, type Server } from './server.js';
import { withSession, type Row, type Session } from './session.js';
import { readState } from './state.js';

const INIT_FILE = 'init.sql';
const MEMORY_BYTES = 64 * 1024 ** 2;
const SCHEMA = 'holdfast_inspection';
const TABLE = `${SCHEMA}.lost_statements`;
const PAGE_EVENTS_MAX = 4_096;
const QUERY_TIMEOUT_MS = 60_000;

type Ask = <T>(work: (session: Session) => Promise<T>) => Promise<T>;

/** Runs a copy read-only and without replication. @param statements run before it accepts connections */
const serveReadOnly = async (server: Server, inspection: SecondServer, statements: readonly string[] = []): Promise<Ask> => {
  const { node, port, credentials, folder } = inspection;
  const { dialect } = server;
  const config = pathOn(node, `${folder}/server.cnf`);
  await node.machine.writeFile(`${folder}/${INIT_FILE}`, renderInitFile(dialect, inspection, statements), { mode: 0o600 });
  await node.machine.writeFile(config, renderConfig(dialect, inspection), { mode: 0o600 });
  const ask: Ask = (work) => withSession(dialect, { ...node, port }, credentials.superuser, work, { timeoutMs: QUERY_TIMEOUT_MS });
  const argv = [await server.program(node, dialect.serverProgram), `--defaults-file=${config}`] as const;
  await serveInspection(inspection, { argv, stopSignal: 'SIGTERM' }, async () => (await ask(readState)).readOnly);
  await ask((session) => shareParameters(session, node));
  return ask;
};

/** Serves a copy of kept data, and lists in a table what its binary log has and the primary lacked. */
export const startInspection = async (server: Server, inspection: Inspection): Promise<{ statements: string }> => {
  const { kept, credentials, signal } = inspection;
  const { dialect } = server;
  const ask = await serveReadOnly(server, await copyForInspection(inspection, LAYOUT.data), [
    `CREATE DATABASE IF NOT EXISTS ${SCHEMA}`,
    `CREATE TABLE IF NOT EXISTS ${TABLE} (id SERIAL, gtid VARCHAR(128) NOT NULL, event VARCHAR(64) NOT NULL, statement LONGTEXT)`,
    ...(credentials.administrator === undefined ? [] : [`GRANT SELECT ON ${TABLE} TO ${escape(credentials.administrator.username)}@'%'`]),
  ]);
  if (kept.upstreamPosition === undefined) return { statements: 'Lost statements are not listed: this data does not record the position of the primary.' };
  try {
    return { statements: `Transactions that the primary lacked: ${await listLost(dialect, ask, kept.upstreamPosition, signal)}. The administrator finds their statements in ${TABLE}.` };
  } catch (error) {
    if (!(error instanceof AnswerTooLarge)) throw error;
    return { statements: `${TABLE} is incomplete: a statement is too large to be read. The binary log is in ${kept.path}.` };
  }
};

const renderConfig = (dialect: Dialect, { node, port, folder }: SecondServer): string => {
  const paths = { ...pathsOf(node), data: pathOn(node, `${folder}/data`), temporary: pathOn(node, folder) };
  // Without a port for administration, which the allowlist would not cover.
  const source = { address: node.machine.addresses.bind, port, memoryBytes: MEMORY_BYTES, paths, encrypts: node.authority !== undefined };
  const common = renderServer({ ...dialect, adminSettings: () => [] }, source);
  return `${common}${lines([
    ...dialect.settings(MEMORY_BYTES),
    ...dialect.roleSettings({ role: 'replica', requiredAcks: 0 }),
    [dialect.software === 'mariadb' ? 'skip_slave_start' : 'skip_replica_start', '1'],
    ['init_file', pathOn(node, `${folder}/${INIT_FILE}`)],
    ['log_bin', 'binlog'],
    ['relay_log', 'relay'],
    ['binlog_expire_logs_seconds', '0'],
    ['max_allowed_packet', '1G'],
  ])}`;
};

/** The server runs these statements before it accepts connections. */
export const renderInitFile = (dialect: Dialect, inspection: SecondServer, statements: readonly string[]): string => {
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
    // The data may be from before the cluster refused unencrypted connections.
    ...refusingClear(inspection.node, credentials),
    // The administrator's procedures run as the superuser, whom read_only does not stop.
    'DROP DATABASE IF EXISTS holdfast',
    ...statements,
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

const FIND_MOMENTS = readScript(import.meta.url, 'scripts/find-moments.pl');
const SEARCH = readScript(import.meta.url, 'scripts/search-log.sh');

export const inspectorOfBackups = (server: Server, engine: string): BackupInspector =>
  backupInspector({
    data: WORKSPACE_DATA,
    killSignal: 'KILL',
    inSandbox: (job, work) => inResumedWorkspace(job, work, (node) => cleanUp(server, node)),
    plan: async (job) => {
      const [backup, names] = [backupFor(job, engine), await listForReplay(job)];
      const { timeline, segments } = timelineAt(backup, names, Date.parse(job.at));
      return { branch: String(timeline), segments, steps: await new Sandbox(server, job).plan(names) };
    },
    search: async (job, segments) =>
      runFor(job, [
        'bash', '-c', SEARCH, 'bash', job.repository.program, await new Sandbox(server, job).decoder(), FIND_MOMENTS, String(LARGE_ROWS),
        pathOn(job.node, `${WORKSPACE}/searched`), ...segments.map(({ name }) => name),
      ]),
    unpack: (job) => new Sandbox(server, job).unpack(),
    replay: async (job, { steps }, position) => {
      const sandbox = new Sandbox(server, job);
      await once('start', () => sandbox.start(MEMORY_BYTES));
      const first = position ?? (await once('position', () => sandbox.position()));
      const reached = await once('roll forward', () => sandbox.rollForward(steps, first));
      await stopSandbox(job.node);
      return reached;
    },
    finish: (job) => runFor(job, ['sh', '-c', REMOVE_NOTES]),
    serve: (job) => serveReadOnly(server, job),
  });

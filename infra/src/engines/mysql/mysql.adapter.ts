import type {
  ClientPasswords, Configured, CopyProgress, Divergence, EngineCredentials, EngineNode, Inspection, LogPosition, NodeHealth, NodeProbe, NodeSettings,
  OwnHealth, Rejoined, ReplicatedEngine, RowComparison, ServerAddress, ServerIdentity, SyncPolicy,
} from '@holdfast/domain';
import { escape } from 'mysql2';
import { AnswerTooLarge } from '../../engine-support/connection-checks.js';
import { copyForInspection, endInspection, INSPECTED_DATA, INSPECTION, inspectorsOf, serveInspection } from '../../engine-support/kept-data.js';
import { releaseReplica, reserveReplica } from './accounts.js';
import { MysqlBackups } from './backups/backups.js';
import { certify, fence, prepareSwitchover, promote, setSyncPolicy, startAsPrimary, unfence, waitForPosition } from './primary.js';
import { compareRows } from './compare-rows.js';
import { configure, lines, renderServer, Server } from './server.js';
import { requireRoom } from './data-directory.js';
import type { Dialect } from './dialect.js';
import { LAYOUT, pathOn, pathsOf } from './layout.js';
import { cloneFrom, condemnReplica, dropLog, findDivergence, followUpstream, hasMore, rejoinAsReplica, setConfirming, waitUntilCaughtUp } from './replica.js';
import { withSession, type Row, type Session } from './session.js';
import { health, killConnection, listConnections, probe, readState } from './state.js';

/**
 * MariaDB or MySQL with replication by transaction identifiers, on any machine: one driver, and a dialect for what they do differently. It works by files and programs on the machine
 * and by SQL as the superuser, and keeps no state but where programs are. See the functions it calls for what each does and throws.
 */
export class MysqlEngine implements ReplicatedEngine {
  readonly backups: MysqlBackups;
  private readonly server: Server;

  constructor(private readonly dialect: Dialect) {
    this.server = new Server(dialect);
    this.backups = new MysqlBackups(this.server, 'primary-replica');
  }

  async install(node: EngineNode): Promise<void> {
    await this.server.install(node);
  }

  certify(node: EngineNode, identity: ServerIdentity, credentials?: EngineCredentials): Promise<boolean> {
    return certify(this.server, node, identity, credentials);
  }

  startAsPrimary(node: EngineNode, credentials: EngineCredentials): Promise<void> {
    return startAsPrimary(this.server, node, credentials);
  }

  reserveReplica(upstream: EngineNode, replicaName: string, credentials: EngineCredentials): Promise<void> {
    return reserveReplica(this.dialect, upstream, replicaName, credentials);
  }

  releaseReplica(upstream: EngineNode, replicaName: string, credentials: EngineCredentials): Promise<void> {
    return releaseReplica(this.dialect, upstream, replicaName, credentials);
  }

  cloneFrom(node: EngineNode, upstream: EngineNode, credentials: EngineCredentials, signal: AbortSignal, onProgress?: (progress: CopyProgress) => void): Promise<void> {
    return cloneFrom({ server: this.server, node, upstream, credentials, signal, onProgress });
  }

  followUpstream(node: EngineNode, upstream: EngineNode, credentials: EngineCredentials): Promise<void> {
    return followUpstream(this.server, node, upstream, credentials);
  }

  waitUntilCaughtUp(node: EngineNode, upstream: EngineNode, credentials: EngineCredentials, signal: AbortSignal): Promise<void> {
    return waitUntilCaughtUp(this.dialect, node, upstream, credentials, signal);
  }

  setSyncPolicy(node: EngineNode, policy: SyncPolicy, credentials: EngineCredentials): Promise<void> {
    return setSyncPolicy(this.server, node, policy, credentials);
  }

  health(node: EngineNode, credentials: EngineCredentials): Promise<NodeHealth> {
    return health(this.dialect, node, credentials);
  }

  get passwords(): ReplicatedEngine['passwords'] {
    return passwordsOf(this.dialect);
  }

  configure(node: EngineNode, settings: NodeSettings, credentials: EngineCredentials): Promise<Configured> {
    return configure(this.server, node, settings, credentials);
  }

  probe(node: ServerAddress, superuser: EngineCredentials['superuser'], onBroken?: () => void): NodeProbe<OwnHealth> {
    return probe(this.dialect, node, superuser, onBroken);
  }

  prepareSwitchover(primary: EngineNode, candidate: EngineNode, credentials: EngineCredentials): Promise<void> {
    return prepareSwitchover(this.dialect, primary, candidate, credentials);
  }

  fence(node: EngineNode, credentials: EngineCredentials, timeoutMs: number): Promise<LogPosition> {
    return fence(this.server, node, credentials, timeoutMs);
  }

  unfence(node: EngineNode, credentials: EngineCredentials): Promise<void> {
    return unfence(this.server, node, credentials);
  }

  waitForPosition(node: EngineNode, position: LogPosition, credentials: EngineCredentials, timeoutMs: number): Promise<void> {
    return waitForPosition(this.dialect, node, position, credentials, timeoutMs);
  }

  stopCleanly(node: EngineNode, credentials: EngineCredentials, timeoutMs: number): Promise<void> {
    return this.server.stopCleanly(node, credentials, timeoutMs);
  }

  hasMore(replica: EngineNode, other: EngineNode, credentials: EngineCredentials): Promise<boolean> {
    return hasMore(this.server.dialect, replica, other, credentials);
  }

  startInspection(inspection: Inspection): Promise<{ readonly statements?: string }> {
    return startInspection(this.server, inspection);
  }

  endInspection(node: EngineNode): Promise<void> {
    return endInspection(node);
  }

  halt(node: EngineNode): Promise<void> {
    return this.server.stopInAnyCase(node);
  }

  start(node: EngineNode, credentials: EngineCredentials): Promise<void> {
    return this.server.start(node, credentials);
  }

  dropLog(node: EngineNode, others: readonly EngineNode[], credentials: EngineCredentials): Promise<void> {
    return dropLog(this.dialect, node, others, credentials);
  }

  findDivergence(node: EngineNode, primary: EngineNode, credentials: EngineCredentials): Promise<Divergence | undefined> {
    return findDivergence(this.dialect, node, primary, credentials);
  }

  compareRows(node: EngineNode, primary: EngineNode, credentials: EngineCredentials, signal: AbortSignal): Promise<RowComparison> {
    return compareRows({ dialect: this.dialect, node, primary, credentials, signal });
  }

  setConfirming(node: EngineNode, confirms: boolean, credentials: EngineCredentials): Promise<void> {
    return setConfirming(this.dialect, node, confirms, credentials);
  }

  requireRoomForCopy(node: EngineNode, primary: EngineNode): Promise<void> {
    return requireRoom(node, primary);
  }

  condemnData(node: EngineNode, primary: EngineNode, credentials: EngineCredentials): Promise<void> {
    return condemnReplica(this.dialect, node, primary, credentials);
  }

  async hasCompleteData({ machine }: EngineNode): Promise<boolean> {
    return (await machine.fileExists(LAYOUT.data)) && !(await machine.fileExists(LAYOUT.unfinished));
  }

  promote(node: EngineNode, credentials: EngineCredentials): Promise<void> {
    return promote(this.server, node, credentials);
  }

  rejoinAsReplica(node: EngineNode, upstream: EngineNode, credentials: EngineCredentials, signal: AbortSignal, onProgress?: (progress: CopyProgress) => void): Promise<Rejoined> {
    return rejoinAsReplica({ server: this.server, node, upstream, credentials, signal, onProgress });
  }
}

/** An account has up to two passwords. Replicas and other members of a group get them with the log, as hashes. */
const passwordsOf = (dialect: Dialect): ClientPasswords => {
  const compare: ClientPasswords['compare'] = async (node, account, logins, credentials) => {
    const stored = await withSession(dialect, node, credentials.superuser, (session) => dialect.passwords.storedHashes(session, account));
    const wanted = logins.map((login) => dialect.passwords.hashOf(login, credentials));
    return { hasAll: wanted.every((hash) => stored.includes(hash)), hasOthers: stored.some((hash) => !wanted.includes(hash)) };
  };
  return {
    areReplicated: true,
    compare,
    set: async (node, account, logins, credentials) => {
      const { hasAll, hasOthers } = await compare(node, account, logins, credentials);
      if (hasAll && !hasOthers) return;
      await withSession(dialect, node, credentials.superuser, async (session) => {
        for (const clause of dialect.passwords.clauses(logins, credentials)) await session.query(`ALTER USER ${escape(account)}@'%' ${clause}`);
      });
    },
    endSessions: (node, account, { superuser }) =>
      withSession(dialect, node, superuser, async (session) => {
        for (const { id, user } of await listConnections(session)) if (user === account) await killConnection(session, id);
      }),
  };
};

const CONFIG = `${INSPECTION}/server.cnf`;
const INIT_FILE = `${INSPECTION}/init.sql`;
const MEMORY_BYTES = 64 * 1024 ** 2;
const SCHEMA = 'holdfast_inspection';
const TABLE = `${SCHEMA}.lost_statements`;
const PAGE_EVENTS_MAX = 4_096;
const QUERY_TIMEOUT_MS = 60_000;

type Ask = <T>(work: (session: Session) => Promise<T>) => Promise<T>;

/** Runs the copy read-only and without replication, and lists in a table what its binary log has and the primary lacked. */
const startInspection = async (server: Server, inspection: Inspection): Promise<{ statements: string }> => {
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

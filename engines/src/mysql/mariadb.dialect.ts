import { createHash } from 'node:crypto';
import { MARIADB_REPLICA_CHECK } from './spec/checks.js';
import { NotASyncPolicy } from '../kit/node-errors.js';
import { mariadbAdministration, renderCheckAccount } from './accounts.js';
import { checkIdentifiedBy } from './check-account.js';
import { OWN_SQL_MODE, OWN_VARIABLES, type Dialect, type Gap, type Row } from './dialect.js';
import { pathsOf } from './layout.js';
import { copyByBackup } from './mariadb-copy.js';
import { installStreamTools } from './node-stream.js';
import { firstInLog } from './mariadb-log.js';
import { unappliedBytes } from './state.js';

/** 49 days, so that a commit is effectively never acknowledged without its replica. */
const ACK_TIMEOUT_MS = 4_294_967_295;
const INITIALISE_TIMEOUT_MS = 120_000;

/** The hash that the server keeps: twice SHA-1. So no statement and no file holds the password. */
const hashOf = (password: string): string => {
  const sha1 = (bytes: string | Buffer): Buffer => createHash('sha1').update(bytes).digest();
  return `*${sha1(sha1(password)).toString('hex').toUpperCase()}`;
};

/** The server tries an account's ways of authentication in turn: https://mariadb.com/kb/en/create-user/ */
const passwords: Dialect['passwords'] = {
  hashOf: ({ password }) => hashOf(password),
  storedHashes: async (session, user) => {
    const [row] = await session.query("SELECT JSON_EXTRACT(Priv, '$.authentication_string', '$.auth_or[*].authentication_string') AS hashes FROM mysql.global_priv WHERE User = ? AND Host = '%'", [user]);
    return JSON.parse(row?.['hashes'] ?? '[]') as string[];
  },
  clauses: (logins) => [`IDENTIFIED VIA ${logins.map(({ password }) => `mysql_native_password USING '${hashOf(password)}'`).join(' OR ')}`],
};

const NO_PASSWORD = "IDENTIFIED VIA mysql_native_password USING ''";

/** States of the I/O thread after its handshake (https://mariadb.com/kb/en/replica-io-thread-states/). */
const SETTLED = ['Waiting for master to send event', 'Queueing master event to the relay log', 'Waiting for the slave SQL thread to free enough relay log space'];

/** One transaction's identifier, `domain-server-number`. Numbers of a domain rise by one, whichever server writes (https://mariadb.com/kb/en/gtid/). */
interface Gtid {
  readonly text: string;
  readonly domain: string;
  readonly server: string;
  readonly number: number;
}

const gtidsIn = (list: string): Gtid[] =>
  list.split(',').filter((text) => text !== '').map((text) => {
    const [domain = '', server = '', number = ''] = text.trim().split('-');
    return { text: text.trim(), domain, server, number: Number(number) };
  });

const highest = (gtids: readonly Gtid[]): number | undefined => (gtids.length === 0 ? undefined : Math.max(...gtids.map(({ number }) => number)));

/**
 * `applied` holds the last GTID of every server in the node's log, and the position of its copy. A GTID of an unlisted server predates the copy
 * if the node has anything newer. Sequence numbers alone are not enough: another server may have used the same one.
 */
const hasReached = (applied: string, goal: string): boolean => {
  const held = gtidsIn(applied);
  return gtidsIn(goal).every(({ domain, server, number }) => {
    const ofDomain = held.filter((gtid) => gtid.domain === domain);
    const ofServer = highest(ofDomain.filter((gtid) => gtid.server === server));
    return ofServer === undefined ? (highest(ofDomain) ?? 0) > number : ofServer >= number;
  });
};

/** What an upstream says of its history. */
export interface History {
  readonly name: string;
  readonly position: string;
  readonly applied: string;
  /** The first transaction that its log still has; undefined for an empty log. */
  readonly first: string | undefined;
}

/** Checked here because an upstream rejects a replica only some time after it connects, in some cases not until the next write. */
export const gapBetween = (position: string, { name, position: theirs, applied, first }: History): Gap | undefined => {
  const own = gtidsIn(position);
  const held = gtidsIn(applied);
  const extra = own.find((gtid) => !held.some(({ domain, server, number }) => domain === gtid.domain && server === gtid.server && number >= gtid.number));
  if (extra !== undefined) return { problem: `it has transactions that ${name} lacks: ${extra.text}`, hasMore: true };
  const [firstKept] = gtidsIn(first ?? '');
  const missed = gtidsIn(theirs).find(({ domain, number }) => {
    const begins = firstKept === undefined ? number + 1 : firstKept.domain === domain ? firstKept.number : 0;
    return begins > (highest(own.filter((gtid) => gtid.domain === domain)) ?? 0) + 1;
  });
  return missed &&
    { problem: `it is at ${position || 'the beginning'}, and the log of ${name} begins with ${first ?? `the transaction after ${theirs}`}`, hasMore: false };
};

/** The GTIDs in this server's binary log, plus those it received by replication or with a copy. */
const APPLIED = "CONCAT(@@global.gtid_binlog_state, ',', @@global.gtid_slave_pos)";

/** MariaDB 10.11 and newer. https://mariadb.com/kb/en/server-system-variables/, https://mariadb.com/kb/en/gtid/ */
export const MARIADB: Dialect = {
  software: 'mariadb',
  serverProgram: 'mariadbd',
  clientProgram: 'mariadb',
  // Since 11.4 the client verifies the certificate there, too.
  socketOptions: ['skip-ssl'],
  // https://mariadb.com/kb/en/thread-pool-system-status-variables/#extra_port
  adminSettings: (_address, port) => [['extra_port', String(port)], ['extra_max_connections', '10']],
  settings: () => [
    ['binlog_format', 'ROW'],
    ['log_slave_updates', '1'],
    ['gtid_strict_mode', '1'],
    ['slave_net_timeout', '10'],
    // Since 11.4 no binary log expires until a replica has connected, so a single server's or a replica's disk would fill up.
    ['loose_slave_connections_needed_for_purge', '0'],
    // Parallel apply, in commit order, shortens a failover, which waits until the relay log is applied. MySQL does this by default.
    ['slave_parallel_threads', '4'],
    ['slave_parallel_mode', 'optimistic'],
    ['rpl_semi_sync_master_timeout', String(ACK_TIMEOUT_MS)],
    ['rpl_semi_sync_master_wait_point', 'AFTER_SYNC'],
    // A replica that stops following first connects to its primary. For a silent one, a failover would wait 5 s at each replica. 0 means no limit.
    ['rpl_semi_sync_slave_kill_conn_timeout', '1'],
  ],
  roleSettings: ({ role, requiredAcks, isClosed, isStandby, standby }) => [
    ['rpl_semi_sync_master_enabled', role === 'primary' && requiredAcks > 0 ? '1' : '0'],
    // With this on, crash recovery discards uncommitted transactions that replicas may already have (https://jira.mariadb.org/browse/MDEV-33465).
    ['rpl_semi_sync_slave_enabled', role === 'primary' || standby ? '0' : '1'],
    ['read_only', role === 'primary' && !isClosed && !isStandby ? '0' : '1'],
    ['event_scheduler', role === 'primary' && !isClosed && !isStandby ? 'ON' : 'OFF'],
  ],
  ownSession: `SET SESSION sql_mode = '${OWN_SQL_MODE},NO_AUTO_CREATE_USER', max_statement_time = 0, tx_isolation = 'REPEATABLE-READ', ${OWN_VARIABLES}`,
  refuseWrites: 'SET GLOBAL read_only = 1',
  // MariaDB waits for any one replica, and cannot wait for more.
  requiredAcksOf: (policy) => {
    const { required, among } = policy;
    if (!Number.isInteger(required) || required < 0 || required > Math.min(among.length, 1)) throw new NotASyncPolicy(policy);
    return required;
  },
  initialise: async (server, node) => {
    const { data, temporary } = pathsOf(node);
    const options = ['--no-defaults', `--datadir=${data}`, `--tmpdir=${temporary}`, '--auth-root-authentication-method=normal', '--skip-test-db', '--skip-name-resolve', '--force'];
    await node.machine.run({ argv: [await server.program(node, 'mariadb-install-db'), ...options], timeoutMs: INITIALISE_TIMEOUT_MS });
  },

  identifiedBy: ({ password }) => `IDENTIFIED VIA mysql_native_password USING '${hashOf(password)}'`,
  passwords,
  noPassword: NO_PASSWORD,
  clearPassword: (name) => `ALTER USER ${name} ${NO_PASSWORD}`,
  checkAccount: (credentials) => renderCheckAccount(MARIADB_REPLICA_CHECK, checkIdentifiedBy(MARIADB, credentials), ['SLAVE MONITOR ON *.*']),
  administration: mariadbAdministration,
  protection: undefined,
  // A year, since 0 stands for the server's limit.
  withoutTimeLimit: 'WITH MAX_STATEMENT_TIME 31536000',
  removeOpenAccounts: ["DELETE FROM mysql.global_priv WHERE User IN ('', 'root')", 'FLUSH PRIVILEGES'],
  // https://mariadb.com/kb/en/mariadb-backup-overview/
  copyRights: 'RELOAD, PROCESS, LOCK TABLES, BINLOG MONITOR',
  editAccounts: async (session, work) => {
    await session.query('SET sql_log_bin = 0');
    await work();
  },
  // No lock is needed: the superuser can change accounts on a read-only server.
  exclusively: (_session, work) => work(),

  prepareCopy: async (copying) => void (await installStreamTools(copying)),
  copy: copyByBackup,
  plant: async (session, seed) => {
    const [own] = await session.query('SELECT @@global.gtid_binlog_state AS logged');
    if (hasReached(own?.['logged'] ?? '', seed)) return;
    await session.query('STOP REPLICA');
    await session.query('SET GLOBAL gtid_slave_pos = ?', [seed]);
    // Record where the binary log begins, or the server would accept replicas that lack earlier transactions. Done last, because it marks completion.
    await session.query('RESET MASTER');
    await session.query('SET GLOBAL gtid_binlog_state = ?', [seed]);
  },

  position: '@@global.gtid_current_pos',
  applied: APPLIED,
  hasReached,
  // A transaction is in the log a moment before the storage engine commits it. https://mariadb.com/kb/en/master_gtid_wait/
  isVisible: 'MASTER_GTID_WAIT(?, 0) = 0',
  upstreamIn: (row: Row) => ({
    host: row['Master_Host'] ?? '',
    port: Number(row['Master_Port']),
    isEncrypted: row['Master_SSL_Allowed'] === 'Yes',
    receiving: row['Slave_IO_Running'] === 'Yes',
    applying: row['Slave_SQL_Running'] === 'Yes',
    settled: SETTLED.includes(row['Slave_IO_State'] ?? ''),
    received: row['Gtid_IO_Pos'] ?? '',
    unappliedBytes: unappliedBytes(row, 'Master'),
    problem: [row['Last_IO_Error'], row['Last_SQL_Error']].filter((text) => text).join(' '),
    receiveError: Number(row['Last_IO_Errno']),
    applyError: Number(row['Last_SQL_Errno']),
  }),
  listReplicas: 'SHOW REPLICA HOSTS',
  standWhereItWrote: async (session) => {
    const [own] = await session.query('SELECT @@global.gtid_slave_pos AS applied, @@global.gtid_current_pos AS written');
    const [applied, written] = [own?.['applied'] ?? '', own?.['written'] ?? ''];
    if (applied !== written && hasReached(written, applied)) await session.query('SET GLOBAL gtid_slave_pos = ?', [written]);
  },
  gapTo: async (upstream, position, node) => {
    const [row] = await upstream.query(`SELECT @@global.gtid_current_pos AS position, ${APPLIED} AS applied`);
    // Read the log after the position, so that it includes any write in between.
    return gapBetween(position, { name: upstream.nodeName, position: row?.['position'] ?? '', applied: row?.['applied'] ?? '', first: await firstInLog(node) });
  },
  changeUpstream: 'CHANGE MASTER TO MASTER_HOST = ?, MASTER_PORT = ?, MASTER_USER = ?, MASTER_PASSWORD = ?, MASTER_CONNECT_RETRY = 1, MASTER_HEARTBEAT_PERIOD = 2, MASTER_USE_GTID = slave_pos',
  upstreamOptions: {
    change: 'CHANGE MASTER TO',
    delay: 'MASTER_DELAY = ?',
    byGtid: 'MASTER_USE_GTID = slave_pos',
    byFile: 'MASTER_USE_GTID = no, RELAY_LOG_FILE = ?, RELAY_LOG_POS = ?',
    // Without a name, the parallel applier crashes the server when it starts in the middle of a file (`compare_log_name`).
    archiveFile: 'archive.000001',
  },
  // Since 11.4 replicas encrypt by default, with the certificate that the upstream made for itself.
  plainUpstream: ', MASTER_SSL = 0',
  checkUpstream: ', MASTER_SSL = 1, MASTER_SSL_CA = ?, MASTER_SSL_VERIFY_SERVER_CERT = 1',
  // FLUSH SSL reads the files that the server was started with. Since 11.4 one without any has TLS, too.
  takesCertificate: async (ask) => (await ask("SELECT @@have_ssl = 'YES' AND @@ssl_cert <> ''")) === '1',
  // Without LOCAL the statement is logged, and on a replica that stops replication.
  // A member of a group that has no majority refuses FLUSH in a session that replicates.
  reloadCertificate: () => 'SET SESSION wsrep_on = OFF; FLUSH LOCAL SSL',
  fatalReadErrors: [1236],
};

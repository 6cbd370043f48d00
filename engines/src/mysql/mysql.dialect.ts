import { createHash, createHmac } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { type EngineCredentials, GIB, type PasswordLogin } from '@holdfast/domain';
import { MYSQL_REPLICA_CHECK } from './spec/checks.js';
import { escape } from 'mysql2';
import { NotASyncPolicy, WrongNodeState } from '../kit/node-errors.js';
import { mysqlAdministration, renderCheckAccount } from './accounts.js';
import { checkIdentifiedBy } from './check-account.js';
import { OWN_SQL_MODE, OWN_VARIABLES, type Dialect, type Row, type Session, type Setting } from './dialect.js';
import { pathsOf } from './layout.js';
import { prepareCompletion } from './complete-clone.js';
import { copyByClone } from './mysql-copy.js';
import { unappliedBytes } from './state.js';

/** 49 days, so that a commit is effectively never acknowledged without its replicas. */
const ACK_TIMEOUT_MS = 4_294_967_295;
const INITIALISE_TIMEOUT_MS = 120_000;
/** Timeout for the account lock, which is normally held for milliseconds. */
const LOCK_SECONDS = 8;
const SALT_CHARACTERS = 20;
/** From the moment in which replicas get a transaction until the upstream has committed it, on a slow disk. */
const COMMIT_TIMEOUT_MS = 5_000;
const COMMIT_LOOK_MS = 50;

/** States of the I/O thread after its handshake (https://dev.mysql.com/doc/refman/9.7/en/replica-io-thread-states.html). */
const SETTLED = ['Waiting for source to send event', 'Queueing source event to the relay log', 'Waiting for the replica SQL thread to free relay log space'];

/** Deterministic per account and cluster, so that a repeated call changes nothing. Unpredictable without the cluster's secret. */
const saltOf = ({ user }: PasswordLogin, { replication }: EngineCredentials): string =>
  createHmac('sha256', replication.password).update(`holdfast salt ${user}`).digest('base64url').replaceAll(/[-_]/g, '.').slice(0, SALT_CHARACTERS);

/** @param saltedLike a stored hash. In restored data, it has the salt of another cluster. */
const hashOf = (login: PasswordLogin, credentials: EngineCredentials, saltedLike?: string): string =>
  cachingSha2(login.password, saltedLike?.slice('$A$005$'.length).slice(0, SALT_CHARACTERS) ?? saltOf(login, credentials));

const identifiedBy: Dialect['identifiedBy'] = (login, credentials) => `IDENTIFIED WITH caching_sha2_password AS ${escape(hashOf(login, credentials))}`;

/** https://dev.mysql.com/doc/refman/9.7/en/password-management.html#dual-passwords */
const passwords: Dialect['passwords'] = {
  hashOf,
  storedHashes: async (session, user) => {
    const rows = await session.query("SELECT authentication_string, User_attributes->>'$.additional_password' AS additional FROM mysql.user WHERE User = ? AND Host = '%'", [user]);
    return rows.flatMap((row) => Object.values(row)).filter((hash) => typeof hash === 'string');
  },
  // RETAIN keeps the primary password, which after an interrupted rotation is not the one that clients use.
  clauses: ([current, former], credentials) =>
    former === undefined ? [identifiedBy(current, credentials), 'DISCARD OLD PASSWORD'] : [identifiedBy(former, credentials), `${identifiedBy(current, credentials)} RETAIN CURRENT PASSWORD`],
};

const NO_PASSWORD = "IDENTIFIED WITH caching_sha2_password BY ''";

const settings = (memoryBytes: number): readonly Setting[] => [
  ['mysqlx', '0'],
  ['secure_file_priv', 'NULL'],
  // Keeps the administrator from the server's own tables.
  ['partial_revokes', '1'],
  ['gtid_mode', 'ON'],
  ['enforce_gtid_consistency', 'ON'],
  // Logs the statement beside its rows, as MariaDB does by default: an inspection lists it.
  ['binlog_rows_query_log_events', 'ON'],
  ['replica_net_timeout', '10'],
  ['plugin_load_add', 'semisync_source.so;semisync_replica.so;mysql_clone.so'],
  ['rpl_semi_sync_source_timeout', String(ACK_TIMEOUT_MS)],
  ['rpl_semi_sync_source_wait_point', 'AFTER_SYNC'],
  // Its instruments take some 250 MB: too much for the smallest plans.
  ['performance_schema', memoryBytes < 2 * GIB ? 'OFF' : 'ON'],
];

const exclusively = async (session: Session, work: () => Promise<void>): Promise<void> => {
  const [lock] = await session.query('SELECT GET_LOCK(?, ?) AS taken', [session.lockName, LOCK_SECONDS]);
  if (lock?.['taken'] !== '1') throw new WrongNodeState(session.nodeName, 'another session is changing its accounts or its role.');
  try {
    await work();
  } finally {
    await session.query('DO RELEASE_LOCK(?)', [session.lockName]);
  }
};

/** Temporarily turns off super_read_only, which blocks account changes. read_only still blocks applications. */
const editAccounts = (session: Session, work: () => Promise<void>): Promise<void> =>
  exclusively(session, async () => {
    const [before] = await session.query('SELECT @@global.super_read_only AS locked');
    await session.query('SET sql_log_bin = 0');
    if (before?.['locked'] === '1') await session.query('SET GLOBAL super_read_only = 0');
    try {
      await work();
    } finally {
      if (before?.['locked'] === '1') await session.query('SET GLOBAL super_read_only = 1');
    }
  });

/**
 * Returns the transactions at `position` that the upstream lacks. Waits briefly: an upstream marks a transaction as executed only after
 * enough replicas have received it.
 */
const extraAt = async (position: string, upstream: Session): Promise<string | undefined> => {
  const begun = performance.now();
  for (;;) {
    const [row] = await upstream.query('SELECT @@global.gtid_executed AS executed, @@global.server_uuid AS id');
    const extra = missingIn(row?.['executed'] ?? '', position);
    if (extra === undefined || extra.split(',').some((run) => !run.startsWith(row?.['id'] ?? ''))) return extra;
    const [waiting] = await upstream.query("SHOW GLOBAL STATUS LIKE 'Rpl_semi_sync_source_wait_sessions'");
    if (Number(waiting?.['Value'] ?? 0) > 0) return undefined;
    if (performance.now() - begun > COMMIT_TIMEOUT_MS) return extra;
    await sleep(COMMIT_LOOK_MS);
  }
};

/** MySQL 8.0.26 and newer. https://dev.mysql.com/doc/refman/9.7/en/replication.html */
export const MYSQL: Dialect = {
  software: 'mysql',
  serverProgram: 'mysqld',
  clientProgram: 'mysql',
  socketOptions: [],
  // https://dev.mysql.com/doc/refman/9.7/en/administrative-connection-interface.html
  adminSettings: (address, port) => [['admin_address', address], ['admin_port', String(port)]],
  settings,
  // read_only and super_read_only change each other: https://dev.mysql.com/doc/refman/9.7/en/server-system-variables.html#sysvar_super_read_only
  roleSettings: ({ role, requiredAcks, isClosed, isStandby, standby }) => [
    ['rpl_semi_sync_replica_enabled', (role === 'primary' && isStandby) || standby ? '0' : '1'],
    ['rpl_semi_sync_source_wait_for_replica_count', String(Math.max(requiredAcks, 1))],
    ['rpl_semi_sync_source_enabled', role === 'primary' && requiredAcks > 0 ? '1' : '0'],
    role === 'primary' && !isStandby ? ['read_only', isClosed ? '1' : '0'] : ['super_read_only', '1'],
    ['event_scheduler', role === 'primary' && !isClosed && !isStandby ? 'ON' : 'OFF'],
  ],
  ownSession: `SET SESSION sql_mode = '${OWN_SQL_MODE}', max_execution_time = 0, transaction_isolation = 'REPEATABLE-READ', ${OWN_VARIABLES}`,
  refuseWrites: 'SET GLOBAL super_read_only = 1',
  requiredAcksOf: (policy) => {
    const { required, among } = policy;
    if (!Number.isInteger(required) || required < 0 || required > among.length) throw new NotASyncPolicy(policy);
    return required;
  },
  initialise: async (server, node) => {
    const { data, temporary } = pathsOf(node);
    await node.machine.run({ argv: [await server.program(node, 'mysqld'), '--no-defaults', '--initialize-insecure', `--datadir=${data}`, `--tmpdir=${temporary}`], timeoutMs: INITIALISE_TIMEOUT_MS });
  },

  identifiedBy,
  passwords,
  noPassword: NO_PASSWORD,
  // MySQL 8 logs an ALTER USER without its empty password, and replicas then mark the password as expired.
  clearPassword: (name) => `SET PASSWORD FOR ${name} = ''`,
  checkAccount: (credentials) => renderCheckAccount(MYSQL_REPLICA_CHECK, checkIdentifiedBy(MYSQL, credentials), ['REPLICATION CLIENT, SYSTEM_USER ON *.*']),
  administration: mysqlAdministration,
  protection: 'SYSTEM_USER',
  withoutTimeLimit: undefined,
  removeOpenAccounts: ["DROP USER IF EXISTS 'root'@'localhost'"],
  // https://dev.mysql.com/doc/refman/9.7/en/clone-plugin-remote.html
  // The last two let the archiver close binary logs and read their headers.
  copyRights: 'BACKUP_ADMIN, RELOAD, REPLICATION SLAVE',
  editAccounts,
  exclusively,

  prepareCopy: (copying) => prepareCompletion(MYSQL, copying),
  copy: (copying) => copyByClone(copying, MYSQL, 'all'),
  // A clone includes its GTID state. Only the replication settings copied from the upstream must be reset.
  plant: async (session) => {
    await session.query('STOP REPLICA');
    await session.query('RESET REPLICA ALL');
  },

  position: '@@global.gtid_executed',
  applied: '@@global.gtid_executed',
  hasReached: (applied, goal) => missingIn(applied, goal) === undefined,
  upstreamIn: (row: Row) => ({
    host: row['Source_Host'] ?? '',
    port: Number(row['Source_Port']),
    isEncrypted: row['Source_SSL_Allowed'] === 'Yes',
    receiving: row['Replica_IO_Running'] === 'Yes',
    applying: row['Replica_SQL_Running'] === 'Yes',
    settled: SETTLED.includes(row['Replica_IO_State'] ?? ''),
    received: row['Retrieved_Gtid_Set'] ?? '',
    unappliedBytes: unappliedBytes(row, 'Source'),
    problem: [row['Last_IO_Error'], row['Last_SQL_Error']].filter((text) => text).join(' '),
    receiveError: Number(row['Last_IO_Errno']),
    applyError: Number(row['Last_SQL_Errno']),
  }),
  listReplicas: 'SHOW REPLICAS',
  standWhereItWrote: () => Promise.resolve(),
  // An upstream checks only its own GTIDs, and would accept a replica with extra transactions from other servers.
  gapTo: async (upstream, position) => {
    const extra = await extraAt(position, upstream);
    if (extra !== undefined) return { problem: `it has transactions that ${upstream.nodeName} lacks: ${extra}`, hasMore: true };
    const [row] = await upstream.query('SELECT @@global.gtid_purged AS purged');
    const lost = missingIn(position, row?.['purged'] ?? '');
    return lost === undefined ? undefined : { problem: `it lacks transactions that the log of ${upstream.nodeName} no longer has: ${lost}`, hasMore: false };
  },
  // By default a replica gives up after ten attempts: https://dev.mysql.com/doc/refman/9.7/en/change-replication-source-to.html
  changeUpstream:
    'CHANGE REPLICATION SOURCE TO SOURCE_HOST = ?, SOURCE_PORT = ?, SOURCE_USER = ?, SOURCE_PASSWORD = ?, SOURCE_CONNECT_RETRY = 1, SOURCE_RETRY_COUNT = 0, SOURCE_HEARTBEAT_PERIOD = 2, SOURCE_AUTO_POSITION = 1, GET_SOURCE_PUBLIC_KEY = 1',
  upstreamOptions: {
    change: 'CHANGE REPLICATION SOURCE TO',
    delay: 'SOURCE_DELAY = ?',
    byGtid: 'SOURCE_AUTO_POSITION = 1',
    byFile: 'SOURCE_AUTO_POSITION = 0, RELAY_LOG_FILE = ?, RELAY_LOG_POS = ?',
    archiveFile: '',
  },
  checkUpstream: ', SOURCE_SSL = 1, SOURCE_SSL_CA = ?, SOURCE_SSL_VERIFY_SERVER_CERT = 1',
  takesCertificate: async () => true,
  // The server verifies its certificate against the CA.
  reloadCertificate: (identity, authority) => `SET GLOBAL ssl_cert = ${escape(identity)}, GLOBAL ssl_key = ${escape(identity)}, GLOBAL ssl_ca = ${escape(authority)}; ALTER INSTANCE RELOAD TLS`,
  fatalReadErrors: [1236, 13114],
};

/** First and last number of a run of transactions. */
type Run = readonly [number, number];

/** `uuid:1-5:7,uuid:tag:1-3`, by uuid and tag (https://dev.mysql.com/doc/refman/9.7/en/replication-gtids-concepts.html). */
const runsIn = (set: string): ReadonlyMap<string, readonly Run[]> => {
  const runs = new Map<string, Run[]>();
  for (const entry of set.replaceAll(/\s/g, '').split(',').filter((text) => text !== '')) {
    const [uuid = '', ...parts] = entry.toLowerCase().split(':');
    let origin = uuid;
    for (const part of parts) {
      // Numbers after a tag are those of its transactions.
      if (/^\d/.test(part)) runs.set(origin, [...(runs.get(origin) ?? []), runIn(part)]);
      else origin = `${uuid}:${part}`;
    }
  }
  return runs;
};

const runIn = (text: string): Run => {
  const [first = '', last = first] = text.split('-');
  return [Number(first), Number(last)];
};

/** What is left of a run without another. */
const without = ([first, last]: Run, [from, to]: Run): Run[] => {
  if (to < first || from > last) return [[first, last]];
  return [...(first < from ? [[first, from - 1] as const] : []), ...(last > to ? [[to + 1, last] as const] : [])];
};

/** The transactions of `wanted` that `set` lacks, as text; undefined when it has them all. As GTID_SUBTRACT(wanted, set). */
export const missingIn = (set: string, wanted: string): string | undefined => {
  const held = runsIn(set);
  const missing = [...runsIn(wanted)].flatMap(([origin, runs]) => {
    const left = (held.get(origin) ?? []).reduce((rest: readonly Run[], run) => rest.flatMap((one) => without(one, run)), runs);
    return left.map(([first, last]) => `${origin}:${first === last ? first : `${first}-${last}`}`);
  });
  return missing.length === 0 ? undefined : missing.join(',');
};

const ROUNDS = 5_000;
const DIGEST_BYTES = 32;
/** Order in which the digest's bytes are written, three at a time; the last two stand alone. */
const ORDER = [0, 10, 20, 21, 1, 11, 12, 22, 2, 3, 13, 23, 24, 4, 14, 15, 25, 5, 6, 16, 26, 27, 7, 17, 18, 28, 8, 9, 19, 29];
const ALPHABET = './0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz';

const sha256 = (...parts: readonly Buffer[]): Buffer => {
  const hash = createHash('sha256');
  for (const part of parts) hash.update(part);
  return hash.digest();
};

/** The digest over and over, as many bytes as asked for. */
const stretched = (digest: Buffer, bytes: number): Buffer => Buffer.alloc(bytes, digest);

const repeated = (text: Buffer, times: number): Buffer => Buffer.concat(Array.from({ length: times }, () => text));

/**
 * SHA-256 crypt, steps as numbered by its author: https://www.akkadia.org/drepper/SHA-crypt.txt. `password` is not empty.
 */
const sha256Crypt = (password: Buffer, salt: Buffer): Buffer => {
  const alternate = sha256(password, salt, password);
  const bits = [...password.length.toString(2)].reverse();
  const first = sha256(password, salt, stretched(alternate, password.length), ...bits.map((bit) => (bit === '1' ? alternate : password)));
  const p = stretched(sha256(repeated(password, password.length)), password.length);
  const s = stretched(sha256(repeated(salt, 16 + (first[0] ?? 0))), salt.length);
  let digest = first;
  for (let round = 0; round < ROUNDS; round += 1) {
    const odd = round % 2 === 1;
    const middle = [...(round % 3 === 0 ? [] : [s]), ...(round % 7 === 0 ? [] : [p])];
    digest = sha256(odd ? p : digest, ...middle, odd ? digest : p);
  }
  return digest;
};

const base64 = (bytes: readonly number[], characters: number): string => {
  const value = bytes.reduce((sum, byte) => sum * 256 + byte, 0);
  return Array.from({ length: characters }, (_, at) => ALPHABET[Math.floor(value / 64 ** at) % 64]).join('');
};

const encoded = (digest: Buffer): string => {
  const byte = (at: number): number => digest[at] ?? 0;
  const groups = Array.from({ length: ORDER.length / 3 }, (_, at) => base64(ORDER.slice(at * 3, at * 3 + 3).map(byte), 4));
  return [...groups, base64([byte(DIGEST_BYTES - 1), byte(DIGEST_BYTES - 2)], 3)].join('');
};

/**
 * What a MySQL server keeps of a password with caching_sha2_password: `$A$005$`, thousands of rounds in the middle, then the salt of
 * 20 characters and the digest (https://dev.mysql.com/doc/dev/mysql-server/latest/page_caching_sha2_authentication_exchanges.html).
 * So no statement and no file holds the password.
 */
export const cachingSha2 = (password: string, salt: string): string =>
  `$A$${(ROUNDS / 1000).toString(16).toUpperCase().padStart(3, '0')}$${salt}${encoded(sha256Crypt(Buffer.from(password), Buffer.from(salt)))}`;

// The cheap checks of one server. They open no table of a user.
import { LOGINS, QUERY_CHARACTERS_MAX, type CheckedServer, type LockWait, type Observation, type SeenSession } from '@holdfast/domain';
import { CHECKED_MAX, END_SESSION, OWN_SESSION, TRANSACTION_KINDS, type Check } from '../../kit/checks.js';
import { SERVERS_OWN } from '../accounts.js';
import { REPLICA_PREFIX } from '../layout.js';
import type { Row, Session } from '../session.js';

export const serverChecks = (session: Session, { clusterName, isReplica }: CheckedServer): Check[] => {
  let read: Promise<readonly Process[]> | undefined;
  const processes = (): Promise<readonly Process[]> => (read ??= readProcesses(session));
  const transactions = async (): Promise<Process[]> => (await processes()).filter(({ isInTransaction }) => isInTransaction);
  return [
    [
      TRANSACTION_KINDS,
      async () => (await transactions()).filter(({ isClient }) => isClient).map(({ seen }): Observation => ({ type: 'transaction', session: seen })),
    ],
    [['cleanup-held'], async () => [await readPurge(session, (await transactions())[0]?.seen), ...(isReplica ? [] : await readPrepared(session))]],
    [['lock-queue'], async (skip) => readLocks(session, await processes(), skip)],
    [['connections'], () => readConnections(session, clusterName)],
  ];
};

interface Process {
  readonly seen: SeenSession;
  readonly isClient: boolean;
  readonly isInTransaction: boolean;
  readonly locksRows: boolean;
  /** Of its statement, if that waits for a lock on more than rows. */
  readonly tableWaitMs: number | undefined;
  readonly rowWaitMs: number | undefined;
}

/** InnoDB gives its times in the system's zone, whatever the session's is. */
const msSince = (time: string): string => `1000 * GREATEST(0, TIMESTAMPDIFF(SECOND, ${time}, CONVERT_TZ(NOW(), '+00:00', 'SYSTEM')))`;
const PROCESSES_MAX = 2_000;
const TRANSACTIONS = `SELECT trx_mysql_thread_id AS id, ${msSince('trx_started')} AS ms, ${msSince('trx_wait_started')} AS wait_ms, trx_rows_locked AS locked
  FROM information_schema.INNODB_TRX ORDER BY trx_started LIMIT ${PROCESSES_MAX}`;
const PROCESSES = `SELECT ID AS id, USER AS user, DB AS db, COMMAND AS command, TIME * 1000 AS ms, STATE AS state, LEFT(INFO, ${QUERY_CHARACTERS_MAX}) AS text
  FROM information_schema.PROCESSLIST WHERE ID <> CONNECTION_ID() ORDER BY ID IN (?) DESC, COMMAND = 'Sleep', TIME DESC LIMIT ${PROCESSES_MAX}`;

/** The oldest transaction first. */
const readProcesses = async (session: Session): Promise<Process[]> => {
  const transactions = new Map((await session.query(TRANSACTIONS)).map((row) => [row['id'], row]));
  const rows = await session.query(PROCESSES, [[0, ...[...transactions.keys()].map(Number)]]);
  return rows.map((row) => processOf(row, transactions.get(row['id']))).sort((one, other) => other.seen.transactionMs - one.seen.transactionMs);
};

const WHERE = 'Do that as the administrator and on this node: on another, the id is another session’s.';

const processOf = (row: Row, transaction: Row | undefined): Process => {
  const [id, user, ms] = [row['id'] ?? '', row['user'] ?? '', Math.max(0, Number(row['ms']))];
  const isClient = !SERVERS_OWN.includes(user) && !user.startsWith(LOGINS.superuser.user) && !user.startsWith(REPLICA_PREFIX);
  const seen = {
    ...{ id, user, database: row['db'] ?? undefined, transactionMs: Number(transaction?.['ms'] ?? 0), idleMs: row['command'] === 'Sleep' ? ms : undefined },
    ...(isClient
      ? { text: row['text'] ?? undefined, remedy: { advice: `${END_SESSION} ${WHERE}`, statement: `CALL holdfast.kill_session(${id});` } }
      : { remedy: OWN_SESSION }),
  };
  const tableWaitMs = /^Waiting for .*(?:lock|flush)$/.test(row['state'] ?? '') ? ms : undefined;
  const rowWaitMs = transaction?.['wait_ms'] == null ? undefined : Number(transaction['wait_ms']);
  return { seen, isClient, isInTransaction: transaction !== undefined, locksRows: Number(transaction?.['locked']) > 0, tableWaitMs, rowWaitMs };
};

const HISTORY = {
  mariadb: "SELECT VARIABLE_VALUE AS length FROM information_schema.GLOBAL_STATUS WHERE VARIABLE_NAME = 'INNODB_HISTORY_LIST_LENGTH'",
  mysql: "SELECT COUNT AS length FROM information_schema.INNODB_METRICS WHERE NAME = 'trx_rseg_history_len' AND STATUS = 'enabled'",
};

const readPurge = async (session: Session, oldest: SeenSession | undefined): Promise<Observation> => {
  const [row] = await session.query(HISTORY[session.dialect.software]);
  if (row === undefined) throw new Error('the length of the history list is not measured.');
  const remedy = { advice: 'The purge is slower than the writes, or is still catching up. Spread out large updates and deletes.' };
  return { type: 'purge', transactions: Number(row['length']), oldest, remedy };
};

const RECOVER = { mariadb: "XA RECOVER FORMAT = 'SQL'", mysql: 'XA RECOVER CONVERT XID' };

/** A prepared transaction without a session. InnoDB does not tell which XA id is whose. */
const readPrepared = async (session: Session): Promise<Observation[]> => {
  const sql = `SELECT ${msSince('MIN(trx_started)')} AS ms FROM information_schema.INNODB_TRX WHERE trx_mysql_thread_id = 0 AND trx_rows_modified > 0`;
  const [forMs, list] = [(await session.query(sql))[0]?.['ms'], RECOVER[session.dialect.software]];
  if (forMs == null || (await session.query(list)).length === 0) return [];
  const advice = 'List the prepared transactions, ask their transaction manager what was decided, and end each with XA COMMIT or XA ROLLBACK.';
  return [{ type: 'horizon', holder: 'A prepared XA transaction', forMs: Number(forMs), remedy: { advice, statement: `${list};` } }];
};

const PAIRS_MAX = 20_000;
const ROW_BLOCKERS = {
  mariadb: `SELECT DISTINCT w.trx_mysql_thread_id AS waiter, b.trx_mysql_thread_id AS blocker FROM information_schema.INNODB_LOCK_WAITS
    JOIN information_schema.INNODB_TRX w ON w.trx_id = requesting_trx_id AND w.trx_requested_lock_id = requested_lock_id
    JOIN information_schema.INNODB_TRX b ON b.trx_id = blocking_trx_id AND (b.trx_id <> 0 OR b.trx_rows_locked > 0)`,
  mysql: `SELECT DISTINCT w.trx_mysql_thread_id AS waiter, b.trx_mysql_thread_id AS blocker FROM performance_schema.data_lock_waits
    JOIN information_schema.INNODB_TRX w ON w.trx_id = REQUESTING_ENGINE_TRANSACTION_ID
    JOIN information_schema.INNODB_TRX b ON b.trx_id = BLOCKING_ENGINE_TRANSACTION_ID`,
};
/**
 * Empty unless the performance schema and its instrument for these locks are on. The locks of readers and writers are in the way of few others
 * (sql/mdl.cc), and they queue behind a change of the table that itself waits.
 */
const TABLE_BLOCKERS = `SELECT DISTINCT wt.PROCESSLIST_ID AS waiter, bt.PROCESSLIST_ID AS blocker FROM performance_schema.metadata_locks w
  JOIN performance_schema.metadata_locks b ON b.OBJECT_TYPE = w.OBJECT_TYPE AND b.OBJECT_SCHEMA <=> w.OBJECT_SCHEMA AND b.OBJECT_NAME <=> w.OBJECT_NAME
  JOIN performance_schema.threads wt ON wt.THREAD_ID = w.OWNER_THREAD_ID JOIN performance_schema.threads bt ON bt.THREAD_ID = b.OWNER_THREAD_ID
  WHERE w.LOCK_STATUS = 'PENDING' AND w.OWNER_THREAD_ID <> b.OWNER_THREAD_ID
    AND (b.LOCK_STATUS = 'GRANTED' OR b.LOCK_STATUS = 'PENDING' AND b.LOCK_TYPE = 'EXCLUSIVE' AND w.LOCK_TYPE <> 'EXCLUSIVE')
    AND CASE b.LOCK_TYPE
      WHEN 'SHARED_READ' THEN w.LOCK_TYPE IN ('EXCLUSIVE', 'SHARED_NO_READ_WRITE')
      WHEN 'SHARED_WRITE' THEN w.LOCK_TYPE IN ('EXCLUSIVE', 'SHARED_NO_READ_WRITE', 'SHARED_NO_WRITE', 'SHARED_READ_ONLY')
      WHEN 'INTENTION_EXCLUSIVE' THEN w.LOCK_TYPE <> b.LOCK_TYPE
      ELSE TRUE END`;

const readLocks = async (session: Session, processes: readonly Process[], skip: (reason: string) => void): Promise<Observation[]> => {
  const waiting = processes.filter(({ rowWaitMs, tableWaitMs }) => (rowWaitMs ?? tableWaitMs ?? 0) > 0);
  if (waiting.length === 0) return [];
  if (waiting.length > CHECKED_MAX.waits) skip(`Only ${CHECKED_MAX.waits} waits are counted.`);
  const pairs = async (isNeeded: boolean, sql: string): Promise<readonly Row[]> => (isNeeded ? session.query(`${sql} LIMIT ${PAIRS_MAX}`) : []);
  const [onRows, onTables] = [waiting.some(({ rowWaitMs }) => rowWaitMs !== undefined), waiting.some(({ tableWaitMs }) => tableWaitMs !== undefined)];
  const blocks = [...(await pairs(onRows, ROW_BLOCKERS[session.dialect.software])), ...(await pairs(onTables, TABLE_BLOCKERS))];
  const suspects = processes.filter((each) => (onTables ? each.isInTransaction : each.locksRows) && !waiting.includes(each)).map(({ seen }) => seen);
  // Without the performance schema MySQL names no blocker. If only one other transaction has locked rows, it is that one.
  const isCertain = blocks.length === 0 && !onTables && suspects.length === 1 && (await session.query(RECOVER[session.dialect.software])).length === 0;
  const waits = waiting.slice(0, CHECKED_MAX.waits).map(({ seen: { id }, rowWaitMs, tableWaitMs }): LockWait => {
    const named = blocks.filter(({ waiter }) => waiter === id).map(({ blocker }) => blocker ?? '');
    return { sessionId: id, waitMs: rowWaitMs ?? tableWaitMs ?? 0, blockerIds: isCertain ? suspects.map((each) => each.id) : named };
  });
  // A guess gets no statement that would end the session.
  const [suspect] = suspects;
  const others = 'A session that has run LOCK TABLES, or a prepared XA transaction, can also hold the lock.';
  const advice = suspect ? `The likely blocker is session ${suspect.id} of ${suspect.user}, which has the oldest transaction. ${others}` : others;
  return [{ type: 'locks', waits, sessions: processes.map(({ seen }) => seen), unknown: { advice, statement: 'CALL holdfast.sessions();' } }];
};

const CONNECTIONS = `SELECT USER AS user, COUNT(*) AS used, SUM(COMMAND = 'Sleep') AS idle, @@global.max_connections AS most
  FROM information_schema.PROCESSLIST WHERE USER NOT IN ('system user', 'event_scheduler') GROUP BY USER ORDER BY used DESC`;

const readConnections = async (session: Session, clusterName: string): Promise<Observation[]> => {
  const rows = await session.query(CONNECTIONS);
  const sum = (column: string): number => rows.reduce((total, row) => total + Number(row[column]), 0);
  const most = Number(rows[0]?.['most']);
  const remedy = {
    advice: 'Look for a lock queue first. Otherwise make the clients’ pools smaller, or raise the limit if the nodes have the memory.',
    command: `./holdfast clusters configure ${clusterName} --set max_connections=${Math.ceil(most * 1.5)}`,
  };
  return [{ type: 'connections', used: sum('used'), idle: sum('idle'), most, topUser: rows[0]?.['user'] ?? '', remedy }];
};

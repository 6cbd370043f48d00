import { setTimeout as sleep } from 'node:timers/promises';
import type { EngineCredentials, EngineNode, RowComparison } from '@holdfast/domain';
import { escapeId } from 'mysql2';
import { readUntil, LONGEST_MS, unlessAborted } from '@holdfast/infra/waiting';
import type { Dialect, Row } from './dialect.js';
import { isVisible, waitUntilCaughtUp } from './replica.js';
import { errorCode, type Session, withSession } from './session.js';
import { killConnection, listConnections, readState } from './state.js';

/** Limit for getting a table's lock, and again for the replica to catch up under it. */
const LOCK_SECONDS = 1;
/** The server ends the session of a worker that freezes while it holds a lock. */
const IDLE_SECONDS = 5;
const ROUNDS = 3;
/** How often a table of a group must differ: a row may have changed and changed back between two snapshots. */
const SIGHTINGS = 5;
const WAITERS_INTERVAL_MS = 500;
const WAITING = /^Waiting for table (metadata lock|flush)/;
const BUSY = ['ER_LOCK_WAIT_TIMEOUT', 'ER_LOCK_DEADLOCK', 'ER_TABLE_DEF_CHANGED'];
const MISSING = ['ER_NO_SUCH_TABLE', 'ER_BAD_DB_ERROR'];

const TABLES = `
  SELECT table_schema AS db, table_name AS name, engine AS engine FROM information_schema.tables
  WHERE table_type IN ('BASE TABLE', 'SYSTEM VERSIONED') AND table_schema NOT IN ('mysql', 'sys', 'performance_schema', 'information_schema') ORDER BY 1, 2`;

interface Comparison {
  readonly dialect: Dialect;
  readonly node: EngineNode;
  readonly primary: EngineNode;
  readonly credentials: EngineCredentials;
  readonly signal: AbortSignal;
}

/**
 * Compares a hash of each table, first without a lock. Where the hashes differ, writes to that table are held until the replica has caught up and both servers
 * have taken a snapshot. The snapshots are hashed after the lock is released, and only they can show a difference.
 */
export const compareRows = async (comparison: Comparison): Promise<RowComparison> => {
  const { dialect, node, primary, credentials, signal } = comparison;
  const found = { different: [] as string[], skipped: [] as string[] };
  for (const { db, name, engine } of await withSession(dialect, primary, credentials.superuser, (session) => session.query(TABLES))) {
    if (engine !== 'InnoDB') {
      found.skipped.push(`${db}.${name} (not InnoDB)`);
      continue;
    }
    const table = `${escapeId(db, true)}.${escapeId(name, true)}`;
    if ((await isSame(comparison, table, 'unlocked')) === true) continue;
    let same: boolean | undefined;
    for (let round = 0; round < ROUNDS && same === undefined; round += 1) {
      await waitUntilCaughtUp(dialect, node, primary, credentials, signal);
      same = await isSame(comparison, table, 'locked');
    }
    if (same === false) found.different.push(`${db}.${name}`);
    if (same === undefined) found.skipped.push(`${db}.${name} (too busy)`);
  }
  return found;
};

/** Compares two members of a group, of which `primary` is the reference. No lock holds on all members, so a difference must be seen several times: see workflows/README.md. */
export const compareMembers = async (comparison: Comparison): Promise<RowComparison> => {
  const found = { different: [] as string[], skipped: [] as string[] };
  const lists = await Promise.all([comparison.node, comparison.primary].map((server) => sessionsFor(comparison)(server, (session) => session.query(TABLES))));
  // The last entry of a table counts, so it is compared if either member has it in InnoDB.
  const tables = [...lists.flat(), ...lists.flat().filter(({ engine }) => engine === 'InnoDB')];
  for (const [table, { db, name, engine }] of new Map(tables.map((row) => [`${escapeId(row['db'], true)}.${escapeId(row['name'], true)}`, row]))) {
    const verdict = engine === 'InnoDB' ? await judgeTable(comparison, table) : 'not InnoDB';
    if (verdict === 'different') found.different.push(`${db}.${name}`);
    else if (verdict !== 'same') found.skipped.push(`${db}.${name} (${verdict})`);
  }
  return found;
};

const judgeTable = async (comparison: Comparison, table: string): Promise<'same' | 'different' | 'too busy'> => {
  const seen = { different: 0, busy: 0 };
  while (seen.different < SIGHTINGS && seen.busy < ROUNDS) {
    const same = await isSameInGroup(comparison, table);
    if (same === true) return 'same';
    seen[same === false ? 'different' : 'busy'] += 1;
  }
  return seen.busy < ROUNDS ? 'different' : 'too busy';
};

/** Takes a snapshot on the node between two on the reference, in the group's order of commits. Returns undefined when the table has changed in between, or is busy. */
const isSameInGroup = (comparison: Comparison, table: string): Promise<boolean | undefined> => {
  const { node, primary, signal } = comparison;
  const on = sessionsFor(comparison);
  const compare = async (first: Session, own: Session, last: Session): Promise<boolean | undefined> => {
    const before = await takeSnapshot(first, table);
    if (!(await catchesUp(own, first))) return undefined;
    const between = await takeSnapshot(own, table);
    if (!(await catchesUp(last, own))) return undefined;
    const after = await takeSnapshot(last, table);
    const hashes: string[] = [];
    const matches = async (): Promise<boolean> => {
      hashes.push(...(await Promise.all([before(), between()])));
      if (hashes[0] !== hashes[1]) hashes.push(await after());
      return hashes[1] === hashes[0] || hashes[1] === hashes[2];
    };
    const same = await on(primary, (monitor) => on(node, (second) => unlessBlocking([{ reader: first, monitor }, { reader: last, monitor }, { reader: own, monitor: second }], matches, signal)));
    return same === false && hashes[0] !== hashes[2] ? undefined : same;
  };
  return unlessBusy(on(primary, (first) => on(node, (own) => on(primary, (last) => compare(first, own, last)))));
};

/** Lets the session's next transaction see all that the other member has committed. Returns false when its member is too far behind. */
const catchesUp = async (session: Session, other: Session): Promise<boolean> => {
  if (session.dialect.software !== 'mysql') return session.query('SET wsrep_sync_wait = 1').then(() => true);
  const [goal] = await other.query('SELECT @@global.gtid_executed AS position');
  const [waited] = await session.query(`SELECT WAIT_FOR_EXECUTED_GTID_SET(?, ${LOCK_SECONDS}) AS late`, [goal?.['position'] ?? '']);
  return waited?.['late'] === '0';
};

const sessionsFor = ({ dialect, credentials }: Comparison) => <T>(server: EngineNode, work: (session: Session) => Promise<T>): Promise<T> =>
  withSession(dialect, server, credentials.superuser, async (session) => {
    await session.query(`SET lock_wait_timeout = ${LOCK_SECONDS}, time_zone = '+00:00', ${dialect.software === 'mysql' ? 'max_execution_time' : 'max_statement_time'} = 0`);
    return work(session);
  });

/** Returns undefined when the table is busy or has been dropped. */
const isSame = (comparison: Comparison, table: string, how: 'locked' | 'unlocked'): Promise<boolean | undefined> => {
  const { node, primary, signal } = comparison;
  const on = sessionsFor(comparison);
  const compare = async (source: Session, replica: Session): Promise<boolean | undefined> => {
    const snapshots = () => Promise.all([takeSnapshot(source, table), takeSnapshot(replica, table)]);
    const hashes = await (how === 'locked' ? on(primary, (locker) => whileAtRest(locker, replica, table, snapshots)) : snapshots());
    if (hashes === undefined) return undefined;
    const areEqual = async (): Promise<boolean> => new Set(await Promise.all(hashes.map((hash) => hash()))).size === 1;
    return on(primary, (first) => on(node, (second) => unlessBlocking([{ reader: source, monitor: first }, { reader: replica, monitor: second }], areEqual, signal)));
  };
  return unlessBusy(on(primary, (source) => on(node, (replica) => compare(source, replica))));
};

const unlessBusy = async <T>(work: Promise<T>): Promise<T | undefined> => {
  try {
    return await work;
  } catch (error) {
    if ([...BUSY, ...MISSING].includes(errorCode(error))) return undefined;
    throw error;
  }
};

/**
 * Runs long work of the readers. A statement that waits for their metadata lock blocks all later ones on that table, and a query outlives its client. So the
 * readers are killed when the work fails or is cancelled, or when any session waits for such a lock; in the last case the result is undefined.
 */
export const unlessBlocking = async (servers: readonly { reader: Session; monitor: Session }[], work: () => Promise<boolean>, signal: AbortSignal): Promise<boolean | undefined> => {
  const readers = await Promise.all(servers.map(async ({ reader, monitor }) => ({ monitor, id: Number((await reader.query('SELECT CONNECTION_ID() AS id'))[0]?.['id']) })));
  const running = unlessAborted(work(), signal);
  let result: boolean | undefined;
  try {
    for (;;) {
      result = await Promise.race([running, sleep(WAITERS_INTERVAL_MS, undefined)]);
      if (result !== undefined) return result;
      const connections = await Promise.all(servers.map(({ monitor }) => listConnections(monitor)));
      if (connections.flat().some(({ state }) => WAITING.test(state))) return undefined;
    }
  } finally {
    if (result === undefined) await Promise.all(readers.map(({ monitor, id }) => killConnection(monitor, id)));
  }
};

/** Runs the work while nobody writes to the table and the replica has all earlier writes. Returns undefined when the replica is too slow. */
const whileAtRest = async <T>(locker: Session, replica: Session, table: string, work: () => Promise<T>): Promise<T | undefined> => {
  await locker.query(`SET wait_timeout = ${IDLE_SECONDS}`);
  await locker.query(`LOCK TABLES ${table} READ`);
  const goal = (await readState(locker)).position;
  const isLevel = async (): Promise<boolean> => replica.dialect.hasReached((await readState(replica)).applied, goal) && isVisible(replica, goal);
  if (!(await readUntil(isLevel, Boolean, { timeoutMs: LOCK_SECONDS * 1000 }))) return undefined;
  const result = await work();
  // Fails if the session, and so the lock, has ended early.
  await locker.query('UNLOCK TABLES');
  return result;
};

/** The text of a FLOAT has only six of its digits. A cast of a value that is larger than `max_allowed_packet` gives NULL. */
const bytesOf = ({ Field: field, Type: type }: Row): string => {
  const name = escapeId(field, true);
  return /^(\w*(blob|text)|json)\b/.test(type ?? '') ? name : `CAST(${name}${type?.startsWith('float') ? ' + 0e0' : ''} AS BINARY)`;
};

/** Returns a function that hashes the table as it is now. */
const takeSnapshot = async (session: Session, table: string): Promise<() => Promise<string>> => {
  await session.query('SET TRANSACTION ISOLATION LEVEL REPEATABLE READ');
  await session.query('START TRANSACTION WITH CONSISTENT SNAPSHOT, READ ONLY');
  try {
    // Keeps the table from being altered until the session ends.
    await session.query(`SELECT 1 FROM ${table} LIMIT 1`);
  } catch (error) {
    if (MISSING.includes(errorCode(error))) return async () => 'missing';
    throw error;
  }
  return async () => {
    const stored = (await session.query(`SHOW COLUMNS FROM ${table}`)).filter((column) => column['Extra']?.includes('VIRTUAL') !== true);
    const values = stored.map((column) => `COALESCE(SHA2(${bytesOf(column)}, 256), '-')`);
    return JSON.stringify(await session.query(`SELECT COUNT(*) AS n, SUM(CAST(CONV(LEFT(SHA2(CONCAT(${values.join(', ')}), 256), 15), 16, 10) AS UNSIGNED)) AS hash FROM ${table}`, [], LONGEST_MS));
  };
};

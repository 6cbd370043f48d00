import { setTimeout as delay } from 'node:timers/promises';
import { EventStoreUnavailable, messageOf } from '@holdfast/domain';
import { Pool, type PoolClient, type QueryConfig, type QueryResultRow } from 'pg';
import type { Sql } from '../event-store-support/index.js';
import { HOST_UNREACHABLE_CODES } from '../networks/index.js';
import { PrimaryClient } from './primary-client.js';
import { CONNECT_TIMEOUT_MS } from './primary-finder.js';

/** Nothing that the store does takes long; a statement that does is stuck. */
const STATEMENT_TIMEOUT_MS = 30_000;
/** The server cancels a statement before this time, so a query without an answer by then has lost its server. */
export const NO_ANSWER_MS = STATEMENT_TIMEOUT_MS + 5_000;
/** After this long without traffic the kernel probes a connection, and ends it about ten seconds later if its peer is gone. */
const KEEPALIVE_AFTER_MS = 10_000;
/** An open writing transaction holds back every reader of the global order. */
const IDLE_IN_TRANSACTION_TIMEOUT_MS = 10_000;

/**
 * A pool whose every connection has the store's time limits. Broken idle connections are dropped silently: the next call gets another.
 * @param queryTimeoutMs after this a query is given up here, also when the server hangs; it may still have had its effect
 */
export const createPool = (url: string, maxConnections = 16, queryTimeoutMs = NO_ANSWER_MS): Pool => {
  const pool = new Pool({
    connectionString: url,
    max: maxConnections,
    Client: PrimaryClient,
    // Also limits the wait for a free connection. A caller that wants quick answers does not wait long for one.
    connectionTimeoutMillis: Math.min(CONNECT_TIMEOUT_MS, 2 * queryTimeoutMs),
    statement_timeout: STATEMENT_TIMEOUT_MS,
    idle_in_transaction_session_timeout: IDLE_IN_TRANSACTION_TIMEOUT_MS,
    application_name: 'holdfast',
    keepAlive: true,
    keepAliveInitialDelayMillis: KEEPALIVE_AFTER_MS,
    // Keepalive does not notice a server that is lost behind a proxy.
    query_timeout: queryTimeoutMs,
  });
  pool.on('error', () => undefined);
  // A connection lost between queries emits an error event, which would crash the process without a listener. The next query throws.
  pool.on('connect', (client) => client.on('error', () => undefined));
  return pool;
};

/**
 * Like `pool.query`, but keeps the connection after a unique violation, which is an expected result here. Throws EventStoreUnavailable if the wait
 * for a standby was cancelled, which the server reports as a success with a warning.
 */
export const query = async <Row extends QueryResultRow>(pool: Pool, config: QueryConfig): Promise<Row[]> => {
  const client = await pool.connect();
  let broken = false;
  let isUnreplicated = false;
  const onNotice = ({ routine }: { readonly routine: string | undefined }): void => void (isUnreplicated ||= routine === 'SyncRepWaitForLSN');
  client.on('notice', onNotice);
  try {
    const { rows } = await client.query<Row>(config);
    if (isUnreplicated) throw new EventStoreUnavailable('No standby of the event store has confirmed the commit.');
    return rows;
  } catch (error) {
    broken = codeOf(error) !== UNIQUE_VIOLATION;
    throw error;
  } finally {
    client.off('notice', onNotice).release(broken);
  }
};

export const UNIQUE_VIOLATION = '23505';

/** SQLSTATE classes and codes of transient errors; see appendix A of the PostgreSQL manual. */
const UNAVAILABLE = /^(08|57014|57P0[1-5]|53|25006|25P0[234])/;
/** Wrong password, user refused, no such database. */
const REFUSED = new Set(['28P01', '28000', '3D000']);
/** What the driver says, without a code, when the connection is lost, a time limit has passed, or the URL has no password. */
const LOST = /connection|query read timeout|timeout exceeded when trying to connect/i;
const NO_PASSWORD = /password must be a (non-empty )?string/i;

export const codeOf = (error: unknown): string => {
  const code = typeof error === 'object' && error !== null && 'code' in error ? error.code : undefined;
  return typeof code === 'string' ? code : '';
};

export const constraintOf = (error: unknown): string => {
  const constraint = typeof error === 'object' && error !== null && 'constraint' in error ? error.constraint : undefined;
  return typeof constraint === 'string' ? constraint : '';
};

/** How messages name a server. */
const EVENT_STORE = { name: 'The event store', setting: 'HOLDFAST_EVENT_STORE_URL' };
export const DATABASE = { name: "Holdfast's database", setting: 'HOLDFAST_DATABASE_URL' };

/** Its statements throw as `toPortError` says. */
export const sqlOn =
  (pool: Pool, server = EVENT_STORE): Sql =>
  async <Row extends object>(text: string, values: unknown[] = []) => {
    try {
      // A text with several statements gives a result for each.
      const results = [await pool.query<Row>(text, values)].flat();
      return results.flatMap(({ rows }) => rows);
    } catch (error) {
      throw toPortError(error, server);
    }
  };

/** Connection trouble becomes EventStoreUnavailable; anything else stays what it is. Never holds the password. */
export const toPortError = (error: unknown, { name, setting } = EVENT_STORE): unknown => {
  const code = codeOf(error);
  const message = messageOf(error);
  if (REFUSED.has(code) || (code === '' && NO_PASSWORD.test(message))) {
    return new EventStoreUnavailable(`${name} refuses the user, password or database (${message}). Check ${setting}.`);
  }
  if (HOST_UNREACHABLE_CODES.includes(code) || UNAVAILABLE.test(code) || (code === '' && LOST.test(message))) {
    return new EventStoreUnavailable(`${name} cannot be reached (${message}).`);
  }
  return error;
};

/**
 * The server terminates a lock holder's session after this long idle, which releases the lock. TCP alone takes up to two hours to detect
 * a lost host, and never does behind a proxy.
 */
const SILENCE_MS_MAX = 5_000;
/** A holder that cannot reach the server gives up after the sum of both, before another can have the lock. */
const PULSE_INTERVAL_MS = 1_000;
const PULSE_TIMEOUT_MS = 2_000;

/** Runs a statement in the session that holds a lock. */
export type SessionQuery = <Row extends QueryResultRow>(text: string, values?: unknown[]) => Promise<Row[]>;

export interface LockOptions {
  /** Others may hold it too, if theirs is also shared. */
  readonly isShared?: boolean;
  /** Runs before the work, and then every second. It must use the session, to keep it alive. */
  readonly pulse?: (query: SessionQuery) => Promise<unknown>;
}

/**
 * Runs `work` while this process holds an advisory lock. Returns false immediately if another process holds it.
 * `work` must end when its signal is aborted: the connection was lost, and another process may have the lock soon.
 */
export const whileLocked = async (pool: Pool, lock: number, work: (lost: AbortSignal) => Promise<void>, options: LockOptions = {}): Promise<boolean> => {
  const { isShared = false, pulse = (ask) => ask('select 1') } = options;
  const session = await pool.connect();
  const lost = new AbortController();
  const onError = (error: Error): void => lost.abort(error);
  session.on('error', onError);
  let isHeld = true;
  try {
    isHeld = await tryLock(session, lock, isShared);
    if (!isHeld) return false;
    const ask = async <Row extends QueryResultRow>(text: string, values: unknown[] = []): Promise<Row[]> =>
      (await session.query<Row>({ text, values, query_timeout: PULSE_TIMEOUT_MS } as QueryConfig)).rows;
    await pulse(ask);
    const done = new AbortController();
    const pulsing = keepAlive(() => pulse(ask), AbortSignal.any([done.signal, lost.signal]), onError);
    try {
      await work(lost.signal);
    } finally {
      done.abort();
      await pulsing;
    }
    return true;
  } finally {
    session.off('error', onError);
    // The end of its session frees the lock, whatever state it is in.
    session.release(isHeld);
  }
};

const tryLock = async (session: PoolClient, lock: number, isShared: boolean): Promise<boolean> => {
  const { rows } = await session.query<{ held: boolean }>(
    `with attempt as materialized (select pg_try_advisory_lock${isShared ? '_shared' : ''}($1) as held)
     select held, case when held then set_config('idle_session_timeout', $2, false) end from attempt`,
    [lock, String(SILENCE_MS_MAX)],
  );
  return rows[0]?.held === true;
};

const keepAlive = async (pulse: () => Promise<unknown>, ended: AbortSignal, onError: (error: Error) => void): Promise<void> => {
  for (;;) {
    await delay(PULSE_INTERVAL_MS, undefined, { signal: ended }).catch(() => undefined); // Only the signal ends it early.
    if (ended.aborted) return;
    try {
      await pulse();
    } catch (error) {
      onError(error instanceof Error ? error : new Error(String(error)));
    }
  }
};

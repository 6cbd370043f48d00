import { randomUUID } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import pg from 'pg';
import { eventually } from './api-client.js';

export const POOLED_CLIENTS = 50;
/** Each client begins a transaction so often. */
const INTERVAL_MS = 200;

export interface PooledReport {
  /** What clients were told; each stops at its first error. */
  readonly errors: readonly string[];
  readonly acknowledgedCount: number;
  readonly missingCount: number;
  readonly longestTransactionMs: number;
}

/** A connection that breaks between two statements is reported by the next one. */
export const connectTo = async (url: string, config: pg.ClientConfig = {}): Promise<pg.Client> => {
  const client = new pg.Client({ connectionString: url, ...config }).on('error', () => undefined);
  await client.connect();
  return client;
};

export const queryOnce = async (url: string, sql: string, config?: pg.ClientConfig): Promise<Record<string, unknown>[]> => {
  const client = await connectTo(url, config);
  try {
    return (await client.query<Record<string, unknown>>(sql)).rows;
  } finally {
    await client.end();
  }
};

/** Runs the work while clients write in transactions of three statements. They never reconnect or try again, and each commits before and after the work. */
export const underPooledClients = async (url: string, work: () => Promise<unknown>): Promise<PooledReport> => {
  await queryOnce(url, 'create table if not exists pooled_rows (id text primary key)');
  const clients = await Promise.all(Array.from({ length: POOLED_CLIENTS }, () => connectTo(url)));
  const [errors, acknowledged]: [string[], string[]] = [[], []];
  let [isOver, longestTransactionMs] = [false, 0];
  const commit = async (client: pg.Client): Promise<void> => {
    const [id, begun] = [randomUUID(), performance.now()];
    await client.query('begin');
    await client.query('insert into pooled_rows values ($1)', [id]);
    await client.query('commit');
    acknowledged.push(id);
    longestTransactionMs = Math.max(longestTransactionMs, Math.round(performance.now() - begun));
  };
  const write = async (client: pg.Client, index: number): Promise<void> => {
    for (await delay((index * INTERVAL_MS) / POOLED_CLIENTS); !isOver; await delay(INTERVAL_MS)) await commit(client);
    await commit(client);
  };
  for (const client of clients) await commit(client);
  const writing = clients.map((client, index) => write(client, index).catch((error: unknown) => errors.push(String(error))));
  try {
    await eventually('the clients write', 60_000, async () => acknowledged.length >= 3 * POOLED_CLIENTS || undefined);
    await work();
  } finally {
    isOver = true;
    await Promise.all(writing);
    await Promise.all(clients.map((client) => client.end()));
  }
  const present = new Set((await queryOnce(url, 'select id from pooled_rows')).map(({ id }) => id));
  return { errors, acknowledgedCount: acknowledged.length, missingCount: acknowledged.filter((id) => !present.has(id)).length, longestTransactionMs };
};

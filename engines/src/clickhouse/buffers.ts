// Buffer tables keep acknowledged rows in memory. A server that still has a connection at the end of its shutdown exits without writing them.
import { EngineNodeError } from '../kit/node-errors.js';
import { qualified, type Sql, type TableName } from './sql.js';
import { HERE } from './tables.js';

const QUERY_ID = 'holdfast-buffer';
const ANSWER_MS = 10_000;
const FLUSH_MS = 30_000;
/** A Buffer table may write into another, also through a view. */
const ROUNDS_MAX = 3;

const flushStatements = async (sql: Sql, timeoutMs?: number): Promise<string[]> => {
  const tables = await sql.run<TableName>(`SELECT database, name AS table FROM system.tables WHERE engine = 'Buffer' AND ${HERE} ORDER BY ALL`, timeoutMs);
  const round = tables.map((table) => `OPTIMIZE TABLE ${qualified(table)}`);
  return Array.from({ length: Math.min(tables.length, ROUNDS_MAX) }, () => round).flat();
};

/** Throws if a table cannot be flushed. */
export const flushBuffers = async (sql: Sql, signal: AbortSignal): Promise<void> => {
  const statements = await flushStatements(sql);
  if (statements.length > 0) await sql.end(QUERY_ID);
  for (const statement of statements) await sql.runLong(QUERY_ID, statement, signal);
};

/** Skips the tables that fail, and gives up after FLUSH_MS: a server that is down or broken must still be stopped. */
export const tryFlushBuffers = async (sql: Sql): Promise<void> => {
  const deadline = performance.now() + FLUSH_MS;
  const failed = new Set<string>();
  for (const statement of (await unlessFailed(flushStatements(sql, ANSWER_MS))) ?? []) {
    const timeoutMs = Math.min(ANSWER_MS, Math.floor(deadline - performance.now()));
    if (timeoutMs <= 0) return;
    // A flush that times out goes on in the server.
    if (!failed.has(statement) && (await unlessFailed(sql.run(statement, timeoutMs))) === undefined) failed.add(statement);
  }
};

const unlessFailed = <Result>(call: Promise<Result>): Promise<Result | undefined> =>
  call.catch((error: unknown) => {
    if (error instanceof EngineNodeError) return undefined;
    throw error;
  });

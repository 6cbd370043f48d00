import { SIZES_MS, type SqlDatabase } from '@holdfast/domain';
import { fieldOf } from '../../kit/node-errors.js';
import type { Session } from '../session.js';

/** MariaDB's message and MySQL's. The client has no name for MariaDB's error number. */
const TIMED_OUT = /max_statement_time exceeded|maximum statement execution time exceeded/i;

/** Adds the size of each database's tables and indexes, by the server's statistics. It opens every table, so after SIZES_MS the remaining databases get none. */
export const withSizes = async (session: Session, databases: readonly SqlDatabase[]): Promise<SqlDatabase[]> => {
  // MySQL would report the statistics of up to a day ago.
  if (session.dialect.software === 'mysql') await session.query('SET information_schema_stats_expiry = 0');
  const deadline = performance.now() + SIZES_MS;
  const sized: SqlDatabase[] = [];
  for (const database of databases) {
    const leftMs = Math.floor(deadline - performance.now());
    const sizeBytes = leftMs > 0 ? await sizeOf(session, database.name, leftMs) : undefined;
    sized.push({ ...database, ...(sizeBytes !== undefined && { sizeBytes }) });
  }
  return sized;
};

const sizeOf = async (session: Session, name: string, timeoutMs: number): Promise<number | undefined> => {
  const began = performance.now();
  try {
    await session.query(session.dialect.software === 'mariadb' ? `SET max_statement_time = ${timeoutMs / 1000}` : `SET max_execution_time = ${timeoutMs}`);
    const [row] = await session.query('SELECT SUM(DATA_LENGTH + INDEX_LENGTH) AS bytes FROM information_schema.TABLES WHERE TABLE_SCHEMA = ?', [name]);
    // An interrupted scan of information_schema can also end with a warning, and a sum that lacks tables.
    return performance.now() - began < timeoutMs ? Number(row?.['bytes'] ?? 0) : undefined;
  } catch (error) {
    if (TIMED_OUT.test(fieldOf(error, 'message'))) return undefined;
    throw error;
  }
};

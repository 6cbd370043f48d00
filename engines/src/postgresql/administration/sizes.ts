import { SIZES_MS, type SqlDatabase } from '@holdfast/domain';
import { errorCode, type Session } from '../sql.js';

const QUERY_CANCELED = '57014';

/** Adds the size of each database's files. The server looks at every file, so after SIZES_MS the remaining databases get none. */
export const withSizes = async (session: Session, databases: readonly SqlDatabase[]): Promise<SqlDatabase[]> => {
  const deadline = performance.now() + SIZES_MS;
  const sized: SqlDatabase[] = [];
  for (const database of databases) {
    const leftMs = Math.floor(deadline - performance.now());
    const sizeBytes = leftMs > 0 ? await sizeOf(session, database.name, leftMs) : undefined;
    sized.push({ ...database, ...(sizeBytes !== undefined && { sizeBytes }) });
  }
  return sized;
};

/** Undefined if it takes too long, or the database has been dropped. */
const sizeOf = async (session: Session, name: string, timeoutMs: number): Promise<number | undefined> => {
  try {
    await session.query(`set statement_timeout = ${timeoutMs}`);
    const [row] = await session.query<{ bytes: number | null }>('select pg_database_size(oid)::float8 as bytes from pg_database where datname = $1', [name]);
    return row?.bytes ?? undefined;
  } catch (error) {
    if (errorCode(error) === QUERY_CANCELED) return undefined;
    throw error;
  }
};

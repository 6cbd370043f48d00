import { escapeId } from 'mysql2';
import type { Row, Session } from '../session.js';

export const quotedName = (...names: readonly string[]): string => names.map((name) => escapeId(name, true)).join('.');

/** MariaDB leaves out a table that it cannot open or lock in time, and only warns. */
export const readCatalogue = async (session: Session, sql: string, values: readonly unknown[], skip: (reason: string) => void): Promise<readonly Row[]> => {
  const rows = await session.query(sql, values);
  // A view whose tables are gone has no keys or indexes to miss.
  const warning = (await session.query('SHOW WARNINGS')).find((row) => row['Level'] !== 'Note' && !['1356', '1287'].includes(row['Code'] ?? ''));
  if (warning !== undefined) skip(`The server says: ${warning['Message']}`);
  return rows;
};

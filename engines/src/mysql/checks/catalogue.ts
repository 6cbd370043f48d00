import { escape, escapeId } from 'mysql2';
import type { Row, Session } from '../session.js';

export const quotedName = (...names: readonly string[]): string => names.map((name) => escapeId(name, true)).join('.');

/** MariaDB leaves out a table that it cannot open or lock in time, and only warns. */
export const readCatalogue = async (session: Session, sql: string, skip: (reason: string) => void): Promise<readonly Row[]> => {
  const rows = await session.query(sql);
  // A view whose tables are gone has no keys or indexes to miss.
  const warning = (await session.query('SHOW WARNINGS')).find((row) => row['Level'] !== 'Note' && !['1356', '1287'].includes(row['Code'] ?? ''));
  if (warning !== undefined) skip(`The server says: ${warning['Message']}`);
  return rows;
};

/** Which tables of a database the checks read. */
export interface Scope {
  readonly database: string;
  /** A condition for the tables of information_schema. */
  readonly where: string;
  /** Why some are left out. */
  readonly limit?: string;
}

/** The partitions of a table are named `table#p#partition`. */
export const WITHOUT_PARTITION = "SUBSTRING_INDEX(REPLACE(table_name, '#P#', '#p#'), '#p#', 1)";

const SMALLER = `SELECT name FROM (
    SELECT database_name AS db, ${WITHOUT_PARTITION} AS name,
      ROW_NUMBER() OVER (ORDER BY SUM(clustered_index_size) DESC, database_name, ${WITHOUT_PARTITION}) AS place
    FROM mysql.innodb_table_stats GROUP BY 1, 2) AS ranked
  WHERE db = ? AND place > @@global.table_open_cache DIV 2`;

/**
 * MariaDB opens each table that information_schema describes. More than its cache holds would push out the applications' tables, and grow the
 * process with each check: the allocator keeps what was freed for the thread that had taken it.
 */
export const scopeOf = async (session: Session, database: string): Promise<Scope> => {
  const where = `TABLE_SCHEMA = ${escape(database)}`;
  const smaller = session.dialect.software === 'mariadb' ? (await session.query(SMALLER, [database])).map(({ name }) => name) : [];
  if (smaller.length === 0) return { database, where };
  const limit = 'Only the server’s largest tables are read, as many as half of table_open_cache. Raise that parameter to cover more.';
  return { database, where: `${where} AND TABLE_NAME NOT IN (${escape(smaller)})`, limit };
};

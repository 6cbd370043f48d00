// What the catalogue says about a table.
import type { EngineNode, RowsJob } from '@holdfast/domain';
import type { Definition, Reference, TableShape, Writer } from '../../kit/rows/dialect.js';
import { listed } from '../../kit/rows/table-plan.js';
import { SYSTEM_SCHEMAS } from '../accounts.js';
import type { Dialect, Row, Session } from '../dialect.js';
import { cell, groupBy, quoted } from '../migration/servers.js';
import { errorCode, withSession } from '../session.js';

const OF_TABLE = 'TABLE_SCHEMA = ? AND TABLE_NAME = ?';

const COLUMNS = `
  SELECT COLUMN_NAME AS name, COLUMN_TYPE AS type, CHARACTER_SET_NAME AS charset, COLLATION_NAME AS collated,
    IS_NULLABLE = 'NO' AND COLUMN_DEFAULT IS NULL AND EXTRA NOT LIKE '%auto_increment%' AS required, EXTRA LIKE '%auto_increment%' AS counts,
    COLUMN_DEFAULT LIKE '%nextval(%' AS drawn
  FROM information_schema.COLUMNS WHERE ${OF_TABLE} AND COALESCE(GENERATION_EXPRESSION, '') = '' ORDER BY ORDINAL_POSITION`;

const UNIQUE_INDEXES = `
  SELECT INDEX_NAME AS name, COLUMN_NAME AS part, NULLABLE AS nullable FROM information_schema.STATISTICS
  WHERE ${OF_TABLE} AND NON_UNIQUE = 0 ORDER BY INDEX_NAME <> 'PRIMARY', INDEX_NAME, SEQ_IN_INDEX`;

const REFERENCES = `
  SELECT k.TABLE_SCHEMA AS db, k.TABLE_NAME AS tab, k.CONSTRAINT_NAME AS name, k.COLUMN_NAME AS own, k.REFERENCED_COLUMN_NAME AS other, r.DELETE_RULE AS rule
  FROM information_schema.KEY_COLUMN_USAGE k JOIN information_schema.REFERENTIAL_CONSTRAINTS r
    ON r.CONSTRAINT_SCHEMA = k.CONSTRAINT_SCHEMA AND r.CONSTRAINT_NAME = k.CONSTRAINT_NAME AND r.TABLE_NAME = k.TABLE_NAME
  WHERE k.REFERENCED_TABLE_SCHEMA = ? AND k.REFERENCED_TABLE_NAME = ? ORDER BY k.ORDINAL_POSITION`;

const PARENTS = `SELECT DISTINCT REFERENCED_TABLE_SCHEMA AS db, REFERENCED_TABLE_NAME AS tab FROM information_schema.KEY_COLUMN_USAGE
  WHERE ${OF_TABLE} AND REFERENCED_TABLE_NAME IS NOT NULL`;
const TRIGGERS = 'SELECT TRIGGER_NAME AS name FROM information_schema.TRIGGERS WHERE EVENT_OBJECT_SCHEMA = ? AND EVENT_OBJECT_TABLE = ? ORDER BY 1';
const TABLE = `SELECT TABLE_NAME AS name, TABLE_TYPE AS type, ENGINE AS engine, TABLE_ROWS AS n, DATA_LENGTH AS bytes FROM information_schema.TABLES WHERE ${OF_TABLE}`;

const TIMEOUT = { timeoutMs: 60_000, connectTimeoutMs: 3_000 } as const;

/** Today's table with the databases of the tables that its foreign keys connect it with. */
export interface MysqlShape extends TableShape {
  readonly databases: readonly string[];
}

export const describeTable = (dialect: Dialect, job: RowsJob, server: EngineNode, name: string): Promise<MysqlShape | undefined> =>
  withSession(dialect, server, job.credentials.superuser, (session) => readShape(session, job.database, name), TIMEOUT);

const readShape = async (session: Session, database: string, asked: string): Promise<MysqlShape | undefined> => {
  const [table] = await session.query(TABLE, [database, asked]).catch((error: unknown) => {
    if (!['ER_WRONG_DB_NAME', 'ER_WRONG_TABLE_NAME'].includes(errorCode(error))) throw error;
    return [];
  });
  if (table === undefined) return undefined;
  const name = cell(table, 'name');
  const ask = (sql: string): Promise<readonly Row[]> => session.query(sql, [database, name]);
  const nameOf = (row: Row | undefined): string => (row?.['db'] === database ? cell(row, 'tab') : `${cell(row, 'db')}.${cell(row, 'tab')}`);
  const listing = await ask(COLUMNS);
  const counts = table['type'] === 'BASE TABLE' && listing.some((row) => row['counts'] === '1');
  const columns = listing.map((row) => ({
    name: cell(row, 'name'),
    type: `${cell(row, 'type')}${row['charset'] ? ` CHARACTER SET ${row['charset']} COLLATE ${cell(row, 'collated')}` : ''}`,
    isRequired: row['required'] === '1',
  }));
  const drawn = listing.filter((row) => row['drawn'] === '1').map((row) => cell(row, 'name'));
  const isPlain = (part: Row): boolean => part['nullable'] !== 'YES' && columns.some((column) => column.name === part['part']);
  const key = [...groupBy(await ask(UNIQUE_INDEXES), (row) => cell(row, 'name')).values()].find((parts) => parts.every(isPlain)) ?? [];
  const [parents, referring] = [await ask(PARENTS), await ask(REFERENCES)];
  const references = [...groupBy(referring, (row) => quoted(cell(row, 'db'), cell(row, 'tab'), cell(row, 'name'))).values()].map((parts): Reference => ({
    table: nameOf(parts[0]),
    quoted: quoted(cell(parts[0], 'db'), cell(parts[0], 'tab')),
    columns: parts.map((part) => [cell(part, 'own'), cell(part, 'other')]),
    cascades: !['RESTRICT', 'NO ACTION'].includes(cell(parts[0], 'rule')),
  }));
  return {
    name,
    quoted: quoted(database, name),
    owner: '',
    columns,
    key: key.map((part) => cell(part, 'part')),
    hint: `FORCE INDEX (${quoted(cell(key[0], 'name'))})`,
    rows: Number(table['n']),
    bytes: Number(table['bytes']),
    obstacle: obstacleOf(database, table),
    triggers: (await ask(TRIGGERS)).map((row) => cell(row, 'name')),
    notes: drawn.length === 0 ? [] : [`Sequences of ${name} are not moved, so set any that has restarted with SETVAL. They fill: ${listed(drawn)}.`],
    parents: parents.map(nameOf),
    references,
    sequences: counts ? [{ quoted: quoted(database, name), lastValue: String(await lastValueOf(session, quoted(database, name))) }] : [],
    databases: [...new Set([...parents, ...referring].map((row) => cell(row, 'db')))],
  };
};

/** The last value that a table's AUTO_INCREMENT has given out. MySQL's information_schema has only a cached one. */
export const lastValueOf = async (session: Pick<Writer, 'query'>, table: string): Promise<bigint> => {
  const [shown] = await session.query(`SHOW CREATE TABLE ${table}`);
  return BigInt(/^\) .*?\bENGINE=\w+ AUTO_INCREMENT=(\d+)/m.exec(String(shown?.['Create Table']))?.[1] ?? 1) - 1n;
};

const obstacleOf = (database: string, table: Row): string | null => {
  if (SYSTEM_SCHEMAS.includes(database.toLowerCase())) return 'it belongs to the server.';
  if (table['type'] !== 'BASE TABLE') return `it is of the type ${cell(table, 'type')}.`;
  return table['engine'] === 'InnoDB' ? null : `its engine is ${cell(table, 'engine')}, and only InnoDB is supported.`;
};

export const defineTable = async (dialect: Dialect, job: RowsJob, copy: EngineNode, table: TableShape): Promise<Definition> => {
  const [shown] = await withSession(dialect, copy, job.credentials.superuser, (session) => session.query(`SHOW CREATE TABLE ${table.quoted}`), TIMEOUT);
  const statement = cell(shown, 'Create Table');
  const notes = [
    ...(table.triggers.length > 0 ? [`Triggers of ${table.name} are not made again, since they run as their definers: ${listed(table.triggers)}.`] : []),
    ...(statement.includes('?') ? [`The definition of ${table.name} has a "?", which the server also prints for an emoji. Check it afterwards.`] : []),
  ];
  return { beforeRows: [`USE ${quoted(job.database)}`, statement], afterRows: [], notes };
};

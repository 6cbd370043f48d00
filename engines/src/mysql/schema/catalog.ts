// What the catalog shows of a schema change. The servers do not tell which locks a statement took, so those follow from what it has changed.
import { createHash } from 'node:crypto';
import type { StatementMeasure, TableLock } from '@holdfast/domain';
import { SYSTEM_SCHEMAS } from '../accounts.js';
import type { Session } from '../session.js';

/** The view of information_schema, its columns for the database and the object, and those that define the object. */
const PARTS = [
  ['TABLES', 'TABLE_SCHEMA', 'TABLE_NAME', 'TABLE_TYPE, ENGINE, TABLE_COLLATION, TABLE_COMMENT'],
  ['COLUMNS', 'TABLE_SCHEMA', 'TABLE_NAME', 'COLUMN_NAME, ORDINAL_POSITION, COLUMN_TYPE, IS_NULLABLE, COLUMN_DEFAULT, COLLATION_NAME, EXTRA'],
  ['STATISTICS', 'TABLE_SCHEMA', 'TABLE_NAME', 'INDEX_NAME, SEQ_IN_INDEX, COLUMN_NAME, NON_UNIQUE'],
  ['TABLE_CONSTRAINTS', 'TABLE_SCHEMA', 'TABLE_NAME', 'CONSTRAINT_NAME, CONSTRAINT_TYPE'],
  ['TRIGGERS', 'TRIGGER_SCHEMA', 'EVENT_OBJECT_TABLE', 'TRIGGER_NAME, ACTION_STATEMENT'],
  ['VIEWS', 'TABLE_SCHEMA', 'TABLE_NAME', 'VIEW_DEFINITION'],
  ['ROUTINES', 'ROUTINE_SCHEMA', `CONCAT(ROUTINE_NAME, '()')`, 'ROUTINE_DEFINITION'],
] as const;

const digestOf = (parts: readonly string[]): string => createHash('sha256').update(parts.toSorted().join('\n')).digest('base64url');

/** A digest by the name of each table, view and routine. */
const definitionsOf = async (session: Session, database: string): Promise<Map<string, string>> => {
  const parts: [string, string][] = [];
  for (const [view, schema, name, columns] of PARTS) {
    const rows = await session.query(`SELECT ${name} AS object, ${columns} FROM information_schema.${view} WHERE ${schema} = ?`, [database]);
    for (const row of rows) parts.push([row['object'] ?? '', JSON.stringify(Object.values(row))]);
  }
  return new Map([...Map.groupBy(parts, ([name]) => name)].map(([name, own]) => [name, digestOf(own.map(([, part]) => part))]));
};

export const fingerprintOf = async (session: Session, database: string): Promise<string> => digestOf([...(await definitionsOf(session, database)).values()]);

/** Whether a rollback could leave changes of rows behind. */
export const hasTablesWithoutTransactions = async (session: Session): Promise<boolean> => {
  const sql = `SELECT 1 FROM information_schema.TABLES WHERE ENGINE <> 'InnoDB'
    AND TABLE_SCHEMA NOT IN (?) LIMIT 1`;
  return (await session.query(sql, [SYSTEM_SCHEMAS])).length > 0;
};

export interface Tables {
  readonly definitions: ReadonlyMap<string, string>;
  /** A rebuilt table gets a new tablespace. */
  readonly spaces: ReadonlyMap<string, string>;
}

/** InnoDB has `my-db` as `my@002ddb`. */
const nameOfFile = (name: string): string => name.replaceAll(/@([0-9a-f]{4})/g, (_, code: string) => String.fromCodePoint(Number.parseInt(code, 16)));

export const tablesOf = async (session: Session, database: string): Promise<Tables> => {
  const view = session.dialect.software === 'mariadb' ? 'INNODB_SYS_TABLES' : 'INNODB_TABLES';
  const rows = await session.query(`SELECT NAME, SPACE FROM information_schema.${view}`);
  const all = rows.map(({ NAME, SPACE }) => [nameOfFile(NAME ?? ''), SPACE ?? ''] as const);
  const spaces = new Map(all.flatMap(([name, space]) => (name.startsWith(`${database}/`) ? [[name.slice(database.length + 1), space] as const] : [])));
  return { definitions: await definitionsOf(session, database), spaces };
};

/** @param copiesRows the statement keeps writers out while it runs */
export const effectsOf = (database: string, before: Tables, after: Tables, copiesRows: boolean): Pick<StatementMeasure, 'locks' | 'rewrites'> => {
  const former = new Set(before.spaces.values());
  const rebuilt = [...after.spaces].filter(([name, space]) => before.spaces.has(name) && !former.has(space)).map(([name]) => name.replace(/#p#.*/i, ''));
  const changed = [...before.definitions].filter(([name, digest]) => !name.endsWith('()') && after.definitions.get(name) !== digest).map(([name]) => name);
  const lock: Omit<TableLock, 'table'> = copiesRows ? { mode: 'SHARED_NO_WRITE', blocks: 'writes' } : { mode: 'EXCLUSIVE', blocks: 'briefly' };
  const named = (names: readonly string[]): string[] => [...new Set(names)].map((name) => `${database}.${name}`);
  return { locks: named([...changed, ...rebuilt]).map((table) => ({ table, ...lock })), rewrites: named(rebuilt) };
};

// What a backup holds besides SSTables: the schema and the roles.
import type { EngineCredentials } from '@holdfast/domain';
import { accountsOf } from '../../kit/accounts.js';
import { inheritFromAlternate, replicationOf, rolesOf } from '../accounts.js';
import { quoteName, quoteText, type Session } from '../session.js';
import { readStatus } from '../status.js';

export interface Manifest {
  readonly keyspaces: readonly { readonly name: string; readonly copies: number; readonly isDurable: boolean }[];
  /** Statements that create the types, tables and indexes, in the order of their dependencies. */
  readonly definitions: readonly string[];
  /** The tables' folders on a node: `keyspace/table-id`. */
  readonly folders: readonly string[];
  /** Statements that write the rows of system_auth. */
  readonly access: readonly string[];
}

/** A table's description goes on with a statement for each dropped column, without which older SSTables cannot be read. */
export const statementsIn = (text: string): string[] => (text.match(/(?:'[^']*'|"[^"]*"|[^;'"])+/g) ?? []).map((each) => each.trim()).filter(Boolean);

const accessOf = async (session: Session, credentials: EngineCredentials): Promise<string[]> => {
  const managed = accountsOf(credentials).flatMap(({ name }) => rolesOf(name));
  const statements: string[] = [];
  for (const table of ['roles', 'role_members', 'role_permissions', 'resource_role_permissons_index']) {
    for (const found of await session.rows<{ '[json]': string }>(`SELECT JSON * FROM system_auth.${table}`)) {
      const row = JSON.parse(found['[json]']) as { role: string; member_of?: unknown };
      // A restored cluster keeps its own passwords.
      const kept = table === 'roles' && managed.includes(row.role) ? { role: row.role, member_of: row.member_of } : row;
      if (row.role !== credentials.superuser.user) statements.push(`INSERT INTO system_auth.${table} JSON ${quoteText(JSON.stringify(kept))} DEFAULT UNSET`);
    }
  }
  return statements;
};

export const definitionsOf = async (session: Session): Promise<Manifest['definitions']> =>
  (await session.rows<{ keyspace_name: string; type: string; create_statement: string }>('DESCRIBE SCHEMA WITH INTERNALS'))
    .filter((row) => row.type !== 'keyspace' && row.keyspace_name !== 'holdfast_views')
    .flatMap((row) => statementsIn(row.create_statement));

export const readManifest = async (session: Session, credentials: EngineCredentials): Promise<Manifest> => {
  const { copies } = await readStatus(session);
  const ofUsers = async <Row>(query: string): Promise<(Row & { keyspace_name: string })[]> =>
    (await session.rows<Row & { keyspace_name: string }>(query)).filter((row) => Object.hasOwn(copies, row.keyspace_name));
  const keyspaces = await ofUsers<{ durable_writes: boolean }>('SELECT * FROM system_schema.keyspaces');
  const tables = await ofUsers<{ table_name: string; id: { toString(): string } }>('SELECT keyspace_name, table_name, id FROM system_schema.tables');
  return {
    keyspaces: keyspaces.map(({ keyspace_name: name, durable_writes: isDurable }) => ({ name, isDurable, copies: copies[name] as number })),
    definitions: await definitionsOf(session),
    folders: tables.map((row) => `${row.keyspace_name}/${row.table_name}-${row.id.toString().replaceAll('-', '')}`),
    access: await accessOf(session, credentials),
  };
};

/** For a cluster of so many nodes. A keyspace that exists keeps its replication. */
export const schemaFor = ({ keyspaces, definitions }: Manifest, nodes: number): string[] => [
  ...keyspaces.map(
    ({ name, copies, isDurable }) =>
      `CREATE KEYSPACE IF NOT EXISTS ${quoteName(name)} WITH replication = ${replicationOf(Math.min(copies, nodes))} AND durable_writes = ${isDurable}`,
  ),
  ...definitions.map(repeatable),
];

/** Statements that set every table's `gc_grace_seconds`, by default to its value in the backup. */
export const settingGrace = ({ definitions }: Pick<Manifest, 'definitions'>, seconds?: number): string[] =>
  definitions.flatMap((statement) => {
    const [, table, own] = /^CREATE TABLE (?:IF NOT EXISTS )?(\S+) .*\sAND gc_grace_seconds = (\d+)/s.exec(statement) ?? [];
    return table === undefined ? [] : [`ALTER TABLE ${table} WITH gc_grace_seconds = ${seconds ?? own}`];
  });

const repeatable = (statement: string): string =>
  statement
    .replace(/^CREATE (?:TABLE|TYPE|INDEX|CUSTOM INDEX) (?!IF NOT EXISTS)/, '$&IF NOT EXISTS ')
    .replace(/^ALTER TABLE \S+ DROP /, '$&IF EXISTS ')
    .replace(/^ALTER TABLE \S+ ADD /, '$&IF NOT EXISTS ');

export const restoreAccess = async (session: Session, { access }: Manifest, credentials: EngineCredentials): Promise<void> => {
  for (const statement of access) await session.rows(statement);
  for (const { name } of accountsOf(credentials)) await inheritFromAlternate(session, name);
};

// Definitions, users and functions. The server's own BACKUP keeps their order and their passwords, which SHOW CREATE hides.
import type { EngineNode } from '@holdfast/domain';
import { OWN_DATABASES } from '../layout.js';
import { TOOL_MS } from '../server.js';
import { identifier, literal, qualified, sqlOn, type TableName } from '../sql.js';
import { consumersAmong, feedersAmong, isInner, storesRows, tablesOn, type Table } from '../tables.js';
import { PIECE, placeOf, readContents, runAll, takeFolder, writeContents, type Caller } from './folder.js';

/** The system tables that hold something which was created with SQL. */
const ACCESS_TABLES = [
  ...['users', 'roles', 'settings_profiles', 'row_policies', 'quotas'].map((table) => `'${table}' FROM system.${table} WHERE storage != 'users_xml'`),
  "'functions' FROM system.functions WHERE create_query != ''",
]
  .map((rest) => `SELECT DISTINCT ${rest}`)
  .join(' UNION ALL ');
export const INTO_EXISTING = 'allow_different_database_def = 1, allow_different_table_def = 1';

export interface Schema {
  readonly hasAccess: boolean;
  /** They add rows by themselves, so they are created last. */
  readonly feeders: readonly TableName[];
  /** Those of `feeders` that take messages from a queue. Older backups do not tell them apart. */
  readonly consumers?: readonly TableName[];
  /** Older backups have no comments here. */
  readonly databases: readonly { readonly name: string; readonly engine: string; readonly comment?: string }[];
  /** Creates the replicated tables as plain ones, for a server without Keeper. */
  readonly unreplicated: readonly string[];
  /** Left out of a sandbox: tables that reach other servers, whose messages it must not consume, and views that run as a user. */
  readonly external: readonly TableName[];
}

const TEXT = String.raw`'(?:[^'\\]|\\.)*'`;
const NAME = /`(?:[^`\\]|\\.)*`/.source;
/** Quoted text is matched too, so that nothing within it is taken for the clause. */
const QUOTED_OR_REPLICATED = new RegExp(String.raw`${TEXT}|${NAME}|ENGINE = Replicated(\w*MergeTree)\(${TEXT}, ${TEXT}(?:, )?`, 'gs');

/** Undefined if the table is not replicated. */
export const withoutReplication = (definition: string): string | undefined => {
  const plain = definition.replace(QUOTED_OR_REPLICATED, (found, engine?: string) => (engine === undefined ? found : `ENGINE = ${engine}(`));
  return plain === definition ? undefined : plain.replace(/^CREATE (?:TABLE|MATERIALIZED VIEW)/, '$& IF NOT EXISTS');
};

const isExternal = (table: Table): boolean =>
  !storesRows(table) && (!/^(?:\w*View|Dictionary|Null|Merge)$/.test(table.engine) || table.definition.includes(' DEFINER = '));

export const saveSchema = async (node: EngineNode, caller: Caller): Promise<void> => {
  const tables = (await tablesOn(sqlOn(node, caller))).filter((table) => !isInner(table));
  const all = await sqlOn(node, caller).run<Schema['databases'][number]>(
    `SELECT name, engine, comment FROM system.databases WHERE name NOT IN ${OWN_DATABASES}`,
  );
  const databases = all.filter(({ name }) => name !== 'default' || tables.some(({ database }) => database === name));
  const elements = databases.map(({ name }) => `DATABASE ${identifier(name)}`).join(', ');
  const access = (await sqlOn(node, caller).column(ACCESS_TABLES)).map((table) => `TABLE system.${table}`).join(', ');
  await takeFolder(node, caller);
  await runAll(node, caller, [
    ...(access === '' ? [] : [`BACKUP ${access} TO ${placeOf(node, 'access')}`]),
    ...(elements === '' ? [] : [`BACKUP ${elements} TO ${placeOf(node, 'tables')} SETTINGS structure_only = 1`]),
  ]);
  const viewsLast = [...tables.filter(storesRows), ...tables.filter((table) => !storesRows(table))];
  const unreplicated = viewsLast.flatMap(({ definition }) => withoutReplication(definition) ?? []);
  await writeContents(node, {
    hasAccess: access !== '',
    feeders: feedersAmong(tables),
    consumers: consumersAmong(tables),
    databases,
    unreplicated,
    external: tables.filter(isExternal).map(({ database, table }) => ({ database, table })),
  } satisfies Schema);
};

/** The statements that create the schema in the node's folder. They leave what exists. */
export const schemaStatements = async (
  node: EngineNode,
  into: 'replica' | 'shard' | 'sandbox',
  withFeeders: boolean | 'except-consumers' = false,
): Promise<string[]> => {
  const { hasAccess, feeders, consumers = feeders, databases, unreplicated, external } = await readContents<Schema>(node);
  const own = databases.filter(({ engine }) => ['Atomic', 'Replicated', 'Ordinary', 'Memory'].includes(engine));
  const except = (kind: string, names: readonly string[]): string => (names.length > 0 ? ` EXCEPT ${kind} ${names.join(', ')}` : '');
  const foreign = databases.filter((database) => into === 'sandbox' && !own.includes(database)).map(({ name }) => identifier(name));
  const leftOut = [...(into === 'sandbox' ? external : []), ...(withFeeders ? [] : feeders), ...(withFeeders === 'except-consumers' ? consumers : [])];
  const all = `ALL${except('DATABASES', foreign)}${except('TABLES', leftOut.map(qualified))}`;
  const created = own.map(({ name, comment = '' }) => `CREATE DATABASE IF NOT EXISTS ${identifier(name)} ENGINE = Atomic COMMENT ${literal(comment)}`);
  return [
    ...(into === 'sandbox' || !hasAccess ? [] : [`RESTORE ALL FROM ${placeOf(node, 'access')}`]),
    ...(into === 'replica' ? [] : [...created, ...unreplicated]),
    ...(databases.length === 0 ? [] : [`RESTORE ${all} FROM ${placeOf(node, 'tables')} SETTINGS structure_only = 1, ${INTO_EXISTING}`]),
  ];
};

export const copySchema = async (source: EngineNode, target: EngineNode, caller: Caller, withFeeders: boolean): Promise<void> => {
  const archive = `${PIECE}.tar`;
  await saveSchema(source, caller);
  await source.machine.run({ argv: ['tar', '-cf', archive, '-C', PIECE, '.'], timeoutMs: TOOL_MS });
  await takeFolder(target, caller);
  await target.machine.run({ argv: ['tar', '-xf', '-', '-C', PIECE], stdin: source.machine.download(archive), timeoutMs: TOOL_MS });
  await runAll(target, caller, await schemaStatements(target, 'shard', withFeeders));
  await Promise.all([source.machine.removePath(archive), source.machine.removePath(PIECE), target.machine.removePath(PIECE)]);
};

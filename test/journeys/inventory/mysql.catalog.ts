import { escape, escapeId } from 'mysql2';
import { canonical, type Entry } from './inventory.js';

export type Row = Readonly<Record<string, string>>;
export type Query = (sql: string) => Promise<Row[]>;

const INTERNAL_ACCOUNT = /^(holdfast|replica:|mysql\.|mariadb\.sys$)/;
const INTERNAL_SCHEMA = `'^(mysql|information_schema|performance_schema|sys|holdfast(_.*)?|calpontsys|columnstore_info|infinidb_querystats)$'`;
/** How an account authenticates, with the hashes of one password or, during a rotation, of two. */
const AUTHENTICATION = / IDENTIFIED (BY PASSWORD '[^']*'|VIA \w+( USING '[^']*')?( OR \w+( USING '[^']*')?)*)/;

const LIMITS = 'plugin, ssl_type, max_questions, max_updates, max_connections, max_user_connections, password_expired';
const MYSQL_ACCOUNTS = `
  SELECT User, Host, ${LIMITS}, account_locked, password_lifetime, User_attributes ->> '$.metadata' AS metadata,
    (SELECT GROUP_CONCAT(DEFAULT_ROLE_USER ORDER BY DEFAULT_ROLE_USER) FROM mysql.default_roles r WHERE r.USER = u.User AND r.HOST = u.Host) AS default_roles
  FROM mysql.user u`;
const MARIADB_ACCOUNTS = `
  SELECT User, Host, ${LIMITS}, is_role, default_role, max_statement_time, Priv LIKE '%"account_locked":true%' AS account_locked,
    COALESCE(JSON_VALUE(Priv, '$.password_lifetime'), '-1') AS password_lifetime
  FROM mysql.user JOIN mysql.global_priv USING (User, Host)`;

export const readAccounts = async (query: Query, engine: string): Promise<Entry[]> => {
  const entries: Entry[] = [];
  for (const { User: user = '', Host: host = '', ...attributes } of await query(engine === 'mysql' ? MYSQL_ACCOUNTS : MARIADB_ACCOUNTS)) {
    if (INTERNAL_ACCOUNT.test(user)) continue;
    const name = host === '%' ? user : `${user}@${host}`;
    const grants = await query(`SHOW GRANTS FOR ${escape(user)}${attributes['is_role'] === 'Y' ? '' : `@${escape(host)}`}`);
    entries.push([`account/${name}/attributes`, canonical(attributes)], ...rightsOf(name, grants));
  }
  return entries;
};

/** One entry for each object on which the account has rights, and one for its roles. */
const rightsOf = (account: string, grants: readonly Row[]): Entry[] => {
  const rights = new Map<string, string>();
  for (const grant of grants.map((row) => Object.values(row).join().replace(AUTHENTICATION, '').replaceAll('`', '')).sort()) {
    const key = `right/${account}/${/ ON (.*) (?:TO|FROM) /.exec(grant)?.[1] ?? 'roles'}`;
    rights.set(key, rights.has(key) ? `${rights.get(key)}; ${grant}` : grant);
  }
  return [...rights];
};

export const readVariables = async (query: Query): Promise<Entry[]> => {
  const rows = await query('SHOW GLOBAL VARIABLES');
  // MariaDB 10.11 has only the older name, and 11.8 has both.
  return [...new Map(rows.map(({ Variable_name: name = '', Value: value = '' }) => [name === 'tx_isolation' ? 'transaction_isolation' : name, value]))];
};

/** Rows of information_schema that describe users' objects. */
const userRows = (table: string, schema: string, columns: string): string =>
  `SELECT ${schema} AS db, ${columns} FROM information_schema.${table} WHERE ${schema} NOT REGEXP ${INTERNAL_SCHEMA}`;

const DATABASES = userRows('SCHEMATA', 'SCHEMA_NAME', 'DEFAULT_COLLATION_NAME AS collation_name');
const TABLES = userRows('TABLES', 'TABLE_SCHEMA', `TABLE_NAME AS name, IF(TABLE_TYPE IN ('VIEW', 'SEQUENCE'), LOWER(TABLE_TYPE), 'table') AS kind`);
const ROUTINES = userRows('ROUTINES', 'ROUTINE_SCHEMA', 'ROUTINE_NAME AS name, LOWER(ROUTINE_TYPE) AS kind');
const TRIGGERS = userRows(
  'TRIGGERS',
  'TRIGGER_SCHEMA',
  'TRIGGER_NAME AS name, DEFINER, EVENT_OBJECT_TABLE, EVENT_MANIPULATION, ACTION_TIMING, ACTION_ORDER, ACTION_STATEMENT, SQL_MODE',
);
const EVENTS = userRows(
  'EVENTS',
  'EVENT_SCHEMA',
  'EVENT_NAME AS name, DEFINER, TIME_ZONE, EVENT_DEFINITION, EXECUTE_AT, INTERVAL_VALUE, INTERVAL_FIELD, STARTS, ENDS, ON_COMPLETION, EVENT_COMMENT, SQL_MODE',
);

/** Removes the counter's position, and a character set that its collation implies: MySQL prints that only once a dump has named it. */
const normalized = (definition: string): string =>
  definition
    .replace(/ AUTO_INCREMENT=\d+/, '')
    .replaceAll(/ CHARACTER SET \w+(?= COLLATE)/g, '')
    .replaceAll(/\s+/g, ' ');

export const readDefinitions = async (query: Query): Promise<Entry[]> => {
  const entries: Entry[] = [];
  for (const { db, collation_name: collation = '' } of await query(DATABASES)) entries.push([`database/${db}`, collation]);
  for (const { db, name, kind } of [...(await query(TABLES)), ...(await query(ROUTINES))]) {
    const [row = {}] = await query(`SHOW CREATE ${kind} ${escapeId(db, true)}.${escapeId(name, true)}`);
    const parts = Object.entries(row).flatMap(([column, value]) => (/^(Create |sql_mode)/.test(column) ? [normalized(value)] : []));
    entries.push([`definition/${db}/${kind}/${name}`, parts.join('; ')]);
    // Nobody writes to the furnished tables.
    if (kind === 'table' && /^inv|\/inv_/.test(`${db}/${name}`)) {
      entries.push([`content/${db}/${name}`, canonical(await query(`SELECT * FROM ${escapeId(db, true)}.${escapeId(name, true)} ORDER BY 1`))]);
    }
  }
  for (const { db, name, ...trigger } of await query(TRIGGERS)) entries.push([`definition/${db}/trigger/${name}`, canonical(trigger)]);
  for (const { db, name, ...event } of await query(EVENTS)) entries.push([`job/${db}/${name}/definition`, canonical(event)]);
  return entries;
};

export const readEventStates = async (query: Query): Promise<Entry[]> => {
  const events = await query(userRows('EVENTS', 'EVENT_SCHEMA', 'EVENT_NAME AS name, STATUS AS state'));
  return events.map(({ db, name, state = '' }) => [`job/${db}/${name}/enabled-on-nodes`, state]);
};

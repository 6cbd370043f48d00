// Shards share no definitions, so each node is furnished and read.
import { Agent } from 'node:https';
import { ClickHouseError, ClickHouseLogLevel, createClient, type ClickHouseClient } from '@clickhouse/client';
import { readEach, tryLogins, type EngineInventory, type Entry, type Login } from './inventory.js';
import { ANSWER_MS, newLogin, type Account, type Server, type Servers } from './servers.js';

const APPLICATION_OBJECTS = [
  `CREATE TABLE app.inv_orders_local (
     id UInt64 CODEC(Delta, ZSTD(3)), day Date DEFAULT today(), total Decimal(12, 2) COMMENT 'In euros',
     INDEX by_total total TYPE minmax GRANULARITY 2, CONSTRAINT positive CHECK total >= 0, PROJECTION by_day (SELECT day, sum(total) GROUP BY day)
   ) ENGINE = MergeTree PARTITION BY toYear(day) ORDER BY id TTL day + INTERVAL 10 YEAR SETTINGS index_granularity = 4096 COMMENT 'Zoë''s orders'`,
  'CREATE TABLE app.inv_orders (id UInt64, day Date, total Decimal(12, 2)) ENGINE = Distributed(default, app, inv_orders_local, rand())',
  'CREATE TABLE app.inv_totals (day Date, total Decimal(12, 2)) ENGINE = SummingMergeTree ORDER BY day',
  'CREATE MATERIALIZED VIEW app.inv_summing TO app.inv_totals AS SELECT day, total FROM app.inv_orders_local',
  'CREATE VIEW app.inv_large AS SELECT id FROM app.inv_orders_local WHERE total > 100',
];

const ADMINISTRATOR_OBJECTS = [
  `CREATE DATABASE inv_ledger COMMENT 'Accounting'`,
  'CREATE TABLE inv_ledger.entries (id UInt64, note String) ENGINE = MergeTree ORDER BY id',
  'CREATE DICTIONARY inv_ledger.names (id UInt64, name String) PRIMARY KEY id SOURCE(NULL()) LAYOUT(FLAT()) LIFETIME(0)',
  'CREATE FUNCTION inv_gross AS (net) -> net * 1.2',
];

const accounts = ({ user, password }: Login): string[] => [
  'CREATE ROLE inv_staff SETTINGS max_result_rows = 1000',
  'GRANT SELECT ON inv_ledger.* TO inv_staff',
  `CREATE USER ${user} IDENTIFIED BY '${password}' DEFAULT ROLE inv_staff SETTINGS max_threads = 1`,
  `GRANT SELECT(id) ON app.inv_orders TO ${user} WITH GRANT OPTION`,
];

const INTERNAL_DATABASE = `'^(system|default|information_schema|INFORMATION_SCHEMA|_?holdfast.*)$'`;
const INTERNAL_ACCOUNT = `'^(default|holdfast.*|(app|admin)_alt)$'`;

/** Each query returns a key and a value. */
const CATALOG = [
  `SELECT 'database/' || name, engine || ' ' || comment FROM system.databases WHERE NOT match(name, ${INTERNAL_DATABASE})`,
  `SELECT 'definition/' || database || '/' || name, replaceRegexpAll(create_table_query, '( TO INNER)? UUID .[0-9a-f-]{36}.', '') FROM system.tables
   WHERE NOT match(database, ${INTERNAL_DATABASE}) AND NOT startsWith(name, '.inner') AND NOT is_temporary`,
  `SELECT 'definition/function/' || name, create_query FROM system.functions WHERE create_query != ''`,
  `SELECT 'account/' || name || '/attributes',
     toString((arrayDistinct(auth_type), host_ip, host_names, default_roles_all, arraySort(default_roles_list), default_database))
   FROM system.users WHERE NOT match(name, ${INTERNAL_ACCOUNT})`,
  `SELECT 'account/' || name || '/role', 'exists' FROM system.roles`,
  `SELECT concatWithSeparator('/', 'right', coalesce(user_name, role_name) AS who, ifNull(database, '*'), ifNull(table, '*'), ifNull(column, '*')) AS path,
     arrayStringConcat(arraySort(groupArray(trim(concat(if(is_partial_revoke, 'not ', ''), access_type, if(grant_option, '* ', ' '), access_object)))), ', ')
   FROM system.grants WHERE NOT match(who, ${INTERNAL_ACCOUNT}) GROUP BY path`,
  `SELECT 'right/member/' || coalesce(user_name, role_name) || '/' || granted_role_name, concat('admin=', with_admin_option) FROM system.role_grants`,
  `SELECT 'setting/' || if(ifNull(profile_name, '') = 'default', 'server', 'account/' || (coalesce(user_name, role_name, profile_name) AS who)) || '/' || setting_name AS path,
     arrayStringConcat([max(value), 'min ' || max(min), 'max ' || max(max), toString(max(writability))], ' ')
   FROM system.settings_profile_elements WHERE setting_name IS NOT NULL AND NOT startsWith(who, 'holdfast') GROUP BY path`,
  `SELECT 'right/row-policy/' || name, toString((select_filter, is_restrictive, apply_to_all, apply_to_list)) FROM system.row_policies`,
];

const connected = async <T>({ host, port, isEncrypted }: Server, { user, password }: Account, work: (client: ClickHouseClient) => Promise<T>): Promise<T> => {
  const client = createClient({
    url: `${isEncrypted ? 'https' : 'http'}://${host}:${port}`,
    username: user,
    password,
    request_timeout: ANSWER_MS,
    log: { level: ClickHouseLogLevel.OFF },
    ...(isEncrypted && { http_agent: new Agent({ rejectUnauthorized: false }) }),
  });
  return work(client).finally(() => client.close());
};

const rowsOf = async (client: ClickHouseClient, queries: readonly string[]): Promise<Entry[]> => {
  const rows: Entry[] = [];
  for (const query of queries) rows.push(...(await (await client.query({ query, format: 'JSONCompactEachRow' })).json<Entry>()));
  return rows;
};

const run = (server: Server, account: Account, statements: readonly string[]): Promise<void> =>
  connected(server, account, async (client) => {
    for (const query of statements) await client.command({ query });
  });

const furnish = async (servers: Servers): Promise<Login[]> => {
  if (servers.cluster.mode === 'multi-primary') throw new Error('Only a single node and shards of ClickHouse can be furnished.');
  // The library that stands in for the server has no place for users that are made with SQL.
  const stores = await connected(servers.writer, servers.superuser, (client) => rowsOf(client, ['SELECT name, type FROM system.user_directories']));
  const logins = stores.some(([, type]) => type === 'local_directory') ? [newLogin('inv_reader')] : [];
  const [application, administrator] = [await servers.credentials('application'), await servers.credentials('administrator')];
  for (const server of servers.all) {
    await run(server, application, APPLICATION_OBJECTS);
    await run(server, administrator, [...ADMINISTRATOR_OBJECTS, ...logins.flatMap(accounts)]);
  }
  return logins;
};

const isRefusal = (error: unknown): boolean => error instanceof ClickHouseError && error.type === 'AUTHENTICATION_FAILED';

const read = ({ all, superuser }: Servers, logins: readonly Login[]): Promise<Entry[]> =>
  readEach(all, async (server) => [
    ...(await connected(server, superuser, (client) => rowsOf(client, CATALOG))),
    ...(await tryLogins(logins, (login) => run(server, login, ['SELECT 1']), isRefusal)),
  ]);

export const CLICKHOUSE: EngineInventory = { furnish, read };

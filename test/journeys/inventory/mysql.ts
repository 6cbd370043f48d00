// MySQL, MariaDB and ColumnStore. Replication is logical, so every node's catalogue is read.
import { createConnection } from 'mysql2/promise';
import { readEach, tryLogins, type EngineInventory, type Entry, type Login } from './inventory.js';
import { readAccounts, readDefinitions, readEventStates, readVariables, type Query, type Row } from './mysql.catalog.js';
import { administration, applicationObjects, SECOND_DATABASE } from './mysql.objects.js';
import { openSettings } from './parameters.js';
import { ANSWER_MS, newLogin, takesWrites, type Account, type Server, type Servers } from './servers.js';

/** No right to the database, a wrong password (two codes), no such database, an expired password, and a locked account (two codes). */
const REFUSALS = [1044, 1045, 1698, 1049, 1862, 3118, 4151];
const DERIVED_SETTINGS = new RegExp(
  '^(innodb_(buffer_pool_size|redo_log|log_file|io_capacity|adaptive_hash).*|table_.*_cache|thread_cache_size|temptable_max_ram|' +
    'block_encryption_mode|explain_.*|restrict_fk_on_non_standard_key|optimizer_switch|performance_schema)$',
);

export const connected = async <T>(
  { host, port, isEncrypted }: Server,
  { user, password, database }: Account,
  work: (query: Query) => Promise<T>,
): Promise<T> => {
  const connection = await createConnection({
    host,
    port,
    user,
    password,
    connectTimeout: ANSWER_MS,
    allowPublicKeyRetrieval: true,
    dateStrings: true,
    charset: 'utf8mb4_general_ci',
    ...(database !== undefined && { database }),
    ...(isEncrypted && { ssl: { rejectUnauthorized: false } }),
  });
  connection.on('error', () => undefined); // The query reports it.
  try {
    return await work(async (sql) => (await connection.query({ sql, timeout: ANSWER_MS }))[0] as Row[]);
  } finally {
    connection.destroy();
  }
};

const furnish = async (servers: Servers): Promise<Login[]> => {
  const [reader, clerk] = [
    { ...newLogin('inv_reader'), database: 'app' },
    { ...newLogin('inv_clerk'), database: SECOND_DATABASE },
  ];
  const run = (account: Account, statements: readonly string[]): Promise<void> =>
    connected(servers.writer, account, async (query) => {
      for (const statement of statements) await query(statement);
    });
  await run(await servers.credentials('application'), applicationObjects(servers.cluster.engine));
  await run(await servers.credentials('administrator'), administration(servers.cluster.engine, reader, clerk));
  return [reader, clerk];
};

const isRefusal = (error: unknown): boolean => REFUSALS.includes((error as { errno: number }).errno);

/** An event is enabled on only one node: the primary, or the member on which it was made. MariaDB's groups run none. */
const readJobStates = async ({ all, superuser, cluster }: Servers): Promise<Entry[]> => {
  if (cluster.engine === 'mariadb' && cluster.mode === 'multi-primary') return [];
  const states = (await Promise.all(all.filter(takesWrites).map((server) => connected(server, superuser, readEventStates)))).flat();
  return [...new Set(states.map(([key]) => key))].map((key) => [key, String(states.filter(([other, state]) => other === key && state === 'ENABLED').length)]);
};

const read = async (servers: Servers, logins: readonly Login[]): Promise<Entry[]> => [
  ...(await readJobStates(servers)),
  ...(await readEach(servers.all, (server) =>
    connected(server, servers.superuser, async (query) => {
      // Users can change both, and with them the text of definitions.
      await query(`SET sql_mode = '', time_zone = '+00:00'`);
      return [
        ...(await readAccounts(query, servers.cluster.engine)),
        ...(await readDefinitions(query)),
        ...openSettings(servers.cluster, await readVariables(query), DERIVED_SETTINGS),
        ...(await tryLogins(logins, (login) => connected(server, login, () => Promise.resolve()), isRefusal)),
      ];
    }),
  )),
];

export const MYSQL: EngineInventory = { furnish, read };

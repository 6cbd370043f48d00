import { Client, DatabaseError } from 'pg';
import { readEach, tryLogins, type EngineInventory, type Entry, type Login } from './inventory.js';
import { CRON_JOBS, OF_CLUSTER, OF_DATABASE, OF_PACKAGED, SERVER_SETTINGS } from './postgresql.catalog.js';
import { administration, APPLICATION_OBJECTS, CRON_JOB, PACKAGED_OBJECTS, SECOND_DATABASE, SECOND_DATABASE_OBJECTS } from './postgresql.objects.js';
import { ANSWER_MS, newLogin, type Account, type Server, type Servers } from './servers.js';

/** A wrong password, a role that may not log in, no CONNECT privilege, and no such database. */
const REFUSALS = ['28P01', '28000', '42501', '3D000'];
/** Overrides what users can set and what changes the text of definitions. */
const NEUTRAL_OUTPUT = `set search_path = pg_catalog; set timezone = 'UTC'; set datestyle = 'ISO'; set intervalstyle = 'postgres'; set jit = off`;

export const connected = async <T>(server: Server, { user, password, database = 'app' }: Account, work: (client: Client) => Promise<T>): Promise<T> => {
  const ssl = server.isEncrypted && { rejectUnauthorized: false };
  const client = new Client({
    host: server.host,
    port: server.port,
    user,
    password,
    database,
    ssl,
    connectionTimeoutMillis: ANSWER_MS,
    query_timeout: ANSWER_MS,
  });
  client.on('error', () => undefined); // The query reports it.
  try {
    await client.connect();
    return await work(client);
  } finally {
    await client.end();
  }
};

const entriesOf = async (client: Client, queries: readonly string[]): Promise<Entry[]> => {
  const entries: Entry[] = [];
  for (const text of queries) entries.push(...(await client.query<[string, string]>({ text, rowMode: 'array' })).rows);
  return entries;
};

const finds = async (client: Client, rows: string): Promise<boolean> => (await client.query(`select from ${rows}`)).rowCount !== 0;

const furnish = async (servers: Servers): Promise<Login[]> => {
  const [reader, clerk] = [newLogin('inv_reader'), { ...newLogin('inv_clerk'), database: SECOND_DATABASE }];
  const administrator = await servers.credentials('administrator');
  await connected(servers.writer, await servers.credentials('application'), async (client) => {
    await client.query(APPLICATION_OBJECTS);
    if (await finds(client, `pg_available_extensions where name = 'citext'`)) await client.query('create extension if not exists citext');
    if (servers.cluster.extensions?.includes('pg_partman') === true) await client.query(PACKAGED_OBJECTS);
  });
  await connected(servers.writer, administrator, async (client) => {
    const createsRoles = await finds(client, 'pg_roles where rolname = current_user and rolcreaterole');
    for (const statement of administration(reader, clerk, createsRoles)) await client.query(statement);
    if (await finds(client, `pg_settings where name = 'cron.database_name' and setting = current_database()`)) await client.query(CRON_JOB);
  });
  await connected(servers.writer, clerk, (client) => client.query(SECOND_DATABASE_OBJECTS));
  return [reader, clerk];
};

/** Replicas are physical copies, so only the primary's catalogues are read. */
const readCatalogs = ({ writer, superuser }: Servers): Promise<Entry[]> =>
  connected(writer, { ...superuser, database: 'postgres' }, async (client) => {
    await client.query(NEUTRAL_OUTPUT);
    const entries = await entriesOf(client, OF_CLUSTER);
    const { rows } = await client.query<{ database: string }>(
      `select datname as database from pg_database where datallowconn and datname not in ('postgres', 'template1')`,
    );
    for (const { database } of rows) entries.push(...(await connected(writer, { ...superuser, database }, readDatabase)));
    return entries;
  });

const readDatabase = async (client: Client): Promise<Entry[]> => {
  await client.query(NEUTRAL_OUTPUT);
  const hasCron = await finds(client, `pg_extension where extname = 'pg_cron'`);
  const hasPackaged = await finds(client, `pg_extension where extname = 'pg_partman'`);
  return entriesOf(client, [...OF_DATABASE, ...(hasCron ? [CRON_JOBS] : []), ...(hasPackaged ? [OF_PACKAGED] : [])]);
};

const isRefusal = (error: unknown): boolean => error instanceof DatabaseError && REFUSALS.includes(error.code ?? '');

const read = async (servers: Servers, logins: readonly Login[]): Promise<Entry[]> => [
  ...(await readCatalogs(servers)),
  ...(await readEach(servers.all, async (server) => [
    ...(await connected(server, { ...servers.superuser, database: 'postgres' }, (client) => entriesOf(client, [SERVER_SETTINGS]))),
    ...(await tryLogins(logins, (login) => connected(server, login, (client) => client.query('select')), isRefusal)),
  ])),
];

export const POSTGRESQL: EngineInventory = { furnish, read };

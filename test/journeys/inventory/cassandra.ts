import cassandra from 'cassandra-driver';
import { canonical, readEach, tryLogins, type EngineInventory, type Entry, type Login } from './inventory.js';
import { openSettings } from './parameters.js';
import { ANSWER_MS, isInternalAccount, newLogin, type Account, type Server, type Servers } from './servers.js';

type Query = <Row = Readonly<Record<string, string>>>(statement: string) => Promise<Row[]>;

const APPLICATION_OBJECTS = [
  'CREATE TYPE app.inv_place (street text, city text)',
  `CREATE TABLE app.inv_orders (customer int, id int, name text STATIC, state text, tags set<text>, home frozen<inv_place>, PRIMARY KEY (customer, id))
   WITH CLUSTERING ORDER BY (id DESC) AND comment = 'Zoë''s orders' AND default_time_to_live = 8640000 AND gc_grace_seconds = 1728000
     AND compaction = {'class': 'LeveledCompactionStrategy'}`,
  `CREATE INDEX inv_by_state ON app.inv_orders (state) USING 'sai' WITH OPTIONS = {'case_sensitive': 'false'}`,
  `INSERT INTO app.inv_orders (customer, id, state) VALUES (1, 1, 'open')`,
];

const administration = ({ user, password }: Login, copies: number): string[] => [
  'CREATE ROLE inv_staff',
  `CREATE ROLE ${user} WITH LOGIN = true AND PASSWORD = '${password}'`,
  `CREATE KEYSPACE inv_ledger WITH replication = {'class': 'NetworkTopologyStrategy', 'datacenter1': ${copies}}`,
  'CREATE TABLE inv_ledger.visits (page text PRIMARY KEY, total counter)',
  'GRANT SELECT ON KEYSPACE inv_ledger TO inv_staff',
  `GRANT MODIFY ON inv_ledger.visits TO ${user}`,
  'GRANT MODIFY ON inv_ledger.visits TO app',
  `GRANT inv_staff TO ${user}`,
  'GRANT inv_staff TO app',
];

/** Sends every statement to this one node. */
const connected = async <T>({ host, port, isEncrypted }: Server, { user, password }: Account, work: (query: Query) => Promise<T>): Promise<T> => {
  const { AllowListPolicy, RoundRobinPolicy } = cassandra.policies.loadBalancing;
  const contactPoints = [`${host}:${port}`];
  const client = new cassandra.Client({
    contactPoints,
    policies: { loadBalancing: new AllowListPolicy(new RoundRobinPolicy(), contactPoints) },
    credentials: { username: user, password },
    ...(isEncrypted && { sslOptions: { rejectUnauthorized: false } }),
    isMetadataSyncEnabled: false,
    pooling: { warmup: false },
    // system_auth asks for five copies, so a small cluster has no quorum for it.
    queryOptions: { consistency: cassandra.types.consistencies.localOne },
    protocolOptions: { maxVersion: 4, maxSchemaAgreementWaitSeconds: 60 },
    socketOptions: { connectTimeout: ANSWER_MS, readTimeout: ANSWER_MS },
    monitorReporting: { enabled: false },
  });
  try {
    await client.connect();
    return await work(async <Row>(statement: string) => {
      const rows: Row[] = [];
      for await (const row of await client.execute(statement)) rows.push(row as Row);
      return rows;
    });
  } finally {
    await client.shutdown();
  }
};

const furnish = async (servers: Servers): Promise<Login[]> => {
  const reader = newLogin('inv_reader');
  await connected(servers.writer, await servers.credentials('application'), async (query) => {
    for (const statement of APPLICATION_OBJECTS) await query(statement);
  });
  await connected(servers.writer, await servers.credentials('administrator'), async (query) => {
    for (const statement of administration(reader, Math.min(servers.all.length, 3))) await query(statement);
  });
  return [reader];
};

const readAccounts = async (query: Query): Promise<Entry[]> => {
  const rowsOf = async (columns: string, table: string): Promise<Readonly<Record<string, string>>[]> =>
    (await query(`SELECT role, ${columns} FROM system_auth.${table}`)).filter(({ role = '' }) => !isInternalAccount(role));
  const entries: Entry[] = [];
  for (const { role, can_login: canLogIn, is_superuser: isSuperuser, member_of: roles } of await rowsOf('can_login, is_superuser, member_of', 'roles')) {
    // A rotation moves the login of these two to another role and back.
    const isRotated = role === 'app' || role === 'admin';
    entries.push([`account/${role}/attributes`, canonical({ isSuperuser, ...(!isRotated && { canLogIn }) })], [`right/member/${role}`, canonical(roles ?? [])]);
  }
  for (const { role, resource, permissions } of await rowsOf('resource, permissions', 'role_permissions'))
    entries.push([`right/${role}/${resource}`, canonical(permissions)]);
  return entries;
};

const readSchema = async (query: Query): Promise<Entry[]> =>
  (await query('DESCRIBE SCHEMA')).map(({ keyspace_name: keyspace, type, name, create_statement: statement = '' }) => [
    type === 'keyspace' ? `database/${name}` : `definition/${keyspace}/${type}/${name}`,
    statement.replaceAll(/\s+/g, ' '),
  ]);

const readSettings = async (query: Query): Promise<Entry[]> =>
  (await query('SELECT name, value FROM system_views.settings')).map(({ name = '', value }) => [name, String(value)]);

/** The server reports its own failures during a login, such as a missing replica, with the same code as a wrong password. */
const isRefusal = (error: unknown): boolean =>
  error instanceof cassandra.errors.NoHostAvailableError && /password are incorrect|not permitted to log in/.test(error.message);

const read = async ({ cluster, all, superuser }: Servers, logins: readonly Login[]): Promise<Entry[]> =>
  readEach(all, (server) =>
    connected(server, superuser, async (query) => [
      ...(await readAccounts(query)),
      ...(await readSchema(query)),
      ...openSettings(cluster, await readSettings(query), /^concurrent_/),
      ...(await tryLogins(logins, (login) => connected(server, login, () => Promise.resolve()), isRefusal)),
    ]),
  );

export const CASSANDRA: EngineInventory = { furnish, read };

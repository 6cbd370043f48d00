import { InfluxDB } from 'influx';
import { canonical, tryLogins, type EngineInventory, type Entry, type Login } from './inventory.js';
import { openSettings } from './parameters.js';
import { ANSWER_MS, isInternalAccount, newLogin, type Account, type Servers } from './servers.js';

type Row = Readonly<Record<string, string>>;
type Query = (statement: string) => Promise<Row[]>;

interface Answer {
  readonly results: readonly { error?: string; series?: { name?: string; columns: string[]; values?: unknown[][] }[] }[];
}

/** Each row also has the name of its `series`. */
const queryAs = ({ cluster, writer: { host, port, isEncrypted } }: Servers, { user, password }: Account): Query => {
  if (cluster.version !== '1') throw new Error(`There is no inventory for InfluxDB ${cluster.version}.`);
  const hosts = [{ host, port, ...(isEncrypted && { protocol: 'https' as const, options: { rejectUnauthorized: false } }) }];
  const influx = new InfluxDB({ hosts, username: user, password, database: 'app', pool: { requestTimeout: ANSWER_MS } });
  return async (statement) =>
    ((await influx.queryRaw(statement)) as Answer).results.flatMap(({ error, series = [] }) => {
      if (error !== undefined) throw new Error(error);
      return series.flatMap(({ name = '', columns, values = [] }) =>
        values.map((row) => ({ series: name, ...Object.fromEntries(columns.map((column, index) => [column, String(row[index])])) })),
      );
    });
};

const furnish = async (servers: Servers): Promise<Login[]> => {
  const reader = newLogin('inv_reader');
  // Only the node's terminal, which is the superuser, manages databases, policies and users.
  const inTerminal = queryAs(servers, servers.superuser);
  await inTerminal(`
    CREATE DATABASE inv_ledger WITH DURATION 90d NAME quarter;
    CREATE RETENTION POLICY inv_year ON app DURATION 52w REPLICATION 1 SHARD DURATION 2w;
    ALTER RETENTION POLICY autogen ON app SHARD DURATION 52w;
    CREATE USER ${reader.user} WITH PASSWORD '${reader.password}';
    GRANT READ ON app TO ${reader.user};
    GRANT WRITE ON inv_ledger TO ${reader.user};
    GRANT READ ON inv_ledger TO app;
    GRANT ALL ON inv_ledger TO "admin"`);
  const asApplication = queryAs(servers, await servers.credentials('application'));
  await asApplication('CREATE CONTINUOUS QUERY inv_daily ON app BEGIN SELECT mean(total) INTO app.inv_year.inv_totals FROM inv_orders GROUP BY time(1d) END');
  return [reader];
};

const readAccounts = async (query: Query): Promise<Entry[]> => {
  const entries: Entry[] = [];
  const users = await query('SHOW USERS');
  for (const { user = '', admin } of users) {
    // After a rotation, the account `app` is the user `app_alt`.
    const name = user.replace(/^(app|admin)_alt$/, '$1');
    if (isInternalAccount(name) || users.some((other) => other['user'] === `${user}_alt`)) continue;
    entries.push([`account/${name}/attributes`, `admin=${admin}`]);
    for (const { database, privilege = '' } of await query(`SHOW GRANTS FOR ${JSON.stringify(user)}`)) entries.push([`right/${name}/${database}`, privilege]);
  }
  return entries;
};

/** Measurements and their fields exist only through points, so they count as data. */
const readDatabases = async (query: Query): Promise<Entry[]> => {
  const entries: Entry[] = [];
  for (const { name } of await query('SHOW DATABASES')) {
    if (name === '_internal') continue;
    const policies = await query(`SHOW RETENTION POLICIES ON ${JSON.stringify(name)}`);
    entries.push(
      [`database/${name}`, 'exists'],
      ...policies.map((policy): Entry => [`definition/${name}/retention-policy/${policy['name']}`, canonical(policy)]),
    );
  }
  return entries;
};

/** The section `precreator` has a check-interval too, which is not the parameter. */
const readSettings = async (query: Query): Promise<Entry[]> =>
  (await query('SHOW DIAGNOSTICS'))
    .filter(({ series = '' }) => /^config-(data|coordinator|retention|monitor|httpd)$/.test(series))
    .flatMap((row) => Object.entries(row));

const isRefusal = (error: unknown): boolean => (error as { res?: { statusCode: number } }).res?.statusCode === 401;

const read = async (servers: Servers, logins: readonly Login[]): Promise<Entry[]> => {
  const query = queryAs(servers, servers.superuser);
  return [
    ...(await readAccounts(query)),
    ...(await readDatabases(query)),
    ...(await query('SHOW CONTINUOUS QUERIES')).map((row): Entry => [`job/${row['series']}/${row['name']}`, String(row['query'])]),
    ...(await query('SHOW SUBSCRIPTIONS')).map((row): Entry => [
      `subscription/${row['series']}/${row['retention_policy']}/${row['name']}`,
      String(row['mode']),
    ]),
    ...openSettings(servers.cluster, await readSettings(query), /^cache-max-memory-size$/),
    ...(await tryLogins(logins, (login) => queryAs(servers, login)('SHOW DATABASES'), isRefusal)),
  ];
};

export const INFLUXDB: EngineInventory = { furnish, read };

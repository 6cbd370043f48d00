import type { AcceptedLogins, EngineNode, Machine, PasswordLogin } from '@holdfast/domain';
import { MARIADB, MYSQL } from '@holdfast/engines/mysql';
import pg from 'pg';
import { withSession as onMysql } from '../../../engines/src/mysql/session.js';
import { withSession as onRedis } from '../../../engines/src/redis/session.js';
import { holdsSoon } from '../../support/holds-soon.js';
import { mysqlHarness } from './mysql/engine-mysql.harness.js';
import { postgresqlHarness } from './postgresql/engine-postgresql.harness.js';
import { redisHarness } from './redis/engine-redis.harness.js';
import { TEST_TIMEOUT_MS } from './engine.contract-context.js';
import { deploy, PATIENCE_MS, type EngineHarness } from './engine.harness.js';
import { request } from '../machines/machine.harness.js';
import { localHarness } from '../machines/machine.local-harness.js';

type MakeHarness = (create: (name: string, port: number) => Promise<Machine>, destroy: () => Promise<void>) => EngineHarness | Promise<EngineHarness>;
type LogIn = (node: EngineNode, login: PasswordLogin, work: (ping: () => Promise<unknown>) => Promise<unknown>) => Promise<unknown>;

const toPostgresql: LogIn = async ({ machine, port }, login, work) => {
  const client = new pg.Client({ host: machine.address, port, ...login, database: 'app' });
  client.on('error', () => undefined); // The next query reports it.
  try {
    await client.connect();
    return await work(() => client.query('select 1'));
  } finally {
    await client.end();
  }
};
const toMysql = (dialect: typeof MYSQL): LogIn => (node, login, work) => onMysql(dialect, node, login, (session) => work(() => session.query('SELECT 1')));
const ENGINES: [name: string, nextUser: string, MakeHarness, LogIn][] = [
  ['PostgreSQL', 'app_alt', (...machines) => postgresqlHarness('18', ...machines), toPostgresql],
  ['Valkey', 'app', (...machines) => redisHarness('valkey', '9', ...machines), (node, login, work) => onRedis(node, login, (session) => work(() => session.ask('PING')))],
  ['MariaDB', 'app', (...machines) => mysqlHarness('mariadb', '10.11', ...machines), toMysql(MARIADB)],
  ['MySQL', 'app', (...machines) => mysqlHarness('mysql', '9.7', ...machines), toMysql(MYSQL)],
];

it.each(ENGINES)('%s accepts exactly the passwords that were set last, also on a replica and after a restart, and ends sessions', async (_, user, make, logIn) => {
  const { provider, destroy } = await localHarness();
  const harness = await make((name, port) => provider.create(request([port], name)), destroy);
  const { engine, credentials } = harness;
  const { passwords } = engine;
  const [old, abandoned, next] = [{ user: 'app', password: credentials.application.password }, { user, password: 'abandoned-secret' }, { user, password: 'next-secret' }];
  const expectOnly = async (node: EngineNode, logins: AcceptedLogins): Promise<void> => {
    await holdsSoon(async () => expect(await passwords.compare(node, 'app', logins, credentials)).toEqual({ hasAll: true, hasOthers: false }));
    for (const login of [old, abandoned, next]) {
      const attempt = logIn(node, login, (ping) => ping());
      await (logins.includes(login) ? attempt : expect(attempt).rejects.toThrow(/password authentication failed|Access denied|WRONGPASS/));
    }
  };
  try {
    const { primary, replicas } = await deploy(harness, 'passwords', 1);
    const [replica] = replicas as [EngineNode];
    const set = async (...logins: AcceptedLogins): Promise<void> => {
      for (const node of passwords.areReplicated ? [primary] : [primary, replica]) await passwords.set(node, 'app', logins, credentials);
      for (const node of [primary, replica]) await expectOnly(node, logins);
    };
    await expectOnly(primary, [old]);
    // A rotation that was never undone, then one whose call is repeated.
    for (const login of [abandoned, next, next]) await set(login, old);
    expect(await passwords.compare(primary, 'app', [abandoned], credentials)).toEqual({ hasAll: false, hasOthers: true });
    await engine.stop(replica, credentials, PATIENCE_MS);
    await engine.start(replica, credentials);
    await expectOnly(replica, [next, old]);
    await logIn(primary, old, async (ping) => {
      await set(next);
      await ping();
      await passwords.endSessions(primary, 'app', credentials);
      await expect(ping()).rejects.toThrow();
    });
    // A rotation that is undone.
    await set(old, next);
    await set(next);
  } finally {
    await harness.destroy();
  }
}, TEST_TIMEOUT_MS);

import { jest } from '@jest/globals';
import type { EngineBackups, EngineCredentials, EngineNode, PasswordLogin, ReplicatedEngine } from '@holdfast/domain';
import { MARIADB, MYSQL, MysqlEngine } from '@holdfast/engines/mysql';
import { PostgresqlEngine } from '@holdfast/engines/postgresql';
import { RedisEngine } from '@holdfast/engines/redis';
import { connectTo, inOneSession, MYSQL_CREDENTIALS } from '../engines/mysql/engine-mysql.harness.js';
import { POSTGRESQL_CREDENTIALS } from '../engines/postgresql/engine-postgresql.harness.js';
import { run, superuser } from '../engines/postgresql/postgresql-ordinary.scene.js';
import { ask, REDIS_CREDENTIALS, setUser } from '../engines/redis/engine-redis.harness.js';
import { BackupScene } from './backups-engines.scene.js';

jest.setTimeout(300_000);

const reader = { user: 'reader', password: 'of-the-reader' };

interface Case {
  readonly name: string;
  readonly engine: ReplicatedEngine & { readonly backups: EngineBackups };
  readonly version: string;
  readonly port: number;
  readonly credentials: EngineCredentials;
  /** Creates the reader. */
  furnish(node: EngineNode): Promise<unknown>;
  setPassword(node: EngineNode): Promise<unknown>;
  /** Needs the reader's rights. */
  read(node: EngineNode, login: PasswordLogin): Promise<unknown>;
}

const IN_MYSQL: Omit<Case, 'name' | 'engine' | 'version'> = {
  port: 3306,
  credentials: MYSQL_CREDENTIALS,
  furnish: (node) => inOneSession(node, ['CREATE ROLE readers', `CREATE USER reader IDENTIFIED BY '${reader.password}'`, 'GRANT SELECT ON app.* TO reader']),
  setPassword: (node) => inOneSession(node, [`CALL holdfast.set_password('reader', '${reader.password}')`]),
  read: async ({ machine, port }, login) => (await connectTo(machine.address, port, { ...login, database: 'app' })).close(),
};

const CASES: readonly Case[] = [
  {
    name: 'PostgreSQL',
    engine: new PostgresqlEngine(),
    version: '18',
    port: 5432,
    credentials: POSTGRESQL_CREDENTIALS,
    furnish: (node) => run(node, superuser, `create role reader login password '${reader.password}'`),
    setPassword: (node) => run(node, superuser, `alter role reader password '${reader.password}'`),
    read: (node, login) => run(node, login, 'select 1'),
  },
  { name: 'MariaDB', engine: new MysqlEngine(MARIADB), version: '10.11', ...IN_MYSQL },
  { name: 'MySQL', engine: new MysqlEngine(MYSQL), version: '9.7', ...IN_MYSQL },
  {
    name: 'Valkey',
    engine: new RedisEngine('valkey'),
    version: '9',
    port: 6379,
    credentials: REDIS_CREDENTIALS,
    furnish: (node) => setUser(node, reader, ['~*', '+@read', '+@connection']),
    setPassword: (node) => ask(node, ['ACL', 'SETUSER', 'reader', `>${reader.password}`], REDIS_CREDENTIALS.superuser),
    read: (node, login) => ask(node, ['GET', 'any'], login),
  },
];

it.each(CASES)('takes the passwords from the users of a copy of $name, who keep their rights', async ({ engine, version, port, credentials, ...each }) => {
  const scene = new BackupScene(engine, version, [port], credentials);
  await scene.open();
  try {
    const [source, copy] = [await scene.installed('locked-1'), await scene.installed('locked-2')];
    await engine.startAsPrimary(source, credentials);
    await each.furnish(source);
    await scene.restore(copy, await scene.take(source), { credentials, locksUsers: true });
    await engine.startAsPrimary(copy, credentials);
    await each.read(source, reader);
    await expect(each.read(copy, reader)).rejects.toThrow(/authentication failed|Access denied|WRONGPASS/);
    await each.read(copy, credentials.application);
    await each.setPassword(copy);
    await each.read(copy, reader);
  } finally {
    await scene.close();
  }
});

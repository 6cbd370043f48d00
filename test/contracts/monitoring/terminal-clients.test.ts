// The database clients in a terminal's shell, against a real server of each family. The passwords hold every printable character.
import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import { findDriver } from '@holdfast/activities';
import type { CommandResult, Machine } from '@holdfast/domain';
import { ENGINE_DRIVERS } from '@holdfast/engines/drivers';
import { mysqlHarness } from '../engines/mysql/engine-mysql.harness.js';
import { postgresqlHarness } from '../engines/postgresql/engine-postgresql.harness.js';
import { redisHarness } from '../engines/redis/engine-redis.harness.js';
import { deploy, PATIENCE_MS, type EngineHarness } from '../engines/engine.harness.js';
import { request } from '../machines/machine.harness.js';
import { localHarness, type LocalHarness } from '../machines/machine.local-harness.js';

jest.setTimeout(600_000);

const PASSWORD_END = 'super-secret-1';
let local: LocalHarness;

beforeAll(async () => void (local = await localHarness()));
afterAll(() => local.destroy());

const createMachine = (name: string, port: number): Promise<Machine> => local.provider.create(request([port], name));
const keep = async (): Promise<void> => undefined;

type Shell = (commands: string, isReplica?: boolean) => Promise<CommandResult>;

/** Starts a server with three rows. The shell leaves the node's folder first, as a user may. */
const shellOn = async (engine: string, harness: EngineHarness): Promise<Shell> => {
  const { primary } = await deploy(harness, engine, 0);
  const { terminal } = findDriver(ENGINE_DRIVERS, { engine, mode: 'primary-replica' })!;
  return async (commands, isReplica = false) => {
    const startup = await terminal!({ ...primary, isReplica }, harness.credentials.superuser);
    return primary.machine.exec({ argv: ['bash', '--norc', '-s'], stdin: `${startup}\ncd /\n{ ${commands}; } </dev/null\n`, timeoutMs: PATIENCE_MS });
  };
};

/** `waiting` is a call of the client that lasts two seconds. */
const expectNoPasswordShown = async (shell: Shell, waiting: string): Promise<void> => {
  const { stdout } = await shell(`${waiting} & sleep 1; env; for pid in $$ $! $(cat /proc/$!/task/*/children); do cat /proc/$pid/cmdline; done; wait`);
  expect(stdout).toMatch(/sleep\(2\)|BLPOP/);
  expect(stdout).not.toContain(PASSWORD_END);
};

it('psql reaches the node as the superuser, offers the password for no other user, and leaves no file', async () => {
  const shell = await shellOn('postgresql', postgresqlHarness('18', createMachine, keep, true));
  expect((await shell(`psql -Atc 'select current_user, count(*) from row_written'`)).stdout).toMatch(/^Type psql .*\npostgres\|3\n$/);
  expect((await shell(`psql -Atc 'select current_database()' postgres`)).stdout).toMatch(/\npostgres\n$/);
  expect((await shell(`psql -w -U app -c ''`)).stderr).toContain('no password supplied');
  expect((await shell('readlink "$PGPASSFILE"')).stdout).toContain('(deleted)');
  await expectNoPasswordShown(shell, `psql -c 'select pg_sleep(2)'`);
});

it.each([
  ['mariadb', '10.11'],
  ['mysql', '9.7'],
] as const)('mysql and mariadb reach a node of %s, and cannot write on a replica by accident', async (engine, version) => {
  const shell = await shellOn(engine, mysqlHarness(engine, version, createMachine, keep));
  for (const name of ['mysql', 'mariadb']) expect((await shell(`${name} -Ne 'select count(*) from row_written'`)).stdout).toMatch(/\n3\n$/);
  expect((await shell(`mysql -Ne 'select database()' mysql`)).stdout).toMatch(/\nmysql\n$/);
  expect((await shell(`mysql -e 'insert into row_written values (4)'`, true)).stderr).toContain('READ ONLY transaction');
  expect(await shell(`mysql -e 'insert into row_written values (4)'`)).toMatchObject({ exitCode: 0 });
  await expectNoPasswordShown(shell, `mysql -e 'do sleep(2)'`);
});

it('valkey-cli and redis-cli reach a node of Valkey', async () => {
  const shell = await shellOn('valkey', redisHarness('valkey', '9', createMachine, keep));
  expect((await shell('valkey-cli SCARD row_written; redis-cli ACL WHOAMI')).stdout).toMatch(/\n3\nholdfast\n$/);
  await expectNoPasswordShown(shell, 'valkey-cli BLPOP nothing 2');
});

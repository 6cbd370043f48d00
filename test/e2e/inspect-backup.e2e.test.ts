// HOLDFAST_TEST_ENGINES: postgresql (default) or mariadb. The tests follow one inspection, in order.
import { existsSync, readdirSync } from 'node:fs';
import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import { readBackups, servingPrimaryOf } from '@holdfast/domain';
import { TestApi } from '../support/api-client.js';
import { backupsOf, provenBackups, run } from '../support/backups.js';
import { holdsSoon } from '../support/holds-soon.js';
import { loseMachine } from '../support/lose-machine.js';
import { TestStack } from '../support/test-stack.js';
import { readCluster, stepStarted } from '../support/truth.js';

const engine = process.env['HOLDFAST_TEST_ENGINES'] ?? 'postgresql';
const isPostgresql = engine === 'postgresql';
const SOON_MS = 240_000;
let stack: TestStack;
let beforeDrop: string, afterDrop: string;

jest.setTimeout(600_000);

const psql = async (sql: string, ...options: string[]): Promise<string> => {
  const { exitCode, stdout, stderr } = await stack.cli('psql', 'looked', ...options, '--', isPostgresql ? '-Atc' : '-Ne', sql);
  if (exitCode !== 0) throw new Error(stderr);
  return stdout.trim();
};
const onCopy = (sql: string): Promise<string> => psql(sql, '--inspection', 'backup');
/** Returns a time between this commit and the next, in whole seconds as MariaDB logs them. */
const commit = async (sql: string): Promise<string> => {
  await psql(sql);
  const at = Math.floor(Date.now() / 1000) * 1000 + 1000;
  await holdsSoon(async () => expect(Date.now()).toBeGreaterThan(at));
  return new Date(at).toISOString();
};
const expectEnded = async (): Promise<void> => {
  const machines = `${stack.configuration.machinesDirectory}/machines`;
  expect((await readBackups(stack.store, (await readCluster(stack, 'looked')).id)).inspection).toBeUndefined();
  expect(readdirSync(machines).filter((id) => existsSync(`${machines}/${id}/services/backup-inspection`))).toEqual([]);
};

beforeAll(async () => {
  stack = await TestStack.start();
  await stack.deploy('looked', { engine, version: isPostgresql ? '18' : '10.11', supportLevel: 2, nodes: 2 });
  await commit('create table orders (id int primary key); insert into orders values (1)');
  await run(stack, 'backups configure looked local');
  // Far from now, whatever the time of day.
  await run(stack, `backups schedule looked local --every 1d --at ${new Date(Date.now() - 3_600_000).toISOString().slice(11, 16)}`);
  await provenBackups(stack, 'looked', 1);
});
afterAll(() => stack.stop());

it('needs the permission to read credentials, and a time that can be restored', async () => {
  const { body } = await stack.api.request('POST', '/tokens', { name: 'curious', permissions: ['backup.inspect'] });
  const curious = new TestApi(stack.configuration.api.url, String(body['token']));
  expect((await curious.request('POST', '/clusters/looked/backups/inspect', { backMs: 1 })).body['detail']).toContain('credentials.read');
  await expect(run(stack, 'backups restore looked --at 2099-01-01T00:00:00Z --inspect')).rejects.toThrow('Nearest restorable time: 20');
  await expect(onCopy('select 1')).rejects.toThrow(/No backup.*looked/);
});

it('starts although its worker is killed, encrypts, and ends with a revoked password', async () => {
  const operation = await stack.api.accepted('POST', '/clusters/looked/backups/inspect', { at: (await backupsOf(stack, 'looked')).items[0]?.at });
  await stepStarted(stack, operation, 'start-copy', SOON_MS);
  await stack.kill('worker');
  await stack.startPart('worker');
  await stack.succeeded(operation);
  expect(await onCopy(isPostgresql ? 'select version from pg_stat_ssl where pid = pg_backend_pid()' : "show status like 'Ssl_version'")).toContain('TLS');
  await run(stack, 'credentials rotate looked --grace 0 --wait');
  await expectEnded();
});

it('holds up neither a backup, nor its proof, nor a failover', async () => {
  const { items } = await backupsOf(stack, 'looked');
  await run(stack, `backups restore looked --at ${items[0]?.at} --inspect --wait`);
  await run(stack, 'backups create looked --wait');
  await provenBackups(stack, 'looked', items.length + 1);
  const primary = servingPrimaryOf(await readCluster(stack, 'looked'));
  await loseMachine(stack, primary, 'local');
  await holdsSoon(async () => {
    const cluster = await readCluster(stack, 'looked');
    expect([servingPrimaryOf(cluster).id === primary.id, cluster.busyWith]).toEqual([false, undefined]);
  }, SOON_MS);
  beforeDrop = await commit('insert into orders values (2)');
  afterDrop = await commit('drop table orders');
  expect(await onCopy('select count(*) from orders')).toBe('1');
});

it('steps across the failover, suggests it and the DROP, and prints a restore that brings the table back', async () => {
  await holdsSoon(async () => expect(String((await backupsOf(stack, 'looked')).restorable.at(-1)?.to) > afterDrop).toBe(true), SOON_MS);
  await run(stack, `backups inspect looked --at ${beforeDrop} --wait`);
  expect(await run(stack, `backups inspect looked --forward ${(Date.parse(afterDrop) - Date.parse(beforeDrop)) / 1000}s --wait`)).toContain(
    'from the previously shown time',
  );
  await expect(onCopy('select count(*) from orders')).rejects.toThrow('exist');
  const shown = await run(stack, 'backups show looked');
  expect(shown).toContain('just before operation fail-over-cluster');
  await run(stack, `backups inspect looked ${/(--at \S+) +just before DROP .*orders/.exec(shown)?.[1]} --wait`);
  expect(await onCopy('select count(*) from orders')).toBe('2');
  const [command] = /backups restore .* --name/.exec(await run(stack, 'backups end-inspection looked --wait')) ?? [];
  await expectEnded();
  await run(stack, `${command} found --nodes 1 --wait`);
  expect((await stack.cli('psql', 'found', '--', isPostgresql ? '-Atc' : '-Ne', 'select count(*) from orders')).stdout.trim()).toBe('2');
});

it('ends by itself', async () => {
  await run(stack, `backups inspect looked --at ${beforeDrop} --for 1s --wait`);
  await holdsSoon(expectEnded, SOON_MS);
});

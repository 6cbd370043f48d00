// HOLDFAST_TEST_INSPECTION is engine, version and file system, such as mariadb-10.11-ext4. The file system is mounted from a file, which needs root.
// HOLDFAST_TEST_BALLAST_MB adds so much data to PostgreSQL, and prints how long each step takes. The tests follow one inspection, in order.
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import {
  backupInspectionPort, type EngineBackups, type EngineNode, type InspectionJob, justBefore, type Moment, type ServerBackup, type ShownCopy,
} from '@holdfast/domain';
import { specOf, traitsOf } from '@holdfast/engines/specs';
import { MARIADB, MYSQL, MysqlEngine } from '@holdfast/engines/mysql';
import { PostgresqlEngine, type PostgresqlFlavour } from '@holdfast/engines/postgresql';
import { familyOf } from '../../support/family-of.js';
import { installMissing } from '../../support/debian-packages.js';
import { holdsSoon } from '../../support/holds-soon.js';
import { BackupScene, dyingAtSandbox } from './backups-engines.scene.js';
import { connectTo, MYSQL_CREDENTIALS } from '../engines/mysql/engine-mysql.harness.js';
import { ask, withDisk } from '../engines/postgresql/engine-postgresql.context.js';
import { POSTGRESQL_CREDENTIALS } from '../engines/postgresql/engine-postgresql.harness.js';
import { never, PATIENCE_MS } from '../engines/engine.harness.js';
import { eventually } from '../machines/machine.harness.js';

const [software, version, fileSystem] = (process.env['HOLDFAST_TEST_INSPECTION'] ?? 'postgresql-18-btrfs').split('-') as [string, string, 'btrfs' | 'xfs' | 'ext4'];
const ballastMb = Number(process.env['HOLDFAST_TEST_BALLAST_MB'] ?? 0);
const [family, { serverPort }] = [familyOf(software), traitsOf(software)];
const [isPostgresql, clones, port] = [family === 'postgresql', fileSystem !== 'ext4', backupInspectionPort(specOf(software))];
const engine = isPostgresql ? new PostgresqlEngine({ flavour: software as PostgresqlFlavour }) : new MysqlEngine(software === 'mariadb' ? MARIADB : MYSQL);
const { log, inspection } = engine.backups as Required<EngineBackups>;
const FORMER = isPostgresql ? POSTGRESQL_CREDENTIALS : MYSQL_CREDENTIALS;
const TODAY = { ...FORMER, application: { ...FORMER.application, password: 'changed since' } };
const FOLDER = 'backup-inspection';
const scene = new BackupScene(engine, version, [serverPort], FORMER);
const disk = mkdtempSync(join(tmpdir(), 'holdfast-disk-'));
let node: EngineNode, backup: ServerBackup, moments: readonly Moment[];
let begin: string, end: string;

jest.setTimeout(600_000);

const query = async (server: EngineNode, sql: string, login: { user: string; password: string }): Promise<string[]> => {
  if (isPostgresql) return ask(server, sql, login);
  const client = await connectTo(server.machine.address, server.port, login);
  return (await client.query(sql).finally(() => client.close())).map((row) => String(Object.values(row)[0]));
};
const onCopy = (sql: string, login: Parameters<typeof query>[2] = TODAY.application): Promise<string[]> => query({ ...node, port }, sql, login);
const count = async (table: string): Promise<number> => Number(await onCopy(`select count(*) from ${table}`));

/** Returns a time between this commit and the next. MariaDB logs whole seconds. */
const commit = async (sql: string, login: Parameters<typeof query>[2] = FORMER.application): Promise<string> => {
  await query(node, sql, login);
  const at = software === 'mariadb' ? Math.floor(Date.now() / 1000) * 1000 + 1000 : Date.now() + 2;
  await eventually('the time has passed', () => Date.now() > at);
  return new Date(at).toISOString();
};

const show = async (at: string, changes: Partial<InspectionJob> = {}): Promise<ShownCopy> => {
  const [job, began] = [await scene.job(node), performance.now()];
  const shown = await inspection.show({ ...job, credentials: TODAY, chain: [backup], at, port, forMs: 3_600_000, ...changes });
  if (ballastMb > 0) process.stderr.write(`${backup.dataBytes} bytes from ${shown.source}: ${Math.round(performance.now() - began)} ms\n`);
  return shown;
};
const before = (index: number): string => justBefore(moments[index] as Moment);
/** The log can be fetched, and the backup cannot. */
const withoutBackup = async (): Promise<Partial<InspectionJob>> => ({ repository: { ...(await scene.job(node)).repository, get: () => Promise.reject(new Error('The backup was fetched again.')) } });
const expectRemoved = async (): Promise<void> => {
  await holdsSoon(async () => expect(await node.machine.fileExists(FOLDER)).toBe(false), PATIENCE_MS);
  await expect(count('orders')).rejects.toThrow('ECONNREFUSED');
};

beforeAll(async () => {
  await installMissing({ [`mkfs.${fileSystem}`]: { btrfs: 'btrfs-progs', xfs: 'xfsprogs', ext4: 'e2fsprogs' }[fileSystem] });
  execFileSync('sh', ['-ec', `truncate -s 16G "$0.img"; mkfs.${fileSystem} -q "$0.img"; mount -o loop "$0.img" "$0"; rm "$0.img"`, disk]);
  await scene.open(disk);
  node = await scene.installed('inspected');
  await engine.startAsPrimary(node, FORMER);
  if (ballastMb > 0) await commit(`create table ballast as select repeat(md5(n::text), 30) from generate_series(1, ${ballastMb * 1024}) as n`);
  for (const table of ['orders', 'carts']) await commit(`create table ${table} (id int primary key)`);
  await commit('create database other', FORMER.superuser);
  await log.start(node, FORMER, (await scene.job(node)).repository);
  backup = await scene.take(node);
  await commit('insert into carts values (1)');
  begin = await commit(`insert into orders values ${Array.from({ length: 1500 }, (_, id) => `(${id})`).join()}`);
  for (const sql of ['delete from orders where id >= 300', '/* tidy up */ truncate carts', 'insert into orders values (-1)', 'drop table orders', 'insert into carts values (2), (3)']) await commit(sql);
  end = await commit('drop database other', FORMER.superuser);
  await log.flush(node, FORMER, never());
});
afterAll(async () => {
  await scene.close();
  execFileSync('umount', ['--lazy', disk]);
  rmSync(disk, { recursive: true });
});

it('shows the chosen time, read-only and with today’s passwords, and suggests moments from the log', async () => {
  await engine.configure(node, { parameters: { [isPostgresql ? 'timezone' : 'time_zone']: 'Asia/Tokyo' } }, FORMER);
  const shown = await show(begin);
  expect(await onCopy(isPostgresql ? 'show timezone' : 'select @@time_zone')).toEqual(['Asia/Tokyo']);
  expect(shown).toMatchObject({ source: 'repository', searched: expect.stringContaining('was searched from') });
  moments = shown.moments.toSorted((one, other) => one.at.localeCompare(other.at));
  expect(moments.map(({ what }) => what.replace('.public', ''))).toEqual(['a change of 1200 rows (app.orders)', expect.stringMatching(/^TRUNCATE .*carts/), expect.stringMatching(/^DROP .*orders/), 'DROP DATABASE (other)']);
  expect([await count('orders'), await count('carts')]).toEqual([1500, 1]);
  await expect(onCopy('delete from orders')).rejects.toThrow(/read.only/);
  for (const login of [FORMER.application, FORMER.replication]) await expect(onCopy('select 1', login)).rejects.toThrow(/denied|authentication failed|pg_hba/);
});

it('steps forward without fetching the backup again; just before its DROP a table can be read', async () => {
  await engine.backups.cleanUp(node);
  await show(before(1), await withoutBackup());
  expect([await count('orders'), await count('carts')]).toEqual([300, 1]);
  expect((await show(before(2), await withoutBackup())).source).toBe('previous');
  expect([await count('orders'), await count('carts')]).toEqual([301, 0]);
});

it(`steps back, ${clones ? 'from a clone' : 'by restoring again'}`, async () => {
  expect((await show(before(0), clones ? await withoutBackup() : {})).source).toBe(clones ? 'clone' : 'repository');
  expect([await count('orders'), await count('carts')]).toEqual([1500, 1]);
});

it('shows a database just before its DROP, and follows the log past its former end', async () => {
  const other = { ...TODAY.superuser, database: 'other' };
  await show(before(3));
  expect([await onCopy('select 1', other), await count('carts')]).toEqual([['1'], 2]);
  await show(end, await withoutBackup());
  await expect(onCopy('select 1', other)).rejects.toThrow(/Unknown database|does not exist/);
  const later = await commit('insert into carts values (4)');
  await log.flush(node, FORMER, never());
  await show(later, await withoutBackup());
  expect(await count('carts')).toBe(3);
});

it('refuses a time after the log, and goes on serving', async () => {
  await expect(show('2999-01-01T00:00:00.000Z')).rejects.toMatchObject({ name: 'BackupRefused' });
  expect(await count('carts')).toBe(3);
});

it('begins anew after its worker died, and is removed by the machine when its time is over', async () => {
  await expect(show(begin, { node: dyingAtSandbox(node) })).rejects.toThrow('dead');
  expect((await show(begin, { forMs: 0 })).source).toBe('repository');
  await expectRemoved();
});

it('stays for as long as it is kept', async () => {
  await show(begin, { forMs: 4_000 });
  await inspection.keep(node, 3_600_000);
  await delay(7_000);
  expect(await count('orders')).toBeGreaterThan(0);
  await inspection.keep(node, 0);
  await expectRemoved();
  await expect(inspection.keep(node, 3_600_000)).rejects.toMatchObject({ name: 'CommandFailed' });
});

it('is removed by the machine when the disk is nearly full, and does not start then', async () => {
  await show(begin);
  execFileSync('fallocate', ['-l', String((await node.machine.metrics()).diskFreeBytes - 1024 ** 3), `${disk}/filler`]);
  await expectRemoved();
  await expect(show(begin)).rejects.toMatchObject({ name: 'NoRoomForBackup' });
  rmSync(`${disk}/filler`);
  await inspection.end(node);
  expect([await node.machine.fileExists(FOLDER), (await node.machine.serviceStatus(FOLDER)).state]).toEqual([false, 'absent']);
});

it(`a server on kept data ${clones ? 'needs no' : 'needs'} room for a copy`, async () => {
  await engine.halt(node);
  const { stdout } = await node.machine.run({ argv: ['sh', '-c', 'mkdir former && mv "$0" former && du -sB1 former', isPostgresql ? 'pgdata' : 'data'], timeoutMs: PATIENCE_MS });
  const tight = withDisk(node, { diskTotalBytes: 0, diskFreeBytes: Number.parseInt(stdout, 10) / 2 });
  const kept = { path: `${node.machine.dataDirectory}/former`, contents: 'data', keptUntil: end } as const;
  const outcome = await engine.startInspection({ node: tight, kept, port, credentials: TODAY, signal: never() }).then(() => count('carts'), String);
  expect(outcome).toEqual(clones ? 3 : expect.stringContaining('would nearly fill its disk'));
});

// A server that writes WAL quickly. HOLDFAST_TEST_BACKUPS chooses it, as in backups-postgresql.test.ts.
import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import type { BackupJob, EngineNode, LogArchiving, ServerBackup } from '@holdfast/domain';
import { PostgresqlEngine, type PostgresqlFlavour } from '@holdfast/engines/postgresql';
import { holdsSoon } from '../../support/holds-soon.js';
import { PowerCutDisk } from '../../support/power-cut-disk.js';
import { folderRepository, type TestRepository } from '../../support/repositories.js';
import { ask, TEST_TIMEOUT_MS } from '../engines/postgresql/engine-postgresql.context.js';
import { POSTGRESQL_CREDENTIALS as credentials, postgresqlHarness } from '../engines/postgresql/engine-postgresql.harness.js';
import { deploy, type EngineHarness, never, PATIENCE_MS, readRows, writeRows } from '../engines/engine.harness.js';
import { request } from '../machines/machine.harness.js';
import { localHarness } from '../machines/machine.local-harness.js';
import { installWithCertificate } from '../engines/node-identity.js';

const [flavour, version] = (process.env['HOLDFAST_TEST_BACKUPS'] ?? 'postgresql-18').split('-') as [PostgresqlFlavour, string];
const engine = new PostgresqlEngine({ flavour });
const log = engine.backups.log as LogArchiving;
/** Passes a tar archive on, and pauses after each file of the data until the file `hurry` exists. */
const SLOW_READER = String.raw`while (read STDIN, my $header, 512) {
  my ($name, $size) = unpack 'Z100 x24 Z12', $header;
  read STDIN, my $body, oct($size) + -oct($size) % 512;
  print $header, $body;
  select undef, undef, undef, 0.1 unless $name =~ /^pg_wal/ || -e 'hurry';
}`;

let harness: EngineHarness, store: TestRepository, primary: EngineNode, replica: EngineNode;
let counter = 10;

jest.setTimeout(TEST_TIMEOUT_MS);

const jobOn = async (node: EngineNode): Promise<BackupJob> => ({ node, credentials, repository: await store.repository.attach(node.machine), signal: never() });

/** Commits a row, and returns the name of its segment, which is then finished. */
const writeSegment = async (): Promise<string> => {
  await writeRows(harness, primary, [counter++]);
  return (await ask(primary, 'select pg_walfile_name(pg_switch_wal() - 1)'))[0] ?? '';
};

const restoredRows = async (backup: ServerBackup, at?: string): Promise<unknown> => {
  const node = await harness.createNode(`restored-${counter++}`);
  await installWithCertificate(engine, node);
  await engine.backups.restore({ ...(await jobOn(node)), chain: [backup], ...(at === undefined ? {} : { at }) });
  await engine.startAsPrimary(node, credentials);
  return readRows(harness, node).finally(() => engine.halt(node));
};

beforeAll(async () => {
  const { provider, destroy } = await localHarness();
  harness = postgresqlHarness(version, (name, port) => provider.create(request([port], name)), destroy, true, flavour);
  store = await folderRepository();
  const cluster = await deploy(harness, 'busy', 1);
  [primary, replica] = [cluster.primary, cluster.replicas[0] as EngineNode];
});

afterAll(async () => {
  await harness.destroy();
  store.destroy();
});

it('takes over the slot that some releases named differently', async () => {
  await ask(primary, `select pg_create_physical_replication_slot('_holdfast_archive', true)`);
  const file = await writeSegment();
  await ask(primary, 'checkpoint');
  await log.start(primary, credentials, (await jobOn(primary)).repository);
  await log.flush(primary, credentials, never());
  expect((await store.repository.list('log/')).join()).toContain(file);
  expect(await ask(primary, `select slot_name from pg_replication_slots where slot_name like '%archive'`)).toEqual(['holdfast_archive']);
});

it('keeps the slot before a segment that was not stored, although later ones were', async () => {
  const job = await jobOn(primary);
  const backup = await engine.backups.take({ ...job, prefix: 'first/' });
  const program = `${primary.machine.dataDirectory}/losing`;
  const losing = `#!/bin/bash
    real='${job.repository.program}'
    [ ! -e away ] || exit 1
    [[ $1 = push-all && -e lost ]] || exec "$real" "$@"
    for ((at = 3; at < $#; at += 2)); do [[ \${!at} = $(< lost)* ]] || "$real" "$1" "$2" "\${@:at:2}"; done
    exit 1`;
  await primary.machine.writeFile(program, losing, { mode: 0o700 });
  await log.start(primary, credentials, { ...job.repository, program });
  await log.flush(primary, credentials, never());
  await primary.machine.writeFile('archiving/away', '');
  const files = [await writeSegment(), await writeSegment(), await writeSegment()];
  await primary.machine.writeFile('archiving/lost', files[1] ?? '');
  await primary.machine.removePath('archiving/away');
  await expect(log.flush(primary, credentials, never())).rejects.toThrow('WAL archiving is failing');
  const stored = (await store.repository.list('log/')).join();
  expect(files.map((file) => stored.includes(file))).toEqual([true, false, true]);
  expect(await ask(primary, `select pg_walfile_name(restart_lsn + 1) from pg_replication_slots where slot_name = 'holdfast_archive'`)).toEqual([files[1]]);
  await primary.machine.removePath('archiving/lost');
  const at = new Date().toISOString();
  await log.flush(primary, credentials, never());
  await log.stop(primary, credentials);
  expect(await restoredRows(backup, at)).toEqual(await readRows(harness, primary));
});

it.each(['primary', 'replica'])('backs up a %s for longer than a slot keeps WAL, and restores that without an archive', async (role) => {
  const node = role === 'primary' ? primary : replica;
  for (const setting of [`max_slot_wal_keep_size = '48MB'`, 'wal_keep_size = 0']) await ask(node, `alter system set ${setting}`);
  await ask(node, 'select pg_reload_conf()');
  const job = await jobOn(node);
  const put: BackupJob['repository']['put'] = (name, producer, options) => {
    const slowed = { ...producer, argv: ['bash', '-o', 'pipefail', '-c', '"$@" | perl -e "$0"', SLOW_READER, ...producer.argv] } as const;
    return job.repository.put(name, name.endsWith('.tar') ? slowed : producer, options);
  };
  const ended = Promise.allSettled([engine.backups.take({ ...job, repository: { ...job.repository, put }, prefix: `${role}/` })]);
  const streaming = `select count(*) from pg_stat_progress_basebackup where backup_streamed > 0`;
  await holdsSoon(async () => expect((await ask(node, streaming)).map(Number)).toEqual([1]), PATIENCE_MS);
  const files: string[] = [];
  while (files.length < 5) {
    files.push(await writeSegment());
    await ask(primary, 'checkpoint');
    await engine.waitUntilCaughtUp(replica, primary, credentials, never());
    const behind = `select ${role === 'primary' ? 'pg_current_wal_lsn()' : 'pg_last_wal_replay_lsn()'} - restart_lsn from pg_replication_slots where temporary`;
    await holdsSoon(async () => expect(Number((await ask(node, behind))[0])).toBeLessThan(2 ** 24), PATIENCE_MS);
    await ask(node, 'checkpoint');
  }
  expect(await ask(node, 'select name from pg_ls_waldir()')).not.toContain(files[0]);
  const rows = await readRows(harness, primary);
  await node.machine.writeFile('pgbackup/hurry', '');
  const [outcome] = await ended;
  if (outcome.status === 'rejected') throw outcome.reason;
  await ask(node, 'alter system reset max_slot_wal_keep_size');
  await ask(node, 'select pg_reload_conf()');
  // A replica's backup ends at the last change that it has written to its data files.
  expect(await restoredRows(outcome.value)).toEqual(role === 'primary' ? rows : expect.arrayContaining(rows.slice(0, -1)));
  // As the manual does it.
  const byHand = 'mkdir by-hand && tar -xf - -C by-hand && ls by-hand/pg_wal; rm -r by-hand';
  for (const object of outcome.value.objects.slice(0, 1)) await job.repository.get(object, { argv: ['sh', '-c', `{ ${byHand}; } > unpacked`] }, job);
  expect((await node.machine.readFile('unpacked')).split('\n')).toEqual(expect.arrayContaining(files.slice(0, -1)));
});

it('has restored data on the disk when it returns', async () => {
  const node = await harness.createNode('cut');
  const disk = new PowerCutDisk(node.machine.dataDirectory);
  try {
    await installWithCertificate(engine, node);
    await engine.backups.restore({ ...(await jobOn(node)), chain: [await engine.backups.take({ ...(await jobOn(primary)), prefix: 'cut/' })] });
    expect(disk.lostByPowerCut('pgdata')).toEqual([]);
  } finally {
    disk.remove();
  }
});

it('has a new replica’s copy on the disk when it returns', async () => {
  const node = await harness.createNode('cut-copy');
  const disk = new PowerCutDisk(node.machine.dataDirectory);
  try {
    await installWithCertificate(engine, node);
    await engine.reserveReplica(primary, node.name, credentials);
    await engine.cloneFrom(node, primary, credentials, never());
    expect(disk.lostByPowerCut('pgdata')).toEqual([]);
  } finally {
    disk.remove();
  }
});

it.each([
  ['has the rule for its own backups', (rules: string) => rules],
  ['an earlier release has configured', (rules: string) => rules.replace(/^hostnossl .*/m, '')],
])('is not refused by a server that insists on TLS, and that %s', async (kind, change) => {
  const { machine } = primary;
  const load = (rules: string) => machine.writeFile('pg_hba.conf', rules).then(() => ask(primary, 'select pg_reload_conf()'));
  const own = await machine.readFile('pg_hba.conf');
  await load(change(own.replaceAll(/^host replication/gm, 'hostssl replication')));
  await engine.backups.take({ ...(await jobOn(primary)), prefix: `tls-${kind.length}/` }).finally(() => load(own));
  expect((await machine.serviceLog('postgresql', 200)).filter((line) => line.includes('pg_hba.conf entry'))).toEqual([]);
});

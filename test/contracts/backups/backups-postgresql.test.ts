// HOLDFAST_TEST_BACKUPS chooses the server: postgresql-18 (the default), postgresql-15, timescaledb-17. The tests follow the life of one cluster, in order.
import { renameSync, rmSync, writeFileSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect, it, jest } from '@jest/globals';
import { type BackupJob, type EngineCredentials, type EngineNode, type LogArchiving, POOL_LOOKUP, type RestoreJob, type ServerBackup } from '@holdfast/domain';
import { PostgresqlEngine, type PostgresqlFlavour } from '@holdfast/engines/postgresql';
import { outcomeOf, verifyOrReadBack, whileCaughtUp } from '../../../activities/src/lib/backups/backup-checks.js';
import { toApplicationFailure } from '../../../activities/src/lib/calls/failures.js';
import { holdsSoon } from '../../support/holds-soon.js';
import { folderRepository, type TestRepository } from '../../support/repositories.js';
import { whileDamaged } from '../../support/while-damaged.js';
import { type Instant, restoresDuringDrop } from './backups-postgresql.drops.js';
import { ask, TEST_TIMEOUT_MS, withDisk } from '../engines/postgresql/engine-postgresql.context.js';
import { connectTo, POSTGRESQL_CREDENTIALS as credentials, postgresqlHarness } from '../engines/postgresql/engine-postgresql.harness.js';
import { deploy, type EngineHarness, join, never, PATIENCE_MS, switchOver, writeRows } from '../engines/engine.harness.js';
import { request } from '../machines/machine.harness.js';
import { localHarness } from '../machines/machine.local-harness.js';
import { installWithCertificate } from '../engines/node-identity.js';

const [flavour, version] = (process.env['HOLDFAST_TEST_BACKUPS'] ?? 'postgresql-18').split('-') as [PostgresqlFlavour, string];
const hasIncrements = Number(version) >= 17;
const engine = new PostgresqlEngine({ flavour });
const { backups } = engine;
const log = backups.log as LogArchiving;
const NEW: EngineCredentials = {
  superuser: { ...credentials.superuser, password: 'new-1' },
  replication: { ...credentials.replication, password: 'new-2' },
  application: { ...credentials.application, password: 'new-3' },
  administrator: { ...credentials.administrator, password: 'new-4' },
  checkPassword: 'new-5',
};
const FORMER_TWIN = { user: 'admin_alt', password: 'rotated' };
const ROWS = 'select id from row_written order by id';

let harness: EngineHarness;
let store: TestRepository;
let primary: EngineNode;
let replica: EngineNode;
let full: ServerBackup;
let counter = 10;

jest.setTimeout(TEST_TIMEOUT_MS);

const jobOn = async (node: EngineNode): Promise<BackupJob> => ({ node, credentials, repository: await store.repository.attach(node.machine), signal: never() });
const take = async (node: EngineNode, parent?: ServerBackup): Promise<ServerBackup> => backups.take({ ...(await jobOn(node)), prefix: `backups/${counter++}/`, ...(parent ? { parent } : {}) });
const caughtUp = (): Promise<void> => engine.waitUntilCaughtUp(replica, primary, credentials, never());
const flush = (): Promise<void> => log.flush(primary, credentials, never());
const archived = (): Promise<readonly string[]> => store.repository.list('log/');
const segments = async (): Promise<string[]> => (await archived()).filter((name) => name.endsWith('.wal'));
const until = async (backup: ServerBackup): Promise<number> => Date.parse(log.restorableUntil(backup, await archived()));
const kept = (node: EngineNode): Promise<string[]> => ask(node, `select restart_lsn from pg_replication_slots where slot_name = 'holdfast_archive'`);
const repositoryAway = (): void => renameSync(store.folder, `${store.folder}.away`);
const repositoryBack = (): void => renameSync(`${store.folder}.away`, store.folder);

/** Commits a row, and notes what the primary holds then. */
const write = async (): Promise<Instant> => {
  await writeRows(harness, primary, [counter++]);
  const rows = await ask(primary, ROWS, credentials.application);
  return { rows, at: new Date().toISOString() };
};

const restored = async (chain: RestoreJob['chain'], at?: string, logins = NEW): Promise<EngineNode> => {
  const node = await harness.createNode(`restored-${counter++}`);
  await installWithCertificate(engine, node);
  await backups.restore({ ...(await jobOn(node)), credentials: logins, chain, ...(at === undefined ? {} : { at }) });
  await engine.startAsPrimary(node, logins);
  return node;
};

const restoredRows = async (chain: RestoreJob['chain'], at?: string): Promise<string[]> => {
  const node = await restored(chain, at);
  const rows = await ask(node, ROWS, NEW.application);
  await engine.halt(node);
  return rows;
};

const failOver = async (): Promise<void> => {
  await primary.machine.stopService('postgresql', { timeoutMs: PATIENCE_MS, killAfterTimeout: true, signal: 'SIGQUIT' });
  [primary, replica] = [replica, primary];
  await engine.start(primary, credentials);
  await engine.promote(primary, credentials);
};

/** Begins a backup of the primary that never ends by itself. */
const stalledBackup = async (): Promise<{ ended: Promise<unknown> }> => {
  const job = await jobOn(primary);
  const stalling = '"$@" > >(exec &> /dev/null; head -c 100000; touch begun; sleep 600)';
  const put: BackupJob['repository']['put'] = (name, producer, options) =>
    job.repository.put(name, { ...producer, argv: ['bash', '-c', stalling, 'bash', ...producer.argv] }, options);
  const ended = Promise.allSettled([backups.take({ ...job, repository: { ...job.repository, put }, prefix: 'killed/' })]);
  await holdsSoon(async () => expect(await primary.machine.fileExists('pgbackup/begun')).toBe(true), PATIENCE_MS);
  return { ended };
};

beforeAll(async () => {
  const { provider, destroy } = await localHarness();
  harness = postgresqlHarness(version, (name, port) => provider.create(request([port], name)), destroy, true, flavour);
  store = await folderRepository();
  const cluster = await deploy(harness, 'saved', 1);
  [primary, replica] = [cluster.primary, cluster.replicas[0] as EngineNode];
  for (const node of [replica, primary]) {
    for (const setting of ['max_connections = 300', 'max_prepared_transactions = 2']) await ask(node, `alter system set ${setting}`);
    await engine.halt(node);
    await engine.start(node, credentials);
  }
  if (flavour === 'timescaledb') await ask(primary, `select create_hypertable('row_written', 'id', chunk_time_interval => 10, migrate_data => true)`, credentials.application);
  await engine.passwords.set(primary, 'admin', [FORMER_TWIN], credentials);
  await engine.admitPool(primary, 'pool', credentials);
  await ask(primary, `create subscription outside connection 'host=127.0.0.1 port=1' publication everything with (connect = false)`);
  await ask(primary, 'alter subscription outside enable');
  for (const node of [primary, replica]) await log.start(node, credentials, (await jobOn(node)).repository);
});

afterAll(async () => {
  await harness.destroy();
  store.destroy();
});

describe(`backups of ${flavour} ${version}`, () => {
  it('restores a backup of a replica as a new cluster, without the logins, settings and subscriptions of its source', async () => {
    const { rows } = await write();
    const client = await connectTo(primary, credentials.application);
    await client.query(`begin; insert into row_written values (4); prepare transaction 'open'`).finally(() => client.end());
    await caughtUp();
    full = await take(replica);
    await ask(primary, `rollback prepared 'open'`, credentials.application);
    const node = await restored([full]);
    await backups.restore({ ...(await jobOn(node)), credentials: NEW, chain: [full] });
    const follower = await harness.createNode('follower');
    await join({ ...harness, credentials: NEW }, follower, node);
    expect(await ask(follower, ROWS, NEW.application)).toEqual(rows);
    for (const login of [credentials.superuser, credentials.replication, credentials.application, FORMER_TWIN, { user: POOL_LOOKUP.user, password: 'pool' }]) {
      await expect(ask(node, 'select 1', login)).rejects.toThrow('password authentication failed');
    }
    expect(await engine.configure(node, {}, NEW)).toEqual({ restartNeeded: [], changedPasswords: [] });
    expect(await ask(node, `select concat_ws(' ', current_setting('max_connections'), subenabled, gid) from pg_subscription, pg_prepared_xacts`, NEW.superuser)).toEqual(['200 f open']);
    await Promise.all([node, follower].map((each) => engine.halt(each)));
  });

  it('gives rotated logins their passwords', async () => {
    const twin = { user: 'app_alt', password: 'new-6', database: 'app' };
    const node = await restored([full], undefined, { ...NEW, rotated: { application: [twin] } });
    expect(await ask(node, 'select current_user', twin)).toEqual(['app']);
    await engine.halt(node);
  });

  it('restores each link of a chain', async () => {
    let chain: RestoreJob['chain'] = [full];
    for (let link = 0; link < 2; link++) {
      await ask(primary, 'checkpoint');
      const { rows } = await write();
      await caughtUp();
      const backup = await take(replica, chain.at(-1));
      expect(backup.isIncremental).toBe(hasIncrements);
      chain = hasIncrements ? [...chain, backup] : [backup];
      expect(await restoredRows(chain)).toEqual(rows);
    }
    // Without a checkpoint in between, the server refuses to build on a parent.
    await holdsSoon(async () => expect((await take(replica, await take(replica))).isIncremental).toBe(false));
    if (hasIncrements) await expect(backups.verify({ ...(await jobOn(replica)), chain: [full, ...chain.slice(2)] })).rejects.toThrow('pg_combinebackup: error');
  });

  it('verifies beside a running server, and refuses what cannot be restored', async () => {
    const job = { ...(await jobOn(replica)), chain: [full] } as const;
    expect(await backups.verify(job)).toMatch(/\d{4} rows were read from \d{3} tables and catalogs in 3 databases/);
    await whileDamaged(store, full.objects[0]?.name ?? '', () => expect(backups.verify(job)).rejects.toMatchObject({ code: 'object-damaged' }));
    await expect(backups.verify({ ...job, node: withDisk(replica, { diskFreeBytes: 1 }) })).rejects.toMatchObject({ name: 'NoRoomForBackup' });
    await expect(backups.verify({ ...job, node: withDisk(replica, { memoryAvailableBytes: 1 }) })).rejects.toThrow('memory');
    await expect(backups.verify({ ...job, node: { ...replica, engineVersion: '13' } })).rejects.toThrow(`only be restored with ${version}`);
    for (const at of ['2000-01-01T00:00:00Z', '2999-01-01T00:00:00Z']) await expect(backups.verify({ ...job, at })).rejects.toThrow(`cover ${full.consistentAt}`);
    await expect(backups.restore(job)).rejects.toThrow('already has data');
    expect(await replica.machine.fileExists('pgsandbox')).toBe(false);
  });

  it('keeps WAL while a backup runs, and leaves no slot, file or object when it is killed', async () => {
    const slots = (): Promise<string[]> => ask(primary, 'select slot_name from pg_replication_slots where temporary and restart_lsn is not null');
    const { ended } = await stalledBackup();
    expect(await slots()).toHaveLength(1);
    await backups.cleanUp(primary);
    expect(await ended).toMatchObject([{ status: 'rejected' }]);
    await holdsSoon(async () => expect(await slots()).toEqual([]));
    expect(await store.repository.list('killed/')).toEqual([]);
    expect(await primary.machine.fileExists('pgbackup')).toBe(false);
  });
});

describe('safeguards', () => {
  it('call a backup with a corrupt page or a missing file damaged, and only read a last backup back where no sandbox fits', async () => {
    const job = await jobOn(primary);
    const verdictOn = (backup: ServerBackup, node = primary): Promise<unknown> => verifyOrReadBack(backups, { ...job, node, chain: [backup] }).catch((error: unknown) => outcomeOf(toApplicationFailure(error)));
    const changed = async (script: string): Promise<ServerBackup> => {
      for (const object of full.objects.slice(0, 1)) await job.repository.get(object, { argv: ['sh', '-c', 'mkdir changed && tar -xi -C changed'] }, job);
      return { ...full, objects: [await job.repository.put(`changed/${counter++}`, { argv: ['sh', '-ec', `cd changed; ${script}; tar -c *; rm -r ../changed`] }, job)] };
    };
    const [file] = await ask(primary, `select pg_relation_filepath('information_schema.sql_features')`);
    const withoutChecksums = `sed -i -e '$d' -e 's/, "Checksum-Algorithm.*"//' backup_manifest; echo "\\"Manifest-Checksum\\": \\"$(sha256sum < backup_manifest | head -c 64)\\"}" >> backup_manifest`;
    await expect(backups.verify({ ...job, chain: [await changed(`sed -i s/Embedded/Tampered/ ${file}; ${withoutChecksums}`)] })).rejects.toThrow(/backup is damaged.*invalid page/s);
    expect(await verdictOn(await changed(`rm ${file}`))).toBe('damaged');
    const small = withDisk(primary, { memoryAvailableBytes: 1 });
    expect(await verdictOn(full, small)).toBeUndefined();
    await whileDamaged(store, full.objects[0]?.name ?? '', async () => expect(await verdictOn(full, small)).toBe('damaged'));
  });

  it('end a sandbox when the disk fills', async () => {
    const job = await jobOn(replica);
    const disk = { diskFreeBytes: 2 ** 50 };
    const get: BackupJob['repository']['get'] = (object, consumer, options) => {
      disk.diskFreeBytes = 1;
      return job.repository.get(object, { ...consumer, argv: ['sleep', '600'] }, options);
    };
    await expect(backups.verify({ ...job, node: withDisk(replica, disk), repository: { ...job.repository, get }, chain: [full] })).rejects.toMatchObject({ name: 'NoRoomForBackup' });
    expect(await replica.machine.fileExists('pgsandbox')).toBe(false);
  });

  it('refuse the backup of a replica whose replay has stalled meanwhile', async () => {
    const stall = jest.fn(async () => {
      await ask(replica, 'select pg_wal_replay_pause()');
      await holdsSoon(async () => expect(await ask(replica, 'select pg_get_wal_replay_pause_state()')).toEqual(['paused']));
      await write();
    });
    await caughtUp();
    const stalled = whileCaughtUp(engine, await jobOn(replica), primary, stall, { limitMs: 5_000 });
    await expect(stalled.finally(() => ask(replica, 'select pg_wal_replay_resume()'))).rejects.toThrow('would lack recent commits');
    expect(stall).toHaveBeenCalled();
  });

  it('believe no forged mark', async () => {
    await flush();
    const atMs = Date.now() + 3_600_000;
    const forged = `${store.folder}/${(await archived()).findLast((name) => name.endsWith('.mark'))?.replace(/\d+\.mark/, `${atMs}.mark`)}`;
    // A newer segment's mark would take the place of the forged one.
    await primary.machine.removeService('postgresql-archive');
    writeFileSync(forged, '');
    await expect(backups.verify({ ...(await jobOn(replica)), chain: [full], at: new Date(atMs).toISOString() }).finally(() => rmSync(forged))).rejects.toThrow('could not verify that');
    await log.start(primary, credentials, (await jobOn(primary)).repository);
  });
});

describe('point-in-time recovery', () => {
  it('restores to a time between commits, and to one after the last, for which an idle server writes no WAL', async () => {
    const [first, second] = [await write(), await write()];
    let at = '';
    let needed: string[] = [];
    // Autovacuum may commit in between.
    await holdsSoon(async () => {
      await flush();
      needed = await segments();
      at = new Date().toISOString();
      await flush();
      expect(await segments()).toEqual(needed);
    }, PATIENCE_MS);
    expect(await restoredRows([full], first.at)).toEqual(first.rows);
    expect(await restoredRows([full], at)).toEqual(second.rows);
    expect(await log.findProblem(primary, credentials, await archived())).toBeUndefined();
    await whileDamaged(store, needed.at(-1) ?? '', () => expect(restored([full], at)).rejects.toThrow('could not restore file'));
  });

  it('brings back a database that was dropped right after the time', async () => {
    await ask(primary, 'create database dropped');
    await ask(primary, 'create table kept as select 42', { ...credentials.superuser, database: 'dropped' });
    const backup = await take(primary);
    const at = new Date(Date.parse(backup.consistentAt) + 1).toISOString();
    await ask(primary, 'drop database dropped');
    await flush();
    // With and without commits between the backup and that time.
    for (const each of [full, backup]) {
      const node = await restored([each], at);
      expect(await ask(node, 'table kept', { ...NEW.superuser, database: 'dropped' })).toEqual(['42']);
      await engine.halt(node);
    }
  });

  it('brings back a database whose drop had begun at the time, unless that was before the backup', () =>
    restoresDuringDrop({ primary, engine, take, write, flush, restored, NEW, ROWS }));

  it('reports a repository that is away, switches over meanwhile, and archives what the former primary could not', async () => {
    repositoryAway();
    const before = await write();
    await expect(flush()).rejects.toThrow('WAL archiving is failing');
    expect(await log.findProblem(primary, credentials, [])).toContain('WAL archiving is failing');
    await switchOver(harness, primary, replica, []);
    [primary, replica] = [replica, primary];
    const after = await write();
    await write();
    repositoryBack();
    await flush();
    for (const { at, rows } of [before, after]) expect(await restoredRows([full], at)).toEqual(rows);
  });

  it('restores both sides of a failover that gave up archived commits', async () => {
    await caughtUp();
    const common = await take(replica);
    await engine.halt(replica);
    const lost = await write();
    const abandoned = await take(primary);
    await flush();
    await failOver();
    const after = await write();
    expect(after.rows).not.toContain(lost.rows.at(-1));
    await flush();
    expect(await restoredRows([full], after.at)).toEqual(after.rows);
    expect(await until(abandoned)).toBeLessThan(Date.parse(after.at));
    await store.repository.remove(log.obsolete([common], await archived()));
    expect(await until(full)).toBe(Date.parse(full.consistentAt));
    for (const { at, rows } of [lost, after]) expect(await restoredRows([common], at)).toEqual(rows);
    full = common;
  });

  it('archives what a dead primary has not, which a rewound replica has kept', async () => {
    await engine.rejoinAsReplica(replica, primary, credentials, never());
    await write();
    await flush();
    await holdsSoon(async () => expect(await kept(replica)).toEqual(await kept(primary)), PATIENCE_MS);
    repositoryAway();
    await write();
    await ask(primary, 'select pg_switch_wal()');
    const { at, rows } = await write();
    await caughtUp();
    await failOver();
    await write();
    repositoryBack();
    // Nobody asks for a flush here.
    await holdsSoon(async () => expect(await until(full)).toBeGreaterThan(Date.parse(at)), 2 * PATIENCE_MS);
    expect(await restoredRows([full], at)).toEqual(rows);
  });

  it('leaves no gap when a new replica is promoted before it archives, and the former primary reboots', async () => {
    await primary.machine.removeService('postgresql-archive');
    // Only the former primary has this segment.
    await write();
    const unshipped = await kept(primary);
    const added = await harness.createNode('added');
    await join(harness, added, primary);
    await switchOver(harness, primary, added, []);
    [primary, replica] = [added, primary];
    expect(await kept(replica)).toEqual(unshipped);
    // The new slot begins after this one.
    const { at, rows } = await write();
    for (const statement of ['select pg_switch_wal()', 'checkpoint']) await ask(primary, statement);
    expect(await log.awaitRest?.(replica, PATIENCE_MS, never())).toBe(false);
    for (const node of [primary, replica]) await log.start(node, credentials, (await jobOn(node)).repository);
    expect(await log.awaitRest?.(replica, PATIENCE_MS, never())).toBe(true);
    await holdsSoon(async () => expect(await until(full)).toBeGreaterThan(Date.parse(at)), 2 * PATIENCE_MS);
    expect(await restoredRows([full], at)).toEqual(rows);
    await holdsSoon(async () => expect(await kept(replica)).toEqual(await kept(primary)), PATIENCE_MS);
    await engine.halt(replica);
    await engine.releaseReplica(primary, replica.name, credentials);
  });

  it('drops WAL before the disk fills, refuses times behind the gap, and goes on from a new backup', async () => {
    repositoryAway();
    for (const setting of [`max_slot_wal_keep_size = '16MB'`, 'wal_keep_size = 0']) await ask(primary, `alter system set ${setting}`);
    await ask(primary, 'select pg_reload_conf()');
    const [file] = await ask(primary, 'select pg_walfile_name(pg_current_wal_insert_lsn())');
    await holdsSoon(async () => {
      for (const statement of ['select pg_switch_wal()', 'checkpoint']) await ask(primary, statement);
      expect(await ask(primary, 'select name from pg_ls_waldir()')).not.toContain(file);
    }, PATIENCE_MS);
    for (const statement of ['alter system reset max_slot_wal_keep_size', 'select pg_reload_conf()']) await ask(primary, statement);
    repositoryBack();
    await flush();
    const backup = await take(primary);
    const { at, rows } = await write();
    await flush();
    await expect(restored([full], at)).rejects.toThrow(`, not ${at}`);
    expect(await restoredRows([backup], at)).toEqual(rows);
  });

  it('leaves no slot when it is stopped', async () => {
    await log.stop(primary, credentials);
    expect(await harness.reservationsOn(primary)).toEqual([]);
    expect(await log.findProblem(primary, credentials, [])).toContain('is not running');
  });
});

describe('safeguards of a server that does not archive', () => {
  it('end a backup as soon as its slot is lost, and stop a summarizer that is stuck', async () => {
    const { ended } = await stalledBackup();
    if (hasIncrements) await ask(primary, 'alter system set summarize_wal = on');
    for (const setting of [`max_slot_wal_keep_size = '16MB'`, `max_wal_size = '32MB'`, 'wal_keep_size = 0']) await ask(primary, `alter system set ${setting}`);
    await ask(primary, 'select pg_reload_conf()');
    const writeLog = async (): Promise<void> => {
      for (const statement of ['select pg_switch_wal()', 'checkpoint']) await ask(primary, statement);
    };
    await holdsSoon(async () => {
      await writeLog();
      expect(await ask(primary, 'select slot_name from pg_replication_slots where temporary')).toEqual([]);
    }, PATIENCE_MS);
    expect(await ended).toMatchObject([{ reason: { name: 'BackupRefused', message: expect.stringContaining('max_slot_wal_keep_size (16MB)') } }]);
    if (!hasIncrements) return;
    const [pid] = await ask(primary, `select pid from pg_stat_activity where backend_type = 'walsummarizer'`);
    const send = (signal: string): Promise<unknown> => primary.machine.run({ argv: ['sh', '-c', `kill -${signal} ${pid}`], timeoutMs: PATIENCE_MS });
    await send('STOP');
    await holdsSoon(async () => {
      await writeLog();
      await backups.guard?.(primary, credentials);
      expect(await ask(primary, 'show summarize_wal')).toEqual(['off']);
    }, PATIENCE_MS).finally(() => send('CONT'));
  });
});

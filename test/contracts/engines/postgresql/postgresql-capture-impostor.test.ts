import type { EventEmitter } from 'node:events';
import { renameSync } from 'node:fs';
import { jest } from '@jest/globals';
import pg from 'pg';
import type { EngineNode, LogArchiving, ServerBackup } from '@holdfast/domain';
import { holdsSoon } from '../../../support/holds-soon.js';
import { never } from '../engine.harness.js';
import { connectTo, POSTGRESQL_CREDENTIALS as credentials } from './engine-postgresql.harness.js';
import { app, engine, OrdinaryScene, run, superuser } from './postgresql-ordinary.scene.js';

jest.setTimeout(180_000);

const cdc = { user: 'holdfast_cdc', password: 'capture-secret' };
/** A standby status update: written, flushed and applied up to 0/1. */
const ACKNOWLEDGEMENT = Buffer.from(`72${'0000000000000001'.repeat(3)}${'00'.repeat(9)}`, 'hex');

it('locks the capture login when it poses as a replica or takes the archiver’s slot, and not for a consumer', async () => {
  const scene = new OrdinaryScene();
  await scene.open();
  try {
    const primary = await scene.primary('impostor-1');
    const slots = [{ name: 'feed', plugin: 'test_decoding', database: 'app' }];
    await engine.changeCapture.enable({ primary, replicas: [], credentials, signal: never() }, [cdc], { publications: [], slots });
    await run(primary, superuser, `select pg_create_physical_replication_slot('holdfast_archive', true)`);
    const tend = (): Promise<unknown> => engine.slots.begin().tend({ primary, replicas: [] }, superuser);
    const senders = (count: number): Promise<void> =>
      holdsSoon(async () =>
        expect(await run(primary, superuser, `select count(*)::int from pg_stat_replication where flush_lsn is not null`)).toEqual([count]),
      );
    const stream = async (name: string, command: string): Promise<void> => {
      const config = { host: primary.machine.address, port: primary.port, ...cdc, database: 'app', application_name: name, replication: 'database' };
      const client = new pg.Client(config).on('error', () => undefined);
      await client.connect();
      const { connection } = client as unknown as { connection: EventEmitter & { sendCopyFromChunk(bytes: Buffer): void } };
      connection.once('replicationStart', () => connection.sendCopyFromChunk(ACKNOWLEDGEMENT));
      // It ends with the session.
      client.query(command).catch(() => undefined);
    };
    const [position] = (await run(primary, superuser, 'select pg_current_wal_flush_lsn()::text')) as [string];
    await engine.setSyncPolicy(primary, { required: 1, among: ['impostor-2'] }, credentials);
    await run(primary, superuser, `set synchronous_commit = local; alter role postgres set synchronous_commit = local`);

    for (const [name, command] of [
      ['impostor-2', `START_REPLICATION PHYSICAL ${position}`],
      ['any', `START_REPLICATION SLOT holdfast_archive PHYSICAL ${position}`],
    ] as const) {
      await engine.passwords.set(primary, cdc.user, [cdc], credentials);
      await stream('consumer', 'START_REPLICATION SLOT feed LOGICAL 0/0');
      await senders(1);
      await tend();
      await stream(name, command);
      await senders(2);
      await expect(tend()).rejects.toThrow('the capture login was locked');
      await senders(0);
      await expect(stream(name, command)).rejects.toThrow('password authentication failed');
    }
  } finally {
    await scene.close();
  }
});

describe('when the capture login takes away the archiver’s slot', () => {
  const scene = new OrdinaryScene();
  const log = engine.backups.log as LogArchiving;
  const DROP = `select pg_drop_replication_slot(slot_name) from pg_replication_slots`;
  let primary: EngineNode;
  let backup: ServerBackup;
  let rowCount = 0;

  /** Commits a row in a segment of its own, and returns a time after it. */
  const write = async (): Promise<string> => {
    await run(primary, app, `insert into written values (${++rowCount})`);
    const at = new Date().toISOString();
    for (const statement of ['select pg_switch_wal()', 'checkpoint']) await run(primary, superuser, statement);
    return at;
  };
  const rowsAt = async (at: string): Promise<unknown> => {
    const node = await scene.installed(`restored-${rowCount}`);
    await scene.restore(node, backup, { at, credentials });
    await engine.startAsPrimary(node, credentials);
    return (await run(node, app, 'select count(*)::int from written').finally(() => engine.halt(node)))?.[0];
  };
  /** Leaves the archiver with a backlog. */
  const withoutRepository = async <T>(work: () => Promise<T>): Promise<T> => {
    renameSync(scene.store.folder, `${scene.store.folder}.away`);
    return work().finally(() => renameSync(`${scene.store.folder}.away`, scene.store.folder));
  };
  const expectMended = (): Promise<void> =>
    holdsSoon(async () => {
      await log.flush(primary, credentials, never());
      const slots = `select string_agg(slot_name || ' ' || slot_type, ', ') from pg_replication_slots where slot_name = 'holdfast_archive' and not temporary`;
      expect(await run(primary, superuser, slots)).toEqual(['holdfast_archive physical']);
    }, 20_000);

  beforeAll(async () => {
    await scene.open();
    primary = await scene.primary('archiving-1');
    await engine.changeCapture.enable({ primary, replicas: [], credentials, signal: never() }, [cdc], { publications: [], slots: [] });
    await run(primary, app, 'create table written (id int)');
    await log.start(primary, credentials, (await scene.job(primary)).repository);
    backup = await scene.take(primary);
    await log.flush(primary, credentials, never());
  });
  afterAll(() => scene.close());

  it('says so, makes it anew, and archives the backlog', async () => {
    const at = await withoutRepository(async () => {
      await write();
      await run(primary, cdc, DROP);
      return write();
    });
    await expectMended();
    expect(await rowsAt(at)).toBe(rowCount);
    expect((await primary.machine.serviceLog('postgresql-archive', 100)).join()).toContain('holdfast_archive was missing');
  });

  it('locks a login that holds a temporary slot of its name', async () => {
    const client = (await connectTo(primary, { ...cdc, database: 'app' })).on('error', () => undefined);
    await client.query(`${DROP}; select pg_create_physical_replication_slot('holdfast_archive', true, true)`);
    const tended = engine.slots.begin().tend({ primary, replicas: [] }, superuser);
    await expect(tended.finally(() => client.end())).rejects.toThrow('the capture login was locked');
    await engine.passwords.set(primary, cdc.user, [cdc], credentials);
    await expectMended();
  });

  it.each(['holdfast_archive', '_holdfast_archive'])('is not stopped by a logical slot named %s', async (name) => {
    await run(primary, cdc, `${DROP}; select pg_create_logical_replication_slot('${name}', 'pgoutput')`);
    const at = await write();
    await expectMended();
    expect(await rowsAt(at)).toBe(rowCount);
  });

  it('offers no time behind WAL that was removed meanwhile, until a new backup is taken', async () => {
    for (const statement of ['alter system set wal_keep_size = 0', 'select pg_reload_conf()']) await run(primary, superuser, statement);
    const lost = await withoutRepository(async () => {
      const [file] = (await run(primary, superuser, 'select pg_walfile_name(pg_current_wal_insert_lsn())')) as [string];
      const at = await write();
      await holdsSoon(async () => {
        await run(primary, cdc, DROP);
        await write();
        expect(await run(primary, superuser, `select name from pg_ls_waldir() where name = '${file}'`)).toBeUndefined();
      });
      return at;
    });
    await expectMended();
    // The backup keeper reports a range that stands still, and takes a backup.
    expect(Date.parse(log.restorableUntil(backup, await scene.store.repository.list('log/')))).toBeLessThan(Date.parse(lost));
    await expect(rowsAt(lost)).rejects.toThrow(`, not ${lost}`);
    backup = await scene.take(primary);
    const at = await write();
    await log.flush(primary, credentials, never());
    expect(await rowsAt(at)).toBe(rowCount);
  });
});

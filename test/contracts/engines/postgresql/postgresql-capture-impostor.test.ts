import type { EventEmitter } from 'node:events';
import { jest } from '@jest/globals';
import pg from 'pg';
import { holdsSoon } from '../../../support/holds-soon.js';
import { never } from '../engine.harness.js';
import { POSTGRESQL_CREDENTIALS as credentials } from './engine-postgresql.harness.js';
import { engine, OrdinaryScene, run, superuser } from './postgresql-ordinary.scene.js';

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

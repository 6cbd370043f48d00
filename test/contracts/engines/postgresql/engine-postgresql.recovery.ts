import type { Command, EngineNode } from '@holdfast/domain';
import { ask, type Context, SERVICE, TEST_TIMEOUT_MS } from './engine-postgresql.context.js';
import { connectTo, POSTGRESQL_CREDENTIALS } from './engine-postgresql.harness.js';
import { holdsSoon } from '../../../support/holds-soon.js';
import { never, PATIENCE_MS, pause, readRows, switchOver, writeRows } from '../engine.harness.js';

export const positions = (context: Context): void => {
  it('does not take a position for reached that is not, the start of the next record included', async () => {
    const { harness, cluster, replica } = context;
    await harness.engine.waitUntilCaughtUp(replica, cluster.primary, harness.credentials, never());
    await expect(harness.engine.waitForPosition(replica, 'FFFFFFFF/0', harness.credentials, 200)).rejects.toThrow(replica.name);
    // Servers write of their own accord now and then (checkpoints, running transactions): an end that is one no more is read again.
    const readEnd = async (): Promise<string> => (await ask(replica, 'select pg_last_wal_replay_lsn()'))[0] ?? '';
    let end: string;
    let refusal: string;
    let tries = 0;
    do {
      end = await readEnd();
      refusal = await harness.engine.waitForPosition(replica, end, harness.credentials, 200).then(() => '', String);
    } while ((await readEnd()) !== end && (tries += 1) < 5);
    expect(refusal).toContain(end);
    await writeRows(harness, cluster.primary, [50]);
    await harness.engine.waitForPosition(replica, end, harness.credentials, PATIENCE_MS);
  });
};

export const slots = (context: Context): void => {
  it(
    'sweeps only idle physical slots that are named and confirmed',
    async () => {
      const { harness, cluster, replica } = context;
      const { engine, credentials } = harness;
      const all = (): Promise<string[]> => ask(cluster.primary, 'select slot_name from pg_replication_slots order by 1');
      await engine.waitUntilCaughtUp(replica, cluster.primary, credentials, never());
      for (const name of ['shop-7', 'shop-8', 'shop-9']) await engine.reserveReplica(cluster.primary, name, credentials);
      const before = await all();
      await engine.releaseIdle!(cluster.primary, [replica.name, 'shop-6', 'shop-7', 'shop-8'], credentials, async (name) => name !== 'shop-8');
      expect(await all()).toEqual(before.filter((slot) => slot !== 'shop_7'));
      for (const name of ['shop-8', 'shop-9']) await engine.releaseReplica(cluster.primary, name, credentials);
    },
    TEST_TIMEOUT_MS,
  );

  it(
    'says of a replica whose replay has paused that it does not follow, and lets it go on',
    async () => {
      const { harness, cluster, replica } = context;
      const { engine, credentials } = harness;
      const streams = async (): Promise<unknown> => ((await engine.health(replica, credentials)) as { streaming?: boolean }).streaming;
      await engine.waitUntilCaughtUp(replica, cluster.primary, credentials, never());
      expect(await streams()).toBe(true);
      // As a server does by itself when its primary has more connections.
      await ask(replica, 'select pg_wal_replay_pause()');
      await writeRows(harness, cluster.primary, [70]);
      await holdsSoon(async () => expect(await streams()).toBe(false));
      expect(await engine.rejoinAsReplica(replica, cluster.primary, credentials, never())).toMatchObject({ way: 'as-is' });
      await engine.waitUntilCaughtUp(replica, cluster.primary, credentials, never());
      expect(await readRows(harness, replica)).toContain(70);
    },
    TEST_TIMEOUT_MS,
  );

  it(
    'makes a slot anew whose log is lost, and the replica a new copy',
    async () => {
      const { harness, cluster, replica } = context;
      const { engine, credentials } = harness;
      await engine.stop(replica, credentials, PATIENCE_MS);
      await ask(cluster.primary, `alter system set max_slot_wal_keep_size = '40MB'`);
      await ask(cluster.primary, `alter system set wal_keep_size = '0'`);
      await ask(cluster.primary, 'select pg_reload_conf()');
      for (let segment = 0; segment < 6; segment += 1) {
        await writeRows(harness, cluster.primary, [100 + segment]);
        await ask(cluster.primary, 'select pg_switch_wal()');
      }
      await ask(cluster.primary, 'checkpoint');
      expect(await ask(cluster.primary, 'select wal_status from pg_replication_slots')).toEqual(['lost']);
      // Before the copy, which brings them along.
      for (const name of ['max_slot_wal_keep_size', 'wal_keep_size']) await ask(cluster.primary, `alter system reset ${name}`);
      await ask(cluster.primary, 'select pg_reload_conf()');
      expect(await engine.rejoinAsReplica(replica, cluster.primary, credentials, never())).toMatchObject({ way: 'clone' });
      await engine.waitUntilCaughtUp(replica, cluster.primary, credentials, never());
      expect(await ask(cluster.primary, `select active from pg_replication_slots where wal_status <> 'lost'`)).toEqual(['true']);
      expect(await readRows(harness, replica)).toContain(103);
    },
    TEST_TIMEOUT_MS,
  );
};

export const leftovers = (context: Context): void => {
  it(
    'leaves little of its log file for the stop to fill, and has the next one ready',
    async () => {
      const { harness, cluster, replica } = context;
      // It gives up when the replica is slow, or when autovacuum writes much at that moment.
      await holdsSoon(async () => {
        await ask(cluster.primary, 'select pg_switch_wal()');
        await harness.engine.prepareSwitchover(cluster.primary, replica, harness.credentials);
        const sql = `select file_offset > 14 * 1024 * 1024 and exists (select from pg_ls_waldir() where length(name) = 24 and name > file_name) from pg_walfile_name_offset(pg_current_wal_lsn())`;
        expect(await ask(cluster.primary, sql)).toEqual(['true']);
      });
    },
    TEST_TIMEOUT_MS,
  );

  it(
    'takes a promotion back: the candidate follows the old primary again',
    async () => {
      const { harness, cluster, replica } = context;
      const { engine, credentials } = harness;
      await engine.reserveReplica(replica, cluster.primary.name, credentials);
      await engine.prepareSwitchover(cluster.primary, replica, credentials);
      const position = await engine.fence(cluster.primary, credentials, PATIENCE_MS);
      await engine.waitForPosition(replica, position, credentials, PATIENCE_MS);
      await engine.promote(replica, credentials);
      await engine.stop(replica, credentials, PATIENCE_MS);
      await engine.unfence(cluster.primary, credentials);
      await writeRows(harness, cluster.primary, [200]);
      expect(await engine.rejoinAsReplica(replica, cluster.primary, credentials, never())).toMatchObject({ way: harness.wayAfterDivergence });
      await engine.waitUntilCaughtUp(replica, cluster.primary, credentials, never());
      expect(await readRows(harness, replica)).toContain(200);
      expect(await harness.reservationsOn(replica)).toEqual([]);
    },
    TEST_TIMEOUT_MS,
  );

  it(
    'copies anew over a rewind that was killed in the middle',
    async () => {
      const { harness, cluster, replica } = context;
      const { engine, credentials } = harness;
      await engine.stop(replica, credentials, PATIENCE_MS);
      await replica.machine.run({ argv: ['mv', 'pgdata', 'pgdata.rewinding'], cwd: replica.machine.dataDirectory, timeoutMs: 10_000 });
      await expect(engine.start(replica, credentials)).rejects.toThrow('no complete data directory');
      expect(await engine.rejoinAsReplica(replica, cluster.primary, credentials, never())).toMatchObject({ way: 'clone' });
      await engine.waitUntilCaughtUp(replica, cluster.primary, credentials, never());
      expect(await replica.machine.fileExists('pgdata.rewinding')).toBe(false);
    },
    TEST_TIMEOUT_MS,
  );
};

/** The node on a machine whose commands are noted. */
const overheard = (node: EngineNode, commands: string[]): EngineNode => ({
  ...node,
  machine: new Proxy(node.machine, {
    get: (machine, key) => {
      const member: unknown = Reflect.get(machine, key);
      if (typeof member !== 'function') return member;
      return (...args: unknown[]) => {
        if (key === 'run') commands.push((args[0] as Command).argv.join(' '));
        return member.apply(machine, args) as unknown;
      };
    },
  }),
});

/** Ends the server without a shutdown, as a power cut does, and keeps it down. */
const crash = (node: EngineNode): Promise<void> => node.machine.stopService(SERVICE, { timeoutMs: 10_000, killAfterTimeout: true, signal: 'SIGQUIT' });

/** Somebody reads on the replica, for ever, rows that the primary removes; its replay waits for them. */
const holdUpReplay = async ({ harness, cluster, replica }: Context, id: number): Promise<() => Promise<void>> => {
  await writeRows(harness, cluster.primary, [id]);
  await harness.engine.waitUntilCaughtUp(replica, cluster.primary, harness.credentials, never());
  const { superuser, application } = POSTGRESQL_CREDENTIALS;
  const reader = await connectTo(replica, application);
  await reader.query('begin isolation level repeatable read');
  await reader.query('select * from row_written');
  const inDatabase = { ...superuser, database: application.database };
  await ask(cluster.primary, `delete from row_written where id = ${id}`, inDatabase);
  await ask(cluster.primary, 'vacuum row_written', inDatabase);
  await holdsSoon(async () => expect(await ask(replica, `select wait_event from pg_stat_activity where backend_type = 'startup'`)).toEqual(['RecoveryConflictSnapshot']));
  return () => reader.end();
};

export const readers = (context: Context): void => {
  it.each([
    ['a switchover', async ({ harness, cluster, replica }: Context) => void (await switchOver(harness, cluster.primary, replica, []))],
    ['a failover', async ({ harness, cluster, replica }: Context) => {
      await crash(cluster.primary);
      await harness.engine.promote(replica, harness.credentials);
      await harness.engine.rejoinAsReplica(cluster.primary, replica, harness.credentials, never());
    }],
  ])(
    'does not let who reads on a replica hold up %s',
    async (_, takeOver) => {
      const { harness, cluster, replica } = context;
      await ask(replica, `alter system set max_standby_streaming_delay = '-1'`);
      await ask(replica, 'select pg_reload_conf()');
      const end = await holdUpReplay(context, 80);
      await takeOver(context);
      await end();
      expect(await readRows(harness, replica)).not.toContain(80);
      expect(await ask(replica, 'show max_standby_streaming_delay')).toEqual(['-1']);
      await switchOver(harness, replica, cluster.primary, []);
      await ask(replica, 'alter system reset max_standby_streaming_delay');
    },
    TEST_TIMEOUT_MS,
  );
};

export const crashes = (context: Context): void => {
  it(
    'does not take a crashed node for one that stopped in good order, and stops it cleanly after all',
    async () => {
      const { harness, cluster, replica } = context;
      await writeRows(harness, cluster.primary, [300]);
      await crash(cluster.primary);
      const position = await harness.engine.fence(cluster.primary, harness.credentials, PATIENCE_MS);
      // What its files say after a stop in good order: a crash would have left none.
      expect(await harness.engine.fence(cluster.primary, harness.credentials, PATIENCE_MS)).toBe(position);
      await harness.engine.unfence(cluster.primary, harness.credentials);
      await harness.engine.waitUntilCaughtUp(replica, cluster.primary, harness.credentials, never());
      expect(await readRows(harness, replica)).toContain(300);
    },
    TEST_TIMEOUT_MS,
  );

  it(
    'promotes a replica whose upstream has just died, and brings the crashed one back',
    async () => {
      const { harness, cluster, replica } = context;
      const { engine, credentials } = harness;
      await crash(cluster.primary);
      await pause(20);
      await engine.promote(replica, credentials);
      await writeRows(harness, replica, [400]);
      const commands: string[] = [];
      const { way } = await engine.rejoinAsReplica(overheard(cluster.primary, commands), replica, credentials, never());
      // What recovery writes must be on the disk before pg_rewind counts on it: a power cut comes at any time.
      const recovering = commands.filter((command) => command.includes('--single'));
      expect(recovering.length).toBe(way === 'rewind' ? 1 : 0);
      for (const command of recovering) expect(command).not.toMatch(/ -F | fsync=off/);
      expect(way).toBe(harness.wayAfterDivergence);
      await engine.waitUntilCaughtUp(cluster.primary, replica, credentials, never());
      expect(await readRows(harness, cluster.primary)).toContain(400);
    },
    TEST_TIMEOUT_MS,
  );
};

// Point-in-time recovery of Galera and Group Replication. Each test goes on with the group as the one before has left it.
import { renameSync } from 'node:fs';
import { jest } from '@jest/globals';
import type { EngineNode, ServerBackup } from '@holdfast/domain';
import type { GaleraEngine, GroupReplicationEngine } from '@holdfast/engines/mysql';
import { holdsSoon } from '../../support/holds-soon.js';
import { type EngineHarness, never, Writer, writeRows } from '../engines/engine.harness.js';
import { ask, connectTo, cutPower, inOneSession, MYSQL_CREDENTIALS as CREDENTIALS } from '../engines/mysql/engine-mysql.harness.js';
import { type BackupScene, NEW_CREDENTIALS } from './backups-engines.scene.js';

interface Context {
  readonly isGalera: boolean;
  readonly scene: BackupScene;
  readonly engine: GaleraEngine | GroupReplicationEngine;
  readonly harness: EngineHarness;
  /** The group's two members, configured by `asEarlierRelease`, and their backup. */
  readonly earlier: () => { members: EngineNode[]; backup: ServerBackup };
  readonly column: (node: EngineNode, sql: string, login?: { user: string; password: string }) => Promise<unknown[]>;
  readonly moment: () => Promise<string>;
}

const TEST_MS = 600_000;
const STOP_MS = 120_000;
const ROWS = 'SELECT id FROM app.row_written ORDER BY id';

/** Until the mocks are restored, a member of Galera is configured without a binary log. */
export const asEarlierRelease = ({ machine }: EngineNode): void => {
  const writeFile = machine.writeFile.bind(machine);
  jest
    .spyOn(machine, 'writeFile')
    .mockImplementation((path, text, options) =>
      writeFile(path, path === 'server.cnf' ? String(text).replace(/^# For point-in-time recovery.*?\n\n/ms, '') : text, options),
    );
};

export const groupPointInTime = ({ isGalera, scene, engine, harness, earlier, column, moment }: Context): void => {
  const { log } = engine.backups;
  let members: EngineNode[], backup: ServerBackup;
  const archived = (): Promise<readonly string[]> => scene.store.repository.list('log/');
  const flush = (node: EngineNode): Promise<void> => log.flush(node, CREDENTIALS, never());
  const take = (node: EngineNode): Promise<ServerBackup> => scene.take({ ...node, members });
  const reach = async (of = backup): Promise<string> => log.restorableUntil(of, await archived());
  const rowsOn = (node: EngineNode): Promise<unknown[]> => column(node, ROWS, CREDENTIALS.application);
  /** One transaction for each row, and no other. */
  const insert = (node: EngineNode, ...ids: number[]): Promise<unknown> =>
    inOneSession(
      node,
      ids.map((id) => `INSERT INTO app.row_written VALUES (${id})`),
    );
  const hasSize = (node: EngineNode, groupSize: number): Promise<unknown> =>
    holdsSoon(async () => expect(await engine.memberHealth(node, CREDENTIALS)).toMatchObject({ writable: true, groupSize }), STOP_MS);
  /** An archiver that starts begins a round at once. */
  const archive = async (node: EngineNode): Promise<void> => {
    await node.machine.removeService('binlog-archiver');
    await log.start(node, CREDENTIALS, (await scene.job(node)).repository);
  };
  const add = async (name: string): Promise<EngineNode> => {
    const node = await scene.installed(name);
    for (const member of members) await engine.rememberMembers(member, [...members, node], CREDENTIALS);
    members = [...members, node];
    await engine.joinGroup(node, members, CREDENTIALS, never());
    return node;
  };
  const rowsAt = async (name: string, at: string): Promise<unknown[]> => {
    const node = await scene.installed(name);
    await scene.restore(node, backup, { at });
    await engine.bootstrapGroup(node, [node], NEW_CREDENTIALS);
    return column(node, ROWS).finally(() => scene.remove(node));
  };
  const haveSameGtids = (): Promise<unknown> =>
    holdsSoon(async () => {
      const sql = `SELECT ${isGalera ? 'WSREP_LAST_SEEN_GTID()' : '@@global.gtid_executed'}`;
      const [own, ...others] = await Promise.all(members.map((node) => column(node, sql, CREDENTIALS.superuser)));
      expect(others).toEqual(others.map(() => own));
    });
  /** Returns the group's rows once all members have written concurrently during the work. */
  const whileAllWrite = async (firstId: number, work: () => Promise<unknown>): Promise<unknown[]> => {
    const before = await rowsOn(members[0]!);
    const writers = members.map((node, at) => new Writer(harness, node, firstId + at * 100_000));
    await holdsSoon(async () => expect(writers.every(({ acknowledged }) => acknowledged.length > 10)).toBe(true));
    await work().finally(() => Promise.all(writers.map((writer) => writer.stop())));
    const rows = [...before, ...writers.flatMap(({ acknowledged }) => acknowledged)].sort((one, other) => Number(one) - Number(other));
    for (const node of members) await holdsSoon(async () => expect(await rowsOn(node)).toEqual(rows));
    return rows;
  };

  it(
    'archives the log of a group of an earlier release, in Galera after a rolling restart, and its old backup stays as it is',
    async () => {
      jest.restoreAllMocks();
      ({ members, backup } = earlier());
      for (const node of members) await archive(node);
      if (isGalera) {
        await expect(flush(members[0]!)).rejects.toThrow('clusters reboot');
        expect(await log.findProblem(members[0]!, CREDENTIALS, [])).toContain('clusters reboot');
        // Its donor has no binary log.
        const early = await add('early');
        const writer = new Writer(harness, early, 500_000);
        for (const node of members.slice(0, 2)) {
          await engine.leaveGroup(node, CREDENTIALS, STOP_MS);
          await engine.joinGroup(node, members, CREDENTIALS, never());
          await writeRows(harness, node, [10 + members.indexOf(node)]);
        }
        await writer.stop();
        await haveSameGtids();
        await engine.leaveGroup(early, CREDENTIALS, STOP_MS);
        await scene.remove(early);
        members = members.slice(0, 2);
      }
      await flush(members[0]!);
      expect(await log.findProblem(members[0]!, CREDENTIALS, await archived())).toBeUndefined();
      expect(await reach({ ...backup, details: { ...backup.details, timeline: '0' } })).toBe(backup.consistentAt);
    },
    TEST_MS,
  );

  it(
    'lets a new member archive only once its log continues the archive',
    async () => {
      await writeRows(harness, members[0]!, [20]);
      // The member that archives must not see the new one yet.
      await Promise.all(members.map(({ machine }) => machine.removeService('binlog-archiver')));
      const added = await add('source-3');
      await archive(added);
      await expect(flush(added)).rejects.toThrow('does not continue the archive');
      for (const node of members.slice(0, 2)) await archive(node);
      await flush(members[0]!);
      await flush(added);
    },
    TEST_MS,
  );

  it(
    'restores from the log of a member that has crashed under load and come back',
    async () => {
      const [first, , crashed] = members as [EngineNode, EngineNode, EngineNode];
      backup = await take(first);
      await flush(crashed);
      // Nothing is stored meanwhile, so the log that it has recovered is the one that is replayed.
      await Promise.all(members.map(({ machine }) => machine.removeService('binlog-archiver')));
      const writer = new Writer(harness, first, 700_000);
      await holdsSoon(async () => expect(writer.acknowledged.length).toBeGreaterThan(10));
      await cutPower(scene.local, crashed);
      await hasSize(first, 2);
      await scene.local.provider.reboot(crashed.machine.id);
      await hasSize(crashed, 3).finally(() => writer.stop());
      await haveSameGtids();
      const at = await moment();
      await archive(crashed);
      await flush(crashed);
      expect(await rowsAt('crashed', at)).toEqual(await rowsOn(first));
      for (const node of members.slice(0, 2)) await archive(node);
    },
    TEST_MS,
  );

  it(
    "restores another member's backup to times before and after the loss of the member that archives",
    async () => {
      const [first, second, lost] = members as [EngineNode, EngineNode, EngineNode];
      await whileAllWrite(1_000_000, async () => {
        await flush(lost);
        backup = await take(second);
        await flush(lost);
      });
      const [rowsBefore, before] = [await whileAllWrite(2_000_000, () => flush(lost)), await moment()];
      await writeRows(harness, lost, [30]);
      await lost.machine.removeService('binlog-archiver');
      await cutPower(scene.local, lost);
      members = [first, second];
      await hasSize(first, 2);
      await scene.remove(lost);
      // Two members archive at once.
      const [rowsAfter, after] = [await whileAllWrite(3_000_000, () => Promise.all(members.map(archive))), await moment()];
      await inOneSession(second, ['CREATE TABLE app.copied (id BIGINT PRIMARY KEY)', 'DELETE FROM app.row_written WHERE id > 999']);
      for (const node of members) await archive(node);
      await holdsSoon(async () => expect((await reach()) > after).toBe(true), 60_000);
      await scene.store.repository.remove(log.obsolete([backup], await archived()));
      expect(await rowsAt('before', before)).toEqual(rowsBefore);
      expect(await rowsAt('after', after)).toEqual(rowsAfter);
    },
    TEST_MS,
  );

  it(
    'claims no time for which a member has not applied all commits',
    async () => {
      const [first, lagging] = members as [EngineNode, EngineNode];
      backup = await take(first);
      await flush(lagging);
      const blocker = await connectTo(lagging.machine.address, lagging.port, CREDENTIALS.superuser);
      await blocker.query('FLUSH TABLES WITH READ LOCK');
      await ask(first, 'INSERT INTO app.copied VALUES (1)');
      const at = await moment();
      const flushed = flush(lagging);
      await holdsSoon(async () => expect(JSON.stringify(await ask(lagging, 'SHOW PROCESSLIST'))).toMatch(/WSREP_LAST_SEEN_GTID|START TRANSACTION READ ONLY/));
      expect((await reach()) < at).toBe(true);
      blocker.close();
      await flushed;
      expect(await scene.verify(first, backup, { at })).toContain('replayed: 1.');
    },
    TEST_MS,
  );

  it(
    'catches up after the repository was away, and after all members were restarted',
    async () => {
      const { folder } = scene.store;
      renameSync(folder, `${folder}-away`);
      await writeRows(harness, members[0]!, [40]);
      await expect(flush(members[1]!)).rejects.toThrow('could not be archived');
      for (const node of members.toReversed()) await engine.stop(node, CREDENTIALS, STOP_MS);
      renameSync(`${folder}-away`, folder);
      await expect(flush(members[0]!)).rejects.toThrow('not in a majority');
      await engine.startGroup(members, CREDENTIALS, never());
      await writeRows(harness, members[1]!, [41]);
      if (isGalera) {
        await inOneSession(members[1]!, [
          'CREATE TABLE app.own (id INT) ENGINE = MyISAM',
          'BEGIN',
          'INSERT INTO app.row_written VALUES (42)',
          'INSERT INTO app.own VALUES (1)',
          'COMMIT',
        ]);
        await inOneSession(members[1]!, [
          'SET wsrep_on = OFF',
          'INSERT INTO app.row_written VALUES (666)',
          'SET wsrep_on = ON',
          'INSERT INTO app.row_written VALUES (43)',
        ]);
        // It uses up a GTID, and is not logged.
        await expect(ask(members[1]!, 'CREATE TABLE app.own (id INT)')).rejects.toThrow('already exists');
      }
      const at = await moment();
      await flush(members[1]!);
      expect(await rowsAt('restarted', at)).toEqual(await rowsOn(members[0]!));
    },
    TEST_MS,
  );

  if (isGalera)
    it(
      'refuses a log whose GTIDs disagree with the backup, until they are aligned',
      async () => {
        const [first, second] = members as [EngineNode, EngineNode];
        // A statement of this kind changes the numbers of its own member alone.
        const [{ gtid }] = await ask(first, 'SELECT WSREP_LAST_SEEN_GTID() AS gtid');
        await inOneSession(first, [`SET wsrep_gtid_seq_no = ${Number(String(gtid).split('-')[2]) + 2}`, 'DROP TABLE app.own']);
        const ahead = await take(first);
        await insert(second, 50, 51, 52);
        await flush(second);
        await expect(scene.verify(first, ahead, { at: await reach(ahead) })).rejects.toThrow('Members disagree on GTIDs');
        await inOneSession(first, ['SET wsrep_gtid_seq_no = 1000000', 'INSERT INTO app.row_written VALUES (53)']);
        backup = await take(first);
        await insert(second, 54);
        const at = await moment();
        await flush(second);
        expect(await scene.verify(first, backup, { at })).toContain('replayed: 1.');
      },
      TEST_MS,
    );

  it(
    'begins a new timeline when the group is started without a member that may have more',
    async () => {
      const [left, kept] = members as [EngineNode, EngineNode];
      await engine.stop(kept, CREDENTIALS, STOP_MS);
      await writeRows(harness, left, [667]);
      await flush(left);
      const [former, end] = [backup, await reach()];
      await scene.remove(left);
      members = [kept];
      await engine.startGroup(members, CREDENTIALS, never(), { lost: [left.name] });
      await flush(kept);
      backup = await take(kept);
      await insert(kept, 60, 61);
      const at = await moment();
      await flush(kept);
      expect(await reach(former)).toBe(end);
      expect(await scene.verify(kept, backup, { at })).toContain('replayed: 2.');
    },
    TEST_MS,
  );
};

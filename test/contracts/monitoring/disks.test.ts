// What watches over disks: the growth in the table of samples, a failover's choice by room, and the bounds of log on real servers.
import { afterEach, describe, expect, it, jest } from '@jest/globals';
import { forecastDisk, type DiskKeeper, type EngineNode, type LogBounding, type NodeFinding, type NodeReading } from '@holdfast/domain';
import { ENGINE_DRIVERS } from '@holdfast/engines/drivers';
import { NodeSamples, readDiskHistories } from '@holdfast/infra/read-models';
import { holdsSoon } from '../../support/holds-soon.js';
import { SmallDisks } from '../../support/small-disks.js';
import { Scene, SECOND } from '../activities/activities.harness.js';
import { primaryLost, type Call } from '../activities/activities.stages.js';
import { keys, store } from '../activities/activities.store.js';
import { credentialsOf, deploy, type EngineHarness, never } from '../engines/engine.harness.js';
import { ask, connectTo as connectToMysql, mysqlHarness } from '../engines/mysql/engine-mysql.harness.js';
import { connectTo, postgresqlHarness } from '../engines/postgresql/engine-postgresql.harness.js';
import { clearRedisHarness } from '../engines/redis/engine-redis.harness.js';
import { request } from '../machines/machine.harness.js';
import { localHarness, type LocalHarness } from '../machines/machine.local-harness.js';

jest.setTimeout(300_000);
const [MIB, GIB] = [1024 ** 2, 1024 ** 3];

it('samples of six hours foresee a slow growth, and a window with a hole foresees nothing', async () => {
  const now = new Date('2030-01-01T12:00:00Z');
  const samples = new NodeSamples(store.pool);
  const save = (nodeId: string, hoursAgo: number): Promise<void> => {
    const values = { diskUsedBytes: (70 - hoursAgo) * GIB, diskTotalBytes: 100 * GIB };
    return samples.save([{ clusterId: `cl-${nodeId}`, nodeId, at: new Date(now.getTime() - hoursAgo * 3_600_000).toISOString(), values }]);
  };
  for (const hoursAgo of [6, 4, 2, 0]) await save('steady', hoursAgo);
  for (const hoursAgo of [6, 2, 0]) await save('holed', hoursAgo);
  await save('silent', 1);
  await samples.condense(['steady', 'holed']);
  const forecasts = (await readDiskHistories(store.pool, now)).map((history) => [history.nodeId, forecastDisk(history)?.fullInSeconds]);
  expect(Object.fromEntries(forecasts)).toStrictEqual({ holed: undefined, steady: 30 * 3_600 });
  expect(await readDiskHistories(store.pool, now, ['cl-holed'])).toMatchObject([{ nodeId: 'holed', windows: [] }]);
});

describe('a failover from a primary with a full disk', () => {
  const ALLOWED = { primaryIsOff: false, dataLoss: false };
  const [SHORT, FULL] = [{ isDiskShort: true }, { isDiskShort: true, disk: { fullness: 'full' } }] as const;
  const find: Call = (activities, context, id) => activities.findSuccessors(context, id(1), [id(2), id(3)], ALLOWED);
  const sceneWith = async (...disks: Partial<NodeFinding>[]): Promise<Scene> => {
    const scene = new Scene(store, keys);
    await primaryLost(scene);
    const since = '2027-01-01T00:00:00Z';
    scene.readings = disks.map((disk, at): NodeReading => ({
      nodeId: scene.id(at + 1),
      condition: at === 0 ? 'unreachable' : 'healthy',
      evidence: '',
      since,
      ...disk,
    }));
    return scene;
  };

  it('chooses the replica with room', async () => {
    const [second, third] = [await sceneWith(FULL, {}, SHORT), await sceneWith(FULL, SHORT, {})];
    expect([await second.run(find), await third.run(find)]).toMatchObject([{ successorId: second.id(2) }, { successorId: third.id(3) }]);
  });

  it('does not pass over a full replica that is ahead', async () => {
    const scene = await sceneWith(FULL, FULL, {});
    scene.world.server(SECOND.name).isAhead = true;
    expect(await scene.failureOf(find)).toMatchObject({ type: 'disk-full', message: expect.stringContaining(SECOND.name) });
  });

  it('is refused before anything is stopped if all replicas are full, but not after another kind of failure', async () => {
    const preflight: Call = (activities, context, id) => activities.preflightFailover(context, id(1), [id(2), id(3)], ALLOWED);
    expect(await (await sceneWith(FULL, FULL, FULL)).failureOf(preflight)).toMatchObject({ type: 'disk-full', nonRetryable: true });
    expect(await (await sceneWith({}, FULL, FULL)).run(find)).toHaveProperty('successorId');
  });
});

describe('on a real server', () => {
  let harness: EngineHarness;
  const disks = new SmallDisks();
  afterEach(() => {
    disks.unmount();
    return harness.destroy();
  });

  const machinesOf = (local: LocalHarness) => [(name: string, port: number) => local.provider.create(request([port], name)), local.destroy] as const;
  const keeperOf = (engine: string): Required<DiskKeeper> => ENGINE_DRIVERS[engine]?.[0]?.disk as Required<DiskKeeper>;
  const bounding = (server: EngineNode, diskTotalBytes: number, diskFreeBytes: number): LogBounding => ({
    server,
    machine: server.machine,
    superuser: harness.credentials.superuser,
    diskTotalBytes,
    diskFreeBytes,
    isShort: true,
    absent: ['away-2'],
    standbyNodes: [],
  });

  it('the WAL that PostgreSQL retains follows the disk, unless a user has set its bound', async () => {
    harness = { ...postgresqlHarness('18', ...machinesOf(await localHarness())), credentials: credentialsOf() };
    const { primary } = await deploy(harness, 'bounded', 0);
    const { boundLog, survey } = keeperOf('postgresql');
    const client = await connectTo(primary, harness.credentials.superuser);
    const boundIs = (expected: string): Promise<void> =>
      holdsSoon(async () => expect((await client.query('show max_slot_wal_keep_size')).rows).toEqual([{ max_slot_wal_keep_size: expected }]));
    try {
      expect(await boundLog(bounding(primary, 400 * GIB, 300 * GIB))).toEqual([]);
      await boundIs('40GB');
      await harness.engine.reserveReplica(primary, 'away-2', harness.credentials);
      await client.query(`select pg_logical_emit_message(false, '', ''), pg_switch_wal() from generate_series(1, 20)`);
      expect((await survey(primary.machine)).logBytes).toBeGreaterThanOrEqual(320 * MIB);
      await boundLog(bounding(primary, 400 * GIB, 0));
      await boundIs('256MB');
      await holdsSoon(async () => expect(await boundLog(bounding(primary, 400 * GIB, 0))).toEqual([expect.stringMatching(/WAL was removed.*away-2/)]));
      await harness.engine.configure(primary, { parameters: { max_slot_wal_keep_size: '1GB' } }, harness.credentials);
      await boundLog(bounding(primary, 400 * GIB, 300 * GIB));
      await boundIs('1GB');
    } finally {
      await client.end();
    }
  });

  it.each([
    ['mariadb', '10.11'],
    ['mysql', '9.7'],
  ] as const)('%s gives up its oldest binary log, and says who needed it', async (engine, version) => {
    harness = mysqlHarness(engine, version, ...machinesOf(await localHarness()));
    const { primary } = await deploy(harness, 'bounded', 0);
    const { boundLog, survey } = keeperOf(engine);
    const names = async (): Promise<unknown[]> => (await ask(primary, 'SHOW BINARY LOGS')).map((log) => log['Log_name']);
    await primary.machine.run({
      argv: ['sh', '-c', `mkdir binlog-archiver && echo ${String((await names())[0])} > binlog-archiver/pending`],
      timeoutMs: 10_000,
    });
    await ask(primary, 'CREATE DATABASE bulk');
    await ask(primary, `CREATE TABLE bulk.churn (id INT PRIMARY KEY, filler LONGBLOB) SELECT 1 AS id, REPEAT('x', ${10 * MIB}) AS filler`);
    // Each update logs the row twice.
    for (let id = 2; id <= 17; id += 1) for (const sql of [`UPDATE bulk.churn SET id = ${id}`, 'FLUSH BINARY LOGS']) await ask(primary, sql);
    const before = await names();
    expect([await boundLog(bounding(primary, 400 * GIB, 300 * GIB)), await names()]).toEqual([[], before]);
    const losses = [expect.stringMatching(/removed before.*archived/), expect.stringMatching(/removed.*away-2/)];
    expect(await boundLog(bounding(primary, 400 * GIB, 0))).toEqual(losses);
    expect(Math.floor((await survey(primary.machine)).logBytes / (10 * MIB))).toBe(26);
  });

  it.each([
    ['mariadb', '10.11'],
    ['mysql', '9.7'],
  ] as const)('%s keeps binary log for its own slow replica, but not for a slow standby', async (engine, version) => {
    harness = mysqlHarness(engine, version, ...machinesOf(await localHarness()));
    const { primary, replicas } = await deploy(harness, 'outrun', 2);
    const [slow, prompt] = replicas as [EngineNode, EngineNode];
    const { boundLog, survey } = keeperOf(engine);
    const bound = (standbyNodes: string[]): Promise<readonly string[]> => boundLog({ ...bounding(primary, 400 * GIB, 0), absent: [], standbyNodes });
    await ask(primary, 'CREATE TABLE app.churn (id INT PRIMARY KEY, filler LONGBLOB)');
    const pid = Number(await slow.machine.readFile(String((await ask(slow, 'SELECT @@pid_file AS file'))[0]?.['file'])));
    process.kill(pid, 'SIGSTOP');
    try {
      await ask(primary, `INSERT INTO app.churn VALUES (1, REPEAT('x', ${10 * MIB}))`);
      for (let id = 2; id <= 17; id += 1) for (const sql of [`UPDATE app.churn SET id = ${id}`, 'FLUSH BINARY LOGS']) await ask(primary, sql);
      await harness.engine.waitUntilCaughtUp(prompt, primary, harness.credentials, never());
      await bound([prompt.name]);
      expect((await survey(primary.machine)).logBytes).toBeGreaterThan(320 * MIB);
      await bound([slow.name, prompt.name]);
      expect((await survey(primary.machine)).logBytes).toBeLessThan(280 * MIB);
    } finally {
      process.kill(pid, 'SIGCONT');
    }
    await ask(primary, 'DELETE FROM app.churn');
    await holdsSoon(async () => expect(await ask(prompt, 'SELECT id FROM app.churn')).toEqual([]));
  });

  it.each([
    ['mariadb', '10.11'],
    ['mysql', '9.7'],
  ] as const)('%s acknowledges commits from its relay log, and is watched without waiting while its disk is full', async (engine, version) => {
    const [create, destroy] = machinesOf(await localHarness());
    const onSmallDisk: typeof create = async (name, port) => {
      const machine = await create(name, port);
      disks.mount(machine.dataDirectory);
      return machine;
    };
    harness = mysqlHarness(engine, version, onSmallDisk, destroy);
    const { credentials } = harness;
    const { primary, replicas } = await deploy(harness, 'waiting', 1);
    const [replica] = replicas as [EngineNode];
    const { boundLog, survey } = keeperOf(engine);
    await harness.engine.setSyncPolicy(primary, { required: 1, among: [replica.name] }, credentials);
    await ask(primary, 'CREATE TABLE app.bulk (filler LONGBLOB)');
    const reader = await connectToMysql(replica.machine.address, replica.port);
    await reader.query('LOCK TABLES row_written READ');
    await ask(primary, 'INSERT INTO app.row_written VALUES (4)');
    for (let row = 0; row < 3; row += 1) await ask(primary, `INSERT INTO app.bulk VALUES (REPEAT('x', ${10 * MIB}))`);
    expect(Math.floor(Number((await survey(replica.machine)).relayBytes) / (10 * MIB))).toBe(3);
    reader.close();

    disks.leaveFree(primary.machine.dataDirectory, 64 * 1024);
    await primary.machine.exec({ argv: ['sh', '-c', 'cat /dev/zero > other-files'], timeoutMs: 10_000 });
    // Larger than the rest of the log's last block, and small enough to need no temporary file.
    const commit = ask(primary, `INSERT INTO app.bulk VALUES (REPEAT('x', 6000))`).then(() => 'acknowledged', String);
    try {
      await holdsSoon(async () => expect((await primary.machine.serviceLog('mysql', 20)).join()).toContain('Disk is full writing'));
      expect(await boundLog(bounding(primary, GIB, 0))).toEqual([]);
      expect(await harness.engine.health(primary, credentials)).toMatchObject({ reachable: true, role: 'primary' });
      const refusal = await harness.engine.prepareSwitchover(primary, replica, credentials).catch(String);
      // The undo of a switchover must not keep the endpoint closed.
      await harness.engine.unfence(primary, credentials);
      if (engine === 'mariadb') {
        expect(refusal).toContain('a write is waiting for room on its disk');
        // The commit sleeps for a minute, also when there is room again.
        disks.leaveFree(primary.machine.dataDirectory, 16 * MIB);
        await expect(harness.engine.fence(primary, credentials, 5_000)).rejects.toThrow('a write is waiting for room on its disk');
        await harness.engine.unfence(primary, credentials);
        expect(await ask(primary, 'SELECT @@event_scheduler AS events')).toEqual([{ events: 'ON' }]);
      } else {
        // Otherwise a failed write would switch the binary log off, and replicas would miss all later commits.
        expect(await ask(primary, 'SELECT @@binlog_error_action AS action')).toEqual([{ action: 'ABORT_SERVER' }]);
      }
    } finally {
      await harness.engine.halt(primary);
    }
    expect(await commit).not.toBe('acknowledged');
  });

  it('Valkey’s append-only file counts as log', async () => {
    harness = clearRedisHarness('valkey', '9', ...machinesOf(await localHarness()));
    const { primary } = await deploy(harness, 'surveyed', 0);
    await primary.machine.writeFile('spool', new Uint8Array(2 * MIB));
    const { logBytes, workBytes, keptBytes } = await keeperOf('valkey').survey(primary.machine);
    expect([logBytes > 0, Math.floor(workBytes / MIB), keptBytes]).toEqual([true, 2, 0]);
  });
});

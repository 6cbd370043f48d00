import type { EngineNode, KeptData, Machine } from '@holdfast/domain';
import { LAYOUT } from '../../../../engines/src/postgresql/layout.js';
import { holdsSoon } from '../../../support/holds-soon.js';
import { ask, type Context, TEST_TIMEOUT_MS, withDisk } from './engine-postgresql.context.js';
import { deploy, type MakeEngineHarness, never, PATIENCE_MS, readRows, writeRows } from '../engine.harness.js';
import { installWithCertificate } from '../node-identity.js';

const GIB = 1024 ** 3;

/** What becomes of rows that only a former primary had. Each test begins and ends with one primary and one replica that follows it. */
export const divergedPrimaries = (name: string, make: MakeEngineHarness): void => {
  describe(`${name}: a primary that diverged`, () => {
    const context = {} as Context;
    beforeAll(async () => {
      const harness = await make();
      const cluster = await deploy(harness, 'fork', 1);
      Object.assign(context, { harness, cluster, replica: cluster.replicas[0] });
    }, TEST_TIMEOUT_MS);
    afterAll(() => context.harness.destroy(), TEST_TIMEOUT_MS);

    keeping(context);
    comparing(context);
  });
};

/** Both take writes: `lost` goes to the old primary only. */
const part = async ({ harness, cluster, replica }: Context, lost: number): Promise<void> => {
  await harness.engine.promote(replica, harness.credentials);
  await writeRows(harness, replica, [lost + 1]);
  await writeRows(harness, cluster.primary, [lost]);
};

const swapRoles = (context: Context): void => {
  const { primary } = context.cluster;
  Object.assign(context, { cluster: { primary: context.replica, replicas: [primary] }, replica: primary });
};

const run = (machine: Machine, ...argv: [string, ...string[]]): Promise<string> => machine.run({ argv, timeoutMs: PATIENCE_MS }).then(({ stdout }) => stdout);

/** Asks a data directory that no server runs on. */
const askAtRest = async ({ machine, engineVersion }: EngineNode, kept: KeptData, sql: string): Promise<string> => {
  const { binDirectory } = await machine.ensureSoftware('postgresql', engineVersion);
  const argv = [`${binDirectory}/postgres`, '--single', '-D', `${kept.path}/pgdata`, '-c', `config_file=${machine.dataDirectory}/postgresql.conf`, 'app'] as const;
  return (await machine.run({ argv: [...argv], stdin: `${sql}\n`, timeoutMs: PATIENCE_MS })).stdout;
};

const failingAt = (pattern: RegExp, node: EngineNode): EngineNode => {
  const failing: Machine['run'] = (command) =>
    pattern.test(command.argv.join(' ')) ? Promise.reject(new Error('interrupted')) : node.machine.run(command);
  return { ...node, machine: Object.create(node.machine, { run: { value: failing } }) };
};

const keeping = (context: Context): void => {
  it(
    'leaves its data in a folder on which a server can be started, and says where, although its first attempt was interrupted',
    async () => {
      const { harness, cluster, replica } = context;
      await part(context, 700);
      const failing = failingAt(/^mv .*\/kept\//, cluster.primary);
      await expect(harness.engine.rejoinAsReplica(failing, replica, harness.credentials, never())).rejects.toThrow('interrupted');
      const { way, kept } = await harness.engine.rejoinAsReplica(cluster.primary, replica, harness.credentials, never());
      expect({ way, contents: kept?.contents }).toEqual({ way: harness.wayAfterDivergence, contents: 'data' });
      expect(Date.parse(kept?.keptUntil ?? '')).toBeGreaterThan(Date.now() + 6 * 24 * 60 * 60_000);
      expect(await askAtRest(cluster.primary, kept as KeptData, 'select id from row_written where id >= 700')).toContain('id = "700"');
      expect(await harness.engine.rejoinAsReplica(cluster.primary, replica, harness.credentials, never())).toEqual({ way, kept });
      expect(await readRows(harness, cluster.primary)).not.toContain(700);
      swapRoles(context);
    },
    TEST_TIMEOUT_MS,
  );

  it.each([
    ['rewound', 750],
    ['copied', 770],
  ])(
    'does not pass off %s data as its own, if that was removed before the rejoin fell back to a copy',
    async (how, lost) => {
      const { harness, cluster, replica } = context;
      const { machine } = cluster.primary;
      await part(context, lost);
      if (how === 'copied') await machine.writeFile(LAYOUT.condemned, '');
      const failing = failingAt(/pg_replslot/, cluster.primary);
      await expect(harness.engine.rejoinAsReplica(failing, replica, harness.credentials, never())).rejects.toThrow('interrupted');
      const { kept: own } = JSON.parse(await machine.readFile(LAYOUT.rejoined)) as { kept: KeptData };
      await machine.removePath(own.path);
      await machine.writeFile(LAYOUT.condemned, '');
      expect(await harness.engine.rejoinAsReplica(cluster.primary, replica, harness.credentials, never())).toEqual({ way: 'clone', kept: own });
      swapRoles(context);
    },
    TEST_TIMEOUT_MS,
  );

  it(
    'removes nothing when a new copy would not fit, and says both sizes; keeps the log where there is room for no more',
    async () => {
      const { harness, cluster, replica } = context;
      await part(context, 800);
      const full = withDisk(cluster.primary, { diskTotalBytes: 10 * GIB, diskFreeBytes: 1024 });
      await expect(harness.engine.rejoinAsReplica(full, replica, harness.credentials, never())).rejects.toThrow(/needs 0\.\d GiB, and 0\.\d GiB are free/);
      expect(await cluster.primary.machine.fileExists('pgdata/PG_VERSION')).toBe(true);

      const tight = withDisk(cluster.primary, { diskTotalBytes: 10 * GIB, diskFreeBytes: GIB });
      const { way, kept } = await harness.engine.rejoinAsReplica(tight, replica, harness.credentials, never());
      expect({ way, contents: kept?.contents }).toEqual({ way: 'clone', contents: 'log' });
      expect(await run(cluster.primary.machine, 'ls', kept?.path ?? '')).toMatch(/^[0-9A-F]{24}$/m);
      swapRoles(context);
    },
    TEST_TIMEOUT_MS,
  );

  it(
    'is not removed where there is no room for it, and its log does not reach back to the place where it parted',
    async () => {
      const { harness, cluster, replica } = context;
      const { engine, credentials } = harness;
      await part(context, 850);
      await engine.releaseReplica(cluster.primary, replica.name, credentials);
      await ask(cluster.primary, `alter system set wal_keep_size = '0'`);
      await ask(cluster.primary, 'select pg_reload_conf()');
      for (const id of [860, 861, 862]) {
        await writeRows(harness, cluster.primary, [id]);
        await ask(cluster.primary, 'select pg_switch_wal()');
      }
      await ask(cluster.primary, 'checkpoint');

      const tight = withDisk(cluster.primary, { diskTotalBytes: 10 * GIB, diskFreeBytes: GIB });
      await expect(engine.rejoinAsReplica(tight, replica, credentials, never())).rejects.toThrow(
        /rows that fork-\d lacks.* 1\.\d GiB must be free.* 1\.0 GiB.*disk space on fork-\d.*remove/,
      );
      const { kept } = await engine.rejoinAsReplica(cluster.primary, replica, credentials, never());
      expect(await askAtRest(cluster.primary, kept as KeptData, 'select id from row_written where id >= 850')).toContain('id = "850"');
      swapRoles(context);
    },
    TEST_TIMEOUT_MS,
  );

  it(
    'is removed from the machine after some days, with nobody asking for it',
    async () => {
      const { machine } = context.cluster.replicas[0] as EngineNode;
      const folders = async (): Promise<string[]> => (await run(machine, 'ls', `${machine.dataDirectory}/kept`)).split('\n').filter((name) => name !== '');
      const [oldest = '', ...others] = await folders();
      await run(machine, 'touch', '-d', '8 days ago', `${machine.dataDirectory}/kept/${oldest}`);
      // It looks once a minute, and when it starts.
      const { pid } = await machine.serviceStatus('kept-data');
      process.kill(pid as number, 'SIGKILL');
      await holdsSoon(async () => expect(await folders()).toEqual(others));
    },
    TEST_TIMEOUT_MS,
  );
};

const comparing = (context: Context): void => {
  it(
    'is not taken for a replica because its timeline has the same number',
    async () => {
      const { harness, cluster, replica } = context;
      const { engine, credentials } = harness;
      const third = await harness.createNode('fork-3');
      await installWithCertificate(engine, third);
      await engine.reserveReplica(cluster.primary, third.name, credentials);
      await engine.cloneFrom(third, cluster.primary, credentials, never());
      await engine.followUpstream(third, cluster.primary, credentials);
      await engine.waitUntilCaughtUp(third, cluster.primary, credentials, never());

      // Both get the whole log, and are promoted at the same position: their histories are equal to the byte.
      const position = await engine.fence(cluster.primary, credentials, PATIENCE_MS);
      for (const node of [replica, third]) await engine.waitForPosition(node, position, credentials, PATIENCE_MS);
      for (const node of [replica, third]) await engine.promote(node, credentials);
      const timeline = 'select timeline_id from pg_control_checkpoint()';
      for (const node of [replica, third]) await ask(node, 'checkpoint');
      expect(await ask(replica, timeline)).toEqual(await ask(third, timeline));
      await writeRows(harness, replica, [900]);
      await writeRows(harness, third, Array.from({ length: 50 }, (_, at) => 901 + at));

      const { way, kept } = await engine.rejoinAsReplica(replica, third, credentials, never());
      expect({ way, contents: kept?.contents }).toEqual({ way: 'clone', contents: 'data' });
      await engine.waitUntilCaughtUp(replica, third, credentials, never());
      expect(await readRows(harness, replica)).toEqual(await readRows(harness, third));
    },
    TEST_TIMEOUT_MS,
  );
};

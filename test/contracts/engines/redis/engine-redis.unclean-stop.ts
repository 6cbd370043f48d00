import type { EngineNode } from '@holdfast/domain';
import { ask, askConfirmed, powerCut, ROWS, SERVICE } from './engine-redis.harness.js';
import { expectRoles, TEST_TIMEOUT_MS } from '../engine.contract-context.js';
import { deploy, type EngineHarness, type MakeEngineHarness, never, PATIENCE_MS, readRows, type TestCluster, writeRows } from '../engine.harness.js';
import { eventually } from '../../machines/machine.harness.js';

interface Context {
  harness: EngineHarness;
  cluster: TestCluster;
}

const WAITING = { signal: never(), withoutSilent: false };

const range = (first: number, count = 20): number[] => Array.from({ length: count }, (_, at) => first + at);

/** How a primary comes back that was not stopped cleanly. */
export const redisUncleanStops = (name: string, make: MakeEngineHarness): void => {
  describe(`${name} after an unclean stop`, () => {
    const context = {} as Context;
    beforeAll(async () => {
      const harness = await make();
      Object.assign(context, { harness, cluster: await deploy(harness, 'cut', 2) });
      await writeRows(harness, context.cluster.primary, range(100));
    }, TEST_TIMEOUT_MS);
    afterAll(() => context.harness.destroy(), TEST_TIMEOUT_MS);

    losingNothing(context);
    keeping(context);
    deciding(context);
    alone(context);
  });
};

const losingNothing = (context: Context): void => {
  it(
    'serves nobody and feeds no replica after a power cut, and gets back what a replica had confirmed',
    async () => {
      const { harness, cluster } = context;
      const { engine, credentials } = harness;
      const { primary, replicas } = cluster;
      await powerCut(primary, async () => {
        await askConfirmed(primary, 2, range(200).map((id) => ['SADD', ROWS, String(id)]));
      });
      expect(await engine.health(primary, credentials)).toMatchObject({ role: 'replica', isClosed: true });
      await expect(readRows(harness, primary)).rejects.toThrow('MASTERDOWN');
      for (const replica of replicas) {
        await eventually('it has asked the primary for data', async () => (await replica.machine.serviceLog(SERVICE, 50)).some((line) => /NOMASTERLINK|MASTERDOWN/.test(line)), PATIENCE_MS);
        expect(await readRows(harness, replica)).toEqual(expect.arrayContaining(range(200)));
      }
      await expect(engine.promote(primary, credentials)).rejects.toThrow('not stopped cleanly');
      await expect(engine.unfence(primary, credentials)).rejects.toThrow('not stopped cleanly');

      const reopened = await engine.reopenPrimary?.(primary, replicas, credentials, WAITING);
      expect(reopened).toMatchObject({ way: 'from-replica', silent: [] });
      await writeRows(harness, primary, [299]);
      for (const replica of replicas) await engine.waitUntilCaughtUp(replica, primary, credentials, never());
      await expectRoles(context, primary, replicas);
      for (const node of [primary, ...replicas]) expect(await readRows(harness, node)).toEqual(expect.arrayContaining([...range(100), ...range(200), 299]));
      expect(await harness.reservationsOn(replicas[0] as EngineNode)).toEqual([]);
      expect(await engine.reopenPrimary?.(primary, replicas, credentials, WAITING)).toEqual({ way: 'was-open', silent: [] });
    },
    TEST_TIMEOUT_MS,
  );

  it(
    'keeps what only the primary had when its process dies and nothing is lost',
    async () => {
      const { harness, cluster } = context;
      const { primary, replicas } = cluster;
      await writeRows(harness, primary, range(300));
      for (const replica of replicas) await harness.engine.waitUntilCaughtUp(replica, primary, harness.credentials, never());
      const thaws = await Promise.all(replicas.map((replica) => harness.freeze(replica)));
      // Else they would find it in their connections when they go on.
      await ask(primary, ['CLIENT', 'KILL', 'TYPE', 'replica']);
      await writeRows(harness, primary, [399]);
      await eventually('the log has it', async () => /aof_buffer_length:0\r/.test(String(await ask(primary, ['INFO', 'persistence']))), PATIENCE_MS);
      const { pid } = await primary.machine.serviceStatus(SERVICE);
      process.kill(pid ?? 0, 'SIGKILL');
      for (const thaw of thaws) await thaw();
      await eventually('it runs again', async () => (await primary.machine.serviceStatus(SERVICE)).pid !== pid && (await harness.engine.health(primary, harness.credentials)).reachable, PATIENCE_MS);
      expect(await harness.engine.reopenPrimary?.(primary, replicas, harness.credentials, WAITING)).toEqual({ way: 'own-data', silent: [] });
      for (const replica of replicas) await harness.engine.waitUntilCaughtUp(replica, primary, harness.credentials, never());
      for (const node of [primary, ...replicas]) expect(await readRows(harness, node)).toEqual(expect.arrayContaining([...range(300), 399]));
    },
    TEST_TIMEOUT_MS,
  );
};

const keeping = (context: Context): void => {
  it(
    'keeps the data of a former primary that wrote on, and nothing of one whose data the new primary has',
    async () => {
      const { harness, cluster } = context;
      const { engine, credentials } = harness;
      const [candidate, other] = cluster.replicas as [EngineNode, EngineNode];
      const former = cluster.primary;
      await engine.reserveReplica(candidate, former.name, credentials);
      await engine.promote(candidate, credentials);
      await writeRows(harness, former, [350]);
      const { way, kept } = await engine.rejoinAsReplica(former, candidate, credentials, never());
      expect([way, kept?.contents]).toEqual(['clone', 'data']);
      expect(await engine.rejoinAsReplica(former, candidate, credentials, never())).toEqual({ way, kept });
      const [whole, log] = former.engineVersion === '6' ? ['appendonly.aof', 'appendonly.aof'] : ['appendonly.aof.manifest', '*.incr.aof'];
      const script = `cd "$1"/appendonlydir && ls ${whole} && cat ${log} | tr -d "\\r" | tail -n 2`;
      const { stdout } = await former.machine.run({ argv: ['sh', '-c', script, 'sh', kept?.path ?? ''], timeoutMs: PATIENCE_MS });
      expect(stdout).toBe(`${whole}\n$3\n350\n`);
      expect(await readRows(harness, former)).not.toContain(350);

      // And back, with all data: a stop makes a full copy necessary, and nothing is lost by it.
      await engine.reserveReplica(other, candidate.name, credentials);
      await engine.followUpstream(other, candidate, credentials);
      await engine.waitUntilCaughtUp(other, candidate, credentials, never());
      await writeRows(harness, candidate, range(360));
      await engine.reserveReplica(former, candidate.name, credentials);
      const position = await engine.fence(candidate, credentials, PATIENCE_MS);
      await engine.waitForPosition(former, position, credentials, PATIENCE_MS);
      await engine.stop(candidate, credentials, PATIENCE_MS);
      await engine.promote(former, credentials);
      expect(await engine.rejoinAsReplica(candidate, former, credentials, never())).toEqual({ way: 'clone' });
      await engine.followUpstream(other, former, credentials);
      await engine.waitUntilCaughtUp(other, former, credentials, never());
      await expectRoles(context, former, cluster.replicas);
    },
    TEST_TIMEOUT_MS,
  );
};

const deciding = (context: Context): void => {
  it(
    'stays closed over restarts and while a replica is silent, until somebody decides',
    async () => {
      const { harness, cluster } = context;
      const { engine, credentials } = harness;
      const { primary, replicas } = cluster;
      const [silent, other] = replicas as [EngineNode, EngineNode];
      await engine.stop(silent, credentials, PATIENCE_MS);
      await powerCut(primary);
      await expect(engine.reopenPrimary?.(primary, replicas, credentials, WAITING)).rejects.toThrow(silent.name);
      await engine.stop(primary, credentials, PATIENCE_MS);
      await engine.start(primary, credentials);
      expect(await engine.health(primary, credentials)).toMatchObject({ isClosed: true });
      expect(await engine.reopenPrimary?.(primary, replicas, credentials, { ...WAITING, withoutSilent: true })).toMatchObject({ silent: [silent.name] });
      await writeRows(harness, primary, [499]);
      await engine.start(silent, credentials);
      for (const replica of [silent, other]) await engine.waitUntilCaughtUp(replica, primary, credentials, never());
      await expectRoles(context, primary, replicas);
    },
    TEST_TIMEOUT_MS,
  );
};

const alone = (context: Context): void => {
  it(
    'comes back by itself after a clean stop, and after a power cut where it has no replicas',
    async () => {
      const { harness, cluster } = context;
      const { engine, credentials } = harness;
      const { primary, replicas } = cluster;
      await engine.stop(primary, credentials, PATIENCE_MS);
      await engine.start(primary, credentials);
      await writeRows(harness, primary, [500]);
      for (const replica of replicas) {
        await engine.stop(replica, credentials, PATIENCE_MS);
        await engine.releaseReplica(primary, replica.name, credentials);
      }
      await powerCut(primary);
      await writeRows(harness, primary, [501]);
      expect(await readRows(harness, primary)).toEqual(expect.arrayContaining([500, 501]));
    },
    TEST_TIMEOUT_MS,
  );
};

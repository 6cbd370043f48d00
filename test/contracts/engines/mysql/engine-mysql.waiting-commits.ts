import { jest } from '@jest/globals';
import type { EngineNode } from '@holdfast/domain';
import { ask, connectTo, SERVICE } from './engine-mysql.harness.js';
import { TEST_TIMEOUT_MS } from '../engine.contract-context.js';
import { deploy, type EngineHarness, type MakeEngineHarness, never, PATIENCE_MS, readRows } from '../engine.harness.js';
import { eventually } from '../../machines/machine.harness.js';

interface Scene {
  readonly harness: EngineHarness;
  readonly nodes: readonly [EngineNode, EngineNode, EngineNode];
}

/**
 * Begins commits one after the other, and returns whether each is acknowledged in the end. In MariaDB the first waits for a replica,
 * the second holds the lock of the binary log meanwhile, and the others form a group behind it.
 */
const beginCommits = async (primary: EngineNode, ids: readonly number[]): Promise<Promise<boolean>[]> => {
  const outcomes: Promise<boolean>[] = [];
  for (const id of ids) {
    const client = await connectTo(primary.machine.address, primary.port);
    const sql = `INSERT INTO row_written VALUES (${id})`;
    const outcome = client.query(sql).then(
      () => true,
      () => false,
    );
    outcomes.push(outcome.finally(client.close));
    await eventually(`row ${id} waits`, async () =>
      (await ask(primary, 'SHOW PROCESSLIST')).some((row) => row['Info'] === sql && /commit|semi-sync/i.test(String(row['State']))),
    );
  }
  return outcomes;
};

const takesReplicas = async ({ harness, nodes: [old, primary, other] }: Scene): Promise<void> => {
  const { engine, credentials } = harness;
  await engine.waitForPosition(primary, await engine.fence(old, credentials, PATIENCE_MS), credentials, PATIENCE_MS);
  await engine.promote(primary, credentials);
  const first = await beginCommits(primary, [10, 11, 12]);
  await engine.followUpstream(other, primary, credentials);
  expect(await Promise.all(first)).toEqual([true, true, true]);

  await engine.halt(other);
  const second = await beginCommits(primary, [13, 14, 15]);
  expect(await engine.rejoinAsReplica(old, primary, credentials, never())).toEqual({ way: 'as-is' });
  expect(await Promise.all(second)).toEqual([true, true, true]);
  await engine.waitUntilCaughtUp(old, primary, credentials, never());
  expect(await readRows(harness, old)).toEqual([1, 2, 3, 10, 11, 12, 13, 14, 15]);
};

const reportsHealth = async ({ harness, nodes: [replica, primary] }: Scene): Promise<void> => {
  const { engine, credentials } = harness;
  const thaw = await harness.freeze(replica);
  const outcomes = await beginCommits(primary, [20, 21, 22]);
  const health = await engine.health(primary, credentials, 10_000).finally(thaw);
  expect(await Promise.all(outcomes)).toEqual([true, true, true]);
  expect(health).toMatchObject({ reachable: true, role: 'primary', replicas: expect.arrayContaining([expect.objectContaining({ name: replica.name })]) });
};

const haltsSilently = async ({ harness: { engine, credentials }, nodes: [replica, primary] }: Scene): Promise<void> => {
  await engine.halt(replica);
  const outcomes = await beginCommits(primary, [30, 31, 32, 33]);
  await engine.halt(primary);
  await engine.start(primary, credentials);
  expect(await Promise.all(outcomes)).toEqual([false, false, false, false]);
};

/** As systemd does at a shutdown: the service's script, and then its stop signal. */
const stopAsHost = async ({ machine }: EngineNode): Promise<void> => {
  const env = { MAINPID: String((await machine.serviceStatus(SERVICE)).pid) };
  if (await machine.fileExists('stop-mysql.sh')) await machine.run({ argv: ['sh', 'stop-mysql.sh'], env, timeoutMs: 90_000 });
  await machine.stopService(SERVICE, { timeoutMs: 15_000, killAfterTimeout: true });
};

const stopsCleanly = async ({ harness: { engine, credentials }, nodes: [, primary] }: Scene): Promise<void> => {
  const outcomes = await beginCommits(primary, [50, 51]);
  await engine.stop(primary, credentials, PATIENCE_MS);
  await engine.start(primary, credentials);
  expect(await Promise.all(outcomes)).toEqual([false, false]);
  const [last] = (await primary.machine.readServiceLog(SERVICE, { side: 'end' })).slice(-1);
  await stopAsHost(primary);
  const log = await primary.machine.readServiceLog(SERVICE, { side: 'after', id: last!.id });
  await engine.start(primary, credentials);
  expect(JSON.stringify(log)).toContain('Shutdown complete');
};

const stopsSilently = async ({ harness: { engine, credentials }, nodes: [replica, primary] }: Scene): Promise<void> => {
  await engine.halt(replica);
  const outcomes = await beginCommits(primary, [35, 36, 37, 38]);
  await stopAsHost(primary);
  await engine.start(primary, credentials);
  expect(await Promise.all(outcomes)).toEqual([false, false, false, false]);
};

const haltsWithoutRole = async (scene: Scene): Promise<void> => {
  const { machine } = scene.nodes[1];
  const readFile = jest.spyOn(machine, 'readFile').mockRejectedValue(Object.assign(new Error('Input/output error'), { code: 'EIO' }));
  const stopService = jest.spyOn(machine, 'stopService');
  await scene.harness.engine.halt(scene.nodes[1]).finally(() => readFile.mockRestore());
  expect(stopService.mock.calls).toMatchObject([[SERVICE, { signal: 'SIGKILL' }]]);
  stopService.mockRestore();
  expect(await machine.serviceStatus(SERVICE)).toMatchObject({ state: 'stopped' });
  await scene.harness.engine.start(scene.nodes[1], scene.harness.credentials);
};

const rejoinsSilently = async ({ harness, nodes: [successor, old] }: Scene): Promise<void> => {
  const { engine, credentials } = harness;
  await engine.halt(successor);
  await engine.releaseReplica(old, successor.name, credentials);
  await engine.start(successor, credentials);
  await engine.promote(successor, credentials);
  await engine.setSyncPolicy(successor, { required: 0, among: [] }, credentials);
  const outcomes = await beginCommits(old, [40, 41, 42, 43]);
  await engine.rejoinAsReplica(old, successor, credentials, never());
  expect(await Promise.all(outcomes)).toEqual([false, false, false, false]);
  await engine.waitUntilCaughtUp(old, successor, credentials, never());
  expect(await readRows(harness, old)).toEqual(await readRows(harness, successor));
};

/** The cases share a cluster, and each begins with the roles that the one before has left. */
export const waitingCommits = (name: string, make: MakeEngineHarness): void => {
  describe(`${name}: a primary whose commits wait for a replica`, () => {
    let scene: Scene;
    beforeAll(async () => {
      const harness = await make();
      const { primary, replicas } = await deploy(harness, 'waits', 2);
      scene = { harness, nodes: [primary, ...(replicas as [EngineNode, EngineNode])] };
      const policy = { required: 1, among: scene.nodes.map((node) => node.name) };
      for (const node of scene.nodes) await harness.engine.setSyncPolicy(node, policy, harness.credentials);
    }, TEST_TIMEOUT_MS);
    afterAll(() => scene.harness.destroy(), TEST_TIMEOUT_MS);

    it('takes a replica and the former primary, which end the wait', () => takesReplicas(scene), TEST_TIMEOUT_MS);
    it('reports its health', () => reportsHealth(scene), TEST_TIMEOUT_MS);
    it('acknowledges none of them when it is halted', () => haltsSilently(scene), TEST_TIMEOUT_MS);
    if (name.startsWith('MySQL'))
      it('acknowledges none of them when it is stopped, and is not killed without them', () => stopsCleanly(scene), TEST_TIMEOUT_MS);
    it('acknowledges none of them when its host stops the service', () => stopsSilently(scene), TEST_TIMEOUT_MS);
    it('is killed by a halt that cannot read its role', () => haltsWithoutRole(scene), TEST_TIMEOUT_MS);
    it('acknowledges none of them when it becomes a replica', () => rejoinsSilently(scene), TEST_TIMEOUT_MS);
  });
};

import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { foldCluster, type ClusterEvent } from '@holdfast/domain';
import { MachineReaper } from '@holdfast/worker';
import { pino } from 'pino';
import { DispatcherScene, type Accepted, type Running } from './dispatcher.harness.js';

const TEST_MS = 300_000;
const HOSTS = ['host-a', 'host-b'];

describe('workers on two computers with machines of their own', () => {
  let scene: DispatcherScene;
  const workers = new Map<string, Running>();

  beforeAll(async () => {
    scene = await DispatcherScene.make();
    await scene.temporal.start();
    for (const host of HOSTS) workers.set(host, scene.startWorker(host));
    await scene.startDispatcher();
  }, TEST_MS);
  afterAll(() => scene?.remove(), TEST_MS);

  const hostOf = async (accepted: Accepted): Promise<string | undefined> => {
    const cluster = foldCluster((await scene.clusterFacts(accepted)) as unknown as ClusterEvent[]);
    return cluster.status === 'absent' ? undefined : cluster.workerHost;
  };
  /** Machines that were made for the operation, by computer. */
  const madeDuring = async (work: () => Promise<void>): Promise<string[]> => {
    scene.createdOn.length = 0;
    await work();
    return [...new Set(scene.createdOn)];
  };

  it('make all machines of a cluster on one of them, and go back there for each later operation', async () => {
    for (let round = 0; round < 3; round++) {
      const accepted = await scene.acceptDeployment();
      const made = await madeDuring(() => scene.ended(accepted, 'OperationSucceeded'));
      expect(made).toEqual([await hostOf(accepted)]);
      const added = await scene.accept({ kind: 'add-node', input: {} }, accepted.clusterId);
      expect(await madeDuring(() => scene.ended(added, 'OperationSucceeded'))).toEqual(made);
    }
  }, TEST_MS);

  it('wait for the computer that has the machines, instead of finding nothing on the other one', async () => {
    const accepted = await scene.acceptDeployment();
    await scene.ended(accepted, 'OperationSucceeded');
    const host = (await hostOf(accepted)) ?? '';
    await workers.get(host)?.stop();
    const { name } = ((await scene.clusterFacts(accepted)).find(({ type }) => type === 'ClusterRequested')?.data ?? {}) as { name: string };
    const deletion = await scene.accept({ kind: 'delete-cluster', input: { confirm: name, noBackup: true } }, accepted.clusterId);
    const other = await scene.acceptDeployment();
    // Both were accepted, and the other computer has done the later one.
    await scene.ended(other, 'OperationSucceeded');
    expect([...scene.world.machines.keys()].some((id) => id.startsWith(accepted.clusterId))).toBe(true);
    workers.set(host, scene.startWorker(host));
    await scene.ended(deletion, 'OperationSucceeded');
    expect([...scene.world.machines.keys()].some((id) => id.startsWith(accepted.clusterId))).toBe(false);
  }, TEST_MS);

  it('let a cluster be deleted whose computer is gone, and not while it answers; what was left there is set aside when it comes back', async () => {
    const accepted = await scene.acceptDeployment();
    await scene.ended(accepted, 'OperationSucceeded');
    const host = (await hostOf(accepted)) ?? '';
    const { name } = ((await scene.clusterFacts(accepted)).find(({ type }) => type === 'ClusterRequested')?.data ?? {}) as { name: string };
    const request = { kind: 'delete-cluster', input: { confirm: name, hostIsGone: true } };
    const refused = await scene.accept(request, accepted.clusterId);
    await scene.ended(refused, 'OperationFailed');
    expect((await scene.clusterFacts(accepted)).at(-1)?.data).toMatchObject({ step: 'check-host', problem: { code: 'host-answers' } });

    await workers.get(host)?.stop();
    await scene.ended(await scene.accept(request, accepted.clusterId), 'OperationSucceeded');
    const machines = [...scene.world.machines.keys()].filter((id) => id.startsWith(accepted.clusterId)).sort();
    const nodes = (await scene.clusterFacts(accepted)).flatMap(({ type, data }) => (type === 'NodeReserved' ? [data as { nodeId: string; name: string }] : []));
    expect(machines).toEqual([`${accepted.clusterId}-endpoint`, nodes[0]?.nodeId, nodes[1]?.nodeId]);
    const deleted = (await scene.clusterFacts(accepted)).find(({ type }) => type === 'ClusterDeleted');
    expect(deleted?.data).toMatchObject({ left: [nodes[0]?.name, nodes[1]?.name, `${name}-endpoint`] });

    const provider = scene.providerOf(host);
    const list: typeof provider.list = async () => (await provider.list()).map((machine) => ({ ...machine, createdAt: new Date().toISOString() }));
    const inAnHour = { now: () => new Date(Date.now() + 3_600_000) };
    const { quarantined } = await new MachineReaper(scene.store, [], inAnHour, pino({ level: 'silent' })).reap({ ...provider, list });
    expect(quarantined.map(({ machineId }) => machineId).filter((id) => id.startsWith(accepted.clusterId)).sort()).toEqual(machines);
    workers.set(host, scene.startWorker(host));
  }, TEST_MS);
});

// What the activities of backups give to a driver of peers, and when they do not trust its backup.
import { randomUUID } from 'node:crypto';
import { expect, it, jest } from '@jest/globals';
import { MANIFEST, secretReference, type BackupJob, type ClusterMode, type EngineBackups, type Machine } from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';
import { acceptedOperation, failed, node, servingCluster } from '../../../domain/src/cluster/cluster.test-support.js';
import { Scene } from './activities.harness.js';
import { keys, store } from './activities.store.js';

const ORDINALS = [1, 2, 3];
const NAMES = ORDINALS.map((ordinal) => node(ordinal).name);

/** The operation holds the lock of the backups. The driver uses the repository twice on every member. */
const peers = async (engine = 'opensearch', mode: ClusterMode = 'multi-primary') => {
  const scene = new Scene(store, keys);
  const history = JSON.stringify(servingCluster({ mode: 'multi-primary' }))
    .replaceAll('postgresql', engine)
    .replaceAll('multi-primary', mode);
  for (const event of JSON.parse(history) as ReturnType<typeof servingCluster>) {
    await scene.write([event]);
    if (event.type !== 'NodeReserved') continue;
    const { clusterId, nodeId, ordinal } = event.data;
    await scene.write([{ type: 'NodeProvisioned', data: { clusterId, nodeId, address: `127.1.0.${ordinal}`, port: 9200 } }]);
    scene.world.machines.set(scene.id(ordinal), { address: `127.1.0.${ordinal}`, state: 'present' });
  }
  await scene.write([acceptedOperation(scene.operationId, 'back-up-cluster')]);
  for (const login of ['superuser', 'replication'] as const) scene.world.passwords.set(secretReference(scene.clusterId, login), 'password');
  const use = async ({ cluster }: BackupJob): Promise<string> => {
    const { members } = cluster!.peers;
    for (const member of members) expect(cluster!.repositoryOn(member)).toBe(cluster!.repositoryOn(member));
    await Promise.all(members.map((member) => cluster!.repositoryOn(member)));
    return members.map(({ name }) => name).join();
  };
  const driver = {
    take: jest.fn<EngineBackups['take']>((job) => use(job).then(() => scene.backups.driver.take(job))),
    verify: use,
    restore: jest.fn<EngineBackups['restore']>(async (job) => void (await use(job))),
    cleanUp: jest.fn<EngineBackups['cleanUp']>(async () => undefined),
  };
  Object.assign(scene.ports.drivers.engines, { [engine]: [{ topology: 'peers', backups: driver }] });
  return { scene, driver, backUp: (origin: 'manual' | 'last' = 'manual') => scene.run((a, c) => a.takeBackup(c, { origin })) };
};

it('takes, proves and restores one part through all members, and leaves the source’s key on none', async () => {
  const { scene, driver, backUp } = await peers();
  const backup = await backUp('last');
  expect(backup).toMatchObject({ parts: [{}], shape: { nodes: 3 }, proof: { detail: NAMES.join() } });
  expect(new Set(driver.cleanUp.mock.calls.map(([{ name }]) => name))).toEqual(new Set(NAMES));
  expect((await scene.run((a, c) => a.publishBackup(c, backup))).notice).toContain(traitsOf('opensearch').peers!.restoreGives);
  expect((await scene.run((a, c) => a.verifyBackup(c, backup.id), 'verify')).detail).toBe(NAMES.join());

  const [{ repositories }, detached] = [scene.ports.backups, [] as string[]];
  const open = repositories.open.bind(repositories);
  repositories.open = (access) => ({ ...open(access), detach: async ({ id }: Machine) => void detached.push(id) });
  const restore = () => scene.run((a, c, id) => a.restoreNode(c, id(1), { clusterId: c.clusterId, backupId: backup.id, backupAt: '' }));
  await restore();
  expect(detached.sort()).toEqual(ORDINALS.map(scene.id));
  scene.world.machines.delete(scene.id(3));
  await expect(restore()).rejects.toThrow(`cannot reach ${NAMES[2]}`);
  expect(driver.restore).toHaveBeenCalledTimes(1);
});

it('takes none while members change', async () => {
  const { scene, driver, backUp } = await peers();
  await scene.write([acceptedOperation(randomUUID(), 'remove-node')]);
  await expect(backUp()).rejects.toMatchObject({ type: 'members-changing', nonRetryable: true });
  expect(driver.take).not.toHaveBeenCalled();
});

it('discards one during which a change of members began and ended', async () => {
  const [{ scene, driver, backUp }, id] = [await peers(), randomUUID()];
  driver.take.mockImplementation((job) => scene.write([acceptedOperation(id, 'add-node'), failed(id, 'add-node')]).then(() => scene.backups.driver.take(job)));
  await expect(backUp()).rejects.toMatchObject({ type: 'members-changing' });
  expect([...scene.backups.objects.keys()].filter((name) => name.endsWith(MANIFEST))).toEqual([]);
});

it('leaves an unreachable member to the driver only where data has copies', async () => {
  const [copies, shards] = [await peers(), await peers('clickhouse', 'sharded')];
  for (const { scene } of [copies, shards]) scene.world.machines.delete(scene.id(2));
  await copies.backUp();
  expect(copies.driver.take.mock.calls[0]?.[0].cluster?.peers.unreachable).toMatchObject([{ name: NAMES[1] }]);
  await expect(shards.backUp()).rejects.toThrow('a backup would lack data');
});

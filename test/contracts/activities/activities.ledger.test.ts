import { expect, it } from '@jest/globals';
import { secretPrefix } from '@holdfast/domain';
import { CLUSTER_ID } from '../../../domain/src/cluster/cluster.test-support.js';
import { Scene } from './activities.harness.js';
import { serving } from './activities.stages.js';
import { keys, store } from './activities.store.js';

it('records what the many nodes of one step report at the same moment, in their order', async () => {
  const scene = new Scene(store, keys);
  await serving(scene);
  const all = Array.from({ length: 20 }, (_, index) => ({ work_mem: `${index + 1}MB` }));
  await scene.run((a, c) =>
    Promise.all(all.map((parameters) => a.recordFacts(c, [{ type: 'ParametersChanged', data: { clusterId: c.clusterId, parameters } }]))),
  );
  expect((await scene.facts()).filter(({ type }) => type === 'ParametersChanged')).toMatchObject(all.map((parameters) => ({ data: { parameters } })));
});

const secretsOf = ({ world, clusterId }: Scene): string[] => [...world.passwords.keys()].filter((reference) => reference.includes(clusterId));
const DELETED = { type: 'ClusterDeleted', data: { clusterId: CLUSTER_ID } } as const;

it.each([
  ['group-identity', (scene: Scene) => scene.installedAs('multi-primary').then(() => scene.failureOf((a, c, id) => a.bootstrapGroup(c, id(1), [id(1)])))],
  ['pool', (scene: Scene) => scene.serving().then(() => scene.failureOf((a, c) => a.openPool(c)))],
  ['check', (scene: Scene) => scene.serving().then(() => scene.failureOf((a, c, id) => a.verifyReplication(c, id(1), [])))],
])('a worker that was paused until the cluster was deleted does not bring back its secret %s', async (name, act) => {
  const scene = new Scene(store, keys);
  const { secrets } = scene;
  const { ensure } = secrets;
  secrets.ensure = async (reference, make) => {
    if (reference.endsWith(`/${name}`)) {
      scene.world.machines.clear();
      await secrets.destroy(secretPrefix(scene.clusterId));
      await scene.write([DELETED]);
    }
    return ensure(reference, make);
  };
  await act(scene);
  expect(secretsOf(scene)).toEqual([]);
});

it('a deletion destroys a secret that was created after the step that destroys them', async () => {
  const scene = new Scene(store, keys);
  await scene.serving();
  await scene.nextOperation('delete-cluster');
  await scene.run(async (a, c, id) => {
    const released = [1, 2, 3].map((ordinal) => ({ type: 'NodeReleased', data: { clusterId: c.clusterId, nodeId: id(ordinal) } }) as const);
    await a.recordFacts(c, [...released, { ...DELETED, data: { clusterId: c.clusterId } }]);
  });
  expect(secretsOf(scene)).toEqual([]);
});

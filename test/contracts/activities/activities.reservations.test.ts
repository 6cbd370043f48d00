import { expect, it } from '@jest/globals';
import type { ReplicatedEngine } from '@holdfast/domain';
import { CLUSTER_ID, node } from '../../../domain/src/cluster/cluster.test-support.js';
import { FIRST, Scene, SECOND, THIRD } from './activities.harness.js';
import { keys, store } from './activities.store.js';

/** Repairs a cluster whose nodes 4 to 50 are gone, and whose primary has this further reservation. */
const repairedWith = async (reservation: string): Promise<{ kept: string[]; calls: string[] }> => {
  const scene = new Scene(store, keys);
  const { world } = scene;
  await scene.serving();
  for (const [ordinal, name] of [
    [4, 'pg-0a0a0a'],
    [50, 'orders-50'],
  ] as const) {
    const data = { clusterId: CLUSTER_ID, nodeId: node(ordinal).nodeId };
    await scene.write([
      { type: 'NodeReserved', data: { ...data, ordinal, name, role: 'replica', plan: 'any' } },
      { type: 'NodeReleased', data },
    ]);
  }
  const releaseIdle: ReplicatedEngine['releaseIdle'] = async (upstream, names, _, mayRelease) => {
    await world.enter(`release on ${upstream.name}`);
    const { reservations } = world.server(upstream.name);
    for (const name of names) if (reservations.has(name) && (await mayRelease(name))) reservations.delete(name);
  };
  Object.assign(scene.driver().server, { dropLog: undefined, releaseIdle });
  world.server(FIRST.name).reservations.add(reservation);
  await scene.run((a, c, id) => a.mendReplicas(c, id(1), [id(2), id(3)]));
  return { kept: [...world.server(FIRST.name).reservations], calls: world.calls.filter((call) => call.startsWith('release')) };
};

it('a repair releases the log of a removed node with one call per server', async () => {
  const { kept, calls } = await repairedWith('orders-50');
  expect([kept, calls.length]).toEqual([[SECOND.name, THIRD.name], 3]);
});

it('a repair keeps a reservation under a name that no node has had', async () => {
  expect((await repairedWith('orders-4')).kept).toContain('orders-4');
});

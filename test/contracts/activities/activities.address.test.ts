import { expect, it } from '@jest/globals';
import type { Machine } from '@holdfast/domain';
import { CLUSTER_ID } from '../../../domain/src/cluster/cluster.test-support.js';
import { MOVING, onNodes } from '../../../domain/src/cluster/endpoint.test-support.js';
import { Scene } from './activities.harness.js';
import { keys, store } from './activities.store.js';

/** A cluster that has asked for an address for which no machine answers. */
const asking = async (address: string): Promise<Scene> => {
  const scene = new Scene(store, keys);
  await scene.serving();
  await scene.write([{ type: 'EndpointChosen', data: { clusterId: CLUSTER_ID, onNodes: { address } } }]);
  const provider = scene.ports.drivers.providers['local']!;
  const get = provider.get.bind(provider);
  provider.get = async (...order) => ({ ...(await get(...order)), movingAddress: { check: async () => undefined } }) as unknown as Machine;
  return scene;
};
const check = (scene: Scene): Promise<void> => scene.run((activities, context) => activities.checkAddress(context));

it('of two clusters that were accepted with one address, the second does not get it', async () => {
  await check(await asking('10.0.0.77'));
  await expect(check(await asking('10.0.0.77'))).rejects.toThrow('Another cluster uses or has requested the address 10.0.0.77');
});

it('a cluster that has its address can add nodes while another asks for it', async () => {
  const [owner, other] = [await asking(MOVING), await asking(MOVING)];
  await owner.write(onNodes());
  await check(owner);
  await expect(check(other)).rejects.toThrow('Another cluster uses or has requested');
});

import { expect, it } from '@jest/globals';
import type { ClusterEvent } from '@holdfast/domain';
import { Scene } from './activities.harness.js';
import { keys, store } from './activities.store.js';

const withPrivateAddress = (event: ClusterEvent): ClusterEvent => {
  if (event.type !== 'NodeProvisioned') return event;
  const peers = event.data.address.replace('127.1.', '127.3.');
  return { ...event, data: { ...event.data, addresses: { bind: peers, peers, clients: event.data.address } } };
};

it('the proxy reaches the nodes at their private addresses', async () => {
  const scene = new Scene(store, keys);
  const write = scene.write.bind(scene);
  scene.write = (events) => write(events.map(withPrivateAddress));
  await scene.serving();
  await scene.run((activities, context) => activities.openEndpoint(context));
  expect(scene.world.endpoint.routing).toMatchObject({ readWrite: { host: '127.3.0.1' }, readOnly: [{ host: '127.3.0.2' }, { host: '127.3.0.3' }] });
});

import { expect, it } from '@jest/globals';
import { CloudUnavailable, type Provider } from '@holdfast/domain';
import { Scene } from './activities.harness.js';
import { clusterOf } from './activities.stages.js';
import { keys, store } from './activities.store.js';

const sceneWith = async (ofCloud: Partial<Provider>) => {
  const scene = new Scene(store, keys);
  await scene.serving('async');
  await scene.nextOperation('add-node');
  Object.assign(scene.ports.drivers.providers['local']!, ofCloud);
  return scene;
};

it('records the reserved address once, however often the step runs', async () => {
  const scene = await sceneWith({ reserveAddress: async () => '203.0.113.9' });
  for (let run = 0; run < 2; run += 1) await scene.run((a, c) => a.reserveAddress(c));
  expect((await clusterOf(scene)).endpointOnNodes).toEqual({ address: '203.0.113.9' });
  expect((await scene.facts()).filter(({ type }) => type === 'EndpointChosen')).toHaveLength(1);
});

it('releases a reserved address that the endpoint has not moved to', async () => {
  const released: string[] = [];
  const scene = await sceneWith({ reserveAddress: async () => '203.0.113.9', releaseAddress: async (id) => void released.push(id) });
  await scene.run((a, c) => a.reserveAddress(c));
  await scene.run((a, c) => a.releaseAddress(c));
  expect(released).toEqual([(await clusterOf(scene)).id]);
});

it('warns of nodes on one physical host, and goes on if the cloud does not tell', async () => {
  const answers = [async () => [], async () => ['shop-9'], () => Promise.reject(new CloudUnavailable('It is down.'))];
  const scene = await sceneWith({ neighbours: () => answers.shift()!() });
  const check = () => scene.run((a, c) => a.checkSpread(c, [scene.id(1)]));
  expect(await check()).toBeUndefined();
  expect(await check()).toEqual({ notice: expect.stringContaining('shares a physical host with shop-9') });
  expect(await check()).toEqual({ notice: expect.stringContaining('It is down.') });
});

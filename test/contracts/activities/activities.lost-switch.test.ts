// The control plane was recovered from a backup that lacks the last switch of a live upgrade.
import { randomUUID } from 'node:crypto';
import { expect, it } from '@jest/globals';
import { CONTROL_PLANE_STREAM, type UpgradeSide } from '@holdfast/domain';
import { clusterFor } from '../../../domain/src/cluster/cluster.test-support.js';
import { Scene } from './activities.harness.js';
import { run, type Call } from './activities.stages.js';
import { keys, store } from './activities.store.js';

const REFUSED = { type: 'other-nodes-serve', nonRetryable: true };

const recovered = async (): Promise<Scene> => {
  const scene = new Scene(store, keys);
  await scene.serving('async', { version: '17' });
  scene.world.machines.set(scene.id(4), { address: '127.1.0.14', state: 'present' });
  const data = { epoch: 1, differences: [{ clusterId: scene.clusterId }] };
  const meta = { actor: 'system:recovery', correlationId: CONTROL_PLANE_STREAM };
  await store.append(CONTROL_PLANE_STREAM, 'any', [{ id: randomUUID(), type: 'ControlPlaneRecovered', schemaVersion: 1, data, meta }]);
  return scene;
};

/** The facts say that the new side serves, and the endpoint has no routing to tell. */
const withFences = async (...fenced: UpgradeSide[]): Promise<Scene> => {
  const scene = await recovered();
  await scene.write(clusterFor('finish-upgrade').slice(clusterFor('upgrade-cluster').length));
  await scene.write([{ type: 'NodeProvisioned', data: { clusterId: scene.clusterId, nodeId: scene.id(4), address: '127.1.0.14', port: 5432 } }]);
  scene.world.endpoint.routing = { readOnly: [] };
  Object.assign(scene.driver(), { upgrader: { isFenced: async (_: unknown, side: UpgradeSide) => fenced.includes(side) } });
  return scene;
};

it('replace-endpoint leaves clients on a node that no fact knows', async () => {
  const scene = await recovered();
  const provider = scene.ports.drivers.providers['local']!;
  const machines = (await provider.list()).map((machine) => ({ ...machine, clusterId: scene.clusterId }));
  provider.list = async () => machines;
  const readWrite = { name: 'orders-4', host: '127.1.0.14', port: 5432 };
  scene.world.endpoint.routing = { readWrite, readOnly: [] };
  expect([await run(scene, 'replace-endpoint', {}), scene.world.endpoint.routing.readWrite]).toEqual(['undone', readWrite]);
  Object.assign(scene.driver(), { upgrader: {} });
  await expect(scene.run((all, context) => all.checkUpgrade(context, '18', []))).rejects.toMatchObject(REFUSED);
});

it('replace-endpoint works if the facts are right', async () => {
  expect(await run(await recovered(), 'replace-endpoint', {})).toBe('succeeded');
});

it('a hung proxy does not keep the primary from running without leases', async () => {
  const scene = await recovered();
  scene.ports.drivers.endpoint.inspect = () => Promise.reject(new Error('No complete response within 5000 ms.'));
  await expect(scene.run((all, context) => all.waiveLeases(context))).resolves.toBeUndefined();
});

it.each<[string, Call]>([
  ['a new endpoint', (all, context) => all.waiveLeases(context)],
  ['a move of the address', (all, context) => all.takeOverAddress(context, {})],
  ['a failover', (all, context, id) => all.preflightFailover(context, id(4), [], { dataLoss: true, primaryIsOff: true })],
  ['a repair', (all, context, id) => all.startPrimaryAgain(context, id(4), [], false)],
  ['another switch', (all, context) => all.waiveStandbyLease(context)],
])('%s is refused if only the recorded primary is fenced', async (_, call) => {
  const scene = await withFences('new');
  await expect(scene.run((all, context) => call(all, context, (ordinal) => scene.id(ordinal)))).rejects.toMatchObject(REFUSED);
});

it('a switch that has opened neither side can be repeated', async () => {
  const scene = await withFences('old', 'new');
  await expect(scene.run((all, context) => all.waiveStandbyLease(context))).resolves.toBeUndefined();
});

it.each([
  [true, 'undone'],
  [false, 'succeeded'],
])('replace-endpoint asks the primary about an upgrade that no fact knows, if the endpoint tells nothing (fenced: %s)', async (isFenced, outcome) => {
  const scene = await recovered();
  scene.world.endpoint.routing = { readOnly: [] };
  Object.assign(scene.driver(), { upgrader: { isFenced: async () => isFenced } });
  expect(await run(scene, 'replace-endpoint', {})).toBe(outcome);
});

it('on a cloud, the refusal ends once the unknown machine was released and is off', async () => {
  const scene = await recovered();
  const unknown = { machineId: `${scene.id(4)}-0123`, clusterId: scene.clusterId, state: 'present' };
  Object.assign(scene.ports.drivers.providers['local']!, { presence: async () => 'present', list: async () => [unknown] });
  scene.world.endpoint.routing = { readWrite: { name: 'orders-4', host: '127.1.0.14', port: 5432 }, readOnly: [] };
  await expect(scene.run((all, context) => all.waiveLeases(context))).rejects.toMatchObject(REFUSED);
  unknown.state = 'quarantined';
  await expect(scene.run((all, context) => all.waiveLeases(context))).resolves.toBeUndefined();
});

import type { Machine } from '@holdfast/domain';
import { MOVING, onNodes } from '../../../domain/src/cluster/endpoint.test-support.js';
import type { Scene } from './activities.harness.js';
import type { Call } from './activities.stages.js';

const done = async (): Promise<undefined> => undefined;

/** The second node holds the address and grants the leases. What the machines are told is checked in activities.roles.test.ts. */
const holding = async (scene: Scene): Promise<void> => {
  await scene.serving();
  await scene.write(onNodes());
  // The fake world has one proxy, so closing the former holder's would close the new one.
  scene.ports.drivers.endpoint.close = done;
  const provider = scene.ports.drivers.providers['local']!;
  const get = provider.get.bind(provider);
  const parts = { leases: { grant: async () => 'key', require: done, waive: done }, movingAddress: { check: done, hold: done, release: done } };
  provider.get = async (id, fencing) => ({ ...(await get(id, fencing)), ...parts }) as unknown as Machine;
};

/** A former holder that answers is released beside the change of the leases, so the order of the events would vary. */
const holderLost = async (scene: Scene): Promise<void> => {
  await holding(scene);
  scene.world.lost.set(scene.id(2), 'machine');
  scene.readings = [{ nodeId: scene.id(2), condition: 'unreachable', isSilent: true, evidence: '', since: '' }];
};

const converting = async (scene: Scene): Promise<void> => {
  await scene.serving();
  await scene.write(onNodes().map((event) => (event.type === 'EndpointProvisioned' ? { ...event, type: 'EndpointMoved' } : event)));
};

const tunable = async (scene: Scene): Promise<void> => {
  await scene.serving();
  Object.assign(scene.driver(), { tuning: { apply: async () => ['shared_buffers'] } });
};

const MOVED = ['EndpointMoved', 'EndpointReleased'];
const LEASED = ['EndpointRouted', 'EndpointRouted'];

export const ROLE_ACTIVITIES = [
  ['checkAddress', holding, ((a, c) => a.checkAddress(c)) satisfies Call, []],
  ['awaitFreeAddress', holding, ((a, c, id) => a.awaitFreeAddress(c, MOVING, id(3))) satisfies Call, []],
  ['handAddressOver', holding, ((a, c, id) => a.handAddressOver(c, id(3))) satisfies Call, ['EndpointMoved']],
  ['takeOverAddress', holding, ((a, c, id) => a.takeOverAddress(c, { to: id(3) })) satisfies Call, MOVED],
  ['moveLeases', holding, ((a, c, id) => a.moveLeases({ ...c, fencingToken: 1 }, { awayFrom: [id(2)] })) satisfies Call, LEASED],
  ['moveEndpoint', holderLost, ((a, c, id) => a.moveEndpoint({ ...c, fencingToken: 1 }, { to: id(3) })) satisfies Call, ['EndpointMoved', ...LEASED]],
  ['freeEndpointMachine', converting, ((a, c) => a.freeEndpointMachine(c)) satisfies Call, ['EndpointReleased']],
  ['applyTuning', tunable, ((a, c, id) => a.applyTuning(c, id(2))) satisfies Call, []],
] as const;

import { describe, expect, it } from '@jest/globals';
import { CloudUnavailable, foldCluster, MachineUnreachable, type ClusterEvent, type ExistingCluster } from '@holdfast/domain';
import { node } from '../../../domain/src/cluster/cluster.test-support.js';
import { Scene } from './activities.harness.js';
import { keys, store } from './activities.store.js';

const NEW = '127.2.0.2';
const at = (address: string, peers = '127.3.0.2') => ({ address, addresses: { bind: peers, peers, clients: address } });

/** The provider knows the second node, or the endpoint's machine, at NEW. */
const moved = async (suffix = 'node', peers?: string) => {
  const scene = new Scene(store, keys);
  const write = scene.write.bind(scene);
  scene.write = (events) => write(JSON.parse(JSON.stringify(events).replaceAll('"provider":"local"', '"provider":"aws"')) as ClusterEvent[]);
  const { clusterId, ports } = scene;
  const [nodeId, machineId] = [scene.id(2), suffix === 'node' ? scene.id(2) : `${clusterId}-${suffix}`];
  const provider = Object.assign(ports.drivers.providers['local']!, { list: async () => [{ machineId, ...at(NEW, peers) }] });
  Object.assign(ports.drivers.providers, { aws: provider });
  await scene.serving();
  await write([{ type: 'MachineAddressChanged', data: { clusterId, machineId, ...at('127.1.0.2') } }]);
  const certificate = await scene.run((a, c) => a.certifyNode(c, nodeId, false));
  await write([{ type: 'NodeCertified', data: { clusterId, nodeId, ...certificate! } }]);
  const known = (await scene.facts()).length;
  return {
    ...{ scene, provider, update: () => scene.run((a, c) => a.updateAddresses(c)) },
    recorded: async () => (await scene.facts()).slice(known).map(({ type }) => type),
    cluster: async () => foldCluster((await scene.facts()) as unknown as ClusterEvent[]) as ExistingCluster,
  };
};

describe('a new public address', () => {
  it('is recorded and certified once, also if the cloud’s API has gone down', async () => {
    const { provider, update, recorded, cluster } = await moved();
    provider.locate = () => Promise.reject(new CloudUnavailable('The API is down.'));
    await update();
    expect((await update())?.notice).toContain('The API is down.');
    expect(await recorded()).toEqual(['MachineAddressChanged', 'NodeCertified']);
    expect((await cluster()).nodes[1]).toMatchObject({ status: 'active', ...at(NEW), certificate: { names: expect.arrayContaining([NEW]) } });
  });

  it('is certified by a later call if the server is not ready', async () => {
    const { scene, update, recorded } = await moved();
    scene.world.gate = () => Promise.reject(new Error('It is starting.'));
    expect((await update())?.notice).toMatch(new RegExp(`${node(2).name} has no certificate.*It is starting`));
    scene.world.gate = async () => undefined;
    await update();
    expect(await recorded()).toEqual(['MachineAddressChanged', 'NodeCertified']);
  });

  it('is recorded by an operation that fails for lack of it', async () => {
    const { scene, recorded } = await moved();
    scene.world.gate = async (call) => (call.startsWith('certify') ? undefined : Promise.reject(new MachineUnreachable('No answer.')));
    expect((await scene.failureOf((a, c, id) => a.startNode(c, id(2)))).message).toContain('No answer.');
    expect(await recorded()).toEqual(['MachineAddressChanged', 'NodeCertified']);
  });

  it('is recorded for several machines at once', async () => {
    const { scene, provider, update, cluster } = await moved();
    await scene.write([{ type: 'MachineAddressChanged', data: { clusterId: scene.clusterId, machineId: scene.id(3), ...at('127.1.0.3') } }]);
    Object.assign(provider, { list: async () => [2, 3].map((ordinal) => ({ machineId: scene.id(ordinal), ...at(`127.2.0.${ordinal}`) })) });
    await update();
    expect((await cluster()).nodes.map(({ address }) => address)).toEqual(['127.1.0.1', NEW, '127.2.0.3']);
  });

  it('makes the firewalls outdated', async () => {
    const { scene, update, cluster } = await moved();
    await scene.write([{ type: 'AllowlistChanged', data: { clusterId: scene.clusterId, allowlist: ['192.0.2.0/24'] } }]);
    await update();
    expect((await cluster()).withFormerRules).toEqual([1, 2, 3].map(scene.id));
  });

  it.each([
    ['is recorded for the endpoint’s machine', undefined, NEW],
    ['is not taken from a replacement of that machine', '127.3.0.9', '127.1.0.2'],
  ])('%s', async (_, peers, address) => {
    const { update, cluster } = await moved('endpoint', peers);
    await update();
    expect((await cluster()).endpoint?.address).toBe(address);
  });
});

import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { pipeline } from 'node:stream';
import { expect } from '@jest/globals';
import type { Machine } from '@holdfast/domain';
import { request } from '../contracts/machines/machine.harness.js';
import { identityFor } from '../contracts/engines/node-identity.js';
import { holdsSoon } from '../support/holds-soon.js';
import type { PeersScene } from './peers.scene.js';

const START_MS = 240_000;

/** Asks the oldest member which address it gives to clients. */
export type Advertised = (scene: PeersScene) => Promise<unknown>;

/** Gives the oldest member a new public address that is forwarded to its private one, as AWS does. The scene is of no use afterwards. */
export const expectNewAddressServed = async (scene: PeersScene, advertised?: Advertised): Promise<void> => {
  const { machine: former, port } = scene.member();
  const { address } = await scene.local.provider.create(request([port], 'public-address'));
  // A broken connection is passed on to the client.
  const gateway = createServer((client) => pipeline(client, connect(port, former.address), client, () => client.destroy()));
  await once(gateway.listen(port, address), 'listening');
  try {
    const machine = Object.assign(Object.create(former) as Machine, { address, addresses: { ...former.addresses, clients: address } });
    const node = { ...scene.member(), machine };
    scene.members = scene.members.with(0, node);
    const identity = await identityFor(node);
    if (advertised !== undefined) {
      const cutOff = Object.assign(Object.create(machine) as Machine, { ensureService: () => Promise.reject(new Error('interrupted')) });
      await expect(scene.driver.certify?.({ ...node, machine: cutOff }, identity, scene.credentials)).rejects.toThrow('interrupted');
    }
    expect(await scene.driver.certify?.(node, identity, scene.credentials)).toBe(true);
    await holdsSoon(async () => expect(await scene.health(node)).toMatchObject({ isServing: true }), START_MS);
    if (advertised !== undefined) expect(await advertised(scene)).toBe(address);
  } finally {
    gateway.close();
  }
};

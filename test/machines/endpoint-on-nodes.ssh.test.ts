import { afterAll, beforeAll, describe, jest } from '@jest/globals';
import { addressTests } from './endpoint-on-nodes.address.js';
import { leaseUpgradeTests } from './endpoint-on-nodes.lease-upgrade.js';
import { leaseTests } from './endpoint-on-nodes.leases.js';
import { proxyTests } from './endpoint-on-nodes.proxy.js';
import { startScene, type Scene } from './endpoint-on-nodes.scene.js';

jest.setTimeout(180_000);

let scene: Scene;
beforeAll(async () => {
  scene = await startScene();
}, 900_000);
afterAll(() => scene?.stop(), 120_000);

describe('leases between nodes', () => leaseTests(() => scene));
describe('leases through an upgrade', () => leaseUpgradeTests(() => scene));
describe('the proxy and the pool on a node', () => proxyTests(() => scene));
// The last of these gives a host back.
describe('a moving address', () => addressTests(() => scene));

import type { CloudServer, MachineOrder } from '@holdfast/domain';
import type { CloudParts } from './cloud-parts.js';
import type { MachineLinks } from './machine-links.js';
import { MachineLocator } from './machine-locator.js';

const order = { orderId: 'order', name: 'shop-1', server: {}, contact: { publicAddress: '192.0.2.1', hostKey: 'pinned' } } as MachineOrder;

/** Whatever is at the server's address refuses the connection. */
const finding = (server: Partial<CloudServer>, restorePublicAddress?: (server: object) => Promise<unknown>) => {
  const scene = { nowMs: 0, calls: 0, records: 0 };
  const parts = {
    time: { now: () => scene.nowMs },
    accounts: { open: async () => ({ restorePublicAddress, getServer: async () => ((scene.calls += 1), server) }) },
    ledger: { advance: async () => (scene.records += 1) },
  };
  const connect = ({ contact }: MachineOrder, address: string): object =>
    new Proxy({}, { get: (__, method) => async () => method === 'close' || Promise.reject(new Error(`${address} lacks ${contact?.hostKey}.`)) });
  const locator = new MachineLocator(parts as unknown as CloudParts, { connect } as unknown as MachineLinks);
  return Object.assign(scene, { locate: () => locator.locate(order) });
};

describe('a silent machine', () => {
  it.each([{ state: 'off' }, { state: 'running', publicAddress: '192.0.2.1' }] as const)('costs two calls a minute: %j', async (server) => {
    const scene = finding(server);
    for (; scene.nowMs < 60_000; scene.nowMs += 1_000) await Promise.all([scene.locate(), scene.locate()]);
    expect(scene).toMatchObject({ calls: 2, records: 0 });
  });

  it('keeps its contact unless the new address shows the pinned host key', async () => {
    const scene = finding({ state: 'running', publicAddress: '192.0.2.2' });
    await expect(scene.locate()).rejects.toThrow('192.0.2.2 lacks pinned.');
    expect(scene.records).toBe(0);
  });

  it('is sought at the public address that the cloud gives it on request', async () => {
    const scene = finding({ state: 'running' }, async (server) => Object.assign(server, { publicAddress: '192.0.2.3' }));
    await expect(scene.locate()).rejects.toThrow('192.0.2.3 lacks pinned.');
  });

  it('is reported with a remedy if it gets no public address', async () => {
    await expect(finding({ state: 'running' }).locate()).rejects.toThrow('disassociate the floating address');
  });
});

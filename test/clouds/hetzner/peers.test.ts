// Nodes reach each other only at their private addresses here, and clients only the public ones.
import { expect } from '@jest/globals';
import { peersOnHosts } from '../../peers/on-hosts.contract.js';
import { holdsSoon } from '../../support/holds-soon.js';
import { startTestCloud } from '../server/index.js';

const BOOT_MS = 300_000;

peersOnHosts(async () => {
  const cloud = await startTestCloud('hetzner', { machines: 'containers' });
  const { containers, env, front } = cloud;
  const prepared = new Set<string>();
  const prepareAsTheyBoot = (total: number, prepare: (address: string) => Promise<void>): Promise<void> =>
    holdsSoon(async () => {
      for (const { kind, machine } of await front.held()) {
        if (kind !== 'server' || machine === undefined || prepared.has(machine.publicAddress)) continue;
        await prepare(machine.publicAddress);
        prepared.add(machine.publicAddress);
      }
      expect(prepared.size).toBe(total);
    }, BOOT_MS);
  return {
    containers,
    env,
    placement: { provider: 'hetzner', region: front.example.region, size: front.example.size },
    supply: async (stack, count, prepare, operation) => {
      const account = { name: 'main', provider: 'hetzner', credentials: front.credentials.first };
      if (prepared.size === 0) expect((await stack.api.post('/cloud-accounts', account)).status).toBeLessThan(300);
      await Promise.all([operation(), prepareAsTheyBoot(prepared.size + count, prepare)]);
    },
    expectNothingLeft: async () => expect((await front.held()).filter(({ kind }) => kind !== 'network')).toEqual([]),
    stop: () => cloud.stop(),
  };
});

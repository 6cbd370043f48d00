import { expect, it } from '@jest/globals';
import { cloudWishOf } from './cloud-wish.js';

const MACHINE = { region: 'nbg1', size: 'large', cpuCount: 4, memoryBytes: 8, diskBytes: 80 };
const wishFor = (engine: string, mode: string) => cloudWishOf({ id: 'c-1', engine, mode, cloudAccountId: 'a-1' } as never, MACHINE as never);

it('orders the recorded machine, with the ports of the server, the endpoint, the pool and inspections', () => {
  const publicPorts = [5432, 5433, 5452, 5453, 6432, 15432, 15433];
  expect(wishFor('postgresql', 'single')).toEqual({
    cpuCount: 4,
    memoryBytes: 8,
    diskBytes: 80,
    cloud: { accountId: 'a-1', region: 'nbg1', size: 'large', publicPorts },
  });
});

it('keeps the ports of peers private', () => {
  expect(wishFor('valkey', 'sharded').cloud?.publicPorts).not.toContain(16379);
  expect(wishFor('mariadb', 'multi-primary').cloud?.publicPorts).not.toContain(4567);
});

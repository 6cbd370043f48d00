import * as fc from 'fast-check';
import { firewallSources, isWithin } from './firewall-sources.js';
import { PRIVATE_RANGES } from './private-cluster.js';

const WORKER = '198.51.100.7';

it('takes a list that fits as it is, without IPv6 and without a worker that it holds', () => {
  expect(firewallSources(['203.0.113.5', '10.0.0.0/8', '2001:db8::/32'], [WORKER, '10.1.1.1'], 3)).toEqual({
    sources: ['10.0.0.0/8', `${WORKER}/32`, '203.0.113.5/32'],
    isWider: false,
  });
});

it('merges the nearest entries, and no more than it must', () => {
  expect(firewallSources(['1.0.0.1', '1.0.0.2', '9.0.0.1', '9.0.1.1', '20.0.0.1'], [WORKER], 5)).toEqual({
    sources: ['1.0.0.0/30', '9.0.0.1/32', '9.0.1.1/32', '20.0.0.1/32', `${WORKER}/32`],
    isWider: true,
  });
});

it('holds every client and worker within any limit', async () => {
  const addresses = fc.array(fc.ipV4(), { maxLength: 200, size: 'max' });
  await fc.assert(
    fc.property(addresses, addresses, fc.integer({ min: 4, max: 30 }), (clients, workers, max) => {
      const { sources } = firewallSources(clients, workers, max);
      return sources.length <= max && [...clients, ...workers].every((address) => isWithin(sources, address));
    }),
  );
});

it('never widens private ranges to a public address', async () => {
  const byte = fc.integer({ min: 0, max: 255 });
  const address = fc.tuple(fc.constantFrom('10.0', '10.255', '172.16', '172.31', '192.168'), byte, byte).map((parts) => parts.join('.'));
  await fc.assert(
    fc.property(fc.array(address, { maxLength: 100, size: 'max' }), (clients) =>
      firewallSources(clients, [WORKER], 4).sources.every((source) => source === `${WORKER}/32` || isWithin(PRIVATE_RANGES, source)),
    ),
  );
});

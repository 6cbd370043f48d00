import { expect, it } from '@jest/globals';
import { amongMembers, findMember, requireMember } from './members.js';

it('keeps each member once, however often it is reported', () => {
  const own = { host: '127.0.0.2', port: 3306 };
  const reported = [own, { ...own }, { ...own, port: 22 }, { ...own, host: '127.0.0.3' }];
  expect(amongMembers(reported, [{ name: 'shop-2', machine: { address: own.host }, port: own.port }])).toEqual([{ ...own, reachedAt: own }]);
});

it('knows a member by its private address, and reaches it at its public one', () => {
  const addresses = { bind: '10.0.0.2', peers: '10.0.0.2', clients: '203.0.113.2' };
  const node = { name: 'shop-1', members: [{ name: 'shop-2', machine: { address: addresses.clients, addresses }, port: 6379 }] };
  expect(requireMember(node, { host: '10.0.0.2', port: 6379 })).toEqual({ host: '203.0.113.2', port: 6379 });
  expect(() => requireMember(node, { host: '10.0.0.9', port: 6379 })).toThrow('10.0.0.9:6379, which is not a node of its cluster');
  expect(findMember({}, { host: '10.0.0.2', port: 6379 })).toBeUndefined();
});

import { expect, it } from '@jest/globals';
import { amongMembers } from './members.js';

it('keeps each member once, however often it is reported', () => {
  const own = { host: '127.0.0.2', port: 3306 };
  const reported = [own, { ...own }, { ...own, port: 22 }, { ...own, host: '127.0.0.3' }];
  expect(amongMembers(reported, [{ name: 'shop-2', machine: { address: own.host }, port: own.port }])).toEqual([own]);
});

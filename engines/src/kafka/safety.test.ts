import { expect, it } from '@jest/globals';
import { whyStranded } from './safety.js';

it.each([
  [[1], -1, expect.stringMatching(/orders.*kafka-topics --delete/)],
  [[1, 2], 2, undefined],
  [[2], -1, undefined],
])('objects only to offline partitions of the lost node: replicas %j, leader %d', (replicas, leader, objection) => {
  expect(whyStranded({ name: 'bus-1', number: 1 }, [{ topic: 'orders', index: 0, isInternal: false, leader, replicas, inSync: [] }])).toEqual(objection);
});

import { expect, it } from '@jest/globals';
import { verdictOn } from './health.js';

it.each([
  ['complete', [1, 2], 'in sync'],
  ['unavailable', [1], 'refusing writes'],
  ['unavailable', [], 'offline'],
])('calls a topic with two replicas %s when %j are in sync', (data, inSync, words) => {
  const partitions = [{ topic: 'a', index: 0, isInternal: false, leader: inSync[0] ?? -1, replicas: [1, 2], inSync }];
  const verdict = verdictOn({ brokers: [], quorum: { leader: 1, voters: [], observers: [] }, partitions, minimum: () => 2 });
  expect(verdict).toEqual({ data, hasAllData: inSync.length === 1 || undefined, detail: expect.stringContaining(words) });
});

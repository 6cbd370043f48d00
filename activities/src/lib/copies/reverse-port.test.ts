import { expect, it } from '@jest/globals';
import { reversePortOf } from './reverse-port.js';

it('gives a port of its own to each cloud cluster whose engine needs one', () => {
  const cluster = { id: 'cl-1', engine: 'valkey', cloudAccountId: 'account' };
  expect(reversePortOf(cluster)).toBeGreaterThanOrEqual(30_000);
  expect(reversePortOf(cluster)).not.toBe(reversePortOf({ ...cluster, id: 'cl-2' }));
  expect([reversePortOf({ ...cluster, engine: 'postgresql' }), reversePortOf({ id: 'cl-1', engine: 'valkey' })]).toEqual([undefined, undefined]);
});

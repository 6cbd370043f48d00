import { expect, it } from '@jest/globals';
import { existing, servingCluster } from '../cluster/cluster.test-support.js';
import type { ClusterReadings } from './node-health.js';
import type { StandbyReading } from './node-reading.js';
import { standbyStatusOf } from './standby-status.js';

const [THEN, NOW] = ['2027-01-01T00:00:00.000Z', new Date('2027-01-01T00:02:00Z')];
const source = existing(...servingCluster());
const standby = { sourceId: 'c-east', sourceName: 'east' };
const seen = (reading: StandbyReading): ClusterReadings => ({
  nodes: source.nodes.map(({ id }) => ({ nodeId: id, condition: 'healthy', evidence: '', since: THEN, standby: reading })),
});

it('says nothing of a source or a deleted standby, and only the facts of the past', () => {
  expect(standbyStatusOf(source, seen({}), NOW)).toBeUndefined();
  expect(standbyStatusOf({ ...source, standby, status: 'deleted' }, seen({}), NOW)).toBeUndefined();
  const rejoining = { ...source, standby: { ...standby, delayMs: 1000, former: { primaryId: 'n', until: THEN } } };
  expect(standbyStatusOf(rejoining, undefined, NOW)).toEqual({ source: { id: 'c-east', name: 'east' }, delayMs: 1000, isRejoining: true });
});

it('states the loss, but not from the last readings of a standby that is stopped or unwatched', () => {
  const current = seen({ isCurrent: true });
  expect(standbyStatusOf({ ...source, standby }, current, NOW)).toMatchObject({ isStopped: false, loss: { state: 'nothing', ms: 0 } });
  expect(standbyStatusOf({ ...source, standby }, { ...current, lostAt: THEN }, NOW)?.loss?.state).toBe('unknown');
  expect(standbyStatusOf({ ...source, standby, status: 'stopped' }, current, NOW)?.loss?.state).toBe('unknown');
});

it('is stopped only once a node has reached the time', () => {
  const told = { ...source, standby: { ...standby, stopAt: THEN } };
  expect(standbyStatusOf(told, { nodes: [{ nodeId: 'n', condition: 'unknown', evidence: '', since: THEN }] }, NOW)?.isStopped).toBe(false);
  expect(standbyStatusOf(told, seen({ isStopped: true, hasAllUntil: THEN }), NOW)).toMatchObject({ isStopped: true, loss: { since: THEN, ms: 120_000 } });
});

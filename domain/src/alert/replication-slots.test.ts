import { expect, it } from '@jest/globals';
import { NO_CAPTURE_OBJECTS } from '../cluster/change-capture.js';
import { existing, servingCluster } from '../cluster/cluster.test-support.js';
import type { NodeReading, SlotReading } from '../health/node-reading.js';
import type { AlertSettings } from './alert-settings.js';
import { slotTroublesOf } from './replication-slots.js';

const off = existing(...servingCluster());
const on = { ...off, changeCapture: NO_CAPTURE_OBJECTS };
const healthy: NodeReading = { nodeId: 'a', condition: 'healthy', evidence: '', since: '2027-01-01T00:00:00Z' };

const troublesOf = (slot: Partial<SlotReading>, rules: AlertSettings['rules'] = {}, cluster = on as typeof off): string[] => {
  const nodes = [healthy, { ...healthy, slots: [{ name: 'tool', retainedPercent: 0, readyOn: [], ...slot }] }];
  return slotTroublesOf({ cluster, readings: { nodes }, settings: { rules } }).map(({ cause, evidence }) => `${cause} ${evidence}`);
};

it('finds a slot abandoned from the limit on, or after a day without a consumer', () => {
  expect(troublesOf({ retainedPercent: 49 })).toEqual([]);
  expect(troublesOf({ retainedPercent: 50 })).toEqual([expect.stringMatching(/^slot-abandoned:tool tool .* 50 %/)]);
  expect(troublesOf({ retainedPercent: 50 }, { 'slot-abandoned': { limit: 80 } })).toEqual([]);
  expect(troublesOf({ unusedSince: healthy.since })).toEqual([expect.stringMatching(`No consumer.*since ${healthy.since}`)]);
});

it('reports only the worst trouble of a slot', () => {
  expect(troublesOf({ whyUnprotected: 'No copy.' })).toEqual(['slot-unprotected:tool tool: No copy.']);
  expect(troublesOf({ whyUnprotected: 'No copy.', retainedPercent: 99, whyLost: 'Gone.' })).toEqual(['slot-lost:tool tool: Gone.']);
});

it('ignores old readings once capture is off', () => {
  expect(troublesOf({ whyLost: 'Gone.' }, {}, off)).toEqual([]);
});

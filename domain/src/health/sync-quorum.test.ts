import type { EngineSpec } from '../catalogue/engine-traits.js';
import type { ClusterEvent } from '../cluster/cluster.events.js';
import { CLUSTER_ID as clusterId, existing, servingCluster } from '../cluster/cluster.test-support.js';
import { idOf } from '../cluster/endpoint.test-support.js';
import type { NodeReading } from './node-reading.js';
import { distrustExclusions, neededQuorumChange, waitsForAdmission } from './sync-quorum.js';

const SPEC = { traits: { listsSyncReplicas: true } } as EngineSpec;
const NOW = new Date('2027-01-01T00:01:00.000Z');
const FINDINGS = {
  up: { condition: 'healthy' },
  down: { condition: 'unreachable', isSilent: false },
  lost: { condition: 'unreachable', isSilent: true },
  briefly: { condition: 'unreachable', isSilent: true, since: NOW.toISOString() },
} as const;
const seen = (states: string): NodeReading[] =>
  states.split(' ').map((state, at) => ({ nodeId: idOf(at + 1), evidence: '', since: '2027-01-01T00:00:00.000Z', ...FINDINGS[state as 'up'] }));

const third = { clusterId, nodeId: idOf(3) };
const promotion = { clusterId, nodeId: idOf(2), demotedId: idOf(1) };
const EVENTS: Readonly<Record<string, ClusterEvent>> = {
  admitted: { type: 'NodeQuorumChanged', data: third },
  excluded: { type: 'NodeQuorumChanged', data: { ...third, quorum: 'excluded' } },
  fenced: { type: 'NodeFenced', data: third },
  returning: { type: 'NodeReturning', data: third },
  switchover: { type: 'NodePromoted', data: promotion },
  failover: { type: 'NodePromoted', data: { ...promotion, hasSoleCopy: true } },
  suspended: { type: 'SyncPolicyChanged', data: { clusterId, required: 0 } },
};
const after = (events: string) => ({ ...existing(...servingCluster(), ...events.split(' ').map((name) => EVENTS[name])), replication: 'sync' as const });

it.each([
  ['admitted', 'up up lost', 'exclude'],
  ['admitted', 'up up briefly', undefined],
  ['admitted', 'up up down', undefined],
  ['admitted', 'up down lost', undefined],
  ['fenced', 'up up lost', undefined],
  ['returning', 'up up lost', 'exclude'],
  ['failover', 'up up lost', undefined],
  ['suspended', 'up up lost', undefined],
  ['excluded', 'up up lost', undefined],
  ['excluded', 'up up down', 'admit'],
  ['excluded', 'up down lost', 'admit'],
  ['excluded', 'down down lost', undefined],
  ['excluded switchover', 'up up lost', 'exclude'],
  ['excluded switchover', 'up up up', 'admit'],
  ['excluded admitted', 'up up up', undefined],
])('after "%s", nodes that are %s need: %s', (events, states, change) => {
  expect(neededQuorumChange(SPEC, after(events), seen(states), NOW)).toBe(change);
});

it('excludes nobody if the engine counts the acknowledgement of any replica', () => {
  expect(neededQuorumChange({ traits: {} } as EngineSpec, after('admitted'), seen('up up lost'), NOW)).toBeUndefined();
});

it('is urgent once only an excluded replica is healthy', () => {
  expect(['up up up', 'up down up', 'up down down'].filter((states) => waitsForAdmission(after('excluded'), seen(states)))).toEqual(['up down up']);
});

it('doubts an exclusion after a recovery of the control plane', () => {
  expect(distrustExclusions(after('excluded'))).toEqual([{ type: 'NodeQuorumChanged', data: { ...third, quorum: 'unknown' } }]);
  expect(distrustExclusions(after('excluded admitted'))).toEqual([]);
});

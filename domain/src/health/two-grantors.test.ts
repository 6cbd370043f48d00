import type { ClusterEvent } from '../cluster/cluster.events.js';
import { existing, servingCluster } from '../cluster/cluster.test-support.js';
import { grantorIdsOf, neededReplicas } from '../cluster/endpoint-roles.js';
import { isEndpointRecorded, whyNotRouted } from '../cluster/endpoint.state.js';
import { heldBy, idOf, onNodes, onPrimary, routed, routedByBoth } from '../cluster/endpoint.test-support.js';
import { neededFailover } from '../rules-with-specs.test-support.js';
import { lostBeforePrimary, lostEndpoint, needsEndpointMoved, needsSecondGrantor } from './endpoint-health.js';
import { primaryWithoutLeases } from './endpoint-loss.js';
import type { NodeReading } from './node-reading.js';

const NOW = new Date('2027-01-01T00:01:00.000Z');
const FINDINGS = {
  up: { condition: 'healthy' },
  unknown: { condition: 'unknown' },
  down: { condition: 'unreachable', isSilent: false },
  lost: { condition: 'unreachable', isSilent: true, isQuiet: true },
  earlier: { condition: 'unreachable', isSilent: true, since: '2027-01-01T00:00:00.000Z' },
} as const;
const seen = (states: string): NodeReading[] =>
  states.split(' ').map((state, at) => ({ nodeId: idOf(at + 1), evidence: '', since: NOW.toISOString(), ...FINDINGS[state as 'up'] }));
const clusterOf = (...events: ClusterEvent[]) => existing(...servingCluster(), ...onPrimary(), ...events);

describe('two grantors', () => {
  it('stay in the facts until the next routing', () => {
    const found = [heldBy(3), routed(2), routed()].map((event) => grantorIdsOf(clusterOf(event)));
    expect(found).toEqual([[idOf(2), idOf(3)], [idOf(2)], []]);
    expect([routedByBoth(7), routed(2), routed()].map((event) => isEndpointRecorded(clusterOf(), event as never))).toEqual([true, false, false]);
  });

  it('are changed only by the attempt that has turned the leases off', () => {
    expect(whyNotRouted(clusterOf(), routed(2, 7) as never)).toBeDefined();
    expect(whyNotRouted(clusterOf(routed(2)), routedByBoth(7) as never)).toBeDefined();
    expect(whyNotRouted(clusterOf(routed(undefined, 7)), routedByBoth(7) as never)).toBeUndefined();
    expect(whyNotRouted(clusterOf(), routedByBoth(7) as never)).toBeUndefined();
  });

  it('leave no replica that writes depend on', () => {
    const needed = [clusterOf(), clusterOf(routed(2)), clusterOf(heldBy(3))].map((cluster) => neededReplicas(cluster).map(({ id }) => id));
    expect(needed).toEqual([[], [idOf(2)], [idOf(3)]]);
  });

  it.each([
    ['up lost up', 'move'],
    ['up up lost', 'move'],
    ['down lost lost', 'move,outage,closed'],
    ['lost up up', 'failover'],
    ['lost lost up', ''],
    ['lost up lost', ''],
  ])('with nodes that are %s mean: %s', (states, expected) => {
    const rules = { move: needsEndpointMoved, failover: neededFailover, outage: lostEndpoint, closed: primaryWithoutLeases };
    const found = Object.entries(rules).flatMap(([name, rule]) => (rule(clusterOf(), seen(states), NOW) ? [name] : []));
    expect(found.join()).toBe(expected);
  });

  it('are restored once the machine of another replica is up', () => {
    const all = ['up up up', 'up up down', 'up up lost', 'up up unknown', 'down up up'];
    expect(all.filter((states) => needsSecondGrantor(clusterOf(routed(2)), seen(states)))).toEqual(['up up up', 'up up down']);
    for (const cluster of [clusterOf(), clusterOf(routed()), clusterOf(...onNodes())]) expect(needsSecondGrantor(cluster, seen('up up up'))).toBe(false);
  });
});

it('tells a replica that was lost earlier from one that was lost with the primary', () => {
  expect(['lost earlier lost', 'up earlier up'].map((states) => lostBeforePrimary(clusterOf(), seen(states)))).toEqual([[idOf(2)], []]);
});

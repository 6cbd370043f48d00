import { specOf } from '@holdfast/engines/specs';
import { decideAlerts, WATCHER, type AlertSignal } from '../alert/alerts.decide.js';
import { ALERTS_FOLD } from '../alert/alerts.state.js';
import type { ClusterEvent } from '../cluster/cluster.events.js';
import type { ExistingCluster } from '../cluster/cluster.state.js';
import { CLUSTER_ID, existing, node, servingCluster } from '../cluster/cluster.test-support.js';
import { idOf, onNodes, routed } from '../cluster/endpoint.test-support.js';
import { replaceAfterMsOf } from '../cluster/settings.decide.js';
import { neededFailover, needsRepair } from './cluster-health.js';
import { neededReplacement } from './node-replacement.js';
import type { NodeReading } from './node-reading.js';

const spec = specOf('postgresql');
const after = (seconds: number): Date => new Date(Date.UTC(2027, 0, 1, 0, 0, seconds));
const FINDINGS = {
  up: { condition: 'healthy' },
  lost: { condition: 'unreachable', isSilent: true },
  quiet: { condition: 'unreachable', isSilent: true, isQuiet: true },
  blocked: { condition: 'unreachable', isSilent: false },
  down: { condition: 'unreachable', isDown: true },
  orphan: { condition: 'replication-broken' },
  writable: { condition: 'wrong-role' },
  astray: { condition: 'healthy', addressProblem: 'The API is down.' },
} as const;
const seen = (states: string): NodeReading[] =>
  states.split(' ').map((state, at) => ({ nodeId: idOf(at + 1), ...FINDINGS[state as 'up'], evidence: '', since: after(0).toISOString() }));
const clusterOf = (events: ClusterEvent[], changes: Partial<ExistingCluster> = {}): ExistingCluster => {
  const cluster = existing(...servingCluster(), ...events);
  return { ...cluster, provider: 'hetzner', nodes: cluster.nodes.map((each) => ({ ...each, address: '10.0.0.1' })), ...changes };
};

describe('a cluster on a cloud', () => {
  it.each([
    ['with a lease', clusterOf(onNodes()), 'quiet up up', 0],
    ['without leases', clusterOf([...onNodes(), routed()]), 'lost orphan orphan', 30],
    ['with a lost grantor', clusterOf(onNodes(3, 2)), 'lost lost orphan', 30],
    ['not before the address has left the grantor', clusterOf(onNodes()), 'lost lost orphan', undefined],
    ['not if only the grantor is lost', clusterOf(onNodes(3, 2)), 'blocked lost orphan', undefined],
    ['not while a replica receives', clusterOf(onNodes(3, 2)), 'lost lost up', undefined],
    ['not if Holdfast is cut off', clusterOf(onNodes(3, 2)), 'lost lost lost', undefined],
    ['not if the grantor may have commits', clusterOf(onNodes(3, 2), { replication: 'sync' }), 'lost lost orphan', undefined],
    ['unlike one over SSH', clusterOf(onNodes(3, 2), { provider: 'ssh' }), 'lost lost orphan', undefined],
  ])('fails over %s', (_, cluster, states, seconds) => {
    expect([0, 29, 30, 600].find((at) => neededFailover(spec, cluster, seen(states), after(at)))).toBe(seconds);
  });

  it('is repaired at once when a former primary accepts writes again', () => {
    const fenced: ClusterEvent = { type: 'NodeFenced', data: { clusterId: CLUSTER_ID, nodeId: idOf(3) } };
    expect(['hetzner', 'ssh'].map((provider) => needsRepair(spec, clusterOf([fenced], { provider }), seen('up up writable'), after(0)))).toEqual([true, true]);
  });

  it.each([
    ['up up lost', node(3).name],
    ['up lost lost', node(2).name],
    ['up up down', undefined],
    ['lost up lost', undefined],
  ])('replaces a replica whose machine is lost: %s', (states, name) => {
    expect(neededReplacement(clusterOf([]), seen(states), after(1800))?.replace).toBe(name);
    expect(neededReplacement(clusterOf([]), seen(states), after(1799))).toBeUndefined();
    expect(replaceAfterMsOf(clusterOf([], { provider: 'ssh' }))).toBeUndefined();
  });

  const causesOf = (states: string, signals: AlertSignal[] = []): string[] => {
    const about = { project: 'shop', settings: { rules: {} }, cluster: clusterOf(onNodes()), spec, samples: [], isMigrationBroken: false };
    const subject = { ...about, readings: { nodes: seen(states) }, signals };
    const { timers } = decideAlerts({ ...subject, now: after(0) }, ALERTS_FOLD.initial, {});
    return decideAlerts({ ...subject, now: after(30) }, ALERTS_FOLD.initial, timers).events.map(({ data }) => data.alert.cause);
  };

  it('has an alert of its own for an address that does not answer, and for a failed replacement', () => {
    expect(causesOf('up astray lost')).toEqual(['failure', 'floating-address']);
    const failed = { type: 'failed', kind: 'add-node', actor: WATCHER, operationId: 'op', at: after(0).toISOString(), text: 'No capacity.' } as const;
    expect(causesOf('up up lost', [failed])).toEqual(['failure', 'operation:add-node']);
  });
});

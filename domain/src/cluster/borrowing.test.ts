import { expect, it } from '@jest/globals';
import { whyShortOfNodes } from '../health/cluster-warnings.js';
import { fullNodeCountOf, isNodeOwed, keepsServer, standbyShareOf } from './borrowing.js';
import { aboutAside, type ClusterEvent } from './cluster.events.js';
import { acceptedOperation, CLUSTER_ID as clusterId, existing, failed, node, reserved, servingCluster, succeeded } from './cluster.test-support.js';

const about = (ordinal: number) => ({ clusterId, nodeId: node(ordinal).nodeId });
const removed = (ordinal: number): ClusterEvent => ({ type: 'NodeRemoved', data: about(ordinal) });
const placed = (ordinal: number, address: string): ClusterEvent => ({ type: 'NodeProvisioned', data: { ...about(ordinal), address, port: 5432 } });
const ran = (kind: string, events: ClusterEvent[], end = succeeded): ClusterEvent[] => [acceptedOperation(kind, kind), ...events, end(kind, kind)];

const BORROWED: ClusterEvent = { type: 'ServersBorrowed', data: { clusterId, nodes: 3 } };
const BEFORE: ClusterEvent[] = [...servingCluster(), placed(3, 'c'), { type: 'NodePriorityChanged', data: { ...about(3), priority: 'preferred' } }];
const UNDONE = [...BEFORE, ...ran('restore-in-place', [BORROWED, removed(3)], failed)];
const sharing = (...events: ClusterEvent[]) => existing(...BEFORE, ...ran('restore-in-place', [BORROWED, removed(3), aboutAside(reserved(4)), ...events]));

it('owes a node, and keeps its server, after an operation that was undone', () => {
  const cluster = existing(...UNDONE);
  expect([isNodeOwed(cluster), fullNodeCountOf(cluster), standbyShareOf(cluster)]).toEqual([true, 3, 1]);
  expect([keepsServer(cluster, 'c'), keepsServer(cluster, 'd'), keepsServer({ ...cluster, status: 'deleted' }, 'c')]).toEqual([true, false, false]);
  expect(whyShortOfNodes(cluster)).toEqual([expect.stringContaining('nodes add')]);
  expect(whyShortOfNodes(existing(...UNDONE, acceptedOperation('add', 'add-node')))).toEqual([]);
});

it('ends when the node is back, which has the priority of its server', () => {
  const cluster = existing(...UNDONE, ...ran('add-node', [reserved(4), placed(4, 'c')]));
  expect([cluster.borrowing, cluster.nodes.at(-1)?.priority, keepsServer(cluster, 'c')]).toEqual([undefined, 'preferred', false]);
});

it('keeps a priority that is set or asked for meanwhile', () => {
  const never: ClusterEvent = { type: 'NodePriorityChanged', data: { ...about(4), priority: 'never' } };
  const normal: ClusterEvent = { type: 'NodePriorityChanged', data: about(4) };
  const nextAfter = (change: ClusterEvent) =>
    existing(...UNDONE, ...ran('add-node', [reserved(4), placed(4, 'c'), change, removed(4), reserved(5), placed(5, 'c')])).nodes.at(-1)?.priority;
  expect([nextAfter(never), nextAfter(normal)]).toEqual(['never', undefined]);
  const asked = { ...reserved(4), data: { ...reserved(4).data, priority: 'never' } } as ClusterEvent;
  expect(existing(...UNDONE, ...ran('add-node', [asked, placed(4, 'c')])).nodes.at(-1)?.priority).toBe('never');
});

it('ends with an operation that has removed nothing', () => {
  expect(existing(...BEFORE, ...ran('restore-in-place', [BORROWED], failed)).borrowing).toBeUndefined();
});

it('does not bring back a node that a user has removed', () => {
  expect(existing(...UNDONE, ...ran('remove-node', [removed(2)])).borrowing?.nodes).toBe(2);
  expect(existing(...UNDONE, ...ran('remove-node', [], failed)).borrowing?.nodes).toBe(3);
});

it('owes nothing while the two sets have all servers, and warns only if the smaller one serves', () => {
  const swapped = sharing({ type: 'NodesSwapped', data: { clusterId, era: 1, replacedIds: [] } });
  expect([isNodeOwed(sharing()), isNodeOwed(swapped)]).toEqual([false, false]);
  expect([whyShortOfNodes(sharing()), whyShortOfNodes(swapped)]).toEqual([[], [expect.stringContaining('accept the restore')]]);
});

it('keeps the mode of a set that is down to its primary', () => {
  expect(sharing(removed(2)).mode).toBe('primary-replica');
});

import type { ClusterEvent } from './cluster.events.js';
import { CLUSTER_ID, existing, node, servingCluster } from './cluster.test-support.js';
import { byPriority, inheritedPriority, whyNonePromoted, type Priority } from './priority.js';

const set = (ordinal: number, priority?: Priority): ClusterEvent => ({
  type: 'NodePriorityChanged',
  data: { clusterId: CLUSTER_ID, nodeId: node(ordinal).nodeId, ...inheritedPriority({ priority }) },
});

it('sorts nodes by their last priority', () => {
  const { nodes } = existing(...servingCluster(), set(1, 'never'), set(2, 'never'), set(2), set(3, 'preferred'));
  expect(nodes.toSorted(byPriority).map(({ ordinal }) => ordinal)).toEqual([3, 2, 1]);
});

it('holds a failover only while every able replica is never promoted', () => {
  const { nodes } = existing(...servingCluster(), set(3, 'never'));
  const seen = (ordinal: number, condition = 'replication-broken') => ({ nodeId: node(ordinal).nodeId, condition });
  expect(whyNonePromoted(nodes, [seen(3)])).toContain(`set-priority ${node(3).name} --to normal`);
  expect(whyNonePromoted(nodes, [seen(2), seen(3)])).toBeUndefined();
  expect(whyNonePromoted(nodes, [seen(3, 'wrong-role')])).toBeUndefined();
});

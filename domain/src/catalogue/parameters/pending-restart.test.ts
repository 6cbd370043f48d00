import { CLUSTER_ID, existing, servingCluster } from '../../cluster/cluster.test-support.js';
import type { ClusterNode } from '../../cluster/cluster.shape.js';
import { healthOfNode, judgeReplicated } from '../../health/node-health.js';

it('tells the parameters that wait for a restart with the health of a node, which stays healthy', () => {
  const node: ClusterNode = { ...(existing(...servingCluster()).nodes[0] as ClusterNode), id: CLUSTER_ID, status: 'active', address: '127.0.0.1' };
  const pendingRestart = ['max_connections'];
  const seen = { reachable: true, role: 'primary', streaming: false, position: '0/1', replayLagBytes: 0, serverVersion: '18', pendingRestart } as const;
  const reading = { ...judgeReplicated(node, seen), nodeId: node.id, since: '2027-01-01T00:00:00.000Z' };
  expect(healthOfNode(node, { nodes: [reading] })).toEqual({ condition: 'healthy', since: reading.since, pendingRestart });
});

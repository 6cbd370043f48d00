import type { ClusterEndpoint } from '../cluster/cluster.shape.js';
import type { ExistingCluster } from '../cluster/cluster.state.js';
import { existing, node, servingCluster } from '../cluster/cluster.test-support.js';
import type { ControlPlaneMember } from './members.js';

export const idOf = (ordinal: number): string => node(ordinal).nodeId;

/** Node 1 is the primary. By default node 2 has the address and grants the leases. */
export const onThreeServers = (roles: Partial<ClusterEndpoint> = {}): ExistingCluster => ({
  ...existing(...servingCluster({ provider: 'ssh' })),
  endpointOnNodes: { address: '10.0.0.9' },
  endpoint: { machineId: idOf(2), address: '10.0.0.9', readWritePort: 5432, readOnlyPort: 5433, readOnlyNodeIds: [], leasedNodeId: idOf(1), ...roles },
});

/** Each member shares its server with the node of its number. */
export const membersBeside = (cluster: ExistingCluster | undefined, leader: number, ...lost: number[]): ControlPlaneMember[] =>
  [1, 2, 3].map((at) => ({
    ...{ name: `member-${at}`, address: `10.0.0.${at}`, url: `https://10.0.0.${at}:7443`, isLeader: at === leader },
    ...(cluster && { machine: { id: idOf(at), cluster } }),
    ...(lost.includes(at) && { problem: 'Patroni does not answer.' }),
  }));

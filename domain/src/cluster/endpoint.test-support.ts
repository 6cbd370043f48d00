import type { ClusterEvent } from './cluster.events.js';
import { CLUSTER_ID, node } from './cluster.test-support.js';

export const MOVING = '10.0.0.100';
export const idOf = (ordinal: number): string => node(ordinal).nodeId;

export const heldBy = (ordinal: number, type: 'EndpointProvisioned' | 'EndpointMoved' = 'EndpointMoved'): ClusterEvent => ({
  type,
  data: { clusterId: CLUSTER_ID, machineId: idOf(ordinal), address: MOVING, isMoving: true, readWritePort: 5432, readOnlyPort: 5433 },
});

/** Writes go to the first node; with a grantor, under its leases. */
export const routed = (grantor?: number, leaseToken?: number): ClusterEvent => ({
  type: 'EndpointRouted',
  data: {
    ...{ clusterId: CLUSTER_ID, readWriteNodeId: idOf(1), readOnlyNodeIds: [idOf(2), idOf(3)] },
    ...(grantor !== undefined && { leasedNodeId: idOf(1), grantorId: idOf(grantor) }),
    ...(leaseToken !== undefined && { leaseToken }),
  },
});

/** What follows the deployment of three nodes whose endpoint is a role of theirs. */
export const onNodes = (holder = 2, grantor = holder): ClusterEvent[] => [
  { type: 'EndpointChosen', data: { clusterId: CLUSTER_ID, onNodes: { address: MOVING } } },
  heldBy(holder, 'EndpointProvisioned'),
  routed(grantor),
];

/** The first node may serve under leases from either of the others. */
export const routedByBoth = (leaseToken?: number): ClusterEvent =>
  ({ type: 'EndpointRouted', data: { ...routed(undefined, leaseToken).data, grantorId: idOf(2), secondGrantorId: idOf(3) } }) as ClusterEvent;

/** As `onNodes`, with the address on the primary. */
export const onPrimary = (): ClusterEvent[] => [
  { type: 'EndpointChosen', data: { clusterId: CLUSTER_ID, onNodes: { address: MOVING, addressOn: 'primary' } } },
  heldBy(1, 'EndpointProvisioned'),
  routedByBoth(),
];

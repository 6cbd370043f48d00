import type { ClusterNodeEvent } from './cluster.events.js';
import type { ClusterEndpoint, ClusterShape } from './cluster.shape.js';
import { grantorIdOf } from './endpoint-roles.js';

export type EndpointEvent = Extract<ClusterNodeEvent, { type: `Endpoint${string}` }>;
type Routed = Extract<EndpointEvent, { type: 'EndpointRouted' }>;

/** Folds a fact about the endpoint into the cluster. */
export const evolveEndpoint = <C extends ClusterShape>(cluster: C, event: EndpointEvent): C => {
  const { endpoint, ...without } = cluster;
  switch (event.type) {
    case 'EndpointChosen': {
      const { endpointOnNodes: _, ...onMachine } = cluster;
      return (event.data.onNodes === undefined ? onMachine : { ...cluster, endpointOnNodes: event.data.onNodes }) as C;
    }
    case 'EndpointCheckSecured':
      return { ...cluster, isCheckSecured: true };
    case 'EndpointProvisioned': {
      const { clusterId: _, workerHost, ...made } = event.data;
      const pending = endpoint?.isPending && { isPending: true };
      return { ...cluster, ...(workerHost !== undefined && { workerHost }), endpoint: { ...made, ...pending, readOnlyNodeIds: [] } };
    }
    case 'EndpointClosed':
      return without as C;
    default:
      return endpoint === undefined ? cluster : { ...cluster, endpoint: changed(endpoint, event) };
  }
};

const changed = (endpoint: ClusterEndpoint, event: EndpointEvent): ClusterEndpoint => {
  switch (event.type) {
    case 'EndpointRouted': {
      const { leasedNodeId: _, grantorId: __, secondGrantorId: ___, isPending: ____, ...kept } = endpoint;
      const { clusterId: _____, ...routed } = routingIn(event);
      return { ...kept, ...routed };
    }
    case 'EndpointMoved': {
      const { addresses: _, isMoving: __, ...kept } = endpoint;
      const { clusterId: ___, ...moved } = event.data;
      // The leases stay where they are until the next routing names another grantor.
      const grantorId = grantorIdOf({ endpoint });
      const formerIds = [...(endpoint.formerHolderIds ?? []), endpoint.machineId];
      return withFormer({ ...kept, ...moved, ...(grantorId !== undefined && { grantorId }), isPending: true }, formerIds, moved.machineId);
    }
    case 'EndpointReleased':
      return withFormer(endpoint, endpoint.formerHolderIds ?? [], event.data.machineId);
    default:
      return endpoint;
  }
};

/** Adds what an event with two grantors leaves out. */
const routingIn = ({ data }: Routed): Routed['data'] => (data.secondGrantorId === undefined ? data : { ...data, leasedNodeId: data.readWriteNodeId });

const withFormer = ({ formerHolderIds: _, ...endpoint }: ClusterEndpoint, ids: readonly string[], except: string): ClusterEndpoint => {
  const formerHolderIds = [...new Set(ids)].filter((id) => id !== except);
  return formerHolderIds.length === 0 ? endpoint : { ...endpoint, formerHolderIds };
};

/** A node that is removed is not waited for any more. */
export const withoutFormerHolder = <C extends ClusterShape>(cluster: C, machineId: string): C =>
  evolveEndpoint(cluster, { type: 'EndpointReleased', data: { clusterId: cluster.id, machineId } });

/**
 * For a cluster whose facts may be out of date. Another machine may grant the leases by now, and a failover that asked the former one would not wait for them.
 * Without leases it needs the primary's machine, or a person's word.
 * @param healthyIds the nodes that were found to serve in their recorded roles
 */
export const distrustLeases = ({ id: clusterId, endpoint, endpointOnNodes }: ClusterShape, healthyIds: readonly string[]): EndpointEvent[] => {
  if (endpoint?.leasedNodeId === undefined) return [];
  const { leasedNodeId: readWriteNodeId, readOnlyNodeIds } = endpoint;
  // The watcher renews the leases of an endpoint's own machine only if its routing is pending. It must not route clients to a former primary.
  const isPending = endpoint.isPending === true || (endpointOnNodes === undefined && healthyIds.includes(readWriteNodeId));
  return [{ type: 'EndpointRouted', data: { clusterId, readWriteNodeId, readOnlyNodeIds, ...(isPending && { isPending }) } }];
};

/** True when the state already says what the event would say. */
export const isEndpointRecorded = ({ endpoint, endpointOnNodes, isCheckSecured }: ClusterShape, event: EndpointEvent): boolean => {
  switch (event.type) {
    case 'EndpointCheckSecured':
      return isCheckSecured === true;
    case 'EndpointChosen': {
      const { onNodes } = event.data;
      const isSame = (['address', 'dnsName', 'addressOn'] as const).every((field) => onNodes?.[field] === endpointOnNodes?.[field]);
      return isSame && (onNodes === undefined) === (endpointOnNodes === undefined);
    }
    case 'EndpointProvisioned':
    case 'EndpointMoved':
      return (['machineId', 'address', 'readWritePort', 'readOnlyPort'] as const).every((field) => endpoint?.[field] === event.data[field]);
    case 'EndpointRouted':
      return (
        (['readWriteNodeId', 'leasedNodeId', 'grantorId', 'secondGrantorId', 'isPending'] as const).every(
          (field) => endpoint?.[field] === routingIn(event)[field],
        ) &&
        endpoint?.readOnlyNodeIds.join() === event.data.readOnlyNodeIds.join() &&
        // That an attempt is about to change the leases must be recorded, although there are none.
        (routingIn(event).leasedNodeId !== undefined || (event.data.leaseToken ?? endpoint.leaseToken) === endpoint.leaseToken)
      );
    case 'EndpointReleased':
      return endpoint?.formerHolderIds?.includes(event.data.machineId) !== true;
    case 'EndpointClosed':
      return endpoint === undefined;
  }
};

/**
 * Keeps a paused worker from recording a grantor on which the primary no longer depends. Leases are turned on only by the attempt that
 * has turned them off last. test/model/leases.pml checks this rule.
 */
export const whyNotRouted = (cluster: ClusterShape, event: Routed): string | undefined => {
  const [{ endpoint }, data] = [cluster, routingIn(event)];
  const isOlder = data.leaseToken !== undefined && data.leaseToken < (endpoint?.leaseToken ?? 0);
  const keepsGrantors = data.grantorId === grantorIdOf(cluster) && data.secondGrantorId === endpoint?.secondGrantorId;
  const turnsOn = data.grantorId !== undefined && (data.leasedNodeId !== endpoint?.leasedNodeId || !keepsGrantors);
  const isOwn = data.leaseToken !== undefined && data.leaseToken === endpoint?.leaseToken;
  return isOlder || (turnsOn && !isOwn) ? 'Another attempt has since changed the leases.' : undefined;
};

/** Tokens are compared only within an operation: a clock may be set back between two. */
export const withoutLeaseToken = <C extends ClusterShape>(cluster: C): C => {
  if (cluster.endpoint?.leaseToken === undefined) return cluster;
  const { leaseToken: _, ...endpoint } = cluster.endpoint;
  return { ...cluster, endpoint };
};

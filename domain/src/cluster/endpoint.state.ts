import type { ClusterNodeEvent } from './cluster.events.js';
import type { ClusterEndpoint, ClusterShape } from './cluster.shape.js';
import { grantorIdOf } from './endpoint-roles.js';

export type EndpointEvent = Extract<ClusterNodeEvent, { type: `Endpoint${string}` }>;

/** Folds a fact about the endpoint into the cluster. */
export const evolveEndpoint = <C extends ClusterShape>(cluster: C, event: EndpointEvent): C => {
  const { endpoint, ...without } = cluster;
  switch (event.type) {
    case 'EndpointChosen': {
      const { endpointOnNodes: _, ...onMachine } = cluster;
      return (event.data.onNodes === undefined ? onMachine : { ...cluster, endpointOnNodes: event.data.onNodes }) as C;
    }
    case 'EndpointProvisioned': {
      const { clusterId: _, workerHost, ...made } = event.data;
      return { ...cluster, ...(workerHost !== undefined && { workerHost }), endpoint: { ...made, readOnlyNodeIds: [] } };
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
      const { leasedNodeId: _, grantorId: __, isPending: ___, ...kept } = endpoint;
      const { clusterId: ____, ...routed } = event.data;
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

const withFormer = ({ formerHolderIds: _, ...endpoint }: ClusterEndpoint, ids: readonly string[], except: string): ClusterEndpoint => {
  const formerHolderIds = [...new Set(ids)].filter((id) => id !== except);
  return formerHolderIds.length === 0 ? endpoint : { ...endpoint, formerHolderIds };
};

/** True when the state already says what the event would say. */
export const isEndpointRecorded = ({ endpoint, endpointOnNodes }: ClusterShape, event: EndpointEvent): boolean => {
  switch (event.type) {
    case 'EndpointChosen': {
      const { onNodes } = event.data;
      const isSame = onNodes?.address === endpointOnNodes?.address && onNodes?.dnsName === endpointOnNodes?.dnsName;
      return isSame && (onNodes === undefined) === (endpointOnNodes === undefined);
    }
    case 'EndpointProvisioned':
    case 'EndpointMoved':
      return (['machineId', 'address', 'readWritePort', 'readOnlyPort'] as const).every((field) => endpoint?.[field] === event.data[field]);
    case 'EndpointRouted':
      return (
        (['readWriteNodeId', 'leasedNodeId', 'grantorId', 'isPending'] as const).every((field) => endpoint?.[field] === event.data[field]) &&
        endpoint?.readOnlyNodeIds.join() === event.data.readOnlyNodeIds.join()
      );
    case 'EndpointReleased':
      return endpoint?.formerHolderIds?.includes(event.data.machineId) !== true;
    case 'EndpointClosed':
      return endpoint === undefined;
  }
};

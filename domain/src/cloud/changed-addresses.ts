import { traitsOfProvider } from '../catalogue/providers.js';
import type { ClusterNode, ClusterShape } from '../cluster/cluster.shape.js';
import type { MachineAddresses } from '../ports/machine.js';

/** Only the public address changes, so replication, leases and routing stay as they are. */
export interface AddressChange {
  clusterId: string;
  machineId: string;
  address: string;
  addresses: MachineAddresses;
}

export const changesAddresses = ({ provider }: Pick<ClusterShape, 'provider'>): boolean => traitsOfProvider(provider).changesAddresses;

/** The recorded public addresses that a stop can change, by machine id. */
export const changeableAddresses = (cluster: ClusterShape): Map<string, string> => {
  if (!changesAddresses(cluster)) return new Map();
  const { nodes, endpoint } = cluster;
  const ofEndpoint = endpoint === undefined || endpoint.isMoving === true ? [] : [[endpoint.machineId, endpoint.address] as const];
  return new Map([...ofEndpoint, ...nodes.flatMap(({ id, address }) => (address === undefined ? [] : [[id, address] as const]))]);
};

/** Holdfast cannot connect to such a node's server. */
export const certificateLacksAddress = ({ address, certificate }: ClusterNode): boolean => certificate?.names.every((name) => name !== address) === true;

export const withChangedAddress = <C extends ClusterShape>(cluster: C, { machineId, address, addresses }: AddressChange): C => {
  const { nodes, endpoint } = cluster;
  return {
    ...cluster,
    nodes: nodes.map((node) => (node.id === machineId ? { ...node, address, addresses } : node)),
    ...(endpoint?.machineId === machineId && endpoint.isMoving !== true && { endpoint: { ...endpoint, address, addresses } }),
  };
};

import { clientAddressOf } from '../cloud/private-cluster.js';
import type { ClusterEndpoint, ClusterShape } from './cluster.shape.js';
import { holderOf } from './endpoint-roles.js';

/** Where clients find an endpoint. */
export interface ClientHosts {
  /** Leads to the endpoint now. */
  readonly host: string;
  /** Only where `host` does not survive its machine: the addresses of all nodes, the holder's first. Clients try one after the other. */
  readonly all?: readonly string[];
}

/** The address that moves; or else the DNS name; or else the machine's own address, with those of all nodes if it is a node. */
export const clientHostsOf = (cluster: Pick<ClusterShape, 'nodes' | 'aside' | 'endpointOnNodes' | 'private'>, endpoint: ClusterEndpoint): ClientHosts => {
  const address = clientAddressOf(cluster, endpoint);
  if (endpoint.isMoving === true || holderOf({ ...cluster, endpoint }) === undefined) return { host: address };
  const dnsName = cluster.endpointOnNodes?.dnsName;
  if (dnsName !== undefined) return { host: dnsName };
  return { host: address, all: [...new Set([address, ...cluster.nodes.flatMap((node) => clientAddressOf(cluster, node) || [])])] };
};

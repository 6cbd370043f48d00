// Whether the address of an endpoint on nodes follows the primary. See docs/decisions/0142-endpoint-on-nodes.md.
import type { ClusterNode, ClusterShape, EndpointOnNodes } from './cluster.shape.js';

export const ADDRESS_PLACES = ['primary', 'replica'] as const;
export type AddressPlace = (typeof ADDRESS_PLACES)[number];

type Chosen = Pick<ClusterShape, 'endpointOnNodes'>;

export const followsPrimary = ({ endpointOnNodes }: Chosen): boolean => endpointOnNodes?.addressOn !== undefined;

export const addressPlaceOf = (cluster: Chosen): AddressPlace => (followsPrimary(cluster) ? 'primary' : 'replica');

/** The node on which the address belongs, if it follows the primary and one is in service. */
export const addressHomeOf = (cluster: Chosen & Pick<ClusterShape, 'nodes'>): ClusterNode | undefined =>
  followsPrimary(cluster) ? cluster.nodes.find(({ role, status }) => role === 'primary' && status === 'active') : undefined;

/** Whether the address has yet to follow the primary. During a live upgrade it stays, so that neither the switch nor a roll-back moves it. */
export const isAddressAstray = (cluster: Chosen & Pick<ClusterShape, 'nodes' | 'endpoint' | 'upgrade'>): boolean => {
  const home = addressHomeOf(cluster);
  return home !== undefined && cluster.upgrade === undefined && home.id !== cluster.endpoint?.machineId;
};

export const withAddressOn = ({ addressOn: _, ...onNodes }: EndpointOnNodes, place: AddressPlace): EndpointOnNodes =>
  place === 'primary' ? { ...onNodes, addressOn: place } : onNodes;

/** A pool in transaction mode promises that its clients survive a switchover, so the address stops following the primary unless somebody chose that. */
export const withAddressForPool = <C extends Chosen & Pick<ClusterShape, 'pool'>>(cluster: C): C => {
  const { endpointOnNodes, pool } = cluster;
  const givesWay = endpointOnNodes?.addressOn === 'primary-by-default' && pool !== undefined && pool.mode === undefined;
  return givesWay ? { ...cluster, endpointOnNodes: withAddressOn(endpointOnNodes, 'replica') } : cluster;
};

import type { ClusterShape } from '../cluster/cluster.shape.js';
import { grantorIdOf, holderOf } from '../cluster/endpoint-roles.js';
import type { NodeReading } from './node-health.js';

type Roles = Pick<ClusterShape, 'nodes' | 'aside' | 'endpoint'>;

/** A node whose server is down may have a machine that is up, and does its part for the endpoint. The endpoint's own machine has no server. */
const isLost = ({ nodes }: Roles, readings: readonly NodeReading[], machineId: string | undefined): boolean =>
  readings.some(
    ({ nodeId, condition, isSilent }) => nodeId === machineId && condition === 'unreachable' && (isSilent === true || nodes.every(({ id }) => id !== nodeId)),
  );

/** The primary, if it has closed itself since the grantor of its leases is lost, and nothing shows that it is lost too. */
export const primaryWithoutLeases = (cluster: Roles, readings: readonly NodeReading[]): string | undefined => {
  const primaryId = cluster.endpoint?.leasedNodeId;
  return isLost(cluster, readings, grantorIdOf(cluster)) && !isLost(cluster, readings, primaryId) ? primaryId : undefined;
};

/** Says what the machines that are lost mean for the address and the leases. */
export const endpointLosses = (cluster: Roles, readings: readonly NodeReading[]): string[] => {
  const { endpoint, nodes } = cluster;
  if (endpoint === undefined) return [];
  const nameOf = (machineId: string | undefined): string => nodes.find(({ id }) => id === machineId)?.name ?? "The endpoint's machine";
  const holder = holderOf(cluster);
  const closedId = primaryWithoutLeases(cluster, readings);
  const closed = `${nameOf(grantorIdOf(cluster))} grants the leases, so the primary ${nameOf(closedId)} is closed to all clients, and may only seem to be down.`;
  const formers = nodes.filter(({ id }) => endpoint.formerHolderIds?.includes(id) === true && isLost(cluster, readings, id));
  return [
    ...(holder && isLost(cluster, readings, holder.id) ? [`${holder.name} holds the cluster's address, which does not work until it has moved.`] : []),
    ...(closedId === undefined ? [] : [closed]),
    ...formers.map(({ name }) => `${name} held the cluster's address, which has moved to ${nameOf(endpoint.machineId)}.`),
  ];
};

import type { ClusterShape } from '../cluster/cluster.shape.js';
import type { ExistingCluster } from '../cluster/cluster.state.js';
import { grantorIdsOf, holderOf } from '../cluster/endpoint-roles.js';
import { maintenanceOf } from '../cluster/settings.decide.js';
import type { NodeReading } from './node-health.js';

type Roles = Pick<ClusterShape, 'nodes' | 'aside' | 'endpoint'>;

/** A node whose server is down may have a machine that is up, and does its part for the endpoint. The endpoint's own machine has no server. */
const isLost = ({ nodes }: Roles, readings: readonly NodeReading[], machineId: string | undefined): boolean =>
  readings.some(
    ({ nodeId, condition, isSilent }) => nodeId === machineId && condition === 'unreachable' && (isSilent === true || nodes.every(({ id }) => id !== nodeId)),
  );

/** The primary, if it has closed itself since every grantor of its leases is lost, and nothing shows that it is lost too. */
export const primaryWithoutLeases = (cluster: Roles, readings: readonly NodeReading[]): string | undefined => {
  const primaryId = cluster.endpoint?.leasedNodeId;
  return grantorIdsOf(cluster).every((id) => isLost(cluster, readings, id)) && !isLost(cluster, readings, primaryId) ? primaryId : undefined;
};

/** Says what the machines that are lost mean for the address and the leases. */
export const endpointLosses = (cluster: Roles, readings: readonly NodeReading[]): string[] => {
  const { endpoint, nodes } = cluster;
  if (endpoint === undefined) return [];
  const nameOf = (machineId: string | undefined): string => nodes.find(({ id }) => id === machineId)?.name ?? "The endpoint's machine";
  const holder = holderOf(cluster);
  const closedId = primaryWithoutLeases(cluster, readings);
  const grantors = grantorIdsOf(cluster).map(nameOf).join(' or ');
  const closed = `${grantors} grants the leases, so the primary ${nameOf(closedId)} is closed to all clients, and may only seem to be down.`;
  const formers = nodes.filter(({ id }) => endpoint.formerHolderIds?.includes(id) === true && isLost(cluster, readings, id));
  return [
    ...(holder && isLost(cluster, readings, holder.id) ? [`${holder.name} holds the cluster's address, which does not work until it has moved.`] : []),
    ...(closedId === undefined ? [] : [closed]),
    ...readings.flatMap(({ addressProblem }) => addressProblem ?? []),
    ...formers.map(({ name }) => `${name} held the cluster's address, which has moved to ${nameOf(endpoint.machineId)}.`),
  ];
};

/** Whether an endpoint on nodes has a node to go to, and no failover comes first. */
export const canMoveEndpoint = (cluster: Roles, readings: readonly NodeReading[]): boolean => {
  const lost = cluster.nodes.filter(({ id }) => isLost(cluster, readings, id));
  return holderOf(cluster) !== undefined && lost.length < cluster.nodes.length && lost.every(({ role }) => role !== 'primary');
};

/** What happens about a lost holder, grantor or endpoint machine, and what to run otherwise. */
export const adviceForEndpoint = (cluster: ExistingCluster, now?: Date): string => {
  const { id, name, busyWith } = cluster;
  const command = `./holdfast clusters replace-endpoint ${name}`;
  const maintenance = holderOf(cluster) === undefined ? now && maintenanceOf(cluster, id, now) : undefined;
  if (maintenance !== undefined) return `The cluster is in maintenance until ${maintenance.until}, so nothing replaces the endpoint. Run: ${command}`;
  if (busyWith !== undefined) {
    const watch = `./holdfast operations watch ${busyWith.operationId}`;
    return `${busyWith.kind} is running. Unless it replaces the endpoint, it will be cancelled soon if it can be undone. To follow it: ${watch}`;
  }
  return holderOf(cluster) === undefined
    ? `Its replacement starts automatically within a minute. To start now: ${command}`
    : `Another node takes over the address and the leases within seconds. If none does: ${command}`;
};

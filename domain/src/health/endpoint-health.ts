import { grantorCandidates, grantorIdsOf, grantorsOf, grantorsWanted, holderCandidates, holderOf } from '../cluster/endpoint-roles.js';
import { isAddressAstray } from '../cluster/address-place.js';
import type { ExistingCluster } from '../cluster/cluster.state.js';
import { hasManagedFailover } from '../cluster/topology.js';
import type { NodeReading } from './node-reading.js';

/** A failover moves the address off a lost primary. If none has done so within this time, it moves for the readers' sake. */
const FAILOVER_FIRST_MS = 30_000;
/** Machines that are found silent within this time may share one fault, and come back together. */
const SAME_FAULT_MS = 2_000;

const readingOf = (readings: readonly NodeReading[], id: string | undefined): NodeReading | undefined => readings.find(({ nodeId }) => nodeId === id);

const silentAmong = (readings: readonly NodeReading[], id: string | undefined): NodeReading | undefined => {
  const reading = readingOf(readings, id);
  return reading?.condition === 'unreachable' && reading.isSilent === true ? reading : undefined;
};

const primaryIdOf = ({ nodes }: ExistingCluster): string | undefined => nodes.find(({ role }) => role === 'primary')?.id;

/** The ids of the nodes whose machines answer nothing. */
export const silentNodeIds = (readings: readonly NodeReading[]): string[] => readings.flatMap(({ nodeId }) => silentAmong(readings, nodeId)?.nodeId ?? []);

/** The ids of the nodes whose machines were silent already while the primary, which is now unreachable, still served. */
export const lostBeforePrimary = (cluster: ExistingCluster, readings: readonly NodeReading[]): string[] => {
  const primary = readingOf(readings, primaryIdOf(cluster));
  if (primary?.condition !== 'unreachable') return [];
  return silentNodeIds(readings.filter(({ since }) => Date.parse(since) < Date.parse(primary.since) - SAME_FAULT_MS));
};

/** Returns the reading of a node that grants leases and is lost. Another may still grant them, but no failover can end them. */
export const lostGrantor = (cluster: ExistingCluster, readings: readonly NodeReading[]): NodeReading | undefined =>
  grantorsOf(cluster).flatMap(({ id }) => silentAmong(readings, id) ?? [])[0];

/** Returns the reading of a lost machine that clients depend on: the endpoint's own, the holder, or a grantor if none is left. A lost primary is not meant. */
export const lostEndpoint = (cluster: ExistingCluster, readings: readonly NodeReading[]): NodeReading | undefined => {
  const holder = holderOf(cluster);
  const ofMachine = readingOf(readings, cluster.endpoint?.machineId);
  if (holder === undefined && ofMachine?.condition === 'unreachable') return ofMachine;
  const isGranted = grantorsOf(cluster).some(({ id }) => silentAmong(readings, id) === undefined);
  return silentAmong(readings, holder?.id === primaryIdOf(cluster) ? undefined : holder?.id) ?? (isGranted ? undefined : lostGrantor(cluster, readings));
};

/** Whether clients of an endpoint on nodes, or the next failover, wait for something that replace-endpoint can do now. */
export const needsEndpointMoved = (cluster: ExistingCluster, readings: readonly NodeReading[], now: Date): boolean => {
  const { endpoint } = cluster;
  const isPrimarySilent = silentAmong(readings, primaryIdOf(cluster)) !== undefined;
  const holder = silentAmong(readings, endpoint?.machineId);
  if (holder === undefined) return !isPrimarySilent && (endpoint?.isPending === true || lostGrantor(cluster, readings) !== undefined);
  const hasSuccessor = holderCandidates(cluster, silentNodeIds(readings)).length > 0;
  return hasSuccessor && (holder.nodeId !== primaryIdOf(cluster) || now.getTime() - Date.parse(holder.since) >= FAILOVER_FIRST_MS);
};

/** Whether a healthy primary depends on one grantor although it should have two, and a second one's machine is up. */
export const needsSecondGrantor = (cluster: ExistingCluster, readings: readonly NodeReading[]): boolean => {
  const [primary, presentIds] = [readingOf(readings, cluster.endpoint?.leasedNodeId), grantorIdsOf(cluster)];
  if (primary?.condition !== 'healthy' || presentIds.length >= grantorsWanted(cluster)) return false;
  const candidates = grantorCandidates(cluster, primary.nodeId, [...presentIds, ...silentNodeIds(readings)]);
  return readings.some(({ nodeId, condition }) => condition !== 'unknown' && candidates.some(({ id }) => id === nodeId));
};

/** Whether the address is missing or astray, a former holder is back and must be closed, or a primary without leases could have them again. */
export const needsEndpointTidied = (cluster: ExistingCluster, readings: readonly NodeReading[]): boolean => {
  const { endpoint } = cluster;
  const isHealthy = (id: string | undefined): boolean => readingOf(readings, id)?.condition === 'healthy';
  if (endpoint === undefined || holderOf(cluster) === undefined) return false;
  const primaryId = primaryIdOf(cluster);
  // Beside a primary that does not serve, the operation would only be in the way of a failover.
  if (primaryId !== undefined && !isHealthy(primaryId)) return false;
  if (isAddressAstray(cluster)) return true;
  // A cloud's address is moved without the lock.
  if (cluster.cloud === undefined && readingOf(readings, endpoint.machineId)?.addressProblem !== undefined) return true;
  if (endpoint.formerHolderIds?.some((id) => readingOf(readings, id) !== undefined && silentAmong(readings, id) === undefined) === true) return true;
  // Nodes that are set aside have no readings, so only an attempt shows whether they are back.
  if (cluster.aside?.nodes.some(({ id }) => endpoint.formerHolderIds?.includes(id)) === true) return true;
  return (
    primaryId !== undefined &&
    hasManagedFailover(cluster) &&
    endpoint.leasedNodeId === undefined &&
    grantorCandidates(cluster, primaryId).some(({ id }) => isHealthy(id))
  );
};

/** Whether a node is back that still admits the wrong clients: it has a former allowlist, or is a primary that an upgrade may have left fenced. */
export const hasWorkLeft = (cluster: ExistingCluster, readings: readonly NodeReading[]): boolean =>
  readings.some(({ nodeId, condition }) =>
    cluster.upgrade?.isUnsettled === true && nodeId === primaryIdOf(cluster)
      ? ['healthy', 'wrong-role'].includes(condition)
      : condition === 'healthy' && cluster.withFormerRules?.includes(nodeId) === true,
  );

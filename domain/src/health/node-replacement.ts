// When the watcher replaces a lost node.
import { isCloudProvider } from '../catalogue/providers.js';
import type { ClusterNode } from '../cluster/cluster.shape.js';
import type { ExistingCluster } from '../cluster/cluster.state.js';
import { maintenanceOf, replaceAfterMsOf } from '../cluster/settings.decide.js';
import { topologyOf } from '../cluster/topology.js';
import { waitsForDisk } from './disk-health.js';
import type { NodeReading } from './node-reading.js';
import { ignoringLag } from './replica-lag.js';

/** Whether add-node can replace a node of this role on every provider. */
export const isReplaceable = ({ role }: ClusterNode): boolean => role === 'member' || role === 'shard-replica';
export const canBeReplaced = ({ provider }: Pick<ExistingCluster, 'provider'>, node: ClusterNode): boolean =>
  isReplaceable(node) || (node.role === 'replica' && isCloudProvider(provider));

/**
 * The member or replica that shall be replaced now. Each node must be healthy or lost for long enough, and none in maintenance. The healthy ones
 * must include every primary, or be the majority of the group. For peers, see `neededPeerReplacement`.
 */
export const neededReplacement = (cluster: ExistingCluster, readings: readonly NodeReading[], now: Date): { readonly replace: string } | undefined => {
  const { nodes } = cluster;
  const afterMs = replaceAfterMsOf(cluster) ?? 0;
  // A new node would get the same data, and run out of room too.
  if (afterMs === 0 || readings.some(waitsForDisk) || nodes.some(({ id }) => maintenanceOf(cluster, id, now) !== undefined)) return undefined;
  const seen = ignoringLag(readings);
  const seenAs = (is: (reading: NodeReading) => boolean): ClusterNode[] =>
    nodes.filter(({ id }) => seen.some((reading) => reading.nodeId === id && is(reading)));
  const healthy = seenAs(({ condition, isDemoted }) => condition === 'healthy' && isDemoted !== true);
  // Somebody works on a drained node. Beside one with wrong data, the lost node may have had the right data.
  const lost = seenAs(({ condition, since }) => condition === 'unreachable' && now.getTime() - Date.parse(since) >= afterMs).filter(
    (node) => canBeReplaced(cluster, node) && node.drained !== true && (isReplaceable(node) || !seenAs(({ isDown }) => isDown === true).includes(node)),
  );
  const hasQuorum = !topologyOf(cluster).allTakeWrites || healthy.length * 2 > nodes.length;
  const isAllowed = hasQuorum && healthy.length + lost.length === nodes.length && healthy.every(({ differs }) => differs === undefined);
  return isAllowed && lost[0] !== undefined ? { replace: lost[0].name } : undefined;
};

// Which replicas may acknowledge the commits of a synchronous cluster. See docs/decisions/0066-replicas-in-doubt.md.
import type { EngineSpec } from '../catalogue/engine-traits.js';
import type { ClusterEvent } from '../cluster/cluster.events.js';
import type { ClusterNode, ClusterShape } from '../cluster/cluster.shape.js';
import { confirmsCommits } from '../cluster/sync-policy.js';
import { silentNodeIds } from './endpoint-health.js';
import type { NodeReading } from './node-reading.js';
import { ignoringLag } from './replica-lag.js';

/** A replica that returns sooner acknowledges commits again without Holdfast. */
const EXCLUDE_AFTER_MS = 30_000;

export const canExcludeReplicas = ({ traits }: EngineSpec, cluster: ClusterShape): boolean =>
  traits.listsSyncReplicas === true && confirmsCommits(cluster) && cluster.hasSoleCopy !== true;

const healthyOf = ({ nodes }: ClusterShape, readings: readonly NodeReading[], role: ClusterNode['role']): ClusterNode[] => {
  const healthyIds = ignoringLag(readings).flatMap(({ nodeId, condition }) => (condition === 'healthy' ? [nodeId] : []));
  return nodes.filter((node) => node.role === role && node.status === 'active' && node.differs === undefined && healthyIds.includes(node.id));
};

/**
 * The ids of the replicas that shall acknowledge no commits: none if no other could, so that the first to return ends the outage.
 * Undefined if that is so already, or cannot be changed now.
 */
export const replicasToExclude = (spec: EngineSpec, cluster: ClusterShape, readings: readonly NodeReading[], now: Date): string[] | undefined => {
  if (!canExcludeReplicas(spec, cluster) || healthyOf(cluster, readings, 'primary').length === 0) return undefined;
  const silentIds = silentNodeIds(readings.filter(({ since }) => now.getTime() - Date.parse(since) >= EXCLUDE_AFTER_MS));
  const lost = healthyOf(cluster, readings, 'replica').length === 0 ? [] : cluster.nodes.filter(({ id }) => silentIds.includes(id));
  // A failover does not ask the other fenced ones anyway.
  const ids = lost.filter(({ status, returning }) => status === 'active' || returning).map(({ id }) => id);
  return cluster.nodes.every(({ id, quorum }) => quorum === (ids.includes(id) ? 'excluded' : undefined)) ? undefined : ids;
};

/** Whether a node is to acknowledge commits again, or else a lost one is to stop. */
export const neededQuorumChange = (...seen: Parameters<typeof replicasToExclude>): 'admit' | 'exclude' | undefined => {
  const [ids, { nodes }] = [replicasToExclude(...seen), seen[1]];
  return ids && (nodes.some(({ id, quorum }) => quorum !== undefined && !ids.includes(id)) ? 'admit' : 'exclude');
};

/** For when an excluded replica may be admitted without a fact: before a new policy, or if the facts come from a backup. */
export const distrustExclusions = ({ id: clusterId, nodes }: ClusterShape): ClusterEvent[] =>
  nodes.filter(({ quorum }) => quorum === 'excluded').map(({ id: nodeId }) => ({ type: 'NodeQuorumChanged', data: { clusterId, nodeId, quorum: 'unknown' } }));

/** Whether commits wait although a replica is healthy, since it has not been admitted again. */
export const waitsForAdmission = (cluster: ClusterShape, readings: readonly NodeReading[]): boolean => {
  const replicas = healthyOf(cluster, readings, 'replica');
  return replicas.length > 0 && replicas.every(({ quorum }) => quorum === 'excluded');
};

// Whether a cluster's roles and the faults of its nodes keep clients from writing.
import type { ClusterNode, ClusterShape } from '../cluster/cluster.shape.js';
import type { Cluster } from '../cluster/cluster.state.js';
import { holderOf } from '../cluster/endpoint-roles.js';
import { confirmsCommits } from '../cluster/sync-policy.js';
import { topologyOf } from '../cluster/topology.js';
import { watchedNodes, type NodeCondition } from '../health/node-health.js';
import { writerOf } from '../migration/migration.state.js';
import type { EventReference } from './outage.js';

/** What the watcher has recorded of a node or machine that is not healthy. */
export interface Fault {
  readonly name: string;
  readonly condition: NodeCondition;
  readonly since: string;
  readonly event: EventReference;
}

/** Why clients cannot write. Without faults, an operation has brought that about. */
export interface Obstacle {
  readonly cause: string;
  readonly faults: readonly Fault[];
}

/** A standby, and the target of a migration before its cut-over, are not meant to take writes. */
export const isMeantForWrites = (cluster: ClusterShape): boolean =>
  ['running', 'stopped'].includes(cluster.status) && cluster.standby === undefined && writerOf(cluster) !== 'source';

export const obstacleOf = (cluster: Cluster, faultOf: (id: string) => Fault | undefined): Obstacle | undefined => {
  if (cluster.status === 'absent' || !isMeantForWrites(cluster)) return undefined;
  if (cluster.status === 'stopped') return { cause: 'The cluster was stopped.', faults: [] };
  const nodes = watchedNodes(cluster);
  const faultsOf = (some: readonly ClusterNode[], harmless: readonly string[]): Fault[] =>
    some.flatMap(({ id }) => faultOf(id) ?? []).filter(({ condition }) => !harmless.includes(condition));
  const endpoint = holderOf(cluster) === undefined ? faultOf(String(cluster.endpoint?.machineId)) : undefined;
  if (endpoint !== undefined) return { cause: 'The machine of the endpoint was unreachable.', faults: [endpoint] };
  if (topologyOf(cluster).allTakeWrites) {
    const down = faultsOf(nodes, ['lagging']);
    return down.length === nodes.length ? { cause: 'No member took writes.', faults: down } : undefined;
  }
  const primaries = nodes.filter(({ role }) => role === topologyOf(cluster).roles.primary);
  // A successor may still be recorded with what was wrong with it as a replica.
  const [lost] = faultsOf(primaries, ['lagging', 'replication-broken']);
  if (lost !== undefined) return { cause: `The primary ${lost.name} was not healthy (${lost.condition}).`, faults: [lost] };
  const fenced = primaries.find(({ status }) => status === 'fenced');
  if (fenced !== undefined) return { cause: `The primary ${fenced.name} was fenced.`, faults: [] };
  const replicas = nodes.filter(({ role }) => role === 'replica');
  const able = replicas.filter(({ status, returning }) => status === 'active' || returning);
  const away = faultsOf(able, ['lagging']);
  const isWaiting = confirmsCommits(cluster) && replicas.length > 0 && away.length === able.length;
  return isWaiting ? { cause: 'Synchronous commits had no replica to acknowledge them.', faults: away } : undefined;
};

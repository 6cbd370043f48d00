// Peers are copied side by side, so data that moves between them meanwhile could be in none of the copies.
import { MOVING_DATA, type ExistingCluster } from '../cluster/cluster.state.js';
import { topologyOf } from '../cluster/topology.js';

/** The ids of the recent operations that move data between peers, sorted. Those that were undone have moved data too. */
export const memberChangesOf = (cluster: ExistingCluster): string[] =>
  Object.values(cluster.operations)
    .flatMap(({ id, kind }) => (topologyOf(cluster).dataPlacedBy === 'servers' && MOVING_DATA.includes(kind) ? id : []))
    .sort();

/** Whether such an operation ran at any time between two states of a cluster. With one state: whether one runs. */
export const overlapsMemberChange = (before: ExistingCluster, after = before): boolean =>
  memberChangesOf(after).some((id) => (before.operations[id]?.outcome ?? 'running') === 'running');

// How events change a cluster's nodes.
import { withoutFormerPrimary } from '../standby/standby.state.js';
import type { ClusterNodeEvent } from './cluster.events.js';
import type { ClusterNode, ClusterShape } from './cluster.shape.js';
import { topologyOf } from './topology.js';

export const patchNode = <C extends ClusterShape>(cluster: C, nodeId: string, patch: Partial<ClusterNode>, ...cleared: (keyof ClusterNode)[]): C => ({
  ...cluster,
  nodes: cluster.nodes.map((node) => {
    if (node.id !== nodeId) return node;
    const rest = { ...node };
    for (const name of cleared) Reflect.deleteProperty(rest, name);
    return { ...rest, ...patch };
  }),
});

/** Wrong data stays wrong unless it is copied again. A standby's node keeps its role. */
export const rejoined = <C extends ClusterShape>(cluster: C, { nodeId, way, kept }: Extract<ClusterNodeEvent, { type: 'NodeRejoined' }>['data']): C => {
  const stillDiffers = way !== 'clone' && cluster.nodes.find(({ id }) => id === nodeId)?.differs === 'data';
  return patchNode(
    withoutFormerPrimary(cluster, nodeId),
    nodeId,
    { ...(cluster.standby === undefined && { role: 'replica' }), status: 'active', ...(kept && { kept }), ...(stillDiffers && { differs: 'data' }) },
    'returning',
    'differs',
  );
};

export const spread = <C extends ClusterShape>(cluster: C, slots: readonly { nodeId: string; count: number }[]): C => ({
  ...cluster,
  nodes: cluster.nodes.map(({ slots: _, ...node }) => {
    const count = slots.find(({ nodeId }) => nodeId === node.id)?.count;
    return count === undefined ? node : { ...node, slots: count };
  }),
});

export const promoted = <C extends ClusterShape>(cluster: C, { nodeId, demotedId }: { nodeId: string; demotedId: string }): C => {
  const { roles } = topologyOf(cluster);
  // A primary is never drained, and its data is authoritative.
  const demoted = patchNode(handSlots(patchNode(cluster, nodeId, {}, 'drained', 'differs'), demotedId, nodeId), demotedId, { role: roles.replica });
  // The new primary has its own list of acknowledging replicas.
  const nodes = demoted.nodes.map((node): ClusterNode => (node.quorum === undefined ? node : { ...node, quorum: 'unknown' }));
  return patchNode({ ...demoted, nodes }, nodeId, { role: roles.primary });
};

/** Transfers the slot count to the new primary of the same shard. */
const handSlots = <C extends ClusterShape>(cluster: C, from: string, to: string): C =>
  spread(
    cluster,
    cluster.nodes.flatMap(({ id, slots }) => (slots === undefined ? [] : [{ nodeId: id === from ? to : id, count: slots }])),
  );

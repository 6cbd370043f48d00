import {
  howToAllowPromotion,
  inheritedPriority,
  mayBePromoted,
  PRIORITIES,
  replicasOf,
  topologyOf,
  type ClusterNode,
  type ClusterShape,
  type Refusal,
} from '@holdfast/domain';
import { operation } from '../../lib/operation.js';
import { conflict } from '../../lib/plan-operation.js';

export const PRIORITY_FIELD = {
  type: 'choice',
  of: PRIORITIES,
  description: '`preferred`: chosen first when a new primary is needed. `never`: not promoted, although it still acknowledges commits and serves reads.',
} as const;

/** Changes no server. It takes the cluster's lock so that no running operation has chosen its next primary by the former priority. */
export const setPriority = operation({
  name: 'set-priority',
  summary: 'Sets whether a node is preferred as the primary, or is never promoted. The present primary stays.',
  route: 'POST /v1/clusters/{cluster}/nodes/{node}/priority',
  permission: 'node.set-priority',
  command: 'nodes set-priority <node>',
  examples: ['shop-2 --to preferred', 'shop-3 --to never --reason "for reports"', 'shop-3 --to normal'],
  confirm: false,
  duringMigration: 'always',
  evenWhenStopped: true,
  input: { to: { ...PRIORITY_FIELD, required: true, example: 'never' } },
  refuse: ({ cluster }) => refusePriorities(cluster),
  changes: ({ node, input: { to } }) => [{ name: `priority of ${node.name}`, from: node.priority ?? 'normal', to }],
  runbook: ({ cluster, node, input: { to }, forwardStep }) => {
    forwardStep('publish', {
      title: `Record that the priority of ${node.name} is ${to}.`,
      deadline: '1m',
      do: ({ record }) => record({ type: 'NodePriorityChanged', nodeId: node.id, ...inheritedPriority({ priority: to }) }),
    });
    const isPrimary = node.role === 'primary';
    const isLast = !isPrimary && !replicasOf(cluster).some((other) => other.id !== node.id && mayBePromoted(other));
    const warnings = {
      preferred: !isPrimary && `The primary does not change now. For that, run ./holdfast nodes promote ${node.name}`,
      normal: false as const,
      never: isPrimary ? `${node.name} stays the primary until you promote another node.` : isLast && { danger: 'No replica will be left that can take over.' },
    }[to];
    const { priority: _, ...unranked } = node;
    return {
      nodesTouched: [node],
      becomes: { nodes: cluster.nodes.map((each) => (each.id === node.id ? { ...unranked, ...inheritedPriority({ priority: to }) } : each)) },
      dataAtRisk: 'Nothing.',
      warnings: warnings === false ? [] : [warnings],
      undo: 'Set the former priority again.',
    };
  },
});

export const refusePriorities = (cluster: ClusterShape): Refusal | undefined =>
  topologyOf(cluster).hasOnePrimary
    ? undefined
    : conflict('no-failover-here', `Cluster ${cluster.name} is ${cluster.mode}: its servers handle failover themselves, so its nodes have no priorities.`);

export const refuseNeverPromoted = (node: ClusterNode): Refusal | undefined =>
  mayBePromoted(node) ? undefined : conflict('never-promoted', `${node.name} has the priority never. To change that: ${howToAllowPromotion(node.name)}`);

export const preferenceWarnings = (old: ClusterNode, successor: ClusterNode): string[] =>
  old.priority === 'preferred' && successor.priority !== 'preferred'
    ? [`${old.name} is preferred, but does not become the primary again by itself. For that, run ./holdfast nodes promote ${old.name}`]
    : [];

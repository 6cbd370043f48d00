import { findNode, type ClusterNode, type ClusterShape, type NodeRole, type OperationPlan, type PlannedStep } from '@holdfast/domain';
import { ENGINES } from '@holdfast/engines/specs';
import type { OperationWorkflowInput } from '../contracts/operation-workflow.js';
import type { ListedStep } from './plan-operation.js';

/**
 * Lets operations accepted before version 0.2 finish. Their facts carry no cluster, so it is reconstructed from the plan's `subjects`.
 * Remove this when no such operation can still be running.
 */
interface OldPlan extends OperationPlan {
  readonly mode?: 'multi-primary' | 'sharded';
  readonly subjects?: readonly { nodeId: string; name: string; ordinal: number; role: NodeRole; shard?: number; size: string; target: boolean }[];
}

export const clusterOf = ({ cluster, clusterId, clusterName, kind, plan, input }: OperationWorkflowInput): ClusterShape => {
  if (cluster !== undefined) return cluster;
  const { subjects = [], mode = 'primary-replica', steps } = plan as OldPlan;
  const makesNodes = kind === 'deploy-cluster' || kind === 'add-node';
  const size = subjects.find(({ target }) => target)?.size ?? '';
  const nodes = subjects
    .filter(({ target }) => !(makesNodes && target))
    .map(({ nodeId: id, size: sizeOfNode, target: _, ...node }): ClusterNode => ({ id, ...node, plan: sizeOfNode, status: 'active' }));
  return {
    ...{ id: clusterId, name: clusterName, generation: 1, version: '', provider: '', region: '', plan: size, supportLevel: 1, terminationProtection: false, autoFailover: true, maxLossBytes: 0, failoversPerHour: 0 },
    status: kind === 'deploy-cluster' ? 'deploying' : 'running',
    engine: ENGINES.find(({ traits }) => traits?.shortName === subjects[0]?.name.split('-')[0])?.id ?? '',
    mode,
    replication: steps.some(({ name }) => name.endsWith('sync-policy')) ? 'sync' : 'async',
    nodes,
    nodesEverReserved: Math.min(...subjects.filter(({ target }) => makesNodes && target).map(({ ordinal }) => ordinal), Infinity) - 1,
    // A new shard gets as many replicas as it was planned with.
    replicasPerShard: subjects.filter(({ target, role, shard }) => target && role === 'shard-replica' && shard === subjects.find((other) => other.target)?.shard).length,
    ...(kind === 'deploy-cluster' ? { ...(input as ClusterShape), nodes } : {}),
  };
};

/** Steps that have another name now. */
export const NEW_NAMES: Readonly<Record<string, string>> = { 'reserve-node': 'reserve-nodes', 'provision-machine': 'provision-machines' };

/** A step that older plans have, and no runbook lists any more: `wait-for-log` has become part of `fence-primary`. */
export const formerStep = (planned: PlannedStep, cluster: ClusterShape, results: ReadonlyMap<string, unknown>): ListedStep | undefined => {
  const candidate = findNode(cluster, planned.nodes.at(-1) ?? '');
  if (planned.name !== 'wait-for-log' || candidate === undefined) return undefined;
  return { planned, skippable: false, do: ({ engine }) => engine.waitForLogPosition(candidate.id, (results.get('fence-primary') as { logPosition: string }).logPosition) };
};

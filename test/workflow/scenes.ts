import { clusterToPlan, makesCluster, type Cluster, type ClusterEvent, type DeployClusterInput, type OperationPlan, type OperationRequest, type PlannedStep } from '@holdfast/domain';
import { isAboutNode, OPERATIONS, planOperation } from '@holdfast/workflows/operations';
import { acceptedOperation, CLUSTER_ID, clusterFor, deployInput, existing, newClusterInput, node as nodeAt, requestedCluster, requiredOf } from '../../domain/src/cluster/cluster.test-support.js';
import type { Request } from './harness.js';

type Shape = Partial<DeployClusterInput>;

/** Engines that have the mode, so that plans are made as for users. */
const ENGINES = { 'multi-primary': { engine: 'mariadb', version: '10.11' }, sharded: { engine: 'valkey', version: '9' } } as const;
const engineOf = ({ mode }: Shape): Shape => (mode === 'multi-primary' || mode === 'sharded' ? ENGINES[mode] : {});

/**
 * The request for an operation on a cluster of this shape.
 * @param input more fields of the input @param target ordinal of the node that it is about @param later events that follow the deployment
 */
export const requestFor = (kind: string, shape: Shape = {}, input: object = {}, target = 2, later: readonly ClusterEvent[] = []): Request => {
  const full = { ...engineOf(shape), ...shape };
  const deploys = makesCluster(kind);
  const operation = OPERATIONS.find(({ name }) => name === kind);
  const before = deploys ? [] : [...clusterFor(kind, full), ...later];
  const cluster: Cluster = deploys ? { status: 'absent' } : existing(...before);
  const node = cluster.status === 'absent' ? undefined : cluster.nodes[target - 1];
  const about = operation?.route.includes('{node}') ? { nodeId: node?.id, confirm: node?.name } : { confirm: 'orders' };
  const request: OperationRequest = { kind, input: deploys ? newClusterInput(kind, full) : { ...about, ...input } };
  const context = { clusterId: CLUSTER_ID, generation: 1, offer: { engineVersions: [deployInput(full).version] } };
  const result = planOperation(cluster, request, context);
  if (!result.planned) throw new Error(`${kind} has no plan: ${result.refusal.detail}`);
  return {
    input: {
      ...{ clusterId: CLUSTER_ID, clusterName: 'orders', kind, actor: 'token:admin', reason: 'A test.', input: request.input, plan: result.plan },
      ...{ cluster: clusterToPlan(cluster, request, context), acceptedVersion: 7 },
    },
    history: (operationId): readonly ClusterEvent[] =>
      deploys ? [...requestedCluster(full).slice(0, 1), acceptedOperation(operationId, kind)] : [...before, acceptedOperation(operationId, kind)],
  };
};

/** One way in which an operation can run. */
export interface Scene {
  /** Such as `remove-node whole-shard of 4 shards`. */
  readonly name: string;
  readonly request: Request;
  /** Another scene has its steps, so it needs no faults and no history of its own. */
  readonly brief: boolean;
}

const SHAPES: Readonly<Record<'replicated' | 'groups' | 'sharded', readonly (readonly [string, Shape])[]>> = {
  replicated: [
    ['3 synchronous nodes', { nodes: 3, replication: 'sync' }],
    ['2 nodes', { nodes: 2 }],
    ['2 nodes that not everybody reaches', { nodes: 2, allowlist: ['203.0.113.0/24'] }],
  ],
  groups: [['4 members', { mode: 'multi-primary', nodes: 4 }]],
  sharded: [['4 shards', { mode: 'sharded', shards: 4, replicasPerShard: 2, nodes: 12 }]],
};

/** What is said where a field of this type is tried: parameters that the engine of the shape has. */
const samplesFor = (shape: Shape): Readonly<Record<string, unknown>> => {
  const parameter = { 'multi-primary': 'long_query_time', sharded: 'hz' }[String(shape.mode)] ?? 'jit';
  return { flag: true, pairs: { [parameter]: '1' }, texts: [parameter] };
};

/**
 * Every operation with each of its flags, on clusters of a sort, as far as there is a plan. They follow from the declarations, so a new operation
 * is tested without anything written here.
 */
export const scenesOf = (sort: keyof typeof SHAPES): Scene[] => {
  const tried = new Set<string>();
  return SHAPES[sort].flatMap(([words, shape], index) => {
    const samples = samplesFor(shape);
    return OPERATIONS.flatMap((operation) => {
      const flags = Object.entries(operation.input).flatMap(([name, field]) => (field.type in samples ? [{ [name]: samples[field.type] }] : field.type === 'choice' ? [{ [name]: field.of[0] }] : []));
      const required = requiredOf(operation.input);
      // On the first shape alone: on others flags do nothing else.
      const inputs = makesCluster(operation.name) || index > 0 ? [{}] : [{}, ...('shard' in operation.input ? [{ shard: 2 }] : []), ...(operation.name === 'rotate-credentials' ? [{ graceMs: 0 }] : []), ...('replace' in operation.input ? [{ replace: nodeAt(2).nodeId }] : []), ...flags];
      // The second node is a replica or a member; some operations do something else with a primary.
      const cases = inputs.flatMap((input) => (shape.mode !== 'multi-primary' && isAboutNode(operation) ? [{ input, target: 2 }, { input, target: 1 }] : [{ input, target: 2 }]));
      return cases.flatMap(({ input, target }) => {
        const flag = Object.keys(input).map((name) => ` ${name.replaceAll(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)}`);
        try {
          // A resync has the same steps for each node: one of the many replicas of shards is enough.
          const one = operation.name === 'resync-cluster' && shape.mode === 'sharded' ? { node: nodeAt(2).nodeId } : {};
          const request = requestFor(operation.name, shape, { ...(makesCluster(operation.name) ? {} : required), ...one, ...input }, target);
          const steps = `${operation.name}: ${namesOf(request.input.plan.steps).join()}`;
          // A flag that adds no step and takes none away changes nothing of what happens when one fails. An undeletion has every step of a restore.
          const brief = index > 0 || operation.name === 'restore-backup' || tried.has(steps);
          // A rolling change has many steps, and its flags only give consent.
          if (index === 0 && tried.has(steps) && steps.includes('finish-rolling')) return [];
          tried.add(steps);
          return [{ name: `${operation.name}${flag.join('')} of ${target === 1 ? 'the primary of ' : ''}${words}`, request, brief }];
        } catch (error) {
          if (error instanceof Error && error.message.includes('has no plan')) return [];
          throw error;
        }
      });
    });
  });
};

/** The plan with another deadline for one step. */
export const withDeadline = (plan: OperationPlan, step: string, deadlineMs: number): OperationPlan => ({
  ...plan,
  steps: plan.steps.map((planned) => (planned.name === step ? { ...planned, deadlineMs } : planned)),
});

export const namesOf = (steps: readonly PlannedStep[]): string[] => steps.map((step) => step.name);
export const upTo = (plan: OperationPlan, step: string): PlannedStep[] => plan.steps.slice(0, plan.steps.findIndex((planned) => planned.name === step) + 1);

/** Names of the steps to undo once the last of these was begun, in the order of their undo. */
export const undoOrder = (steps: readonly PlannedStep[]): string[] => namesOf(steps.filter((step) => 'how' in step.undo)).reverse();

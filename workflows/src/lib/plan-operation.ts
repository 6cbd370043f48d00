import {
  clusterToPlan,
  conflict,
  findNode,
  makesCluster,
  supplyRefusal,
  writerOf,
  type Cluster,
  type ClusterNode,
  type ClusterShape,
  type Fault,
  type OperationContext,
  type OperationPlan,
  type OperationRequest,
  type PlannedStep,
  type PlanReview,
  type Redesign,
  type Refusal,
  type Warning,
  isRehearsal,
} from '@holdfast/domain';
import type { Duration, ForwardStep, Given, Operation, RunbookSummary, StepResult, StepUndo } from './operation.js';
import { rotationRefusal } from './during-rotation.js';
import { upgradeRefusal } from './during-upgrade.js';
import { cloudFieldFault, withCosts } from './plan-costs.js';
import { standbyRefusal, standbyWarnings } from './with-standbys.js';
import { planHosts } from './plan-hosts.js';
import { asDanger, hashedSentences, redesignOf, reviewOf } from './plan-review.js';

/** What an operation would do, or why it cannot be done now. */
export type PlanResult =
  | { readonly planned: true; readonly plan: OperationPlan; readonly review: PlanReview; readonly redesign?: Redesign | undefined }
  | { readonly planned: false; readonly refusal: Refusal };

/** Makes the plan of an operation on the cluster as it is now. Takes no lock and changes nothing. */
export const makePlan = (operation: Operation, cluster: Cluster, request: OperationRequest, context: OperationContext): PlanResult => {
  const unfit = clusterRefusal(operation, cluster);
  if (unfit !== undefined) return { planned: false, refusal: unfit };
  const given = givenOf(operation, clusterToPlan(cluster, request, context), request.input);
  const refusal = subjectRefusal(operation, given) ?? migrationRefusal(operation, given) ?? upgradeRefusal(operation.name, given.cluster) ??
    standbyRefusal(operation.name, given.cluster) ?? rotationRefusal(operation.name, given.cluster) ??
    operation.refuse?.(Object.assign(givenOf(operation, given.cluster, request.input), { offer: context.offer, caller: context.caller })) ?? nameRefusal(operation, cluster);
  if (refusal !== undefined) return { planned: false, refusal };
  const { steps, summary, marked } = readRunbook(operation, given);
  const { makes = [], borrows = [], makesEndpoint = false } = summary;
  const misplaced = makes.length === 0 ? undefined : cloudFieldFault(given.cluster, request.input);
  if (misplaced !== undefined) return { planned: false, refusal: invalid(misplaced) };
  const { machines } = context.offer;
  const hosts = planHosts(given.cluster, request.input, summary, machines);
  if (!('addTo' in hosts)) return { planned: false, refusal: 'faults' in hosts ? invalid(...hosts.faults) : withAlternative(hosts.refusal, summary) };
  const missing = machines === undefined ? undefined : supplyRefusal({ nodes: makes.length - borrows.length, endpoint: makesEndpoint }, machines);
  if (missing !== undefined) return { planned: false, refusal: withAlternative(missing, summary) };
  const warnings = [...marked, ...standbyWarnings(operation.name, given.cluster).map(asDanger), ...hosts.warnings];
  const onHosts = hosts.addTo(planOf(operation, steps.map((step) => step.planned), { ...summary, warnings }));
  const plan = withCosts(onHosts, given.cluster, request.input, summary);
  const redesign = isRehearsal(operation.name) ? undefined : redesignOf(given.cluster, summary);
  return { planned: true, plan, review: reviewOf(operation, given, { ...summary, warnings }, plan), redesign };
};

const withAlternative = (refusal: Refusal, { ifTooFewMachines }: RunbookSummary): Refusal =>
  refusal.code === 'not-enough-machines' && ifTooFewMachines !== undefined ? { ...refusal, detail: `${refusal.detail} ${ifTooFewMachines}` } : refusal;

/** Whether the operation is about the node that its route names. */
export const isAboutNode = ({ route }: Pick<Operation, 'route'>): boolean => route.includes('{node}');

interface Subject {
  readonly nodeId?: string;
  /** What was typed to confirm. */
  readonly confirm?: string;
}

/** The operation's subject. The node is looked up by the id in the input, and reading it throws where there is none. */
export const givenOf = (operation: Operation, cluster: ClusterShape, input: object, plan?: OperationPlan): Given => ({
  cluster,
  input,
  plan,
  get node(): ClusterNode {
    const node = isAboutNode(operation) ? findNode(cluster, (input as Subject).nodeId ?? '') : undefined;
    if (node === undefined) throw new Error(`${operation.name} has no node here.`);
    return node;
  },
});

/** A runbook's step together with its entry in the plan. */
export interface ListedStep {
  readonly planned: PlannedStep;
  readonly do: ForwardStep<unknown>['do'];
  readonly skippable: boolean;
  readonly givesUp?: true | 'operation';
  readonly isChained?: boolean;
  readonly chainedSince?: string | undefined;
  readonly undo?: StepUndo;
}

export interface ReadRunbook {
  readonly steps: readonly ListedStep[];
  readonly summary: Omit<RunbookSummary, 'warnings'> & { readonly warnings?: readonly string[] };
  /** The summary's warnings, as the runbook has marked them. */
  readonly marked: readonly Warning[];
}

/**
 * Reads a runbook: calls it once and collects the steps that it lists.
 * @param results of steps that were done, by name; filled while the operation runs
 */
export const readRunbook = (operation: Operation, given: Given, results: ReadonlyMap<string, unknown> = new Map()): ReadRunbook => {
  const listed: { name: string; step: ForwardStep<unknown>; undo?: StepUndo; noUndo?: string }[] = [];
  const list = <R>(name: string, step: ForwardStep<R>, undo: { undo?: StepUndo; noUndo?: string }): StepResult<R> => {
    if (listed.some((other) => other.name === name)) throw new Error(`${operation.name} lists ${name} twice.`);
    listed.push({ name, step, ...undo });
    return {
      get hasEnded(): boolean {
        return results.has(name);
      },
      get result(): R {
        if (!results.has(name)) throw new Error(`The result of ${name} is not known yet: read it inside \`do\` of a later step.`);
        return results.get(name) as R;
      },
    };
  };
  const { warnings, ...summary } = operation.runbook({
    cluster: given.cluster,
    input: given.input,
    plan: given.plan,
    get node() {
      return given.node;
    },
    step: (name, step) => {
      if (listed.some((other) => isForward(other))) throw new Error(`${operation.name} lists ${name} after its point of no return: use forwardStep.`);
      return list(name, step, step.undo === undefined ? { noUndo: step.noUndo } : { undo: step.undo });
    },
    forwardStep: (name, step) => list(name, step, {}),
  });
  const steps = listed.map(({ name, step, undo, noUndo }): ListedStep => {
    const forward = isForward({ undo, noUndo });
    return {
      do: step.do,
      skippable: step.skippable !== undefined,
      ...(step.givesUp && { givesUp: step.givesUp }),
      isChained: step.isChained ?? (summary.isChained === true && step.skippable !== 'by-watcher'),
      chainedSince: step.chainedSince,
      ...(undo === undefined ? {} : { undo }),
      planned: {
        name,
        title: step.title,
        nodes: namesOf(step.nodes ?? []),
        deadlineMs: msOf(step.deadline),
        whenOverdue: forward ? 'ask' : (summary.whenLate ?? 'ask'),
        undo: undo === undefined ? { none: noUndo ?? 'Past the point of no return: it is retried until it succeeds.' } : { how: undo.title },
        afterPointOfNoReturn: forward,
        writes: step.writes ?? summary.writes ?? 'possible',
        ...(step.skippable === 'by-watcher' && { dispensable: true }),
      },
    };
  });
  return { steps, summary: { ...summary, ...(warnings && { warnings: hashedSentences(warnings) }) }, marked: warnings ?? [] };
};

const isForward = ({ undo, noUndo }: { readonly undo?: StepUndo | undefined; readonly noUndo?: string | undefined }): boolean => undo === undefined && noUndo === undefined;

const planOf = ({ name }: Operation, steps: readonly PlannedStep[], summary: RunbookSummary): OperationPlan => ({
  kind: name,
  steps,
  nodesTouched: namesOf(summary.nodesTouched),
  expectedWritePauseMs: summary.writePauseMs ?? 0,
  dataAtRisk: summary.dataAtRisk,
  costChange: { perHourMicroUsd: 0, perMonthMicroUsd: 0 },
  warnings: hashedSentences(summary.warnings ?? []),
  undo: summary.undo,
});

const MS = { s: 1_000, m: 60_000, h: 3_600_000 } as const;
export const msOf = (duration: Duration): number => Number(duration.slice(0, -1)) * MS[duration.slice(-1) as keyof typeof MS];

export const namesOf = (nodes: readonly { readonly name: string }[]): string[] => nodes.map((node) => node.name);

export { conflict };
export const notFound = (code: string, detail: string): Refusal => ({ kind: 'not-found', code, detail });

/** Refuses invalid input. A single fault keeps its code; several are reported as `invalid-request`. */
export const invalid = (...faults: readonly [Fault, ...Fault[]]): Refusal => ({
  kind: 'invalid',
  code: faults.length === 1 ? faults[0].code : 'invalid-request',
  detail: faults.map((fault) => fault.detail).join(' '),
  extra: { errors: faults },
});

const clusterRefusal = (operation: Operation, cluster: Cluster): Refusal | undefined => {
  if (makesCluster(operation.name)) return undefined;
  if (cluster.status === 'absent') return notFound('unknown-cluster', 'There is no such cluster.');
  if (cluster.released !== undefined) return conflict('cluster-released', `Cluster ${cluster.name} was released, and Holdfast no longer manages it.`);
  if (cluster.status === 'deleted') return conflict('cluster-deleted', `Cluster ${cluster.name} is deleted.`);
  if (cluster.status === 'stopped' && operation.evenWhenStopped !== true) {
    return { ...conflict('cluster-stopped', `Cluster ${cluster.name} is stopped. To start it, run ./holdfast clusters start ${cluster.name}.`), extra: busyWith(cluster) };
  }
  if (cluster.status !== 'deploying' || operation.evenWhenNotDeployed === true) return undefined;
  return { ...conflict('cluster-not-running', `Cluster ${cluster.name} is not deployed yet.`), extra: busyWith(cluster) };
};

const migrationRefusal = ({ name: kind, duringMigration }: Operation, given: Given): Refusal | undefined => {
  const { id, name } = given.cluster;
  const writer = writerOf(given.cluster);
  if (writer === undefined || duringMigration === 'always') return undefined;
  if (writer === 'target' && (duringMigration === undefined || (duringMigration === 'on-replicas' && given.node.role !== 'primary'))) return undefined;
  const detail = `${kind} would break the migration into ${name}: see ./holdfast migrations show ${name}. To end the migration: ./holdfast migrations ${writer === 'source' ? 'cancel' : 'finish'} ${name}`;
  return { ...conflict('migration-running', detail), extra: { migration: `/v1/clusters/${id}/migrations/current` } };
};

const nameRefusal = (operation: Operation, cluster: Cluster): Refusal | undefined =>
  !makesCluster(operation.name) || cluster.status === 'absent' || cluster.status === 'deleted'
    ? undefined
    : { ...conflict('name-in-use', `Cluster ${cluster.name} already exists.`), extra: busyWith(cluster) };

const busyWith = (cluster: Exclude<Cluster, { status: 'absent' }>): Record<string, unknown> => (cluster.busyWith === undefined ? {} : { operationId: cluster.busyWith.operationId });

/** The name that confirms the operation, if that is not the name of its cluster or node. It is trimmed, as what is typed is. */
export const nameToConfirm = ({ confirmWith }: Operation, input: object): string | undefined =>
  confirmWith === undefined ? undefined : String((input as Readonly<Record<string, unknown>>)[confirmWith]).trim();

/** Checks that the node exists, and that a dangerous operation is confirmed with the name of its cluster or node. */
const subjectRefusal = (operation: Operation, { cluster, input }: Given): Refusal | undefined => {
  const { nodeId = '', confirm } = input as Subject;
  const subject = isAboutNode(operation) ? findNode(cluster, nodeId) : cluster;
  if (subject === undefined) return notFound('unknown-node', `Cluster ${cluster.name} has no node ${nodeId}. It has: ${namesOf(cluster.nodes).join(', ')}.`);
  const name = nameToConfirm(operation, input) ?? subject.name;
  if (!operation.confirm || confirm === name) return undefined;
  return { ...invalid({ field: 'confirm', code: 'wrong-confirmation', detail: `Expected ${name}.` }), detail: `To confirm, enter the name ${name} exactly.` };
};

import type { CloudMachine } from '../cloud/cloud-machine.js';
import type { Cost } from '../cloud/cost.js';
import type { PlannedHost } from '../host/host-offer.js';
import type { PlanReview } from './plan-review.js';

/** How a step is undone, or why it need not be. */
export type PlannedUndo = { readonly how: string } | { readonly none: string };

export interface PlannedStep {
  readonly name: string;
  /** A sentence for people. */
  readonly title: string;
  /** Names of the nodes it touches. */
  readonly nodes: readonly string[];
  /** Past this the step is late: see `whenOverdue`. */
  readonly deadlineMs: number;
  /** `ask`: the step continues and an operator is notified. `undo`: the operation is undone, since waiting would harm clients. */
  readonly whenOverdue: 'ask' | 'undo';
  readonly undo: PlannedUndo;
  /** True from the first step that can only go forward. */
  readonly afterPointOfNoReturn: boolean;
  /** Whether clients can write while it runs. */
  readonly writes: 'possible' | 'paused' | 'none';
  /** A cleanup that can be skipped while it runs. The watcher skips it for a failover or a new endpoint. */
  readonly dispensable?: true;
}

/** The steps of an operation, computed in advance. The workflow runs exactly these steps. */
export interface OperationPlan extends Partial<PlanReview> {
  readonly kind: string;
  readonly steps: readonly PlannedStep[];
  /** Names of the nodes touched. */
  readonly nodesTouched: readonly string[];
  /** The host of each new machine. Absent if the provider has no hosts, and in plans of earlier releases. */
  readonly hosts?: readonly PlannedHost[];
  /** How long clients are expected to be unable to write; 0 when they never are. */
  readonly expectedWritePauseMs: number;
  /** What could be lost, as a sentence. */
  readonly dataAtRisk: string;
  /** Only on a cloud: the machines that are ordered, by the name of their node or `endpoint`, and the change in cost. */
  readonly machines?: readonly (Omit<CloudMachine, 'charges'> & { readonly name: string; readonly accountId: string })[];
  readonly cost?: Cost;
  /** In millionths of a US dollar. Zero if `cost` is unknown or in another currency. */
  readonly costChange: { readonly perHourMicroUsd: number; readonly perMonthMicroUsd: number };
  readonly warnings: readonly string[];
  /** How to reverse the completed operation. */
  readonly undo: string;
}

/** Why a step failed: what was tried where, and the last lines that were printed. Never holds a secret. */
export interface StepProblem {
  /** Stable code such as `command-failed`, `port-taken`, `disk-full`, `deadline-exceeded`. */
  readonly code: string;
  readonly message: string;
  readonly node?: string;
  readonly command?: string;
  readonly outputTail?: string;
}

export type OperatorVerb = 'cancel' | 'retry' | 'skip' | 'abort';

export type Runner = 'watcher' | 'temporal';

/** The journal of one operation, in stream `operation-{id}`. Its start and end are in the cluster's stream, where they take and release the lock. */
export type OperationEvent =
  | { type: 'StepStarted'; data: StepData & { attempt: number } }
  | { type: 'StepCompleted'; data: StepData & { durationMs: number; result?: unknown } }
  | { type: 'StepFailed'; data: StepData & { attempt: number; problem: StepProblem } }
  | { type: 'StepSkipped'; data: StepData & { actor: string } }
  /** Written before anything is undone: from here an interrupted operation never goes forward again. */
  | { type: 'UndoStarted'; data: StepData }
  /** The notice says what the undo has left. */
  | { type: 'StepUndone'; data: StepData & { result?: { notice: string } } }
  | { type: 'PointOfNoReturnPassed'; data: StepData }
  | { type: 'OperationStuck'; data: StepData & { undoing: boolean; problem: StepProblem; answers: readonly OperatorVerb[] } }
  | { type: 'OperatorAnswered'; data: StepData & { verb: OperatorVerb; actor: string; reason?: string } }
  /** `direction`: decided before Holdfast terminated the workflow, and binding for the next run. Absent if the workflow was ended from outside. */
  | { type: 'OperationInterrupted'; data: { operationId: string; clusterId: string; by: string; detail: string; direction?: 'forward' } }
  /** A machine had seen a higher token than the clock yields. The operation holds the lock, so it continues with tokens higher than `above`. */
  | { type: 'FencingTokenRaised'; data: StepData & { above: number } }
  /** A watcher takes over the operation while Temporal is unreachable, or returns it to Temporal. The previous runner is refused from now on. */
  | { type: 'RunnerChanged'; data: { operationId: string; clusterId: string; runner: Runner; cause: string } }
  /** A user's failover waits for the lock, so the watcher cuts the operation short as it would for its own. */
  | { type: 'FailoverRequested'; data: { operationId: string; clusterId: string; primaryIsOff?: true } }
  /** The first fact of a run that continues an interrupted operation. */
  | { type: 'OperationResumed'; data: { operationId: string; clusterId: string; direction: 'forward' | 'undo'; cause: string } };

interface StepData {
  operationId: string;
  clusterId: string;
  step: string;
}

export const operationStream = (operationId: string): string => `operation-${operationId}`;

export type StepStatus = 'running' | 'completed' | 'failed' | 'skipped' | 'undone';

export interface StepState {
  readonly name: string;
  readonly status: StepStatus;
  readonly attempt: number;
  readonly result?: unknown;
  /** Why it failed; of a step that runs, why its last attempt failed. */
  readonly problem?: StepProblem;
}

/** How far an operation has come, folded from its journal. */
export interface OperationJournal {
  /** In the order they were started. */
  readonly steps: readonly StepState[];
  readonly pointOfNoReturnPassed: boolean;
  /** Whether its steps are being undone. */
  readonly undoing: boolean;
  /** How many runs continued it after an interruption. */
  readonly resumes: number;
  /** Absent while only Temporal has run it. `epoch` counts the changes; `isPending` until a workflow has taken the operation up again. */
  readonly runner?: { readonly name: Runner; readonly epoch: number; readonly isPending: boolean };
  readonly stuck?: { readonly step: string; readonly undoing: boolean; readonly problem: StepProblem; readonly answers: readonly OperatorVerb[] };
  /** Set once its workflow was interrupted from outside. */
  readonly interrupted: boolean;
  readonly answers: readonly { readonly verb: OperatorVerb; readonly actor: string; readonly step: string }[];
}

/** Code of the problem that a replica was destroyed during its promotion, or is no longer fit to take over. Nothing irreversible is left, so the point of no return no longer holds. */
export const SUCCESSOR_GONE = 'successor-gone';

/** How long a user's failover waits for the lock: less than the minute after which clients and proxies end a request. */
export const FAILOVER_REQUEST_MS = 40_000;

export const EMPTY_JOURNAL: OperationJournal = { steps: [], pointOfNoReturnPassed: false, undoing: false, resumes: 0, interrupted: false, answers: [] };

export const evolveJournal = (journal: OperationJournal, event: OperationEvent): OperationJournal => {
  switch (event.type) {
    case 'StepStarted':
      return withStep(withoutStuck(journal), event.data.step, event.data.attempt);
    case 'StepCompleted':
      return endStep(withoutStuck(journal), event.data.step, { status: 'completed', ...(event.data.result === undefined ? {} : { result: event.data.result }) });
    case 'StepFailed':
      return endStep(event.data.problem.code === SUCCESSOR_GONE ? { ...withoutStuck(journal), pointOfNoReturnPassed: false } : journal, event.data.step, { status: 'failed', problem: event.data.problem });
    case 'StepSkipped':
      return endStep(withoutStuck(journal), event.data.step, { status: 'skipped' });
    case 'UndoStarted':
      return { ...withoutStuck(journal), undoing: true };
    case 'StepUndone':
      return { ...endStep(withoutStuck(journal), event.data.step, { status: 'undone' }), undoing: true };
    case 'PointOfNoReturnPassed':
      return { ...journal, pointOfNoReturnPassed: true };
    case 'OperationStuck':
      return { ...journal, stuck: { step: event.data.step, undoing: event.data.undoing, problem: event.data.problem, answers: event.data.answers } };
    case 'OperatorAnswered':
      return { ...withoutStuck(journal), answers: [...journal.answers, { verb: event.data.verb, actor: event.data.actor, step: event.data.step }] };
    case 'OperationInterrupted':
      return { ...journal, interrupted: true };
    case 'OperationResumed':
      return { ...withoutStuck(journal), resumes: journal.resumes + 1, ...(journal.runner && { runner: { ...journal.runner, isPending: false } }) };
    case 'RunnerChanged':
      return { ...journal, runner: { name: event.data.runner, epoch: (journal.runner?.epoch ?? 0) + 1, isPending: true } };
    case 'FencingTokenRaised':
    case 'FailoverRequested':
      return journal;
    default:
      // Ignore facts of a newer version.
      event satisfies never;
      return journal;
  }
};

const withoutStuck = ({ stuck: _, ...journal }: OperationJournal): OperationJournal => journal;

/** A new attempt keeps the previous attempt's problem, so that users can see why the step makes no progress. */
const withStep = (journal: OperationJournal, name: string, attempt: number): OperationJournal => {
  const problem = journal.steps.find((step) => step.name === name)?.problem;
  const step: StepState = { name, status: 'running', attempt, ...(problem === undefined ? {} : { problem }) };
  return { ...journal, steps: [...journal.steps.filter((other) => other.name !== name), step] };
};

const endStep = (journal: OperationJournal, name: string, end: Omit<StepState, 'name' | 'attempt'>): OperationJournal => ({
  ...journal,
  steps: journal.steps.map((step) => {
    if (step.name !== name) return step;
    const { problem, ...before } = step;
    // Keep the reason why the step was undone or skipped.
    return { ...before, ...(end.status !== 'completed' && problem !== undefined ? { problem } : {}), ...end };
  }),
});

import type { OperationEvent, OperatorVerb, Runner, StepProblem } from './operation.events.js';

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

export const EMPTY_JOURNAL: OperationJournal = { steps: [], pointOfNoReturnPassed: false, undoing: false, resumes: 0, interrupted: false, answers: [] };

export const evolveJournal = (journal: OperationJournal, event: OperationEvent): OperationJournal => {
  switch (event.type) {
    case 'StepStarted':
      return withStep(withoutStuck(journal), event.data.step, event.data.attempt);
    case 'StepCompleted':
      return endStep(withoutStuck(journal), event.data.step, { status: 'completed', ...(event.data.result === undefined ? {} : { result: event.data.result }) });
    case 'StepFailed':
      return endStep(journal, event.data.step, { status: 'failed', problem: event.data.problem });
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
      return journal;
    default:
      // A fact of a newer version says nothing that is known here.
      event satisfies never;
      return journal;
  }
};

const withoutStuck = ({ stuck: _, ...journal }: OperationJournal): OperationJournal => journal;

/** A new attempt keeps the problem of the one before: it is what people want to know of a step that does not get on. */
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
    // Why it was undone or skipped stays known.
    return { ...before, ...(end.status !== 'completed' && problem !== undefined ? { problem } : {}), ...end };
  }),
});

// The rules of a step. The workflow, chains and direct runs ask here what to do next, and only carry it out.
// Running workflows are replayed through these functions, so a changed answer needs a patch.
import { SUCCESSOR_GONE, type OperationJournal, type OperatorVerb, type StepProblem, type StepState } from '@holdfast/domain';
import { PRIMARY_LOST } from '../contracts/activity-context.js';
import type { OpenQuestion, StopReason } from '../contracts/continuation.js';
import type { OperationWorkflowInput, OperatorAnswer } from '../contracts/operation-workflow.js';
import type { StepUndo } from './operation.js';
import type { ListedStep } from './plan-operation.js';
import { givenUp, interruptedReason, isUndoing, lateStart, reportedFailure } from './run-rules.js';

/** Problem code: no worker on the machines' computer picks up calls. It may be permanently lost, so an operator may abort the operation at any step. */
export const HOST_AWAY = 'host-away';
/** Problem code: a computer that was declared gone is responding. */
export const HOST_ANSWERS = 'host-answers';

/** How far an operation has come. */
export interface Position extends Pick<OperationWorkflowInput, 'plan' | 'windowEndsAt' | 'resume' | 'continuation'> {
  readonly journal: OperationJournal;
  readonly nowMs: number;
  /** This run has accepted a cancellation. */
  readonly isCancelled?: boolean;
  /** How a step of this run has stopped the operation. */
  readonly stopped?: StopReason | undefined;
  /** The step that the events of a resumed undo name. By default the first that has not begun. */
  readonly interruptedAt?: string | undefined;
}

export type Action =
  /** `commits`: its start passes the point of no return. */
  | { readonly do: 'step'; readonly step: ListedStep; readonly commits: boolean }
  /** Carry out the undos in this order, and then end. */
  | { readonly do: 'undo'; readonly at: string; readonly reason: StopReason; readonly undos: readonly DueUndo[] }
  /** Reached only through a runbook bug after the point of no return. An operator must confirm before a half-done operation releases the lock. */
  | { readonly do: 'confirm-end'; readonly at: string; readonly reason: StopReason }
  /** Without a reason, the operation has succeeded. */
  | { readonly do: 'end'; readonly at: string; readonly reason: StopReason | undefined };

export interface DueUndo {
  readonly step: string;
  readonly undo: StepUndo;
  /** An earlier run has carried it out. */
  readonly isDone: boolean;
}

/** What to do while no step is running. @param steps the runbook's steps, by their names in the plan */
export const nextAction = (steps: ReadonlyMap<string, ListedStep>, position: Position): Action => {
  const { plan, journal, stopped } = position;
  const isCancelled = position.isCancelled === true && !journal.pointOfNoReturnPassed;
  if (stopped !== undefined) return stop(steps, position, stopped.step, stopped);
  const late = lateStart(position, journal, position.nowMs);
  const undoes = late !== undefined || isUndoing(position) || position.continuation?.undo !== undefined;
  const states = new Map(journal.steps.map((state) => [state.name, state]));
  let at = plan.steps[0]?.name ?? '';
  let failure: StopReason | undefined;
  for (const { name, afterPointOfNoReturn } of plan.steps) {
    const [step, state] = [steps.get(name), states.get(name)];
    if (step === undefined) {
      return stop(steps, position, at, { outcome: 'failed', step: name, problem: { code: 'plan-mismatch', message: `The runbook has no step ${name}.` } });
    }
    at = name;
    if (state === undefined && (undoes || isCancelled)) break;
    if (state !== undefined && hasEnded(state)) {
      failure = reportedFailure([[name, state.result]]);
      if (failure !== undefined) break;
    } else if (!undoes) {
      const commits = afterPointOfNoReturn && !journal.pointOfNoReturnPassed;
      if (commits && isCancelled) break;
      return { do: 'step', step, commits };
    }
  }
  if (undoes) return stop(steps, position, at, late ?? interruptedReason(position, position.interruptedAt ?? at));
  return isCancelled ? stop(steps, position, at, { outcome: 'cancelled', step: at }) : { do: 'end', at, reason: failure };
};

export const hasEnded = ({ status }: StepState): boolean => status === 'completed' || status === 'skipped';

/** Before the point of no return, whatever was begun is undone, last one first, also if it was left half done. After it nothing is. */
const stop = (steps: ReadonlyMap<string, ListedStep>, position: Position, reached: string, found: StopReason): Action => {
  const { plan, journal, stopped, continuation, interruptedAt: at = reached } = position;
  const reason = continuation?.undo?.reason ?? found;
  // An operator who aborted the operation need not be asked again.
  if (journal.pointOfNoReturnPassed) return { do: reason.outcome === 'undone' ? 'end' : 'confirm-end', at, reason };
  const undos = plan.steps.slice(0, plan.steps.findIndex(({ name }) => name === reached) + 1).flatMap(({ name: step }): DueUndo[] => {
    const [undo, state] = [steps.get(step)?.undo, journal.steps.find(({ name }) => name === step)];
    const isDue = state !== undefined || step === stopped?.step || undo?.always === true;
    // The journal does not tell which undos an operator has skipped.
    const isLeft = continuation?.undo?.left.includes(step) ?? true;
    return undo !== undefined && isDue && isLeft ? [{ step, undo, isDone: state?.status === 'undone' }] : [];
  });
  return { do: 'undo', at, reason, undos: undos.reverse() };
};

export type AttemptOutcome<R = unknown> =
  | { readonly ended: 'done'; readonly result: R }
  /** `mayPass`: a later attempt may succeed without anybody's help. */
  | { readonly ended: 'failed'; readonly problem: StepProblem; readonly mayPass?: boolean }
  /** The deadline passed, and the work was cancelled and has stopped. */
  | { readonly ended: 'overdue' }
  /** A person's answer stopped it. */
  | { readonly ended: 'stopped' };

export type RuledStep = Pick<ListedStep, 'planned' | 'skippable'> & { readonly givesUp?: ListedStep['givesUp'] };
type Answer = Pick<OperatorAnswer, 'verb' | 'actor' | 'reason'>;

export type StepAction =
  | { readonly do: 'complete'; readonly result: unknown }
  /** Journal the failure, and stop the operation. `uncommits`: the point of no return no longer holds. */
  | { readonly do: 'fail'; readonly problem: StepProblem; readonly uncommits: boolean }
  /** Report the problem, if any, and try again after a pause or an answer. */
  | { readonly do: 'retry'; readonly problem?: StepProblem }
  | { readonly do: 'skip'; readonly actor: string }
  | { readonly do: 'stop'; readonly reason: StopReason };

/**
 * What to do when an attempt has ended. Work that is done counts, whatever was answered meanwhile.
 * @param overdue the problem of an attempt that was stopped at its deadline
 */
export const afterAttempt = ({ planned, skippable, givesUp }: RuledStep, end: AttemptOutcome, overdue: StepProblem, answered?: StepAction): StepAction => {
  if (end.ended === 'done') return { do: 'complete', result: end.result };
  const problem = end.ended === 'failed' ? end.problem : overdue;
  const isFinal = end.ended === 'failed' && end.mayPass !== true;
  if (isFinal && givesUp !== undefined) return { do: 'complete', result: givenUp(problem, givesUp) };
  // The new primary is lost, and a failover cannot start until the operation has ended.
  if (problem.code === PRIMARY_LOST && planned.afterPointOfNoReturn && skippable) return { do: 'complete', result: { notice: problem.message } };
  if (answered !== undefined) return answered;
  if (end.ended === 'stopped') return { do: 'retry' };
  const uncommits = problem.code === SUCCESSOR_GONE;
  const fails = !planned.afterPointOfNoReturn && (isFinal || (end.ended === 'overdue' && stopsAtDeadline({ planned })));
  return uncommits || fails ? { do: 'fail', problem, uncommits } : { do: 'retry', problem };
};

/** Any other step goes on at its deadline, and is reported as stuck: a limit must not kill work that makes progress. */
export const stopsAtDeadline = ({ planned }: Pick<RuledStep, 'planned'>): boolean => planned.whenOverdue === 'undo';

export const afterAnswer = (step: string, { verb, actor, reason }: Answer): StepAction => {
  switch (verb) {
    case 'skip':
      return { do: 'skip', actor };
    case 'abort':
      return { do: 'stop', reason: { outcome: 'undone', step, cause: `${actor} aborted it.${reason === undefined ? '' : ` ${reason}`}` } };
    case 'cancel':
      return { do: 'stop', reason: { outcome: 'cancelled', step } };
    case 'retry':
      return { do: 'retry' };
  }
};

/** Whether `answeredIn` can find an answer for this step. */
export const takesAnswers = ({ planned, skippable }: RuledStep): boolean => skippable || !planned.afterPointOfNoReturn;

/** Whether the journal says to skip a running step or to undo the operation. For a runner that receives no answers itself. */
export const answeredIn = (journal: OperationJournal, { planned, skippable }: RuledStep): StepAction | undefined => {
  const skip = skippable ? skipIn(journal, planned.name) : undefined;
  if (skip !== undefined) return afterAnswer(planned.name, skip);
  const resume = { direction: 'forward', journal, cause: '' } as const;
  return isUndoing({ resume }) ? { do: 'stop', reason: interruptedReason({ resume }, planned.name) } : undefined;
};

export const skipIn = ({ answers }: OperationJournal, name: string): Answer | undefined => answers.find(({ verb, step }) => verb === 'skip' && step === name);

/** What an operator may answer to a stuck step. @param lastProblem of its latest failed round */
export const questionOf = ({ planned, skippable }: RuledStep, problem: StepProblem, lastProblem?: StepProblem): OpenQuestion => {
  const isAway = planned.afterPointOfNoReturn && [problem, lastProblem].some((known) => known?.code === HOST_AWAY);
  const answers: OperatorVerb[] = skippable ? ['retry', 'skip'] : ['retry'];
  if (!planned.afterPointOfNoReturn) answers.push('abort', 'cancel');
  // If the host that was declared gone responds, nothing has been destroyed yet, so an abort is safe.
  else if (isAway || problem.code === HOST_ANSWERS) answers.push('abort');
  return { problem, answers, isAway };
};

export const undoQuestionOf = (skippable: boolean, problem: StepProblem): OpenQuestion => ({
  problem,
  answers: skippable || problem.code === HOST_AWAY ? ['retry', 'skip'] : ['retry'],
});

/** An undo never gives up: it is retried until it is done, or a person skips it. The notice says what it has left. */
export const afterUndoAttempt = (end: AttemptOutcome): { readonly do: 'complete'; readonly notice?: string } | Extract<StepAction, { do: 'retry' }> => {
  switch (end.ended) {
    case 'done': {
      const notice = (end.result as { readonly notice?: unknown } | null | undefined)?.notice;
      return { do: 'complete', ...(typeof notice === 'string' && { notice }) };
    }
    case 'failed':
      // An undo on a lost primary counts as done: it would not affect the successor.
      if (end.problem.code === PRIMARY_LOST) return { do: 'complete', notice: `The undo was not completed. ${end.problem.message}` };
      return { do: 'retry', problem: end.problem };
    case 'overdue':
      return { do: 'retry', problem: { code: 'deadline-exceeded', message: 'The undo took longer than an hour.' } };
    case 'stopped':
      return { do: 'retry' };
  }
};

/** What is stuck is also retried automatically, since the cause may be temporary. */
const PAUSE_MS_MIN = 60_000;
const PAUSE_MS_MAX = 15 * 60_000;

/**
 * How each runner retries. Pauses double. A step's first `failuresJournalled` failures are journalled, and later ones only if the problem is new.
 * An undo is stuck after `undoFailuresMax` failures. In a workflow a failure is a whole round of tries by Temporal; two take about ten seconds.
 */
export const RETRIES = {
  workflow: { pauseMsMin: PAUSE_MS_MIN, pauseMsMax: PAUSE_MS_MAX, failuresJournalled: 3, undoFailuresMax: 2 },
  direct: { pauseMsMin: 250, pauseMsMax: 15_000, failuresJournalled: 0, undoFailuresMax: 3 },
};

export const longerPause = (runner: keyof typeof RETRIES, pauseMs: number): number => Math.min(pauseMs * 2, RETRIES[runner].pauseMsMax);

/** Whether a failure is journalled, with the start of a new attempt. That start would end a step's being stuck. */
export const isJournalled = (runner: keyof typeof RETRIES, failures: number, { isNews, isStuck }: { isNews: boolean; isStuck: boolean }): boolean =>
  !isStuck && (isNews || failures <= RETRIES[runner].failuresJournalled);

export const isUndoStuck = (runner: keyof typeof RETRIES, failures: number, { code }: StepProblem): boolean =>
  failures >= RETRIES[runner].undoFailuresMax || code === HOST_AWAY;

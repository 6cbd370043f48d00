import type { OperatorVerb, PlannedStep, StepProblem } from '@holdfast/domain';
import { allHandlersFinished, ApplicationFailure, CancellationScope, condition, patched } from '@temporalio/workflow';
import { PRIMARY_LOST } from '../contracts/activity-context.js';
import type { OpenQuestion, UndoProgress } from '../contracts/continuation.js';
import { resumedKey, type OperationEnd, type OperationWorkflowInput } from '../contracts/operation-workflow.js';
import { HOST_AWAY } from './activities.js';
import { clusterOf, formerStep, NEW_NAMES } from './before-version-0.2.js';
import { startChain } from './chain.js';
import { doStep } from './do-step.js';
import { now, type JournalEntry } from './journal.js';
import { OperationRun, type AttemptEnd } from './operation-run.js';
import type { Operation, StepUndo } from './operation.js';
import { givenOf, readRunbook } from './plan-operation.js';
import { endOf, interruptedReason, isUndoing, lateStart, reportedFailure, undoneWith, type StopReason } from './run-rules.js';

/**
 * Runs the steps of an operation's plan to one of four outcomes: succeeded, failed, cancelled, undone. The outcome is recorded in the
 * cluster's stream and frees its lock.
 *
 * Each step is in the journal before it begins. A failure before the point of no return undoes what was begun, last one first; after it the
 * operation waits for a person rather than tear down what clients rely on. Only answers signed by the API act on it: a cancel request of
 * Temporal's own is noted as a fact and changes nothing. Returns a sentence for Temporal's web UI.
 */
export const runOperation = async (operation: Operation, input: OperationWorkflowInput): Promise<string> => {
  if (input.ended !== undefined) return resultOf(input.ended);
  const workflowScope = CancellationScope.current();
  const run = new OperationRun(input);
  run.answers.listen();
  void workflowScope.cancelRequested.catch(() => void noteInterruption(run));
  const ending = run.shield.run(async () => {
    if (run.isNew && input.resume !== undefined && input.continuation === undefined) {
      const { direction, cause } = input.resume;
      await run.append(run.currentStep, run.entry(resumedKey(run.runKey), 'OperationResumed', { direction, cause }));
    }
    const results = new Map<string, unknown>();
    const { reason: found, registered } = await goForward(run, operation, results);
    const reason = input.continuation?.undo?.reason ?? found;
    run.left = true;
    // An operator who aborted the operation need not be asked again.
    if (reason !== undefined && run.committed && reason.outcome !== 'undone') await askBeforeGivingUp(run, reason);
    const undone = reason === undefined || run.committed ? [] : await undoSteps(run, registered, reason);
    const end = endOf(input, reason ?? reportedFailure(results), undone, now() - run.startedAtMs);
    await run.journal.end(run.contextOf(run.currentStep), end);
    run.notices.ended(endSentence(end));
    await condition(allHandlersFinished);
    return run.isNew ? resultOf(end) : endSentence(end);
  });
  return Promise.race([ending, run.history.continued(input)]);
};

/** Throws unless the operation succeeded, so that Temporal's UI shows it as failed. The outcome is already recorded. */
const resultOf = (end: OperationEnd): string => {
  if (end.type === 'OperationSucceeded') return endSentence(end);
  const failure = ApplicationFailure.nonRetryable(endSentence(end), `operation-${OUTCOMES[end.type]}`);
  // The stack trace would only point to this function.
  failure.stack = '';
  throw failure;
};

const OUTCOMES = { OperationFailed: 'failed', OperationCancelled: 'cancelled', OperationUndone: 'undone' } as const;

const endSentence = ({ type, data }: OperationEnd): string => {
  if (type === 'OperationSucceeded') return 'The operation succeeded.';
  const why = type === 'OperationFailed' ? ` ${data.problem.message}` : type === 'OperationUndone' ? ` ${data.cause}` : '';
  return `The operation ended at \`${data.step}\`: ${OUTCOMES[type]}.${why} ${data.undone.length === 0 ? 'Nothing had to be undone.' : `Undone: ${data.undone.join(', ')}.`}`;
};

/** Does the steps of the plan. Returns why it stopped before the last, and what is to be undone then. */
const goForward = async (
  run: OperationRun,
  operation: Operation,
  results: Map<string, unknown>,
): Promise<{ reason: StopReason | undefined; registered: RegisteredUndo[] }> => {
  const { input, answers } = run;
  const registered: RegisteredUndo[] = [];
  const { steps } = readRunbook(operation, givenOf(operation, clusterOf(input), input.input, input.plan), results);
  const late = lateStart(input, run.before, now());
  const undoes = late !== undefined || isUndoing(input) || input.continuation?.undo !== undefined;
  for (const planned of input.plan.steps) {
    if (reportedFailure(results) !== undefined) break;
    const name = NEW_NAMES[planned.name] ?? planned.name;
    const listed = steps.find((step) => step.planned.name === name) ?? formerStep(planned, clusterOf(input), results);
    if (listed === undefined) return { reason: { outcome: 'failed', step: planned.name, problem: { code: 'plan-mismatch', message: `The runbook has no step ${planned.name}.` } }, registered };
    const before = run.before?.steps.find((step) => step.name === planned.name);
    const mayBegin = before !== undefined || (!undoes && answers.cancelledBy === undefined);
    // Registered before anything of the step begins: what was left half done is undone too.
    if (listed.undo !== undefined && (mayBegin || listed.undo.always === true) && before?.status !== 'undone') registered.push({ step: planned.name, undo: listed.undo });
    run.currentStep = planned.name;
    if (!mayBegin) return { reason: undoes ? (late ?? interruptedReason(input, planned.name)) : { outcome: 'cancelled', step: planned.name }, registered };
    // An undo may read the results of earlier steps, too.
    if (before?.status === 'completed' || before?.status === 'skipped') {
      results.set(name, before.result);
      continue;
    }
    if (undoes) continue;
    const commits = planned.afterPointOfNoReturn && !run.committed;
    if (commits && answers.cancelledBy !== undefined) return { reason: { outcome: 'cancelled', step: planned.name }, registered };
    const entries = commits ? commit(run, planned) : [];
    if (run.chain?.isFollowed !== false) await startChain(run, planned, { steps, results, entries });
    const end = run.chain?.takeJournalled(entries) ?? (await doStep(run, planned, run.chain?.isFollowed === false ? run.chain.follow(listed) : listed, entries));
    if ('stop' in end) return { reason: end.stop, registered };
    results.set(name, end.result);
  }
  if (undoes) return { reason: interruptedReason(input, run.currentStep), registered };
  return { reason: answers.cancelledBy === undefined || run.committed ? undefined : { outcome: 'cancelled', step: run.currentStep }, registered };
};

/** From here a cancel is refused; the fact is stored together with the step's beginning, before anything is done. */
const commit = (run: OperationRun, { name }: PlannedStep): JournalEntry[] => {
  run.committed = true;
  return [run.entry('point-of-no-return', 'PointOfNoReturnPassed', { step: name })];
};

/** Reached only through a runbook bug after the point of no return. An operator must confirm before a half-done operation releases the lock. */
const askBeforeGivingUp = async (run: OperationRun, reason: StopReason): Promise<void> => {
  const step = run.currentStep;
  const problem = reason.outcome === 'failed' ? reason.problem : { code: 'internal-error', message: `It would end as ${reason.outcome}.` };
  run.answers.ask(step, ['skip']);
  run.notices.stuck(step, false, problem, ['skip']);
  await run.append(step, run.entry(`${step}/${run.runKey}/giving-up`, 'OperationStuck', { step, undoing: false, problem, answers: ['skip'] }));
  await run.answers.answer();
  run.notices.answered(step);
};

const noteInterruption = (run: OperationRun): Promise<void> =>
  run.append(
    run.currentStep,
    run.entry(`interruption/${run.runKey}`, 'OperationInterrupted', { by: 'temporal', detail: 'Cancellation was requested directly in Temporal, and ignored. Cancel operations through the Holdfast API.' }),
  );

/** Some undos copy data (a candidate that must be rebuilt); after this a person is told, and the undo goes on. */
const UNDO_DEADLINE_MS = 60 * 60_000;

/** Rounds of attempts, about ten seconds in total, before an operator is notified. */
const ROUNDS_MAX = 2;

/** A stuck undo is also retried automatically, since the cause may be temporary. */
const PAUSE_MS_MIN = 60_000;
const PAUSE_MS_MAX = 15 * 60_000;

export interface RegisteredUndo {
  readonly step: string;
  readonly undo: StepUndo;
}

/** Undoes the steps, last one first, and returns the names of those that were undone. */
const undoSteps = async (run: OperationRun, registered: readonly RegisteredUndo[], reason: StopReason): Promise<string[]> => {
  const continued = run.input.continuation?.undo;
  if (run.isNew && registered.length > 0 && continued === undefined) await run.append(run.currentStep, run.entry('undo-started', 'UndoStarted', { step: run.currentStep }));
  const undone = [...(continued?.undone ?? [])];
  // The journal does not tell which undos an operator has skipped.
  const wanted = registered.filter(({ step }) => continued?.left.includes(step) ?? true).reverse();
  for (const [index, each] of wanted.entries()) {
    run.currentStep = each.step;
    const others = { reason, undone, left: wanted.slice(index).map(({ step }) => step) };
    if (await new Undoing(run, each, others).run(index === 0 ? continued : undefined)) undone.push(each.step);
  }
  return undone;
};

/** Undoes one step. It never gives up: it is done, or a person says to skip it. */
class Undoing {
  private timesStuck = 0;
  private asked: OpenQuestion | undefined;

  constructor(
    private readonly operation: OperationRun,
    private readonly registered: RegisteredUndo,
    private readonly others: Pick<UndoProgress, 'reason' | 'undone' | 'left'>,
  ) {}

  /** Returns true when it is undone, false when a person skipped it. @param continued where the run before this one was in this undo */
  async run(continued: UndoProgress | undefined): Promise<boolean> {
    const { operation } = this;
    const { step, undo } = this.registered;
    if (continued?.question !== undefined) {
      this.asked = continued.question;
      operation.answers.ask(step, this.asked.answers);
      operation.notices.stuck(step, true, this.asked.problem, this.asked.answers);
    }
    for (let pauseMs = continued?.pauseMs ?? PAUSE_MS_MIN; ; pauseMs = Math.min(pauseMs * 2, PAUSE_MS_MAX)) {
      if (this.asked === undefined) operation.notices.undoing(step, undo.title);
      const end = await this.attempt(pauseMs);
      // An undo on a lost primary counts as done: it would not affect the successor.
      if (end.ended === 'done' || (end.ended === 'failed' && end.problem.code === PRIMARY_LOST)) {
        if (this.asked !== undefined) operation.notices.answered(step);
        operation.answers.withdraw();
        await operation.append(step, operation.entry(`${step}/undone`, 'StepUndone', { step, ...undoneWith(end) }));
        return true;
      }
      if (end.ended !== 'stopped') await this.tell(end.ended === 'failed' ? end.problem : { code: 'deadline-exceeded', message: 'The undo took longer than an hour.' });
      const answer = await operation.answers.answer(pauseMs);
      if (answer === undefined) continue;
      this.asked = undefined;
      operation.notices.answered(step);
      if (answer.verb === 'skip') return false;
      pauseMs = PAUSE_MS_MIN / 2;
    }
  }

  private attempt(pauseMs: number): Promise<AttemptEnd<unknown>> {
    const { step, undo } = this.registered;
    let rounds = 0;
    const roundFailed = async (problem: StepProblem): Promise<void> => {
      rounds += 1;
      const { code, message, ...detail } = problem;
      if (rounds >= ROUNDS_MAX || code === HOST_AWAY) throw ApplicationFailure.nonRetryable(message, code, detail);
    };
    const onLate = (): Promise<void> => this.tell({ code: 'deadline-exceeded', message: 'The undo is taking longer than an hour, and is still running.' });
    const limit = { deadlineMs: UNDO_DEADLINE_MS, timerSummary: `Deadline of undoing ${step}`, ...(patched('late-undos-go-on') && { onLate }) };
    const progress = (): { undo: UndoProgress } => ({ undo: { ...this.others, pauseMs, question: this.asked } });
    return this.operation.try(step, undo.do, limit, { summary: `Undo of ${step}: ${undo.title}`, roundFailed, progress });
  }

  /** Marks the undo as stuck. Records that only once until it is answered. */
  private async tell(problem: StepProblem): Promise<void> {
    const { operation } = this;
    const { step, undo } = this.registered;
    const answers: OperatorVerb[] = ['retry', ...(undo.skippable === true || problem.code === HOST_AWAY || !operation.isNew ? ['skip' as const] : [])];
    operation.notices.stuck(step, true, problem, answers);
    if (this.asked !== undefined) return;
    this.asked = { problem, answers };
    this.timesStuck += 1;
    operation.answers.ask(step, answers);
    const key = `${step}/undo/${operation.runKey}/${this.timesStuck}/stuck`;
    await operation.append(step, operation.entry(key, 'OperationStuck', { step, undoing: true, problem, answers }));
  }
}

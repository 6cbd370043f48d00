import type { StepProblem } from '@holdfast/domain';
import { allHandlersFinished, ApplicationFailure, CancellationScope, condition, patched } from '@temporalio/workflow';
import type { OpenQuestion, StopReason, UndoProgress } from '../contracts/continuation.js';
import { resumedKey, type OperationEnd, type OperationWorkflowInput } from '../contracts/operation-workflow.js';
import { clusterOf } from './before-version-0.2.js';
import { startChain } from './chain.js';
import { doStep } from './do-step.js';
import { now } from './journal.js';
import { OperationRun, type AttemptEnd } from './operation-run.js';
import type { Operation } from './operation.js';
import { endOf } from './run-rules.js';
import { Runbook } from './runbook.js';
import { afterUndoAttempt, isUndoStuck, longerPause, RETRIES, undoQuestionOf, type Action, type DueUndo } from './step-rules.js';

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
    const action = await goForward(run, new Runbook(operation, clusterOf(input), input));
    run.left = true;
    if (action.do === 'confirm-end') await askBeforeGivingUp(run, action.reason);
    const undone = action.do === 'undo' ? await undoSteps(run, action.undos, action.reason) : [];
    const end = endOf(input, action.reason, undone, now() - run.startedAtMs);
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

/** Does steps for as long as the rules name one. Returns the action that follows them. */
const goForward = async (run: OperationRun, runbook: Runbook): Promise<Exclude<Action, { do: 'step' }>> => {
  for (let stopped: StopReason | undefined; ; ) {
    const action = runbook.next({ ...run.input, journal: run.journal.state, nowMs: now(), isCancelled: run.answers.cancelledBy !== undefined, stopped });
    run.currentStep = action.do === 'step' ? action.step.planned.name : action.at;
    if (action.do !== 'step') return action;
    const { step, commits } = action;
    // From here a cancel is refused.
    if (commits) run.committed = true;
    if (run.chain?.isFollowed !== false) await startChain(run, step.planned, runbook, commits);
    if (run.chain?.takeJournalled(commits) !== true) stopped = await doStep(run, run.chain?.isFollowed === false ? run.chain.follow(step) : step, commits);
  }
};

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

/** Returns the names of the steps that were undone. */
const undoSteps = async (run: OperationRun, undos: readonly DueUndo[], reason: StopReason): Promise<string[]> => {
  const continued = run.input.continuation?.undo;
  const wanted = undos.filter(({ isDone }) => !isDone);
  if (run.isNew && wanted.length > 0 && continued === undefined) await run.append(run.currentStep, run.entriesOf(run.currentStep).undoStarted());
  const undone = [...(continued?.undone ?? [])];
  for (const [index, each] of wanted.entries()) {
    run.currentStep = each.step;
    const others = { reason, undone, left: wanted.slice(index).map(({ step }) => step) };
    if (await new Undoing(run, each, others).run(index === 0 ? continued : undefined)) undone.push(each.step);
  }
  return undone;
};

/** Undoes one step on Temporal. */
class Undoing {
  private timesStuck = 0;
  private asked: OpenQuestion | undefined;

  constructor(
    private readonly operation: OperationRun,
    private readonly registered: DueUndo,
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
    for (let pauseMs = continued?.pauseMs ?? RETRIES.workflow.pauseMsMin; ; pauseMs = longerPause('workflow', pauseMs)) {
      if (this.asked === undefined) operation.notices.undoing(step, undo.title);
      const action = afterUndoAttempt(await this.attempt(pauseMs));
      if (action.do === 'complete') {
        if (this.asked !== undefined) operation.notices.answered(step);
        operation.answers.withdraw();
        await operation.append(step, operation.entriesOf(step).undone(action.notice));
        return true;
      }
      if (action.problem !== undefined) await this.tell(action.problem);
      const answer = await operation.answers.answer(pauseMs);
      if (answer === undefined) continue;
      this.asked = undefined;
      operation.notices.answered(step);
      if (answer.verb === 'skip') return false;
      pauseMs = RETRIES.workflow.pauseMsMin / 2;
    }
  }

  private attempt(pauseMs: number): Promise<AttemptEnd<unknown>> {
    const { step, undo } = this.registered;
    let rounds = 0;
    const roundFailed = async (problem: StepProblem): Promise<void> => {
      rounds += 1;
      const { code, message, ...detail } = problem;
      if (isUndoStuck('workflow', rounds, problem)) throw ApplicationFailure.nonRetryable(message, code, detail);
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
    const { answers } = undoQuestionOf(undo.skippable === true || !operation.isNew, problem);
    operation.notices.stuck(step, true, problem, answers);
    if (this.asked !== undefined) return;
    this.asked = { problem, answers };
    this.timesStuck += 1;
    operation.answers.ask(step, answers);
    await operation.append(step, operation.entriesOf(step).undoStuck(this.asked, `${operation.runKey}/${this.timesStuck}`));
  }
}

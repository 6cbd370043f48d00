import type { PlannedStep, StepProblem } from '@holdfast/domain';
import { deprecatePatch, patched } from '@temporalio/workflow';
import type { OpenQuestion, Progress, StepProgress, StopReason } from '../contracts/continuation.js';
import type { StepWork } from './step-work.js';
import { now, spokenDuration } from './journal.js';
import type { AttemptEnd, AttemptLimit, OperationRun } from './operation-run.js';
import type { StepEntries } from './step-entries.js';
import { afterAnswer, afterAttempt, HOST_ANSWERS, HOST_AWAY, isJournalled, longerPause, questionOf, RETRIES, stopsAtDeadline } from './step-rules.js';
import type { StepAction } from './step-rules.js';

/**
 * Runs one step on Temporal until it completes or is skipped. Otherwise returns why the operation stops.
 * Histories record the order of commands, and a further `await` can change it.
 */
export const doStep = (run: OperationRun, work: StepWork, commits: boolean): Promise<StopReason | undefined> =>
  new StepRun(run, work.planned, work).run(commits);

class StepRun {
  private lastProblem: StepProblem | undefined;
  private roundsFailed = 0;
  private readonly entries: StepEntries;
  /** Undefined while nothing is asked. */
  private asked: OpenQuestion | undefined;
  private questions = 0;
  private awaitsHost = false;

  constructor(
    private readonly operation: OperationRun,
    private readonly step: PlannedStep,
    private readonly listed: StepWork,
  ) {
    this.entries = operation.entriesOf(step.name, operation.before?.steps.find(({ name }) => name === step.name)?.attempt ?? 0);
  }

  async run(commits: boolean): Promise<StopReason | undefined> {
    const { operation, step, entries } = this;
    let continued = this.takeUp();
    for (let pauseMs = continued?.pauseMs ?? RETRIES.workflow.pauseMsMin, isFirst = true; ; pauseMs = longerPause('workflow', pauseMs), isFirst = false) {
      if (operation.answers.cancelledBy !== undefined) return { outcome: 'cancelled', step: step.name };
      if (this.asked === undefined && continued === undefined) await this.begin(commits && isFirst);
      const startedAt = continued?.startedAtMs ?? now();
      continued = undefined;
      const watch = { summary: step.title, roundFailed: (problem: StepProblem) => this.roundFailed(problem), progress: () => this.progress(startedAt, pauseMs) };
      const work = (tools: Parameters<StepWork['do']>[0]): Promise<unknown> => this.listed.do(tools, watch.roundFailed);
      const end: AttemptEnd<unknown> = this.isAnsweredEarly() ? { ended: 'stopped' } : await operation.try(step.name, work, this.limit(), watch);
      let action = this.actionAfter(end);
      if (action.do === 'retry') {
        if (action.problem !== undefined) await this.ask(action.problem);
        // Once the host has responded, do not retry automatically: only an operator may give it up.
        action = await this.answer(this.asked?.problem.code === HOST_ANSWERS ? undefined : pauseMs);
      }
      switch (action.do) {
        case 'complete':
          if (this.asked !== undefined) operation.notices.answered(step.name);
          operation.answers.withdraw();
          operation.journal.hold(entries.completed(this.listed.chainedMs?.() ?? now() - startedAt, action.result));
          return undefined;
        case 'fail':
          if (action.uncommits) operation.committed = false;
          // An attempt records one failure, and this one must be in the journal.
          if (action.uncommits && this.asked !== undefined) await this.begin(false);
          operation.answers.withdraw();
          await operation.append(step.name, entries.failed(action.problem));
          return { outcome: 'failed', step: step.name, problem: action.problem };
        case 'skip':
          return undefined;
        case 'stop':
          return action.reason;
        case 'retry':
      }
    }
  }

  private progress(startedAtMs: number, pauseMs: number): Progress {
    const { roundsFailed, questions, lastProblem, asked: question } = this;
    return { step: { name: this.step.name, startedAtMs, pauseMs, roundsFailed, questions, lastProblem, question } };
  }

  /** Restores the step, without a fact, if the run before this one continued as new in it. */
  private takeUp(): StepProgress | undefined {
    const progress = this.operation.input.continuation?.step;
    if (progress?.name !== this.step.name) return undefined;
    this.roundsFailed = progress.roundsFailed;
    this.questions = progress.questions;
    this.lastProblem = progress.lastProblem;
    if (progress.question === undefined) {
      this.offerSkip();
      this.operation.notices.stepStarted(this.step, this.entries.attempt);
    } else {
      this.open(progress.question);
    }
    return progress;
  }

  private actionAfter(end: AttemptEnd<unknown>): StepAction {
    const { cancelledBy } = this.operation.answers;
    // Before this patch such a step waited for a person after any failure, even that of a lost primary.
    const waits = end.ended === 'failed' && this.listed.givesUp !== undefined && !patched('steps-give-up');
    const cancelled = cancelledBy && afterAnswer(this.step.name, { ...cancelledBy, verb: 'cancel' });
    return afterAttempt(waits ? { planned: this.step, skippable: false } : this.listed, end, this.overdueProblem(), cancelled);
  }

  /** Waits for an answer or the end of the pause. A skip is journalled before this returns. */
  private async answer(pauseMs: number | undefined): Promise<StepAction> {
    const { operation, step } = this;
    const answer = await operation.answers.answer(operation.isNew ? pauseMs : undefined);
    if (answer === undefined) return { do: 'retry' };
    this.asked = undefined;
    operation.notices.answered(step.name);
    const action = afterAnswer(step.name, answer);
    if (action.do === 'skip') await operation.append(step.name, this.entries.skipped(action.actor));
    return action;
  }

  private async begin(commits: boolean): Promise<void> {
    this.entries.attempt += 1;
    this.roundsFailed = 0;
    this.lastProblem = undefined;
    this.offerSkip();
    const begunByChain = this.entries.attempt === 1 ? this.listed.begunByChain : undefined;
    if (begunByChain !== 'earlier') this.operation.notices.stepStarted(this.step, this.entries.attempt);
    if (begunByChain === undefined) await this.operation.append(this.step.name, ...this.entries.started(commits));
    else this.operation.journal.noteStored(this.entries.started(commits));
  }

  /** A dispensable step can be skipped although it is not stuck. */
  private offerSkip(): void {
    if (this.step.dispensable === true) this.operation.answers.ask(this.step.name, ['skip']);
  }

  /** Reports whether a dispensable step has an answer that is not carried out yet. Neither an attempt nor a new question may override it. */
  private isAnsweredEarly(): boolean {
    return this.step.dispensable === true && !this.operation.answers.isOpen(this.step.name);
  }

  /** Before version 0.2 every step was stopped at its deadline. */
  private get goesOnWhenLate(): boolean {
    return this.operation.isNew && !stopsAtDeadline(this.listed);
  }

  private limit(): AttemptLimit {
    const { deadlineMs, name } = this.step;
    return { deadlineMs, timerSummary: `Deadline of ${name}`, ...(this.goesOnWhenLate ? { onLate: () => this.ask(this.overdueProblem()) } : {}) };
  }

  /** Asks a person, once for each sort of problem until it is answered. */
  private async ask(problem: StepProblem): Promise<void> {
    const { operation, step } = this;
    if (this.asked?.problem.code === problem.code || this.isAnsweredEarly()) return;
    this.questions += 1;
    const question = questionOf({ planned: step, skippable: this.listed.skippable || !operation.isNew }, problem, this.lastProblem);
    // Accept answers before the fact is written, since a reader of the fact may answer immediately.
    this.open(question);
    await operation.append(step.name, this.entries.failed(problem), this.entries.stuck(question, this.questions));
  }

  private open(question: OpenQuestion): void {
    const { operation, step } = this;
    const { problem, answers, isAway = false } = question;
    this.asked = question;
    operation.answers.ask(step.name, answers, isAway ? () => operation.whyHostIsThere() : undefined);
    operation.notices.stuck(step.name, false, problem, answers);
    if (isAway && !this.awaitsHost) void this.withdrawWhenHostAnswers();
  }

  /** Withdraws the option to abort once the host picks up calls again, so that the step is not left half done. */
  private async withdrawWhenHostAnswers(): Promise<void> {
    const { operation, step } = this;
    deprecatePatch('host-awaited');
    this.awaitsHost = true;
    await operation.untilHostAnswers();
    this.awaitsHost = false;
    this.lastProblem = undefined;
    const asked = this.asked?.problem;
    if (asked === undefined || !operation.answers.isOpen(step.name)) return;
    this.asked = undefined;
    // Any other problem still needs an answer.
    if (asked.code !== HOST_AWAY) return this.ask(asked.code === 'deadline-exceeded' ? this.overdueProblem() : asked);
    operation.answers.withdraw();
    this.offerSkip();
    this.entries.attempt += 1;
    operation.notices.stepStarted(step, this.entries.attempt);
    await operation.append(step.name, ...this.entries.started());
  }

  /** Makes a failure visible at once, and the next round an attempt of its own. */
  private async roundFailed(problem: StepProblem): Promise<void> {
    const isNews = this.operation.isNew && (this.lastProblem?.code !== problem.code || this.lastProblem.message !== problem.message);
    this.lastProblem = problem;
    this.roundsFailed += 1;
    this.operation.notices.stepHindered(this.step, problem);
    if (problem.code === HOST_AWAY) return this.ask(problem);
    if (!isJournalled('workflow', this.roundsFailed, { isNews, isStuck: this.asked !== undefined })) return;
    await this.operation.append(this.step.name, ...this.entries.retried(problem));
  }

  private overdueProblem(): StepProblem {
    const goesOn = this.goesOnWhenLate;
    const late = `The step ${goesOn ? 'is taking' : 'took'} longer than its deadline of ${spokenDuration(this.step.deadlineMs)}${goesOn ? ', and is still running' : ''}.`;
    const blocker = this.lastProblem;
    if (blocker === undefined) return { code: 'deadline-exceeded', message: late };
    return { ...blocker, code: 'deadline-exceeded', message: `${late} Its last problem (${blocker.code}): ${blocker.message}` };
  }
}

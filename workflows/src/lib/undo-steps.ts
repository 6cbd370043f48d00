import type { OperatorVerb, StepProblem } from '@holdfast/domain';
import { ApplicationFailure, patched } from '@temporalio/workflow';
import { PRIMARY_LOST } from '../contracts/failures.js';
import { HOST_AWAY } from './activities.js';
import type { AttemptEnd, OperationRun } from './operation-run.js';
import type { StepUndo } from './operation.js';

/** Some undos copy data (a candidate that must be rebuilt); after this a person is told, and the undo goes on. */
const UNDO_DEADLINE_MS = 60 * 60_000;

/** Rounds of attempts, about ten seconds together, after which a person is told. */
const ROUNDS_MAX = 2;

/** An undo that waits for a person is tried by itself now and then: what hindered it may have passed. */
const PAUSE_MS_MIN = 60_000;
const PAUSE_MS_MAX = 15 * 60_000;

export interface RegisteredUndo {
  readonly step: string;
  readonly undo: StepUndo;
}

/** Undoes the steps, last one first, and returns the names of those that were undone. */
export const undoSteps = async (run: OperationRun, registered: readonly RegisteredUndo[]): Promise<string[]> => {
  if (run.isNew && registered.length > 0) await run.append(run.currentStep, run.entry('undo-started', 'UndoStarted', { step: run.currentStep }));
  const undone: string[] = [];
  for (const each of [...registered].reverse()) {
    run.currentStep = each.step;
    if (await new Undoing(run, each).run()) undone.push(each.step);
  }
  return undone;
};

/** Undoes one step. It never gives up: it is done, or a person says to skip it. */
class Undoing {
  private timesStuck = 0;
  private asked = false;

  constructor(
    private readonly operation: OperationRun,
    private readonly registered: RegisteredUndo,
  ) {}

  /** Returns true when it is undone, false when a person skipped it. */
  async run(): Promise<boolean> {
    const { operation } = this;
    const { step, undo } = this.registered;
    for (let pauseMs = PAUSE_MS_MIN; ; pauseMs = Math.min(pauseMs * 2, PAUSE_MS_MAX)) {
      if (!this.asked) operation.notices.undoing(step, undo.title);
      const end = await this.attempt();
      // What would be restored on a primary that is lost is of no use to the one that replaces it.
      if (end.ended === 'done' || (end.ended === 'failed' && end.problem.code === PRIMARY_LOST)) {
        if (this.asked) operation.notices.answered(step);
        operation.answers.withdraw();
        await operation.append(step, operation.entry(`${step}/undone`, 'StepUndone', { step }));
        return true;
      }
      if (end.ended !== 'stopped') await this.tell(end.ended === 'failed' ? end.problem : { code: 'deadline-exceeded', message: 'The undo took longer than an hour.' });
      const answer = await operation.answers.answer(pauseMs);
      if (answer === undefined) continue;
      this.asked = false;
      operation.notices.answered(step);
      if (answer.verb === 'skip') return false;
      pauseMs = PAUSE_MS_MIN / 2;
    }
  }

  private attempt(): Promise<AttemptEnd<unknown>> {
    const { step, undo } = this.registered;
    let rounds = 0;
    const roundFailed = async (problem: StepProblem): Promise<void> => {
      rounds += 1;
      const { code, message, ...detail } = problem;
      if (rounds >= ROUNDS_MAX || code === HOST_AWAY) throw ApplicationFailure.nonRetryable(message, code, detail);
    };
    const onLate = (): Promise<void> => this.tell({ code: 'deadline-exceeded', message: 'The undo is taking longer than an hour, and goes on.' });
    const limit = { deadlineMs: UNDO_DEADLINE_MS, timerSummary: `Deadline of undoing ${step}`, ...(patched('late-undos-go-on') && { onLate }) };
    return this.operation.try(step, undo.do, limit, { summary: `Undo of ${step}: ${undo.title}`, roundFailed });
  }

  /** Makes it stuck, once until it is answered. */
  private async tell(problem: StepProblem): Promise<void> {
    const { operation } = this;
    const { step, undo } = this.registered;
    const answers: OperatorVerb[] = ['retry', ...(undo.skippable === true || problem.code === HOST_AWAY || !operation.isNew ? ['skip' as const] : [])];
    operation.notices.stuck(step, true, problem, answers);
    if (this.asked) return;
    this.asked = true;
    this.timesStuck += 1;
    operation.answers.ask(step, answers);
    const key = `${step}/undo/${operation.runKey}/${this.timesStuck}/stuck`;
    await operation.append(step, operation.entry(key, 'OperationStuck', { step, undoing: true, problem, answers }));
  }
}

import { CALL_TIMED_OUT, callInside, cancelledBy, currentCancellation, toApplicationFailure } from '@holdfast/activities';
import { EMPTY_JOURNAL, evolveJournal, type OperationJournal } from '@holdfast/domain';
import {
  FINAL_FAILURES,
  type ChainActivities,
  type ChainEnd,
  type ChainJournalActivities,
  type ChainOrder,
  type FailureDetail,
  type StepContext,
} from '@holdfast/workflows/contracts';
import { StepEntries, type Action, type JournalEntry, type ListedStep, type StepTools } from '@holdfast/workflows/operations';
import { ApplicationFailure, CancelledFailure } from '@temporalio/common';
import { runbookOf, toolsInProcess } from './in-process.js';

type Activity = (...args: unknown[]) => Promise<unknown>;

/** The activity that runs several steps in a row. See docs/explanation/chained-steps.md. @param activities all others */
export const chainActivities = (activities: ChainJournalActivities): ChainActivities => ({
  runSteps: (context, order) => runSteps(activities, context, order),
});

const runSteps = async (activities: ChainJournalActivities, first: StepContext, order: ChainOrder): Promise<ChainEnd> => {
  const { plan } = order.operation;
  const runbook = runbookOf(order.operation, order.steps);
  let journal = journalAtStart(order);
  const stepAfter = (...entries: JournalEntry[]): Extract<Action, { do: 'step' }> | undefined => {
    journal = entries.reduce((folded, { event }) => evolveJournal(folded, event), journal);
    const action = runbook.next({ plan: { ...plan, steps: plan.steps.filter(({ name }) => order.steps.includes(name)) }, journal, nowMs: Date.now() });
    return action.do === 'step' ? action : undefined;
  };
  const done: ChainEnd['done'][number][] = [];
  for (let next = stepAfter(); next !== undefined;) {
    const context = { ...first, step: next.step.planned.name, fencingToken: Number(first.fencingToken) + done.length };
    const begunAt = performance.now();
    const end = await new ChainedStep(activities, context).run(next.step);
    if ('begun' in end) return { done, ...end };
    const durationMs = Math.round(performance.now() - begunAt);
    done.push({ durationMs, ...(end.result !== undefined && end) });
    const own = new StepEntries(context);
    const entries = [own.completed(durationMs, end.result)];
    next = stepAfter(...own.started(next.commits), ...entries);
    if (next !== undefined) {
      if (isWorkerStopping()) return { done };
      currentCancellation().throwIfAborted();
      entries.push(...new StepEntries({ ...context, step: next.step.planned.name }).started(next.commits));
    }
    // Any other fact in between ends the chain: the workflow goes on from here.
    if (!(await activities.continueJournal(context, own.key('started'), entries))) return { done };
  }
  return { done, isJournalled: true };
};

/** That is no failure of a step: the workflow goes on with another worker. */
const isWorkerStopping = (): boolean => {
  const reason: unknown = currentCancellation().reason;
  return reason instanceof CancelledFailure && reason.message === 'WORKER_SHUTDOWN';
};

/** The earlier steps, as far as the rules need them: reading the journal would cost a round trip. */
const journalAtStart = ({ results }: ChainOrder): OperationJournal => ({
  ...EMPTY_JOURNAL,
  steps: results.map(({ step, result }) => ({ name: step, status: 'completed', attempt: 1, result })),
});

/** The first attempt of a step. It retries nothing. */
class ChainedStep {
  private calls = 0;
  /** A failure that a workflow would have retried. The step never sees such a failure there, so what it makes of it here does not count. */
  private hindrance: ApplicationFailure | undefined;

  constructor(
    private readonly activities: ChainJournalActivities,
    private readonly context: StepContext,
  ) {}

  async run(step: ListedStep): Promise<{ readonly result: unknown } | Required<Pick<ChainEnd, 'begun'>>> {
    const [end] = await Promise.allSettled([step.do(this.tools())]);
    if (this.hindrance?.type === CALL_TIMED_OUT) throw this.hindrance;
    if (end.status === 'fulfilled' && this.hindrance === undefined) return { result: end.value };
    if (isWorkerStopping()) return { begun: {} };
    currentCancellation().throwIfAborted();
    // The workflow reports the bugs of a runbook when it repeats the step.
    if (this.hindrance !== undefined || end.status === 'fulfilled' || !(end.reason instanceof ApplicationFailure)) return { begun: {} };
    const { type, message, details } = end.reason;
    const [detail] = (details ?? []) as [FailureDetail?];
    return { begun: { failure: { type: type ?? 'unexpected-error', message, ...(detail && { detail }) } } };
  }

  private tools(): StepTools {
    return {
      ...toolsInProcess(this.context, (name, timeoutMs, args) => this.call(name, timeoutMs, args), cancelledBy),
      expectHostGone: () => Promise.reject(new Error('A chained step cannot ask whether its own host is gone.')),
    };
  }

  private async call(name: string, timeoutMs: number, args: unknown[]): Promise<unknown> {
    if (this.hindrance !== undefined) throw this.hindrance;
    try {
      this.calls += 1;
      if (this.calls > 1) await this.expectCurrent();
      return (await callInside(name, Reflect.get(this.activities, name) as Activity, args, timeoutMs)) ?? undefined;
    } catch (error) {
      if (error instanceof CancelledFailure) throw error;
      const failure = toApplicationFailure(error);
      const isFinal = failure.nonRetryable === true || FINAL_FAILURES.includes(failure.type ?? '');
      // Only the workflow can raise a token.
      if (!isFinal || failure.type === 'stale-fencing-token') this.hindrance ??= failure;
      throw failure;
    }
  }

  /** A worker that was paused must not go on with a step that has been repeated or undone since. */
  private async expectCurrent(): Promise<void> {
    const { steps, undoing } = await this.activities.readJournal(this.context);
    const last = steps.at(-1);
    if (!undoing && last?.name === this.context.step && last.attempt === 1) return;
    throw ApplicationFailure.retryable(`The step ${this.context.step} was taken over by another attempt.`, 'step-taken-over');
  }
}

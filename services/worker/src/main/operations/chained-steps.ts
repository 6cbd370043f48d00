import { CALL_TIMED_OUT, callInside, cancelledBy, currentCancellation, toApplicationFailure } from '@holdfast/activities';
import type { OperationEvent } from '@holdfast/domain';
import {
  FINAL_FAILURES,
  type ChainActivities,
  type ChainEnd,
  type ChainJournalActivities,
  type ChainOrder,
  type FailureDetail,
  type StepContext,
} from '@holdfast/workflows/contracts';
import { activityTools, givenOf, operationNamed, readRunbook, type ListedStep, type StepTools } from '@holdfast/workflows/operations';
import { ApplicationFailure, CancelledFailure, msToNumber, type Duration } from '@temporalio/common';

type Entry = Parameters<ChainJournalActivities['continueJournal']>[2][number];
type Activity = (...args: unknown[]) => Promise<unknown>;

/** The activity that runs several steps in a row. See docs/explanation/chained-steps.md. @param activities all others */
export const chainActivities = (activities: ChainJournalActivities): ChainActivities => ({
  runSteps: (context, order) => runSteps(activities, context, order),
});

const runSteps = async (activities: ChainJournalActivities, first: StepContext, order: ChainOrder): Promise<ChainEnd> => {
  const results = new Map(order.results.map(({ step, result }) => [step, result]));
  const steps = stepsOf(order, results);
  const done: ChainEnd['done'][number][] = [];
  for (const [index, step] of steps.entries()) {
    const { name, afterPointOfNoReturn } = step.planned;
    const context = { ...first, step: name, fencingToken: Number(first.fencingToken) + index };
    const begunAt = performance.now();
    const end = await new ChainedStep(activities, context).run(step);
    if ('begun' in end) return { done, ...end };
    const told = { durationMs: Math.round(performance.now() - begunAt), ...(end.result !== undefined && end) };
    done.push(told);
    results.set(name, end.result);
    const entries = [entryOf(context, `${name}/1/completed`, 'StepCompleted', told)];
    const next = steps[index + 1]?.planned;
    if (next !== undefined) {
      if (isWorkerStopping()) return { done };
      currentCancellation().throwIfAborted();
      const following = { ...context, step: next.name };
      if (next.afterPointOfNoReturn && !afterPointOfNoReturn) entries.push(entryOf(following, 'point-of-no-return', 'PointOfNoReturnPassed'));
      entries.push(entryOf(following, `${next.name}/1/started`, 'StepStarted', { attempt: 1 }));
    }
    // Any other fact in between ends the chain: the workflow goes on from here.
    if (!(await activities.continueJournal(context, `${name}/1/started`, entries))) return { done };
  }
  return { done, isJournalled: true };
};

/** That is no failure of a step: the workflow goes on with another worker. */
const isWorkerStopping = (): boolean => {
  const reason: unknown = currentCancellation().reason;
  return reason instanceof CancelledFailure && reason.message === 'WORKER_SHUTDOWN';
};

const entryOf = ({ operationId, clusterId, step }: StepContext, key: string, type: OperationEvent['type'], data: object = {}): Entry => ({
  key,
  event: { type, data: { operationId, clusterId, step, ...data } } as OperationEvent,
});

/** What the runbook does in each step, with the accepted plan's entry for it. */
const stepsOf = ({ operation: { kind, cluster, input, plan }, steps }: ChainOrder, results: ReadonlyMap<string, unknown>): ListedStep[] => {
  const operation = operationNamed(kind);
  const listed = cluster === undefined ? [] : readRunbook(operation, givenOf(operation, cluster, input, plan), results).steps;
  return steps.map((name) => {
    const [step, planned] = [listed.find((each) => each.planned.name === name), plan.steps.find((each) => each.name === name)];
    if (step === undefined || planned === undefined) throw new Error(`The runbook of ${kind} has no step ${name}.`);
    return { ...step, planned };
  });
};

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
      ...activityTools(this.context.clusterId, (name, timeout, args, side) =>
        this.call(name, msToNumber(timeout as Duration), [{ ...this.context, ...side }, ...args]),
      ),
      each: async (items, work) => {
        const siblings = new AbortController();
        const running = cancelledBy(siblings.signal, () => items.map(work));
        return Promise.all(running).catch(async (error: unknown) => {
          siblings.abort(new CancelledFailure('CANCELLED'));
          await Promise.allSettled(running);
          throw error;
        });
      },
      patched: () => true,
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

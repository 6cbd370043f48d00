// What chains and direct runs share: both call a step's activities in this process.
import type { ChainOrder, StepContext } from '@holdfast/workflows/contracts';
import { activityTools, operationNamed, Runbook, type StepTools } from '@holdfast/workflows/operations';
import { CancelledFailure, msToNumber, type Duration } from '@temporalio/common';

/** Throws unless this build has all the named steps, so that the operation is left to its workflow. */
export const runbookOf = (
  { kind, cluster, ...accepted }: ChainOrder['operation'],
  names: readonly string[] = accepted.plan.steps.map(({ name }) => name),
): Runbook => {
  const runbook = cluster && new Runbook(operationNamed(kind), cluster, accepted);
  const missing = names.find((name) => runbook?.steps.has(name) !== true);
  if (runbook === undefined || missing !== undefined) throw new Error(`The runbook of ${kind} has no step ${missing}.`);
  return runbook;
};

/** @param cancelledBy runs work whose calls the signal cancels too */
export const toolsInProcess = (
  context: StepContext,
  call: (name: string, timeoutMs: number, args: unknown[]) => Promise<unknown>,
  cancelledBy: <R>(signal: AbortSignal, work: () => R) => R,
): Omit<StepTools, 'expectHostGone'> => ({
  ...activityTools(context.clusterId, (name, timeout, args, side) => call(name, msToNumber(timeout as Duration), [{ ...context, ...side }, ...args])),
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
});

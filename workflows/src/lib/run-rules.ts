// Rules about a whole run: its fencing tokens, its direction and its outcome. Imports nothing from Temporal.
import { NODES_MAX, type OperationJournal, type StepProblem } from '@holdfast/domain';
import type { StopReason } from '../contracts/continuation.js';
import type { OperationEnd, OperationWorkflowInput } from '../contracts/operation-workflow.js';

/** Fencing tokens per millisecond, for the attempts of one run. Tokens stay safe integers for about 28 years. */
const ATTEMPTS_MAX = 10_000;
const FENCING_EPOCH = Date.UTC(2026, 0, 1);

/** @param highestSeen the highest token that a machine was found to have seen */
export const fencingTokenOf = (runStartMs: number, highestSeen: number, attempt: number): number => Math.max((runStartMs - FENCING_EPOCH) * ATTEMPTS_MAX, highestSeen) + Math.min(attempt, ATTEMPTS_MAX - 1);

/** Each machine may refuse once: the nodes, as many set aside, and the endpoint. The rest is for settled leases (decision 0147). */
export const RAISES_MAX = 2 * NODES_MAX + 8;

/** Halfway from the clock to the largest token. That allows for a clock that was years ahead, and rises with the clock, so tokens never run out. */
const plausibleTokenMax = (nowMs: number): number => (fencingTokenOf(nowMs, 0, 0) + Number.MAX_SAFE_INTEGER) / 2;

const IF_COMPROMISED = 'treat the node as compromised: switch it off, and remove it with --lost. See docs/how-to/troubleshoot.md.';

/** Decides for one run whether it goes on above a token that a machine reports. The report may be false, and the new token reaches all other machines. */
export class TokenRaises {
  private raisesMax = RAISES_MAX;

  /**
   * Returns the problem with which the attempt fails instead, if any.
   * @param raises how often this attempt has raised its token
   */
  refusal(stale: StepProblem, highestToken: number, raises: number, nowMs: number): StepProblem | undefined {
    const machine = stale.node === undefined ? 'A machine' : `The machine of ${stale.node}`;
    if (highestToken > plausibleTokenMax(nowMs)) {
      const what = `${machine} reports fencing token ${highestToken}, which is too far ahead of the clock to be adopted.`;
      return { ...stale, code: 'implausible-fencing-token', message: `${what} Check the clocks of Temporal and the workers. If they were never years off, ${IF_COMPROMISED}` };
    }
    if (raises < this.raisesMax) return undefined;
    // Each raise is a fact, and a step that cannot be undone is retried without end.
    this.raisesMax = 1;
    return { ...stale, code: 'fencing-token-refused', message: `${machine} refuses every higher fencing token. If it still does when you try again, ${IF_COMPROMISED}` };
  }
}

/** For an operation that was accepted in the last moment of its window. */
const START_GRACE_MS = 60_000;

/** Returns the failure of a scheduled operation that has begun no step in its maintenance window. */
export const lateStart = (
  { windowEndsAt, plan }: Pick<OperationWorkflowInput, 'windowEndsAt' | 'plan'>, journal: OperationJournal, nowMs: number,
): StopReason | undefined => {
  if (windowEndsAt === undefined || journal.steps.length > 0 || nowMs < Date.parse(windowEndsAt) + START_GRACE_MS) return undefined;
  const message =
    `The maintenance window closed at ${windowEndsAt}, before the operation could begin. Nothing was changed. ` +
    'Check that Temporal and a worker are running, and run or schedule it again.';
  return { outcome: 'failed', step: plan.steps[0]?.name ?? '', problem: { code: 'window-closed', message } };
};

/** The result of a step that has given up. */
export const givenUp = (problem: StepProblem, what: true | 'operation'): object =>
  what === true ? { gaveUp: problem, notice: problem.message } : { failsWith: problem };

/** Returns the failure with which a step's result ends the operation, if any. */
export const reportedFailure = (results: Iterable<readonly [string, unknown]>): StopReason | undefined => {
  for (const [step, result] of results) {
    const problem = (result as { readonly failsWith?: StepProblem } | null | undefined)?.failsWith;
    if (problem !== undefined) return { outcome: 'failed', step, problem };
  }
  return undefined;
};

/** Reports whether this run must undo. A step that failed before the point of no return and is not stuck means that an undo was under way. */
export const isUndoing = ({ resume }: Pick<OperationWorkflowInput, 'resume'>): boolean => {
  if (resume === undefined || resume.journal.pointOfNoReturnPassed) return false;
  const { undoing, answers, steps, stuck } = resume.journal;
  const failed = stuck === undefined && steps.some(({ status }) => status === 'failed');
  return resume.direction === 'undo' || undoing || failed || answers.some(({ verb }) => verb === 'cancel' || verb === 'abort');
};

/** Returns the outcome after a resumed undo: the one that the interrupted run would have had, if the journal shows it. */
export const interruptedReason = ({ resume }: Pick<OperationWorkflowInput, 'resume'>, step: string): StopReason => {
  const { direction = 'undo', journal, cause = '' } = resume ?? {};
  const { answers = [], steps = [] }: Partial<OperationJournal> = journal ?? {};
  if (direction === 'undo') return { outcome: 'undone', step, cause };
  if (answers.some(({ verb }) => verb === 'cancel')) return { outcome: 'cancelled', step };
  const abort = answers.find(({ verb }) => verb === 'abort');
  if (abort !== undefined) return { outcome: 'undone', step: abort.step, cause: `${abort.actor} aborted it.` };
  const failed = steps.find(({ status, problem }) => status !== 'completed' && problem !== undefined);
  return failed?.problem === undefined ? { outcome: 'undone', step, cause } : { outcome: 'failed', step: failed.name, problem: failed.problem };
};

export const endOf = (input: OperationWorkflowInput, reason: StopReason | undefined, undone: readonly string[], durationMs: number): OperationEnd => {
  const { operationId, clusterId, kind } = input;
  const common = { operationId, clusterId, kind, durationMs };
  switch (reason?.outcome) {
    case undefined:
      return { type: 'OperationSucceeded', data: common };
    case 'failed':
      return { type: 'OperationFailed', data: { ...common, step: reason.step, problem: reason.problem, undone } };
    case 'cancelled':
      return { type: 'OperationCancelled', data: { ...common, step: reason.step, undone } };
    case 'undone':
      return { type: 'OperationUndone', data: { ...common, step: reason.step, cause: reason.cause, undone } };
  }
};

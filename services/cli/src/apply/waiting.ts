import type { HoldfastApi, OperationView } from '../client/holdfast-api.js';
import { exitCodeOf, stepTeller, watchOperation } from '../client/operation-command.js';
import type { CliContext } from '../context.js';
import { escapeLine, escapeMessage } from '../output/format.js';
import { renderOperation } from '../output/render-operation.js';
import { CliFailure, EXIT } from '../problem.js';

export const REPEAT = 'Repeat the command to continue.';

/** Returns undefined for an operation that has succeeded. */
export const failureOf = (operation: OperationView): CliFailure | undefined => {
  const exitCode = exitCodeOf(operation);
  if (exitCode === EXIT.ok) return undefined;
  const { id: operationId, kind, cluster, state, stuck, problem, allowedAnswers } = operation;
  const why = (stuck?.problem ?? problem)?.message;
  const detail = `${kind} of ${cluster.name} ${state === 'stuck' ? 'is stuck' : `did not succeed (${state})`}${why === undefined ? '.' : `: ${why}`}`;
  if (exitCode === EXIT.stuck) {
    const next = `Fix the cause, and run: ./holdfast operations ${allowedAnswers.join('|') || 'show'} ${operationId}   Then repeat this command.`;
    return new CliFailure(exitCode, { title: 'An operation is stuck', code: 'operation-stuck', detail, operationId }, next);
  }
  return new CliFailure(exitCode, { title: 'An operation failed', code: 'operation-failed', detail, operationId }, 'Fix the cause, and repeat the command.');
};

/** Waits for operations. All waiting of one run shares one time limit, and the time at a prompt does not count. */
export class Waiting {
  private waitedMs = 0;

  constructor(
    private readonly context: CliContext,
    private readonly api: HoldfastApi,
    private readonly timeoutS: number | undefined,
  ) {}

  /** Returns an operation that this run did not start, once it has ended or is stuck. */
  forOther(cluster: string, operationId: string): Promise<OperationView> {
    this.context.say(escapeLine(`${cluster}: waiting for the running operation ${operationId}`));
    return this.forEnd(operationId);
  }

  /** Throws CliFailure unless the operation succeeds. */
  async forSuccess(operationId: string): Promise<void> {
    const failure = failureOf(await this.forEnd(operationId));
    if (failure !== undefined) throw failure;
  }

  /** Shows the steps as they run, and the outcome. */
  private async forEnd(operationId: string): Promise<OperationView> {
    const operation = await this.watch(operationId);
    if (exitCodeOf(operation) !== EXIT.ok) this.context.say(renderOperation(operation, this.context).trimEnd());
    else for (const { notice } of operation.steps) if (notice !== undefined) this.context.say(`  ${escapeMessage(notice)}`);
    return operation;
  }

  private async watch(operationId: string): Promise<OperationView> {
    const { context, api, timeoutS } = this;
    const began = performance.now();
    try {
      return await watchOperation(context, api, operationId, stepTeller(context), timeoutS && Math.max(0.001, timeoutS - this.waitedMs / 1000));
    } catch (failure) {
      if (!(failure instanceof CliFailure) || !['wait-timeout', 'interrupted'].includes(failure.problem.code)) throw failure;
      const overdue = failure.problem.code === 'wait-timeout' && { detail: `The operation ${operationId} is still running after ${timeoutS} s of waiting.` };
      throw new CliFailure(failure.exitCode, { ...failure.problem, ...overdue }, REPEAT);
    } finally {
      this.waitedMs += performance.now() - began;
    }
  }
}

import type { HoldfastApi, OperationView } from '../client/holdfast-api.js';
import { exitCodeOf, stepTeller, watchOperation } from '../client/operation-command.js';
import type { CliContext } from '../context.js';
import { escapeLine } from '../output/format.js';
import { renderOperation } from '../output/render-operation.js';
import { CliFailure, EXIT } from '../problem.js';

export const REPEAT = 'Repeat the command to continue.';

/** Waits for operations. All waiting of one run shares one time limit, and the time at a prompt does not count. */
export class Waiting {
  private waitedMs = 0;

  constructor(
    private readonly context: CliContext,
    private readonly api: HoldfastApi,
    private readonly timeoutS: number | undefined,
  ) {}

  /** Waits for an operation that this run did not start. Throws CliFailure unless it succeeds. */
  async forOther(cluster: string, operationId: string): Promise<void> {
    this.context.say(escapeLine(`${cluster}: waiting for the running operation ${operationId}`));
    await this.forSuccess(operationId);
  }

  /** Shows the steps as they run. Throws CliFailure unless the operation succeeds. */
  async forSuccess(operationId: string): Promise<void> {
    const operation = await this.watch(operationId);
    const exitCode = exitCodeOf(operation);
    if (exitCode === EXIT.ok) {
      for (const { notice } of operation.steps) if (notice !== undefined) this.context.say(`  ${escapeLine(notice)}`);
      return;
    }
    this.context.say(renderOperation(operation, this.context).trimEnd());
    const { kind, cluster, state, stuck, problem } = operation;
    const why = (stuck?.problem ?? problem)?.message;
    const detail = `${kind} of ${cluster.name} ${state === 'stuck' ? 'is stuck' : `did not succeed (${state})`}${why === undefined ? '.' : `: ${why}`}`;
    if (exitCode === EXIT.stuck) {
      throw new CliFailure(exitCode, { title: 'An operation is stuck', code: 'operation-stuck', detail, operationId }, 'Resolve it, and repeat the command.');
    }
    throw new CliFailure(exitCode, { title: 'An operation failed', code: 'operation-failed', detail, operationId }, 'Fix the cause, and repeat the command.');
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

import { setTimeout as delay } from 'node:timers/promises';
import type { AcceptedOperation, ClusterView, HoldfastApi, OperationView } from '../client/holdfast-api.js';
import { isSettled, stepTeller } from '../client/operation-command.js';
import type { CliContext } from '../context.js';
import { showDuration } from '../output/format.js';
import { CliFailure, EXIT } from '../problem.js';

/** The reason of every operation. With the name, it identifies a self-test's cluster. */
export const REASON = 'Temporary cluster of the self-test';
export const OPERATION_MS = 60 * 60_000;
const SETTLE_MS = 10 * 60_000;
const API_AWAY_MS = 2 * 60_000;
const POLL_MS = 500;

export interface Clock {
  now(): number;
  sleep(ms: number): Promise<void>;
}

export const REAL_CLOCK: Clock = { now: () => performance.now(), sleep: (ms) => delay(ms) };

/** Makes `until` look again. The message is the failure if the time runs out. */
export class NotYet extends Error {}

/** A check cannot run on this installation. */
export class Skipped extends Error {}

/** The operation that a refused request has to wait for. */
export const blockerOf = (error: unknown): string | undefined =>
  error instanceof CliFailure && error.problem.status === 409 ? error.problem.operationId : undefined;

export const failureOf = ({ id, state, stuck, failedStep, problem = stuck?.problem, cause }: OperationView): Error => {
  const step = stuck?.step ?? failedStep;
  const why = problem === undefined ? (cause ?? '') : `${problem.message} (${problem.code})`;
  return new Error(`Operation ${id}: ${state}${step === undefined ? '' : ` at ${step}`}. ${why}`.trim());
};

/** Requests and waits that end when the signal is aborted. A request that is under way is awaited, so that the cleanup sees its result. */
export class Session {
  constructor(
    readonly context: CliContext,
    readonly api: HoldfastApi,
    readonly clock: Clock,
    readonly signal: AbortSignal,
  ) {}

  async until<T>(patienceMs: number, look: () => Promise<T>, pauseMs = POLL_MS): Promise<T> {
    const start = this.clock.now();
    for (let answeredAt = start; ; await this.clock.sleep(pauseMs)) {
      this.signal.throwIfAborted();
      try {
        return await look();
      } catch (error) {
        const now = this.clock.now();
        if (error instanceof CliFailure && error.exitCode === EXIT.unreachable && now - answeredAt < API_AWAY_MS) continue;
        if (!(error instanceof NotYet)) throw error;
        if (now - start > patienceMs) throw new Error(`After ${showDuration(patienceMs)}: ${error.message}`, { cause: error });
        answeredAt = now;
      }
    }
  }

  cluster(cluster: string): Promise<ClusterView> {
    return this.api.GET('/v1/clusters/{cluster}', { params: { path: { cluster } } });
  }

  operation(operation: string): Promise<OperationView> {
    return this.api.GET('/v1/operations/{operation}', { params: { path: { operation } } });
  }

  healthy(name: string): Promise<ClusterView> {
    return this.until(SETTLE_MS, async () => {
      const cluster = await this.cluster(name);
      const { operation, health, nodes } = cluster;
      if (operation !== undefined) throw new NotYet(`The cluster is busy with ${operation.id}.`);
      if (health?.state === 'healthy' && nodes.every(({ status }) => status === 'active')) return cluster;
      throw new NotYet(`The cluster is not healthy. ${health?.evidence ?? ''}`);
    });
  }

  /** Runs an operation, after those that Holdfast has started itself. Throws unless it succeeds. */
  async operate(method: string, path: string, input: object = {}): Promise<void> {
    const { operation } = await this.until(SETTLE_MS, () =>
      this.api.send<AcceptedOperation>(method, `/v1/clusters${path}`, { ...input, reason: REASON }).catch((error: Error) => {
        // Never as a CliFailure: `until` would repeat a request that may have been accepted.
        throw blockerOf(error) === undefined ? new Error(error.message, { cause: error }) : new NotYet(error.message);
      }),
    );
    await this.succeeded(operation.id);
  }

  async succeeded(operationId: string): Promise<void> {
    const tell = stepTeller(this.context);
    await this.until(OPERATION_MS, async () => {
      const operation = await this.operation(operationId);
      tell(operation);
      if (!isSettled(operation)) throw new NotYet(`Operation ${operationId} is still ${operation.state}.`);
      if (operation.state !== 'succeeded') throw failureOf(operation);
    });
  }
}

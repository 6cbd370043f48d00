// Waits for an operation: reads it whenever an event concerns it, and at intervals.
import { followEvents } from './events.js';
import { requestOf, type Server } from './exchange.js';
import { HoldfastError, isTransient } from './holdfast-error.js';
import { send } from './retries.js';
import type { Call, Schemas } from './routes.js';
import { pause, TimeLimit } from './time.js';

type Operation = Schemas['Operation'];

export interface WaitOptions {
  /** Ends the waiting, not the operation. No limit by default. */
  readonly timeoutMs?: number | undefined;
  /** Ends the waiting, not the operation. */
  readonly signal?: AbortSignal | undefined;
  /** Called with the first state, and whenever the state or a step has changed. */
  readonly onChange?: (operation: Operation) => void;
  /** Called once for each outage of the API. */
  readonly onDisconnect?: (error: HoldfastError) => void;
}

/** Also polls while events come: the end of an operation is in another stream than its steps. */
const POLL_MS = 1_000;
const SCHEDULE_POLL_MS = 15_000;
/** How long to wait for an API that restarts. */
const AWAY_MS_MAX = 60_000;

export const waitForOperation = async (server: Server, subject: string | Schemas['AcceptedOperation'], options: WaitOptions): Promise<Operation> => {
  const { timeoutMs = Infinity } = options;
  const operationId = typeof subject === 'string' ? subject : subject.operation.id;
  const limit = new TimeLimit(options.signal);
  limit.start(timeoutMs);
  const wait = new OperationWait(server, operationId, limit.signal, options);
  let state = 'scheduled';
  try {
    if (typeof subject !== 'string' && subject.scheduledFor !== undefined) await wait.untilStarted(subject.operation.cluster.id);
    state = 'running';
    const operation = await wait.untilSettled();
    if (operation.state !== 'succeeded') throw unsuccessful(operation);
    return operation;
  } catch (error) {
    if (!limit.isExceeded) throw error;
    const detail = `The operation is still ${state} after ${Math.round(timeoutMs) / 1000} s of waiting.`;
    throw new HoldfastError({ title: `Still ${state}`, code: 'wait-timeout', detail, operationId });
  } finally {
    limit.close();
  }
};

const unsuccessful = (operation: Operation): HoldfastError => {
  const { id: operationId, kind, cluster, state, stuck, failedStep = stuck?.step, problem = stuck?.problem } = operation;
  const what = state === 'failed' ? state : `${state === 'stuck' ? 'is' : 'was'} ${state}`;
  const why = problem?.message ?? operation.cause;
  const where = `${kind} of ${cluster.name} ${what}${failedStep === undefined ? '' : ` at the step ${failedStep}`}${why === undefined ? '.' : `: ${why}`}`;
  const detail = state === 'stuck' ? `${where} It waits for an answer: ${operation.allowedAnswers.join(', ')}.` : where;
  return new HoldfastError({ title: `The operation ${what}`, code: `operation-${state}`, detail, operationId }, { operation });
};

class OperationWait {
  constructor(
    private readonly server: Server,
    private readonly operationId: string,
    private readonly signal: AbortSignal,
    private readonly options: WaitOptions,
  ) {}

  /** Until its window opens, an operation is only an entry of its cluster's schedule. */
  async untilStarted(cluster: string): Promise<void> {
    const { operationId } = this;
    const { state, cause } = await this.watch(`cluster-${cluster}`, SCHEDULE_POLL_MS, async () => {
      const { items } = await this.read<Schemas['Schedule']>('/v1/clusters/{cluster}/schedule', { path: { cluster } });
      // Old entries are dropped. Reading the operation then shows whether it has run.
      const entry = items.find(({ id }) => id === operationId) ?? { state: 'started', cause: undefined };
      return entry.state === 'waiting' ? undefined : entry;
    });
    if (state === 'started') return;
    const detail = `The scheduled operation was ${state}${cause === undefined ? '.' : `: ${cause}`}`;
    throw new HoldfastError({ title: 'The operation did not start', code: 'operation-not-started', detail, operationId });
  }

  /** Returns the operation once it has ended or is stuck. */
  untilSettled(): Promise<Operation> {
    let seen = '';
    return this.watch(`operation-${this.operationId}`, POLL_MS, async () => {
      const operation = await this.read<Operation>('/v1/operations/{operation}', { path: { operation: this.operationId } });
      const now = JSON.stringify([operation.state, operation.steps]);
      if (now !== seen) this.options.onChange?.(operation);
      seen = now;
      return ['accepted', 'running'].includes(operation.state) ? undefined : operation;
    });
  }

  /** Calls `look` until it returns something: whenever the stream grows, and every `pollMs`. */
  private async watch<T>(stream: string, pollMs: number, look: () => Promise<T | undefined>): Promise<T> {
    const listening = new TimeLimit(this.signal);
    let nap = new TimeLimit(this.signal);
    const woken = wakeOnEvents(this.server, stream, () => nap.close(), listening.signal);
    try {
      for (;;) {
        const result = await look();
        if (result !== undefined) return result;
        await pause(pollMs, nap.signal);
        nap.close();
        nap = new TimeLimit(this.signal);
      }
    } finally {
      nap.close();
      listening.close();
      await woken;
    }
  }

  private async read<T>(route: string, params: Call['params']): Promise<T> {
    const { server, signal, operationId } = this;
    const deadline = performance.now() + Math.max(AWAY_MS_MAX, server.retryMs);
    for (let isFirst = true; ; isFirst = false) {
      try {
        return (await send(server, requestOf(server, 'GET', route, { params, signal, retryMs: 0 }))) as T;
      } catch (error) {
        if (signal.aborted || !(error instanceof HoldfastError && isTransient(error))) throw error;
        if (performance.now() > deadline) {
          const detail = `${error.message} The operation was accepted and continues.`;
          throw new HoldfastError({ ...error.problem, detail, operationId }, { status: error.status, cause: error });
        }
        if (isFirst) this.options.onDisconnect?.(error);
        await pause(error.status === 429 ? Math.max(error.retryAfterMs ?? 0, POLL_MS) : POLL_MS, signal);
      }
    }
  }
}

/** Never rejects: when the events are refused or unreadable, polling alone goes on, and reports what is wrong with the API. */
const wakeOnEvents = async (server: Server, stream: string, wake: () => void, signal: AbortSignal): Promise<void> => {
  try {
    for await (const _ of followEvents(server, { query: { stream }, signal, resume: false, onConnect: wake })) wake();
  } catch {
    return;
  }
};

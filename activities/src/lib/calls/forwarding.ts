// Runs activities in another process. The process that polls Temporal keeps their heartbeats, cancellation and interceptors.
import { setTimeout as delay } from 'node:timers/promises';
import { asyncLocalStorage, Context } from '@temporalio/activity';
import { ApplicationFailure, CancelledFailure, msToNumber, type Duration } from '@temporalio/common';
import { toApplicationFailure } from './failures.js';

type Activity = (...args: unknown[]) => Promise<unknown>;
type Failure = Pick<ApplicationFailure, 'message' | 'type' | 'nonRetryable' | 'details'> & { readonly cause?: Pick<Error, 'name' | 'stack'> };

export type ActivityOrder =
  | { readonly kind: 'run'; readonly call: number; readonly name: string; readonly args: unknown[]; readonly info: Context['info'] }
  | { readonly kind: 'cancel'; readonly call: number; readonly why: string };

export type ActivityReport =
  | { readonly kind: 'progress'; readonly call: number; readonly details: unknown }
  | { readonly kind: 'result'; readonly call: number; readonly result: unknown }
  | { readonly kind: 'failure'; readonly call: number; readonly failure: Failure };

/** The end that Temporal calls. */
export class ActivityForwarder {
  private readonly calls = new Map<number, (report: ActivityReport) => void>();
  private lastCall = 0;

  constructor(private readonly send: (order: ActivityOrder) => void) {}

  /** Returns activities of these names that run at the other end. */
  forwarding(names: readonly string[]): Record<string, Activity> {
    return Object.fromEntries(names.map((name) => [name, (...args: unknown[]) => this.forward(name, args)]));
  }

  receive(report: ActivityReport): void {
    this.calls.get(report.call)?.(report);
  }

  /** The other end is gone. Temporal retries the activities. */
  failAll(message: string): void {
    for (const call of this.calls.keys())
      this.receive({ kind: 'failure', call, failure: { message, type: 'worker-stopping', nonRetryable: false, details: [] } });
  }

  private async forward(name: string, args: unknown[]): Promise<unknown> {
    const { info, heartbeat, cancellationSignal: signal } = Context.current();
    signal.throwIfAborted();
    const call = ++this.lastCall;
    const cancel = (): void => this.send({ kind: 'cancel', call, why: (signal.reason as Error).message });
    signal.addEventListener('abort', cancel, { once: true });
    try {
      return await new Promise((resolve, reject) => {
        this.calls.set(call, (report) => {
          if (report.kind === 'progress') heartbeat(report.details);
          else if (report.kind === 'result') resolve(report.result);
          else reject(revived(report.failure));
        });
        this.send({ kind: 'run', call, name, args, info });
      });
    } finally {
      this.calls.delete(call);
      signal.removeEventListener('abort', cancel);
    }
  }
}

const revived = ({ message, type, nonRetryable, details, cause }: Failure): ApplicationFailure =>
  new ApplicationFailure(message, type, nonRetryable, details, cause && Object.assign(new Error(cause.name), cause));

/** The end that runs them. */
export class ActivityRunner {
  private readonly running = new Map<number, { readonly cancel: AbortController; readonly done: Promise<unknown> }>();

  constructor(
    private readonly activities: object,
    private readonly send: (report: ActivityReport) => Promise<unknown>,
    private readonly log: Pick<Context['log'], 'debug' | 'info' | 'warn'>,
  ) {}

  receive(order: ActivityOrder): void {
    if (order.kind === 'cancel') return this.running.get(order.call)?.cancel.abort(new CancelledFailure(order.why));
    const cancel = new AbortController();
    const done = this.run(order, cancel.signal).then((report) => this.send(report));
    this.running.set(order.call, { cancel, done: done.finally(() => this.running.delete(order.call)) });
  }

  /** Returns when no activity runs, and all their reports are sent. */
  async idle(): Promise<void> {
    while (this.running.size > 0) await Promise.all([...this.running.values()].map(({ done }) => done));
  }

  private async run({ call, name, args, info }: Extract<ActivityOrder, { kind: 'run' }>, signal: AbortSignal): Promise<ActivityReport> {
    const parts = {
      info,
      log: this.log,
      cancellationSignal: signal,
      heartbeat: (details: unknown) => void this.send({ kind: 'progress', call, details }),
      // Rejects with the cancellation itself, as Temporal's does.
      sleep: (duration: Duration) => delay(msToNumber(duration), undefined, { signal }).catch(() => signal.throwIfAborted()),
    };
    try {
      const result = await asyncLocalStorage.run(parts as unknown as Context, () => (Reflect.get(this.activities, name) as Activity)(...args));
      return { kind: 'result', call, result };
    } catch (error) {
      const { message, type, nonRetryable, details, cause } = toApplicationFailure(error, typeof args[1] === 'string' ? args[1] : undefined);
      return {
        kind: 'failure',
        call,
        failure: { message, type, nonRetryable, details, ...(cause && { cause: { name: cause.name, stack: cause.stack ?? '' } }) },
      };
    }
  }
}

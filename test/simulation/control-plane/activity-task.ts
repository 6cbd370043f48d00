import { setTimeout as delay } from 'node:timers/promises';
import { activityInterceptors, ownCallsOnly } from '@holdfast/activities';
import { asyncLocalStorage, type Context } from '@temporalio/activity';
import { ActivityFailure, ApplicationFailure, CancelledFailure, msToNumber, TimeoutFailure, type Duration } from '@temporalio/common';
import { optionalTsToMs } from '@temporalio/common/time';
import type { coresdk } from '@temporalio/proto';
import { OUTSIDE, type Process } from '../kernel/scheduler.js';

export type ActivityOrder = coresdk.workflow_commands.IScheduleActivity;

/** A worker, as Temporal sees it. */
export interface Poller {
  readonly process: Process;
  readonly activities: object;
  readonly log: Pick<Context['log'], 'debug' | 'info' | 'warn'>;
}

export interface Pollers {
  /** One of those that are heard now. */
  pick(): Poller | undefined;
  hears(process: Process): boolean;
}

type End = { readonly result: unknown } | { readonly error: Error };

const POLL_MS = 250;

/** One scheduled activity, with Temporal's retries and timeouts. An attempt that has timed out goes on until a heartbeat tells it so. */
export class ActivityTask {
  lastHeartbeatTime = 0;
  private attempts = 0;
  /** The attempt whose answer counts. */
  private running: AbortController | undefined;
  private isCancelled = false;
  private timer: NodeJS.Timeout;
  private heartbeatTimer: NodeJS.Timeout | undefined;

  constructor(
    private readonly pollers: Pollers,
    private readonly order: ActivityOrder,
    private readonly call: { readonly isLocal: boolean; readonly runId: string; readonly args: () => unknown[] },
    private readonly onEnd: (end: End) => void,
  ) {
    this.timer = setTimeout(() => this.begin(), 1);
  }

  cancel(): void {
    this.isCancelled = true;
    if (this.running === undefined) this.end({ error: new CancelledFailure('CANCELLED') });
  }

  abandon(): void {
    this.running = undefined;
    clearTimeout(this.timer);
    clearTimeout(this.heartbeatTimer);
  }

  private begin(): void {
    const poller = this.pollers.pick();
    if (poller === undefined) return void (this.timer = setTimeout(() => this.begin(), POLL_MS));
    const attempt = new AbortController();
    this.running = attempt;
    this.attempts += 1;
    this.timer = this.timeOut('START_TO_CLOSE', optionalTsToMs(this.order.startToCloseTimeout)!);
    this.heartbeat(attempt);
    void poller.process.run(async () => {
      const end = await this.execute(poller, attempt).then(
        (result) => ({ result }),
        (error: Error) => ({ error }),
      );
      while (this.running === attempt && !this.pollers.hears(poller.process)) await delay(POLL_MS);
      if (this.running === attempt) OUTSIDE.run(() => this.end(end));
    });
  }

  private execute({ process, activities, log }: Poller, attempt: AbortController): Promise<unknown> {
    const { signal } = attempt;
    const { isLocal, runId, args } = this.call;
    const activityType = this.order.activityType!;
    const cancelled = new Promise<never>((_, reject) => signal.addEventListener('abort', () => reject(signal.reason as Error)));
    // Most activities never wait for it.
    cancelled.catch(() => undefined);
    const context = {
      info: { activityType, isLocal, attempt: this.attempts, workflowExecution: { runId } },
      cancellationSignal: signal,
      cancelled,
      heartbeat: () => this.pollers.hears(process) && this.heartbeat(attempt),
      sleep: (duration: Duration) => Promise.race([cancelled, delay(msToNumber(duration))]),
      log,
    } as unknown as Context;
    const activity = Reflect.get(activities, activityType) as (...given: unknown[]) => Promise<unknown>;
    return asyncLocalStorage.run(context, () =>
      ownCallsOnly(context).inbound.execute({ args: args() }, (input) => activityInterceptors(context).inbound.execute(input, () => activity(...input.args))),
    );
  }

  private heartbeat(attempt: AbortController): void {
    if (this.running !== attempt) return attempt.abort(new CancelledFailure('NOT_FOUND'));
    if (this.isCancelled) attempt.abort(new CancelledFailure('CANCELLED'));
    this.lastHeartbeatTime = Date.now();
    const timeoutMs = optionalTsToMs(this.order.heartbeatTimeout);
    clearTimeout(this.heartbeatTimer);
    if (timeoutMs !== undefined) this.heartbeatTimer = this.timeOut('HEARTBEAT', timeoutMs);
  }

  private timeOut(type: 'HEARTBEAT' | 'START_TO_CLOSE', afterMs: number): NodeJS.Timeout {
    return OUTSIDE.run(() => setTimeout(() => this.end({ error: new TimeoutFailure('The activity timed out.', undefined, type) }), afterMs));
  }

  private end(end: End): void {
    this.abandon();
    if ('result' in end) return this.onEnd(end);
    const pauseMs = this.pauseAfter(end.error);
    if (pauseMs !== undefined) this.timer = setTimeout(() => this.begin(), pauseMs);
    else this.onEnd({ error: new ActivityFailure('The activity failed.', this.order.activityType!, undefined, undefined, undefined, end.error) });
  }

  /** Undefined if it is not retried. */
  private pauseAfter(error: Error): number | undefined {
    const { maximumAttempts, nonRetryableErrorTypes, initialInterval, maximumInterval, backoffCoefficient } = this.order.retryPolicy ?? {};
    const isFinal = (error instanceof ApplicationFailure && error.nonRetryable === true) || nonRetryableErrorTypes?.includes(typeOf(error)) === true;
    if (this.isCancelled || isFinal || this.attempts === maximumAttempts) return undefined;
    return Math.min((optionalTsToMs(initialInterval) ?? 1_000) * (backoffCoefficient ?? 2) ** (this.attempts - 1), optionalTsToMs(maximumInterval) ?? 100_000);
  }
}

const typeOf = (error: Error): string => {
  if (error instanceof TimeoutFailure) return `TemporalTimeout:${error.timeoutType === 'HEARTBEAT' ? 'Heartbeat' : 'StartToClose'}`;
  return (error as ApplicationFailure).type ?? error.name;
};

import { setTimeout as delay } from 'node:timers/promises';
import { asyncLocalStorage, Context } from '@temporalio/activity';
import { ApplicationFailure, CancelledFailure } from '@temporalio/common';
import { activityInterceptors } from './activity.interceptor.js';

/** The code of a call that was given up while it may still be acting. */
export const CALL_TIMED_OUT = 'no-answer';

/** The cancellation signal of the activity or inner call that is running. */
export const currentCancellation = (): AbortSignal => Context.current().cancellationSignal;

/** Runs work inside an activity, with a context that is also cancelled by the signal. */
export const cancelledBy = <R>(signal: AbortSignal, work: () => R): R => {
  const outer = Context.current();
  const cancellationSignal = AbortSignal.any([outer.cancellationSignal, signal]);
  const cancelled = new Promise<never>((_, reject) => {
    const fail = (): void => reject(cancellationSignal.reason as Error);
    if (cancellationSignal.aborted) fail();
    else cancellationSignal.addEventListener('abort', fail, { once: true });
  });
  // Most work never waits for it.
  cancelled.catch(() => undefined);
  const sleep = (ms: number): Promise<void> => delay(ms, undefined, { signal: cancellationSignal });
  const own = { cancellationSignal: { value: cancellationSignal }, cancelled: { value: cancelled }, sleep: { value: sleep } };
  return asyncLocalStorage.run(Object.create(outer, own) as Context, work);
};

/** Calls an activity from within another, and throws the failures that it would throw in Temporal. After the timeout it is cancelled, and not waited for. */
export const callInside = async (name: string, activity: (...args: unknown[]) => Promise<unknown>, args: unknown[], timeoutMs: number): Promise<unknown> => {
  currentCancellation().throwIfAborted();
  const leaving = new AbortController();
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise<never>((_, reject) => {
    timer = setTimeout(() => {
      reject(ApplicationFailure.retryable(`${name} timed out.`, CALL_TIMED_OUT));
      leaving.abort(new CancelledFailure('TIMED_OUT'));
    }, timeoutMs);
  });
  try {
    const call = (): Promise<unknown> => {
      // As a local activity, since the outer one sends the heartbeats.
      const context = Object.create(Context.current(), { info: { value: { ...Context.current().info, isLocal: true } } }) as Context;
      return activityInterceptors(context).inbound.execute({ args }, () => activity(...args));
    };
    return await Promise.race([late, cancelledBy(leaving.signal, call)]);
  } finally {
    clearTimeout(timer);
  }
};

import { setTimeout as delay } from 'node:timers/promises';
import { pollOn, WorkerStopping, type Polling, type CopyProgress, type EngineNode } from '@holdfast/domain';
import { CancelledFailure, Context } from '@temporalio/activity';
import { toApplicationFailure } from './failures.js';

/**
 * Returns the activity's cancellation signal. Unless the step itself was cancelled, its reason is WorkerStopping, so that copies
 * keep running for the worker that takes over.
 */
export const cancellationSignal = (): AbortSignal => {
  const told = Context.current().cancellationSignal;
  const own = new AbortController();
  const pass = (): void => {
    const reason: unknown = told.reason;
    own.abort(reason instanceof CancelledFailure && reason.message !== 'CANCELLED' ? new WorkerStopping() : reason);
  };
  if (told.aborted) pass();
  else told.addEventListener('abort', pass, { once: true });
  return own.signal;
};

/** Reports copy progress in heartbeats, which Temporal's web UI shows. */
export const showProgress = (): ((progress: CopyProgress) => void) => {
  const { heartbeat } = Context.current();
  return (progress) => heartbeat(progress);
};

/** `pollOn` within an activity. Ends if that is cancelled. */
export const readUntil = <T>(read: () => Promise<T>, isWanted: (result: T) => boolean, polling: Polling): Promise<T> =>
  pollOn({ nowMs: () => performance.now(), sleep: (ms) => Context.current().sleep(ms) }, read, isWanted, polling);

/**
 * Polls until `look` returns no error. Throws the last error on timeout. Ends if the activity is cancelled.
 */
export const untilContent = async (look: () => Promise<Error | undefined>, limits: { readonly timeoutMs: number; readonly intervalMs: number }): Promise<void> => {
  const complaint = await readUntil(look, (error) => error === undefined, { ...limits, timeoutMs: limits.timeoutMs - limits.intervalMs });
  if (complaint !== undefined) throw complaint;
};

/** Calls `look` at intervals until the work has ended. Waits for that end even if `look` throws. */
export const meanwhile = async <R>(working: Promise<R>, intervalMs: number, look: () => Promise<unknown>): Promise<R> => {
  const ended = Promise.allSettled([working]).then(() => 'ended');
  try {
    while ((await Promise.race([ended, delay(intervalMs, undefined, { ref: false })])) !== 'ended') await look();
  } finally {
    await ended;
  }
  return working;
};

/** Does the work for all at once, and waits for all of them when one fails: an undo must not begin while the others still act. */
export const forAll = async <T, R>(items: readonly T[], work: (item: T) => Promise<R>): Promise<R[]> => {
  const ends = await Promise.allSettled(items.map(work));
  const failed = ends.find((end) => end.status === 'rejected');
  if (failed !== undefined) throw failed.reason;
  return ends.flatMap((end) => (end.status === 'fulfilled' ? [end.value] : []));
};

/** Like `forAll`, but attributes a failure to the node on which it happened instead of the activity's target node. */
export const onEach = (nodes: readonly EngineNode[], work: (node: EngineNode) => Promise<unknown>): Promise<unknown> =>
  forAll(nodes, async (node) => {
    try {
      await work(node);
    } catch (error) {
      throw toApplicationFailure(error, node.machine.id);
    }
  });

const BROKEN_CONNECTION: readonly unknown[] = ['machine-unreachable', 'node-not-answering'];
/** A failure that takes longer is a timeout, and a second one would only keep the cluster locked. */
const BREAK_MS_MAX = 2_000;

/** Repeats the work once if its connection breaks. For work that passes over an unreachable node, and so gets no retry from its step. */
export const reconnecting = async <R>(work: () => Promise<R>): Promise<R> => {
  const began = performance.now();
  try {
    return await work();
  } catch (error) {
    if (!BROKEN_CONNECTION.includes(toApplicationFailure(error).type) || performance.now() - began > BREAK_MS_MAX) throw error;
    return work();
  }
};

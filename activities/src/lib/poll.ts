import { WorkerStopping, type CopyProgress, type EngineNode } from '@holdfast/domain';
import { CancelledFailure, Context } from '@temporalio/activity';
import { toApplicationFailure } from './failures.js';

/**
 * The signal that tells this activity to stop. Its reason is WorkerStopping unless the step itself was told to stop: another worker goes on then,
 * and copies run on for it.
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

/** How far a copy is goes with the sign of life, where Temporal's web UI shows it. */
export const showProgress = (): ((progress: CopyProgress) => void) => {
  const { heartbeat } = Context.current();
  return (progress) => heartbeat(progress);
};

/**
 * Looks until there is nothing to complain about; throws the last complaint at the limit. A cancellation of the activity ends it.
 */
export const untilContent = async (look: () => Promise<Error | undefined>, limits: { readonly timeoutMs: number; readonly intervalMs: number }): Promise<void> => {
  const deadline = performance.now() + limits.timeoutMs;
  for (;;) {
    const complaint = await look();
    if (complaint === undefined) return;
    if (performance.now() + limits.intervalMs > deadline) throw complaint;
    await Context.current().sleep(limits.intervalMs);
  }
};

/** Does the work for all at once, and waits for all of them when one fails: an undo must not begin while the others still act. */
export const forAll = async <T, R>(items: readonly T[], work: (item: T) => Promise<R>): Promise<R[]> => {
  const ends = await Promise.allSettled(items.map(work));
  const failed = ends.find((end) => end.status === 'rejected');
  if (failed !== undefined) throw failed.reason;
  return ends.flatMap((end) => (end.status === 'fulfilled' ? [end.value] : []));
};

/** As `forAll`. A failure names the node that it happened on; else it would name the one that the activity was called for. */
export const onEach = (nodes: readonly EngineNode[], work: (node: EngineNode) => Promise<unknown>): Promise<unknown> =>
  forAll(nodes, async (node) => {
    try {
      await work(node);
    } catch (error) {
      throw toApplicationFailure(error, node.machine.id);
    }
  });

/** The time that a wait runs on: that of the process, of a cancellable activity, or of a cloud's requests. */
export interface Timer {
  readonly nowMs: () => number;
  readonly sleep: (ms: number) => Promise<unknown>;
}

export interface WaitLimit {
  readonly timeoutMs: number;
  /** Called at the timeout. If the work has made progress, the timeout starts again. */
  readonly hasProgressed?: () => Promise<boolean> | boolean;
  /** Creates the timeout error; may inspect the node first. */
  readonly onTimeout: () => Promise<Error> | Error;
}

export type WaitOptions = (WaitLimit | { readonly timeoutMs?: never }) & {
  readonly intervalMs?: number | ((waitedMs: number) => number);
  readonly signal?: AbortSignal;
};

/** Short, because writes are paused during every wait of a switchover. One query takes well under 1 ms. */
export const POLL_INTERVAL_MS = 5;

/**
 * Polls `look` and returns its first result other than undefined. A look is never abandoned, as polling libraries do at their timeout: an undo may follow.
 *
 * @throws the error from `onTimeout`, the signal's reason when it is aborted, or any error from `look` or the timer.
 */
export const waitOn = async <T>({ nowMs, sleep }: Timer, look: () => Promise<T | undefined>, options: WaitOptions): Promise<T> => {
  const { intervalMs = POLL_INTERVAL_MS, signal } = options;
  const begunAt = nowMs();
  for (let progressedAt = begunAt; ;) {
    signal?.throwIfAborted();
    const seen = await look();
    if (seen !== undefined) return seen;
    if (options.timeoutMs !== undefined && nowMs() - progressedAt >= options.timeoutMs) {
      if ((await options.hasProgressed?.()) !== true) throw await options.onTimeout();
      progressedAt = nowMs();
    }
    await sleep(typeof intervalMs === 'number' ? intervalMs : intervalMs(nowMs() - begunAt));
  }
};

/** The time that a wait runs on: that of the process, of a cancellable activity, or of a cloud's requests. */
export interface Timer {
  readonly nowMs: () => number;
  readonly sleep: (ms: number) => Promise<unknown>;
}

export interface Polling {
  /** No limit if absent. */
  readonly timeoutMs?: number;
  readonly intervalMs?: number | ((waitedMs: number) => number) | undefined;
  readonly signal?: AbortSignal;
  /** Called at the timeout. If the work has made progress, the timeout starts again. */
  readonly hasProgressed?: () => Promise<boolean> | boolean;
}

/** Short, because writes are paused during every wait of a switchover. One query takes well under 1 ms. */
const POLL_INTERVAL_MS = 5;

/**
 * Reads until the result is as wanted or the time is over, and returns the last result. Throws the signal's reason when it is aborted.
 * A read is never abandoned, as polling libraries do at their timeout: an undo may follow.
 */
export const pollOn = async <T>({ nowMs, sleep }: Timer, read: () => Promise<T> | T, isWanted: (result: T) => boolean, polling: Polling): Promise<T> => {
  const { timeoutMs = Infinity, intervalMs = POLL_INTERVAL_MS, signal, hasProgressed } = polling;
  const begunAt = nowMs();
  let result: T;
  for (let progressedAt = begunAt; ;) {
    signal?.throwIfAborted();
    result = await read();
    if (isWanted(result)) break;
    if (nowMs() - progressedAt >= timeoutMs) {
      if ((await hasProgressed?.()) !== true) break;
      progressedAt = nowMs();
    }
    await sleep(typeof intervalMs === 'number' ? intervalMs : intervalMs(nowMs() - begunAt));
  }
  return result;
};

/** A longer timer fires at once. */
const TIMER_MS_MAX = 2 ** 31 - 1;
const BACKOFF_MS_MAX = 15_000;

/** A signal that is aborted when its time is up or the caller's signal is aborted. */
export class TimeLimit {
  isExceeded = false;
  private readonly controller = new AbortController();
  readonly signal: AbortSignal;
  private timer: ReturnType<typeof setTimeout> | undefined;

  constructor(outer: AbortSignal | undefined) {
    this.signal = outer === undefined ? this.controller.signal : AbortSignal.any([outer, this.controller.signal]);
  }

  start(ms: number): void {
    this.stop();
    if (ms > TIMER_MS_MAX) return;
    this.timer = setTimeout(() => {
      this.isExceeded = true;
      this.controller.abort();
    }, ms);
  }

  stop(): void {
    clearTimeout(this.timer);
  }

  /** Ends whatever still runs under the signal. */
  close(): void {
    this.stop();
    this.controller.abort();
  }
}

/** Resolves after `ms`, or as soon as the signal is aborted. */
export const pause = async (ms: number, signal: AbortSignal | undefined): Promise<void> => {
  const limit = new TimeLimit(signal);
  limit.start(ms);
  if (!limit.signal.aborted) await new Promise((resolve) => limit.signal.addEventListener('abort', resolve));
  limit.close();
};

/** Grows with the failures in a row, and is random so that clients do not all return at once. */
export const backoffMs = (failures: number): number => Math.min(250 * 2 ** failures, BACKOFF_MS_MAX) * (0.5 + Math.random() / 2);

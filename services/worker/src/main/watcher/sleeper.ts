/**
 * The pauses of one loop that runs every second for every cluster. Unlike `pause`, it listens to its signal only once: a listener or a derived signal
 * for each pause lives long enough to cause full garbage collections, which delay the watcher.
 */
export class Sleeper {
  private isWoken = false;
  private timer: NodeJS.Timeout | undefined;
  private end: (() => void) | undefined;

  /** @param signal ends with the loop */
  constructor(private readonly signal: AbortSignal) {
    signal.addEventListener('abort', () => this.wake(), { once: true });
  }

  /** Returns early if it is woken, or the signal is aborted. */
  async sleep(ms: number): Promise<void> {
    if (!this.isWoken && !this.signal.aborted) {
      await new Promise<void>((resolve) => {
        this.end = resolve;
        this.timer = setTimeout(resolve, ms);
      });
    }
    this.isWoken = false;
  }

  /** Ends the present pause, or else skips the next. */
  wake(): void {
    this.isWoken = true;
    clearTimeout(this.timer);
    this.end?.();
  }
}

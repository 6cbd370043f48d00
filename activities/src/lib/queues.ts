/** Runs the work of each key in order, within this process. A failure does not affect the work after it. */
export class Queues {
  private readonly last = new Map<string, Promise<unknown>>();

  /** @param patienceMs work that has waited this long begins beside the work before it */
  constructor(private readonly patienceMs?: number) {}

  async run<T>(key: string, work: () => Promise<T>): Promise<T> {
    const before = this.last.get(key);
    const running = before === undefined ? work() : this.turnAfter(before).then(work);
    this.last.set(key, running);
    try {
      return await running;
    } finally {
      if (this.last.get(key) === running) this.last.delete(key);
    }
  }

  private turnAfter(before: Promise<unknown>): Promise<void> {
    return new Promise((resolve) => {
      const timer = this.patienceMs === undefined ? undefined : setTimeout(resolve, this.patienceMs);
      void Promise.allSettled([before]).then(() => resolve(clearTimeout(timer)));
    });
  }
}

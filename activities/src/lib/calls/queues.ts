interface Turn {
  readonly begun: Promise<void>;
  readonly running: Promise<unknown>;
}

/** Runs the work of each key in order, within this process. A failure does not affect the work after it. */
export class Queues {
  private readonly last = new Map<string, Turn>();

  /** @param patienceMs once work has run this long, the next begins beside it */
  constructor(private readonly patienceMs?: number) {}

  async run<T>(key: string, work: () => Promise<T>): Promise<T> {
    const before = this.last.get(key);
    const begun = before === undefined ? Promise.resolve() : before.begun.then(() => this.turnAfter(before.running));
    const turn = { begun, running: before === undefined ? work() : begun.then(work) };
    this.last.set(key, turn);
    try {
      return await turn.running;
    } finally {
      if (this.last.get(key) === turn) this.last.delete(key);
    }
  }

  private turnAfter(before: Promise<unknown>): Promise<void> {
    return new Promise((resolve) => {
      const timer = this.patienceMs === undefined ? undefined : setTimeout(resolve, this.patienceMs);
      void Promise.allSettled([before]).then(() => resolve(clearTimeout(timer)));
    });
  }
}

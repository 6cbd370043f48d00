/** Runs the work of each key in order, within this process. A failure does not affect the work after it. */
export class Queues {
  private readonly last = new Map<string, Promise<unknown>>();

  async run<T>(key: string, work: () => Promise<T>): Promise<T> {
    const running = this.last.get(key)?.then(work, work) ?? work();
    this.last.set(key, running);
    try {
      return await running;
    } finally {
      if (this.last.get(key) === running) this.last.delete(key);
    }
  }
}

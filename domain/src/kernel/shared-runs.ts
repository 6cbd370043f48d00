/** Lets concurrent callers with the same key share one run. A key must always stand for the same kind of result. */
export class SharedRuns {
  private readonly running = new Map<string, Promise<unknown>>();

  run<T>(key: string, work: () => Promise<T>): Promise<T> {
    const run = this.running.get(key) ?? work().finally(() => this.running.delete(key));
    this.running.set(key, run);
    return run as Promise<T>;
  }
}

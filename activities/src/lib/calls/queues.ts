import pLimit, { type LimitFunction } from 'p-limit';

/** Runs the work of each key in order, within this process. A failure does not affect the work after it. */
export class Queues {
  private readonly queues = new Map<string, { readonly limit: LimitFunction; length: number }>();

  /** @param patienceMs once work has run this long, the next begins beside it */
  constructor(
    private readonly patienceMs?: number,
    private readonly atOnce = 1,
  ) {}

  /** How much work runs or waits. */
  lengthOf(key: string): number {
    return this.queues.get(key)?.length ?? 0;
  }

  async run<T>(key: string, work: () => Promise<T>): Promise<T> {
    const queue = this.queues.get(key) ?? { limit: pLimit(this.atOnce), length: 0 };
    this.queues.set(key, queue);
    queue.length += 1;
    const endTurn = await new Promise<() => void>((beginTurn) => void queue.limit(() => new Promise<void>(beginTurn)));
    const timer = this.patienceMs === undefined ? undefined : setTimeout(endTurn, this.patienceMs).unref();
    try {
      return await work();
    } finally {
      clearTimeout(timer);
      endTurn();
      queue.length -= 1;
      if (queue.length === 0) this.queues.delete(key);
    }
  }
}

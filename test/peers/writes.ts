import { setTimeout as delay } from 'node:timers/promises';
import type { PeersClient } from './peers-client.js';

export interface Written {
  readonly count: number;
  /** What the client did not retry by itself. */
  readonly errors: readonly string[];
  readonly longestGapMs: number;
}

/** Remembers which writes to one table, index or topic were acknowledged. */
export class Writes {
  readonly acknowledged: number[] = [];
  private lastId = 0;

  constructor(readonly name: string) {}

  async add(client: PeersClient, count = 1): Promise<void> {
    for (let done = 0; done < count; done += 1) {
      const id = (this.lastId += 1);
      await client.write(this.name, id);
      this.acknowledged.push(id);
    }
  }

  /** Keeps writing until the work has ended. */
  async during(client: PeersClient, work: () => Promise<unknown>, pauseMs = 200): Promise<Written> {
    const [before, errors, over] = [this.acknowledged.length, [] as string[], new AbortController()];
    let [lastAt, longestGapMs] = [performance.now(), 0];
    const keepWriting = async (): Promise<void> => {
      for (; !over.signal.aborted; await delay(pauseMs)) {
        const failure = await this.add(client).then(() => undefined, String);
        longestGapMs = Math.max(longestGapMs, performance.now() - lastAt);
        if (failure === undefined) lastAt = performance.now();
        else errors.push(failure);
      }
    };
    const writing = keepWriting();
    try {
      await work();
    } finally {
      over.abort();
      await writing;
    }
    return { count: this.acknowledged.length - before, errors, longestGapMs };
  }

  async missing(client: PeersClient, expected: readonly number[] = this.acknowledged): Promise<number[]> {
    const found = new Set(await client.read(this.name));
    return expected.filter((id) => !found.has(id));
  }
}

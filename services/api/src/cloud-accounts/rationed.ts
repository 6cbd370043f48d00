const WINDOW_MS = 3_600_000;
const FREE_CALLS = 30;
const KEPT_MS = 60_000;

/** Keeps a client that polls from using up a cloud's rate limit: after 30 calls in an hour, an answer stands for a minute. */
export class Rationed<T> {
  private readonly known = new Map<string, { readonly times: readonly number[]; readonly answer: Promise<T> }>();

  of(key: string, ask: () => Promise<T>, now: number = performance.now()): Promise<T> {
    const before = this.known.get(key);
    const times = before?.times.filter((time) => now - time < WINDOW_MS) ?? [];
    if (before !== undefined && times.length >= FREE_CALLS && now - Math.max(...times) < KEPT_MS) return before.answer;
    const answer = ask();
    this.known.set(key, { times: [...times, now], answer });
    return answer;
  }
}

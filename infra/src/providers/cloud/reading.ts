// Reading from a cloud that changes meanwhile: polls and paged lists.
import { CloudUnavailable, pollOn } from '@holdfast/domain';
import type { CloudTime } from './cloud-access.js';

export interface Polling {
  /** Completes "Gave up waiting for …". */
  readonly what: string;
  /** The sum of the pauses. Time in the queue of requests does not count. */
  readonly patienceMs: number;
  readonly firstPauseMs?: number;
  readonly longestPauseMs?: number;
}

/** Looks at once, then after growing pauses, until `look` returns something. Throws CloudUnavailable when it gives up. */
export const poll = async <T>(time: CloudTime, polling: Polling, look: () => Promise<T | undefined>): Promise<T> => {
  const { what, patienceMs, firstPauseMs = 1000, longestPauseMs = 10_000 } = polling;
  let pausedMs = 0;
  const timer = { nowMs: () => pausedMs, sleep: (ms: number) => time.sleep(ms).then(() => (pausedMs += ms)) };
  const intervalMs = (waitedMs: number): number => Math.min(firstPauseMs + waitedMs / 2, longestPauseMs);
  const found = await pollOn(timer, look, (result) => result !== undefined, { timeoutMs: patienceMs, intervalMs });
  if (found === undefined) throw new CloudUnavailable(`Gave up waiting for ${what} after ${Math.round(patienceMs / 1000)} s.`);
  return found;
};

export interface Page<T> {
  readonly entries: readonly T[];
  readonly hasNext: boolean;
  /** Of all pages, if the cloud tells it. */
  readonly total?: number | undefined;
}

const PASSES_MAX = 6;

/**
 * Reads pages from number 1 on, and returns each entry once. An entry that moves to an earlier page is missed, so a list of several pages
 * is read until a pass adds nothing. The result may include entries that were deleted meanwhile.
 */
export const readPages = async <T>(read: (page: number) => Promise<Page<T>>, keyOf: (entry: T) => string | number): Promise<T[]> => {
  const found = new Map<string | number, T>();
  for (let pass = 1; pass <= PASSES_MAX; pass += 1) {
    const known = found.size;
    let pages = 0;
    let page: Page<T>;
    do {
      page = await read((pages += 1));
      for (const entry of page.entries) found.set(keyOf(entry), entry);
    } while (page.hasNext && page.entries.length > 0);
    const isSettled = found.size === known || pass === PASSES_MAX;
    if (pages === 1 || (isSettled && found.size >= (page.total ?? 0))) return [...found.values()];
  }
  throw new CloudUnavailable(`The cloud's list was still incomplete after it was read ${PASSES_MAX} times.`);
};

import pLimit from 'p-limit';

// A repository's answers are not trusted: one server or node must not exhaust a worker that serves all clusters.
// The first two are for listings that are held in memory. The log is listed page by page, and has no limit.
export const NAMES_MAX = 1_000_000;
export const LISTING_BYTES_MAX = 100 * 2 ** 20;
/** For the versions of all backups, or of one object: room for NAMES_MAX of about 320 bytes each. */
export const STREAMED_BYTES_MAX = 350 * 2 ** 20;
/** For a text, and for one response of S3. */
export const ANSWER_BYTES_MAX = 4 * 2 ** 20;

export class ListingTooLong extends Error {}

/** Throws, and closes the stream, when it is longer. */
export const readAtMost = async (stream: AsyncIterable<Buffer>, bytesMax: number): Promise<Buffer> => {
  let [all, bytes] = [Buffer.alloc(0), 0];
  for await (const piece of stream) {
    if (bytes + piece.length > bytesMax) throw new Error(`The response is longer than ${bytesMax} bytes.`);
    // One buffer: a list of very small pieces would take many times their size.
    if (bytes + piece.length > all.length) all = Buffer.concat([all], Math.min(bytesMax, 2 * (bytes + piece.length)));
    bytes += piece.copy(all, bytes);
  }
  return all.subarray(0, bytes);
};

export const REQUESTS_AT_ONCE = 16;
/** A queued request takes about 1 KB of memory, and there may be NAMES_MAX. */
const REQUESTS_QUEUED_MAX = 1_000;
const PAGES_AT_ONCE = 3;

/** Drops the waiting requests when one fails. */
export const requestEach = async <T>(items: readonly T[], request: (item: T) => Promise<unknown>): Promise<void> => {
  const limit = pLimit(REQUESTS_AT_ONCE);
  for (let at = 0; at < items.length; at += REQUESTS_QUEUED_MAX) await limit.map(items.slice(at, at + REQUESTS_QUEUED_MAX), request).finally(limit.clearQueue);
};

/** Works on a few pages while the next is read. No work goes on after it has thrown. */
export const overlapping = async <T>(pages: AsyncIterable<T> | Iterable<T>, work: (page: T) => Promise<unknown>): Promise<void> => {
  const running: Promise<unknown>[] = [];
  const problems: unknown[] = [];
  try {
    for await (const page of pages) {
      running.push(work(page).catch((problem: unknown) => problems.push(problem)));
      if (running.length >= PAGES_AT_ONCE) await running.shift();
      if (problems.length > 0) break;
    }
  } finally {
    await Promise.all(running);
  }
  if (problems.length > 0) throw problems[0];
};

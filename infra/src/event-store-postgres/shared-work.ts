import { crc32 } from 'node:zlib';
import type { Pool } from 'pg';
import { whileLocked, type SessionQuery } from './pool.js';

/** Every release must divide keys in the same way, or two processes would work on one key during an upgrade. */
const PARTS = 32;
const partOf = (key: string): number => crc32(key) % PARTS;

const COUNT_HOLDERS = `
  select count(*)::int as holders from pg_locks
  where locktype = 'advisory' and classid = 0 and objid = $1 and objsubid = 1 and granted
    and database = (select oid from pg_database where datname = current_database())`;
/** Nothing sorts the rows, so no lock is taken beyond the limit. */
const TAKE_PARTS = 'select part from unnest($2::int[]) as part where pg_try_advisory_lock($1::int, part) limit $3';
const RELEASE_PARTS = 'select pg_advisory_unlock($1::int, part) from unnest($2::int[]) as part';

export interface SharedWork {
  /** The keys on which work is under way. They are not handed over. */
  busyKeys(): readonly string[];
  /** Must ask `isOurs` before it begins on a key, and end when `lost` is aborted. */
  run(isOurs: (key: string) => boolean, lost: AbortSignal): Promise<void>;
}

/**
 * Divides keys among the processes that run the same work, so that each key belongs to at most one. Shares are adjusted every second.
 * Returns false immediately if a process holds the whole lock through `whileLocked`.
 */
export const whileSharing = (pool: Pool, lock: number, work: SharedWork): Promise<boolean> => {
  const held = new Set<number>();
  const pulse = async (query: SessionQuery): Promise<void> => {
    const [counted] = await query<{ holders: number }>(COUNT_HOLDERS, [lock]);
    const missing = Math.ceil(PARTS / (counted?.holders ?? 1)) - held.size;
    if (missing > 0) {
      const others = Array.from({ length: PARTS }, (_, part) => part).filter((part) => !held.has(part));
      for (const { part } of await query<{ part: number }>(TAKE_PARTS, [lock, others, missing])) held.add(part);
    } else if (missing < 0) {
      const busy = new Set(work.busyKeys().map(partOf));
      const spare = [...held].filter((part) => !busy.has(part)).slice(0, -missing);
      for (const part of spare) held.delete(part);
      await query(RELEASE_PARTS, [lock, spare]);
    }
  };
  return whileLocked(pool, lock, (lost) => work.run((key) => !lost.aborted && held.has(partOf(key)), lost), { isShared: true, pulse });
};

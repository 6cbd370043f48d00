// How much WAL a slot retains, for the reports of migrations and upgrades.
import { bytesInWords } from '@holdfast/domain';

/** Negative if there is no limit. */
export const WAL_LIMIT_BYTES = `pg_size_bytes(current_setting('max_slot_wal_keep_size'))`;

/** The columns `kept` and `limit`, in bytes, for a row of pg_replication_slots. */
export const RETAINED_WAL = `greatest(pg_current_wal_lsn() - restart_lsn, 0) as kept, ${WAL_LIMIT_BYTES} as limit`;

export const retentionInWords = (keeper: string, reader: string, { kept, limit }: { readonly kept: number; readonly limit: number }): string => {
  const bound = limit < 0 ? 'limited only by its disk' : `up to a limit of ${bytesInWords(limit)} (max_slot_wal_keep_size)`;
  return `The ${keeper} keeps ${bytesInWords(kept)} of WAL for the ${reader}, ${bound}.`;
};

// Tells later, also after a crash or a failover, whether a transaction has committed. Its id alone would not: one that has not reached the log
// is given out again. So a later transaction commits first, and the mark has that place in the log.
import type { SchemaSession } from '@holdfast/domain';
import { oneRow, type Session } from '../sql.js';

/** Writes to the log, and changes nothing that a trigger or a capture tool would see. */
const WITNESS = 'begin; set local synchronous_commit = on; select lo_unlink(lo_create(0)); commit';
const PLACE = `select ('x' || left(pg_walfile_name(lsn), 8))::bit(32)::int as timeline, lsn::text from pg_current_wal_insert_lsn() as lsn`;

/** A line of the history has a timeline, and the place at which the next one has left it. */
const WAS_KEPT = String.raw`select split_part(line, E'\t', 2)::pg_lsn >= $3::pg_lsn as "wasKept"
  from string_to_table(pg_read_file('pg_wal/' || upper(lpad(to_hex($1::int), 8, '0')) || '.history', 0, 1000000, true), E'\n') as line
  where split_part(line, E'\t', 1) = $2`;

const placeOf = (observer: Session): Promise<{ timeline: number; lsn: string }> => oneRow(observer, PLACE);

/** @param id of a transaction that has changed nothing yet */
export const markOf = async (observer: Session, id: string): Promise<string> => {
  await observer.query(WITNESS);
  const { timeline, lsn } = await placeOf(observer);
  return `${id} ${timeline} ${lsn}`;
};

export const outcomeOf = async (observer: Session, mark: string): ReturnType<SchemaSession['outcomeOf']> => {
  const [id = '', timeline, lsn] = mark.split(' ');
  if (timeline === undefined || lsn === undefined) return undefined;
  const present = (await placeOf(observer)).timeline;
  if (String(present) !== timeline) {
    const [fork] = await observer.query<{ wasKept: boolean }>(WAS_KEPT, [present, timeline, lsn]);
    if (fork?.wasKept !== true) return fork && 'not-applied';
  }
  const { status } = await oneRow<{ status: string | null }>(observer, 'select pg_xact_status($1::xid8) as status', [id]);
  if (status === 'aborted') return 'not-applied';
  return status === 'committed' ? 'applied' : undefined;
};

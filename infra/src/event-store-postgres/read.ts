import { POSITION_START, PositionLost, type FactPage, type Position, type ReadAllOptions, type RecordedFact } from '@holdfast/domain';
import type { Pool } from 'pg';
import type { StreamEnd } from '../event-store-support/index.js';

/** `tx` is cast to text, because the driver does not support xid8. */
const COLUMNS = 'global_position, tx::text as tx, stream, version, event_id, type, schema_version, data, meta, at';

export interface PlaceRow {
  tx: string;
  global_position: string;
}

export interface FactRow extends PlaceRow {
  stream: string;
  version: string;
  event_id: string;
  type: string;
  schema_version: number;
  data: object;
  meta: RecordedFact['meta'];
  at: Date;
}

const toFact = (row: FactRow, upcasters: Upcasters): RecordedFact => {
  const { data, schemaVersion } = upcast(upcasters, row);
  return {
    id: row.event_id,
    type: row.type,
    schemaVersion,
    data,
    meta: row.meta,
    stream: row.stream,
    version: Number(row.version),
    position: positionOf(row),
    at: row.at.toISOString(),
  };
};

/** Turns data of one schema version into the next. `upcasters[type][n - 1]` leads from version n to n + 1. */
export type Upcasters = Readonly<Record<string, readonly ((data: object) => object)[]>>;

const upcast = (upcasters: Upcasters, { type, schema_version: schemaVersion, data }: FactRow): { data: object; schemaVersion: number } => {
  const steps = upcasters[type]?.slice(schemaVersion - 1) ?? [];
  return { data: steps.reduce((current, step) => step(current), data), schemaVersion: schemaVersion + steps.length };
};

/** A position is the writing transaction and the row, each as sixteen hexadecimal digits, so that text sorts as the numbers do. */
const DIGITS = 16;
const hex = (value: string): string => BigInt(value).toString(16).padStart(DIGITS, '0');

export const positionOf = (row: PlaceRow): Position => `${hex(row.tx)}-${hex(row.global_position)}`;

/** Throws RangeError for text that is no position of this store. */
const decodePosition = (position: Position): { tx: bigint; row: bigint } => {
  if (position === POSITION_START) return { tx: 0n, row: 0n };
  const match = /^([0-9a-f]{16})-([0-9a-f]{16})$/.exec(position);
  if (match === null) throw new RangeError(`${JSON.stringify(position)} is not a position in this event store.`);
  return { tx: BigInt(`0x${match[1]}`), row: BigInt(`0x${match[2]}`) };
};

/**
 * The read horizon: the oldest open transaction that may write facts. Later commits cannot sort before it. Transaction IDs are server-wide, so those known to
 * belong to other databases are ignored. Materialized, because a second evaluation could give another value.
 */
const SETTLED = `
  settled as materialized (
    select coalesce(
      (select open.tx from pg_snapshot_xip(pg_current_snapshot()) as open (tx)
       where not exists (select from pg_stat_activity where backend_xid = open.tx::xid and datname <> current_database())
         and not exists (select from pg_prepared_xacts where transaction = open.tx::xid and database <> current_database())
       order by open.tx limit 1),
      pg_snapshot_xmax(pg_current_snapshot())) as before)`;
const IS_SETTLED = 'tx < (select before from settled)';
const HEAD = `select tx, global_position from event_store.events where ${IS_SETTLED} order by events.tx desc, events.global_position desc limit 1`;
const AFTER = `(tx, global_position) > ($1::xid8, $2::bigint) and ${IS_SETTLED}`;

const READ_ALL = {
  name: 'read-all',
  text: `with ${SETTLED} select ${COLUMNS} from event_store.events where ${AFTER} order by events.tx, events.global_position limit $3`,
};

/** Every row also has the head from the same snapshot, so that the reader can skip past facts that did not match. */
const READ_FILTERED = {
  name: 'read-all-filtered',
  text: `
    with ${SETTLED},
    head as materialized (${HEAD}),
    found as materialized (
      select * from event_store.events
      where ${AFTER} and ($4::text[] is null or type = any($4)) and starts_with(stream, $5)
      order by tx, global_position limit $3)
    select head.tx::text as head_tx, head.global_position as head_position, ${COLUMNS.replace(/global_position|tx::text/g, 'found.$&')}
    from head left join found on true order by found.tx, found.global_position`,
};

/** If no fact matches, the single row has only the head. */
type FilteredRow = { head_tx: string; head_position: string } & (FactRow | { [K in keyof FactRow]: null });

export const readAll = async (pool: Pool, upcasters: Upcasters, { after, limit, types, streamPrefix }: ReadAllOptions): Promise<FactPage> => {
  const { tx, row } = decodePosition(after);
  const place = [String(tx), String(row), limit];
  if (types === undefined && streamPrefix === undefined) {
    const { rows } = await pool.query<FactRow>({ ...READ_ALL, values: place });
    return { facts: rows.map((found) => toFact(found, upcasters)), next: lastPosition(rows) ?? after };
  }
  const { rows } = await pool.query<FilteredRow>({ ...READ_FILTERED, values: [...place, types ?? null, streamPrefix ?? ''] });
  const found = rows.filter((candidate): candidate is Extract<FilteredRow, FactRow> => candidate.event_id !== null);
  const [first] = rows;
  const head = first === undefined ? after : positionOf({ tx: first.head_tx, global_position: first.head_position });
  const reached = found.length === limit ? lastPosition(found) : head;
  return { facts: found.map((fact) => toFact(fact, upcasters)), next: reached !== undefined && reached > after ? reached : after };
};

export const readHead = async (pool: Pool): Promise<Position | undefined> => {
  const { rows } = await pool.query<PlaceRow>(`with ${SETTLED} select tx::text as tx, global_position from (${HEAD}) as head`);
  return lastPosition(rows);
};

/** The newest fact, even if it is beyond the read horizon. */
const NEWEST = { name: 'newest', text: 'select tx::text as tx, global_position from event_store.events order by events.tx desc, events.global_position desc limit 1' };

export const readNewest = async (pool: Pool): Promise<Position> => lastPosition((await pool.query<PlaceRow>(NEWEST)).rows) ?? POSITION_START;

/** Throws PositionLost if the position is beyond the newest fact. */
export const expectReached = async (pool: Pool, position: Position): Promise<void> => {
  if ((await readNewest(pool)) < position) throw new PositionLost(position);
};

const lastPosition = (rows: readonly PlaceRow[]): Position | undefined => {
  const last = rows.at(-1);
  return last === undefined ? undefined : positionOf(last);
};

const READ_STREAM = {
  name: 'read-stream',
  text: `select ${COLUMNS} from event_store.events where stream = $1 and version >= $2 order by version limit $3`,
};

export const readStream = async (pool: Pool, upcasters: Upcasters, stream: string, { fromVersion = 0, limit }: { fromVersion?: number; limit?: number }): Promise<RecordedFact[]> => {
  const { rows } = await pool.query<FactRow>({ ...READ_STREAM, values: [stream, fromVersion, limit ?? null] });
  return rows.map((row) => toFact(row, upcasters));
};

/** The condition of the index `operation_bounds`. */
const IS_OPERATION_BOUND = "type in ('OperationAccepted', 'OperationSucceeded', 'OperationFailed', 'OperationCancelled', 'OperationUndone')";
const READ_OPERATION_BOUNDS = {
  name: 'read-operation-bounds',
  text: `select ${COLUMNS} from event_store.events where data ->> 'operationId' = $1 and ${IS_OPERATION_BOUND} order by events.tx, events.global_position`,
};

export const readOperationBounds = async (pool: Pool, upcasters: Upcasters, operationId: string): Promise<RecordedFact[]> => {
  const { rows } = await pool.query<FactRow>({ ...READ_OPERATION_BOUNDS, values: [operationId] });
  return rows.map((row) => toFact(row, upcasters));
};

/** In the order of their bytes, as the index `stream_beginnings` has them; no text sorts after U+10FFFF. */
const LIST_STREAMS = {
  name: 'list-streams',
  text: `select stream from event_store.events where version = 0 and stream collate "C" >= $1 and stream collate "C" < $1 || chr(1114111) order by stream collate "C"`,
};

const LIST_STREAM_ENDS = {
  name: 'list-stream-ends',
  text: `select stream, event_id as "lastId", version::int as "lastVersion" from (${LIST_STREAMS.text}) as begun,
    lateral (select event_id, version from event_store.events where stream = begun.stream order by version desc limit 1) as last`,
};

export const listStreamEnds = async (pool: Pool, prefix: string): Promise<StreamEnd[]> =>
  (await pool.query<StreamEnd>({ ...LIST_STREAM_ENDS, values: [prefix] })).rows;

export const readStreams = async (pool: Pool, upcasters: Upcasters, streams: readonly string[]): Promise<RecordedFact[]> => {
  const { rows } = await pool.query<FactRow>(`select ${COLUMNS} from event_store.events where stream = any($1) order by stream, version`, [streams]);
  return rows.map((row) => toFact(row, upcasters));
};

export const listStreams = async (pool: Pool, prefix: string): Promise<string[]> => {
  const { rows } = await pool.query<{ stream: string }>({ ...LIST_STREAMS, values: [prefix] });
  return rows.map(({ stream }) => stream);
};

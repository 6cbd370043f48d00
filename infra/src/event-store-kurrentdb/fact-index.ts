import { randomUUID } from 'node:crypto';
import { jsonEvent, NO_STREAM, UnknownError, WrongExpectedVersionError } from '@eventstore/db-client';
import { EventStoreUnavailable, POSITION_START, PositionLost, type Position, type ReadAllOptions } from '@holdfast/domain';
import pLimit from 'p-limit';
import { toJsonb, type Sql } from '../event-store-support/index.js';
import { missingEvent, ReadFailed, type Connection, type StoredEvent } from './connection.js';

/** Events of one read. */
export const PAGE = 500;
const OPERATION_BOUNDS = ['OperationAccepted', 'OperationSucceeded', 'OperationFailed', 'OperationCancelled', 'OperationUndone'];

/** Where a fact is. */
export interface Entry {
  readonly position: Position;
  readonly stream: string;
  readonly version: number;
}
const ENTRY = 'position, stream, version::float8';

/** What an append must know, all from one moment. */
export interface AppendBasis {
  /** Of the stream's last fact; -1 if it has none. */
  readonly version: number;
  readonly now: Date;
  /** The facts that have one of the ids. */
  readonly found: readonly (Entry & { readonly writer: string })[];
}

/** The offset in the server's log, and the beginning of the event's id: after a restore, another event may have the same offset. */
export const positionOf = ({ position, id }: StoredEvent): Position => `${position.commit.toString(16).padStart(16, '0')}-${id.replaceAll('-', '').slice(0, 16)}`;

/**
 * Answers what KurrentDB cannot: whether an id is stored, which streams exist, and where the facts of a type or an operation are.
 * It is a table in Holdfast's database without the facts' contents, built from `$all`. Every answer first reads `$all` to its end,
 * so it includes each append that was acknowledged before the call. Deleting the row in `kurrentdb.indexes` rebuilds it.
 */
export class FactIndex {
  private origin: StoredEvent | undefined;
  private readonly inTurn = pLimit(1);
  private queued: Promise<string> | undefined;

  constructor(
    private readonly connection: Connection,
    private readonly sql: Sql,
  ) {}

  async identity(): Promise<string> {
    return (await this.readOrigin()).id;
  }

  async basisOf(stream: string, ids: readonly string[]): Promise<AppendBasis> {
    return this.ask<AppendBasis>(
      `clock_timestamp() as now,
       (select coalesce(max(version), -1)::float8 from kurrentdb.facts where index_id = $1 and stream = $2) as version,
       ${listOf(`select ${ENTRY}, writer from kurrentdb.facts where index_id = $1 and event_id = any($3::uuid[])`)} as found`,
      [stream, ids],
    );
  }

  /** Returns the matching facts and the head. Throws PositionLost. */
  async page({ after, limit, types, streamPrefix }: ReadAllOptions): Promise<{ entries: readonly Entry[]; head: Position }> {
    if (!/^(?:[0-9a-f]{16}-[0-9a-f]{16})?$/.test(after)) throw new RangeError(`${JSON.stringify(after)} is not a position in this event store.`);
    const page = await this.ask<{ entries: Entry[]; head: Position; known: boolean }>(
      `${HEAD}, exists (select from kurrentdb.facts where index_id = $1 and position = $2) as known,
       ${listOf(`select ${ENTRY} from kurrentdb.facts where index_id = $1 and position > $2 and ($4::text[] is null or type = any($4)) and starts_with(stream, $5) order by position limit $3`)} as entries`,
      [after, limit, types ?? null, streamPrefix ?? ''],
    );
    if (after !== POSITION_START && !page.known) throw new PositionLost(after);
    return page;
  }

  async head(): Promise<Position> {
    return (await this.ask<{ head: Position }>(HEAD, [])).head;
  }

  async operationBounds(operationId: string): Promise<readonly Entry[]> {
    return (await this.ask<{ entries: Entry[] }>(`${listOf(`select ${ENTRY} from kurrentdb.facts where index_id = $1 and operation_id = $2`)} as entries`, [operationId])).entries;
  }

  async streams(prefix: string): Promise<string[]> {
    const names = 'array(select stream from kurrentdb.facts where index_id = $1 and version = 0 and stream >= $2 and stream < $2 || chr(1114111) order by stream) as names';
    return (await this.ask<{ names: string[] }>(names, [prefix])).names;
  }

  /** Selects the columns from an index that is up to date. `$1` is its id. */
  private async ask<Row extends object>(columns: string, values: unknown[]): Promise<Row> {
    const [row] = await this.sql<Row>(`select ${columns} from kurrentdb.indexes where id = $1`, [await this.catchUp(), ...values]);
    // Another process has dropped the index meanwhile.
    return row ?? this.ask(columns, values);
  }

  /** Returns the index's id. Callers share the next run; the one in progress may have begun before their append. */
  private catchUp(): Promise<string> {
    this.queued ??= this.inTurn(() => {
      this.queued = undefined;
      return this.follow();
    });
    return this.queued;
  }

  private async follow(): Promise<string> {
    const origin = await this.readOrigin();
    for (let hasFailed = false; ; ) {
      const [index] = await this.sql<{ id: string; position: Position }>('select id, position from kurrentdb.indexes where store_id = $1', [origin.id]);
      if (index === undefined) {
        await this.sql('insert into kurrentdb.indexes (store_id, position) values ($1, $2) on conflict do nothing', [origin.id, positionOf(origin)]);
        continue;
      }
      const page = await this.readAfter(index.position, PAGE).catch(returnReadFailed);
      if (page instanceof ReadFailed) {
        if (hasFailed) throw page;
        hasFailed = true;
        await this.afterFailedRead(index, origin, page);
      } else if (page === undefined) await this.repair(index, origin);
      else if ((await this.add(index, page.events)) && page.isLast) return index.id;
    }
  }

  /** Returns undefined if the log has no such event. Otherwise the log before it is still the one that was indexed. */
  private async readAfter(position: Position, count: number): Promise<{ events: StoredEvent[]; isLast: boolean } | undefined> {
    const offset = BigInt(`0x${position.slice(0, 16)}`);
    try {
      // Other applications' events may be too large for a whole page to arrive in time. The second event is the first new one.
      const { events: [first, ...events], isComplete } = await this.connection.readAtLeast(2, (client, options) =>
        client.readAll({ ...options, fromPosition: { commit: offset, prepare: offset }, maxCount: count + 1 }));
      return first !== undefined && positionOf(first) === position ? { events, isLast: isComplete && events.length < count } : undefined;
    } catch (error) {
      // The offset lies inside an event.
      if (error instanceof UnknownError && error.message.includes('ReadAllResult: InvalidPosition')) return undefined;
      throw error;
    }
  }

  /** Rows and checkpoint change in one statement. Returns false if another process has dropped the index or set it back. */
  private async add(index: { id: string; position: Position }, events: readonly StoredEvent[]): Promise<boolean> {
    const last = events.at(-1);
    if (last === undefined) return true;
    const prefix = `${this.connection.streamPrefix}.`;
    const rows = events.filter(({ streamId, type }) => streamId.startsWith(prefix) && !type.startsWith('$')).map((event) => ({
      ...{ position: positionOf(event), stream: event.streamId.slice(prefix.length), version: Number(event.revision), event_id: event.id, type: event.type },
      operation_id: OPERATION_BOUNDS.includes(event.type) ? (event.data as { operationId?: string }).operationId : undefined,
      writer: (event.metadata as { writer?: string } | undefined)?.writer,
    }));
    const moved = await this.sql(
      `with moved as (update kurrentdb.indexes set position = greatest(position, $3) where id = $1 and position >= $2 returning id),
       added as (
         insert into kurrentdb.facts select moved.id, position, stream, version, event_id, type, operation_id, writer
         from moved, jsonb_populate_recordset(null::kurrentdb.facts, $4) on conflict do nothing)
       select from moved`,
      [index.id, index.position, positionOf(last), toJsonb(rows)],
    );
    return moved.length > 0;
  }

  /** Tells a lost position from a fault of the server: a read by stream and version needs no offset. Throws `failure` for a fault. */
  private async afterFailedRead(index: { id: string; position: Position }, origin: StoredEvent, failure: ReadFailed): Promise<void> {
    const last = await this.lastEntry(index.id, origin);
    if (!(await this.isStored(last))) return this.repair(index, origin);
    if (last.position === index.position) throw failure;
    // Only events of others lie in between, and those may be lost.
    await this.setBack(index, last.position);
  }

  /** Returns the newest fact in the index, or else the origin, with the server's name of its stream. */
  private async lastEntry(indexId: string, origin: StoredEvent): Promise<Entry> {
    const [last] = await this.sql<Entry>(`select ${ENTRY} from kurrentdb.facts where index_id = $1 order by position desc limit 1`, [indexId]);
    return last === undefined ? originEntry(origin) : { ...last, stream: `${this.connection.streamPrefix}.${last.stream}` };
  }

  private async isStored({ stream, version, position }: Entry): Promise<boolean> {
    const [event] = await this.connection.read((client, options) => client.readStream(stream, { ...options, fromRevision: BigInt(version), maxCount: 1 }));
    return event !== undefined && positionOf(event) === position;
  }

  private async setBack(index: { id: string; position: Position }, position: Position): Promise<void> {
    await this.sql('update kurrentdb.indexes set position = $3 where id = $1 and position = $2', [index.id, index.position, position]);
  }

  /** The event of the checkpoint is gone: it was scavenged, the server was restored, or a former leader has answered. */
  private async repair(index: { id: string; position: Position }, origin: StoredEvent): Promise<void> {
    // Only a node that a majority follows can append, and it then has every acknowledged event.
    const check = jsonEvent({ type: 'LeaderChecked', data: {} });
    await this.connection.call((client, options) => client.appendToStream(`${this.connection.streamPrefix}:checks`, check, options));
    const checkpoint = await this.readAfter(index.position, 0).catch(returnReadFailed);
    if (checkpoint !== undefined && !(checkpoint instanceof ReadFailed)) return;
    const last = await this.lastEntry(index.id, origin);
    if (last.position !== index.position && (await this.isStored(last))) {
      await this.setBack(index, last.position);
    } else if (await this.isStored(originEntry(origin))) {
      await this.sql('delete from kurrentdb.indexes where id = $1', [index.id]);
    } else {
      throw new EventStoreUnavailable('The event store has lost all events of this installation. See docs/how-to/recover-from-a-disaster.md.');
    }
  }

  /** Returns the event that precedes all facts, and whose id is the store's identity. Writes it into a new store. */
  private async readOrigin(): Promise<StoredEvent> {
    const stream = `${this.connection.streamPrefix}:identity`;
    let pause: (() => Promise<boolean>) | undefined;
    while (this.origin === undefined) {
      const [first] = await this.connection.read((client, options) => client.readStream(stream, { ...options, maxCount: 1 }));
      // A later event was written after the stream was deleted. As the origin, it would hide all facts before it.
      if (first !== undefined && Number(first.revision) !== 0) throw missingEvent(stream, 0);
      this.origin ??= first;
      if (this.origin !== undefined) break;
      // The stream has an event that cannot be read: it is not committed yet, or has expired.
      if (pause !== undefined && !(await pause())) throw missingEvent(stream, 0);
      pause ??= this.connection.awaitingCommit();
      const created = jsonEvent({ id: randomUUID(), type: 'EventStoreCreated', data: {} });
      await this.connection.call((client, options) => client.appendToStream(stream, created, { ...options, expectedRevision: NO_STREAM })).catch((error: unknown) => {
        // Another process was faster.
        if (!(error instanceof WrongExpectedVersionError)) throw error;
      });
    }
    return this.origin;
  }
}

const originEntry = (origin: StoredEvent): Entry => ({ position: positionOf(origin), stream: origin.streamId, version: 0 });

const returnReadFailed = (error: unknown): ReadFailed => {
  if (!(error instanceof ReadFailed)) throw error;
  return error;
};

const HEAD = `(select coalesce(max(position), '') from kurrentdb.facts where index_id = $1) as head`;

/** The rows of a query as one JSON array, in the global order. */
const listOf = (query: string): string => `(select coalesce(json_agg(entry order by position), '[]') from (${query}) as entry)`;

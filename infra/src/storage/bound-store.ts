import { setTimeout as delay } from 'node:timers/promises';
import {
  EventStoreUnavailable, POSITION_START, PositionLost, type AppendResult, type EventStore, type ExpectedVersion, type FactPage, type NewFact, type Position,
  type ReadAllOptions, type RecordedFact, type StateFold, type StreamState, type SubscribeOptions,
} from '@holdfast/domain';
import { codeOf } from '../event-store-postgres/index.js';
import type { EventStoreAdapter, Sql } from '../event-store-support/index.js';

/** Advisory lock that a switch holds while it copies the last facts: "swch" in ASCII. */
export const SWITCH_LOCK = 0x73776368;
/** A process uses the store for this long after it last saw that it may. */
export const CONFIRMED_MS = 1_000;
const RETRY_MS = 250;
const UNDEFINED_TABLE = '42P01';
const GENERATION_DIGITS = 4;

/** The event store is not the one that belongs to the database. Only other settings can help. */
export class WrongEventStore extends EventStoreUnavailable {}

/** The row of `event_store.binding`. */
export interface Binding {
  /** Null until the database is first used. */
  readonly store_id: string | null;
  /** How often the installation has switched to another event store. */
  readonly generation: number;
}

/** Two statements, so that the row is read after the lock was tried: a switch that ends in between is then seen. */
const READ_BINDING = `select pg_try_advisory_xact_lock_shared(${SWITCH_LOCK}) as free; select store_id, generation from event_store.binding`;

/** Returns an adapter's position as the installation shows it: its first digits are the generation, so it sorts after all of earlier stores. */
export const inGeneration = (generation: number, position: Position): Position =>
  position === POSITION_START ? position : generation.toString(16).padStart(GENERATION_DIGITS, '0') + position.slice(GENERATION_DIGITS);

/**
 * An event store that works only while Holdfast's database names it as the installation's store, and that understands the positions of
 * the stores before it. See infra/README.md.
 */
export class BoundStore implements EventStore {
  private generation: number | undefined;
  private identity: string | undefined;
  private confirmedAt = -Infinity;

  constructor(
    private readonly adapter: EventStoreAdapter,
    private readonly sql: Sql,
  ) {}

  /** Returns the generation. Throws WrongEventStore, and EventStoreUnavailable during a switch. */
  async confirm(ageMsMax = CONFIRMED_MS): Promise<number> {
    const start = performance.now();
    if (this.generation !== undefined && start - this.confirmedAt < ageMsMax) return this.generation;
    const { store_id: bound, generation } = await this.readBinding();
    // Not cached before it matches: the settings may lead to a server that is still being set up.
    const identity = this.identity ?? (await this.adapter.identity());
    if (bound === null) return this.bind(identity);
    if (bound !== identity || generation !== (this.generation ?? generation)) {
      throw new WrongEventStore(
        "This process uses an event store that does not belong to Holdfast's database: the events were moved, or have not been moved yet. " +
          'Check HOLDFAST_EVENT_STORE_URL and HOLDFAST_DATABASE_URL, and start it again. See docs/how-to/change-the-event-store.md.',
      );
    }
    [this.identity, this.generation, this.confirmedAt] = [identity, generation, start];
    return generation;
  }

  /** Runs work that appends. It succeeds only if no switch has begun by its end, so every acknowledged fact is in the switch's last copy. */
  async writing<T>(work: (generation: number) => Promise<T>): Promise<T> {
    const result = await work(await this.confirm());
    await this.confirm(0);
    return result;
  }

  append(stream: string, expected: ExpectedVersion, facts: readonly NewFact[]): Promise<AppendResult> {
    return this.writing(async (generation) => placed(generation, await this.adapter.append(stream, expected, facts)));
  }

  async readStream(stream: string, options?: { fromVersion?: number; limit?: number }): Promise<RecordedFact[]> {
    const generation = await this.confirm();
    return (await this.adapter.readStream(stream, options)).map((fact) => placed(generation, fact));
  }

  async readState<S>(stream: string, fold: StateFold<S>, options?: { at?: Date }): Promise<StreamState<S> | undefined> {
    const generation = await this.confirm();
    const known = await this.adapter.readState(stream, fold, options);
    return known && { ...known, last: placed(generation, known.last) };
  }

  async readStates<S>(prefix: string, fold: StateFold<S>, isWanted?: (stream: string) => boolean): Promise<ReadonlyMap<string, S>> {
    await this.confirm();
    return this.adapter.readStates(prefix, fold, isWanted);
  }

  async readOperationBounds(operationId: string): Promise<RecordedFact[]> {
    const generation = await this.confirm();
    return (await this.adapter.readOperationBounds(operationId)).map((fact) => placed(generation, fact));
  }

  async listStreams(prefix: string): Promise<string[]> {
    await this.confirm();
    return this.adapter.listStreams(prefix);
  }

  async readAll(options: ReadAllOptions): Promise<FactPage> {
    const generation = await this.confirm();
    return placedPage(generation, await this.adapter.readAll({ ...options, after: await this.translate(generation, options.after) }));
  }

  async *subscribe(options: SubscribeOptions): AsyncIterable<FactPage> {
    while (!options.signal.aborted) {
      let generation: number, after: Position;
      try {
        generation = await this.confirm();
        after = await this.translate(generation, options.after);
      } catch (error) {
        if (!(error instanceof EventStoreUnavailable) || error instanceof WrongEventStore) throw error;
        await delay(RETRY_MS);
        continue;
      }
      for await (const page of this.adapter.subscribe({ ...options, after })) yield placedPage(generation, page);
    }
  }

  async head(): Promise<Position> {
    return inGeneration(await this.confirm(), await this.adapter.head());
  }

  now(): Promise<Date> {
    return this.adapter.now();
  }

  close(): Promise<void> {
    return this.adapter.close();
  }

  private async readBinding(): Promise<Binding> {
    const [{ free }, binding] = (await this.sql(READ_BINDING).catch((error: unknown) => {
      throw codeOf(error) === UNDEFINED_TABLE ? new EventStoreUnavailable("The tables of Holdfast's database have not been migrated yet. Run: ./holdfast up") : error;
    })) as [{ free: boolean }, Binding];
    if (free) return binding;
    this.confirmedAt = -Infinity;
    throw new EventStoreUnavailable('The events are being moved to another event store.');
  }

  /** A new database takes its own store, or an empty one. Facts without their database would lack their secrets. */
  private async bind(identity: string): Promise<number> {
    const isEmpty = (await this.adapter.head()) === POSITION_START;
    await this.sql('update event_store.binding set store_id = $1 where store_id is null and ($2 or $1 in (select id from event_store.identity))', [identity, isEmpty]);
    if ((await this.readBinding()).store_id !== null) return this.confirm(0);
    throw new WrongEventStore(
      "The event store holds events, but Holdfast's database is new. Set HOLDFAST_DATABASE_URL to the database that was used with these events. " +
        'For a new installation, use an empty event store; on KurrentDB, another streamPrefix in its URL is enough.',
    );
  }

  /** Returns the adapter's position of the same fact. Throws PositionLost. */
  private async translate(generation: number, position: Position): Promise<Position> {
    // The adapter refuses a text that is no position.
    if (!/^[0-9a-f]{16}-[0-9a-f]{16}$/.test(position)) return position;
    if (inGeneration(generation, position) === position) return inGeneration(0, position);
    const [moved] = await this.sql<{ stream: string; version: number }>('select stream, version::float8 from event_store.moved_positions where position = $1', [position]);
    const [fact] = moved === undefined ? [] : await this.adapter.readStream(moved.stream, { fromVersion: moved.version, limit: 1 });
    if (fact === undefined) throw new PositionLost(position);
    return fact.position;
  }
}

const placed = <T extends { readonly position: Position }>(generation: number, found: T): T => (generation === 0 ? found : { ...found, position: inGeneration(generation, found.position) });

const placedPage = (generation: number, { facts, next }: FactPage): FactPage => ({ facts: facts.map((fact) => placed(generation, fact)), next: inGeneration(generation, next) });

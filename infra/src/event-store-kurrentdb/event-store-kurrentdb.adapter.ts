import { randomUUID } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import { END, jsonEvent, MaxAppendSizeExceededError, NO_STREAM, streamNameFilter, WrongExpectedVersionError, type AllStreamSubscription, type JSONType } from '@eventstore/db-client';
import {
  DuplicateFact, EventStoreUnavailable, VersionConflict, type AppendResult, type ExpectedVersion, type FactPage, type NewFact, type Position, type ReadAllOptions,
  type RecordedFact, type StateFold, type StreamState, type SubscribeOptions,
} from '@holdfast/domain';
import { StreamStates, toJsonb, type EventStoreAdapter, type Sql } from '../event-store-support/index.js';
import { Connection, missingEvent, type StoredEvent } from './connection.js';
import { FactIndex, PAGE, positionOf, type Entry } from './fact-index.js';

const TIMEOUT_MS = 10_000;
/** When appends without an expected version conflict on a stream, one succeeds in each round. */
const ATTEMPTS_MAX = 100;
/** A subscription reads at this interval even without a notification. */
const POLL_MS = 1_000;
const RECONNECT_DELAY_MS = 250;
/** Fits the default MaxAppendSize of servers before version 25, 1 MiB, at three bytes a character. */
const IMPORT_CHARACTERS_MAX = 256 * 1024;
const PARALLEL_READS_MAX = 16;

/** The metadata of a fact's event. `at` is not the server's time of writing, which a copy could not keep. */
interface Envelope extends Pick<RecordedFact, 'at' | 'schemaVersion' | 'meta'> {
  /** Identifies the call that wrote the event. The server answers a repeated append exactly as it answered the first. */
  readonly writer?: string;
}

/**
 * The event store on KurrentDB. A stream `name` is the server's stream `PREFIX.name`, and the global order is that of `$all`.
 * Holdfast's database holds snapshots and the FactIndex, which can both be rebuilt, and its clock dates the facts.
 * See docs/decisions/0084-kurrentdb.md.
 */
export class KurrentDbEventStore implements EventStoreAdapter {
  private readonly connection: Connection;
  private readonly index: FactIndex;
  private readonly states: StreamStates;

  /** Throws ConfigurationError. Connects at the first call. */
  constructor(
    url: string,
    private readonly sql: Sql,
    timeoutMs = TIMEOUT_MS,
  ) {
    this.connection = new Connection(url, timeoutMs);
    this.index = new FactIndex(this.connection, sql);
    this.states = new StreamStates(sql, (stream, options) => this.readStream(stream, options));
  }

  /**
   * The server recognises a repeat only at the same expected version, or from a cache that a restart empties. So the ids are looked up first,
   * and the append always expects the version at which they were absent.
   */
  async append(stream: string, expected: ExpectedVersion, facts: readonly NewFact[]): Promise<AppendResult> {
    if (facts.length === 0) throw new RangeError('An append needs at least one event.');
    const ids = facts.map(({ id }) => id);
    if (new Set(ids).size < ids.length) throw new DuplicateFact(stream);
    const writer = randomUUID();
    let tried: { version: number; pause: () => Promise<boolean> } | undefined;
    for (let attempt = 0; ; ) {
      const { version, now, found } = await this.index.basisOf(stream, ids);
      const here = found.filter((entry) => entry.stream === stream);
      const last = here.at(-1);
      if (last !== undefined && here.length === ids.length) return { version: last.version, position: last.position, deduplicated: last.writer !== writer };
      if (found.length > 0) throw new DuplicateFact(stream);
      if (tried?.version !== version) {
        attempt += 1;
        tried = { version, pause: this.connection.awaitingCommit() };
      } else if (!(await tried.pause())) {
        throw this.connection.unavailable(`has not committed an earlier append to stream ${this.nameOf(stream)}. Check that a majority of its nodes runs.`);
      }
      if (attempt > ATTEMPTS_MAX || (expected !== 'any' && version !== (expected === 'no-stream' ? -1 : expected))) throw new VersionConflict(stream, expected);
      // The next round finds out whether these facts or others got the version.
      await this.write(stream, version, facts.map((fact) => ({ ...fact, at: now.toISOString(), writer })));
    }
  }

  async importFacts(facts: readonly RecordedFact[]): Promise<void> {
    for (const { stream, version, items } of runsOf(facts, (fact) => JSON.stringify(fact).length / IMPORT_CHARACTERS_MAX)) {
      if (!(await this.write(stream, version - 1, items))) throw new VersionConflict(stream, version - 1);
    }
  }

  async readStream(stream: string, { fromVersion = 0, limit = Infinity }: { fromVersion?: number; limit?: number } = {}): Promise<RecordedFact[]> {
    const facts = await this.readPages(stream, fromVersion, limit);
    // The server answers for a deleted or expired stream as for one that never existed.
    if (facts.length > 0 || limit <= 0 || (await this.index.basisOf(stream, [])).version < fromVersion) return facts;
    // The index may know of an append that came after the read.
    const again = await this.readPages(stream, fromVersion, limit);
    if (again.length === 0) throw this.missing(stream, fromVersion);
    return again;
  }

  readState<S>(stream: string, fold: StateFold<S>, options: { at?: Date } = {}): Promise<StreamState<S> | undefined> {
    return this.states.read(stream, fold, options.at);
  }

  async readStates<S>(prefix: string, fold: StateFold<S>, isWanted: (stream: string) => boolean = () => true): Promise<ReadonlyMap<string, S>> {
    const streams = (await this.listStreams(prefix)).filter(isWanted).map((stream) => ({ stream }));
    return this.states.readEach(streams, fold);
  }

  async readOperationBounds(operationId: string): Promise<RecordedFact[]> {
    return this.fetch(await this.index.operationBounds(operationId));
  }

  listStreams(prefix: string): Promise<string[]> {
    return this.index.streams(prefix);
  }

  async readAll(options: ReadAllOptions): Promise<FactPage> {
    const { entries, head } = await this.index.page(options);
    return { facts: await this.fetch(entries), next: entries[options.limit - 1]?.position ?? head };
  }

  /** Pages come from `readAll`, so a cut can neither lose nor repeat a fact. The server's subscription only says when to read. */
  async *subscribe({ after, signal, batchSize = PAGE, ...filter }: SubscribeOptions): AsyncIterable<FactPage> {
    const ended = new AbortController();
    let woken = new AbortController();
    const listening = this.listen(filter.streamPrefix ?? '', () => woken.abort(), AbortSignal.any([signal, ended.signal]));
    try {
      for (let position = after; !signal.aborted; ) {
        woken = new AbortController();
        const page = await this.readAll({ ...filter, after: position, limit: batchSize }).catch(ignoreUnavailable);
        position = page?.next ?? position;
        if (page !== undefined && page.facts.length > 0) yield page;
        if (page === undefined) await pause(RECONNECT_DELAY_MS, signal);
        else if (page.facts.length < batchSize) await pause(POLL_MS, woken.signal);
      }
    } finally {
      ended.abort();
      await listening;
    }
  }

  head(): Promise<Position> {
    return this.index.head();
  }

  settledHead(): Promise<Position> {
    return this.head();
  }

  identity(): Promise<string> {
    return this.index.identity();
  }

  async now(): Promise<Date> {
    const [row] = await this.sql<{ now: Date }>('select clock_timestamp() as now');
    return new Date(Number(row?.now));
  }

  async close(): Promise<void> {
    this.connection.close();
  }

  private async readPages(stream: string, fromVersion: number, limit: number): Promise<RecordedFact[]> {
    const facts: RecordedFact[] = [];
    while (facts.length < limit) {
      const [from, maxCount] = [fromVersion + facts.length, Math.min(PAGE, limit - facts.length)];
      const events = await this.connection.read((client, options) => client.readStream(this.nameOf(stream), { ...options, fromRevision: BigInt(from), maxCount }));
      if (events[0] !== undefined && Number(events[0].revision) !== from) throw this.missing(stream, from);
      facts.push(...events.map((event) => factOf(stream, event)));
      if (events.length < maxCount) break;
    }
    return facts;
  }

  /** Returns false if the stream is at another version. */
  private async write(stream: string, version: number, facts: readonly (NewFact & Envelope)[]): Promise<boolean> {
    // Sanitised as for PostgreSQL, so that every fact can be moved there unchanged.
    const events = facts.map(({ id, type, data, at, schemaVersion, meta, writer }) =>
      jsonEvent({ id, type, ...(JSON.parse(toJsonb({ data, metadata: { at, schemaVersion, meta, writer } })) as { data: JSONType; metadata: JSONType }) }),
    );
    try {
      await this.connection.call((client, options) => client.appendToStream(this.nameOf(stream), events, { ...options, expectedRevision: version < 0 ? NO_STREAM : BigInt(version) }));
      return true;
    } catch (error) {
      if (error instanceof WrongExpectedVersionError) return false;
      if (error instanceof MaxAppendSizeExceededError) throw new RangeError(`Events for stream ${stream} exceed ${error.maxAppendSize} bytes. Raise KurrentDB's MaxAppendSize.`, { cause: error });
      throw error;
    }
  }

  /** Reads the facts that the index names, with one read for consecutive versions of a stream. */
  private async fetch(entries: readonly Entry[]): Promise<RecordedFact[]> {
    const runs = runsOf(entries.toSorted((one, other) => (one.stream === other.stream ? one.version - other.version : one.stream < other.stream ? -1 : 1)));
    const found = new Map<Position, RecordedFact>();
    while (runs.length > 0) {
      const read = await Promise.all(runs.splice(0, PARALLEL_READS_MAX).map(({ stream, version, items }) => this.readStream(stream, { fromVersion: version, limit: items.length })));
      for (const fact of read.flat()) found.set(fact.position, fact);
    }
    return entries.map(({ position, stream, version }) => {
      const fact = found.get(position);
      if (fact === undefined) throw this.missing(stream, version);
      return fact;
    });
  }

  /** Calls `wake` for each new event, whenever the subscription begins or ends, and when the signal is aborted. */
  private async listen(prefix: string, wake: () => void, signal: AbortSignal): Promise<void> {
    const filter = streamNameFilter({ prefixes: [this.nameOf(prefix)] });
    while (!signal.aborted) {
      const subscribing = this.connection.call(async (client, options) => client.subscribeToAll({ ...options, fromPosition: END, filter }).on('error', wake));
      // Whatever is wrong with the server, the reads report it.
      await subscribing.then((subscription) => untilEnded(subscription.on('confirmation', wake).on('data', wake), signal)).catch(() => undefined);
      await pause(RECONNECT_DELAY_MS, signal);
      wake();
    }
  }

  private nameOf(stream: string): string {
    return `${this.connection.streamPrefix}.${stream}`;
  }

  private missing(stream: string, version: number): EventStoreUnavailable {
    return missingEvent(this.nameOf(stream), version);
  }
}

const factOf = (stream: string, event: StoredEvent): RecordedFact => {
  const { at, schemaVersion, meta } = event.metadata as unknown as Envelope;
  return { id: event.id, type: event.type, schemaVersion, data: event.data as object, meta, stream, version: Number(event.revision), position: positionOf(event), at };
};

/** Groups neighbours with consecutive versions of one stream. The weights in a group of several add up to at most 1. */
const runsOf = <T extends Entry>(items: readonly T[], weightOf: (item: T) => number = () => 0): { stream: string; version: number; items: T[] }[] => {
  const runs: { stream: string; version: number; items: T[]; weight: number }[] = [];
  for (const item of items) {
    const [run, weight] = [runs.at(-1), weightOf(item)];
    if (run?.stream === item.stream && run.version + run.items.length === item.version && run.weight + weight <= 1) {
      run.items.push(item);
      run.weight += weight;
    } else {
      runs.push({ stream: item.stream, version: item.version, items: [item], weight });
    }
  }
  return runs;
};

const untilEnded = (subscription: AllStreamSubscription, signal: AbortSignal): Promise<void> =>
  new Promise((resolve) => {
    const end = (): void => {
      signal.removeEventListener('abort', end);
      // A subscription that never began has nothing to cancel.
      subscription.unsubscribe().catch(() => undefined);
      resolve();
    };
    subscription.on('error', end).on('end', end);
    signal.addEventListener('abort', end);
    if (signal.aborted) end();
  });

const ignoreUnavailable = (error: unknown): undefined => {
  if (!(error instanceof EventStoreUnavailable)) throw error;
  return undefined;
};

/** Only the signal ends it early. */
const pause = (ms: number, signal: AbortSignal): Promise<void> => delay(ms, undefined, { signal }).catch(() => undefined);

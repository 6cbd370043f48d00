import type { EventStore, Position, RecordedFact, StateFold, StreamState } from '@holdfast/domain';
import pLimit from 'p-limit';

/** What an adapter offers besides the port, so that facts can be moved. Its positions are two groups of 16 hexadecimal digits, and begin with 0000. */
export interface EventStoreAdapter extends EventStore {
  /** Returns a UUID that tells this store from every other, whichever URL leads to it. */
  identity(): Promise<string>;
  /** Like `head`, but waits until `readAll` returns every fact that is committed now. */
  settledHead(): Promise<Position>;
  /** Appends facts of another store in this order, with their ids, versions and times. If it fails, the first of them may be stored. */
  importFacts(facts: readonly RecordedFact[]): Promise<void>;
}

/** Runs one statement in PostgreSQL and returns its rows. */
export type Sql = <Row extends object>(text: string, values?: unknown[]) => Promise<Row[]>;

/** A stream's state is stored at this interval, which bounds the facts to fold for any point in time. */
export const FACTS_PER_STATE = 250;
/**
 * Size of the in-process LRU cache of states; each takes a few kilobytes. A worker reads up to four streams of every cluster in turn,
 * so a cache that is too small for all of them has no hits at all.
 */
const REMEMBERED_MAX = 10_000;

/** What is asked for: the state of a stream, now or at an instant. */
interface Wanted<S> {
  readonly stream: string;
  readonly fold: StateFold<S>;
  readonly at: Date | undefined;
}

/** Leaves the database's other connections to other requests. */
const READS_AT_ONCE = 4;

export interface StreamEnd {
  readonly stream: string;
  readonly lastId?: string;
  readonly lastVersion?: number;
}

/** Returns all facts of these streams, each stream's in order. */
type ReadWhole = (streams: readonly string[]) => Promise<RecordedFact[]>;

/** Bounds the facts that are in memory at once. */
const STREAMS_PER_READ = 200;

const keyOf = <S>(stream: string, { name, shape }: StateFold<S>): string => JSON.stringify([stream, name, shape]);

type ReadStream = (stream: string, options: { fromVersion: number; limit: number }) => Promise<RecordedFact[]>;

/** Folds streams incrementally from cached or stored states. A state whose last fact is not in the stream is discarded. */
export class StreamStates {
  private readonly remembered = new Map<string, StreamState<unknown>>();

  constructor(
    private readonly sql: Sql,
    private readonly readStream: ReadStream,
  ) {}

  async read<S>(stream: string, fold: StateFold<S>, at?: Date): Promise<StreamState<S> | undefined> {
    const wanted = { stream, fold, at };
    const key = keyOf(stream, fold);
    const remembered = this.remembered.get(key) as StreamState<S> | undefined;
    const isUsable = remembered !== undefined && !isAfter(remembered.last.at, at);
    const state = (isUsable ? await this.goOn(wanted, remembered) : undefined) ?? (await this.goOn(wanted, undefined));
    if (at === undefined) this.remember(key, state);
    return state;
  }

  /** A stream whose last fact is named, and has been folded before, is not read. @param readWhole for streams too short for a stored state */
  async readEach<S>(streams: readonly StreamEnd[], fold: StateFold<S>, readWhole?: ReadWhole): Promise<Map<string, S>> {
    if (readWhole !== undefined) await this.foldShort(streams, fold, readWhole);
    const entries = await pLimit(READS_AT_ONCE).map(streams, async ({ stream, lastId }) => {
      const remembered = this.remembered.get(keyOf(stream, fold)) as StreamState<S> | undefined;
      const found = remembered !== undefined && remembered.last.id === lastId ? remembered : await this.read(stream, fold);
      return found === undefined ? [] : [[stream, found.state] as const];
    });
    return new Map(entries.flat());
  }

  private async foldShort<S>(streams: readonly StreamEnd[], fold: StateFold<S>, readWhole: ReadWhole): Promise<void> {
    const unknown = streams.filter(({ stream, lastVersion = Infinity }) => lastVersion < FACTS_PER_STATE - 1 && !this.remembered.has(keyOf(stream, fold)));
    for (let from = 0; from < unknown.length; from += STREAMS_PER_READ) {
      const states = new Map<string, StreamState<S>>();
      const facts = await readWhole(unknown.slice(from, from + STREAMS_PER_READ).map(({ stream }) => stream));
      for (const fact of facts) states.set(fact.stream, evolved(fold, states.get(fact.stream), fact));
      for (const [stream, state] of states) this.remember(keyOf(stream, fold), state);
    }
  }

  /** Undefined when the stream does not hold the last fact of `known`, or no fact that is wanted. */
  private async goOn<S>(wanted: Wanted<S>, known: StreamState<S> | undefined): Promise<StreamState<S> | undefined> {
    let state = known;
    for (let page = 1; ; page += 1) {
      // Reread the last known fact: after a restore of the store, another fact may have its version.
      const facts = await this.readStream(wanted.stream, { fromVersion: state?.last.version ?? 0, limit: FACTS_PER_STATE });
      if (state !== undefined && facts.shift()?.id !== state.last.id) return undefined;
      const isEnd = facts.length < FACTS_PER_STATE - 1;
      // A stored state helps only if more than one page remains.
      const stored = page === 1 && !isEnd ? await this.newestStored(wanted) : undefined;
      if (stored !== undefined && stored.last.version > (facts.at(-1)?.version ?? 0)) {
        state = stored;
        continue;
      }
      for (const fact of facts) {
        if (isAfter(fact.at, wanted.at)) return state;
        state = evolved(wanted.fold, state, fact);
        if ((fact.version + 1) % FACTS_PER_STATE === 0) await this.store(wanted, state);
      }
      if (isEnd) return state;
    }
  }

  private remember(key: string, state: StreamState<unknown> | undefined): void {
    // Delete and reinsert, so that the map's first entry is the least recently used.
    this.remembered.delete(key);
    if (state !== undefined) this.remembered.set(key, state);
    const [oldest] = this.remembered.keys();
    if (this.remembered.size > REMEMBERED_MAX && oldest !== undefined) this.remembered.delete(oldest);
  }

  private async newestStored<S>(wanted: Wanted<S>, below: number | null = null): Promise<StreamState<S> | undefined> {
    const { stream, fold, at } = wanted;
    const [row] = await this.sql<{ version: string; event_id: string; began_at: Date; state: S }>(
      `select version, event_id, began_at, state from event_store.stream_states
       where stream = $1 and name = $2 and shape = $3 and ($4::timestamptz is null or at <= $4) and ($5::bigint is null or version < $5)
       order by version desc limit 1`,
      [stream, fold.name, fold.shape, at ?? null, below],
    );
    if (row === undefined) return undefined;
    const [fact] = await this.readStream(stream, { fromVersion: Number(row.version), limit: 1 });
    if (fact?.id !== row.event_id) return this.newestStored(wanted, Number(row.version));
    return { state: row.state, beganAt: row.began_at.toISOString(), last: lastOf(fact) };
  }

  private async store<S>({ stream, fold }: Wanted<S>, { state, beganAt, last }: StreamState<S>): Promise<void> {
    const text = `
      with outdated as (delete from event_store.stream_states where stream = $1 and name = $2 and shape < $3)
      insert into event_store.stream_states (stream, name, shape, version, event_id, at, began_at, state) values ($1, $2, $3, $4, $5, $6, $7, $8)
      on conflict (stream, name, shape, version) do update set event_id = excluded.event_id, at = excluded.at, began_at = excluded.began_at, state = excluded.state`;
    // Reading must work on a full disk too, and a state that is not stored is only folded again.
    await this.sql(text, [stream, fold.name, fold.shape, last.version, last.id, last.at, beganAt, JSON.stringify(state)]).catch(() => undefined);
  }
}

const evolved = <S>(fold: StateFold<S>, before: StreamState<S> | undefined, fact: RecordedFact): StreamState<S> => ({
  state: fold.evolve(before?.state ?? fold.initial, fact),
  beganAt: before?.beganAt ?? fact.at,
  last: lastOf(fact),
});

const lastOf = ({ id, version, position, at }: RecordedFact): StreamState<unknown>['last'] => ({ id, version, position, at });

const isAfter = (time: string, instant: Date | undefined): boolean => instant !== undefined && Date.parse(time) > instant.getTime();

const NUL = '\u0000';
const HALF_PAIR = /[\ud800-\udbff](?![\udc00-\udfff])|(?<![\ud800-\udbff])[\udc00-\udfff]/g;
/** The Unicode replacement character. */
const REPLACEMENT = '\ufffd';
/** Matches JSON escapes of U+0000 and surrogates. A false positive only costs a second pass. */
const MAYBE = /\\u(0000|d[89a-f])/;

/**
 * Returns JSON that jsonb accepts. Replaces U+0000 and lone surrogates, which can occur in truncated command output, with U+FFFD:
 * otherwise the fact could never be stored.
 */
export const toJsonb = (value: object): string => {
  const json = JSON.stringify(value);
  return MAYBE.test(json) ? JSON.stringify(value, replace) : json;
};

const replace = (_key: string, value: unknown): unknown =>
  typeof value === 'string' ? value.replaceAll(NUL, REPLACEMENT).replace(HALF_PAIR, REPLACEMENT) : value;

import {
  EventStoreUnavailable, POSITION_START, type AppendResult, type ExpectedVersion, type FactPage, type NewFact, type Position,
  type ReadAllOptions, type RecordedFact, type StateFold, type StreamState, type SubscribeOptions,
} from '@holdfast/domain';
import type { Pool, PoolClient } from 'pg';
import { readUntil } from '../waiting/index.js';
import { StreamStates, type EventStoreAdapter } from '../event-store-support/index.js';
import { inTransaction } from '../event-store-support/transaction.js';
import { migrate } from '../migrations/index.js';
import { Announcer, POLL_MS, WakeUp } from './announcements.js';
import { append, appendWithin, importFacts } from './append.js';
import { createPool, sqlOn, toPortError } from './pool.js';
import { expectReached, listStreamEnds, listStreams, readAll, readHead, readNewest, readOperationBounds, readStream, readStreams, type Upcasters } from './read.js';
import { ReplicatedFacts } from './replicated-facts.js';

const RECONNECT_DELAY_MS = 250;
const DEFAULT_BATCH = 500;
/** How often a subscription that gets nothing new asks whether its position is still there. */
const CHECK_INTERVAL_MS = 1_000;
const SETTLE_MS_MAX = 30_000;

/**
 * The event store on PostgreSQL. The global order is (writing transaction, row); readers stop before the oldest transaction that
 * is still open, so that a fact committed late with a lower place is never skipped. (event-driven.io, "How Postgres sequences
 * issues can impact your messaging guarantees".)
 */
export class PostgresEventStore implements EventStoreAdapter {
  private readonly announcer: Announcer;
  private readonly states: StreamStates;
  private readonly replicated: ReplicatedFacts;

  constructor(
    /** Also for read models and checkpoints that share a transaction. */
    readonly pool: Pool,
    private readonly upcasters: Upcasters = {},
    /** Streams and states are returned only once a failover of the server cannot lose them. */
    private readonly readsReplicated = false,
  ) {
    this.replicated = new ReplicatedFacts(pool);
    this.announcer = new Announcer(pool);
    this.states = new StreamStates(sqlOn(pool), (stream, options) => readStream(pool, upcasters, stream, options));
  }

  /** Connects lazily; `migrate` or the first call finds out whether the server answers. */
  static connect(
    url: string,
    options: { readonly upcasters?: Upcasters; readonly maxConnections?: number; readonly queryTimeoutMs?: number; readonly readsReplicated?: boolean } = {},
  ): PostgresEventStore {
    return new PostgresEventStore(createPool(url, options.maxConnections, options.queryTimeoutMs), options.upcasters, options.readsReplicated);
  }

  /** Migrates all tables of this database. Throws DatabaseTooNew, and EventStoreUnavailable also for facts that were brought from another server. */
  async migrate(): Promise<void> {
    await this.guard(() => migrate(this.pool).then(() => refuseOtherServersOrder(this.pool)));
  }

  async append(stream: string, expected: ExpectedVersion, facts: readonly NewFact[]): Promise<AppendResult> {
    const result = await this.guard(() => append(this.pool, stream, expected, facts));
    if (result.deduplicated) await this.guard(() => this.replicated.waitFor(facts.at(-1)));
    for (const { id } of facts) this.replicated.note(id);
    if (!result.deduplicated) this.announcer.announce({ stream, types: facts.map(({ type }) => type), position: result.position });
    return result;
  }

  readStream(stream: string, options: { fromVersion?: number; limit?: number } = {}): Promise<RecordedFact[]> {
    return this.read(() => readStream(this.pool, this.upcasters, stream, options), (facts) => facts.at(-1));
  }

  readState<S>(stream: string, fold: StateFold<S>, options: { at?: Date } = {}): Promise<StreamState<S> | undefined> {
    return this.read(() => this.states.read(stream, fold, options.at), (state) => state?.last);
  }

  readStates<S>(prefix: string, fold: StateFold<S>, isWanted: (stream: string) => boolean = () => true): Promise<ReadonlyMap<string, S>> {
    const readWhole = (streams: readonly string[]): Promise<RecordedFact[]> => readStreams(this.pool, this.upcasters, streams);
    return this.guard(async () => {
      const wanted = (await listStreamEnds(this.pool, prefix)).filter(({ stream }) => isWanted(stream));
      return this.states.readEach(wanted, fold, readWhole);
    });
  }

  readOperationBounds(operationId: string): Promise<RecordedFact[]> {
    return this.read(() => readOperationBounds(this.pool, this.upcasters, operationId), (facts) => facts.at(-1));
  }

  listStreams(prefix: string): Promise<string[]> {
    return this.guard(() => listStreams(this.pool, prefix));
  }

  /**
   * Runs the work in one transaction, in which it may append facts too: everything is committed or nothing. For tables whose every change
   * must be a fact. The work is short: an open transaction holds back every reader of the global order.
   */
  async transaction<T>(work: (client: PoolClient, appendFacts: (stream: string, facts: readonly NewFact[]) => Promise<void>) => Promise<T>): Promise<T> {
    const result = await this.guard(() => inTransaction(this.pool, (client) => work(client, (stream, facts) => appendWithin(client, stream, facts))));
    this.announcer.announce();
    return result;
  }

  readAll(options: ReadAllOptions): Promise<FactPage> {
    return this.guard(async () => {
      const page = await readAll(this.pool, this.upcasters, options);
      if (page.facts.length === 0) await expectReached(this.pool, options.after);
      return page;
    });
  }

  async *subscribe({ after, signal, batchSize = DEFAULT_BATCH, ...filter }: SubscribeOptions): AsyncIterable<FactPage> {
    const wakeUp = new WakeUp(this.pool, filter, signal);
    let position = after;
    let checkedAt = performance.now();
    try {
      while (!signal.aborted) {
        const isCheckDue = performance.now() - checkedAt >= CHECK_INTERVAL_MS;
        if (isCheckDue) checkedAt = performance.now();
        const page = await this.readPatiently({ ...filter, after: position, limit: batchSize }, isCheckDue, signal);
        if (page === undefined) return;
        position = page.next;
        if (page.facts.length > 0) yield page;
        if (page.facts.length < batchSize) await wakeUp.wait(position);
      }
    } finally {
      wakeUp.close();
    }
  }

  async head(): Promise<Position> {
    return (await this.guard(() => readHead(this.pool))) ?? POSITION_START;
  }

  async settledHead(): Promise<Position> {
    const newest = await this.guard(() => readNewest(this.pool));
    const head = await readUntil(() => this.head(), (found) => found >= newest, { timeoutMs: SETTLE_MS_MAX, intervalMs: POLL_MS });
    if (head >= newest) return head;
    throw new EventStoreUnavailable("An open transaction in the event store's database keeps its newest events from being read. See: ./holdfast doctor");
  }

  async identity(): Promise<string> {
    const { rows } = await this.guard(() => this.pool.query<{ id: string }>('select id from event_store.identity'));
    return String(rows[0]?.id);
  }

  importFacts(facts: readonly RecordedFact[]): Promise<void> {
    return this.guard(() => importFacts(this.pool, facts));
  }

  async now(): Promise<Date> {
    const { rows } = await this.guard(() => this.pool.query<{ ms: number }>('select (extract(epoch from clock_timestamp()) * 1000)::float8 as ms'));
    return new Date(Number(rows[0]?.ms));
  }

  async close(): Promise<void> {
    this.announcer.stop();
    await this.pool.end();
  }

  /** Reads one page, retrying while the server is unavailable. Returns undefined when the signal is aborted. */
  private async readPatiently(options: ReadAllOptions, isChecked: boolean, signal: AbortSignal): Promise<FactPage | undefined> {
    while (!signal.aborted) {
      try {
        return await (isChecked ? this.readAll(options) : this.guard(() => readAll(this.pool, this.upcasters, options)));
      } catch (error) {
        if (!(error instanceof EventStoreUnavailable)) throw error;
        await new Promise((resolve) => setTimeout(resolve, RECONNECT_DELAY_MS));
      }
    }
    return undefined;
  }

  private async read<T>(work: () => Promise<T>, lastIn: (found: T) => { readonly id: string } | undefined): Promise<T> {
    const found = await this.guard(work);
    if (this.readsReplicated) await this.guard(() => this.replicated.waitFor(lastIn(found)));
    return found;
  }

  private async guard<T>(work: () => Promise<T>): Promise<T> {
    try {
      return await work();
    } catch (error) {
      throw toPortError(error);
    }
  }
}

/**
 * A dump contains the transaction IDs of its source server. On a server with lower IDs, its facts would be silently invisible,
 * and new facts would sort before them.
 */
const refuseOtherServersOrder = async (pool: Pool): Promise<void> => {
  const { rows } = await pool.query<{ newest: string; here: string; epoch: string }>(
    `select newest::text, here::text, (newest::text::numeric / 4294967296)::bigint + 1 as epoch
     from (select pg_current_xact_id() as here) as server,
       (select tx as newest from event_store.events order by tx desc limit 1) as facts
     where newest > here`,
  );
  const [ahead] = rows;
  if (ahead === undefined) return;
  throw new EventStoreUnavailable(
    `The events were copied from another server: their newest transaction is ${ahead.newest}, and this server is at ${ahead.here}. ` +
      `Stop the server, run pg_resetwal --epoch=${ahead.epoch} on its data directory, and start it again.`,
  );
};

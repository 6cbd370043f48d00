import { setTimeout as delay } from 'node:timers/promises';
import { Inject, Injectable, Logger } from '@nestjs/common';
import { EventStoreUnavailable, PositionLost, type EventStore, type FactPage, type Position, type RecordedFact } from '@holdfast/domain';
import { isDatabaseUnavailable } from '@holdfast/infra/access';
import { API_DEPENDENCIES, type ApiDependencies } from '../api-dependencies.js';
import { viewFact, withTextsIf } from '../views/fact.view.js';

export const HEARTBEAT_MS = 15_000;
const PAGE = 200;
const RETRY_MS = 500;
const CHANGES_OF_RIGHTS = new Set(['TokenRevoked', 'SessionEnded', 'SessionSwitched', 'MemberRoleChanged', 'MemberRemoved']);

export interface EventFilter {
  /** Only facts after this position. */
  readonly after: Position;
  /** A stream name, or a prefix followed by `*`. */
  readonly stream?: string;
  readonly types?: readonly string[];
}

/** The client of an event stream. */
export interface Watcher {
  /** Aborted when the client disconnects. */
  readonly signal: AbortSignal;
  /** Called before each page of facts, and whenever anybody's rights change. The stream ends if it returns false. */
  isStillValid(): Promise<boolean>;
  maySee(fact: RecordedFact): boolean | Promise<boolean>;
  /** Whether it may see the texts of queries. */
  readonly seesTexts?: boolean;
}

/**
 * Facts as server-sent events, complete and in the global order. An event's id is the fact's position, so a client that reconnects with
 * Last-Event-ID continues where it was.
 */
export async function* eventStream(store: EventStore, feed: EventFeed, filter: EventFilter, watcher: Watcher, heartbeatMs = HEARTBEAT_MS): AsyncGenerator<string> {
  const { signal } = watcher;
  let position = filter.after;
  let revocations = 0;
  let isQuiet = false;
  // Facts that the client does not get must not put off its heartbeat.
  let heartbeatAt = performance.now() + heartbeatMs;
  // A client that reconnects before the first fact must know where it was, too.
  yield position === '' ? 'retry: 1000\n\n' : `retry: 1000\nid: ${position}\n\n`;
  while (!signal.aborted && !feed.ended) {
    const mark = feed.mark();
    const page = await whileAvailable(async () => {
      const read = await readPage(store, feed, filter, position);
      // Expiry is noticed at the next heartbeat.
      const isCheckDue = read.facts.length > 0 || isQuiet || mark.revocations !== revocations;
      if (isCheckDue && !(await watcher.isStillValid())) return 'ended';
      const visible: RecordedFact[] = [];
      for (const fact of read.facts) if (matches(fact, filter.stream) && (await watcher.maySee(fact))) visible.push(fact);
      return { ...read, visible };
    });
    if (page === 'ended') return;
    // A page that ends before the position comes from a restored store.
    const hasMore = page !== undefined && (page.facts.length === PAGE || page.next < position);
    if (page !== undefined) {
      for (const fact of page.visible) yield format(withTextsIf(watcher.seesTexts === true, fact));
      if (page.visible.length > 0) heartbeatAt = performance.now() + heartbeatMs;
      position = page.next;
      revocations = mark.revocations;
      // Nothing between this page and the mark matched, so the next read starts at the mark.
      if (!hasMore && mark.newest !== undefined && mark.newest > position) position = mark.newest;
    }
    const leftMs = heartbeatAt - performance.now();
    isQuiet = leftMs <= 0 || !(hasMore || (await feed.changed(mark, leftMs, signal)));
    if (!isQuiet || signal.aborted) continue;
    yield heartbeat(position);
    heartbeatAt = performance.now() + heartbeatMs;
  }
}

/** While the store is unavailable the client stays connected and gets heartbeats; it gets the missed facts afterwards. */
const whileAvailable = async <T>(work: () => Promise<T>): Promise<T | undefined> => {
  try {
    return await work();
  } catch (error) {
    if (error instanceof EventStoreUnavailable || isDatabaseUnavailable(error)) return undefined;
    throw error;
  }
};

/** If the store was restored to an earlier state, continues from its head: it is unknown which facts the client has seen. */
const readPage = async (store: EventStore, feed: EventFeed, { types, stream }: EventFilter, after: Position): Promise<FactPage> => {
  try {
    return await store.readAll({ after, limit: PAGE, ...(types === undefined ? {} : { types }), ...(stream === undefined ? {} : { streamPrefix: stream.replace(/\*$/, '') }) });
  } catch (error) {
    if (!(error instanceof PositionLost)) throw error;
    feed.forget();
    return { facts: [], next: await store.head() };
  }
};

const matches = (fact: RecordedFact, stream: string | undefined): boolean => stream === undefined || stream.endsWith('*') || fact.stream === stream;

const heartbeat = (position: Position): string => (position === '' ? ': heartbeat\n\n' : `: heartbeat\nid: ${position}\n\n`);

const format = (fact: RecordedFact): string => `id: ${fact.position}\nevent: ${fact.type}\ndata: ${JSON.stringify(viewFact(fact))}\n\n`;

interface FeedMark {
  readonly pages: number;
  readonly newest: Position | undefined;
  readonly revocations: number;
}

/** Notifies all event streams of new facts, with one subscription for the whole process. */
export class EventFeed {
  private readonly log = new Logger('EventFeed');
  private readonly ending = new AbortController();
  private readonly waiting = new Set<() => void>();
  private following: Promise<void> | undefined;
  /** Counts pages, so that facts between a read and a wait are not missed. */
  private pages = 0;
  private newest: Position | undefined;
  /** Counts pages in which somebody's rights changed, by whichever process. */
  private revocations = 0;

  constructor(private readonly store: EventStore) {}

  /** Taken before a read, handed to `changed` after it. */
  mark(): FeedMark {
    this.following ??= this.follow();
    return { pages: this.pages, newest: this.newest, revocations: this.revocations };
  }

  /** Forgets the newest position, which a restore of the store has invalidated. */
  forget(): void {
    this.newest = undefined;
  }

  /** Waits for facts after the mark. Returns false after the time limit or an abort. */
  async changed(mark: { readonly pages: number }, timeoutMs: number, signal: AbortSignal): Promise<boolean> {
    if (this.pages === mark.pages && !signal.aborted && !this.ended) await this.wait(timeoutMs, signal);
    return this.pages !== mark.pages;
  }

  get ended(): boolean {
    return this.ending.signal.aborted;
  }

  async close(): Promise<void> {
    this.ending.abort();
    this.wakeAll();
    await this.following;
  }

  private wait(timeoutMs: number, signal: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      const wake = (): void => {
        clearTimeout(timer);
        this.waiting.delete(wake);
        signal.removeEventListener('abort', wake);
        resolve();
      };
      const timer = setTimeout(wake, timeoutMs);
      this.waiting.add(wake);
      signal.addEventListener('abort', wake);
    });
  }

  private async follow(): Promise<void> {
    const { signal } = this.ending;
    while (!signal.aborted) {
      try {
        const after = await this.store.head();
        // Covers facts that were appended before the subscription began.
        this.advance(after);
        for await (const page of this.store.subscribe({ after, signal })) {
          if (page.facts.some(({ type }) => CHANGES_OF_RIGHTS.has(type))) this.revocations += 1;
          this.advance(page.next);
        }
      } catch (error) {
        // Event streams still read at each heartbeat.
        this.log.warn({ err: error }, 'The event feed was interrupted.');
        await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
      }
    }
  }

  private advance(position: Position): void {
    this.newest = position;
    this.pages += 1;
    this.wakeAll();
  }

  private wakeAll(): void {
    for (const wake of [...this.waiting]) wake();
  }
}

const HEALTH_INTERVAL_MS = 500;

interface Digests {
  readonly health: ReadonlyMap<string, string>;
  readonly sampledMs?: number | undefined;
}

/**
 * Tells event streams whose health has changed. Not every change is a fact: a node is probed for the first time, a replica is healthy again
 * but not yet for long, the worker that watched a cluster is gone. The readings are read once for all streams of a project.
 * It also tells them when a new round of the nodes' samples is stored.
 */
@Injectable()
export class HealthEvents {
  private readonly recent = new Map<string, Promise<Digests | undefined>>();

  constructor(@Inject(API_DEPENDENCIES) private readonly ports: ApiDependencies) {}

  /** Yields the events of `facts` until they end, with events `health` and `sampled` between them. */
  async *among(facts: AsyncGenerator<string>, project: string): AsyncGenerator<string> {
    let told: Digests = { health: new Map() };
    const wait = (): Promise<Digests | undefined> => delay(HEALTH_INTERVAL_MS, undefined, { ref: false }).then(() => this.digestsOf(project));
    let [fact, digests] = [facts.next(), wait()];
    for (;;) {
      // Either may fail while the other is awaited, or after the client has left.
      void Promise.allSettled([fact, digests]);
      const next = await Promise.race([digests.then((now) => ({ now })), fact]);
      if ('now' in next) {
        const { now = told } = next;
        const clusterIds = [...new Set([...told.health.keys(), ...now.health.keys()])].filter((id) => told.health.get(id) !== now.health.get(id));
        if (clusterIds.length > 0) yield `event: health\ndata: ${JSON.stringify({ clusterIds })}\n\n`;
        if (now.sampledMs !== told.sampledMs) yield 'event: sampled\ndata: {}\n\n';
        [told, digests] = [now, wait()];
      } else {
        if (next.done === true) return;
        yield next.value;
        fact = facts.next();
      }
    }
  }

  /** Returns undefined while the database is unavailable. */
  private digestsOf(project: string): Promise<Digests | undefined> {
    const known = this.recent.get(project);
    if (known !== undefined) return known;
    const both = async (): Promise<Digests> => ({ health: await this.ports.readModels.healthDigests(project), sampledMs: await this.ports.nodes.samples.newestMs() });
    const read = both().catch((error: unknown) => {
      if (!isDatabaseUnavailable(error)) throw error;
      return undefined;
    });
    this.recent.set(project, read);
    void Promise.allSettled([read, delay(HEALTH_INTERVAL_MS / 2, undefined, { ref: false })]).then(() => this.recent.delete(project));
    return read;
  }
}

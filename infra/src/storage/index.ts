import { createReadStream, createWriteStream } from 'node:fs';
import { createInterface } from 'node:readline';
import { pipeline } from 'node:stream/promises';
import { setTimeout as delay } from 'node:timers/promises';
import type { EventStore, NewFact, RecordedFact } from '@holdfast/domain';
import type { Pool, PoolClient } from 'pg';
import { isKurrentDbUrl, type Configuration } from '../configuration/index.js';
import { KurrentDbEventStore } from '../event-store-kurrentdb/index.js';
import { createPool, DATABASE, findOpenWriter, PostgresEventStore, sqlOn, type OpenWriter } from '../event-store-postgres/index.js';
import type { EventStoreAdapter } from '../event-store-support/index.js';
import { BoundStore, CONFIRMED_MS, WrongEventStore } from './bound-store.js';
import { copyFacts, sourceOf, type CopyOptions, type CopyReport, type FactSource } from './copy.js';

export { forLibpq, PrimaryClient, whileLocked, whileSharing, type SharedWork } from '../event-store-postgres/index.js';
export type { CopyReport };

/** Where an installation keeps its data. */
export interface Storage {
  /** The facts. */
  readonly store: EventStore;
  /** Holdfast's PostgreSQL database, with everything else: read models, secrets, tokens, leases and checkpoints. */
  readonly pool: Pool;
  /**
   * Changes tables and records the change as facts. No change is committed without its facts. If the facts are not in the same database,
   * they are appended first, and remain if the commit then fails.
   */
  transaction<T>(work: (client: PoolClient, appendFacts: (stream: string, facts: readonly NewFact[]) => Promise<void>) => Promise<T>): Promise<T>;
  /** Brings the tables to the newest version. Does not need KurrentDB. */
  migrate(): Promise<void>;
  /** Resolves when it turns out that the event store does not belong to the database. A service must then end, to free its locks and leases. */
  whenWrong(): Promise<WrongEventStore>;
  /** Returns a transaction that has kept new facts from being read for at least this long. */
  findOpenWriter(openMsMin: number): Promise<OpenWriter | undefined>;
  /** Copies the facts into the event store at this URL; see `copyFacts`. */
  copyTo(url: string, options: CopyOptions): Promise<CopyReport>;
  /** Writes the facts into a file, unless a dump of the database contains them. Reports whether it did. */
  exportFacts(file: string): Promise<boolean>;
  /** Fills the event store from a file of `exportFacts`, and makes it the installation's store. */
  importFacts(file: string): Promise<CopyReport>;
  close(): Promise<void>;
}

export interface StorageOptions {
  readonly maxConnections?: number;
  /** Besides those; by default OWN_CONNECTIONS. */
  readonly ownConnections?: number;
  /** After this time a server that hangs counts as unavailable. */
  readonly queryTimeoutMs?: number;
  /** For a process that acts on what it reads: a read waits until PostgreSQL's synchronous standby has its events. */
  readonly readsReplicated?: boolean;
}

/** Connections for the binding and for KurrentDB's index. Callers may hold every connection of `pool` while they wait for the store. */
export const OWN_CONNECTIONS = 4;

/** Opens the event store and the database. This is the only place that chooses an adapter. Connects at the first call. Throws ConfigurationError. */
export const openStorage = ({ eventStoreUrl, databaseUrl }: Pick<Configuration, 'eventStoreUrl' | 'databaseUrl'>, options: StorageOptions = {}): Storage => {
  const database = PostgresEventStore.connect(databaseUrl, options);
  const ownPool = createPool(databaseUrl, options.ownConnections ?? OWN_CONNECTIONS, options.queryTimeoutMs);
  const sql = sqlOn(ownPool, eventStoreUrl === databaseUrl ? undefined : DATABASE);
  const open = (url: string): EventStoreAdapter =>
    url === databaseUrl ? database : isKurrentDbUrl(url) ? new KurrentDbEventStore(url, sql, options.queryTimeoutMs) : PostgresEventStore.connect(url, options);
  const adapter = open(eventStoreUrl);
  const store = new BoundStore(adapter, sql);
  const { pool } = database;
  const closing = new AbortController();

  const prepare = async (other: EventStoreAdapter): Promise<void> => {
    await database.migrate();
    if (other === database || !(other instanceof PostgresEventStore)) return;
    await other.migrate();
    // That PostgreSQL has all tables too, but no secrets. It must not be taken for the database.
    if ((await other.identity()) !== (await database.identity())) await other.pool.query('update event_store.binding set store_id = gen_random_uuid() where store_id is null');
  };
  const closeOther = async (other: EventStoreAdapter): Promise<void> => (other === database ? undefined : other.close());

  return {
    store,
    pool,
    transaction: (work) =>
      store.writing(() => database.transaction((client, appendWithin) => work(client, adapter === database ? appendWithin : async (stream, facts) => void (await adapter.append(stream, 'any', facts))))),
    migrate: () => prepare(adapter),
    whenWrong: () => whenWrong(store, closing.signal),
    findOpenWriter: async (openMsMin) => (adapter instanceof PostgresEventStore ? findOpenWriter(adapter.pool, openMsMin) : undefined),
    copyTo: async (url, copyOptions) => {
      const target = open(url);
      try {
        await prepare(target);
        return await copyFacts(pool, sourceOf(adapter), target, copyOptions);
      } finally {
        await closeOther(target);
      }
    },
    exportFacts: async (file) => {
      // Tables of an earlier version are not migrated here: this may be the backup before an upgrade.
      if ((await sql("select where to_regclass('event_store.binding') is null")).length > 0 && adapter === database) return false;
      await store.confirm();
      if ((await adapter.identity()) === (await database.identity())) return false;
      await pipeline(linesOf(sourceOf(adapter)), createWriteStream(file, { mode: 0o600 }));
      return true;
    },
    importFacts: async (file) => {
      await prepare(adapter);
      return copyFacts(pool, sourceIn(file), adapter, { switchOver: true });
    },
    close: async () => {
      closing.abort();
      await Promise.all([closeOther(adapter), database.close(), ownPool.end()]);
    },
  };
};

/** Never resolves after the storage was closed. */
const whenWrong = async (store: BoundStore, closed: AbortSignal): Promise<WrongEventStore> => {
  while (!closed.aborted) {
    // Those who use the store report its other errors.
    const problem = await store.confirm().catch((error: unknown) => error);
    if (problem instanceof WrongEventStore) return problem;
    await delay(CONFIRMED_MS, undefined, { ref: false });
  }
  return new Promise(() => undefined);
};

/** A file of facts has a JSON value in each line: the store's identity, then the facts. */
async function* linesOf(source: FactSource): AsyncIterable<string> {
  yield `${JSON.stringify(await source.identity())}\n`;
  for await (const fact of source.facts()) yield `${JSON.stringify(fact)}\n`;
}

const sourceIn = (file: string): FactSource => ({
  identity: async () => {
    for await (const line of createInterface(createReadStream(file, { end: 100 }))) return JSON.parse(line) as string;
    throw new Error(`${file} is empty.`);
  },
  async *facts() {
    for await (const line of createInterface(createReadStream(file))) if (line.startsWith('{')) yield JSON.parse(line) as RecordedFact;
  },
});

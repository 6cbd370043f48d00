import type { EventStore, NewFact } from '@holdfast/domain';
import type { Pool, PoolClient } from 'pg';
import type { Configuration } from '../configuration/index.js';
import { createPool, PostgresEventStore } from '../event-store-postgres/index.js';

export { findOpenWriter, whileLocked } from '../event-store-postgres/index.js';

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
  /** Brings the tables to the newest version. */
  migrate(): Promise<void>;
  close(): Promise<void>;
}

export interface StorageOptions {
  readonly maxConnections?: number;
  /** After this time a server that hangs counts as unavailable. */
  readonly queryTimeoutMs?: number;
}

/** Opens the event store and the database. This is the only place that chooses an adapter. Connects at the first call. */
export const openStorage = ({ eventStoreUrl, databaseUrl }: Pick<Configuration, 'eventStoreUrl' | 'databaseUrl'>, options: StorageOptions = {}): Storage => {
  const database = new PostgresEventStore(createPool(databaseUrl, options.maxConnections, options.queryTimeoutMs));
  const { pool } = database;
  if (eventStoreUrl === databaseUrl) return { store: database, pool, transaction: (work) => database.transaction(work), migrate: () => database.migrate(), close: () => database.close() };
  const store = PostgresEventStore.connect(eventStoreUrl, options);
  return {
    store,
    pool,
    transaction: (work) => database.transaction((client) => work(client, async (stream, facts) => void (await store.append(stream, 'any', facts)))),
    migrate: async () => void (await Promise.all([database.migrate(), store.migrate()])),
    close: async () => void (await Promise.all([database.close(), store.close()])),
  };
};

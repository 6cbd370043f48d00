import type { EngineCredentials, ServerAddress } from './engine.js';

type Superuser = EngineCredentials['superuser'];

/** What a server has counted for one statement. The counts may start again from zero. */
export interface StatementCounter {
  /** Identifies the statement on this server. It may be a hash that covers a password, so it is never stored or shown. */
  readonly key: string;
  /** Changes when the counts start again. Empty if the server does not tell. */
  readonly since: string;
  readonly totalMs: number;
  readonly calls: number;
  readonly rows: number;
}

export interface StatementCounters {
  /** Counters of different runs of the server are not compared. */
  readonly run: string;
  /** At most COUNTERS_MAX. */
  readonly counters: readonly StatementCounter[];
  /** A sentence on what the server does not count. CLUSTER and NODE stand for their names. */
  readonly note?: string | undefined;
}

/** A statement's text, a wait, a database or a table. */
export interface LoadSubject {
  readonly name: string;
  readonly database?: string | undefined;
  readonly user?: string | undefined;
}

export interface Sizes {
  /** All databases. */
  readonly databases: readonly (LoadSubject & { readonly bytes: number })[];
  /** At least the largest, each with its indexes and partitions. */
  readonly tables: readonly (LoadSubject & { readonly bytes: number })[];
  /** A sentence on what was left out. */
  readonly note?: string | undefined;
}

/** Reads what the history of load is made of. Every call has a time limit, and takes no lock on users' tables. */
export interface LoadReader {
  /** `howToEnable`: the server keeps no statistics of statements. CLUSTER and NODE stand for their names. */
  statements(server: ServerAddress, superuser: Superuser): Promise<StatementCounters | { readonly howToEnable: string }>;
  /** By key. Leaves out statements that the server has forgotten. Texts are cut at QUERY_CHARACTERS_MAX. */
  texts(server: ServerAddress, superuser: Superuser, keys: readonly string[]): Promise<ReadonlyMap<string, LoadSubject>>;
  sizes(server: ServerAddress, superuser: Superuser): Promise<Sizes>;
}

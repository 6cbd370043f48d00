import type { NewFact, Position, RecordedFact } from '../kernel/fact.js';

/** `no-stream`: the stream must not exist. A number: the version of the stream's last fact. `any`: no check. */
export type ExpectedVersion = 'any' | 'no-stream' | number;

export interface AppendResult {
  /** Version of the last fact of this append. */
  readonly version: number;
  /** Position of the last fact of this append. */
  readonly position: Position;
  /** True when every fact was there already, by id: nothing was written. */
  readonly deduplicated: boolean;
}

export interface ReadAllOptions {
  /** Only facts after this position. */
  readonly after: Position;
  readonly limit: number;
  /** Only these fact types; all when absent. */
  readonly types?: readonly string[];
  /** Only streams with this name prefix; all when absent. */
  readonly streamPrefix?: string;
}

export interface SubscribeOptions extends Omit<ReadAllOptions, 'limit'> {
  /** Ends the subscription. */
  readonly signal: AbortSignal;
  /** Facts fetched at a time; default 500. */
  readonly batchSize?: number;
}

/** A page of the global order: the facts, and how far it is safe to set a checkpoint even if no fact matched. */
export interface FactPage {
  readonly facts: readonly RecordedFact[];
  readonly next: Position;
}

/** How the facts of a stream become a state. A state must not contain positions, which change when the facts move to another store. */
export interface StateFold<S> {
  readonly name: string;
  /** Increment when the state's structure or a fact's meaning changes. Stored states with a lower number are discarded. */
  readonly shape: number;
  readonly initial: S;
  evolve(state: S, fact: RecordedFact): S;
}

/** The state of a stream, and the facts it stands for. */
export interface StreamState<S> {
  readonly state: S;
  /** When the first fact was recorded. */
  readonly beganAt: string;
  /** The newest fact that the state knows. */
  readonly last: Pick<RecordedFact, 'id' | 'version' | 'position' | 'at'>;
}

/**
 * The source of truth: append-only streams of facts with one global order.
 *
 * Every adapter passes `test/contracts/storage/event-store.contract.ts`.
 */
export interface EventStore {
  /**
   * Appends all facts or none. Throws VersionConflict when the stream is not at `expected`; when all ids are stored in
   * this stream already the append is a repeat and its first result is returned, whatever `expected` says. Throws
   * DuplicateFact when an id is stored elsewhere or only some of the ids are stored.
   */
  append(stream: string, expected: ExpectedVersion, facts: readonly NewFact[]): Promise<AppendResult>;
  /** Facts of one stream in order, upcast to the newest schema; empty for a stream that does not exist. */
  readStream(stream: string, options?: { fromVersion?: number; limit?: number }): Promise<RecordedFact[]>;
  /**
   * Returns the state of a stream, now or at a given time; undefined if it had no facts. The cost does not grow with the stream: the store keeps
   * snapshots and folds only later facts. A snapshot whose last fact is not in the stream is ignored.
   */
  readState<S>(stream: string, fold: StateFold<S>, options?: { at?: Date }): Promise<StreamState<S> | undefined>;
  /** The present states of all streams with this prefix, by the stream's name. For reports: a fact that a failover may still lose can be among them. */
  readStates<S>(prefix: string, fold: StateFold<S>, isWanted?: (stream: string) => boolean): Promise<ReadonlyMap<string, S>>;
  /** The fact that accepted an operation, and the one that ended it, whichever cluster's stream they are in; empty for an unknown operation. */
  readOperationBounds(operationId: string): Promise<RecordedFact[]>;
  /** Returns the sorted names of the streams with this prefix. */
  listStreams(prefix: string): Promise<string[]>;
  /** Facts of all streams in the global order. Never skips a fact that becomes visible later. Throws PositionLost. */
  readAll(options: ReadAllOptions): Promise<FactPage>;
  /** Follows `readAll` for ever: pages as they come, until the signal ends it. Survives a restart of the server. Throws PositionLost. */
  subscribe(options: SubscribeOptions): AsyncIterable<FactPage>;
  /** Position of the newest fact that `readAll` would give now. */
  head(): Promise<Position>;
  /** The time by the clock that dates the facts. */
  now(): Promise<Date>;
  close(): Promise<void>;
}

/** The stream was not at the expected version: read again, decide again. */
export class VersionConflict extends Error {
  override readonly name = 'VersionConflict';
  constructor(
    readonly stream: string,
    readonly expected: ExpectedVersion,
  ) {
    super(`Stream ${stream} is not at version ${expected}.`);
  }
}

/** A fact id was used twice for different things. */
export class DuplicateFact extends Error {
  override readonly name = 'DuplicateFact';
  constructor(readonly stream: string) {
    super(`An event for stream ${stream} has an id that is stored elsewhere.`);
  }
}

/** The position is ahead of the store, which was restored to an earlier state. Subscribers must start over, since new facts may get earlier positions. */
export class PositionLost extends Error {
  override readonly name = 'PositionLost';
  constructor(position: Position) {
    super(`The event store was restored to a state before position ${position}.`);
  }
}

/** The store cannot be reached or cannot write now; the same call may go through later. */
export class EventStoreUnavailable extends Error {
  override readonly name = 'EventStoreUnavailable';
}

/** The only source of time outside workflows. */
export interface Clock {
  now(): Date;
}

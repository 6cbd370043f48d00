import type { MigrationMethod, MigrationSource, Side, Validation } from '../migration/migration.state.js';
import type { EngineCredentials, EngineNode } from './engine.js';

export interface TableProgress {
  /** With its database and schema. For Valkey and Redis, a numbered database. For a base copy, which counts no rows, `base copy` or the name of a replica. */
  readonly name: string;
  readonly state: 'waiting' | 'running' | 'done';
  readonly rows: number;
  readonly bytes: number;
  /** Estimates. */
  readonly totalRows: number;
  readonly totalBytes: number;
}

/** A message of a server or a client program, with its DETAIL and HINT lines. Holds no password. */
export interface EngineMessage {
  /** RFC 3339. */
  readonly at: string;
  readonly side: Side;
  readonly level: 'info' | 'warning' | 'error';
  readonly text: string;
}

/** The state of replication from the side that takes writes to the other. */
export interface ReplicationReading {
  /** Why changes do not arrive, with what to do about it. Absent while they do. */
  readonly problem?: string;
  /** What has not been applied yet. Each is absent where it is unknown. */
  readonly lagBytes?: number;
  readonly lagMs?: number;
  /** A sentence: how much log the writing side keeps for the other, and when it would be discarded. */
  readonly retention?: string;
  /** Recent messages about this replication. A message that was returned before has the same `at` and `text`. */
  readonly messages: readonly EngineMessage[];
}

export interface TableDifference {
  readonly table: string;
  /** A sentence, such as `3 rows differ.` or `Its columns differ.` */
  readonly problem: string;
  /** The first few primary keys, as text, with extra ones first. `missing` and `extra` are said of the side that replicates. */
  readonly keys: readonly { readonly key: string; readonly is: 'missing' | 'extra' | 'different' }[];
}

export interface MigrationComparison {
  readonly tables: number;
  readonly rows: number;
  readonly differences: readonly TableDifference[];
  /** What could not be compared, each with the reason. */
  readonly skipped: readonly string[];
}

/** What every call of a Migrator gets. */
export interface MigrationJob {
  /** Twelve hex digits. Whatever a driver creates on either server has them in its name. */
  readonly id: string;
  /** After the validation, `databases` is the resolved list. If `address` is present, it is connected to, and `host` is not looked up. */
  readonly source: MigrationSource & { readonly password: string; readonly address?: string };
  readonly target: EngineNode;
  /** The other nodes of the cluster. They replicate from the target throughout. */
  readonly replicas: readonly EngineNode[];
  readonly credentials: EngineCredentials;
  /** For the account with which the source replicates from the target after the cut-over. */
  readonly reversePassword: string;
  /** The only port, besides the server's, at which the source can reach the target's machine. Absent if the migrator may choose. */
  readonly reversePort?: number | undefined;
  /** The cluster's. A port that the migrator opens admits only these addresses and the source. */
  readonly allowlist?: readonly string[] | undefined;
  readonly method: MigrationMethod;
  /** The token that the machines of `target` and `replicas` carry. The target's machine has recorded it before the call. */
  readonly fencingToken?: number;
  readonly signal: AbortSignal;
  /** Keeps a message for `holdfast migrations logs`. */
  readonly log: (message: Omit<EngineMessage, 'at'>) => void;
}

/** Called every second or two with all tables. It is not called while the work is stalled. */
export type OnTables = (tables: readonly TableProgress[]) => void;

/**
 * Moves databases of one engine family from a foreign server into a cluster. The source is only ever contacted from the target's machine, and is not
 * trusted. Every method may be repeated, also after it was killed, and also by another worker: all state is on the two servers and the target's machine.
 * An error named `MigrationRefused` is final; after any other the call is repeated.
 *
 * A cut-over, and with the sides exchanged a roll-back, is `prepare`, `fence`, `drain`, `turn`, `open`. Until `open`, it is undone by `turn` and `open` towards the
 * side that took writes before. At no time do both sides take writes of clients.
 */
export interface Migrator {
  /** Gives a changed allowlist to the ports that the migrator has opened on this machine. */
  admit?(machine: EngineNode['machine'], allowlist: readonly string[]): Promise<void>;
  /**
   * Runs every precheck and changes nothing. A source that cannot be reached is a red check, not an error.
   * @param wanted absent: `live` if the source can replicate, else `offline` with an amber check that says why
   */
  validate(job: Omit<MigrationJob, 'method'>, wanted: MigrationMethod | undefined): Promise<Validation>;
  /**
   * Closes the target to clients' writes, and copies roles, definitions and rows. `live`: returns when replication has caught up; the source's clients notice nothing.
   * `offline`: the source is fenced; whatever an earlier call has copied is replaced. `fast`: as `live`, here and below, but all nodes get new data directories,
   * which lack the pool's account. The same holds for `erase`.
   *
   * The copy runs on the target's machine. If the call loses its connection or is aborted with WorkerStopping, the copy goes on, and the next call waits for it,
   * also `offline`. `cleanUp` ends it.
   */
  copy(job: MigrationJob, onTables: OnTables): Promise<void>;
  /** Changes nothing, and is called every few seconds. A server that does not answer is a `problem`, not an error. */
  observe(job: MigrationJob, writer: Side): Promise<ReplicationReading>;
  /** Compares definitions, and rows in throttled chunks. Clients may write meanwhile: a row that is on its way is never reported. Changes no user's data. */
  compare(job: MigrationJob, writer: Side, onTables: OnTables): Promise<MigrationComparison>;
  /**
   * Does all that can be done while `from` still takes writes. Throws MigrationRefused if the definitions on both sides differ, if replication is broken or
   * does not catch up within seconds, or, with `reverse`, if `from` could not replicate from the other side afterwards.
   */
  prepare(job: MigrationJob, from: Side, options: { readonly reverse: boolean }): Promise<void>;
  /**
   * While `writer` takes writes: removes what `prepare` or a former direction has left, if it retains log or lets the source log in. Does on each side what it
   * can, even if the other is away.
   */
  settle?(job: MigrationJob, writer: Side): Promise<void>;
  /** Makes the side refuse clients' writes until `open`, if possible even after a restart, and ends the sessions that could still commit. */
  fence(job: MigrationJob, side: Side): Promise<void>;
  /**
   * Waits until the other side has all that the fenced side has, and brings over what replication does not carry, such as sequences. Returns the
   * fenced side's last log position. Throws MigrationRefused after `timeoutMs` of waiting, or if the fenced side is still being written to. Only for `live`.
   */
  drain(job: MigrationJob, from: Side, timeoutMs: number): Promise<string>;
  /**
   * While both sides are fenced: ends replication into `writer`, and with `replicate` makes the other side replicate all that `writer` commits from now on.
   * Leaves replication alone if it already runs from `writer`, even if it lags. Only for `live`.
   */
  turn(job: MigrationJob, writer: Side, options: { readonly replicate: boolean }): Promise<void>;
  /**
   * Lets the side take clients' writes, and ends any replication into it. Needs only that side: the source is opened even if the target's server is down, and `target` may then be a replica. If the target is opened without a `drain`, because the source is gone,
   * its sequences are moved past the values in their columns. Returns a notice if the side is open and still refuses writes.
   */
  open(job: MigrationJob, side: Side): Promise<{ readonly notice: string } | void>;
  /**
   * Ends replication in both directions, and removes from the side what the migration has created there: slots, publications, subscriptions, accounts, the source's password.
   * Needs only that side, and leaves the data and a fence as they are. The target may be another node than before, after a failover.
   */
  cleanUp(job: MigrationJob, side: Side): Promise<void>;
  /** Names the migrated tables that hold rows on the side, alike for both sides. It takes seconds at any size, changes nothing, and also works after `cleanUp`. */
  filledTables(job: MigrationJob, side: Side): Promise<readonly string[]>;
  /** After `cleanUp`: removes from the target what was copied, and opens it. It is then as after its deployment. */
  erase(job: MigrationJob): Promise<void>;
}

/** The migration cannot go on as it is, and trying again does not help. The message says what to do. */
export class MigrationRefused extends Error {
  override readonly name = 'MigrationRefused';
}

/** What was last seen of a migration. It is not a fact. Times are RFC 3339. */
export interface MigrationReading {
  readonly progress?: { readonly work: 'copy' | 'comparison'; readonly at: string; readonly elapsedMs: number; readonly tables: readonly TableProgress[] };
  readonly replication?: Omit<ReplicationReading, 'messages'> & { readonly at: string; readonly writer: Side; readonly problemSince?: string };
  /** Of the cluster's live upgrade, which is observed in the same way. */
  readonly upgrade?: Omit<ReplicationReading, 'messages'> & { readonly at: string };
  /** Of the newest comparison, with the keys. */
  readonly differences?: readonly TableDifference[];
}

/** Readings and messages of the newest migration of each cluster. */
export interface MigrationReadings {
  /** Forgets those of an earlier migration. */
  reset(clusterId: string): Promise<void>;
  read(clusterId: string): Promise<MigrationReading>;
  /** Replaces the parts that are given. */
  write(clusterId: string, reading: MigrationReading): Promise<void>;
  /** Keeps each message once, and drops the oldest beyond some thousands. */
  log(clusterId: string, messages: readonly EngineMessage[]): Promise<void>;
  /** Oldest first. @param after the `id` of the last message that the caller has */
  messages(clusterId: string, after: number, limit: number): Promise<readonly (EngineMessage & { readonly id: number })[]>;
  /** Whether workers observe the cluster's replication. */
  setObserved(clusterId: string, isObserved: boolean): Promise<void>;
  observed(): Promise<readonly string[]>;
}

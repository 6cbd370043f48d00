import type { Pool, PoolClient } from 'pg';
import { EventStoreUnavailable, messageOf, type EventStore, type Position, type RecordedFact } from '@holdfast/domain';
import { DatabaseTooNew } from '@holdfast/infra/migrations';
import { HOST_UNREACHABLE_CODES } from '@holdfast/infra/networks';
import { LIVE_SCHEMA, READ_MODELS_VERSION, type ReadModelName } from '@holdfast/infra/read-models';

/** One read model: how facts change its tables. Runs in the transaction that also moves its checkpoint. */
export interface Projection {
  readonly name: ReadModelName;
  /**
   * Applies the facts in order, with a fixed number of statements per batch: a long-running transaction hides newer
   * facts from every reader. `schema` holds the tables: the live ones, or those of a rebuild. Throws when one cannot be applied.
   */
  apply(client: PoolClient, schema: string, facts: readonly RecordedFact[]): Promise<void>;
}

/** What one call of `advance` did. `busy`: another process holds the lock. `failed`: a fact cannot be applied, and the projection has stopped. */
export type Progress = 'advanced' | 'idle' | 'busy' | 'failed';

interface Target {
  /** Default: the live tables. */
  readonly schema?: string;
  /** A batch that reaches this position answers `idle`, which saves the transaction that would find nothing. The caller must learn of later facts. */
  readonly upTo?: Position | undefined;
}

/** Facts applied in one transaction: enough to be fast, and few enough that it takes milliseconds. */
const BATCH = 500;

/**
 * While this transaction is open, no reader sees newer facts. A transaction that waits for a lock must therefore time out soon and
 * try again, or it would hold up all read models.
 */
const LOCK_WAIT_MS = 1_000;

interface Checkpoint {
  position: Position;
  problem: string | null;
  /** Of the tables, which a newer projector may have replaced while this one runs. */
  version: number;
}

/**
 * Applies the next facts to one read model. Tables and checkpoint change in one transaction, so each fact counts exactly once, and
 * the locked checkpoint row keeps a second process out. When facts cannot be applied together, fewer are tried until the one that
 * fails is alone; then its problem is stored in the checkpoint, and the projection stops. Throws on transient errors, such as a
 * server that is down: nothing has changed then.
 */
export const advance = async (pool: Pool, store: EventStore, projection: Projection, { schema = LIVE_SCHEMA, upTo }: Target = {}): Promise<Progress> => {
  for (let limit = BATCH; ; limit = Math.max(1, Math.floor(limit / 2))) {
    try {
      const end = await applyBatch(pool, store, projection, schema, limit);
      if (typeof end === 'string') return end;
      return upTo !== undefined && end.reached >= upTo ? 'idle' : 'advanced';
    } catch (error) {
      if (!(error instanceof CannotApply)) throw error;
      limit = Math.min(limit, error.facts.length);
      if (limit > 1) continue;
      await pool.query(`update ${schema}.checkpoints set problem = $2 where name = $1 and position = $3`, [projection.name, error.message, error.after]);
      return 'failed';
    }
  }
};

type BatchEnd = Exclude<Progress, 'advanced'> | { readonly reached: Position };

const applyBatch = async (pool: Pool, store: EventStore, projection: Projection, schema: string, limit: number): Promise<BatchEnd> => {
  const client = await pool.connect();
  let broken = false;
  try {
    await client.query(`begin; set local lock_timeout = ${LOCK_WAIT_MS}`);
    const { rows } = await client.query<Checkpoint>(
      `select position, problem, (select version from ${schema}.generation) from ${schema}.checkpoints where name = $1 for update skip locked`,
      [projection.name],
    );
    refuseNewer(rows[0]?.version ?? 0);
    const progress = await applyAfter(client, store, projection, schema, rows[0], limit);
    await client.query('commit');
    return progress;
  } catch (error) {
    // Await the rollback, or the next call would find the row still locked.
    broken = !(await rollBack(client));
    throw error;
  } finally {
    client.release(broken);
  }
};

/** Throws DatabaseTooNew for read models that a newer program has built. */
export const refuseNewer = (version: number): void => {
  if (version <= READ_MODELS_VERSION) return;
  throw new DatabaseTooNew(
    `A newer Holdfast has built the read models of version ${version}; this one supports ${READ_MODELS_VERSION}. ` +
      'Start the newer Holdfast, or stop it everywhere and rebuild the read models with this one: ./holdfast projections rebuild',
  );
};

const rollBack = async (client: PoolClient): Promise<boolean> => {
  try {
    await client.query('rollback');
    return true;
  } catch {
    return false; // The connection is lost, and the transaction with it.
  }
};

const applyAfter = async (
  client: PoolClient,
  store: EventStore,
  projection: Projection,
  schema: string,
  checkpoint: Checkpoint | undefined,
  limit: number,
): Promise<BatchEnd> => {
  if (checkpoint === undefined) return 'busy';
  if (checkpoint.problem !== null) return 'failed';
  const after = checkpoint.position;
  const { facts, next } = await store.readAll({ after, limit });
  if (facts.length === 0) return 'idle';
  try {
    await projection.apply(client, schema, facts);
  } catch (error) {
    if (error instanceof EventStoreUnavailable || isTransient(error)) throw error;
    throw new CannotApply(after, facts, error);
  }
  // A rebuild may have swapped the tables since the row was locked; then it is not the row that was read.
  const { rowCount } = await client.query(`update ${schema}.checkpoints set position = $2, updated_at = now() where name = $1 and position = $3`, [
    projection.name,
    next,
    after,
  ]);
  if (rowCount !== 1) throw new Error(`The checkpoint of ${projection.name} was changed by another process.`);
  return { reached: next };
};

/** A projection stops at a fact that it cannot apply: without that fact the read model would be silently wrong. */
class CannotApply extends Error {
  override readonly name = 'CannotApply';
  constructor(
    readonly after: Position,
    readonly facts: readonly RecordedFact[],
    cause: unknown,
  ) {
    const [first] = facts;
    super(`${first?.type} at ${first?.position} could not be applied: ${messageOf(cause)}`, { cause });
  }
}

/**
 * SQLSTATE classes and codes of transient errors: lost connection, deadlock, out of disk or memory, lock timeout,
 * an operator's intervention, a time limit (PostgreSQL's manual, appendix A).
 */
const TRANSIENT_STATES = /^(08|40|53|55P03|57|25P0[234])/;
/** Messages of `pg`, without any code, when the connection is lost or a time limit has passed. */
const CLIENT_MESSAGES = /connection (terminated|error|timeout)|connection.*not queryable|query read timeout|timeout exceeded when trying to connect/i;

/** Reports whether the error comes from the database or the connection, and not from the data being written. */
export const isTransient = (error: unknown): boolean => {
  const code = typeof error === 'object' && error !== null && 'code' in error && typeof error.code === 'string' ? error.code : undefined;
  if (code === undefined) return error instanceof Error && CLIENT_MESSAGES.test(error.message);
  return HOST_UNREACHABLE_CODES.includes(code) || TRANSIENT_STATES.test(code);
};

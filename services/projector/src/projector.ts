import { setTimeout as delay } from 'node:timers/promises';
import { messageOf, POSITION_START, PositionLost, type EventStore, type Position } from '@holdfast/domain';
import { checkTables, DatabaseTooNew, migrate } from '@holdfast/infra/migrations';
import { createRegistry, type Monitored } from '@holdfast/infra/monitoring';
import { within } from '@holdfast/infra/networks';
import { createTables, LIVE_SCHEMA, PostgresReadModels, READ_MODELS_VERSION, readModelsVersion } from '@holdfast/infra/read-models';
import { whileLocked } from '@holdfast/infra/storage';
import type { Pool } from 'pg';
import type { Logger } from 'pino';
import { Gauge } from 'prom-client';
import { Pace } from './pace.js';
import { advance, refuseNewer, type Progress, type Projection } from './projection.js';
import { PROJECTIONS } from './projections.js';

const RETRY_MS = 500;
/** How soon to retry a read model that another process has locked: that process may exit before it finishes. */
const BUSY_RETRY_MS = 250;

interface Running {
  readonly pool: Pool;
  readonly store: EventStore;
  readonly logger: Logger;
  readonly signal: AbortSignal;
  /** The newest position that the subscription has delivered. It wakes the read models for every later fact. */
  announced?: Position | undefined;
}

/**
 * Keeps all read models up to date until the signal is aborted. They advance independently: one that has failed, or waits for a lock,
 * does not block the others. The subscription to the store serves only as a wake-up.
 */
export const runProjector = async (pool: Pool, store: EventStore, logger: Logger, signal: AbortSignal): Promise<void> => {
  const running: Running = { pool, store, logger, signal };
  await untilDone(running, async () => {
    await migrate(pool);
    if (await rebuildOutdated(pool, store)) logger.info('read models of an older version or another event store were rebuilt');
  });
  const followers = PROJECTIONS.map((projection) => ({ projection, facts: new Notify(signal) }));
  const notifyAll = (): void => followers.forEach(({ facts }) => facts.notify());
  const pace = new Pace(notifyAll);
  const listen = async (): Promise<void> => {
    running.announced = undefined;
    // If the store is down, subscribe from the start: this costs extra reads but misses nothing.
    const after = await store.head().catch(() => POSITION_START);
    notifyAll();
    for await (const { facts, next } of store.subscribe({ after, signal })) {
      running.announced = next;
      pace.request(facts);
    }
  };
  await Promise.all([untilDone(running, listen), ...followers.map(({ projection, facts }) => follow(running, projection, facts))]);
};

const follow = async (running: Running, projection: Projection, facts: Notify): Promise<void> => {
  let before: Progress = 'idle';
  while (!running.signal.aborted) {
    const progress = (await untilDone(running, () => catchUp(running, projection))) ?? 'idle';
    if (progress === 'failed' && before !== 'failed') {
      running.logger.error({ readModel: projection.name }, 'a read model has stopped at an event that it cannot apply; see ./holdfast doctor');
    }
    before = progress;
    await facts.notified(progress === 'busy' ? BUSY_RETRY_MS : undefined);
  }
};

const catchUp = async ({ pool, store, signal, logger, announced }: Running, projection: Projection): Promise<Progress> => {
  const isLost = (error: unknown): 'lost' => {
    if (!(error instanceof PositionLost)) throw error;
    return 'lost';
  };
  for (;;) {
    const progress = await advance(pool, store, projection, { upTo: announced }).catch(isLost);
    if (progress === 'lost') {
      logger.warn({ readModel: projection.name }, 'the event store was restored without the database; read models are rebuilt');
      // Another follower may have done it meanwhile.
      await alone(pool, async (lost) => ((await advance(pool, store, projection).catch(isLost)) === 'lost' ? new Rebuild(pool, store, lost, 'as-far-as-possible').run() : undefined));
      continue;
    }
    if (progress !== 'advanced' || signal.aborted) return progress;
  }
};

/** Retries while the database is down. Returns undefined if the signal is aborted. Throws DatabaseTooNew. */
const untilDone = async <T>({ logger, signal }: Running, work: () => Promise<T>): Promise<T | undefined> => {
  while (!signal.aborted) {
    try {
      return await work();
    } catch (error) {
      if (error instanceof DatabaseTooNew) throw error;
      logger.warn({ problem: messageOf(error) }, 'read models cannot be kept up to date; retrying');
      await delay(RETRY_MS, undefined, { signal }).catch(() => undefined); // Only the signal ends it early.
    }
  }
  return undefined;
};

const LAG_MS_MAX = 2_500;

/** The projector's readiness checks and metrics. */
export const monitorProjector = (pool: Pool, store: EventStore): Omit<Monitored, 'stopping'> => {
  const readModels = new PostgresReadModels(pool);
  const checks = {
    'event-store': async () => void (await store.head()),
    database: () => checkTables(pool),
    'read-models': async () => {
      if (await areReadModelsOutdated(pool)) throw new Error('They are of an older version, and are being rebuilt.');
      const failed = await readModels.failed();
      if (failed.length > 0) throw new Error(failed.map(({ name, problem }) => `${name} has stopped: ${problem}`).join(' '));
      return 'None has stopped.';
    },
  };
  const lagSeconds = async ({ name }: Projection): Promise<number> => {
    const [next] = (await store.readAll({ after: await readModels.position(name), limit: 1 })).facts;
    return next === undefined ? 0 : Math.max(0, (await store.now()).getTime() - Date.parse(next.at)) / 1000;
  };
  const registry = createRegistry(checks);
  new Gauge({
    name: 'holdfast_projector_lag_seconds',
    help: 'Age of the oldest event that a read model has not applied; NaN while it cannot be read.',
    labelNames: ['read_model'],
    registers: [registry],
    async collect() {
      await Promise.all(PROJECTIONS.map(async (projection) => this.set({ read_model: projection.name }, await within(LAG_MS_MAX, lagSeconds(projection)).catch(() => NaN))));
    },
  });
  return { checks, metrics: () => registry.metrics() };
};

/** Wakes one waiting task. A notification that comes while no task is waiting is kept for the next wait; several count as one. */
class Notify {
  private isPending = false;
  private wake: (() => void) | undefined;

  /** Once the signal is aborted, every wait returns immediately. */
  constructor(private readonly signal: AbortSignal) {
    signal.addEventListener('abort', () => this.notify(), { once: true });
  }

  notify(): void {
    this.isPending = true;
    this.wake?.();
  }

  /** Returns after a notification, or after the time limit. */
  async notified(limitMs?: number): Promise<void> {
    if (!this.isPending && !this.signal.aborted) await this.wait(limitMs);
    this.isPending = false;
  }

  private wait(limitMs: number | undefined): Promise<void> {
    return new Promise((resolve) => {
      const timer = limitMs === undefined ? undefined : setTimeout(() => this.wake?.(), limitMs);
      this.wake = () => {
        clearTimeout(timer);
        this.wake = undefined;
        resolve();
      };
    });
  }
}

const BESIDE = `${LIVE_SCHEMA}_rebuild`;
const BEFORE = `${LIVE_SCHEMA}_before`;
/** Only one rebuild at a time. Any fixed number. */
const REBUILD_LOCK = 7_400_003;
const LOCK_RETRY_MS = 200;

export interface RebuildResult {
  readonly readModels: readonly string[];
  readonly durationMs: number;
}

/**
 * Rebuilds all read models from the first fact, beside the live ones, and swaps them in one transaction. Readers see the old
 * ones until then and the new ones after it, and never wait. Throws when a fact cannot be applied: the live ones stay as they are.
 */
export const rebuildProjections = async (pool: Pool, store: EventStore): Promise<RebuildResult> => {
  const start = performance.now();
  await alone(pool, (lost) => new Rebuild(pool, store, lost, 'all-or-nothing').run());
  return { readModels: PROJECTIONS.map((projection) => projection.name), durationMs: Math.round(performance.now() - start) };
};

/**
 * Rebuilds the read models if the live tables belong to an older version, and reports whether they did. This version cannot use those
 * tables, so a read model that fails is swapped in partly built; the others are complete.
 */
const rebuildOutdated = async (pool: Pool, store: EventStore): Promise<boolean> => {
  if (!(await areReadModelsOutdated(pool))) return false;
  // Another process may have done it meanwhile.
  await alone(pool, async (lost) => ((await areReadModelsOutdated(pool)) ? new Rebuild(pool, store, lost, 'as-far-as-possible').run() : undefined));
  return true;
};

/** Throws DatabaseTooNew for newer tables: projectors of two versions would otherwise rebuild them in turn. */
const areReadModelsOutdated = async (pool: Pool): Promise<boolean> => {
  const version = await readModelsVersion(pool);
  refuseNewer(version);
  return version < READ_MODELS_VERSION;
};

const alone = async (pool: Pool, work: (lost: AbortSignal) => Promise<void>): Promise<void> => {
  while (!(await whileLocked(pool, REBUILD_LOCK, work))) await delay(LOCK_RETRY_MS);
};

class Rebuild {
  constructor(
    private readonly pool: Pool,
    private readonly store: EventStore,
    /** Aborted when the lock is lost, after which another process may start a rebuild. */
    private readonly lost: AbortSignal,
    private readonly aim: 'all-or-nothing' | 'as-far-as-possible',
  ) {}

  async run(): Promise<void> {
    await this.pool.query(`drop schema if exists ${BESIDE} cascade`);
    await this.pool.query(createTables(BESIDE));
    await this.catchUp();
    await this.swap();
    await this.pool.query(`drop schema if exists ${BEFORE} cascade`);
  }

  /** Advances all projections until each is idle or has failed in the same round, so that the first to finish does not fall behind. */
  private async catchUp(): Promise<void> {
    let progress: Progress[];
    do {
      this.lost.throwIfAborted();
      progress = await Promise.all(PROJECTIONS.map((projection) => advance(this.pool, this.store, projection, { schema: BESIDE })));
      const failed = PROJECTIONS.find((_, index) => progress[index] === 'failed');
      if (failed !== undefined && this.aim === 'all-or-nothing') throw new Error(`Read model ${failed.name} cannot be rebuilt: ${await this.problemOf(failed.name)}`);
    } while (progress.some((each) => each !== 'idle' && each !== 'failed'));
  }

  /**
   * The live checkpoints are locked, so that no projection writes into tables that are about to be dropped. Facts that come after that lock
   * are not visible to the last calls of `advance`, so catching up terminates; the live projector continues from there. Renaming needs no lock on the
   * tables, so readers are not blocked.
   */
  private async swap(): Promise<void> {
    const client = await this.pool.connect();
    let broken = true;
    try {
      await client.query(`drop schema if exists ${BEFORE} cascade`);
      await client.query('begin');
      await client.query(`select 1 from ${LIVE_SCHEMA}.checkpoints for update`);
      await this.catchUp();
      await client.query(`alter schema ${LIVE_SCHEMA} rename to ${BEFORE}; alter schema ${BESIDE} rename to ${LIVE_SCHEMA}`);
      await client.query('commit');
      broken = false;
    } finally {
      // An unfinished transaction ends with its connection.
      client.release(broken);
    }
  }

  private async problemOf(name: string): Promise<string> {
    const { rows } = await this.pool.query<{ problem: string | null }>(`select problem from ${BESIDE}.checkpoints where name = $1`, [name]);
    return rows[0]?.problem ?? 'no reason was stored';
  }
}

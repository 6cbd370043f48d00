// Each running process tells the database which keys it has, so that a rotation can wait until all have the new one.
import { randomUUID } from 'node:crypto';
import { hostname } from 'node:os';
import { setTimeout as delay } from 'node:timers/promises';
import { messageOf } from '@holdfast/domain';
import type { Pool } from 'pg';
import { KeyMissing } from '../configuration/index.js';
import { readKeyInUse, type MasterKeys } from './master-keys.js';

/** The master key was rotated, and this process's key file lacks the new one. */
export class MasterKeyMissing extends KeyMissing {
  override readonly name = 'MasterKeyMissing';
}

/** Keys besides the master key that a process can replace while it runs. */
export interface OtherKeys {
  /** Reads the key file again, and returns what a rotation may wait for. Throws if the file is unusable. */
  claims(): readonly string[];
  /** Takes from the database which keys are in use. Throws KeyMissing. */
  follow?(pool: Pool): Promise<void>;
}

export interface HolderOptions {
  readonly others?: readonly OtherKeys[];
  readonly service: 'api' | 'worker' | 'background process';
  readonly logger: { warn(details: object, message: string): void };
  /** Called if a rotation went ahead while this process was paused or cut off. It must then exit, so that others take its work. */
  readonly onMissing: (error: KeyMissing) => void;
  /** Without it, the keys are held until the process exits: work that ends during a shutdown needs them too. */
  readonly signal?: AbortSignal;
}

const RENEW_MS = 2_000;
const LEASE_SECONDS = 15;

const ANNOUNCE = `
  insert into secrets.key_holders (id, service, host, key_ids, claims, problem, until)
  values ($1, $2, $3, $4, $5, $6, now() + interval '${LEASE_SECONDS} seconds')
  on conflict (id) do update set (key_ids, claims, problem, until) = (excluded.key_ids, excluded.claims, excluded.problem, excluded.until)`;

/** Announces this process's keys, and goes on doing so in the background. Throws KeyMissing, and the driver's errors. */
export const holdMasterKeys = async (pool: Pool, keys: MasterKeys, options: HolderOptions): Promise<void> => {
  const holder = new Holder(pool, keys, options);
  await holder.announce();
  void holder.keepAnnouncing();
};

/** Like `holdMasterKeys`, for a process that does not wait for the database at its start. */
export const keepHoldingMasterKeys = (pool: Pool, keys: MasterKeys, options: HolderOptions): Promise<void> => new Holder(pool, keys, options).keepAnnouncing();

/** Describes the running processes that announce neither this master key's id nor this claim. */
export const processesWithout = async (database: Pick<Pool, 'query'>, claim: string): Promise<string[]> => {
  const lacking = await database.query<{ service: string; host: string; problem: string | null }>(
    `select distinct service, host, problem from secrets.key_holders
     where until > clock_timestamp() and $1 <> all (key_ids || claims) order by host, service`,
    [claim],
  );
  return [
    ...lacking.rows.map(({ service, host, problem }) => `the ${service} on ${host}${problem === null ? '' : ` (${problem})`}`),
    ...((await hasEarlierWorker(database)) ? ['a worker of an earlier release, which must be upgraded'] : []),
  ];
};

export const hasEarlierWorker = async (database: Pick<Pool, 'query'>): Promise<boolean> => {
  // Workers of earlier releases watch clusters, but announce no keys.
  const silent = await database.query(`
    select where (select count(*) from node_health.watchers where until > clock_timestamp())
      > (select count(*) from secrets.key_holders where until > clock_timestamp() and service = 'worker')`);
  return silent.rows.length > 0;
};

class Holder {
  private readonly id = randomUUID();
  /** Why the key file cannot be read again. */
  private problem: string | null = null;
  private otherProblem: string | null = null;

  constructor(
    private readonly pool: Pool,
    private readonly keys: MasterKeys,
    private readonly options: HolderOptions,
  ) {}

  async keepAnnouncing(): Promise<void> {
    const { signal, logger, onMissing } = this.options;
    let isFailing = false;
    while (signal?.aborted !== true) {
      // Not awaited: the lease must not end while a key service is slow to answer.
      void this.reload();
      try {
        await this.announce();
        isFailing = false;
      } catch (error) {
        if (error instanceof KeyMissing) return onMissing(error);
        if (!isFailing) logger.warn({ err: error }, 'The keys of this process cannot be announced; retrying.');
        isFailing = true;
      }
      await delay(RENEW_MS, undefined, { ref: false });
    }
  }

  /** A rotation locks the table, so it either sees this process, or has ended before the key in use is read. */
  async announce(): Promise<void> {
    const { pool, keys } = this;
    const claims = this.readClaims();
    await pool.query(ANNOUNCE, [this.id, this.options.service, hostname(), keys.ids, claims, this.problem ?? this.otherProblem]);
    for (const other of this.options.others ?? []) await other.follow?.(pool);
    const { id, wasRotated } = await readKeyInUse(pool);
    if (id === undefined) return keys.use(keys.first);
    if (!keys.ids.includes(id)) await this.reload();
    const key = keys.ids.includes(id) ? await keys.find(id) : undefined;
    if (key !== undefined) keys.use(key);
    else if (wasRotated) {
      const remedy = this.problem ?? 'Copy that file from the host on which the key was rotated, and start again.';
      throw new MasterKeyMissing(`The master key was rotated to ${id}, which this process does not have from keys/secrets.key. ${remedy}`);
    }
  }

  private readClaims(): string[] {
    const before = this.otherProblem;
    this.otherProblem = null;
    const claims = (this.options.others ?? []).flatMap((other) => {
      try {
        return other.claims();
      } catch (error) {
        this.otherProblem = messageOf(error);
        return [];
      }
    });
    if (this.otherProblem !== null && this.otherProblem !== before) this.options.logger.warn({ problem: this.otherProblem }, 'A key file cannot be used.');
    return claims;
  }

  private async reload(): Promise<void> {
    try {
      await this.keys.reload();
      this.problem = null;
    } catch (error) {
      if (this.problem !== messageOf(error)) this.options.logger.warn({ err: error }, 'The master key file cannot be used; the keys in memory stay in use.');
      this.problem = messageOf(error);
    }
  }
}

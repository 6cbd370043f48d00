import { setTimeout as delay } from 'node:timers/promises';
import {
  SharedRuns,
  CloudRefused,
  CloudUnavailable,
  type Cloud,
  type CloudAccounts,
  type CloudCatalogue,
  type CloudRegion,
  type Dated,
  type RegionOffer,
} from '@holdfast/domain';
import type { Pool } from 'pg';

const FRESH_FOR = "interval '1 hour'";
/** Between two attempts to replace an outdated answer, by any process. */
const RETRY_AFTER = "interval '1 minute'";
/** How long a caller waits for the cloud when there is an older answer. */
const PATIENCE_MS = 1_500;

type Key = [accountId: string, question: string];
type Ask<T> = (cloud: Cloud) => Promise<T>;

/** Keeps the clouds' answers in Holdfast's database. It asks a cloud only when it is asked itself. */
export class CachedCloudCatalogue implements CloudCatalogue {
  private readonly reading = new SharedRuns();

  constructor(
    private readonly pool: Pool,
    private readonly accounts: Pick<CloudAccounts, 'open'>,
  ) {}

  regions(accountId: string): Promise<Dated<{ readonly regions: readonly CloudRegion[] }>> {
    return this.shared([accountId, 'regions'], async (cloud) => ({ regions: await cloud.regions() }));
  }

  offer(accountId: string, region: string): Promise<Dated<RegionOffer>> {
    return this.shared([accountId, `offer/${region}`], async (cloud) => {
      // A region can become part of a host name, so a driver gets only those that the cloud has named.
      const known = (await this.regions(accountId)).regions.map(({ id }) => id);
      if (!known.includes(region)) throw new CloudRefused('cloud-request-refused', `There is no region ${region}. Regions: ${known.join(', ')}.`);
      return cloud.offer(region);
    });
  }

  /** Makes the account's answers outdated: new credentials may be allowed to read more, such as prices. */
  async expire(accountId: string): Promise<void> {
    await this.pool.query('update clouds.catalogue set refresh_at = now() where account_id = $1', [accountId]);
  }

  async forget(accountId: string): Promise<void> {
    await this.pool.query('delete from clouds.catalogue where account_id = $1', [accountId]);
  }

  /** Concurrent callers share one read, so that many deployments at once ask the cloud once. */
  private shared<T>(key: Key, ask: Ask<T>): Promise<Dated<T>> {
    return this.reading.run(key.join('/'), () => this.read(key, ask));
  }

  private async read<T>(key: Key, ask: Ask<T>): Promise<Dated<T>> {
    const { rows } = await this.pool.query<{ answer: Dated<T>; is_claimed: boolean }>(
      `with claimed as (
         update clouds.catalogue set refresh_at = now() + ${RETRY_AFTER} where (account_id, question) = ($1, $2) and refresh_at <= now() returning 1)
       select answer, exists (select from claimed) as is_claimed from clouds.catalogue where (account_id, question) = ($1, $2)`,
      key,
    );
    const [cached] = rows;
    if (cached === undefined) return this.fetch(key, ask);
    if (!cached.is_claimed) return cached.answer;
    try {
      // A slow answer is still stored, for the next caller.
      return await Promise.race([this.fetch(key, ask), delay(PATIENCE_MS, cached.answer, { ref: false })]);
    } catch (error) {
      if (error instanceof CloudUnavailable || error instanceof CloudRefused) return cached.answer;
      throw error;
    }
  }

  private async fetch<T>(key: Key, ask: Ask<T>): Promise<Dated<T>> {
    const answer = { ...(await ask(await this.accounts.open(key[0]))), fetchedAt: new Date().toISOString() };
    await this.pool.query(
      `insert into clouds.catalogue (account_id, question, answer, refresh_at) values ($1, $2, $3, now() + ${FRESH_FOR})
       on conflict (account_id, question) do update set answer = excluded.answer, refresh_at = excluded.refresh_at`,
      [...key, JSON.stringify(answer)],
    );
    return answer;
  }
}

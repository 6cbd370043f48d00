import { existsSync, readFileSync } from 'node:fs';
import { waitFor } from '@holdfast/infra/waiting';
import type { Client } from 'pg';

const SEGMENT_BYTES = 16 * 1024 ** 2;
const FILLER_BYTES = 1024 ** 2;
/** For what the client writes until the stop. */
const ROOM_BYTES = 256 * 1024;

export interface RawSwitchover {
  /** Sessions that are open before writes pause. The first replica is promoted. */
  readonly primary: Client;
  readonly replicas: readonly [Client, ...Client[]];
  /** The primary's postmaster.pid. */
  readonly pidFile: string;
}

const until = (what: string, holds: () => Promise<boolean> | boolean): Promise<true> =>
  waitFor(async () => (await holds()) || undefined, { intervalMs: 1, timeoutMs: 60_000, onTimeout: () => new Error(`Waited in vain for ${what}.`) });

const valueOf = async (client: Client, expression: string): Promise<unknown> =>
  (await client.query<{ value: unknown }>(`select ${expression} as value`)).rows[0]?.value;

/**
 * The shortest switchover that we know. While writes are paused it starts no program and opens no connection, and it avoids `pg_ctl` and a waiting
 * `pg_promote`, which look only every 100 ms. Unlike Holdfast, it trusts that a clean stop has sent all WAL.
 */
export const switchOver = async ({ primary, replicas, pidFile }: RawSwitchover): Promise<void> => {
  const [candidate] = replicas;
  const replayed = async (): Promise<unknown> => {
    const condition = `pg_last_wal_replay_lsn() >= '${String(await valueOf(primary, 'pg_current_wal_flush_lsn()'))}'`;
    return Promise.all(replicas.map((replica) => until('a replica', async () => (await valueOf(replica, condition)) === true)));
  };
  if ((await valueOf(primary, `current_setting('archive_mode')`)) === 'on') await fillSegment(primary, replayed);
  await primary.query('checkpoint');
  await replayed();
  await Promise.all(replicas.map((replica) => replica.query('checkpoint')));
  await primary.end();

  process.kill(Number.parseInt(readFileSync(pidFile, 'utf8'), 10), 'SIGINT');
  await until('the primary to stop', () => !existsSync(pidFile));
  await candidate.query('select pg_promote(false)');
  await until('the promotion', async () => (await valueOf(candidate, 'pg_is_in_recovery()')) === false);
};

/** A server that archives would otherwise send the rest of its segment to the replicas during the stop. Holdfast does the same. */
const fillSegment = async (primary: Client, replayed: () => Promise<unknown>): Promise<void> => {
  const usedBytes = Number(await valueOf(primary, `(pg_current_wal_insert_lsn() - '0/0') % ${SEGMENT_BYTES}`));
  for (let leftBytes = SEGMENT_BYTES - usedBytes - ROOM_BYTES; leftBytes > 0; leftBytes -= FILLER_BYTES) {
    await valueOf(primary, `pg_logical_emit_message(true, 'filler', repeat(' ', ${Math.min(leftBytes, FILLER_BYTES)}))`);
    await replayed();
  }
};

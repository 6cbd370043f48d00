// Replaces the master key in three steps. After a kill in any of them everything still opens, and the next run goes on from there.
// 1. A new key is added to the key file, which keeps the earlier ones.
// 2. Every running process reads it from its own copy of the file.
// 3. One transaction moves all secrets to it.
import { setTimeout as delay } from 'node:timers/promises';
import { messageOf } from '@holdfast/domain';
import type { Pool, PoolClient } from 'pg';
import { replaceKeyFile, syncKeyFile } from '../configuration/index.js';
import { processesWithout } from './key-holders.js';
import { formatRing, keeperOf, newKey, openRing, type KeyPlace, type KeyRing } from './key-ring-file.js';
import { readKeyInUse, readKeys, ROTATION_MARK } from './master-keys.js';
import { keyIdOf, rewrap, seal } from './sealing.js';

/** No secret was changed, and the key in use is the same. */
export class RotationRefused extends Error {
  override readonly name = 'RotationRefused';
  constructor(
    readonly code: 'rotation-running' | 'key-file-outdated' | 'key-file-unwritable' | 'key-not-everywhere' | 'secrets-busy' | 'secret-damaged',
    message: string,
    options?: ErrorOptions,
  ) {
    super(message, options);
  }
}

export interface Rotation {
  readonly keyId: string;
  /** `file`, or the key of a key service. */
  readonly keptIn: string;
  /** How many secrets were moved to it. */
  readonly secrets: number;
  /** Whether an earlier run had added the key. */
  readonly resumed: boolean;
}

export interface RotationOptions {
  /** How long to wait for running processes. */
  readonly waitMs: number;
  /** By default the new key is kept where the last one is. */
  readonly keepIn?: string | undefined;
}

const ROTATION_LOCK = 7_400_057;
const POLL_MS = 250;
/** Writers of secrets queue behind a lock that is waited for, so the wait is short and is repeated. */
const LOCK_WAIT_MS = 500;
const LOCK_NOT_AVAILABLE = '55P03';

/** Throws RotationRefused, KeyFileError, KeyServiceFailed, and the driver's errors. */
export const rotateMasterKey = async (pool: Pool, place: KeyPlace, options: RotationOptions): Promise<Rotation> => {
  const client = await pool.connect();
  // Without a listener, a lost connection would crash the process. The next query throws.
  client.on('error', () => undefined);
  try {
    if ((await client.query('select where pg_try_advisory_lock($1)', [ROTATION_LOCK])).rowCount === 0) {
      throw new RotationRefused('rotation-running', 'Another rotation of the master key is running. Wait until it has ended.');
    }
    const { ring, keptIn, resumed } = await addKey(client, place, options.keepIn);
    syncKeyFile(place.keys.secrets);
    return { keyId: keyIdOf(ring[0]), keptIn, secrets: await switchWhenHeld(client, place, ring, options.waitMs), resumed };
  } finally {
    // The lock and an unfinished transaction end with the connection.
    client.release(true);
  }
};

const addKey = async (client: PoolClient, place: KeyPlace, keepIn?: string): Promise<{ ring: KeyRing; keptIn: string; resumed: boolean }> => {
  const path = place.keys.secrets;
  const before = readKeys(place);
  const known = await openRing(place, before);
  const { id } = await readKeyInUse(client);
  const position = id === undefined ? known.length - 1 : known.map(keyIdOf).indexOf(id);
  if (position < 0) {
    throw new RotationRefused('key-file-outdated', `${path} lacks the key ${id}, which encrypts the secrets. Copy the file from a host that has it.`);
  }
  const keptIn = keepIn ?? keeperOf(path, before);
  // A key that has been in a plain file is not moved into a key service: copies of that file may exist.
  if (position > 0 && keptIn === keeperOf(path, before)) return { ring: known, keptIn, resumed: true };
  const ring: KeyRing = [newKey(), ...known];
  const content = await formatRing(place, ring, keptIn);
  try {
    replaceKeyFile(path, before, content);
  } catch (cause) {
    const remedy = 'Run this command where the file and its folder can be written.';
    throw new RotationRefused('key-file-unwritable', `${path} cannot be replaced (${messageOf(cause)}). ${remedy}`, { cause });
  }
  return { ring, keptIn, resumed: false };
};

const switchWhenHeld = async (client: PoolClient, place: KeyPlace, ring: KeyRing, waitMs: number): Promise<number> => {
  const deadlineMs = performance.now() + waitMs;
  for (;;) {
    const early = await processesWithout(client, keyIdOf(ring[0]));
    const isLocked = early.length === 0 && (await beginLocked(client));
    const lacking = isLocked ? await processesWithout(client, keyIdOf(ring[0])) : early;
    if (isLocked && lacking.length === 0) {
      const count = await moveSecrets(client, ring);
      await client.query("delete from secrets.key_holders where until < now() - interval '1 hour'; commit");
      return count;
    }
    if (isLocked) await client.query('rollback');
    if (performance.now() >= deadlineMs) throw stillWaiting(place, lacking);
    await delay(POLL_MS);
  }
};

const stillWaiting = ({ keys }: KeyPlace, lacking: readonly string[]): RotationRefused =>
  lacking.length === 0
    ? new RotationRefused('secrets-busy', 'Another transaction keeps the table of secrets locked, so the old key is still in use. Repeat this command.')
    : new RotationRefused(
        'key-not-everywhere',
        `The old key is still in use, because these do not have the new one: ${lacking.join('; ')}. ` +
          `Copy ${keys.secrets} to every other host with an API or a worker, and repeat this command.`,
      );

/** Begins a transaction during which secrets can be read, but not changed. Returns false, without a transaction, if the locks are not free. */
const beginLocked = async (client: PoolClient): Promise<boolean> => {
  try {
    await client.query(`begin; set local lock_timeout = ${LOCK_WAIT_MS}; lock table secrets.secrets, secrets.key_holders in exclusive mode`);
    return true;
  } catch (error) {
    if ((error as { code?: string }).code !== LOCK_NOT_AVAILABLE) throw error;
    await client.query('rollback');
    return false;
  }
};

interface WrappedRow {
  readonly reference: string;
  readonly key_id: string;
  readonly version: number;
  readonly wrapped_key: Buffer;
  readonly next_wrapped_key: Buffer | null;
}

const MOVE = `
  update secrets.secrets set (key_id, wrapped_key, next_wrapped_key) = ($1, moved.current, moved.next)
  from unnest($2::text[], $3::bytea[], $4::bytea[]) as moved (reference, current, next) where moved.reference = secrets.reference`;

const moveSecrets = async (client: PoolClient, ring: KeyRing): Promise<number> => {
  const [newest] = ring;
  const byId = new Map(ring.map((key) => [keyIdOf(key), key]));
  const move = ({ reference, key_id }: WrappedRow, version: number, wrappedKey: Buffer): Buffer => {
    try {
      return rewrap(byId.get(key_id) ?? newest, newest, reference, version, wrappedKey);
    } catch (cause) {
      const remedy = 'Restore its row in secrets.secrets from a backup, and repeat this command.';
      throw new RotationRefused('secret-damaged', `The secret ${reference} cannot be decrypted, so the old key is still in use. ${remedy}`, { cause });
    }
  };
  await client.query('delete from secrets.secrets where reference = $1', [ROTATION_MARK]);
  const { rows } = await client.query<WrappedRow>('select reference, key_id, version, wrapped_key, next_wrapped_key from secrets.secrets');
  await client.query(MOVE, [
    keyIdOf(newest),
    rows.map(({ reference }) => reference),
    rows.map((row) => move(row, row.version, row.wrapped_key)),
    rows.map((row) => row.next_wrapped_key && move(row, row.version + 1, row.next_wrapped_key)),
  ]);
  const mark = seal(newest, ROTATION_MARK, 1, '');
  const values = [ROTATION_MARK, mark.keyId, mark.version, mark.wrappedKey, mark.ciphertext];
  await client.query('insert into secrets.secrets (reference, key_id, version, wrapped_key, ciphertext) values ($1, $2, $3, $4, $5)', values);
  return rows.length;
};

// The master key's part of a rotation. The key file keeps the earlier keys, and one transaction moves all secrets to the new one.
import type { Pool, PoolClient } from 'pg';
import { formatRing, keeperOf, newKey, openRing, type KeyPlace, type KeyRing } from './key-ring-file.js';
import { readKeyInUse, readKeys, ROTATION_MARK } from './master-keys.js';
import { RotationRefused, writeKeyFile, type NextKey } from './rotation.js';
import { keyIdOf, rewrap, seal } from './sealing.js';

export interface MovedSecrets {
  /** `file`, or the key of a key service. */
  readonly keptIn: string;
  /** How many secrets were moved to the new key. */
  readonly secrets: number;
}

/**
 * Throws RotationRefused, KeyFileError and KeyServiceFailed.
 * @param keepIn by default the new key is kept where the last one is
 */
export const addMasterKey = async (pool: Pool, place: KeyPlace, keepIn?: string): Promise<NextKey<MovedSecrets>> => {
  const path = place.keys.secrets;
  const before = readKeys(place);
  const known = await openRing(place, before);
  const { id } = await readKeyInUse(pool);
  const position = id === undefined ? known.length - 1 : known.map(keyIdOf).indexOf(id);
  if (position < 0) {
    throw new RotationRefused('key-file-outdated', `${path} lacks the key ${id}, which encrypts the secrets. Copy the file from a host that has it.`);
  }
  const keptIn = keepIn ?? keeperOf(path, before);
  // A key that has been in a plain file is not moved into a key service: copies of that file may exist.
  const resumed = position > 0 && keptIn === keeperOf(path, before);
  const ring: KeyRing = resumed ? known : [newKey(), ...known];
  if (!resumed) writeKeyFile(path, before, await formatRing(place, ring, keptIn));
  const keyId = keyIdOf(ring[0]);
  return { keyId, resumed, claim: keyId, files: [path], use: async (client) => ({ keptIn, secrets: await moveSecrets(client, ring) }) };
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

import { randomInt } from 'node:crypto';
import { SecretNotFound, type Secrets } from '@holdfast/domain';
import type { Pool, PoolClient } from 'pg';
import { inTransaction } from '../event-store-support/transaction.js';
import { MasterKeys, readKeyInUse } from './master-keys.js';
import { keyIdOf, open, seal, type SealedSecret } from './sealing.js';

export { KeyFileError, loadOrCreateKeyFile } from '../configuration/index.js';
export { readSecretAges, type SecretAges } from './ages.js';
export { hasEarlierWorker, holdMasterKeys, keepHoldingMasterKeys, MasterKeyMissing, type OtherKeys } from './key-holders.js';
export { IN_FILE, isKeyKeeper, KeyServiceFailed } from './key-services.js';
export { readKeeper } from './master-keys.js';
export { addMasterKey, type MovedSecrets } from './next-master-key.js';
export { changeKeys, RotationRefused, useNextKey, withKeysLocked, writeKeyFile, type ChangeOptions, type NextKey } from './rotation.js';
export { MasterKeys, open, type SealedSecret };

/** The key file is not the one with which the secrets in the database were sealed. */
export class SecretsKeyReplaced extends Error {
  override readonly name = 'SecretsKeyReplaced';
}

interface SecretRow {
  key_id: string;
  version: number;
  wrapped_key: Buffer;
  ciphertext: Buffer;
  /** Sealed with the same key, as the version after the current one. */
  next_wrapped_key: Buffer | null;
  next_ciphertext: Buffer | null;
}

/** Secrets in Holdfast's database, sealed with a key that is not in it. */
export class PostgresSecrets implements Secrets {
  private readonly keys: MasterKeys;

  constructor(
    private readonly pool: Pool,
    keys: MasterKeys | Buffer,
  ) {
    this.keys = keys instanceof MasterKeys ? keys : MasterKeys.of(keys);
  }

  async ensure(reference: string, make = async () => generate()): Promise<string> {
    const known = await this.find(reference);
    if (known !== undefined) return known;
    return this.change(reference, async (client, row, key) => {
      // Another caller may have created it meanwhile.
      if (row !== undefined) return open(key, reference, currentOf(row));
      const value = await make();
      await this.store(client, key, reference, 1, value);
      return value;
    });
  }

  async put(reference: string, value: string): Promise<void> {
    await this.change(reference, (client, row, key) => this.store(client, key, reference, (row?.version ?? 0) + 1, value));
  }

  async replace(reference: string, replaced: string | undefined, value: string): Promise<boolean> {
    return this.change(reference, async (client, row, key) => {
      if ((row && open(key, reference, currentOf(row))) !== replaced) return false;
      await this.store(client, key, reference, (row?.version ?? 0) + 1, value);
      return true;
    });
  }

  async get(reference: string): Promise<string> {
    const value = await this.find(reference);
    if (value === undefined) throw new SecretNotFound(reference);
    return value;
  }

  async prepareNext(reference: string): Promise<string> {
    return this.change(reference, async (client, row, key) => {
      if (row === undefined) throw new SecretNotFound(reference);
      const prepared = nextOf(row);
      if (prepared !== undefined) return open(key, reference, prepared);
      const value = generate();
      const { wrappedKey, ciphertext } = seal(key, reference, row.version + 1, value);
      await client.query('update secrets.secrets set (next_wrapped_key, next_ciphertext) = ($2, $3) where reference = $1', [reference, wrappedKey, ciphertext]);
      return value;
    });
  }

  async activateNext(reference: string): Promise<void> {
    await this.pool.query(
      `update secrets.secrets set (version, wrapped_key, ciphertext, next_wrapped_key, next_ciphertext) = (version + 1, next_wrapped_key, next_ciphertext, null, null)
       where reference = $1 and next_ciphertext is not null`,
      [reference],
    );
  }

  async destroy(referencePrefix: string): Promise<void> {
    await this.pool.query('delete from secrets.secrets where starts_with(reference, $1)', [referencePrefix]);
  }

  private async find(reference: string): Promise<string | undefined> {
    const { rows } = await this.pool.query<SecretRow>('select * from secrets.secrets where reference = $1', [reference]);
    if (rows[0] === undefined) return undefined;
    return open((await this.keys.find(rows[0].key_id)) ?? this.keys.newest, reference, currentOf(rows[0]));
  }

  private async store(client: PoolClient, key: Buffer, reference: string, nextVersion: number, value: string): Promise<void> {
    const { keyId, version, wrappedKey, ciphertext } = seal(key, reference, nextVersion, value);
    await client.query(
      `insert into secrets.secrets (reference, key_id, version, wrapped_key, ciphertext) values ($1, $2, $3, $4, $5)
       on conflict (reference) do update set (key_id, version, wrapped_key, ciphertext, next_wrapped_key, next_ciphertext) = ($2, $3, $4, $5, null, null)`,
      [reference, keyId, version, wrappedKey, ciphertext],
    );
  }

  /** One change of a reference at a time: the version is sealed in, so it must not change meanwhile. */
  private change<T>(reference: string, work: (client: PoolClient, row: SecretRow | undefined, key: Buffer) => Promise<T>): Promise<T> {
    return inTransaction(this.pool, async (client) => {
      await client.query('select pg_advisory_xact_lock(hashtextextended($1, 7400003))', [reference]);
      // A rotation of the master key waits for this lock, so the key stays the one in use until the commit.
      await client.query('lock table secrets.secrets in row exclusive mode');
      const key = await this.keyInUse(client);
      const { rows } = await client.query<SecretRow>('select * from secrets.secrets where reference = $1', [reference]);
      return work(client, rows[0], key);
    });
  }

  /** A new secret beside those of another key would be lost when the right key file is restored. */
  private async keyInUse(client: PoolClient): Promise<Buffer> {
    const { id } = await readKeyInUse(client);
    const key = id === undefined ? this.keys.first : await this.keys.find(id);
    if (key !== undefined) return key;
    const ours = keyIdOf(this.keys.newest);
    throw new SecretsKeyReplaced(`The database's secrets were encrypted with key ${id}, but keys/secrets.key holds key ${ours}. Restore that file from the backup that belongs to the database. Nothing was stored.`);
  }
}

const currentOf = ({ key_id, version, wrapped_key, ciphertext }: SecretRow): SealedSecret => ({ keyId: key_id, version, wrappedKey: wrapped_key, ciphertext });

const nextOf = ({ key_id, version, next_wrapped_key, next_ciphertext }: SecretRow): SealedSecret | undefined =>
  next_wrapped_key === null || next_ciphertext === null ? undefined : { keyId: key_id, version: version + 1, wrappedKey: next_wrapped_key, ciphertext: next_ciphertext };

const ALPHABET = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789';
/** 36 characters of 62 are 214 bits. */
const LENGTH = 36;

const generate = (): string => Array.from({ length: LENGTH }, () => ALPHABET[randomInt(ALPHABET.length)]).join('');

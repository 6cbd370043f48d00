import { createCipheriv, createDecipheriv, createHash, createSecretKey, randomBytes, randomInt } from 'node:crypto';
import { SecretNotFound, type Secrets } from '@holdfast/domain';
import type { Pool, PoolClient } from 'pg';
import { inTransaction } from '../event-store-support/transaction.js';

export { KeyFileError, loadOrCreateKeyFile } from '../configuration/index.js';
export { readSecretAges, type SecretAges } from './ages.js';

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
  constructor(
    private readonly pool: Pool,
    private readonly installationKey: Buffer,
  ) {}

  async ensure(reference: string, make = async () => generate()): Promise<string> {
    const known = await this.find(reference);
    if (known !== undefined) return known;
    return this.change(reference, async (client, row) => {
      // Another caller may have created it meanwhile.
      if (row !== undefined) return open(this.installationKey, reference, currentOf(row));
      const value = await make();
      await this.store(client, reference, 1, value);
      return value;
    });
  }

  async put(reference: string, value: string): Promise<void> {
    await this.change(reference, (client, row) => this.store(client, reference, (row?.version ?? 0) + 1, value));
  }

  async get(reference: string): Promise<string> {
    const value = await this.find(reference);
    if (value === undefined) throw new SecretNotFound(reference);
    return value;
  }

  async prepareNext(reference: string): Promise<string> {
    return this.change(reference, async (client, row) => {
      if (row === undefined) throw new SecretNotFound(reference);
      const prepared = nextOf(row);
      if (prepared !== undefined) return open(this.installationKey, reference, prepared);
      const value = generate();
      const { wrappedKey, ciphertext } = seal(this.installationKey, reference, row.version + 1, value);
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
    return rows[0] === undefined ? undefined : open(this.installationKey, reference, currentOf(rows[0]));
  }

  private async store(client: PoolClient, reference: string, nextVersion: number, value: string): Promise<void> {
    const { keyId, version, wrappedKey, ciphertext } = seal(this.installationKey, reference, nextVersion, value);
    await client.query(
      `insert into secrets.secrets (reference, key_id, version, wrapped_key, ciphertext) values ($1, $2, $3, $4, $5)
       on conflict (reference) do update set (key_id, version, wrapped_key, ciphertext, next_wrapped_key, next_ciphertext) = ($2, $3, $4, $5, null, null)`,
      [reference, keyId, version, wrappedKey, ciphertext],
    );
  }

  /** One change of a reference at a time: the version is sealed in, so it must not change meanwhile. */
  private change<T>(reference: string, work: (client: PoolClient, row: SecretRow | undefined) => Promise<T>): Promise<T> {
    return inTransaction(this.pool, async (client) => {
      await client.query('select pg_advisory_xact_lock(hashtextextended($1, 7400003))', [reference]);
      await this.checkKey(client);
      const { rows } = await client.query<SecretRow>('select * from secrets.secrets where reference = $1', [reference]);
      return work(client, rows[0]);
    });
  }

  /** A new secret beside those of another key would be lost when the right key file is restored. */
  private async checkKey(client: PoolClient): Promise<void> {
    const ours = keyIdOf(this.installationKey);
    const { rows } = await client.query<{ key_id: string }>('select key_id from secrets.secrets where key_id <> $1 limit 1', [ours]);
    if (rows[0] === undefined) return;
    throw new SecretsKeyReplaced(`The database's secrets were encrypted with key ${rows[0].key_id}, but keys/secrets.key holds key ${ours}. Restore that file from the backup that belongs to the database. Nothing was stored.`);
  }
}

const currentOf = ({ key_id, version, wrapped_key, ciphertext }: SecretRow): SealedSecret => ({ keyId: key_id, version, wrappedKey: wrapped_key, ciphertext });

const nextOf = ({ key_id, version, next_wrapped_key, next_ciphertext }: SecretRow): SealedSecret | undefined =>
  next_wrapped_key === null || next_ciphertext === null ? undefined : { keyId: key_id, version: version + 1, wrappedKey: next_wrapped_key, ciphertext: next_ciphertext };

const ALPHABET = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789';
/** 36 characters of 62 are 214 bits. */
const LENGTH = 36;

const generate = (): string => Array.from({ length: LENGTH }, () => ALPHABET[randomInt(ALPHABET.length)]).join('');

const ALGORITHM = 'aes-256-gcm';
const KEY_BYTES = 32;
/** 96 bits, the size that GCM is made for (NIST SP 800-38D, 8.2). */
const NONCE_BYTES = 12;
const TAG_BYTES = 16;

/** What is stored of a secret: its value under a key of its own, and that key under the installation's. */
export interface SealedSecret {
  readonly keyId: string;
  /** Counts the values that the reference has had, from 1. */
  readonly version: number;
  readonly wrappedKey: Buffer;
  readonly ciphertext: Buffer;
}

/** A prefix of the key's hash, which identifies the key without revealing it. */
const keyIdOf = (key: Buffer): string => createHash('sha256').update(key).digest('hex').slice(0, 16);

/** The reference and version are authenticated, so a record cannot be decrypted under another reference or version. */
const seal = (installationKey: Buffer, reference: string, version: number, value: string): SealedSecret => {
  const key = randomBytes(KEY_BYTES);
  return {
    keyId: keyIdOf(installationKey),
    version,
    wrappedKey: encrypt(installationKey, contextOf('key', reference, version), key),
    ciphertext: encrypt(key, contextOf('value', reference, version), Buffer.from(value, 'utf8')),
  };
};

/** Throws if the key is wrong or the record was modified. */
export const open = (installationKey: Buffer, reference: string, { keyId, version, wrappedKey, ciphertext }: SealedSecret): string => {
  if (keyId !== keyIdOf(installationKey)) throw new Error(`The secret ${reference} was encrypted with key ${keyId}, not with ${keyIdOf(installationKey)}.`);
  try {
    const key = decrypt(installationKey, contextOf('key', reference, version), wrappedKey);
    return decrypt(key, contextOf('value', reference, version), ciphertext).toString('utf8');
  } catch (cause) {
    throw new Error(`The record of the secret ${reference} was changed after it was encrypted, or belongs to another secret.`, { cause });
  }
};

/** As JSON, so that no reference can look like another one with a version. */
const contextOf = (part: 'key' | 'value', reference: string, version: number): string => JSON.stringify([part, reference, version]);

const encrypt = (key: Buffer, context: string, plain: Buffer): Buffer => {
  const nonce = randomBytes(NONCE_BYTES);
  const cipher = createCipheriv(ALGORITHM, key, nonce);
  cipher.setAAD(Buffer.from(context, 'utf8'));
  const body = Buffer.concat([cipher.update(plain), cipher.final()]);
  return Buffer.concat([nonce, body, cipher.getAuthTag()]);
};

const decrypt = (key: Buffer, context: string, sealed: Buffer): Buffer => {
  const decipher = createDecipheriv(ALGORITHM, createSecretKey(key), sealed.subarray(0, NONCE_BYTES), { authTagLength: TAG_BYTES });
  decipher.setAAD(Buffer.from(context, 'utf8'));
  decipher.setAuthTag(sealed.subarray(-TAG_BYTES));
  return Buffer.concat([decipher.update(sealed.subarray(NONCE_BYTES, -TAG_BYTES)), decipher.final()]);
};

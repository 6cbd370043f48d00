// The encryption of stored secrets.
import { createCipheriv, createDecipheriv, createHash, createSecretKey, randomBytes } from 'node:crypto';

const ALGORITHM = 'aes-256-gcm';
export const KEY_BYTES = 32;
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
export const keyIdOf = (key: Buffer): string => createHash('sha256').update(key).digest('hex').slice(0, 16);

/** The reference and version are authenticated, so a record cannot be decrypted under another reference or version. */
export const seal = (installationKey: Buffer, reference: string, version: number, value: string): SealedSecret => {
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

/** Moves a secret's own key from one master key to another. Throws if the key is wrong or the record was modified. */
export const rewrap = (from: Buffer, to: Buffer, reference: string, version: number, wrappedKey: Buffer): Buffer => {
  const context = contextOf('key', reference, version);
  return encrypt(to, context, decrypt(from, context, wrappedKey));
};

/** As JSON, so that no reference can look like another one with a version. */
const contextOf = (part: 'key' | 'value', reference: string, version: number): string => JSON.stringify([part, reference, version]);

export const encrypt = (key: Buffer, context: string, plain: Buffer): Buffer => {
  const nonce = randomBytes(NONCE_BYTES);
  const cipher = createCipheriv(ALGORITHM, key, nonce);
  cipher.setAAD(Buffer.from(context, 'utf8'));
  const body = Buffer.concat([cipher.update(plain), cipher.final()]);
  return Buffer.concat([nonce, body, cipher.getAuthTag()]);
};

export const decrypt = (key: Buffer, context: string, sealed: Buffer): Buffer => {
  const decipher = createDecipheriv(ALGORITHM, createSecretKey(key), sealed.subarray(0, NONCE_BYTES), { authTagLength: TAG_BYTES });
  decipher.setAAD(Buffer.from(context, 'utf8'));
  decipher.setAuthTag(sealed.subarray(-TAG_BYTES));
  return Buffer.concat([decipher.update(sealed.subarray(NONCE_BYTES, -TAG_BYTES)), decipher.final()]);
};

// Services that encrypt the master key with a key of their own. They are called only when the key file is read or written.
import { messageOf } from '@holdfast/domain';
import { readHomeFile, type Configuration } from '../configuration/index.js';

/** The key service cannot be reached, has refused, or is not configured. */
export class KeyServiceFailed extends Error {
  override readonly name = 'KeyServiceFailed';
}

export type KeyServiceSettings = Pick<Configuration, 'home' | 'vault' | 'clouds'>;

/** Both functions throw KeyServiceFailed. */
export interface KeyService {
  readonly wrap: (key: Buffer) => Promise<string>;
  readonly unwrap: (wrapped: string) => Promise<Buffer>;
}

/** Names the place of a key that no service wraps. */
export const IN_FILE = 'file';

const VAULT_KEY = /^vault:((?:\w[\w.-]*\/)+)(\w[\w.-]*)$/;
/** Not an alias, which could later point to another key. */
const KMS_KEY = /^arn:aws[a-z-]*:kms:([a-z\d-]+):\d{12}:key\/[\w-]+$/;
const CALL_MS = 10_000;

/** Reports whether the text is `file`, `vault:MOUNT/KEY` or the ARN of a KMS key. */
export const isKeyKeeper = (text: string): boolean => text === IN_FILE || VAULT_KEY.test(text) || KMS_KEY.test(text);

/** Throws KeyServiceFailed if the name is not that of a service's key. */
export const keyServiceOf = (keptIn: string, settings: KeyServiceSettings): KeyService => {
  const [, mount, name] = VAULT_KEY.exec(keptIn) ?? [];
  if (mount !== undefined && name !== undefined) {
    return explained(keptIn, vault(mount, name, settings), 'Check that Vault runs and is unsealed, and that the token is valid and may use this key.');
  }
  const [, region] = KMS_KEY.exec(keptIn) ?? [];
  if (region !== undefined) {
    return explained(keptIn, kms(keptIn, region, settings), "Check that the key is enabled, and that this host's AWS credentials may use it.");
  }
  throw new KeyServiceFailed(`This version of Holdfast does not know the key service ${keptIn}.`);
};

const explained = (keptIn: string, service: KeyService, remedy: string): KeyService => {
  const fail = (verb: string) => (cause: unknown) => {
    const deeper = cause instanceof Error && cause.cause !== undefined ? `: ${messageOf(cause.cause)}` : '';
    throw new KeyServiceFailed(`The master key cannot be ${verb} with ${keptIn} (${messageOf(cause)}${deeper}). ${remedy}`);
  };
  return { wrap: (key) => service.wrap(key).catch(fail('encrypted')), unwrap: (wrapped) => service.unwrap(wrapped).catch(fail('decrypted')) };
};

const vault = (mount: string, name: string, { home, vault: settings }: KeyServiceSettings): KeyService => {
  if (settings === undefined) {
    throw new KeyServiceFailed(`The master key needs vault:${mount}${name}. Set HOLDFAST_VAULT_URL and HOLDFAST_VAULT_TOKEN_FILE for this process.`);
  }
  const { url, tokenFile } = settings;
  const call = async (action: string, body: object, field: string): Promise<string> => {
    const token = readHomeFile(home, tokenFile) ?? '';
    // The error for an invalid header would quote the token.
    if (!/^[!-~]+$/.test(token)) throw new Error(`${tokenFile} is missing, or does not hold one token`);
    const response = await fetch(`${url}/v1/${mount}${action}/${name}`, {
      method: 'POST',
      headers: { 'x-vault-token': token, 'content-type': 'application/json' },
      body: JSON.stringify(body),
      // The token must not follow a redirect.
      redirect: 'manual',
      signal: AbortSignal.timeout(CALL_MS),
    }).catch((error: unknown) => {
      throw new Error(`${url} does not answer`, { cause: (error as Error).cause ?? error });
    });
    // A proxy's page is reported by its status.
    const answer = (await response.json().catch(() => null)) as { data?: Record<string, unknown>; errors?: unknown } | null;
    const value = answer?.data?.[field];
    if (response.ok && typeof value === 'string') return value;
    const why = Array.isArray(answer?.errors) ? answer.errors.join('; ').replaceAll(/\s+/g, ' ').trim() : "not an answer of Vault's transit engine";
    throw new Error(`${url} answered ${response.status}: ${why}`);
  };
  return {
    wrap: (key) => call('encrypt', { plaintext: key.toString('base64') }, 'ciphertext'),
    unwrap: async (ciphertext) => Buffer.from(await call('decrypt', { ciphertext }, 'plaintext'), 'base64'),
  };
};

/** Appears in CloudTrail, and lets a key's policy admit only this use. */
const EncryptionContext = { holdfast: 'master-key' };

const kms = (KeyId: string, region: string, { clouds }: KeyServiceSettings): KeyService => {
  const call = async (action: 'encrypt' | 'decrypt', input: Buffer): Promise<Buffer> => {
    const { KMS } = await import('@aws-sdk/client-kms');
    const endpoint = clouds.endpoints['aws'];
    const client = new KMS({ region, ...(endpoint !== undefined && { endpoint }) });
    const options = { abortSignal: AbortSignal.timeout(CALL_MS) };
    try {
      const output =
        action === 'encrypt'
          ? (await client.encrypt({ KeyId, EncryptionContext, Plaintext: input }, options)).CiphertextBlob
          : (await client.decrypt({ KeyId, EncryptionContext, CiphertextBlob: input }, options)).Plaintext;
      if (output === undefined) throw new Error('the answer is not that of KMS');
      return Buffer.from(output);
    } finally {
      client.destroy();
    }
  };
  return {
    wrap: async (key) => (await call('encrypt', key)).toString('base64'),
    unwrap: (wrapped) => call('decrypt', Buffer.from(wrapped, 'base64')),
  };
};

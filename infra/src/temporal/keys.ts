import { createHash, createPrivateKey, createPublicKey, generateKeyPairSync, randomBytes, sign, verify, type KeyObject } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { dirname } from 'node:path';
import type { Pool } from 'pg';
import { KeyMissing, loadOrCreateFile, pemBlocksIn } from '../configuration/index.js';
import { canonicalJson } from '../digest/index.js';

/** The keys of Temporal payloads: one encrypts, all decrypt, so that what was written before a rotation stays readable. */
export interface CodecKeys {
  readonly currentId: string;
  /** AES-256 keys by id. */
  readonly byId: ReadonlyMap<string, Buffer>;
  /** The keys whose signatures are refused. They still decrypt, for Temporal's web UI. */
  readonly retiredIds?: ReadonlySet<string>;
}

export class CodecKeyFileMalformed extends Error {
  override readonly name = 'CodecKeyFileMalformed';
}

/** AES-256. */
const KEY_BYTES = 32;

const HEADER = '# Keys of Temporal payloads, one a line: id and base64. The first encrypts; the others still decrypt.\n';

/**
 * Reads the key file, or creates it with one new key, readable by its owner alone.
 * Throws CodecKeyFileMalformed that names the line, never its content.
 */
export const loadOrCreateCodecKeys = (path: string): CodecKeys =>
  parseCodecKeys(
    loadOrCreateFile(path, 0o600, () => `${HEADER}${newCodecLine()}\n`).toString(),
    path,
  );

export const newCodecLine = (): string => `${randomBytes(4).toString('hex')} ${randomBytes(KEY_BYTES).toString('base64')}`;

export const parseCodecKeys = (text: string, path = 'the key file'): CodecKeys => {
  const byId = new Map<string, Buffer>();
  for (const [index, line] of text.split('\n').entries()) {
    if (line.trim() === '' || line.startsWith('#')) continue;
    const [id, encoded, ...more] = line.trim().split(/\s+/);
    const key = Buffer.from(encoded ?? '', 'base64');
    if (id === undefined || more.length > 0 || key.length !== KEY_BYTES || byId.has(id)) {
      throw new CodecKeyFileMalformed(`Line ${index + 1} of ${path} must contain a unique id and ${KEY_BYTES} bytes in base64.`);
    }
    byId.set(id, key);
  }
  const [currentId] = byId.keys();
  if (currentId === undefined) throw new CodecKeyFileMalformed(`${path} holds no key.`);
  return { currentId, byId };
};

const LOCK = 7_400_005;

/** Thrown if this process lacks the current signing key. It would reject other processes' payloads and fail healthy operations. */
export class PayloadKeyMissing extends KeyMissing {
  override readonly name = 'PayloadKeyMissing';
}

/**
 * Checks that the key file has the newest key registered in the database, and registers this process's current key. Older keys may be absent.
 * Call before sending anything through Temporal. Throws PayloadKeyMissing.
 */
export const checkPayloadKeys = async (pool: Pool, file: string): Promise<void> => {
  const { currentId, byId } = loadOrCreateCodecKeys(file);
  const client = await pool.connect();
  let failed = true;
  try {
    await client.query(`begin; select pg_advisory_xact_lock(${LOCK})`);
    const newest = await readPayloadKeyInUse(client);
    if (newest !== undefined && !byId.has(newest.id)) throw missing(file, newest.id);
    await registerPayloadKey(client, currentId);
    await client.query('commit');
    failed = false;
  } finally {
    // A failed transaction ends with its connection.
    client.release(failed);
  }
};

type Database = Pick<Pool, 'query'>;

const missing = (file: string, id: string, options?: ErrorOptions): PayloadKeyMissing =>
  new PayloadKeyMissing(
    `${file} lacks the key ${id}, with which this installation signs what it sends through Temporal. ` +
      `Copy the folder ${dirname(file)} from a host where Holdfast runs, or from its backup, and start again.`,
    options,
  );

/** The key with which all processes sign, and since when. */
export const readPayloadKeyInUse = async (database: Database): Promise<{ readonly id: string; readonly at: Date } | undefined> =>
  (await database.query<{ id: string; at: Date }>('select id, at from secrets.payload_keys order by ordinal desc limit 1')).rows[0];

const USED_PAYLOAD_KEYS = "select id from secrets.payload_keys union select id from secrets.retired_keys where kind = 'payload-key'";

/** The ids of the keys that have signed or were retired. */
export const readUsedPayloadKeys = async (database: Database): Promise<string[]> =>
  (await database.query<{ id: string }>(USED_PAYLOAD_KEYS)).rows.map(({ id }) => id);

/** Makes all processes sign with this key, unless it has been used before. */
export const registerPayloadKey = async (database: Database, id: string): Promise<void> =>
  void (await database.query(`insert into secrets.payload_keys (id) select $1::text where $1 not in (${USED_PAYLOAD_KEYS})`, [id]));

type Retirable = 'payload-key' | 'answer-key';

export const readRetiredKeys = async (database: Database, kind: Retirable): Promise<ReadonlySet<string>> =>
  new Set((await database.query<{ id: string }>('select id from secrets.retired_keys where kind = $1', [kind])).rows.map(({ id }) => id));

/** Makes all processes refuse these keys, whatever their files hold. */
export const retireKeys = async (database: Database, kind: Retirable, ids: readonly string[]): Promise<void> =>
  void (await database.query('insert into secrets.retired_keys (kind, id) select $1, unnest($2::text[]) on conflict do nothing', [kind, ids]));

/** What a process announces of its keys: see infra/src/secrets/key-holders.ts. */
export const CLAIMS = {
  hasPayloadKey: (id: string): string => `has payload-key ${id}`,
  signsPayloadsWith: (id: string): string => `signs with payload-key ${id}`,
  hasAnswerKey: (id: string): string => `has answer-key ${id}`,
};

/** The payload keys of a running process. The file says which keys there are, and the database which one signs and which are refused. */
export class PayloadKeys implements CodecKeys {
  currentId: string;
  byId: ReadonlyMap<string, Buffer>;
  retiredIds: ReadonlySet<string> = new Set();

  /** Creates the file if it is missing. Throws CodecKeyFileMalformed. */
  constructor(private readonly file: string) {
    ({ currentId: this.currentId, byId: this.byId } = loadOrCreateCodecKeys(file));
  }

  claims(): string[] {
    this.reload();
    return [...[...this.byId.keys()].map(CLAIMS.hasPayloadKey), CLAIMS.signsPayloadsWith(this.currentId)];
  }

  /** Throws PayloadKeyMissing. */
  async follow(pool: Pool): Promise<void> {
    const { id = this.currentId } = (await readPayloadKeyInUse(pool)) ?? {};
    try {
      if (!this.byId.has(id)) this.reload();
    } catch (cause) {
      throw missing(this.file, id, { cause });
    }
    if (!this.byId.has(id)) throw missing(this.file, id);
    this.currentId = id;
    this.retiredIds = await readRetiredKeys(pool, 'payload-key');
  }

  /** No key is dropped or changed: open workflows may need it, and the file may be half copied. */
  private reload(): void {
    const added = [...parseCodecKeys(readFileSync(this.file, 'utf8'), this.file).byId].filter(([id]) => !this.byId.has(id));
    if (added.length > 0) this.byId = new Map([...this.byId, ...added]);
  }
}

/** Paths of the key pair. */
export interface SigningKeyFiles {
  /** The private key, PEM (PKCS #8); only the API reads it. */
  readonly answerSigning: string;
  /** The public key, PEM (SPKI); for workers. During a rotation it is followed by the one that it replaces. */
  readonly answerVerifying: string;
}

/** An answer with its signature, as it reaches a workflow. */
export interface Signed<A extends object> {
  readonly answer: A;
  /** Ed25519 over the canonical JSON (RFC 8785) of `answer`, base64url. */
  readonly signature: string;
}

/** Signs people's answers to operations; only the API has one. */
export class AnswerSigner {
  /** @param key the private key, or its file, which is read at each use */
  constructor(private readonly key: KeyObject | string) {}

  sign<A extends object>(answer: A): Signed<A> {
    return { answer, signature: sign(null, canonicalBytes(answer), this.privateKey).toString('base64url') };
  }

  claims(): string[] {
    return [CLAIMS.hasAnswerKey(answerKeyIdOf(createPublicKey(this.privateKey)))];
  }

  private get privateKey(): KeyObject {
    return typeof this.key === 'string' ? createPrivateKey(readFileSync(this.key)) : this.key;
  }
}

/** Returns the API's signer. Creates missing key files atomically. */
export const loadOrCreateSigningKeys = (files: SigningKeyFiles): AnswerSigner => {
  const pem = loadOrCreateFile(files.answerSigning, 0o600, () => generateKeyPairSync('ed25519').privateKey.export({ type: 'pkcs8', format: 'pem' }).toString());
  const privateKey = createPrivateKey(pem);
  loadOrCreateFile(files.answerVerifying, 0o644, () => createPublicKey(privateKey).export({ type: 'spki', format: 'pem' }).toString());
  return new AnswerSigner(files.answerSigning);
};

export const answerKeyIdOf = (publicKey: KeyObject): string =>
  createHash('sha256').update(publicKey.export({ type: 'spki', format: 'der' })).digest('hex').slice(0, 16);

/** Whether the API signed exactly this answer. */
export const verifySignedAnswer = (signed: Signed<object>, publicKey: KeyObject): boolean =>
  verify(null, canonicalBytes(signed.answer), publicKey, Buffer.from(signed.signature, 'base64url'));

/** Verifies answers in workers. Reads the file at each use: the API may create it after the worker starts, and a rotation replaces it. */
export class AnswerVerifier {
  private retiredIds: ReadonlySet<string> = new Set();

  constructor(private readonly publicKeyFile: string) {}

  /** Throws while the public key file is missing, or has no key in use. */
  isSigned(signed: Signed<object>): boolean {
    return this.keys().some((key) => verifySignedAnswer(signed, key));
  }

  claims(): string[] {
    return existsSync(this.publicKeyFile) ? this.keys().map((key) => CLAIMS.hasAnswerKey(answerKeyIdOf(key))) : [];
  }

  async follow(pool: Pool): Promise<void> {
    this.retiredIds = await readRetiredKeys(pool, 'answer-key');
  }

  private keys(): KeyObject[] {
    const all = pemBlocksIn(readFileSync(this.publicKeyFile, 'utf8')).map((pem) => createPublicKey(pem));
    const keys = all.filter((key) => !this.retiredIds.has(answerKeyIdOf(key)));
    if (keys.length === 0) throw new Error(`${this.publicKeyFile} lacks the key that signs answers. Copy that file from the host on which it was rotated.`);
    return keys;
  }
}

const canonicalBytes = (value: object): Uint8Array => Buffer.from(canonicalJson(value), 'utf8');

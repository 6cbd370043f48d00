import { createCipheriv, createDecipheriv, createHmac, createSecretKey, randomBytes, timingSafeEqual, type KeyObject } from 'node:crypto';
import { fileURLToPath } from 'node:url';
import { ApplicationFailure, type DataConverter, type Payload, type PayloadCodec, type SerializationContext } from '@temporalio/common';
import proto from '@temporalio/proto';
import { loadOrCreateCodecKeys, type CodecKeys } from './keys.js';

/** Path of the compiled module, or of its source in tests. The workflow bundle must be built with it too. */
export const FAILURE_CONVERTER_PATH = fileURLToPath(new URL(`failure-converter${import.meta.url.endsWith('.ts') ? '.ts' : '.js'}`, import.meta.url));

/**
 * Returns the data converter that every client and worker must use. Creates the key file if it is missing. Payloads are always signed,
 * and encrypted payloads can always be read.
 * @param source the key file, or keys that follow rotations
 * @param encrypt whether new payloads are encrypted in Temporal's database and web UI
 */
export const createDataConverter = (source: string | CodecKeys, encrypt = true): DataConverter => {
  const keys = typeof source === 'string' ? loadOrCreateCodecKeys(source) : source;
  const [signing, encryption] = [new SigningCodec(keys), new EncryptionCodec(keys)];
  // Encoded from first to last, and decoded from last to first.
  if (encrypt) return { payloadCodecs: [signing, encryption], failureConverterPath: FAILURE_CONVERTER_PATH };
  return { payloadCodecs: [signing, { encode: async (payloads) => payloads, decode: (payloads, context) => encryption.decode(payloads, context) }] };
};

const { Payload: PayloadMessage } = proto.temporal.api.common.v1;

/** Marks a payload as ours in its `encoding`. */
export const ENCRYPTED_ENCODING = 'binary/encrypted';
const ENCRYPTION_KEY_ID = 'encryption-key-id';
/** The payload's workflow ID, if Temporal's SDK provides it. Unencrypted, as workflow IDs always are. */
const OWNER = 'encryption-owner';

const CIPHER = 'aes-256-gcm';
/** 96 bits, as NIST SP 800-38D recommends for GCM. */
const IV_BYTES = 12;
const TAG_BYTES = 16;

/**
 * Encrypts what Temporal stores: inputs, results, failures, summaries. Key id and owner are authenticated, so neither a changed
 * payload nor one that was moved from another workflow is read. Unencrypted payloads pass through on decoding, and SigningCodec
 * verifies them, so encryption can be switched on and off while operations run.
 */
export class EncryptionCodec implements PayloadCodec {
  constructor(private readonly keys: CodecKeys) {}

  async encode(payloads: Payload[], context?: SerializationContext): Promise<Payload[]> {
    return payloads.map((payload) => this.encrypt(payload, ownerOf(context)));
  }

  /** Throws PayloadRefused. Without a context, as in the codec endpoint, any owner is read. */
  async decode(payloads: Payload[], context?: SerializationContext): Promise<Payload[]> {
    return payloads.map((payload) => (text(payload, 'encoding') === ENCRYPTED_ENCODING ? this.decrypt(payload, ownerOf(context)) : payload));
  }

  private encrypt(payload: Payload, owner: string | undefined): Payload {
    const { currentId } = this.keys;
    const iv = randomBytes(IV_BYTES);
    const cipher = createCipheriv(CIPHER, this.keyOf(currentId), iv, { authTagLength: TAG_BYTES });
    cipher.setAAD(authenticated(currentId, owner));
    const sealed = Buffer.concat([iv, cipher.update(PayloadMessage.encode(payload).finish()), cipher.final(), cipher.getAuthTag()]);
    const metadata = { encoding: bytes(ENCRYPTED_ENCODING), [ENCRYPTION_KEY_ID]: bytes(currentId), ...(owner === undefined ? {} : { [OWNER]: bytes(owner) }) };
    return { metadata, data: new Uint8Array(sealed) };
  }

  private decrypt(payload: Payload, expectedOwner: string | undefined): Payload {
    const keyId = text(payload, ENCRYPTION_KEY_ID) ?? '';
    const owner = text(payload, OWNER);
    if (expectedOwner !== undefined && owner !== undefined && owner !== expectedOwner) {
      throw new PayloadRefused(`A payload of ${owner} was found in ${expectedOwner}.`);
    }
    const key = this.keyOf(keyId);
    const sealed = Buffer.from(payload.data ?? []);
    if (sealed.length < IV_BYTES + TAG_BYTES) throw new PayloadRefused('An encrypted payload is too short.');
    const decipher = createDecipheriv(CIPHER, key, sealed.subarray(0, IV_BYTES), { authTagLength: TAG_BYTES });
    decipher.setAAD(authenticated(keyId, owner));
    decipher.setAuthTag(sealed.subarray(-TAG_BYTES));
    return PayloadMessage.decode(opened(decipher, sealed.subarray(IV_BYTES, -TAG_BYTES)));
  }

  private keyOf(id: string): Buffer {
    const key = this.keys.byId.get(id);
    if (key === undefined) throw new PayloadRefused(`The payload key ${JSON.stringify(id)} is not known here.`);
    return key;
  }
}

/** A Nexus operation names no workflow, so its payloads could be replayed elsewhere. Holdfast uses none. */
const ownerOf = (context: SerializationContext | undefined): string | undefined => {
  if (context?.type === 'nexus') throw new PayloadRefused(`A payload belongs to the Nexus operation ${context.operation}, which Holdfast did not start.`);
  return context?.workflowId;
};

const opened = (decipher: ReturnType<typeof createDecipheriv>, ciphertext: Uint8Array): Buffer => {
  try {
    return Buffer.concat([decipher.update(ciphertext), decipher.final()]);
  } catch (cause) {
    throw new PayloadRefused('An encrypted payload was changed, or another key encrypted it.', cause instanceof Error ? cause : undefined);
  }
};

/** Unambiguous, whatever an id holds. */
const authenticated = (keyId: string, owner: string | undefined): Uint8Array => bytes(JSON.stringify(['holdfast-payload-1', keyId, owner ?? null]));

const bytes = (value: string): Uint8Array => new TextEncoder().encode(value);

const text = (payload: Payload, name: string): string | undefined => {
  const value = payload.metadata?.[name];
  return value == null ? undefined : new TextDecoder().decode(value);
};

/** Thrown for a foreign, modified or misplaced payload. An ApplicationFailure, because Temporal's history records the type of no other error. */
export class PayloadRefused extends ApplicationFailure {
  /** Stored in histories, so it must not depend on the name of the class, which a bundler may change. */
  static readonly TYPE = 'PayloadRefused';

  constructor(sentence: string, cause?: Error) {
    super(sentence, PayloadRefused.TYPE, false, undefined, cause);
  }
}

/** Metadata that the codec adds; data and encoding stay as they are, so that Temporal's web UI shows them. */
const SIGNATURE_KEY_ID = 'signature-key-id';
const SIGNATURE = 'signature';

const PURPOSE = 'holdfast-payload-signature-1';

/** The detail that Temporal's server itself adds when it cancels an activity that waits for a worker, or for its next attempt. */
const NOT_STARTED = Buffer.from(JSON.stringify('ACTIVITY_ID_NOT_STARTED'));

/**
 * Signs payloads, and rejects those not signed by this installation: any client that reaches Temporal's port can send payloads. A signature covers
 * all arguments of a call, plus the workflow and activity that Temporal's SDK provides, so a payload cannot be replayed elsewhere.
 * A call without payloads reaches no codec: activities and workflows refuse it themselves.
 */
export class SigningCodec implements PayloadCodec {
  /** Node takes far longer to check a plain buffer than to sign with it. */
  private readonly keys = new Map<string, KeyObject>();

  constructor(private readonly codecKeys: CodecKeys) {}

  async encode(payloads: Payload[], context?: SerializationContext): Promise<Payload[]> {
    const { currentId } = this.codecKeys;
    const signature = bytes(this.sign(payloads, currentId, context).toString('base64url'));
    return payloads.map((payload) => ({ ...payload, metadata: { ...payload.metadata, [SIGNATURE_KEY_ID]: bytes(currentId), [SIGNATURE]: signature } }));
  }

  /** Throws PayloadRefused. */
  async decode(payloads: Payload[], context?: SerializationContext): Promise<Payload[]> {
    const [first] = payloads;
    if (first === undefined) return payloads;
    const place = ownerOf(context) === undefined ? '' : ` in ${ownerOf(context)}`;
    const keyId = text(first, SIGNATURE_KEY_ID);
    // Dropped and not passed on, so that a stranger gains no more by sending it than by sending nothing.
    if (keyId === undefined && context?.type === 'activity' && NOT_STARTED.equals(Buffer.from(first.data ?? NOTHING))) return [];
    if (keyId === undefined) throw new PayloadRefused(`A payload${place} is not signed: it does not come from this installation of Holdfast, or from a version that did not sign.`);
    if (this.codecKeys.retiredIds?.has(keyId) === true) throw new PayloadRefused(`A payload${place} is signed with the retired key ${keyId}.`);
    const plain = payloads.map(withoutSignature);
    const expected = this.sign(plain, keyId, context);
    if (!payloads.every((payload) => isSame(expected, text(payload, SIGNATURE)))) {
      throw new PayloadRefused(`A payload${place} has an invalid signature: it was changed, or taken from another call.`);
    }
    return plain;
  }

  private sign(payloads: readonly Payload[], keyId: string, context: SerializationContext | undefined): Buffer {
    const key = this.keyOf(keyId);
    const activity = context?.type === 'activity' ? [context.activityId ?? null] : [];
    const parts = payloads.map(({ metadata, data }) => [...Object.entries(metadata ?? {}).sort(([one], [other]) => (one < other ? -1 : 1)), ['', data ?? NOTHING] as const]);
    // With the length of each part, so that no two lists give the same bytes.
    const hmac = createHmac('sha256', key).update(JSON.stringify([ownerOf(context) ?? null, ...activity, parts.map((named) => named.map(([name, part]) => [name, part.length]))]));
    // Temporal's SDK gives an empty array for no bytes.
    for (const [, part] of parts.flat()) if (part.length > 0) hmac.update(part);
    return hmac.digest();
  }

  private keyOf(id: string): KeyObject {
    const secret = this.codecKeys.byId.get(id);
    if (secret === undefined) throw new PayloadRefused(`The payload key ${JSON.stringify(id)} is not known here.`);
    const key = this.keys.get(id) ?? createSecretKey(createHmac('sha256', secret).update(PURPOSE).digest());
    this.keys.set(id, key);
    return key;
  }
}

const withoutSignature = ({ metadata, ...payload }: Payload): Payload => {
  const { [SIGNATURE_KEY_ID]: _, [SIGNATURE]: __, ...rest } = metadata ?? {};
  return { ...payload, metadata: rest };
};

const isSame = (expected: Buffer, signature: string | undefined): boolean => {
  const given = Buffer.from(signature ?? '', 'base64url');
  return given.length === expected.length && timingSafeEqual(given, expected);
};

const NOTHING = new Uint8Array();

/** A payload as Temporal's web UI and CLI send it to a codec server: protobuf JSON, bytes in base64. */
export interface JsonPayload {
  readonly metadata?: Readonly<Record<string, string>> | undefined;
  readonly data?: string | undefined;
}

/** What the API's codec endpoint does behind its own permission, with the `payloads` of the request's body. */
export class CodecEndpoint {
  constructor(private readonly codec: PayloadCodec) {}

  /** Throws PayloadRefused for a modified payload. Unencrypted payloads pass through. */
  async decode(payloads: readonly JsonPayload[]): Promise<JsonPayload[]> {
    return (await this.codec.decode(payloads.map(fromJson))).map(toJson);
  }

  async encode(payloads: readonly JsonPayload[]): Promise<JsonPayload[]> {
    return (await this.codec.encode(payloads.map(fromJson))).map(toJson);
  }
}

const fromJson = ({ metadata, data }: JsonPayload): Payload => ({
  metadata: Object.fromEntries(Object.entries(metadata ?? {}).map(([name, value]) => [name, fromBase64(value)])),
  ...(data === undefined ? {} : { data: fromBase64(data) }),
});

const toJson = ({ metadata, data }: Payload): JsonPayload => ({
  metadata: Object.fromEntries(Object.entries(metadata ?? {}).map(([name, value]) => [name, toBase64(value)])),
  ...(data == null ? {} : { data: toBase64(data) }),
});

const fromBase64 = (text: string): Uint8Array => new Uint8Array(Buffer.from(text, 'base64'));
const toBase64 = (value: Uint8Array): string => Buffer.from(value).toString('base64');

import { createPrivateKey, createPublicKey, generateKeyPairSync, sign, verify, type KeyObject } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { canonicalJson } from '../digest/index.js';
import { loadOrCreateFile } from '../configuration/index.js';

/** Paths of the key pair. */
export interface SigningKeyFiles {
  /** The private key, PEM (PKCS #8); only the API reads it. */
  readonly answerSigning: string;
  /** The public key, PEM (SPKI); for workers. */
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
  constructor(private readonly privateKey: KeyObject) {}

  sign<A extends object>(answer: A): Signed<A> {
    return { answer, signature: sign(null, canonicalBytes(answer), this.privateKey).toString('base64url') };
  }
}

/** Returns the API's signer. Creates missing key files atomically. */
export const loadOrCreateSigningKeys = (files: SigningKeyFiles): AnswerSigner => {
  const pem = loadOrCreateFile(files.answerSigning, 0o600, () => generateKeyPairSync('ed25519').privateKey.export({ type: 'pkcs8', format: 'pem' }).toString());
  const privateKey = createPrivateKey(pem);
  loadOrCreateFile(files.answerVerifying, 0o644, () => createPublicKey(privateKey).export({ type: 'spki', format: 'pem' }).toString());
  return new AnswerSigner(privateKey);
};

/** Whether the API signed exactly this answer. */
export const verifySignedAnswer = (signed: Signed<object>, publicKey: KeyObject): boolean =>
  verify(null, canonicalBytes(signed.answer), publicKey, Buffer.from(signed.signature, 'base64url'));

/** Verifies answers in workers. Loads the public key lazily, because the API may create it after the worker starts. */
export class AnswerVerifier {
  private publicKey: KeyObject | undefined;

  constructor(private readonly publicKeyFile: string) {}

  /** Throws the file system's error while the public key file is missing. */
  isSigned(signed: Signed<object>): boolean {
    this.publicKey ??= createPublicKey(readFileSync(this.publicKeyFile));
    return verifySignedAnswer(signed, this.publicKey);
  }
}

const canonicalBytes = (value: object): Uint8Array => Buffer.from(canonicalJson(value), 'utf8');

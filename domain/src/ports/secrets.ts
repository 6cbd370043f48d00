/**
 * Secrets, encrypted at rest. A reference such as `cluster/<id>/superuser` may appear in facts, histories and logs;
 * the value must not.
 *
 * A secret has a current value and, while it is being replaced, a next one: servers learn the next one first, and clients are
 * given it when all servers accept it.
 */
export interface Secrets {
  /** Returns the secret; creates it when there is none, by `make` or from a cryptographic source. Safe under concurrent callers. */
  ensure(reference: string, make?: () => Promise<string>): Promise<string>;
  /** Stores the given secret. Replaces the current value and discards any next value. */
  put(reference: string, value: string): Promise<void>;
  /** As `put`, but only if the current value is `replaced`, or if there is none and that is undefined. Returns whether it was stored. */
  replace(reference: string, replaced: string | undefined, value: string): Promise<boolean>;
  /** The current value. Throws SecretNotFound. */
  get(reference: string): Promise<string>;
  /** The value that will replace the current one; created at the first call, the same until it is activated. Throws SecretNotFound. */
  prepareNext(reference: string): Promise<string>;
  /** Makes the next value the current one. Does nothing when there is none, so that it can be repeated. */
  activateNext(reference: string): Promise<void>;
  /** Removes all secrets whose reference has this prefix. */
  destroy(referencePrefix: string): Promise<void>;
}

export class SecretNotFound extends Error {
  override readonly name = 'SecretNotFound';
  constructor(readonly reference: string) {
    super(`There is no secret ${reference}.`);
  }
}

/** A private key and its certificate, PEM. */
export interface Identity {
  readonly key: string;
  readonly certificate: string;
}

export interface CertificateRequest {
  /** Human-readable subject name. */
  readonly name: string;
  /** IP addresses and DNS names by which clients reach the server. */
  readonly addresses: readonly string[];
  readonly issuedAt: Date;
  readonly expiresAt: Date;
}

/** Makes X.509 certificates. Keeps nothing. */
export interface CertificateIssuer {
  /** Creates a certificate authority that signs only server certificates. */
  makeAuthority(request: Omit<CertificateRequest, 'addresses'>): Promise<Identity>;
  /** A new key for a server or client, with a certificate that the authority has signed, followed by any intermediate ones. */
  issue(authority: Identity, request: CertificateRequest): Promise<Identity>;
  /** Checks a user's CA, and returns its key with its chain in order. Throws AuthorityRefused. */
  importAuthority(given: Identity, use: AuthorityUse): Promise<Identity>;
  describe(authority: Identity): AuthorityDescription;
}

/** A CA as events name it. */
export interface AuthorityDescription {
  readonly subject: string;
  /** SHA-256 of its certificate. */
  readonly fingerprint: string;
  /** When the first certificate of its chain expires, RFC 3339 UTC. */
  readonly expiresAt: string;
}

export interface AuthorityUse {
  /** Those for which it must be able to sign. */
  readonly addresses: readonly string[];
  readonly now: Date;
  /** Set where a certificate alone makes a server a member, since servers would then admit whatever the root has signed. */
  readonly mustBeRoot: boolean;
  /** The present CAs, PEM, where servers trust no CA's issuers. The new one may then be neither above nor below them in a chain. */
  readonly apartFrom?: string;
  /** The key of the CA that it replaces. */
  readonly replacedKey?: string;
}

/** Its message says why, and what to do. */
export class AuthorityRefused extends Error {
  override readonly name = 'AuthorityRefused';
}

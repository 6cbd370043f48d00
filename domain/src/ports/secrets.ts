/**
 * Secrets at rest, encrypted. A reference such as `cluster/<id>/superuser` may stand in facts, histories and logs;
 * the value never.
 *
 * A secret has a current value and, while it is being replaced, a next one: servers learn the next one first, and clients are
 * given it when all servers accept it.
 */
export interface Secrets {
  /** Returns the secret; creates it when there is none, by `make` or from a cryptographic source. Safe under concurrent callers. */
  ensure(reference: string, make?: () => Promise<string>): Promise<string>;
  /** Stores a secret that somebody has brought; it replaces the current value and discards a next one. */
  put(reference: string, value: string): Promise<void>;
  /** The current value. Throws SecretNotFound. */
  get(reference: string): Promise<string>;
  /** The value that will replace the current one; created at the first call, the same until it is activated. Throws SecretNotFound. */
  prepareNext(reference: string): Promise<string>;
  /** Makes the next value the current one. Does nothing when there is none, so that it can be repeated. */
  activateNext(reference: string): Promise<void>;
  /** Removes all secrets whose reference starts so. */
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
  /** Who it is for, as people read it. */
  readonly name: string;
  /** IP addresses and DNS names by which clients reach the server. */
  readonly addresses: readonly string[];
  readonly issuedAt: Date;
  readonly expiresAt: Date;
}

/** Makes X.509 certificates. Keeps nothing. */
export interface CertificateIssuer {
  /** An authority of its own, which signs certificates of servers and nothing else. */
  makeAuthority(request: Omit<CertificateRequest, 'addresses'>): Promise<Identity>;
  /** A new key for a server or client, with a certificate that the authority has signed. */
  issue(authority: Identity, request: CertificateRequest): Promise<Identity>;
}

import type { PublicCertificate } from '../cluster/cluster.shape.js';
import type { Identity } from './secrets.js';

/** The certificate is followed by its intermediate ones. */
export type PublicIdentity = Identity & PublicCertificate;

/** The CA that the installation's settings name. */
export interface AcmeAuthority {
  /** Tells one CA's certificates from another's. */
  readonly directory: string;
  /** Proves control of the name, and returns a new key with its certificate. Each call counts against the CA's rate limits. Throws AcmeFailed. */
  order(name: string): Promise<PublicIdentity>;
}

/** Only `acme-unreachable` is worth another try soon. */
export class AcmeFailed extends Error {
  override readonly name = 'AcmeFailed';
  constructor(
    readonly code: 'acme-unreachable' | 'acme-rate-limited' | 'acme-refused' | 'dns-hook-failed',
    message: string,
  ) {
    super(message);
  }
}

// Replacing a cluster's CA. Its secret holds the signing key, that key's certificate chain, and then any further certificates that are trusted.
import type { AuthorityDescription, Identity } from '../ports/secrets.js';
import { secretPrefix, type WithPasswordRotation } from './logins.js';

/** A CA that clients are given beside the present one, and that signs nothing yet. */
export interface NextAuthority extends AuthorityDescription {
  readonly reference: string;
}

interface WithAuthority {
  readonly authority?: AuthorityDescription;
  readonly nextAuthority?: NextAuthority;
}

/** With an empty operation id, the prefix of all. */
export const nextAuthorityReference = (clusterId: string, operationId: string): string => `${secretPrefix(clusterId)}next-authority/${operationId}`;

/** Every server must have reached one stage before any gets the next. Then any two servers accept each other at all times. */
export type AuthorityStage = 'trusted' | 'signing' | 'sole';

/** The cluster's CA once the next one has reached a stage. Repeating a stage, or going back to an earlier one, drops nothing that a server still needs. */
export const authorityAtStage = (present: Identity, next: Identity, stage: AuthorityStage): Identity => {
  if (stage === 'sole') return next;
  const [signer, other] = stage === 'trusted' ? [present, next] : [next, present];
  const certificates = [signer, other].flatMap(({ certificate }) => certificate.split(/(?=-----BEGIN CERTIFICATE-----)/));
  return { key: signer.key, certificate: [...new Set(certificates)].join('') };
};

/** Changes whenever a connection that is kept for long must read the CA or the superuser's password again. */
export const trustVersionOf = ({ authority, nextAuthority, passwordRotation }: WithAuthority & WithPasswordRotation): string =>
  [authority?.fingerprint, nextAuthority?.fingerprint, passwordRotation?.id].join();

/** The cluster once its next CA is the only one. */
export const withAuthorityReplaced = <C extends WithAuthority>(cluster: C): C => {
  const { nextAuthority, ...rest } = cluster;
  if (nextAuthority === undefined) return cluster;
  const { reference: _, ...authority } = nextAuthority;
  return { ...rest, authority } as C;
};

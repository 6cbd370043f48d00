// A public CA's certificate for a cluster's DNS name. Only the pool shows it: see decision 0180.
import { RENEWED_AT } from './certificates.js';
import type { ClusterShape, PublicCertificate } from './cluster.shape.js';
import { secretPrefix } from './logins.js';

/** The keys and certificates for the name that the pool shows, and for the name that was ordered last. */
export const publicCertificateReference = (clusterId: string): string => `${secretPrefix(clusterId)}public-certificate`;

/** From 0 when it was issued to 1 when it expires. CAs choose the lifetime, from days to months. */
export const shareOfLifetime = ({ issuedAt, expiresAt }: PublicCertificate, now: Date): number =>
  (now.getTime() - Date.parse(issuedAt)) / (Date.parse(expiresAt) - Date.parse(issuedAt));

export const isDueForRenewal = (certificate: PublicCertificate, now: Date): boolean => shareOfLifetime(certificate, now) >= RENEWED_AT;

/** Reports whether the pool shows a public certificate that is old, or is for another name than the cluster's. */
export const needsPublicCertificate = ({ pool, endpointOnNodes }: Pick<ClusterShape, 'pool' | 'endpointOnNodes'>, now: Date): boolean => {
  const shown = pool?.publicCertificate;
  return shown !== undefined && (isDueForRenewal(shown, now) || shown.name !== endpointOnNodes?.dnsName);
};

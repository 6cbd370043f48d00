import { X509Certificate } from 'node:crypto';

/** Text around the certificates is ignored. Throws if one of them is damaged. */
export const certificatesIn = (pem: string): X509Certificate[] =>
  (pem.match(/-----BEGIN CERTIFICATE-----[^-]*-----END CERTIFICATE-----/g) ?? []).map((each) => new X509Certificate(each));

export const isRoot = (certificate: X509Certificate): boolean => certificate.subject === certificate.issuer && certificate.verify(certificate.publicKey);

/** The chain of a cluster's CA, from the certificate that signs to its root. What follows that is only trusted. */
export const chainIn = (pem: string): X509Certificate[] => {
  const all = certificatesIn(pem);
  return all.slice(0, all.findIndex(isRoot) + 1);
};

/** When the first certificate of that chain expires. */
export const expiryOf = (pem: string): Date | undefined => {
  const times = chainIn(pem).map(({ validTo }) => Date.parse(validTo));
  return times.length === 0 ? undefined : new Date(Math.min(...times));
};

/** The CAs that sign servers' certificates, without their issuers, under which other servers have certificates too. */
export const signersIn = (pem: string): string[] => {
  const all = certificatesIn(pem);
  const intermediates = all.filter((each) => !isRoot(each));
  return all.filter((each) => !intermediates.some((below) => below.issuer === each.subject && below.verify(each.publicKey))).map(String);
};

import { createPrivateKey, randomBytes, webcrypto, X509Certificate } from 'node:crypto';
import { isIP } from 'node:net';
// Needed by the library's own dependencies, before it is loaded.
import 'reflect-metadata';
import { AuthorityRefused, type AuthorityDescription, type AuthorityUse, type CertificateIssuer, type CertificateRequest, type Identity } from '@holdfast/domain';
import * as x509 from '@peculiar/x509';
import { chainIn, expiryOf, signersIn } from './chain.js';
import { algorithmOf, nameOf, readAuthority, requireAccepted } from './imported-authority.js';

export { expiryOf, signersIn };

const KEYS = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' } as const;
/** Certificates are backdated, so that they are already valid on a machine whose clock is behind. */
const CLOCK_SKEW_MS = 60 * 60_000;

const { subtle } = webcrypto;

/** Keys on the curve P-256, which every TLS library of the last ten years takes and which are made within a millisecond. */
export class X509Issuer implements CertificateIssuer {
  async makeAuthority({ name, issuedAt, expiresAt }: Omit<CertificateRequest, 'addresses'>): Promise<Identity> {
    const keys = await subtle.generateKey(KEYS, true, ['sign', 'verify']);
    const certificate = await x509.X509CertificateGenerator.createSelfSigned({
      ...common(name, issuedAt, expiresAt),
      // In place of `subject`. Java refuses certificates whose issuer has no name.
      name: [{ CN: [name] }],
      keys,
      extensions: [
        new x509.BasicConstraintsExtension(true, 0, true),
        new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyCertSign | x509.KeyUsageFlags.cRLSign, true),
        await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
      ],
    });
    return { key: await pemOf(keys.privateKey), certificate: `${certificate.toString('pem')}\n` };
  }

  async issue(authority: Identity, { name, addresses, issuedAt, expiresAt }: CertificateRequest): Promise<Identity> {
    const signer = new x509.X509Certificate(new X509Certificate(authority.certificate).toString());
    const [keys, signingKey] = await Promise.all([subtle.generateKey(KEYS, true, ['sign', 'verify']), readKey(authority.key)]);
    const certificate = await x509.X509CertificateGenerator.create({
      ...common(name, issuedAt, expiresAt),
      issuer: signer.subjectName,
      publicKey: keys.publicKey,
      signingKey,
      signingAlgorithm: algorithmOf(createPrivateKey(authority.key)),
      extensions: [
        new x509.BasicConstraintsExtension(false, undefined, true),
        new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
        // Servers of a cluster are each other's clients.
        new x509.ExtendedKeyUsageExtension([x509.ExtendedKeyUsage.serverAuth, x509.ExtendedKeyUsage.clientAuth]),
        new x509.SubjectAlternativeNameExtension(addresses.flatMap(alternativeNames)),
        await keyIdentifierOf(signer),
      ],
    });
    // For clients that know only the root.
    const intermediates = chainIn(authority.certificate).slice(0, -1);
    return { key: await pemOf(keys.privateKey), certificate: `${certificate.toString('pem')}\n${intermediates.join('')}` };
  }

  async importAuthority(given: Identity, { addresses, now, mustBeRoot, apartFrom = '', replacedKey }: AuthorityUse): Promise<Identity> {
    const authority = readAuthority(given, now);
    if (replacedKey !== undefined && createPrivateKey(replacedKey).equals(createPrivateKey(authority.key))) {
      throw new AuthorityRefused('It has the key of the present CA, so all former certificates would stay valid. Have it issued for a new key.');
    }
    if (mustBeRoot && chainIn(authority.certificate).length > 1) {
      throw new AuthorityRefused('Members of this cluster would admit any server that has a certificate under the same root. Use a root CA of its own.');
    }
    const together = signersIn(apartFrom + authority.certificate);
    if ([apartFrom, authority.certificate].flatMap(signersIn).some((signer) => !together.includes(signer))) {
      throw new AuthorityRefused('One of the cluster’s CAs is above or below it in a chain. First change to a CA that Holdfast makes, and then to this one.');
    }
    const trial = await this.issue(authority, { name: 'trial', addresses, issuedAt: now, expiresAt: new Date(now.getTime() + CLOCK_SKEW_MS) });
    await requireAccepted(trial, authority.certificate, addresses);
    return authority;
  }

  describe({ certificate }: Identity): AuthorityDescription {
    const own = new X509Certificate(certificate);
    return { subject: nameOf(own), fingerprint: own.fingerprint256, expiresAt: (expiryOf(certificate) ?? new Date(own.validTo)).toISOString() };
  }
}

/** Another CA's software may have derived its identifier differently. */
const keyIdentifierOf = async (signer: x509.X509Certificate): Promise<x509.Extension> => {
  const own = signer.getExtension(x509.SubjectKeyIdentifierExtension);
  return own === null ? x509.AuthorityKeyIdentifierExtension.create(signer.publicKey) : new x509.AuthorityKeyIdentifierExtension(own.keyId);
};

/** In DER: the signature algorithm ecdsa-with-SHA256, followed by an empty issuer. */
const EMPTY_ISSUER = Buffer.from('06082a8648ce3d0403023000', 'hex');

/** Java cannot parse such a certificate. */
export const hasNamelessIssuer = (pem: string): boolean =>
  pem.split(/-----.*?-----/).some((text) => Buffer.from(text, 'base64').includes(EMPTY_ISSUER));

/** Clients of PostgreSQL before 15 look for an address among the names only (https://www.postgresql.org/docs/15/release-15.html, "Allow IP address matching"). */
const alternativeNames = (value: string): { type: 'dns' | 'ip'; value: string }[] => [...(isIP(value) === 0 ? [] : [{ type: 'ip' as const, value }]), { type: 'dns', value }];

/** A serial number is positive and has at most 20 bytes (RFC 5280, section 4.1.2.2). */
const common = (name: string, issuedAt: Date, expiresAt: Date) => ({
  serialNumber: `01${randomBytes(16).toString('hex')}`,
  subject: [{ CN: [name] }],
  notBefore: new Date(issuedAt.getTime() - CLOCK_SKEW_MS),
  notAfter: expiresAt,
  signingAlgorithm: KEYS,
});

const pemOf = async (key: webcrypto.CryptoKey): Promise<string> =>
  createPrivateKey({ key: Buffer.from(await subtle.exportKey('pkcs8', key)), format: 'der', type: 'pkcs8' }).export({ format: 'pem', type: 'pkcs8' }).toString();

const readKey = (pem: string): Promise<webcrypto.CryptoKey> =>
  subtle.importKey('pkcs8', createPrivateKey(pem).export({ format: 'der', type: 'pkcs8' }), algorithmOf(createPrivateKey(pem)), false, ['sign']);

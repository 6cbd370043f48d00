// Checks a CA that a user brings, before any server or client depends on it.
import { createPrivateKey, type KeyObject, type X509Certificate } from 'node:crypto';
import { duplexPair } from 'node:stream';
import { connect, createServer } from 'node:tls';
import { AuthorityRefused, DAY_MS, type Identity } from '@holdfast/domain';
import { certificatesIn, isRoot } from './chain.js';

/** Leaves time to replace it again. */
const VALID_DAYS_MIN = 30;
const RSA_BITS_MIN = 2048;
/** WebCrypto's names, by OpenSSL's. */
const CURVES: Readonly<Record<string, string>> = { prime256v1: 'P-256', secp384r1: 'P-384', secp521r1: 'P-521' };

export interface SigningAlgorithm {
  readonly name: string;
  readonly hash: string;
  readonly namedCurve?: string;
}

/** Only kinds of keys that all database clients accept. Throws AuthorityRefused for others. */
export const algorithmOf = ({
  asymmetricKeyType: type,
  asymmetricKeyDetails: { modulusLength = 0, namedCurve: curve = '' } = {},
}: KeyObject): SigningAlgorithm => {
  if (type === 'rsa' && modulusLength >= RSA_BITS_MIN) return { name: 'RSASSA-PKCS1-v1_5', hash: 'SHA-256' };
  const namedCurve = CURVES[curve];
  if (namedCurve !== undefined) return { name: 'ECDSA', namedCurve, hash: 'SHA-256' };
  throw new AuthorityRefused(`The key is not supported. Use RSA with at least ${RSA_BITS_MIN} bits, or ECDSA on P-256, P-384 or P-521.`);
};

/** Returns the key, and its chain from its own certificate to the root. The given order does not matter. Throws AuthorityRefused. */
export const readAuthority = (given: Identity, now: Date): Identity => {
  const key = readKey(given.key);
  algorithmOf(key);
  const all = readCertificates(given.certificate);
  const own = all.find((each) => each.checkPrivateKey(key));
  if (own === undefined) throw new AuthorityRefused('No certificate in the file belongs to the key. Give the certificate that was issued for this key.');
  const chain = [own];
  for (let last = own; !isRoot(last); chain.push(last)) {
    const issuer = all.find((each) => !chain.includes(each) && each.subject === last.issuer && last.verify(each.publicKey));
    if (issuer === undefined) throw new AuthorityRefused(`The file lacks the issuer of ${nameOf(last)}. Add the whole chain, including the root.`);
    last = issuer;
  }
  for (const each of chain) requireUsable(each, now);
  return { key: key.export({ format: 'pem', type: 'pkcs8' }).toString(), certificate: chain.map(String).join('') };
};

export const nameOf = ({ subject }: X509Certificate): string => (subject as string | undefined)?.replaceAll('\n', ', ') ?? 'a certificate without a name';

const readKey = (pem: string): KeyObject => {
  if (pem.includes('ENCRYPTED')) throw new AuthorityRefused('The key has a passphrase. Remove it with: openssl pkey -in FILE -out NEW');
  try {
    return createPrivateKey(pem);
  } catch (cause) {
    throw new AuthorityRefused('The key cannot be read. Give a private key in PEM format, and check that the two files are not swapped.', { cause });
  }
};

const readCertificates = (pem: string): X509Certificate[] => {
  try {
    return certificatesIn(pem);
  } catch (cause) {
    throw new AuthorityRefused('A certificate in the file is damaged. Check it with: openssl storeutl -noout -text FILE', { cause });
  }
};

const requireUsable = (certificate: X509Certificate, now: Date): void => {
  const [name, from, until] = [nameOf(certificate), new Date(certificate.validFrom), new Date(certificate.validTo)];
  if (!certificate.ca) throw new AuthorityRefused(`${name} cannot sign certificates. It needs the basic constraint CA:TRUE and the key usage keyCertSign.`);
  if (from > now) throw new AuthorityRefused(`${name} is not valid before ${from.toISOString()}. Try again then.`);
  if (until.getTime() - now.getTime() < VALID_DAYS_MIN * DAY_MS) {
    throw new AuthorityRefused(
      `${name} ${until < now ? 'expired' : 'expires'} at ${until.toISOString()}. Give a CA that lasts ${VALID_DAYS_MIN} days or more.`,
    );
  }
};

/** Shakes hands in memory, so that OpenSSL judges the chain's constraints on names, length and usage. Throws AuthorityRefused. */
export const requireAccepted = (server: Identity, authority: string, names: readonly string[]): Promise<void> =>
  new Promise((resolve, reject) => {
    const [near, far] = duplexPair();
    const end = (error?: Error): void => {
      for (const side of [near, far]) side.destroy();
      if (error === undefined) return resolve();
      const detail = `Clients would refuse its certificates for ${names.join(', ')}: ${error.message}.`;
      reject(new AuthorityRefused(`${detail} Check the constraints of the CA and its issuers.`, { cause: error }));
    };
    createServer({ key: server.key, cert: server.certificate }).on('tlsClientError', end).emit('connection', far);
    connect({ socket: near, ca: authority, checkServerIdentity: () => undefined }, () => end()).on('error', end);
  });

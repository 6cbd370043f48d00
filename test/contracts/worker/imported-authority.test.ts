// CAs that OpenSSL has made are imported, and OpenSSL verifies what is signed with them.
import { execFileSync } from 'node:child_process';
import { createPrivateKey } from 'node:crypto';
import { mkdtempSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DAY_MS, type AuthorityUse, type Identity } from '@holdfast/domain';
import { signersIn, X509Issuer } from '@holdfast/infra/certificates';
import { AuthorityWatch } from '../../../services/worker/src/background/alerts/authority-watch.js';
import { companyCa } from '../../support/company-ca.js';

const issuer = new X509Issuer();
const inDays = (days: number): Date => new Date(Date.now() + days * DAY_MS);
const root = companyCa('Root', { key: 'rsa:2048', days: 3650 });
const middle = companyCa('Middle', { issuer: root, days: 200 });
const databases = companyCa('Databases', { issuer: middle });
const under = (wanted: Parameters<typeof companyCa>[1]): Identity => withChain(companyCa('Databases', { issuer: root, ...wanted }), root);
const withChain = (own: Identity, ...others: Identity[]): Identity => ({ ...own, certificate: [own, ...others].map((each) => each.certificate).join('') });
const whole = withChain(databases, middle, root);

const imported = (given: Identity, use: Partial<AuthorityUse> = {}): Promise<Identity> =>
  issuer.importAuthority(given, { addresses: ['10.0.0.5', 'db.example.org'], now: inDays(0.001), mustBeRoot: false, ...use });

it.each<[string, Identity]>([
  ['two intermediates', whole],
  ['RSA', under({ key: 'rsa:2048' })],
  ['a key identifier of its own', under({ extensions: ['subjectKeyIdentifier=0102030405'] })],
  ['constraints that allow the addresses', under({ extensions: ['nameConstraints=critical,permitted;IP:10.0.0.0/255.0.0.0'] })],
])('signs with a CA with %s, for clients that know only the root', async (_, given) => {
  const server = await issuer.issue(await imported(given), { name: 'shop-1', addresses: ['10.0.0.5'], issuedAt: new Date(), expiresAt: inDays(1) });
  const cwd = mkdtempSync(join(tmpdir(), 'verify-'));
  writeFileSync(join(cwd, 'root.pem'), root.certificate);
  writeFileSync(join(cwd, 'server.pem'), server.certificate);
  const verify = 'verify -CAfile root.pem -untrusted server.pem -purpose sslserver -verify_ip 10.0.0.5 server.pem';
  expect(execFileSync('openssl', verify.split(' '), { cwd, encoding: 'utf8' })).toBe('server.pem: OK\n');
});

it.each<[string, Identity]>([
  ['the wrong order', { ...databases, certificate: root.certificate + databases.certificate + middle.certificate }],
  ['a certificate too many', withChain(databases, companyCa('Other'), middle, root, root)],
  ['CRLF', { key: whole.key.replaceAll('\n', '\r\n'), certificate: whole.certificate.replaceAll('\n', '\r\n') }],
  ['a byte order mark', { key: `\ufeff${whole.key}`, certificate: `\ufeff${whole.certificate}` }],
  ['text between the certificates', { ...whole, certificate: whole.certificate.replaceAll('-----BEGIN', 'Bag Attributes\n-----BEGIN') }],
  ['a key in the traditional format', { ...whole, key: String(createPrivateKey(whole.key).export({ format: 'pem', type: 'sec1' })) }],
])('takes files with %s', async (_, given) => {
  expect(await imported(given)).toEqual(whole);
});

const encryptedKey = String(createPrivateKey(whole.key).export({ format: 'pem', type: 'pkcs8', cipher: 'aes-256-cbc', passphrase: 'secret' }));
const last = companyCa('Last', { issuer: root, basicConstraints: 'CA:TRUE,pathlen:0' });

it.each<[string, string, Identity, Partial<AuthorityUse>?]>(
  [
    ['another key', 'belongs to the key', { ...whole, key: companyCa('Other').key }],
    ['no key', 'key cannot be read', { ...whole, key: whole.certificate }],
    ['an encrypted key', 'passphrase', { ...whole, key: encryptedKey }],
    ['a short key', 'not supported', under({ key: 'rsa:1024' })],
    ['an Ed25519 key', 'not supported', under({ key: 'ed25519' })],
    ['a damaged certificate', 'damaged', { ...whole, certificate: whole.certificate.replace(/\n.*\n/, '\n') }],
    ['no root', 'lacks the issuer of O=Example, CN=Middle', withChain(databases, middle)],
    ['another root of the same name', 'lacks the issuer', withChain(databases, middle, companyCa('Root'))],
    ['an expired issuer', 'CN=Middle expired', whole, { now: inDays(201) }],
    ['little time left', '30 days or more', under({ days: 10 })],
    ['a later start', 'not valid before', whole, { now: inDays(-1) }],
    ['a server’s certificate', 'cannot sign', under({ basicConstraints: 'CA:FALSE' })],
    ['the wrong key usage', 'cannot sign', under({ keyUsage: 'digitalSignature' })],
    ['another extended usage', 'Clients would refuse', under({ extensions: ['extendedKeyUsage=emailProtection'] })],
    ['constraints that exclude an address', 'Clients would refuse', under({ extensions: ['nameConstraints=critical,permitted;DNS:example.com'] })],
    ['an issuer that allows no CA', 'Clients would refuse', withChain(companyCa('Databases', { issuer: last }), last, root)],
    ['a shared root, for a group', 'root CA of its own', whole, { mustBeRoot: true }],
    ['the present one above it', 'above or below', whole, { apartFrom: root.certificate }],
    ['the key of the present one', 'key of the present CA', whole, { replacedKey: whole.key }],
    ['the present one below it', 'above or below', root, { apartFrom: whole.certificate }],
  ].map(([name, cause, given, use = {}]) => [name, cause, given, use] as never),
)('refuses a CA with %s', async (_, cause, given, use) => {
  await expect(imported(given, use)).rejects.toMatchObject({ name: 'AuthorityRefused', message: expect.stringContaining(cause) });
});

it('takes a CA beside the present one, and tells both from their issuers', async () => {
  const [sibling, own] = [companyCa('Sibling', { issuer: middle }), companyCa('Own')];
  await imported(withChain(sibling, middle, root), { apartFrom: whole.certificate });
  expect(signersIn(withChain(whole, sibling, own).certificate)).toEqual([databases, sibling, own].map(({ certificate }) => certificate));
});

it('warns before the first certificate of the chain expires, until the CA is replaced', async () => {
  let stored = whole;
  const warn = (problem: unknown): void => expect(problem).toBeUndefined();
  const watch = new AuthorityWatch({ get: async () => stored.key + stored.certificate }, { warn });
  expect(await watch.among(['shop'], inDays(130))).toEqual([]);
  expect(await watch.among(['shop'], inDays(150))).toEqual(['shop']);
  expect(watch.of('shop')).toEqual({ authorityExpiresAt: issuer.describe(withChain(middle, root)).expiresAt });
  stored = root;
  expect(await watch.among(['shop'], inDays(150))).toEqual([]);
});

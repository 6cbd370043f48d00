// Orders from the real Pebble, which validates against a real DNS server that the manual's hook updates.
import { randomBytes, X509Certificate } from 'node:crypto';
import { Resolver } from 'node:dns/promises';
import { once } from 'node:events';
import { readFile, writeFile } from 'node:fs/promises';
import { createServer as createProxy } from 'node:http';
import { createServer } from 'node:https';
import { type AddressInfo, connect } from 'node:net';
import { join } from 'node:path';
import { AcmeClient } from '@holdfast/infra/acme';
import { X509Issuer } from '@holdfast/infra/certificates';
import { ProgramDnsHook } from '@holdfast/infra/dns';
import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import { readAcmeSettings, type AcmeSettings } from '../../../infra/src/configuration/acme.js';
import { MemorySecrets } from '../../simulation/control-plane/secrets.js';
import { prepareAcmeServer, type AcmeServer } from '../../support/acme-server.js';
import { ZONE } from '../../support/dns-server.js';

const NAME = `shop.${ZONE}`;
jest.setTimeout(120_000);

let server: AcmeServer;

beforeAll(async () => void (server = await prepareAcmeServer()), 300_000);
afterAll(() => server?.stop());

const clientOf = (changes: Partial<AcmeSettings> = {}, secrets = new MemorySecrets(), program = server.env.HOLDFAST_DNS_HOOK): AcmeClient =>
  new AcmeClient({ settings: { ...readAcmeSettings(server.env, Error)!, ...changes }, secrets, hook: new ProgramDnsHook({ program }) });

const written = async (name: string, text: string): Promise<string> => {
  await writeFile(join(server.folder, name), text, { mode: 0o755 });
  return join(server.folder, name);
};

it('gets a chain for a new key each time, with one account, and leaves no record in the zone', async () => {
  const root = new X509Certificate(await server.start({ validitySeconds: 3_600 }));
  const secrets = new MemorySecrets();
  const client = clientOf({ email: 'dba@example.org' }, secrets);
  const [first, second] = [await client.order(NAME), await client.order(NAME)];
  const [leaf, issuer] = first.certificate.split(/(?=-----BEGIN)/).map((pem) => new X509Certificate(pem));
  expect([leaf!.subjectAltName, leaf!.verify(issuer!.publicKey), issuer!.verify(root.publicKey)]).toEqual([`DNS:${NAME}`, true, true]);
  expect((Date.parse(first.expiresAt) - Date.parse(first.issuedAt)) / 60_000).toBeCloseTo(60, 0);
  expect(second.key).not.toBe(first.key);
  expect(secrets.values.size).toBe(1);
  const resolver = new Resolver();
  resolver.setServers([`127.0.0.1:${server.dns.env['DNS_PORT']}`]);
  await expect(resolver.resolveTxt(`_acme-challenge.${NAME}`)).rejects.toMatchObject({ code: 'ENOTFOUND' });

  // A CA that has lost the account gets it again.
  await server.start();
  expect(await client.order(NAME)).toMatchObject({ name: NAME });
  // Both use the same library of X.509.
  await new X509Issuer().makeAuthority({ name: 'after', issuedAt: new Date(), expiresAt: new Date(first.expiresAt) });
});

it('reaches a server at an IP address through a proxy', async () => {
  await server.start();
  const asked = new Set<string>();
  const proxy = createProxy().on('connect', ({ url = '' }, socket) => {
    asked.add(url);
    const onward = connect(Number(url.split(':')[1]), '127.0.0.1', () => socket.write('HTTP/1.1 200 OK\r\n\r\n'));
    for (const each of [socket, onward]) each.on('error', () => each.destroy());
    socket.pipe(onward).pipe(socket);
  });
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  const env = jest.replaceProperty(process, 'env', {
    ...process.env,
    https_proxy: `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`,
    no_proxy: '',
    NO_PROXY: '',
  });
  try {
    expect(await clientOf().order(NAME)).toMatchObject({ name: NAME });
    expect([...asked]).toEqual([expect.stringMatching(/^127\.0\.0\.1:/)]);
  } finally {
    env.restore();
    proxy.close();
  }
});

it('binds an external account only to register, and refuses without a binding or with a wrong one', async () => {
  const key = randomBytes(32).toString('base64url');
  await server.start({ bindings: { ours: key } });
  const bound = async (text: string): Promise<Partial<AcmeSettings>> => ({ binding: { keyId: 'ours', keyFile: await written('binding', text) } });
  await expect(clientOf().order(NAME)).rejects.toMatchObject({ code: 'acme-refused', message: expect.stringContaining('HOLDFAST_ACME_EAB_KEY_ID') });
  const wrong = await bound(randomBytes(32).toString('base64url'));
  await expect(clientOf(wrong).order(NAME)).rejects.toMatchObject({ code: 'acme-refused' });
  const secrets = new MemorySecrets();
  await clientOf(await bound(`${key}\r\n`), secrets).order(NAME);
  expect(await clientOf(await bound('spent'), secrets).order(NAME)).toMatchObject({ name: NAME });
});

it.each([
  ['refuses the action', 'exit 2', 'dns-hook-failed'],
  ['ignores the action', 'exit 0', 'acme-refused'],
])('says what an older hook lacks that %s, and never gives it the cluster’s own name', async (_, ending, code) => {
  await server.start();
  const calls = await written('calls', '');
  const hook = await written('older-hook', `#!/bin/sh\necho "$1 $2" >> ${calls}\n${ending}\n`);
  await expect(clientOf({}, undefined, hook).order(NAME)).rejects.toMatchObject({ code, message: expect.stringContaining('must know set-txt') });
  expect(await readFile(calls, 'utf8')).toBe(`set-txt _acme-challenge.${NAME}\nremove-txt _acme-challenge.${NAME}\n`);
});

it('tells a CA that is away, and trusts none whose certificate it cannot verify', async () => {
  await server.start();
  await expect(clientOf({ caFile: undefined }).order(NAME)).rejects.toMatchObject({ code: 'acme-unreachable', message: expect.stringContaining('verify') });
  await server.halt();
  await expect(clientOf().order(NAME)).rejects.toMatchObject({ code: 'acme-unreachable', message: expect.stringContaining('ECONNREFUSED') });
});

// Pebble has no rate limits.
it('neither sleeps through a rate limit, nor asks again before it ends', async () => {
  const identity = await readFile(join(server.folder, 'https.pem'));
  let requests = 0;
  const limited = createServer({ key: identity, cert: identity }, (_, response) => {
    requests += 1;
    response.writeHead(429, { 'retry-after': '86400', 'content-type': 'application/problem+json', connection: 'close' });
    response.end(JSON.stringify({ type: 'urn:ietf:params:acme:error:rateLimited', detail: 'too many certificates' }));
  }).listen(0, '127.0.0.1');
  try {
    await once(limited, 'listening');
    const client = clientOf({ directory: `https://127.0.0.1:${(limited.address() as AddressInfo).port}/dir` });
    const refusal = { code: 'acme-rate-limited', message: expect.stringMatching(/too many certificates\. Try again after 20/) };
    await expect(client.order(NAME)).rejects.toMatchObject(refusal);
    await expect(client.order(NAME)).rejects.toMatchObject(refusal);
    expect(requests).toBe(1);
  } finally {
    limited.close();
  }
});

it('has no CA by default, and refuses settings that cannot work', () => {
  expect(readAcmeSettings({ HOLDFAST_ACME_EMAIL: 'dba@example.org' }, Error)).toBeUndefined();
  const wrong = [
    ...['letsencrypt', 'http://127.0.0.1/dir', 'https://user:password@127.0.0.1/dir'].map((url) => ({ HOLDFAST_ACME_DIRECTORY: url })),
    ...[{ HOLDFAST_ACME_EMAIL: 'nobody' }, { HOLDFAST_ACME_CA_FILE: 'ca.pem' }, { HOLDFAST_ACME_EAB_KEY_ID: 'ours' }, { HOLDFAST_ACME_EAB_KEY_FILE: '/key' }],
  ];
  for (const changes of wrong) expect(() => readAcmeSettings({ ...server.env, ...changes }, Error)).toThrow(Object.keys(changes)[0]);
});

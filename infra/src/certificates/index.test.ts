import { X509Certificate } from 'node:crypto';
import { connect, createServer, type TLSSocket } from 'node:tls';
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { describe, expect, it } from '@jest/globals';
import type { Identity } from '@holdfast/domain';
import { X509Issuer } from './index.js';

const issuer = new X509Issuer();
const DAY_MS = 24 * 60 * 60_000;
const now = new Date();
const later = new Date(now.getTime() + DAY_MS);
const authorityOf = (name: string): Promise<Identity> => issuer.makeAuthority({ name, issuedAt: now, expiresAt: later });

/** What a client finds that connects to a server with this certificate; `authorized` when it is content. */
const greet = async (server: Identity, authority: Identity, host: string): Promise<string> => {
  const listener = createServer({ key: server.key, cert: server.certificate }, (socket) => socket.end()).listen(0, '127.0.0.1');
  await once(listener, 'listening');
  const { port } = listener.address() as AddressInfo;
  const client: TLSSocket = connect({ port, host, ca: authority.certificate });
  try {
    await once(client, 'secureConnect');
    return 'authorized';
  } catch (error) {
    return (error as NodeJS.ErrnoException).code ?? String(error);
  } finally {
    client.destroy();
    listener.close();
  }
};

describe('certificates of an authority', () => {
  it('are accepted by clients that know the authority, for the addresses they bear, until they expire', async () => {
    const [ours, another] = await Promise.all([authorityOf('Holdfast shop'), authorityOf('Holdfast shop')]);
    const issue = (address: string, expiresAt = later): Promise<Identity> => issuer.issue(ours, { name: 'pg-3f9a1c', addresses: ['fd00::1', 'db.example.org', address], issuedAt: new Date(now.getTime() - DAY_MS), expiresAt });
    const server = await issue('127.0.0.1');
    expect(await greet(server, ours, '127.0.0.1')).toBe('authorized');
    expect(await greet(server, another, '127.0.0.1')).toMatch(/SIGNATURE|ISSUER/);
    expect(await greet(await issue('127.0.0.2'), ours, '127.0.0.1')).toBe('ERR_TLS_CERT_ALTNAME_INVALID');
    expect(await greet(await issue('127.0.0.1', new Date(now.getTime() - 1_000)), ours, '127.0.0.1')).toBe('CERT_HAS_EXPIRED');
    expect(new X509Certificate(server.certificate)).toMatchObject({ subject: 'CN=pg-3f9a1c', ca: false, subjectAltName: 'IP Address:FD00:0:0:0:0:0:0:1, DNS:fd00::1, DNS:db.example.org, IP Address:127.0.0.1, DNS:127.0.0.1' });
  });

  it('cannot sign further ones', async () => {
    const ours = await authorityOf('Holdfast shop');
    const node = await issuer.issue(ours, { name: 'pg-3f9a1c', addresses: ['127.0.0.1'], issuedAt: now, expiresAt: later });
    const forged = await issuer.issue(node, { name: 'pg-3f9a1c', addresses: ['127.0.0.1'], issuedAt: now, expiresAt: later });
    expect(await greet({ ...forged, certificate: forged.certificate + node.certificate }, ours, '127.0.0.1')).not.toBe('authorized');
  });
});

describe('an authority', () => {
  it('has a name, without which Java refuses its certificates', async () => {
    expect(new X509Certificate((await authorityOf('Holdfast shop')).certificate).subject).toBe('CN=Holdfast shop');
  });
});

import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { createServer } from 'node:tls';
import { expect, it } from '@jest/globals';
import { X509Issuer } from '@holdfast/infra/certificates';
import { withSession } from './session.js';

/** The header of an error response in version 4 of the protocol. */
const headerOf = (bodyMib: number): Buffer => Buffer.of(0x84, 0, 0, 0, 0, bodyMib / 16, 0, 0, 0);

it.each([
  ['malformed', () => headerOf(0), /response is malformed/],
  ['too large', () => Buffer.concat([headerOf(1024), Buffer.alloc(65 * 1024 ** 2)]), /more than \d+ bytes/],
])(
  'fails only the session when a response is %s',
  async (_, response, message) => {
    const [issuer, address] = [new X509Issuer(), '127.0.0.1'];
    const period = { issuedAt: new Date(), expiresAt: new Date(Date.now() + 3_600_000) };
    const authority = await issuer.makeAuthority({ name: 'authority', ...period });
    const { key, certificate } = await issuer.issue(authority, { name: 'node', addresses: [address], ...period });
    const server = createServer({ key, cert: certificate }, (socket) =>
      socket.on('error', () => socket.destroy()).once('data', () => socket.write(response())),
    );
    await once(server.listen(0, address), 'listening');
    const node = { name: 'node', port: (server.address() as AddressInfo).port, machine: { address }, authority: authority.certificate };
    const session = withSession(node, { user: 'user', password: 'password' }, () => Promise.resolve());
    await expect(session.finally(() => server.close())).rejects.toThrow(message);
  },
  120_000,
);

import { once } from 'node:events';
import type { AddressInfo, Socket } from 'node:net';
import { createServer } from 'node:tls';
import { expect, it } from '@jest/globals';
import { X509Issuer } from '@holdfast/infra/certificates';
import { withSession, type Session } from './session.js';

/** The header of an error response in version 4 of the protocol. */
const headerOf = (bodyMib: number): Buffer => Buffer.of(0x84, 0, 0, 0, 0, bodyMib / 16, 0, 0, 0);

const inSession = async <T>(serve: (socket: Socket) => void, work: (session: Session) => Promise<T>): Promise<T> => {
  const [issuer, address] = [new X509Issuer(), '127.0.0.1'];
  const period = { issuedAt: new Date(), expiresAt: new Date(Date.now() + 3_600_000) };
  const authority = await issuer.makeAuthority({ name: 'authority', ...period });
  const { key, certificate } = await issuer.issue(authority, { name: 'node', addresses: [address], ...period });
  const server = createServer({ key, cert: certificate }, (socket) => serve(socket.on('error', () => socket.destroy())));
  await once(server.listen(0, address), 'listening');
  const node = { name: 'node', port: (server.address() as AddressInfo).port, machine: { address }, authority: authority.certificate };
  return withSession(node, { user: 'user', password: 'password' }, work).finally(() => server.close());
};

it.each([
  ['malformed', () => headerOf(0), /response is malformed/],
  ['too large', () => Buffer.concat([headerOf(1024), Buffer.alloc(65 * 1024 ** 2)]), /more than \d+ bytes/],
])(
  'fails only the session when a response is %s',
  async (_, response, message) => {
    const serve = (socket: Socket): Socket => socket.once('data', () => socket.write(response()));
    await expect(inSession(serve, () => Promise.resolve())).rejects.toThrow(message);
  },
  120_000,
);

const [READY, QUERY, RESULT] = [2, 7, 8];
const STATEMENT = 'SELECT * FROM paged';
const int = (value: number): Buffer => Buffer.of(value >> 24, value >> 16, value >> 8, value);
const name = (text: string): Buffer => Buffer.concat([Buffer.of(0, text.length), Buffer.from(text)]);
const cell = (text: string): Buffer => Buffer.concat([int(text.length), Buffer.from(text)]);

/** A page of equal rows with one text column. */
const pageOf = (rows: number, value: string, hasMore = false): Buffer => {
  const head = [int(2), int(hasMore ? 3 : 1), int(1), ...(hasMore ? [cell('next')] : [])];
  const column = [name('keyspace'), name('table'), name('release_version'), Buffer.of(0, 0x0d)];
  return Buffer.concat([...head, ...column, int(rows), Buffer.alloc(rows * (4 + value.length), cell(value))]);
};

/** A server that answers each run of STATEMENT with so many pages. */
const paging =
  (pages: number, rows: number, rowBytes: number) =>
  (socket: Socket): void => {
    let sent = 0;
    const resultOf = (query: Buffer): Buffer =>
      query.includes(STATEMENT) ? pageOf(rows, 'x'.repeat(rowBytes), ++sent % pages !== 0) : pageOf(query.includes('system.local') ? 1 : 0, '5.0.0');
    socket.on('data', (request: Buffer) => {
      const [opcode, body] = request[4] === QUERY ? [RESULT, resultOf(request)] : [READY, Buffer.alloc(0)];
      socket.write(Buffer.concat([Buffer.of(0x84, 0), request.subarray(2, 4), Buffer.of(opcode), int(body.length), body]));
    });
  };

const count = async (session: Session): Promise<number> => (await session.rows(STATEMENT)).length;

it('returns all pages, and limits each statement of a session by itself', async () => {
  expect(await inSession(paging(40, 1, 1024 ** 2), async (session) => [await count(session), await count(session)])).toEqual([40, 40]);
}, 120_000);

it.each([
  ['bytes in all pages', paging(65, 1, 1024 ** 2), /bytes for one statement/],
  ['rows in all pages', paging(101, 5000, 0), /rows for one statement/],
  ['rows in one page', paging(1, 500_001, 0), /rows in one response/],
])('fails a statement with too many %s', (_, serve, message) => expect(inSession(serve, count)).rejects.toThrow(message), 120_000);

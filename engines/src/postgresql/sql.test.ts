import { once } from 'node:events';
import { createServer, type AddressInfo } from 'node:net';
import { PasswordNotSent, withSession, withValues } from './sql.js';

describe('a statement with its values in it', () => {
  it('has them as literals, which nothing in them can end', () => {
    expect(withValues('select $2, $1, $1', ["it's", 7])).toBe("select '7', 'it''s', 'it''s'");
    expect(withValues('select $1', [null])).toBe('select null');
  });
  it('has arrays in the form that the server reads', () => {
    expect(withValues('select any($1)', [['a', 'b "c"', 'd\\e']])).toBe(`select any( E'{"a","b \\\\"c\\\\"","d\\\\\\\\e"}')`);
  });
});

/** AuthenticationCleartextPassword and AuthenticationMD5Password: https://www.postgresql.org/docs/current/protocol-message-formats.html */
const REQUESTS = { 'in clear': [82, 0, 0, 0, 8, 0, 0, 0, 3], 'as MD5': [82, 0, 0, 0, 12, 0, 0, 0, 5, 1, 2, 3, 4] };

/** AuthenticationOk and ReadyForQuery. */
const WELCOME = [82, 0, 0, 0, 8, 0, 0, 0, 0, 90, 0, 0, 0, 5, 73];
/** The beginning of a row of 2 GB. */
const ENDLESS_ROW = [68, 127, 255, 255, 255];

/** The server runs in this process, so a pause of the process must not count as its silence. */
const PATIENT = { connectTimeoutMs: 60_000 };

describe('another program on the port of a server', () => {
  it('cannot use up the memory with an answer that never ends', async () => {
    const server = createServer((socket) => {
      const send = (): void => void (socket.destroyed || socket.write(Buffer.alloc(1024 * 1024), send));
      socket.on('error', () => undefined);
      socket.once('data', () => {
        socket.write(Buffer.from(WELCOME));
        socket.once('data', () => socket.write(Buffer.from(ENDLESS_ROW), send));
      });
    }).listen(0, '127.0.0.1');
    await once(server, 'listening');
    const node = { machine: { address: '127.0.0.1' }, name: 'pg-1', port: (server.address() as AddressInfo).port };
    const asked = withSession(node, { user: 'holdfast', password: 'canary' }, (session) => session.query('select 1'), PATIENT);
    await expect(asked).rejects.toThrow('pg-1: its server sent more than');
    server.close();
    await once(server, 'close');
  });
  it.each(Object.entries(REQUESTS))('does not get the password %s', async (_, request) => {
    let heard = '';
    const server = createServer((socket) => {
      socket.on('error', () => undefined);
      socket.once('data', () => socket.write(Buffer.from(request)));
      socket.on('data', (piece) => (heard += piece.toString('latin1')));
    }).listen(0, '127.0.0.1');
    await once(server, 'listening');
    const { port } = server.address() as AddressInfo;
    const node = { machine: { address: '127.0.0.1' }, name: 'pg-1', port };
    await expect(withSession(node, { user: 'holdfast', password: 'canary' }, async () => undefined, PATIENT)).rejects.toThrow(PasswordNotSent);
    server.close();
    await once(server, 'close');
    expect(heard).toContain('holdfast');
    // No message 'p' was sent, which would carry it or what it can be found from.
    expect(heard).not.toMatch(/canary|md5|^p/m);
  });
});

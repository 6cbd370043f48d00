// A process that speaks as much of PostgreSQL's protocol as the watcher's probe needs. Arguments: the port of primaries, and that of replicas.
import { once } from 'node:events';
import { createServer } from 'node:net';

const [BOOLEAN, TEXT] = [16, 25];

const integer = (value: number, bytes: 2 | 4): Buffer => {
  const buffer = Buffer.alloc(bytes);
  buffer.writeIntBE(value, 0, bytes);
  return buffer;
};

const message = (type: string, ...parts: readonly (Buffer | string)[]): Buffer => {
  const body = Buffer.concat(parts.map((part) => Buffer.from(part)));
  return Buffer.concat([Buffer.from(type), integer(body.length + 4, 4), body]);
};

const READY = message('Z', 'I');
const AUTHENTICATED = Buffer.concat([message('R', integer(0, 4)), READY]);
const NO_ROWS = Buffer.concat([message('C', 'SELECT 0\0'), READY]);

const answerOf = (isReplica: boolean): Buffer => {
  const flag = isReplica ? 't' : 'f';
  const columns = [
    ['replica', BOOLEAN, flag], ['position', TEXT, '0/3000000'], ['received', TEXT, '0/3000000'], ['streaming', BOOLEAN, flag], ['version', TEXT, '18.0'],
    ['loaded', TEXT, '2027-01-01'],
  ] as const;
  return Buffer.concat([
    message('T', integer(columns.length, 2), ...columns.flatMap(([name, type]) => [`${name}\0`, Buffer.alloc(6), integer(type, 4), Buffer.alloc(8)])),
    message('D', integer(columns.length, 2), ...columns.flatMap(([, , value]) => [integer(value.length, 4), value])),
    message('C', 'SELECT 1\0'),
    READY,
  ]);
};

for (const [index, port] of process.argv.slice(2).map(Number).entries()) {
  const answer = answerOf(index > 0);
  const server = createServer((socket) => {
    socket.on('error', () => socket.destroy());
    // The client waits for each answer, so a piece is one message. Only the first has no letter for its type.
    const answerTo = (piece: Buffer): Buffer => (piece[0] === 0 ? AUTHENTICATED : piece.includes('pg_file_settings') ? NO_ROWS : answer);
    socket.on('data', (piece: Buffer) => (piece[0] === 'X'.charCodeAt(0) ? socket.end() : socket.write(answerTo(piece))));
  });
  await once(server.listen({ host: '127.0.0.1', port, backlog: 4096 }), 'listening');
}
process.once('disconnect', () => process.exit());
process.send?.('listening');

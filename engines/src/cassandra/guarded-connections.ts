// The client handles no error of its parser, and buffers a response of any size. With either, one node could end the worker.
import { createRequire } from 'node:module';
import type { Socket } from 'node:net';
import type { Transform } from 'node:stream';

const RESPONSE_BYTES_MAX = 64 * 1024 ** 2;

/** Internal to the client, whose version is pinned. session.test.ts fails if it changes. */
interface Connection {
  readonly netClient: Socket;
  readonly protocol: Transform;
  readonly parser: Transform;
  bindSocketListeners: (this: Connection) => void;
}

const guard = ({ netClient: socket, protocol, parser }: Connection): void => {
  for (const stream of [protocol, parser]) stream.on('error', (cause) => socket.destroy(new Error('its response is malformed', { cause })));
  let [sent, received] = [0, 0];
  socket.on('data', ({ length }: Buffer) => {
    // Counts from the last request.
    [sent, received] = [socket.bytesWritten, length + (sent === socket.bytesWritten ? received : 0)];
    if (received > RESPONSE_BYTES_MAX) socket.destroy(new Error(`it sent more than ${RESPONSE_BYTES_MAX} bytes in one response`));
  });
};

let areGuarded = false;

/** From now on, such a response breaks only its connection. */
export const guardConnections = (): void => {
  if (areGuarded) return;
  const { prototype } = createRequire(import.meta.url)('cassandra-driver/lib/connection.js') as { prototype: Connection };
  const { bindSocketListeners } = prototype;
  prototype.bindSocketListeners = function (): void {
    bindSocketListeners.call(this);
    guard(this);
  };
  areGuarded = true;
};

// The client handles no error of its parser, and buffers a response of any size. With either, one node could end the worker.
import { createRequire } from 'node:module';
import type { Socket } from 'node:net';
import type { Transform } from 'node:stream';
import type { Client } from 'cassandra-driver';

export const RESPONSE_BYTES_MAX = 64 * 1024 ** 2;
/** A small row takes far more memory than it took bytes to send. */
export const ROWS_MAX = 500_000;

/** Internal to the client, whose version is pinned. session.test.ts fails if it changes. */
interface Connection {
  readonly netClient: Socket;
  readonly protocol: Transform;
  readonly parser: Parser;
  /** The same object as its client's. */
  readonly options: object;
  bindSocketListeners: (this: Connection) => void;
}

interface Parser extends Transform {
  parseRows: (this: Parser, frame: { rowLength?: number; parsingError?: boolean }, reader: { remainingLength(): number; readInt(): number }) => void;
  /** Fails the request, and skips the rest of its response. */
  handleParsingError(error: Error, frame: object): void;
}

const bytesByOptions = new WeakMap<object, number>();

/** The total of all connections that the client has had. */
export const bytesReceivedBy = (client: Client): number => bytesByOptions.get((client as Client & Pick<Connection, 'options'>).options) ?? 0;

const guard = ({ netClient: socket, protocol, parser, options }: Connection): void => {
  for (const stream of [protocol, parser]) stream.on('error', (cause) => socket.destroy(new Error('its response is malformed', { cause })));
  let [sent, received] = [0, 0];
  socket.on('data', ({ length }: Buffer) => {
    bytesByOptions.set(options, (bytesByOptions.get(options) ?? 0) + length);
    // Counts from the last request.
    [sent, received] = [socket.bytesWritten, length + (sent === socket.bytesWritten ? received : 0)];
    if (received > RESPONSE_BYTES_MAX) socket.destroy(new Error(`it sent more than ${RESPONSE_BYTES_MAX} bytes in one response`));
  });
  const { parseRows } = parser;
  parser.parseRows = (frame, reader): void => {
    if (frame.parsingError === true) return;
    if (reader.remainingLength() >= 4) frame.rowLength ??= reader.readInt();
    if ((frame.rowLength ?? 0) > ROWS_MAX) parser.handleParsingError(new Error(`it sent more than ${ROWS_MAX} rows in one response`), frame);
    else parseRows.call(parser, frame, reader);
  };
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

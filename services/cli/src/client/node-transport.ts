import type { Transport } from '@holdfast/client';

const CONNECT_MS = 3_000;

/** No connection was made, so nothing was sent. */
export class NotConnected extends Error {
  readonly notSent = true;
}

/**
 * Uses node:http instead of fetch: loading fetch takes longer than most commands run. Gives up after CONNECT_MS without a connection.
 * @param authority the only CA to trust, as PEM
 */
export const nodeTransport = ({ method, url: address, headers, body, signal }: Parameters<Transport>[0], authority?: string): ReturnType<Transport> => {
  const url = new URL(address);
  // An import would evaluate every export, including WebSocket, which loads the implementation of fetch.
  const { request } = url.protocol === 'https:' ? process.getBuiltinModule('node:https') : process.getBuiltinModule('node:http');
  return new Promise((resolve, reject) => {
    let isConnected = false;
    // Node itself gives no length for the body of a DELETE, and the server would not read it.
    const length = body === undefined ? {} : { 'content-length': String(Buffer.byteLength(body)) };
    const sent = request(url, { method, headers: { ...headers, ...length }, signal, ...(authority !== undefined && { ca: authority }) });
    const timer = setTimeout(() => {
      if (isConnected) return;
      reject(new NotConnected(`no connection within ${CONNECT_MS / 1000} s`));
      sent.destroy();
    }, CONNECT_MS);
    sent
      .once('socket', (socket) => {
        isConnected = !socket.connecting;
        // A reused socket is already connected.
        if (socket.connecting) socket.once('connect', () => (isConnected = true));
      })
      .once('response', (response) => resolve({ status: response.statusCode ?? 0, header: (name) => response.headers[name]?.toString(), body: response }))
      .once('close', () => clearTimeout(timer))
      .on('error', (problem: NodeJS.ErrnoException) => {
        const isRefused = !isConnected && !signal.aborted;
        reject(isRefused ? new NotConnected(problem.code === 'ECONNREFUSED' ? 'connection refused' : problem.message) : problem);
      })
      .end(body);
  });
};

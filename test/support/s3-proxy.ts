import { once } from 'node:events';
import { createServer, request as forward, type IncomingMessage, type RequestListener, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';

export interface Listening {
  readonly url: string;
  stop(): void;
}

export const listenOnLoopback = async (listener: RequestListener): Promise<Listening> => {
  const server = createServer(listener).listen(0, '127.0.0.1');
  await once(server, 'listening');
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, stop: () => server.close().closeAllConnections() };
};

export interface Faults {
  /** Cuts each download after so many bytes, and then drops all requests for `awayMs`. */
  readonly cutAfter?: number;
  readonly awayMs?: number;
  /** Cuts a download that its reader has not read for so long. */
  readonly idleMs?: number;
  /** Answers with this status instead of the server. */
  readonly refuse?: (request: IncomingMessage) => number | undefined;
}

/** Stands between a client and an S3 server on loopback. */
export class S3Proxy {
  faults: Faults = {};
  requests: Pick<IncomingMessage, 'method' | 'url' | 'headers'>[] = [];
  cuts = 0;
  sentBytes = 0;
  private awayUntil = 0;

  constructor(private readonly target: string) {}

  reset(faults: Faults = {}): void {
    Object.assign(this, { faults, requests: [], cuts: 0, sentBytes: 0, awayUntil: 0 });
  }

  readonly listener: RequestListener = (request, response) => {
    const { method, url, headers } = request;
    this.requests.push({ method, url, headers });
    if (Date.now() < this.awayUntil) return void response.destroy();
    const status = this.faults.refuse?.(request);
    if (status !== undefined) return void request.resume().on('end', () => response.writeHead(status).end());
    const onward = forward(`${this.target}${url}`, { method, headers }, (answer) => this.relay(answer, response));
    request.pipe(onward.on('error', () => response.destroy()));
    request.on('error', () => onward.destroy());
  };

  private relay(answer: IncomingMessage, response: ServerResponse): void {
    const { cutAfter = Infinity, awayMs = 0, idleMs } = this.faults;
    let bytes = 0;
    const cut = (): void => {
      if (response.destroyed) return;
      this.cuts += 1;
      this.awayUntil = Date.now() + awayMs;
      response.destroy();
    };
    if (idleMs !== undefined) response.setTimeout(idleMs, cut);
    answer.on('error', () => response.destroy()).pipe(response.writeHead(answer.statusCode ?? 502, answer.headers));
    // The server sees no broken connection.
    response.on('close', () => answer.unpipe(response).resume());
    answer.on('data', ({ length }: Buffer) => {
      if (response.destroyed) return;
      this.sentBytes += length;
      bytes += length;
      if (bytes > cutAfter) cut();
    });
  }
}

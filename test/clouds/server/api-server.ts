import { once } from 'node:events';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { Front, FrontContext, TestCloud } from './types.js';

export type ApiServer = Pick<TestCloud, 'endpoint' | 'calls' | 'stop'>;

/** Serves a front on loopback. A call is logged when it arrives; its status stays 0 unless the front handles it. */
export const serveFront = async (front: Front, { faults, time, violation }: FrontContext): Promise<ApiServer> => {
  const calls: TestCloud['calls'] = [];
  const answer = async ({ method = 'GET', url = '/', headers }: IncomingMessage, body: string, response: ServerResponse): Promise<void> => {
    const request = { method, url: new URL(url, endpoint), headers, body };
    const call = { ...front.describe(request), at: time.now(), status: 0, isOverLimit: false };
    calls.push(call);
    if (faults.isDown) return void response.destroy();
    const isLost = faults.losesAnswer?.(call) ?? false;
    if (isLost) delete faults.losesAnswer;
    const given = await front.handle(request);
    Object.assign(call, { status: given.status, isOverLimit: given.isOverLimit ?? false });
    if (isLost) response.destroy();
    else response.writeHead(given.status, given.headers).end(given.body);
  };
  // Idle connections stay open: closing one could lose a request that no test meant to lose.
  const server = createServer({ keepAliveTimeout: 0 }, (request, response) => {
    const pieces: Buffer[] = [];
    request.on('data', (piece: Buffer) => pieces.push(piece));
    request.once('end', () => {
      answer(request, Buffer.concat(pieces).toString(), response).catch((problem: Error) => {
        violation(`The front failed at ${request.method} ${request.url}: ${problem.stack}`);
        response.destroy();
      });
    });
  });
  await once(server.listen({ port: 0, host: '127.0.0.1', backlog: 4096 }), 'listening');
  const endpoint = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  return {
    endpoint,
    calls,
    stop: async () => {
      server.close().closeAllConnections();
      await once(server, 'close');
    },
  };
};

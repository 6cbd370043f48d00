import { once } from 'node:events';
import { createServer as createHttpServer, type RequestListener } from 'node:http';
import { createServer, type AddressInfo } from 'node:net';
import { keepingConnections } from '@holdfast/infra/networks';
import { describe, expect, it } from '@jest/globals';
import { callHttp } from './http.js';

it('ends a call whose server switches protocols', async () => {
  const response = 'HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: other\r\n\r\n';
  const server = createServer((socket) => socket.once('data', () => socket.end(response))).unref();
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const node = { name: 'node', port: (server.address() as AddressInfo).port, machine: { address: '127.0.0.1' } };
  await expect(callHttp(node, undefined, { path: '/', timeoutMs: 5_000 }).finally(() => server.close())).rejects.toThrow(/does not answer/);
}, 15_000);

describe('calls within an activity', () => {
  const serve = async (answer: RequestListener) => {
    const seen = { connections: 0, requests: 0 };
    const server = createHttpServer(answer).unref();
    server.on('connection', () => (seen.connections += 1)).on('request', () => (seen.requests += 1));
    await once(server.listen(0, '127.0.0.1'), 'listening');
    return { server, seen, node: { name: 'node', port: (server.address() as AddressInfo).port, machine: { address: '127.0.0.1' } } };
  };

  it('share a connection for each login, which ends with the activity', async () => {
    const { server, seen, node } = await serve((request, response) => response.end(request.headers.authorization));
    server.keepAliveTimeout = 60_000;
    const logins = ['a', 'a', 'b', 'a'].map((user) => ({ user, password: 'secret' }));
    const closed: Promise<unknown>[] = [];
    server.on('connection', (socket) => closed.push(once(socket, 'close')));
    await keepingConnections(async () => {
      for (const login of logins) expect((await callHttp(node, login, { path: '/' })).text).toBe(`Basic ${btoa(`${login.user}:secret`)}`);
    });
    await Promise.all(closed);
    server.close();
    expect(seen).toEqual({ connections: 2, requests: 4 });
  });

  it('are not repeated when the connection breaks, and the next one connects again', async () => {
    const { server, seen, node } = await serve((request, response) => (request.url === '/break' ? request.socket.destroy() : response.end()));
    await keepingConnections(async () => {
      await callHttp(node, undefined, { path: '/' });
      await expect(callHttp(node, undefined, { method: 'POST', path: '/break' })).rejects.toThrow(/does not answer/);
      expect((await callHttp(node, undefined, { path: '/' })).status).toBe(200);
    }).finally(() => server.close());
    expect(seen).toEqual({ connections: 2, requests: 3 });
  });
});

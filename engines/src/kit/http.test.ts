import { once } from 'node:events';
import { createServer, type AddressInfo } from 'node:net';
import { expect, it } from '@jest/globals';
import { callHttp } from './http.js';

it('ends a call whose server switches protocols', async () => {
  const response = 'HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: other\r\n\r\n';
  const server = createServer((socket) => socket.once('data', () => socket.end(response))).unref();
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const node = { name: 'node', port: (server.address() as AddressInfo).port, machine: { address: '127.0.0.1' } };
  await expect(callHttp(node, undefined, { path: '/', timeoutMs: 5_000 }).finally(() => server.close())).rejects.toThrow(/does not answer/);
}, 15_000);

import { afterAll, beforeAll, beforeEach, expect, it } from '@jest/globals';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { CloudRefused, CloudUnavailable } from '@holdfast/domain';
import type { CloudTime } from './cloud-access.js';
import { jumpingTime } from './jumping-time.test-support.js';
import { RestClient, type RestVendor } from './rest-client.js';

type Reply = 'close' | 'silence' | { status: number; body?: string; headers?: Record<string, string> };

const TOKEN = 'dummy-token-0123456789';
const READ = { method: 'GET', path: '/things' } as const;
const CREATE = { method: 'POST', path: '/things', body: {} } as const;

/** The last one is repeated. */
let replies: Reply[];
let requests: number;
let time: CloudTime;

const server = createServer((_request, response) => {
  const reply = replies[requests++] ?? replies.at(-1)!;
  if (reply === 'close') response.destroy();
  else if (reply !== 'silence') response.writeHead(reply.status, reply.headers).end(reply.body ?? '{}');
});

const client = (token = TOKEN, timeoutMs = 30_000): RestClient => {
  const vendor: RestVendor = {
    title: 'Example',
    origin: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    limits: [{ kind: 'bucket', requests: 1000, periodMs: 1000, reserve: 0 }],
    isLocked: ({ status }) => status === 423,
    refusal: ({ body }) => new CloudRefused('cloud-request-refused', JSON.stringify(body)),
  };
  return new RestClient({ credentials: async () => ({ token }), time }, vendor, { repeatableMs: timeoutMs, onceMs: timeoutMs });
};

beforeAll(() => once(server.listen(0, '127.0.0.1'), 'listening'));
afterAll(() => server.close().closeAllConnections());
beforeEach(() => {
  requests = 0;
  time = jumpingTime();
});

it.each<Reply>(['close', { status: 504 }, { status: 307, headers: { location: '/other' } }, { status: 404, body: '<html>' }, { status: 200, body: '' }])(
  'after %j a create is never repeated, and a read only briefly',
  async (reply) => {
    replies = [reply];
    await expect(client().call(CREATE)).rejects.toThrow(CloudUnavailable);
    expect(requests).toBe(1);
    await expect(client().find(READ)).rejects.toThrow(CloudUnavailable);
    expect([requests, time.now()]).toEqual([4, 1300]);
  },
);

it('repeats a create after a lock, and as late as a 429 asks', async () => {
  replies = [{ status: 423 }, { status: 429, headers: { 'retry-after': '40' } }, { status: 201, body: '{"id":1}' }];
  expect([await client().call(CREATE), time.now()]).toEqual([{ id: 1 }, 40_500]);
});

it('gives up on a lock that stays', async () => {
  replies = [{ status: 423 }];
  await expect(client().call(CREATE)).rejects.toThrow('POST /things: the resource stays locked');
});

it('quotes no token, whether it is echoed or malformed', async () => {
  replies = [{ status: 401, body: `"bad ${TOKEN}"` }];
  await expect(client().call(READ)).rejects.toThrow('bad [token]');
  await expect(client(`${TOKEN}\nmore`).call(READ)).rejects.toMatchObject({ code: 'cloud-credentials-refused', message: expect.not.stringContaining(TOKEN) });
});

it('fails the whole queue at the first timeout of a silent API', async () => {
  replies = ['silence'];
  const rest = client(TOKEN, 100);
  await Promise.all(Array.from({ length: 50 }, () => expect(rest.call(READ)).rejects.toThrow('within 0.1 s')));
  expect(requests).toBeLessThanOrEqual(8);
});

// The dashboard's use of the client library. A broken connection stands for every failure of `fetch` in a browser, which gives no reason.
import { afterEach, beforeEach, expect, it } from '@jest/globals';
import { StubApi } from './cli.stub-api.js';

/** In a variable, since the types of the tests do not include those of a browser. */
const CLIENT = '../../../services/dashboard/src/api/client.js';
const { send, isApiAway } = (await import(CLIENT)) as {
  send: (method: string, path: string, body: object) => Promise<unknown>;
  isApiAway: (error: unknown) => boolean;
};

let api: StubApi;
beforeEach(async () => {
  await (api = new StubApi()).open();
  Object.assign(globalThis, { location: { origin: api.url } });
});
afterEach(() => api.close());

const attempts = (): unknown[] => api.seen.filter(({ method }) => method === 'POST').map(({ headers }) => headers['idempotency-key']);

it('reports an API that is away after one attempt at a change', async () => {
  for (const route of ['POST /v1/projects', 'GET /healthz']) api.on(route, { broken: true });
  const error = await send('POST', '/v1/projects', {}).catch((failure: unknown) => failure);
  expect(error).toMatchObject({ message: expect.stringMatching(/unreachable.*keep running.*holdfast status/) });
  expect([isApiAway(error), attempts().length]).toEqual([true, 1]);
});

it('repeats a change with its key if only the response was lost', async () => {
  api.on('GET /healthz', {});
  api.on('POST /v1/projects', () => (attempts().length === 1 ? { broken: true } : { body: { name: 'shop' } }));
  expect(await send('POST', '/v1/projects', {})).toEqual({ name: 'shop' });
  expect(attempts()).toEqual([expect.any(String), attempts()[0]]);
});

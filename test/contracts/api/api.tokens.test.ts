import { createApi } from '@holdfast/api';
import { tokenStream } from '@holdfast/domain';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { holdsSoon } from '../../support/holds-soon.js';
import { ApiHarness, expectProblem } from './api.harness.js';
import { browserAfter, join, OWN_PAGE, tokenOf } from './api.people-support.js';

const DAY_MS = 86_400_000;

let api: ApiHarness;
beforeAll(async () => {
  api = await ApiHarness.open();
}, 60_000);
afterAll(() => api.close());

const bearer = ({ token }: { token: string }) => ({ authorization: `Bearer ${token}` });
const status = async (token: { token: string }, app = api.app): Promise<number> => (await app.inject({ method: 'GET', url: '/v1/catalogue/plans', headers: bearer(token) })).statusCode;
const factsOf = async (id: string) => (await api.store.readStream(tokenStream(id))).map(({ type, data, meta }) => ({ type, data, meta }));

describe('a token that may create tokens', () => {
  it('gives no permission that it does not have', async () => {
    const clerk = bearer(await api.newToken({ permissions: ['token.write', 'cluster.read'] }));
    const before = await api.factCount();
    expect(expectProblem(await api.post('/tokens', { name: 'greedy', permissions: ['cluster.read', 'cluster.delete'] }, clerk), 403, 'beyond-own-permissions').permissions).toEqual(['cluster.delete']);
    expect(await api.factCount()).toBe(before);
    const { body } = await api.post('/tokens', { name: 'modest' }, clerk);
    expect((await api.get('/tokens')).body.items[0]).toMatchObject({ name: 'modest', permissions: ['token.write', 'cluster.read'] });
    expectProblem(await api.get('/hosts', bearer(body)), 403, 'forbidden');
  });

  it('takes no name that another token has or had', async () => {
    const clerk = bearer(await api.newToken({ permissions: ['token.write'] }));
    expectProblem(await api.post('/tokens', { name: 'admin' }, clerk), 409, 'name-in-use');
    const { body } = await api.post('/tokens', { name: 'former' }, clerk);
    await api.request('DELETE', `/tokens/${body.id}`);
    expectProblem(await api.post('/tokens', { name: 'former' }), 409, 'name-in-use');
    const replies = await Promise.all(Array.from({ length: 20 }, () => api.post('/tokens', { name: 'raced' })));
    expect(replies.map((reply) => reply.status).sort()).toEqual([201, ...Array(19).fill(409)]);
  });

  it('creates none that outlives it', async () => {
    const expiresAt = '2999-01-01T00:00:00.000Z';
    const brief = bearer(await api.newToken({ expiresAt: new Date(expiresAt) }));
    expectProblem(await api.post('/tokens', { name: 'eternal', expiresAt: '2999-01-01T00:00:01Z' }, brief), 403, 'beyond-own-permissions');
    expectProblem(await api.post('/tokens', { name: 'dead', expiresAt: '2001-01-01T00:00:00Z' }, brief), 422, 'expired-already');
    await api.post('/tokens', { name: 'heir' }, brief);
    expect((await api.get('/tokens')).body.items[0]).toMatchObject({ name: 'heir', expiresAt });
  });

  it('revokes none that may do more, but itself', async () => {
    const clerk = await api.newToken({ permissions: ['token.write'] });
    expectProblem(await api.request('DELETE', '/tokens/admin', undefined, bearer(clerk)), 403, 'beyond-own-permissions');
    expect((await api.request('DELETE', `/tokens/${clerk.id}`, undefined, bearer(clerk))).status).toBe(204);
    expect(await status(clerk)).toBe(401);
  });
});

describe('a token', () => {
  it('is shown once, stored as a hash alone, and its life stands in the facts with who and why', async () => {
    const { body } = await api.post('/tokens', { name: 'ci', permissions: ['cluster.read'], expiresAt: '2999-01-01T00:00:00Z', reason: 'builds' });
    expect(body.token).toMatch(/^hf_pat_[0-9a-f]{16}_[A-Za-z0-9_-]{43}$/);
    await api.request('DELETE', '/tokens/ci?reason=leaked');
    await api.request('DELETE', '/tokens/ci?reason=again');
    const listed = (await api.get('/tokens')).body.items.find((item: { id: string }) => item.id === body.id);
    expect(listed).toMatchObject({ name: 'ci', actor: 'token:ci', createdBy: 'token:admin', permissions: ['cluster.read'], revokedAt: expect.any(String) });
    const facts = await factsOf(body.id);
    expect(facts).toEqual([
      { type: 'TokenCreated', data: { tokenId: body.id, name: 'ci', permissions: ['cluster.read'], expiresAt: '2999-01-01T00:00:00.000Z' }, meta: { actor: 'token:admin', reason: 'builds', correlationId: expect.any(String) } },
      { type: 'TokenRevoked', data: { tokenId: body.id, name: 'ci' }, meta: { actor: 'token:admin', reason: 'leaked', correlationId: expect.any(String) } },
    ]);
    const { rows } = await api.store.pool.query<{ text: string }>('select t::text as text from access.api_tokens t');
    expect(JSON.stringify([rows, listed, facts, api.log])).not.toContain(body.token.slice(-43));
    expectProblem(await api.post('/tokens', { name: 'No Name', permissions: ['everything'] }), 400, 'malformed-request');
  });

  it('that is revoked is refused by the next request, by every process', async () => {
    const token = await api.newToken();
    const other = await createApi(api.dependencies);
    try {
      expect([await status(token), await status(token, other)]).toEqual([200, 200]);
      expect((await api.request('DELETE', `/tokens/${token.id}`)).status).toBe(204);
      expect([await status(token), await status(token, other)]).toEqual([401, 401]);
    } finally {
      await other.close();
    }
    expectProblem(await api.request('DELETE', '/tokens/none'), 404, 'unknown-token');
  });

  it('is created once by a repeated request, which gets the same answer for some minutes', async () => {
    const key = { 'idempotency-key': 'once' };
    const [one, other] = await Promise.all([api.post('/tokens', { name: 'repeated' }, key), api.post('/tokens', { name: 'repeated' }, key)]);
    expect([one.status, other.status, other.body]).toEqual([201, 201, one.body]);
    expect(await status(one.body)).toBe(200);
    expect(await factsOf(one.body.id)).toHaveLength(1);
    expectProblem(await api.post('/tokens', { name: 'another' }, key), 409, 'idempotency-key-reused');
    expect((await api.post('/tokens', { name: 'of-another-caller' }, { ...key, ...bearer(await api.newToken()) })).status).toBe(201);
    await api.store.pool.query(`update access.api_tokens set created_at = created_at - interval '11 minutes'`);
    await api.newToken();
    expectProblem(await api.post('/tokens', { name: 'repeated' }, key), 409, 'token-shown-once');
  });
});

describe('a rotation', () => {
  const listed = async (name: string) => (await api.get('/tokens')).body.items.find((item: { name: string }) => item.name === name);
  const rotate = (name: string, caller: Record<string, string> = {}) => api.post(`/tokens/${name}/rotate`, { reason: 'yearly' }, caller);

  it('replaces a token by one with the same permissions and length of life, once, however many ask', async () => {
    const former = await api.newToken({ name: 'cron', permissions: ['cluster.read', 'catalogue.read'], expiresAt: new Date(Date.now() + DAY_MS) });
    await api.newToken({ name: 'cron-2' });
    await api.store.pool.query(`update access.api_tokens set created_at = created_at - interval '29 days' where id = $1`, [former.id]);
    const replies = await Promise.all(Array.from({ length: 8 }, () => rotate('cron')));
    expect(replies.map((reply) => reply.status).sort()).toEqual([201, ...Array(7).fill(409)]);
    const { body } = replies.find((reply) => reply.status === 201)!;
    expect([body.name, await status(former), await status(body)]).toEqual(['cron-3', 401, 200]);
    const { permissions, expiresAt } = await listed('cron-3');
    expect([permissions, Math.round((Date.parse(expiresAt) - Date.now()) / DAY_MS)]).toEqual([['cluster.read', 'catalogue.read'], 30]);
    expect((await factsOf(former.id)).at(-1)).toMatchObject({ type: 'TokenRevoked', meta: { reason: 'yearly' } });
    expectProblem(await rotate('cron'), 409, 'token-revoked');
  });

  it('gives the caller no more permissions, no longer life, and no token of another person', async () => {
    const expiresAt = new Date(Date.now() + DAY_MS);
    const clerk = bearer(await api.newToken({ name: 'clerk', permissions: ['token.write'], expiresAt }));
    await api.store.pool.query(`update access.api_tokens set created_at = created_at - interval '29 days' where actor = 'token:clerk'`);
    expectProblem(await rotate('admin', clerk), 403, 'beyond-own-permissions');
    await rotate('clerk', clerk);
    expect(await listed('clerk-2')).toMatchObject({ expiresAt: expiresAt.toISOString() });
    const [owner, viewer] = [await join(api, 'default', 'olga', 'owner'), await join(api, 'default', 'vera', 'viewer')];
    await tokenOf(api, viewer, { name: 'laptop' });
    for (const caller of [owner, {}]) expectProblem(await rotate('laptop', caller), 403, 'beyond-own-permissions');
    await rotate('laptop', viewer);
    await api.post('/service-accounts', { name: 'robot', role: 'operator' });
    await tokenOf(api, owner, { name: 'arm', serviceAccount: 'robot' });
    expectProblem(await rotate('arm', viewer), 404, 'unknown-token');
    await rotate('arm', owner);
    expect([await listed('laptop-2'), await listed('arm-2')]).toMatchObject([{ holder: 'person:vera' }, { holder: 'service-account:robot' }]);
  });

  it('is refused to the session that would end with the token', async () => {
    const { token } = await api.newToken({ name: 'browser' });
    expectProblem(await rotate('browser', browserAfter(await api.post('/session', { token }, OWN_PAGE))), 409, 'token-of-session');
  });

  it('can wait until the list shows that a token is no longer used', async () => {
    const token = await api.newToken({ name: 'idle' });
    await status({ token: `${token.token.slice(0, -43)}${'x'.repeat(43)}` });
    expect(await listed('idle')).not.toHaveProperty('lastUsedAt');
    await status(token);
    await holdsSoon(async () => expect(await listed('idle')).toHaveProperty('lastUsedAt'));
  });
});

describe('too many requests', () => {
  it('with one token, from one address, or with one wrong token are refused for a while, and others go on', async () => {
    const app = await createApi({ ...api.dependencies, rateLimits: { perToken: 5, perAddress: 40, failures: 3 } });
    const ask = async (authorization: string, remoteAddress = '10.0.0.1') => {
      const { statusCode, headers } = await app.inject({ method: 'GET', url: '/v1/catalogue/plans', headers: { authorization }, remoteAddress });
      return [statusCode, headers['retry-after'] === undefined ? undefined : Number(headers['retry-after']) > 0];
    };
    const times = async (count: number, work: () => Promise<unknown[]>) => {
      const answers: unknown[] = [];
      for (let index = 0; index < count; index += 1) answers.push((await work())[0]);
      return answers;
    };
    try {
      const [busy, calm] = [await api.newToken(), await api.newToken()].map(({ token }) => `Bearer ${token}`) as [string, string];
      expect(await times(5, () => ask(busy))).toEqual(Array(5).fill(200));
      expect(await ask(busy)).toEqual([429, true]);
      expect(await ask(calm)).toEqual([200, undefined]);
      // Somebody guesses the secret of a token whose id they know.
      const guess = `${calm.slice(0, -43)}${'x'.repeat(43)}`;
      expect(await times(4, () => ask(guess))).toEqual([401, 401, 401, 429]);
      expect(await ask(calm)).toEqual([200, undefined]);
      expect(await times(30, () => ask('', '10.0.0.1'))).toContain(429);
      expect(await ask(calm, '10.0.0.1')).toEqual([429, true]);
      expect(await ask(calm, '10.0.0.2')).toEqual([200, undefined]);
    } finally {
      await app.close();
    }
  });

  it('with wrong cookies, or with none, lock out nobody else behind the same proxy', async () => {
    const app = await createApi({ ...api.dependencies, rateLimits: { perToken: 50, perAddress: 50, failures: 3 } });
    const ask = async (cookie: string): Promise<number> => (await app.inject({ method: 'GET', url: '/v1/session', headers: { cookie } })).statusCode;
    try {
      const cookie = String((await api.post('/session', { token: api.token })).headers['set-cookie']).split(';')[0]!;
      const answers: number[] = [];
      for (const each of [...Array(4).fill(`${cookie.slice(0, -43)}${'x'.repeat(43)}`), ...Array(4).fill(''), cookie]) answers.push(await ask(each));
      expect(answers).toEqual([401, 401, 401, 429, 401, 401, 401, 401, 200]);
    } finally {
      await app.close();
    }
  });
});

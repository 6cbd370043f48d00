import { createApi, PERMISSIONS } from '@holdfast/api';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { Controller, Get } from '@nestjs/common';
import { ApiHarness, expectProblem, type Reply } from './api.harness.js';

let api: ApiHarness;
beforeAll(async () => {
  api = await ApiHarness.open();
}, 60_000);
afterAll(() => api.close());

const GUARDED = Object.entries(PERMISSIONS).filter(([, permission]) => permission !== 'public' && permission !== 'signed-in');
const PUBLIC = Object.entries(PERMISSIONS).filter(([, permission]) => permission === 'public');
type Method = 'GET' | 'POST' | 'PUT' | 'DELETE';
const requestOf = (route: string): [Method, string] => {
  const [method, path] = route.split(' ') as [Method, string];
  return [method, `/${path.replaceAll(/\{\w+\}/g, 'x')}`];
};
/** Its last 43 characters, which may have underscores among them. */
const secretOf = (token: string): string => token.slice(-43);
const expectRefused = (reply: Reply): Reply => {
  expectProblem(reply, 401, 'unauthenticated');
  return reply;
};
const bearer = (token: string) => ({ authorization: `Bearer ${token}` });

describe('every route', () => {
  it.each(GUARDED)('%s needs a token, and one with %s', async (route, permission) => {
    const [method, path] = requestOf(route);
    const others = [...new Set(GUARDED.map(([, other]) => other))].filter((other) => other !== permission);
    const { token } = await api.newToken({ permissions: others });
    const before = await api.factCount();
    expectProblem(await api.request(method, path, undefined, { authorization: '' }), 401, 'unauthenticated');
    expect(expectProblem(await api.request(method, path, undefined, bearer(token)), 403, 'forbidden').detail).toContain(permission);
    expect(await api.factCount()).toBe(before);
  });

  it.each(GUARDED.filter(([route]) => route !== 'GET /v1/events'))('%s lets a token with %s alone pass', async (route, permission) => {
    const [method, path] = requestOf(route);
    const { token } = await api.newToken({ permissions: [permission] });
    expect([401, 403]).not.toContain((await api.request(method, path, undefined, bearer(token))).status);
  });

  it.each(PUBLIC.filter(([route]) => route.startsWith('GET') && !route.includes('*')))('%s needs none', async (route) => {
    const [method, path] = requestOf(route);
    expect([401, 403, 500]).not.toContain((await api.request(method, path, undefined, { authorization: '' })).status);
  });

  it('is served only when it is listed: a module with another does not start', async () => {
    @Controller('v1/secret')
    class UnlistedController {
      @Get()
      read(): string {
        return 'unguarded';
      }
    }
    await expect(createApi(api.dependencies, [UnlistedController])).rejects.toThrow(/without a permission.*: GET \/v1\/secret\./);
  });
});

describe('a token', () => {
  it('is the password of a browser that signs in for the codec, and for nothing else', async () => {
    const basic = (password: string) => ({ authorization: `Basic ${Buffer.from(`anybody:${password}`).toString('base64')}` });
    const { headers } = expectRefused(await api.request('GET', '/codec/sign-in', undefined, { authorization: '' }));
    expect(headers['www-authenticate']).toMatch(/^Basic realm="/);
    expectRefused(await api.request('GET', '/codec/sign-in', undefined, basic('hf_pat_wrong')));
    expect((await api.request('GET', '/codec/sign-in', undefined, basic(api.token))).status).toBe(200);
    expect((await api.request('POST', '/codec/decode', { payloads: [] }, basic(api.token))).body).toEqual({ payloads: [] });
    expectRefused(await api.request('GET', '/clusters', undefined, basic(api.token)));
    expect(expectRefused(await api.request('GET', '/clusters', undefined, { authorization: '' })).headers['www-authenticate']).toMatch(/^Bearer /);
  });

  const status = async (token: string): Promise<number> => (await api.request('GET', '/catalogue/plans', undefined, bearer(token))).status;

  it('is refused when it is unknown, cut, changed, expired, or no token', async () => {
    const { token } = await api.newToken();
    const expired = await api.newToken({ expiresAt: new Date(Date.now() - 1000) });
    const changed = `${token.slice(0, -1)}${token.endsWith('A') ? 'B' : 'A'}`;
    for (const bad of [changed, token.slice(0, -1), expired.token, 'admin', 'hf_pat_0011223344556677_0123456789012345678901234567890123456789012']) {
      const reply = await api.request('GET', '/catalogue/plans', undefined, bearer(bad));
      expectProblem(reply, 401, 'unauthenticated');
      expect(reply.headers['www-authenticate']).toMatch(/^Bearer realm="holdfast"/);
    }
    expect(await status(token)).toBe(200);
    expectProblem(await api.request('GET', '/catalogue/plans', undefined, { authorization: `Basic ${token}` }), 401, 'unauthenticated');
  });

  it('never stands in the log', async () => {
    const { token } = await api.newToken();
    await status(token);
    expect(api.log.join('')).toContain('/v1/catalogue/plans');
    expect(api.log.join('')).not.toContain(secretOf(token));
  });

  it('is checked before the body is read', async () => {
    expectProblem(await api.request('POST', '/clusters', 'x'.repeat(5 * 1024 * 1024), { authorization: '' }), 401, 'unauthenticated');
  });
});

describe('answers', () => {
  it('carry the headers that browsers need to be careful', async () => {
    const { headers } = await api.get('/catalogue/plans');
    expect(headers).toMatchObject({ 'x-content-type-options': 'nosniff', 'x-frame-options': 'SAMEORIGIN', 'content-security-policy': expect.stringContaining("default-src 'self'") });
    expect(headers['access-control-allow-origin']).toBeUndefined();
  });

  it('carry the caller’s correlation id, or a new one for what is none', async () => {
    expect((await api.get('/catalogue/plans', { 'x-correlation-id': 'trace-7' })).headers['x-correlation-id']).toBe('trace-7');
    expect((await api.get('/catalogue/plans', { 'x-correlation-id': 'no\tway' })).headers['x-correlation-id']).toMatch(/^[0-9a-f-]{36}$/);
  });

  it('of the codec alone are for Temporal’s pages', async () => {
    const origin = 'http://127.0.0.1:7402';
    const asking = { origin, 'access-control-request-method': 'POST', 'access-control-request-headers': 'authorization,content-type,x-namespace' };
    expect((await api.request('OPTIONS', '/codec/decode', undefined, asking)).headers['access-control-allow-origin']).toBe(origin);
    expect((await api.request('OPTIONS', '/codec/decode', undefined, { ...asking, origin: 'http://evil.example' })).headers['access-control-allow-origin']).toBeUndefined();
    expect((await api.request('OPTIONS', '/clusters', undefined, asking)).headers['access-control-allow-origin']).toBeUndefined();
    const payloads = [{ metadata: { encoding: 'anNvbi9wbGFpbg==' }, data: 'e30=' }];
    expect((await api.post('/codec/decode', { payloads }, { origin })).body).toEqual({ payloads });
    expectProblem(await api.post('/codec/decode', { payloads: [{ data: '%' }] }), 400, 'malformed-request');
  });
});

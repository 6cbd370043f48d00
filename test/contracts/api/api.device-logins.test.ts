// The API's side of `holdfast login`, and of a change that is repeated with its Idempotency-Key.
import { afterAll, beforeAll, describe, expect, it, jest } from '@jest/globals';
import { holdsSoon } from '../../support/holds-soon.js';
import { ApiHarness, expectProblem, type Reply } from './api.harness.js';
import { bearer, inProject, join, tokenOf, type Headers } from './api.people-support.js';

jest.setTimeout(120_000);

const NOBODY = { authorization: '' };
const DAY_MS = 86_400_000;

let api: ApiHarness;
beforeAll(async () => {
  api = await ApiHarness.open();
  await api.post('/projects', { name: 'shop' });
});
afterAll(() => api.close());

const start = async (): Promise<{ deviceCode: string; userCode: string }> => (await api.post('/device-logins', { device: 'laptop' }, NOBODY)).body;
const collect = ({ deviceCode }: { deviceCode: string }): Promise<Reply> => api.post('/device-logins/token', { deviceCode }, NOBODY);
const decide = ({ userCode }: { userCode: string }, approve: boolean, caller: Headers): Promise<Reply> =>
  api.post('/device-logins/decision', { userCode, approve }, caller);

it("keeps responses, which may hold passwords and query texts, out of the browser's cache", async () => {
  for (const path of ['/session', '/clusters/shop/users/password?user=reports', '/clusters/shop/queries']) {
    expect((await api.get(path)).headers['cache-control']).toBe('no-store');
  }
});

describe('a device login', () => {
  it("gives one token after an approval, with the member's role, for 30 days, and is audited", async () => {
    const alice = await join(api, 'shop', 'alice@example.org', 'viewer');
    const login = await start();
    const typed = login.userCode.toLowerCase().replaceAll('-', ' ');
    expect((await api.post('/device-logins/lookup', { userCode: typed }, alice)).body).toMatchObject({ userCode: login.userCode, device: 'laptop' });
    expectProblem(await collect(login), 400, 'authorization-pending');
    expectProblem(await decide(login, true, NOBODY), 401, 'unauthenticated');
    expectProblem(await decide(login, true, { ...alice, 'sec-fetch-site': 'cross-site' }), 403, 'cross-origin-request');
    expect((await decide(login, true, alice)).status).toBe(204);
    expectProblem(await decide(login, true, {}), 404, 'unknown-login');

    const replies = await Promise.all([collect(login), collect(login)]);
    expect(replies.map(({ status }) => status).sort()).toEqual([201, 400]);
    const { id, token, expiresAt } = replies.find(({ status }) => status === 201)?.body ?? {};
    const { permissions } = (await api.get('/session', alice)).body;
    const actor = expect.stringMatching(/^token:shop\/alice-cli-/);
    expect((await api.get('/session', bearer(token))).body).toEqual({ actor, project: 'shop', role: 'viewer', permissions, expiresAt });
    expect((Date.parse(expiresAt) - Date.now()) / DAY_MS).toBeCloseTo(30, 1);
    const facts = JSON.stringify((await api.get(`/facts/token-${id}`, inProject('shop'))).body);
    for (const part of ['TokenCreated', 'person:shop/alice@example.org', 'CLI login from laptop at 127.0.0.1']) expect(facts).toContain(part);
    expect((await api.request('DELETE', `/tokens/${id}`, undefined, alice)).status).toBe(204);
    expect((await api.get('/session', bearer(token))).status).toBe(401);
  });

  it("has no more permissions and no longer life than the approver's token", async () => {
    const expiresAt = new Date(Date.now() + DAY_MS).toISOString();
    const permissions = ['cluster.read', 'token.write'];
    const login = await start();
    expectProblem(await decide(login, true, await tokenOf(api, {}, { name: 'reader', permissions: ['cluster.read'] })), 403, 'forbidden');
    await decide(login, true, await tokenOf(api, {}, { name: 'limited', permissions, expiresAt }));
    expect((await api.get('/session', bearer((await collect(login)).body.token))).body).toMatchObject({ permissions, expiresAt });
  });

  it('gives nothing if it is denied or has expired, or its approver has lost access', async () => {
    const [denied, orphaned, expired] = [await start(), await start(), await start()];
    await decide(denied, false, {});
    expectProblem(await collect(denied), 400, 'access-denied');
    await decide(orphaned, true, await tokenOf(api, {}, { name: 'brief' }));
    await api.request('DELETE', '/tokens/brief');
    expectProblem(await collect(orphaned), 400, 'access-denied');
    await decide(expired, true, {});
    await api.store.pool.query('update access.device_logins set expires_at = now()');
    expectProblem(await collect(expired), 400, 'expired-token');
  });
});

describe('a change that is repeated with its Idempotency-Key', () => {
  const invite = (name: string, key: string, caller: Headers = {}): Promise<Reply> =>
    api.post('/members', { name, role: 'viewer' }, { ...inProject('shop'), 'idempotency-key': key, ...caller });

  it('gets the first response and changes nothing; the stored response is not readable', async () => {
    const first = await invite('bob', 'k1');
    const facts = await api.factCount();
    expect(await invite('bob', 'k1')).toMatchObject({ status: 201, body: first.body, headers: { 'idempotent-replayed': 'true' } });
    expect(await api.factCount()).toBe(facts);
    const { rows } = await api.store.pool.query<{ sealed: Buffer }>('select sealed from access.responses');
    expect(rows.map(({ sealed }) => sealed.includes('sign-in'))).toEqual([false]);
  });

  it('is another request for another caller or body, and after a refusal', async () => {
    const first = await invite('carol', 'k2');
    const other = await invite('carol', 'k2', await tokenOf(api, {}, { name: 'other-admin' }));
    expect(other.body.url).not.toBe(first.body.url);
    expect((await invite('dave', 'k2')).body.url).not.toBe(first.body.url);
    const revoke = (): Promise<Reply> => api.request('DELETE', '/tokens/later', undefined, { 'idempotency-key': 'k3' });
    expect((await revoke()).status).toBe(404);
    await tokenOf(api, {}, { name: 'later' });
    expect([(await revoke()).status, await revoke()]).toMatchObject([204, { status: 204, headers: { 'idempotent-replayed': 'true' } }]);
  });

  it('is told to wait while the first attempt runs', async () => {
    const blocker = await api.store.pool.connect();
    await blocker.query('begin; lock table access.api_tokens in share mode');
    const rotate = (): Promise<Reply> => api.post('/tokens/other-admin/rotate', {}, { 'idempotency-key': 'k4' });
    const first = rotate();
    try {
      await holdsSoon(async () => expect((await blocker.query('select from access.responses where sealed is null')).rowCount).toBe(1));
      expectProblem(await rotate(), 409, 'request-in-progress');
    } finally {
      await blocker.query('rollback').finally(() => blocker.release());
    }
    const { body } = await first;
    expect(await rotate()).toMatchObject({ status: 201, body });
  });
});

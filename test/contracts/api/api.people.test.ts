import { createApi } from '@holdfast/api';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { SseReader } from '../../support/sse-reader.js';
import { ApiHarness, expectProblem } from './api.harness.js';
import { bearer, browserAfter, inProject, join, OWN_PAGE, secretInLink, tokenOf, type Headers } from './api.people-support.js';

let api: ApiHarness;
beforeAll(async () => {
  api = await ApiHarness.open();
  await api.app.listen(0, '127.0.0.1');
}, 60_000);
afterAll(() => api.close());

let projects = 0;
/** A project with an owner named olga. */
const newProject = async (): Promise<{ project: string; olga: Headers }> => {
  const project = `team-${(projects += 1)}`;
  expect((await api.post('/projects', { name: project })).status).toBe(201);
  return { project, olga: await join(api, project, 'olga', 'owner') };
};
const status = async (caller: Headers): Promise<number> => (await api.get('/session', caller)).status;
const signIn = async (token: string): Promise<Headers> => browserAfter(await api.post('/session', { token }, OWN_PAGE));
const setRole = (name: string, role: string, caller: Headers) => api.request('PUT', `/members/${name}`, { role }, caller);
const remove = (path: string, caller: Headers) => api.request('DELETE', path, undefined, caller);
const names = async (path: string, caller: Headers): Promise<string[]> => (await api.get(path, caller)).body.items.map(({ name }: { name: string }) => name);

describe('a session', () => {
  it('has the rights of its token, in a cookie that scripts and other sites do not get, until it is ended', async () => {
    const { token } = await api.newToken({ name: 'reader', permissions: ['cluster.read'] });
    const reply = await api.post('/session', { token }, OWN_PAGE);
    expect(reply.body).toEqual({ actor: 'token:reader', project: 'default', permissions: ['cluster.read'], expiresAt: expect.any(String) });
    expect(reply.headers['set-cookie']).toMatch(/^holdfast-session=hf_ses_[\w-]+; Path=\/; HttpOnly; SameSite=Strict$/);
    const browser = browserAfter(reply);
    expect([(await api.get('/clusters', browser)).status, (await api.get('/hosts', browser)).status]).toEqual([200, 403]);
    const { rows } = await api.store.pool.query('select s::text from access.sessions s union all select e::text from event_store.events e');
    expect(JSON.stringify([rows, api.log])).not.toContain(browser['cookie']?.slice(-43));
    expect(await status({ ...browser, cookie: `${browser['cookie']?.slice(0, -43)}${'x'.repeat(43)}` })).toBe(401);
    expect((await remove('/session', browser)).status).toBe(204);
    expect(await status(browser)).toBe(401);
  });

  it('has a cookie for HTTPS and this host alone when the public address is one', async () => {
    const app = await createApi({ ...api.dependencies, publicUrl: 'https://holdfast.example.org' });
    const { headers } = await app.inject({ method: 'POST', url: '/v1/session', payload: { token: api.token } }).finally(() => app.close());
    expect(headers['set-cookie']).toMatch(/^__Host-holdfast-session=.*; Secure/);
  });

  it('ends with its token, and after its time', async () => {
    const expiresAt = new Date(Date.now() + 3_600_000);
    const [revoked, brief] = [await api.newToken(), await api.newToken({ expiresAt })];
    const browsers = [await signIn(revoked.token), await signIn(brief.token)];
    expect((await api.get('/session', browsers[1])).body.expiresAt).toBe(expiresAt.toISOString());
    await remove(`/tokens/${revoked.id}`, {});
    await api.store.pool.query('update access.sessions set expires_at = now() where token_id = $1', [brief.id]);
    expect(await Promise.all(browsers.map(status))).toEqual([401, 401]);
    expectProblem(await api.post('/session', { token: revoked.token }, OWN_PAGE), 401, 'unauthenticated');
  });

  it.each<[string, 'GET' | 'POST', Headers, number]>([
    ['another site', 'POST', { 'sec-fetch-site': 'cross-site' }, 403],
    ['another port or subdomain', 'GET', { 'sec-fetch-site': 'same-site' }, 403],
    ['another origin', 'POST', { origin: 'http://holdfast.test:81' }, 403],
    ['a sandboxed frame', 'POST', { origin: 'null' }, 403],
    ['a change that names no page', 'POST', {}, 403],
    ['a WebSocket that names no page', 'GET', { upgrade: 'websocket' }, 403],
    ['its own origin', 'POST', { origin: 'http://holdfast.test' }, 400],
  ])('from %s: %s %j is answered with %d', async (_, method, headers, expected) => {
    const { cookie = '' } = await signIn(api.token);
    expect((await api.request(method, '/tokens', method === 'GET' ? undefined : {}, { authorization: '', host: 'holdfast.test', cookie, ...headers })).status).toBe(expected);
  });

  it('is not begun by another page, and is no use for the codec', async () => {
    expectProblem(await api.post('/session', { token: api.token }, { 'sec-fetch-site': 'cross-site' }), 403, 'cross-origin-request');
    expectProblem(await api.post('/codec/decode', { payloads: [] }, await signIn(api.token)), 401, 'unauthenticated');
  });

  it('is listed for its holder and for who manages members, and can be ended everywhere', async () => {
    const { project, olga } = await newProject();
    const [vera, adam] = [await join(api, project, 'vera', 'viewer'), await join(api, project, 'adam', 'admin')];
    const token = await tokenOf(api, vera, { name: 'laptop' });
    const second = browserAfter(await api.post('/session', { code: secretInLink(await api.post('/sign-in-links', undefined, token)) }, OWN_PAGE));
    const unused = secretInLink(await api.post('/sign-in-links', undefined, token));
    expect((await api.get('/sessions', vera)).body.items).toMatchObject([{ actor: `token:${project}/laptop`, isCurrent: false }, { actor: `person:${project}/vera`, isCurrent: true }]);
    const { items } = (await api.get('/sessions', adam)).body;
    expect(items).toHaveLength(4);
    expectProblem(await remove(`/sessions/${items[3].id}`, vera), 404, 'unknown-session');
    expectProblem(await remove(`/sessions/${items[3].id}`, adam), 403, 'beyond-own-role');
    const agent = await tokenOf(api, vera, { name: 'agent', permissions: ['cluster.read'] });
    expect([(await api.get('/sessions', agent)).body, (await remove('/sessions', agent)).body]).toEqual([{ items: [] }, { ended: 0 }]);
    expect((await remove('/sessions', vera)).body).toEqual({ ended: 3 });
    expect((await remove(`/sessions/${items[1].id}`, olga)).status).toBe(204);
    expect(await Promise.all([vera, second, adam, olga, token].map(status))).toEqual([401, 401, 401, 200, 200]);
    expectProblem(await api.post('/session', { code: unused }, OWN_PAGE), 401, 'unauthenticated');
  });

  it.each<[string, (owner: Headers, browser: Headers) => Promise<unknown>]>([
    ['is ended', (_, browser) => remove('/sessions', browser)],
    ['loses its role', (owner) => setRole('otto', 'viewer', owner)],
    ['loses its membership', (owner) => remove('/members/otto', owner)],
  ])('that %s loses its open stream of events', async (_, change) => {
    const { project, olga } = await newProject();
    const otto = await join(api, project, 'otto', 'operator');
    // No fact of this type follows, so only the change of rights can end the stream.
    const reader = await SseReader.open(`${await api.app.getUrl()}/v1/events?types=NodeFenced`, otto);
    const ended = expect(reader.take(1)).rejects.toThrow('The stream ended.');
    await change(olga, otto);
    await ended;
  }, 10_000);
});

describe('a sign-in link', () => {
  it('works once, also when it is raced', async () => {
    const link = await api.post('/sign-in-links', undefined, { host: 'holdfast.test' });
    expect(link.body.url).toMatch(/^http:\/\/holdfast.test\/sign-in#code=[\w-]{43}$/);
    const replies = await Promise.all(Array.from({ length: 8 }, () => api.post('/session', { code: secretInLink(link) }, OWN_PAGE)));
    expect(replies.map((reply) => reply.status).sort()).toEqual([200, ...Array(7).fill(401)]);
  });

  it('says whom it would sign in, until it is used', async () => {
    const code = secretInLink(await api.post('/sign-in-links', undefined));
    expect((await api.post('/sign-in-links/holder', { code }, OWN_PAGE)).body).toEqual({ actor: expect.stringMatching(/^token:/), project: 'default' });
    expect((await api.post('/session', { code }, OWN_PAGE)).status).toBe(200);
    expectProblem(await api.post('/sign-in-links/holder', { code }, OWN_PAGE), 401, 'unauthenticated');
  });

  it('does not replace the session of somebody else', async () => {
    const [own, stranger] = [await api.newToken(), await api.newToken()];
    const browser = await signIn(own.token);
    const codeOf = async ({ token }: typeof own) => ({ code: secretInLink(await api.post('/sign-in-links', undefined, bearer(token))) });
    const foreign = await codeOf(stranger);
    expectProblem(await api.post('/session', foreign, browser), 401, 'unauthenticated');
    expect((await api.post('/session', await codeOf(own), browser)).status).toBe(200);
    expect((await api.post('/session', foreign, OWN_PAGE)).status).toBe(200);
  });

  it('does not work after ten minutes or for a revoked token, and no session makes one', async () => {
    const [late, revoked] = [await api.newToken(), await api.newToken()];
    const links = await Promise.all([late, revoked].map(({ token }) => api.post('/sign-in-links', undefined, bearer(token))));
    await api.store.pool.query(`update access.sessions set expires_at = expires_at - interval '10 minutes' where token_id = $1`, [late.id]);
    await remove(`/tokens/${revoked.id}`, {});
    for (const link of links) expectProblem(await api.post('/session', { code: secretInLink(link) }, OWN_PAGE), 401, 'unauthenticated');
    expectProblem(await api.post('/sign-in-links', undefined, await signIn(api.token)), 403, 'token-required');
  });
});

describe('members', () => {
  it('join once by an invitation, and every change is a fact', async () => {
    const { project, olga } = await newProject();
    const invitation = secretInLink(await api.post('/members', { name: 'ben@example.org', role: 'viewer', reason: 'on call' }, olga));
    const replies = await Promise.all(Array.from({ length: 4 }, () => api.post('/session', { invitation }, OWN_PAGE)));
    expect(replies.map((reply) => reply.status).sort()).toEqual([200, 401, 401, 401]);
    expectProblem(await api.post('/members', { name: 'ben@example.org', role: 'viewer' }, olga), 409, 'name-in-use');
    expectProblem(await api.post('/members', { name: '<b>ben</b>', role: 'root' }, olga), 400, 'malformed-request');
    await setRole('ben@example.org', 'operator', olga);
    await remove('/members/ben@example.org?reason=left', olga);
    const { items } = (await api.get(`/facts/project-${project}`, olga)).body;
    expect(items.slice(3)).toMatchObject([
      { type: 'MemberInvited', data: { name: 'ben@example.org', role: 'viewer' }, meta: { actor: `person:${project}/olga`, reason: 'on call' } },
      { type: 'InvitationAccepted', meta: { actor: `person:${project}/ben@example.org` } },
      { type: 'MemberRoleChanged', data: { formerRole: 'viewer', role: 'operator' } },
      { type: 'MemberRemoved', meta: { reason: 'left' } },
    ]);
    expect(JSON.stringify([items, api.log])).not.toContain(invitation);
  });

  it('cannot join by an invitation that has expired, was withdrawn, or whose sender has lost the right to send it', async () => {
    const { project, olga } = await newProject();
    const [adam, ada] = [await join(api, project, 'adam', 'admin'), await join(api, project, 'ada', 'admin')];
    const links = await Promise.all(Object.entries({ late: olga, withdrawn: olga, 'of-demoted': adam, 'of-removed': ada }).map(([name, by]) => api.post('/members', { name, role: 'operator' }, by)));
    await api.store.pool.query(`update access.members set invitation_expires_at = invitation_expires_at - interval '7 days' where name = 'late'`);
    await Promise.all([remove('/members/withdrawn', olga), setRole('adam', 'operator', olga), remove('/members/ada', olga)]);
    for (const link of links) expectProblem(await api.post('/session', { invitation: secretInLink(link) }, OWN_PAGE), 401, 'unauthenticated');
    expect(await names('/members', olga)).toEqual(['adam', 'late', 'olga']);
  });

  it('give and take no role above their own, also not through a limited token', async () => {
    const { project, olga } = await newProject();
    const adam = await join(api, project, 'adam', 'admin');
    await join(api, project, 'otto', 'operator');
    const clerk = await tokenOf(api, olga, { name: 'clerk', permissions: ['member.write'] });
    await api.post('/service-accounts', { name: 'deploys', role: 'admin' }, olga);
    const before = await api.factCount();
    for (const role of ['admin', 'owner']) {
      for (const path of ['/members', '/service-accounts']) expectProblem(await api.post(path, { name: 'friend', role }, adam), 403, 'beyond-own-role');
      expectProblem(await setRole('otto', role, adam), 403, 'beyond-own-role');
    }
    expectProblem(await setRole('adam', 'owner', adam), 403, 'beyond-own-role');
    expectProblem(await remove('/members/olga', adam), 403, 'beyond-own-role');
    expectProblem(await api.post('/tokens', { name: 'borrowed', serviceAccount: 'deploys' }, adam), 403, 'beyond-own-permissions');
    expectProblem(await api.post('/tokens', { name: 'borrowed', serviceAccount: 'olga' }, adam), 404, 'unknown-member');
    expectProblem(await api.post('/members', { name: 'me-again', role: 'viewer' }, clerk), 403, 'beyond-own-permissions');
    expectProblem(await api.post('/service-accounts', { name: 'robot', role: 'owner' }, olga), 422, 'owner-must-be-person');
    expect(await api.factCount()).toBe(before);
    expect((await setRole('otto', 'viewer', adam)).status).toBe(204);
  });

  it('keep their last owner, also when two owners remove each other at once', async () => {
    const { project, olga } = await newProject();
    await api.post('/members', { name: 'invited', role: 'owner' }, inProject(project));
    expectProblem(await setRole('olga', 'admin', olga), 409, 'last-owner');
    expectProblem(await remove('/members/olga', inProject(project)), 409, 'last-owner');
    const omar = await join(api, project, 'omar', 'owner');
    await Promise.all([remove('/members/omar', olga), remove('/members/olga', omar)]);
    expect((await Promise.all([olga, omar].map(status))).sort()).toEqual([200, 401]);
  });
});

describe('a member’s token', () => {
  it('never exceeds the member’s present role, and ends with the membership', async () => {
    const { project, olga } = await newProject();
    const adam = await join(api, project, 'adam', 'admin');
    expectProblem(await api.post('/tokens', { name: 'greedy', permissions: ['host.write'] }, adam), 403, 'beyond-own-permissions');
    const token = await tokenOf(api, adam, { name: 'admin', permissions: ['cluster.read', 'cluster.create', 'token.write'] });
    const heir = await tokenOf(api, token, { name: 'heir' });
    await setRole('adam', 'viewer', olga);
    expect((await api.get('/session', heir)).body).toMatchObject({ actor: `token:${project}/heir`, role: 'viewer', permissions: ['cluster.read', 'token.write'] });
    expect(expectProblem(await api.post('/clusters', {}, token), 403, 'forbidden').detail).toContain('needs the role admin');
    await remove('/members/adam', olga);
    await join(api, project, 'adam', 'admin');
    expect(await Promise.all([adam, token, heir].map(status))).toEqual([401, 401, 401]);
  });

  it('is seen and revoked by its holder and by those above; the installation’s tokens by no member', async () => {
    const [olga, adam, vera] = [await join(api, 'default', 'olga', 'owner'), await join(api, 'default', 'adam', 'admin'), await join(api, 'default', 'vera', 'viewer')];
    for (const [name, holder] of Object.entries({ olgas: olga, adams: adam, veras: vera })) await tokenOf(api, holder, { name });
    expect([await names('/tokens', vera), await names('/tokens', adam)]).toEqual([['veras'], ['veras', 'adams', 'olgas']]);
    expectProblem(await remove('/tokens/admin', olga), 404, 'unknown-token');
    expectProblem(await remove('/tokens/adams', vera), 404, 'unknown-token');
    expectProblem(await remove('/tokens/olgas', adam), 403, 'beyond-own-permissions');
    expect((await remove('/tokens/veras', adam)).status).toBe(204);
  });

  it('of a service account outlives its creator’s membership, and not the account', async () => {
    const { project, olga } = await newProject();
    const adam = await join(api, project, 'adam', 'admin');
    await api.post('/service-accounts', { name: 'ci', role: 'operator' }, adam);
    const token = await tokenOf(api, adam, { name: 'ci-1', serviceAccount: 'ci' });
    expectProblem(await api.post('/tokens', { name: 'eternal', serviceAccount: 'ci', expiresAt: '2999-01-01T00:00:00Z' }, adam), 422, 'lives-too-long');
    expectProblem(await api.post('/tokens', { name: 'of-nobody' }, inProject(project)), 422, 'service-account-required');
    await remove('/members/adam', olga);
    expect((await api.get('/session', token)).body).toMatchObject({ role: 'operator', project, expiresAt: expect.any(String) });
    await remove('/service-accounts/ci', olga);
    expect(await status(token)).toBe(401);
  });
});

it('only a token of the installation with project.manage enters every project', async () => {
  const { project, olga } = await newProject();
  const limited = bearer((await api.newToken({ permissions: ['cluster.read'] })).token);
  expectProblem(await api.get('/clusters', { ...limited, ...inProject(project) }), 404, 'unknown-project');
  expectProblem(await api.get('/clusters', { ...olga, ...inProject('default') }), 404, 'unknown-project');
  expectProblem(await api.request('PUT', '/session', { project: 'default' }, olga), 404, 'unknown-project');
  expectProblem(await api.get('/clusters', inProject('nowhere')), 404, 'unknown-project');
  expect([await names('/projects', limited), await names('/projects', olga)]).toEqual([['default'], [project]]);
  const browser = await signIn(api.token);
  await api.request('PUT', '/session', { project }, browser);
  expect(await names('/members', browser)).toEqual(['olga']);
});

it('no role may choose a fast migration, whose source can run programs on the nodes', async () => {
  const { project, olga } = await newProject();
  const deployed = await api.post('/clusters', { name: 'shop', engine: 'postgresql', version: '18', nodes: 1 }, olga);
  const clusterId = deployed.body.operation.cluster.id;
  await api.facts.deployed(clusterId);
  const configure = (method: string, caller: Headers) => api.post('/clusters/shop/migrations', { host: 'db.example.org', user: 'migrator', method }, caller);
  expect(expectProblem(await configure('fast', olga), 403, 'forbidden').detail).toContain('backup.import. It needs an installation token');
  const limited = bearer((await api.newToken({ permissions: ['project.manage', 'migration.configure'] })).token);
  expectProblem(await configure('fast', { ...limited, ...inProject(project) }), 403, 'forbidden');
  expect((await configure('live', olga)).status).toBe(202);
  await api.facts.succeeded(clusterId);
  expect((await configure('fast', inProject(project))).status).toBe(202);
});

// Sign-in through a real OpenID provider, which can be made to lie.
import { createApi } from '@holdfast/api';
import { readConfiguration } from '@holdfast/infra/configuration';
import { afterAll, afterEach, beforeAll, describe, expect, it } from '@jest/globals';
import { OpenIdProvider, type Lie, type Strictness } from '../../support/openid-provider.js';
import { ApiHarness, expectProblem, type Reply } from './api.harness.js';
import { browserAfter, inProject, OWN_PAGE, secretInLink, tokenOf, type Headers } from './api.people-support.js';

const ORIGIN = 'https://holdfast.test';
let api: ApiHarness;
let provider: OpenIdProvider;

interface Visit {
  /** Holdfast's cookie of the attempt. */
  readonly cookie: string;
  /** Where the provider has sent the browser back to. */
  readonly answer: URL;
}

/** Goes to the provider as a new browser, and follows its redirects until they lead back. */
const visit = async (account: string, body: object = {}): Promise<Visit> => {
  provider.account = account;
  const started = await api.post('/oidc/start', body, OWN_PAGE);
  const cookies: string[] = [];
  let next = new URL(started.body.url);
  while (next.origin !== ORIGIN) {
    const { headers } = await fetch(next, { redirect: 'manual', headers: { cookie: cookies.join('; ') } });
    cookies.unshift(...headers.getSetCookie().map((cookie) => cookie.split(';')[0]!));
    next = new URL(headers.get('location')!, next);
  }
  return { cookie: String(started.headers['set-cookie']).split(';')[0]!, answer: next };
};
const comeBack = ({ cookie, answer }: Visit): Promise<Reply> => api.get(`/${answer.pathname}${answer.search}`, { authorization: '', 'sec-fetch-site': 'cross-site', cookie });
const signIn = async (account: string, body?: object): Promise<Reply> => comeBack(await visit(account, body));
const invite = async (name: string, role: string, project = 'default'): Promise<string> => secretInLink(await api.post('/members', { name, role }, inProject(project)));
const expectFailure = (reply: Reply, failure: string): void => {
  expect([reply.status, reply.headers['location']]).toEqual([303, `/sign-in#failure=${failure}`]);
  expect(String(reply.headers['set-cookie'])).not.toContain('hf_ses_');
};

beforeAll(async () => {
  provider = await OpenIdProvider.start(ORIGIN);
  api = await ApiHarness.open({ publicUrl: ORIGIN, oidc: provider.settings });
  await api.post('/projects', { name: 'shop' });
  browserAfter(await signIn('sub-of-alice', { invitation: await invite('alice', 'owner') }));
}, 60_000);
afterEach(() => void (provider.lie = undefined));
afterAll(() => Promise.all([api.close(), provider.stop()]));

describe('a person', () => {
  it('who accepted an invitation signs in again, and returns to the page that was open', async () => {
    const { cookie, answer } = await visit('sub-of-alice', { returnTo: '/clusters/shop?at=now' });
    const reply = await comeBack({ cookie, answer });
    expect([reply.status, reply.headers['location']]).toEqual([303, '/clusters/shop?at=now']);
    expect((await api.get('/session', browserAfter(reply))).body).toMatchObject({ actor: 'person:alice', role: 'owner' });
    expect((await api.get('/members')).body.items).toMatchObject([{ name: 'alice', identity: { issuer: provider.settings.issuer, subject: 'sub-of-alice' } }]);
    expect(api.log.join('')).not.toContain(answer.searchParams.get('code'));
  });

  it('gets nothing for an account alone, even one that is named like a member', async () => {
    expectFailure(await signIn('alice'), 'not-a-member');
  });

  it('is somebody else at another provider that uses the same subject', async () => {
    const other = await OpenIdProvider.start(ORIGIN);
    const [app, own] = [await createApi({ ...api.dependencies, oidc: other.settings }), { app: api.app, provider }];
    Object.assign(api, { app });
    provider = other;
    try {
      expectFailure(await signIn('sub-of-alice'), 'not-a-member');
    } finally {
      Object.assign(api, { app: own.app });
      provider = own.provider;
      await Promise.all([app.close(), other.stop()]);
    }
  });

  it('accepts an invitation only through the provider, only once, and not for a second role', async () => {
    const invitation = await invite('carol', 'viewer');
    expectProblem(await api.post('/session', { invitation }, OWN_PAGE), 403, 'oidc-required');
    expectFailure(await signIn('sub-of-alice', { invitation }), 'already-member');
    const [first, second] = [await visit('sub-of-carol', { invitation }), await visit('thief', { invitation })];
    browserAfter(await comeBack(first));
    expectFailure(await comeBack(second), 'invitation-invalid');
    expectProblem(await api.post('/oidc/start', { invitation }, OWN_PAGE), 401, 'unauthenticated');
  });

  it('has a role in each project, while a token stays in its own and ends in time', async () => {
    await signIn('sub-of-dora', { invitation: await invite('dora', 'admin') });
    const dora = browserAfter(await signIn('sub-of-dora', { invitation: await invite('d', 'viewer', 'shop') }));
    const roleOf = async (caller: Headers): Promise<string> => (await api.get('/session', caller)).body.role;
    expect((await api.get('/projects', dora)).body.items).toEqual([{ name: 'default', role: 'admin' }, { name: 'shop', role: 'viewer' }]);
    const token = await tokenOf(api, dora, { name: 'of-dora' });
    expect([await roleOf(dora), await roleOf({ ...dora, ...inProject('default') })]).toEqual(['viewer', 'admin']);
    expectProblem(await api.get('/session', { ...token, ...inProject('default') }), 404, 'unknown-project');
    expectProblem(await api.post('/tokens', { name: 'eternal', expiresAt: '2999-01-01T00:00:00Z' }, dora), 422, 'lives-too-long');
    await api.request('PUT', '/session', { project: 'default' }, dora);
    await api.request('DELETE', '/members/d', undefined, inProject('shop'));
    expect(await roleOf(dora)).toBe('admin');
    expectProblem(await api.get('/clusters', { ...dora, ...inProject('shop') }), 404, 'unknown-project');
  });
});

describe('a provider', () => {
  it('that signs the truth anew is believed, so the following fail for their lie alone', async () => {
    provider.lie = {};
    browserAfter(await signIn('sub-of-alice'));
  });

  it.each<[string, Lie]>([
    ['names another issuer', { claims: { iss: 'https://other.example.org' } }],
    ['is meant for another client', { claims: { aud: 'other' } }],
    ['was issued to another client, and only lists Holdfast', { claims: { aud: ['holdfast', 'other'], azp: 'other' } }],
    ['has expired', { claims: { exp: 1_000 } }],
    ['never expires', { claims: { exp: undefined } }],
    ['is not valid yet', { claims: { nbf: 99_999_999_999 } }],
    ['is of another sign-in', { claims: { nonce: 'other' } }],
    ['has no nonce', { claims: { nonce: undefined } }],
    ['has no subject', { claims: { sub: undefined } }],
    ['has an empty subject', { claims: { sub: '' } }],
    ['is signed with another key', { signature: 'other-key' }],
    ['is not signed', { signature: 'none' }],
    ['is signed with the client’s secret', { signature: 'client-secret' }],
    ['is missing', { signature: 'left-out' }],
  ])('whose ID token %s signs nobody in', async (_, lie) => {
    provider.lie = lie;
    const before = await api.factCount();
    expectFailure(await signIn('sub-of-alice'), 'refused');
    expect(await api.factCount()).toBe(before);
  });

  it('that is down is reported, and tokens still sign in', async () => {
    const app = await createApi({ ...api.dependencies, oidc: { ...provider.settings, issuer: 'http://127.0.0.1:1' } });
    const replies = [await app.inject({ method: 'POST', url: '/v1/oidc/start', payload: {} }), await app.inject({ method: 'POST', url: '/v1/session', payload: { token: api.token } })];
    await app.close();
    expect(replies.map(({ statusCode }) => statusCode)).toEqual([503, 200]);
  });

  it('must use TLS unless it is on this computer, and needs the public address', () => {
    const env = { HOLDFAST_OIDC_ISSUER: 'https://id.example.org', HOLDFAST_OIDC_CLIENT_ID: 'holdfast', HOLDFAST_PUBLIC_URL: `${ORIGIN}/` };
    expect(readConfiguration(env, '.')).toMatchObject({ publicUrl: ORIGIN, oidc: { name: 'id.example.org' } });
    for (const wrong of [{ HOLDFAST_OIDC_ISSUER: 'http://id.example.org' }, { HOLDFAST_PUBLIC_URL: '' }, { HOLDFAST_PUBLIC_URL: `${ORIGIN}/path` }]) {
      expect(() => readConfiguration({ ...env, ...wrong }, '.')).toThrow(Object.keys(wrong)[0]);
    }
  });
});

describe('the client’s secret', () => {
  const [BASIC, POST] = ['client_secret_basic', 'client_secret_post'] as const;
  const [REFUSED, KNOWN] = ['/sign-in#failure=refused', '/sign-in#failure=not-a-member'];

  // Only somebody whom the provider has identified is told that they are no member.
  it.each<[string, Strictness, string, string[]]>([
    ['in the body if the provider lists both methods and refuses the header', { lists: [BASIC, POST], accepts: POST }, KNOWN, [BASIC, POST, POST]],
    ['in the body from then on if that refusal has spent the code', { lists: [BASIC, POST], accepts: POST, spendsCode: true }, REFUSED, [BASIC, POST, POST]],
    ['in the body at once if the provider lists nothing else', { lists: [POST], accepts: POST, spendsCode: true }, KNOWN, [POST, POST]],
    ['in the header at once if the client is registered for that', { lists: [POST, BASIC], accepts: BASIC, spendsCode: true }, KNOWN, [BASIC, BASIC]],
    ['in the header if the provider takes it there without listing that', { lists: [POST], accepts: BASIC }, KNOWN, [POST, BASIC, BASIC]],
  ])('is sent %s', async (_, strictness, first, methods) => {
    const strict = await OpenIdProvider.start(ORIGIN, strictness);
    const [app, own] = [await createApi({ ...api.dependencies, oidc: strict.settings }), { app: api.app, provider }];
    Object.assign(api, { app });
    provider = strict;
    try {
      expect([await signIn('stranger'), await signIn('stranger')].map(({ headers }) => headers['location'])).toEqual([first, KNOWN]);
      expect(strict.methodsSeen).toEqual(methods);
    } finally {
      Object.assign(api, { app: own.app });
      provider = own.provider;
      await Promise.all([app.close(), strict.stop()]);
    }
  });

  it('is not sent another way because a code is invalid', async () => {
    const begun = await visit('sub-of-alice');
    begun.answer.searchParams.set('code', 'mistyped');
    expectFailure(await comeBack(begun), 'refused');
    expect(provider.methodsSeen).not.toContain(POST);
  });
});

describe('the provider’s answer', () => {
  it('counts only in the browser that began the sign-in, and once', async () => {
    const [own, other] = [await visit('sub-of-alice'), await visit('mallory')];
    expectFailure(await comeBack({ ...own, cookie: '' }), 'expired');
    expectFailure(await comeBack({ ...own, cookie: other.cookie }), 'refused');
    browserAfter(await comeBack(own));
    expectFailure(await comeBack(own), 'refused');
  });

  it('is refused with a stolen code, or from another issuer', async () => {
    const [stolen, own, mixedUp] = [await visit('sub-of-alice'), await visit('mallory'), await visit('sub-of-alice')];
    own.answer.searchParams.set('code', stolen.answer.searchParams.get('code')!);
    mixedUp.answer.searchParams.set('iss', 'https://other.example.org');
    for (const each of [own, mixedUp]) expectFailure(await comeBack(each), 'refused');
  });

  it.each(['//evil.example', '/\\evil.example', 'https://evil.example', '/\t/evil.example'])('never leads to %j', async (returnTo) => {
    expectProblem(await api.post('/oidc/start', { returnTo }, OWN_PAGE), 400, 'malformed-request');
  });
});

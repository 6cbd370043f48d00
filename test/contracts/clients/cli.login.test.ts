// Logins and contexts of the command line, against the real API.
import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { createServer, request } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join as pathOf } from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it, jest } from '@jest/globals';
import { holdsSoon } from '../../support/holds-soon.js';
import { ApiHarness } from '../api/api.harness.js';
import { bearer, join, type Headers } from '../api/api.people-support.js';
import { problem, StubApi, type Ended, type Surroundings } from './cli.stub-api.js';

jest.setTimeout(120_000);

let api: ApiHarness;
let url: string;
let other: StubApi;
let folder: string;

beforeAll(async () => {
  api = await ApiHarness.open();
  await api.app.listen(0, '127.0.0.1');
  url = await api.app.getUrl();
  await api.post('/projects', { name: 'shop' });
});
afterAll(() => api.close());
beforeEach(async () => {
  folder = mkdtempSync(pathOf(tmpdir(), 'holdfast-login-'));
  await (other = new StubApi()).open();
  other.on('GET /v1/session', { body: { actor: 'token:other', project: 'default', permissions: [] } });
});
afterEach(async () => {
  await other.close();
  rmSync(folder, { recursive: true });
});

const file = (): string => pathOf(folder, 'holdfast', 'contexts.json');
const savedToken = (): string => JSON.parse(readFileSync(file(), 'utf8')).contexts[0].login.token;

/** On a laptop: no variable names a server. */
const holdfast = (line: string, { env, ...rest }: Surroundings = {}): Promise<Ended> =>
  other.holdfast(line.split(' '), { ...rest, env: { HOLDFAST_HOME: undefined, HOLDFAST_API_URL: undefined, XDG_CONFIG_HOME: folder, ...env } });

const logInByBrowser = async (line: string, browser: Headers, approve = true): Promise<Ended> => {
  const ended = holdfast(line);
  await holdsSoon(async () => {
    const { rows } = await api.store.pool.query<{ user_code: string }>('select user_code from access.device_logins where decision is null');
    expect((await api.post('/device-logins/decision', { userCode: rows[0]?.user_code, approve }, browser)).status).toBe(204);
  });
  return ended;
};

describe('login', () => {
  it('by browser saves a private token, which a second login and a logout revoke', async () => {
    const alice = await join(api, 'shop', 'alice', 'operator');
    const { code, out, err } = await logInByBrowser(`login ${url}/ --context prod`, alice);
    expect([code, out, err]).toEqual([0, expect.stringContaining('as token:shop/alice-cli-'), expect.stringContaining(`${url}/device?code=`)]);
    expect([statSync(file()).mode & 0o777, statSync(pathOf(folder, 'holdfast')).mode & 0o777]).toEqual([0o600, 0o700]);
    expect((await holdfast('whoami --context prod')).out).toMatch(/^Context +prod\n.*^Project +shop\nRole +operator\n/ms);
    const first = savedToken();
    expect(out + err + (await holdfast('context list --json')).out).not.toContain(first);
    await logInByBrowser('login', alice);
    const second = savedToken();
    expect(await holdfast('logout')).toMatchObject({ code: 0, out: expect.stringMatching(`Logged out.*${url}`) });
    for (const token of [first, second]) expect((await api.get('/session', bearer(token))).status).toBe(401);
    expect((await holdfast('whoami --context prod')).err).toMatch(new RegExp(`not logged in.*${url}.*holdfast login --context prod`));
  });

  it('that is denied saves nothing', async () => {
    expect(await logInByBrowser(`login ${url}`, {}, false)).toMatchObject({ code: 2, err: expect.stringContaining('was denied') });
    expect((await holdfast('context list')).out).toBe('');
  });

  it('by token reads it from a prompt or a pipe, and a logout leaves it valid', async () => {
    const asked = await holdfast(`login ${url.replace('http://', '')} --with-token`, { terminal: true, typed: `${api.token}\r` });
    expect([asked.code, (asked.out + asked.err).includes(api.token)]).toEqual([0, false]);
    expect((await holdfast('login --with-token', { typed: `\uFEFF${api.token}\r\n` })).code).toBe(0);
    await holdfast('logout');
    expect([readFileSync(file(), 'utf8').includes(api.token), (await api.get('/session')).status]).toEqual([false, 200]);
  });

  it.each([
    ['login', '', "Give the server's URL"],
    ['login hf_pat_0123_secret', '', 'must not be an argument'],
    ['login http://me:secret@127.0.0.1:1', '', 'without a user'],
    ['login URL --with-token', '', 'No token was given'],
    ['login URL --with-token', 'my secret', 'That is not a token'],
    ['login URL --with-token', 'hf_pat_secret', 'does not accept this token'],
    ['login OTHER', '', 'too old for a browser login'],
    ['whoami --context nothing', '', 'There is no context "nothing"'],
    ['status --context prod', '', 'acts on this computer only'],
  ])('refuses `%s` with %j in one sentence', async (line, typed, sentence) => {
    const { code, err } = await holdfast(line.replace('URL', url).replace('OTHER', other.url), { typed });
    expect([code, err.split('\n')[0], err.includes('secret')]).toEqual([2, expect.stringContaining(sentence), false]);
  });

  it('says what to do about a folder that cannot be written, a damaged file, and a login that has expired', async () => {
    writeFileSync(pathOf(folder, 'plain'), '');
    const env = { HOLDFAST_CONFIG_DIR: pathOf(folder, 'plain', 'below') };
    expect((await holdfast(`login ${url}`, { env })).err).toMatch(/^holdfast: .* cannot be written .*HOLDFAST_CONFIG_DIR/);
    const { id, token } = await api.newToken({ name: 'brief' });
    await holdfast(`login ${url} --with-token --context prod`, { typed: token });
    await api.store.pool.query('update access.api_tokens set expires_at = now() where id = $1', [id]);
    const expired = await holdfast('clusters list --context prod');
    expect([expired.code, expired.err.split('\n')[0]]).toEqual([2, expect.stringMatching(`${url} has expired.*holdfast login --context prod`)]);
    writeFileSync(file(), token);
    expect((await holdfast('context list')).err.split('\n')[0]).toBe(`holdfast: ${file()} is damaged: delete it and run ./holdfast login again.`);
  });
});

describe('a context', () => {
  beforeEach(() => holdfast(`login ${url} --with-token --context prod`, { typed: api.token }));
  const serverOf = async (words: string, env: NodeJS.ProcessEnv): Promise<string> => JSON.parse((await holdfast(`${words} --json`, { env })).out).url;

  it('yields to the variables and to a local installation unless it is named, and its token goes nowhere else', async () => {
    writeFileSync(pathOf(folder, 'admin-token'), 'hf_pat_local');
    const local = { HOLDFAST_HOME: folder, HOLDFAST_API_PORT: new URL(other.url).port };
    const direct = { HOLDFAST_API_URL: other.url, HOLDFAST_TOKEN_FILE: pathOf(folder, 'none') };
    expect(await serverOf('whoami', local)).toBe(other.url);
    expect(await serverOf('whoami', { ...local, HOLDFAST_CONTEXT: 'prod' })).toBe(url);
    expect(await serverOf('whoami', { ...direct, HOLDFAST_CONTEXT: 'prod' })).toBe(other.url);
    expect(await serverOf('--context prod whoami', direct)).toBe(url);
    expect((await holdfast(`login ${other.url} --context prod`)).err).toContain(`Context prod belongs to ${url}`);
    expect(other.seen.map(({ headers }) => headers.authorization)).toEqual(['Bearer hf_pat_local', undefined]);
    expect((await holdfast('context use prod', { env: local })).err).toContain('HOLDFAST_HOME takes precedence');
  });

  it('stays the current one when another login is renewed, which keeps its project', async () => {
    await holdfast('context use prod --project shop');
    await holdfast(`login ${other.url} --with-token --context staging`, { typed: 'hf_pat_other' });
    await holdfast(`login ${url} --with-token --context prod`, { typed: api.token });
    expect((await holdfast('context ls')).out).toMatch(/^prod\tno\t.*\tshop\t/m);
  });

  it('does not take the place of an installation that is reset', async () => {
    expect((await holdfast('reset --yes', { env: { HOLDFAST_HOME: pathOf(folder, 'home') } })).err).toContain('prod is no longer the current one');
    expect((await holdfast('context ls')).out).toMatch(/^prod\tno\t/m);
  });

  it('is listed, switched, renamed and deleted', async () => {
    await holdfast(`login ${other.url} --with-token --context staging`, { typed: 'hf_pat_other' });
    await holdfast('context use prod --project shop');
    await holdfast('context rename prod live');
    expect((await holdfast('context ls')).out).toMatch(/^live\tyes\t.*\tshop\t.*\nstaging\tno\t/m);
    expect((await holdfast('whoami --context live')).out).toMatch(/^Project +shop$/m);
    await holdfast('context rm live');
    expect(JSON.parse(readFileSync(file(), 'utf8'))).toEqual({ contexts: [expect.objectContaining({ name: 'staging' })] });
  });

  it('is repeated in the commands that Holdfast suggests', async () => {
    await holdfast(`login ${other.url} --with-token --context staging`, { typed: 'hf_pat_other' });
    other.on('POST /v1/clusters/shop/nodes', problem(409, 'cluster-busy', 'Another operation runs.', { operationId: 'op-1' }));
    expect((await holdfast('nodes add shop --context staging')).err).toContain('./holdfast --context staging operations show op-1');
  });
});

it('a change whose response is lost is looked up by its key, and made once', async () => {
  let lost = 0;
  const proxy = createServer((incoming, outgoing) => {
    const forwarded = request(`${url}${incoming.url}`, { method: incoming.method, headers: incoming.headers }, (response) => {
      if (lost++ === 0) outgoing.destroy();
      else response.pipe(outgoing.writeHead(response.statusCode ?? 0, response.headers));
    });
    incoming.pipe(forwarded);
  });
  await new Promise<void>((resolve) => proxy.listen(0, '127.0.0.1', resolve));
  writeFileSync(pathOf(folder, 'token'), api.token);
  const env = { HOLDFAST_API_URL: `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`, HOLDFAST_TOKEN_FILE: pathOf(folder, 'token') };
  try {
    expect([(await holdfast('projects create lost', { env })).code, lost]).toEqual([0, 2]);
    expect((await holdfast('projects create lost', { env })).code).toBe(2);
  } finally {
    proxy.close().closeAllConnections();
  }
});

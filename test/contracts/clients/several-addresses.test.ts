// The library and the command line, with the three addresses of one installation.
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it, jest } from '@jest/globals';
import { HoldfastClient } from '@holdfast/client';
import { problem, StubApi, type Ended, type SeenRequest, type StubAnswer } from './cli.stub-api.js';

jest.setTimeout(120_000);

const MOVING = problem(503, 'control-plane-moving', 'No member is active.');
const CALLER = { body: { actor: 'token:alice', project: 'default', permissions: [] } };

let members: [StubApi, StubApi, StubApi];
let url: string;
let folder: string;

beforeEach(async () => {
  folder = mkdtempSync(join(tmpdir(), 'holdfast-addresses-'));
  members = [new StubApi(), new StubApi(), new StubApi()];
  for (const member of members) {
    await member.open();
    member.on('GET /v1/session', CALLER);
  }
  url = members.map((member) => member.url).join(',');
});
afterEach(async () => {
  await Promise.all(members.map((member) => member.close()));
  rmSync(folder, { recursive: true });
});

const onlyAnswering = (at: number): void => members.forEach((member, index) => member.on('GET /healthz', { silent: index !== at }));
const sentTo = ({ seen }: StubApi): SeenRequest[] => seen.filter(({ path, headers }) => path !== '/healthz' || headers.authorization !== undefined);
const client = (): HoldfastClient => new HoldfastClient({ url, token: 'hf_pat_alice', retryMs: 0, moveMs: 60_000 });
const laptop = (line: string): Promise<Ended> =>
  members[2].holdfast(line.split(' '), { typed: 'hf_pat_alice', env: { HOLDFAST_HOME: undefined, HOLDFAST_API_URL: undefined, HOLDFAST_CONFIG_DIR: folder } });

const dyingAt = (route: string): void => {
  onlyAnswering(0);
  members[0].on(route, (): StubAnswer => {
    onlyAnswering(1);
    return { broken: true };
  });
};

it('sends a request and its token only to an address that reaches the API', async () => {
  onlyAnswering(2);
  members[1].on('GET /healthz', MOVING);
  expect(await client().GET('/v1/session')).toEqual(CALLER.body);
  expect(members.map((member) => sentTo(member).length)).toEqual([0, 0, 1]);
});

it('repeats a change whose server has died at another address, with the same key, until a member is active', async () => {
  dyingAt('POST /v1/clusters');
  const answers = Array.from({ length: 4 }, () => MOVING);
  members[1].on('POST /v1/clusters', () => answers.pop() ?? { status: 202, body: { position: '1' } });
  expect(await client().request('POST', '/v1/clusters', { body: {} })).toEqual({ position: '1' });
  expect([...new Set(members.flatMap(sentTo).map(({ headers }) => headers['idempotency-key']))]).toEqual([expect.any(String)]);
});

it('does not repeat a sign-in, which the API could not recognise', async () => {
  dyingAt('POST /v1/session');
  await expect(client().request('POST', '/v1/session', { body: {} })).rejects.toMatchObject({ code: 'api-unreachable' });
  expect(members.flatMap(sentTo)).toHaveLength(1);
});

it('knows that nothing was changed if no address answers', async () => {
  for (const member of members) member.on('GET /healthz', { broken: true });
  await expect(client().request('POST', '/v1/clusters', { body: {} })).rejects.toMatchObject({ code: 'api-unreachable', outcome: undefined });
});

it.each(['http://a,b', 'http://a,http://user:password@b'])('refuses the list %s', (list) => {
  expect(() => new HoldfastClient({ url: list })).toThrow("must be the server's address");
});

it('lets a command wait for a move, also with one address', async () => {
  const answers = [MOVING];
  members[0].on('GET /v1/session', () => answers.pop() ?? CALLER);
  expect(await members[0].holdfast(['whoami'])).toMatchObject({ code: 0 });
});

it('keeps all addresses in a context that earlier releases can read, and lets a login change them', async () => {
  const saved = (): unknown => JSON.parse(readFileSync(join(folder, 'contexts.json'), 'utf8')).contexts;
  const [first, ...others] = url.split(',');
  onlyAnswering(0);
  expect(await laptop(`login ${url.replaceAll('http://', '')} --with-token --context prod`)).toMatchObject({ code: 0 });
  expect(saved()).toMatchObject([{ url: first, otherUrls: others }]);
  await members[0].close();
  onlyAnswering(1);
  expect(await laptop('whoami --context prod')).toMatchObject({ code: 0 });
  expect(await laptop(`login ${others.join(',')} --with-token`)).toMatchObject({ code: 0 });
  expect(saved()).toMatchObject([{ name: 'prod', url: others[0], otherUrls: [others[1]] }]);
});

it.each([
  ['package.json', 'holds no certificate'],
  ['missing.crt', 'cannot be read'],
])('refuses %s as the CA', async (file, why) => {
  expect(await laptop(`login ${url} --with-token --ca-file ${file}`)).toMatchObject({ code: 2, err: expect.stringContaining(why) });
});

// The commands for projects, members, service accounts and sessions, against the real API.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { ApiHarness } from '../api/api.harness.js';
import { browserAfter, OWN_PAGE } from '../api/api.people-support.js';
import { StubApi } from './cli.stub-api.js';

let api: ApiHarness;
/** Only runs the commands; they are sent to the real API. */
const cli = new StubApi();
const folder = mkdtempSync(join(tmpdir(), 'people-'));

beforeAll(async () => {
  api = await ApiHarness.open();
  api.project();
  await Promise.all([api.app.listen(0, '127.0.0.1'), cli.open()]);
}, 60_000);
afterAll(async () => {
  await Promise.all([api.close(), cli.close()]);
  rmSync(folder, { recursive: true });
});

const holdfast = async (line: string, env: object = {}, token = api.token) => {
  writeFileSync(join(folder, 'token'), token);
  return cli.holdfast(line.split(' '), { env: { HOLDFAST_API_URL: await api.app.getUrl(), HOLDFAST_TOKEN_FILE: join(folder, 'token'), ...env } });
};
const columns = async (count: number, ...given: Parameters<typeof holdfast>): Promise<string[]> => (await holdfast(...given)).out.trim().split('\n').map((line) => line.split('\t').slice(0, count).join(' '));
const SHOP = { HOLDFAST_PROJECT: 'shop' };

it('a project is chosen by an option, or else by a variable', async () => {
  expect((await holdfast('projects create shop')).code).toBe(0);
  expect(await columns(3, 'projects list', SHOP)).toEqual(['default installation no', 'shop installation yes']);
  expect(await columns(3, 'projects list --project default', SHOP)).toEqual(['default installation yes', 'shop installation no']);
  for (const name of ['nowhere', 'Ünknown']) expect(await holdfast(`clusters list --project ${name}`)).toMatchObject({ code: 2, err: expect.stringContaining('unknown-project') });
});

it('suggested commands repeat the option, and work as they are printed', async () => {
  const [, next = ''] = /Next: \.\/holdfast (.*)/.exec((await holdfast('service-accounts create hinted --role viewer --project shop')).err) ?? [];
  expect([next, (await holdfast(`${next} --expires 1d`)).code]).toEqual(['--project shop tokens create hinted-1 --service-account hinted', 0]);
  await holdfast('--project shop service-accounts remove hinted --yes');
  await api.post('/clusters', { name: 'busy', engine: 'postgresql', version: '18', nodes: 1 }, { 'holdfast-project': 'shop' });
  expect((await holdfast('clusters failover-report busy --project shop')).err).toContain('./holdfast --project shop clusters show busy');
});

it('people are invited, changed and removed', async () => {
  const invitation = (await holdfast('members invite alice@example.org --role owner', SHOP)).out.trim().split('#invitation=')[1];
  await api.post('/session', { invitation }, OWN_PAGE);
  await holdfast('members invite bob --role viewer', SHOP);
  await holdfast('members change bob --role admin', SHOP);
  expect(await columns(3, 'members list', SHOP)).toEqual(['alice@example.org owner active', 'bob admin invited']);
  expect((await holdfast('members remove alice@example.org --yes', SHOP)).err).toContain('last owner');
  expect([(await holdfast('members remove bob', SHOP)).code, (await holdfast('members remove bob --yes', SHOP)).code]).toEqual([2, 0]);
});

it('a service account gets a token, which signs browsers in and out', async () => {
  await holdfast('service-accounts create ci --role viewer', SHOP);
  await holdfast('service-accounts change ci --role operator', SHOP);
  const token = (await holdfast('tokens create ci-1 --service-account ci --expires 365d', SHOP)).out.trim();
  expect(await columns(2, 'service-accounts list', {}, token)).toEqual(['ci operator']);
  const signIn = async () => browserAfter(await api.post('/session', { code: (await holdfast('sessions link', {}, token)).out.trim().split('#code=')[1] }, OWN_PAGE));
  const browsers = [await signIn(), await signIn()];
  const [id] = await columns(1, 'sessions list', {}, token);
  for (const what of [id, '--all']) expect((await holdfast(`sessions end ${what}`, {}, token)).out).toBe('Sessions ended: 1.\n');
  for (const browser of browsers) expect((await api.get('/session', browser)).status).toBe(401);
  await holdfast('service-accounts remove ci --yes', SHOP);
  expect((await holdfast('clusters list', {}, token)).code).toBe(2);
});

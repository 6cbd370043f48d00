// Members, tokens, sessions and the ways to sign in, on the real API and a real OpenID provider.
import { createApi } from '@holdfast/api';
import { afterAll, afterEach, beforeAll, expect, it, jest } from '@jest/globals';
import { AGENT_PERMISSIONS } from '@holdfast/domain';
import type { Locator, Page } from 'playwright-core';
import { ApiHarness } from '../contracts/api/api.harness.js';
import { inProject, join, tokenOf, type Headers } from '../contracts/api/api.people-support.js';
import { freePorts } from '../support/free-ports.js';
import { holdsSoon } from '../support/holds-soon.js';
import { OpenIdProvider } from '../support/openid-provider.js';
import { button, checkScreen, DashboardBrowser, LAUNCH_MS, listen } from './browser.js';

jest.setTimeout(180_000);

let api: ApiHarness;
let browser: DashboardBrowser;
let origin: string;

beforeAll(async () => {
  browser = await DashboardBrowser.launch();
  api = await ApiHarness.open();
  api.project();
  origin = await listen(api);
}, LAUNCH_MS);
afterEach(() => browser.closePages());
afterAll(() => Promise.all([browser.close(), api.close()]));

const row = (page: Page, name: string): Locator => page.getByRole('row').filter({ has: page.getByText(name, { exact: true }) });
const heading = (page: Page, name: string): Promise<void> => page.getByRole('heading', { name, level: 1 }).waitFor();
const secretOf = ({ authorization = '' }: Headers): string => authorization.replace('Bearer ', '');
const fragmentOf = (url: string): string => url.slice(url.indexOf('/sign-in'));
const shownOnce = (page: Page): Promise<string> => page.getByRole('alert').filter({ hasText: 'cannot be shown again' }).locator('code').innerText();

/** Opens a form, fills it, and sends it. */
const submit = async (opener: Locator, verb: string, { name, role }: { name?: string; role?: string } = {}): Promise<void> => {
  await opener.click();
  const dialog = opener.page().getByRole('dialog');
  if (name !== undefined) await dialog.getByRole('textbox', { name: 'Name' }).fill(name);
  if (role !== undefined) await dialog.getByRole('radio', { name: role, exact: true }).check();
  await button(dialog, verb).click();
};

it('a team is set up: a project, an invitation, a token, a new role, a removal', async () => {
  const admin = await browser.open(origin, fragmentOf((await api.post('/sign-in-links', undefined)).body.url));
  await admin.getByRole('button', { name: 'Sign in as token:' }).click();
  await admin.getByRole('link', { name: 'Members' }).click();
  await submit(button(admin, 'New project'), 'Create', { name: 'shop' });
  await button(admin, 'Project shop').waitFor();
  await submit(button(admin, 'Add service account'), 'Add', { name: 'ci', role: 'operator' });
  await submit(button(admin, 'Invite'), 'Create the link', { name: 'alice@example.org', role: 'operator' });
  const link = await shownOnce(admin);
  await row(admin, 'alice@example.org').getByText('Invited').waitFor();
  const faults = await checkScreen(admin, 'members');

  const alice = await browser.open(origin, fragmentOf(link));
  await button(alice, 'Accept the invitation').waitFor();
  faults.push(...(await checkScreen(alice, 'invitation')));
  await button(alice, 'Accept the invitation').click();
  await alice.getByText('Create a token now').waitFor();
  await button(alice, 'Create token').click();
  faults.push(...(await checkScreen(alice, 'create-token')));
  await alice.keyboard.press('Escape');
  await submit(button(alice, 'Create token'), 'Create', { name: 'laptop' });
  const token = { authorization: `Bearer ${await shownOnce(alice)}` };
  await row(alice, 'laptop').waitFor();
  faults.push(...(await checkScreen(alice, 'tokens')));
  await row(admin, 'alice@example.org').getByText('Active').waitFor();

  await submit(button(row(admin, 'alice@example.org'), 'Change role'), 'Save', { role: 'viewer' });
  await alice.getByRole('button', { name: /^Account of/ }).click();
  await alice.getByText('viewer in the project shop').waitFor();
  expect((await api.get('/session', token)).body.role).toBe('viewer');
  await submit(button(row(admin, 'alice@example.org'), 'Remove'), 'Remove');
  await heading(alice, 'Sign in');
  expect(faults).toEqual([]);
});

it('[17] a viewer’s page sends no change, its controls name the role they need, and a forged request is refused', async () => {
  await join(api, 'default', 'olga', 'owner');
  const page = await browser.open(origin, '/members', secretOf(await tokenOf(api, await join(api, 'default', 'vera', 'viewer'), { name: 'vera' })));
  const changes: string[] = [];
  page.on('request', (request) => request.method() !== 'GET' && changes.push(request.url()));
  for (const control of [button(page, 'Invite'), button(page, 'Add service account'), button(row(page, 'olga'), 'Change role'), button(row(page, 'olga'), 'Remove')]) {
    expect(await control.getAttribute('aria-description')).toContain('the role admin');
    await control.click({ force: true });
  }
  expect([changes, await page.getByRole('dialog').count()]).toEqual([[], 0]);
  const forge = (path: string): Promise<unknown> => page.evaluate(`fetch('${path}', { method: 'POST', headers: { 'content-type': 'application/json' }, body: '{"name":"friend","role":"owner"}' }).then(({ status }) => status)`);
  expect([await forge('/v1/members'), await forge('/v1/clusters'), await page.evaluate('document.cookie')]).toEqual([403, 403, '']);
});

it('a page whose token is revoked, or whose session is ended, shows the sign-in form without being touched', async () => {
  const [revoked, ended] = [await api.newToken({ name: 'revoked' }), await api.newToken({ name: 'ended' })];
  const [admin, ...pages] = [await browser.open(origin, '/tokens', api.token), await browser.open(origin, '/members', revoked.token), await browser.open(origin, '/members', ended.token)];
  for (const page of pages) await heading(page, 'Members');
  await submit(button(row(admin, 'revoked'), 'Revoke'), 'Revoke');
  await heading(pages[0], 'Sign in');
  await admin.getByRole('link', { name: 'Sessions' }).click();
  await button(admin, 'End the session of ended').waitFor();
  expect(await checkScreen(admin, 'sessions')).toEqual([]);
  await button(admin, 'End the session of ended').click();
  await heading(pages[1], 'Sign in');
  await button(admin, 'Sign out everywhere').click();
  await heading(admin, 'Sign in');
});

it('a token shows its last use, and is replaced by a rotation', async () => {
  const former = { authorization: `Bearer ${(await api.newToken({ name: 'deploys', permissions: ['cluster.read'] })).token}` };
  await api.get('/clusters', former);
  await holdsSoon(async () => expect((await api.get('/tokens')).body.items[0]).toHaveProperty('lastUsedAt'));
  const page = await browser.open(origin, '/tokens', api.token);
  await row(page, 'deploys').locator('[data-label="Last used"] time').waitFor();
  expect(await button(row(page, 'admin'), 'Rotate').getAttribute('aria-description')).toContain('signed in with it');
  await submit(button(row(page, 'deploys'), 'Rotate'), 'Rotate');
  const successor = { authorization: `Bearer ${await shownOnce(page)}` };
  await row(page, 'deploys').getByText('Revoked').waitFor();
  await row(page, 'deploys-2').getByText('cluster.read').waitFor();
  expect([(await api.get('/clusters', former)).status, (await api.get('/clusters', successor)).status]).toEqual([401, 200]);
  expect(await checkScreen(page, 'token-rotated')).toEqual([]);
});

it('a person joins two projects through the OpenID provider, and all tabs follow a switch', async () => {
  const [port = 0] = await freePorts(1);
  const publicUrl = `http://127.0.0.1:${port}`;
  const provider = await OpenIdProvider.start(publicUrl);
  const app = await createApi({ ...api.dependencies, publicUrl, oidc: provider.settings });
  await app.listen(port, '127.0.0.1');
  try {
    const page = await browser.open(publicUrl, '/');
    provider.account = 'sub-of-bob';
    await button(page, 'Continue with Example').click();
    await page.getByText('not a member of any project').waitFor();
    expect(await checkScreen(page, 'oidc')).toEqual([]);
    for (const name of ['east', 'west']) {
      await api.post('/projects', { name });
      await api.post('/clusters', { name: `db-of-${name}`, engine: 'postgresql', version: '18', nodes: 3 }, inProject(name));
      await page.goto(fragmentOf((await api.post('/members', { name: 'bob', role: 'admin' }, inProject(name))).body.url));
      await button(page, 'Accept with Example').click();
      await page.getByRole('link', { name: `db-of-${name}` }).waitFor();
    }
    const tab = await page.context().newPage();
    await tab.goto('/members');
    await heading(tab, 'Members');
    await button(page, 'Project west').click();
    await page.getByRole('menuitem', { name: 'east' }).click();
    for (const each of [page, tab]) await each.getByRole('link', { name: 'db-of-east' }).waitFor();
    expect(await page.getByText('db-of-west').count()).toBe(0);
    await browser.closePages();
  } finally {
    await Promise.all([app.close(), provider.stop()]);
  }
});

it('creates the token of an agent', async () => {
  const page = await browser.open(origin, '/tokens', api.token);
  await button(page, 'Create token').click();
  const dialog = page.getByRole('dialog');
  await dialog.getByLabel('Name').fill('assistant');
  await dialog.getByLabel('For an agent').check();
  await button(dialog, 'Create').click();
  const { permissions } = (await api.get('/session', { authorization: `Bearer ${await shownOnce(page)}` })).body;
  expect(permissions).toEqual(AGENT_PERMISSIONS.toSorted());
});

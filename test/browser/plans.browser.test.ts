// Parameters, plans and proposals in the dashboard, with real servers.
import { readFileSync } from 'node:fs';
import { afterAll, afterEach, beforeAll, expect, it, jest } from '@jest/globals';
import type { Locator, Page } from 'playwright-core';
import { holdsSoon } from '../support/holds-soon.js';
import { TestStack } from '../support/test-stack.js';
import { button, checkScreen, confirm, DashboardBrowser, LAUNCH_MS } from './browser.js';

const OPERATION_MS = 120_000;
jest.setTimeout(2 * OPERATION_MS);

const SINGLE = { mode: 'single', nodes: 1 };

let stack: TestStack;
let browser: DashboardBrowser;

beforeAll(async () => {
  browser = await DashboardBrowser.launch();
  stack = await TestStack.start();
  await Promise.all([
    stack.deploy('shop', { engine: 'postgresql', version: '17', ...SINGLE }),
    stack.deploy('cache', { engine: 'valkey', version: '9', ...SINGLE }),
    stack.deploy('maria', { engine: 'mariadb', version: '11.8', ...SINGLE }),
  ]);
}, LAUNCH_MS);
afterEach(() => browser.closePages());
afterAll(() => Promise.all([browser.close(), stack.stop()]), OPERATION_MS);

const open = (path: string): Promise<Page> => browser.open(stack.configuration.api.url, path, readFileSync(stack.configuration.tokenFile, 'utf8').trim());
const rowOf = (page: Page, name: string): Locator => page.getByRole('row').filter({ has: page.getByText(name, { exact: true }) });
const itemsOf = async (page: Page, list: string): Promise<string[]> => {
  await page.getByRole('list', { name: list }).waitFor();
  return page.getByRole('list', { name: list }).getByRole('listitem').allTextContents();
};

it.each([
  ['shop', 'lock_timeout', '0', '90s'],
  ['shop', 'temp_buffers', '8MB', '16MB'],
  ['shop', 'statement_timeout', '0', '1h'],
  ['maria', 'wait_timeout', '28800', '600'],
  ['cache', 'slowlog-max-len', '128', '234'],
])('%s knows the value and the default of %s, also after a change', async (cluster, name, before, after) => {
  const listed = async (search = name): Promise<{ name: string }[]> =>
    JSON.parse((await stack.cli('clusters', 'parameters', cluster, '--search', search, '--json')).stdout).items;
  await holdsSoon(async () => expect(await listed()).toContainEqual(expect.objectContaining({ name, value: before, default: before })), 30_000);
  await stack.succeeded(await stack.api.accepted('POST', `/clusters/${cluster}/configure`, { set: { [name]: after } }));
  expect((await listed())[0]).toMatchObject({ name, value: after, default: before, setTo: after, needsRestart: false });
  expect((await listed('')).filter((each) => /^(?:masterauth|requirepass|primary_conninfo|datadir)$/.test(each.name))).toEqual([]);
});

it('finds parameters, edits two in one plan, and resets one', async () => {
  const page = await open('/clusters/shop/settings');
  await page.getByLabel('Search parameters').fill('just-in-time nothing');
  await page.getByText('No parameter that can be set matches.').waitFor();
  await page.getByLabel('Search parameters').fill('temp_buf');
  await button(page, 'Edit temp_buffers').click();
  await page.keyboard.type('32MB');
  await page.getByLabel('Search parameters').fill('concurrent connections');
  expect(await rowOf(page, 'max_connections').innerText()).toMatch(/200\s+200\s+Needed/);
  await button(page, 'Edit max_connections').click();
  await page.keyboard.type('250');
  const faults = await checkScreen(page, 'parameters');
  await page.getByLabel('New value of max_connections').press('Enter');
  await page.getByLabel('Restart if needed').check();
  await page.getByText('The primary is restarted if').waitFor();
  expect(await itemsOf(page, 'Changes')).toEqual(['temp_buffers: 16MB → 32MB', 'max_connections: 200 → 250']);
  faults.push(...(await checkScreen(page, 'parameters-plan')));
  await confirm(page);
  await rowOf(page, 'max_connections').getByText('Changed').waitFor({ timeout: OPERATION_MS });
  await page.getByLabel('Search parameters').fill('');
  faults.push(...(await checkScreen(page, 'parameters-changed')));
  await button(page, 'Reset temp_buffers').click();
  await button(page, 'Set parameters').click();
  expect(await itemsOf(page, 'Changes')).toEqual(['temp_buffers: 32MB → default']);
  expect(faults).toEqual([]);
});

it('offers the newer versions, and is orange only if the upgrade cannot be undone', async () => {
  const page = await open('/clusters/shop/maintenance');
  const dialog = page.getByRole('dialog');
  await button(page, 'Upgrade').click();
  expect(await itemsOf(page, 'Changes')).toEqual(['version: 17 → 18']);
  expect(await dialog.getByLabel('New major version').locator('option').allTextContents()).toEqual(['Choose one', '18']);
  expect(await dialog.getByRole('term').allTextContents()).toEqual(['Write pause', 'Data at risk', 'How to undo', 'Cost']);
  expect(await dialog.getByRole('alert').count()).toBe(0);
  const faults = await checkScreen(page, 'upgrade-plan');
  await dialog.getByText('More options').click();
  await dialog.getByLabel('Do not replicate back').check();
  await dialog.getByRole('alert').getByText('This upgrade cannot be rolled back.').waitFor();
  faults.push(...(await checkScreen(page, 'upgrade-one-way')));
  await page.goto('/clusters/cache/maintenance');
  await page.getByText('This is the newest version.').waitFor();
  expect([faults, await button(page, 'Upgrade').count()]).toEqual([[], 0]);
});

it('counts open proposals, and shows one in words', async () => {
  const page = await open('/approvals');
  await page.getByText('No proposals are waiting').waitFor();
  await stack.api.request('POST', '/proposals', { operation: 'create-user', cluster: 'shop', input: { user: 'agent_made' } });
  await page.getByRole('link', { name: /Approvals 1 waiting/ }).waitFor();
  await page.getByRole('link', { name: 'Create user agent_made in shop' }).click();
  expect(await itemsOf(page, 'Input')).toEqual(['User: agent_made']);
  expect(await checkScreen(page, 'proposal-in-words')).toEqual([]);
  await button(page, 'Withdraw').click();
  await page.getByRole('link', { name: /Approvals 1 waiting/ }).waitFor({ state: 'detached' });
});

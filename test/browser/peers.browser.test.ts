// A cluster of peers on its pages and in the wizard, on the real API.
import { afterAll, afterEach, beforeAll, expect, it, jest } from '@jest/globals';
import { traitsOf } from '@holdfast/engines/specs';
import type { ApiHarness } from '../contracts/api/api.harness.js';
import { OFFLINE, openWithAllEngines, recordPeers } from '../contracts/api/api.peers.scene.js';
import { button, checkScreen, DashboardBrowser, LAUNCH_MS, listen } from './browser.js';

jest.setTimeout(240_000);

let api: ApiHarness;
let browser: DashboardBrowser;
let origin: string;

beforeAll(async () => {
  browser = await DashboardBrowser.launch();
  api = await openWithAllEngines();
  api.project();
  origin = await listen(api);
}, LAUNCH_MS);
afterEach(() => browser.closePages());
afterAll(() => Promise.all([browser.close(), api.close()]), 60_000);

it('shows the leader, the snippet, what a restore gives and only the actions that apply, and follows the engine’s state', async () => {
  const see = await recordPeers(api, 'events', 'kafka', 3);
  const { peers, client } = traitsOf('kafka');
  const page = await browser.open(origin, '/clusters/events', api.token);
  await page.locator('.topology-card').getByText('Leader').waitFor();
  for (const text of [peers!.safeWrites, peers!.restoreGives]) await page.getByRole('region', { name: 'Data safety' }).getByText(text).waitFor();
  await button(page, 'Show credentials').click();
  expect(await page.getByLabel('Driver').locator(':checked').textContent()).toBe(client.snippet!.title);
  const faults = await checkScreen(page, 'peers');
  await button(page, 'More actions').click();
  await page.getByRole('menuitem', { name: 'Repair' }).waitFor();
  expect(await page.locator('body').innerText()).not.toMatch(/Fail over|Resync|Migration|Databases|redis-cli|p@ss|Transactions to apply/);
  await see(OFFLINE);
  await page.getByText('Some data cannot be read or written.').waitFor();
  expect(faults).toEqual([]);
});

it('plans shards of peers by their number of nodes', async () => {
  const page = await browser.open(origin, '/deploy?step=configure&engine=clickhouse&name=facts&mode=sharded&preview=yes', api.token);
  await page.getByRole('textbox', { name: 'Nodes' }).fill('4');
  expect(await page.locator('body').innerText()).not.toMatch(/Replicas per shard|Synchronous replication|A replica takes over/);
  await page.locator('button:not([aria-disabled])', { hasText: 'Review the plan' }).click();
  await page.getByText(/clusters deploy facts .*--nodes 4/).waitFor();
  await page.getByText('Plan hash').waitFor();
});

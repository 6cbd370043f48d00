// The export of a cluster, on the real API. No worker runs, so the servers cannot be asked for users and databases.
import { readFileSync } from 'node:fs';
import { afterAll, afterEach, beforeAll, expect, it, jest } from '@jest/globals';
import { parse } from 'yaml';
import { ApiHarness } from '../contracts/api/api.harness.js';
import { button, DashboardBrowser, LAUNCH_MS, listen } from './browser.js';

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
afterAll(() => Promise.all([browser.close(), api.close()]), 60_000);

it('saves a file that compares as unchanged, and shows what was left out', async () => {
  const { body } = await api.post('/clusters', { name: 'shop', engine: 'postgresql', version: '18', mode: 'single', nodes: 1 });
  await api.facts.deployed(body.operation.cluster.id);
  expect((await api.request('PUT', '/clusters/shop/window', { day: 'sunday', time: '14:30' })).status).toBe(200);
  const page = await browser.open(origin, `/clusters/${body.operation.cluster.id}`, api.token);

  await button(page, 'More actions').click();
  const [download] = await Promise.all([page.waitForEvent('download'), page.getByRole('menuitem', { name: 'Export' }).click()]);

  expect(download.suggestedFilename()).toBe('shop.yaml');
  const file: unknown = parse(readFileSync(await download.path(), 'utf8'), { version: '1.1' });
  expect(file).toMatchObject({ clusters: [{ name: 'shop', version: '18', window: { time: '14:30', autoUpdate: 'off' } }] });
  expect((await api.post('/comparisons', file)).body.items).toMatchObject([{ result: 'unchanged' }]);
  await page
    .getByRole('status')
    .filter({ hasText: 'Notes on shop.yaml' })
    .getByText(/users and databases/)
    .waitFor();
});

// The page What if, on the real API and event store.
import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import { ApiHarness } from '../contracts/api/api.harness.js';
import { recordCluster } from '../contracts/api/api.what-if.scene.js';
import { button, checkScreen, DashboardBrowser, LAUNCH_MS, listen } from './browser.js';

jest.setTimeout(180_000);

let api: ApiHarness;
let browser: DashboardBrowser;

beforeAll(async () => {
  [browser, api] = [await DashboardBrowser.launch(), await ApiHarness.open()];
  api.project();
}, LAUNCH_MS);
afterAll(() => Promise.all([browser.close(), api.close()]), 60_000);

it('shows the single points of failure, and the forecast for one loss, which its URL keeps', async () => {
  const page = await browser.open(await listen(api), '/what-if', api.token);
  await page.getByText('None was found in 0 clusters.').waitFor();
  await recordCluster(api.store, 'shop', ['a', 'b', 'c']);
  await recordCluster(api.store, 'blog', ['a', 'b', 'b']);
  await button(page, 'Refresh').click();
  const points = page.getByRole('region', { name: 'Single points of failure' });
  expect(await points.getByRole('article', { name: 'Without the zone b' }).innerText()).toMatch(/blog[^]*writes stop[^]*needs a person[^]*Commits wait/i);

  const asked = page.getByRole('region', { name: 'One loss' });
  await asked.getByLabel('Name').fill('shop-1');
  await button(asked, 'Ask').click();
  await asked.getByText('writes pause for about 4 s').waitFor();
  await page.reload();
  await asked.getByText('writes pause for about 4 s').waitFor();
  expect(await checkScreen(page, 'what-if')).toEqual([]);
  await asked.getByLabel('What is lost').selectOption('holdfast');
  await button(asked, 'Ask').click();
  await asked.getByRole('article', { name: 'Without Holdfast' }).getByRole('link', { name: 'blog' }).waitFor();
});

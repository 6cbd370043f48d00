// Previews and versions past their end of life in the wizard, on the real API.
import { afterAll, afterEach, beforeAll, expect, it, jest } from '@jest/globals';
import { specOf } from '@holdfast/engines/specs';
import { ApiHarness } from '../contracts/api/api.harness.js';
import { button, checkScreen, DashboardBrowser, LAUNCH_MS, listen } from './browser.js';

jest.setTimeout(120_000);

let api: ApiHarness;
let url: string;
let browser: DashboardBrowser;

beforeAll(async () => {
  browser = await DashboardBrowser.launch();
  api = await ApiHarness.open({ versionSources: { local: async () => ['18', '14'], ssh: async () => [] } });
  api.project();
  url = await listen(api);
}, LAUNCH_MS);
afterEach(() => browser.closePages());
afterAll(() => Promise.all([browser.close(), api.close()]), 60_000);

it('asks for consent to a preview and only to that, and says what is untested and what is no longer maintained', async () => {
  const engine = specOf('postgresql');
  const tested = engine.tested?.filter(({ version }) => version !== '14');
  jest.replaceProperty(engine, 'tested', tested);
  const page = await browser.open(url, '/deploy?step=configure&engine=postgresql&name=shop', api.token);
  const consent = page.getByLabel('Deploy this preview');
  await page.getByLabel('Version of PostgreSQL').waitFor();
  expect(await consent.count()).toBe(0);
  await page.getByText('PostgreSQL is not available. No free host has it').waitFor();

  await page.getByLabel('Version of PostgreSQL').selectOption('14');
  await page.getByText('PostgreSQL 14 is no longer maintained').waitFor();
  await page.getByText('Select this to continue').waitFor();
  const faults = await checkScreen(page, 'deploy-preview');
  await consent.click();
  await page.locator('button:not([aria-disabled])', { hasText: 'Review the plan' }).waitFor();
  await button(page, 'Review the plan').click();
  await page.getByText('Preview, not tested on a real server of PostgreSQL 14: mode primary-replica').waitFor();
  await page.getByText(/clusters deploy shop .*--preview/).waitFor();
  expect(faults).toEqual([]);
});

it('finds engines by category and by words, and says what to use for one that cannot be deployed', async () => {
  const page = await browser.open(url, '/deploy', api.token);
  const card = (title: string) => page.getByRole('button').filter({ has: page.getByText(title, { exact: true }) });
  const choose = (category: string) => page.getByRole('radiogroup', { name: 'Category' }).getByText(category).click();
  await card('Valkey').waitFor();
  await choose('Time series');
  await card('Valkey').waitFor({ state: 'detached' });
  await page.getByLabel('Search engines').fill('measurements metrics');
  await card('TimescaleDB').waitFor({ state: 'detached' });
  await card('InfluxDB').waitFor();
  await choose('Wide column');
  await page.getByText('No engine matches.').waitFor();
  await page.reload();
  await page.getByText('Use Cassandra (cassandra)').waitFor();
  expect(await checkScreen(page, 'deploy-category')).toEqual([]);
});

it('orders engines by use, gives each its own icon and its standing, and shows the details of one', async () => {
  const page = await browser.open(url, '/deploy', api.token);
  const icons = page.locator('svg[data-engine]');
  await icons.first().waitFor();
  const cards = await page.getByRole('button').filter({ has: icons }).allInnerTexts();
  expect(cards.slice(0, 2)).toEqual([expect.stringMatching(/^PostgreSQL/), expect.stringMatching(/^MySQL\s+Tested/)]);
  expect(cards.at(-1)).toMatch(/^Hydra[^]*No longer maintained/);
  expect(cards.filter((text) => !/Tested|[pP]review|maintained/.test(text))).toEqual([]);
  expect(cards).toContainEqual(expect.stringMatching(/^ClickHouse\s+Preview/));
  expect(cards).toContainEqual(expect.stringMatching(/^InfluxDB\s+Version 1 is unmaintained/));
  const drawings = await Promise.all((await icons.locator('path').all()).map((path) => path.getAttribute('d')));
  expect(new Set(drawings).size).toBe(cards.length);
  const faults = await checkScreen(page, 'deploy-engines');
  await button(page, 'Details of PostgreSQL').click();
  const dialog = page.getByRole('dialog');
  await dialog.getByText('Restore to a time').waitFor();
  await dialog.getByLabel('Version').selectOption('14');
  await dialog.getByText('No longer maintained').waitFor();
  faults.push(...(await checkScreen(page, 'engine-details')));
  await button(dialog, 'Select PostgreSQL 14').click();
  expect(await page.getByLabel('Version of PostgreSQL').inputValue()).toBe('14');
  expect(faults).toEqual([]);
});

// The history of load and the marks on charts, on the real API. test/contracts/monitoring/load-collector.test.ts fills the history from real servers.
import { LoadHistory, NodeSamples } from '@holdfast/infra/read-models';
import { afterAll, afterEach, beforeAll, expect, it, jest } from '@jest/globals';
import type { Locator, Page } from 'playwright-core';
import { ApiHarness } from '../contracts/api/api.harness.js';
import { saveLoad } from '../contracts/monitoring/load.scene.js';
import { checkScreen, DashboardBrowser, LAUNCH_MS, listen } from './browser.js';

jest.setTimeout(180_000);

const MIB = 1024 ** 2;
const ODD = `select '<img src=x onerror=alert(1)>\u001b[2J' from orders where note = $1`;
const NOTE = 'shop-2: The database postgres lacks the extension pg_stat_statements. To create it, run: ./holdfast clusters configure shop';

let api: ApiHarness;
let browser: DashboardBrowser;
let origin: string;

beforeAll(async () => {
  [browser, api] = await Promise.all([DashboardBrowser.launch(), ApiHarness.open()]);
  api.project();
  origin = await listen(api);
  const clusterId: string = (await api.post('/clusters', { name: 'shop', engine: 'postgresql', version: '18', nodes: 2 })).body.operation.cluster.id;
  const { nodes } = await api.facts.deployed(clusterId);
  const [history, samples] = [new LoadHistory(api.store.pool), new NodeSamples(api.store.pool)];
  const own = { database: 'app', user: 'app' };
  for (let ago = 50; ago >= 0; ago -= 1) {
    const [of, slow] = [{ clusterId, at: new Date(Date.now() - ago * 60_000) }, ago < 15 ? 8 : 1];
    const usual = Array.from({ length: 8 }, (_, at) => [{ ...own, name: `update stock_${at} set sold = $1` }, 900 * at + (ago % 7) * 200, 9000, 0] as const);
    await saveLoad(history, { ...of, kind: 'statements', notes: [NOTE] }, [[{ ...own, name: ODD }, 6000 * slow, 600, 600], ...usual]);
    await saveLoad(history, { ...of, kind: 'waits' }, [
      [{ name: 'CPU' }, 30 + (ago % 5)],
      [{ name: 'Lock: transactionid' }, 9 * slow],
    ]);
    await saveLoad(history, { ...of, kind: 'databases' }, [[{ name: 'app' }, (900 - 4 * ago) * MIB]]);
    await saveLoad(history, { ...of, kind: 'tables' }, [[{ name: 'public.orders', database: 'app' }, (700 - 4 * ago) * MIB]]);
    const values = { diskReadBytesPerSecond: slow * MIB, diskWriteBytesPerSecond: 3 * MIB, diskOperationsPerSecond: 200 * slow, diskBusyPercent: 9 * slow };
    await samples.save(nodes.map(({ id }) => ({ clusterId, nodeId: id, at: of.at.toISOString(), values })));
  }
}, LAUNCH_MS);
afterEach(() => browser.closePages());
afterAll(() => Promise.all([browser.close(), api.close()]), 60_000);

const flagOn = (page: Page, chart: string, name: RegExp): Locator => page.getByRole('group', { name: chart }).getByRole('button', { name });

it('shows statements as text, waits, sizes and disk I/O, and leads from a chart to the change', async () => {
  const page = await browser.open(origin, '/clusters/shop/insights', api.token);
  const section = page.getByRole('region', { name: 'History of load' });
  for (const text of ["'<img src=x onerror=alert(1)>\\u{1b}[2J'", 'Lock: transactionid', 'public.orders', 'All others', 'lacks the extension']) {
    await section.getByText(text).first().waitFor();
  }
  for (const chart of ['Statement time', 'Active sessions', 'Size of databases', 'Size of tables', 'Disk I/O']) await flagOn(page, chart, /^1 event/).waitFor();
  expect(await checkScreen(page, 'load')).toEqual([]);

  await section.getByLabel('Figure of the statements').selectOption('calls');
  await section.getByLabel('Range').selectOption('7d');
  await section.getByRole('button', { name: 'Show the top 20' }).click();
  await section.getByRole('table', { name: 'Calls per second' }).getByText('stock_0').waitFor();

  await api.request('PUT', '/clusters/shop/settings', { failoversPerHour: 2 });
  await flagOn(page, 'Calls per second', /^2 events/).click();
  await page.getByRole('menuitem', { name: /failovers per hour: 2/ }).waitFor();
  expect(await checkScreen(page, 'load-events')).toEqual([]);
});

it('marks the events on the charts of nodes, with links', async () => {
  const page = await browser.open(origin, '/clusters/shop', api.token);
  await flagOn(page, 'Connections', /event/).first().click();
  await page.getByRole('menuitem', { name: /Deploy cluster/ }).click();
  await page.waitForURL(/\/operations\/deploy-cluster\./);
});

it('shows a viewer no text', async () => {
  const { token } = await api.newToken({ permissions: ['cluster.read', 'query.read'] });
  const page = await browser.open(origin, '/clusters/shop/insights', token);
  await page.getByText('Hidden: needs the permission query.text').first().waitFor();
  expect(await page.getByText('from orders').count()).toBe(0);
});

// The Logs tab, on the real API and a worker's collector. The test writes the logs of the machines.
import { afterAll, afterEach, beforeAll, expect, it, jest } from '@jest/globals';
import { ERROR, LogScene } from '../contracts/monitoring/logs.scene.js';
import { button, checkScreen, DashboardBrowser, LAUNCH_MS, listen } from './browser.js';

jest.setTimeout(240_000);

let scene: LogScene;
let browser: DashboardBrowser;
let origin: string;

beforeAll(async () => {
  browser = await DashboardBrowser.launch();
  scene = await LogScene.open();
  origin = await listen(scene.api);
}, LAUNCH_MS);
afterEach(() => browser.closePages());
afterAll(() => Promise.all([browser.close(), scene.close()]));

it('follows and searches the logs of all nodes, also of a removed one, and shows markup as text', async () => {
  const [first, second] = await scene.deploy('shop', 2);
  const page = await browser.open(origin, '/clusters/shop/logs', scene.api.token);
  const lines = page.getByRole('region', { name: 'Lines' });
  const shows = async (wanted: string, unwanted: string): Promise<void> => {
    await lines.getByText(unwanted).waitFor({ state: 'detached' });
    await lines.getByText(wanted).waitFor();
  };
  await page.getByText('No lines are kept').waitFor();
  first!.write(...Array.from({ length: 600 }, (_, at) => `2020-01-01 11:00:00.000 UTC [7] LOG:  checkpoint ${at} complete`));
  second!.write(`${ERROR}<img src=x onerror=alert(1)> ${'long'.repeat(80)}`, '\tits second line');
  scene.startWorker();
  await lines.getByText('checkpoint 599 complete').waitFor();
  await lines.getByText('<img src=x onerror=alert(1)>').waitFor();
  await scene.removeNode('shop', second!);
  first!.write('2020-01-01 13:00:00.000 UTC [7] WARNING:  a replica is gone');
  await lines.getByText('a replica is gone').waitFor();
  expect(await checkScreen(page, 'logs')).toEqual([]);

  await button(page, 'Older').click();
  await shows('checkpoint 0 complete', 'a replica is gone');
  await page.getByLabel('Node').selectOption(`${second!.name} (removed)`);
  await shows('its second line', 'checkpoint 0 complete');
  await button(page, 'Clear filters').click();
  await page.getByLabel('Level').selectOption('Warnings and errors');
  await shows('a replica is gone', 'checkpoint 599 complete');
  await page.getByLabel('Before').fill('2020-01-01T12:30:01');
  await shows('its second line', 'a replica is gone');
  await page.getByRole('searchbox', { name: 'Search' }).fill('nothing like it');
  await page.getByText('No line matches').waitFor();

  await page.goto(`/clusters/shop/nodes/${second!.name}`);
  await page.getByRole('link', { name: 'its log' }).click();
  await shows('its second line', 'a replica is gone');
});

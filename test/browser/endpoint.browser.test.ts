// An endpoint on nodes in the overview and in the wizard, on the real API.
import { afterAll, afterEach, beforeAll, expect, it, jest } from '@jest/globals';
import { ApiHarness } from '../contracts/api.harness.js';
import { ClusterOnNodes } from '../contracts/endpoint-on-nodes.scene.js';
import { button, checkScreen, DashboardBrowser, LAUNCH_MS, listen } from './browser.js';

jest.setTimeout(120_000);

let api: ApiHarness;
let browser: DashboardBrowser;
let origin: string;

beforeAll(async () => {
  browser = await DashboardBrowser.launch();
  const versions = async (software: string): Promise<string[]> => (software === 'mariadb' ? ['10.11'] : ['18']);
  api = await ApiHarness.open({ versionSources: { local: versions, docker: versions }, dnsSuffixes: ['db.test'] });
  api.project();
  origin = await listen(api);
}, LAUNCH_MS);
afterEach(() => browser.closePages());
afterAll(() => Promise.all([browser.close(), api.close()]), 60_000);

it('shows who holds the address as it moves, and gives all nodes where no address moves', async () => {
  const cluster = await ClusterOnNodes.deploy(api, 'shop', {}, 'mariadb');
  const page = await browser.open(origin, '/clusters/shop', api.token);
  const cardOf = (ordinal: number, text: string): Promise<void> =>
    page
      .locator('.topology-card', { hasText: cluster.nodes[ordinal - 1]?.name ?? '' })
      .getByText(text)
      .waitFor();
  await cardOf(2, 'Holder and grantor');
  await cluster.moveTo(3);
  await cardOf(3, 'Holder and grantor');
  await cardOf(2, 'Former holder');
  await button(page, 'Show credentials').click();
  await page.getByText('jdbc:mysql://127.77.0.3:15432,127.77.0.1:15432,127.77.0.2:15432/app').waitFor();
  expect(await checkScreen(page, 'endpoint-on-nodes')).toEqual([]);
});

it('deploys with an address and a name, and shows a refusal at its field', async () => {
  const page = await browser.open(origin, '/deploy?step=configure&engine=postgresql&name=next&provider=docker', api.token);
  const name = page.getByRole('textbox', { name: 'DNS name' });
  await page.getByLabel('Address that moves').fill('10.0.0.100');
  await name.fill('next.other.test');
  await page.locator('input[aria-invalid=true]').and(name).waitFor();
  const faults = await checkScreen(page, 'deploy-endpoint');
  await name.fill('next.db.test');
  await page.locator('button:not([aria-disabled])', { hasText: 'Review the plan' }).click();
  await page.getByText(/clusters deploy next .*--address 10.0.0.100 --dns-name next.db.test/).waitFor();
  expect(faults).toEqual([]);
});

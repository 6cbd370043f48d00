// Labels, and where a cluster's controls are, on the real API. The worker's events are recorded by the test.
import { afterAll, afterEach, beforeAll, expect, it, jest } from '@jest/globals';
import { ApiHarness } from '../contracts/api/api.harness.js';
import { button, checkScreen, DashboardBrowser, LAUNCH_MS, listen } from './browser.js';

jest.setTimeout(240_000);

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

const deploy = async (name: string, labels: object = {}): Promise<{ clusterId: string; nodes: { id: string }[] }> => {
  const clusterId: string = (await api.post('/clusters', { name, engine: 'postgresql', version: '18', nodes: 3 })).body.operation.cluster.id;
  const { nodes } = await api.facts.deployed(clusterId);
  expect((await api.request('PUT', `/clusters/${name}/settings`, { labels })).status).toBe(200);
  return { clusterId, nodes };
};

it('edits labels, and finds the clusters that have one', async () => {
  await deploy('shop', { old: 'yes' });
  await deploy('stage', { env: 'preprod' });
  const page = await browser.open(origin, '/clusters/shop/settings', api.token);
  const dialog = page.getByRole('dialog');
  await button(page, 'Edit labels').click();
  await dialog.getByRole('textbox').fill('env');
  await button(dialog, 'Save').click();
  await dialog.getByText('is not a label').waitFor();
  const faults = await checkScreen(page, 'labels');
  await dialog.getByRole('textbox').fill('env=prod\nteam=checkout');
  await button(dialog, 'Save').click();
  await page.getByRole('link', { name: 'team=checkout' }).waitFor();
  expect((await api.get('/clusters/shop')).body.labels).toEqual({ env: 'prod', team: 'checkout' });
  faults.push(...(await checkScreen(page, 'labelled-settings')));
  await page.getByRole('link', { name: 'env=prod' }).click();
  await page.getByRole('row', { name: /shop.*env=prod, team=checkout/ }).waitFor();
  await page.getByText('1 cluster', { exact: true }).waitFor();
  faults.push(...(await checkScreen(page, 'labelled-fleet')));
  await page.getByLabel('Search clusters').fill('prod');
  await page.getByText('2 clusters', { exact: true }).waitFor();
  expect(faults).toEqual([]);
});

it('gives a new cluster its labels in the wizard', async () => {
  const page = await browser.open(origin, '/deploy?step=configure&engine=postgresql&name=fresh', api.token);
  await page.getByLabel('Labels', { exact: true }).fill('env');
  await page.getByText('is not a label').waitFor();
  await page.getByLabel('Labels', { exact: true }).fill('env=dev, team=a');
  await page.locator('button:not([aria-disabled])', { hasText: 'Review the plan' }).click();
  await page.getByText('--cluster-label env=dev --cluster-label team=a').waitFor();
});

it('begins with the addresses, has a button for the command that an advice names, and has each control where its task is', async () => {
  const { clusterId, nodes } = await deploy('placed');
  await api.store.pool.query(`insert into node_health.leases (cluster_id, worker, until) values ($1, 'test', now() + interval '1 hour')`, [clusterId]);
  for (const { id } of nodes) {
    const reading = `insert into node_health.readings (node_id, cluster_id, condition, evidence, since, announced) values ($1, $2, $3, 'It is away.', now(), $3)`;
    await api.store.pool.query(reading, [id, clusterId, 'down']);
  }
  expect((await api.get('/clusters/placed')).body.health.advice).toContain('./holdfast clusters repair placed');
  const page = await browser.open(origin, '/clusters/placed', api.token);
  await button(page.getByRole('alert'), 'Repair').waitFor();
  expect(await page.getByRole('main').innerText()).not.toContain('holdfast clusters repair');
  await button(page, 'Clone').waitFor();
  expect(await page.getByRole('heading', { level: 2 }).first().innerText()).toBe('Connect');
  const faults = await checkScreen(page, 'placed-overview');
  for (const [tab, control] of [
    ['nodes', 'Resize'],
    ['maintenance', 'Begin maintenance'],
  ] as const) {
    await page.goto(`/clusters/placed/${tab}`);
    await button(page, control).waitFor();
    faults.push(...(await checkScreen(page, `placed-${tab}`)));
  }
  await button(page, 'Begin maintenance').click();
  await page.getByRole('dialog').getByLabel('Reason').fill('new disks');
  await button(page.getByRole('dialog'), 'Begin maintenance').click();
  await button(page, 'End maintenance').first().waitFor();
  expect(faults).toEqual([]);
});

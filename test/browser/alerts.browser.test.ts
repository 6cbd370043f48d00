// The Alerts screen, and what other screens say about risks, on the real API, event store and evaluation. The readings of the watcher are written by the test.
import { afterAll, afterEach, beforeAll, expect, it, jest } from '@jest/globals';
import { AlertScene, receiveWebhooks } from '../contracts/monitoring/alerts.scene.js';
import { ApiHarness } from '../contracts/api/api.harness.js';
import { inProject } from '../contracts/api/api.people-support.js';
import { button as buttonOf, checkScreen, DashboardBrowser, LAUNCH_MS, listen } from './browser.js';

jest.setTimeout(240_000);

let api: ApiHarness;
let browser: DashboardBrowser;
let hooks: Awaited<ReturnType<typeof receiveWebhooks>>;
let origin: string;

beforeAll(async () => {
  browser = await DashboardBrowser.launch();
  [api, hooks] = await Promise.all([ApiHarness.open({ versionSources: { local: async () => ['18', '9', '10.11'] } }), receiveWebhooks()]);
  api.project();
  origin = await listen(api);
}, LAUNCH_MS);
afterEach(() => browser.closePages());
afterAll(async () => {
  hooks.server.close();
  await Promise.all([browser.close(), api.close()]);
});

it('shows and counts alerts as they come, answers them, changes a rule, and tests a new channel', async () => {
  const scene = new AlertScene(api);
  const shop = await scene.deploy('shop');
  const page = await browser.open(origin, '/alerts', api.token);
  const button = (name: string) => page.getByRole('button', { name, exact: true });
  const view = (name: string) => page.getByRole('radiogroup', { name: 'View' }).getByText(name).click();
  await page.getByText('No alert is open').waitFor();

  await scene.see(shop, 'healthy', 'unreachable');
  scene.values.set(shop.nodes[0]!.id, { clusterId: shop.id, values: { diskUsedBytes: 91, diskTotalBytes: 100 } });
  await scene.pass(2);
  await page.getByRole('link', { name: /^Alerts 2 ?firing/ }).waitFor();
  await page.getByText('91 % against a limit of 85 %').waitFor();
  await page.getByText('<b>unreachable</b>').waitFor();
  expect(await page.getByRole('link', { name: 'The charts of' }).getAttribute('href')).toBe(`/clusters/shop/nodes/${shop.nodes[0]!.name}`);
  expect(await page.getByRole('main').innerText()).not.toMatch(/holdfast (?:clusters show|nodes metrics)/);
  const faults = await checkScreen(page, 'alerts');
  await page.getByRole('article', { name: 'is down' }).getByRole('button', { name: 'Acknowledge' }).press('Enter');
  await page.getByRole('link', { name: /^Alerts 1 ?firing/ }).waitFor();
  await page.getByRole('article', { name: 'disk usage' }).getByRole('button', { name: 'Mute' }).press('Enter');
  await page.getByLabel('Reason').press('Enter');
  await page.getByText('Muted until').waitFor();
  await page.getByRole('link', { name: 'Alerts', exact: true }).waitFor();

  await view('Rules');
  await button('Change disk').press('Enter');
  await page.getByLabel('Limit (%)').fill('99');
  await page.keyboard.press('Enter');
  await page.getByRole('cell', { name: '99 %' }).waitFor();
  faults.push(...(await checkScreen(page, 'alert-rules')));

  await view('Channels');
  await button('Add a webhook').press('Enter');
  await page.getByLabel('Name').fill('pager');
  await page.getByLabel('URL').fill(hooks.url.replace('127.0.0.1', '127.0.0.2'));
  await page.keyboard.press('Enter');
  await page.getByText('is not public').waitFor();
  await page.getByLabel('Messages').selectOption('alerts,operations');
  await page.getByLabel('URL').fill(`${hooks.url}/pager`);
  await page.keyboard.press('Enter');
  await page.getByText('whsec_').waitFor();
  await button('Done').press('Enter');
  await page.getByText('· Alerts and the end of each operation').waitFor();
  await button('Test pager').press('Enter');
  await page.getByText('The receiver has accepted').waitFor();
  faults.push(...(await checkScreen(page, 'alert-channels')));
  await button('Add email').press('Enter');
  await page.getByLabel('Recipients').waitFor();
  faults.push(...(await checkScreen(page, 'alert-mail')));
  await page.keyboard.press('Escape');

  await scene.pass(10);
  await view('Resolved');
  await page.getByText('The condition has ended.').waitFor();
  expect([faults, hooks.accepted('/pager')]).toMatchObject([[], [{ type: 'test' }]]);
});

it('has a button for the command that an alert advises, also in another project', async () => {
  const scene = new AlertScene(api);
  await api.post('/projects', { name: 'other' });
  await scene.see(await scene.deploy('away', inProject('other')), 'down', 'down', 'down');
  await scene.pass(2);
  const page = await browser.open(origin, '/alerts', api.token);
  await page.request.put('/v1/session', { data: { project: 'other' }, headers: { origin } });
  await page.reload();
  await buttonOf(page.getByRole('article'), 'Repair').waitFor();
  expect(await page.getByRole('main').innerText()).not.toContain('holdfast');
  await buttonOf(page.getByRole('article'), 'Repair').click();
  await page.getByRole('dialog', { name: 'Repair away' }).waitFor();
});

it('promises no more than the engine keeps, and guards choices that lose data', async () => {
  const scene = new AlertScene(api);
  const { cluster } = (await api.post('/clusters', { name: 'cache', engine: 'valkey', version: '9', nodes: 3, replication: 'sync' })).body.operation;
  await api.store.pool.query(`insert into node_health.leases (cluster_id, worker, until) values ($1, 'test', now() + interval '1 hour')`, [cluster.id]);
  await scene.see({ id: cluster.id, ...(await api.facts.deployed(cluster.id)) }, 'healthy', 'healthy', 'healthy');
  const page = await browser.open(origin, '/clusters/cache', api.token);
  const dialog = page.getByRole('dialog');
  await page.getByText('the server acknowledges a write before a replica has it').waitFor();

  // Somebody else raises the level. The dialog must not offer to lower it again.
  await api.request('PUT', '/clusters/cache/settings', { supportLevel: 3 });
  await page.getByText('Scheduled backups are kept for 30 days').waitFor();
  await buttonOf(page, 'Change preset').click();
  expect(await dialog.getByLabel('30 days').isChecked()).toBe(true);
  await dialog.getByLabel('14 days').check();
  const [request] = await Promise.all([page.waitForRequest((each) => each.method() === 'PUT'), buttonOf(dialog, 'Save').click()]);
  expect(request.postDataJSON()).toEqual({ supportLevel: 2 });

  await page.goto('/clusters/cache/settings');
  await page.getByText('Automatic failover skips replicas more than 16 MiB behind.').waitFor();
  await buttonOf(page, 'More actions').click();
  await page.getByRole('menuitem', { name: 'Repair' }).click();
  await dialog.getByRole('list', { name: 'Steps' }).waitFor();
  await dialog.getByText('More options').click();
  await dialog.getByLabel('Continue without unreachable nodes').check();
  await dialog.getByLabel('to confirm').waitFor();

  const ledger = await api.post('/clusters', { name: 'ledger', engine: 'mariadb', version: '10.11', nodes: 3 });
  await api.facts.deployed(ledger.body.operation.cluster.id);
  await page.goto('/clusters/ledger/settings');
  await page.getByText('Automatic failover skips asynchronous replicas').waitFor();

  await page.goto('/deploy?step=configure&engine=valkey&name=other&replication=sync');
  await page.getByText('They do not wait for one').waitFor();
  await page.getByText('The latest writes can be lost').waitFor();
});

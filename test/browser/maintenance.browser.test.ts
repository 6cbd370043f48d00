// The maintenance tab, on the real API and the test cloud. The worker's events are recorded by the test.
import { afterAll, afterEach, beforeAll, expect, it, jest } from '@jest/globals';
import { NOTHING_PENDING } from '@holdfast/domain';
import { WEEKDAYS } from '@holdfast/domain/grammar';
import { UpdateReports } from '@holdfast/infra/read-models';
import type { Locator, Page } from 'playwright-core';
import type { ApiHarness } from '../contracts/api/api.harness.js';
import { AccountScene } from '../contracts/machines/cloud-accounts.scene.js';
import { holdsSoon } from '../support/holds-soon.js';
import { button, checkScreen, confirm, DashboardBrowser, LAUNCH_MS, listen } from './browser.js';
import { carryOut, recordBackup } from './clouds.scene.js';
import { lastAccepted, recordRehearsal, recordSwitch } from './maintenance.scene.js';

jest.setTimeout(240_000);

let scene: AccountScene;
let api: ApiHarness;
let browser: DashboardBrowser;
let origin: string;
let page: Page;
let dialog: Locator;

beforeAll(async () => {
  browser = await DashboardBrowser.launch();
  scene = await AccountScene.open('aws', { local: async () => ['18', '15'] });
  api = scene.api;
  // A rehearsal's report is a secret, and the harness stores none.
  jest.spyOn(api.dependencies.secrets, 'get').mockImplementation((reference) => scene.secrets.get(reference));
  origin = await listen(api);
}, LAUNCH_MS);
afterEach(() => browser.closePages());
afterAll(() => Promise.all([browser.close(), scene.close()]), 60_000);

const deploy = async (name: string): Promise<{ clusterId: string; nodes: { id: string; name: string }[] }> => {
  const clusterId: string = (await api.post('/clusters', { name, engine: 'postgresql', version: '15', nodes: 3 })).body.operation.cluster.id;
  return { clusterId, ...(await api.facts.deployed(clusterId)) };
};
const open = async (name: string, tab = 'maintenance'): Promise<void> => {
  page = await browser.open(origin, `/clusters/${name}/${tab}`, api.token);
  dialog = page.getByRole('dialog');
};
const press = (name: string): Promise<void> => button(page, name).click();
const save = async (): Promise<void> => {
  await button(dialog, 'Save').click();
  await dialog.waitFor({ state: 'hidden' });
};

/** Waits for a text of the plan, and confirms. The operation must start only then, with the steps that were shown. */
const agree = async (text: string | RegExp, expected: { kind: string; input?: object }, name?: string): Promise<void> => {
  const count = api.started.length;
  await dialog.getByText(text).first().waitFor();
  const shown = await dialog.getByRole('list', { name: 'Steps' }).getByRole('listitem').allTextContents();
  expect(api.started).toHaveLength(count);
  if (name !== undefined) expect(await dialog.locator('button[type=submit]').isDisabled()).toBe(true);
  await confirm(page, name);
  await holdsSoon(async () => expect(api.started).toHaveLength(count + 1));
  const accepted = await lastAccepted(api);
  expect(accepted).toMatchObject(expected);
  expect(shown).toEqual(accepted.plan.steps.map(({ title }: { title: string }) => expect.stringContaining(title)));
};

/** Returns the inputs of the plans that the page asks for from now on. */
const watchPlans = (): unknown[] => {
  const inputs: unknown[] = [];
  page.on('request', (request) => request.url().endsWith('/plans') && request.method() === 'POST' && inputs.push(request.postDataJSON().input));
  return inputs;
};

it('shows what is pending, updates, and reboots all nodes', async () => {
  const { clusterId, nodes } = await deploy('shop');
  const pending = { ...NOTHING_PENDING, needsReboot: true };
  await new UpdateReports(api.store.pool).save({ clusterId, machineId: nodes[0]!.id, runningVersion: '15.4', pending });
  await open('shop');
  await page.getByRole('row', { name: /15\.4.*a reboot/ }).waitFor();
  await press('Update');
  await agree('Updates cannot be undone.', { kind: 'update-cluster' });
  await api.facts.succeeded(clusterId);
  await press('Reboot all nodes');
  await agree(`Reboot ${nodes[0]!.name}.`, { kind: 'reboot-cluster' });
});

it('runs a drill, shows its time in the next plan and in the report, and lets drills recur', async () => {
  const { clusterId, nodes } = await deploy('drilled');
  const healthy = nodes.map(({ id }) => ({ nodeId: id, condition: 'healthy' as const, evidence: '', since: new Date().toISOString() }));
  const readings = jest.spyOn(api.dependencies.readModels, 'readingsOf').mockResolvedValue({ nodes: healthy });
  await open('drilled', 'drills');
  await press('Drill a switchover');
  await agree('Wait until a probe writes', { kind: 'drill-switchover' });
  const gaps = [{ from: new Date(Date.now() - 250).toISOString(), to: new Date().toISOString() }];
  const meta = { actor: 'token:admin', correlationId: (await lastAccepted(api)).operationId };
  const data = { clusterId, drill: 'switchover', durationMs: 250, gaps };
  await api.store.append(`cluster-${clusterId}`, 'any', [{ id: crypto.randomUUID(), type: 'DrillCompleted', schemaVersion: 1, data, meta }]);
  await api.facts.succeeded(clusterId);
  await page.goto('/clusters/drilled/drills');
  await page.getByRole('row', { name: /25\d ms.*Planned.*A switchover drill paused writes/ }).waitFor();
  await page.getByRole('row', { name: /250 ms.*Succeeded.*Switchover/ }).waitFor();
  expect(await checkScreen(page, 'drills')).toEqual([]);
  await press('Drill a switchover');
  await dialog.getByText('a switchover paused writes for 0.25 s').waitFor();
  await page.keyboard.press('Escape');
  await page.getByRole('link', { name: 'Drill completed' }).first().click();
  await page.getByText('A switchover drill of drilled measured 0.25 s').waitFor();
  await page.goto('/clusters/drilled/drills?until=2020-01-01T00:00:00Z');
  await page.getByText('The cluster was not deployed in this period.').waitFor();
  await page.goto('/clusters/drilled/maintenance');
  await press('Set window');
  await dialog.getByLabel('Day').selectOption(WEEKDAYS[(new Date().getUTCDay() + 3) % 7]!);
  await dialog.getByLabel('Failover').check();
  await dialog.getByLabel('Weeks between drills').fill('13');
  await save();
  await page.getByText('then every 13 weeks').waitFor();
  expect((await api.get('/clusters/drilled')).body.window).toMatchObject({ drills: ['failover'], drillWeeks: 13 });
  readings.mockRestore();
});

it('sets a window, puts operations into it, and cancels one', async () => {
  await deploy('later');
  await open('later');
  const count = api.started.length;
  await press('Set window');
  await dialog.getByLabel('Day').selectOption(WEEKDAYS[(new Date().getUTCDay() + 3) % 7]!);
  await dialog.getByLabel('Time zone').fill('Europe/Berlin');
  await dialog.getByLabel('Automatic updates').selectOption('on');
  await dialog.getByLabel('Recurring reboots').selectOption('on');
  await dialog.getByLabel('Weeks between reboots').fill('4');
  expect(await checkScreen(page, 'window-form')).toEqual([]);
  await save();
  await page.getByText('day 03:00 Europe/Berlin').waitFor();
  expect((await api.get('/clusters/later')).body.window).toMatchObject({ autoUpdate: 'on', autoReboot: 'on', rebootWeeks: 4 });
  await page.getByText('then every 4 weeks').waitFor();
  expect(await checkScreen(page, 'window')).toEqual([]);
  for (const verb of ['Update', 'Resize']) {
    if (verb === 'Resize') await page.goto('/clusters/later/nodes');
    await press(verb);
    if (verb === 'Resize') await dialog.getByLabel('Node size').selectOption('SMALL-1C-2G');
    await dialog.getByLabel('Start in the next maintenance window').check();
    await button(dialog, 'Schedule').waitFor();
    await confirm(page);
  }
  await press('Cancel Update cluster');
  await page.getByRole('row', { name: /Update cluster.*Cancelled/ }).waitFor();
  await page.getByRole('row', { name: /Resize cluster.*Waiting/ }).waitFor();
  expect(api.started).toHaveLength(count);
  expect(await checkScreen(page, 'maintenance')).toEqual([]);
});

it('plans a resize only once a size is chosen', async () => {
  await deploy('small');
  await open('small', 'nodes');
  const asked = watchPlans();
  await press('Resize');
  expect(await checkScreen(page, 'resize')).toEqual([]);
  expect(asked).toEqual([]);
  expect(await dialog.getByLabel('Node size').locator('option:checked').textContent()).toBe('Choose one');
  await dialog.getByLabel('Node size').selectOption('SMALL-1C-2G');
  await agree('SMALL-1C-1G → SMALL-1C-2G', { kind: 'resize-cluster', input: { plan: 'SMALL-1C-2G' } });
});

it('on a cloud, limits the growth of disks and grows them', async () => {
  await scene.add('main');
  const { body } = await api.post('/clusters', {
    name: 'rented',
    engine: 'postgresql',
    provider: 'aws',
    nodes: 2,
    disk: '50GB',
    preview: true,
    noBackups: true,
  });
  expect(body).toHaveProperty('operation');
  await carryOut(api, body.operation.id);
  await open('rented', 'nodes');
  await page.getByText('Disks do not grow automatically.').waitFor();
  await press('Set disk limit');
  await dialog.getByLabel('Largest disk').fill('10');
  await button(dialog, 'Save').click();
  await dialog.getByText('Set a higher limit').waitFor();
  await dialog.getByLabel('Largest disk').fill('1TB');
  await save();
  await page.getByText('disk grows automatically, up to 1').waitFor();
  expect((await api.get('/clusters/rented')).body.diskLimitBytes).toBe(1024 ** 4);
  const asked = watchPlans();
  await press('Resize');
  await dialog.getByLabel('Disk size').fill('200GB');
  await dialog.getByText(/^Cost: \+/).waitFor();
  await agree('Grow the disks of rented-1, rented-2', { kind: 'resize-cluster', input: { disk: '200GB' } });
  expect(asked).not.toContainEqual({});
});

it('makes a cluster synchronous, and asynchronous again', async () => {
  const { clusterId } = await deploy('safe');
  await open('safe', 'settings');
  await press('Make synchronous');
  await agree('Make writes need a replica', { kind: 'set-replication', input: { to: 'sync' } });
  await api.facts.succeeded(clusterId, { type: 'ReplicationChanged', data: { clusterId, replication: 'sync' } });
  await press('Make asynchronous');
  await agree('a failover can lose the latest acknowledged writes', { kind: 'set-replication', input: { to: 'async' } });
});

it('clones a cluster for a period, and then keeps the clone', async () => {
  const { clusterId } = await deploy('original');
  await open('original', '');
  await press('Clone');
  await dialog.getByLabel('Name of the new cluster').fill('copy');
  await dialog.getByLabel('Delete it after').fill('2d');
  await agree('It is deleted 48 h after it is ready.', { kind: 'clone-cluster', input: { name: 'copy', source: { clusterId, isPresent: true } } });
  await page.waitForURL(/\/operations\//);
  await carryOut(api, (await lastAccepted(api)).operationId);
  await page.goto('/clusters/copy');
  await page.getByText('This clone of original is deleted at').waitFor();
  await press('Change period');
  await save();
  await page.getByText('This clone of original is kept.').waitFor();
});

it('rehearses an upgrade, and shows the report when it arrives', async () => {
  await recordBackup(api, (await deploy('tried')).clusterId, '15');
  await open('tried');
  await press('Rehearse');
  await agree('None: it runs on a copy', { kind: 'rehearse-upgrade', input: { source: { rehearsal: { version: '18', method: 'live' } } } });
  await page.waitForURL(/\/operations\//);
  await page.goBack();
  await button(page, 'Rehearse').waitFor();
  await recordRehearsal(scene);
  for (const name of [/Copy.*42/, /Invalid.*does not exist/, /Another plan.*Index Scan.*Seq Scan/]) await page.getByRole('row', { name }).waitFor();
  await page.getByText('Plans unchanged: 1 of 3 statements.').waitFor();
  expect(await checkScreen(page, 'rehearsal')).toEqual([]);
});

it('offers only newer versions, upgrades, rolls back and finishes', async () => {
  const { clusterId, nodes } = await deploy('major');
  await open('major');
  await press('Upgrade');
  await dialog.getByText('version: 15 → 18').waitFor();
  expect(await dialog.getByLabel('New major version').locator('option').allTextContents()).not.toContain('14');
  await agree('route both addresses to version 18', { kind: 'upgrade-cluster', input: { version: '18' } }, 'major');
  await recordSwitch(api, '18');
  await page.getByText(`${nodes.map(({ name }) => name).join(', ')}. They follow the serving nodes`).waitFor();
  expect(await checkScreen(page, 'upgrade')).toEqual([]);
  await press('Roll back');
  await agree('route both addresses to version 15', { kind: 'roll-back-upgrade' }, 'major');
  await recordSwitch(api, '15');
  await button(page, 'Roll back').waitFor({ state: 'hidden' });
  await press('Finish');
  await agree('the cluster stays on version 15', { kind: 'finish-upgrade' }, 'major');
  await api.facts.succeeded(clusterId, { type: 'UpgradeEnded', data: { clusterId } });
  await page.getByText('It runs version 15,').waitFor();
});

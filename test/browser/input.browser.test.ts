// What people type and paste into dialogs, on the real API and event store. No operation runs: the tests look at what is accepted.
import { randomUUID } from 'node:crypto';
import { clusterStream, readBackups, recordBackups, type TakenBackup } from '@holdfast/domain';
import { afterAll, afterEach, beforeAll, expect, it, jest } from '@jest/globals';
import { FakeBackups } from '../contracts/activities/activities.backup-fakes.js';
import { FakeWorld } from '../contracts/activities/activities.fakes.js';
import { AlertScene } from '../contracts/monitoring/alerts.scene.js';
import { ApiHarness } from '../contracts/api/api.harness.js';
import { button, checkScreen, confirm, DashboardBrowser, LAUNCH_MS, listen } from './browser.js';

jest.setTimeout(120_000);

let api: ApiHarness;
let browser: DashboardBrowser;
let origin: string;

beforeAll(async () => {
  browser = await DashboardBrowser.launch();
  const secrets = { put: async (): Promise<void> => undefined, get: async (): Promise<string> => 'key', ensure: async (): Promise<string> => 'key' };
  api = await ApiHarness.open({ backups: new FakeBackups(new FakeWorld(), () => new Date()).ports, secrets });
  api.project();
  origin = await listen(api);
}, LAUNCH_MS);
afterEach(() => browser.closePages());
afterAll(() => Promise.all([browser.close(), api.close()]));

const deploy = async (name: string, more: object = {}): Promise<string> => {
  const { id } = (await api.post('/clusters', { name, engine: 'postgresql', version: '18', nodes: 3, ...more })).body.operation.cluster;
  await api.facts.deployed(id);
  return id;
};
const lastInput = async (clusterId: string): Promise<unknown> =>
  ((await api.store.readStream(clusterStream(clusterId))).findLast(({ type }) => type === 'OperationAccepted')?.data as { input: unknown }).input;

it('sends only the changes of an allowlist, and names what goes', async () => {
  const clusterId = await deploy('listed', { allow: ['127.0.0.1', '203.0.113.0/24'] });
  const page = await browser.open(origin, '/clusters/listed/security', api.token);
  await button(page, 'Remove 203.0.113.0/24').click();
  await page.getByLabel('Address or range').fill('10.0.0.1; 10.0.0.2');
  await page.keyboard.press('Enter');
  await button(page, 'Review and apply').click();
  await page.getByText('Removed from the allowlist: 203.0.113.0/24.').waitFor();
  await page.getByText('access add listed 10.0.0.1 10.0.0.2 --remove 203.0.113.0/24').waitFor({ state: 'attached' });
  await confirm(page);
  expect(await lastInput(clusterId)).toMatchObject({ add: ['10.0.0.1', '10.0.0.2'], allow: ['10.0.0.1', '10.0.0.2', '127.0.0.1'] });
});

it('splits the allowlist of a new cluster at semicolons too', async () => {
  const page = await browser.open(origin, '/deploy?step=configure&engine=postgresql&name=fresh', api.token);
  const planned = page.waitForRequest((request) => request.postData()?.includes('10.0.0.2') === true);
  await page.getByLabel('IP allowlist').fill('10.0.0.1; 10.0.0.2');
  expect((await planned).postDataJSON()).toMatchObject({ input: { allow: ['10.0.0.1', '10.0.0.2'] } });
});

it('reads a duration with its units', async () => {
  const clusterId = await deploy('rotated');
  const page = await browser.open(origin, '/clusters/rotated/security', api.token);
  await button(page, 'Rotate password').click();
  await page.getByLabel('Grace').fill('1h30m');
  await confirm(page, 'rotated');
  expect(await lastInput(clusterId)).toMatchObject({ graceMs: 5_400_000 });
});

it('refuses an ambiguous time for a restore, and accepts the one that the page shows', async () => {
  const clusterId = await deploy('saved');
  await api.request('PUT', '/clusters/saved/backup-repository', { kind: 's3', url: 's3://bucket' });
  const at = '2026-01-26T07:40:18.579Z';
  const backup: TakenBackup = {
    ...{ id: 'b-1', repositoryId: String((await readBackups(api.store, clusterId)).archiveId), origin: 'manual', startedAt: at, durationMs: 1 },
    shape: { version: '18', mode: 'primary-replica', nodes: 3, supportLevel: 1 },
    parts: [{ objects: [], isIncremental: false, consistentAt: at, dataBytes: 1, details: {} }],
  };
  await recordBackups(api.store, { clusterId, meta: { actor: 'test', correlationId: 'test' }, newId: randomUUID }, () => [
    { type: 'BackupTaken', data: { backup } },
  ]);
  const page = await browser.open(origin, '/clusters/saved/backups', api.token);
  const shown = await page.getByRole('table').locator(`time[datetime="${at}"]`).first().innerText();
  expect(shown).toBe('26 Jan 2026, 07:40:18 UTC');
  await button(page, 'Restore as a new cluster').click();
  const dialog = page.getByRole('dialog');
  await dialog.getByLabel('Point in time (UTC)').fill('05/01/2026');
  await dialog.getByText('2026-01-05 or 2026-05-01').waitFor();
  expect(await dialog.locator('button[type=submit]').isDisabled()).toBe(true);
  await dialog.getByText(`Restorable: ${shown}`).waitFor();
  await dialog.getByLabel('Point in time (UTC)').fill('2026-01-25 12:00');
  const nearest = button(dialog, 'Use the nearest time: 26 Jan 2026, 07:40:18');
  await nearest.waitFor();
  expect([await dialog.getByText('cannot be restored').count(), await checkScreen(page, 'restore-nearest')]).toEqual([0, []]);
  await nearest.click();
  await dialog.getByRole('list', { name: 'Steps' }).waitFor();
  await dialog.getByLabel('Point in time (UTC)').fill(shown);
  await confirm(page);
  expect(await lastInput((await api.get('/clusters/saved-restored')).body.id)).toMatchObject({ source: { backupId: 'b-1' } });
});

it('shows only the fields that apply, their defaults, an error once, and the manual behind a link', async () => {
  await deploy('plain');
  const page = await browser.open(origin, '/clusters/plain/migration', api.token);
  const dialog = page.getByRole('dialog');
  await button(page, 'Add node').click();
  await dialog.getByText('More options').click();
  await dialog.getByRole('option', { name: 'SMALL-1C-1G, like the cluster (default)' }).waitFor({ state: 'attached' });
  expect([await dialog.locator('label').allInnerTexts(), await checkScreen(page, 'add-node')]).toEqual([['Priority', 'Node size', 'Reason (optional)'], []]);
  await page.keyboard.press('Escape');

  await button(page, 'Configure').click();
  await dialog.getByText('Default: 5432.').waitFor();
  await dialog.getByLabel('Host').fill('db.example.org');
  await dialog.getByLabel('User').fill('migrator');
  await dialog.getByLabel('Port').fill('99999');
  await dialog.getByLabel('Port').and(page.locator('[aria-invalid=true]')).waitFor();
  expect(await dialog.locator('.mantine-Alert-root').count()).toBe(0);
  expect(await dialog.textContent()).not.toMatch(/Valkey|MySQL|shard|when absent|docs\/|input\./i);
  const [manual] = await Promise.all([page.waitForEvent('popup'), dialog.getByRole('link', { name: 'the manual' }).click()]);
  await manual.getByRole('heading', { level: 1, name: /PostgreSQL/ }).waitFor();
  expect(await checkScreen(manual, 'manual')).toEqual([]);
});

it('says that writes are paused while a switchover is stuck, and only from its first step that pauses them', async () => {
  const clusterId = await deploy('paused');
  await api.store.pool.query(`insert into node_health.leases (cluster_id, worker, until) values ($1, 'test', now() + interval '1 hour')`, [clusterId]);
  const { nodes } = (await api.get('/clusters/paused')).body;
  await new AlertScene(api).see({ id: clusterId, nodes }, 'healthy', 'healthy', 'healthy');
  const page = await browser.open(origin, '/clusters/paused', api.token);
  const safety = page.getByRole('region', { name: 'Data safety' });
  for (const text of ['Yes', 'The latest writes', 'Never']) await safety.getByText(text, { exact: true }).waitFor();
  const { id: operationId } = (await api.post(`/clusters/paused/nodes/${nodes[1].name}/promote`, { confirm: nodes[1].name })).body.operation;
  const { plan } = (await api.get(`/operations/${operationId}`)).body;
  await page.getByRole('region', { name: 'Running operation' }).getByText('Accepted').waitFor();
  await safety.getByText('Yes', { exact: true }).waitFor();
  const data = { operationId, clusterId, step: plan.steps.find(({ writes }: { writes: string }) => writes === 'paused').name };
  const stuck = { ...data, undoing: false, problem: { code: 'disk-full', message: 'No space is left on the disk.' }, answers: ['retry' as const] };
  await api.facts.journal(operationId, { type: 'StepStarted', data: { ...data, attempt: 1 } }, { type: 'OperationStuck', data: stuck });
  await safety.getByText('stuck at a step that pauses writes').waitFor();
  expect([await page.locator('h1 + [role=status]').innerText(), await checkScreen(page, 'stuck-paused')]).toEqual(['Stuck', []]);
  await new AlertScene(api).see({ id: clusterId, nodes }, 'healthy', 'healthy', 'unreachable');
  expect((await api.get('/clusters/paused')).body.health.advice).toMatch(new RegExp(`^promote-node is stuck.* operations retry ${operationId}`));
  await page.reload();
  await page.getByText('is stuck, and blocks repairs').waitFor();
  expect(await checkScreen(page, 'stuck-degraded')).toEqual([]);
  await api.facts.journal(operationId, { type: 'StepCompleted', data });
  expect((await api.get('/clusters/paused')).body.health.advice).toContain('promote-node is running');
});

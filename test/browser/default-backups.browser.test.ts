// What the dashboard says about backups by default, on the real API.
import { randomUUID } from 'node:crypto';
import { afterAll, afterEach, beforeAll, expect, it, jest } from '@jest/globals';
import { readBackups, recordBackups, type TakenBackup } from '@holdfast/domain';
import { FakeBackups } from '../contracts/activities/activities.backup-fakes.js';
import { FakeWorld } from '../contracts/activities/activities.fakes.js';
import { ApiHarness } from '../contracts/api/api.harness.js';
import { button, checkScreen, confirm, DashboardBrowser, LAUNCH_MS, listen } from './browser.js';

jest.setTimeout(240_000);

let api: ApiHarness;
let browser: DashboardBrowser;

beforeAll(async () => {
  browser = await DashboardBrowser.launch();
  const versions = async (): Promise<string[]> => ['18'];
  api = await ApiHarness.open({
    backsUpByDefault: true,
    backups: new FakeBackups(new FakeWorld(), () => new Date()).ports,
    versionSources: { local: versions, docker: versions },
    secrets: { put: async () => undefined, get: async () => '{}', ensure: async () => 'key' },
  });
  api.project();
}, LAUNCH_MS);
afterEach(() => browser.closePages());
afterAll(() => Promise.all([browser.close(), api.close()]), 60_000);

it('promises no backups without a repository, sets a default, lets a user decline it, and starts them later', async () => {
  const wizard = '/deploy?step=configure&engine=postgresql&name=shop&provider=docker';
  const page = await browser.open(await listen(api), wizard, api.token);
  const dialog = page.getByRole('dialog');
  await page.getByText('None: there is no default repository.').waitFor();
  const faults = await checkScreen(page, 'deploy-without-backups');

  await page.getByRole('link', { name: 'Backup defaults' }).click();
  await button(page, 'Set').first().click();
  await dialog.getByLabel('Location').fill('s3://bucket/all');
  await dialog.getByLabel('Access key ID').fill('key');
  await dialog.getByLabel('Secret access key').fill('secret');
  await button(dialog, 'Test and save').click();
  await page.getByText('S3: s3://bucket/all').waitFor();
  await dialog.waitFor({ state: 'hidden' });
  faults.push(...(await checkScreen(page, 'backup-defaults')));

  await page.goto(wizard);
  await page.getByText('Immediately, then daily, to s3://bucket/all.').waitFor();
  await page.getByLabel('Do not back up this cluster').click();
  await button(page, 'Review the plan').click();
  await page.getByText('No backups, as requested.').waitFor();
  await page.getByText('--no-backups').waitFor();

  const { id } = (await api.post('/clusters', { name: 'shop', engine: 'postgresql', noBackups: true })).body.operation.cluster;
  await api.facts.deployed(id);
  await page.goto(`/clusters/${id}`);
  await page.getByText('No backups are scheduled.').waitFor();
  await page.goto(`/clusters/${id}/backups`);
  await button(page, 'Use the default').click();
  await button(dialog, 'Start backups').click();
  await page.getByText('Save the recovery file').waitFor();

  const repositoryId = String((await readBackups(api.store, id)).archiveId);
  const scheduled = (number: number, parentId?: string): TakenBackup => ({
    ...{ id: `b-${number}`, repositoryId, origin: 'scheduled', startedAt: `2026-01-0${number}T03:00:00.000Z`, durationMs: 1, ...(parentId && { parentId }) },
    shape: { version: '18', mode: 'primary-replica', nodes: 3, supportLevel: 1 },
    parts: [{ objects: [], isIncremental: parentId !== undefined, consistentAt: `2026-01-0${number}T03:00:00.000Z`, dataBytes: 1, details: {} }],
  });
  await recordBackups(api.store, { clusterId: id, meta: { actor: 'test', correlationId: 'test' }, newId: randomUUID }, () =>
    [scheduled(1), scheduled(2, 'b-1'), scheduled(3)].map((backup) => ({ type: 'BackupTaken', data: { backup } })),
  );
  await button(page, 'Actions of backup b-1').click();
  await page.getByRole('menuitem', { name: 'Delete' }).click();
  await dialog.getByText('Incremental backups build on b-1').waitFor();
  faults.push(...(await checkScreen(page, 'delete-needed-backup')));
  await dialog.getByLabel('Also delete the incremental backups').check();
  await dialog.getByText('can no longer be restored').waitFor();
  faults.push(...(await checkScreen(page, 'delete-scheduled-backup')));
  await confirm(page, 'shop');
  const accepted = (await api.store.readStream(`cluster-${id}`)).findLast(({ type }) => type === 'OperationAccepted');
  expect(accepted?.data).toMatchObject({ kind: 'delete-backup', input: { backup: 'b-1', dependentIds: ['b-2'] } });
  expect(faults).toEqual([]);
});

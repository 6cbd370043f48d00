// Extensions and change data capture under Settings, on the real API. The worker that reads the primary is a fake.
import { afterAll, afterEach, beforeAll, expect, it, jest } from '@jest/globals';
import type { CaptureStatus } from '@holdfast/domain';
import type { Page } from 'playwright-core';
import { ApiHarness, PASSWORD } from '../contracts/api/api.harness.js';
import { holdsSoon } from '../support/holds-soon.js';
import { button, checkScreen, confirm, DashboardBrowser, LAUNCH_MS, listen } from './browser.js';

jest.setTimeout(180_000);

const SLOT = { name: 'debezium', database: 'app', plugin: 'pgoutput' };
const PUBLICATIONS = [{ database: 'app', name: 'changes' }];
const CAPTURE: CaptureStatus = {
  publications: PUBLICATIONS,
  slots: [
    { ...SLOT, isActive: true, retainedBytes: 4096, isLost: false, survivesFailover: true },
    { ...SLOT, name: 'warehouse', isActive: false, retainedBytes: 0, isLost: true, survivesFailover: false, problem: 'It was lost with its primary.' },
  ],
};
const PACKAGES = [
  { name: 'pg_cron', package: 'postgresql-18-cron', description: 'Runs statements on a schedule, on the primary.' },
  { name: 'pg_repack', package: 'postgresql-18-repack', description: 'Rebuilds bloated tables and indexes without long locks.' },
  { name: 'squeeze', package: 'postgresql-18-squeeze', description: 'Automatic <b>bloat</b> cleanup' },
];

let api: ApiHarness;
let browser: DashboardBrowser;
let origin: string;

beforeAll(async () => {
  browser = await DashboardBrowser.launch();
  api = await ApiHarness.open({ secrets: { put: async () => undefined, get: async () => PASSWORD, ensure: async () => PASSWORD } });
  const { workers } = api.dependencies.nodes;
  const withoutWorker = workers.call;
  const answers: Record<string, unknown> = { readCapture: CAPTURE, readExtensions: { vector: '0.8.1' }, readExtensionPackages: PACKAGES };
  jest.spyOn(workers, 'call').mockImplementation(async (name, request, timeoutMs) => (answers[name] as never) ?? withoutWorker(name, request, timeoutMs));
  api.project();
  origin = await listen(api);
}, LAUNCH_MS);
afterEach(() => browser.closePages());
afterAll(() => Promise.all([browser.close(), api.close()]), 60_000);

const settingsOfNewCluster = async (name: string): Promise<{ clusterId: string; page: Page }> => {
  const clusterId: string = (await api.post('/clusters', { name, engine: 'postgresql', version: '18', nodes: 2 })).body.operation.cluster.id;
  await api.facts.deployed(clusterId);
  return { clusterId, page: await browser.open(origin, `/clusters/${clusterId}/settings`, api.token) };
};

it('adds an extension after showing its plan', async () => {
  const { clusterId, page } = await settingsOfNewCluster('maps');
  await page.getByRole('row', { name: /^vector .* Bundled 0\.8\.1/ }).waitFor();
  await button(page, 'Add pg_cron').click();
  await page.getByText('Replicas are restarted').waitFor();
  const faults = await checkScreen(page, 'add-extension');
  await confirm(page);
  expect(api.started.at(-1)).toMatchObject({ input: { extensions: ['pg_cron'] } });

  await api.facts.succeeded(clusterId, { type: 'ExtensionsChanged', data: { clusterId, extensions: ['pg_cron'] } });
  await page.getByRole('row', { name: /^pg_cron .* Added/ }).waitFor();
  expect(await button(page, 'Add pg_cron').count()).toBe(0);
  expect(faults).toEqual([]);

  // Only today's state is known, so it must not pass for that of an earlier time.
  const headings = page.getByRole('heading', { name: /^(?:Change data capture|Extensions|Danger zone)$/ });
  await holdsSoon(async () => expect(await headings.allInnerTexts()).toEqual(['Change data capture', 'Extensions', 'Danger zone']));
  await button(page, 'History').click();
  await page.locator('[role=slider]:not([aria-valuenow="0"])').press('ArrowLeft');
  await page.waitForURL(/[?&]at=/);
  await holdsSoon(async () => expect(await headings.allInnerTexts()).toEqual(['Danger zone']));
});

it('finds an extension by its purpose, and asks for the consent that it needs', async () => {
  const { page } = await settingsOfNewCluster('stock');
  const [rows, dialog] = [page.getByRole('table', { name: 'Extensions' }).locator('tbody tr'), page.getByRole('dialog')];
  await page.getByRole('button', { name: /^Show all \d+ extensions$/ }).scrollIntoViewIfNeeded();
  const faults = await checkScreen(page, 'extensions');
  await page.getByRole('searchbox', { name: 'Search extensions' }).fill('bloat');
  await holdsSoon(async () => expect(await rows.allInnerTexts()).toEqual([expect.stringContaining('pg_repack'), expect.stringContaining('<b>bloat</b>')]));
  await button(page, 'Add pg_repack').click();
  await dialog.getByText('an administrator must consent').waitFor();
  faults.push(...(await checkScreen(page, 'extension-without-consent')));
  await dialog.getByLabel('Allow its users to become superusers').check();
  await dialog.getByText('You consent that').waitFor();
  faults.push(...(await checkScreen(page, 'extension-with-consent')));
  await confirm(page, 'stock');
  expect(api.started.at(-1)).toMatchObject({ input: { extensions: ['pg_repack'], allowSuperuser: true } });
  expect(faults).toEqual([]);
});

it('enables capture, shows its slots and login, and drops a slot', async () => {
  const { clusterId, page } = await settingsOfNewCluster('shop');
  const dialog = page.getByRole('dialog');
  await button(page, 'Enable capture').click();
  await dialog.getByRole('textbox', { name: 'Publications' }).fill('changes');
  await dialog.getByRole('textbox', { name: 'Slots' }).fill('debezium');
  await dialog.getByText('the publication changes, the slot debezium (pgoutput)').waitFor();
  const faults = await checkScreen(page, 'enable-capture');
  await confirm(page);
  expect(api.started.at(-1)).toMatchObject({ input: { publications: ['changes'], slots: ['debezium'] } });

  const data = { clusterId, reference: `clusters/${clusterId}/cdc`, publications: PUBLICATIONS, slots: [SLOT] };
  await api.facts.succeeded(clusterId, { type: 'ChangeCaptureEnabled', data });
  await page.getByText('Lost. It was lost with its primary.').waitFor();
  await button(page, 'Show the capture login').click();
  await page.getByText(/^postgresql:\/\/holdfast_cdc:•+@/).waitFor();
  faults.push(...(await checkScreen(page, 'capture-and-extensions')));

  await button(page, 'Drop warehouse').click();
  await confirm(page, 'shop');
  expect(api.started.at(-1)).toMatchObject({ input: { slot: 'warehouse' } });
  await api.facts.succeeded(clusterId);

  await page.reload();
  await button(page, 'Add slots').click();
  expect(await dialog.locator('button[type=submit]').innerText()).toBe('Add slots to shop');
  expect(faults).toEqual([]);
});

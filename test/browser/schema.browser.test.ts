// Schema changes, on the real API. The rehearsal's result is written here; test/e2e/schema-change.e2e.test.ts has real servers.
import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import { clusterStream, inputReference, schemaReportReference, type SchemaReport } from '@holdfast/domain';
import { REHEARSED } from '../../domain/src/schema/schema-change.test-support.js';
import { AccountScene } from '../contracts/machines/cloud-accounts.scene.js';
import { holdsSoon } from '../support/holds-soon.js';
import { button, checkScreen, confirm, DashboardBrowser, LAUNCH_MS, listen } from './browser.js';
import { lastAccepted } from './maintenance.scene.js';

jest.setTimeout(180_000);

const SQL = 'alter table orders alter total type bigint;\nupdate orders set total = 7;';
let scene: AccountScene;
let browser: DashboardBrowser;

beforeAll(async () => {
  [browser, scene] = await Promise.all([DashboardBrowser.launch(), AccountScene.open('aws', { local: async () => ['18'] })]);
  // The harness stores no secrets.
  jest.spyOn(scene.api.dependencies.secrets, 'get').mockImplementation((reference) => scene.secrets.get(reference));
  jest.spyOn(scene.api.dependencies.secrets, 'put').mockImplementation((reference, value) => scene.secrets.put(reference, value));
}, LAUNCH_MS);
afterAll(() => Promise.all([browser.close(), scene.close()]), 60_000);

it('rehearses pasted SQL, shows the report when it arrives, and applies just that rehearsal', async () => {
  const { api, secrets } = scene;
  const clusterId: string = (await api.post('/clusters', { name: 'shop', engine: 'postgresql', version: '18', nodes: 3 })).body.operation.cluster.id;
  await api.facts.deployed(clusterId);
  const page = await browser.open(await listen(api), '/clusters/shop/databases', api.token);
  const dialog = page.getByRole('dialog');
  await button(page, 'Rehearse').click();
  await dialog.getByRole('textbox', { name: /^SQL/ }).fill(SQL);
  await dialog.getByText('None: it runs on a copy').waitFor();
  await confirm(page);
  await page.waitForURL(/\/operations\//);
  const accepted = await lastAccepted(api);
  expect(JSON.stringify(accepted)).not.toContain('bigint');
  expect(await secrets.get(inputReference(accepted.clusterId, accepted.operationId, 'sql'))).toBe(SQL);

  await page.goBack();
  await button(page, 'Rehearse').waitFor();
  const units = SQL.split('\n').map((text, at) => ({ statements: [{ line: at + 1, text }] as const }));
  const queries = [{ verdict: 'invalid', database: 'app', calls: 9, totalMs: 30, text: 'select note from orders', error: 'no such column' }] as const;
  const report: SchemaReport = { rehearsal: REHEARSED, at: new Date().toISOString(), units, fingerprints: [], queries };
  await secrets.put(schemaReportReference(clusterId, 'rehearsed'), JSON.stringify(report));
  const meta = { actor: 'admin', correlationId: accepted.operationId };
  const fact = { id: crypto.randomUUID(), type: 'SchemaChangeRehearsed', schemaVersion: 1, data: { clusterId, rehearsal: REHEARSED }, meta };
  await api.store.append(clusterStream(clusterId), 'any', [fact]);
  for (const name of [/bigint.*rewrites public.orders.*Pending/, /total = 7.*changes 5 rows/, /Invalid.*no such column/]) {
    await page.getByRole('row', { name }).waitFor();
  }
  const faults = await checkScreen(page, 'schema-change');

  await button(page, 'Apply').click();
  await dialog.getByText(/will fail/).waitFor();
  faults.push(...(await checkScreen(page, 'schema-apply')));
  await confirm(page, 'shop');
  const started = { kind: 'change-schema', input: { rehearsal: { id: REHEARSED.id } } };
  await holdsSoon(async () => expect(await lastAccepted(api)).toMatchObject(started));
  expect(faults).toEqual([]);
});

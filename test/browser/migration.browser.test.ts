// The Migration tab on the real API and event store. The facts that a worker would record are written by the test; test/e2e has the real ones.
import { afterAll, afterEach, beforeAll, expect, it, jest } from '@jest/globals';
import { clusterStream, type ClusterEvent } from '@holdfast/domain';
import { PostgresMigrationReadings } from '@holdfast/infra/read-models';
import { SOURCE } from '../../domain/src/cluster/cluster.test-support.js';
import { ApiHarness } from '../contracts/api/api.harness.js';
import { button, checkScreen, DashboardBrowser, LAUNCH_MS, listen } from './browser.js';

jest.setTimeout(300_000);

const stored = new Map<string, string>();
let api: ApiHarness;
let browser: DashboardBrowser;
let origin: string;

beforeAll(async () => {
  const secrets = { put: async (reference: string, value: string) => void stored.set(reference, value), get: async () => '', ensure: async () => '' };
  browser = await DashboardBrowser.launch();
  api = await ApiHarness.open({ secrets });
  api.project();
  origin = await listen(api);
}, LAUNCH_MS);
afterEach(() => browser.closePages());
afterAll(() => Promise.all([browser.close(), api.close()]));

it('leads through a migration, shows each fix and difference, and never the password', async () => {
  const { id: clusterId } = (await api.post('/clusters', { name: 'shop', engine: 'postgresql', version: '18', nodes: 3 })).body.operation.cluster;
  await api.facts.deployed(clusterId);
  const readings = new PostgresMigrationReadings(api.store.pool);
  const page = await browser.open(origin, '/clusters/shop/migration', api.token);
  const dialog = page.getByRole('dialog');
  /** Sends the open dialog, and lets its operation end with these facts. */
  const submit = async (title: string, ...facts: [type: string, data: object][]): Promise<void> => {
    await button(dialog, title).click();
    await dialog.waitFor({ state: 'detached' });
    await api.facts.succeeded(clusterId, ...facts.map(([type, data]) => ({ type, data: { clusterId, ...data } }) as ClusterEvent));
  };
  const checked = (level: string): [string, object] => ['MigrationValidated', { method: 'live', sizeBytes: 2 ** 30, checks: [{ id: 'replica-identity', level, found: '1 table has no key.', objects: ['public.<b>log</b>'], fix: 'ALTER TABLE log REPLICA IDENTITY FULL;' }] }];

  await button(page, 'Configure').click();
  for (const [label, text] of [['Host', SOURCE.host], ['User', SOURCE.user], ['Password', 'source-secret-1']] as const) await dialog.getByLabel(label).fill(text);
  await dialog.getByRole('list', { name: 'Steps' }).waitFor();
  const faults = await checkScreen(page, 'migration-configure');
  expect(await dialog.textContent()).not.toContain('source-secret-1');
  await submit('Save the source', ['MigrationConfigured', { configuredBy: 'op-0123456789ab', source: SOURCE }]);
  expect([...stored.values()]).toEqual(['source-secret-1']);
  expect(JSON.stringify(await api.store.readStream(clusterStream(clusterId)))).not.toContain('source-secret-1');

  await button(page, 'Run checks').click();
  await submit('Check the source', checked('red'));
  await page.getByText('ALTER TABLE log REPLICA IDENTITY FULL;').waitFor();
  await page.getByText('public.<b>log</b>').waitFor();
  expect(await button(page, 'Migrate').isDisabled()).toBe(true);
  faults.push(...(await checkScreen(page, 'migration-checks')));

  await button(page, 'Run checks').click();
  await submit('Check the source', checked('amber'));
  await button(page, 'Migrate').click();
  await dialog.getByLabel('to confirm').fill('shop');
  await submit('Migrate into shop', ['MigrationStarted', { accepted: ['replica-identity'] }], ['MigrationReady', {}]);
  await page.getByText('Unknown', { exact: true }).last().waitFor();

  const at = new Date().toISOString();
  const difference = { table: 'public.orders', problem: '1 row differs.' };
  await readings.write(clusterId, { replication: { at, writer: 'source', lagBytes: 2_048, lagMs: 300 }, differences: [{ ...difference, keys: [{ key: '42', is: 'missing' }] }] });
  await readings.log(clusterId, [{ at, side: 'target', level: 'error', text: 'duplicate key\nDETAIL: Key (id)=(42) already exists.' }]);
  await button(page, 'Compare').click();
  await submit('Compare shop', ['MigrationCompared', { tables: 3, rows: 900, differingTables: 1, differences: [difference], skipped: [] }]);
  for (const text of ['42 (missing)', 'DETAIL: Key (id)=(42)']) await page.getByText(text).waitFor();
  expect([...faults, ...(await checkScreen(page, 'migration-replicating'))]).toEqual([]);
  await button(page, 'Cut over').click();
  await dialog.getByText('1 table differed').waitFor();
  expect(await button(dialog, 'Cut over to shop').isDisabled()).toBe(true);

  const viewer = { authorization: `Bearer ${(await api.newToken({ permissions: ['cluster.read'] })).token}` };
  await readings.write(clusterId, { replication: { at: new Date().toISOString(), writer: 'source', problem: "Duplicate entry 'canary'" } });
  const shown = async (headers = {}): Promise<string> => JSON.stringify((await api.request('GET', '/clusters/shop/migrations/current', undefined, headers)).body);
  expect(await shown()).toMatch(/canary.*"42"/);
  expect(await shown(viewer)).toContain('"broken"');
  expect(await shown(viewer)).not.toMatch(/canary|"42"/);
});

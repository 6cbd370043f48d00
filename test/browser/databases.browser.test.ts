// The tab of databases, users and queries, on the real API. The worker that reads the servers is a fake; test/e2e/databases.e2e.test.ts has real ones.
import { afterAll, afterEach, beforeAll, expect, it, jest } from '@jest/globals';
import { ApiHarness, PASSWORD } from '../contracts/api/api.harness.js';
import { button, checkScreen, confirm, DashboardBrowser, LAUNCH_MS, listen } from './browser.js';

jest.setTimeout(180_000);

const ODD = '<b>it\'s "odd"</b>';
const QUERY = { id: '4711-1798368000000000', user: 'app', database: 'app', state: 'active', durationMs: 93_000, canCancel: true };
const ANSWERS: Record<string, unknown> = {
  listDatabases: [
    { name: ODD, owner: 'reports', encoding: 'UTF8', isProtected: false },
    { name: 'app', owner: 'app', encoding: 'UTF8', isProtected: true, sizeBytes: 3 * 1024 ** 3 },
    { name: 'template1', owner: 'holdfast', encoding: 'UTF8', isProtected: true, sizeBytes: 7e6 },
    { name: 'made\u202eby hand', owner: 'admin', encoding: 'UTF8', isProtected: false },
  ],
  listUsers: [
    { name: 'app', isProtected: true },
    { name: 'holdfast', isProtected: true },
    { name: 'reports', isProtected: false },
  ],
  listQueries: [{ ...QUERY, text: `select '<i>x</i>' from orders where id in (${'1234, '.repeat(200)}0)` }],
  listStatements: {
    items: [{ id: '1', database: 'app', calls: 48_211, totalMs: 612_000, meanMs: 12.7, rows: 48_211, text: 'select * from orders where id = $1' }],
  },
  cancelQuery: true,
};

let api: ApiHarness;
let browser: DashboardBrowser;
let origin: string;
const calls: [string, unknown][] = [];

beforeAll(async () => {
  browser = await DashboardBrowser.launch();
  api = await ApiHarness.open({ secrets: { put: async () => undefined, get: async () => PASSWORD, ensure: async () => PASSWORD } });
  const { workers } = api.dependencies.nodes;
  const withoutWorker = workers.call;
  jest.spyOn(workers, 'call').mockImplementation(async (name, request, timeoutMs) => {
    calls.push([name, request]);
    return (ANSWERS[name] as never) ?? withoutWorker(name, request, timeoutMs);
  });
  api.project();
  origin = await listen(api);
}, LAUNCH_MS);
afterEach(() => browser.closePages());
afterAll(() => Promise.all([browser.close(), api.close()]), 60_000);

it('shows names and queries as text, creates and drops a database, shows a password and cancels a query', async () => {
  const clusterId: string = (await api.post('/clusters', { name: 'shop', engine: 'postgresql', version: '18', mode: 'single', nodes: 1 })).body.operation
    .cluster.id;
  await api.facts.deployed(clusterId);
  const page = await browser.open(origin, `/clusters/${clusterId}/databases`, api.token);
  const dialog = page.getByRole('dialog');
  for (const text of [ODD, 'made\\u{202e}by hand', "select '<i>x</i>'", 'where id = $1']) await page.getByText(text).first().waitFor();
  expect(await button(page, 'Drop the database app').count()).toBe(0);
  await page.getByRole('row', { name: /app.*3 GiB/ }).waitFor();
  await page.getByLabel('Show 1 system user').waitFor();
  expect(await page.getByRole('row', { name: /template1|holdfast/ }).count()).toBe(0);
  const faults = await checkScreen(page, 'databases');
  await page.getByLabel('Show 1 system database').check();
  await page.getByRole('row', { name: /template1/ }).waitFor();

  await button(page, 'Create database').click();
  await dialog.getByRole('textbox', { name: /^Database/ }).fill('orders');
  await dialog.getByText('Create the database orders for the user app.').waitFor();
  faults.push(...(await checkScreen(page, 'create-database')));
  await confirm(page);
  expect(api.started.at(-1)).toMatchObject({ input: { database: 'orders' } });
  await api.facts.succeeded(clusterId);

  await button(page, `Drop the database ${ODD}`).click();
  await confirm(page, ODD);
  expect(api.started.at(-1)).toMatchObject({ input: { database: ODD, confirm: ODD } });
  await api.facts.succeeded(clusterId);

  await button(page, 'Show password of reports').click();
  await dialog.getByText(PASSWORD).waitFor();
  await page.keyboard.press('Escape');

  await page.getByRole('table', { name: 'Running queries' }).getByRole('button', { name: 'Cancel' }).click();
  await dialog.getByLabel('Reason').press('Enter');
  await page.getByText('The query was cancelled.').waitFor();
  expect(calls).toContainEqual(['cancelQuery', expect.objectContaining({ queryId: QUERY.id })]);
  expect(faults).toEqual([]);
});

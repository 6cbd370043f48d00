// The findings on the tab Insights, on the real API. The test stores the reports; test/contracts/monitoring has the servers that they come from.
import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import { FINDING_LIMITS, reportOf, type CheckOutcome, type Observation } from '@holdfast/domain';
import { CheckReports } from '@holdfast/infra/read-models';
import { ApiHarness } from '../contracts/api/api.harness.js';
import { button, checkScreen, DashboardBrowser, LAUNCH_MS, listen } from './browser.js';

jest.setTimeout(180_000);

let api: ApiHarness;
let browser: DashboardBrowser;

beforeAll(async () => {
  [browser, api] = [await DashboardBrowser.launch(), await ApiHarness.open()];
  api.project();
}, LAUNCH_MS);
afterAll(() => Promise.all([browser.close(), api.close()]), 60_000);

it('shows what is not checked, and then findings with their evidence and remedy, as text', async () => {
  const { id } = (await api.post('/clusters', { name: 'shop', engine: 'postgresql', version: '18', mode: 'single', nodes: 1 })).body.operation.cluster;
  const { nodes } = await api.facts.deployed(id);
  const page = await browser.open(await listen(api), `/clusters/${id}/insights`, api.token);
  await page.getByText(`Node ${nodes[0].name}: not checked yet.`).waitFor();
  expect(await page.getByText('No trouble was found').count()).toBe(0);

  const remedy = { advice: 'Widen the column.', statement: 'ALTER TABLE public.orders ALTER COLUMN id TYPE bigint;' };
  const ending = { advice: 'End the session.', statement: 'SELECT pg_terminate_backend(4711);' };
  const session = { id: '4711', user: 'app', database: 'app', transactionMs: 754_000, idleMs: 700_000, text: "select '<i>x</i>'", remedy: ending };
  const key = { name: 'The sequence public.orders_id_seq', first: 1n, value: 2_000_000_000n, last: 2_147_483_647n, limitedBy: 'the integer column orders.id' };
  const observations: Observation[] = [
    { type: 'key', database: 'app', ...key, remedy },
    { type: 'transaction', session },
    ...[1, 2, 3, 4].map((at): Observation => ({ type: 'invalid-index', name: `<b>${at}</b>`, table: 'orders', remedy: { advice: 'Build it again.' } })),
  ];
  const skipped = [{ kinds: ['bloat' as const], reason: 'public.events has no statistics yet.' }];
  const outcome: CheckOutcome = { scope: 'node', name: nodes[0].name, at: new Date().toISOString(), observations, skipped };
  await new CheckReports(api.store.pool).save(id, reportOf(outcome, [], FINDING_LIMITS));
  const earlier = { at: new Date(Date.now() - 20 * 60_000).toISOString(), observations: [], skipped: [] };
  await new CheckReports(api.store.pool).save(id, { ...reportOf({ ...earlier, scope: 'databases', name: '' }, [], FINDING_LIMITS), databases: ['app'] });
  await new CheckReports(api.store.pool).save(id, reportOf({ ...earlier, scope: 'database', name: 'app' }, [], FINDING_LIMITS));
  const findings = page.getByRole('region', { name: 'Findings' });
  await findings.getByRole('button', { name: 'Refresh' }).click();
  for (const text of [remedy.statement, session.text, 'The index <b>1</b> is invalid', skipped[0].reason]) await findings.getByText(text).waitFor();
  expect(await findings.getByRole('article').first().innerText()).toMatch(/Critical[^]*93\.1 %/i);
  expect(await findings.innerText()).toMatch(/Keys, bloat and indexes: \d\d min ago/);
  expect(await checkScreen(page, 'findings')).toEqual([]);
  await button(page, 'Show all 6').click();
  await findings.getByText('The index <b>4</b> is invalid').waitFor();
});

// A standby and its source in the list and on their pages, on the real API.
import { afterAll, afterEach, beforeAll, expect, it, jest } from '@jest/globals';
import type { Locator, Page } from 'playwright-core';
import { StandbyScene } from '../contracts/api/api.standbys.scene.js';
import { button, checkScreen, confirm, DashboardBrowser, LAUNCH_MS, listen } from './browser.js';

jest.setTimeout(240_000);

const scene = new StandbyScene();
let browser: DashboardBrowser;
let origin: string;

const open = (path: string): Promise<Page> => browser.open(origin, path, scene.api.token);
const safety = (page: Page): Locator => page.getByRole('region', { name: 'Data safety' });
const refusalOf = (page: Page, name: string): Promise<string | null> => button(page, name).getAttribute('aria-description');
const minutesAgo = (minutes: number): string => new Date(Date.now() - minutes * 60_000).toISOString();

/** The input of the operation that holds the cluster. */
const acceptedOn = async (name: string): Promise<{ readonly id: string; readonly input: object }> =>
  (await scene.get(`/operations/${(await scene.get(`/clusters/${name}`)).body.operation.id}`)).body;
const finish = async (name: string): Promise<void> => scene.finish({ status: 202, body: { operation: await acceptedOn(name) }, headers: {} });

beforeAll(async () => {
  browser = await DashboardBrowser.launch();
  await scene.open();
  scene.project = 'default';
  scene.api.project();
  origin = await listen(scene.api);
  await scene.apply({ name: 'shop', engine: 'postgresql', nodes: 2 });
  await scene.apply({ name: 'west', standbyOf: 'shop' });
  await scene.see('shop', undefined);
  await scene.see('west', { isCurrent: true });
}, LAUNCH_MS);
afterEach(() => browser.closePages());
afterAll(() => Promise.all([browser.close(), scene.api.close()]), 60_000);

it('creates a delayed standby, stops it at a time, and lets it go on', async () => {
  const page = await open('/clusters/shop');
  await button(page, 'Create standby').click();
  await page.getByLabel('Name of the standby').fill('late');
  await page.getByLabel('Delay').fill('4h');
  await page.getByText(/standbys create shop .*--delay 4h/).waitFor({ state: 'attached' });
  await page.getByRole('list', { name: 'Steps' }).waitFor();
  const faults = await checkScreen(page, 'standby-create');
  await confirm(page);
  await finish('late');
  await scene.see('late', { isCurrent: true });

  await page.goto('/clusters/late');
  await safety(page).getByText('Delayed by 4 h').waitFor();
  expect(await refusalOf(page, 'Switch sites')).toContain('behind on purpose');
  await button(page, 'Stop at a time').click();
  await page.getByLabel('Stop just before').fill('2026-01-02 03:04:05');
  await confirm(page);
  const stopAt = '2026-01-02T03:04:05.000Z';
  expect((await acceptedOn('late')).input).toEqual({ stopAt });
  await scene.api.facts.succeeded((await scene.stateOf('late')).id);
  await scene.tell('late', 'StandbyReplayChanged', { delayMs: 14_400_000, stopAt });
  await scene.see('late', { isStopped: true, hasAllUntil: stopAt });
  await safety(page).getByText('Stopped at 2 Jan 2026, 03:04:05').waitFor();
  await button(page, 'Resume').click();
  await confirm(page, 'late');
  expect([(await acceptedOn('late')).input, faults]).toEqual([{ resume: true }, []]);
  await finish('late');
});

it('shows in the list and at the source what a healthy standby would lose, without a reload', async () => {
  const [list, source] = [await open('/'), await open('/clusters/shop')];
  const rows = [list, source].map((page) => page.getByRole('row').filter({ has: page.getByRole('link', { name: 'west', exact: true }) }));
  for (const row of rows) await row.getByText(/^Seconds/).waitFor();
  await rows[0]?.getByText('Standby of shop').waitFor();
  await scene.see('west', { hasAllUntil: minutesAgo(20) });
  for (const row of rows) await row.getByText(/2\d min/).waitFor();
  expect([...(await checkScreen(list, 'standby-list')), ...(await checkScreen(source, 'standby-source'))]).toEqual([]);
  await source.goto('/clusters/shop/settings');
  expect(await refusalOf(source, 'Delete cluster')).toMatch(/First delete or detach .*west/);
});

it('offers a standby nothing that only its source can do', async () => {
  const page = await open('/clusters/west');
  await safety(page).getByText('No, only read').waitFor();
  const faults = await checkScreen(page, 'standby');
  await button(page, 'More actions').click();
  await page.getByRole('menuitem', { name: 'Repair' }).waitFor();
  expect(await page.locator('body').innerText()).not.toMatch(/Fail over|Resync|Migration|Back up now|Automatic failover|Internal error|Not live/);
  expect(await page.getByRole('menuitem').allInnerTexts()).toEqual(['Repair', 'Stop', 'Export', 'Delete']);
  await page.goto('/clusters/west/security');
  expect([await refusalOf(page, 'Rotate CA'), await refusalOf(page, 'Renew now'), faults]).toEqual([expect.stringContaining('on shop'), null, []]);
});

it('states the loss before a forced switch, and shows the roles reversed afterwards', async () => {
  const since = minutesAgo(3);
  await scene.see('west', { hasAllUntil: since }, { condition: 'replication-broken', evidence: 'It receives no changes from shop.' });
  const page = await open('/clusters/west');
  await button(page, 'Force switch').click();
  await page.getByRole('dialog').getByText(`acknowledged after ${since}`).waitFor();
  const faults = await checkScreen(page, 'standby-force');
  await confirm(page, 'west');
  expect([(await acceptedOn('west')).input, faults]).toMatchObject([{ force: true, lostSince: since }, []]);
  await scene.switchTo('west', 'shop');
  await page.getByRole('table', { name: 'Standbys' }).getByRole('link', { name: 'shop' }).click();
  await page.getByText('Standby of west').waitFor();
  await page.getByRole('navigation', { name: 'Cluster' }).getByRole('link', { name: 'Audit' }).click();
  await page.getByText('west took the writes over from shop').waitFor();
});

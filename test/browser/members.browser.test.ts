// Holdfast's own servers in the dashboard, on the real API.
import { afterAll, afterEach, beforeAll, expect, it, jest } from '@jest/globals';
import { MembersScene } from '../contracts/api/api.members.scene.js';
import { checkScreen, DashboardBrowser, LAUNCH_MS, listen } from './browser.js';

jest.setTimeout(240_000);

const scene = new MembersScene();
let browser: DashboardBrowser;

beforeAll(async () => {
  browser = await DashboardBrowser.launch();
  await scene.open();
}, LAUNCH_MS);
afterEach(() => browser.closePages());
afterAll(() => Promise.all([browser.close(), scene.api.close()]), 60_000);

it('shows a lost member, and the other addresses when its own server is lost', async () => {
  scene.lost = [2];
  const page = await browser.open(await listen(scene.api), '/hosts', scene.api.token);
  await page.getByText('The loss of one server may cause an outage').waitFor();
  expect(await page.getByRole('row', { name: /member-2/ }).innerText()).toContain('Patroni does not answer.');
  expect(await checkScreen(page, 'members')).toEqual([]);
  scene.api.app.getHttpServer().close().closeAllConnections();
  expect(await page.getByRole('link', { name: '10.0.0.3:7443', exact: true }).getAttribute('href')).toBe('https://10.0.0.3:7443/hosts');
});

// `holdfast login`, approved in the dashboard.
import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import { ApiHarness } from '../contracts/api/api.harness.js';
import { bearer } from '../contracts/api/api.people-support.js';
import { button, checkScreen, DashboardBrowser, LAUNCH_MS, listen } from './browser.js';

jest.setTimeout(180_000);

let api: ApiHarness;
let browser: DashboardBrowser;
let origin: string;

beforeAll(async () => {
  browser = await DashboardBrowser.launch();
  api = await ApiHarness.open();
  origin = await listen(api);
}, LAUNCH_MS);
afterAll(async () => {
  await browser.closePages();
  await Promise.all([browser.close(), api.close()]);
});

const start = async (): Promise<{ deviceCode: string; userCode: string }> => (await api.post('/device-logins', { device: 'alices-laptop' })).body;
const collect = async (deviceCode: string): Promise<{ code?: string; token: string }> => (await api.post('/device-logins/token', { deviceCode })).body;

it('a login waits for the click on Approve, also after a sign-in', async () => {
  const { deviceCode, userCode } = await start();
  const page = await browser.open(origin, `/device?code=${userCode}`);
  await page.getByLabel('Token', { exact: true }).fill(api.token);
  await button(page, 'Sign in').click();
  await page.getByText(userCode).waitFor();
  expect(await checkScreen(page, 'device-login')).toEqual([]);
  expect((await collect(deviceCode)).code).toBe('authorization-pending');
  await button(page, 'Approve').click();
  await page.getByText('Login approved').waitFor();
  expect((await api.get('/session', bearer((await collect(deviceCode)).token))).status).toBe(200);
});

it('a code can be typed, and its login denied', async () => {
  const { deviceCode, userCode } = await start();
  const page = await browser.open(origin, '/device?code=WRONG', api.token);
  await page.getByRole('link', { name: 'Enter another code' }).click();
  await page.getByLabel('Code from your terminal').fill(userCode.toLowerCase());
  await button(page, 'Continue').click();
  await button(page, 'Deny').click();
  await page.getByText('Login denied').waitFor();
  expect((await collect(deviceCode)).code).toBe('access-denied');
});

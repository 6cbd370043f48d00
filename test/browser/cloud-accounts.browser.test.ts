// The Cloud accounts screen on the real API and the test cloud.
import { afterAll, afterEach, beforeAll, expect, it, jest } from '@jest/globals';
import { AccountScene } from '../contracts/machines/cloud-accounts.scene.js';
import { button, checkScreen, DashboardBrowser, LAUNCH_MS, listen } from './browser.js';

jest.setTimeout(240_000);

let scene: AccountScene;
let browser: DashboardBrowser;

beforeAll(async () => {
  browser = await DashboardBrowser.launch();
  scene = await AccountScene.open('hetzner');
}, LAUNCH_MS);
afterEach(() => browser.closePages());
afterAll(() => Promise.all([browser.close(), scene.close()]), 60_000);

it('adds an account, rotates it, deletes a server that no cluster knows, and removes the account', async () => {
  const { api, cloud } = scene;
  const page = await browser.open(await listen(api), '/accounts', api.token);
  const dialog = page.getByRole('dialog');
  const send = async (which: 'wrong' | 'first' | 'second', verb: string): Promise<void> => {
    await dialog.getByLabel('API token').fill(cloud.front.credentials[which]['token']!);
    await button(dialog, verb).click();
  };
  await button(page, 'Add account').click();
  await dialog.getByRole('textbox', { name: 'Name' }).fill('main');
  await send('wrong', 'Check and add');
  await dialog.getByText('cloud-credentials-refused').waitFor();
  const faults = await checkScreen(page, 'cloud-account-add');
  for (const [provider, field] of Object.entries({ digitalocean: 'API token', aws: 'Secret access key', hetzner: 'API token' })) {
    await dialog.getByRole('combobox').selectOption(provider);
    expect(await dialog.getByLabel(field).inputValue()).toBe('');
  }
  await send('first', 'Check and add');
  await dialog.waitFor({ state: 'detached' });

  await button(page, 'Rotate').click();
  await send('second', 'Check and replace');
  await page.getByText('Never', { exact: true }).waitFor({ state: 'detached' });
  const { id, rotatedAt } = (await api.get('/cloud-accounts/main')).body;
  expect(rotatedAt).toBeDefined();

  const { name } = await scene.server(id, 'cl-0000000000000001', 'unknown');
  await button(page, 'Resources of main').click();
  const row = page.getByRole('row').filter({ hasText: name });
  await row.waitFor();
  faults.push(...(await checkScreen(page, 'cloud-accounts')));
  await button(row, 'Delete').click();
  await dialog.getByRole('textbox').fill(name);
  await button(dialog, 'Delete').click();
  await dialog.waitFor({ state: 'detached' });
  expect([await row.count(), await scene.servers()]).toEqual([0, []]);

  await button(page, 'Remove').click();
  await button(dialog, 'Remove').click();
  await page.getByText('There is no cloud account').waitFor();
  expect(faults).toEqual([]);
});

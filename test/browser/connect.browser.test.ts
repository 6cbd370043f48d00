// The dialog "Connect" and the SQL console, on a real PostgreSQL cluster. test/e2e/sql-console.e2e.test.ts has the limits, and the other engines.
import { readFileSync } from 'node:fs';
import { afterAll, afterEach, beforeAll, expect, it, jest } from '@jest/globals';
import pg from 'pg';
import type { Locator, Page } from 'playwright-core';
import { holdsSoon } from '../support/holds-soon.js';
import { TestStack } from '../support/test-stack.js';
import { button, checkScreen, DashboardBrowser, LAUNCH_MS } from './browser.js';

jest.setTimeout(180_000);

let stack: TestStack;
let browser: DashboardBrowser;

beforeAll(async () => {
  browser = await DashboardBrowser.launch();
  stack = await TestStack.start();
  await stack.deploy('till', { mode: 'single', nodes: 1 });
  await stack.succeeded(await stack.api.accepted('POST', '/clusters/till/users', { user: 'reports' }));
  await stack.succeeded(await stack.api.accepted('POST', '/clusters/till/databases', { database: 'sales', owner: 'reports' }));
  await holdsSoon(async () => expect((await stack.api.get('/clusters/till/users')).status).toBe(200), 60_000);
}, LAUNCH_MS);
afterEach(() => browser.closePages());
afterAll(() => Promise.all([browser.close(), stack.stop()]), 120_000);

const open = (path: string): Promise<Page> => browser.open(stack.configuration.api.url, path, readFileSync(stack.configuration.tokenFile, 'utf8').trim());

/** Picks the user from the suggestions, and types the database. */
const chooseLogin = async (within: Locator): Promise<void> => {
  await within.getByRole('combobox', { name: 'User' }).click();
  await within.page().getByRole('option', { name: 'reports' }).click();
  await within.getByRole('combobox', { name: 'Database' }).fill('sales');
  await within.page().keyboard.press('Tab');
};

it('shows a URL that works for a chosen user and database, with the password only on request', async () => {
  const page = await open('/clusters/till');
  await button(page, 'Connect').click();
  const dialog = page.getByRole('dialog');
  await dialog.getByText(/^postgresql:\/\/app@/).waitFor();
  await chooseLogin(dialog);
  await dialog.getByText(/^postgresql:\/\/reports@.*\/sales/).waitFor();
  const faults = await checkScreen(page, 'connect');
  await button(dialog, 'Add the password').click();
  await dialog.getByText(/^postgresql:\/\/reports:•+@/).waitFor();
  await dialog.getByLabel('Show the password').check();
  const url = new URL(await dialog.getByText(/^postgresql:\/\//).innerText());
  const [download] = await Promise.all([page.waitForEvent('download'), button(dialog, 'CA certificate').click()]);
  url.search = '';
  const client = new pg.Client({ connectionString: url.href, ssl: { ca: readFileSync(await download.path(), 'utf8'), host: url.hostname } });
  await client.connect();
  const { rows } = await client.query('select current_user, current_database()').finally(() => client.end());
  expect(rows).toEqual([{ current_user: 'reports', current_database: 'sales' }]);

  await dialog.getByLabel('Show the password').uncheck();
  await dialog.getByLabel('Address', { exact: true }).selectOption({ label: 'Read-only' });
  await dialog.getByLabel('Driver').selectOption({ label: 'Django' });
  await dialog.getByText(/"PASSWORD": "•+"/).waitFor();
  expect([...faults, ...(await checkScreen(page, 'connect-django'))]).toEqual([]);
});

it('runs statements, writes only when switched, and shows markup as text', async () => {
  const page = await open('/clusters/till/databases');
  const section = page.getByRole('region', { name: 'SQL console' });
  await button(section, 'Open the console').click();
  await chooseLogin(section);
  const field = section.getByRole('textbox', { name: 'Statement' });
  await field.fill(`create table orders as select id, '<img src=x onerror=alert(1)>' || chr(8238) as note, null as paid from generate_series(1, 2000) as id`);
  await button(section, 'Run').click();
  await section.getByText('A read-only statement must begin with').waitFor();
  await section.getByRole('switch', { name: 'Allow writes' }).click();
  await button(section, 'Run and commit').click();
  await section.getByText(/^Done in/).waitFor();
  await field.fill('select * from order');
  await field.press('Control+Enter');
  await section.getByText('syntax error').waitFor();
  const faults = await checkScreen(page, 'console-error');

  await section.getByRole('switch', { name: 'Allow writes' }).click();
  await field.fill('select * from orders order by id');
  await field.press('Control+Enter');
  await section.getByText(/^1,000 rows .* this is the row limit/).waitFor();
  await button(section, 'Next rows').click();
  await section.getByRole('row', { name: '101 <img src=x onerror=alert(1)>\\u{202e} NULL', exact: true }).waitFor();
  faults.push(...(await checkScreen(page, 'console')));
  await button(section, 'Explain and measure').click();
  await section.getByText(/Seq Scan on orders.*actual time/).waitFor();
  expect([...faults, ...(await checkScreen(page, 'console-plan'))]).toEqual([]);
});

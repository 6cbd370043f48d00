// Deleted rows are given back through the dashboard, on the whole stack.
import { readFileSync } from 'node:fs';
import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import { backupsOf, provenBackups, run } from '../support/backups.js';
import { holdsSoon } from '../support/holds-soon.js';
import { TestStack } from '../support/test-stack.js';
import { button, checkScreen, confirm, DashboardBrowser, LAUNCH_MS } from './browser.js';

/** Only the test's own patience. */
const OPERATION_MS = 240_000;
jest.setTimeout(3 * OPERATION_MS);

let stack: TestStack;
let browser: DashboardBrowser;

const psql = async (sql: string): Promise<string> => {
  const { exitCode, stdout, stderr } = await stack.cli('psql', 'shop', '--', '-Atc', sql);
  if (exitCode !== 0) throw new Error(stderr);
  return stdout.trim();
};
const items = (): Promise<string> => psql(`select string_agg(item, ' ' order by id) from orders`);

beforeAll(async () => {
  browser = await DashboardBrowser.launch();
  stack = await TestStack.start();
  await stack.deploy('shop', { mode: 'single', nodes: 1, supportLevel: 2 });
  await psql(`create table orders (id int primary key, item text); insert into orders values (1, 'anchor'), (2, 'rope'), (3, 'chain')`);
  await run(stack, 'backups configure shop local');
  await run(stack, `backups schedule shop local --every 1d --at ${new Date(Date.now() - 3_600_000).toISOString().slice(11, 16)}`);
  await run(stack, `backups inspect shop --at ${(await provenBackups(stack, 'shop', 1)).items[0]?.at} --wait`);
  await psql(`delete from orders; insert into orders values (1, 'buoy'), (4, 'sail')`);
}, 2 * LAUNCH_MS);
afterAll(() => Promise.all([browser.close(), stack.stop()]), OPERATION_MS);

it('compares a table, lists its conflict, restores its rows and undoes that', async () => {
  const page = await browser.open(stack.configuration.api.url, '/clusters/shop/backups', readFileSync(stack.configuration.tokenFile, 'utf8').trim());
  const [dialog, section] = [page.getByRole('dialog'), page.getByRole('region', { name: 'Give rows back' })];
  const ended = async (state: string): Promise<void> => {
    await section.getByText(state, { exact: true }).waitFor({ timeout: OPERATION_MS });
    await holdsSoon(async () => expect((await backupsOf(stack, 'shop')).operationId).toBeUndefined(), OPERATION_MS);
    await page.goto(new URL('/clusters/shop/backups', page.url()).href);
  };
  await button(section, 'Compare tables').click();
  await dialog.getByLabel(/^Tables/).fill('orders');
  await dialog.getByRole('list', { name: 'Steps' }).waitFor();
  expect(await checkScreen(page, 'rows-compare')).toEqual([]);
  await confirm(page);
  await ended('Compared');
  await section.getByRole('row', { name: /Conflict.*anchor.*buoy/ }).waitFor();
  expect(await checkScreen(page, 'rows')).toEqual([]);

  await button(section, 'Restore rows').click();
  await dialog.getByText('leaves 1 row in conflict').waitFor({ state: 'attached' });
  await confirm(page);
  await ended('Restored');
  expect(await items()).toBe('buoy rope chain sail');

  await button(section, 'Undo').click();
  await confirm(page);
  await ended('Restored, and undone');
  expect(await items()).toBe('buoy sail');
});

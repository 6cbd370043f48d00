// Data moves through the dashboard, on the whole stack: a real PostgreSQL server is migrated, and a cluster is restored to a second.
// A number in brackets is that of a requirement in services/dashboard/README.md.
import { readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, expect, it, jest } from '@jest/globals';
import pg from 'pg';
import type { Page } from 'playwright-core';
import { eventually } from '../support/api-client.js';
import { backupsOf, provenBackups, run } from '../support/backups.js';
import { clientUrl } from '../support/client-url.js';
import { startForeignPostgresql, type ForeignPostgresql } from '../support/foreign-postgresql.js';
import type { Login } from '../support/foreign-server.js';
import { holdsSoon } from '../support/holds-soon.js';
import { MigrationScene } from '../support/migration-scene.js';
import { TestStack } from '../support/test-stack.js';
import { button, checkScreen, confirm, DashboardBrowser, LAUNCH_MS } from './browser.js';

/** Only the tests' own patience. */
const OPERATION_MS = 240_000;
jest.setTimeout(3 * OPERATION_MS);

const SECOND = join(tmpdir(), `holdfast-second-${process.pid}`);
let stack: TestStack;
let browser: DashboardBrowser;
let source: ForeignPostgresql;
/** A whole second between the commits of rows 1 and 2 in the cluster `saved`. */
let between: string;

const query = async (cluster: string, text: string): Promise<unknown[]> => {
  const client = new pg.Client(clientUrl((await stack.api.get(`/clusters/${cluster}/credentials`)).body));
  await client.connect();
  return (await client.query<unknown[]>({ text, rowMode: 'array' }).finally(() => client.end())).rows.flat();
};

beforeAll(async () => {
  browser = await DashboardBrowser.launch();
  stack = await TestStack.start();
  source = await startForeignPostgresql({ version: '18' });
  await Promise.all([stack.deploy('moved', { nodes: 2 }), stack.deploy('saved', { mode: 'single', nodes: 1, supportLevel: 2 })]);
  // The log takes about a minute to be archived, which passes during the migration.
  await stack.api.request('PUT', '/clusters/saved/backup-repository', { kind: 'local' });
  await run(stack, `backups schedule saved local --every 1d --at ${new Date(Date.now() - 3_600_000).toISOString().slice(11, 16)}`);
  await provenBackups(stack, 'saved', 1);
  await query('saved', 'create table orders as select 1 as id');
  between = new Date(Math.ceil((Date.now() + 1) / 1000) * 1000).toISOString();
  await query('saved', `insert into orders select 2 from pg_sleep_until('${between}'::timestamptz + '10 ms')`);
}, 2 * LAUNCH_MS);
afterEach(() => browser.closePages());
afterAll(() => Promise.all([browser.close(), stack.stop(), source.destroy()]), OPERATION_MS);
afterAll(() => rmSync(SECOND, { recursive: true, force: true }));

const open = (path: string): Promise<Page> => browser.open(stack.configuration.api.url, path, readFileSync(stack.configuration.tokenFile, 'utf8').trim());

const order = async (login: Login | undefined, number: number): Promise<void> => {
  const client = await source.connect(login!);
  await client.order(number).finally(() => client.close());
};

it('[27] a server is migrated after a failing check was fixed, cut over when its rows are equal, and rolled back without a loss', async () => {
  const scene = new MigrationScene(stack, 'moved', source);
  const page = await open('/clusters/moved/migration');
  const dialog = page.getByRole('dialog');
  /** Confirms the open dialog, and returns how its operation has ended when the page has seen that. */
  const perform = async (name?: string): Promise<string> => {
    const [answer] = await Promise.all([page.waitForResponse((response) => response.status() === 202), confirm(page, name)]);
    // Chromium does not keep the body of a response that the page has read as a stream.
    const operationId = decodeURIComponent(answer.headers()['location']?.split('/').at(-1) ?? '');
    const state = await stack.ended(operationId, OPERATION_MS);
    await page.getByRole('region', { name: 'Running operation' }).waitFor({ state: 'hidden' });
    return state;
  };
  await source.sql('alter table visits replica identity default');

  await button(page, 'Configure').click();
  const { host, port, user = '', password = '' } = source.source;
  for (const [name, text] of Object.entries({ Host: host, Port: String(port), User: user, Password: password })) await dialog.getByLabel(new RegExp(`^${name}`)).fill(text);
  await dialog.getByLabel(/^TLS/).selectOption('disable');
  expect(await perform()).toBe('succeeded');

  await button(page, 'Run checks').click();
  await perform();
  // All of the box is run, as when it is pasted.
  const fix = await page.getByRole('row', { name: 'Replica identity' }).locator('pre').innerText();
  await page.getByText(/^\d+ checks passed$/).waitFor();
  expect(await page.getByRole('table', { name: 'Passed checks' }).isVisible()).toBe(false);
  expect([await button(page, 'Migrate').isDisabled(), await checkScreen(page, 'real-migration-checks')]).toEqual([true, []]);
  await source.sql(fix);
  await button(page, 'Run checks').click();
  expect(await perform()).toBe('succeeded');

  const { checks } = (await scene.view())['validation'] as { checks: { level: string }[] };
  await button(page, 'Migrate').click();
  expect(await perform(checks.some(({ level }) => level === 'amber') ? 'moved' : undefined)).toBe('succeeded');
  await page.getByText('Streaming', { exact: true }).waitFor({ timeout: OPERATION_MS });
  await order(source.shop, 1);

  await button(page, 'Cut over').click();
  await dialog.getByText('not-compared').waitFor();
  expect(await button(dialog, 'Cut over to moved').isDisabled()).toBe(true);
  await button(dialog, 'Cancel').click();
  await button(page, 'Compare').click();
  expect(await perform()).toBe('succeeded');
  await page.getByText('were equal').waitFor();
  expect(await checkScreen(page, 'real-migration-equal')).toEqual([]);
  await button(page, 'Cut over').click();
  expect(await perform('moved')).toBe('succeeded');
  await page.getByText('Writes now go to this cluster.').waitFor();
  await order((await scene.logins())[0], 2);
  expect([await scene.orders(), await checkScreen(page, 'real-migration-cut-over')]).toEqual([[1, 2], []]);

  await button(page, 'Roll back').click();
  expect(await perform('moved')).toBe('succeeded');
  await page.getByText('The cluster replicates from the source.').waitFor();
  await holdsSoon(() => order(source.shop, 3));
  expect(await scene.ordersAt(source.shop)).toEqual([1, 2, 3]);
});

it('[26] a cluster is restored to a second', async () => {
  await eventually('the log is archived', OPERATION_MS, async () => (await backupsOf(stack, 'saved')).restorable.find(({ to }) => to > between));
  const page = await open('/clusters/saved/backups');
  await page.getByText('Restorable to any second').waitFor();
  await button(page, 'Restore as a new cluster').click();
  await page.getByRole('dialog').getByLabel('Point in time (UTC)').fill(between.slice(0, 19));
  await page.getByText(`--at ${between}`).waitFor({ state: 'attached' });
  expect(await checkScreen(page, 'restore')).toEqual([]);
  await confirm(page);
  await page.getByRole('link', { name: 'Open saved-restored' }).waitFor({ timeout: OPERATION_MS });
  expect([await query('saved', 'table orders'), await query('saved-restored', 'table orders')]).toEqual([[1, 2], [1]]);
});

it('a backup is held, the retention is set, and a second repository gets a copy that can be restored', async () => {
  const page = await open('/clusters/saved/backups');
  const dialog = page.getByRole('dialog');
  await button(page, 'Change retention').click();
  await dialog.getByLabel('Yearly backups').fill('10');
  await dialog.getByText('the end of life of PostgreSQL').waitFor();
  expect(await checkScreen(page, 'retention')).toEqual([]);
  await button(dialog, 'Save').click();
  await page.getByText('kept for 14 days and 10 yearly backups').waitFor();

  await button(page, 'Change retention').click();
  await dialog.getByLabel('Yearly backups').fill('3');
  await dialog.getByText('expire sooner').waitFor();
  expect([await button(dialog, 'Save').isDisabled(), await checkScreen(page, 'retention-shorter')]).toEqual([true, []]);
  await dialog.getByLabel('Accept this loss').check();
  await button(dialog, 'Save').click();
  await page.getByText('kept for 14 days and 3 yearly backups').waitFor();

  await page.getByRole('button', { name: /^Actions of backup/ }).first().click();
  await page.getByRole('menuitem', { name: 'Put on hold' }).click();
  await button(page, 'Release hold').waitFor();

  await button(page, 'Set second repository').click();
  await dialog.getByLabel('Type').selectOption('local');
  await dialog.getByLabel('Location').fill(SECOND);
  await button(dialog, 'Test and save').click();
  await page.getByText('Folder, copied').first().waitFor({ timeout: OPERATION_MS });
  expect(await checkScreen(page, 'second-repository')).toEqual([]);
  await button(page, 'Release hold').click();
  await button(dialog, 'Release').click();
  await button(page, 'Release hold').waitFor({ state: 'detached' });

  await button(page, 'Restore as a new cluster').click();
  await dialog.getByLabel('Name of the new cluster').fill('drill');
  await dialog.getByText('More options').click();
  await dialog.getByLabel('Read from the second repository').check();
  await dialog.getByText(`The second repository, ${SECOND}, gives`).waitFor();
  expect(await checkScreen(page, 'restore-from-second')).toEqual([]);
  await button(dialog, 'Cancel').click();
});

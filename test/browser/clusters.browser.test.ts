// The life of one real cluster, through the dashboard; each test goes on where the one before has ended.
// A number in brackets is that of a requirement in services/dashboard/README.md.
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, afterEach, beforeAll, describe, expect, it, jest } from '@jest/globals';
import { primaryOf, type ClusterNode } from '@holdfast/domain';
import pg from 'pg';
import type { Locator, Page } from 'playwright-core';
import { eventually } from '../support/api-client.js';
import { provenBackups } from '../support/backups.js';
import { loseMachine } from '../support/lose-machine.js';
import { TestStack } from '../support/test-stack.js';
import { onNode, readCluster, readClusterById } from '../support/truth.js';
import { button, checkScreen, confirm, DashboardBrowser, LAUNCH_MS, tabTo } from './browser.js';

/** Only the tests' own patience. */
const OPERATION_MS = 120_000;
/** How long the API is away. */
const OUTAGE_MS = 10_000;
jest.setTimeout(3 * OPERATION_MS);

let stack: TestStack;
let browser: DashboardBrowser;
let clusterId: string;
/** The folder of a node that a full disk covers. */
let covered: string | undefined;
/** As the screen has shown it. */
let connection: pg.ClientConfig;

const uncover = (): void => {
  if (covered !== undefined) execFileSync('umount', ['-l', covered], { timeout: 60_000 });
  covered = undefined;
};

beforeAll(async () => {
  browser = await DashboardBrowser.launch();
  stack = await TestStack.start();
}, LAUNCH_MS);
afterEach(() => browser.closePages());
afterAll(async () => {
  uncover();
  await Promise.all([browser.close(), stack.stop()]);
}, OPERATION_MS);

const open = (path: string): Promise<Page> => browser.open(stack.configuration.api.url, path, readFileSync(stack.configuration.tokenFile, 'utf8').trim());
const stateIs = (page: Page, word: string): Promise<void> => page.locator('h1 + [role=status]').getByText(word, { exact: true }).waitFor({ timeout: OPERATION_MS });
const rowOf = (page: Page, name: string): Locator => page.getByRole('row').filter({ has: page.getByRole('link', { name, exact: true }) });
const replicas = async (): Promise<ClusterNode[]> => (await readCluster(stack, 'shop')).nodes.filter(({ role }) => role === 'replica');

const maintain = async (forMs: number): Promise<void> => expect((await stack.api.request('PUT', '/clusters/shop/maintenance', { forMs, reason: 'a test' })).status).toBe(200);

/** Asks the event store, and so works without the API. */
const isIdle = (): Promise<true> => eventually('no operation runs', OPERATION_MS, async () => (await readClusterById(stack, clusterId)).busyWith === undefined || undefined);

/** Adds a node, and holds its copy of the data until `resume` is called: the copy begins with a checkpoint. */
const whileAdding = async (work: (page: Page, resume: () => Promise<unknown>) => Promise<void>): Promise<void> => {
  const cluster = await readCluster(stack, 'shop');
  await onNode(stack, cluster, primaryOf(cluster)!, async (client) => {
    const { pid } = (await client.query(`select pid from pg_stat_activity where backend_type = 'checkpointer'`)).rows[0];
    const signal = (name: string): Promise<unknown> => client.query(`copy (select where false) to program 'kill -${name} ${pid}'`);
    await signal('STOP');
    try {
      const page = await open(`/operations/${await stack.api.accepted('POST', '/clusters/shop/nodes', {})}`);
      await page.locator('[data-step=clone-data][data-status=running]').waitFor({ timeout: OPERATION_MS });
      await work(page, () => signal('CONT'));
    } finally {
      await signal('CONT');
    }
  });
};

const query = async (text: string): Promise<unknown[]> => {
  const client = new pg.Client(connection);
  await client.connect();
  return client.query(text).then(({ rows }) => rows).finally(() => client.end());
};

/** Connects as the screen says: with the URL that it shows and the certificate that it offers. */
const readConnection = async (page: Page): Promise<void> => {
  await button(page, 'Show credentials').click();
  const shown = page.getByText(/^postgresql:\/\//);
  expect(await shown.innerText()).toContain(':••••••••@');
  await page.getByLabel('Show the password').check();
  const url = new URL(await shown.innerText());
  const [download] = await Promise.all([page.waitForEvent('download'), button(page, 'CA certificate').click()]);
  expect(url.searchParams.get('sslrootcert')).toBe(download.suggestedFilename());
  url.search = '';
  connection = { connectionString: url.href, ssl: { ca: readFileSync(await download.path(), 'utf8'), host: url.hostname } };
};

describe('a cluster in the dashboard', () => {
  it('[6] is deployed from an empty fleet in four clicks, and answers at the connection string that is shown', async () => {
    const page = await open('/');
    await button(page, 'Deploy your first cluster').click();
    await page.getByRole('button', { name: /^PostgreSQL/ }).click();
    await page.getByLabel('Name', { exact: true }).fill('shop');
    await page.waitForURL(/name=shop/);
    await button(page, 'Review the plan').click();
    await page.locator('button:not([aria-disabled])', { hasText: 'Deploy shop' }).waitFor();
    const hash = (await page.getByText(/^Plan hash/).innerText()).slice(-64);
    const [, ...words] = (await page.getByText('./holdfast clusters deploy').innerText()).split(' ');
    expect((await stack.cli(...words, '--plan-only')).stdout).toContain(hash);
    await button(page, 'Deploy shop').click();
    await stateIs(page, 'Succeeded');
    clusterId = (await readCluster(stack, 'shop')).id;
    await readConnection(page);
    await query('create table orders as select 1 as id');
    const temporal = page.getByRole('link', { name: 'Open the workflow in Temporal' }).and(page.locator('[href$="/user-metadata"]'));
    expect(await temporal.getAttribute('href')).toMatch(/\/workflows\/deploy-cluster%2Fshop%2F\w+\/[\da-f-]{36}\/user-metadata$/);
    expect(await checkScreen(page, 'deployed')).toEqual([]);
  });

  it('[1] [16] has a replica promoted by the keyboard alone, and the roles swap without a reload', async () => {
    const [{ name }] = (await replicas()) as [ClusterNode];
    const page = await open('/');
    await rowOf(page, 'shop').getByText('Running').waitFor();
    for (const control of [page.getByRole('link', { name: 'shop' }), page.getByRole('link', { name: 'Nodes', exact: true }), button(page, `Promote ${name}`)]) {
      await tabTo(page, control);
      await page.keyboard.press('Enter');
    }
    await tabTo(page, page.getByLabel('to confirm'));
    await confirm(page, name);
    await rowOf(page, name).getByText('Primary', { exact: true }).waitFor({ timeout: OPERATION_MS });
    await stateIs(page, 'Running');
    expect(primaryOf(await readCluster(stack, 'shop'))?.name).toBe(name);
  });

  it('[20] [16] asks before an allowlist locks me out, and then refuses my connection', async () => {
    const page = await open('/clusters/shop/security');
    const { findings } = (await stack.api.get('/clusters/shop/security')).body;
    await page.getByText(findings[0]?.found ?? 'listening ports are known').waitFor();
    await tabTo(page, page.getByLabel('Address or range'));
    await page.keyboard.type('203.0.113.0/24\n');
    await tabTo(page, button(page, 'Review and apply'));
    await page.keyboard.press('Enter');
    await page.getByRole('dialog').getByText('which is not in the list').waitFor();
    await tabTo(page, page.getByLabel('Apply even if this locks me out'));
    await page.keyboard.press('Space');
    await tabTo(page, page.getByLabel('to confirm'));
    await confirm(page, 'shop');
    await page.getByText('which is not allowed').waitFor({ timeout: OPERATION_MS });
    await isIdle();
    await expect(query('select 1')).rejects.toThrow();
    await stateIs(page, 'Running');
    await page.getByRole('button', { name: /^Add my address/ }).click();
    await button(page, 'Review and apply').click();
    await confirm(page);
    await page.getByText('which is not allowed').waitFor({ state: 'hidden', timeout: OPERATION_MS });
    await isIdle();
    expect(await query('select id from orders')).toEqual([{ id: 1 }]);
  });

  it('[26] is backed up, and keeps its list of backups usable while one is restored', async () => {
    const page = await open('/clusters/shop/backups');
    await button(page, 'Take the first backup').click();
    await confirm(page);
    const actions = page.getByRole('button', { name: /^Actions of backup/ });
    await actions.waitFor({ timeout: OPERATION_MS });
    await provenBackups(stack, 'shop', 1);
    const restoring = await open('/clusters/shop/backups');
    await button(restoring, 'Restore as a new cluster').click();
    await restoring.getByText('More options').click();
    await restoring.getByRole('textbox', { name: 'Nodes' }).fill('1');
    await restoring.getByText(/--nodes 1/).waitFor({ state: 'attached' });
    await confirm(restoring);
    await actions.click();
    await page.getByRole('menuitem', { name: 'Download' }).click();
    await button(page, 'Copy the commands').waitFor();
    await restoring.getByRole('link', { name: 'Open shop-restored' }).waitFor({ timeout: OPERATION_MS });
  });

  it('[15] has no fault of accessibility on any page or tab', async () => {
    const page = await open('/');
    await rowOf(page, 'shop-restored').getByText('Running').waitFor();
    await rowOf(page, 'shop').getByText('Verified', { exact: true }).waitFor();
    await rowOf(page, 'shop').getByText(/^[\d.]+ m?s$/).waitFor();
    const faults = await checkScreen(page, 'fleet');
    await page.goto('/operations');
    await page.getByRole('table').waitFor();
    faults.push(...(await checkScreen(page, 'operations')));
    for (const [tab, heading] of [['', 'Topology'], ['nodes', 'Nodes'], ['backups', 'Restore'], ['security', 'Encryption'], ['settings', 'Danger zone']] as const) {
      await page.goto(`/clusters/shop/${tab}`);
      await page.getByRole('heading', { name: heading, exact: true }).waitFor();
      if (tab === '') await page.locator('.topology text').filter({ hasText: /\d/ }).nth(1).waitFor();
      faults.push(...(await checkScreen(page, tab || 'overview')));
    }
    for (const name of ['Change preset', 'Edit labels', 'Reapply', 'Delete cluster']) {
      await button(page, name).click();
      await page.getByRole('dialog').locator('form').waitFor();
      faults.push(...(await checkScreen(page, name.toLowerCase().replace(' ', '-'))));
      await page.keyboard.press('Escape');
      await page.getByRole('dialog').waitFor({ state: 'hidden' });
    }
    expect(faults).toEqual([]);
    await stack.succeeded(await stack.api.accepted('DELETE', '/clusters/shop-restored', { confirm: 'shop-restored', noBackup: true }));
  });

  it('[11] [3] shows a stuck operation to everybody, and goes on after Retry', async () => {
    const [candidate, follower] = (await replicas()) as [ClusterNode, ClusterNode];
    // No file fits on this disk. To mount it needs root, as in continuous integration.
    const disk = join(stack.configuration.machinesDirectory, 'machines', follower.id, 'data');
    // The server keeps its own files, without which it would crash.
    const cover = `full=$(mktemp -d); mount -t tmpfs -o nr_inodes=2,mode=0777 --make-private holdfast-test "$full"
      mkdir "$full/pgdata"; mount --bind "$0/pgdata" "$full/pgdata"; mount --rbind "$full" "$0"; umount -R "$full"; rmdir "$full"`;
    execFileSync('sh', ['-ec', cover, disk], { timeout: 60_000 });
    covered = disk;
    const id = await stack.api.accepted('POST', `/clusters/shop/nodes/${candidate.name}/promote`, { confirm: candidate.name });
    const page = await open(`/operations/${id}`);
    await stateIs(page, 'Stuck');
    await page.getByRole('alert').getByText('No space is left on the disk').waitFor();
    expect(await page.getByRole('region', { name: 'Resolve' }).getByRole('button').allInnerTexts()).toEqual(['Retry now', 'Skip this step', 'Stop and undo', 'Cancel operation']);
    expect(await checkScreen(page, 'stuck')).toEqual([]);
    const other = await open(page.url());
    await stateIs(other, 'Stuck');
    const stepsOf = (each: Page): Promise<string[]> => each.locator('[data-status=completed]').allInnerTexts();
    expect(await stepsOf(other)).toEqual(await stepsOf(page));
    await other.goto('/clusters/shop');
    await stateIs(other, 'Stuck');
    // It is stuck at the replica with the full disk, after the new primary has begun to serve.
    await other.getByText(`The primary ${candidate.name} accepts writes.`).waitFor();
    await query('select 1 into written_while_stuck');
    expect(await checkScreen(other, 'stuck-cluster')).toEqual([]);
    // Terminals are off for provider local.
    expect(await button(other, 'Terminal').count()).toBe(0);

    const retry = async (before: () => void): Promise<void> => {
      await button(page, 'Retry now').click();
      await button(page.getByRole('dialog'), 'Retry now').waitFor();
      before();
      await button(page.getByRole('dialog'), 'Retry now').click();
      await page.getByRole('dialog').waitFor({ state: 'hidden' });
    };
    // A stuck step is tried again by itself after a minute or more. The first answer begins that time anew, so that the second one comes first.
    await retry(() => undefined);
    await button(page, 'Show the log').click();
    await page.getByRole('list', { name: 'Log' }).getByText('is stuck: No space is left').nth(1).waitFor({ timeout: OPERATION_MS });
    await stateIs(page, 'Stuck');
    await retry(uncover);
    await stateIs(page, 'Succeeded');
    expect(await page.getByText('token:admin chose retry').count()).toBe(2);
    await page.getByRole('list', { name: 'Log' }).getByText('succeeded after').waitFor();
    expect(await checkScreen(page, 'operation-log')).toEqual([]);
  });

  it('[12] has an operation cancelled, and lists what was taken back, last step first', async () => {
    const before = await readCluster(stack, 'shop');
    await whileAdding(async (page, resume) => {
      await button(page, 'Cancel operation').click();
      await button(page.getByRole('dialog'), 'Cancel operation').click();
      await page.getByText('token:admin chose cancel').waitFor();
      await resume();
      await stateIs(page, 'Cancelled');
      const namesIn = (list: string): Promise<string[]> => page.evaluate(`[...document.querySelectorAll('ol[aria-label="${list}"] > li')].map(({ dataset }) => dataset.step)`);
      const undone = await namesIn('Undone steps');
      expect(undone.length).toBeGreaterThan(1);
      expect(undone).toEqual((await namesIn('Steps')).filter((name) => undone.includes(name)).reverse());
      expect(await checkScreen(page, 'cancelled')).toEqual([]);
    });
    expect((await readCluster(stack, 'shop')).nodes).toEqual(before.nodes);
  });

  it('[4] says that it is not live while the API is away for ten seconds, and then shows the steps that it has missed', () =>
    whileAdding(async (page, resume) => {
      await stack.kill('api');
      const outage = delay(OUTAGE_MS);
      await page.getByText(/^Not live since/).waitFor();
      await resume();
      await Promise.all([isIdle(), outage]);
      await stateIs(page, 'Running');
      await stack.startPart('api');
      await stateIs(page, 'Succeeded');
      expect([await page.getByText(/^Not live since/).count(), await page.locator('[data-step]:not([data-status=completed])').count()]).toEqual([0, 0]);
    }));

  it('[13] is degraded, with the evidence, when a replica stops streaming, and unknown while no worker watches', async () => {
    const page = await open('/clusters/shop');
    await stateIs(page, 'Running');
    await stack.stopPart('worker');
    await stateIs(page, 'Unknown');
    await stack.startPart('worker');
    await stateIs(page, 'Running');
    const [replica] = (await replicas()) as [ClusterNode];
    // Otherwise the watcher would repair it while the screen is being checked.
    await maintain(3_600_000);
    await onNode(stack, await readCluster(stack, 'shop'), replica, async (client) => {
      await client.query(`alter system set primary_conninfo = ''`);
      await client.query('select pg_reload_conf()');
    });
    await page.getByRole('alert', { name: /^Degraded since/ }).getByText(`${replica.name}: its replication is broken`).waitFor();
    await stateIs(page, 'Degraded');
    await page.locator('.topology').getByText('not streaming').waitFor();
    expect(await checkScreen(page, 'degraded')).toEqual([]);
    await button(page, 'More actions').click();
    await page.getByRole('menuitem', { name: 'Repair' }).click();
    await confirm(page);
    await isIdle();
    await stateIs(page, 'Running');
    await maintain(0);
  });

  it('[14] fails over when its primary is killed, and explains that', async () => {
    const page = await open('/clusters/shop');
    await stateIs(page, 'Running');
    const primary = primaryOf(await readCluster(stack, 'shop'))!;
    await loseMachine(stack, primary, 'local');
    await page.getByRole('table', { name: 'Recent operations' }).getByRole('link', { name: 'Fail over cluster' }).first().click({ timeout: OPERATION_MS });
    await stateIs(page, 'Succeeded');
    const report = page.getByRole('region', { name: 'Failover report' });
    await report.getByText(`took over from ${primary.name}`).waitFor();
    await report.getByText(/\d m?s, from the first failed probe/).waitFor();
    expect(await checkScreen(page, 'failover')).toEqual([]);
    await page.goto('/clusters/shop/nodes');
    await rowOf(page, primary.name).getByText('Unreachable').waitFor();
    await stateIs(page, 'Degraded');
  });

  it('[9] is protected, then deleted, and brought back with its rows', async () => {
    // Otherwise a repair of the lost node could hold the cluster when it is to be deleted.
    await maintain(3_600_000);
    await isIdle();
    const page = await open('/clusters/shop/settings');
    const protection = page.locator('label').filter({ has: page.getByRole('switch', { name: 'Termination protection' }) });
    await protection.click();
    await page.getByText('Termination protection is on.').waitFor();
    expect(await button(page, 'Delete cluster').isDisabled()).toBe(true);
    await protection.click();
    await button(page, 'Delete cluster').click();
    await confirm(page, 'shop');
    await stateIs(page, 'Deleted');
    const until = await page.getByText('Restorable until').locator('time').getAttribute('datetime');
    expect(Math.round((Date.parse(until ?? '') - Date.now()) / 86_400_000)).toBe(15);
    expect(await checkScreen(page, 'deleted')).toEqual([]);
    await button(page, 'Undelete').click();
    await confirm(page);
    await stateIs(page, 'Succeeded');
    await readConnection(page);
    expect(await query('select id from orders')).toEqual([{ id: 1 }]);
  });
});

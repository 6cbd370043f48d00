// Temporal's web UI as a person on call sees it, in a real browser. HOLDFAST_TEST_SCREENSHOTS names a folder for the pictures.
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import type { ClusterNode } from '@holdfast/domain';
import { chromium, type Browser, type Locator, type Page } from 'playwright-core';
import { eventually } from '../support/api-client.js';
import { installMissing } from '../support/debian-packages.js';
import { TestStack } from '../support/test-stack.js';
import { onNode, readCluster } from '../support/truth.js';

/** A busy computer's: only the test's own patience. */
const PAGE_MS = 60_000;

const screenshots = process.env['HOLDFAST_TEST_SCREENSHOTS'] ?? mkdtempSync(join(tmpdir(), 'holdfast-screenshots-'));
let browser: Browser;

beforeAll(async () => {
  await installMissing({ chromium: 'chromium' });
  const executablePath = execFileSync('which', ['chromium'], { encoding: 'utf8' }).trim();
  browser = await chromium.launch({ executablePath, args: ['--no-sandbox', '--disable-gpu'] });
}, 600_000);
afterAll(() => browser.close());

/** In a browser that was never here, as on somebody else's computer. */
const open = async (url: string): Promise<Page> => {
  const context = await browser.newContext({ viewport: { width: 1440, height: 680 } });
  context.setDefaultTimeout(PAGE_MS);
  const page = await context.newPage();
  await page.goto(url);
  return page;
};

/** Without the menu at the left. */
const shoot = async (page: Page, name: string): Promise<void> => {
  await page.screenshot({ path: join(screenshots, `temporal-${name}.png`), clip: { x: 256, y: 48, width: 1184, height: 632 } });
};

/** The badge before the workflow's id. */
const statusOf = (page: Page, status: 'Completed' | 'Failed'): Locator => page.getByText(status, { exact: true }).first();

/** The link to Temporal in what a command prints. */
const linkIn = (output: string): string => {
  const [link] = /http\S+\/workflows\S*/.exec(output) ?? [];
  if (link === undefined) throw new Error(`There is no link to Temporal in: ${output}`);
  return link;
};

const pageOf = async (stack: TestStack, operation: string): Promise<Page> => open(linkIn((await stack.cli('operations', 'show', operation)).stdout));

describe('Temporal’s web UI on one machine', () => {
  let stack: TestStack;
  let follower: ClusterNode;
  /** Promotions: one that failed, one that is stuck. */
  let failed: string;
  let stuck: string;
  /** Where the follower's files lie, while a full disk covers them. */
  let covered: string | undefined;

  const uncover = (): void => {
    if (covered !== undefined) execFileSync('umount', ['-l', covered], { timeout: 60_000 });
    covered = undefined;
  };
  const promote = ({ name }: ClusterNode): Promise<string> => stack.api.accepted('POST', `/clusters/shop/nodes/${name}/promote`, { confirm: name });

  beforeAll(async () => {
    stack = await TestStack.start();
    await stack.deploy('shop');
    const cluster = await readCluster(stack, 'shop');
    const [candidate, other] = cluster.nodes.filter(({ role }) => role === 'replica') as [ClusterNode, ClusterNode];
    follower = other;
    await onNode(stack, cluster, follower, async (client) => {
      await client.query(`alter system set primary_conninfo = ''`);
      await client.query('select pg_reload_conf()');
    });
    await eventually('the replica has stopped streaming', PAGE_MS, () =>
      onNode(stack, cluster, follower, async (client) => (await client.query('select from pg_stat_wal_receiver')).rowCount === 0 || undefined),
    );
    failed = await promote(follower);
    expect(await stack.ended(failed, PAGE_MS)).toBe('failed');
    // No file fits on this disk. To mount it needs root, as in continuous integration.
    const disk = join(stack.configuration.machinesDirectory, 'machines', follower.id, 'data');
    execFileSync('mount', ['-t', 'tmpfs', '-o', 'nr_inodes=1,mode=0777', 'holdfast-test', disk], { timeout: 60_000 });
    covered = disk;
    stuck = await promote(candidate);
    await eventually('the promotion is stuck', PAGE_MS, async () => String((await stack.api.get(`/operations/${stuck}`)).body['state']) === 'stuck' || undefined);
  }, 240_000);
  afterAll(async () => {
    uncover();
    await stack.stop();
  }, 120_000);

  it('lists what waits for a person, and tells operation, cluster and step', async () => {
    const page = await open(linkIn((await stack.cli('up')).stdout));
    const rows = page.getByTestId('workflows-summary-configurable-table-row');
    await rows.filter({ hasText: stuck.replaceAll('.', '/') }).waitFor();
    expect(await rows.count()).toBe(1);

    // The browser keeps the columns.
    await page.getByRole('button', { name: 'Configure Columns' }).click();
    for (const name of ['HoldfastStep', 'HoldfastStuck']) await page.getByRole('button', { name: `Add ${name} column` }).click();
    for (const name of ['Run ID', 'Type', 'End']) await page.getByRole('button', { name: `Remove ${name} column` }).click();
    await page.getByRole('button', { name: /^Close .* configuration$/ }).click();
    await page.getByRole('dialog').or(page.locator('#workflows-table-configuration-drawer')).waitFor({ state: 'hidden' });
    await page.getByRole('button', { name: 'Clear all' }).click();
    await rows.nth(2).waitFor();
    const shown = (await rows.allInnerTexts()).map((row) => row.replaceAll(/\s+/g, ' '));
    await shoot(page, 'list');
    expect(shown).toEqual([
      expect.stringMatching(/RUNNING promote-node\/shop\/.* repoint-replicas TRUE/i),
      expect.stringMatching(/FAILED promote-node\/shop\/.* preflight FALSE/i),
      expect.stringMatching(/COMPLETED deploy-cluster\/shop\/.* publish FALSE/i),
    ]);
  }, 120_000);

  it('shows inputs and results in plain text, and a failed operation in red, with the reason', async () => {
    const page = await pageOf(stack, failed);
    await page.getByText('"clusterName": "shop"').waitFor();
    await page.getByText(`${follower.name} cannot be promoted: it is not streaming`).first().waitFor();
    await shoot(page, 'failed');
    const colour = await statusOf(page, 'Failed').evaluate((badge) => (globalThis as unknown as { getComputedStyle(element: unknown): { color: string } }).getComputedStyle(badge).color);
    const [red = 0, green = 0, blue = 0] = colour.match(/[\d.]+/g)?.map(Number) ?? [];
    expect(red).toBeGreaterThan(2 * Math.max(green, blue));
  }, 120_000);

  it('says one click away what blocks an operation, and the command that it names helps', async () => {
    expect((await stack.cli('doctor')).stdout).toContain(linkIn((await stack.cli('operations', 'show', stuck)).stdout));
    const page = await pageOf(stack, stuck);
    await page.getByText('Stuck: it waits for your answer, see User Metadata.').first().waitFor();
    await page.getByText('User Metadata', { exact: true }).first().click();
    const details = page.frameLocator('#user-metadata-current-details').getByText('is stuck and waits for your answer').locator('xpath=ancestor::body');
    await details.waitFor();
    await details.scrollIntoViewIfNeeded();
    await shoot(page, 'stuck');
    const said = await details.innerText();
    expect(said).toMatch(new RegExp(`${follower.name}: .*\\(disk-full\\)`));
    const [, command = ''] = /retry the step: \.\/holdfast (.*)/.exec(said) ?? [];
    uncover();
    expect(await stack.cli(...command.split(' '), '--wait')).toMatchObject({ exitCode: 0 });
    await page.reload();
    await statusOf(page, 'Completed').waitFor();
  }, 180_000);
});

describe('Temporal’s web UI with encrypted payloads', () => {
  let stack: TestStack;
  let operation: string;

  beforeAll(async () => {
    stack = await TestStack.start({ HOLDFAST_ENCRYPT_PAYLOADS: 'yes' });
    operation = await stack.api.accepted('POST', '/clusters', { name: 'vault', engine: 'postgresql', version: '18', mode: 'single', nodes: 1, provider: 'local' });
    await stack.succeeded(operation);
  }, 240_000);
  afterAll(() => stack.stop(), 120_000);

  it('shows ciphertext, and plain text after the two steps in docs/how-to/troubleshoot.md', async () => {
    const page = await pageOf(stack, operation);
    await page.getByText(/"[\w+/]{200}/).first().waitFor();
    await shoot(page, 'encrypted');
    expect(await page.locator('body').innerText()).not.toContain('clusterName');

    const { api, tokenFile } = stack.configuration;
    const context = page.context();
    // What a person types when the browser asks; from then on it must know by itself.
    await context.setHTTPCredentials({ username: 'me', password: readFileSync(tokenFile, 'utf8').trim() });
    const signIn = await context.newPage();
    await signIn.goto(`${api.url}/v1/codec/sign-in`);
    await signIn.getByText('You are signed in.').waitFor();
    await context.setHTTPCredentials(null);

    await page.getByRole('button', { name: 'Configure Codec Server' }).click();
    await page.getByText('Use my browser setting').click();
    await page.getByLabel('Codec Server browser endpoint').fill(`${api.url}/v1/codec`);
    await page.getByText('Include cross-origin credentials').click();
    await page.getByRole('button', { name: 'Apply' }).click();
    await page.reload();
    await page.getByText('"clusterName": "vault"').waitFor();
    await page.getByText('The operation succeeded.').waitFor();
    await shoot(page, 'decrypted');
  }, 120_000);
});

// The page of a node and the commands for nodes, on the whole stack with a real cluster.
import { execFileSync } from 'node:child_process';
import { appendFileSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, it, jest } from '@jest/globals';
import { credentialsStream, secretReference, type ClusterNode, type ExistingCluster } from '@holdfast/domain';
import type { Page } from 'playwright-core';
import { holdsSoon } from '../support/holds-soon.js';
import { startRelay } from '../support/tcp-relay.js';
import { TestStack } from '../support/test-stack.js';
import { readCluster } from '../support/truth.js';
import { checkScreen, DashboardBrowser, LAUNCH_MS } from './browser.js';

jest.setTimeout(240_000);

let stack: TestStack;
let browser: DashboardBrowser;
let token: string;
let cluster: ExistingCluster;
let replica: ClusterNode;

beforeAll(async () => {
  browser = await DashboardBrowser.launch();
  stack = await TestStack.start({ HOLDFAST_TERMINALS: 'local' });
  token = readFileSync(stack.configuration.tokenFile, 'utf8').trim();
  await stack.deploy('observed', { nodes: 2 });
  cluster = await readCluster(stack, 'observed');
  replica = cluster.nodes.find(({ role }) => role === 'replica')!;
}, LAUNCH_MS);
afterEach(() => browser.closePages());
afterAll(() => Promise.all([browser.close(), stack.stop()]), 120_000);

const open = (search = '', as = token, origin = stack.api.url): Promise<Page> => browser.open(origin, `/clusters/observed/nodes/${replica.name}${search}`, as);
const log = (lines: readonly string[]): void => appendFileSync(join(stack.configuration.machinesDirectory, 'machines', replica.id, 'services/postgresql/log'), `${lines.join('\n')}\n`);

describe('metrics', () => {
  it('are in the topology, the table of nodes and the charts, which can be paused and read as text', async () => {
    const page = await browser.open(stack.api.url, '/clusters/observed', token);
    await page.getByText(/ms · \d+ B/).first().waitFor();
    // Of the 200, some are reserved.
    await page.getByRole('group', { name: 'Connections' }).getByText(/\d+ of 1\d\d/).first().waitFor();
    const faults = await checkScreen(page, 'node-overview');
    await page.goto('/clusters/observed/nodes');
    await page.getByRole('img', { name: /^Lag: at most/ }).waitFor();
    faults.push(...(await checkScreen(page, 'node-table')));
    await page.getByRole('link', { name: replica.name }).click();
    await page.getByRole('group', { name: 'CPU' }).getByText(/%$/).waitFor();
    await holdsSoon(async () => expect(await page.locator('canvas').count()).toBe(11));
    expect([...faults, ...(await checkScreen(page, 'node'))]).toEqual([]);

    const picture = (of = page): Promise<string> => of.evaluate('document.querySelectorAll("canvas")[1].toDataURL()');
    const other = await page.context().newPage();
    await other.goto(page.url());
    await page.getByRole('button', { name: 'Pause' }).click();
    const paused = await picture();
    await other.locator('canvas').nth(1).waitFor();
    // The axis of time moves with each sample, also on an idle computer.
    for (let changes = 0; changes < 3; changes++) await picture(other).then((before) => holdsSoon(async () => expect((await picture(other)) === before).toBe(false)));
    expect(await picture()).toBe(paused);
    await page.getByRole('button', { name: 'Resume' }).click();
    await holdsSoon(async () => expect(await picture()).not.toBe(paused));
    await page.getByRole('button', { name: 'View as table' }).click();
    await page.getByRole('row', { name: /Connections.* of 1\d\d/ }).waitFor();
  });

  it('are printed by the command line', async () => {
    await holdsSoon(async () => expect((await stack.cli('nodes', 'metrics', replica.name, '--points', '1')).stdout).toMatch(/^\S+Z(\t[\d.]+){9}\t-(\t[\d.]+){4}\n$/), 90_000);
  });
});

describe('the log', () => {
  it('is printed by the command line, without terminal codes and passwords', async () => {
    log([`marked \u001b]0;title\u0007\u001b[31m${await stack.secrets.get(secretReference(cluster.id, 'superuser'))}`]);
    expect((await stack.cli('nodes', 'logs', replica.name, '--contains', 'marked')).stdout).toBe('marked ***\n');
    expect((await stack.cli('nodes', 'logs', replica.name)).stdout).toContain('database system is ready');
  });

  it('follows, holds and searches 100,000 lines, shows markup as text, and opens at a linked line', async () => {
    const page = await open('?view=logs');
    const lines = page.getByRole('region', { name: 'Lines' });
    await lines.getByText('marked ***').waitFor();
    log(['<img src=x onerror=alert(1)>', '2030-01-01 12:00:00.000 UTC [7] app@app ERROR:  division by zero']);
    await lines.getByText('<img src=x onerror=alert(1)>').waitFor();
    expect(await checkScreen(page, 'node-log')).toEqual([]);
    log(Array.from({ length: 100_000 }, (_, at) => `entry ${at}.`));
    await page.reload();
    await lines.getByText('entry 99999.').waitFor();
    await page.getByRole('button', { name: 'Load earlier lines' }).click();
    await page.getByText('of 100,000 lines loaded').waitFor();
    expect(await lines.getByRole('link').count()).toBeLessThan(100);
    await page.getByRole('searchbox').fill('entry 4711.');
    await page.getByText(/^1 of 100,000/).waitFor();
    await lines.getByRole('link').click();
    await page.reload();
    await lines.locator('[aria-current=true]').getByText('entry 4711.').waitFor();
    await lines.getByText('entry 4712.').waitFor();
  });
});

describe('the terminal', () => {
  it('runs a command, survives a cut of the network and a restart of the API, and records both ends', async () => {
    const network = await startRelay(stack.configuration.api.port);
    const page = await open('?view=terminal', token, `http://127.0.0.1:${network.port}`);
    const run = async (command: string, output: string): Promise<void> => {
      await page.getByRole('status').getByText('Connected.').waitFor();
      await page.getByRole('textbox', { name: 'Terminal input' }).pressSequentially(`${command}\n`);
      await page.locator('.xterm-rows').getByText(output).waitFor();
    };
    await page.getByRole('button', { name: 'Open terminal' }).click();
    await run('kept=$((6*7)); echo first-$kept', 'first-42');
    expect(await checkScreen(page, 'node-terminal')).toEqual([]);
    network.fallSilent();
    await page.getByRole('status').getByText('reconnecting').waitFor();
    network.recover();
    await run('echo second-$kept', 'second-42');
    await stack.stopPart('api');
    await page.getByRole('status').getByText('reconnecting').waitFor();
    await stack.startPart('api');
    await run('echo third-$kept', 'third-42');
    await page.getByRole('button', { name: 'Close terminal' }).click();
    await holdsSoon(async () => expect(await stack.store.readStream(credentialsStream(cluster.id))).toMatchObject([{ type: 'TerminalOpened' }, { type: 'TerminalClosed', data: { why: 'closed' } }]));
    await page.close();
    await network.close();
  });

  it('opens from the heading of its cluster, and psql in it reaches the database of its node', async () => {
    const page = await browser.open(stack.api.url, '/clusters/observed', token);
    await page.getByRole('button', { name: 'Terminal' }).click();
    await page.getByRole('menuitem', { name: `${replica.name} (replica)` }).click();
    await page.getByRole('status').getByText('Connected.').waitFor();
    const [input, output] = [page.getByRole('textbox', { name: 'Terminal input' }), page.locator('.xterm-rows')];
    await output.getByText('Type psql').waitFor();
    await input.pressSequentially('psql\n');
    await output.getByText('app=#').waitFor();
    await input.pressSequentially("select concat('replica-', pg_is_in_recovery());\n");
    await output.getByText('replica-t').waitFor();
    expect(await checkScreen(page, 'node-psql')).toEqual([]);
    const password = await stack.secrets.get(secretReference(cluster.id, 'superuser'));
    const processes = execFileSync('ps', ['-C', 'bash,script,psql', '-ww', '-o', 'args', 'e'], { encoding: 'utf8' });
    expect([processes.includes('PGPASSFILE'), processes.includes(password)]).toEqual([true, false]);
    await page.getByRole('button', { name: 'Close terminal' }).click();
  });

  it('is not offered to a viewer, who sees the metrics', async () => {
    const { body } = await stack.api.request('POST', '/tokens', { name: 'viewer', permissions: ['cluster.read', 'cluster.metrics', 'operation.read'] });
    const page = await open('?view=terminal', String(body['token']));
    expect(await page.getByRole('button', { name: 'Open terminal' }).getAttribute('aria-description')).toContain('node.terminal');
    await page.getByRole('link', { name: 'Metrics' }).click();
    await page.getByRole('group', { name: 'CPU' }).waitFor();
  });
});

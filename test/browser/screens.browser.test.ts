// The dashboard on the real API and event store. The facts that a worker would record are written by the test; clusters.browser.test.ts has real ones.
// A number in brackets is that of a requirement in services/dashboard/README.md.
import { readFileSync } from 'node:fs';
import { gzipSync } from 'node:zlib';
import { afterAll, afterEach, beforeAll, describe, expect, it, jest } from '@jest/globals';
import type { ClusterEvent } from '@holdfast/domain';
import { NodeSamples } from '@holdfast/infra/read-models';
import type { Page } from 'playwright-core';
import { ApiHarness, expectProblem } from '../contracts/api/api.harness.js';
import { join, tokenOf } from '../contracts/api/api.people-support.js';
import { eventually } from '../support/api-client.js';
import { holdsSoon } from '../support/holds-soon.js';
import { button, checkScreen, DashboardBrowser, hasFocus, LAUNCH_MS, listen, PLAIN_HOST, tabTo } from './browser.js';

jest.setTimeout(240_000);

let api: ApiHarness;
let browser: DashboardBrowser;
let origin: string;
let openStreams = 0;
/** What the API has sent to Temporal, which these tests do not have. */
const answers: object[] = [];

beforeAll(async () => {
  browser = await DashboardBrowser.launch();
  api = await ApiHarness.open();
  api.project();
  api.dependencies.temporal.answer = async (answer) => void answers.push(answer);
  origin = await listen(api);
  api.app.getHttpServer().on('request', (request, response) => {
    if (request.url?.startsWith('/v1/events') !== true) return;
    openStreams += 1;
    response.once('close', () => (openStreams -= 1));
  });
}, LAUNCH_MS);
afterEach(() => browser.closePages());
afterAll(() => Promise.all([browser.close(), api.close()]));

const open = (path: string, token = api.token): Promise<Page> => browser.open(origin, path, token);

let viewers = 0;
const viewerToken = async (): Promise<string> => {
  const name = `viewer-${(viewers += 1)}`;
  return (await tokenOf(api, await join(api, 'default', name, 'viewer'), { name }))['authorization']!.replace('Bearer ', '');
};

const deploy = async (name: string, settings: object = {}) => {
  const clusterId: string = (await api.post('/clusters', { name, engine: 'postgresql', version: '18', nodes: 3, ...settings })).body.operation.cluster.id;
  const [primary, replica, other] = (await api.facts.deployed(clusterId)).nodes;
  await api.getSeen(`/clusters?minPosition=${(await api.get(`/clusters/${name}`)).body.position}`);
  return { clusterId, primary: primary!, replica: replica!, other: other! };
};

const promoted = (clusterId: string, nodeId: string, demotedId: string): ClusterEvent[] => [
  { type: 'NodeFenced', data: { clusterId, nodeId: demotedId } },
  { type: 'NodePromoted', data: { clusterId, nodeId, demotedId } },
  { type: 'NodeRejoined', data: { clusterId, nodeId: demotedId, upstreamId: nodeId, way: 'as-is' } },
];

const rowOf = (page: Page, name: string) => page.getByRole('row').filter({ has: page.getByRole('link', { name, exact: true }) });

describe('what the API serves', () => {
  it('is the page for a browser, without inline scripts, and a problem for everything else', async () => {
    const page = await api.get('//clusters/shop', { authorization: '', accept: 'text/html' });
    expect([page.status, page.headers['cache-control']]).toEqual([200, 'no-cache']);
    expect(page.headers['content-security-policy']).toMatch(/^default-src 'none'; script-src 'self';/);
    for (const path of ['/nothing', '//assets/..%2f.sources', '//assets/nothing.js']) expectProblem(await api.get(path, { accept: 'text/html' }), 404, 'unknown-route');
    expectProblem(await api.get('//clusters'), 404, 'unknown-route');
  });

  it('[29] is at most 300 KiB of compressed script until the fleet is shown', async () => {
    const page = await open('/');
    await page.getByText('Start by creating a cluster.').waitFor();
    const scripts = (await page.evaluate<string[]>('performance.getEntriesByType("resource").map(({ name }) => new URL(name).pathname)')).filter((path) => path.endsWith('.js'));
    const bytes = [...new Set(scripts)].reduce((sum, path) => sum + gzipSync(readFileSync(new URL(`../../services/dashboard/dist${path}`, import.meta.url))).length, 0);
    expect(bytes).toBeGreaterThan(100 * 1024);
    expect(bytes).toBeLessThanOrEqual(300 * 1024);
    expect((await api.get(`/${scripts[0]}`, { 'accept-encoding': 'gzip' })).headers).toMatchObject({ 'content-encoding': 'gzip', 'cache-control': expect.stringContaining('immutable') });
  });
});

describe('signing in', () => {
  it('refuses a wrong token, returns to the address that was asked for, and ends when the token is revoked', async () => {
    await deploy('door');
    const { id, token } = await api.newToken();
    const page = await browser.open(origin, '/clusters/door/nodes');
    await page.getByLabel('Token').fill('hf_pat_wrong');
    await page.keyboard.press('Enter');
    await page.getByRole('alert').waitFor();
    expect(await checkScreen(page, 'sign-in')).toEqual([]);
    await page.getByLabel('Token').fill(token);
    await page.keyboard.press('Enter');
    await page.getByRole('table', { name: 'Nodes' }).waitFor();
    await api.request('DELETE', `/tokens/${id}`);
    await page.getByRole('heading', { name: 'Sign in' }).waitFor();
    expect(await page.getByText('door').count()).toBe(0);
  });

  it('works by a link, once, and only when its user agrees', async () => {
    const { hash } = new URL((await api.post('/sign-in-links', {})).body.url);
    const page = await browser.open(origin, `/sign-in${hash}`);
    await page.getByText('to the project default').waitFor();
    expect(await page.context().cookies()).toEqual([]);
    await page.getByRole('button', { name: 'Sign in as token:' }).click();
    await page.getByRole('heading', { name: 'Clusters' }).waitFor();
    expect(page.url()).toBe(`${origin}/`);
    await (await browser.open(origin, `/sign-in${hash}`)).getByRole('alert').waitFor();
  });
});

describe('the plan dialog', () => {
  it('[5] [8] needs the name, keeps it while the cluster changes, and gives the focus back', async () => {
    const { replica } = await deploy('typed');
    const page = await open('/clusters/typed/nodes');
    const opener = button(rowOf(page, replica.name), `Promote ${replica.name}`);
    const dialog = page.getByRole('dialog');
    await opener.click();
    await dialog.getByRole('list', { name: 'Steps' }).waitFor();
    await page.keyboard.type('typed\n');
    await api.request('PUT', '/clusters/typed/maintenance', { forMs: 3_600_000, reason: 'new disks' });
    await page.getByText('new disks').waitFor();
    expect([await dialog.getByLabel('to confirm').inputValue(), await hasFocus(dialog.getByLabel('to confirm'))]).toEqual(['typed', true]);
    expect(await button(dialog, `Promote ${replica.name}`).isDisabled()).toBe(true);
    expect(await checkScreen(page, 'promote')).toEqual([]);
    await page.keyboard.press('Escape');
    await eventually('the opener has the focus', 10_000, async () => (await hasFocus(opener)) || undefined);
    expect((await api.get('/clusters/typed')).body.operation).toBeUndefined();

    await page.keyboard.press('Enter');
    await dialog.getByRole('list', { name: 'Steps' }).waitFor();
    await page.keyboard.insertText(replica.name);
    await page.keyboard.press('Enter');
    await page.getByRole('region', { name: 'Running operation' }).getByText('Accepted').waitFor();
  });

  it('[7] shows what differs when the plan has changed, and does nothing until it is confirmed again', async () => {
    const { clusterId, other } = await deploy('moving');
    const page = await open('/clusters/moving/settings');
    await button(page, 'Stop').click();
    await page.getByRole('list', { name: 'Steps' }).waitFor();
    await api.facts.append(clusterId, { type: 'NodeRemoved', data: { clusterId, nodeId: other.id } });
    await page.keyboard.type('moving\n');
    await page.getByRole('table', { name: 'Differences' }).getByText(other.name).first().waitFor();
    expect((await api.get('/clusters/moving')).body.operation).toBeUndefined();
    expect(await checkScreen(page, 'plan-changed')).toEqual([]);
    expect(await button(page, 'Stop moving').isDisabled()).toBe(true);
    await page.keyboard.type('moving\n');
    await page.getByText('Stopping', { exact: true }).waitFor();
  });

  it('[18] lets one of two people promote, shows that to both, and leads the other to the operation', async () => {
    const { replica, other } = await deploy('raced');
    const pages = await Promise.all([replica, other].map(async ({ name }) => {
      const page = await open('/clusters/raced/nodes', (await api.newToken()).token);
      await button(page, `Promote ${name}`).click();
      await page.getByRole('list', { name: 'Steps' }).waitFor();
      await page.keyboard.type(name);
      return page;
    }));
    await Promise.all(pages.map((page) => page.keyboard.press('Enter')));
    await Promise.all(pages.map((page) => page.getByText('Promote node').waitFor()));
    const { id } = (await api.get('/clusters/raced')).body.operation;
    const loser = (await api.get(`/operations/${id}`)).body.input.confirm === replica.name ? pages[1]! : pages[0]!;
    await loser.getByRole('link', { name: 'Open the operation that is running' }).click();
    await loser.getByRole('dialog').waitFor({ state: 'hidden' });
    expect(loser.url()).toBe(`${origin}/operations/${id}`);
  });

  it('[10] names the node that is removed, and says what to do about the primary', async () => {
    const { primary, replica } = await deploy('shrinking');
    const page = await open('/clusters/shrinking/nodes');
    await button(page, `Actions of ${primary.name}`).click();
    expect(await page.getByRole('menuitem', { name: /^Remove.*Promote another node first/ }).isDisabled()).toBe(true);
    await page.keyboard.press('Escape');
    await page.getByRole('menu').waitFor({ state: 'hidden' });
    await button(page, `Actions of ${replica.name}`).click();
    await page.getByRole('menuitem', { name: 'Remove' }).click();
    const dialog = page.getByRole('dialog', { name: `Remove ${replica.name}` });
    await dialog.getByRole('list', { name: 'Steps' }).waitFor();
    await page.getByRole('menu').waitFor({ state: 'hidden' });
    expect(await hasFocus(dialog.getByLabel('to confirm'))).toBe(true);
    await dialog.getByText('Equivalent command').click();
    expect(await dialog.innerText()).toContain(`./holdfast nodes remove ${replica.name} --confirm ${replica.name}`);
    expect(await dialog.innerText()).not.toMatch(/backup/i);
    await page.keyboard.press('Escape');
    await eventually('the menu’s button has the focus', 10_000, async () => (await hasFocus(button(page, `Actions of ${replica.name}`))) || undefined);
  });
});

describe('an operation', () => {
  it('[1] promotes a replica from the fleet in three clicks and a typed name', async () => {
    const { replica } = await deploy('clicked');
    const page = await open('/?q=clicked');
    await button(page, 'Actions of clicked').click();
    await page.getByRole('menuitem', { name: `Promote ${replica.name}` }).click();
    await page.getByRole('list', { name: 'Steps' }).waitFor();
    await page.getByRole('menu').waitFor({ state: 'hidden' });
    await page.keyboard.type(replica.name);
    await button(page.getByRole('dialog'), `Promote ${replica.name}`).click();
    await page.getByRole('heading', { name: `Promote node ${replica.name}` }).waitFor();
  });

  it('[11] that is stuck is skipped, or stopped and undone, only with the name of its cluster', async () => {
    const { clusterId } = await deploy('blocked');
    const { id: operationId } = (await api.post('/clusters/blocked/nodes', {})).body.operation;
    const data = { operationId, clusterId, step: 'reserve-nodes' };
    const problem = { code: 'disk-full', message: 'No space is left on the disk.' };
    await api.facts.journal(operationId, { type: 'StepStarted', data: { ...data, attempt: 1 } }, { type: 'OperationStuck', data: { ...data, undoing: false, problem, answers: ['retry', 'skip', 'abort', 'cancel'] } });
    const page = await open(`/operations/${operationId}`);
    const dialog = page.getByRole('dialog');
    for (const label of ['Skip this step', 'Stop and undo']) {
      await button(page, label).click();
      await dialog.getByLabel('Reason').fill('by hand');
      expect(await button(dialog, label).isDisabled()).toBe(true);
      await dialog.getByLabel('to confirm').fill('blocked');
      if (label === 'Stop and undo') expect([await dialog.getByRole('listitem').allInnerTexts(), await checkScreen(page, 'abort')]).toEqual([['Release the reservations.'], []]);
      await button(dialog, label).click();
      await dialog.waitFor({ state: 'hidden' });
    }
    expect(answers).toMatchObject(['skip', 'abort'].map((verb) => ({ verb, operationId, step: 'reserve-nodes', actor: 'token:admin', reason: 'by hand' })));
  });

  it('[14] that fails over is named as that, in the fleet and in the cluster’s heading', async () => {
    const { clusterId, primary } = await deploy('falling');
    const pages = [await open('/?q=falling'), await open('/clusters/falling')];
    const { pool } = api.store;
    await pool.query(`insert into node_health.leases (cluster_id, worker, until) values ($1, 'test', now() + interval '1 hour')`, [clusterId]);
    await pool.query(`insert into node_health.readings (node_id, cluster_id, condition, evidence, since, announced) values ($1, $2, 'unreachable', 'It does not answer.', now(), 'healthy')`, [primary.id, clusterId]);
    for (const page of pages) await page.locator('.mantine-Badge-label', { hasText: 'Degraded' }).waitFor();
    expect((await api.post('/clusters/falling/fail-over', { confirm: 'falling' })).body).toHaveProperty('operation');
    for (const page of pages) await page.getByText('Failing over', { exact: true }).waitFor();
  });
});

describe('a screen', () => {
  it('shows in the fleet the worst lag as new samples are stored, and says when it is unknown', async () => {
    const { clusterId, replica, other } = await deploy('lagging');
    const page = await open('/?q=lagging');
    const cells = rowOf(page, 'lagging').getByRole('cell');
    await cells.nth(4).getByText('Unknown').waitFor();
    expect((await cells.allInnerTexts()).slice(5, 7).map((text) => text.trim())).toEqual(['None', '$0.00']);
    // Ahead of the clock, so that they stay fresh on a slow computer.
    const at = new Date(Date.now() + 60_000).toISOString();
    await new NodeSamples(api.store.pool).save([replica, other].map(({ id }, index) => ({ clusterId, nodeId: id, at, values: { lagSeconds: 2 + index } })));
    await cells.nth(4).getByText('3 s', { exact: true }).waitFor();
  });

  it('[17] lets a viewer see everything and change nothing', async () => {
    const { replica } = await deploy('watched');
    const page = await open('/clusters/watched/nodes', await viewerToken());
    const changing: string[] = [];
    page.on('request', (request) => request.method() !== 'GET' && changing.push(request.url()));
    for (const name of [`Promote ${replica.name}`, 'Add node', 'Back up now']) {
      await button(page, name).click({ force: true });
      expect(await button(page, name).getAttribute('aria-description')).toMatch(/role operator/);
    }
    await page.getByRole('link', { name: 'Settings' }).click();
    expect(await page.getByRole('switch', { name: 'Termination protection' }).isDisabled()).toBe(true);
    expect([changing, await page.getByRole('dialog').count()]).toEqual([[], 0]);
    expect(await page.evaluate(`fetch('/v1/clusters/watched/nodes', { method: 'POST' }).then(({ status }) => status)`)).toBe(403);
  });

  it('[19] is live in ten tabs over one connection, and [30] also on plain HTTP, where copying works too', async () => {
    const { clusterId } = await deploy('tabs');
    const first = await browser.open(origin.replace('127.0.0.1', PLAIN_HOST), '/operations');
    await first.getByLabel('Token').fill(api.token);
    await first.keyboard.press('Enter');
    await first.getByRole('heading', { name: 'Operations' }).waitFor();
    const pages = [first];
    while (pages.length < 10) pages.push(await first.context().newPage());
    for (const page of pages) {
      await page.goto('/clusters/tabs');
      await page.getByText('The cluster can be deleted.').waitFor();
    }
    await api.request('PUT', '/clusters/tabs/settings', { terminationProtection: true });
    for (const page of pages) await page.getByText('The cluster cannot be deleted.').waitFor();
    // The server learns a moment later that a connection was replaced.
    await holdsSoon(async () => expect([await first.evaluate('isSecureContext'), openStreams]).toEqual([false, 1]));
    await first.bringToFront();
    await button(first, 'Copy the id').click();
    await button(first, 'Add node').click();
    await first.getByLabel('Reason').press('ControlOrMeta+V');
    expect(await first.getByLabel('Reason').inputValue()).toBe(clusterId);
  });

  it('shows markup in a name or a reason as text', async () => {
    const markup = '<img src=x onerror=alert(1)><b>bold</b>';
    await deploy('marked');
    const { id } = (await api.post('/clusters/marked/nodes', { reason: markup })).body.operation;
    const page = await open(`/operations/${id}`);
    await page.getByText(markup).waitFor();
    await page.goto(`/clusters/${encodeURIComponent(markup)}`);
    await page.getByText(`There is no cluster ${markup}.`).waitFor();
    expect(await page.locator('main img, main b').count()).toBe(0);
  });

  it('[21] shows the past at the time slider, with actions off, and reaches every change by the arrow keys', async () => {
    const { clusterId, primary, replica } = await deploy('history');
    await api.facts.append(clusterId, { type: 'AllowlistChanged', data: { clusterId, allowlist: ['203.0.113.0/24'] } });
    const page = await open('/clusters/history/nodes');
    await rowOf(page, primary.name).getByText('Primary', { exact: true }).waitFor();
    await api.facts.append(clusterId, ...promoted(clusterId, replica.id, primary.id), { type: 'AllowlistChanged', data: { clusterId, allowlist: [] } });
    await rowOf(page, replica.name).getByText('Primary', { exact: true }).waitFor();
    await button(page, 'History').click();
    const slider = page.locator('[role=slider]:not([aria-valuenow="0"])');
    const passed: string[] = [];
    for (let stop = Number(await slider.getAttribute('aria-valuenow')); !passed.join().includes('Node fenced') || passed.at(-1)?.includes('Node fenced'); stop -= 1) {
      await slider.press('ArrowLeft');
      await page.locator(`[role=slider][aria-valuenow="${stop - 1}"]`).waitFor();
      passed.push(await page.getByRole('region', { name: 'History' }).getByRole('status').innerText());
    }
    expect(passed.join()).toContain(`Node promoted: ${replica.name}`);
    await rowOf(page, primary.name).getByText('now replica').waitFor();
    expect(await button(page, 'Add node').getAttribute('aria-description')).toMatch(/past/);
    expect(await checkScreen(page, 'past')).toEqual([]);

    const other = await open(page.url());
    await rowOf(other, primary.name).getByText('Primary', { exact: true }).waitFor();
    await other.getByRole('link', { name: 'Security' }).click();
    await other.getByRole('list', { name: 'Allowed addresses' }).getByText('203.0.113.0/24').waitFor();
    await button(other, 'Back to now').click();
    await other.getByText('is open to every address').waitFor();
  });

  it('[28] finds clusters, nodes and allowed commands in the palette', async () => {
    const { primary, replica, other } = await deploy('findable');
    const search = async (page: Page, text: string): Promise<void> => {
      await page.keyboard.press('ControlOrMeta+K');
      await page.getByRole('combobox', { name: 'Search' }).fill(text);
    };
    const page = await open('/operations');
    await page.getByRole('table').waitFor();
    await search(page, primary.name.slice(3));
    await page.getByRole('option', { name: 'Node of findable' }).waitFor();
    await search(page, 'ndab');
    await page.getByRole('option', { name: 'findable PostgreSQL' }).waitFor();
    await page.getByRole('option', { name: 'Deploy cluster: findable' }).waitFor();
    expect(await checkScreen(page, 'palette')).toEqual([]);
    await page.keyboard.press('Enter');
    await page.getByRole('heading', { name: 'Topology' }).waitFor();
    await search(page, 'promote pg');
    await holdsSoon(async () => expect((await page.getByRole('dialog').getByRole('option').allInnerTexts()).map((text) => text.split('\n')[0])).toEqual([`Promote ${replica.name}`, `Promote ${other.name}`]));
    await page.keyboard.press('Enter');
    await page.getByRole('dialog', { name: `Promote ${replica.name}` }).waitFor();

    const viewer = await open('/clusters/findable', await viewerToken());
    await viewer.getByRole('heading', { name: 'Topology' }).waitFor();
    await search(viewer, 'promote pg');
    await viewer.getByText('Nothing was found.').waitFor();
  });

  it('[22] has only the fleet’s rows that are in view, filters them, and follows a change', async () => {
    for (let number = 100; number < 160; number += 1) await api.post('/clusters', { name: `zone-${number}`, engine: 'postgresql', version: '18' });
    const { clusterId, replica } = await deploy('zulu');
    const page = await open('/');
    await page.getByRole('table', { name: 'Clusters' }).waitFor();
    expect(await page.getByRole('row').count()).toBeLessThan(30);
    await page.keyboard.press('End');
    await rowOf(page, 'zulu').waitFor();
    await page.getByLabel('Search clusters').fill(replica.name);
    await page.getByText('1 cluster', { exact: true }).waitFor();
    await api.facts.append(clusterId, { type: 'ClusterStopped', data: { clusterId } });
    await rowOf(page, 'zulu').getByText('Stopped').waitFor();
    await page.getByLabel('Search clusters').fill('');
    await button(page, '1 Stopped').click();
    await page.reload();
    await page.getByText('1 cluster', { exact: true }).waitFor();
  });

  it('[16] [7] deploys by the keyboard alone, with faults at their fields and choices that survive a reload', async () => {
    const page = await open('/');
    const press = async (name: string | RegExp): Promise<void> => {
      await tabTo(page, page.getByRole('button', { name }));
      await page.keyboard.press('Enter');
    };
    await press('Deploy cluster');
    await page.getByRole('button', { name: /^PostgreSQL/ }).waitFor();
    const faults = await checkScreen(page, 'deploy-engine');
    await press(/^PostgreSQL/);
    await tabTo(page, page.getByLabel('Name', { exact: true }));
    await page.keyboard.press('ControlOrMeta+A');
    await page.keyboard.type('<b>Keys');
    await page.locator('input[aria-invalid=true]').waitFor();
    faults.push(...(await checkScreen(page, 'deploy-configuration')));
    await page.keyboard.press('ControlOrMeta+A');
    await page.keyboard.type('keys');
    await page.waitForURL(/name=keys(?:&|$)/);
    await page.reload();
    await press('Review the plan');
    await page.getByRole('list', { name: 'Steps' }).waitFor();
    const review = await page.locator('main').innerText();
    for (const part of [/Data at risk/, /How to undo/, /a month/, /an hour, for 730 hours/, /Plan hash: [0-9a-f]{64}/, /clusters deploy keys --engine postgresql --version 18/]) expect(review).toMatch(part);
    expect([...faults, ...(await checkScreen(page, 'deploy-review'))]).toEqual([]);
    await press('Deploy keys');
    await page.getByText('waiting for a worker').waitFor();
  });
});

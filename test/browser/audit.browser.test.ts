// The screens Audit and Approvals on the real API and event store. The facts that a worker would record are written by the test.
import { readFileSync } from 'node:fs';
import { afterAll, afterEach, beforeAll, describe, expect, it, jest } from '@jest/globals';
import { PROPOSE_ONLY } from '@holdfast/domain';
import { ApiHarness } from '../contracts/api/api.harness.js';
import { bearer } from '../contracts/api/api.people-support.js';
import { checkScreen, DashboardBrowser, LAUNCH_MS, listen } from './browser.js';

jest.setTimeout(240_000);

const MARKUP = '<img src=x onerror=alert(1)> ticket';

let api: ApiHarness;
let browser: DashboardBrowser;
let origin: string;

beforeAll(async () => {
  browser = await DashboardBrowser.launch();
  api = await ApiHarness.open();
  api.project();
  origin = await listen(api);
}, LAUNCH_MS);
afterEach(() => browser.closePages());
afterAll(() => Promise.all([browser.close(), api.close()]));

const deploy = async (name: string, reason?: string) => {
  const { id: clusterId } = (await api.post('/clusters', { name, engine: 'postgresql', version: '18', nodes: 3, reason })).body.operation.cluster;
  return { clusterId: clusterId as string, ...(await api.facts.deployed(clusterId)) };
};

describe('the audit', () => {
  it("shows facts as they happen, filters them, and exports what is shown; a cluster's tab has only its own", async () => {
    await deploy('other');
    const page = await browser.open(origin, '/audit', api.token);
    await page.getByText('Cluster other was deployed.').waitFor();
    await deploy('shop', MARKUP);
    await page.getByText('Cluster shop was deployed.').waitFor();
    await page.getByRole('searchbox').fill('ticket');
    await page.getByText('Cluster shop was deployed.').waitFor({ state: 'detached' });
    expect([page.url(), await page.getByRole('cell', { name: MARKUP }).count()]).toEqual([`${origin}/audit?text=ticket`, 2]);
    await page.getByText('Cluster shop was requested').press('Enter');
    await page.getByText('"type": "ClusterRequested"').waitFor();
    const faults = await checkScreen(page, 'audit');
    const [download] = await Promise.all([page.waitForEvent('download'), page.getByRole('link', { name: 'Export CSV' }).click()]);
    expect(readFileSync(await download.path(), 'utf8').trim().split('\r\n')).toHaveLength(3);
    await page.getByLabel('Type', { exact: true }).selectOption({ label: 'Operation accepted' });
    await page.getByText('Cluster shop was requested').waitFor({ state: 'detached' });
    await page.goto('/audit?type=Nothing');
    await page.getByText(/^There is no event type Nothing\.$/).waitFor();

    await page.goto('/clusters/other/audit');
    await page.getByText('Cluster other was deployed.').waitFor();
    expect(await page.getByText('Cluster shop was deployed.').count()).toBe(0);
    expect([...faults, ...(await checkScreen(page, 'audit-tab'))]).toEqual([]);
    const reservations = page.getByRole('table').getByText(/reserved/i);
    expect(await reservations.count()).toBe(0);
    await page.getByLabel('Show internal steps').click();
    await reservations.first().waitFor();
  });
});

describe('approvals', () => {
  it('show a plan that has changed beside the proposed one, and approve it once, with the keyboard', async () => {
    const { clusterId, nodes } = await deploy('idle');
    const page = await browser.open(origin, '/approvals', api.token);
    await page.getByText('No proposals are waiting').waitFor();
    const agent = bearer((await api.newToken({ name: 'agent', permissions: PROPOSE_ONLY })).token);
    await api.post('/proposals', { operation: 'stop-cluster', cluster: 'idle', reason: MARKUP }, agent);
    await page.getByRole('cell', { name: MARKUP }).waitFor();
    await page.getByRole('cell', { name: 'token:agent (an agent)' }).waitFor();
    const faults = await checkScreen(page, 'approvals');
    await page.getByRole('link', { name: 'Stop cluster idle' }).press('Enter');
    await page.getByLabel('Type idle to confirm').fill('idle');
    const otherTab = await page.context().newPage();
    await otherTab.goto(page.url());
    await otherTab.getByRole('button', { name: 'Reject' }).waitFor();

    await page.bringToFront();
    await api.facts.append(clusterId, { type: 'NodeRemoved', data: { clusterId, nodeId: nodes[2]!.id } });
    await page.getByRole('table', { name: 'Differences' }).getByText(nodes[2]!.name).first().waitFor();
    const approve = page.getByRole('button', { name: 'Approve the new plan' });
    expect([await approve.getAttribute('aria-description'), await page.getByRole('list', { name: 'Steps' }).count()]).toEqual(['Read the changed plan first.', 2]);
    expect([...faults, ...(await checkScreen(page, 'proposal'))]).toEqual([]);
    await page.getByRole('button', { name: 'I have read the changed plan' }).press('Enter');
    await approve.press('Enter');
    await page.waitForURL('**/operations/stop-cluster.idle.*');
    await otherTab.bringToFront();
    await otherTab.getByRole('button', { name: 'Reject' }).waitFor({ state: 'detached' });
    const accepted = (await api.store.readStream(`cluster-${clusterId}`)).filter(({ type }) => type === 'OperationAccepted');
    expect(accepted.slice(1)).toMatchObject([{ meta: { actor: 'token:admin' }, data: { plan: { nodesTouched: [nodes[0]!.name, nodes[1]!.name] } } }]);
  });

  it('with four eyes turn a dangerous operation into a proposal that its author cannot approve', async () => {
    const { nodes } = await deploy('guarded');
    const page = await browser.open(origin, '/approvals', api.token);
    await page.getByRole('button', { name: 'Turn on', exact: true }).click();
    await page.getByRole('button', { name: 'Turn off', exact: true }).waitFor();
    await page.goto('/clusters/guarded/nodes');
    await page.getByRole('button', { name: `Promote ${nodes[1]!.name}` }).click();
    await page.getByRole('list', { name: 'Steps' }).waitFor();
    await page.keyboard.type(nodes[1]!.name);
    await page.keyboard.press('Enter');
    await page.getByRole('button', { name: 'Propose it' }).click();
    await page.getByText('token:admin has proposed this').first().waitFor();
    await page.getByRole('button', { name: 'Withdraw' }).click();
    await page.getByText('Withdrawn', { exact: true }).waitFor();
  });
});

describe('policies', () => {
  it('are turned on, name the clusters that break them, and hold a request until it is approved', async () => {
    await deploy('open');
    await api.request('PUT', '/four-eyes', { enabled: true });
    const page = await browser.open(origin, '/approvals', api.token);
    await page.getByRole('button', { name: 'Turn on: require-allowlist' }).click();
    await page.getByText('open admits every address').waitFor();
    await page.getByRole('button', { name: 'Turn on: approve-settings' }).click();
    await page.getByText('approve-settings: on').waitFor();
    const faults = await checkScreen(page, 'policies');
    const sender = bearer((await api.newToken()).token);
    const invite = () => api.post('/members', { name: 'carol', role: 'admin' }, sender);
    await page.goto(`/approvals/${(await invite()).body.proposalId}`);
    await page.getByText('Invite this person.').waitFor();
    await page.getByRole('button', { name: 'Approve', exact: true }).click();
    await page.getByText('its sender must repeat the request').waitFor();
    expect([faults, (await invite()).status]).toEqual([[], 201]);
  });
});

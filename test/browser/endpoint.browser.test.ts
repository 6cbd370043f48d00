// An endpoint on nodes in the overview and in the wizard, on the real API.
import { randomUUID } from 'node:crypto';
import { afterAll, afterEach, beforeAll, expect, it, jest } from '@jest/globals';
import { hostStream } from '@holdfast/domain';
import { ApiHarness } from '../contracts/api/api.harness.js';
import { ClusterOnNodes } from '../contracts/endpoints/endpoint-on-nodes.scene.js';
import { button, checkScreen, DashboardBrowser, LAUNCH_MS, listen } from './browser.js';

jest.setTimeout(120_000);

const HOST = { id: 'db1-22', zone: 'rack-1', labels: { disk: 'nvme' }, memoryBytes: 2 ** 33, cpuCount: 4, diskFreeBytes: 2 ** 36 };

let api: ApiHarness;
let browser: DashboardBrowser;
let origin: string;

beforeAll(async () => {
  browser = await DashboardBrowser.launch();
  const versions = async (software: string): Promise<string[]> => (software === 'mariadb' ? ['10.11'] : ['18']);
  const supplies = { ssh: async () => ({ free: 1, inUse: 0, unusable: [], remedy: '', hosts: { free: [HOST], inUse: [] } }) };
  api = await ApiHarness.open({ versionSources: { local: versions, docker: versions, ssh: versions }, supplies, dnsSuffixes: ['db.test'] });
  api.project();
  origin = await listen(api);
}, LAUNCH_MS);
afterEach(() => browser.closePages());
afterAll(() => Promise.all([browser.close(), api.close()]), 60_000);

it('shows who holds the address as it moves, and gives all nodes where no address moves', async () => {
  const cluster = await ClusterOnNodes.deploy(api, 'shop', {}, 'mariadb');
  const page = await browser.open(origin, '/clusters/shop', api.token);
  const cardOf = (ordinal: number, text: string): Promise<void> =>
    page
      .locator('.topology-card', { hasText: cluster.nodes[ordinal - 1]?.name ?? '' })
      .getByText(text)
      .waitFor();
  await cardOf(2, 'Endpoint, grants leases');
  await cluster.moveTo(3);
  await cardOf(3, 'Endpoint, grants leases');
  await cardOf(2, 'Former endpoint');
  await button(page, 'Show credentials').click();
  await page.getByText('jdbc:mysql://127.77.0.3:15432,127.77.0.1:15432,127.77.0.2:15432/app').waitFor();
  expect(await checkScreen(page, 'endpoint-on-nodes')).toEqual([]);
});

it('shows what a cluster asks of its hosts, and the host and zone of a node', async () => {
  const record = (type: string, data: object): Promise<unknown> =>
    api.store.append(hostStream(HOST.id), 'any', [
      { id: randomUUID(), type, schemaVersion: 1, data: { hostId: HOST.id, ...data }, meta: { actor: 'test', correlationId: 'test' } },
    ]);
  await record('HostRegistered', { address: 'db1', port: 22, user: 'root', keyReference: 'none', zone: HOST.zone });
  const accepted = await api.post('/clusters', { name: 'placed', engine: 'postgresql', provider: 'ssh', hostLabels: HOST.labels, zones: 1 });
  expect(accepted).toMatchObject({ status: 202 });
  const clusterId = accepted.body.operation.cluster.id;
  await record('HostAssigned', { machineId: (await api.facts.deployed(clusterId)).nodes[0]?.id, clusterId });
  const page = await browser.open(origin, '/clusters/placed', api.token);
  await page.getByText('disk=nvme').waitFor();
  await page.getByText('At least 1').waitFor();
  await page.goto(`${origin}/clusters/placed/nodes`);
  await page.getByRole('row').filter({ hasText: HOST.id }).getByText('Zone rack-1').waitFor();
  expect(await checkScreen(page, 'nodes-on-hosts')).toEqual([]);
});

it('deploys with an address and a name, and shows a refusal at its field', async () => {
  const page = await browser.open(origin, '/deploy?step=configure&engine=postgresql&name=next&provider=docker', api.token);
  const name = page.getByRole('textbox', { name: 'DNS name' });
  await page.getByLabel('Floating IP address').fill('10.0.0.100');
  await name.fill('next.other.test');
  await page.locator('input[aria-invalid=true]').and(name).waitFor();
  const faults = await checkScreen(page, 'deploy-endpoint');
  expect(await page.locator('.mantine-Alert-root').count()).toBe(0);
  await name.fill('next.db.test');
  await page.locator('button:not([aria-disabled])', { hasText: 'Review the plan' }).click();
  await page.getByText(/clusters deploy next .*--address 10.0.0.100 --dns-name next.db.test/).waitFor();
  expect(faults).toEqual([]);
});

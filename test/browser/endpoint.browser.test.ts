// Clusters on the user's own servers: their endpoint, hosts, priorities and release, on the real API.
import { randomUUID } from 'node:crypto';
import { afterAll, afterEach, beforeAll, expect, it, jest } from '@jest/globals';
import { hostStream } from '@holdfast/domain';
import { ApiHarness } from '../contracts/api/api.harness.js';
import { ClusterOnNodes } from '../contracts/endpoints/endpoint-on-nodes.scene.js';
import { button, checkScreen, confirm, DashboardBrowser, LAUNCH_MS, listen } from './browser.js';
import { recordBackup } from './clouds.scene.js';

jest.setTimeout(120_000);

const HOST = { id: 'db1-22', zone: 'rack-1', labels: { disk: 'nvme' }, memoryBytes: 2 ** 33, cpuCount: 4, diskFreeBytes: 2 ** 36 };

let api: ApiHarness;
let browser: DashboardBrowser;
let origin: string;
let hosts: Record<'free' | 'inUse', object[]> = { free: [HOST], inUse: [] };

const record = (hostId: string, type: string, data: object): Promise<unknown> =>
  api.store.append(hostStream(hostId), 'any', [
    { id: randomUUID(), type, schemaVersion: 1, data: { hostId, ...data }, meta: { actor: 'test', correlationId: 'test' } },
  ]);

beforeAll(async () => {
  browser = await DashboardBrowser.launch();
  const versions = async (software: string): Promise<string[]> => (software === 'mariadb' ? ['10.11'] : ['18']);
  const supplies = { ssh: async () => ({ free: hosts.free.length, inUse: hosts.inUse.length, unusable: [], remedy: '', hosts }) };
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
  await record(HOST.id, 'HostRegistered', { address: 'db1', port: 22, user: 'root', keyReference: 'none', zone: HOST.zone });
  const accepted = await api.post('/clusters', { name: 'placed', engine: 'postgresql', provider: 'ssh', hostLabels: HOST.labels, zones: 1 });
  expect(accepted).toMatchObject({ status: 202 });
  const clusterId = accepted.body.operation.cluster.id;
  await record(HOST.id, 'HostAssigned', { machineId: (await api.facts.deployed(clusterId)).nodes[0]?.id, clusterId });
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
  await page.getByLabel('Keep the address on').selectOption('A replica');
  await page.locator('button:not([aria-disabled])', { hasText: 'Review the plan' }).click();
  await page
    .getByText(/clusters deploy next .*--address 10.0.0.100 .*--dns-name next.db.test/)
    .getByText('--address-on replica')
    .waitFor();
  expect(faults).toEqual([]);
});

it('sets a priority, borrows servers for a restore, and releases a cluster', async () => {
  const own = [1, 2, 3].map((ordinal) => ({ ...HOST, id: `own${ordinal}-22` }));
  for (const [index, host] of own.entries())
    await record(host.id, 'HostRegistered', { address: `127.77.0.${index + 1}`, port: 22, user: 'root', keyReference: 'none' });
  hosts = { free: own, inUse: [] };
  const { id } = (await api.post('/clusters', { name: 'own', engine: 'postgresql', provider: 'ssh', nodes: 3 })).body.operation.cluster;
  const { nodes } = await api.facts.deployed(id);
  hosts = { free: [], inUse: own.map((host, index) => ({ ...host, machineId: nodes[index]?.id })) };
  const [, , node] = nodes;
  await recordBackup(api, id);
  const page = await browser.open(origin, '/clusters/own/nodes', api.token);
  const dialog = page.getByRole('dialog');
  await button(page, `Actions of ${node?.name}`).click();
  await page.getByRole('menuitem', { name: 'Set priority' }).click();
  await dialog.getByRole('combobox', { name: 'Priority' }).selectOption('Never promoted');
  await dialog.getByText('--to never').waitFor({ state: 'attached' });
  const faults = await checkScreen(page, 'set-priority');
  await confirm(page);
  await api.facts.succeeded(id, { type: 'NodePriorityChanged', data: { clusterId: id, nodeId: String(node?.id), priority: 'never' } });
  await page.getByRole('row').filter({ hasText: node?.name }).getByText('Never promoted').waitFor();

  await page.goto(`${origin}/clusters/own/backups`);
  await button(page, 'Restore in place').click();
  await dialog.getByLabel('Borrow the replicas’ servers').check();
  await dialog.getByText('--borrow-servers').last().waitFor({ state: 'attached' });
  await dialog.getByRole('list', { name: 'Steps' }).waitFor();
  faults.push(...(await checkScreen(page, 'borrow-servers')));

  await page.goto(`${origin}/clusters/own/settings`);
  await button(page, 'Release').click();
  await dialog.getByText('You need root on the servers').waitFor();
  faults.push(...(await checkScreen(page, 'release')));
  await confirm(page, 'own');
  const released = [{ id: String(node?.id), name: String(node?.name), address: '127.77.0.3' }];
  await api.facts.succeeded(id, { type: 'ClusterDeleted', data: { clusterId: id, released } });
  await page.goto(`${origin}/clusters/own`);
  await page.getByText('This cluster was released').waitFor();
  expect([...faults, ...(await checkScreen(page, 'released'))]).toEqual([]);
});

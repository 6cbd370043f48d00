// Sizes, prices and limits, on a catalogue that each test can change. test/clouds/costs.test.ts uses the drivers' own.
import { randomUUID } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { createApi } from '@holdfast/api';
import { backupsStream, CloudUnavailable, type ClusterEvent, type ClusterNode } from '@holdfast/domain';
import { NodeSamples } from '@holdfast/infra/read-models';
import { givenOf, operationNamed, readRunbook } from '@holdfast/workflows/operations';
import { afterAll, beforeAll, beforeEach, describe, expect, it, jest } from '@jest/globals';
import { GIB, offerWith, perMonth } from '../../../domain/src/cloud/offer.test-support.js';
import { HoldingsLedger } from '../../../infra/src/providers/cloud/holdings-ledger.js';
import { eventually } from '../../support/api-client.js';
import { runCommandLine } from '../../support/command-line.js';
import { ApiHarness, expectProblem, type Reply } from './api.harness.js';
import { bearer, inProject, join } from './api.people-support.js';

const SHOP = { name: 'shop', engine: 'postgresql', provider: 'hetzner', nodes: 3 };
const GROUP = { engine: 'mariadb', version: '10.11', mode: 'multi-primary' };
const REGIONS = Object.entries({ fsn1: 'eu', nbg1: 'eu', ash: 'us' }).map(([id, network]) => ({ id, title: id, network }));

let api: ApiHarness;
let project: string;
let accountNames: string[];
/** Undefined while the cloud is down. */
let offer: ReturnType<typeof offerWith> | undefined;

const answer = async () => offer ?? Promise.reject(new CloudUnavailable('The cloud is down.'));
const get = async (path: string): Promise<Reply['body']> => (await api.get(path, inProject(project))).body;
const post = (path: string, body: object): Promise<Reply> => api.post(path, body, inProject(project));
const planNew = (input: object = {}): Promise<Reply> => post('/plans', { operation: 'deploy-cluster', input: { ...SHOP, ...input } });
const plan = (operation: string, input: object = {}): Promise<Reply> => post('/clusters/shop/plans', { operation, input });
const limit = (units: number, currency = 'EUR', by = inProject(project)) =>
  api.request('PUT', `/costs/limits/${currency}`, { perMonthMicros: units * 1e6 }, by);
const expectChange = ({ body }: Reply, units: number): void => expect(body).toMatchObject({ plan: { cost: { total: { ...perMonth(units) } } } });

/** Runs the accepted operation's own step that reserves nodes, and records that they serve. */
const carryOut = async ({ body }: Reply): Promise<{ clusterId: string; nodes: readonly ClusterNode[] }> => {
  expect(body).toHaveProperty('operation');
  const { kind, cluster, input, clusterId } = (await api.store.readOperationBounds(body.operation.id))[0]!.data as Reply['body'];
  const { steps, summary } = readRunbook(operationNamed(kind), givenOf(operationNamed(kind), cluster, input));
  const record = (...facts: { type: string }[]) =>
    api.facts.append(clusterId, ...facts.map(({ type, ...data }) => ({ type, data: { clusterId, ...data } }) as ClusterEvent));
  await steps.find(({ planned }) => planned.name === 'reserve-nodes')!.do({ record } as never);
  await record(...summary.makes!.map(({ id }) => ({ type: 'MemberJoined', nodeId: id })), { type: 'ClusterDeployed' });
  await api.facts.succeeded(clusterId);
  return { clusterId, nodes: summary.makes! };
};
const deploy = async (input: object = {}) => carryOut(await post('/clusters', { ...SHOP, ...input }));

beforeAll(async () => {
  const entry = (name: string, owner: string) => ({ id: `a-${name}`, name, project: owner, provider: 'hetzner' });
  api = await ApiHarness.open({
    clouds: {
      accounts: {
        list: async () => [entry('theirs', 'other'), ...accountNames.map((name) => entry(name, project))],
        open: () => Promise.reject(new Error('A plan asks only the catalogue.')),
      },
      catalogue: { regions: async () => ({ ...(await answer()), regions: REGIONS }), offer: async (_, region) => ({ ...(await answer()), region }) },
    },
  });
  api.project();
  await api.app.listen({ host: '127.0.0.1', port: 0 });
}, 120_000);
afterAll(() => api.close());
beforeEach(async () => {
  [project, accountNames, offer] = [`p-${randomUUID().slice(0, 8)}`, ['main'], offerWith()];
  await api.post('/projects', { name: project });
});

describe('a deployment on a cloud', () => {
  it('is priced item by item, and its nodes and the fleet show the same', async () => {
    const { cost, costChange, warnings } = (await planNew({ plan: 'MEDIUM-2C-4G' })).body.plan;
    expect(cost).toMatchObject({
      currency: 'EUR',
      pricedAt: offer!.fetchedAt,
      total: { ...perMonth(33) },
      items: [{ count: 3 }, { count: 3 }, { kind: 'floating-address' }],
    });
    expect(costChange).toEqual({ perHourMicroUsd: 0, perMonthMicroUsd: 0 });
    expect(warnings.join()).toContain('holdfast selftest');
    const { clusterId } = await deploy({ plan: 'MEDIUM-2C-4G' });
    expect((await get('/clusters/shop')).nodes[2]).toMatchObject({
      plan: 'HOST',
      cloud: { size: 'medium', region: 'fsn1', cost: { total: { ...perMonth(10) } } },
    });
    expect((await get(`/cluster-figures?ids=${clusterId}`)).items).toMatchObject([{ cost, perMonthMicroUsd: 0 }]);
    offer = offerWith({ currency: 'USD', floatingAddressPrice: undefined });
    await deploy({ name: 'abroad' });
    expect((await get('/costs')).totals).toEqual([
      { currency: 'EUR', known: perMonth(33), isComplete: true },
      { currency: 'USD', known: perMonth(15), isComplete: false },
    ]);
  });

  it.each([
    [{ account: 'theirs' }, 'unknown-cloud-account'],
    [{ region: 'moon' }, 'unknown-region'],
    [{ size: 'huge' }, 'unknown-size'],
    [{ plan: 'huge' }, 'unknown-plan'],
    [{ engine: 'none' }, 'unknown-engine'],
    [{ provider: 'aws' }, 'no-cloud-account'],
    [{ provider: 'local', size: 'small' }, 'provider-not-a-cloud'],
  ])('is refused with %j', async (input, code) => {
    expectProblem(await planNew(input), 422, code);
  });

  it('must name one of several accounts, and cannot bring its own prices', async () => {
    accountNames.push('second');
    expectProblem(await planNew(), 422, 'account-required');
    expect((await planNew({ account: 'Second' })).body.plan.machines[0].accountId).toBe('a-second');
    expect((await post('/clusters', { ...SHOP, account: 'main', cloudOrder: {} })).body.errors).toMatchObject([{ field: 'cloudOrder' }]);
  });

  it('keeps its hash when only the date of the prices changes', async () => {
    const { planHash } = (await planNew()).body;
    offer = offerWith({ floatingAddressPrice: perMonth(4) });
    expectProblem(await post('/clusters', { ...SHOP, planHash }), 412, 'plan-changed');
    offer = offerWith({ fetchedAt: '2027-02-01T00:00:00.000Z' });
    expect((await post('/clusters', { ...SHOP, planHash })).status).toBe(202);
  });
});

describe('a cluster on a cloud', () => {
  it('gets nodes of other sizes and regions, if the data fits and the network reaches', async () => {
    const { clusterId, nodes } = await deploy({ size: 'large' });
    expectChange(await plan('add-node'), 20);
    expectProblem(await plan('add-node', { region: 'ash' }), 422, 'region-in-other-network');
    await new NodeSamples(api.store.pool).save([
      { clusterId, nodeId: nodes[0]!.id, at: new Date(Date.now() + 60_000).toISOString(), values: { diskUsedBytes: 30 * GIB } },
    ]);
    expectProblem(await plan('add-node', { size: 'small' }), 422, 'disk-too-small');
    await carryOut(await post('/clusters/shop/nodes', { size: 'medium', region: 'nbg1' }));
    expect((await get('/clusters/shop')).nodes[3].cloud).toMatchObject({ size: 'medium', region: 'nbg1' });
  });

  it('pays for each node of a new shard, and for no endpoint', async () => {
    await deploy({ engine: 'valkey', shards: 3, nodes: 6 });
    expectChange(await plan('add-node', { newShard: true, size: 'medium' }), 20);
    expectChange(await plan('delete-cluster', { noBackup: true }), -30);
  });

  it('plans what orders nothing while the cloud is down and the limit is exceeded', async () => {
    const { nodes } = await deploy({ endpoint: 'machine' });
    await limit(1);
    offer = undefined;
    for (const kind of ['fail-over-cluster', 'replace-endpoint']) expectChange(await plan(kind), 0);
    expectChange(await plan('remove-node', { node: nodes[2]!.name }), -5);
    const conversion = await plan('move-endpoint');
    expectChange(conversion, 3 - 5);
    expect(conversion.body.plan.steps).toContainEqual(
      expect.objectContaining({ name: 'reserve-address', undo: { how: expect.stringMatching(/Release.*floating address/) } }),
    );
    expect(conversion.body.plan.warnings.join()).not.toMatch(/ports change|all nodes/);
    expectChange(await plan('delete-cluster', { noBackup: true }), -20);
    expect((await plan('stop-cluster')).body.plan.warnings.join()).toContain('still billed');
    expectProblem(await plan('add-node'), 503, 'cloud-unavailable');
  });

  it('replaces a lost member by its like, from facts alone and over the limit', async () => {
    await deploy(GROUP);
    const replace = (await carryOut(await post('/clusters/shop/nodes', { size: 'medium', region: 'nbg1' }))).nodes[0]!.name;
    await limit(1);
    expectProblem(await plan('add-node', { replace, size: 'large' }), 409, 'monthly-limit-exceeded');
    offer = undefined;
    const replacement = await plan('add-node', { replace });
    expectChange(replacement, 0);
    expect(replacement.body.plan.warnings.join()).toMatch(/still billed during its 72 hours of quarantine.*per hour, 10.00 EUR per month/);
    expect((await carryOut(await post('/clusters/shop/nodes', { replace }))).nodes).toMatchObject([
      { plan: 'HOST', cloud: { size: 'medium', region: 'nbg1' } },
    ]);
  });

  it.each(['nodes', 'machine'])('is restored and undeleted with its account, region and size, and --endpoint %s', async (endpoint) => {
    accountNames.push('second');
    const { clusterId } = await deploy({ account: 'second', size: 'medium', region: 'nbg1', endpoint });
    const at = new Date().toISOString();
    const parts = [{ objects: [], isIncremental: false, consistentAt: at, dataBytes: 25 * GIB, details: {} }];
    const shape = { version: '18', mode: 'primary-replica', nodes: 3, supportLevel: 1 };
    const data = { clusterId, backup: { id: 'b-1', repositoryId: 'r', origin: 'manual', startedAt: at, durationMs: 1, shape, parts } };
    const repository = { id: 'r', location: { kind: 'local', path: '/backups' } };
    const meta = { actor: 'test', correlationId: 'test' };
    await api.store.append(backupsStream(clusterId), 'any', [
      { id: randomUUID(), type: 'RepositoryConfigured', schemaVersion: 1, data: { clusterId, repository }, meta },
      { id: randomUUID(), type: 'BackupTaken', schemaVersion: 1, data, meta },
    ]);
    const nodes = Array<object>(3).fill({ accountId: 'a-second', size: 'medium', region: 'nbg1' });
    const same = { plan: { machines: endpoint === 'nodes' ? nodes : [...nodes, { name: 'endpoint' }] } };
    expect((await plan('restore-backup', { name: 'copy', provider: 'hetzner' })).body).toMatchObject(same);
    expectProblem(await plan('restore-backup', { name: 'copy', size: 'small' }), 422, 'disk-too-small');
    expect((await plan('restore-backup', { name: 'copy', provider: 'local' })).body.plan).not.toHaveProperty('cost');
    const inPlace = await plan('restore-in-place', { size: 'large' });
    expectChange(inPlace, 60);
    expect(inPlace.body.plan.warnings.join()).toContain('still billed');
    await api.facts.append(clusterId, { type: 'ClusterDeleted', data: { clusterId } });
    expect((await plan('undelete-cluster')).body).toMatchObject(same);
    expect(await get('/costs')).toEqual({ items: [], totals: [] });
  });
});

describe('a monthly limit', () => {
  it('counts 72 hours of a machine in quarantine, until that is deleted', async () => {
    const { clusterId, nodes } = await deploy(GROUP);
    const monthly = async (): Promise<number> => (await get('/costs')).totals[0].known.perMonthMicros;
    const ledger = new HoldingsLedger(api.store);
    const record = (type: string, machineId: string) => ledger.change(clusterId, () => ({ type, data: { clusterId, orderId: machineId, machineId } }) as never);
    for (const { id } of nodes) await record('CloudMachineOrdered', id);
    await limit((await monthly()) / 1e6);
    const { id: nodeId, cloud } = nodes[2]!;
    await api.facts.append(clusterId, { type: 'NodeRemoved', data: { clusterId, nodeId } });
    expectProblem(await plan('add-node'), 409, 'monthly-limit-exceeded');
    await api.facts.append(clusterId, { type: 'ClusterDeleted', data: { clusterId } });
    for (const { id } of nodes.slice(0, 2)) await record('CloudMachineDeleted', id);
    expect(await monthly()).toBe(72 * cloud!.charges.reduce((sum, { price }) => sum + price!.perHourMicros, 0));
    await record('CloudMachineDeleted', nodeId);
    expect((await get('/costs')).items).toEqual([]);
  });

  it('is not blocked by a machine in quarantine that has no price', async () => {
    offer = offerWith({ publicAddressPrice: undefined });
    const { clusterId, nodes } = await deploy(GROUP);
    const data = { clusterId, orderId: 'kept', machineId: nodes[0]!.id };
    await new HoldingsLedger(api.store).change(clusterId, () => ({ type: 'CloudMachineOrdered', data }) as never);
    await api.facts.append(clusterId, { type: 'ClusterDeleted', data: { clusterId } });
    offer = offerWith({});
    await limit(30);
    expectChange(await planNew(), 18);
  });

  it('is set by owners, and audited', async () => {
    expectProblem(await limit(5, 'EUR', await join(api, project, 'adam', 'admin')), 403, 'forbidden');
    expectProblem(await limit(5, 'euro'), 404, 'unknown-currency');
    expect((await limit(5, 'eur', await join(api, project, 'olga', 'owner'))).body.totals).toMatchObject([{ currency: 'EUR', limitMicros: 5e6 }]);
    await eventually('the audit has it', 30_000, async () => JSON.stringify(await get('/audit')).includes('The monthly limit was set to 5.00 EUR'));
  });

  it('holds for concurrent requests to two APIs, and counts what was accepted before it was set', async () => {
    await post('/clusters', SHOP);
    await limit(2 * 18);
    // Both APIs find room for one more cluster before either reserves it.
    const append = api.store.append.bind(api.store);
    const held: jest.SpiedFunction<typeof append> = jest.spyOn(api.store, 'append').mockImplementation(async (...call) => {
      await eventually('both have checked', 30_000, async () => held.mock.calls.length > 1);
      return append(...call);
    });
    const second = await createApi(api.dependencies);
    const headers = { ...bearer(api.token), ...inProject(project) };
    const requests = [1, 2, 3, 4, 5, 6].map((n) =>
      (n % 2 ? api.app : second).inject({ method: 'POST', url: '/v1/clusters', headers, payload: { ...SHOP, name: `shop-${n}` } }),
    );
    const replies = await Promise.all(requests).finally(() => second.close());
    held.mockRestore();
    expect(replies.map((reply) => reply.json().code ?? reply.statusCode).sort()).toEqual([202, ...Array(5).fill('monthly-limit-exceeded')]);
  });

  it('is free again as soon as a cluster is deleted, and refuses what it cannot count', async () => {
    await limit(18);
    const { clusterId } = await deploy();
    expectProblem(await plan('add-node'), 409, 'monthly-limit-exceeded');
    await api.facts.append(clusterId, { type: 'ClusterDeleted', data: { clusterId } });
    expectChange(await planNew(), 18);
    offer = offerWith({ currency: 'USD' });
    expectProblem(await planNew(), 409, 'no-limit-in-currency');
    offer = offerWith({ publicAddressPrice: undefined });
    expectProblem(await planNew(), 409, 'cost-unknown');
  });

  it('lets a lost replica be replaced by the same size, also at a higher price', async () => {
    const replace = (await deploy()).nodes[1]!.name;
    await limit(18);
    offer = offerWith({ publicAddressPrice: perMonth(2) });
    expectChange(await plan('add-node', { replace }), 0);
    expectChange(await plan('add-node', { replace, size: 'small' }), 1);
    expect((await plan('add-node', { replace, region: 'nbg1' })).body).toMatchObject({ code: 'monthly-limit-exceeded' });
  });
});

it('the command line shows costs, and sets the limit', async () => {
  project = 'default';
  await deploy();
  const home = mkdtempSync(`${tmpdir()}/holdfast-costs-`);
  const run = async (line: string) => runCommandLine({ HOLDFAST_HOME: home, HOLDFAST_API_URL: await api.app.getUrl() }, ...line.split(' '));
  try {
    writeFileSync(`${home}/admin-token`, api.token);
    expect((await run('nodes add shop --size large --plan-only')).out).toContain('+1 machine large in fsn1: 0.0380 EUR per hour, 19.00 EUR per month');
    expect((await run('clusters show shop')).out).toContain('small\tfsn1\t5.00 EUR');
    expect((await run('costs show')).out).toContain('shop\thetzner\t0.0360 EUR\t18.00 EUR\t2027-01-02');
    expect((await run('costs set-limit 17,50 eur')).out).toContain('Monthly limit: 17.50 EUR, exceeded.');
    expect((await run('costs set-limit 1,000 EUR')).err).toContain('thousands or decimals');
    expect((await run('costs remove-limit EUR')).out).toContain('No monthly limit');
    offer = offerWith({ publicAddressPrice: undefined });
    expect((await run('nodes add shop --plan-only')).out).toMatch(/Cost change +unknown/);
  } finally {
    rmSync(home, { recursive: true });
  }
});

it('prices a resize, and refuses one above the monthly limit or to an unknown size', async () => {
  await deploy();
  expectChange(await plan('resize-cluster', { disk: '30GB' }), 15);
  expectProblem(await plan('resize-cluster', { size: 'huge' }), 422, 'unknown-size');
  expectProblem(await plan('resize-cluster', { disk: 'lots' }), 422, 'invalid-disk');
  await limit(40);
  expectProblem(await post('/clusters/shop/resize', { size: 'large' }), 409, 'monthly-limit-exceeded');
  expect((await post('/clusters/shop/resize', { plan: 'MEDIUM-2C-4G' })).status).toBe(202);
});

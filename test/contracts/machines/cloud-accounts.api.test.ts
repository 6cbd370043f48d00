// One account's life on each cloud. The tests of a cloud build on each other.
import type { CloudRef } from '@holdfast/domain';
import { openCloudAccounts } from '@holdfast/infra/cloud-accounts';
import { afterAll, afterEach, beforeAll, describe, expect, it, jest } from '@jest/globals';
import { siteName } from '../../../infra/src/providers/cloud/labels.js';
import type { Front, TestCloud } from '../../clouds/server/types.js';
import { expectProblem, type ApiHarness, type Reply } from '../api/api.harness.js';
import { inProject, join, type Headers } from '../api/api.people-support.js';
import { AccountScene } from './cloud-accounts.scene.js';

jest.setTimeout(240_000);

describe.each(['hetzner', 'digitalocean', 'aws'] as const)('an account at %s', (provider) => {
  let scene: AccountScene, api: ApiHarness, cloud: TestCloud, given: Front['credentials'];
  let accountId: string, clusterId: string;
  let used: CloudRef & { name: string };
  const replies: Reply[] = [];

  beforeAll(async () => {
    scene = await AccountScene.open(provider);
    ({ api, cloud } = scene);
    given = cloud.front.credentials;
    const request = api.request.bind(api);
    api.request = async (...args) => replies[replies.push(await request(...args)) - 1]!;
    await api.post('/projects', { name: 'other' });
  });
  afterEach(() => cloud.clearFaults());
  afterAll(() => scene.close());

  const stored = async (): Promise<unknown[]> => {
    const { rows } = await api.store.pool.query(`select reference from secrets.secrets where reference like 'cloud-account/%'`);
    return Promise.all(rows.map(async ({ reference }) => JSON.parse(await scene.secrets.get(reference))));
  };
  const rotate = (credentials: object, caller: Headers = {}): Promise<Reply> => api.post('/cloud-accounts/main/rotate', { credentials }, caller);
  const remove = (caller: Headers = {}): Promise<Reply> => api.request('DELETE', '/cloud-accounts/main', undefined, caller);
  const deleteResource = ({ kind, id, name }: CloudRef & { name: string }, caller: Headers = {}): Promise<Reply> =>
    api.request('DELETE', `/cloud-accounts/main/resources/${kind}/${encodeURIComponent(id)}`, { confirm: name }, caller);
  const ofAnotherProcess = () =>
    openCloudAccounts(
      { store: api.store, pool: api.store.pool },
      scene.secrets,
      { clouds: { endpoints: { [provider]: cloud.endpoint }, debianRelease: 13 } },
      cloud.time,
    );

  it('is not stored unless the cloud accepts its credentials', async () => {
    const facts = await api.factCount();
    expectProblem(await scene.add('main', {}), 422, 'invalid-credentials');
    const broken = Object.fromEntries(Object.entries(given.first).map(([field, value]) => [field, `${value}\nmore`]));
    expectProblem(await scene.add('main', broken), 422, 'invalid-credentials');
    expect(cloud.calls).toEqual([]);
    expectProblem(await scene.add('main', given.wrong), 422, 'cloud-credentials-refused');
    cloud.faults.isDown = true;
    expectProblem(await scene.add('main'), 503, 'cloud-unavailable');
    expect([await api.factCount(), await stored()]).toEqual([facts, []]);
  });

  it('is added once by concurrent and repeated requests, and orders nothing', async () => {
    const addAll = (): Promise<Reply[]> => Promise.all(['a', 'b', 'c'].map((key) => scene.add(' Main', given.first, { 'idempotency-key': key })));
    for (const round of [await addAll(), await addAll()]) expect(round.map(({ status }) => status).sort()).toEqual([201, 409, 409]);
    const { items } = (await api.get('/cloud-accounts')).body;
    expect(items).toEqual([{ id: expect.any(String), name: 'main', project: 'default', provider, createdAt: expect.any(String) }]);
    accountId = items[0].id;
    expect([await stored(), await cloud.front.held()]).toEqual([[given.first], []]);
  });

  it('does not exist for another project', async () => {
    const owner = await join(api, 'other', 'olga', 'owner');
    expect((await api.get('/cloud-accounts', owner)).body.items).toEqual([]);
    for (const path of ['', '/regions', `/regions/${cloud.front.example.region}`, '/resources'])
      for (const name of ['main', accountId]) expectProblem(await api.get(`/cloud-accounts/${name}${path}`, owner), 404, 'unknown-account');
    for (const reply of [await rotate(given.second, owner), await remove(owner)]) expectProblem(reply, 404, 'unknown-account');
    expect([(await api.get('/facts/accounts-default', owner)).status, (await api.get('/facts/accounts-default')).status]).toEqual([404, 200]);
  });

  it('has dated prices, which other processes get without a call or an event', async () => {
    const { region, size } = cloud.front.example;
    const facts = await api.factCount();
    const { body } = await api.get(`/cloud-accounts/main/regions/${region}`);
    expect(body).toMatchObject({ region, currency: expect.stringMatching(/^[A-Z]{3}$/), fetchedAt: expect.stringMatching(/Z$/) });
    expect(body.sizes.find(({ id }: { id: string }) => id === size).price.perMonthMicros).toBeGreaterThan(0);
    const calls = cloud.calls.length;
    expect(await ofAnotherProcess().catalogue.offer(accountId, region)).toEqual(body);
    expect(expectProblem(await api.get('/cloud-accounts/main/regions/nowhere'), 404, 'unknown-region').detail).toContain(region);
    expect([cloud.calls.length, await api.factCount()]).toEqual([calls, facts]);
  });

  it('gives a running worker its new credentials', async () => {
    const { accounts } = ofAnotherProcess();
    const [driver, same] = await Promise.all([accounts.open(accountId), accounts.open(accountId)]);
    expect(same === driver).toBe(true);
    await accounts.rotate((await accounts.list())[0]!, given.wrong, { actor: 'system:test', correlationId: 'test' });
    await expect(driver.regions()).rejects.toMatchObject({ code: 'cloud-credentials-refused' });
    expect((await rotate(given.first)).body.rotatedAt).toMatch(/Z$/);
    expect((await driver.regions()).length).toBeGreaterThan(0);
  });

  it('cannot be removed once a deployment is accepted', async () => {
    const { region } = cloud.front.example;
    const { body } = await api.post('/clusters', { name: 'orders', engine: 'postgresql', version: '18', nodes: 3, provider, region, preview: true });
    expect(body).toHaveProperty('operation');
    clusterId = body.operation.cluster.id;
    expect(expectProblem(await remove(), 409, 'account-in-use').detail).toContain('used by orders.');
  });

  it('is rotated only to credentials that find its machines', async () => {
    used = await scene.server(accountId, clusterId, 'in-use');
    expectProblem(await rotate(given.wrong), 422, 'cloud-credentials-refused');
    expectProblem(await rotate(given.ofAnotherAccount), 422, 'another-account');
    expect(await stored()).toEqual([given.first]);
    expect([(await rotate(given.second)).status, await stored()]).toEqual([200, [given.second]]);
  });

  it('deletes only what has our labels and no cluster knows', async () => {
    const foreign = await scene.server(accountId, 'cl-000000000000000f', 'of-another-installation');
    const before = await cloud.front.held();
    const lost = await scene.server(accountId, 'cl-0000000000000001', 'unknown');
    const { items } = (await api.get('/cloud-accounts/main/resources')).body;
    expect(items.filter(({ kind }: CloudRef) => kind === 'server')).toMatchObject([
      { id: used.id, standing: 'in-use', cluster: { name: 'orders' } },
      { id: lost.id, standing: 'unknown' },
    ]);
    expectProblem(await deleteResource(used), 409, 'resource-in-use');
    expectProblem(await deleteResource(foreign), 404, 'unknown-resource');
    expectProblem(await deleteResource({ ...lost, name: 'yes' }), 422, 'not-confirmed');
    const driver = await api.dependencies.clouds.accounts.open(accountId);
    await driver.power(lost, 'on');
    expect(expectProblem(await deleteResource(lost), 409, 'resource-in-use').detail).toContain('may serve clients');
    await driver.power(lost, 'off');
    await driver.reserveAddress(await siteName(scene.secrets, 'cl-0000000000000001', lost.region), lost);
    expect(expectProblem(await deleteResource(lost), 409, 'resource-in-use').detail).toContain('Delete the address');
    expect(await scene.servers()).toHaveLength(3);
    const [address] = (await api.get('/cloud-accounts/main/resources')).body.items;
    for (const item of [address, ...items]) if (item.standing === 'unknown') expect(await deleteResource(item)).toMatchObject({ status: 204 });
    expect((await cloud.front.held()).map(({ id }) => id)).toEqual(before.map(({ id }) => id));
  });

  it('hides its clusters from a project with the same credentials, where four eyes forbid deletions', async () => {
    const other = inProject('other');
    expect((await scene.add('main', given.first, other)).status).toBe(201);
    expect(JSON.stringify((await api.get('/cloud-accounts/main/resources', other)).body.items)).not.toMatch(new RegExp(`orders|${clusterId}|${used.name}`));
    expectProblem(await deleteResource(used, other), 404, 'unknown-resource');
    expect((await api.request('PUT', '/four-eyes', { enabled: true }, await join(api, 'other', 'otto', 'owner'))).status).toBe(200);
    expect(expectProblem(await deleteResource(used, other), 403, 'forbidden').detail).toContain('four eyes');
    expect((await remove(other)).status).toBe(204);
  });

  it('has its credentials in no table, log or response, and its changes in the audit', async () => {
    const audit = await api.getSeen(`/audit?limit=500&minPosition=${await api.store.settledHead()}`);
    for (const words of [`main at ${provider} was added`, 'main were replaced', 'Deleting the server unknown-server'])
      expect(JSON.stringify(audit.body)).toContain(words);
    const tables = await api.store.pool.query<{ name: string }>('select relid::regclass::text as name from pg_stat_user_tables');
    const { rows } = await api.store.pool.query(tables.rows.map(({ name }) => `select t::text from ${name} t`).join(' union all '));
    const everything = JSON.stringify([rows, api.log, replies, api.started]);
    expect(JSON.stringify(rows)).toContain(`cloud-account/${accountId}`);
    const values = Object.values(given).flatMap((each) => Object.values(each));
    expect(values.filter((value) => everything.includes(value) || everything.includes(Buffer.from(value).toString('hex')))).toEqual([]);
  });

  it('is removed after its last machine, with its credentials and prices', async () => {
    const driver = await ofAnotherProcess().accounts.open(accountId);
    await api.facts.deployed(clusterId);
    await api.facts.append(clusterId, { type: 'ClusterDeleted', data: { clusterId } });
    expectProblem(await remove(), 409, 'account-in-use');
    await scene.record({ type: 'CloudResourcesRemoved', data: { clusterId } });
    expect((await remove()).status).toBe(204);
    expect([await stored(), (await api.store.pool.query('select from clouds.catalogue')).rowCount]).toEqual([[], 0]);
    await expect(driver.regions()).rejects.toThrow('Cloud account main has been removed');
  });
});

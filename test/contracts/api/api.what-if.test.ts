// Forecasts on the real API and event store. test/simulation/what-if.ts compares them with what then happens.
import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import { clusterStream, type ControlPlaneMember } from '@holdfast/domain';
import { clusterIdFor } from '../../../services/api/src/clusters/cluster-locator.js';
import { ApiHarness, expectProblem } from './api.harness.js';
import { bearer, inProject, join } from './api.people-support.js';
import { recordCluster } from './api.what-if.scene.js';

let api: ApiHarness;
let members: ControlPlaneMember[] = [];
let ofShop: string[];
let ofOthers: string[];

const whatIf = async (query: string, headers = {}) => (await api.get(`/what-if?${query}`, headers)).body;
const singlePoints = async (headers = {}): Promise<string[]> =>
  (await api.get('/single-points', headers)).body.items.map(({ kind, name, clusters }) => `${kind} ${name}: ${clusters.map((each) => each.name).join()}`);

beforeAll(async () => {
  api = await ApiHarness.open({ controlPlane: { look: async () => members, addresses: () => [] } as never });
  await api.post('/projects', { name: 'other' });
  ofShop = await recordCluster(api.store, 'shop', ['a', 'b', 'c']);
  await recordCluster(api.store, 'blog', ['a', 'b', 'b']);
  ofOthers = await recordCluster(api.store, 'theirs', ['x'], { project: 'other', mode: 'single', replication: 'async' });
}, 60_000);
afterAll(() => api.close());

it('finds a server by its node, its address or its host, and changes nothing', async () => {
  const before = await api.store.head();
  for (const name of ['shop-1', ofShop[0], `${ofShop[0]}-22`]) {
    const forecast = { name: 'shop', writes: 'pause', pauseMs: 3_200, dataLoss: 'nothing', needsPerson: false };
    expect(await whatIf(`kind=server&name=${name}`)).toMatchObject({ kind: 'server', holdfast: 'runs', clusters: [forecast] });
  }
  expect(await api.store.head()).toBe(before);
});

it('answers for every cluster in a zone, a bucket, or without Holdfast', async () => {
  expect((await whatIf('kind=zone&name=b')).clusters).toMatchObject([
    { name: 'blog', writes: 'stop', dataLoss: 'nothing', needsPerson: true, detail: expect.stringContaining('set-replication blog') },
    { name: 'shop', writes: 'continue', needsPerson: false },
  ]);
  expect((await whatIf('kind=repository&name=s3://b')).clusters).toMatchObject([{ dataLoss: 'backups' }, { dataLoss: 'backups' }]);
  expect((await whatIf('kind=repository&name=s3://b/shop')).clusters).toMatchObject([{ name: 'shop', writes: 'continue' }]);
  expect(await whatIf('kind=holdfast')).toMatchObject({ holdfast: 'stops', clusters: [{ writes: 'continue' }, { writes: 'continue' }] });
});

it('lists the single points of a project, and tells nothing of another', async () => {
  const viewer = await join(api, 'default', 'vera', 'viewer');
  expect(await singlePoints(viewer)).toEqual(['repository s3://b: blog,shop', 'zone b: blog']);
  expect(await singlePoints(inProject('other'))).toEqual(['zone x: theirs', 'server theirs-1: theirs', 'repository s3://b: theirs']);
  expect((await whatIf('kind=server&name=theirs-1', inProject('other'))).clusters).toMatchObject([
    { dataLoss: 'since-backup', restorableUntil: expect.any(String) },
  ]);
  const refused = await api.get(`/what-if?kind=server&name=${ofOthers[0]}`, viewer);
  expectProblem(refused, 404, 'unknown-loss');
  expect(refused.body.detail).toMatch(/They depend on: blog-1, .*shop-3\.$/);
});

it('refuses a loss without a name, and a token that may not see backups', async () => {
  for (const query of ['', 'kind=rack&name=a', 'kind=zone', 'kind=zone&name=%20', 'kind=holdfast&name=a']) {
    expect([query, (await api.get(`/what-if?${query}`)).status]).toEqual([query, 400]);
  }
  const { token } = await api.newToken({ permissions: ['cluster.read'] });
  for (const path of ['/single-points', '/what-if?kind=holdfast']) expectProblem(await api.get(path, bearer(token)), 403, 'forbidden');
});

it('adds the move of Holdfast to the pause if both share a server, and gives doctor the same answers', async () => {
  members = ofShop.map((address, at) => ({ name: `member-${at + 1}`, address, url: `https://${address}`, isLeader: at === 0 }));
  for (const query of ['kind=zone&name=a', `kind=server&name=${ofShop[0]}`, 'kind=server&name=shop-1']) {
    const { holdfast, clusters } = await whatIf(query);
    expect([query, holdfast, clusters.at(-1).pauseMs]).toEqual([query, 'moves', 33_200]);
  }
  expect((await api.get('/control-plane')).body).toMatchObject({
    survivesAnyLoss: false,
    risks: [{ subject: 'theirs', project: 'other', severity: 'outage' }],
  });
  members = [];
});

it('follows the cluster’s settings at once', async () => {
  await api.request('PUT', '/clusters/shop/settings', { autoFailover: false });
  expect(await singlePoints()).toEqual(expect.arrayContaining(['server shop-1: shop', 'zone a: shop']));
  await api.request('PUT', '/clusters/shop/settings', { autoFailover: true });
});

it('says in a plan which single points it adds, outside what is hashed', async () => {
  const addedBy = async (cluster: string, operation: string, input: object): Promise<string[]> => {
    const { body } = await api.post(`/clusters/${cluster}/plans`, { operation, input });
    expect(body).toMatchObject({ plan: { warnings: expect.not.arrayContaining([expect.stringContaining('single point')]) } });
    return body.plan.notes.flatMap((note: string) => /single point.* loss of the (.*)\. See/.exec(note)?.[1] ?? []);
  };
  expect(await addedBy('shop', 'remove-node', { node: 'shop-3' })).toEqual(['server shop-2', 'zone b']);
  expect(await addedBy('blog', 'remove-node', { node: 'blog-3' })).toEqual(['server blog-2']);
  expect(await addedBy('shop', 'set-priority', { node: 'shop-3', to: 'never' })).toEqual([]);
  await recordCluster(api.store, 'pair', ['a', 'b'], { replication: 'async' });
  expect(await addedBy('pair', 'set-priority', { node: 'pair-2', to: 'never' })).toEqual(['server pair-1', 'zone a']);
  expect(await addedBy('pair', 'set-replication', { to: 'sync' })).toEqual(['server pair-2', 'zone b']);
});

it('reads a deleted cluster only once', async () => {
  await recordCluster(api.store, 'gone', ['a', 'b', 'c']);
  const clusterId = clusterIdFor('gone', 1);
  const meta = { actor: 'system:test', correlationId: 'test' };
  await api.store.append(clusterStream(clusterId), 'any', [{ id: crypto.randomUUID(), type: 'ClusterDeleted', schemaVersion: 1, data: { clusterId }, meta }]);
  await singlePoints();
  const reads = jest.spyOn(api.dependencies.store, 'readStates');
  await singlePoints();
  const streams = (await Promise.all(reads.mock.results.map(({ value }) => value))).flatMap((states) => [...states.keys()]);
  expect([streams.includes(clusterStream(clusterIdFor('shop', 1))), streams.filter((stream) => stream.includes(clusterId))]).toEqual([true, []]);
});

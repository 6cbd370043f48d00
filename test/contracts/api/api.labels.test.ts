// Labels of clusters: the setting, the list's filter, the audit log and cluster files, on the real event store.
import { afterAll, beforeAll, beforeEach, expect, it } from '@jest/globals';
import { holdsSoon } from '../../support/holds-soon.js';
import { ComparisonScene } from './api.comparisons.scene.js';
import type { Reply } from './api.harness.js';
import { inProject } from './api.people-support.js';

const scene = new ComparisonScene();
beforeAll(async () => {
  await scene.open();
  scene.api.project();
}, 120_000);
beforeEach(() => scene.newProject());
afterAll(() => scene.api.close());

const create = (name: string, labels?: object): Promise<unknown> => scene.apply({ name, engine: 'postgresql', version: 18, nodes: 1, labels });
const label = (labels: object): Promise<Reply> => scene.api.request('PUT', '/clusters/shop/settings', { labels }, inProject(scene.project));
const found = async (labels: string): Promise<string[]> => (await scene.get(`/clusters?labels=${labels}`)).body.items.map(({ name }: { name: string }) => name);

it('lists the clusters that have all given labels', async () => {
  await create('shop', { env: 'prod', team: 'checkout' });
  await create('blog', { env: 'prod' });
  await create('stage', { env: 'preprod' });
  await create('plain');
  await holdsSoon(async () => expect((await scene.get('/clusters')).body.items).toHaveLength(4));
  expect([await found('env=prod'), await found('env=prod,team=checkout'), await found('env=test')]).toEqual([['blog', 'shop'], ['shop'], []]);
  expect((await scene.get('/clusters?labels=env=preprod')).body.items).toMatchObject([{ labels: { env: 'preprod' } }]);
  for (const wrong of ['env', 'env=', 'env=a%00', 'env=a,env=b']) expect((await scene.get(`/clusters?labels=${wrong}`)).status).toBe(400);
}, 60_000);

it('takes labels with a deployment, which a file then needs no second change for', async () => {
  const deploy = (labels: object): Promise<Reply> =>
    scene.api.request('POST', '/clusters', { name: 'shop', engine: 'postgresql', version: '18', labels }, inProject(scene.project));
  expect((await deploy({ env: '<b>' })).body.errors).toMatchObject([{ field: 'labels', code: 'invalid-label' }]);
  expect((await deploy({ env: 'prod' })).status).toBe(202);
  await holdsSoon(async () => expect(await found('env=prod')).toEqual(['shop']));
  expect((await scene.compare({ name: 'blog', engine: 'postgresql', version: 18, labels: { env: 'prod' } })).changes).toHaveLength(1);
}, 60_000);

it('changes only the labels that a request names, and all that a file has', async () => {
  await create('shop', { env: 'prod', team: 'checkout' });
  expect((await label({ team: null, tier: '1' })).body.labels).toEqual({ env: 'prod', tier: '1' });
  const sentences = async (): Promise<string[]> =>
    (await scene.get('/audit?type=SettingsChanged')).body.items.map(({ sentence }: { sentence: string }) => sentence);
  await holdsSoon(async () => expect(await sentences()).toContainEqual(expect.stringContaining('labels: env=prod, tier=1')));
  expect((await scene.get('/clusters/shop/document')).body.document.labels).toEqual({ env: 'prod', tier: '1' });
  expect(await scene.compare({ name: 'shop' })).toMatchObject({ result: 'unchanged' });
  await scene.apply({ name: 'shop', labels: { tier: 2 } });
  expect((await scene.get('/clusters/shop')).body.labels).toEqual({ tier: '2' });
  await scene.apply({ name: 'shop', labels: {} });
  expect((await scene.get('/clusters/shop')).body).not.toHaveProperty('labels');
}, 60_000);

it('refuses markup, and more than 32 labels in all', async () => {
  await create('shop', { env: 'prod' });
  const many = Object.fromEntries(Array.from({ length: 32 }, (_, at) => [`l${at}`, 'x']));
  for (const labels of [{ env: '<b>' }, { 'a b': 'c' }, many])
    expect((await label(labels)).body.errors).toMatchObject([{ field: 'labels', code: 'invalid-label' }]);
  expect((await scene.compare({ name: 'shop', labels: { env: 'a,b' } })).refusals).toMatchObject([{ code: 'invalid-label' }]);
}, 60_000);

// What the API says of standbys, and what documents do with them. test/e2e/standby-files.e2e.test.ts has real servers and clients.
import { afterAll, beforeAll, beforeEach, describe, expect, it } from '@jest/globals';
import { loginOf } from '@holdfast/domain';
import { keysOf } from './api.comparisons.scene.js';
import { expectProblem, type Reply } from './api.harness.js';
import { StandbyScene } from './api.standbys.scene.js';
import { holdsSoon } from '../../support/holds-soon.js';

const scene = new StandbyScene();
beforeAll(async () => {
  await scene.open();
  scene.api.project();
}, 120_000);
beforeEach(() => scene.newProject());
afterAll(() => scene.api.close());

const SHOP = {
  ...{ name: 'shop', engine: 'postgresql', nodes: 2, replication: 'sync', parameters: { work_mem: '8MB' }, users: [{ name: 'ann' }] },
  ...{ alternativeNames: ['db.example.com'], allowlist: ['127.0.0.0/8'], window: { day: 'sunday', time: '03:00' }, maxLossBytes: '1MB' },
};
const WEST = { name: 'west', standbyOf: 'shop', nodes: 2, alternativeNames: ['west.example.com'] };

const bodyOf = async (path: string): Promise<Reply['body']> => (await scene.get(path)).body;
const both = async (west: object = WEST): Promise<void> => {
  expect([(await scene.apply(SHOP)).refusals, (await scene.apply({ ...west })).refusals]).toEqual([[], []]);
};
const refusalsOf = async (document: object): Promise<string[]> =>
  (await scene.compare(document)).refusals.map(({ field, code }: Reply['body']) => `${field} ${code}`);

describe('the views of a standby', () => {
  it('say in the cluster, its source, the list and the metrics what a forced switch would lose', async () => {
    await both({ ...WEST, delay: '1h' });
    const metric = async (): Promise<number> => {
      const line = new RegExp(`^holdfast_standby_loss_seconds\\{cluster="west",source="shop",project="${scene.project}"\\} (.*)$`, 'm');
      return Number(line.exec((await scene.api.get('//metrics')).body)?.[1]?.replace('Inf', 'Infinity'));
    };
    await holdsSoon(async () => expect(await metric()).toBe(Infinity), 30_000);
    await scene.see('west', { isCurrent: true });
    const standby = { source: { name: 'shop' }, delayMs: 3_600_000, isStopped: false, loss: { state: 'nothing' } };
    expect(await bodyOf('/clusters/west')).toMatchObject({ standby, safety: { writes: { state: 'no' } } });
    expect(await metric()).toBe(0);

    const since = new Date(Date.now() - 90_000).toISOString();
    await scene.see('west', { hasAllUntil: since }, { condition: 'replication-broken', evidence: 'No link.' });
    const behind = { loss: { state: 'since', since } };
    expect((await bodyOf('/clusters/shop')).standbys).toMatchObject([{ name: 'west', health: 'degraded', standby: behind }]);
    expect((await bodyOf('/clusters')).items).toMatchObject([{ standbys: [{ name: 'west' }] }, { standby: behind }]);
    expect(await metric()).toBeGreaterThanOrEqual(90);
    expect((await bodyOf('/clusters/west/backups')).summary).toContain('see those of shop');
  });

  it('give the addresses of both sites, warn of the standby’s, and record that its password opens the source', async () => {
    await both();
    await scene.api.dependencies.secrets.put(loginOf(await scene.stateOf('west'), 'application').reference, 'secret');
    const { sites, readWrite } = await bodyOf('/clusters/west/credentials');
    expect(sites).toEqual({ hosts: ['127.77.0.100:5000', '127.77.1.100:5000'], url: expect.stringContaining('target_session_attrs=read-write') });
    expect(readWrite.warnings).toEqual([expect.stringContaining('Send them to shop')]);
    const said = [{ sentence: expect.stringContaining('password of west and its source shop') }];
    await holdsSoon(async () => expect((await bodyOf('/audit?type=CredentialsRevealed')).items).toMatchObject(said), 30_000);
    await scene.tell('west', 'StandbyReplayChanged', { delayMs: 1000 });
    expect(await bodyOf('/clusters/west/credentials')).not.toHaveProperty('sites');
  });

  it('do not call a former primary that still takes writes closed', async () => {
    await both();
    await scene.switchTo('west', 'shop');
    await scene.see('shop', {}, { condition: 'wrong-role', evidence: 'It accepts writes.' });
    expect((await bodyOf('/clusters/shop')).safety.writes.state).toBe('unknown');
  });
});

describe('a document with standbyOf', () => {
  it('creates a standby, and is exported without what the source decides', async () => {
    await scene.apply(SHOP);
    const west = { ...WEST, delay: '4h', allowlist: ['127.0.0.1/32'], window: { time: '05:00' }, maxLossBytes: '1MB' };
    expect(keysOf(await scene.apply(west))).toEqual([
      'deploy',
      expect.stringMatching(/^allowlist/),
      'window',
      'alternativeNames:db.example.com,west.example.com',
    ]);
    const { document } = await bodyOf('/clusters/west/document');
    expect(document).toMatchObject({ standbyOf: 'shop', delay: '4h', nodes: 2 });
    expect(['parameters', 'replication', 'users'].filter((field) => field in document)).toEqual([]);
    expect((await scene.apply({ ...document, name: 'north' })).refusals).toEqual([]);
  });

  it('is planned for a source that an earlier document of the request creates', async () => {
    const onHosts = { provider: 'ssh', nodes: 1, endpoint: 'nodes' };
    const [shop, west] = [
      { name: 'shop', engine: 'postgresql', ...onHosts },
      { name: 'west', standbyOf: 'shop' },
    ];
    expect((await scene.post({ clusters: [shop, west] })).body.items[1]).toMatchObject({ refusals: [], changes: [{ key: 'deploy', isEstimate: true }] });
    expect((await scene.post({ clusters: [west, shop] })).body.items[0].refusals).toMatchObject([{ code: 'unknown-source' }]);
    const circle = await scene.post({ clusters: [west, { name: 'shop', standbyOf: 'west' }] });
    expect(circle.body.items).toMatchObject([{ result: 'refused' }, { result: 'refused' }]);
  });

  it('tells the client to wait for a source that is being deployed', async () => {
    const { body } = await scene.send((await scene.compare(SHOP)).changes[0]);
    expect(await scene.compare(WEST)).toMatchObject({ result: 'refused', busyWith: body.operation.id });
  });

  it('is refused with what a standby cannot have', async () => {
    await scene.apply(SHOP);
    expect(await refusalsOf({ ...WEST, parameters: {}, replication: 'async' })).toEqual([
      'replication contradicting-fields',
      'parameters contradicting-fields',
    ]);
    expect(await refusalsOf({ ...WEST, standbyOf: 'west' })).toEqual(['standbyOf standby-of-itself']);
    expect(await refusalsOf({ ...WEST, engine: 'mysql' })).toEqual(['engine cannot-change']);
    expect(await refusalsOf({ ...WEST, version: 17 })).toEqual(['version standby-of-another-version']);
    expect(await refusalsOf({ ...WEST, delay: '1500ms' })).toEqual(['delay invalid-duration']);
    expect(await refusalsOf({ name: 'shop', delay: '1h' })).toEqual(['delay not-a-standby']);
    expect((await scene.post({ clusters: [{ ...WEST, delay: '8d' }] })).body.errors).toMatchObject([{ field: 'clusters.0.delay' }]);
  });

  it('shortens a delay only with consent, and never lets a stopped standby go on', async () => {
    await both({ ...WEST, delay: '1h' });
    expect(keysOf(await scene.apply({ ...WEST, delay: '2h' }))).toEqual(['delay:7200000']);
    expect((await scene.compare({ ...WEST, delay: 0 })).refusals).toMatchObject([{ field: 'delay', consent: 'data-loss' }]);
    expect(keysOf(await scene.apply({ ...WEST, delay: 0 }, ['data-loss']))).toEqual(['delay:0']);
    await scene.tell('west', 'StandbyReplayChanged', { delayMs: 1000, stopAt: '2026-01-01T00:00:00.000Z' });
    const { changes, notes } = await scene.apply({ ...WEST, delay: 0 });
    expect([Object.keys(changes[0].request.body), notes]).toEqual([['delayMs', 'planHash'], [expect.stringContaining('--resume')]]);
  });

  it('neither detaches nor attaches a cluster', async () => {
    await both();
    expect(await scene.compare({ name: 'west' })).toMatchObject({ result: 'unchanged', notes: [expect.stringContaining('stays one')] });
    await scene.apply({ name: 'other', engine: 'postgresql' });
    expect(await refusalsOf({ ...WEST, standbyOf: 'other' })).toEqual(['standbyOf cannot-change']);
    await scene.tell('west', 'StandbyPromoted', { standbys: [] });
    await scene.tell('shop', 'StandbyUnlinked', { standbyId: (await scene.stateOf('west')).id });
    expect(await refusalsOf(WEST)).toEqual(['standbyOf cannot-change']);
  });
});

describe('the documents after a switch of sites', () => {
  it('are unchanged and say who takes the writes, also with a moved DNS name and a third site', async () => {
    const [shop, west, late] = [
      { ...SHOP, dnsName: 'Shop.example.com.' },
      { ...WEST, delay: '1h' },
      { name: 'late', standbyOf: 'shop' },
    ];
    for (const each of [SHOP, west, late]) await scene.apply(each);
    await scene.tell('shop', 'EndpointChosen', { onNodes: { dnsName: 'shop.example.com' } });
    await scene.switchTo('west', 'shop');
    await scene.follow('late', 'west');
    const said = (text: string): object => ({ result: 'unchanged', refusals: [], notes: [expect.stringContaining(text)] });
    expect((await scene.post({ clusters: [shop, west, late] })).body.items).toMatchObject([
      said('shop is a standby of west'),
      said('west has taken the writes over'),
      said('late is a standby of west'),
    ]);
  });

  it('are unchanged as they were exported before, and leave the protection that came with the writes', async () => {
    await both();
    await scene.apply({ name: 'shop', terminationProtection: true });
    const clusters = [
      (await bodyOf('/clusters/shop/document')).document,
      { ...(await bodyOf('/clusters/west/document')).document, terminationProtection: false },
    ];
    await scene.switchTo('west', 'shop');
    expect((await scene.post({ clusters })).body.items).toMatchObject([{ result: 'unchanged' }, { result: 'unchanged' }]);
  });

  it('change neither the site that takes the writes by a standby’s document, nor its data by the former source’s', async () => {
    await both();
    const [stale] = (await scene.compare({ ...SHOP, terminationProtection: true })).changes;
    await scene.switchTo('west', 'shop');
    expectProblem(await scene.send(stale), 412, 'cluster-changed');
    expect(await refusalsOf({ ...WEST, nodes: 3 })).toEqual(['nodes sites-switched']);
    expect(await refusalsOf({ ...SHOP, parameters: {} })).toEqual(['parameters cluster-is-standby']);
    expect((await scene.compare({ ...SHOP, autoFailover: false })).refusals[0].detail).toContain('is a standby');
    expect(keysOf(await scene.apply({ name: 'west', parameters: { work_mem: '9MB' } }))).toEqual(['parameters:work_mem=9MB']);
    expect(await scene.compare({ name: 'shop', standbyOf: 'west' })).toMatchObject({ result: 'unchanged', notes: [] });
  });

  it('create no empty cluster in the place of a lost site that was deleted', async () => {
    await both();
    await scene.switchTo('west', 'shop');
    await scene.tell('west', 'StandbyUnlinked', { standbyId: (await scene.stateOf('shop')).id });
    await scene.tell('shop', 'ClusterDeleted');
    expect([await refusalsOf(SHOP), await refusalsOf(WEST)]).toEqual([['name sites-switched'], ['standbyOf cannot-change']]);
    expect((await scene.apply({ name: 'shop', standbyOf: 'west' })).result).toBe('create');
  });
});

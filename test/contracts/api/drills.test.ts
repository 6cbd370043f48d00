// Requests for drills, their recurrence in a window, and their report.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { afterAll, beforeAll, beforeEach, describe, expect, it, jest } from '@jest/globals';
import { HOUR_MS } from '@holdfast/domain/grammar';
import { runCommandLine } from '../../support/command-line.js';
import { expectProblem } from './api.harness.js';
import { join, tokenOf } from './api.people-support.js';
import { WindowScene } from './windows.scene.js';

const scene = new WindowScene();
const { post, put, get, items, inWindow } = scene;
beforeAll(() => scene.open(), 180_000);
beforeEach(() => scene.begin(), 60_000);
afterAll(() => scene.close(), 60_000);

const kinds = async (): Promise<string[]> => (await scene.accepted()).map(({ data }) => data.kind);
const finish = (): Promise<void> => scene.api.facts.succeeded(scene.clusterId);

describe('a drill', () => {
  const see = (condition: 'healthy' | 'replication-broken'): void => {
    const readingOf = ({ id }: { id: string }, at: number) => ({ nodeId: id, condition: at === 2 ? condition : 'healthy', evidence: '', since: '' }) as const;
    jest.spyOn(scene.api.dependencies.readModels, 'readingsOf').mockResolvedValue({ nodes: scene.nodes.map(readingOf) });
  };

  it('of any kind is refused on a cluster that is unhealthy or not watched', async () => {
    expectProblem(await post('/clusters/shop/drills/switchover'), 409, 'cluster-not-healthy');
    see('replication-broken');
    for (const drill of ['switchover', 'failover', 'restore']) expectProblem(await post(`/clusters/shop/drills/${drill}`), 409, 'cluster-not-healthy');
    see('healthy');
    expect((await post('/clusters/shop/drills/failover')).status).toBe(202);
  });

  it('recurs as a file says, after a reboot and once the cluster is healthy, and a refused one holds up no other', async () => {
    for (const body of [{ drills: ['reboot'] }, { drills: 'restore' }, { drillWeeks: 0 }])
      expectProblem(await put('/clusters/shop/window', body), 400, 'malformed-request');
    const script = await tokenOf(scene.api, scene.ana, { name: 'script', permissions: ['cluster.maintain', 'drill.switchover'] });
    expectProblem(await put('/clusters/shop/window', { drills: ['switchover', 'failover'] }, script), 403, 'forbidden');
    const window = { autoReboot: true, rebootWeeks: 52, drills: ['restore', 'Failover', 'switchover'], drillWeeks: 2 };
    await put('/clusters/shop/window', (await post('/comparisons', { clusters: [{ name: 'shop', window }] })).body.items[0].changes[0].request.body);
    expect((await get('/clusters/shop/document')).document.window).toMatchObject({ drills: ['switchover', 'failover', 'restore'], drillWeeks: 2 });
    see('healthy');
    await inWindow();
    await finish();
    see('replication-broken');
    await inWindow(2);
    expect(await kinds()).toEqual(['reboot-cluster']);
    see('healthy');
    for (const minutes of [3, 4]) await inWindow(minutes).then(finish);
    await inWindow(5);
    await inWindow(1, 1);
    expect(await kinds()).toEqual(['reboot-cluster', 'drill-switchover', 'drill-failover']);
    expect((await items()).at(-1)).toMatchObject({ kind: 'drill-restore', origin: 'auto-drill', state: 'refused', cause: expect.stringContaining('backup') });
    await inWindow(1, 2);
    expect((await kinds()).slice(3)).toEqual(['drill-switchover']);
  });

  it('is reported only to those who may read the audit, for a period that has begun', async () => {
    expectProblem(await scene.api.get('/clusters/shop/availability', await join(scene.api, scene.project, 'vera', 'viewer')), 403, 'forbidden');
    expectProblem(await scene.api.get('/clusters/shop/availability?since=2099-01-01T00:00:00Z', scene.ana), 422, 'empty-period');
    expectProblem(await scene.api.get('/clusters/shop/availability?since=soon', scene.ana), 400, 'malformed-request');
    const { wasDeployed, availability } = await get('/clusters/shop/availability?until=2020-01-01T00:00:00Z');
    expect([wasDeployed, availability]).toEqual([false, undefined]);
  });

  it('is reported without the time that a recovery of Holdfast has lost', async () => {
    await scene.at(scene.nowMs + HOUR_MS);
    await scene.recover();
    const { since, until, unknown, unknownMs, availability } = await get('/clusters/shop/availability');
    expect(unknown).toMatchObject([{ from: since, durationMs: unknownMs, events: [{ type: 'ControlPlaneRecovered' }] }]);
    expect([unknownMs >= HOUR_MS, unknown[0].to <= until, availability]).toEqual([true, true, 1]);
    const lost = await get(`/clusters/shop/availability?since=${new Date(scene.nowMs - HOUR_MS / 2).toISOString()}&until=${unknown[0].to}`);
    expect([lost.unknownMs > 0, lost.availability]).toEqual([true, undefined]);
  });
});

it('the command line names the drills that there are, and shows the events that a report names', async () => {
  const home = mkdtempSync(`${tmpdir()}/holdfast-drills-`);
  writeFileSync(`${home}/admin-token`, scene.api.token);
  await scene.api.app.listen(0, '127.0.0.1');
  const env = { HOLDFAST_HOME: home, HOLDFAST_API_URL: await scene.api.app.getUrl() };
  const run = (line: string) => runCommandLine(env, '--project', scene.project, ...line.split(' '));
  try {
    await scene.api.facts.append(scene.clusterId, { type: 'ClusterStopped', data: { clusterId: scene.clusterId } });
    await scene.at(scene.nowMs + HOUR_MS);
    await scene.recover();
    expect((await run('drills report shop')).out).toMatch(/^Unknown +\d.*leave out/m);
    await scene.at(scene.nowMs + HOUR_MS);
    const [, version, stream] = /ClusterStopped, version (\d+) of (\S+)/.exec((await run('drills report shop')).out) ?? [];
    expect((await run(`facts ${stream}`)).out).toMatch(new RegExp(`\tClusterStopped\t.*\t${version}$`, 'm'));
    expect((await run('clusters window set shop --drills switch')).err).toContain('switchover, failover, restore, or off');
  } finally {
    rmSync(home, { recursive: true });
  }
});

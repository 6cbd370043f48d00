// What a live list of clusters needs: rows by id, and events for changes of health that are not facts.
import { NodeSamples } from '@holdfast/infra/read-models';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { SseReader } from '../../support/sse-reader.js';
import { ApiHarness } from './api.harness.js';
import { bearer, inProject } from './api.people-support.js';

let api: ApiHarness;
let ours: string;
let theirs: string;

const deploy = async (name: string, headers: Record<string, string> = {}): Promise<string> => {
  const { id } = (await api.post('/clusters', { name, engine: 'postgresql', version: '18', nodes: 2 }, headers)).body.operation.cluster;
  await api.facts.deployed(id);
  return id;
};

beforeAll(async () => {
  api = await ApiHarness.open();
  api.project();
  await api.app.listen({ host: '127.0.0.1', port: 0 });
  await api.post('/projects', { name: 'other' });
  theirs = await deploy('theirs', inProject('other'));
  await deploy('unasked');
  ours = await deploy('ours');
  await api.getSeen(`/clusters?minPosition=${(await api.get('/clusters/ours')).body.position}`);
}, 60_000);
afterAll(() => api.close());

describe('a live list of clusters', () => {
  it('gets the rows that it asks for by id, with their nodes, and none of another project', async () => {
    const { items } = (await api.get(`/clusters?ids=${ours},${theirs},nonsense`)).body;
    expect(items).toMatchObject([{ id: ours, health: 'unknown', evidence: expect.stringContaining('not been checked'), nodes: [{ role: 'primary', condition: 'unknown' }, { role: 'replica' }] }]);
  });

  it('is told when a cluster loses its watcher and gets one again, but not of another project', async () => {
    const reader = await SseReader.open(`${await api.app.getUrl()}/v1/events?health=true`, { authorization: `Bearer ${api.token}` });
    const told = [{ type: 'health', data: JSON.stringify({ clusterIds: [ours] }) }];
    await api.store.pool.query(`insert into node_health.leases (cluster_id, worker, until) select unnest($1::text[]), 'gone', now()`, [[ours, theirs]]);
    expect(await reader.take(1)).toMatchObject(told);
    await api.store.pool.query(`update node_health.leases set until = now() + interval '1 hour'`);
    expect(await reader.take(1)).toMatchObject(told);
    await api.request('PUT', '/clusters/ours/settings', { terminationProtection: true });
    expect(await reader.take(1)).toMatchObject([{ type: 'SettingsChanged' }]);
    await reader.close();
  });

  it('is told of new samples, and gets the worst lag, unless that of a replica is unknown or the token may not see it', async () => {
    const { id: clusterId } = (await api.post('/clusters', { name: 'three', engine: 'postgresql', version: '18', nodes: 3 })).body.operation.cluster;
    const { nodes } = await api.facts.deployed(clusterId);
    const reader = await SseReader.open(`${await api.app.getUrl()}/v1/events?health=true&types=TokenRevoked`, { authorization: `Bearer ${api.token}` });
    const lags = (node: number, lagSeconds: number, inMs: number) => new NodeSamples(api.store.pool).save([{ clusterId, nodeId: nodes[node]!.id, at: new Date(Date.now() + inMs).toISOString(), values: { lagSeconds } }]);
    const figures = async (headers = {}) => (await api.get(`/cluster-figures?ids=${clusterId},${theirs},nonsense`, headers)).body.items;
    await lags(1, 40, -300_000);
    expect(await reader.take(1)).toMatchObject([{ type: 'sampled' }]);
    await reader.close();
    // Ahead of the clock, so that they stay fresh on a slow computer.
    await lags(1, 7, 60_000);
    expect(await figures()).toEqual([{ id: clusterId, perMonthMicroUsd: 0, backups: {}, lag: { unit: 'seconds', now: null, series: expect.arrayContaining([40, null]) } }]);
    await lags(2, 1, 60_000);
    expect(await figures()).toMatchObject([{ lag: { now: 7 } }]);
    expect(await figures(bearer((await api.newToken({ permissions: ['cluster.read'] })).token))).toEqual([{ id: clusterId, perMonthMicroUsd: 0 }]);
  });
});

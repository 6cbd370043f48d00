import { expect, it } from '@jest/globals';
import { existing, servingCluster } from '../../../../../domain/src/cluster/cluster.test-support.js';
import { SOONER_MS, UpdateWatch, type UpdateWatchParts } from './update-watch.js';

it('checks other clusters while a node stalls, and does not ask that node again', async () => {
  const model = existing(...servingCluster());
  const clusters = ['stalling', 'sound'].map((id) => ({ ...model, id, nodes: [{ ...model.nodes[0], id }] }));
  const asked: string[] = [];
  const get = (id: string): Promise<object> => {
    asked.push(id);
    return id === 'stalling' ? new Promise(() => undefined) : Promise.resolve({});
  };
  const now = new Date(0);
  const reports = { of: async () => [], expire: async () => undefined };
  const parts = { clusters: () => clusters, providers: { [model.provider]: { get } }, clock: { now: () => now }, reports };
  const watch = new UpdateWatch(parts as unknown as UpdateWatchParts, 1);
  for (const ms of [0, SOONER_MS, SOONER_MS + 60_000]) {
    now.setTime(ms);
    await watch.checkMachines(new AbortController().signal);
  }
  expect(asked).toEqual(['stalling', 'sound']);
});

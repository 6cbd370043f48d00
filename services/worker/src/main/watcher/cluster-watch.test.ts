import { describe, expect, it } from '@jest/globals';
import type { ExistingCluster } from '@holdfast/domain';
import { CLUSTER_ID, existing, servingCluster } from '../../../../../domain/src/cluster/cluster.test-support.js';
import { ClusterWatch, type WatchParts } from './cluster-watch.js';

const machineId = `${CLUSTER_ID}-endpoint`;
const cluster: ExistingCluster = { ...existing(...servingCluster()), provider: 'ssh', nodes: [], endpoint: { machineId, address: '127.0.0.1', readWritePort: 1, readOnlyPort: 2, readOnlyNodeIds: [] } };

/** What is said of an endpoint that has answered another worker, and is silent about leases for this one. */
const conditionOf = async (metrics: () => Promise<unknown>): Promise<unknown> => {
  const ending = new AbortController();
  let last: unknown;
  const readings = {
    kept: async () => [{ nodeId: machineId, condition: 'healthy', evidence: '', since: new Date(0).toISOString(), announced: 'healthy' }],
    save: async (_: string, __: string, [{ condition }]: [{ condition: string }]) => {
      last = condition;
      if (condition !== 'healthy') ending.abort();
      return false;
    },
  };
  const parts = { readings, providers: { ssh: { get: async () => ({ metrics }) } }, clock: { now: () => new Date() }, stoodStillSince: () => false, direct: { stop: async () => undefined }, logger: { warn: () => undefined } };
  await new ClusterWatch(parts as unknown as WatchParts, CLUSTER_ID, () => cluster).run(ending.signal);
  return last;
};

describe('an endpoint that cannot be asked about leases from here', () => {
  it('is lost only where its machine does not answer its provider either', async () => {
    expect(await Promise.all([conditionOf(async () => ({})), conditionOf(() => Promise.reject(new Error('It is off.'))), conditionOf(() => new Promise(() => undefined))])).toEqual(['unknown', 'unreachable', 'unreachable']);
  }, 60_000);
});

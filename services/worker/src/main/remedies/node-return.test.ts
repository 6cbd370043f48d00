import { expect, it, jest } from '@jest/globals';
import { ADDITION, REPAIR, type NodeReading } from '@holdfast/domain';
import { existing, servingCluster } from '../../../../../domain/src/cluster/cluster.test-support.js';
import { NodeReturn } from './node-return.js';

it.each([
  ['at once if a repair took the lock first', [REPAIR], 2],
  ['only after a pause if it was cancelled', [ADDITION, REPAIR], 1],
])('repeats an addition %s', async (_, kinds, requests) => {
  const cluster = { ...existing(...servingCluster()), borrowing: { nodes: 4, servers: [] } };
  const readings = cluster.nodes.map(({ id }) => ({ nodeId: id, condition: 'healthy' }) as NodeReading);
  const accept = jest.fn(() => Promise.resolve());
  const returning = new NodeReturn({ logger: { warn: jest.fn() } }, accept);
  const busy = kinds.map((kind) => ({ ...cluster, busyWith: { operationId: kind, kind } }));
  for (const state of [cluster, ...busy, cluster]) await returning.beginIfDue(state, readings, new Date(1_000));
  expect(accept).toHaveBeenCalledTimes(requests);
});

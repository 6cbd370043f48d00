import { expect, it } from '@jest/globals';
import type { NodeReading } from '@holdfast/domain';
import { CLUSTER_ID, existing, node, servingCluster } from '../../../../../domain/src/cluster/cluster.test-support.js';
import { Remedy } from './remedy.js';

it('a fault does not wait out the pause after a repair that left a request unfulfilled', () => {
  const cluster = existing(...servingCluster(), { type: 'RepairRequested', data: { clusterId: CLUSTER_ID, cause: 'a worker was late' } });
  const remedy = new Remedy('repair-cluster', () => ({}), { min: 300_000, max: 600_000 });
  const due = (condition: NodeReading['condition'], atMs: number) =>
    remedy.due(cluster, [{ nodeId: node(1).nodeId, condition, evidence: '', since: '' }], new Date(atMs));
  expect(due('healthy', 1_000)).toEqual({});
  remedy.begun(new Date(1_000));
  expect([due('healthy', 2_000), due('closed', 3_000)]).toEqual([undefined, {}]);
  remedy.begun(new Date(3_000));
  expect(due('closed', 4_000)).toBeUndefined();
});

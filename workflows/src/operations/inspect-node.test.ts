import type { ClusterNode } from '@holdfast/domain';
import { CLUSTER_ID, clusterFor, existing, KEPT, node } from '../../../domain/src/cluster/cluster.test-support.js';
import { planOperation } from './index.js';

const { nodeId } = node(2);

it.each<[string, string, Partial<ClusterNode>, string]>([
  ['inspect-node', 'nothing-kept', { kept: undefined }, 'postgresql'],
  ['inspect-node', 'not-rejoined', { status: 'fenced' }, 'postgresql'],
  ['inspect-node', 'only-log-kept', { kept: { ...KEPT, contents: 'log' } }, 'postgresql'],
  ['inspect-node', 'already-inspected', { inspectionPort: 5452 }, 'postgresql'],
  ['inspect-node', 'node-is-primary', { role: 'primary' }, 'postgresql'],
  ['inspect-node', 'not-supported', {}, 'valkey'],
  ['end-inspection', 'nothing-kept', { kept: undefined }, 'postgresql'],
  ['stop-cluster', 'inspection-runs', { inspectionPort: 5452 }, 'postgresql'],
])('%s is refused with %s', (kind, code, change, engine) => {
  const cluster = existing(...clusterFor('inspect-node'));
  const nodes = cluster.nodes.map((each) => (each.id === nodeId ? { ...each, ...change } : each));
  const input = kind === 'stop-cluster' ? { confirm: cluster.name } : { nodeId };
  expect(planOperation({ ...cluster, engine, nodes }, { kind, input }, { clusterId: CLUSTER_ID, generation: 1, offer: { engineVersions: [] } })).toMatchObject({ refusal: { code } });
});

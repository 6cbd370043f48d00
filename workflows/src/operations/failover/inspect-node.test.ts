import type { ClusterNode } from '@holdfast/domain';
import { CLUSTER_ID, clusterFor, existing, KEPT, node } from '../../../../domain/src/cluster/cluster.test-support.js';
import { planOperation } from '../index.js';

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

describe('with a replica under inspection', () => {
  const cluster = existing(...clusterFor('end-inspection'));
  const plan = (kind: string, input: Record<string, unknown>, change: object = {}) =>
    planOperation({ ...cluster, ...change }, { kind, input }, { clusterId: CLUSTER_ID, generation: 1, offer: { engineVersions: [] } });
  const refused = { refusal: { code: 'inspection-runs' } };

  it('its promotion is refused', () => {
    expect(plan('promote-node', { nodeId, confirm: node(2).name })).toMatchObject(refused);
  });
  it.each(['drain-node', 'reboot-node'])('%s of the primary takes another replica, or is refused', (kind) => {
    const input = { nodeId: node(1).nodeId };
    expect(JSON.stringify(plan(kind, input))).toContain(`Make ${node(3).name} the primary.`);
    expect(plan(kind, input, { nodes: cluster.nodes.slice(0, 2) })).toMatchObject(refused);
  });
  it.each(['sync', 'async'])('a failover is planned (%s), and says that unlogged tables are emptied', (replication) => {
    expect(JSON.stringify(plan('fail-over-cluster', { confirm: cluster.name }, { replication }))).toContain('rows of unlogged tables');
  });
});

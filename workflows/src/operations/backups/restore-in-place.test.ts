import type { ClusterEvent } from '@holdfast/domain';
import { CLUSTER_ID, clusterFor, existing, servingCluster } from '../../../../domain/src/cluster/cluster.test-support.js';
import { planOperation } from '../index.js';

const SWAPPED = clusterFor('revert-restore');
const plan = (kind: string, history: ClusterEvent[], input = {}) =>
  planOperation(existing(...history), { kind, input: { confirm: 'orders', backup: 'b-1', backupAt: '2027-01-01T03:00:00.000Z', ...input } }, { clusterId: CLUSTER_ID, generation: 1, offer: { engineVersions: [] } });

it.each<[string, string, ClusterEvent[]]>([
  ['restore-in-place', 'no-endpoint', servingCluster({ mode: 'sharded', nodes: 6 })],
  ['restore-in-place', 'restore-not-accepted', SWAPPED],
  ['restore-in-place', 'inspection-runs', clusterFor('end-inspection')],
  ['restore-in-place', 'cluster-stopped', clusterFor('start-cluster')],
  ['revert-restore', 'nothing-aside', SWAPPED.slice(0, -1)],
  ['accept-restore', 'termination-protected', [...SWAPPED, { type: 'SettingsChanged', data: { clusterId: CLUSTER_ID, terminationProtection: true } }]],
  ['accept-restore', 'nothing-aside', servingCluster()],
  ['delete-cluster', 'restore-not-accepted', SWAPPED],
])('%s is refused with %s', (kind, code, history) => expect(plan(kind, history)).toMatchObject({ refusal: { code } }));

it.each(['noBackup', 'skipLastBackup'])('a deletion with %s destroys the nodes aside, too', (option) => expect(plan('delete-cluster', SWAPPED, { [option]: true })).toHaveProperty('plan.nodesTouched.length', 6));

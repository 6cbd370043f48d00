import type { ExistingCluster } from '@holdfast/domain';
import { CLUSTER_ID, clusterFor, existing } from '../../../../domain/src/cluster/cluster.test-support.js';
import { planOperation } from '../index.js';

const after = (kind: string): ExistingCluster => existing(...clusterFor(kind, { provider: 'ssh', region: 'own' }));
const READY = after('release-cluster');

it.each<[string, ExistingCluster]>([
  ['your own servers', { ...READY, provider: 'docker' }],
  ['cannot be released', { ...READY, engine: 'opensearch', mode: 'multi-primary' }],
  ['termination protection', { ...READY, terminationProtection: true }],
  ['was released', { ...READY, status: 'deleted', released: [] }],
  ['clusters repair', { ...READY, unconfirmed: true }],
  ['clusters start', after('start-cluster')],
  ['backups accept', after('accept-restore')],
  ['nodes undrain', after('undrain-node')],
  ['nodes end-inspection', after('end-inspection')],
  ['credentials retire', after('retire-credentials')],
  ['migrations finish', after('finish-migration')],
  ['upgrade', after('finish-upgrade')],
])('a release is refused with the words "%s"', (words, cluster) => {
  const context = { clusterId: CLUSTER_ID, generation: 1, offer: { engineVersions: [] } };
  const result = planOperation(cluster, { kind: 'release-cluster', input: { confirm: 'orders' } }, context);
  expect(result).toMatchObject({ refusal: { detail: expect.stringContaining(words) } });
});

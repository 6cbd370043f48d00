import { NO_BACKUPS, type ExistingCluster } from '@holdfast/domain';
import { CLUSTER_ID, clusterFor, existing } from '../../../../domain/src/cluster/cluster.test-support.js';
import { operationNamed, planOperation } from '../index.js';

const after = (kind: string): ExistingCluster => existing(...clusterFor(kind, { provider: 'ssh', region: 'own' }));
const READY = after('release-cluster');

const withQuorum = (quorum: 'excluded' | 'unknown', replication: ExistingCluster['replication'] = 'sync'): ExistingCluster => ({
  ...READY,
  replication,
  nodes: READY.nodes.map((node) => (node.role === 'replica' ? { ...node, quorum } : node)),
});

const planRelease = (cluster: ExistingCluster): unknown =>
  planOperation(cluster, { kind: 'release-cluster', input: { confirm: 'orders' } }, { clusterId: CLUSTER_ID, generation: 1, offer: { engineVersions: [] } });

it.each<[string, ExistingCluster]>([
  ['your own servers', { ...READY, provider: 'docker' }],
  ['cannot be released', { ...READY, engine: 'opensearch', mode: 'multi-primary' }],
  ['termination protection', { ...READY, terminationProtection: true }],
  ['was released', { ...READY, status: 'deleted', released: [] }],
  ['clusters repair', { ...READY, unconfirmed: true }],
  ['No replica has caught up', { ...READY, replication: 'sync', hasSoleCopy: true }],
  ['acknowledge commits', withQuorum('excluded')],
  ['admitted it again', withQuorum('unknown')],
  ['clusters start', after('start-cluster')],
  ['backups accept', after('accept-restore')],
  ['nodes undrain', after('undrain-node')],
  ['nodes end-inspection', after('end-inspection')],
  ['credentials retire', after('retire-credentials')],
  ['migrations finish', after('finish-migration')],
  ['upgrade', after('finish-upgrade')],
])('a release is refused with the words "%s"', (words, cluster) => {
  expect(planRelease(cluster)).toMatchObject({ refusal: { detail: expect.stringContaining(words) } });
});

it('an exclusion from the time when replication was synchronous does not prevent a release', () => {
  expect(planRelease(withQuorum('unknown', 'async'))).not.toHaveProperty('refusal');
});

it('a release waits until a comparison of rows is discarded, which nobody could do afterwards', () => {
  const resolve = (backups: object) =>
    operationNamed('release-cluster').withBackups?.({}, { cluster: READY, backups: { ...NO_BACKUPS, ...backups }, reading: {}, now: new Date() });
  expect(resolve({ rows: { id: 'r-1' } })?.refusal).toMatchObject({ code: 'not-releasable', detail: expect.stringContaining('rows discard orders') });
  expect(resolve({})).toEqual({ input: {} });
});

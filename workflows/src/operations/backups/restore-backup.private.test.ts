import { deploymentLike, NO_BACKUPS, PRIVATE_RANGES, type Backup, type DeployClusterInput, type Repository } from '@holdfast/domain';
import { CLUSTER_ID, clusterFor, existing, servingCluster } from '../../../../domain/src/cluster/cluster.test-support.js';
import { fixedFieldRefusals } from '../comparison/deployment.js';
import { exportCluster } from '../comparison/index.js';
import { operationNamed, planOperation } from '../index.js';

const CONTEXT = { clusterId: CLUSTER_ID, generation: 1, offer: { engineVersions: [] } };
const ON_CLOUD = { provider: 'hetzner', region: 'fsn1' };
const PRIVATE = existing(...servingCluster({ ...ON_CLOUD, private: true, allowlist: ['10.210.0.0/24'] }));
const PUBLIC = existing(...servingCluster({ ...ON_CLOUD, allowlist: ['203.0.113.5'] }));
const shape = { version: PRIVATE.version, mode: PRIVATE.mode, nodes: 3, supportLevel: 1 };
const backup = { id: 'b-1', origin: 'last', shape, parts: [{ objects: [], consistentAt: '2027-01-01T00:00:00.000Z', details: {} }] } as unknown as Backup;

const repositories = [{ id: 'r-1', location: { kind: 's3', url: 's3://backups' } }] as unknown as Repository[];

const copyOf = (kind: string, cluster: typeof PRIVATE, asked: object = {}): DeployClusterInput => {
  const subject = { cluster, backups: { ...NO_BACKUPS, repositories, backups: [backup] }, reading: {}, now: new Date('2027-01-02T00:00:00Z') };
  return (operationNamed(kind).withBackups?.({ name: 'copy', ...asked }, subject) as { input: DeployClusterInput }).input;
};

it.each([
  ['restore-backup', PRIVATE],
  ['clone-cluster', PRIVATE],
  ['undelete-cluster', { ...PRIVATE, status: 'deleted' as const }],
])('%s of a private cluster is private, also on another cloud', (kind, cluster) => {
  for (const asked of [{}, { provider: 'aws' }]) expect(copyOf(kind, cluster, asked)).toMatchObject({ private: true, allowlist: ['10.210.0.0/24'] });
});

it('makes a private copy of a public cluster, without its public clients', () => {
  const mixed = { ...PUBLIC, allowlist: ['203.0.113.5', '10.1.0.0/16'] };
  expect(copyOf('clone-cluster', mixed, { private: true })).toMatchObject({ private: true, allowlist: ['10.1.0.0/16'] });
  expect(copyOf('clone-cluster', { ...PUBLIC, allowlist: undefined }, { private: true })).toMatchObject({ private: true, allowlist: PRIVATE_RANGES });
  expect(copyOf('clone-cluster', PUBLIC)).not.toHaveProperty('private');
});

it.each([
  [['203.0.113.5'], { private: true }],
  [['203.0.113.5', '2000::/3'], { allow: ['198.51.100.9'] }],
  [['16.0.0.0/4'], { allow: ['16.0.0.1', '198.51.100.9'] }],
])('lets no copy of a cluster that admits %j admit others by %j', (allowlist, asked) => {
  expect(copyOf('clone-cluster', { ...PUBLIC, allowlist }, asked)).toBeUndefined();
  expect(copyOf('clone-cluster', { ...PUBLIC, allowlist: ['16.0.0.0/4'] }, { allow: ['16.0.0.1'] })).toMatchObject({ allowlist: ['16.0.0.1'] });
});

it('keeps only the allowlist on a provider that is no cloud', () => {
  const copy = copyOf('restore-backup', PRIVATE, { provider: 'ssh' });
  expect([copy.private, copy.allowlist]).toEqual([undefined, ['10.210.0.0/24']]);
});

it('takes a migration only one way, since its source cannot connect to it', () => {
  const cutOver = (engine: object, input: object) =>
    planOperation(existing(...clusterFor('cut-over-migration', { ...engine, private: true })), { kind: 'cut-over-migration', input }, CONTEXT);
  expect(cutOver({}, { confirm: 'orders' })).toMatchObject({ refusal: { code: 'cluster-is-private' } });
  expect(cutOver({}, { confirm: 'orders', oneWay: true })).toMatchObject({ planned: true });
  expect(cutOver({ engine: 'mariadb', version: '10.11' }, { confirm: 'orders' })).toMatchObject({ planned: true });
});

it('is private in a backup’s manifest and in its document, which cannot change that', () => {
  expect(deploymentLike(PRIVATE, backup)).toMatchObject({ private: true });
  expect(exportCluster({ cluster: PRIVATE, backups: NO_BACKUPS }, {}).document).toMatchObject({ private: true });
  const refusals = (cluster: typeof PRIVATE) => fixedFieldRefusals({ name: 'orders', private: false }, cluster, {});
  expect([refusals(PRIVATE), refusals(PUBLIC)]).toMatchObject([[{ field: 'private', code: 'cannot-change' }], []]);
});

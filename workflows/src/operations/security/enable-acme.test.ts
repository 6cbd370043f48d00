import type { ClusterEvent } from '@holdfast/domain';
import { CLUSTER_ID, clusterFor, existing, PUBLIC_CERTIFICATE, servingCluster } from '../../../../domain/src/cluster/cluster.test-support.js';
import { planOperation } from '../index.js';

const CONTEXT = { clusterId: CLUSTER_ID, generation: 1, offer: { engineVersions: [] } };
const POOL: ClusterEvent = { type: 'PoolOpened', data: { clusterId: CLUSTER_ID, port: 6432 } };
const PUBLIC: ClusterEvent = { type: 'PoolOpened', data: { clusterId: CLUSTER_ID, port: 6432, publicCertificate: PUBLIC_CERTIFICATE } };
const NAMED: ClusterEvent = { type: 'EndpointChosen', data: { clusterId: CLUSTER_ID, onNodes: { dnsName: PUBLIC_CERTIFICATE.name } } };

const plan = (kind: string, history: ClusterEvent[], input: object = {}) =>
  planOperation(existing(...history), { kind, input: { confirm: 'orders', ...input } }, CONTEXT);
const stepsOf = (...asked: Parameters<typeof plan>): string[] => {
  const result = plan(...asked);
  if (!result.planned) throw new Error(result.refusal.detail);
  return result.plan.steps.map(({ name }) => name);
};

it.each([
  ['no-public-certificate', 'enable-acme', [...servingCluster({ engine: 'mariadb', version: '10.11' }), NAMED]],
  ['no-dns-name', 'enable-acme', [...servingCluster(), POOL]],
  ['no-pool', 'enable-acme', [...servingCluster(), NAMED]],
  ['no-public-certificate', 'disable-acme', [...servingCluster(), NAMED, POOL]],
])('refuses with %s: %s', (code, kind, history) => {
  expect(plan(kind, history)).toMatchObject({ planned: false, refusal: { code } });
});

it('orders for a new name before anything else changes, and only for a pool that has a public certificate', () => {
  const renaming = (pool: ClusterEvent) => stepsOf('move-endpoint', [...clusterFor('move-endpoint'), pool], { dnsName: 'other.db.test' });
  expect(renaming(PUBLIC)[0]).toBe('order-certificate');
  expect(renaming(POOL)).not.toContain('order-certificate');
});

it('destroys the key with the pool', () => {
  expect([PUBLIC, POOL].map((pool) => stepsOf('disable-pool', [...servingCluster(), pool]).includes('destroy-key'))).toEqual([true, false]);
});

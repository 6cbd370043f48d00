import type { ClusterEvent, DeployClusterInput } from '@holdfast/domain';
import { CLUSTER_ID, existing, MIGRATION, servingCluster } from '../../../../domain/src/cluster/cluster.test-support.js';
import { planOperation } from '../index.js';

const refusalOf = (kind: string, input: object, later: readonly ClusterEvent[] = [], shape: Partial<DeployClusterInput> = {}): string | undefined => {
  const context = { clusterId: CLUSTER_ID, generation: 1, offer: { engineVersions: [] } };
  const result = planOperation(existing(...servingCluster(shape), ...later), { kind, input }, context);
  return result.planned ? undefined : result.refusal.code;
};

const SALES = { database: 'sales', user: 'sales', confirm: 'sales' };

it.each(['create-database', 'drop-database', 'create-user', 'drop-user', 'reset-user-password'])('%s needs an SQL engine, and no migration', (kind) => {
  expect(refusalOf(kind, SALES)).toBeUndefined();
  expect(refusalOf(kind, SALES, [], { engine: 'valkey', version: '9' })).toBe('not-an-sql-engine');
  expect(refusalOf(kind, SALES, MIGRATION.slice(0, 3))).toBe('migration-running');
});

it.each(['drop-database', 'drop-user'])('%s is confirmed with that name, not the cluster’s', (kind) => {
  expect(refusalOf(kind, { ...SALES, confirm: 'orders' })).toBe('wrong-confirmation');
});

it('keeps a database whose changes are captured', () => {
  const capturing = (database: string): ClusterEvent[] => [
    { type: 'ChangeCaptureEnabled', data: { clusterId: CLUSTER_ID, reference: 'capture', publications: [{ database, name: 'all' }], slots: [] } },
  ];
  expect(['sales', 'app'].map((database) => refusalOf('drop-database', SALES, capturing(database)))).toEqual(['database-in-use', undefined]);
});

it.each(['drop-database', 'drop-user'])('%s has an undo that records what is gone', (kind) => {
  const result = planOperation(existing(...servingCluster()), { kind, input: SALES }, { clusterId: CLUSTER_ID, generation: 1, offer: { engineVersions: [] } });
  expect(result.planned && result.plan.steps[1]?.undo).toEqual({ how: expect.stringContaining('Record the drop') });
});

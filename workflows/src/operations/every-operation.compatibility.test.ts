// Requests that worked keep working, and stored plans keep their course.
import { expect, it } from '@jest/globals';
import { clusterToPlan, NO_BACKUPS, type Backup, type OperationPlan, type Repository } from '@holdfast/domain';
import { CLUSTER_ID, existing, node, servingCluster } from '../../../domain/src/cluster/cluster.test-support.js';
import { givenOf, operationNamed, readRunbook } from './index.js';

const cluster = existing(...servingCluster());

it.each(['restore-backup', 'restore-in-place'])('%s warns of a backup that has never passed its verification', (kind) => {
  const backup = (day: number, proof?: object) => {
    const parts = [{ objects: [], consistentAt: `2027-01-0${day}T00:00:00.000Z`, details: {} }];
    return { id: `b-${day}`, repositoryId: 'r', shape: { ...cluster, nodes: 3 }, parts, proof } as unknown as Backup;
  };
  const [good, suspect, operation] = [backup(1), backup(2, { outcome: 'failed', isSuspect: true }), operationNamed(kind)];
  const warningWith = (...backups: Backup[]) => {
    const subject = { cluster, backups: { ...NO_BACKUPS, backups, repositories: [{ id: 'r' } as Repository] }, reading: {}, now: new Date('2027-01-03') };
    const { input } = operation.withBackups!({ name: 'copy' }, subject) as { input: object };
    const shape = clusterToPlan(cluster, { kind, input }, { clusterId: CLUSTER_ID, generation: 1, offer: { engineVersions: [] } });
    return readRunbook(operation, givenOf(operation, shape, input)).summary.warnings?.find((each) => each.includes('failed its verification'));
  };
  expect([warningWith(good), warningWith(suspect)]).toEqual([undefined, expect.stringContaining('b-2')]);
  expect(warningWith(good, suspect)).toContain('--backup b-1');
});

it('a removal passes over a lost primary only if its plan says so, since its history may show that it waited', () => {
  const operation = operationNamed('remove-node');
  const stepWith = (plan?: object) =>
    readRunbook(operation, givenOf(operation, cluster, { nodeId: node(2).nodeId }, plan as OperationPlan)).steps.find(
      ({ planned }) => planned.name === 'release-replica',
    )!;
  expect([stepWith().planned, { name: 'release-replica' }].map((planned) => stepWith({ steps: [planned] }).skippable)).toEqual([true, false]);
});

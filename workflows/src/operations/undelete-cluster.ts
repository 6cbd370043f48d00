import type { DeployClusterInput } from '@holdfast/domain';
import { operation } from '../lib/operation.js';
import { conflict } from '../lib/plan-operation.js';
import { deployCluster } from './deploy-cluster.js';
import { deploymentFrom, refuseDeployment } from './restore-backup.js';

/** Restores the newest data of a deleted cluster on new machines, under its name. When it fails the backups stay, and it can be tried again. */
export const undeleteCluster = operation<Record<never, never>, DeployClusterInput>({
  name: 'undelete-cluster',
  summary: 'Brings a deleted cluster back with its name, topology, passwords and backup schedules.',
  route: 'POST /v1/clusters/{cluster}/undelete',
  permission: 'cluster.undelete',
  furtherPermission: () => 'cluster.create',
  command: 'clusters undelete <cluster>',
  examples: ['shop', 'shop --plan-only'],
  confirm: false,
  input: {},
  withBackups: (_, subject) => {
    const { name, status } = subject.cluster;
    if (status === 'deleted') return deploymentFrom(subject, { name }, true);
    return { refusal: conflict('name-in-use', `Cluster ${name} is not deleted. For an earlier cluster of this name, find its id with ./holdfast clusters list --deleted, and run ./holdfast backups restore ID --name OTHER.`) };
  },
  refuse: refuseDeployment,
  runbook: (given) => {
    const { warnings = [], ...summary } = deployCluster.runbook(given);
    return { ...summary, warnings: [...warnings, 'Its addresses are new, its users are app and admin even after a rotation, and it has no pool. Its new backups need a new recovery file.'] };
  },
});

import { releasedText, retentionStep, type BackupSubject, type DeployClusterInput } from '@holdfast/domain';
import { BUCKET_FIELDS, requireWholeKey } from '../shared/fields/bucket-fields.js';
import { CLOUD_FIELDS } from '../shared/fields/cloud-fields.js';
import { DECLINED, NO_BACKUPS_FIELD } from '../shared/default-backups.js';
import { operation } from '../../lib/operation.js';
import { conflict } from '../../lib/plan-operation.js';
import { PLACEMENT_FIELDS } from '../shared/fields/placement-fields.js';
import { ENDPOINT_FIELDS } from '../shared/fields/endpoint-choice.js';
import { STRICTER_FIELDS } from '../shared/fields/stricter-copy.js';
import { deploymentFrom, FROM_SECOND, refuseDeployment, restoreBackup } from './restore-backup.js';

const INPUT = {
  noBackups: { ...NO_BACKUPS_FIELD, description: 'Schedule no backups, not even its previous ones.' },
  ...FROM_SECOND,
  ...ENDPOINT_FIELDS,
  ...PLACEMENT_FIELDS,
  ...CLOUD_FIELDS,
  ...BUCKET_FIELDS,
  ...STRICTER_FIELDS,
} as const;

/** A cluster keeps its schedules, and also the decision to have none. One that had neither is treated as a new cluster. */
const formerBackups = ({ cluster, backups }: BackupSubject): Pick<DeployClusterInput, 'defaultBackups'> => {
  if (backups.repositories.some(({ schedule, isRetired }) => schedule !== undefined && isRetired !== true)) return { defaultBackups: { outcome: 'inherited' } };
  return backups.wasScheduled === true || cluster.defaultBackups?.outcome === 'declined' ? DECLINED : {};
};

/** Restores the newest data of a deleted cluster on new machines, under its name. When it fails the backups stay, and it can be tried again. */
export const undeleteCluster = operation<typeof INPUT, DeployClusterInput>({
  name: 'undelete-cluster',
  summary: 'Restores a deleted cluster with its name, topology, logins, settings and backup schedules.',
  route: 'POST /v1/clusters/{cluster}/undelete',
  permission: 'cluster.undelete',
  furtherPermission: () => 'cluster.create',
  command: 'clusters undelete <cluster>',
  examples: ['shop', 'shop --plan-only'],
  confirm: false,
  input: INPUT,
  expand: requireWholeKey,
  withBackups: (input, subject) => {
    const { name, status, released } = subject.cluster;
    if (released !== undefined) return { refusal: conflict('cluster-released', releasedText(name)) };
    if (retentionStep(subject.backups, subject.now) === 'purge' && subject.backups.backups.length > 0) {
      const advice = `Choose one with ./holdfast backups list ${name}, and run ./holdfast backups restore ${name} --backup ID --name ${name}.`;
      return { refusal: conflict('backup-expired', `The time to undelete ${name} is over, and only its long-term backups are left. ${advice}`) };
    }
    if (status === 'deleted') {
      const resolved = deploymentFrom(subject, { name, ...input }, 'undelete');
      return 'input' in resolved ? { input: { ...formerBackups(subject), ...resolved.input } } : resolved;
    }
    return { refusal: conflict('name-in-use', `Cluster ${name} is not deleted. For an earlier cluster of this name, find its id with ./holdfast clusters list --deleted, and run ./holdfast backups restore ID --name OTHER.`) };
  },
  refuse: refuseDeployment,
  runbook: restoreBackup.runbook,
});

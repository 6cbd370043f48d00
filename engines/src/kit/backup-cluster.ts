import type { BackupJob } from '@holdfast/domain';
import { BackupRefused } from './backup-workspace.js';

/** The members that a backup or restore of peers covers. */
export const clusterOf = ({ cluster, node }: BackupJob): NonNullable<BackupJob['cluster']> => {
  if (cluster === undefined) throw new BackupRefused(node.name, 'the job needs all nodes of the cluster and names only this one, which is a bug in Holdfast.');
  return cluster;
};

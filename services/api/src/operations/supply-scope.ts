import { scopeOfRestore, type BackupSubject, type DeployClusterInput, type SupplyScope } from '@holdfast/domain';
import { findEngine, specOf } from '@holdfast/engines/specs';

type Restore = Pick<DeployClusterInput, 'source'> & { readonly backup?: string };

/** The size of the backup that a completed request restores, as a new cluster or in place. Empty for other requests. */
export const scopeOfBackup = ({ cluster, backups }: BackupSubject, { source, backup }: Restore): SupplyScope => {
  const restored = backups.backups.find(({ id }) => id === (source?.backupId ?? backup));
  return restored === undefined || findEngine(cluster.engine) === undefined ? {} : scopeOfRestore(specOf(cluster.engine), restored);
};

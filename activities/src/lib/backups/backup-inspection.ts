import { openInspection, type BackupInspector, type ExistingCluster } from '@holdfast/domain';
import type { BackupAccess } from './backup-access.js';

/** Ends the recorded inspection, if there is one. Once its time is over its node need not answer, since the machine no longer starts the server. */
export const closeInspection = async (access: BackupAccess, cluster: ExistingCluster): Promise<void> => {
  await access.record(async (backups) => {
    const open = openInspection({ cluster, backups, now: access.ports.clock.now() });
    if (open !== undefined) await inspectorOf(access, cluster).end(await access.node(cluster, open.nodeId));
    return backups.inspection === undefined ? [] : [{ type: 'BackupInspectionEnded', data: {} }];
  });
};

/** Plans refuse the engines that have none. */
export const inspectorOf = (access: BackupAccess, cluster: ExistingCluster): BackupInspector => access.driver(cluster).inspection as BackupInspector;

import { isBackupWork, KEY_ROTATION, nextUpgradeStep, type ClusterShape, type Refusal } from '@holdfast/domain';

/** These keep a cluster alive and safe. Any other could change one set of nodes and not the other, or end the replication between them. */
const ALLOWED: readonly string[] = [
  ...['upgrade-cluster', 'roll-back-upgrade', 'finish-upgrade', 'delete-cluster'],
  ...['fail-over-cluster', 'repair-cluster', 'replace-endpoint', 'add-node', 'remove-node', 'undrain-node'],
  ...['restrict-access', 'renew-certificates', 'enable-acme', 'inspect-node', 'end-inspection', 'set-priority'],
  // Beside a second set of nodes, it refuses all but the growth of disks.
  'resize-cluster',
];

/** Refuses an operation between the start of a live upgrade and its end. */
export const upgradeRefusal = (kind: string, cluster: ClusterShape): Refusal | undefined => {
  const { name, upgrade } = cluster;
  if (upgrade === undefined || ALLOWED.includes(kind) || (isBackupWork(kind) && kind !== KEY_ROTATION)) return undefined;
  const detail = `${kind} cannot run until the upgrade of ${name} is finished. ${nextUpgradeStep(cluster, upgrade)}`;
  return { kind: 'conflict', code: 'upgrade-not-finished', detail };
};

import { acceptRestore } from './backups/accept-restore.js';
import { addExtensions } from './configuration/add-extensions.js';
import { addNode } from './nodes/add-node.js';
import { backUpCluster } from './backups/back-up-cluster.js';
import { cancelMigration } from './migration/cancel-migration.js';
import { cloneCluster } from './backups/clone-cluster.js';
import { compareMigration } from './migration/compare-migration.js';
import { configureCluster } from './configuration/configure-cluster.js';
import { configureMigration } from './migration/configure-migration.js';
import { createDatabase } from './databases/create-database.js';
import { createUser } from './databases/create-user.js';
import { cutOverMigration } from './migration/cut-over-migration.js';
import { deleteBackup } from './backups/delete-backup.js';
import { deleteCluster } from './clusters/delete-cluster.js';
import { deployCluster } from './clusters/deploy-cluster.js';
import { disableCdc } from './databases/disable-cdc.js';
import { disableAcme } from './security/disable-acme.js';
import { enableAcme } from './security/enable-acme.js';
import { disablePool } from './endpoints/disable-pool.js';
import { drainNode } from './nodes/drain-node.js';
import { drillFailover } from './drills/drill-failover.js';
import { drillRestore } from './drills/drill-restore.js';
import { drillSwitchover } from './drills/drill-switchover.js';
import { dropCdcSlot } from './databases/drop-cdc-slot.js';
import { dropDatabase } from './databases/drop-database.js';
import { dropUser } from './databases/drop-user.js';
import { enableCdc } from './databases/enable-cdc.js';
import { enablePool } from './endpoints/enable-pool.js';
import { endBackupInspection } from './backups/end-backup-inspection.js';
import { endInspection } from './failover/end-inspection.js';
import { failOverCluster } from './failover/fail-over-cluster.js';
import { finishMigration } from './migration/finish-migration.js';
import { finishUpgrade } from './upgrades/finish-upgrade.js';
import { inspectBackup } from './backups/inspect-backup.js';
import { inspectNode } from './failover/inspect-node.js';
import { moveEndpoint } from './endpoints/move-endpoint.js';
import { promoteNode } from './nodes/promote-node.js';
import { rebootCluster } from './clusters/reboot-cluster.js';
import { rebootNode } from './nodes/reboot-node.js';
import { removeNode } from './nodes/remove-node.js';
import { renewCertificates } from './security/renew-certificates.js';
import { repairCluster } from './failover/repair-cluster.js';
import { replaceEndpoint } from './endpoints/replace-endpoint.js';
import { resetUserPassword } from './databases/reset-user-password.js';
import { rehearseUpgrade } from './upgrades/rehearse-upgrade.js';
import { changeSchema } from './schema/change-schema.js';
import { rehearseSchemaChange } from './schema/rehearse-schema-change.js';
import { restoreBackup } from './backups/restore-backup.js';
import { restoreInPlace } from './backups/restore-in-place.js';
import { restrictAccess } from './security/restrict-access.js';
import { resyncCluster } from './failover/resync-cluster.js';
import { retireCa } from './security/retire-ca.js';
import { rotateMachineKeys } from './security/rotate-machine-keys.js';
import { rotateCa } from './security/rotate-ca.js';
import { rotatePasswords } from './security/rotate-passwords.js';
import { retireCredentials } from './security/retire-credentials.js';
import { resizeCluster } from './clusters/resize-cluster.js';
import { retuneCluster } from './configuration/retune-cluster.js';
import { revertRestore } from './backups/revert-restore.js';
import { rollBackMigration } from './migration/roll-back-migration.js';
import { rollBackUpgrade } from './upgrades/roll-back-upgrade.js';
import { rotateCredentials } from './security/rotate-credentials.js';
import { releaseCluster } from './clusters/release-cluster.js';
import { configureStandby } from './standbys/configure-standby.js';
import { createStandby } from './standbys/create-standby.js';
import { detachStandby } from './standbys/detach-standby.js';
import { switchSite } from './standbys/switch-site.js';
import { compareRows } from './rows/compare-rows.js';
import { discardRows } from './rows/discard-rows.js';
import { restoreRows } from './rows/restore-rows.js';
import { undoRowRestore } from './rows/undo-row-restore.js';
import { setPriority } from './nodes/set-priority.js';
import { setReplication } from './configuration/set-replication.js';
import { startCluster } from './clusters/start-cluster.js';
import { startMigration } from './migration/start-migration.js';
import { stopCluster } from './clusters/stop-cluster.js';
import { undeleteCluster } from './backups/undelete-cluster.js';
import { undrainNode } from './nodes/undrain-node.js';
import { updateCluster } from './clusters/update-cluster.js';
import { upgradeCluster } from './upgrades/upgrade-cluster.js';
import { validateMigration } from './migration/validate-migration.js';
import { rotateBackupKey } from './backups/rotate-backup-key.js';
import { verifyBackup } from './backups/verify-backup.js';
import type { Cluster, OperationContext, OperationRequest } from '@holdfast/domain';
import type { Operation } from '../lib/operation.js';
import { makePlan, type PlanResult } from '../lib/plan-operation.js';

export { SEARCH_ATTRIBUTES, workflowIdOf } from '../contracts/operation-workflow.js';
export { givenOf, isAboutNode, nameToConfirm, readRunbook, type ListedStep, type PlanResult } from '../lib/plan-operation.js';
export { endOf, fencingTokenOf, givenUp, RAISES_MAX, reportedFailure, TokenRaises } from '../lib/run-rules.js';
export { sentenceOf, sorted } from '../lib/plan-review.js';
export { newerVersionsOf } from './upgrades/upgrade-cluster.js';
export { knownDefaultsOf } from './configuration/configure-cluster.values.js';
export { detailsOfProposal, titleOfProposal } from './shared/proposal-words.js';
export { Runbook } from '../lib/runbook.js';
export * from '../lib/step-entries.js';
export * from '../lib/step-rules.js';
export { activityTools } from '../lib/timeouts.js';
export { backUpCluster } from './backups/back-up-cluster.js';
export { backupWarningsOf } from './shared/default-backups.js';
export { deployCluster } from './clusters/deploy-cluster.js';
export { addExtensions } from './configuration/add-extensions.js';
export { rebootCluster } from './clusters/reboot-cluster.js';
export { updateCluster } from './clusters/update-cluster.js';
export { verifyBackup } from './backups/verify-backup.js';
export { endBackupInspection } from './backups/end-backup-inspection.js';
export { discardRows } from './rows/discard-rows.js';
export { compareMigration } from './migration/compare-migration.js';
export { failOverCluster } from './failover/fail-over-cluster.js';
export { renewCertificates } from './security/renew-certificates.js';
export { repairCluster } from './failover/repair-cluster.js';
export { restrictAccess } from './security/restrict-access.js';
export { replaceEndpoint } from './endpoints/replace-endpoint.js';
export type { Field, NeededPermission, Operation, StepTools } from '../lib/operation.js';
export { retireCredentials } from './security/retire-credentials.js';
export { cancelMigration, disableCdc, enableAcme, removeNode, startCluster };
export * from './comparison/index.js';

/** Every operation. A new one is a file in its subject's folder, a line here, and a command in a guide. */
export const OPERATIONS: readonly Operation[] = [
  ...[deployCluster, addNode, promoteNode, removeNode, drainNode, undrainNode, rebootNode, inspectNode, endInspection, resyncCluster],
  ...[enablePool, disablePool, enableAcme, disableAcme],
  ...[failOverCluster, repairCluster, replaceEndpoint, configureCluster, restrictAccess, renewCertificates, stopCluster, startCluster, deleteCluster],
  addExtensions,
  rebootCluster,
  ...[setReplication, setPriority, releaseCluster],
  retuneCluster,
  resizeCluster,
  updateCluster,
  moveEndpoint,
  ...[upgradeCluster, rollBackUpgrade, finishUpgrade],
  ...[restoreInPlace, revertRestore, acceptRestore],
  ...[inspectBackup, endBackupInspection, rotateBackupKey],
  ...[compareRows, restoreRows, undoRowRestore, discardRows],
  ...[drillSwitchover, drillFailover, drillRestore],
  ...[createStandby, configureStandby, switchSite, detachStandby],
  ...[enableCdc, disableCdc, dropCdcSlot],
  ...[rotateCredentials, retireCredentials, rotateCa, retireCa, rotatePasswords],
  rotateMachineKeys,
  ...[createDatabase, dropDatabase, createUser, dropUser, resetUserPassword],
  ...[rehearseSchemaChange, changeSchema],
  ...[backUpCluster, verifyBackup, restoreBackup, deleteBackup, undeleteCluster, cloneCluster, rehearseUpgrade],
  ...[configureMigration, validateMigration, startMigration, compareMigration, cutOverMigration, rollBackMigration, finishMigration, cancelMigration],
];

export const findOperation = (name: string): Operation | undefined => OPERATIONS.find((operation) => operation.name === name);

/** Throws for a name that no operation has. */
export const operationNamed = (name: string): Operation => {
  const operation = findOperation(name);
  if (operation === undefined) throw new Error(`There is no operation ${name}.`);
  return operation;
};

/** The plan of a request on the cluster as it is now, or why there is none. Takes no lock and changes nothing. */
export const planOperation = (cluster: Cluster, request: OperationRequest, context: OperationContext): PlanResult => makePlan(operationNamed(request.kind), cluster, request, context);

/** The watcher's operations that keep a cluster as it was configured. Backups are not among a cluster's `operations` at all. */
export const ROUTINE_OPERATIONS: ReadonlySet<string> = new Set(
  [failOverCluster, repairCluster, replaceEndpoint, renewCertificates, enableAcme, retireCredentials].map(({ name }) => name),
);

/** With these, a user may be bringing a lost primary back. */
export const MENDING_OPERATIONS: readonly string[] = [repairCluster, rebootNode, resizeCluster, restoreInPlace, revertRestore, rollBackUpgrade].map(
  ({ name }) => name,
);

import { drillBasis, DRILL_OPERATIONS, inSeconds } from '@holdfast/domain';
import { operation } from '../../lib/operation.js';
import { chooseToVerify, proveBackup, VERIFICATION_INPUT, type Verification } from '../backups/verify-backup.js';
import { onlyIfHealthy } from '../shared/drill-steps.js';

/** The steps of verify-backup, and a record of their time. Like that, it takes the lock of the backups and not the cluster's, so a failover never waits for it. */
export const drillRestore = operation<typeof VERIFICATION_INPUT, Verification>({
  name: DRILL_OPERATIONS.restore,
  summary: 'Restores a backup and its log in a sandbox, checks it, and records how long that took. Clients are not affected.',
  route: 'POST /v1/clusters/{cluster}/drills/restore',
  permission: 'drill.restore',
  command: 'drills restore <cluster>',
  examples: ['shop --wait', 'shop --from-second', 'shop --in-window'],
  confirm: false,
  duringMigration: 'always',
  input: VERIFICATION_INPUT,
  withReadings: (input, cluster, readings) => onlyIfHealthy(input as Verification, cluster, readings),
  withBackups: chooseToVerify,
  runbook: (given) => {
    const { proof, summary } = proveBackup(given);
    given.forwardStep('record-drill', {
      title: 'Record how long the restore took.',
      deadline: '1m',
      do: async ({ record }) => {
        const { durationMs } = proof.result;
        await record({ type: 'DrillCompleted', drill: 'restore', durationMs, backupId: given.input.backup });
        return { notice: `The restore and its check took ${inSeconds(durationMs)}.` };
      },
    });
    return { ...summary, warnings: [...(summary.warnings ?? []), ...drillBasis(given.cluster, 'restore')] };
  },
});

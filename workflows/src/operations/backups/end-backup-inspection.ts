import { inspectionRefusal, restoreCommandFor } from '@holdfast/domain';
import { specOf } from '@holdfast/engines/specs';
import { operation } from '../../lib/operation.js';

/** Removes what `inspect-backup` has made, also where no fact names it. Holdfast begins this by itself when an inspection's time is over. */
export const endBackupInspection = operation<Record<never, never>, { readonly restoreCommand?: string }>({
  name: 'end-backup-inspection',
  summary: 'Removes the read-only copy, and prints the command that restores its last point in time.',
  route: 'POST /v1/clusters/{cluster}/backups/end-inspection',
  permission: 'backup.end-inspection',
  command: 'backups end-inspection <cluster>',
  examples: ['shop --wait'],
  confirm: false,
  duringMigration: 'always',
  input: {},
  evenWhenStopped: true,
  withBackups: (_, { cluster, backups: { inspection } }) => ({ input: { ...(inspection && { restoreCommand: restoreCommandFor(cluster, inspection) }) } }),
  refuse: ({ cluster }) => inspectionRefusal(specOf(cluster.engine), cluster),
  runbook: ({ input: { restoreCommand }, step, forwardStep }) => {
    step('remove-copy', { title: 'Remove the read-only server and its copy of the data.', deadline: '10m', do: ({ backups }) => backups.endBackupInspection(), noUndo: 'It removes only a copy.' });
    forwardStep('report', {
      title: 'Show how to restore the last inspected time.',
      deadline: '1m',
      do: async ({ backups }) => (restoreCommand === undefined ? backups.describeBackupInspection() : { notice: `To restore the last inspected time: ${restoreCommand}` }),
    });
    return { nodesTouched: [], whenLate: 'undo', dataAtRisk: 'Nothing: the backups stay.', undo: 'Inspect that time again.' };
  },
});

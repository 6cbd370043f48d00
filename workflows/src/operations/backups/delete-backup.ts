import { planBackupDeletion } from '@holdfast/domain';
import { operation, type InputOf } from '../../lib/operation.js';
import { ONLY_READS } from '../shared/common-steps.js';

const INPUT = {
  backup: { type: 'text', required: true, description: 'The backup’s id.', example: 'b-6f2b8f8e7a11' },
  withDependents: { type: 'flag', description: 'Also delete the incremental backups that build on it.' },
} as const;

type Input = InputOf<typeof INPUT> & { readonly dependentIds?: readonly string[]; readonly loss?: string; readonly warnings?: readonly string[] };

const NEEDS = { permission: 'backup.destroy', why: 'It would delete a scheduled backup before its retention ends.' };

/** Deletes a backup and its copies. The backups of a deleted cluster cannot be deleted: they expire. */
export const deleteBackup = operation<typeof INPUT, Input>({
  name: 'delete-backup',
  summary: 'Deletes a backup; a scheduled one needs the permission backup.destroy. Those of a deleted cluster only expire.',
  route: 'DELETE /v1/clusters/{cluster}/backups',
  permission: 'backup.delete',
  command: 'backups delete <cluster>',
  examples: ['shop --backup b-6f2b8f8e7a11 --confirm shop', 'shop --backup b-6f2b8f8e7a11 --with-dependents --plan-only'],
  confirm: true,
  duringMigration: 'always',
  input: INPUT,
  evenWhenStopped: true,
  withBackups: (input, subject) => {
    const plan = planBackupDeletion(subject, input.backup, input.withDependents === true);
    if ('refusal' in plan) return plan;
    const { deleted, loss, warnings } = plan;
    // A scheduled request is refused when its plan's sentences change, so those about a single manual backup stay fixed.
    if (deleted.every(({ id, origin }) => id === input.backup && origin !== 'scheduled')) return { input };
    const dependents = deleted.length > 1 && { dependentIds: deleted.slice(1).map(({ id }) => id) };
    return { input: { ...input, ...dependents, loss, warnings }, needs: deleted.some(({ origin }) => origin === 'scheduled') ? NEEDS : undefined };
  },
  runbook: ({ input: { backup, dependentIds, loss, warnings = [] }, step, forwardStep }) => {
    const named = [backup, ...(dependentIds ?? [])].join(', ');
    step('check-unneeded', { title: `Check that no other backup and no restore needs ${named}.`, deadline: '1m', do: ({ backups }) => backups.expectUnneeded(backup, dependentIds), noUndo: ONLY_READS });
    forwardStep('remove-objects', { title: `Remove ${named} from ${dependentIds ? 'their' : 'its'} repository.`, deadline: '1h', do: ({ backups }) => backups.deleteBackup(backup, dependentIds) });
    return { nodesTouched: [], dataAtRisk: loss ?? `Backup ${backup}, and the points in time that only it can restore.`, warnings, undo: 'None.' };
  },
});

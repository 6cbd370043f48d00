import { chooseBackup, heldRefusal } from '@holdfast/domain';
import { operation } from '../../lib/operation.js';
import { conflict } from '../../lib/plan-operation.js';
import { ONLY_READS } from '../shared/common-steps.js';

const INPUT = { backup: { type: 'text', required: true, description: 'The backup’s id.', example: 'b-6f2b8f8e7a11' } } as const;

/** Deletes a manual backup. What a schedule or a deletion retains cannot be deleted: it expires. */
export const deleteBackup = operation({
  name: 'delete-backup',
  summary: 'Deletes a manual backup. Scheduled backups, and those of a deleted cluster, only expire.',
  route: 'DELETE /v1/clusters/{cluster}/backups',
  permission: 'backup.delete',
  command: 'backups delete <cluster>',
  examples: ['shop --backup b-6f2b8f8e7a11 --confirm shop'],
  confirm: true,
  duringMigration: 'always',
  input: INPUT,
  evenWhenStopped: true,
  withBackups: (input, subject) => {
    const chosen = chooseBackup(subject, input.backup);
    if ('refusal' in chosen) return chosen;
    const held = heldRefusal(subject.backups, (backup) => backup === chosen.backup);
    if (held !== undefined) return { refusal: held };
    return chosen.backup.origin === 'scheduled' ? { refusal: conflict('backup-retained', `Backup ${input.backup} is retained by its schedule, and expires automatically.`) } : { input };
  },
  runbook: ({ input: { backup }, step, forwardStep }) => {
    step('check-unneeded', { title: `Check that no other backup and no restore needs ${backup}.`, deadline: '1m', do: ({ backups }) => backups.expectUnneeded(backup), noUndo: ONLY_READS });
    forwardStep('remove-objects', { title: `Remove ${backup} from its repository.`, deadline: '1h', do: ({ backups }) => backups.deleteBackup(backup) });
    return { nodesTouched: [], dataAtRisk: `Backup ${backup}, and the points in time that only it can restore.`, undo: 'None.' };
  },
});

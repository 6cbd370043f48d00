import { chooseBackup, copyOf } from '@holdfast/domain';
import { operation } from '../../lib/operation.js';
import { conflict } from '../../lib/plan-operation.js';
import { CLEAN_UP } from './back-up-cluster.js';

const INPUT = {
  backup: { type: 'text', description: 'The backup’s id. Default: the latest backup.' },
  fromSecond: { type: 'flag', description: 'Verify its copy in the second repository.' },
} as const;

/** Proves a backup by restoring it beside a node's own server. Holdfast begins this by itself for every new backup. It does not lock the cluster. */
export const verifyBackup = operation<typeof INPUT, { readonly backup: string; readonly fromSecond?: true }>({
  name: 'verify-backup',
  summary: 'Restores a backup in a sandbox, starts it and checks it.',
  route: 'POST /v1/clusters/{cluster}/backups/verify',
  permission: 'backup.verify',
  command: 'backups verify <cluster>',
  examples: ['shop', 'shop --backup b-6f2b8f8e7a11'],
  confirm: false,
  duringMigration: 'always',
  input: INPUT,
  withBackups: (input, subject) => {
    const chosen = chooseBackup(subject, input.backup);
    if ('refusal' in chosen) return chosen;
    const { id } = chosen.backup;
    const copy = input.fromSecond && copyOf(subject.backups, chosen.backup);
    if (input.fromSecond && !copy)
      return { refusal: conflict('no-copy', `No second repository has backup ${id}. See ./holdfast backups list ${subject.cluster.name}.`) };
    // A copy that has taken its original's place is the backup.
    return { input: { backup: id, ...(copy && copy !== chosen.backup && { fromSecond: true as const }) } };
  },
  runbook: ({ input, step, forwardStep }) => {
    const restored = input.fromSecond ? `${input.backup} from the second repository` : input.backup;
    const proof = step('restore-in-sandbox', {
      title: `Restore ${restored} on a replica's machine if there is one, check it, and remove the copy.`,
      deadline: '12h',
      do: ({ backups }) => backups.verifyBackup(input.backup, input.fromSecond),
      undo: CLEAN_UP,
    });
    forwardStep('publish', {
      title: 'Record the verification.',
      deadline: '1m',
      do: ({ backups }) => backups.publishProof(input.backup, proof.result, input.fromSecond),
    });
    return { nodesTouched: [], dataAtRisk: 'Nothing: the sandbox uses its own copy.', warnings: ['The node needs disk space for a second copy of the data.'], undo: 'Nothing to undo.' };
  },
});

import { REPOSITORY_KINDS, repositoryRefusal } from '@holdfast/domain';
import { operation, type InputOf, type StepUndo } from '../../lib/operation.js';
import { restoreWarnings } from '../shared/peers-rules.js';

const INPUT = {
  to: { type: 'choice', of: REPOSITORY_KINDS, description: 'The repository to use. Default: the first of s3, borg and local that is configured.' },
  incremental: { type: 'flag', description: 'Store only what has changed since the latest backup in that repository (Kafka, PostgreSQL 17 and later). A full backup is taken if that is not possible.' },
} as const;

/**
 * Streams a backup from a replica, or from the primary where none is healthy, to a repository. It does not lock the cluster: failovers and other operations go
 * on beside it. It gives up after three attempts, and leaves nothing behind.
 */
export const backUpCluster = operation<typeof INPUT, InputOf<typeof INPUT> & { readonly scheduled?: true; readonly forCopy?: true }>({
  name: 'back-up-cluster',
  summary: 'Backs up a cluster now. The backup is kept until it is deleted, or until 15 days after the cluster is deleted.',
  route: 'POST /v1/clusters/{cluster}/backups',
  permission: 'backup.create',
  command: 'backups create <cluster>',
  examples: ['shop', 'shop --to s3 --incremental --wait'],
  confirm: false,
  input: INPUT,
  withBackups: (input, subject) => ({ input, refusal: repositoryRefusal(subject, input.to) }),
  runbook: ({ cluster, input: { to, incremental, scheduled, forCopy }, step, forwardStep }) => {
    const taken = step('take-backup', {
      title: `Stream the data, compressed and encrypted, to the ${to ?? 'backup'} repository.`,
      deadline: '12h',
      do: ({ backups }) =>
        backups.takeBackup({ origin: scheduled ? 'scheduled' : 'manual', ...(to && { to }), ...(incremental && { incremental }), ...(forCopy && { forCopy }) }),
      undo: CLEAN_UP,
    });
    forwardStep('publish', { title: 'Record the backup.', deadline: '1h', do: ({ backups }) => backups.publishBackup(taken.result) });
    return { nodesTouched: [], dataAtRisk: 'Nothing: the data is only read.', warnings: restoreWarnings(cluster), undo: 'Delete the backup.' };
  },
});

export const CLEAN_UP: StepUndo = { title: 'Remove incomplete backup data.', skippable: true, do: ({ backups }) => backups.cleanUpBackup() };

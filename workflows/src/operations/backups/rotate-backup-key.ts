import { KEY_ROTATION } from '@holdfast/domain';
import { operation } from '../../lib/operation.js';
import { conflict } from '../../lib/plan-operation.js';

/**
 * Replaces the keys that encrypt and sign a cluster's backups. Nothing is encrypted again: former keys stay while a backup needs them.
 * It takes the lock of the backups, so no backup is written with two keys. A node that is down gets the key from the backup keeper.
 */
export const rotateBackupKey = operation({
  name: KEY_ROTATION,
  summary: 'Replaces the key of the cluster’s backups. Existing backups can still be restored.',
  route: 'POST /v1/clusters/{cluster}/backups/rotate-key',
  // For admins: the saved recovery file opens no later backup.
  permission: 'backup.rotate-key',
  command: 'backups rotate-key <cluster>',
  examples: ['shop --wait'],
  confirm: false,
  duringMigration: 'always',
  evenWhenStopped: true,
  input: {},
  withBackups: (input, { cluster, backups }) => ({
    input,
    refusal: backups.repositories.length > 0 ? undefined : conflict('no-repository', `Cluster ${cluster.name} has no backup repository, and so no key.`),
  }),
  runbook: ({ cluster: { name }, step, forwardStep }) => {
    step('prepare-key', {
      title: 'Make a new key, and test it in each repository that gets backups.',
      deadline: '30m',
      do: ({ backups }) => backups.prepareBackupKey(),
      undo: { title: 'Destroy the new key, which no node has.', skippable: true, do: ({ backups }) => backups.discardBackupKey() },
    });
    forwardStep('switch-key', { title: 'Encrypt and sign with new keys from now on.', deadline: '30m', do: ({ backups }) => backups.switchBackupKey() });
    forwardStep('hand-out-key', { title: 'Give the key to the nodes that archive the log.', deadline: '30m', do: ({ backups }) => backups.handOutBackupKey() });
    return {
      nodesTouched: [],
      dataAtRisk: 'Nothing: no backup is changed.',
      warnings: [
        { danger: `Your recovery file will open no later backup. Save a new one afterwards: ./holdfast backups recovery-file ${name} FILE` },
        'Existing backups still open with the former key, until they expire or you delete them.',
      ],
      undo: 'None is needed: Holdfast keeps a former key as long as a backup needs it.',
    };
  },
});

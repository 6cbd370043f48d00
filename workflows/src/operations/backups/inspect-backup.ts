import { backupInspectionPort, chooseInspection, inspectionRefusal, type InspectionOrder } from '@holdfast/domain';
import { specOf } from '@holdfast/engines/specs';
import { operation } from '../../lib/operation.js';
import { conflict } from '../../lib/plan-operation.js';
import { enforcementOf } from '../security/restrict-access.js';

const INPUT = {
  at: { type: 'text', option: '--at <time>', description: 'Show every commit up to this time, and none after it.', example: '2026-11-21T12:00:01Z' },
  forwardMs: { type: 'duration', description: 'Step forward from the time being inspected.' },
  backMs: { type: 'duration', description: 'Step back from the time being inspected.' },
  backup: { type: 'text', description: 'The id of the backup to start from. Default: chosen by the time.' },
  forMs: { type: 'duration', description: 'How long the copy is kept after its last step. Default: 1 hour; at most 24.' },
} as const;

/**
 * Shows the data of an earlier time on a read-only server beside a node's own, or moves that server to another time. The operation ends when the server
 * answers, so no lock is held while somebody looks. When it fails or is cancelled, the inspection ends.
 */
export const inspectBackup = operation<typeof INPUT, InspectionOrder>({
  name: 'inspect-backup',
  summary: 'Starts a read-only copy at a point in time, or steps it forward or back, to find the time to restore.',
  route: 'POST /v1/clusters/{cluster}/backups/inspect',
  permission: 'backup.inspect',
  furtherPermission: () => 'credentials.read',
  command: 'backups inspect <cluster>',
  examples: ['shop --at 2026-11-21T12:00:01Z --wait', 'shop --forward 30s --wait', 'shop --back 5m --for 4h --wait'],
  confirm: false,
  input: INPUT,
  withBackups: (input, subject) => {
    const { name, engine, version } = subject.cluster;
    const chosen = chooseInspection(specOf(engine), subject, input);
    if (!('input' in chosen) || subject.backups.backups.every(({ id, shape }) => id !== chosen.input.backup || shape.version === version)) return chosen;
    const command = `./holdfast backups restore ${name} --at ${chosen.input.at} --name COPY --nodes 1`;
    return { refusal: conflict('backup-of-other-version', `At that time ${name} ran another version, which its nodes cannot serve. Use ${command}`) };
  },
  refuse: ({ cluster }) => inspectionRefusal(specOf(cluster.engine), cluster),
  runbook: ({ cluster, input: { backup, at, forMs }, step, forwardStep }) => {
    step('start-copy', {
      title: `Roll ${backup} forward to ${at} on a replica's machine if there is one, and serve it read-only on port ${backupInspectionPort(specOf(cluster.engine))}.`,
      deadline: '12h',
      do: ({ backups }) => backups.inspectBackup({ backup, at, forMs }),
      undo: { title: 'Remove the server and the copy.', do: ({ backups }) => backups.endBackupInspection('where-possible') },
    });
    forwardStep('report', { title: 'Show how to connect, and how to restore this time.', deadline: '1m', do: ({ backups }) => backups.describeBackupInspection() });
    return {
      nodesTouched: [],
      dataAtRisk: 'Nothing: the server runs on a copy.',
      warnings: ['The node needs disk space for two more copies of the data, or for one if its file system can clone files.', 'Each step disconnects the sessions on the copy.', ...(cluster.restricted === true ? enforcementOf(cluster) : [])],
      undo: 'End the inspection.',
    };
  },
});

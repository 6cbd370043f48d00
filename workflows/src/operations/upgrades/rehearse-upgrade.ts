import {
  chooseRestorePoint,
  MEMBERS_MIN,
  parameterRefusal,
  REHEARSAL,
  timeOf,
  topologyOf,
  type BackupSubject,
  type DeployClusterInput,
  type Topology,
} from '@holdfast/domain';
import { specOf } from '@holdfast/engines/specs';
import { operation, type InputOf, type Resolved } from '../../lib/operation.js';
import { conflict } from '../../lib/plan-operation.js';
import { SIZE_FIELDS } from '../shared/fields/cloud-fields.js';
import { HOST_FIELDS } from '../shared/fields/placement-fields.js';
import { discardCopy, nameOfCopy, NO_ENDPOINT, startCopy } from '../shared/copies/rehearsal-copy.js';
import { beginReport, rehearseInPlace, rehearseLive, type RehearsalInput } from './rehearse-upgrade.steps.js';
import { deploymentOf, refuseDeployment } from '../backups/restore-backup.js';
import { choose } from './upgrade-cluster.js';

const INPUT = {
  version: { type: 'text', required: true, description: 'The new major version.', example: '18' },
  offline: { type: 'flag', description: 'Rehearse the upgrade on the same machines, and measure its pause.' },
  backup: { type: 'text', description: 'The id of the backup to rehearse on. Default: the latest data.' },
  ...HOST_FIELDS,
  ...SIZE_FIELDS,
} as const;

export const rehearseUpgrade = operation<typeof INPUT, RehearsalInput>({
  name: REHEARSAL,
  summary: 'Tries an upgrade on a copy from the backups, and reports failures, times and changed query plans.',
  route: 'POST /v1/clusters/{cluster}/upgrade/rehearsal',
  permission: 'upgrade.rehearse',
  furtherPermission: () => 'cluster.create',
  command: 'clusters upgrade <cluster>',
  flag: '--rehearse',
  examples: ['shop --version 18 --rehearse --wait', 'shop --version 18 --rehearse --offline'],
  confirm: false,
  input: INPUT,
  withBackups: (input, subject) => resolve(input, subject),
  refuse: refuseDeployment,
  runbook: (given) => {
    const { name, method } = given.input.source.rehearsal;
    const restored = startCopy(given, { beforeMachines: () => beginReport(given) });
    const nodes = [...restored, ...(method === 'live' ? rehearseLive : rehearseInPlace)(given, restored)];
    return discardCopy(given, nodes, name, `The report: ./holdfast clusters rehearsal ${name}`);
  },
});

const resolve = (input: InputOf<typeof INPUT>, subject: BackupSubject): Resolved<RehearsalInput> => {
  const { version, offline: _, ...asked } = input;
  const { cluster } = subject;
  const { name } = cluster;
  const spec = specOf(cluster.engine);
  if (cluster.status === 'deleted') return { refusal: conflict('cluster-deleted', `Cluster ${name} is deleted.`) };
  const choice = choose(cluster, input);
  if ('refusal' in choice) return choice;
  const point = chooseRestorePoint(spec, subject, asked);
  if ('refusal' in point) return point;
  const { backup, at } = point;
  if (backup.shape.version !== cluster.version) {
    const detail = `Backup ${backup.id} is of version ${backup.shape.version}, and ${name} runs ${cluster.version}. Run ./holdfast backups create ${name}`;
    return { refusal: conflict('backup-of-other-version', detail) };
  }
  // The fewest nodes that hold the data.
  const shapes: Record<Topology, Partial<DeployClusterInput> & { nodes: number }> = {
    'primary-replica': { nodes: 1 },
    group: { nodes: MEMBERS_MIN },
    slots: { nodes: backup.parts.length, replicasPerShard: 0, replication: 'async' },
    peers: { nodes: backup.shape.nodes },
  };
  const shape = shapes[topologyOf(cluster).name];
  const source = { clusterId: cluster.id, backupId: backup.id, backupAt: timeOf(backup), ...(at !== undefined && { at }) };
  const copy = deploymentOf(
    cluster,
    { ...asked, ...(topologyOf(cluster).hasEndpoint && NO_ENDPOINT), name: nameOfCopy(name), nodes: shape.nodes, noBackups: true },
    backup,
    source,
  );
  const rehearsal = { name, version, method: choice.method, hasWayBack: choice.noWayBack === undefined };
  return { input: { ...copy, ...shape, source: { ...source, ...copy.source, rehearsal } }, refusal: parameterRefusal(spec, cluster, version) };
};

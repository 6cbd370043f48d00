import {
  DELETE_AFTER_MS,
  DELETE_AFTER_RULE,
  repositoryRefusal,
  shardPrimariesOf,
  topologyOf,
  fullNodeCountOf,
  writerOf,
  type BackupSubject,
  type DeployClusterInput,
  type Refusal,
} from '@holdfast/domain';
import { operation, type InputOf } from '../../lib/operation.js';
import { conflict, invalid } from '../../lib/plan-operation.js';
import { requireWholeKey } from '../shared/fields/bucket-fields.js';
import { withInheritance } from '../shared/copies/inheritance.js';
import { refuseWiderCopy } from '../shared/fields/stricter-copy.js';
import { deploymentFrom, deploymentOf, refuseDeployment, RESTORE_INPUT, restoreBackup } from './restore-backup.js';

const { backup: _, fromSecond: __, ...AS_RESTORE } = RESTORE_INPUT;

const INPUT = {
  ...AS_RESTORE,
  name: { ...AS_RESTORE.name, example: 'shop-copy' },
  at: { ...AS_RESTORE.at, description: 'Copy the data as it was at this time. Default: now.' },
  deleteAfterMs: { type: 'duration', description: 'Delete the clone when it has run for this long, such as 2d. Default: keep it.' },
} as const;

/** A restore as a new cluster that first brings the source's backups up to the present. The source is not locked. */
export const cloneCluster = operation<typeof INPUT, DeployClusterInput>({
  name: 'clone-cluster',
  summary: 'Copies a cluster as it is now, or as it was at a time, into a new cluster.',
  route: 'POST /v1/clusters/{cluster}/clones',
  permission: 'cluster.clone',
  furtherPermission: () => 'cluster.create',
  command: 'clusters clone <cluster>',
  examples: ['shop --name shop-copy', 'shop --name shop-test --nodes 1 --no-backups --delete-after 2d', 'shop --name shop-before --at 2026-11-21T12:00:01Z'],
  confirm: false,
  input: INPUT,
  expand: requireWholeKey,
  withBackups: ({ deleteAfterMs, ...asked }, subject) => {
    if (deleteAfterMs !== undefined && (deleteAfterMs < DELETE_AFTER_MS.min || deleteAfterMs > DELETE_AFTER_MS.max)) {
      return { refusal: invalid({ field: 'deleteAfterMs', code: 'invalid-duration', detail: DELETE_AFTER_RULE }) };
    }
    const resolved = asked.at === undefined ? inheriting(subject, deploymentOfPresent(subject, asked)) : deploymentFrom(subject, asked, 'clone');
    const { id, name } = subject.cluster;
    return 'input' in resolved ? { input: { ...resolved.input, clonedFrom: { id, name }, ...(deleteAfterMs !== undefined && { deleteAfterMs }) } } : resolved;
  },
  refuse: refuseDeployment,
  runbook: (given) => {
    const { warnings = [], ...summary } = restoreBackup.runbook(given);
    const { name, deleteAfterMs } = given.input;
    if (deleteAfterMs === undefined) return { ...summary, warnings };
    const period = deleteAfterMs % 3_600_000 === 0 ? `${deleteAfterMs / 3_600_000} h` : `${Math.round(deleteAfterMs / 60_000)} min`;
    return { ...summary, warnings: [...warnings, `It is deleted ${period} after it is ready. To keep it: ./holdfast clusters delete-after ${name} never`] };
  },
});

type Copy = { readonly input: DeployClusterInput } | { readonly refusal: Refusal };

const inheriting = (subject: BackupSubject, copy: Copy): Copy => ('refusal' in copy ? copy : { input: withInheritance('clone', subject, copy.input) });

export const deploymentOfPresent = (subject: BackupSubject, asked: InputOf<typeof RESTORE_INPUT>): Copy => {
  const refusal = refuseWiderCopy(subject.cluster, asked) ?? whyNoPresent(subject);
  if (refusal !== undefined) return { refusal };
  const { cluster, backups } = subject;
  const { version, mode, supportLevel } = cluster;
  const shape = {
    version,
    mode,
    supportLevel,
    nodes: fullNodeCountOf(cluster),
    ...(topologyOf(cluster).hasShardPrimaries && { shards: shardPrimariesOf(cluster).length }),
  };
  // The newest backup tells how large the machines must be, and which extensions they need.
  const { id = '', parts = [] } = backups.backups.at(-1) ?? {};
  return { input: deploymentOf(cluster, asked, { shape, parts }, { backupId: id, backupAt: '', isPresent: true }) };
};

const whyNoPresent = (subject: BackupSubject): Refusal | undefined => {
  const { name, status, standby } = subject.cluster;
  if (status !== 'running') {
    return conflict(
      'cluster-not-running',
      `Cluster ${name} is ${status}, so its present data cannot be read. Add --at, or see ./holdfast backups restore --help.`,
    );
  }
  if (standby !== undefined)
    return conflict('cluster-is-standby', `Cluster ${name} is a standby, and has no backups of the present. Clone ${standby.sourceName}.`);
  if (writerOf(subject.cluster) === 'source') return conflict('migration-running', `A migration into ${name} is running. Clone it after the cut-over.`);
  return repositoryRefusal(subject);
};

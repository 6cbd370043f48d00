import {
  allNodesOf,
  chainOf,
  copyOf,
  findBackup,
  repositoryOf,
  type Backup,
  type ClusterBackups,
  type CopyProgress,
  type EngineNode,
  type ExistingCluster,
  type Peers,
  type RestoreJob,
  type RestoreSource,
  type ServerBackup,
} from '@holdfast/domain';
import type { StepContext } from '@holdfast/workflows/contracts';
import { Context } from '@temporalio/activity';
import { BackupAccess, type BackupPorts } from './backup-access.js';
import { tolerating } from './backup-checks.js';
import { withPeers } from './backup-peers.js';
import { hasServed } from '../cluster/cluster-access.js';
import { Refused } from '../calls/failures.js';
import { cancellationSignal, forAll } from '../calls/poll.js';
import { attachForRestore } from './restore-access.js';
import type { WatchRecord } from '../cluster/watch-record.js';

export type Ports = BackupPorts & { readonly watches: WatchRecord };

export const accessFor = (ports: Ports, { actor, reason, operationId, step, clusterId: own }: StepContext, clusterId = own): BackupAccess =>
  new BackupAccess(ports, clusterId, { actor, ...(reason !== undefined && { reason }), correlationId: operationId, step });

export const backupIdOf = ({ operationId }: Pick<StepContext, 'operationId'>): string => `b-${operationId.slice(-12)}`;

export const backupOf = (state: ClusterBackups, backupId: string): Backup => {
  const backup = findBackup(state, backupId);
  if (backup === undefined) throw new Refused({ code: 'unknown-backup', detail: `Backup ${backupId} has since expired or been deleted.` });
  return backup;
};

/** The backup, in the repository from which it is to be read. */
export const sourceOf = (state: ClusterBackups, { backupId, fromSecond }: Pick<RestoreSource, 'backupId' | 'fromSecond'>): Backup => {
  const backup = fromSecond ? copyOf(state, backupOf(state, backupId)) : backupOf(state, backupId);
  if (backup === undefined) throw new Refused({ code: 'no-copy', detail: `The second repository no longer has backup ${backupId}.` });
  return backup;
};

export const restoreJob = async (
  access: BackupAccess,
  context: StepContext,
  node: EngineNode,
  from: Pick<RestoreSource, 'backupId' | 'fromSecond'>,
  part: number,
  earlierMs = 0,
  peers?: Peers,
): Promise<Omit<RestoreJob, 'credentials'>> => {
  const state = await access.read();
  const backup = sourceOf(state, from);
  const chain = chainOf(state, backup).map(({ parts }) => parts[part]) as [ServerBackup, ...ServerBackup[]];
  const repository = await attachForRestore(access, repositoryOf(state, backup), node.machine, backup.era);
  const members = withPeers(peers, async (machine) => (await access.open(repositoryOf(state, backup))).attach(machine));
  return { node, chain, repository, ...members, signal: cancellationSignal(), onProgress: progressOf(access, context, chain[0].dataBytes, earlierMs)(0) };
};

/** Adds up the progress of the parts, and shows it in Temporal and in the API. @param earlierMs how long earlier attempts have worked on it */
export const progressOf = (
  { ports }: BackupAccess,
  { clusterId, operationId, step }: StepContext,
  expectedBytes: number | undefined,
  earlierMs: number,
): ((part: number) => (progress: CopyProgress) => void) => {
  const { heartbeat, log } = Context.current();
  const began = performance.now() - earlierMs;
  const parts: CopyProgress[] = [];
  const sum = (field: keyof CopyProgress): number => parts.reduce((total, part) => total + (part[field] ?? 0), 0);
  return (part) => (told) => {
    parts[part] = told;
    const totalBytes = sum('totalBytes') || expectedBytes;
    const progress = {
      operationId,
      step,
      doneBytes: sum('doneBytes'),
      elapsedMs: Math.round(performance.now() - began),
      ...(totalBytes !== undefined && { totalBytes }),
    };
    heartbeat(progress);
    ports.backups.readings.write(clusterId, { progress }).catch((error: unknown) => void log.warn('Progress was not stored.', { err: error }));
  };
};

export const cleanUpNodes = async (access: BackupAccess, cluster: ExistingCluster): Promise<void> => {
  // An earlier attempt may have worked on a node that is aside now. A restore may be using those, so they are left for later.
  const left = new Set(
    allNodesOf(cluster)
      .filter(hasServed)
      .map(({ id }) => id),
  );
  await onNodesInReach(access, cluster, async (node) => {
    await access.driver(cluster).cleanUp(node);
    left.delete(node.machine.id);
  });
  await access.cleanUpLater([...left]);
};

export const onNodesInReach = (access: BackupAccess, cluster: ExistingCluster, work: (node: EngineNode) => Promise<unknown>): Promise<unknown> =>
  forAll(cluster.nodes.filter(hasServed), ({ id }) => tolerating(async () => work(await access.node(cluster, id))));

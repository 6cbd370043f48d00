// The log is archived by the primary, or by any member of a group.
import { repositoryEvents, type ClusterNode, type EngineNode, type ExistingCluster } from '@holdfast/domain';
import { specOf } from '@holdfast/engines/specs';
import { ConditionNotMet } from '../calls/failures.js';
import type { BackupAccess } from './backup-access.js';

/** The nodes that have every commit in their log. */
export const archivingNodesOf = ({ nodes }: ExistingCluster): ClusterNode[] =>
  nodes.filter(({ role, status }) => role === 'primary' || (role === 'member' && status === 'active'));

/** Flushes the log of the first of them that can. A member cannot while it is down, or lacks older log. If none can, throws the first failure. */
export const flushAny = async (cluster: ExistingCluster, flush: (nodeId: string) => Promise<void> | undefined, signal: AbortSignal): Promise<void> => {
  const failures: unknown[] = [];
  for (const { id } of archivingNodesOf(cluster)) {
    try {
      return await flush(id);
    } catch (error) {
      if (signal.aborted) throw error;
      failures.push(error);
    }
  }
  if (failures.length > 0) throw failures[0];
  throw new ConditionNotMet('member-not-serving', `No node of ${cluster.name} can archive its log.`, undefined, false);
};

/** Why archiving fails or lags. A member that cannot be asked is left to the others, which take its turn. */
export const findArchivingProblem = async (access: BackupAccess, cluster: ExistingCluster, archived: readonly string[]): Promise<string | undefined> => {
  const [{ log }, credentials] = [access.driver(cluster), await access.credentials(cluster)];
  const ask = async (node: EngineNode): Promise<string | undefined> => log?.findProblem(node, credentials, archived);
  const answers = await Promise.allSettled(archivingNodesOf(cluster).map(({ id }) => access.node(cluster, id).then(ask)));
  const given = answers.filter((answer) => answer.status === 'fulfilled');
  if (given.length === 0 && answers[0]?.status === 'rejected') throw answers[0].reason;
  return given.find(({ value }) => value !== undefined)?.value;
};

/** A group that an earlier release has configured has a schedule, but no repository for its log. Chooses the one that it would get today. */
export const chooseMissingArchive = async (access: BackupAccess, cluster: ExistingCluster): Promise<void> => {
  if (cluster.status !== 'running') return;
  await access.record((state) => {
    const scheduled = state.repositories.find(({ schedule, isRetired }) => schedule !== undefined && isRetired !== true);
    if (scheduled === undefined || state.archiveId !== undefined || state.isImported === true) return [];
    return repositoryEvents(specOf(cluster.engine), cluster, state, scheduled, 'BackupScheduleChanged').filter(({ type }) => type === 'LogArchiveChosen');
  });
};

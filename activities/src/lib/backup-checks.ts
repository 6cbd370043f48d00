import { DELETION, eraOf, REPAIR, shardPrimariesOf, type BackupJob, type ClusterNode, type EngineBackups, type EngineNode, type ExistingCluster, type Proof, type ReplicatedEngine, type RestoreJob } from '@holdfast/domain';
import type { ApplicationFailure } from '@temporalio/common';
import type { WatchRecord } from '../journal.activities.js';
import { hasServed } from './cluster-access.js';
import { ConditionNotMet, toApplicationFailure } from './failures.js';

export const CATCH_UP_MS_MAX = 60_000;

/** One node for each shard, or one in all. In a group, the member that gets the writes stands for the primary. */
export const chooseNodes = async ({ watches }: { readonly watches: WatchRecord }, cluster: ExistingCluster, wanted: 'primary' | 'replica' | 'sandbox'): Promise<ClusterNode[]> => {
  const readings = await watches.kept(cluster.id);
  // A sandbox needs only the machine, and replication is broken everywhere when the primary is lost.
  const accepted = ['healthy', 'unknown', ...(wanted === 'sandbox' ? ['replication-broken', 'wrong-role', 'not-serving'] : [])];
  const isFit = ({ id, status, differs }: ClusterNode): boolean => status === 'active' && differs === undefined && readings.every(({ nodeId, condition }) => nodeId !== id || accepted.includes(condition));
  const members = cluster.nodes.filter((node) => node.role === 'member' && hasServed(node));
  const primaries = members[0] ? [members.find(isFit) ?? members[0]] : cluster.mode === 'sharded' ? shardPrimariesOf(cluster) : cluster.nodes.filter(({ role }) => role === 'primary');
  return primaries.map((primary) => (wanted !== 'primary' && cluster.nodes.findLast((node) => node !== primary && node.shard === primary.shard && isFit(node))) || primary);
};

/** Shards are copied one beside the other, so a key that moves meanwhile could be in none of the copies. After a swap, the copy is of nodes that no longer serve. */
export const expectSameSlots = (before: ExistingCluster, after: ExistingCluster): void => {
  if (eraOf(before) !== eraOf(after)) throw new ConditionNotMet('nodes-swapped', `The data of ${after.name} was replaced during the backup. Back it up again.`, undefined, false);
  const moves = Object.values(after.operations).some(({ id, kind }) => kind !== REPAIR && kind !== DELETION && (before.operations[id]?.outcome ?? 'running') === 'running');
  if (after.mode === 'sharded' && moves) throw new ConditionNotMet('slots-moving', `Another operation changes ${after.name}, so keys may move between shards. Back it up afterwards.`, undefined, true);
};

/** A backup is dated by its end, so a replica must keep up with its primary both before and after it. */
export const whileCaughtUp = async <T>(engine: Pick<ReplicatedEngine, 'waitUntilCaughtUp'>, { node, credentials, signal }: BackupJob, primary: EngineNode, take: () => Promise<T>, limitMs = CATCH_UP_MS_MAX): Promise<T> => {
  const catchUp = async (): Promise<void> => {
    const limit = AbortSignal.timeout(limitMs);
    await engine.waitUntilCaughtUp(node, primary, credentials, AbortSignal.any([signal, limit])).catch((error: unknown) => {
      throw limit.aborted ? new ConditionNotMet('replica-not-ready', `${node.name} has not caught up with ${primary.name} in ${limitMs / 1000} s, so its backup would lack recent commits.`, undefined, false) : error;
    });
  };
  await catchUp();
  const taken = await take();
  await catchUp();
  return taken;
};

/** For a backup that is about to be the only copy. Returns what was checked, or undefined if there was no room for a sandbox and it was only read back. */
export const verifyOrReadBack = async (driver: EngineBackups, job: RestoreJob): Promise<string | undefined> => {
  try {
    return await driver.verify(job);
  } catch (error) {
    if (toApplicationFailure(error).type !== 'no-room-for-backup') throw error;
    for (const object of job.chain.flatMap(({ objects }) => objects)) await job.repository.get(object, { argv: ['wc', '-c'] }, job);
    return undefined;
  }
};

export const outcomeOf = ({ type }: ApplicationFailure): Proof['outcome'] => (type === 'object-damaged' || type === 'object-missing' || type === 'backup-damaged' ? 'damaged' : 'failed');

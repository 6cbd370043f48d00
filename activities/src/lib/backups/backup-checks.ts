import { createHmac } from 'node:crypto';
import {
  backupSecretPrefix, DELETION, deploymentLike, eraOf, findBackup, isObjectName, MANIFEST, memberChangesOf, objectPrefix, overlapsMemberChange, READ_BACK_JOB,
  REPAIR, RepositoryFailed, repositoryOf, shardPrimariesOf, topologyOf, type Backup, type BackupEvent, type BackupJob, type BackupRepository,
  type ClusterBackups, type ClusterNode, type EngineBackups, type EngineNode, type ExistingCluster, type Proof, type ReplicatedEngine, type RestoreJob,
  savedBelongingsOf, type ServerBackup,
} from '@holdfast/domain';
import { Context } from '@temporalio/activity';
import { ApplicationFailure } from '@temporalio/common';
import type { BackupAccess } from './backup-access.js';
import { hasServed } from '../cluster/cluster-access.js';
import { ConditionNotMet, toApplicationFailure } from '../calls/failures.js';
import { forAll } from '../calls/poll.js';
import type { WatchRecord } from '../cluster/watch-record.js';

export const CATCH_UP_MS_MAX = 60_000;
/** After a long backup, a replica may take this share of the backup's time to catch up. */
const CATCH_UP_SHARE = 0.1;
/** A backup that kept trying would hold up all others of its cluster. The schedule tries again later. */
export const ATTEMPTS_MAX = 3;

/** Chooses one node per shard, or one for an unsharded cluster. In a group, the member that gets the writes counts as the primary. */
export const chooseNodes = async ({ watches }: { readonly watches: WatchRecord }, cluster: ExistingCluster, wanted: 'primary' | 'replica' | 'sandbox'): Promise<ClusterNode[]> => {
  const readings = await watches.kept(cluster.id);
  // A sandbox needs only the machine, and replication is broken everywhere when the primary is lost.
  const accepted = ['healthy', 'unknown', ...(wanted === 'sandbox' ? ['replication-broken', 'wrong-role', 'not-serving', 'lagging'] : [])];
  const isFit = ({ id, status, differs }: ClusterNode): boolean => status === 'active' && differs === undefined && readings.every(({ nodeId, condition }) => nodeId !== id || accepted.includes(condition));
  const members = cluster.nodes.filter((node) => node.role === 'member' && hasServed(node));
  const writers = members.filter(({ id }) => wanted === 'primary' && id === cluster.endpoint?.readWriteNodeId);
  const primaries = members[0]
    ? [[...writers, ...members].find(isFit) ?? members[0]]
    : topologyOf(cluster).hasShardPrimaries
      ? shardPrimariesOf(cluster)
      : cluster.nodes.filter(({ role }) => role === 'primary');
  return primaries.map((primary) => (wanted !== 'primary' && cluster.nodes.findLast((node) => node !== primary && node.shard === primary.shard && isFit(node))) || primary);
};

/** What `expectSameSlots` compares, for attempts that do not see each other's state. */
export const slotsBasisOf = (cluster: ExistingCluster): unknown => [
  eraOf(cluster),
  topologyOf(cluster).hasShardPrimaries
    ? Object.values(cluster.operations).flatMap(({ id, kind }) => (kind === REPAIR || kind === DELETION ? [] : id)).sort()
    : memberChangesOf(cluster),
];

/** Shards are copied one beside the other, so a key that moves meanwhile could be in none of the copies. After a swap, the copy is of nodes that no longer serve. */
export const expectSameSlots = (before: ExistingCluster, after: ExistingCluster): void => {
  if (eraOf(before) !== eraOf(after)) throw new ConditionNotMet('nodes-swapped', `The data of ${after.name} was replaced during the backup. Back it up again.`, undefined, false);
  if (overlapsMemberChange(before, after)) {
    const problem = `Another operation moves data between the nodes of ${after.name}, so a backup could lack some. Back it up afterwards.`;
    throw new ConditionNotMet('members-changing', problem, undefined, true);
  }
  const moves = Object.values(after.operations).some(({ id, kind }) => kind !== REPAIR && kind !== DELETION && (before.operations[id]?.outcome ?? 'running') === 'running');
  if (topologyOf(after).hasShardPrimaries && moves)
    throw new ConditionNotMet(
      'slots-moving',
      `Another operation is changing ${after.name}, so keys may move between shards. Back it up afterwards.`,
      undefined,
      true,
    );
};

interface CatchUpOptions {
  readonly limitMs?: number;
  /** Runs the check before the backup, unless an earlier attempt has. */
  readonly first?: (check: () => Promise<void>) => Promise<void>;
  /** How long ago an earlier attempt began the backup. */
  readonly earlierMs?: number;
}

/**
 * A backup is dated by its end, so a replica must keep up with its primary both before and after it. Afterwards it gets more time if the backup
 * was long: the backup may have slowed its replay, and hours of work would be lost.
 */
export const whileCaughtUp = async <T>(
  engine: Pick<ReplicatedEngine, 'waitUntilCaughtUp'>,
  { node, credentials, signal }: BackupJob,
  primary: EngineNode,
  take: () => Promise<T>,
  { limitMs = CATCH_UP_MS_MAX, first = (check) => check(), earlierMs = 0 }: CatchUpOptions = {},
): Promise<T> => {
  const catchUp = async (withinMs = limitMs): Promise<void> => {
    const limit = AbortSignal.timeout(withinMs);
    await engine.waitUntilCaughtUp(node, primary, credentials, AbortSignal.any([signal, limit])).catch((error: unknown) => {
      if (!limit.aborted) throw error;
      const problem = `${node.name} has not caught up with ${primary.name} in ${Math.round(withinMs / 1000)} s, so its backup would lack recent commits.`;
      throw new ConditionNotMet('replica-not-ready', problem, undefined, false);
    });
  };
  await first(catchUp);
  const beganAt = performance.now() - earlierMs;
  const taken = await take();
  await catchUp(Math.max(limitMs, Math.round((performance.now() - beganAt) * CATCH_UP_SHARE)));
  return taken;
};

type Once = <T>(label: string, step: () => Promise<T>) => Promise<T>;

/**
 * For a backup that is about to be the only copy. Returns what was checked, or undefined if there was no room for a sandbox and it was only read back.
 *
 * @param once runs a step unless an earlier attempt has
 */
export const verifyOrReadBack = async (driver: EngineBackups, job: RestoreJob, once: Once = (_, step) => step()): Promise<string | undefined> => {
  const checked = await once('sandbox', () =>
    driver.verify(job).catch((error: unknown) => {
      if (toApplicationFailure(error).type !== 'no-room-for-backup') throw error;
      return undefined;
    }),
  );
  if (checked === undefined) await readBack(driver, job, once);
  return checked;
};

/** Reads every object of a backup, which detects any change. */
export const readBack = async (driver: EngineBackups, job: RestoreJob, once: Once = (_, step) => step()): Promise<void> => {
  for (const [index, object] of job.chain.flatMap(({ objects }) => objects).entries()) {
    const place = job.key === undefined ? undefined : { name: READ_BACK_JOB, key: `${job.key} ${object.name}` };
    await once(`read ${index}`, () => job.repository.get(object, { argv: ['wc', '-c'] }, { ...job, place }));
  }
  await forAll(job.cluster?.peers.members ?? [job.node], (node) => driver.cleanUp(node));
};

export const outcomeOf = ({ type }: ApplicationFailure): Proof['outcome'] => (type === 'object-damaged' || type === 'object-missing' || type === 'backup-damaged' ? 'damaged' : 'failed');

/** Codes of failures that say nothing about the backup. */
const OF_SURROUNDINGS = /^(?:machine|repository|software|cloud|event-store)-|^(?:no-room-for-backup|disk-full|backup-of-other-version|log-not-confirmed)$/;

/** What a failed verification says of its backup. Any error that is not known to have another cause makes it suspect. */
export const verdictOn = (failure: ApplicationFailure): Pick<Proof, 'outcome' | 'isSuspect'> => {
  const outcome = outcomeOf(failure);
  return outcome === 'failed' && !OF_SURROUNDINGS.test(String(failure.type)) ? { outcome, isSuspect: true } : { outcome };
};

/** Turns a failure into a notice, by default for work that the keeper or the next backup repeats. */
export const tolerating = async (work: () => Promise<unknown>, consequence = 'Holdfast will retry later.'): Promise<{ notice?: string }> => {
  try {
    await work();
    return {};
  } catch (error) {
    const { type, message } = toApplicationFailure(error);
    if (type === 'event-store-unavailable') throw error;
    const notice = `${message} ${consequence}`;
    Context.current().log.warn(notice);
    return { notice };
  }
};

export const givingUp = async <R>(work: () => Promise<R>, beforeGivingUp?: (failure: ApplicationFailure) => Promise<unknown>): Promise<R> => {
  try {
    return await work();
  } catch (error) {
    const { info, cancellationSignal: told } = Context.current();
    const failure = toApplicationFailure(error);
    if (told.aborted || failure.type === 'event-store-unavailable' || (failure.nonRetryable !== true && info.attempt < ATTEMPTS_MAX)) throw error;
    await beforeGivingUp?.(failure);
    throw ApplicationFailure.nonRetryable(failure.message, failure.type, ...(failure.details ?? []));
  }
};

/** There is more than one only after a late attempt, or from a hostile node. */
const MANIFESTS_MAX = 10;

export const objectNamesOf = (parts: readonly ServerBackup[]): string[] => parts.flatMap(({ objects }) => objects.map(({ name }) => name));

/** Nodes hold the key of the backups, and could write a manifest. This one they do not get. */
export const ensureManifestKey = ({ ports, clusterId }: BackupAccess): Promise<string> => ports.secrets.ensure(manifestKeyReference(clusterId));

/** Only for a cluster without a begun backup. No other's signature is read again, so the former key is not kept. */
export const replaceManifestKey = async (access: BackupAccess): Promise<void> => {
  await access.ports.secrets.destroy(manifestKeyReference(access.clusterId));
  await ensureManifestKey(access);
};

const manifestKeyReference = (clusterId: string): string => `${backupSecretPrefix(clusterId)}manifest`;

/** The name holds the signature, so no manifest replaces another, and no node can take its name first. */
const nameOf = async (access: BackupAccess, backupId: string, text: string): Promise<string> =>
  `${objectPrefix(backupId)}${createHmac('sha256', await ensureManifestKey(access)).update(`${backupId} ${text}`).digest('hex').slice(0, 32)}/${MANIFEST}`;

/** The event store reorders keys. A recorded backup must get the same manifest again, since a second one may be locked before it can be removed. */
const sortingKeys = (_: string, value: unknown): unknown =>
  typeof value === 'object' && value !== null && !Array.isArray(value) ? Object.fromEntries(Object.entries(value).sort(([one], [other]) => (one < other ? -1 : 1))) : value;

export const writeManifest = async (access: BackupAccess, repository: BackupRepository, cluster: ExistingCluster, backup: Backup): Promise<string> => {
  const text = JSON.stringify({ backup, cluster: deploymentLike(cluster, backup), belongings: savedBelongingsOf(cluster) }, sortingKeys);
  const name = await nameOf(access, backup.id, text);
  if ((await repository.list(name)).length === 0) await repository.writeText(name, text);
  return name;
};

/**
 * The backup of this id if the repository holds it completely, whatever the facts say. Its worker may have died before it could answer, or the event store may be
 * restored from before its end. Later backups may then build on it, so it is neither taken again nor removed.
 */
export const findCompleted = async (access: BackupAccess, repository: BackupRepository, state: ClusterBackups, backupId: string): Promise<Backup | undefined> => {
  const listed = await repository.list(objectPrefix(backupId));
  for (const name of listed.filter((each) => each.endsWith(MANIFEST)).slice(0, MANIFESTS_MAX)) {
    const text = await repository.readText(name).catch((error: unknown) => {
      if (!(error instanceof RepositoryFailed) || error.code !== 'object-damaged') throw error;
    });
    if (typeof text !== 'string' || name !== (await nameOf(access, backupId, text))) continue;
    const { backup } = JSON.parse(text) as { backup: Backup };
    const hasParent = backup.parentId === undefined || findBackup(state, backup.parentId) !== undefined;
    if (hasParent && objectNamesOf(backup.parts).every((object) => listed.includes(object))) return backup;
  }
  return undefined;
};

/** Ends a backup whose operation is over without an undo: somebody has skipped that, or the control plane was recovered. */
export const settleAbandoned = async (access: BackupAccess, state: ClusterBackups, nextRepositoryId: string): Promise<BackupEvent[]> => {
  const { started } = state;
  if (started === undefined) return [];
  const backup = await findCompleted(access, await access.open(repositoryOf(state, started)), state, started.backupId).catch((error: unknown) => {
    // A lost repository must not prevent all further backups.
    if (!(error instanceof RepositoryFailed) || started.repositoryId === nextRepositoryId) throw error;
  });
  // The cluster has lived on, so this is not its last backup.
  return [backup ? { type: 'BackupTaken', data: { backup: { ...backup, origin: backup.origin === 'last' ? 'manual' : backup.origin } } } : { type: 'BackupDeleted', data: { ...started, cause: 'unfinished' } }];
};

/** Other attempts may have stored objects, and a late one a manifest that names them. */
export const removeOtherAttempts = async (access: BackupAccess, repository: BackupRepository, cluster: ExistingCluster, backup: Backup): Promise<void> => {
  await repository.removeUnfinished(objectPrefix(backup.id));
  const own = objectNamesOf(backup.parts);
  const others = (await repository.list(objectPrefix(backup.id))).filter((name) => isObjectName(name) && !own.includes(name));
  if (others.length === 1 && others[0]?.endsWith(MANIFEST) === true) return;
  const manifest = await writeManifest(access, repository, cluster, backup);
  await repository.remove(others.filter((name) => name !== manifest));
};

export const purge = async (access: BackupAccess): Promise<{ notice?: string }> => {
  let lockedUntil: string | undefined;
  const failure = await tolerating(async () => (lockedUntil = await access.purge()));
  return lockedUntil === undefined ? failure : { notice: `The bucket locks objects until ${lockedUntil}. Holdfast removes them then.` };
};

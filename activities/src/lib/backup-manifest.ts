import { deploymentLike, findBackup, MANIFEST, objectPrefix, RepositoryFailed, repositoryOf, type Backup, type BackupEvent, type BackupRepository, type ClusterBackups, type ExistingCluster, type ServerBackup } from '@holdfast/domain';
import type { BackupAccess } from './backup-access.js';

const MANIFEST_LENGTH_MAX = 256 * 1024;

export const objectNamesOf = (parts: readonly ServerBackup[]): string[] => parts.flatMap(({ objects }) => objects.map(({ name }) => name));

export const writeManifest = (repository: BackupRepository, cluster: ExistingCluster, backup: Backup): Promise<void> =>
  repository.writeText(objectPrefix(backup.id) + MANIFEST, JSON.stringify({ backup, cluster: deploymentLike(cluster, backup) }));

/**
 * The backup of this id if the repository holds it completely, whatever the facts say. Its worker may have died before it could answer, or the event store may be
 * restored from before its end. Later backups may then build on it, so it is neither taken again nor removed.
 */
export const findCompleted = async (repository: BackupRepository, state: ClusterBackups, place: { readonly backupId: string; readonly repositoryId: string }): Promise<Backup | undefined> => {
  const prefix = objectPrefix(place.backupId);
  const listed = await repository.list(prefix);
  if (!listed.includes(prefix + MANIFEST)) return undefined;
  const backup = parseManifest(await repository.readText(prefix + MANIFEST));
  if (backup?.id !== place.backupId || backup.repositoryId !== place.repositoryId) return undefined;
  const hasParent = backup.parentId === undefined || findBackup(state, backup.parentId) !== undefined;
  return hasParent && objectNamesOf(backup.parts).every((name) => listed.includes(name)) ? backup : undefined;
};

/** Ends a backup whose operation is over without an undo: somebody has skipped that, or the control plane was recovered. */
export const settleAbandoned = async (access: BackupAccess, state: ClusterBackups, nextRepositoryId: string): Promise<BackupEvent[]> => {
  const { started } = state;
  if (started === undefined) return [];
  const backup = await findCompleted(await access.open(repositoryOf(state, started)), state, started).catch((error: unknown) => {
    // A lost repository or a damaged manifest must not prevent all further backups.
    if (!(error instanceof RepositoryFailed) || (started.repositoryId === nextRepositoryId && error.code !== 'object-damaged')) throw error;
  });
  // The cluster has lived on, so this is not its last backup.
  return [backup ? { type: 'BackupTaken', data: { backup: { ...backup, origin: backup.origin === 'last' ? 'manual' : backup.origin } } } : { type: 'BackupDeleted', data: { ...started, cause: 'unfinished' } }];
};

/** Nodes hold the key and can write a manifest. What it says becomes a fact, which every later reader must be able to fold. */
const parseManifest = (text: string): Backup | undefined => {
  try {
    const { backup } = JSON.parse(text) as { backup: Backup };
    const { origin, startedAt, durationMs, shape, parts, proof } = backup;
    const objects = parts.flatMap((part) => part.objects);
    const times = [startedAt, proof?.at ?? startedAt, ...parts.map(({ consistentAt }) => consistentAt)];
    const texts = [...times, shape.version, shape.mode, proof?.detail ?? '', ...objects.map(({ checksum }) => checksum), ...parts.flatMap(({ details }) => Object.values(details))];
    const numbers = [durationMs, shape.nodes, ...parts.map(({ dataBytes }) => dataBytes), ...objects.flatMap(({ bytes, storedBytes }) => [bytes, storedBytes])];
    const hasTypes = texts.every((each) => typeof each === 'string') && [...numbers, ...times.map(Date.parse)].every(Number.isFinite);
    return hasTypes && objects.length > 0 && text.length <= MANIFEST_LENGTH_MAX && [1, 2, 3].includes(shape.supportLevel) && ['manual', 'scheduled', 'last'].includes(origin) ? backup : undefined;
  } catch (error) {
    if (error instanceof SyntaxError || error instanceof TypeError) return undefined;
    throw error;
  }
};

/** Other attempts may have stored objects, and a late one a manifest that names them. */
export const removeOtherAttempts = async (repository: BackupRepository, cluster: ExistingCluster, backup: Backup): Promise<void> => {
  const [manifest, own] = [objectPrefix(backup.id) + MANIFEST, objectNamesOf(backup.parts)];
  await repository.removeUnfinished(objectPrefix(backup.id));
  const others = (await repository.list(objectPrefix(backup.id))).filter((name) => name !== manifest && !own.includes(name));
  if (others.length === 0) return;
  if (objectNamesOf(parseManifest(await repository.readText(manifest))?.parts ?? []).join() !== own.join()) {
    // With object lock the first version of a name counts, so it cannot just be replaced.
    await repository.remove([manifest]);
    await writeManifest(repository, cluster, backup);
  }
  await repository.remove(others);
};

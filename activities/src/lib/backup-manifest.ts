import { createHmac } from 'node:crypto';
import { backupSecretPrefix, deploymentLike, findBackup, MANIFEST, objectPrefix, RepositoryFailed, repositoryOf, type Backup, type BackupEvent, type BackupRepository, type ClusterBackups, type ExistingCluster, type ServerBackup } from '@holdfast/domain';
import type { BackupAccess } from './backup-access.js';

/** There is more than one only after a late attempt, or from a hostile node. */
const MANIFESTS_MAX = 10;

export const objectNamesOf = (parts: readonly ServerBackup[]): string[] => parts.flatMap(({ objects }) => objects.map(({ name }) => name));

/** Nodes hold the key of the backups, and could write a manifest. This one they do not get. */
export const ensureManifestKey = ({ ports, clusterId }: BackupAccess): Promise<string> => ports.secrets.ensure(`${backupSecretPrefix(clusterId)}manifest`);

/** The name holds the signature, so no manifest replaces another, and no node can take its name first. */
const nameOf = async (access: BackupAccess, backupId: string, text: string): Promise<string> =>
  `${objectPrefix(backupId)}${createHmac('sha256', await ensureManifestKey(access)).update(`${backupId} ${text}`).digest('hex').slice(0, 32)}/${MANIFEST}`;

export const writeManifest = async (access: BackupAccess, repository: BackupRepository, cluster: ExistingCluster, backup: Backup): Promise<string> => {
  const text = JSON.stringify({ backup, cluster: deploymentLike(cluster, backup) });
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
  const others = (await repository.list(objectPrefix(backup.id))).filter((name) => !own.includes(name));
  if (others.length === 1 && others[0]?.endsWith(MANIFEST) === true) return;
  const manifest = await writeManifest(access, repository, cluster, backup);
  await repository.remove(others.filter((name) => name !== manifest));
};

// What a keeper does alike for first and second repositories.
import type { BackupAccess } from '@holdfast/activities';
import { backupsIn, backupsWithLogIn, type Backup, type ExistingCluster, type Repository } from '@holdfast/domain';
import type { ArchiveWatch } from './archive-watch.js';

/** A listing has minutes before it fails, which is too long to say nothing. */
export const SILENCE_MS_MAX = 45_000;

/** Manual and lasting backups are self-contained, so no log is retained for them. Returns none if no log may expire. */
export const needingLog = async (access: BackupAccess, cluster: ExistingCluster, repository: Repository): Promise<Backup[]> => {
  const state = await access.read();
  const [scheduled, held] = [backupsWithLogIn(state, repository), backupsIn(state, repository.id)];
  if (scheduled.length === 0 || cluster.status === 'deleted' || (await access.isExpiryPaused())) return [];
  return [...scheduled, ...(await access.claimed(state)).filter((backup) => held.includes(backup))];
};

/** Object lock cannot be switched off, so a bucket that seems to have lost it is a problem, which this returns. */
export const protect = async (
  access: BackupAccess,
  cluster: ExistingCluster,
  repository: Repository,
  watch: ArchiveWatch | undefined,
): Promise<string | undefined> => {
  const { readings } = access.ports.backups;
  const isLocked = await access.protect(repository, watch?.sweep(await needingLog(access, cluster, repository)));
  const { lockedIds = [] } = await readings.read(cluster.id);
  if (lockedIds.includes(repository.id)) return isLocked ? undefined : 'Objects are no longer locked. Allow the login s3:GetBucketObjectLockConfiguration.';
  if (isLocked) await readings.write(cluster.id, { lockedIds: [...lockedIds, repository.id] });
  return undefined;
};

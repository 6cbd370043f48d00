// The problems of a cluster's backups that its events show, without a look at nodes or repositories.
import { copyProblemOf, isBackupDue, writerOf, type ClusterBackups, type ExistingCluster } from '@holdfast/domain';

/** A scheduled backup may wait this long for others and their proofs. */
const LATE_MS = 2 * 60 * 60_000;

/** @param wasInterrupted the last backup has not failed, but made room for a user's operation */
export const problemsInFacts = (cluster: ExistingCluster, state: ClusterBackups, now: Date, wasInterrupted: boolean): string[] =>
  state.repositories
    .flatMap((repository) => {
      const { name, swaps } = cluster;
      const { id, location, schedule, isRetired } = repository;
      const tried = state.backups
        .filter(({ repositoryId, proof }) => repositoryId === id && proof !== undefined)
        .sort((one, other) => String(one.proof?.at).localeCompare(String(other.proof?.at)))
        .at(-1);
      // Until its cut-over, the target of a migration holds only a copy, and cannot be backed up.
      if (isRetired === true || writerOf(cluster) === 'source') return [];
      if (!wasInterrupted && isBackupDue(state, repository, now, swaps?.length) && state.unfinishedIn.includes(id))
        return [`The last backup to ${location.kind} did not finish. See ./holdfast operations list --cluster ${name}.`];
      const newest = state.backups.findLast(({ repositoryId, origin }) => repositoryId === id && origin === 'scheduled');
      if (schedule && newest && now.getTime() - Date.parse(newest.startedAt) > schedule.everyMs + 4 * newest.durationMs + LATE_MS) {
        return [`A backup to ${location.kind} is overdue; the last one started at ${newest.startedAt}. See ./holdfast operations list --cluster ${name}.`];
      }
      const failed = [newest, tried].find((backup) => (backup?.proof?.outcome ?? 'proven') !== 'proven');
      return failed === undefined ? [] : [`Backup ${failed.id} could not be restored: ${failed.proof?.detail}`];
    })
    .concat(copyProblemOf(state) ?? []);

// What the deletion of a backup on request takes with it.
import { refuse, type Refusal } from '../kernel/decision.js';
import { chooseBackup, isBackupDue, logEndOf, restorableRanges, type BackupSubject, type TimeRange } from './backups.rules.js';
import { chainOf, evolveBackups, repositoryOf, timeOf, trustedBackups, type Backup, type ClusterBackups } from './backups.state.js';
import { backupsInWords, heldRefusal, lastingBackups } from './retention.js';
import { backupsWithLogIn } from './second-repository.js';

export interface BackupDeletion {
  /** The named backup first. */
  readonly deleted: readonly Backup[];
  /** In sentences: what can no longer be restored. */
  readonly loss: string;
  readonly warnings: readonly string[];
}

/** A manual backup with dependents is refused only when the operation runs: a deletion that was scheduled earlier may remove them first. */
export const planBackupDeletion = (subject: BackupSubject, backupId: string, withDependents: boolean): BackupDeletion | { readonly refusal: Refusal } => {
  const { backups: before } = subject;
  const chosen = chooseBackup(subject, backupId);
  if ('refusal' in chosen) return chosen;
  const dependents = before.backups.filter((other) => other !== chosen.backup && chainOf(before, other).includes(chosen.backup));
  const deleted = [chosen.backup, ...(withDependents ? dependents : [])];
  const held = heldRefusal(before, (backup) => deleted.includes(backup));
  if (held !== undefined) return { refusal: held };
  if (chosen.backup.origin === 'scheduled' && dependents.length >= deleted.length) {
    const detail = `Incremental backups build on ${backupId}: ${backupsInWords(dependents)}. To delete them too, add --with-dependents.`;
    return refuse('conflict', 'backup-needed', detail);
  }
  if (deleted.some(({ id, origin }) => origin === 'scheduled' && id === before.inspection?.backupId)) {
    return refuse('conflict', 'backup-needed', `A read-only copy uses that backup. Run ./holdfast backups end-inspection ${subject.cluster.name} first.`);
  }
  const after = deleted.reduce(
    (state, { id, repositoryId }) => evolveBackups(state, { type: 'BackupDeleted', data: { backupId: id, repositoryId, cause: 'requested' } }, ''),
    before,
  );
  const lost = lostTimes(subject, after);
  const named = `${deleted.length === 1 ? 'Backup' : 'Backups'} ${backupsInWords(deleted)}.`;
  return { deleted, loss: `${named} ${lossInWords(subject, deleted, lost, after)}`, warnings: warningsOf(subject, deleted, lost, after) };
};

/** The ranges of point-in-time recovery that no remaining backup reaches. */
const lostTimes = (subject: BackupSubject, after: ClusterBackups): TimeRange[] => {
  const { backups: before, reading, now } = subject;
  const ends = after.backups.map((backup) => [backup.id, (losesLog(before, after, backup) ? undefined : logEndOf(before, reading, backup)) ?? timeOf(backup)]);
  const inFirst = { ...after, repositories: after.repositories.map(({ isSecond: _, ...repository }) => repository) };
  const left = restorableRanges({ backups: inFirst, reading: { restorableUntil: Object.fromEntries(ends) as Record<string, string> }, now });
  return left.filter(isSpan).reduce((ranges, kept) => ranges.flatMap((range) => without(range, kept)), restorableRanges(subject).filter(isSpan));
};

const isSpan = ({ from, to }: TimeRange): boolean => from < to;

const without = ({ from, to }: TimeRange, kept: TimeRange): TimeRange[] =>
  [
    { from, to: kept.from < to ? kept.from : to },
    { from: kept.to > from ? kept.to : from, to },
  ].filter(isSpan);

/** The log is kept only from the oldest scheduled backup on, so a manual one after a deleted backup may lose its log too. */
const losesLog = (before: ClusterBackups, after: ClusterBackups, backup: Backup): boolean => {
  const hasLog = (state: ClusterBackups): boolean =>
    backupsWithLogIn(state, repositoryOf(state, backup)).some((other) => (other.era ?? 0) === (backup.era ?? 0) && other.startedAt <= backup.startedAt);
  return hasLog(before) && !hasLog(after);
};

const lossInWords = (subject: BackupSubject, deleted: readonly Backup[], lost: readonly TimeRange[], after: ClusterBackups): string => {
  const left = trustedBackups(after);
  if (left.length === 0) return `Until its next backup, ${subject.cluster.name} cannot be restored at all.`;
  const ranges = restorableRanges(subject);
  // The end of the log moves, and a plan must stay the same until it is confirmed.
  const spans = lost.map(({ from, to }) => (to === ranges.at(-1)?.to ? `from ${from} on` : `from ${from} to ${to}`));
  const instants = deleted.map(timeOf).filter((time) => ranges.some(({ from, to }) => from === time && to === time));
  const times = [...spans, ...instants.map((time) => `of ${time}`)];
  if (times.length === 0) return 'The other backups can restore all the times that can be restored now.';
  const spared = left.filter((backup) => lost.some(({ from, to }) => from < timeOf(backup) && timeOf(backup) < to));
  return `The data ${times.join(' and ')} can no longer be restored${spared.length === 0 ? '' : `, except that of ${backupsInWords(spared)}`}.`;
};

const warningsOf = (subject: BackupSubject, deleted: readonly Backup[], lost: readonly TimeRange[], after: ClusterBackups): string[] => {
  const { cluster, backups: before, reading, now } = subject;
  const lasting = lastingBackups(before);
  const copiedTo = deleted.flatMap(({ id }) => before.copies?.[id] ?? []);
  const isLocked = [...deleted.map(({ repositoryId }) => repositoryId), ...copiedTo].some((id) => reading.lockedIds?.includes(id));
  const isDue = (state: ClusterBackups): boolean => state.repositories.some((repository) => isBackupDue(state, repository, now, cluster.swaps?.length));
  return [
    ...deleted.flatMap(({ id }) => (lasting.has(id) ? `The retention keeps ${id} as a ${lasting.get(id)} backup.` : [])),
    copiedTo.length > 0 && 'The copies in the second repository are deleted too.',
    isLocked && 'Locked objects stay in the bucket until their lock ends, but Holdfast no longer restores them.',
    ...(lost.length === 0 ? [] : (cluster.standbys ?? [])).map(
      ({ name }) => `The standby ${name} can no longer catch up from the archived log of those times. If it needs that, it is copied again.`,
    ),
    isDue(after) && !isDue(before) && 'The schedule then takes a new backup, since its last run has none left.',
  ].filter((warning) => warning !== false);
};

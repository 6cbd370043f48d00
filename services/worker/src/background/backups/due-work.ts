// The backups, verifications, and ends of inspections and comparisons that a keeper begins by itself.
import {
  backupToVerify,
  copyToVerify,
  currentRepository,
  eraOf,
  expiryOfComparison,
  isBackupDue,
  keepsSnapshots,
  lastRunOf,
  opensLongPeriod,
} from '@holdfast/domain';
import type { ClusterBackups, ExistingCluster, OperationRequest, Repository } from '@holdfast/domain';
import { backUpCluster, discardRows, endBackupInspection, verifyBackup } from '@holdfast/workflows/operations';

export interface DueWork {
  /** The same for each attempt at it. */
  readonly key: string;
  readonly request: OperationRequest;
  readonly reason: string;
}

/** The most urgent first. @param isLogBroken the archived log has a gap after the newest backup */
export const dueWorkOf = (cluster: ExistingCluster, state: ClusterBackups, now: Date, isLogBroken: boolean): DueWork[] => {
  const era = eraOf(cluster);
  const isStandby = cluster.standby !== undefined;
  const backups = (isStandby ? [] : state.repositories).flatMap((repository) => {
    const { id, schedule, location } = repository;
    if (lacksMigratedData(cluster, state, repository)) {
      const request = { kind: backUpCluster.name, input: { to: location.kind, scheduled: true } };
      return [{ key: `${id} migrated ${cluster.migration?.validation?.at}`, request, reason: 'No backup has the migrated data.' }];
    }
    const hasGap = id === state.archiveId && isLogBroken;
    if (schedule === undefined || !(hasGap || isBackupDue(state, repository, now, era))) return [];
    // Snapshots are retained by count, so each must be a full backup. A schedule that nobody has asked for must not keep a manual backup from being deleted.
    const followsManual = repository.keepsDays === true && state.backups.findLast(({ repositoryId }) => repositoryId === id)?.origin === 'manual';
    const isFull = keepsSnapshots(state, repository) || followsManual || opensLongPeriod(state, id, now);
    const input = { to: location.kind, scheduled: true, ...(!isFull && { incremental: true }) };
    return [
      {
        // A gap must not wait as if its backup were a repeat of the scheduled one.
        key: `${id} ${era} ${lastRunOf(schedule, now)}${hasGap ? ' gap' : ''}`,
        request: { kind: backUpCluster.name, input },
        reason: hasGap ? 'The archived log has a gap.' : 'A scheduled backup is due.',
      },
    ];
  });
  const unproven = backupToVerify(state, now);
  const proofs = unproven
    ? [
        {
          key: unproven.id,
          request: { kind: verifyBackup.name, input: { backup: unproven.id } },
          reason: 'Every backup is verified with the log after it, and again when its verification is old.',
        },
      ]
    : [];
  if (!isStandby && era > (state.era ?? 0) && currentRepository(state) !== undefined) {
    // No backup holds the present data, so this comes first, and also without a schedule.
    const first = backups.length > 0 ? backups : [{ key: `era ${era}`, request: { kind: backUpCluster.name, input: {} } }];
    return [...first.map((backup) => ({ ...backup, reason: 'The data was replaced.' })), ...proofs];
  }
  const { until } = state.inspection ?? {};
  const ends =
    until !== undefined && Date.parse(until) <= now.getTime()
      ? [{ key: until, request: { kind: endBackupInspection.name, input: {} }, reason: 'The inspection has expired.' }]
      : [];
  // Backups that take longer than their interval must not keep the newest from being proven.
  const own = unproven === state.backups.at(-1) ? [...proofs, ...backups] : [...backups, ...proofs];
  return [...ends, ...own, ...proofOfCopy(state, now), ...expiredComparison(state, now)];
};

/** Last of all: while a cluster cannot take it, as during an upgrade, nothing else must wait for it. */
const expiredComparison = ({ rows }: ClusterBackups, now: Date): DueWork[] =>
  rows === undefined || Date.parse(expiryOfComparison(rows)) > now.getTime()
    ? []
    : [{ key: `rows ${rows.id}`, request: { kind: discardRows.name, input: { comparisonId: rows.id } }, reason: 'The comparison of rows has expired.' }];

const proofOfCopy = (state: ClusterBackups, now: Date): DueWork[] => {
  const backup = copyToVerify(state, now)?.id;
  const request = { kind: verifyBackup.name, input: { backup, fromSecond: true } };
  return backup === undefined ? [] : [{ key: `copy ${backup}`, request, reason: 'The copies in the second repository are verified in turn.' }];
};

/** Whether a migration was cut over, and the repository's backups are all of the empty cluster. None is taken between the last validation and the cut-over. */
const lacksMigratedData = ({ migration }: ExistingCluster, { backups }: ClusterBackups, { id, schedule, isRetired }: Repository): boolean => {
  const validatedAt = migration?.phase === 'cut-over' || migration?.phase === 'finished' ? migration.validation?.at : undefined;
  if (validatedAt === undefined || schedule === undefined || isRetired === true) return false;
  return !backups.some(({ repositoryId, startedAt }) => repositoryId === id && Date.parse(startedAt) >= Date.parse(validatedAt));
};

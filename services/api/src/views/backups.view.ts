import {
  currentRepository, clientAddressOf, findNode, hasPointInTime, isDefaultPending, isReplacedDefault, justBefore, keepsSnapshots, nextRunsOf, openInspection, REPOSITORY_KINDS,
  NODE_ACCESSES, nodeAccessOf, repositoryOf, restorableRanges, restoreCommandFor, RETENTION, scheduleInWords, timeOf,
  keepsNothing, lastingBackups, policyInWords, policyOf, statusOfSecond, TIERS, versionWarningOf,
  type Backup, type BackupSubject, type Repository,
} from '@holdfast/domain';
import { specOf } from '@holdfast/engines/specs';
import { z } from 'zod';
import { retentionView, viewRetention } from './retention.view.js';

export const repositoryKind = z.enum(REPOSITORY_KINDS);

const proofView = z
  .object({ outcome: z.enum(['proven', 'failed', 'damaged']), at: z.iso.datetime(), durationMs: z.int(), detail: z.string() })
  .extend({ isSuspect: z.literal(true).optional().meta({ description: 'It failed for a reason that may lie in the backup.' }) });

const backupView = z
  .object({
    id: z.string(),
    at: z.iso.datetime().meta({ description: 'The time of its newest data.' }),
    repository: repositoryKind,
    origin: z.enum(['manual', 'scheduled', 'last']),
    parentId: z.string().optional().meta({ description: 'Only for an incremental backup.' }),
    serverVersion: z.string().optional().meta({ description: 'The exact version that took it. Earlier releases did not record it.' }),
    keptAs: z.enum(['hold', ...TIERS]).optional().meta({ description: 'Why it stays beyond the days of the retention.' }),
    isCopied: z.boolean().optional().meta({ description: 'Whether a second repository has it. Only if the cluster has one.' }),
    heldSince: z.iso.datetime().optional(),
    dataBytes: z.int(),
    storedBytes: z.int(),
    durationMs: z.int(),
    proof: proofView.optional().meta({ description: 'Its last verification: a test restore in a sandbox.' }),
    copyProof: proofView.optional().meta({ description: 'That of its copy in the second repository.' }),
  })
  .meta({ id: 'Backup' });

const repositoryView = z.object({
  kind: repositoryKind,
  url: z.string().meta({ description: 'The URL of this cluster’s folder.' }),
  isRetired: z.boolean(),
  isDefault: z.boolean().meta({ description: 'Whether it came from a default. Configuring another repository then retires it.' }),
  archivesLog: z.boolean(),
  hasObjectLock: z.boolean().meta({ description: 'Whether a worker has found object lock on the bucket, and locks what is kept there.' }),
  nodeAccess: z.enum(NODE_ACCESSES).meta({
    description: '`shared`: nodes have the whole login. `own-cluster`: they reach only this folder. `append-only`: they cannot destroy backups there either.',
  }),
  schedule: z.object({ words: z.string(), keeps: z.string(), next: z.array(z.iso.datetime()) }).optional(),
});

const ranges = z.array(z.object({ from: z.iso.datetime(), to: z.iso.datetime() }));

const secondView = repositoryView.pick({ kind: true, url: true, isRetired: true, hasObjectLock: true, nodeAccess: true }).extend({
  restorable: ranges.meta({ description: 'The times that it alone can restore.' }),
  lagMs: z.int().optional().meta({ description: 'How much would be lost with the first repository now. Absent while it has no backup.' }),
  uncopiedCount: z.int().meta({ description: 'How many backups it lacks.' }),
  listedAt: z.iso.datetime().optional().meta({ description: 'When it last answered a worker.' }),
});

const inspectionView = z.object({
  at: z.iso.datetime().meta({ description: 'The time that the read-only copy shows.' }),
  until: z.iso.datetime().meta({ description: 'When it is removed.' }),
  node: z.string(),
  host: z.string(),
  port: z.int(),
  moments: z.array(z.object({ at: z.iso.datetime(), before: z.iso.datetime(), what: z.string() })).meta({
    description: 'From the log and the events, oldest first. At `before` it had not happened yet.',
  }),
  searched: z.string().meta({ description: 'Which part of the log was searched, as a sentence.' }),
  restoreCommand: z.string(),
});

export const backupsView = z
  .object({
    cluster: z.object({ id: z.string(), name: z.string() }),
    summary: z.string().meta({ description: 'What can be restored and when that was verified, as a sentence.' }),
    problem: z.object({ text: z.string(), since: z.iso.datetime() }).optional(),
    retention: retentionView,
    versionWarning: z.string().optional().meta({ description: 'Which backups cannot be restored, or may soon not be, for lack of their server’s version.' }),
    restorable: ranges.meta({ description: 'Times between two ranges cannot be restored.' }),
    hasPointInTime: z.boolean().meta({ description: 'Whether the engine, in this mode, can be restored to times between its backups.' }),
    restoreGives: z.string().optional().meta({ description: 'What a restore gives and what it does not, in sentences. Only for some engines.' }),
    needsRecoveryFile: z.boolean(),
    areNodesConfined: z.boolean().meta({ description: 'Whether every repository, even a retired one, is `append-only` for the nodes.' }),
    keyRotatedAt: z.iso.datetime().optional().meta({ description: 'When the key was last replaced.' }),
    formerKeyCount: z.int().optional().meta({ description: 'How many former keys are kept for older backups.' }),
    isScheduled: z.boolean().meta({ description: 'Whether Holdfast takes backups automatically, or is about to.' }),
    isStandby: z.literal(true).optional().meta({ description: 'The cluster is a standby: its schedules begin when it takes over.' }),
    keptUntil: z.iso.datetime().optional().meta({ description: 'Only for a deleted cluster. Backups with `keptAs` stay longer.' }),
    operationId: z.string().optional().meta({ description: 'The backup, verification or backup deletion that is running now.' }),
    inspection: inspectionView.optional(),
    repositories: z.array(repositoryView),
    secondRepositories: z.array(secondView).meta({ description: 'They hold copies. At most one is not retired.' }),
    items: z.array(backupView).meta({ description: 'Newest first.' }),
  })
  .meta({ id: 'Backups' });
export type BackupsView = z.infer<typeof backupsView>;

export const viewBackups = (subject: BackupSubject): BackupsView => {
  const { cluster, backups, now } = subject;
  const { peers } = specOf(cluster.engine).traits;
  const lasting = lastingBackups(backups, now);
  return {
    cluster: { id: cluster.id, name: cluster.name },
    summary: standbySummaryOf(subject) ?? summaryOf(subject, now),
    ...(backups.problem && { problem: backups.problem }),
    retention: viewRetention(subject),
    versionWarning: versionWarningOf(specOf(cluster.engine), subject, subject.reading.offeredVersions ?? []),
    restorable: restorableRanges(subject),
    hasPointInTime: hasPointInTime(specOf(cluster.engine), cluster),
    ...(peers && { restoreGives: peers.restoreGives }),
    needsRecoveryFile: (backups.repositories.length > 0 || isDefaultPending(cluster, backups)) && backups.isRevealed !== true,
    areNodesConfined: backups.repositories.every(({ location, hasConfinedNodes }) => nodeAccessOf(location, hasConfinedNodes) === 'append-only'),
    ...(backups.keyRotatedAt !== undefined && { keyRotatedAt: backups.keyRotatedAt, formerKeyCount: backups.formerKeys?.length }),
    isScheduled: isScheduled(subject),
    ...(cluster.standby && cluster.status !== 'deleted' && { isStandby: true }),
    ...(backups.retention && { keptUntil: backups.retention.until }),
    ...(cluster.backupWork && { operationId: cluster.backupWork.operationId }),
    ...viewInspection(subject),
    secondRepositories: backups.repositories.filter(({ isSecond }) => isSecond).map((repository) => viewSecond(subject, repository)),
    repositories: backups.repositories
      .filter(({ isSecond }) => !isSecond)
      .toSorted((one, other) => Number(isReplacedDefault(one)) - Number(isReplacedDefault(other)))
      .map((repository) => viewRepository(subject, repository, now)),
    items: backups.backups.map((backup) => ({ ...viewBackup(subject, backup), keptAs: lasting.get(backup.id) })).reverse(),
  };
};

const viewInspection = (subject: BackupSubject): Pick<BackupsView, 'inspection'> => {
  const open = openInspection(subject);
  if (open === undefined) return {};
  const { at, until, port, searched } = open;
  const member = findNode(subject.cluster, open.nodeId);
  const [node, host] = [member?.name ?? '', clientAddressOf(subject.cluster, member ?? {})];
  const moments = open.moments.map((moment) => ({ ...moment, before: justBefore(moment) }));
  return { inspection: { at, until, node, host, port, moments, searched, restoreCommand: restoreCommandFor(subject.cluster, open) } };
};

const standbySummaryOf = (subject: BackupSubject): string | undefined => {
  const { standby, status } = subject.cluster;
  if (standby === undefined || status === 'deleted') return undefined;
  const range = restorableRanges(subject).at(-1);
  const later = isScheduled(subject) ? 'its schedule starts when it takes over' : 'it has no schedule for when it takes over';
  return `none are taken of a standby: see those of ${standby.sourceName}; ${later}${range ? `; earlier ones are restorable until ${range.to}` : ''}`;
};

const isScheduled = ({ cluster, backups }: BackupSubject): boolean =>
  isDefaultPending(cluster, backups) || (cluster.status !== 'deleted' && backups.repositories.some(({ schedule, isRetired }) => schedule && !isRetired));

const summaryOf = (subject: BackupSubject, now: Date): string => {
  const { backups, retention } = subject.backups;
  const range = restorableRanges(subject).at(-1);
  const proof = backups.findLast((backup) => backup.proof?.outcome === 'proven')?.proof;
  const isUnscheduled = subject.cluster.status !== 'deleted' && !isScheduled(subject);
  return [
    range === undefined ? 'none' : range.from === range.to ? `restorable as of ${range.to}` : `restorable from ${range.from} to ${range.to}`,
    range && (proof === undefined ? 'not verified' : `verified ${ageOf(now.getTime() - Date.parse(proof.at))} ago in ${Math.ceil(proof.durationMs / 1000)} s`),
    range && retention && `kept until ${retention.until}${lastingBackups(subject.backups, now).size > 0 ? ' (held and long-term backups longer)' : ''}`,
    subject.backups.lacksNewerKey && 'later backups and log need a newer recovery file, since the key was replaced',
    range === undefined && isScheduled(subject) && 'the first backup is due',
    isUnscheduled && subject.cluster.defaultBackups?.outcome === 'declined' && subject.backups.wasScheduled !== true && 'declined at deployment',
    isUnscheduled && `no schedule (${howToSchedule(subject)})`,
  ]
    .filter(Boolean)
    .join(', ');
};

const howToSchedule = ({ cluster: { name, supportLevel }, backups }: BackupSubject): string => {
  const repository = currentRepository(backups);
  if (repository === undefined) return `see ./holdfast backups configure --help, or run ./holdfast backups use-default ${name}`;
  if (keepsNothing({ supportLevel }, backups, repository)) {
    return `at support level ${supportLevel} it needs a borg or s3 repository, or ./holdfast backups use-default ${name}; to back up manually: ` +
      `./holdfast backups create ${name}`;
  }
  return `to set one: ./holdfast backups schedule ${name} ${repository.location.kind} --every 1d`;
};

const ageOf = (ms: number): string => (ms < 2 * 3_600_000 ? `${Math.max(0, Math.floor(ms / 60_000))} min` : `${Math.floor(ms / 3_600_000)} h`);

const viewRepository = ({ cluster, backups, reading }: BackupSubject, repository: Repository, now: Date): z.infer<typeof repositoryView> => {
  const { id, location: { kind, url }, schedule, isRetired, defaultOf } = repository;
  const { snapshots } = RETENTION[cluster.supportLevel];
  const keeps = keepsSnapshots(backups, repository) ? `the newest ${Math.max(snapshots, 1)}` : policyInWords(policyOf(backups, cluster));
  const isInUse = isRetired !== true && cluster.status !== 'deleted';
  return {
    ...{ kind, url: `${url.replace(/\/+$/, '')}/${id}`, isRetired: isRetired === true, archivesLog: isInUse && backups.archiveId === id },
    isDefault: defaultOf !== undefined,
    nodeAccess: nodeAccessOf({ kind }, repository.hasConfinedNodes),
    hasObjectLock: reading.lockedIds?.includes(id) === true,
    ...(isInUse && schedule && { schedule: { words: scheduleInWords(schedule), keeps, next: nextRunsOf(schedule, now) } }),
  };
};

const viewSecond = (subject: BackupSubject, repository: Repository): z.infer<typeof secondView> => {
  const { kind, url, isRetired, hasObjectLock, nodeAccess } = viewRepository(subject, repository, subject.now);
  const { restorable, lagMs, uncopied } = statusOfSecond(subject, repository);
  const listedAt = subject.reading[`second ${repository.id}`]?.listedAt;
  return { kind, url, isRetired, hasObjectLock, nodeAccess, restorable, lagMs, uncopiedCount: uncopied.length, listedAt };
};

const viewBackup = ({ backups }: BackupSubject, backup: Backup): z.infer<typeof backupView> => {
  const { id, origin, parentId, durationMs, proof, parts } = backup;
  return {
    ...{ id, at: timeOf(backup), repository: repositoryOf(backups, backup).location.kind, origin, parentId, durationMs, proof },
    serverVersion: parts[0].serverVersion,
    heldSince: backups.holds?.[id],
    copyProof: backups.copyProofs?.[id],
    ...(backups.repositories.some(({ isSecond }) => isSecond) && { isCopied: backups.copies?.[id] !== undefined }),
    dataBytes: parts.reduce((sum, { dataBytes }) => sum + dataBytes, 0),
    storedBytes: parts.flatMap(({ objects }) => objects).reduce((sum, { storedBytes }) => sum + storedBytes, 0),
  };
};

import type { EngineSpec } from '../catalogue/engine-traits.js';
import { capabilitiesOf } from '../catalogue/engines.js';
import { traitsOfProvider } from '../catalogue/providers.js';
import { topologyOf } from '../cluster/topology.js';
import type { ClusterShape } from '../cluster/cluster.shape.js';
import type { ExistingCluster } from '../cluster/cluster.state.js';
import { DAY_MS, HOUR_MS } from '../grammar/quantities.js';
import type { DeployClusterInput } from '../cluster/deployment.rules.js';
import { localeChoiceOf } from '../cluster/locale.js';
import { extensionsToRestore } from '../catalogue/extensions.js';
import { accept, refuse, type Decision, type Refusal } from '../kernel/decision.js';
import type { RepositoryLocation, RepositoryLogin } from '../ports/backups.js';
import type { RepositoryKind } from './backup-choice.js';
import type { BackupReading } from './backup-reading.js';
import { CHAIN_LENGTH_MAX, lastRunOf } from './backup-schedule.js';
import {
  chainOf, currentRepository, evolveBackups, findBackup, isStale, loginTraitsOf, repositoryOf, retires, secondOf, timeOf,
  trustedBackups, type Backup, type BackupEvent,
  type BackupInspection, type ClusterBackups, type Proof, type Repository,
} from './backups.state.js';
import { excessRefusal, heldRefusal, isReplacedDefault, keepsNothing, lastingBackups, recentBackups, retentionStep } from './retention.js';

/** A cluster with what is known of its backups. */
export interface BackupSubject {
  readonly cluster: ExistingCluster;
  readonly backups: ClusterBackups;
  readonly reading: BackupReading;
  readonly now: Date;
}

export const hasPointInTime = (spec: EngineSpec, cluster: ClusterShape): boolean =>
  topologyOf(cluster).archivesLog && capabilitiesOf(spec, cluster.version).pointInTimeRecovery === 'works';

/** Whether the cluster is still to get the default repository that its deployment has asked for. */
export const isDefaultPending = (cluster: ClusterShape, state: ClusterBackups): boolean =>
  cluster.defaultBackups?.outcome === 'scheduled' && state.wasScheduled !== true && !areBackupsClosed(cluster, state);

const willHaveDefault = (cluster: ClusterShape, state: ClusterBackups, kind: RepositoryKind | undefined): boolean =>
  isDefaultPending(cluster, state) && (kind === undefined || kind === (cluster.defaultBackups as { kind: RepositoryKind }).kind);

/** Machines on Holdfast's computer share a folder with it, which is their repository until another is configured. */
export const repositoryRefusal = ({ cluster, backups }: Pick<BackupSubject, 'cluster' | 'backups'>, kind?: RepositoryKind): Refusal | undefined =>
  currentRepository(backups, kind) !== undefined ||
  (traitsOfProvider(cluster.provider).sharesComputer && (kind ?? 'local') === 'local') || willHaveDefault(cluster, backups, kind)
    ? undefined
    : refuse('conflict', 'no-repository', `Cluster ${cluster.name} has no ${kind ?? 'backup'} repository. To add one, see ./holdfast backups configure --help.`).refusal;

/** A path from the first part on that is shaped like the id of a repository. */
const WITHIN_REPOSITORY = /\/cl-[0-9a-f]{16}-[0-9a-f]{8}(?:\/.*)?$/i;

/** Refuses an address within a cluster's repository, whose purge could remove what is stored there. */
export const nestingRefusal = ({ url, endpoint }: RepositoryLocation): Refusal | undefined => {
  const nested = [url, endpoint].find((address) => WITHIN_REPOSITORY.test(address ?? ''));
  if (nested === undefined) return undefined;
  const advice = `Holdfast appends that folder's name automatically: use ${nested.replace(WITHIN_REPOSITORY, '')} instead.`;
  return refuse('invalid', 'nested-repository', `${nested} is the folder of a repository, or is inside one. ${advice}`).refusal;
};

/** Whether its repositories only keep what they have. */
export const areBackupsClosed = (cluster: ClusterShape, state: ClusterBackups): boolean =>
  cluster.status === 'deleted' || (state.retention ?? state.isDestroyed) !== undefined;

/**
 * Configures a repository, or changes its schedule. The log goes to the safest repository with a schedule: without new backups it would grow without a limit.
 * A repository that is retired keeps its backups until they expire.
 */
export const decideRepository = (
  spec: EngineSpec,
  cluster: ClusterShape,
  state: ClusterBackups,
  repository: Repository,
  type: 'RepositoryConfigured' | 'BackupScheduleChanged' = 'RepositoryConfigured',
): Decision<BackupEvent> => {
  if (areBackupsClosed(cluster, state)) return refuse('conflict', 'cluster-deleted', `Cluster ${cluster.name} is deleted.`);
  const nested = nestingRefusal(repository.location);
  if (nested !== undefined && !state.repositories.some(({ id }) => id === repository.id)) return { accepted: false, refusal: nested };
  if (repository.schedule !== undefined && keepsNothing(cluster, state, repository)) {
    const advice = `Configure a borg or s3 repository, or run ./holdfast backups retention ${cluster.name} --days 7.`;
    return refuse('invalid', 'no-snapshots', `Support level 1 keeps no scheduled local backups. ${advice}`);
  }
  if ([secondOf(state)].some((second) => second && isSamePlace(second.location, repository.location))) {
    const advice = `To send backups there directly, run ./holdfast backups stop-second ${cluster.name} first.`;
    return refuse('conflict', 'same-repository', `${repository.location.url} is the second repository of ${cluster.name}. ${advice}`);
  }
  const excess = excessRefusal(state.policy, [repository]);
  if (excess !== undefined) return { accepted: false, refusal: excess };
  return accept(...repositoryEvents(spec, cluster, state, repository, type));
};

/** The events of `decideRepository`, without its refusals. */
export const repositoryEvents = (
  spec: EngineSpec,
  cluster: ClusterShape,
  state: ClusterBackups,
  repository: Repository,
  type: 'RepositoryConfigured' | 'BackupScheduleChanged' = 'RepositoryConfigured',
): BackupEvent[] => {
  const scheduled = [repository, ...state.repositories.filter((other) => !retires(type, repository, other))].filter((other) => other.schedule !== undefined);
  const archive = hasPointInTime(spec, cluster) ? currentRepository({ ...state, repositories: scheduled }) : undefined;
  const configured: BackupEvent = { type, data: { repository } };
  return archive?.id === state.archiveId ? [configured] : [configured, { type: 'LogArchiveChosen', data: { ...(archive && { repositoryId: archive.id }) } }];
};

export const isSamePlace = (one: RepositoryLocation, other: RepositoryLocation): boolean =>
  one.kind === other.kind && one.url === other.url && one.endpoint === other.endpoint;

/**
 * Gives the current repository at this place a new login, and perhaps other options. Its schedule and all other repositories stay as they are.
 * A default becomes the cluster's own, so that it keeps this login. Returns undefined for another place, and without a login.
 */
export const withNewLogin = (
  state: ClusterBackups,
  location: RepositoryLocation,
  login: RepositoryLogin,
): { readonly repository: Repository; readonly events: readonly BackupEvent[] } | undefined => {
  const before = currentRepository(state, location.kind);
  if (before === undefined || !isSamePlace(before.location, location) || Object.keys(login).length === 0) return undefined;
  const { schedule, defaultOf, hasMachineRole, hasConfinedNodes: _, ...kept } = before;
  const unscheduled = { ...kept, location, ...loginTraitsOf(login) };
  const repository = { ...unscheduled, ...(schedule && { schedule }) };
  const fields = Object.keys({ ...before.location, ...location }) as (keyof RepositoryLocation)[];
  const hasSameOptions = fields.every((field) => before.location[field] === location[field]);
  const isOnlyLogin = hasSameOptions && defaultOf === undefined && hasMachineRole === unscheduled.hasMachineRole;
  if (isOnlyLogin) return { repository, events: [{ type: 'RepositoryLoginChanged', data: { repositoryId: before.id, ...loginTraitsOf(login) } }] };
  // With a schedule, the first event would retire a default.
  return { repository, events: [{ type: 'RepositoryConfigured', data: { repository: unscheduled } }, { type: 'BackupScheduleChanged', data: { repository } }] };
};

/** The repositories that a recovery file names. A default that was replaced is left out unless it holds a lasting backup: an import needs all of them. */
export const repositoriesToRecover = (state: ClusterBackups): Repository[] => {
  const lasting = lastingBackups(state);
  const staying = state.backups.filter(({ id, origin }) => origin !== 'scheduled' || lasting.has(id));
  return state.repositories.filter(
    (each) => !each.isSecond && (!isReplacedDefault(each) || staying.some(({ repositoryId }) => repositoryId === each.id)),
  );
};

/** The repository of a deleted cluster that gets a new login. What is given of its location must be as it was. */
export const chooseForNewLogin = ({ name }: ClusterShape, state: ClusterBackups, given: Partial<RepositoryLocation>): { readonly repository: Repository } | { readonly refusal: Refusal } => {
  if (state.isImported === true) return refuse('conflict', 'cluster-deleted', `The backups of ${name} were imported, and are read-only. Import them again with the new login.`);
  const repository = state.repositories.findLast(({ location }) => Object.entries(given).every(([field, value]) => location[field as keyof RepositoryLocation] === value));
  if (repository !== undefined) return { repository };
  const known = state.repositories.map(({ location }) => `${location.kind} ${location.url}`).join(', ') || 'none';
  return refuse('conflict', 'cluster-deleted', `Cluster ${name} is deleted, so only the login of a repository can be replaced, with its address and options unchanged. Its repositories: ${known}.`);
};

/** Forgets a lost repository. Refused while the backups of a deleted cluster are retained, and while objects are locked: their key is kept only as long as a repository needs it. */
export const decideForget = ({ backups: state, reading, now }: Omit<BackupSubject, 'cluster'>, repositoryId: string): Decision<BackupEvent> => {
  const repository = state.repositories.find(({ id }) => id === repositoryId);
  if (repository === undefined) return refuse('not-found', 'unknown-repository', `There is no repository ${repositoryId}. The id is the last part of the address that ./holdfast backups show prints.`);
  if (state.retention !== undefined && retentionStep(state, now) !== 'purge') return refuse('conflict', 'backup-retained', `Its backups are retained until ${state.retention.until}.`);
  const isScheduled = state.retention === undefined && repository.isRetired !== true && repository.schedule !== undefined;
  if (isScheduled || state.started?.repositoryId === repositoryId) return refuse('conflict', 'repository-in-use', 'Backups are still written there. Configure another repository of its kind, or turn off its schedule.');
  const event: BackupEvent = { type: 'RepositoryForgotten', data: { repositoryId } };
  const after = evolveBackups(state, event, '');
  const held = heldRefusal(state, ({ id, repositoryId: own }) => own === repositoryId && !trustedBackups(after).some((left) => left.id === id));
  if (held !== undefined) return { accepted: false, refusal: held };
  const lockedUntil = reading.lockedUntil?.[repositoryId] ?? '';
  if (lockedUntil > now.toISOString()) return refuse('conflict', 'backup-retained', `Objects there are locked until ${lockedUntil}, and need their key. If the bucket is lost, forget it after that time.`);
  return accept(event);
};

const isSound = (state: ClusterBackups, backup: Backup): boolean => chainOf(state, backup).every(({ proof }) => proof?.outcome !== 'damaged');

/** Whether the newest run of its schedule has left no sound backup of this era. However many runs were missed, one backup catches up. */
export const isBackupDue = (state: ClusterBackups, { id, schedule, isRetired }: Repository, now: Date, era = 0): boolean => {
  if (schedule === undefined || isRetired === true) return false;
  const run = lastRunOf(schedule, now);
  // Equal and not later: a backup from a time when the clock was ahead must not stop the schedule.
  const taken = state.backups.filter((backup) => backup.repositoryId === id && (backup.era ?? 0) === era && backup.origin === 'scheduled' && lastRunOf(schedule, new Date(backup.startedAt)) === run);
  // Replace a damaged backup only once: if the node's data is corrupt, replacements would fill the repository.
  return !trustedBackups(state).some((backup) => taken.includes(backup)) && taken.length < 2;
};

/** The scheduled backup that follows this one in its repository. */
export const successorOf = ({ backups }: ClusterBackups, backup: Backup): Backup | undefined =>
  backups.slice(backups.indexOf(backup) + 1).find(({ repositoryId, origin }) => repositoryId === backup.repositoryId && origin === 'scheduled');

/** The newest backup that was never restored, whose restore failed more than a day ago, or whose log up to its successor was not replayed yet. Otherwise the one to prove again. */
export const backupToVerify = (state: ClusterBackups, now: Date): Backup | undefined =>
  state.backups.findLast((backup) => {
    const { proof, origin, repositoryId } = backup;
    if (proof?.outcome !== 'proven') return proof === undefined || (proof.outcome === 'failed' && now.getTime() - Date.parse(proof.at) > DAY_MS);
    const next = origin === 'scheduled' && repositoryId === state.archiveId ? successorOf(state, backup) : undefined;
    return next !== undefined && Date.parse(next.startedAt) <= now.getTime() && Date.parse(next.startedAt) - Date.parse(proof.at) > HOUR_MS / 2;
  }) ?? backupToProveAgain(state, now);

/** Between two repeated proofs lie at least four hours, and ten times the duration of the first. */
export const REPEAT_PAUSE = { msMin: 4 * HOUR_MS, durations: 10 };

/** For backups beyond the days of the retention, of which there may be hundreds. */
export const OLD_PROOF_AGE_MS_MAX = 30 * DAY_MS;

/** The backup with the oldest stale proof. The pause also holds after a jump of the clock, which makes all proofs stale at once. */
const backupToProveAgain = (state: ClusterBackups, now: Date): Backup | undefined => {
  const { repeatedProof: last } = state;
  if (last !== undefined && Math.abs(now.getTime() - Date.parse(last.at)) < Math.max(REPEAT_PAUSE.msMin, REPEAT_PAUSE.durations * last.durationMs)) return undefined;
  const provenMs = ({ proof }: Backup): number => Date.parse((proof as Proof).at);
  const stale = state.backups.filter((backup) => isStale(backup.proof, now.getTime()) && isSound(state, backup));
  const recent = new Set(stale.length === 0 ? [] : recentBackups(state));
  const due = stale.filter((backup) => recent.has(backup) || Math.abs(now.getTime() - provenMs(backup)) > OLD_PROOF_AGE_MS_MAX);
  return due.sort((one, other) => provenMs(one) - provenMs(other))[0];
};

/** What an incremental backup builds on; undefined when it is time for a full one. */
export const parentFor = (state: ClusterBackups, repositoryId: string, era = 0): Backup | undefined => {
  const newest = state.backups.findLast((backup) => backup.repositoryId === repositoryId && (backup.era ?? 0) === era);
  const chain = newest === undefined ? [] : chainOf(state, newest);
  return chain.length < CHAIN_LENGTH_MAX && chain.every(({ proof }) => proof === undefined || proof.outcome === 'proven') ? newest : undefined;
};

export interface TimeRange {
  readonly from: string;
  readonly to: string;
}

/** How far the log in its repository rolls a backup forward, if that is known. */
export const logEndOf = (state: ClusterBackups, reading: BackupReading, backup: Backup): string | undefined =>
  (repositoryOf(state, backup).isSecond ? reading[`second ${backup.repositoryId}`] : reading)?.restorableUntil?.[backup.id];

const spansOf = ({ backups, reading }: Omit<BackupSubject, 'cluster'>, among = trustedBackups(backups)): (TimeRange & { readonly backup: Backup })[] =>
  among
    .filter((backup) => isSound(backups, backup))
    .map((backup) => ({ backup, from: timeOf(backup), to: new Date(logEndOf(backups, reading, backup) ?? timeOf(backup)).toISOString() }))
    .sort((one, other) => one.from.localeCompare(other.from));

/** The times that can be restored, in order. A backup without archived log is a range of one instant. */
export const restorableRanges = (subject: Omit<BackupSubject, 'cluster'>): TimeRange[] =>
  spansOf(subject).reduce<TimeRange[]>((ranges, { from, to }) => {
    const last = ranges.at(-1);
    return last === undefined || from > last.to ? [...ranges, { from, to }] : ranges.with(-1, { from: last.from, to: to > last.to ? to : last.to });
  }, []);

/** The backup with this id, or the newest that is not known to be damaged. */
export const chooseBackup = ({ cluster, backups }: Pick<BackupSubject, 'cluster' | 'backups'>, backupId?: string): { readonly backup: Backup } | { readonly refusal: Refusal } => {
  const backup = backupId === undefined ? backups.backups.findLast((each) => isSound(backups, each)) : findBackup(backups, backupId);
  return backup === undefined ? refuse('not-found', 'unknown-backup', `Cluster ${cluster.name} has no backup ${backupId ?? 'that can be restored'}. See ./holdfast backups list ${cluster.name}.`) : { backup };
};

const LISTING_AGE_MS_MAX = 3 * 60_000;

/** Nodes keep archiving while no worker runs, so the listing of the log can be out of date. */
const isListingStale = (spec: EngineSpec, { cluster, backups, reading, now }: BackupSubject): boolean => {
  const hasLog = backups.archiveId !== undefined || (backups.isImported === true && hasPointInTime(spec, cluster));
  const { listedAt = '' } = reading;
  return hasLog && listedAt < (backups.retention?.since ?? new Date(now.getTime() - LISTING_AGE_MS_MAX).toISOString());
};

export const TIME_PATTERN = /^\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(?:\.\d+)?(?:Z|[+-]\d\d:\d\d)$/;

/** Returns the backup to restore and, if needed, the recovery target time. Without an id or a time, chooses the newest data. */
export const chooseRestorePoint = (
  spec: EngineSpec,
  subject: BackupSubject,
  asked: { readonly backup?: string; readonly at?: string },
): { readonly backup: Backup; readonly at?: string } | { readonly refusal: Refusal } => {
  const named = chooseBackup(subject, asked.backup);
  if ('refusal' in named || (asked.at === undefined && (asked.backup !== undefined || named.backup.origin === 'last'))) return named;
  if (asked.at === undefined && isListingStale(spec, subject)) {
    return refuse('conflict', 'log-not-listed', 'No worker has listed the archived log recently, so its end is unknown. Try again in a minute, or give ./holdfast backups restore a time or a backup.');
  }
  if (asked.at !== undefined && (!TIME_PATTERN.test(asked.at) || Number.isNaN(Date.parse(asked.at)))) return refuse('invalid', 'invalid-time', 'Expected a time with its zone, such as 2026-11-21T12:00:01Z.');
  const spans = spansOf(subject, subject.backups.backups.filter(({ id }) => (asked.backup ?? id) === id));
  const ends = spans.map(({ to }) => to).sort();
  const exact = new Date(asked.at ?? String(ends.at(-1))).toISOString();
  // Screens show whole seconds. Such a time also names a range that begins within that second.
  const isCovered = spans.some(({ from, to }) => from <= exact && exact <= to);
  const at = spans.find(({ from }) => !isCovered && `${from.slice(0, 19)}.000Z` === exact)?.from ?? exact;
  const [covering, trusted] = [spans.filter(({ from, to }) => from <= at && at <= to), trustedBackups(subject.backups)];
  const span = covering.findLast(({ backup }) => trusted.includes(backup)) ?? covering.at(-1);
  if (span !== undefined) return { backup: span.backup, ...(span.from !== span.to && { at }) };
  const nearest = [ends.findLast((to) => to < at), spans.find(({ from }) => from > at)?.from].filter((time) => time !== undefined);
  const isRecent = subject.backups.archiveId !== undefined && Math.abs(subject.now.getTime() - Date.parse(at)) < LISTING_AGE_MS_MAX && ends.every((to) => to < at);
  const advice = isRecent ? ' The archived log is about a minute behind: try again in a minute.' : '';
  return refuse('invalid', 'time-not-restorable', `Cluster ${subject.cluster.name} cannot be restored to ${at}. Nearest restorable time: ${nearest.join(' and ') || 'none'}.${advice}`, { nearest });
};

/** For the plan that restores this backup. */
export const suspectWarnings = ({ backups }: BackupSubject, backup: Backup): string[] => {
  const trusted = trustedBackups(backups);
  const others = trusted.slice(-1).map((other) => ` To get the data of ${timeOf(other)} instead, use ./holdfast backups restore with --backup ${other.id}.`);
  return trusted.includes(backup) ? [] : [`Backup ${backup.id}, or one that it builds on, has failed its verification and may be unusable.${others.join('')}`];
};

/** How to deploy a cluster like the one that the backup was taken of. */
export const deploymentLike = (
  { name, engine, replication, provider, region, plan, replicasPerShard, allowlist, alternativeNames, ...rest }: ExistingCluster,
  { shape, parts }: Pick<Backup, 'shape'> & { readonly parts: readonly Backup['parts'][0][] },
): DeployClusterInput => ({
  ...{ name, engine, replication, provider, region, plan, ...shape },
  ...(replicasPerShard !== undefined && { replicasPerShard, nodes: Number(shape.shards) * (1 + replicasPerShard) }),
  ...(allowlist && { allowlist }),
  ...(rest.private && { private: true }),
  ...(alternativeNames && { alternativeNames }),
  ...localeChoiceOf(rest),
  ...extensionsToRestore(rest.extensions, parts),
});

const STEP_MS_MAX = 366 * DAY_MS;

export interface InspectionOrder {
  readonly backup: string;
  readonly at: string;
  readonly forMs: number;
}

/** One above the port of a server on kept data, so that a node can have both. */
export const backupInspectionPort = ({ traits }: EngineSpec): number => Number(traits.inspectionPort) + 1;

/** The inspection, unless its time is over or its machine is gone. */
export const openInspection = ({ cluster, backups: { inspection }, now }: Omit<BackupSubject, 'reading'>): BackupInspection | undefined =>
  inspection !== undefined && now.getTime() < Date.parse(inspection.until) && cluster.status !== 'deleted' && cluster.nodes.some(({ id }) => id === inspection.nodeId) ? inspection : undefined;

export const inspectionRefusal = (spec: EngineSpec, cluster: ClusterShape): Refusal | undefined =>
  hasPointInTime(spec, cluster)
    ? undefined
    : refuse('conflict', 'not-supported', `${cluster.engine} in mode ${cluster.mode} has no point-in-time recovery, so its backups cannot be inspected. Restore one as a new cluster: ./holdfast backups restore ${cluster.name} --name NAME`).refusal;

/** Turns a time, or a step from the time shown, into a backup and a time. */
export const chooseInspection = (
  spec: EngineSpec,
  subject: BackupSubject,
  asked: Partial<InspectionOrder> & { readonly forwardMs?: number; readonly backMs?: number },
): { readonly input: InspectionOrder } | { readonly refusal: Refusal } => {
  const refusal = inspectionRefusal(spec, subject.cluster);
  if (refusal !== undefined) return { refusal };
  const open = openInspection(subject);
  const { backup, forMs = open?.forMs ?? HOUR_MS, forwardMs = 0, backMs = 0 } = asked;
  if ([asked.at, asked.forwardMs, asked.backMs].filter((given) => given !== undefined).length !== 1) return refuse('invalid', 'invalid-time', 'Give exactly one of --at, --forward and --back.');
  if (forMs > DAY_MS || forwardMs + backMs > STEP_MS_MAX) return refuse('invalid', 'invalid-duration', 'An inspection lasts at most 24 hours after its last step, and a step is at most a year.');
  const at = asked.at ?? (open && new Date(Date.parse(open.at) + forwardMs - backMs).toISOString());
  if (at === undefined) return refuse('conflict', 'no-inspection', `No backup of ${subject.cluster.name} is being inspected. Start with --at.`);
  // The backup that is on the node already is preferred to a newer one.
  const same = open && chooseRestorePoint(spec, subject, { at, backup: backup ?? open.backupId });
  const point = same !== undefined && 'backup' in same ? same : chooseRestorePoint(spec, subject, { at, ...(backup !== undefined && { backup }) });
  return 'refusal' in point ? point : { input: { backup: point.backup.id, at: point.at ?? timeOf(point.backup), forMs } };
};

export const restoreCommandFor = ({ name }: Pick<ClusterShape, 'name'>, { at, backupId }: BackupInspection): string => `./holdfast backups restore ${name} --backup ${backupId} --at ${at} --name NEW_NAME`;

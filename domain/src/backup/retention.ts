// Which backups are kept, and which expire. See "Retention" in docs/explanation/backups.md.
import type { ClusterShape } from '../cluster/cluster.shape.js';
import { DAY_MS, HOUR_MS } from '../grammar/quantities.js';
import { refuse, type Refusal } from '../kernel/decision.js';
import { DEFAULT_SCHEDULE, lastRunOf } from './backup-schedule.js';
import { backupsIn, chainOf, repositoryOf, secondOf, trustedBackups } from './backups.state.js';
import type { Backup, ClusterBackups, Repository, RetentionPolicy } from './backups.state.js';

/** The presets, by support level: days for remote backups, a count for local ones (snapshots). */
export const RETENTION = { 1: { days: 7, snapshots: 0 }, 2: { days: 14, snapshots: 2 }, 3: { days: 30, snapshots: 4 } } as const;
/** How long all backups of a deleted cluster are kept. */
export const DELETED_DAYS = 15;
export { POLICY_MAX } from '../grammar/terms.js';
/** Of one repository, within the days of a policy. Each is part of the state that workers read every few seconds. */
export const RECENT_BACKUPS_MAX = 1000;

/** The longest first. */
export const TIERS = ['yearly', 'monthly', 'weekly', 'daily'] as const;
export type Tier = (typeof TIERS)[number];

/** Periods are numbered in UTC. Weeks begin on Monday. */
const PERIODS: Readonly<Record<Tier, { readonly daysMax: number; readonly numberAt: (time: Date) => number }>> = {
  yearly: { daysMax: 366, numberAt: (time) => time.getUTCFullYear() },
  monthly: { daysMax: 31, numberAt: (time) => time.getUTCFullYear() * 12 + time.getUTCMonth() },
  weekly: { daysMax: 7, numberAt: (time) => Math.floor((time.getTime() / DAY_MS + 3) / 7) },
  daily: { daysMax: 1, numberAt: (time) => Math.floor(time.getTime() / DAY_MS) },
};

type Level = Pick<ClusterShape, 'supportLevel'>;
type WithPolicy = Pick<ClusterBackups, 'policy'>;

/** For how many days every scheduled backup and the log are kept. */
export const daysOf = ({ policy }: WithPolicy, { supportLevel }: Level): number => policy?.days ?? RETENTION[supportLevel].days;

/** The policy, or the preset as one. */
export const policyOf = (state: WithPolicy, cluster: Level): RetentionPolicy =>
  state.policy ?? { days: daysOf(state, cluster), daily: 0, weekly: 0, monthly: 0, yearly: 0 };

/** `14 days, 12 monthly and 10 yearly backups`. */
export const policyInWords = (policy: RetentionPolicy): string => {
  const days = `${policy.days} day${policy.days === 1 ? '' : 's'}`;
  const tiers = TIERS.toReversed().flatMap((tier) => (policy[tier] > 0 ? `${policy[tier]} ${tier}` : []));
  return tiers.length === 0 ? days : `${[days, ...tiers.slice(0, -1)].join(', ')} and ${tiers.at(-1)} backups`;
};

/** Whether its scheduled backups are snapshots, which the presets keep by count and not by days. */
export const keepsSnapshots = ({ policy }: WithPolicy, { location, keepsDays }: Pick<Repository, 'location' | 'keepsDays'>): boolean =>
  policy === undefined && location.kind === 'local' && keepsDays !== true;

/** As `policyInWords`, but also true of a repository in which the preset keeps a number of backups. */
export const retentionInWords = (state: ClusterBackups, cluster: Level): string => {
  const inUse = state.repositories.filter(({ isRetired, isSecond }) => !isRetired && !isSecond);
  const [byCount, words] = [inUse.filter((repository) => keepsSnapshots(state, repository)), policyInWords(policyOf(state, cluster))];
  if (byCount.length === 0) return words;
  const { snapshots } = RETENTION[cluster.supportLevel];
  const newest = `only the newest ${snapshots > 1 ? `${snapshots} backups` : 'backup'} in its local repository`;
  return byCount.length === inUse.length ? newest : `${words}, but ${newest}`;
};

/** Whether the support level allows the repository no schedule. */
export const keepsNothing = ({ supportLevel }: Level, state: WithPolicy, repository: Pick<Repository, 'location' | 'keepsDays'>): boolean =>
  keepsSnapshots(state, repository) && RETENTION[supportLevel].snapshots === 0;

export const isReplacedDefault = ({ defaultOf, isRetired }: Repository): boolean => defaultOf !== undefined && isRetired === true;

export const excessRefusal = (policy: RetentionPolicy | undefined, repositories: readonly Repository[]): Refusal | undefined => {
  const intervalMs = Math.min(...repositories.flatMap(({ schedule, isRetired }) => (schedule && !isRetired ? schedule.everyMs : [])));
  const daysMax = Math.floor((RECENT_BACKUPS_MAX * intervalMs) / DAY_MS);
  if (policy === undefined || policy.days <= daysMax) return undefined;
  const problem = `A backup every ${intervalMs / HOUR_MS} h for ${policy.days} days would be more than ${RECENT_BACKUPS_MAX} backups.`;
  return refuse('invalid', 'too-many-backups', `${problem} Back up less often, or keep at most ${daysMax} days, and daily backups beyond them.`).refusal;
};

export const isBackupHeld = ({ holds }: ClusterBackups, backupId: string): boolean => Object.hasOwn({ ...holds }, backupId);

const NAMED_MAX = 20;

/** `b-1 (2027-01-01), b-2 (2027-01-02) and 5 more`. */
export const backupsInWords = (backups: readonly Backup[]): string => {
  const named = backups.slice(0, NAMED_MAX).map(({ id, startedAt }) => `${id} (${startedAt.slice(0, 10)})`);
  return named.join(', ') + (backups.length > NAMED_MAX ? ` and ${backups.length - NAMED_MAX} more` : '');
};

/** Refuses to destroy these backups if one of them is held. */
export const heldRefusal = (state: ClusterBackups, isDestroyed: (backup: Backup) => boolean): Refusal | undefined => {
  const held = state.backups.filter((backup) => isBackupHeld(state, backup.id) && isDestroyed(backup));
  const detail = `That would destroy backups that are on hold: ${backupsInWords(held)}. Run ./holdfast backups release-hold first.`;
  return held.length === 0 ? undefined : refuse('conflict', 'backup-held', detail).refusal;
};

/** The backups that nothing keeps. Whatever a kept backup builds on stays too. @param now needed for a deleted cluster */
export const expiredBackups = (state: ClusterBackups, now?: Date): readonly Backup[] => {
  const lasting = lastingBackups(state, now);
  const kept = [...recentBackups(state, now), ...state.backups.filter(({ id }) => lasting.has(id)), ...newestCopied(state, now)];
  const needed = new Set(kept.flatMap((backup) => chainOf(state, backup)));
  return state.backups.filter((backup) => !needed.has(backup));
};

/** The newest scheduled backup that the second repository can restore. It stays until a newer one has arrived there, or a failing copy would empty it. */
const newestCopied = (state: ClusterBackups, now: Date | undefined): Backup[] => {
  const second = secondOf(state);
  if (second === undefined || isPastDeletedDays(state, now)) return [];
  const isSound = (backup: Backup): boolean => chainOf(state, backup).every(({ id }) => state.copyProofs?.[id]?.outcome !== 'damaged');
  return backupsIn(state, second.id)
    .filter((backup) => backup.origin === 'scheduled' && isSound(backup))
    .slice(-1);
};

/** The backups from which the log is kept. All others can be restored only to their own time. */
export const backupsWithLog = (state: ClusterBackups, now?: Date): Backup[] => {
  const needed = new Set(recentBackups(state, now).flatMap((backup) => (backup.origin === 'scheduled' ? chainOf(state, backup) : [])));
  return state.backups.filter((backup) => backup.origin === 'scheduled' && needed.has(backup));
};

/** Whether a repository gets no more log, and is left with backups that need none. Log otherwise expires through a newer backup in its repository. */
export const isLogSpent = (state: ClusterBackups, { id, isRetired }: Repository, now: Date): boolean => {
  const scheduled = backupsIn(state, id).filter(({ origin }) => origin === 'scheduled');
  return isPastDeletedDays(state, now) || (isRetired === true && scheduled.length > 0 && !backupsWithLog(state).some((backup) => scheduled.includes(backup)));
};

/** No more backups may come to its repository's kind, so those of any kind succeed it. */
const takesAnySuccessor = (repository: Repository): boolean => isReplacedDefault(repository) || repository.isSecond === true;

/**
 * The manual backups, and the scheduled ones within the days of the retention. Only newer backups push one out, never the clock alone: the time between
 * two of them counts for one interval of the schedule at most. The newest proven backup of each kind stays.
 */
export const recentBackups = (state: ClusterBackups, now?: Date): Backup[] => {
  if (isPastDeletedDays(state, now)) return [];
  const { backups } = state;
  // The backup after a restore in place comes out of turn, and must not push out the one that was restored.
  const isOutOfTurn = (backup: Backup): boolean =>
    Boolean(backup.era) && backups.find(({ era, repositoryId }) => era === backup.era && repositoryId === backup.repositoryId) === backup;
  const successors = backups.flatMap((backup, index) => {
    if (backup.origin !== 'scheduled' || backup.proof?.outcome === 'damaged' || isOutOfTurn(backup)) return [];
    return { index, kind: repositoryOf(state, backup).location.kind, timeMs: Date.parse(backup.startedAt), isProven: backup.proof?.outcome === 'proven' };
  });
  return backups.filter((backup, index) => {
    const repository = repositoryOf(state, backup);
    const { location, isRetired, schedule = DEFAULT_SCHEDULE } = repository;
    if (backup.id === state.inspection?.backupId) return true;
    if (backup.forCopy) return !backups.slice(index + 1).some((other) => other.repositoryId === repository.id && other.proof?.outcome === 'proven');
    if (backup.origin !== 'scheduled') return true;
    const later = successors.filter((other) => other.index > index && (other.kind === location.kind || takesAnySuccessor(repository)));
    if ((backup.wasProven ?? backup.proof?.outcome === 'proven') && !later.some(({ isProven }) => isProven)) return true;
    const times = later.map(({ timeMs }) => timeMs);
    const { snapshots } = RETENTION[backup.shape.supportLevel];
    if (keepsSnapshots(state, repository) && isRetired !== true) return isSnapshotKept(backup, times, Math.max(snapshots, 1));
    const stepMsMax = Math.max(schedule.everyMs, DAY_MS) + HOUR_MS;
    const coveredMs = times.slice(1).reduce((sum, time, before) => sum + Math.max(0, Math.min(time - Number(times[before]), stepMsMax)), 0);
    return coveredMs < daysOf(state, backup.shape) * DAY_MS;
  });
};

/**
 * A snapshot stays until it has `count` successors, and one of them is as many runs of its own schedule away.
 * A later change of the schedule thus cannot push it out sooner.
 */
const isSnapshotKept = ({ startedAt, schedule = DEFAULT_SCHEDULE }: Backup, laterTimes: readonly number[], count: number): boolean => {
  const runsTo = (time: number): number => Math.abs(lastRunOf(schedule, new Date(time)) - lastRunOf(schedule, new Date(startedAt))) / schedule.everyMs;
  return new Set(laterTimes.map((time) => Math.floor(time / HOUR_MS))).size < count || laterTimes.every((time) => runsTo(time) < count);
};

/** Why backups stay beyond the days of the retention, and beyond those of a deleted cluster, by their ids. Each has the reason that lasts longest. */
export const lastingBackups = (state: ClusterBackups, now?: Date): ReadonlyMap<string, Tier | 'hold'> => {
  const reasons = new Map<string, Tier | 'hold'>(Object.keys({ ...state.holds }).map((id) => [id, 'hold']));
  const { policy, retention } = state;
  if (policy === undefined || retention?.days === 0) return reasons;
  const [lines, trusted] = [linesOf(state), new Set(trustedBackups(state))];
  for (const tier of TIERS) {
    const count = policy[tier] - (isPastDeletedDays(state, now) ? periodsSinceDeletion(state, tier) : 0);
    for (const { id } of lines.flatMap((line) => firstOfPeriods(line, tier, count, trusted))) if (!reasons.has(id)) reasons.set(id, tier);
  }
  return reasons;
};

/** For about how many days each scheduled backup is to be kept, by its id, whatever holds it. Of a deleted cluster, only tiers keep any. */
export const lifetimesOf = (state: ClusterBackups, now: Date): ReadonlyMap<string, { readonly days: number; readonly isByTier: boolean }> => {
  const tiers = TIERS.map((tier) => {
    const policy = { days: 0, daily: 0, weekly: 0, monthly: 0, yearly: 0, [tier]: state.policy?.[tier] ?? 0 };
    return { days: policy[tier] * PERIODS[tier].daysMax, kept: lastingBackups({ ...state, holds: {}, policy }, now) };
  });
  const recentDaysOf = ({ shape, schedule = DEFAULT_SCHEDULE, ...place }: Backup): number =>
    keepsSnapshots(state, repositoryOf(state, place)) ? (RETENTION[shape.supportLevel].snapshots * schedule.everyMs) / DAY_MS : daysOf(state, shape);
  const lifetimeOf = (backup: Backup): { days: number; isByTier: boolean } => {
    const byTiers = Math.max(...tiers.map(({ days, kept }) => (kept.has(backup.id) ? days : 0)));
    const recent = state.retention === undefined ? recentDaysOf(backup) : 0;
    return { days: Math.max(byTiers, recent), isByTier: byTiers > recent };
  };
  return new Map(state.backups.filter(({ origin }) => origin === 'scheduled').map((backup) => [backup.id, lifetimeOf(backup)]));
};

/** The scheduled backups of each kind of repository. */
const linesOf = (state: ClusterBackups): Backup[][] => {
  const scheduled = state.backups.filter(({ origin }) => origin === 'scheduled');
  const kindOf = (backup: Backup): string | undefined => {
    const repository = repositoryOf(state, backup);
    return takesAnySuccessor(repository) ? undefined : repository.location.kind;
  };
  const kinds = [...new Set(scheduled.flatMap((backup) => kindOf(backup) ?? []))];
  return kinds.length === 0 ? [scheduled] : kinds.map((kind) => scheduled.filter((backup) => (kindOf(backup) ?? kind) === kind));
};

/**
 * Of the newest `count` periods: the first backup, and the first trusted one. A damaged backup stays, since its storage may be mended.
 * A period does not count without a trusted backup, or if it is far from all others, as after a jump of the clock.
 */
const firstOfPeriods = (line: readonly Backup[], tier: Tier, count: number, trusted: ReadonlySet<Backup>): Backup[] => {
  const { daysMax, numberAt } = PERIODS[tier];
  const periods = new Map<number, { readonly startMs: number; readonly first: Backup; sound?: Backup }>();
  for (const backup of line) {
    const time = new Date(backup.startedAt);
    const period = periods.get(numberAt(time)) ?? { startMs: time.getTime(), first: backup };
    periods.set(numberAt(time), period);
    if (trusted.has(backup)) period.sound ??= backup;
  }
  const [newestFirst, kept] = [[...periods.values()].reverse(), [] as Backup[]];
  // A schedule may leave a week between two backups.
  const nearMs = (daysMax + 8) * DAY_MS;
  let counted = 0;
  for (const { startMs, first, sound } of newestFirst) {
    if (counted >= count) break;
    kept.push(first, sound ?? first);
    if (sound && newestFirst.some((other) => other.first !== first && Math.abs(other.startMs - startMs) <= nearMs)) counted += 1;
  }
  return kept;
};

/** By the days that were counted. Each such period takes the place of one with a backup. */
const periodsSinceDeletion = ({ retention }: ClusterBackups, tier: Tier): number => {
  const { until, days, daysLeft } = retention as NonNullable<typeof retention>;
  const before = (count: number): number => PERIODS[tier].numberAt(new Date(Date.parse(until) - count * DAY_MS));
  return before(daysLeft + 1) - before(days);
};

/** Whether a backup that begins now will stay for weeks or longer. It is then a full one, so that it keeps no chain alive. */
export const opensLongPeriod = (state: ClusterBackups, repositoryId: string, now: Date): boolean => {
  const newest = state.backups.findLast((backup) => backup.repositoryId === repositoryId && backup.origin === 'scheduled');
  const isNew = (tier: Tier): boolean => newest === undefined || PERIODS[tier].numberAt(new Date(newest.startedAt)) !== PERIODS[tier].numberAt(now);
  return TIERS.some((tier) => tier !== 'daily' && Boolean(state.policy?.[tier]) && isNew(tier));
};

/** For a deleted cluster. `purge`: only its lasting backups stay. */
export const retentionStep = (state: ClusterBackups, now: Date): 'wait' | 'count' | 'purge' =>
  isPastDeletedDays(state, now) ? 'purge' : isDayToCount(state, now) ? 'count' : 'wait';

const isPastDeletedDays = ({ retention }: ClusterBackups, now: Date | undefined): boolean =>
  retention !== undefined && now !== undefined && retention.daysLeft <= 0 && now.getTime() >= Date.parse(retention.until);

/** The days since a deletion are counted one by one, so a clock that jumps ahead costs one of them at most. */
export const isDayToCount = (state: ClusterBackups, now: Date): boolean => {
  const { retention } = state;
  if (retention === undefined) return false;
  if (retention.countedAt !== undefined && Math.abs(now.getTime() - Date.parse(retention.countedAt)) < DAY_MS) return false;
  return retention.daysLeft > 0 || [...lastingBackups(state, now).values()].some((reason) => reason !== 'hold');
};

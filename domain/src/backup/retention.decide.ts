// Changes of how long backups are kept: the policy, and holds.
import type { EngineSpec } from '../catalogue/engine-traits.js';
import { DAY_MS } from '../grammar/quantities.js';
import { accept, refuse, type Decision, type Refusal } from '../kernel/decision.js';
import { outlivedVersionOf } from './backup-versions.js';
import { chooseBackup, type BackupSubject } from './backups.rules.js';
import { evolveBackups, type Backup, type BackupEvent, type ClusterBackups, type RetentionPolicy } from './backups.state.js';
import { backupsInWords, backupsWithLog, excessRefusal, expiredBackups, isBackupHeld, lifetimesOf, policyOf, retentionStep, TIERS } from './retention.js';

type Subject = Omit<BackupSubject, 'reading'>;

/** What is left out stays as it is. */
export type RetentionChange = { readonly [Field in keyof RetentionPolicy]?: number | undefined } | 'preset';

export interface RetentionPlan {
  /** Undefined for the preset. */
  readonly policy: RetentionPolicy | undefined;
  /** None if nothing changes. */
  readonly events: readonly BackupEvent[];
  readonly deleted: readonly Backup[];
  /** They stay for now, but expire sooner than they would have. */
  readonly shortened: readonly Backup[];
  /** They stay, but the times after them can no longer be restored. */
  readonly withoutLog: readonly Backup[];
  /** Names all these, in sentences. */
  readonly loss: string | undefined;
  readonly warnings: readonly string[];
}

export const planRetention = (spec: EngineSpec, subject: Subject, change: RetentionChange): RetentionPlan | { readonly refusal: Refusal } => {
  const { cluster, backups: before, now } = subject;
  const present = policyOf(before, cluster);
  const policy = change === 'preset' ? undefined : { ...present, ...Object.fromEntries(Object.entries(change).filter(([, count]) => count !== undefined)) };
  const event: BackupEvent = { type: 'BackupRetentionChanged', data: { ...(policy && { policy }) } };
  const { deleted, withoutLog } = lossesOf(subject, event);
  const shortened = shortenedBy(subject, event).filter((backup) => !deleted.includes(backup));
  const refusal = closedRefusal(subject, [...deleted, ...shortened]) ?? excessRefusal(policy, before.repositories);
  if (refusal !== undefined) return { refusal };
  const sentences = [
    deleted.length > 0 && `It deletes these backups of ${cluster.name}: ${backupsInWords(deleted)}.`,
    shortened.length > 0 && `It lets these backups of ${cluster.name} expire sooner: ${backupsInWords(shortened)}.`,
    withoutLog.length > 0 && `It deletes the log after these, which can then be restored only to their own time: ${backupsInWords(withoutLog)}.`,
  ];
  const isSame = (['days', ...TIERS] as const).every((field) => policy?.[field] === before.policy?.[field]);
  const warnings = [...(policy === undefined ? [] : outlivedVersionOf(spec, cluster.version, policy, now)), ...otherSitesOf(subject)];
  return { policy, events: isSame ? [] : [event], deleted, shortened, withoutLog, loss: sentences.filter(Boolean).join(' ') || undefined, warnings };
};

/** After a switch of sites, backups are taken and kept by the other cluster. */
const otherSitesOf = ({ cluster: { standby, standbys = [], status } }: Subject): string[] => {
  const names = [...(standby === undefined ? [] : [standby.sourceName]), ...standbys.map(({ name }) => name)].join(', ');
  return names === '' || status === 'deleted' ? [] : [`Each site keeps the backups that it takes by its own retention. Set it for ${names} too.`];
};

/** The ids to which a caller must agree. */
export const lostIdsOf = ({ deleted, shortened, withoutLog }: RetentionPlan): string[] => [
  ...new Set([...deleted, ...shortened, ...withoutLog].map(({ id }) => id)),
];

/** Refuses a plan that loses more than the caller has agreed to. */
export const decideRetention = (plan: RetentionPlan, agreedIds: readonly string[]): Decision<BackupEvent> =>
  lostIdsOf(plan).every((id) => agreedIds.includes(id))
    ? accept(...plan.events)
    : refuse('conflict', 'deletes-backups', `Nothing was changed. ${plan.loss} To agree, send the list \`losing\` of the request's plan.`);

/** A held backup neither expires nor can be deleted, not even with its cluster. */
export const decideBackupHold = (subject: Subject, backupId: string, isWanted: boolean): Decision<BackupEvent> => {
  const chosen = chooseBackup(subject, backupId);
  if ('refusal' in chosen) return { accepted: false, refusal: chosen.refusal };
  const event: BackupEvent = { type: isWanted ? 'BackupHeld' : 'BackupHoldReleased', data: { backupId } };
  const refusal = closedRefusal(subject, lossesOf(subject, event).deleted);
  if (refusal !== undefined) return { accepted: false, refusal };
  return isBackupHeld(subject.backups, backupId) === isWanted ? accept() : accept(event);
};

const lossesOf = ({ backups: before, now }: Subject, event: BackupEvent): Pick<RetentionPlan, 'deleted' | 'withoutLog'> => {
  const after: ClusterBackups = evolveBackups(before, event, '');
  const [expiring, expired, withLog] = [new Set(expiredBackups(before, now)), new Set(expiredBackups(after, now)), new Set(backupsWithLog(after, now))];
  const hasLog = ({ repositoryId }: Backup): boolean => repositoryId === before.archiveId && before.retention === undefined;
  return {
    deleted: [...expired].filter((backup) => !expiring.has(backup)),
    withoutLog: backupsWithLog(before, now).filter((backup) => hasLog(backup) && !withLog.has(backup) && !expired.has(backup)),
  };
};

/**
 * What expires at once is not all that is lost: days are counted in newer backups, so a few sparse old ones fit into them for a while.
 * This is each backup whose life gets shorter, unless only the days kept it and it is still within them.
 */
const shortenedBy = ({ backups: before, now }: Subject, event: BackupEvent): Backup[] => {
  const [was, will] = [lifetimesOf(before, now), lifetimesOf(evolveBackups(before, event, ''), now)];
  const expiring = new Set(expiredBackups(before, now));
  const newestMs = Math.max(...before.backups.filter(({ id }) => was.has(id)).map(({ startedAt }) => Date.parse(startedAt)));
  return before.backups.filter((backup) => {
    const [former, next] = [was.get(backup.id), will.get(backup.id)];
    if (former === undefined || next === undefined || next.days >= former.days || isBackupHeld(before, backup.id) || expiring.has(backup)) return false;
    return former.isByTier || newestMs - Date.parse(backup.startedAt) > (next.days + 1) * DAY_MS;
  });
};

const closedRefusal = ({ cluster: { name }, backups, now }: Subject, deleted: readonly Backup[]): Refusal | undefined => {
  const { retention, isImported, isDestroyed } = backups;
  if (isImported ?? isDestroyed) {
    return refuse('conflict', 'cluster-deleted', `The backups of ${name} were ${isImported ? 'imported, and never expire here' : 'destroyed'}.`).refusal;
  }
  if (retention === undefined || deleted.length === 0 || retentionStep(backups, now) === 'purge') return undefined;
  return refuse('conflict', 'backup-retained', `Cluster ${name} is deleted, so all its backups stay until ${retention.until}. Try again then.`).refusal;
};

// The repository that gets a copy of backups and log. See "The second repository" in docs/explanation/backups.md.
import type { EngineSpec } from '../catalogue/engine-traits.js';
import type { ClusterShape } from '../cluster/cluster.shape.js';
import { DAY_MS } from '../grammar/quantities.js';
import { accept, refuse, type Decision, type Refusal } from '../kernel/decision.js';
import type { RepositoryLocation } from '../ports/backups.js';
import {
  areBackupsClosed,
  chooseRestorePoint,
  isSamePlace,
  nestingRefusal,
  OLD_PROOF_AGE_MS_MAX,
  repositoriesToRecover,
  restorableRanges,
  suspectWarnings,
} from './backups.rules.js';
import type { BackupSubject, TimeRange } from './backups.rules.js';
import { backupsIn, chainOf, copyOf, MANIFEST, repositoryOf, secondOf, timeOf } from './backups.state.js';
import type { Backup, BackupEvent, ClusterBackups, LoginTraits, Proof, Repository } from './backups.state.js';
import { backupsWithLog } from './retention.js';

/** The second repository at this place that is in use, or still has copies. Configuring it again keeps its folder. */
export const secondAt = (state: ClusterBackups, location: RepositoryLocation): Repository | undefined =>
  state.repositories.find((each) => each.isSecond && isSamePlace(each.location, location) && (!each.isRetired || backupsIn(state, each.id).length > 0));

/** @param wanted undefined ends the copying. Copies stay until their backups expire. */
export const decideSecond = (
  cluster: ClusterShape,
  state: ClusterBackups,
  wanted: (Pick<Repository, 'id' | 'location'> & LoginTraits) | undefined,
): Decision<BackupEvent> => {
  const { name } = cluster;
  if (areBackupsClosed(cluster, state)) {
    return refuse('conflict', 'cluster-deleted', `Cluster ${name} is deleted. To replace a repository's login, run ./holdfast backups configure.`);
  }
  if (wanted === undefined) return secondOf(state) === undefined ? accept() : accept({ type: 'SecondRepositoryChanged', data: {} });
  const nested = nestingRefusal(wanted.location);
  if (nested !== undefined) return { accepted: false, refusal: nested };
  if (state.repositories.some(({ location, isSecond, isRetired }) => !isSecond && !isRetired && isSamePlace(location, wanted.location))) {
    return refuse('conflict', 'same-repository', `${wanted.location.url} already gets the backups of ${name}. Choose a place that is not lost with it.`);
  }
  return accept({ type: 'SecondRepositoryChanged', data: { repository: { ...wanted, isSecond: true, keepsDays: true } } });
};

/** The backups that a second repository lacks, in the order of their copying: the newest chain first, and each after the one that it builds on. */
export const uncopiedBackups = (state: ClusterBackups, secondId: string): Backup[] => {
  const copied = new Set(backupsIn(state, secondId));
  const chains = state.backups.toReversed().flatMap((backup) => (copied.has(backup) ? [] : [chainOf(state, backup)]));
  const sound = chains.filter((chain) => chain.every((link) => copied.has(link) || link.proof?.outcome !== 'damaged'));
  return [...new Set(sound.flat())].filter((backup) => !copied.has(backup));
};

/** Brings the facts in line with a listing of `base/`. Copies may have been removed, or made after the backup from which Holdfast was recovered. */
export const inventoryOf = (state: ClusterBackups, repositoryId: string, listed: readonly string[]): BackupEvent[] => {
  const [names, recorded] = [new Set(listed), new Set(backupsIn(state, repositoryId))];
  const withManifest = new Set(listed.flatMap((name) => (name.endsWith(`/${MANIFEST}`) ? name.split('/')[1] : [])));
  const isWhole = ({ id, parts }: Backup): boolean => withManifest.has(id) && parts.every(({ objects }) => objects.every(({ name }) => names.has(name)));
  return state.backups.flatMap((backup): BackupEvent[] => {
    const isThere = chainOf(state, backup).every(isWhole);
    // A backup whose original is gone cannot be copied again. Its verification reports it.
    if (isThere === recorded.has(backup) || backup.repositoryId === repositoryId) return [];
    return [{ type: isThere ? 'BackupCopied' : 'BackupCopyLost', data: { backupId: backup.id, repositoryId } }];
  });
};

/** The copies in the present second repository whose originals are elsewhere, each with its own last verification. */
const presentCopies = (state: ClusterBackups): { readonly backup: Backup; readonly proof: Proof | undefined }[] => {
  const id = secondOf(state)?.id ?? '';
  const copied = state.backups.filter((backup) => backup.repositoryId !== id && state.copies?.[backup.id]?.at(-1) === id);
  return copied.map((backup) => ({ backup, proof: state.copyProofs?.[backup.id] }));
};

/**
 * The backup whose copy is to be restored in a sandbox: a listing shows only names, and the node that copies could store anything under them.
 * One a day, since reading from another site costs money. One that has not passed comes first, then the one that has waited longest.
 */
export const copyToVerify = (state: ClusterBackups, now: Date): Backup | undefined => {
  const ageMs = (time: string): number => Math.abs(now.getTime() - Date.parse(time));
  const copies = presentCopies(state);
  if (copies.some(({ proof }) => proof !== undefined && ageMs(proof.at) < DAY_MS)) return undefined;
  const waiting = copies.map(({ backup, proof }) => ({ backup, proof, ms: ageMs(proof?.at ?? backup.startedAt) })).sort((one, other) => other.ms - one.ms);
  const failed = waiting.find(({ proof }) => proof !== undefined && proof.outcome !== 'proven');
  return (failed ?? waiting.find(({ proof, ms }) => ms > (proof === undefined ? DAY_MS : OLD_PROOF_AGE_MS_MAX)))?.backup;
};

/** Names a copy that has failed its verification, unless the cause lay outside it. */
export const copyProblemOf = (state: ClusterBackups): string | undefined => {
  const bad = presentCopies(state).find(({ proof }) => proof?.outcome === 'damaged' || proof?.isSuspect === true);
  return bad?.proof && `The copy of backup ${bad.backup.id} in the second repository could not be restored: ${bad.proof.detail}`;
};

/** The backups from which a repository keeps the log. A second one also keeps it for those that it is still to get. */
export const backupsWithLogIn = (state: ClusterBackups, { id, isSecond, isRetired }: Repository): Backup[] => {
  const held = new Set(backupsIn(state, id));
  return backupsWithLog(state).filter((backup) => {
    const origin = repositoryOf(state, backup);
    // The backups of a repository without log or schedule never expire, and would keep the log for ever.
    const hasLog = origin.id === state.archiveId || origin.isRetired === true || origin.isSecond === true;
    return isSecond ? hasLog && (held.has(backup) || !isRetired) : held.has(backup);
  });
};

export interface SecondStatus {
  readonly restorable: TimeRange[];
  readonly uncopied: Backup[];
  /** How much older its newest restorable time is than that of all repositories. Undefined while it has no backup. */
  readonly lagMs: number | undefined;
}

export const statusOfSecond = (subject: Omit<BackupSubject, 'cluster'>, { id }: Repository): SecondStatus => {
  const { backups: state } = subject;
  const copies = Object.fromEntries(backupsIn(state, id).map((backup) => [backup.id, [id]]));
  const restorable = restorableRanges(asCopied({ ...subject, backups: { ...state, copies } }));
  const end = restorable.at(-1)?.to;
  const lagMs = end === undefined ? undefined : Math.max(0, ...restorableRanges(subject).map(({ to }) => Date.parse(to) - Date.parse(end)));
  return { restorable, uncopied: uncopiedBackups(state, id), lagMs };
};

/** The subject as if the copies were all that it has. */
const asCopied = <S extends Omit<BackupSubject, 'cluster'>>(subject: S): S => {
  const { backups: state, reading } = subject;
  const backups = state.backups.flatMap((backup) => copyOf(state, backup) ?? []);
  const listedAt = reading[`second ${backups.at(-1)?.repositoryId}`]?.listedAt ?? '';
  return { ...subject, backups: { ...state, backups }, reading: { ...reading, listedAt } };
};

export interface RestoreChoice {
  readonly backup: Backup;
  readonly at?: string;
  readonly fromSecond?: true;
  readonly warnings: readonly string[];
  /** Those of `warnings` that are dangers, if any. */
  readonly dangers?: readonly string[];
}

const told = (notes: readonly string[], dangers: readonly string[]): Pick<RestoreChoice, 'warnings' | 'dangers'> => ({
  warnings: [...notes, ...dangers],
  ...(dangers.length > 0 && { dangers }),
});

/**
 * As `chooseRestorePoint`, among the copies if that is asked for. While the first repository is away, a copy is used unasked only if it gives
 * the very data that was asked for.
 */
export const chooseRestoreSource = (
  spec: EngineSpec,
  subject: BackupSubject,
  { fromSecond, ...asked }: { readonly backup?: string; readonly at?: string; readonly fromSecond?: true },
): RestoreChoice | { readonly refusal: Refusal } => {
  const { cluster, backups: state, reading } = subject;
  const [first, copied, awayIds] = [chooseRestorePoint(spec, subject, asked), asCopied(subject), reading.awayIds ?? []];
  const hasCopies = copied.backups.backups.length > 0;
  const isAway = 'refusal' in first ? awayIds.length > 0 : awayIds.includes(first.backup.repositoryId);
  if (!fromSecond && !(isAway && hasCopies)) return 'refusal' in first ? first : { ...first, ...told([], suspectWarnings(subject, first.backup)) };
  if (!hasCopies) {
    return refuse('conflict', 'no-copy', `No second repository has a backup of ${cluster.name}. See ./holdfast backups show ${cluster.name}.`);
  }
  const point = chooseRestorePoint(spec, copied, asked);
  const why = fromSecond ? '' : 'The first repository is unreachable, or has lost its backups. ';
  if ('refusal' in point) return { refusal: { ...point.refusal, detail: `${why}From the second repository: ${point.refusal.detail}` } };
  const { url } = repositoryOf(state, point.backup).location;
  const gives = `the data of ${point.at ?? timeOf(point.backup)}`;
  const isExact = (asked.at ?? asked.backup) !== undefined || point.backup.origin === 'last';
  if (!fromSecond && !isExact) {
    return refuse('conflict', 'first-repository-away', `${why}The second has ${gives}, and may lack later writes. To restore that, add --from-second.`);
  }
  return { ...point, fromSecond: true, ...told([`${why}The second repository, ${url}, gives ${gives}.`], suspectWarnings(copied, point.backup)) };
};

/** The repositories of a recovery file. The second ones are listed apart, since they need another login and an import needs only one of the two. */
export const placesToRecover = (state: ClusterBackups): { repositories: RecoveryPlace[]; secondRepositories?: RecoveryPlace[] } => {
  const placeOf = ({ id, location }: Repository): RecoveryPlace => ({ id, location });
  const [first, second] = [repositoriesToRecover(state).map(placeOf), state.repositories.filter(({ isSecond }) => isSecond).map(placeOf)];
  return { repositories: first.length > 0 ? first : second, ...(second.length > 0 && { secondRepositories: second }) };
};
type RecoveryPlace = Pick<Repository, 'id' | 'location'>;

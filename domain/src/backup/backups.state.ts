import type { FactMetadata } from '../kernel/fact.js';
import type { RepositoryAccess, RepositoryLogin } from '../ports/backups.js';
import type { RepositoryKind } from './backup-choice.js';
import { backupSecretPrefix, readBackupKeys, withNextKey, type KeyState } from './backup-keys.js';
import type { Backup, BackupClaim, BackupEvent, BackupInspection, BackupPlace, LoginTraits, Proof, Repository, RetentionPolicy } from './backups.events.js';
import { confinesNodes } from './confinement.js';
import { evolveRows, isRowEvent, type TableComparison } from './row-comparison.js';
import { VersionConflict, type EventStore, type StateFold } from '../ports/event-store.js';
import type { Secrets } from '../ports/secrets.js';

export * from './backups.events.js';

/** What the facts say of a login, which is itself a secret. */
export const loginTraitsOf = (login: RepositoryLogin): LoginTraits => ({
  ...(login.machineRole === true && { hasMachineRole: true }),
  ...(confinesNodes(login) && { hasConfinedNodes: true }),
});

/** The backups of one cluster. They outlive it. */
export interface ClusterBackups extends KeyState {
  readonly repositories: readonly Repository[];
  /** Oldest first. */
  readonly backups: readonly Backup[];
  /** The repository that receives the log. */
  readonly archiveId?: string | undefined;
  /** The second repositories that hold each backup with its chain, by the backup's id. The newest last. */
  readonly copies?: Readonly<Record<string, readonly string[]>>;
  /** The last verification of each backup's newest copy, by the backup's id. */
  readonly copyProofs?: Readonly<Record<string, Proof>>;
  readonly started?: BackupPlace | undefined;
  readonly toPurge: readonly BackupPlace[];
  /** Repositories whose newest attempt did not finish. */
  readonly unfinishedIn: readonly string[];
  /** Of the newest restores; most have ended. */
  readonly claims: readonly BackupClaim[];
  /** Of the last backup that was taken, even if it was deleted since. */
  readonly era?: number | undefined;
  /** The last proof of a backup whose former proof was stale. */
  readonly repeatedProof?: Pick<Proof, 'at' | 'durationMs'>;
  readonly problem?: { readonly text: string; readonly since: string } | undefined;
  /** When objects were recovered, until a bucket is configured again. */
  readonly attackedAt?: string | undefined;
  /** Whether a recovery file was shown that names every repository. */
  readonly isRevealed?: boolean;
  readonly inspection?: BackupInspection | undefined;
  readonly rows?: TableComparison | undefined;
  readonly keyRotatedAt?: string;
  readonly isImported?: true;
  /** They were imported with a recovery file from before a rotation, so later backups are missing. */
  readonly lacksNewerKey?: true;
  /** A schedule was set or ended at some time, so none is set by default any more. */
  readonly wasScheduled?: true;
  /** Its nodes may hold a login that other projects use too: that of the installation's default repository, or the machines' own role. */
  readonly hasHadSharedLogin?: true;
  readonly policy?: RetentionPolicy | undefined;
  /** Since when each held backup is held, by its id. */
  readonly holds?: Readonly<Record<string, string>>;
  readonly versionWarning?: string | undefined;
  /** Of a deleted cluster. `daysLeft` goes below zero while lasting backups remain. */
  readonly retention?: {
    readonly since: string;
    readonly until: string;
    readonly isHostGone: boolean;
    readonly days: number;
    readonly daysLeft: number;
    readonly countedAt?: string;
  };
  readonly isDestroyed?: true;
}

export const NO_BACKUPS: ClusterBackups = { repositories: [], backups: [], toPurge: [], unfinishedIn: [], claims: [] };
const CLAIMS_MAX = 100;
export const PROOF_AGE_MS_MAX = 7 * 86_400_000;

/** Whether the proof is more than a week old. One that lies as far ahead was made by a wrong clock, and its age is unknown. */
export const isStale = (proof: Proof | undefined, nowMs: number): boolean => proof !== undefined && Math.abs(nowMs - Date.parse(proof.at)) > PROOF_AGE_MS_MAX;

/** Whether the event about `repository` retires the other one. A repository without a schedule does not end the default's. */
export const retires = (type: 'RepositoryConfigured' | 'BackupScheduleChanged', repository: Repository, other: Repository): boolean => {
  if (repository.isSecond ?? other.isSecond) return repository.isSecond === other.isSecond;
  const endsDefault = type === 'RepositoryConfigured' && other.defaultOf !== undefined && repository.schedule !== undefined;
  return other.location.kind === repository.location.kind || endsDefault;
};

export const evolveBackups = (state: ClusterBackups, event: BackupEvent, at: string): ClusterBackups => {
  const { type, data } = event;
  switch (type) {
    case 'BackupScheduleChanged':
    case 'RepositoryConfigured': {
      const { id, location, schedule, defaultOf, hasMachineRole } = data.repository;
      const others = state.repositories
        .filter((other) => other.id !== id)
        .map((other) => (retires(type, data.repository, other) ? { ...other, isRetired: true as const } : other));
      const scheduled = (schedule !== undefined || type === 'BackupScheduleChanged') && { wasScheduled: true as const };
      const shared = (defaultOf === 'installation' || hasMachineRole === true) && { hasHadSharedLogin: true as const };
      const newLogin = type === 'RepositoryConfigured' && location.kind === 's3' && { attackedAt: undefined };
      const repositories = [...others, data.repository];
      return { ...state, ...newLogin, ...scheduled, ...shared, repositories, isRevealed: state.isRevealed === true && type === 'BackupScheduleChanged' };
    }
    case 'RepositoryLoginChanged': {
      const changed = { ...state, isRevealed: false, ...(repositoryOf(state, data).location.kind === 's3' && { attackedAt: undefined }) };
      const { hasMachineRole, hasConfinedNodes } = data;
      const traits = { ...(hasMachineRole && { hasMachineRole }), ...(hasConfinedNodes && { hasConfinedNodes }) };
      const withTraits = ({ hasConfinedNodes: _, ...rest }: Repository): Repository => ({ ...rest, ...traits });
      const repositories = state.repositories.map((each) => (each.id === data.repositoryId ? withTraits(each) : each));
      return { ...changed, repositories, ...(hasMachineRole && { hasHadSharedLogin: true }) };
    }
    case 'RepositoryForgotten':
    case 'RepositoryPurged':
      return withoutRepository(state, data.repositoryId);
    case 'LogArchiveChosen':
      return { ...state, archiveId: data.repositoryId };
    case 'BackupStarted':
      return { ...state, started: { backupId: data.backupId, repositoryId: data.repositoryId } };
    case 'BackupTaken':
      return { ...state, started: undefined, era: data.backup.era, backups: [...state.backups, data.backup], unfinishedIn: state.unfinishedIn.filter((id) => id !== data.backup.repositoryId) };
    case 'BackupVerified': {
      const { backupId, proof } = data;
      const repeated = isStale(findBackup(state, backupId)?.proof, Date.parse(proof.at)) && { repeatedProof: { at: proof.at, durationMs: proof.durationMs } };
      return { ...state, ...repeated, backups: state.backups.map((backup) => (backup.id === backupId ? withProof(backup, proof) : backup)) };
    }
    case 'BackupDeleted': {
      const { backupId, repositoryId, cause } = data;
      const unfinished = cause === 'unfinished' && { started: undefined, unfinishedIn: [...new Set([...state.unfinishedIn, repositoryId])] };
      // The present second repository may have a part of it.
      const seconds = unfinished ? [] : [...(state.copies?.[backupId] ?? []), secondOf(state)?.id ?? repositoryId];
      const toPurge = [...state.toPurge, ...[...new Set([repositoryId, ...seconds])].map((id) => ({ backupId, repositoryId: id }))];
      return { ...withCopies(state, (id, held) => (id === backupId ? [] : held)), ...unfinished, backups: state.backups.filter(({ id }) => id !== backupId), toPurge };
    }
    case 'BackupPurged':
      return { ...state, toPurge: state.toPurge.filter(({ backupId, repositoryId: id }) => backupId !== data.backupId || id !== (data.repositoryId ?? id)) };
    case 'RestoreStarted':
      return { ...state, claims: [...state.claims, data].slice(-CLAIMS_MAX) };
    case 'BackupObjectsRecovered':
      return { ...state, attackedAt: at };
    case 'BackupInspected':
      return { ...state, inspection: data.inspection };
    case 'BackupInspectionEnded':
      return { ...state, inspection: undefined };
    case 'BackupProblemFound':
      return { ...state, problem: { text: data.problem, since: at } };
    case 'BackupProblemSolved':
      return { ...state, problem: undefined };
    case 'RecoveryFileRevealed':
      return { ...state, isRevealed: true };
    case 'BackupKeyRotated':
      return { ...state, ...withNextKey(state, data.keyId), keyRotatedAt: at, isRevealed: false };
    case 'BackupKeyDelivered':
      return { ...state, formerKeys: formerKeysOf(state).map((former) => ({ neededBy: backupIdsOf(state), ...former })) };
    case 'FormerBackupKeyDestroyed':
      return { ...state, formerKeys: formerKeysOf(state).filter(({ id }) => id !== data.keyId) };
    case 'BackupsImported': {
      const keys = data.keyId !== undefined && { keyId: data.keyId, formerKeys: formerKeysOf(data) };
      return { ...state, ...keys, ...(data.lacksNewerKey && { lacksNewerKey: true }), isImported: true, isRevealed: true };
    }
    case 'BackupKeysDestroyed':
      return { ...NO_BACKUPS, isDestroyed: true };
    default:
      return isRowEvent(event) ? { ...state, rows: evolveRows(state.rows, event, at) } : evolveKeeping(state, event, at);
  }
};

/** The events that say how long backups are kept, and where else. */
const evolveKeeping = (state: ClusterBackups, { type, data }: BackupEvent, at: string): ClusterBackups => {
  switch (type) {
    case 'SecondRepositoryChanged':
      if (data.repository !== undefined) return evolveBackups(state, { type: 'RepositoryConfigured', data: { repository: data.repository } }, at);
      return { ...state, repositories: state.repositories.map((each) => (each.isSecond ? { ...each, isRetired: true } : each)) };
    case 'BackupCopied': {
      const copies = { [data.backupId]: [], ...state.copies };
      return withCopies({ ...state, copies }, (id, held) => (id === data.backupId ? [...held, data.repositoryId] : held));
    }
    case 'BackupCopyVerified':
      return { ...state, copyProofs: { ...state.copyProofs, [data.backupId]: data.proof } };
    case 'BackupCopyLost':
      return withCopies(state, (id, held) => held.filter((each) => id !== data.backupId || each !== data.repositoryId));
    case 'BackupRetentionChanged':
      return { ...state, policy: data.policy };
    case 'BackupHeld':
      return { ...state, holds: { ...state.holds, [data.backupId]: at } };
    case 'BackupHoldReleased':
      return { ...state, holds: Object.fromEntries(Object.entries({ ...state.holds }).filter(([id]) => id !== data.backupId)) };
    case 'BackupVersionsChecked':
      return { ...state, versionWarning: data.warning };
    case 'BackupsRetained':
      return { ...state, retention: { since: at, until: data.until, isHostGone: data.isHostGone === true, days: data.days, daysLeft: data.days } };
    case 'RetentionDayCounted':
      return { ...state, ...(state.retention && { retention: { ...state.retention, daysLeft: state.retention.daysLeft - 1, countedAt: data.countedAt } }) };
    default:
      return state;
  }
};

const withCopies = (state: ClusterBackups, change: (backupId: string, held: readonly string[]) => readonly string[]): ClusterBackups => {
  const { copies: before, copyProofs } = state;
  if (before === undefined) return state;
  const changed = Object.entries(before).map(([id, held]) => [id, change(id, held)] as const);
  const copies = Object.fromEntries(changed.filter(([, held]) => held.length > 0));
  const stays = ([id]: [string, Proof]): boolean => id in copies && copies[id]?.at(-1) === before[id]?.at(-1);
  return { ...state, copies, ...(copyProofs && { copyProofs: Object.fromEntries(Object.entries(copyProofs).filter(stays)) }) };
};

/** Of its backups, the copies stay. */
const withoutRepository = (before: ClusterBackups, goneId: string): ClusterBackups => {
  const state = withCopies(before, (_, held) => held.filter((id) => id !== goneId));
  return {
    ...state,
    repositories: state.repositories.filter(({ id }) => id !== goneId),
    backups: state.backups.flatMap((backup) => (backup.repositoryId === goneId ? (copyOf(state, backup) ?? []) : backup)),
    toPurge: state.toPurge.filter(({ repositoryId }) => repositoryId !== goneId),
  };
};

/** The backup as its newest copy has it. Damage that was found in the original may not be in the copy, and only makes that suspect. */
export const copyOf = ({ copies, copyProofs }: ClusterBackups, backup: Backup): Backup | undefined => {
  const [repositoryId, own, { proof }] = [copies?.[backup.id]?.at(-1), copyProofs?.[backup.id], backup];
  if (repositoryId === undefined) return undefined;
  // It has taken the place of its original.
  if (repositoryId === backup.repositoryId) return backup;
  if (own !== undefined && own.outcome !== 'failed') return withProof({ ...backup, repositoryId }, own);
  const doubt = proof?.outcome === 'damaged' && { proof: { ...proof, outcome: 'failed', isSuspect: true } as const };
  return { ...backup, repositoryId, ...doubt };
};

/** The repository that gets copies now. */
export const secondOf = ({ repositories }: ClusterBackups): Repository | undefined => repositories.find(({ isSecond, isRetired }) => isSecond && !isRetired);

/** The backups that were taken there, or copied there. */
export const backupsIn = ({ backups, copies }: ClusterBackups, repositoryId: string): Backup[] =>
  backups.filter((backup) => backup.repositoryId === repositoryId || copies?.[backup.id]?.includes(repositoryId) === true);

const formerKeysOf = ({ formerKeys = [] }: KeyState): NonNullable<KeyState['formerKeys']> => formerKeys;

/** Of all backups whose objects may be in a repository. */
export const backupIdsOf = ({ backups, started, toPurge }: ClusterBackups): string[] => [
  ...backups.map(({ id }) => id),
  ...[started ?? [], toPurge].flat().map(({ backupId }) => backupId),
];

export const BACKUPS_STREAM_PREFIX = 'backups-';
export const backupsStream = (clusterId: string): string => `${BACKUPS_STREAM_PREFIX}${clusterId}`;
const withProof = ({ wasProven, ...backup }: Backup, proof: Proof): Backup => {
  if (proof.outcome !== 'failed') return { ...backup, proof };
  if (wasProven ?? backup.proof?.outcome === 'proven') return { ...backup, proof, wasProven: true };
  // A verification that could not run clears no suspicion.
  return { ...backup, proof: backup.proof?.isSuspect ? { ...proof, isSuspect: true } : proof };
};

export const BACKUPS_FOLD: StateFold<ClusterBackups> = { name: 'backups', shape: 8, initial: NO_BACKUPS, evolve: (state, fact) => evolveBackups(state, fact as unknown as BackupEvent, fact.at) };

export const readBackups = async (store: Pick<EventStore, 'readState'>, clusterId: string): Promise<ClusterBackups> => (await store.readState(backupsStream(clusterId), BACKUPS_FOLD))?.state ?? NO_BACKUPS;

const ATTEMPTS_MAX = 8;

/** Appends the events that `decide` returns for the current state, and retries on a version conflict. Returns the new state. */
export const recordBackups = async (
  store: Pick<EventStore, 'readState' | 'append'>,
  { clusterId, meta, newId }: { readonly clusterId: string; readonly meta: FactMetadata; readonly newId: () => string },
  decide: (state: ClusterBackups) => readonly BackupEvent[] | Promise<readonly BackupEvent[]>,
): Promise<ClusterBackups> => {
  for (let attempt = 1; ; attempt += 1) {
    const { state = NO_BACKUPS, last } = (await store.readState(backupsStream(clusterId), BACKUPS_FOLD)) ?? {};
    const facts = (await decide(state)).map(({ type, data }) => ({ id: newId(), type, schemaVersion: 1, data: { clusterId, ...data }, meta }));
    if (facts.length === 0) return state;
    try {
      await store.append(backupsStream(clusterId), last?.version ?? 'no-stream', facts);
      return await readBackups(store, clusterId);
    } catch (error) {
      if (!(error instanceof VersionConflict) || attempt >= ATTEMPTS_MAX) throw error;
    }
  }
};

export const newRepositoryId = (clusterId: string, uuid: string): string => `${clusterId}-${uuid.slice(0, 8)}`;

/** The safest first. */
export const REPOSITORY_KINDS = ['s3', 'borg', 'local'] as const satisfies readonly RepositoryKind[];

/** The repository that gets new backups: that of the kind, or else the safest. */
export const currentRepository = ({ repositories }: ClusterBackups, kind?: RepositoryKind): Repository | undefined =>
  (kind === undefined ? REPOSITORY_KINDS : [kind]).flatMap((wanted) =>
    repositories.filter(({ location, isRetired, isSecond }) => location.kind === wanted && !isRetired && !isSecond))[0];

/** Always finds one: a repository stays in the state as long as its backups do. */
export const repositoryOf = ({ repositories }: ClusterBackups, { repositoryId }: Pick<Backup, 'repositoryId'>): Repository => repositories.find(({ id }) => id === repositoryId) as Repository;

export const findBackup = ({ backups }: ClusterBackups, backupId: string | undefined): Backup | undefined => backups.find(({ id }) => id === backupId);

/** The full backup first, this one last. */
export const chainOf = (state: ClusterBackups, backup: Backup): readonly Backup[] => {
  const parent = findBackup(state, backup.parentId);
  return parent === undefined ? [backup] : [...chainOf(state, parent), backup];
};

/** Those that are neither damaged nor suspect, and build on no such backup. One that was restored before is not suspect, since objects are authenticated. */
export const trustedBackups = (state: ClusterBackups): Backup[] =>
  state.backups.filter((backup) => chainOf(state, backup).every(({ proof, wasProven }) => proof?.outcome !== 'damaged' && (wasProven ?? !proof?.isSuspect)));

/** The time of its newest data. */
export const timeOf = ({ parts }: Pick<Backup, 'parts'>): string => new Date(Math.max(...parts.map(({ consistentAt }) => Date.parse(consistentAt)))).toISOString();

/** Where a backup's objects lie in its repository. */
export const objectPrefix = (backupId: string): string => `base/${backupId}/`;
/** Written last, and read by an installation that imports the backups. */
export const MANIFEST = 'manifest.json';

export const repositoryLoginReference = (clusterId: string, repositoryId: string): string => `${backupSecretPrefix(clusterId)}login/${repositoryId}`;

export const accessTo = async (secrets: Pick<Secrets, 'get'>, clusterId: string, { id, location }: Repository, keys: KeyState): Promise<RepositoryAccess> => ({
  clusterId: id,
  location,
  login: JSON.parse(await secrets.get(repositoryLoginReference(clusterId, id))) as RepositoryLogin,
  ...(await readBackupKeys(secrets, clusterId, keys)),
});

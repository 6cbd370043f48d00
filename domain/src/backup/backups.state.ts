import type { DeployClusterInput } from '../cluster/deployment.rules.js';
import type { FactMetadata } from '../kernel/fact.js';
import type { RepositoryAccess, RepositoryLocation, RepositoryLogin, ServerBackup, ShownCopy } from '../ports/backups.js';
import type { DefaultScope, RepositoryKind } from './backup-choice.js';
import { backupSecretPrefix, readBackupKeys, withNextKey, type KeyState } from './backup-keys.js';
import { confinesNodes } from './confinement.js';
import { VersionConflict, type EventStore, type StateFold } from '../ports/event-store.js';
import type { Secrets } from '../ports/secrets.js';

/** Runs are due at `offsetMs` after each multiple of `everyMs` since 1970, in UTC. */
export interface BackupSchedule {
  readonly everyMs: number;
  readonly offsetMs: number;
}

/** How long scheduled backups are kept, in place of the support level's preset. */
export interface RetentionPolicy {
  /** Every backup, and the log, for point-in-time recovery. */
  readonly days: number;
  /** Of so many days, weeks, months and years, the first backup stays, without log. */
  readonly daily: number;
  readonly weekly: number;
  readonly monthly: number;
  readonly yearly: number;
}

export interface Repository {
  /** Also the name of its folder. Partly random: two installations with a cluster of the same name may share a bucket. */
  readonly id: string;
  readonly location: RepositoryLocation;
  readonly schedule?: BackupSchedule;
  /** New backups go to another repository of the same kind, or to one that has replaced this default. */
  readonly isRetired?: true;
  /** It came from a default, and is retired when a user configures a repository of any kind. */
  readonly defaultOf?: DefaultScope;
  /** Its scheduled backups are kept for the days of the support level, even if it is of kind `local`. */
  readonly keepsDays?: true;
  /** It was given the machines' own role as its login. */
  readonly hasMachineRole?: true;
  /** See `RepositoryLogin.confineNodes`. */
  readonly hasConfinedNodes?: true;
}

/** What the facts say of a login, which is itself a secret. */
export const loginTraitsOf = (login: RepositoryLogin): LoginTraits => ({
  ...(login.machineRole === true && { hasMachineRole: true }),
  ...(confinesNodes(login) && { hasConfinedNodes: true }),
});
type LoginTraits = Pick<Repository, 'hasMachineRole' | 'hasConfinedNodes'>;

export interface TakenBackup {
  readonly id: string;
  readonly repositoryId: string;
  /** `last`: taken when the cluster was deleted. */
  readonly origin: 'manual' | 'scheduled' | 'last';
  /** Taken for a clone. It expires when its repository has a newer backup that is proven. */
  readonly forCopy?: true;
  readonly startedAt: string;
  readonly durationMs: number;
  /** Of a scheduled backup: its repository's schedule at that time. Earlier versions did not record it. */
  readonly schedule?: BackupSchedule;
  /** Of an incremental backup. */
  readonly parentId?: string;
  /** Whose archived log continues it: see `eraOf`. 0 when absent. */
  readonly era?: number;
  /** The cluster at that time. Without a retention policy, its support level decides how long the backup is kept. */
  readonly shape: Pick<DeployClusterInput, 'version' | 'mode' | 'nodes' | 'shards' | 'supportLevel'>;
  /** In the order of the shards. */
  readonly parts: readonly [ServerBackup, ...ServerBackup[]];
}

/** The result of restoring a backup in a sandbox. `failed` may be the sandbox's fault; `damaged` is the backup's. */
export interface Proof {
  readonly outcome: 'proven' | 'failed' | 'damaged';
  /** It has `failed`, and nothing says that the cause was outside the backup. */
  readonly isSuspect?: true;
  readonly at: string;
  readonly durationMs: number;
  readonly detail: string;
}

export interface Backup extends TakenBackup {
  readonly proof?: Proof;
  /** Its last proof could not be completed, and an earlier one succeeded. */
  readonly wasProven?: true;
}

/** A read-only copy of the cluster as it was at `at`. The node's machine removes it at `until`. */
export interface BackupInspection extends ShownCopy {
  readonly backupId: string;
  readonly at: string;
  readonly nodeId: string;
  readonly port: number;
  readonly forMs: number;
  readonly until: string;
}

interface BackupPlace {
  readonly backupId: string;
  readonly repositoryId: string;
}

/** A restore needs this backup while its operation holds the target cluster. Earlier versions named no operation. */
export interface BackupClaim {
  readonly backupId: string;
  readonly targetId: string;
  readonly operationId?: string;
}

/** The facts of stream `backups-{clusterId}`. Each is stored with the `clusterId`. */
export type BackupEvent =
  /** Retires another repository of the same kind, and a default one. */
  | { type: 'RepositoryConfigured'; data: { repository: Repository } }
  | { type: 'BackupScheduleChanged'; data: { repository: Repository } }
  /** A user has changed nothing else, or the traits of the login of the cluster's default have changed. */
  | { type: 'RepositoryLoginChanged'; data: { repositoryId: string } & LoginTraits }
  /** A listing has shown that nothing of Holdfast's is left there. */
  | { type: 'RepositoryPurged'; data: { repositoryId: string } }
  /** A user gave up the repository. Its objects were not touched. */
  | { type: 'RepositoryForgotten'; data: { repositoryId: string } }
  /** Without a repository, archiving is off. */
  | { type: 'LogArchiveChosen'; data: { repositoryId?: string } }
  | { type: 'BackupStarted'; data: BackupPlace }
  | { type: 'BackupTaken'; data: { backup: TakenBackup } }
  | { type: 'BackupVerified'; data: { backupId: string; proof: Proof } }
  /** It can no longer be restored. Its objects stay until BackupPurged. */
  | { type: 'BackupDeleted'; data: BackupPlace & { cause: 'unfinished' | 'expired' | 'requested' } }
  | { type: 'BackupPurged'; data: { backupId: string } }
  /** Without a policy, the support level's preset applies again. */
  | { type: 'BackupRetentionChanged'; data: { policy?: RetentionPolicy } }
  | { type: 'BackupHeld'; data: { backupId: string } }
  | { type: 'BackupHoldReleased'; data: { backupId: string } }
  /** Which backups may not be restorable for lack of their server's version. Without a text, none. */
  | { type: 'BackupVersionsChecked'; data: { warning?: string } }
  | { type: 'BackupDownloaded'; data: { backupId: string } }
  | { type: 'RestoreStarted'; data: BackupClaim }
  /** Somebody with the bucket's login had deleted or replaced locked objects. */
  | { type: 'BackupObjectsRecovered'; data: { repositoryId: string; count: number } }
  /** Also for each move to another time. */
  | { type: 'BackupInspected'; data: { inspection: BackupInspection } }
  | { type: 'BackupInspectionEnded'; data: object }
  | { type: 'BackupProblemFound'; data: { problem: string } }
  | { type: 'BackupProblemSolved'; data: object }
  | { type: 'RecoveryFileRevealed'; data: object }
  | { type: 'BackupKeyRotated'; data: { keyId: string } }
  /** Every node that archives has this key, so backups that begin later need no former one. */
  | { type: 'BackupKeyDelivered'; data: { keyId: string } }
  | { type: 'FormerBackupKeyDestroyed'; data: { keyId: string } }
  /** The backups belong to another installation and are read-only. */
  | { type: 'BackupsImported'; data: KeyState & Pick<ClusterBackups, 'lacksNewerKey'> }
  /** The cluster was deleted. Its backups are purged once `until` has passed and `days` days have been counted. */
  | { type: 'BackupsRetained'; data: { until: string; days: number; isHostGone?: true } }
  | { type: 'RetentionDayCounted'; data: { countedAt: string } }
  | { type: 'BackupKeysDestroyed'; data: object };

/** The backups of one cluster. They outlive it. */
export interface ClusterBackups extends KeyState {
  readonly repositories: readonly Repository[];
  /** Oldest first. */
  readonly backups: readonly Backup[];
  /** The repository that receives the log. */
  readonly archiveId?: string | undefined;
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
export const retires = (type: 'RepositoryConfigured' | 'BackupScheduleChanged', repository: Repository, other: Repository): boolean =>
  other.location.kind === repository.location.kind || (type === 'RepositoryConfigured' && other.defaultOf !== undefined && repository.schedule !== undefined);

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
    case 'RepositoryPurged': {
      const isElsewhere = ({ repositoryId }: Pick<Backup, 'repositoryId'>): boolean => repositoryId !== data.repositoryId;
      return { ...state, repositories: state.repositories.filter(({ id }) => id !== data.repositoryId), backups: state.backups.filter(isElsewhere), toPurge: state.toPurge.filter(isElsewhere) };
    }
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
      return { ...state, ...unfinished, backups: state.backups.filter(({ id }) => id !== backupId), toPurge: [...state.toPurge, { backupId, repositoryId }] };
    }
    case 'BackupPurged':
      return { ...state, toPurge: state.toPurge.filter(({ backupId }) => backupId !== data.backupId) };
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
      return evolveKeeping(state, event, at);
  }
};

/** The events that say how long backups are kept. */
const evolveKeeping = (state: ClusterBackups, { type, data }: BackupEvent, at: string): ClusterBackups => {
  switch (type) {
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

export const BACKUPS_FOLD: StateFold<ClusterBackups> = { name: 'backups', shape: 6, initial: NO_BACKUPS, evolve: (state, fact) => evolveBackups(state, fact as unknown as BackupEvent, fact.at) };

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
  (kind === undefined ? REPOSITORY_KINDS : [kind]).flatMap((wanted) => repositories.filter(({ location, isRetired }) => location.kind === wanted && isRetired !== true))[0];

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

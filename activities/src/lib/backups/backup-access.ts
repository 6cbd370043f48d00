import { randomUUID } from 'node:crypto';
import {
  accessTo,
  BACKUP,
  backupSecretPrefix,
  backupsIn,
  chainOf,
  CLUSTER_FOLD,
  clusterStream,
  CONTROL_PLANE_STREAM,
  DAY_MS,
  isDayToCount,
  isLogSpent,
  EventStoreUnavailable,
  exchangeNodes,
  expiredBackups,
  objectLocksOf,
  findBackup,
  hasManagedFailover,
  objectPrefix,
  PROMOTIONS,
  readBackups,
  recordBackups,
  RELEASE_GUIDE,
  RELEASE_NOTE,
  repositoryOf,
  retentionStep,
  topologyOf,
  type AttachedRepository,
  type Backup,
  type BackupEvent,
  type BackupReading,
  type BackupReadings,
  type BackupRepositories,
  type BackupRepository,
  type Clock,
  type ClusterBackups,
  type EngineBackups,
  type EngineCredentials,
  type EngineNode,
  type EventStore,
  type ExistingCluster,
  type FactMetadata,
  type ListPage,
  type LogScope,
  type Machine,
  type Peers,
  type Protection, type Repository,
  type Secrets,
} from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';
import type { StepContext } from '@holdfast/workflows/contracts';
import { Context } from '@temporalio/activity';
import { engineNode, ensureCredentials, findAuthority, hasServed, providerFor, type Drivers, type OpenCluster } from '../cluster/cluster-access.js';
import { driverFor, partOf } from '../cluster/engine-drivers.js';
import { ConditionNotMet } from '../calls/failures.js';
import { peersOf } from '../peers/peers-access.js';
import { forAll } from '../calls/poll.js';
import { folderOf, inEra } from './archived-log.js';

const EXPIRY_PAUSE_MS = 7 * DAY_MS;

export interface BackupPorts {
  readonly store: EventStore;
  readonly secrets: Secrets;
  readonly clock: Clock;
  readonly drivers: Drivers;
  readonly backups: {
    readonly repositories: BackupRepositories;
    readonly readings: BackupReadings;
    /** The repository of clusters of provider `local` that have no other. */
    readonly defaultFolder: string;
  };
}

/** The backups of one cluster, as activities and the worker's backup keeper work on them. */
export class BackupAccess {
  private attempt: BackupReading['attempt'];
  /** The nodes to which this attempt has sent commands. */
  private readonly changedIds = new Set<string>();

  constructor(
    readonly ports: BackupPorts,
    readonly clusterId: string,
    readonly meta: FactMetadata,
  ) {}

  read(): Promise<ClusterBackups> {
    return readBackups(this.ports.store, this.clusterId);
  }

  record(decide: (state: ClusterBackups) => readonly BackupEvent[] | Promise<readonly BackupEvent[]>): Promise<ClusterBackups> {
    return recordBackups(this.ports.store, { clusterId: this.clusterId, meta: this.meta, newId: randomUUID }, decide);
  }

  async open(repository: Repository): Promise<BackupRepository> {
    return this.ports.backups.repositories.open(await accessTo(this.ports.secrets, this.clusterId, repository, await this.read()));
  }

  /** When Holdfast was last recovered from a backup of its own, if ever. */
  async recoveredAt(): Promise<string | undefined> {
    return (await this.ports.store.readStream(CONTROL_PLANE_STREAM)).at(-1)?.at;
  }

  /** After a recovery, the facts may lack a hold or a longer retention. Users get time to set them again. */
  async isExpiryPaused(): Promise<boolean> {
    const at = await this.recoveredAt();
    return at !== undefined && Math.abs(this.ports.clock.now().getTime() - Date.parse(at)) < EXPIRY_PAUSE_MS;
  }

  /** After a recovery, the facts may lack the cluster's release. */
  async openForRemoval(repository: Repository): Promise<BackupRepository> {
    const opened = await this.open(repository);
    if ((await this.recoveredAt()) === undefined || (await opened.list(RELEASE_NOTE.prefix)).length === 0) return opened;
    const sentence = `The backups in ${repository.location.url} were released to their owner, so none is removed. See ${RELEASE_GUIDE}.`;
    throw new ConditionNotMet('cluster-released', sentence, undefined, true);
  }

  driver(cluster: ExistingCluster): EngineBackups {
    return partOf({ cluster, engine: driverFor(this.ports.drivers.engines, cluster) }, 'backups');
  }

  /** Takes the nodes' work folders over for this attempt. From then on `node` gives machines that refuse changes once a later attempt has done the same. */
  async beginAttempt({ operationId, run = '', fencingToken = 0 }: StepContext): Promise<void> {
    const { readings } = this.ports.backups;
    this.attempt = { run: `${operationId} ${run}`, order: fencingToken };
    const { attempt: before } = await readings.read(this.clusterId);
    if (before?.run !== this.attempt.run || before.order < fencingToken) await readings.write(this.clusterId, { attempt: this.attempt });
    await this.expectNewestAttempt();
    // The worker may have been paused since it has checked the lock.
    const { busyWith, backupWork } = (await this.ports.store.readState(clusterStream(this.clusterId), CLUSTER_FOLD))?.state as ExistingCluster;
    if (busyWith?.operationId !== operationId && backupWork?.operationId !== operationId) throw new ConditionNotMet('lock-not-held', `Operation ${operationId} has ended.`, undefined, true);
  }

  reading(): Promise<BackupReading> {
    return this.ports.backups.readings.read(this.clusterId).catch(asUnavailable);
  }

  /** Writes to the readings, unless another attempt has taken over. */
  async note(reading: BackupReading): Promise<void> {
    if (this.attempt) await this.expectNewestAttempt();
    await this.ports.backups.readings.write(this.clusterId, reading).catch(asUnavailable);
  }

  private async isOvertaken(): Promise<boolean> {
    const { attempt = this.attempt } = await this.reading();
    return attempt?.run !== this.attempt?.run || attempt?.order !== this.attempt?.order;
  }

  async expectNewestAttempt(): Promise<void> {
    if (await this.isOvertaken()) throw new ConditionNotMet('backup-superseded', 'Another attempt has taken over the work on these backups.', undefined, false);
  }

  /** Without a fencing token: backups run beside the holder of the cluster's lock, and must neither end its commands nor be ended by them. */
  async node(cluster: ExistingCluster, nodeId: string): Promise<EngineNode> {
    return this.guarded(await engineNode(await this.unfenced(cluster), nodeId));
  }

  /** All members, with machines as `node` gives them. Undefined unless the servers place the data, so that a backup needs them all. */
  async peers(cluster: ExistingCluster): Promise<Peers | undefined> {
    if (topologyOf(cluster).dataPlacedBy !== 'servers') return undefined;
    const open: OpenCluster = { ...(await this.unfenced(cluster)), engine: driverFor(this.ports.drivers.engines, cluster), silentIds: async () => [] };
    const peers = await peersOf(open, await this.credentials(cluster), this.ports.secrets);
    return { ...peers, members: peers.members.map((member) => this.guarded(member)) };
  }

  private async unfenced(cluster: ExistingCluster): Promise<Omit<OpenCluster, 'engine' | 'silentIds'>> {
    const { drivers, secrets } = this.ports;
    const authority = (await findAuthority(secrets, cluster))?.certificate;
    return { cluster, provider: providerFor(drivers, cluster.provider), fencing: {}, authority };
  }

  private guarded<Node extends EngineNode>(node: Node): Node {
    if (this.attempt === undefined) return node;
    const check = async (): Promise<void> => {
      await this.expectNewestAttempt();
      this.changedIds.add(node.machine.id);
    };
    return { ...node, machine: checkingBeforeChanges(node.machine, check) };
  }

  /** Leaves the work folders of these nodes to the backup keeper. */
  async cleanUpLater(nodeIds: readonly string[]): Promise<void> {
    if (nodeIds.length === 0) return;
    const { uncleanedIds = [] } = await this.reading();
    await this.ports.backups.readings.write(this.clusterId, { uncleanedIds: [...new Set([...uncleanedIds, ...nodeIds])] }).catch(asUnavailable);
  }

  /** The last command of an attempt that was overtaken may have arrived after its successor's cleanup. */
  async cleanUpLaterIfOvertaken(): Promise<void> {
    if (this.changedIds.size > 0 && (await this.isOvertaken())) await this.cleanUpLater([...this.changedIds]);
  }

  /** Removes a work folder that `cleanUpLater` has named. Throws ConditionNotMet once an operation runs, which may use the folder. */
  async cleanUpWhileIdle(cluster: ExistingCluster, nodeId: string): Promise<void> {
    const expectIdle = async (): Promise<void> => {
      const { busyWith, backupWork } = (await this.ports.store.readState(clusterStream(this.clusterId), CLUSTER_FOLD))?.state as ExistingCluster;
      if ((busyWith ?? backupWork) !== undefined) throw new ConditionNotMet('cluster-in-motion', 'An operation has begun.', undefined, false);
    };
    const set = [cluster, exchangeNodes(cluster)].find(({ nodes }) => nodes.some((node) => node.id === nodeId && hasServed(node)));
    if (set !== undefined) {
      const node = await this.node(set, nodeId);
      await this.driver(set).cleanUp({ ...node, machine: checkingBeforeChanges(node.machine, expectIdle) });
    }
    const { uncleanedIds = [] } = await this.reading();
    await this.ports.backups.readings.write(this.clusterId, { uncleanedIds: uncleanedIds.filter((id) => id !== nodeId) });
  }

  credentials(cluster: ExistingCluster): Promise<EngineCredentials> {
    return ensureCredentials(this.ports.secrets, cluster.id, () => Promise.resolve(cluster), cluster);
  }

  /** The backups that running restores read, with those that they build on. */
  async claimed(state: ClusterBackups): Promise<Backup[]> {
    const claimed: Backup[] = [];
    for (const { backupId, targetId, operationId } of state.claims) {
      const backup = findBackup(state, backupId);
      const target = backup && (await this.ports.store.readState(clusterStream(targetId), CLUSTER_FOLD))?.state;
      if (backup === undefined || target === undefined || target.status === 'absent') continue;
      if (operationId === undefined ? target.status === 'deploying' : target.busyWith?.operationId === operationId) claimed.push(...chainOf(state, backup));
    }
    return claimed;
  }

  /** Records which backups are no longer kept. One that a restore has claimed stays until that ends; a claim that comes later is refused. */
  async expire(): Promise<void> {
    const now = this.ports.clock.now();
    await this.record(async (state) => {
      const expired = state.isImported === true ? [] : expiredBackups(state, now);
      const claimed = expired.length === 0 ? [] : await this.claimed(state);
      const events = expired.flatMap((backup): BackupEvent[] =>
        claimed.includes(backup) ? [] : [{ type: 'BackupDeleted', data: { backupId: backup.id, repositoryId: backup.repositoryId, cause: 'expired' } }]);
      return isDayToCount(state, now) ? [...events, { type: 'RetentionDayCounted', data: { countedAt: now.toISOString() } }] : events;
    });
  }

  /** Locks what is kept, and recovers what an intruder has hidden. Reports whether the repository has object lock. Only a sweep locks the log. */
  async protect(repository: Repository, log?: LogScope): Promise<boolean> {
    const note = async ({ lockedUntil, uncovered: count }: Protection): Promise<void> => {
      await this.noteLock(repository, lockedUntil);
      if (count > 0) await this.record(({ attackedAt }) => (attackedAt === undefined ? [{ type: 'BackupObjectsRecovered', data: { repositoryId: repository.id, count } }] : []));
    };
    const lockOf = objectLocksOf(await this.read(), repository.id, this.ports.clock.now(), () => log !== undefined && 'settled' in log);
    const protection = await (await this.open(repository)).protect(lockOf, note, log);
    if (protection !== undefined) await note(protection);
    return protection !== undefined;
  }

  /**
   * Removes only what facts have given up: objects that no fact names may be newer than a restored event store. Throws RepositoryFailed.
   * If locked objects are left for a later call, returns when the last lock ends.
   * @param second purges only this one. Second repositories are otherwise left out until the very end, so that one that is away holds nothing up.
   */
  async purge(second?: Repository): Promise<string | undefined> {
    const state = await this.read();
    if (state.isImported === true) return undefined;
    const lockEnds: string[] = [];
    const purge = async (repository: Repository, prefix: string, purged: BackupEvent): Promise<void> => {
      const lockedUntil = await (await this.openForRemoval(repository)).purge(prefix);
      if (lockedUntil === undefined) await this.record(() => [purged]);
      else lockEnds.push(lockedUntil);
      await this.noteLock(repository, lockedUntil);
    };
    const isOver = retentionStep(state, this.ports.clock.now()) === 'purge' && state.backups.length === 0;
    if (isOver && second !== undefined) return undefined;
    await forAll(state.repositories.filter(({ id, isSecond }) => (second ? id === second.id : isOver || !isSecond)), async (repository) => {
      const isUsed = state.started?.repositoryId === repository.id || backupsIn(state, repository.id).length > 0;
      if (isOver || (repository.isRetired === true && !isUsed)) return purge(repository, '', { type: 'RepositoryPurged', data: { repositoryId: repository.id } });
      for (const place of state.toPurge.filter((each) => repositoryOf(state, each) === repository)) {
        await purge(repository, objectPrefix(place.backupId), { type: 'BackupPurged', data: place });
      }
      if (!isLogSpent(state, repository, this.ports.clock.now()) || (await this.isExpiryPaused())) return;
      if ((await this.claimed(state)).length === 0) await this.purgeLog(repository);
    });
    if (!isOver || lockEnds.length > 0) return lockEnds.sort().at(-1);
    await this.ports.secrets.destroy(backupSecretPrefix(this.clusterId));
    await this.record(({ isDestroyed }) => (isDestroyed === true ? [] : [{ type: 'BackupKeysDestroyed', data: {} }]));
    return undefined;
  }

  private async purgeLog(repository: Repository): Promise<void> {
    const opened = await this.openForRemoval(repository);
    if ((await opened.listPage('log/', { skip: [], limit: 1 })).length > 0) await this.noteLock(repository, await opened.purge('log/'));
  }

  /** The repository cannot be forgotten before that time, even if it no longer answers. */
  private async noteLock({ id }: Repository, until: string | undefined): Promise<void> {
    if (until === undefined) return;
    const { readings } = this.ports.backups;
    const { lockedUntil } = await readings.read(this.clusterId);
    if (until > (lockedUntil?.[id] ?? '')) await readings.write(this.clusterId, { lockedUntil: { ...lockedUntil, [id]: until } });
  }
}

/** An outage of Holdfast's own database is no failure of a backup. */
const asUnavailable = (cause: unknown): never => {
  throw new EventStoreUnavailable(`Holdfast's database does not answer: ${(cause as Error).message}`, { cause });
};

const CHANGES: readonly PropertyKey[] = ['exec', 'run', 'writeFile', 'upload', 'removePath', 'ensureService', 'stopService', 'removeService'] satisfies (keyof Machine)[];

const checkingBeforeChanges = (machine: Machine, check: () => Promise<void>): Machine =>
  new Proxy(machine, {
    get: (target, key): unknown => {
      const member: unknown = Reflect.get(target, key);
      if (typeof member !== 'function') return member;
      return CHANGES.includes(key) ? (...args: unknown[]) => check().then((): unknown => member.apply(target, args)) : member.bind(target);
    },
  });

/** Backups of MySQL and MariaDB take locks that keep a replica from applying log. Those of other engines, and sandboxes, take none. */
const backupsTakeLocks = (cluster: ExistingCluster): boolean => hasManagedFailover(cluster) && traitsOf(cluster.engine).backupsTakeLocks;

/** Ends a backup that could keep these replicas from taking over, or from following the successor. Failures are only logged; after `waitMs` the work goes on unawaited. */
export const interruptBackup = async (open: OpenCluster, nodeIds: readonly string[], waitMs: number): Promise<void> => {
  const { cluster } = open;
  if (cluster.backupWork?.kind !== BACKUP || !backupsTakeLocks(cluster)) return;
  const { log, sleep } = Context.current();
  // Without a fencing token, so that the next step does not end these commands.
  const ended = forAll(nodeIds, async (id) => partOf(open, 'backups').cleanUp(await engineNode({ ...open, fencing: {} }, id)));
  await Promise.race([ended.catch((error: unknown) => void log.warn('A running backup could not be stopped.', { err: error })), sleep(waitMs)]);
};

/** Returns the cluster once no operation runs whose promotion a backup could hinder: an interrupted backup is tried again at once. */
export const afterPromotion = async (read: () => Promise<Pick<OpenCluster, 'cluster'>>): Promise<ExistingCluster> => {
  for (;;) {
    const { cluster } = await read();
    if (!backupsTakeLocks(cluster) || !PROMOTIONS.includes(cluster.busyWith?.kind ?? '')) return cluster;
    await Context.current().sleep('1s');
  }
};

/** Stored as PROGRAM-era-NUMBER. Runs the repository's program with that era's folder in place of `log/`. */
const ERA_PROGRAM = `#!/bin/bash
set -o pipefail; folder=log/era-\${0##*-era-}/
command=("\${0%-era-*}" "$1" "$folder\${2#log/}" "\${@:3}")
[ "$1" = list ] || exec "\${command[@]}"
"\${command[@]}" | sed "s,^$folder,log/,"
`;

/** As `attach`, with a program that reads and writes the log of this era. */
export const attachEra = async (repository: BackupRepository, machine: Machine, era = 0, list?: ListPage): Promise<AttachedRepository> => {
  const own = await repository.attach(machine);
  const attached = list === undefined ? own : { program: own.program, listPage: list, put: own.put.bind(own), get: own.get.bind(own) };
  if (era === 0) return attached;
  const program = `${attached.program}-era-${era}`;
  if (!(await machine.fileExists(program))) await machine.writeFile(program, ERA_PROGRAM, { mode: 0o700 });
  const listPage: AttachedRepository['listPage'] = async (prefix, { after, skip, limit }) => {
    const stored = { after: after && inEra(after, era), skip: skip.map(({ from, to }) => ({ from: inEra(from, era), to: inEra(to, era) })), limit };
    return (await attached.listPage(inEra(prefix, era), stored)).map((name) => name.replace(folderOf(era), 'log/'));
  };
  return { program, listPage, put: attached.put.bind(attached), get: attached.get.bind(attached) };
};

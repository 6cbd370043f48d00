import { randomUUID } from 'node:crypto';
import {
  allTold,
  backupSecretPrefix,
  currentRepository,
  DAY_MS,
  eraOf,
  findBackup,
  heldRefusal,
  logEndOf,
  objectPrefix,
  parentFor,
  RepositoryFailed,
  repositoryLoginReference,
  repositoryOf,
  shardPrimariesOf,
  successorOf,
  timeOf,
  fullNodeCountOf,
  topologyOf,
  type Backup,
  type ClusterBackups,
  type ClusterNode,
  type EngineBackups,
  type ExistingCluster,
  type Proof,
  type Repository,
  type RestoreJob,
  type RestoreSource,
  type ServerBackup,
  type RetentionPolicy,
  type TakenBackup,
} from '@holdfast/domain';
import type { BackupActivities, BackupInspectionActivities, BackupKeyActivities, BackupOrder, InheritanceActivities } from '@holdfast/workflows/contracts';
import type { RowActivities, StepContext } from '@holdfast/workflows/contracts';
import { flushAny } from './lib/backups/archiving-nodes.js';
import { afterPromotion, attachEra, type BackupAccess } from './lib/backups/backup-access.js';
import {
  ATTEMPTS_MAX, CATCH_UP_MS_MAX, chooseNodes, ensureManifestKey, expectSameSlots, findCompleted, givingUp, objectNamesOf,
  purge, removeOtherAttempts, settleAbandoned, slotsBasisOf, tolerating, verdictOn, verifyOrReadBack, whileCaughtUp, writeManifest,
} from './lib/backups/backup-checks.js';
import { accessFor, backupIdOf, backupOf, cleanUpNodes, onNodesInReach, progressOf, restoreJob, sourceOf, type Ports } from './lib/backups/backup-jobs.js';
import { expectAllInReach, expectDataInReach, withPeers, withRestoreGives } from './lib/backups/backup-peers.js';
import { clientSecrets, copySecret, restoreClientSecrets } from './lib/backups/backup-secrets.js';
import { BACKUPS, BackupWork } from './lib/backups/backup-work.js';
import { engineNode, hasServed, type ClusterAccess } from './lib/cluster/cluster-access.js';
import { driverFor, replicated } from './lib/cluster/engine-drivers.js';
import { peersOf } from './lib/peers/peers-access.js';
import { cancellationSignal, forAll } from './lib/calls/poll.js';
import { nodesAheadForBackup, verifyWithOwnVersion } from './lib/backups/other-version.js';
import { takeWithVersion } from './lib/nodes/running-version.js';
import { checkExtensions } from './lib/backups/extensions.js';
import { addRepository, ensureRepository } from './lib/backups/ensure-repository.js';
import { ConditionNotMet, Refused } from './lib/calls/failures.js';
import { admitPeerClients } from './lib/peers/peer-clients.js';

/** Takes, verifies, restores and deletes backups. */
export class BackupActivitiesOnRepositories implements Omit<BackupActivities, keyof BackupInspectionActivities | keyof InheritanceActivities |
  keyof BackupKeyActivities | keyof RowActivities |
  'copyLastBackup' | 'captureSource' | 'shutOutClients' | 'adoptSettings' | 'endArchiving' | 'stopReplaced' | 'expectUnrouted' | 'hasNode' | 'areNodesUp'> {
  constructor(
    private readonly clusters: ClusterAccess,
    private readonly ports: Ports,
  ) {}

  async checkRepository(context: StepContext): Promise<void> {
    const { cluster } = await this.clusters.openProvider(context);
    const access = accessFor(this.ports, context);
    await givingUp(async () => {
      const repository = await access.open(await ensureRepository(access, cluster));
      await repository.check({ mustExist: true });
    });
  }

  async admitShardClients(context: StepContext, areAdmitted: boolean): Promise<void> {
    const open = await this.clusters.open(context);
    const [driver, credentials] = [accessFor(this.ports, context).driver(open.cluster), await this.clusters.credentials(context)];
    if (topologyOf(open.cluster).allTakeWrites) return admitPeerClients(this.clusters, context, driver, areAdmitted);
    await forAll(open.cluster.nodes.filter(hasServed), ({ id, role }): Promise<unknown> => {
      const admit = async (): Promise<unknown> => driver.admitClients?.(await engineNode(open, id), credentials, areAdmitted);
      return areAdmitted || role === 'shard-primary' ? admit() : tolerating(admit, 'A replica does not accept writes.');
    });
  }

  async flushLog(context: StepContext): Promise<{ notice?: string }> {
    const { cluster } = await this.clusters.openProvider(context);
    const access = accessFor(this.ports, context);
    if ((await access.read()).archiveId === undefined) return {};
    const signal = AbortSignal.any([cancellationSignal(), AbortSignal.timeout(CATCH_UP_MS_MAX)]);
    const flush = async (id: string): Promise<void> => access.driver(cluster).log?.flush(await access.node(cluster, id), await access.credentials(cluster), signal);
    return tolerating(() => flushAny(cluster, flush, signal), 'The rest of the log was not archived.');
  }

  async takeBackup(context: StepContext, order: BackupOrder): Promise<Backup> {
    // With the complete log archived, the previous backup can restore the same data as the last one.
    if (order.origin === 'last') await this.flushLog(context);
    const access = accessFor(this.ports, context);
    return BackupWork.attempt(access, context, BACKUPS, (work) => take(this.clusters, { ports: this.ports, context, access, work }, order));
  }

  async publishBackup(context: StepContext, { proof, ...taken }: Backup): Promise<{ notice: string }> {
    const cluster = await this.clusters.ledger.held(context);
    const access = accessFor(this.ports, context);
    const { id } = taken;
    const backup = backupOf(await access.record(({ started }) => (started?.backupId === id ? [{ type: 'BackupTaken', data: { backup: taken } }] : [])), id);
    const target = repositoryOf(await access.read(), backup);
    await tolerating(async () => removeOtherAttempts(access, await access.open(target), cluster, { ...backup, ...(proof && { proof }) }));
    await tolerating(() => access.protect(target));
    if (proof) await this.publishProof(context, id, proof);
    const checked = backup.origin === 'last' ? ` ${proof?.detail ?? 'It was read back, but not test-restored: no space for a sandbox.'}` : '';
    return { notice: withRestoreGives(cluster, `Backup ${id} holds the data of ${timeOf(backup)}.${checked}`) };
  }

  async cleanUpBackup(context: StepContext): Promise<void> {
    const { cluster } = await this.clusters.openProvider(context);
    const access = accessFor(this.ports, context);
    await access.beginAttempt(context);
    await access.note({ [`work ${BACKUPS}`]: null });
    await cleanUpNodes(access, cluster);
    await access.record(({ started }) => (started?.backupId === backupIdOf(context) ? [{ type: 'BackupDeleted', data: { ...started, cause: 'unfinished' } }] : []));
    await tolerating(() => access.purge());
  }

  async verifyBackup(context: StepContext, backupId: string, fromSecond?: true): Promise<Proof> {
    const { cluster } = await this.clusters.openProvider(context);
    const access = accessFor(this.ports, context);
    const state = await access.read();
    const from = { backupId, ...(fromSecond && { fromSecond }) };
    const backup = sourceOf(state, from);
    let began = performance.now();
    const proofOf = (outcome: Proof['outcome'], detail: string): Proof => ({ outcome, detail, at: this.ports.clock.now().toISOString(), durationMs: Math.round(performance.now() - began) });
    // The log is proven too, up to the next backup.
    const [until, next] = [logEndOf(state, await this.ports.backups.readings.read(cluster.id), backup), successorOf(state, backupOf(state, backupId))];
    const untilMs = Math.min(Date.parse(until ?? timeOf(backup)), next ? Date.parse(timeOf(next)) : Infinity);
    const latest = untilMs > Date.parse(timeOf(backup)) ? { at: new Date(untilMs).toISOString() } : {};
    await access.beginAttempt(context);
    return BackupWork.attempt(
      access,
      context,
      BACKUPS,
      async (work) => {
        const { key } = await work.begin(backupId);
        began = performance.now() - work.elapsedMs;
        const { at, nodes } = await keptChoice(work, cluster, async () => {
          await cleanUpNodes(access, cluster);
          return { at: latest, nodes: await chooseNodes(this.ports, cluster, 'sandbox') };
        });
        const sentences: string[] = [];
        for (const part of backup.parts.keys()) {
          sentences.push(await work.once(`proof ${part}`, async () => {
            const node = await access.node(cluster, (nodes[part % nodes.length] as ClusterNode).id);
            const restore = await restoreJob(access, context, node, from, part, work.elapsedMs, await access.peers(cluster));
            const job = { ...restore, credentials: await access.credentials(cluster), key, ...at };
            return work.onNode(() => verifyWithOwnVersion(access.driver(cluster), cluster, backup, job));
          }));
        }
        return proofOf('proven', sentences.join(' '));
      },
      // A successor removes this attempt's sandbox, which looks like damage from here.
      (failure) =>
        access
          .expectNewestAttempt()
          .then(() => this.publishProof(context, backupId, { ...proofOf('failed', failure.message), ...verdictOn(failure) }, fromSecond)),
    );
  }

  async publishProof(context: StepContext, backupId: string, proof: Proof, fromSecond?: true): Promise<{ notice: string }> {
    await this.clusters.ledger.held(context);
    await accessFor(this.ports, context).record((state) => {
      const last = fromSecond ? state.copyProofs?.[backupId] : findBackup(state, backupId)?.proof;
      return last?.at === proof.at ? [] : [{ type: fromSecond ? 'BackupCopyVerified' : 'BackupVerified', data: { backupId, proof } }];
    });
    return { notice: proof.detail };
  }

  async expectUnneeded(context: StepContext, backupId: string, dependentIds?: readonly string[]): Promise<void> {
    await this.clusters.ledger.held(context);
    const access = accessFor(this.ports, context);
    await expectUnneeded(access, await access.read(), [backupId, ...(dependentIds ?? [])]);
  }

  async deleteBackup(context: StepContext, backupId: string, dependentIds?: readonly string[]): Promise<{ notice?: string }> {
    await this.clusters.ledger.held(context);
    const access = accessFor(this.ports, context);
    const ids = [backupId, ...(dependentIds ?? [])];
    await access.record(async (state) => {
      await expectUnneeded(access, state, ids);
      // The newest is purged first, so that an import never finds a backup without its parent.
      const deleted = state.backups.filter(({ id }) => ids.includes(id)).reverse();
      return deleted.map(({ id, repositoryId }) => ({ type: 'BackupDeleted', data: { backupId: id, repositoryId, cause: 'requested' } }));
    });
    return purge(access);
  }

  async retainBackups(context: StepContext, wantedDays: number, how?: 'host-is-gone'): Promise<{ notice?: string }> {
    const cluster = await this.clusters.ledger.held(context);
    const access = accessFor(this.ports, context);
    const { repositories, backups } = await access.read();
    if (repositories.length === 0) return {};
    const days = backups.length === 0 ? 0 : wantedDays;
    if (days > 0) for (const [name, reference] of clientSecrets(cluster)) await copySecret(this.ports.secrets, reference, backupSecretPrefix(cluster.id) + name);
    const until = new Date(this.ports.clock.now().getTime() + days * DAY_MS).toISOString();
    const retained = await access.record(({ retention, isDestroyed }) => (retention === undefined && isDestroyed !== true ? [{ type: 'BackupsRetained', data: { until, days, ...(how && { isHostGone: true }) } }] : []));
    return days === 0 ? {} : { notice: `Its backups are kept until ${retained.retention?.until ?? until}. To restore it: ./holdfast clusters undelete ${cluster.name}` };
  }

  async purgeBackups(context: StepContext): Promise<{ notice?: string }> {
    await this.clusters.ledger.held(context);
    const access = accessFor(this.ports, context);
    await access.expire();
    return purge(access);
  }

  async claimBackup(context: StepContext, { clusterId, backupId, isUndeletion }: RestoreSource): Promise<void> {
    const cluster = await this.clusters.ledger.held(context);
    const { operationId } = context;
    await accessFor(this.ports, context, clusterId).record((state) => (state.claims.some((claim) => claim.operationId === operationId) ? [] : [{ type: 'RestoreStarted', data: { backupId: backupOf(state, backupId).id, targetId: cluster.id, operationId } }]));
    if (isUndeletion === true) await restoreClientSecrets(this.ports.secrets, clusterId, cluster);
  }

  async restoreNode(context: StepContext, nodeId: string, from: RestoreSource): Promise<{ notice: string } | undefined> {
    const { clusterId, backupId, at, rehearsal, withoutJobs } = from;
    const original = await this.clusters.ledger.current({ ...context, clusterId });
    // The source of imported backups may still run, under another installation.
    const mayRun = original.status !== 'deleted' || (await accessFor(this.ports, context, clusterId).read()).isImported === true;
    const isBesideSource = mayRun && clusterId !== context.clusterId && from.isUndeletion !== true;
    const open = await this.clusters.open(context);
    const source = accessFor(this.ports, context, clusterId);
    const node = await engineNode(open, nodeId);
    const part = Math.max(0, shardPrimariesOf(open.cluster).findIndex(({ id }) => id === nodeId));
    const credentials = await this.clusters.credentials(context);
    const peers = topologyOf(open.cluster).dataPlacedBy === 'servers' ? await peersOf(open, credentials, this.ports.secrets) : undefined;
    const told = await checkExtensions(open, node, backupOf(await source.read(), backupId).parts[part]);
    await BackupWork.attempt(accessFor(this.ports, context), context, nodeId, async (work) => {
      await work.begin();
      if (peers) expectAllInReach(peers, 'the backup cannot be restored');
      // The same after a failure: the driver knows whether its work is spoilt.
      const key = `${context.operationId} ${context.step}`;
      const job = { ...(await restoreJob(source, context, node, from, part, work.elapsedMs, peers)), credentials, key, ...(at !== undefined && { at }) };
      const purpose = { ...((rehearsal ?? withoutJobs) && { withoutJobs: true as const }), ...((open.cluster.clonedFrom ?? isBesideSource) && { isClone: true as const }) };
      const locking = from.locksUsers && { locksUsers: from.locksUsers };
      await work.onNode(() => source.driver(open.cluster).restore({ ...job, ...purpose, ...locking, ...(clusterId === context.clusterId && { isInPlace: true }) }));
    });
    // The new cluster must not keep the key and login of the source.
    const state = await source.read();
    const repository = await source.open(repositoryOf(state, sourceOf(state, from)));
    await forAll(peers?.members ?? [node], ({ machine }) => repository.detach(machine));
    return allTold(told, withoutJobs && (await source.driver(open.cluster).howToResumeJobs?.(node)));
  }

  async inheritRetention(context: StepContext, policy: RetentionPolicy): Promise<void> {
    await this.clusters.ledger.held(context);
    await accessFor(this.ports, context).record((state) => (state.policy === undefined ? [{ type: 'BackupRetentionChanged', data: { policy } }] : []));
  }

  /** Failures become notices: the cluster already serves clients, and an unreachable repository must not keep it locked. */
  async inheritRepositories(context: StepContext, { clusterId }: RestoreSource): Promise<{ notice?: string }> {
    const cluster = await this.clusters.ledger.held(context);
    const access = accessFor(this.ports, context);
    const notices: string[] = [];
    const { repositories, policy } = await accessFor(this.ports, context, clusterId).read();
    // First, since it may be what allows a folder its schedule.
    if (policy) await this.inheritRetention(context, policy);
    // A default comes last, since configuring another repository would retire it.
    for (const { id, isRetired, schedule, ...place } of repositories.toSorted((one, other) => Number('defaultOf' in one) - Number('defaultOf' in other))) {
      if (isRetired === true) continue;
      const settings = { ...place, ...(schedule && cluster.defaultBackups?.outcome !== 'declined' && { schedule }) };
      const add = async (): Promise<void> => addRepository(access, cluster, settings, await this.ports.secrets.get(repositoryLoginReference(clusterId, id)));
      const command = `./holdfast backups configure${place.isSecond ? '-second' : ''} ${cluster.name} ${place.location.kind} ${place.location.url}`;
      notices.push(...Object.values(await tolerating(add, `No backups go there until you run ${command} again.`)));
    }
    return notices.length === 0 ? {} : { notice: notices.join(' ') };
  }
}

/** The nodes on which an earlier attempt has begun, in their present roles, or else new ones. */
const keptChoice = async <T extends { nodes: ClusterNode[] }>(work: BackupWork, cluster: ExistingCluster, choose: () => Promise<T>): Promise<T> => {
  const { ids, ...rest } = await work.once('choice', () => choose().then(({ nodes, ...other }) => ({ ...other, ids: nodes.map(({ id }) => id) })));
  const nodes = ids.flatMap((id) => cluster.nodes.filter((node) => node.id === id));
  if (nodes.length < ids.length) {
    throw new ConditionNotMet('replica-not-ready', `A node of ${cluster.name} was removed while it worked on a backup. Try again.`, undefined, false);
  }
  return { ...rest, nodes } as unknown as T;
};

interface Attempt {
  readonly ports: Ports;
  readonly context: StepContext;
  readonly access: BackupAccess;
  readonly work: BackupWork;
}

const take = async (clusters: ClusterAccess, { ports, context, access, work }: Attempt, order: BackupOrder): Promise<Backup> => {
  const cluster = await afterPromotion(() => clusters.openProvider(context));
  const id = backupIdOf(context);
  await access.beginAttempt(context);
  const { state, target } = await begin(access, cluster, id, order);
  const repository = await access.open(target);
  const completed = await findCompleted(access, repository, state, id);
  if (completed !== undefined) return completed;
  const driver = access.driver(cluster);
  const credentials = await access.credentials(cluster);
  const signal = cancellationSignal();
  const era = eraOf(cluster);
  const aheadIds = nodesAheadForBackup(cluster).map((node) => node.id);
  const parent = order.incremental && aheadIds.length === 0 ? parentFor(state, target.id, era) : undefined;
  const isLast = order.origin === 'last';

  expectSameSlots(cluster, cluster);
  const { key, startedAt } = await work.begin(JSON.stringify([target.id, parent ? parent.id : null, slotsBasisOf(cluster), ...aheadIds]));
  const began = performance.now() - work.elapsedMs;
  const { nodes: sources } = await keptChoice(work, cluster, async () => {
    await cleanUpNodes(access, cluster);
    // The log must be archived from the start of the backup. The backup keeper reports unreachable nodes.
    if (state.archiveId === target.id) await onNodesInReach(access, cluster, async (node) => driver.log?.start(node, credentials, await attachEra(repository, node.machine, era)));
    // A backup of an idle replica can end in a segment that a former key has encrypted. The primary begins a new one.
    const isFirstOfKey = state.keyRotatedAt !== undefined && state.backups.every((each) => timeOf(each) < String(state.keyRotatedAt));
    // Only the replicas of a single primary are checked to have caught up.
    const needsPrimary = isLast || isFirstOfKey || (order.forCopy === true && !topologyOf(cluster).hasOnePrimary);
    return { nodes: await chooseNodes(ports, cluster, needsPrimary || work.failures >= ATTEMPTS_MAX - 1 ? 'primary' : 'replica') };
  });
  const progress = progressOf(access, context, state.backups.at(-1)?.parts.reduce((sum, { dataBytes }) => sum + dataBytes, 0), work.elapsedMs);
  const peers = await access.peers(cluster);
  if (peers) expectDataInReach(cluster, peers);
  const members = withPeers(peers, (machine) => repository.attach(machine));
  // Each start writes its own objects, so that a stale attempt cannot overwrite the recorded ones.
  const attempt = randomUUID().slice(0, 8);
  const jobs = await forAll([...sources.entries()], async ([index, { id: nodeId, role }]): Promise<RestoreJob> => {
    const node = await access.node(cluster, nodeId);
    const primary = role === 'replica' ? cluster.nodes.find((other) => other.role === 'primary') : undefined;
    const job = { node, credentials, repository: await repository.attach(node.machine), ...members, signal, key, onProgress: progress(index) };
    const before = parent?.parts[index];
    const part = { ...job, prefix: `${objectPrefix(id)}${attempt}-${index + 1}/`, ...(before && { parent: before }) };
    const { monitor } = driverFor(ports.drivers.engines, cluster);
    const takePart = (): Promise<ServerBackup> => work.once(`part ${index}`, () => work.onNode(() => takeWithVersion(driver, monitor, part)));
    if (primary === undefined) return { ...job, chain: [await takePart()] };
    const engine = replicated({ cluster, engine: driverFor(ports.drivers.engines, cluster) });
    const first = (check: () => Promise<void>): Promise<void> => work.once('caught up', check);
    return { ...job, chain: [await whileCaughtUp(engine, job, await access.node(cluster, primary.id), takePart, { first, earlierMs: work.elapsedMs })] };
  });
  const parts = jobs.map(({ chain }) => chain[0]) as [ServerBackup, ...ServerBackup[]];

  expectSameSlots(cluster, await clusters.ledger.held(context));
  const incomplete = driver.whyIncomplete?.(parts);
  if (incomplete !== undefined) throw new ConditionNotMet('slots-moving', incomplete, undefined, false);
  const listed = await repository.list(objectPrefix(id));
  if (!objectNamesOf(parts).every((name) => listed.includes(name))) throw new RepositoryFailed('repository-missing', `Holdfast cannot see what the node stored in ${target.location.url}. Both must reach the same folder.`);
  const { mode, supportLevel } = cluster;
  const version = sources.find((node) => aheadIds.includes(node.id))?.version ?? cluster.version;
  const backup: TakenBackup = {
    ...{ id, repositoryId: target.id, origin: order.origin, startedAt, durationMs: Math.round(performance.now() - began), parts },
    shape: { version, mode, supportLevel, nodes: fullNodeCountOf(cluster), ...(topologyOf(cluster).hasShardPrimaries && { shards: parts.length }) },
    ...(era > 0 && { era }),
    ...(order.forCopy && { forCopy: true }),
    ...(order.origin === 'scheduled' && target.schedule && { schedule: target.schedule }),
    ...(parent && parts[0].isIncremental && { parentId: parent.id }),
  };
  const proof = isLast ? await proveLast(ports, driver, jobs, work) : undefined;
  const proven = { ...backup, ...(proof && { proof }) };
  await access.expectNewestAttempt();
  await writeManifest(access, repository, cluster, proven);
  return proven;
};

/** One part after the other, since machines may share their disk and memory. */
const proveLast = async ({ clock }: Ports, driver: EngineBackups, jobs: readonly RestoreJob[], work: BackupWork): Promise<Proof | undefined> => {
  const began = performance.now();
  const sentences: (string | undefined)[] = [];
  for (const [part, job] of jobs.entries()) {
    const verify = (): Promise<string | undefined> => verifyOrReadBack(driver, job, (label, step) => work.once(`${label} of ${part}`, step));
    sentences.push(await work.once(`proof ${part}`, () => work.onNode(verify)));
  }
  return sentences.includes(undefined) ? undefined : { outcome: 'proven', detail: sentences.join(' '), at: clock.now().toISOString(), durationMs: Math.round(performance.now() - began) };
};

/** Records where the objects go before any is stored, so that they can always be found and removed. */
const begin = async (access: BackupAccess, cluster: ExistingCluster, backupId: string, { to, origin }: BackupOrder): Promise<{ state: ClusterBackups; target: Repository }> => {
  // A default repository may have been replaced by one of another kind since its backup was accepted.
  await ensureRepository(access, cluster, origin === 'scheduled' ? undefined : to);
  // Before the fact, so that every copy of the event store that has the fact has the key.
  await ensureManifestKey(access);
  const state = await access.record(async (now) => {
    if (now.started?.backupId === backupId || findBackup(now, backupId) !== undefined) return [];
    const repositoryId = ((currentRepository(now, to) ?? currentRepository(now)) as Repository).id;
    return [...(await settleAbandoned(access, now, repositoryId)), { type: 'BackupStarted', data: { backupId, repositoryId } }];
  });
  return { state, target: repositoryOf(state, state.started ?? backupOf(state, backupId)) };
};

const expectUnneeded = async (access: BackupAccess, state: ClusterBackups, ids: readonly string[]): Promise<void> => {
  const held = heldRefusal(state, ({ id }) => ids.includes(id));
  if (held !== undefined) throw new Refused(held);
  const child = state.backups.find(({ id, parentId = '' }) => ids.includes(parentId) && !ids.includes(id));
  if (child !== undefined) throw new Refused({ code: 'backup-needed', detail: `The incremental backup ${child.id} depends on ${child.parentId}. Delete it first, or add --with-dependents.` });
  const claimed = (await access.claimed(state)).find(({ id }) => ids.includes(id));
  if (claimed !== undefined) throw new Refused({ code: 'backup-needed', detail: `Backup ${claimed.id} is being restored. Try again after the restore.` });
};

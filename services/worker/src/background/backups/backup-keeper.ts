import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { attachEra, BackupAccess, chooseMissingArchive, deterministicUuid, findArchivingProblem, LostKeys, toApplicationFailure, type BackupPorts } from '@holdfast/activities';
import {
  acceptanceFacts,
  CLUSTER_FOLD,
  clusterStream,
  currentRepository,
  decideOperation,
  endsCluster,
  eraOf,
  isDefaultPending,
  isFirstBackupDue,
  KEEPER,
  machineIdsOf,
  makesCluster,
  NO_BACKUPS,
  operationIdOf,
  overlapsMemberChange,
  setUpPendingDefault,
  type ClusterBackups,
  type ExistingCluster,
  type ListPage,
  type Repository,
} from '@holdfast/domain';
import { specOf } from '@holdfast/engines/specs';
import { digestOf } from '@holdfast/infra/digest';
import { presentEpoch } from '@holdfast/infra/providers';
import { planOperation } from '@holdfast/workflows/operations';
import type { Logger } from 'pino';
import { ArchiveWatch } from './archive-watch.js';
import { BorgCapacity } from './borg-capacity.js';
import { dueWorkOf } from './due-work.js';
import { destroyUnneededKey, noteDelivery } from './former-keys.js';
import { LastWork } from './last-backup-work.js';
import { NodeConfinement } from './node-confinement.js';
import { problemsInFacts } from './problems-in-facts.js';
import { SecondKeeper } from './second-keeper.js';
import { needingLog, protect, SILENCE_MS_MAX } from './upkeep.js';
import { VersionWatch } from './version-watch.js';

/** A cluster is checked at the next tick after a change, and otherwise at this interval. */
const LOOK_INTERVAL_MS = 30_000;
/** Delay before a backup or verification that is still due is started again. */
const RETRY_MS = 15 * 60_000;
/** When archiving works and the newest backup has reached no further for this long, there is a gap. It is reported a look later, when an archiver that only lags has said so. */
const STANDSTILL_MS_MAX = 75_000;
/** A purge of millions of objects goes on beside the next checks. */
const PURGE_WAIT_MS = 5_000;

type Log = Pick<Logger, 'warn'>;

/** Maintains one cluster's backups: archives the log, starts scheduled backups and verifications, expires, purges, and reports problems. */
export class BackupKeeper {
  /** The check that is under way. Never rejects. */
  looking: Promise<unknown> | undefined;
  private readonly access: BackupAccess;
  private readonly lastWork: LastWork;
  private readonly confinement: NodeConfinement;
  private readonly lostKeys: LostKeys;
  private readonly versions: VersionWatch;
  private isFinished = false;
  private hasTriedDefault = false;
  private last = { atMs: -Infinity, digest: '' };
  private readonly begunAt = new Map<string, number>();
  /** Nodes that are known not to archive. */
  private readonly stopped = new Set<string>();
  /** When each of the present problems was first seen, by its subject. */
  private problemsSince = new Map<string, number>();
  private reached: { readonly until: string | undefined; readonly atMs: number } = { until: undefined, atMs: 0 };
  private reported: string | undefined;
  private problems: ReadonlyMap<string, string> = new Map();
  /** When the listings that are under way began, by subject. */
  private readonly listingSince = new Map<string, number>();
  /** The purge that is under way. Never rejects. */
  private purging: Promise<void> | undefined;
  private purgeProblem: string | undefined;
  /** Nodes whose work folders are being removed. */
  private readonly cleaning = new Set<string>();
  /** By repository. */
  private readonly archives = new Map<string, ArchiveWatch>();
  /** By repository. */
  readonly seconds = new Map<string, SecondKeeper>();
  /** The repositories whose last listing has failed. */
  private readonly awayIds = new Set<string>();
  private readonly borgCapacity = new BorgCapacity();

  constructor(
    private readonly ports: BackupPorts,
    private readonly clusterId: string,
    private readonly logger: Log,
  ) {
    this.access = new BackupAccess(ports, clusterId, { actor: KEEPER, correlationId: `keep-backups.${clusterId}` });
    this.lastWork = new LastWork(ports.store);
    this.confinement = new NodeConfinement(this.access);
    this.lostKeys = new LostKeys(this.access);
    this.versions = new VersionWatch(this.access, logger);
  }

  /** Does not wait for the check: a repository that hangs must not delay other clusters. */
  async tick(workerHost: string | undefined): Promise<void> {
    if (this.isFinished) return;
    const [known, state] = await Promise.all([this.ports.store.readState(clusterStream(this.clusterId), CLUSTER_FOLD), this.access.read()]);
    if (known === undefined || known.state.status === 'absent' || known.state.status === 'deploying') return;
    // A deployment that was undone leaves nothing to keep.
    this.isFinished = state.isDestroyed === true || (known.state.status === 'deleted' && state === NO_BACKUPS && !this.hasTriedDefault);
    if (this.isFinished || workerHost !== (state.retention?.isHostGone === true ? undefined : known.state.workerHost)) return;
    const warn = (error: unknown): void => this.logger.warn({ err: error, clusterId: this.clusterId }, 'Backup maintenance for a cluster failed; retrying.');
    await this.beginWhatIsDue(known.state, known.last.version).catch(warn);
    await this.reportSilence().catch(warn);
    const digest = digestOf([known.last.version, state.backups.length, state.repositories]);
    if (this.looking !== undefined || (digest === this.last.digest && performance.now() - this.last.atMs < LOOK_INTERVAL_MS)) return;
    this.last = { atMs: performance.now(), digest };
    this.looking = this.look(known.state).catch(warn).finally(() => (this.looking = undefined));
  }

  /** Stops copying to second repositories. A node that copies a backup goes on, for whoever asks next. */
  stop(): void {
    for (const second of this.seconds.values()) second.stop();
    this.seconds.clear();
  }

  async look(cluster: ExistingCluster): Promise<void> {
    // The cluster's nodes and secrets are being destroyed or handed over.
    if (endsCluster(cluster.busyWith?.kind)) return this.stop();
    const problems = new Map<string, string>();
    const check = async (subject: string, work: () => Promise<string | undefined | void>): Promise<void> => {
      const problem = await work().catch((error: unknown) => toApplicationFailure(error).message);
      if (problem && !problems.has(subject)) problems.set(subject, `${subject}: ${problem}`);
    };
    await check('Backup maintenance is failing', () => this.requireOurs(cluster));
    if (problems.size > 0) return this.report(problems).finally(() => this.stop());
    let isSetUp = false;
    await check('Setting up the default repository', async () => void (isSetUp = await this.settleDefault(cluster)));
    // That takes seconds, in which a script may have stopped or deleted the cluster. The next tick sees the cluster as it is then.
    if (isSetUp) return;
    await chooseMissingArchive(this.access, cluster);
    if (!(await this.access.isExpiryPaused())) await this.access.expire();
    const state = await this.access.read();
    const firsts = state.repositories.filter(({ isSecond }) => !isSecond);
    this.tendSeconds(cluster, state);
    const before = (await this.ports.backups.readings.read(cluster.id)).restorableUntil ?? {};
    const restorableUntil = Object.fromEntries(Object.entries(before).filter(([id]) => state.backups.some((backup) => backup.id === id)));
    const nodes = cluster.status === 'running' ? cluster.nodes.filter(({ status }) => status === 'active') : [];
    const settledIds = new Set<string>();
    await Promise.all([
      ...nodes.map(async ({ id, name }) => {
        await check(`Archiving on ${name}`, () => this.setArchiving(cluster, state, id).then(() => void settledIds.add(id)));
        await check(`Confining ${name}`, () => this.confinement.apply(cluster, firsts, id));
      }),
      ...firsts.map(async (repository) => {
        await check(`Backups in ${repository.location.url}`, () => this.lostKeys.look(state, repository));
        await check(subjectOf(repository), () => this.lookAtRepository(cluster, state, repository, restorableUntil));
      }),
      ...firsts.map((repository) => check(`Locks in ${repository.location.url}`, () => this.releaseRemoved(cluster, repository))),
      check('Removing backups', () => this.purge()),
      this.beginCleanUps(cluster),
      this.versions.look(cluster, state),
    ]);
    if (nodes.length > 0 && cluster.nodes.every(({ id }) => settledIds.has(id))) await noteDelivery(this.access, state);
    // Also after a failed look, which an intruder can cause.
    for (const repository of (await this.access.read()).repositories.filter(({ isSecond }) => !isSecond)) {
      await check(subjectOf(repository), () => protect(this.access, cluster, repository, this.watchOf(cluster, repository)));
    }
    await this.noteAway(state);
    for (const { subject, problem } of this.seconds.values()) if (problem !== undefined) problems.set(subject, `${subject}: ${problem}`);

    const archive = state.repositories.find(({ id }) => id === state.archiveId);
    const until = restorableUntil[state.backups.findLast(({ repositoryId, era = 0 }) => repositoryId === archive?.id && era === eraOf(cluster))?.id ?? ''];
    // Not compared with this computer's time: the nodes' clocks may differ from it.
    if (!archive || until !== this.reached.until || cluster.status !== 'running' || problems.has(subjectOf(archive))) this.reached = { until, atMs: performance.now() };
    const standstillMs = performance.now() - this.reached.atMs;
    if (until !== undefined && standstillMs > STANDSTILL_MS_MAX - LOOK_INTERVAL_MS) this.archives.get(archive?.id ?? '')?.doubt(until);
    if (until !== undefined && standstillMs > STANDSTILL_MS_MAX) {
      problems.set(GAP, `The archived log has a gap after ${until}. A new backup will be taken; point-in-time recovery resumes from there.`);
    }
    const inFacts = cluster.status === 'running' && !cluster.standby ? problemsInFacts(cluster, state, this.ports.clock.now(), this.lastWork.wasInterrupted) : [];
    for (const problem of inFacts) problems.set(problem, problem);
    const { attackedAt } = await this.access.read();
    if (attackedAt !== undefined) problems.set(ATTACK, `Someone with the bucket's login deleted or replaced backups, which were recovered at ${attackedAt}. See "After an attack" in docs/how-to/set-up-a-repository.md.`);
    await this.report(problems);
  }

  /** Does not wait: a second repository that hangs must delay nothing of the first. */
  private tendSeconds(cluster: ExistingCluster, state: ClusterBackups): void {
    for (const [id, second] of this.seconds) {
      if (!state.repositories.some((repository) => repository.id === id) && this.seconds.delete(id)) second.stop();
    }
    for (const repository of state.repositories.filter(({ isSecond }) => isSecond)) {
      const second = this.seconds.get(repository.id) ?? new SecondKeeper(this.access, repository, this.watchOf(cluster, repository));
      this.seconds.set(repository.id, second);
      second.tend(cluster, state, repository);
    }
  }

  /** Tells plans which repositories cannot be read, so that they turn to the second. */
  private async noteAway({ repositories }: ClusterBackups): Promise<void> {
    if (this.seconds.size === 0) return;
    const isSilent = (repository: Repository): boolean => performance.now() - (this.listingSince.get(subjectOf(repository)) ?? Infinity) > SILENCE_MS_MAX;
    const awayIds = repositories.filter((each) => !each.isSecond && (this.awayIds.has(each.id) || isSilent(each))).map(({ id }) => id);
    if (awayIds.join() !== ((await this.access.reading()).awayIds ?? []).join()) await this.access.note({ awayIds });
  }

  /** Returns true if it has set up a new cluster's default repository. If the cluster was deleted meanwhile, gives up the key and the folder. */
  private async settleDefault(cluster: ExistingCluster): Promise<boolean> {
    if (cluster.defaultBackups?.outcome !== 'scheduled') return false;
    const now = this.ports.clock.now().toISOString();
    if (cluster.status === 'deleted') {
      await this.access.record(({ retention, isDestroyed, backups }) =>
        retention ?? isDestroyed ?? backups[0] ? [] : [{ type: 'BackupsRetained', data: { until: now, days: 0 } }],
      );
      return false;
    }
    // An undeletion first gets its former repositories.
    if (!isDefaultPending(cluster, await this.access.read()) || makesCluster(cluster.busyWith?.kind ?? '')) return false;
    this.hasTriedDefault = true;
    return (await setUpPendingDefault(specOf(cluster.engine), this.ports, cluster, { meta: this.access.meta, newId: randomUUID })).wasScheduled === true;
  }

  /** Does not wait: a node that hangs must not delay object locks and reports. A failure is no problem of the backups, so it is only logged. */
  private async beginCleanUps(cluster: ExistingCluster): Promise<void> {
    if (cluster.status === 'deleted' || (cluster.busyWith ?? cluster.backupWork) !== undefined) return;
    for (const nodeId of (await this.access.reading()).uncleanedIds ?? []) {
      const warn = (err: unknown): void => this.logger.warn({ err, clusterId: cluster.id, nodeId }, 'The work folder of a backup was not removed; retrying.');
      if (this.cleaning.has(nodeId)) continue;
      this.cleaning.add(nodeId);
      void this.access.cleanUpWhileIdle(cluster, nodeId).catch(warn).finally(() => this.cleaning.delete(nodeId));
    }
  }

  private async releaseRemoved(cluster: ExistingCluster, repository: Repository): Promise<void> {
    await (await this.access.open(repository)).releaseRemoved(`${cluster.id}-n`, machineIdsOf(cluster));
  }

  /** While a long purge runs, returns why the one before it has failed. */
  private async purge(): Promise<string | undefined> {
    this.purging ??= this.access
      .purge()
      .then(() => destroyUnneededKey(this.access))
      .then(() => undefined, (error: unknown) => toApplicationFailure(error).message)
      .then((problem) => void ([this.purging, this.purgeProblem] = [undefined, problem]));
    await Promise.race([this.purging, sleep(PURGE_WAIT_MS, undefined, { ref: false })]);
    return this.purgeProblem;
  }

  private async reportSilence(): Promise<void> {
    const silent = [...this.listingSince].filter(([, sinceMs]) => performance.now() - sinceMs > SILENCE_MS_MAX);
    if (silent.length === 0) return;
    await this.noteAway(await this.access.read());
    await this.report(new Map([...silent.map(([subject]) => [subject, `${subject}: It is unreachable.`] as const), ...this.problems]));
  }

  /** Throws ControlPlaneSuperseded if another control plane has taken over. Checks the nodes, since repositories have no fencing tokens. */
  private async requireOurs({ provider, nodes }: ExistingCluster): Promise<void> {
    const machines = this.ports.drivers.providers[provider];
    const refusal = machines && (await Promise.all(nodes.filter(({ status }) => status === 'active').map(({ id }) => presentEpoch(machines, id)))).find(Boolean);
    if (refusal) throw refusal;
  }

  private async setArchiving(cluster: ExistingCluster, state: ClusterBackups, nodeId: string): Promise<void> {
    const driver = this.access.driver(cluster);
    const { log } = driver;
    const archive = cluster.standby === undefined ? state.repositories.find(({ id }) => id === state.archiveId) : undefined;
    const isSettled = log === undefined || (archive === undefined && this.stopped.has(nodeId));
    if (isSettled && driver.guard === undefined) return;
    const [node, credentials] = await Promise.all([this.access.node(cluster, nodeId), this.access.credentials(cluster)]);
    await driver.guard?.(node, credentials);
    // A former primary still archives what it wrote.
    if (isSettled || (cluster.standby !== undefined && (await log.awaitRest?.(node, 0, AbortSignal.timeout(LOOK_INTERVAL_MS))) === false)) return;
    this.stopped.delete(nodeId);
    if (archive !== undefined) return log.start(node, credentials, await attachEra(await this.access.open(archive), node.machine, eraOf(cluster)));
    await log.stop(node, credentials);
    this.stopped.add(nodeId);
  }

  /** Updates `restorableUntil` for its backups, and removes log that none of them needs. Returns why archiving fails. */
  private async lookAtRepository(cluster: ExistingCluster, state: ClusterBackups, repository: Repository, restorableUntil: Record<string, string>): Promise<string | undefined> {
    const opened = await this.access.open(repository);
    const listedAt = this.ports.clock.now().toISOString();
    const listPage: ListPage = (prefix, request) => {
      this.listingSince.set(subjectOf(repository), performance.now());
      return opened.listPage(prefix, request).finally(() => this.listingSince.delete(subjectOf(repository)));
    };
    const backups = state.backups.filter(({ repositoryId }) => repositoryId === repository.id);
    if (this.seconds.size > 0 && backups.length > 0) {
      const found = await listPage('base/', { skip: [], limit: 1 }).catch((error: unknown) => {
        this.awayIds.add(repository.id);
        throw error;
      });
      this.awayIds[found.length === 0 ? 'add' : 'delete'](repository.id);
    }
    const [{ log }, watch] = [this.access.driver(cluster), this.watchOf(cluster, repository)];
    // Without a log, a listing still shows that the repository is there.
    if (log === undefined || watch === undefined) return void (await listPage('log/', { skip: [], limit: 1 }));
    const isLocked = (await this.ports.backups.readings.read(cluster.id)).lockedIds?.includes(repository.id) === true;
    const { log: eras, isEmpty, obsolete } = await watch.check({ listPage, isLocked, kept: () => needingLog(this.access, cluster, repository) });
    for (const backup of backups) restorableUntil[backup.id] = this.lostKeys.readable(backup, eras.restorableUntil(backup, cluster));
    const isArchive = repository.id === state.archiveId || (state.isImported && (!isEmpty || repository === currentRepository(state)));
    await this.ports.backups.readings.write(cluster.id, { restorableUntil, ...(isArchive && { listedAt }) });

    if (obsolete.length > 0) await (await this.access.openForRemoval(repository)).remove(obsolete);

    if (repository.id !== state.archiveId || cluster.status !== 'running' || cluster.standby !== undefined) return undefined;
    const problem = await findArchivingProblem(this.access, cluster, eras.namesOf(eraOf(cluster)));
    return problem ?? (repository.location.kind === 'borg' ? this.borgCapacity.findProblem(repository.id, opened) : undefined);
  }

  /** Undefined for an engine without a log. */
  private watchOf(cluster: ExistingCluster, { id }: Repository): ArchiveWatch | undefined {
    const { log } = this.access.driver(cluster);
    if (log !== undefined && !this.archives.has(id)) this.archives.set(id, new ArchiveWatch(log));
    return this.archives.get(id);
  }

  /** A problem becomes a fact when it has lasted, so that a switchover raises no alert. Its text may change without another fact. */
  private async report(problems: ReadonlyMap<string, string>): Promise<void> {
    const now = this.ports.clock.now().getTime();
    this.problems = problems;
    this.problemsSince = new Map([...problems.keys()].map((subject) => [subject, Math.min(now, this.problemsSince.get(subject) ?? now)]));
    const lasting = [...problems.keys()].filter((subject) => subject === ATTACK || now - (this.problemsSince.get(subject) ?? now) >= LOOK_INTERVAL_MS / 2).sort();
    const problem = lasting.map((subject) => problems.get(subject)).join(' ');
    await this.access.record((state) => {
      if (problems.size === 0) return state.problem === undefined ? [] : [{ type: 'BackupProblemSolved', data: {} }];
      return lasting.length === 0 || lasting.join() === this.reported || problem === state.problem?.text ? [] : [{ type: 'BackupProblemFound', data: { problem } }];
    });
    this.reported = lasting.join();
  }

  /** Accepts a due operation in the same way as the API. The dispatcher starts it. */
  private async beginWhatIsDue(cluster: ExistingCluster, version: number): Promise<void> {
    const interrupted = await this.lastWork.settle(cluster);
    if (interrupted !== undefined) this.begunAt.delete(interrupted);
    if (cluster.status !== 'running' || cluster.backupWork !== undefined || overlapsMemberChange(cluster)) return;
    for (const [key, atMs] of this.begunAt) if (performance.now() - atMs >= RETRY_MS) this.begunAt.delete(key);
    // Read the backups after the cluster, so that they include what the last operation recorded.
    const state = await this.access.read();
    const due = dueWorkOf(cluster, state, this.ports.clock.now(), this.reported?.includes(GAP) === true).find(({ key }) => !this.begunAt.has(key));
    const isFirst = isFirstBackupDue(cluster, state) && !this.lastWork.isStarved;
    if (due === undefined || this.lastWork.isPausing || (isFirst && cluster.busyWith !== undefined)) return;
    const { key, reason } = due;
    const request = { ...due.request, input: { ...due.request.input, ...(isFirst && { isFirst }) } };
    const context = { clusterId: cluster.id, generation: cluster.generation, offer: { engineVersions: [] } };
    const planned = planOperation(cluster, request, context);
    if (!planned.planned) return;
    const operationId = operationIdOf(request.kind, cluster.name, randomUUID());
    const decision = decideOperation(cluster, request, context, planned.plan, { operationId, requestHash: digestOf(request), planHash: digestOf(planned.plan) });
    if (!decision.accepted) return;
    await this.requireOurs(cluster);
    await this.ports.store.append(clusterStream(cluster.id), version, acceptanceFacts(decision.events, { operationId, actor: KEEPER, reason }, deterministicUuid));
    this.begunAt.set(key, performance.now());
    this.lastWork.begun(key, operationId);
  }
}

const ATTACK = 'Attack';
const GAP = 'Gap in the log';
const subjectOf = ({ location }: Repository): string => `Repository ${location.kind} (${location.url})`;

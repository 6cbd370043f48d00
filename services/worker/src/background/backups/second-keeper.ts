import { isOfOneObject, LostKeys, SecondCopier, toApplicationFailure, type ArchivedLog, type BackupAccess } from '@holdfast/activities';
import {
  BACKUP,
  backupsIn,
  chainOf,
  DAY_MS,
  HOUR_MS,
  inventoryOf,
  machineIdsOf,
  repositoryOf,
  statusOfSecond,
  uncopiedBackups,
  WorkerStopping,
} from '@holdfast/domain';
import type { Backup, ClusterBackups, ExistingCluster, ListPage, Repository, SecondReading } from '@holdfast/domain';
import type { ArchiveWatch } from './archive-watch.js';
import { NodeConfinement } from './node-confinement.js';
import { needingLog, protect, SILENCE_MS_MAX } from './upkeep.js';

/** A copy is behind when its log lacks this much, and that is a problem when it has lasted as long. */
const LOG_LAG_MS_MAX = 15 * 60_000;
/** A backup's copy may take this long, and four times as long as the backup took. */
const COPY_MS_MAX = 2 * HOUR_MS;
const INVENTORY_INTERVAL_MS = HOUR_MS;
/** While it catches up with the log, its restorable times are brought up to date this often. */
const CHECK_INTERVAL_MS = 30_000;

type Part = 'log' | 'backups';

/** Maintains one second repository. Log and backups are copied side by side, since a backup may take hours. */
export class SecondKeeper {
  readonly subject: string;
  /** The rounds that are under way. They never reject. */
  readonly rounds = new Map<Part, Promise<void>>();
  private readonly copier: SecondCopier;
  private readonly lostKeys: LostKeys;
  private readonly confinement: NodeConfinement;
  private readonly stopping = new AbortController();
  private readonly problems = new Map<Part | 'lag', string | undefined>();
  /** As of the last call of `tend`. */
  private cluster!: ExistingCluster;
  private copying: { readonly backup: Backup; readonly ending: AbortController } | undefined;
  /** For each node that has given up the login: the cluster's operations at that time, since a later one may attach the repository again. */
  private readonly detachedAfter = new Map<string, string>();
  private listingSinceMs: number | undefined;
  private behind = { with: '', sinceMs: 0 };
  private lastMs = { inventory: -Infinity, wholeLog: -Infinity, check: -Infinity };

  /** @param watch undefined for an engine without a log */
  constructor(
    private readonly access: BackupAccess,
    private repository: Repository,
    private readonly watch: ArchiveWatch | undefined,
  ) {
    this.subject = `Second repository ${repository.location.kind} (${repository.location.url})`;
    this.copier = new SecondCopier(access, repository.id);
    this.lostKeys = new LostKeys(access);
    this.confinement = new NodeConfinement(access);
  }

  get problem(): string | undefined {
    const isSilent = performance.now() - (this.listingSinceMs ?? Infinity) > SILENCE_MS_MAX;
    return isSilent ? 'It is unreachable.' : (this.problems.get('log') ?? this.problems.get('backups') ?? this.problems.get('lag'));
  }

  /** Begins the rounds that are not under way, and waits for none. */
  tend(cluster: ExistingCluster, state: ClusterBackups, repository: Repository): void {
    [this.cluster, this.repository] = [cluster, repository];
    if (this.copying && !this.mayCopy(state, this.copying.backup)) this.copying.ending.abort();
    this.begin('log', () => this.keepLog(state));
    this.begin('backups', () => this.detachIfRetired().then((problem) => this.keepBackups().then((own) => own ?? problem)));
  }

  stop(): void {
    this.stopping.abort(new WorkerStopping());
  }

  private begin(part: Part, round: () => Promise<string | undefined>): void {
    if (this.rounds.has(part)) return;
    const ended = round().catch((error: unknown) => toApplicationFailure(error).message);
    this.rounds.set(
      part,
      ended.then((problem) => void this.problems.set(part, problem)).finally(() => this.rounds.delete(part)),
    );
  }

  private get takesCopies(): boolean {
    return this.repository.isRetired !== true && this.cluster.status === 'running';
  }

  /** Reading from Borg locks out its writers, so a copy gives way to backups and their removal. */
  private mayCopy(state: ClusterBackups, { id }: Backup): boolean {
    const backup = state.backups.find((each) => each.id === id);
    if (backup === undefined || !this.takesCopies) return false;
    const isWritten = this.cluster.backupWork?.kind === BACKUP || state.toPurge.some(({ repositoryId }) => repositoryId === backup.repositoryId);
    return !isWritten || repositoryOf(state, backup).location.kind !== 'borg';
  }

  private async keepLog(state: ClusterBackups): Promise<string | undefined> {
    const { access, cluster, repository, watch } = this;
    await this.lostKeys.look(state, repository);
    const log = await this.check();
    // Before the copying, which fails if the first repository is lost.
    const unlocked = await protect(access, cluster, repository, watch);
    await (await access.open(repository)).releaseRemoved(`${cluster.id}-n`, machineIdsOf(cluster));
    if (!this.takesCopies) return void this.problems.delete('lag');
    if (log !== undefined && watch !== undefined) {
      const isWhole = performance.now() - this.lastMs.wholeLog >= DAY_MS;
      if (isWhole) this.copier.forgetUnreadable();
      const meanwhile = async (): Promise<void> => {
        if (!this.takesCopies) throw new WorkerStopping();
        if (performance.now() - this.lastMs.check < CHECK_INTERVAL_MS) return;
        await this.check();
        await this.judgeLag();
      };
      if (await this.copier.copyLog(cluster, { log, settled: isWhole ? [] : watch.settled }, this.stopping.signal, meanwhile)) await this.check();
      if (isWhole) this.lastMs.wholeLog = performance.now();
    }
    await this.judgeLag();
    for (const { id } of cluster.nodes.filter(({ status }) => status === 'active')) await this.confinement.apply(cluster, [repository], id);
    return unlocked;
  }

  /** Lists its log, notes how far each copy can be restored, and removes what has expired. */
  private async check(): Promise<ArchivedLog | undefined> {
    const { access, cluster, repository } = this;
    const [opened, listedAt] = [await access.open(repository), access.ports.clock.now().toISOString()];
    const listPage: ListPage = (prefix, request) => {
      this.listingSinceMs = performance.now();
      return opened.listPage(prefix, request).finally(() => (this.listingSinceMs = undefined));
    };
    const isLocked = (await access.reading()).lockedIds?.includes(repository.id) === true;
    const checked = await this.watch?.check({ listPage, isLocked, kept: () => needingLog(access, cluster, repository) });
    // Without a log, a listing still shows that the repository is there.
    if (checked === undefined) await listPage('log/', { skip: [], limit: 1 });
    const copies = backupsIn(await access.read(), repository.id).map((backup) => ({ ...backup, repositoryId: repository.id }));
    const ends = copies.flatMap((copy) => (checked ? [[copy.id, this.lostKeys.readable(copy, checked.log.restorableUntil(copy, cluster))] as const] : []));
    const reading: Record<`second ${string}`, SecondReading> = { [`second ${repository.id}`]: { restorableUntil: Object.fromEntries(ends), listedAt } };
    await access.note(reading);
    this.lastMs.check = performance.now();
    if (checked && checked.obsolete.length > 0) await (await access.openForRemoval(repository)).remove(checked.obsolete);
    return checked?.log;
  }

  /** For a copy that is too slow, or has a gap. Failures are reported by themselves. */
  private async judgeLag(): Promise<void> {
    const [backups, reading] = [await this.access.read(), await this.access.reading()];
    const { uncopied, lagMs = 0, restorable } = statusOfSecond({ backups, reading, now: this.access.ports.clock.now() }, this.repository);
    const newest = backups.backups.at(-1);
    const lacksNewest = newest !== undefined && uncopied.includes(newest);
    // The wait begins anew with each backup that arrives.
    const behindWith = lacksNewest ? `after ${backupsIn(backups, this.repository.id).at(-1)?.id}` : lagMs > LOG_LAG_MS_MAX ? 'log' : '';
    if (behindWith !== this.behind.with) this.behind = { with: behindWith, sinceMs: performance.now() };
    const isLate = behindWith !== '' && performance.now() - this.behind.sinceMs > (lacksNewest ? COPY_MS_MAX + 4 * newest.durationMs : LOG_LAG_MS_MAX);
    const end = restorable.at(-1)?.to;
    this.problems.set('lag', isLate ? `It is behind, and ${end === undefined ? 'has no backup yet' : `can be restored only up to ${end}`}.` : undefined);
  }

  /** Takes the login from the nodes, unless an operation may be reading. Comes before the purge, after which the repository is no longer known. */
  private async detachIfRetired(): Promise<string | undefined> {
    const { access, cluster, repository, detachedAfter } = this;
    if (repository.isRetired !== true) return void detachedAfter.clear();
    if (cluster.status !== 'running' || (cluster.busyWith ?? cluster.backupWork) !== undefined) return undefined;
    const last = Object.keys(cluster.operations).join();
    let problem: string | undefined;
    for (const { id, name } of cluster.nodes.filter((node) => node.status === 'active' && detachedAfter.get(node.id) !== last)) {
      try {
        await (await access.open(repository)).detach((await access.node(cluster, id)).machine);
        detachedAfter.set(id, last);
      } catch (error) {
        problem ??= `${name} still has its login: ${toApplicationFailure(error).message}`;
      }
    }
    return problem;
  }

  /** The newest backup is copied before any expired copy is removed, so that the repository is not empty after a long break. */
  private async keepBackups(): Promise<string | undefined> {
    await this.takeInventory();
    const state = await this.access.read();
    const newest = state.backups.slice(-1).flatMap((backup) => chainOf(state, backup).map(({ id }) => id));
    const failed = new Map<string, string>();
    // A repository that is full needs the room.
    await this.copyAll(failed, (id) => newest.includes(id)).finally(() => this.access.purge(this.repository));
    await this.copyAll(failed, () => true);
    return [...failed.values()][0];
  }

  /** Chooses anew after each backup, so that a new one comes before the old ones. @param failed gets why backups cannot be read, by their ids */
  private async copyAll(failed: Map<string, string>, isWanted: (backupId: string) => boolean): Promise<void> {
    const tried = new Set<string>();
    for (;;) {
      const state = await this.access.read();
      const isFit = (each: Backup): boolean => !tried.has(each.id) && chainOf(state, each).every(({ id }) => !failed.has(id)) && this.mayCopy(state, each);
      const backup = uncopiedBackups(state, this.repository.id).find((each) => isWanted(each.id) && isFit(each));
      if (backup === undefined || this.stopping.signal.aborted) return;
      tried.add(backup.id);
      const ending = new AbortController();
      this.copying = { backup, ending };
      try {
        await this.copier.copyBackup(this.cluster, backup, AbortSignal.any([this.stopping.signal, ending.signal]));
      } catch (error) {
        if (ending.signal.aborted) return;
        if (!isOfOneObject(error)) throw error;
        failed.set(backup.id, toApplicationFailure(error).message);
      } finally {
        this.copying = undefined;
      }
    }
  }

  /** A copy that somebody has removed is then made again, and no plan counts on it. */
  private async takeInventory(): Promise<void> {
    if (performance.now() - this.lastMs.inventory < INVENTORY_INTERVAL_MS) return;
    const { access, repository } = this;
    // Brings back what is only hidden.
    await access.protect(repository);
    const listed = await (await access.open(repository)).list('base/');
    await access.record((state) => inventoryOf(state, repository.id, listed));
    this.lastMs.inventory = performance.now();
  }
}

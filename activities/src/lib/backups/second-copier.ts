// Copies backups and log to a second repository. The data passes through a node, and needs none of its disk.
import { backupsIn, backupsWithLogIn, chainOf, findBackup, isObjectName, objectPrefix, RepositoryFailed, repositoryOf } from '@holdfast/domain';
import type { Backup, BackupRepository, ClusterNode, CopyingRepository, ExistingCluster, NameRange, Repository } from '@holdfast/domain';
import pLimit from 'p-limit';
import { ConditionNotMet } from '../calls/failures.js';
import { forAll } from '../calls/poll.js';
import { hasServed } from '../cluster/cluster-access.js';
import { ArchivedLog } from './archived-log.js';
import type { BackupAccess } from './backup-access.js';
import { findCompleted, writeManifest } from './backup-checks.js';

const COPY_JOB = 'backup-copy';
const PAGE_NAMES = 50_000;
/** The keys and logins on the node are brought up to date before each batch. */
const BATCH_NAMES = 200;
const LANES = 4;
const UNREADABLE_MAX = 100_000;

/** Whether only one object of the source is at fault, so that others can still be copied. */
export const isOfOneObject = (error: unknown): boolean => error instanceof RepositoryFailed && error.code.startsWith('object-');

/** What the second repository has of the log. */
export interface CopiedLog {
  readonly log: ArchivedLog;
  /** Complete there, and so not compared. */
  readonly settled: readonly NameRange[];
}

export class SecondCopier {
  /** Grows with each failure, so that the next attempt uses another node. */
  private turn = 0;
  /** Log that cannot be read, such as small files of a destroyed key. If a restore needs it, the copy lags, and that is reported. */
  private readonly unreadable = new Set<string>();
  /** Of backups whose copy was interrupted. A node compares an object that it finds, which reads it twice. */
  private readonly copiedNames = new Set<string>();

  constructor(
    private readonly access: BackupAccess,
    private readonly secondId: string,
  ) {}

  /** The backups that it builds on must have been copied. After WorkerStopping the node goes on, and the next call waits for it. */
  async copyBackup(cluster: ExistingCluster, { proof: _, wasProven: __, ...backup }: Backup, signal: AbortSignal): Promise<void> {
    const { access, secondId } = this;
    const objects = backup.parts.flatMap((part) => part.objects);
    await this.onNode(cluster, backup.repositoryId, signal, async (source, target) => {
      for (const object of objects.filter(({ name }) => !this.copiedNames.has(name))) {
        await target.copyFrom(source, object, { signal, place: { name: COPY_JOB, key: `${secondId} ${object.name}` } });
        this.copiedNames.add(object.name);
      }
    });
    for (const { name } of objects) this.copiedNames.delete(name);
    const second = await this.open(secondId);
    const listed = await second.list(objectPrefix(backup.id));
    if (!objects.every(({ name }) => listed.includes(name))) {
      throw new RepositoryFailed('repository-missing', 'Holdfast cannot see what the node has copied. Both must reach the same folder.');
    }
    if ((await findCompleted(access, second, await access.read(), backup.id)) === undefined) await writeManifest(access, second, cluster, backup);
    await access.record((state) => {
      const [kept, held] = [findBackup(state, backup.id), backupsIn(state, secondId)];
      const isDue = kept !== undefined && chainOf(state, kept).every((link) => held.includes(link) !== (link === kept));
      return isDue && state.repositories.some(({ id }) => id === secondId)
        ? [{ type: 'BackupCopied', data: { backupId: backup.id, repositoryId: secondId } }]
        : [];
    });
  }

  /** Copies the archive's log that is missing, oldest first, and calls back after each batch. Returns whether there was any. */
  async copyLog(cluster: ExistingCluster, copied: CopiedLog, signal: AbortSignal, afterBatch?: () => Promise<void>): Promise<boolean> {
    const [state, driver] = [await this.access.read(), this.access.driver(cluster).log];
    const { archiveId } = state;
    if (archiveId === undefined || driver === undefined) return false;
    const [archive, second] = [repositoryOf(state, { repositoryId: archiveId }), repositoryOf(state, { repositoryId: this.secondId })];
    const kept = backupsWithLogIn(state, second);
    const limit = pLimit([archive, second].some(({ location }) => location.kind === 'borg') ? 1 : LANES);
    let needed: string[] | undefined;
    let hasCopied = false;
    for await (const batch of missingNames(await this.open(archiveId), await this.open(second.id), copied.settled)) {
      // The archive may still hold what has expired in both.
      needed ??= copied.log.needed(kept);
      const obsolete = new Set(new ArchivedLog(driver, [...new Set([...batch, ...needed])]).obsolete(kept));
      const names = batch.filter((name) => !obsolete.has(name) && !this.unreadable.has(name));
      if (names.length === 0) continue;
      await this.onNode(cluster, archiveId, signal, async (source, target) => {
        let hasFailed = false;
        const copy = (name: string): Promise<void> =>
          target.copyFrom(source, name, { signal }).catch((error: unknown) => {
            if (isOfOneObject(error) && this.unreadable.size < UNREADABLE_MAX) return void this.unreadable.add(name);
            hasFailed = true;
            throw error;
          });
        await forAll(names, (name) => limit(() => (hasFailed ? undefined : copy(name))));
      });
      hasCopied = true;
      await afterBatch?.();
    }
    return hasCopied;
  }

  /** Makes the next copy of the log try every object again. */
  forgetUnreadable(): void {
    this.unreadable.clear();
  }

  private async open(repositoryId: string): Promise<BackupRepository> {
    const repository: Repository | undefined = (await this.access.read()).repositories.find(({ id }) => id === repositoryId);
    if (repository === undefined) throw new RepositoryFailed('repository-missing', `Repository ${repositoryId} was forgotten meanwhile.`);
    return this.access.open(repository);
  }

  /** Prefers a node that is no primary. */
  private async onNode(
    cluster: ExistingCluster,
    sourceId: string,
    signal: AbortSignal,
    work: (source: CopyingRepository, target: CopyingRepository) => Promise<void>,
  ): Promise<void> {
    const isPrimary = ({ role }: ClusterNode): number => Number(role === 'primary' || role === 'shard-primary');
    const nodes = cluster.nodes.filter(hasServed).toSorted((one, other) => isPrimary(one) - isPrimary(other));
    const { turn } = this;
    const chosen = nodes[turn % nodes.length];
    if (chosen === undefined) throw new ConditionNotMet('replica-not-ready', `Cluster ${cluster.name} has no node that could copy.`, undefined, false);
    try {
      const { machine } = await this.access.node(cluster, chosen.id);
      const [source, target] = [await (await this.open(sourceId)).attach(machine), await (await this.open(this.secondId)).attach(machine)];
      signal.throwIfAborted();
      await work(source, target);
    } catch (error) {
      if (!signal.aborted && !isOfOneObject(error)) this.turn = turn + 1;
      throw error;
    }
  }
}

/** In batches, the names of the log that the source has and the target lacks. Holds one page of each in memory. */
async function* missingNames(source: BackupRepository, target: BackupRepository, skip: readonly NameRange[]): AsyncGenerator<string[]> {
  const present = namesIn(target, skip);
  let [next, batch] = [await present.next(), [] as string[]];
  for await (const name of namesIn(source, skip)) {
    while (next.done !== true && next.value < name) next = await present.next();
    if (next.value !== name && isObjectName(name)) batch.push(name);
    if (batch.length < BATCH_NAMES) continue;
    yield batch;
    batch = [];
  }
  if (batch.length > 0) yield batch;
}

async function* namesIn(repository: BackupRepository, skip: readonly NameRange[]): AsyncGenerator<string, undefined> {
  for (let after: string | undefined; ;) {
    const page = await repository.listPage('log/', { after, skip, limit: PAGE_NAMES });
    yield* page;
    if (page.length < PAGE_NAMES) return;
    if (String(page.at(-1)) <= (after ?? '')) throw new RepositoryFailed('repository-refused', 'The listing of the folder log/ does not advance.');
    after = page.at(-1);
  }
}

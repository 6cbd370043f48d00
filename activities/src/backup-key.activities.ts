import {
  accessTo,
  backupKeyReference,
  backupsIn,
  currentRepository,
  logEndOf,
  replacedKeyMark,
  repositoryOf,
  withNextKey,
  type BackupRepository,
  type ClusterBackups,
  type KeyReplacement,
  type Repository,
} from '@holdfast/domain';
import type { BackupKeyActivities, StepContext } from '@holdfast/workflows/contracts';
import type { BackupAccess } from './lib/backups/backup-access.js';
import { givingUp, replaceManifestKey, settleAbandoned, tolerating } from './lib/backups/backup-checks.js';
import { accessFor, type Ports } from './lib/backups/backup-jobs.js';
import { forAll } from './lib/calls/poll.js';
import { hasServed, type ClusterAccess } from './lib/cluster/cluster-access.js';

/** Replaces the keys of a cluster's backups. */
export class BackupKeyRotation implements BackupKeyActivities {
  constructor(
    private readonly clusters: ClusterAccess,
    private readonly ports: Ports,
  ) {}

  async prepareBackupKey(context: StepContext): Promise<void> {
    await this.clusters.ledger.held(context);
    const [access, keyId] = [accessFor(this.ports, context), keyIdOf(context)];
    await givingUp(async () => {
      // Only the present signing key can tell whether such a backup is complete.
      const state = await access.record((now) => settleAbandoned(access, now, currentRepository(now)?.id ?? ''));
      await this.ports.secrets.ensure(backupKeyReference(context.clusterId, keyId), () => this.ports.backups.repositories.generateKey());
      await forAll(inUse(state), async (repository) => (await openWithNext(access, state, repository, keyId)).check({ mustExist: true }));
    });
  }

  async discardBackupKey(context: StepContext): Promise<void> {
    await this.clusters.ledger.held(context);
    const [access, keyId] = [accessFor(this.ports, context), keyIdOf(context)];
    const state = await access.read();
    if (state.keyId === keyId) return;
    await forAll(inUse(state), (repository) =>
      tolerating(async () => (await openWithNext(access, state, repository, keyId)).dropKey(keyId), 'Empty Borg repositories may be left.'),
    );
    await this.ports.secrets.destroy(backupKeyReference(context.clusterId, keyId));
  }

  async switchBackupKey(context: StepContext): Promise<void> {
    await this.clusters.ledger.held(context);
    const [access, keyId] = [accessFor(this.ports, context), keyIdOf(context)];
    const tested = new Set<string>();
    await access.record(async (state) => {
      if (state.keyId === keyId) return [];
      for (const repository of inUse(state).filter(({ id }) => !tested.has(id))) {
        // Repositories are configured without a lock, so this one may be newer than the first step.
        await (await openWithNext(access, state, repository, keyId)).check({ mustExist: true });
        const [former, mark] = [await access.open(repository), replacedKeyMark(state.keyId)];
        if ((await former.list(mark)).length === 0) await former.writeText(mark, JSON.stringify(await replacementIn(access, state, repository, keyId)));
        tested.add(repository.id);
      }
      await replaceManifestKey(access);
      return [{ type: 'BackupKeyRotated', data: { keyId } }];
    });
  }

  async handOutBackupKey(context: StepContext): Promise<{ notice: string }> {
    const cluster = await this.clusters.ledger.held(context);
    const access = accessFor(this.ports, context);
    const state = await access.read();
    const archives = state.archiveId === undefined ? [] : [repositoryOf(state, { repositoryId: state.archiveId })];
    const notices = [`Save the new recovery file: ./holdfast backups recovery-file ${cluster.name} FILE`];
    notices.unshift('Back up Holdfast now: its earlier backups lack this key.');
    await forAll(cluster.nodes.filter(hasServed), async ({ id, name }) => {
      for (const archive of archives) {
        const attach = async (): Promise<unknown> => (await access.open(archive)).attach((await access.node(cluster, id)).machine);
        notices.unshift(...Object.values(await tolerating(attach, `${name} keeps the former key until Holdfast reaches it.`)));
      }
    });
    return { notice: notices.join(' ') };
  }
}

const keyIdOf = ({ operationId }: StepContext): string => operationId.slice(-12);

const inUse = ({ repositories }: ClusterBackups): Repository[] => repositories.filter(({ isRetired }) => isRetired !== true);

const openWithNext = async ({ ports, clusterId }: BackupAccess, state: ClusterBackups, repository: Repository, keyId: string): Promise<BackupRepository> =>
  ports.backups.repositories.open(await accessTo(ports.secrets, clusterId, repository, withNextKey(state, keyId)));

const replacementIn = async ({ ports, clusterId }: BackupAccess, state: ClusterBackups, { id }: Repository, nextId: string): Promise<KeyReplacement> => {
  const reading = await ports.backups.readings.read(clusterId);
  const ends = backupsIn(state, id).flatMap((backup) => logEndOf(state, reading, { ...backup, repositoryId: id }) ?? []);
  return { nextId, at: ports.clock.now().toISOString(), archivedUntil: ends.sort((one, other) => Date.parse(one) - Date.parse(other)).at(-1) };
};

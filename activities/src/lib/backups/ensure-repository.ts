// Gives a cluster the repository that a backup needs.
import { createHmac, randomUUID } from 'node:crypto';
import {
  currentRepository,
  decideRepository,
  decideSecond,
  ensureBackupKeys,
  newRepositoryId,
  repositoryLoginReference,
  repositoryRefusal,
  secondOf,
  setUpPendingDefault,
  type ExistingCluster,
  type Repository,
  type RepositoryKind,
} from '@holdfast/domain';
import { specOf } from '@holdfast/engines/specs';
import { Refused } from '../calls/failures.js';
import type { BackupAccess } from './backup-access.js';

export const ensureRepository = async (access: BackupAccess, cluster: ExistingCluster, to?: RepositoryKind): Promise<Repository> => {
  const before = await setUpPendingDefault(specOf(cluster.engine), access.ports, cluster, { meta: access.meta, newId: randomUUID });
  const refusal = repositoryRefusal({ cluster, backups: before }, to);
  if (refusal !== undefined) throw new Refused(refusal);
  if (currentRepository(before, to) === undefined)
    await addRepository(access, cluster, { location: { kind: 'local', url: access.ports.backups.defaultFolder } }, '{}');
  return currentRepository(await access.read(), to) as Repository;
};

/** Does nothing if the cluster already has a repository of this kind, or for a second one, any. */
export const addRepository = async (access: BackupAccess, cluster: ExistingCluster, settings: Omit<Repository, 'id'>, login: string): Promise<void> => {
  const { secrets } = access.ports;
  await access.record(async (state) => {
    if ((settings.isSecond ? secondOf(state) : currentRepository(state, settings.location.kind)) !== undefined) return [];
    const { key } = await ensureBackupKeys(access.ports, cluster.id, state);
    // The same in each attempt, so that none leaves a folder or a login behind.
    const repository = {
      ...settings,
      id: newRepositoryId(
        cluster.id,
        createHmac('sha256', key)
          .update(`${access.meta.correlationId} ${settings.isSecond ? 'second' : settings.location.kind}`)
          .digest('hex'),
      ),
    };
    const decision = settings.isSecond ? decideSecond(cluster, state, repository) : decideRepository(specOf(cluster.engine), cluster, state, repository);
    if (!decision.accepted) throw new Refused(decision.refusal);
    await secrets.put(repositoryLoginReference(cluster.id, repository.id), login);
    await (await access.open(repository)).check();
    return decision.events;
  });
};

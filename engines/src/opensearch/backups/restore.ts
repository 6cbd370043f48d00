import type { RestoreJob, StoredObject } from '@holdfast/domain';
import { readIfThere } from '@holdfast/infra/machine-files';
import { allEnded } from '@holdfast/infra/waiting';
import { clusterOf } from '../../kit/backup-cluster.js';
import { backupFor, bytesOf } from '../../kit/backup-workspace.js';
import { once } from '../../kit/resumable.js';
import { ALLOCATION, changeSettings } from '../cluster-settings.js';
import { SERVICE } from '../layout.js';
import { restoreAliases } from './aliases.js';
import { partsOf, primariesOn, restoreBytesOf } from './groups.js';
import { loadGlobalState, loadIndexes, openSnapshot, repositoryOf } from './load.js';
import { restoreSecurity } from './security.js';
import { adminApi, fetchParts, folderOf, requireRoom, transfersOf, unregister, withStaging, type Transfers } from './staging.js';

/** Says what was restored, so that a repeated call does not replace what clients have written since. */
const RESTORED = 'restored-backup';

/** The server chooses which node restores a shard, so every node needs the whole group. */
const restoreGroup = async (job: RestoreJob, group: number, parts: readonly StoredObject[], transfers: Transfers): Promise<void> => {
  const [api, repository, { members }] = [adminApi(job), repositoryOf(group), clusterOf(job).peers];
  await once('room', () => allEnded(members.map((member) => requireRoom(member, bytesOf(parts) * (1 + 1 / members.length)))));
  await allEnded(members.map((member) => fetchParts(job, member, parts, folderOf(repository), transfers)));
  const snapshot = await once('open', () => openSnapshot(job, api, repository));
  if (group === 0) await once('global state', () => loadGlobalState(api, repository));
  await loadIndexes(job, api, repository, snapshot);
  await unregister(api, repository);
};

export const restore = async (order: RestoreJob): Promise<void> => {
  const backup = backupFor(order, SERVICE);
  const [{ machine }, { members }, names] = [order.node, clusterOf(order).peers, JSON.stringify(backup.objects)];
  await withStaging(order, async (job) => {
    if ((await readIfThere(machine, RESTORED)) === names) return;
    const transfers = transfersOf(job, backup.dataBytes * members.length);
    const api = adminApi(job);
    // A restore that cannot fit must fail now, and not after hours. An earlier attempt's indexes already take a part of the room.
    await once('whole room', async () => {
      if ((await primariesOn(api)).length > 0) return;
      const bytes = restoreBytesOf(backup, members.length);
      await allEnded(members.map((member) => requireRoom(member, bytes)));
    });
    // Replicas are made afterwards, in the space that the snapshots took.
    await changeSettings(api, { [ALLOCATION]: 'primaries' });
    for (const [group, parts] of partsOf(backup).entries()) {
      await once('group', () => restoreGroup(job, group, parts, transfers));
      await allEnded(members.map((member) => member.machine.removePath(folderOf(repositoryOf(group)))));
    }
    await restoreAliases(api, job);
    await restoreSecurity(api, job);
    await changeSettings(api, { [ALLOCATION]: null });
    await machine.writeFile(RESTORED, names);
  });
};

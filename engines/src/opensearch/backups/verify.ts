import type { RestoreJob, StoredObject } from '@holdfast/domain';
import { backupFor, bytesOf, inResumedWorkspace, marked, whileChecking, withinRoom, WORKSPACE } from '../../kit/backup-workspace.js';
import { once } from '../../kit/resumable.js';
import type { Api } from '../api.js';
import { changeSettings } from '../cluster-settings.js';
import { counted } from '../cluster-view.js';
import { SERVICE } from '../layout.js';
import { heapMibOf, JAVA_OWN_MIB } from '../spec/tuning.js';
import { ALIASES } from './aliases.js';
import { fetchDocument } from './documents.js';
import { partsOf } from './groups.js';
import { deleteIndexes, loadGlobalState, loadIndexes, openSnapshot, repositoryOf } from './load.js';
import { openSandbox } from './sandbox.js';
import { restoreSecurity } from './security.js';
import { folderOf, requireRoom, tarIn } from './staging.js';

/** One node takes the shards of many. */
const UNLIMITED = { 'cluster.max_shards_per_node': '1000000', 'indices.recovery.max_bytes_per_sec': '200mb' };

/** Returns the number of documents in each index. */
const checkGroup = async (job: RestoreJob, api: Api, group: number, parts: readonly StoredObject[]): Promise<number[]> => {
  const repository = repositoryOf(group);
  const folder = `${WORKSPACE}/${folderOf(repository)}`;
  for (const part of parts) await job.repository.get(part, marked(job.node, tarIn(folder, '-x')), job);
  const snapshot = await once('open', () => openSnapshot(job, api, repository));
  if (group === 0) await once('global state', () => loadGlobalState(api, repository).then(() => changeSettings(api, UNLIMITED)));
  const counts = await once('load', async () => {
    // A read-only index could not be deleted.
    await loadIndexes(job, api, repository, snapshot, 'index.blocks.*');
    const rows = await api<{ index: string; 'docs.count': string }[]>('GET', '/_cat/indices?format=json&expand_wildcards=all&h=index,docs.count');
    return rows.filter(({ index }) => snapshot.indices.includes(index)).map((row) => Number(row['docs.count']));
  });
  await deleteIndexes(api, snapshot);
  await job.node.machine.removePath(folder);
  return counts;
};

const checkAll = async (job: RestoreJob, groups: readonly StoredObject[][], heapMib: number): Promise<string> => {
  const [api, counts] = [await openSandbox(job, heapMib), [] as number[]];
  for (const [group, parts] of groups.entries()) counts.push(...(await once('group', () => checkGroup(job, api, group, parts))));
  await fetchDocument(job, ALIASES);
  await restoreSecurity(api, job);
  const documents = counts.reduce((sum, count) => sum + count, 0);
  return `A sandbox restored ${counted(counts.length, 'index', 'indexes')} with ${counted(documents, 'document')}, and the users and roles.`;
};

/** Restores one group at a time, so the node needs room for the largest twice: as a snapshot, and as indexes. */
export const verify = async (order: RestoreJob): Promise<string> => {
  const { node } = order;
  const [groups, heapMib] = [partsOf(backupFor(order, SERVICE)), heapMibOf({ memoryBytes: node.memoryBytes / 4 })];
  const needs = { diskBytes: 2 * Math.max(...groups.map(bytesOf)), memoryBytes: (heapMib + JAVA_OWN_MIB) * 1024 ** 2 };
  const checkRoom = (): Promise<void> => requireRoom(node, 0);
  return inResumedWorkspace(order, async (job) => {
    await once('watermark', () => requireRoom(node, needs.diskBytes));
    return withinRoom(job, needs, (within) => whileChecking(within, checkRoom, (checked) => checkAll(checked, groups, heapMib)));
  });
};

// In the first snapshot of a repository no node reads what another has written: each writes its primary shards, and the cluster manager the metadata.
// So every snapshot gets a new repository, and the nodes' folders together are what a shared one would hold.
import { randomBytes } from 'node:crypto';
import { bytesInWords, type BackupJob, type EngineNode, type ServerBackup, type StoredObject } from '@holdfast/domain';
import { allEnded } from '@holdfast/infra/waiting';
import { clusterOf } from '../../kit/backup-cluster.js';
import { BackupRefused, bytesOf, marked, timeOn, whileChecking } from '../../kit/backup-workspace.js';
import { once } from '../../kit/resumable.js';
import { unlessStatus, type Api } from '../api.js';
import { changeSettings, WARNINGS } from '../cluster-settings.js';
import { SERVICE, TOOL_TIMEOUT_MS } from '../layout.js';
import { saveAliases } from './aliases.js';
import { groupsOf, partName, primariesOn, restoreBytesOf, type Primary } from './groups.js';
import { saveSecurity } from './security.js';
import {
  adminApi,
  folderOf,
  FREE_SHARE_MIN,
  pollUntil,
  register,
  requireRoom,
  SNAPSHOT,
  TAKING,
  tarIn,
  transfersOf,
  unregister,
  withStaging,
  type Transfers,
} from './staging.js';

/** For each node. The default of 40 MB/s is meant for a network. */
const WRITE_RATE = '200mb';
/** Later rounds save the indexes that were created meanwhile: one may be the only copy of a reindexed one. */
const ROUNDS_MAX = 4;

type TakeJob = BackupJob & { readonly prefix: string };

interface Group {
  readonly number: number;
  readonly repository: string;
  readonly owners: readonly string[];
}

export interface Snapshot {
  readonly state: string;
  readonly indices: readonly string[];
  readonly data_streams: readonly string[];
  readonly shards: { readonly total: number };
  readonly failures: readonly { readonly index: string; readonly reason: string }[];
}

export const snapshotIn = async (api: Api, repository: string): Promise<Snapshot | undefined> =>
  (await api<{ snapshots: Snapshot[] }>('GET', `/_snapshot/${repository}/${SNAPSHOT}`).catch(unlessStatus(404)))?.snapshots[0];

const requireAssigned = ({ node }: TakeJob, primaries: readonly Primary[]): void => {
  const red = primaries.find((primary) => primary.node === null);
  if (red !== undefined) throw new BackupRefused(node.name, `a primary shard of ${red.owner} is unassigned. Start the node that has it, or delete that index.`);
};

const begin = async (job: TakeJob, api: Api, { number, repository, owners }: Group): Promise<void> => {
  const primaries = (await primariesOn(api)).filter(({ owner }) => owners.includes(owner));
  requireAssigned(job, primaries);
  await allEnded(clusterOf(job).peers.members.map((member) => requireRoom(member, bytesOf(primaries.filter(({ node }) => node === member.name)))));
  await register(api, repository, { max_snapshot_bytes_per_sec: WRITE_RATE, shard_path_type: 'FIXED' });
  // An index may have been deleted since the backup began. No name at all would mean every index.
  await api('PUT', `/_snapshot/${repository}/${SNAPSHOT}`, {
    indices: owners.length === 0 ? ['*', '-*'] : owners,
    ignore_unavailable: true,
    include_global_state: number === 0,
  });
};

/** A snapshot has one such file for each shard, and one for itself. */
const countRecords = async ({ machine }: EngineNode, folder: string): Promise<number> =>
  Number((await machine.run({ argv: ['sh', '-c', 'mkdir -p "$0" && find "$0" -name "snap-*.dat" | wc -l', folder], timeoutMs: TOOL_TIMEOUT_MS })).stdout);

/** Returns the names of the members that have a part of it. */
const makeSnapshot = async (job: TakeJob, api: Api, group: Group): Promise<string[]> => {
  const [{ members }, { repository }] = [clusterOf(job).peers, group];
  if ((await snapshotIn(api, repository)) === undefined) await begin(job, api, group);
  const hasEnded = async (): Promise<boolean> => (await api<{ snapshots: unknown[] }>('GET', `/_snapshot/${repository}/_current`)).snapshots.length === 0;
  await whileChecking(
    job,
    () => allEnded(members.map((member) => requireRoom(member, 0))),
    (checked) => pollUntil(checked, hasEnded),
  );
  const snapshot = await snapshotIn(api, repository);
  if (snapshot?.state !== 'SUCCESS') {
    const failures = snapshot?.failures.slice(0, 3).map(({ index, reason }) => `${index}: ${reason}`);
    throw new BackupRefused(job.node.name, `the snapshot is ${snapshot?.state.toLowerCase() ?? 'gone'}. Take another backup when all nodes are up.`, failures);
  }
  const counts = await Promise.all(members.map((member) => countRecords(member, folderOf(repository))));
  if (counts.reduce((sum, count) => sum + count) !== snapshot.shards.total + 1) {
    throw new BackupRefused(
      job.node.name,
      'a part of the snapshot is on a node that Holdfast cannot reach, or the cluster manager has changed. Take another backup when all nodes are up.',
    );
  }
  return members.filter((_, at) => counts[at] !== 0).map(({ name }) => name);
};

const storeGroup = async (job: TakeJob, api: Api, group: Group, transfers: Transfers): Promise<StoredObject[]> => {
  const cluster = clusterOf(job);
  const writers = await once('snapshot', () => makeSnapshot(job, api, group));
  await unregister(api, group.repository);
  const uploads = writers.map(async (writer) => {
    const member = cluster.peers.members.find(({ name }) => name === writer);
    if (member === undefined) throw new BackupRefused(writer, 'it has a part of the snapshot, and can no longer be reached. Take another backup.');
    const name = partName(job.prefix, group.number, member.number);
    return (await cluster.repositoryOn(member)).put(name, marked(member, tarIn(folderOf(group.repository), '-c', '.')), transfers(member, name));
  });
  return allEnded(uploads);
};

/** The owner must learn of it before the day of a restore. */
const warnIfTooLarge = async (job: TakeJob, api: Api, backup: ServerBackup): Promise<void> => {
  const { members, unreachable } = clusterOf(job).peers;
  const disks = await allEnded(members.map(async ({ machine }) => (await machine.metrics()).diskTotalBytes));
  const needed = Math.ceil(restoreBytesOf(backup, members.length + unreachable.length) / (1 - FREE_SHARE_MIN));
  const warning =
    `Restoring the last backup needs disks of ${bytesInWords(needed)}, which is more than these nodes have. ` +
    'Split the largest index or data stream, grow the disks, or be ready to restore onto larger nodes.';
  await changeSettings(api, { [WARNINGS.restore]: needed > Math.min(...disks) ? warning : null });
};

/** @param groupBytesMin indexes of up to this size in all get one snapshot */
export const take = (order: TakeJob, groupBytesMin?: number): Promise<ServerBackup> =>
  withStaging(order, async (job) => {
    const api = adminApi(job);
    const { id, bytes } = await once('size', async () => ({ id: randomBytes(6).toString('hex'), bytes: bytesOf(await primariesOn(api)) }));
    const [objects, saved, transfers] = [[] as StoredObject[], [] as string[][], transfersOf(job, bytes)];
    const plan = async (): Promise<string[][]> => {
      const known = new Set(saved.flat());
      const primaries = (await primariesOn(api)).filter(({ owner }) => !known.has(owner));
      requireAssigned(job, primaries);
      return saved.length > 0 && primaries.length === 0 ? [] : groupsOf(primaries, groupBytesMin);
    };
    for (let round = 1; round <= ROUNDS_MAX; round += 1) {
      const groups = await once('plan', plan);
      if (groups.length === 0) break;
      for (const owners of groups) {
        const group = { number: saved.length, repository: `${TAKING}${id}-${saved.length}`, owners };
        objects.push(...(await once('group', () => storeGroup(job, api, group, transfers))));
        await allEnded(clusterOf(job).peers.members.map(({ machine }) => machine.removePath(folderOf(group.repository))));
        saved.push(owners);
      }
    }
    objects.push(await saveAliases(api, job, job.prefix), await saveSecurity(api, job, job.prefix));
    const details = { engine: `${SERVICE} ${job.node.engineVersion}`, groups: String(saved.length), accounts: 'saved' };
    const backup = { objects, isIncremental: false, consistentAt: new Date(await timeOn(job.node)).toISOString(), dataBytes: bytesOf(objects), details };
    await warnIfTooLarge(job, api, backup);
    return backup;
  });

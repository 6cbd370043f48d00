// The folders on the members through which snapshots pass on their way to and from the cluster's repository.
import { bytesInWords, type BackupJob, type Command, type EngineNode, type StoredObject, type TransferOptions } from '@holdfast/domain';
import { allEnded, readUntil } from '@holdfast/infra/waiting';
import { clusterOf } from '../../kit/backup-cluster.js';
import { clearWorkspace, inResumedWorkspace, marked, NoRoomForBackup, requireResources } from '../../kit/backup-workspace.js';
import { isOnLoopback } from '../../kit/connection-checks.js';
import { unlessSilent } from '../../kit/node-errors.js';
import { nextJob, removeReadBack } from '../../kit/resumable.js';
import { unlessStatus, withAdminCertificate, type Api } from '../api.js';
import { ownViewOn } from '../cluster-view.js';
import { LAYOUT } from '../layout.js';

export const SNAPSHOT = 'backup';
/** What the names of the snapshot repositories of `take` begin with. */
export const TAKING = 'holdfast-backup-';
const OWN_REPOSITORY = new RegExp(`^${TAKING}[0-9a-f]+-[0-9]+$`);
const STAGING = `${LAYOUT.snapshots}/holdfast`;
/** The server's high watermark: with less free, it moves shards away, and soon refuses writes. */
export const FREE_SHARE_MIN = 0.1;

export const folderOf = (repository: string): string => `${STAGING}/${repository}`;

/** Each node resolves the location in its own folder. The server's verification would find that they are not shared. */
export const register = (api: Api, repository: string, settings: object): Promise<unknown> =>
  api('PUT', `/_snapshot/${repository}?verify=false`, { type: 'fs', settings: { location: `holdfast/${repository}`, ...settings } });

export const unregister = (api: Api, repository: string): Promise<unknown> => api('DELETE', `/_snapshot/${repository}`).catch(unlessStatus(404));

/** Each call has its own connection, since hours may pass between two. */
export const adminApi =
  ({ node, signal }: BackupJob): Api =>
  (method, path, body) =>
    withAdminCertificate(node, (api) => api(method, path, body), { signal });

/** Unlike a wait for peers, it ends when the server stops answering, so that a later attempt takes over. */
export const pollUntil = async ({ signal }: BackupJob, isDone: () => Promise<boolean>): Promise<void> => {
  const look = async (): Promise<boolean> => {
    signal.throwIfAborted();
    return isDone();
  };
  await readUntil(look, Boolean, { intervalMs: (waitedMs) => Math.min(100 + waitedMs / 5, 3_000) });
};

export const requireRoom = async (node: EngineNode, bytes: number): Promise<void> => {
  if (isOnLoopback(node)) return requireResources(node, bytes);
  const { diskFreeBytes, diskTotalBytes } = await node.machine.metrics();
  const needed = bytes + FREE_SHARE_MIN * diskTotalBytes;
  if (diskFreeBytes >= needed) return;
  const sizes = `${bytesInWords(needed)} of disk space, including the tenth that OpenSearch keeps free, and ${bytesInWords(diskFreeBytes)} are free`;
  throw new NoRoomForBackup(node.name, `a snapshot needs ${sizes}. Free disk space, or use a larger machine.`);
};

export type Transfers = (member: EngineNode, objectName: string) => TransferOptions;

/** Makes each transfer a job on its member, and reports their sum as the progress. */
export const transfersOf = ({ signal, onProgress }: BackupJob, totalBytes: number): Transfers => {
  const done = new Map<string, number>();
  return ({ name, machine }, objectName) => {
    const label = `${name} ${objectName}`;
    const place = nextJob(label);
    return {
      signal,
      // Only the job's node has the work folder, whose age tells a download how long to wait for a repository that is away.
      place: place && { ...place, env: { HOLDFAST_WORK_BEGAN: `${machine.dataDirectory}/${LAYOUT.snapshots}` } },
      onProgress: (progress) => {
        const doneBytes = [...done.set(label, progress.doneBytes).values()].reduce((sum, bytes) => sum + bytes);
        onProgress?.({ doneBytes, totalBytes: Math.max(totalBytes, doneBytes) });
      },
    };
  };
};

export const tarIn = (folder: string, ...options: string[]): Command['argv'] => ['sh', '-c', 'mkdir -p "$0" && exec tar -C "$0" -f - "$@"', folder, ...options];

export const fetchParts = async (job: BackupJob, member: EngineNode, parts: readonly StoredObject[], folder: string, transfers: Transfers): Promise<void> => {
  const repository = await clusterOf(job).repositoryOn(member);
  for (const part of parts) await repository.get(part, marked(member, tarIn(folder, '-x')), transfers(member, part.name));
};

const endSnapshots = async (api: Api): Promise<void> => {
  if (!(await ownViewOn(api)).cluster_manager_node) return;
  for (const repository of Object.keys(await api<object>('GET', '/_snapshot')).filter((name) => OWN_REPOSITORY.test(name))) {
    const running = await api<{ snapshots: unknown[] }>('GET', `/_snapshot/${repository}/_status`).catch(unlessStatus(404));
    if (running?.snapshots.length) await api('DELETE', `/_snapshot/${repository}/${SNAPSHOT}`).catch(unlessStatus(404));
    await unregister(api, repository);
  }
};

/** A server that is down writes no snapshot, and the next backup unregisters what is left. */
const clear = async (node: EngineNode, members: readonly EngineNode[]): Promise<void> => {
  try {
    await withAdminCertificate(node, endSnapshots).catch(unlessSilent);
  } finally {
    await allEnded(members.map((member) => clearWorkspace(member).then(() => member.machine.removePath(STAGING))));
  }
};

export const cleanUp = async (node: EngineNode): Promise<void> => {
  await removeReadBack(node);
  await clear(node, [node]);
};

/** For work on all members. The job's node records the steps. */
export const withStaging = <Job extends BackupJob, T>(job: Job, work: (job: Job) => Promise<T>): Promise<T> =>
  inResumedWorkspace(job, work, (node) => clear(node, clusterOf(job).peers.members));

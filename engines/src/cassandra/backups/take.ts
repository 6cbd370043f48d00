// A backup is the manifest and one archive of SSTables from each node.
import { type BackupJob, type EngineNode, type PeerNode, type ServerBackup, type StoredObject } from '@holdfast/domain';
import { readScript } from '@holdfast/infra/scripts';
import { allEnded } from '@holdfast/infra/waiting';
import { clusterOf } from '../../kit/backup-cluster.js';
import { BackupRefused, clearWorkspace, inResumedWorkspace, marked, runFor, timeOn, withinRoom, WORKSPACE } from '../../kit/backup-workspace.js';
import { DISK_GUARD } from '../../kit/kept-data.js';
import { once } from '../../kit/resumable.js';
import { LAYOUT, SOFTWARE } from '../layout.js';
import { addressOf, entryOf, nameAt, withMissingWrites } from '../ring.js';
import { withSession } from '../session.js';
import { statusOf } from '../status.js';
import { definitionsOf, readManifest, type Manifest } from './manifest.js';

export const MANIFEST = `${WORKSPACE}/manifest.json`;
const FILES = `${WORKSPACE}/files`;

const SNAPSHOT = readScript(import.meta.url, 'snapshot.sh');

type TakeJob = BackupJob & { readonly prefix: string };

interface Snapshots {
  readonly consistentAt: string;
  /** The names of the nodes that took one. */
  readonly sources: readonly string[];
}

/** The members that are up. Half of each range's replicas have every write at QUORUM. */
const sourcesOf = async (job: TakeJob): Promise<PeerNode[]> => {
  const { peers } = clusterOf(job);
  const ring = await statusOf(job.node, peers);
  const sources = peers.members.filter((node) => entryOf(ring, node)?.isUp === true && ring.owners.includes(addressOf(node)));
  const absent = [...new Set(ring.owners)].filter((address) => !sources.map(addressOf).includes(address));
  const short = withMissingWrites(ring, absent);
  if (short.length === 0) return sources;
  const names = absent.map((address) => nameAt(peers, address)).join(', ');
  throw new BackupRefused(job.node.name, `without ${names}, a backup could lack rows of ${short.join(', ')}. Start or replace what is down first.`);
};

const snapshotAll = async (job: TakeJob): Promise<Snapshots> => {
  const { node, credentials } = job;
  const members = await sourcesOf(job);
  const manifest = await withSession(node, credentials.superuser, (session) => readManifest(session, credentials));
  await allEnded(members.map((member) => snapshot(job, member, manifest)));
  if ((await withSession(node, credentials.superuser, definitionsOf)).join() !== manifest.definitions.join()) {
    throw new Error(`${node.name}: the schema changed while the nodes took their snapshots. Take the backup again.`);
  }
  await node.machine.writeFile(MANIFEST, JSON.stringify(manifest), { mode: 0o600 });
  return { consistentAt: new Date(Math.max(...(await allEnded(members.map(timeOn))))).toISOString(), sources: members.map(({ name }) => name) };
};

const snapshot = async (job: TakeJob, node: EngineNode, { keyspaces, folders }: Manifest): Promise<void> => {
  const argv = ['sh', '-c', SNAPSHOT, 'sh', FILES, LAYOUT.nodetool, LAYOUT.tables, ...keyspaces.map(({ name }) => name)] as const;
  await runFor({ ...job, node }, argv, { stdin: folders.map((each) => `${each}\n`).join('') });
};

/** Compaction unlinks the originals meanwhile, which tar reports as a change with exit code 1. An SSTable's content never changes. */
const ARCHIVE = `tar -C ${FILES} --warning=no-file-changed -cf - . || [ $? = 1 ]`;

const uploadAll = (job: TakeJob, { consistentAt: key, sources }: Snapshots): Promise<StoredObject[]> => {
  const sent = new Map<string, number>();
  const upload = async (source: string): Promise<StoredObject> => {
    const node = clusterOf(job).peers.members.find(({ name }) => name === source);
    if (node === undefined) throw new BackupRefused(source, 'it became unreachable after its snapshot. Take the backup again.');
    const onProgress: BackupJob['onProgress'] = (progress) => {
      const doneBytes = [...sent.set(node.name, progress.doneBytes).values()].reduce((sum, each) => sum + each);
      job.onProgress?.({ ...progress, doneBytes });
    };
    const repository = await clusterOf(job).repositoryOn(node);
    // The snapshot keeps compacted files on the disk.
    const place = { name: `${WORKSPACE}-upload`, key, guard: DISK_GUARD };
    return repository.put(`${job.prefix}node-${node.number}.tar`, marked(node, ['sh', '-c', ARCHIVE]), { signal: job.signal, onProgress, place });
  };
  return allEnded(sources.map(upload));
};

export const take = async (order: TakeJob): Promise<ServerBackup> => {
  const { members } = clusterOf(order).peers;
  const work = async (job: TakeJob): Promise<ServerBackup> => {
    const snapshots = await once('snapshot', () => snapshotAll(job));
    const { consistentAt } = snapshots;
    const manifest = await job.repository.put(`${job.prefix}manifest.json`, marked(job.node, ['cat', MANIFEST]), { signal: job.signal });
    const archives = await withinRoom(job, { diskBytes: 0 }, (watched) => uploadAll(watched, snapshots));
    const dataBytes = archives.reduce((sum, { bytes }) => sum + bytes, 0);
    return {
      objects: [manifest, ...archives],
      isIncremental: false,
      consistentAt,
      dataBytes,
      details: { engine: `${SOFTWARE} ${job.node.engineVersion}`, replication: 'saved' },
    };
  };
  return inResumedWorkspace(order, work, async () => {
    await allEnded(members.map(clearWorkspace));
  });
};

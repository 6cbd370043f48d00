import type { EngineBackups, EngineCredentials, EngineNode, RestoreJob, ServerBackup } from '@holdfast/domain';
import { readIfThere } from '@holdfast/infra/machine-files';
import { readScript } from '@holdfast/infra/scripts';
import {
  backupFor,
  BackupRefused,
  clearWorkspace,
  expecting,
  inResumedWorkspace,
  marked,
  runFor,
  runJobFor,
  timeOn,
  unpack,
  withinRoom,
  WORKSPACE_DATA,
} from '../kit/backup-workspace.js';
import { HttpSession } from '../kit/http.js';
import { sizeOnDisk } from '../kit/kept-data.js';
import { LOG_TAIL_LINES } from '../kit/node-errors.js';
import { replaceDataOnce } from '../kit/replace-data.js';
import { once, removeReadBack } from '../kit/resumable.js';
import { editionOf } from './editions.js';
import { LAYOUT, SOFTWARE } from './layout.js';
import { awaitServing, CLOSED, ensureRunning, isRunning, refusesConnections, stopServer } from './server.js';
import { readStatistics } from './statistics.js';

const SNAPSHOT = readScript(import.meta.url, 'snapshot.sh');
/** Writes the folder $1 as an archive. tar exits with 1 if the server removes its own link to a file meanwhile, which changes no byte. */
const PACK = 'tar -b 256 --warning=no-file-changed -cf - -C "$1" . || [ $? = 1 ]';

const SET_ASIDE =
  'its server has set these corrupt files aside, so the node and this backup lack their points. ' +
  'Restore an earlier backup, or accept the loss: delete the files and restart the node.';

const backupOf = (job: RestoreJob): ServerBackup => {
  if (job.at !== undefined) throw new BackupRefused(job.node.name, 'InfluxDB has no point-in-time recovery. Restore a backup without a time.');
  return backupFor(job, SOFTWARE);
};

/** Makes a data directory for the job's cluster in the workspace. */
const unpackForCluster = (job: RestoreJob): Promise<void> =>
  once('unpack', async () => {
    await unpack(job, ['tar', '-xf', '-', '-C', WORKSPACE_DATA]);
    await editionOf(job.node).prepareCopy(job);
  });

const check = async (job: RestoreJob): Promise<string> => {
  await unpackForCluster(job);
  const setAside = await once('set aside', () => runFor(job, ['find', WORKSPACE_DATA, '-name', '*.tsm.bad', '-printf', `${LAYOUT.data}/%P\\n`]));
  // Not BackupDamaged: the rest of it can be restored.
  if (setAside !== '') throw new BackupRefused(job.node.name, SET_ASIDE, setAside.trim().split('\n', LOG_TAIL_LINES));
  return `InfluxDB opened the backup and read every shard. Field values: ${await editionOf(job.node).countInSandbox(job)}.`;
};

const serve = async ({ node, signal, onProgress, chain: [{ dataBytes }] }: RestoreJob): Promise<void> => {
  await ensureRunning(node);
  await awaitServing(node, { signal, onProgress: () => onProgress?.({ doneBytes: dataBytes, totalBytes: dataBytes }) });
};

const heapBytesOf = async (node: EngineNode, { superuser }: EngineCredentials): Promise<number> => {
  const session = new HttpSession(node, superuser);
  return (await readStatistics(node, session).finally(() => session.close())).heapBytes;
};

const takeSnapshot: EngineBackups['take'] = async (job) => {
  const { node, credentials, repository, prefix } = job;
  const closed = (await isRunning(node)) ? undefined : await readIfThere(node.machine, CLOSED);
  const { heapBytes } = await once('memory', async () => ({ heapBytes: Number(closed ?? (await heapBytesOf(node, credentials))) }));
  await runJobFor(job, 'snapshot', ['bash', '-c', SNAPSHOT, 'bash', LAYOUT.data, WORKSPACE_DATA]);
  const consistentAt = new Date(await once('time', () => timeOn(node))).toISOString();
  // Either a last backup or its source is destroyed.
  if (closed === undefined) await editionOf(node).afterSnapshot?.(job);
  const dataBytes = await sizeOnDisk(node.machine, WORKSPACE_DATA);
  const object = await repository.put(`${prefix}snapshot.tar`, marked(node, ['sh', '-c', PACK, 'sh', WORKSPACE_DATA]), expecting(job, dataBytes));
  const details = { engine: `${SOFTWARE} ${node.engineVersion}`, memoryBytes: String(heapBytes) };
  return { objects: [object], isIncremental: false, consistentAt, dataBytes, details };
};

export const BACKUPS: EngineBackups = {
  // Links take room only as the server compacts its files.
  take: (job) => inResumedWorkspace(job, (resumed) => withinRoom(resumed, { diskBytes: 0 }, takeSnapshot)),

  async verify(job) {
    const { dataBytes, details } = backupOf(job);
    const room = { diskBytes: dataBytes, memoryBytes: Number(details['memoryBytes']) };
    return inResumedWorkspace(job, (resumed) => withinRoom(resumed, room, check));
  },

  async restore(job) {
    const { node } = job;
    backupOf(job);
    await replaceDataOnce(job, { data: LAYOUT.data, fill: unpackForCluster, stop: () => stopServer(node) });
    await serve(job);
    await editionOf(node).adoptCopy(job);
    await serve(job);
  },

  /** The server has no read-only mode, so it is stopped. Admitting clients does not wait until it has opened its shards. */
  async admitClients(node, credentials, areAdmitted) {
    const isClosing = (await node.machine.fileExists(CLOSED)) && (await refusesConnections(node));
    if (!areAdmitted && !isClosing) await node.machine.writeFile(CLOSED, String(await heapBytesOf(node, credentials)));
    if (await node.machine.fileExists(CLOSED)) await stopServer(node);
    if (areAdmitted) await ensureRunning(node);
  },

  async cleanUp(node) {
    await clearWorkspace(node);
    await removeReadBack(node);
  },
};

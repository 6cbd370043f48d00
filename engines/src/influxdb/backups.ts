import { buffer } from 'node:stream/consumers';
import { CLIENT_LOGINS, type EngineBackups, type RestoreJob, type ServerBackup } from '@holdfast/domain';
import { readIfThere } from '@holdfast/infra/machine-files';
import {
  BackupDamaged,
  backupFor,
  BackupRefused,
  clearWorkspace,
  expecting,
  inResumedWorkspace,
  marked,
  runJobFor,
  timeOn,
  unpack,
  withinRoom,
  WORKSPACE,
  WORKSPACE_DATA,
} from '../kit/backup-workspace.js';
import { sizeOnDisk } from '../kit/kept-data.js';
import { once, removeReadBack } from '../kit/resumable.js';
import { LAYOUT, SOFTWARE } from './layout.js';
import { MetadataDamaged, restoredMetadata } from './metadata.js';
import { checkInSandbox } from './sandbox.js';
import { awaitServing, ensureRunning, stopServer } from './server.js';
import { query } from './session.js';
import { PACK, SNAPSHOT } from './snapshot.js';
import { ensureAccounts, managedUsers } from './users.js';

/** Names the backup. It is inside the data, so that both appear at once. */
const RESTORED = 'restored-from';
const MOVE = `sync -f ${WORKSPACE_DATA} && chmod 700 ${WORKSPACE_DATA} && { [ ! -e ${LAYOUT.data} ] || mv -T ${LAYOUT.data} ${WORKSPACE}/replaced; } &&
mv -T ${WORKSPACE_DATA} ${LAYOUT.data} && sync .`;

const backupOf = (job: RestoreJob): ServerBackup => {
  if (job.at !== undefined) throw new BackupRefused(job.node.name, 'InfluxDB has no point-in-time recovery. Restore a backup without a time.');
  return backupFor(job, SOFTWARE);
};

/** Makes a data directory for the job's cluster in the workspace. */
const unpackForCluster = (job: RestoreJob): Promise<void> =>
  once('unpack', async () => {
    const [{ node, credentials }, path] = [job, `${WORKSPACE_DATA}/meta.db`];
    await unpack(job, ['tar', '-xf', '-', '-C', WORKSPACE_DATA]);
    const metadata = await restoredMetadata(await buffer(node.machine.download(path)), credentials.superuser, managedUsers(credentials)).catch(
      (error: unknown) => {
        throw error instanceof MetadataDamaged ? new BackupDamaged(node.name, [error.message]) : error;
      },
    );
    await node.machine.writeFile(path, metadata, { mode: 0o600 });
  });

const takeSnapshot: EngineBackups['take'] = async (job) => {
  const { node, credentials, repository, prefix } = job;
  const [runtime] = await once('memory', () => query(node, credentials.superuser, "SHOW STATS FOR 'runtime'"));
  await runJobFor(job, 'snapshot', ['bash', '-c', SNAPSHOT, 'bash', LAYOUT.data, WORKSPACE_DATA]);
  const consistentAt = new Date(await once('time', () => timeOn(node))).toISOString();
  const dataBytes = await sizeOnDisk(node.machine, WORKSPACE_DATA);
  const object = await repository.put(`${prefix}snapshot.tar`, marked(node, ['sh', '-c', PACK, 'sh', WORKSPACE_DATA]), expecting(job, dataBytes));
  const details = { engine: `${SOFTWARE} ${node.engineVersion}`, memoryBytes: String(runtime?.['HeapAlloc']) };
  return { objects: [object], isIncremental: false, consistentAt, dataBytes, details };
};

export const BACKUPS: EngineBackups = {
  // Links take room only as the server compacts its files.
  take: (job) => inResumedWorkspace(job, (resumed) => withinRoom(resumed, { diskBytes: 0 }, takeSnapshot)),

  async verify(job) {
    const { dataBytes, details } = backupOf(job);
    const room = { diskBytes: dataBytes, memoryBytes: Number(details['memoryBytes']) };
    return inResumedWorkspace(job, (resumed) => withinRoom(resumed, room, (watched) => unpackForCluster(watched).then(() => checkInSandbox(watched))));
  },

  async restore(job) {
    const { node, credentials, signal } = job;
    const { objects, dataBytes } = backupOf(job);
    await inResumedWorkspace(job, async (resumed) => {
      if ((await readIfThere(node.machine, `${LAYOUT.data}/${RESTORED}`)) === JSON.stringify(objects)) return;
      await withinRoom(resumed, { diskBytes: dataBytes }, unpackForCluster);
      await once('mark', () => node.machine.writeFile(`${WORKSPACE_DATA}/${RESTORED}`, JSON.stringify(objects)));
      await stopServer(node);
      await runJobFor(resumed, 'move', ['sh', '-c', MOVE]);
    });
    await ensureRunning(node);
    await awaitServing(node, credentials.superuser, { signal, onProgress: () => job.onProgress?.({ doneBytes: dataBytes, totalBytes: dataBytes }) });
    await ensureAccounts(node, credentials, CLIENT_LOGINS);
  },

  async cleanUp(node) {
    await clearWorkspace(node);
    await removeReadBack(node);
  },
};

import { CommandFailed, type EngineBackups, type RestoreJob, type ServerBackup } from '@holdfast/domain';
import {
  backupFor,
  BackupRefused,
  clearWorkspace,
  expecting,
  inResumedWorkspace,
  marked,
  runJobFor,
  throwIfDamaged,
  unpack,
  withinRoom,
  WORKSPACE_DATA,
} from '../../kit/backup-workspace.js';
import { sizeOnDisk } from '../../kit/kept-data.js';
import { replaceDataOnce } from '../../kit/replace-data.js';
import { once, removeReadBack } from '../../kit/resumable.js';
import { backupLogin } from '../accounts.js';
import { renderClientOptions, renderOwnPasswords, renderStartStatements } from './accounts.js';
import { awaitServing } from './health.js';
import { LAYOUT, SOFTWARE } from './layout.js';
import { countInSandbox, SANDBOX_MEMORY_BYTES } from './sandbox.js';
import { ensureRunning, programsOf, stopServer } from './server.js';
import { CLIENT_OPTIONS, COPY_UNDER_LOCK, INCOMPLETE, MATCH_CONTENTS, NOTE_FILES, STREAM_FILES } from './snapshot.js';

const takeSnapshot: EngineBackups['take'] = async (job) => {
  const { node, credentials, repository, prefix } = job;
  const { machine } = node;
  await runJobFor(job, 'note files', ['bash', '-c', NOTE_FILES]);
  const streamedBytes = await once('size', () => sizeOnDisk(machine, LAYOUT.columns));
  const columns = await repository.put(`${prefix}columns.tar`, marked(node, ['sh', '-c', STREAM_FILES]), expecting(job, streamedBytes));
  await machine.writeFile(CLIENT_OPTIONS, renderClientOptions(backupLogin(credentials), LAYOUT.socket), { mode: 0o600 });
  const lockedAt = await runJobFor(job, 'copy under lock', ['bash', '-c', COPY_UNDER_LOCK, 'bash', await programsOf(node)]);
  const copiedBytes = await sizeOnDisk(machine, WORKSPACE_DATA);
  const pack = marked(node, ['tar', '-b', '256', '--sparse', '-cf', '-', '-C', WORKSPACE_DATA, '.']);
  const changes = await repository.put(`${prefix}changes.tar`, pack, expecting(job, copiedBytes));
  return {
    objects: [columns, changes],
    isIncremental: false,
    consistentAt: new Date(Number(lockedAt)).toISOString(),
    dataBytes: streamedBytes + copiedBytes,
    details: { engine: `${SOFTWARE} ${node.engineVersion}` },
  };
};

const backupOf = (job: RestoreJob): ServerBackup => {
  if (job.at !== undefined) throw new BackupRefused(job.node.name, 'ColumnStore has no point-in-time recovery. Restore a backup without a time.');
  return backupFor(job, SOFTWARE);
};

const unpackBoth = (job: RestoreJob): Promise<void> =>
  once('unpack', async () => {
    await unpack(job, ['tar', '-xf', '-', '-C', WORKSPACE_DATA]);
    await runJobFor(job, 'match contents', ['bash', '-c', MATCH_CONTENTS]).catch((error: unknown) => {
      if (error instanceof CommandFailed) throwIfDamaged(job.node, error.outputTail, new RegExp(`^${INCOMPLETE}`));
      throw error;
    });
  });

const check = async (job: RestoreJob): Promise<string> => {
  await unpackBoth(job);
  return `ColumnStore opened the backup and read every table. ${await countInSandbox(job)}`;
};

export const BACKUPS: EngineBackups = {
  async take(job) {
    // How many of ColumnStore's files will change is not known.
    const diskBytes = await sizeOnDisk(job.node.machine, LAYOUT.mariadb);
    return inResumedWorkspace(job, (resumed) => withinRoom(resumed, { diskBytes }, takeSnapshot));
  },

  async verify(job) {
    const room = { diskBytes: backupOf(job).dataBytes, memoryBytes: SANDBOX_MEMORY_BYTES };
    return inResumedWorkspace(job, (resumed) => withinRoom(resumed, room, check));
  },

  async restore(job) {
    const { node, credentials, signal, onProgress } = job;
    const { dataBytes } = backupOf(job);
    const writeAccounts = (more = ''): Promise<void> =>
      node.machine.writeFile(LAYOUT.accounts, `${renderStartStatements(credentials)}${more}`, { mode: 0o600 });
    await replaceDataOnce(job, {
      data: LAYOUT.data,
      fill: unpackBoth,
      stop: () => stopServer(node).then(() => writeAccounts(renderOwnPasswords(credentials))),
    });
    await ensureRunning(node);
    await awaitServing(node, credentials.superuser, { signal, onProgress: () => onProgress?.({ doneBytes: dataBytes, totalBytes: dataBytes }) });
    // Users may change their passwords from now on.
    await writeAccounts();
  },

  async cleanUp(node) {
    await clearWorkspace(node);
    await removeReadBack(node);
  },
};

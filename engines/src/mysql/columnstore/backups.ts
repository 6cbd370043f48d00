import { CommandFailed, type BackupJob, type EngineBackups, type RestoreJob, type ServerBackup } from '@holdfast/domain';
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
  WORKSPACE,
  WORKSPACE_DATA,
} from '../../kit/backup-workspace.js';
import { sizeOnDisk } from '../../kit/kept-data.js';
import { replaceDataOnce } from '../../kit/replace-data.js';
import { once, removeReadBack } from '../../kit/resumable.js';
import { backupLogin } from '../accounts.js';
import { howToResumeJobs } from '../events/paused.js';
import { renderClientOptions, renderStartStatements } from './accounts.js';
import { admitClients } from './closing.js';
import { awaitServing, requireWritable } from './health.js';
import { LAYOUT, SOFTWARE } from './layout.js';
import { startWithPausedEvents } from './paused-events.js';
import { countInSandbox, SANDBOX_MEMORY_BYTES } from './sandbox.js';
import { ensureRunning, programsOf, stopServer } from './server.js';
import { CLIENT_OPTIONS, COPY_UNDER_LOCK, INCOMPLETE, MATCH_CONTENTS, NOTE_FILES, STREAM_FILES, UNPACK } from './snapshot.js';

/** From a file, so that an error quotes its name and not its text. */
const runScript = async (job: BackupJob, name: string, script: string, ...args: string[]): Promise<string> => {
  await job.node.machine.writeFile(`${WORKSPACE}/${name}`, script);
  return runJobFor(job, name, ['bash', `${WORKSPACE}/${name}`, ...args]);
};

const numbersIn = (output: string): number[] => output.trim().split(' ').map(Number);

const takeSnapshot = async (job: Parameters<EngineBackups['take']>[0], streamedBytes: number): Promise<ServerBackup> => {
  const { node, credentials, repository, prefix } = job;
  const { machine } = node;
  const columns = await repository.put(`${prefix}columns.tar`, marked(node, ['sh', '-c', STREAM_FILES]), expecting(job, streamedBytes));
  await machine.writeFile(CLIENT_OPTIONS, renderClientOptions(backupLogin(credentials), LAYOUT.socket), { mode: 0o600 });
  const output = await runScript(job, 'copy-under-lock', COPY_UNDER_LOCK, await programsOf(node), CLIENT_OPTIONS, LAYOUT.socket);
  const [lockedAt = NaN, dataBytes = NaN] = numbersIn(output);
  const pack = marked(node, ['tar', '-b', '256', '--sparse', '-cf', '-', '-C', WORKSPACE_DATA, '.']);
  const changes = await repository.put(`${prefix}changes.tar`, pack, expecting(job, await sizeOnDisk(machine, WORKSPACE_DATA)));
  const details = { engine: `${SOFTWARE} ${node.engineVersion}` };
  return { objects: [columns, changes], isIncremental: false, consistentAt: new Date(lockedAt).toISOString(), dataBytes, details };
};

const backupOf = (job: RestoreJob): ServerBackup => {
  if (job.at !== undefined) throw new BackupRefused(job.node.name, 'ColumnStore has no point-in-time recovery. Restore a backup without a time.');
  return backupFor(job, SOFTWARE);
};

const unpackBoth = (job: RestoreJob): Promise<void> =>
  once('unpack', async () => {
    await unpack(job, ['sh', '-c', UNPACK]);
    await runScript(job, 'match-contents', MATCH_CONTENTS).catch((error: unknown) => {
      if (error instanceof CommandFailed) throwIfDamaged(job.node, error.outputTail, new RegExp(`^${INCOMPLETE}`));
      throw error;
    });
  });

const check = async (job: RestoreJob): Promise<string> => {
  await unpackBoth(job);
  return `ColumnStore opened the backup and read every table. ${await countInSandbox(job)}`;
};

export const BACKUPS: EngineBackups = {
  take: (job) =>
    inResumedWorkspace(job, async (resumed) => {
      const [columnBytes = NaN, mariadbBytes = NaN] = numbersIn(await runScript(resumed, 'note-files', NOTE_FILES));
      // How many of ColumnStore's files will change is not known.
      return withinRoom(resumed, { diskBytes: mariadbBytes }, (guarded) => takeSnapshot(guarded, columnBytes));
    }),

  async verify(job) {
    const room = { diskBytes: backupOf(job).dataBytes, memoryBytes: SANDBOX_MEMORY_BYTES };
    return inResumedWorkspace(job, (resumed) => withinRoom(resumed, room, check));
  },

  async restore(job) {
    const { node, credentials, signal, onProgress } = job;
    const { dataBytes } = backupOf(job);
    const writeAccounts = (isRestored: boolean): Promise<void> =>
      node.machine.writeFile(LAYOUT.accounts, renderStartStatements(credentials, isRestored), { mode: 0o600 });
    await replaceDataOnce(job, {
      data: LAYOUT.data,
      fill: unpackBoth,
      stop: () => stopServer(node).then(() => writeAccounts(true)),
    });
    const start = async (): Promise<void> => {
      await ensureRunning(node);
      await awaitServing(node, credentials.superuser, { signal, onProgress: () => onProgress?.({ doneBytes: dataBytes, totalBytes: dataBytes }) });
    };
    await (job.withoutJobs ? startWithPausedEvents(job, start) : start());
    // Users may change their passwords from now on.
    await writeAccounts(false);
    await requireWritable(node, credentials.superuser);
  },

  admitClients,
  howToResumeJobs,

  async cleanUp(node) {
    await clearWorkspace(node);
    await removeReadBack(node);
  },
};

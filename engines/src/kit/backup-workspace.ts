import { setTimeout as sleep } from 'node:timers/promises';
import {
  type BackupJob, type Command, type EngineNode, MachineUnreachable, type PipedCommand, type RestoreJob, type ServerBackup, type TransferOptions, WorkerStopping,
} from '@holdfast/domain';
import { COPY_TIMEOUT_MS, DISK_GUARD, freeBytesBesideKept } from './kept-data.js';
import { readIfThere } from '@holdfast/infra/machine-files';
import { EngineNodeError, LOG_TAIL_LINES, ServerDidNotStart, WrongNodeState } from './node-errors.js';
import { EndedByGuard, type JobCommand } from '@holdfast/infra/node-jobs';
import { waitFor } from '@holdfast/infra/waiting';
import { guarded, isInterruption, once, removeJobsOf, resumably, runLong } from './resumable.js';

/** Folder in the machine's data directory where a backup is made or unpacked, and the name of its sandbox's service. */
export const WORKSPACE = 'backup-workspace';
export const WORKSPACE_DATA = `${WORKSPACE}/data`;
/** Empty while a restore is incomplete; afterwards it says what was restored. */
const RESTORED = 'restored-backup';
/** Set for every command of a backup, so that those of a killed worker can be found. */
const MARK = 'HOLDFAST_BACKUP_WORKSPACE';
const TOOL_TIMEOUT_MS = 60_000;
const SANDBOX_TIMEOUT_MS = 60 * 60_000;
const POLL_MS = 100;
const WATCH_INTERVAL_MS = 2_000;
const WITNESSES_MAX = 3;
/** A server that crashes prints a stack trace after the cause. */
const CRASH_LOG_LINES = 200;

/** Thrown when a backup cannot be taken, verified or restored. Trying again at once does not help. */
export class BackupRefused extends EngineNodeError {
  override readonly name = 'BackupRefused';
}

/** Thrown when a copy or a sandbox would take disk space or memory that the node's own server needs. */
export class NoRoomForBackup extends EngineNodeError {
  override readonly name = 'NoRoomForBackup';
}

/** Thrown when the data in a backup is corrupt. Never for a fault of the sandbox or of the archived log: the backup is no longer offered afterwards. */
export class BackupDamaged extends EngineNodeError {
  override readonly name = 'BackupDamaged';
  constructor(nodeName: string, evidence: readonly string[]) {
    super(nodeName, "the data in the backup is damaged. Take a new backup; if that is damaged too, the node's own data is corrupt.", evidence.slice(0, LOG_TAIL_LINES));
  }
}

/** Throws BackupDamaged if lines of a program's output match the engine's words for corrupt data. */
export const throwIfDamaged = ({ name }: EngineNode, output: string, damage: RegExp): void => {
  const evidence = output.split('\n').filter((line) => damage.test(line));
  if (evidence.length > 0) throw new BackupDamaged(name, evidence);
};

export const sandboxLog = async ({ machine }: EngineNode): Promise<string> => (await machine.serviceLog(WORKSPACE, CRASH_LOG_LINES)).join('\n');

const END_MARKED = `for file in $(grep -lsxzF -- "$1" /proc/[0-9]*/environ); do
  pid=\${file#/proc/}
  kill -KILL "\${pid%/*}" 2> /dev/null
done
exit 0`;

export const endMarked = async ({ machine }: EngineNode): Promise<void> => {
  await machine.run({ argv: ['sh', '-c', END_MARKED, 'sh', `${MARK}=${machine.dataDirectory}`], timeoutMs: TOOL_TIMEOUT_MS });
};

export const clearWorkspace = async (node: EngineNode): Promise<void> => {
  const { machine } = node;
  await endMarked(node);
  await removeJobsOf(node, WORKSPACE);
  if ((await machine.serviceStatus(WORKSPACE)).state !== 'absent') await machine.stopService(WORKSPACE, { timeoutMs: 1_000, killAfterTimeout: true });
  await machine.removeService(WORKSPACE);
  await machine.removePath(WORKSPACE);
};

/** Gives `work` the workspace, as an interrupted attempt has left it or else empty, and removes it afterwards. */
export const inResumedWorkspace = <Job extends BackupJob, T>(job: Job, work: (job: Job) => Promise<T>, clear = clearWorkspace): Promise<T> =>
  resumably(job, { name: WORKSPACE, clear }, work);

/** A command that `clearWorkspace` ends. */
export const marked = ({ machine }: EngineNode, argv: Command['argv']): PipedCommand => ({ argv, env: { [MARK]: machine.dataDirectory } });

/** Adds the expected size of a transfer to the job's progress, from which the remaining time is estimated. */
export const expecting = ({ signal, onProgress }: TransferOptions, bytes: number): TransferOptions => ({ signal, onProgress: ({ doneBytes }) => onProgress?.({ doneBytes, totalBytes: Math.max(bytes, doneBytes) }) });

/** Runs a command without a time limit, and returns its output. It ends with the call. */
export const runFor = async ({ node, signal }: BackupJob, argv: Command['argv'], { env, ...input }: Pick<Command, 'env' | 'stdin'> = {}): Promise<string> =>
  (await node.machine.run({ argv, env: { ...env, ...marked(node, argv).env }, ...input, signal, timeoutMs: COPY_TIMEOUT_MS })).stdout;

/** As `runFor`, for a command that a later attempt waits for instead of repeating it. */
export const runJobFor = async (job: BackupJob, label: string, argv: Command['argv'], { env, ...input }: Pick<JobCommand, 'env' | 'stdin'> = {}): Promise<string> =>
  (await runLong(job, label, { argv, env: { ...env, ...marked(job.node, argv).env }, ...input })).stdout;

const mib = (bytes: number): string => `${Math.ceil(bytes / 1024 ** 2)} MiB`;

/** Throws unless this much can be used without endangering the node's own server. */
export const requireResources = async ({ machine, name }: EngineNode, diskBytes: number, memoryBytes = 0): Promise<void> => {
  const metrics = await machine.metrics();
  const needed = freeBytesBesideKept(metrics, diskBytes);
  if (metrics.diskFreeBytes < needed) throw new NoRoomForBackup(name, `the backup needs ${mib(needed)} of free disk space, and ${mib(metrics.diskFreeBytes)} are free. Free disk space, or use a larger machine.`);
  if (metrics.memoryAvailableBytes < memoryBytes) throw new NoRoomForBackup(name, `a sandbox needs ${mib(memoryBytes)} of memory, and ${mib(metrics.memoryAvailableBytes)} are available. Restore the backup to a new cluster to check it.`);
};

/** Calls `check` every few seconds while `work` runs. When it throws, cancels the work and throws that error. */
export const whileChecking = async <Job extends BackupJob, T>(job: Job, check: () => Promise<unknown>, work: (job: Job) => Promise<T>): Promise<T> => {
  const over = new AbortController();
  const watch = async (): Promise<never> => {
    for (;;) {
      await sleep(WATCH_INTERVAL_MS, undefined, { signal: over.signal });
      await check().catch((error: unknown) => {
        // If the machine stays unreachable, the work itself fails.
        if (!(error instanceof MachineUnreachable)) throw error;
      });
    }
  };
  const working = work({ ...job, signal: AbortSignal.any([job.signal, over.signal]) });
  try {
    return await Promise.race([working, watch()]);
  } catch (error) {
    if (isInterruption(error)) over.abort(new WorkerStopping());
    throw error;
  } finally {
    over.abort();
    await Promise.allSettled([working]);
  }
};

/** For work beside the node's own server. It may write more than expected, so it is cancelled when the disk's reserve is reached. */
export const withinRoom = async <Job extends BackupJob, T>(job: Job, expected: { readonly diskBytes: number; readonly memoryBytes?: number }, work: (job: Job) => Promise<T>): Promise<T> => {
  await once('room', () => requireResources(job.node, expected.diskBytes, expected.memoryBytes));
  try {
    return await guarded(() => DISK_GUARD, () => whileChecking(job, () => requireResources(job.node, 0), work));
  } catch (error) {
    if (!(error instanceof EndedByGuard)) throw error;
    throw new NoRoomForBackup(job.node.name, 'the backup was stopped because too little free disk space was left. Free disk space, or use a larger machine.');
  }
};

/**
 * Fetches one of the objects whose names say that the log is complete up to the job's time. A repository can list any name, but only
 * a holder of the key can have stored an object under it.
 */
export const requireWitness = async ({ node, repository, signal, at }: RestoreJob, folder: string, names: readonly string[]): Promise<void> => {
  const failures: string[] = [];
  for (const name of names.slice(0, WITNESSES_MAX)) {
    const { exitCode, stderr } = await node.machine.exec({ ...marked(node, [repository.program, 'pull', name, `${folder}/witness`]), signal, timeoutMs: SANDBOX_TIMEOUT_MS });
    if (exitCode === 0) return node.machine.removePath(`${folder}/witness`);
    failures.push(`${name}: ${stderr.trim()}`);
  }
  throw new LogNotConfirmed(node.name, `could not verify that the archived log reaches ${at}. Check the repository, or choose an earlier time.`, failures);
};

/** May be transient: the repository was unreachable, or a newer object has just replaced the listed one. */
class LogNotConfirmed extends EngineNodeError {
  override readonly name = 'LogNotConfirmed';
}

/** Returns the job's backup, unless another engine or version has made it. */
export const backupFor = ({ chain: [backup], node }: RestoreJob, engine: string): ServerBackup => {
  const [made, own] = [backup.details['engine'] ?? 'another engine', `${engine} ${node.engineVersion}`];
  if (made !== own) throw new BackupRefused(node.name, `it runs ${own}, but the backup is from ${made}. Use a cluster of the same engine and version.`);
  return backup;
};

/** The recorded size of the backup's objects before compression. No file in them is larger, whereas `dataBytes` may count the blocks of a compressing disk. */
export const recordedBytes = ({ chain: [{ objects }] }: RestoreJob): number => bytesOf(objects);

/** Pipes the backup into a command that fills WORKSPACE_DATA. */
export const unpack = async (job: RestoreJob, consumer: Command['argv']): Promise<void> => {
  await runFor(job, ['mkdir', '-p', '-m', '700', WORKSPACE_DATA]);
  for (const object of job.chain[0].objects) await job.repository.get(object, marked(job.node, consumer), job);
};

/** Lets `fill` prepare WORKSPACE_DATA, which then becomes the node's data directory. Never touches a node whose server has run. */
export const restoreOnce = async (job: RestoreJob, own: { readonly service: string; readonly data: string }, fill: (job: RestoreJob) => Promise<void>): Promise<void> => {
  const { machine, name } = job.node;
  const order = JSON.stringify([job.chain[0].objects, job.at]);
  if ((await readIfThere(machine, RESTORED)) === order) return (await machine.fileExists(WORKSPACE)) ? clearWorkspace(job.node) : undefined;
  if ((await machine.serviceStatus(own.service)).state !== 'absent') throw new BackupRefused(name, 'its server has already run. Restore the backup to a new node.');
  await machine.writeFile(RESTORED, '');
  await inResumedWorkspace(job, async (resumed) => {
    await once('fill', async () => {
      await machine.removePath(own.data);
      await fill(resumed);
    });
    await runJobFor(job, 'move', ['sh', '-c', 'chmod 700 "$1" && mv -T "$1" "$2" && find "$2" -exec sync -d . {} +', 'sh', WORKSPACE_DATA, own.data]);
    await machine.writeFile(RESTORED, order);
  });
};

/** Reports whether the node was filled from a backup. Throws after an incomplete restore: its server would start empty. */
export const checkRestored = async ({ machine, name }: EngineNode): Promise<boolean> => {
  const order = await readIfThere(machine, RESTORED);
  if (order === '') throw new WrongNodeState(name, 'the restore of its data is not complete.');
  return order !== undefined;
};

/** Runs a script's arguments with a lower priority than the node's own server. When memory runs out, the kernel ends this process first. */
export const EXEC_AS_SANDBOX = 'echo 1000 > /proc/self/oom_score_adj; exec nice -n 5 "$@"';

/** A sandbox that has ended is not started again. */
const START_ONCE = `if mkdir ${WORKSPACE}/started 2> /dev/null; then
  ${EXEC_AS_SANDBOX}
fi
: > ${WORKSPACE}/ended
exec sleep infinity`;

export const startSandbox = async ({ node, signal }: BackupJob, argv: Command['argv'], damage: RegExp, isReady: () => Promise<boolean>): Promise<void> => {
  const { machine, name } = node;
  await machine.ensureService({ name: WORKSPACE, argv: ['sh', '-c', START_ONCE, 'sh', ...argv], stopSignal: 'SIGTERM' });
  const failure = async (): Promise<Error> => new ServerDidNotStart(name, 'the server failed to start from this backup.', await machine.serviceLog(WORKSPACE, LOG_TAIL_LINES));
  const look = async (): Promise<true | undefined> => {
    if (!(await machine.fileExists(`${WORKSPACE}/ended`))) return (await isReady()) || undefined;
    throwIfDamaged(node, await sandboxLog(node), damage);
    throw await failure();
  };
  await waitFor(look, { timeoutMs: SANDBOX_TIMEOUT_MS, intervalMs: POLL_MS, signal, onTimeout: failure });
};

/** A clean stop, for data that will be used. */
export const stopSandbox = ({ machine }: EngineNode): Promise<void> => machine.stopService(WORKSPACE, { timeoutMs: SANDBOX_TIMEOUT_MS, killAfterTimeout: false });

/** Milliseconds since 1970 by the node's clock. */
export const timeOn = async ({ machine }: EngineNode): Promise<number> =>
  Number((await machine.run({ argv: ['date', '+%s%N'], timeoutMs: TOOL_TIMEOUT_MS })).stdout.trim().slice(0, -6));

export const bytesOf = (parts: readonly { readonly bytes: number }[]): number => parts.reduce((sum, { bytes }) => sum + bytes, 0);

// Long commands that run as services on a machine, and so outlive the connection, the activity and the worker that started them.
import { CommandFailed, type Command, type CommandResult, type JobPlace, type Machine, WorkerStopping } from '@holdfast/domain';
import { digestOf } from '../digest/index.js';
import { outputTail } from '../providers/debian/machine-runner.js';
import { LONGEST_MS } from '../waiting/index.js';
import { readScript } from '../scripts/index.js';

/** Exit code of a command that was ended by its guard. */
export const ENDED_BY_GUARD = 251;

/** Arguments: folder, key. The order is its input. */
const ORDER_SCRIPT = `umask 077
mkdir "$1" && cd "$1" && cat > order && : > lock && head -c 131072 /dev/urandom > reserve && echo "$2 $(cat /proc/sys/kernel/random/boot_id)" > identity`;
const RUN_SCRIPT = readScript(import.meta.url, 'run-job.pl');
const LOOK_SCRIPT = readScript(import.meta.url, 'look-at-job.sh');

const COMMAND_MS = 120_000;
const LOOK_SECONDS = 2;
const START_MS = 60_000;
const LOG_LINES = 20;
const TAIL_LENGTH = 4096;

/** Secrets belong in `env` or `stdin`. They pass through a file that only the machine's account can read, and that is emptied at the start. */
export interface JobCommand extends Pick<Command, 'argv' | 'env' | 'cwd'> {
  readonly stdin?: string;
  /** A script that the machine runs every two seconds, also while Holdfast is away. When it succeeds, the command is killed, and its code is ENDED_BY_GUARD. */
  readonly guard?: string;
}

export interface JobId {
  /** Also the name of its service. A machine has one job of a name. */
  readonly name: string;
  /** Equal for all attempts at the same work, and for no other work. Only its hash is stored. */
  readonly key: string;
}

export interface NodeJob extends JobId {
  /** Called only if the job must be started, after any other of its name has been removed. Clears what that has written, and returns the command. */
  readonly begin: () => Promise<JobCommand> | JobCommand;
  /** For a command that cannot run on what a lost run has left: `startJob` then throws JobLost. */
  readonly isOnlyOnce?: boolean;
}

/** The last 4 KiB of each stream. */
export type JobOutput = Pick<CommandResult, 'stdout' | 'stderr'>;

export interface JobWatch {
  readonly signal: AbortSignal;
  /** Called every two seconds while the job runs. An error ends the wait, but not the job. */
  readonly onLook?: (output: JobOutput) => unknown;
}

/** `absent` also stands for a job with another key. One that was killed or has seen a reboot is `lost`. */
export type JobState =
  { readonly state: 'absent' | 'lost' | 'ordered' } | ({ readonly state: 'running' } & JobOutput) | ({ readonly state: 'ended' } & CommandResult);

/** The job has no result and will get none. */
export class JobLost extends Error {
  override readonly name = 'JobLost';
  constructor(machineId: string, job: string) {
    super(`On ${machineId}: ${job} ended without a result, because the machine restarted or the job was killed. The next attempt starts it again.`);
  }
}

export class EndedByGuard extends Error {
  override readonly name = 'EndedByGuard';
}

const folderOf = (name: string): string => `${name}.job`;

/** @param seconds how long to wait for its end */
export const lookAtJob = async (machine: Machine, { name, key }: JobId, seconds = 0, signal?: AbortSignal): Promise<JobState> => {
  const argv = ['sh', '-c', LOOK_SCRIPT, 'sh', folderOf(name), digestOf(key), String(seconds)] as const;
  const answer = await machine.run({ argv, timeoutMs: COMMAND_MS, ...(signal && { signal }) });
  const end = answer.stdout.lastIndexOf('\n', answer.stdout.length - 2);
  const state = answer.stdout.slice(end + 1).trim();
  const output = { stdout: answer.stdout.slice(0, Math.max(0, end)), stderr: answer.stderr };
  if (/^\d+$/.test(state)) return { state: 'ended', exitCode: Number(state), ...output };
  if (state === 'running') return { state, ...output };
  return state === 'ordered' || state === 'lost' ? { state } : { state: 'absent' };
};

/** Does nothing if the job is running or has a result. A lost job begins again. */
export const startJob = async (machine: Machine, job: NodeJob): Promise<void> => {
  const { name, key } = job;
  const folder = folderOf(name);
  const { state } = (await machine.fileExists(folder)) ? await lookAtJob(machine, job) : { state: 'absent' };
  if (state === 'running' || state === 'ended') return;
  if (state === 'lost' && job.isOnlyOnce === true) throw new JobLost(machine.id, name);
  if (state !== 'ordered') {
    await removeJob(machine, name);
    await machine.run({ argv: ['sh', '-c', ORDER_SCRIPT, 'sh', folder, digestOf(key)], stdin: orderOf(await job.begin()), timeoutMs: COMMAND_MS });
  }
  await machine.ensureService({ name, argv: ['perl', '-e', RUN_SCRIPT, folder], stopSignal: 'SIGTERM' });
};

const orderOf = ({ argv, env = {}, cwd = '.', stdin = '', guard = '' }: JobCommand): Buffer => {
  // Its remainder would become a variable of its own.
  const split = Object.keys(env).find((name) => env[name]?.includes('\0'));
  if (split !== undefined) throw new Error(`The job cannot be started: its variable ${split} contains a NUL character.`);
  const environment = Object.entries(env)
    .map(([name, value]) => `${name}=${value}`)
    .join('\0');
  return Buffer.concat(
    [cwd, stdin, guard, environment, ...argv].flatMap((field) => {
      const length = Buffer.alloc(4);
      length.writeUInt32BE(Buffer.byteLength(field));
      return [length, Buffer.from(field)];
    }),
  );
};

/**
 * Waits for a started job, without a time limit. Its result stays on the machine until `removeJob`. Throws JobLost.
 * Cancellation removes the job, unless the reason is WorkerStopping. Every other error leaves it running.
 */
export const waitForJob = async (machine: Machine, job: JobId, { signal, onLook }: JobWatch): Promise<CommandResult> => {
  const began = performance.now();
  try {
    for (;;) {
      const seen = await lookAtJob(machine, job, LOOK_SECONDS, signal);
      if (seen.state === 'absent' || seen.state === 'lost') throw new JobLost(machine.id, job.name);
      if (seen.state === 'ended') {
        await machine.removeService(job.name);
        return { exitCode: seen.exitCode, stdout: seen.stdout, stderr: seen.stderr };
      }
      if (seen.state === 'running') await onLook?.(seen);
      else if (performance.now() - began > START_MS)
        throw new CommandFailed(machine.id, ['start', job.name], 'timeout', (await machine.serviceLog(job.name, LOG_LINES)).join('\n'));
    }
  } catch (error) {
    if (signal.aborted && !(signal.reason instanceof WorkerStopping)) await removeJob(machine, job.name);
    signal.throwIfAborted();
    throw error;
  }
};

/** Starts the job unless an earlier attempt has, and waits for it. As `Machine.exec`, it returns any exit code. */
export const execJob = async (machine: Machine, job: NodeJob, watch: JobWatch): Promise<CommandResult> => {
  watch.signal.throwIfAborted();
  await startJob(machine, job);
  return waitForJob(machine, job, watch);
};

/** As `Machine.exec` without a time limit. With a place the command is a job that runs only once, and may throw JobLost or EndedByGuard. */
export const execIn = async (machine: Machine, place: JobPlace | undefined, command: JobCommand, watch: JobWatch): Promise<CommandResult> => {
  const { signal, onLook } = watch;
  if (place === undefined) {
    const output = { stdout: '', stderr: '' };
    const onOutput: Command['onOutput'] = ({ stream, text }) => onLook?.(Object.assign(output, { [stream]: (output[stream] + text).slice(-TAIL_LENGTH) }));
    return machine.exec({ ...command, signal, timeoutMs: LONGEST_MS, onOutput });
  }
  const { guard, env, ...id } = place;
  const begin = (): JobCommand => ({ ...command, env: { ...env, ...command.env }, ...(guard !== undefined && { guard }) });
  const result = await execJob(machine, { ...id, isOnlyOnce: true, begin }, watch).catch((error: unknown) => {
    throw signal.aborted && error === signal.reason ? new CommandFailed(machine.id, command.argv, 'cancelled', '') : error;
  });
  if (guard !== undefined && result.exitCode === ENDED_BY_GUARD) throw new EndedByGuard(`On ${machine.id}: ${id.name} was ended by its guard.`);
  return result;
};

/** Throws CommandFailed unless the exit code is 0. @param argv what the error calls the command */
export const requireSuccess = (machine: Machine, argv: readonly string[], result: CommandResult): CommandResult => {
  if (result.exitCode !== 0) throw new CommandFailed(machine.id, argv, result.exitCode, outputTail(result));
  return result;
};

/** Kills the job's processes, whatever its key, and forgets its result. */
export const removeJob = async (machine: Machine, name: string): Promise<void> => {
  await machine.removeService(name);
  await machine.removePath(folderOf(name));
};

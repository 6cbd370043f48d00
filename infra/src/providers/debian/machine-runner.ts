import { randomBytes } from 'node:crypto';
import { StringDecoder } from 'node:string_decoder';
import { CommandFailed, commandLineOf, MachineUnreachable, type Command, type CommandResult, type PackageRecipe } from '@holdfast/domain';
import { ACCOUNT, BASE_ENVIRONMENT, DATA_DIRECTORY, OutputTail, TransportFailed, type Transport } from './transport.js';
import { STALE_TOKEN_WORDS, TOKEN_PATH, tokenRefusal } from './fencing.js';
import { OWN_CODE_LINE, preparation, RUNNER_EXIT_CODES, RUNNER_PATH } from './machine-scripts.js';
import { CommandNotBegun, framesFor, onePiece, ShortCommands, type ShortCommand } from './short-commands.js';

/** A command for the runner. */
export interface Job {
  readonly argv: readonly [string, ...string[]];
  /** Set for commands that may change something. They are rejected or killed once the machine has seen a newer token. */
  readonly fencingToken?: bigint | undefined;
  /** `root` for packages, units and accounts only. */
  readonly as: 'account' | 'root';
  readonly env?: Readonly<Record<string, string>>;
  readonly cwd?: string;
  readonly input?: AsyncIterable<Uint8Array> | string | Uint8Array;
  /** Input buffered on the machine before the sender is blocked. Default: unlimited. */
  readonly inputBytesMax?: number;
  readonly timeoutMs: number;
  readonly signal?: AbortSignal;
  readonly onOutput?: (stream: 'stdout' | 'stderr', piece: Uint8Array) => void | Promise<void>;
}

/** A short, idempotent script that leaves no processes running. It runs in a session (see scripts/session.pl). */
export interface ShortJob extends Omit<Job, 'input' | 'inputBytesMax'> {
  readonly input?: string | Uint8Array;
  readonly isShort: true;
}

/** Longest delay of a Node timer. */
const TIMER_MS_MAX = 2 ** 31 - 1;
/** How long a machine may take to end a command before the connection is closed. */
const ENDING_MS = 15_000;
/** If the runner was killed, systemd ends the command this long after its time limit. */
const RESERVE_SECONDS = 60;
const PREPARE_MS = 60_000;
const ERRORS_BYTES_MAX = 4096;
/** 128 and the number of SIGKILL. */
const KILLED = 137;

type Ending = 'timeout' | 'cancelled';

/** Runs commands on one machine through the runner script, which it installs at first use. */
export class MachineRunner {
  private prepared: Promise<void> | undefined;
  readonly short: ShortCommands;

  constructor(
    readonly machineId: string,
    private readonly transport: Transport,
    private readonly recipes: readonly PackageRecipe[] = [],
  ) {
    this.short = new ShortCommands(transport);
  }

  /** The exit code. Throws CommandFailed (timeout, cancelled) without output, MachineUnreachable, StaleFencingToken, and what `onOutput` throws. */
  async run(job: Job | ShortJob): Promise<number> {
    if (job.signal?.aborted) throw new CommandFailed(this.machineId, job.argv, 'cancelled', '');
    await this.prepare();
    const errors = new OutputTail(ERRORS_BYTES_MAX);
    const code = await this.follow(job, errors);
    if (job.fencingToken !== undefined && (code === RUNNER_EXIT_CODES.notStarted || code === KILLED)) await this.requireNewest(job.fencingToken);
    if (code === RUNNER_EXIT_CODES.unheard && !errors.text().includes(OWN_CODE_LINE)) throw new MachineUnreachable(`The connection to machine ${this.machineId} was lost while running ${job.argv[0]}, which was killed.`, { command: commandLineOf(job.argv) });
    const [, why] = code === RUNNER_EXIT_CODES.notStarted ? (/^holdfast-runner: (.*)$/m.exec(errors.text()) ?? []) : [];
    if (why !== undefined) throw new MachineUnreachable(`Machine ${this.machineId} cannot run commands: ${why}. ${errors.text().split('\n')[0] ?? ''}`);
    return code;
  }

  /** Creates the account, folders and scripts. Idempotent; runs once per connection, and again after a failure. */
  prepare(): Promise<void> {
    this.prepared ??= this.install().catch((problem: unknown) => {
      this.prepared = undefined;
      throw problem;
    });
    return this.prepared;
  }

  /** Throws if the token is stale. Reads the machine's token as root: any command can print the words of a rejection. */
  private async requireNewest(token: bigint): Promise<void> {
    const { stdout } = await capture(this, { argv: ['cat', TOKEN_PATH], as: 'root', isShort: true, timeoutMs: PREPARE_MS });
    const highest = BigInt(/^\d+$/m.exec(stdout)?.[0] ?? -1);
    if (highest > token) throw tokenRefusal(this.machineId, token, highest);
  }

  private async install(): Promise<void> {
    const output = new OutputTail(ERRORS_BYTES_MAX);
    const over = AbortSignal.timeout(PREPARE_MS);
    const onOutput = (_stream: string, piece: Uint8Array): void => output.add(Buffer.from(piece));
    const stdin = onePiece(preparation(this.recipes));
    const code = await this.reach('the preparation of the machine', () => this.transport.exec({ argv: ['sh', '-s'], stdin, onOutput, signal: over }));
    if (code !== 0) throw new Error(`Machine ${this.machineId} could not be prepared (exit code ${code}): ${output.text().trim()}`);
  }

  private async follow(job: Job | ShortJob, errors: OutputTail): Promise<number> {
    const over = new AbortController();
    const givenUp = new AbortController();
    let failure: { readonly ending: Ending } | { readonly problem: unknown } | undefined;
    let patience: NodeJS.Timeout | undefined;
    const end = (why: typeof failure): void => {
      failure ??= why;
      over.abort();
      patience ??= setTimeout(() => givenUp.abort(new TransportFailed(`Machine ${this.machineId} did not stop a command within ${ENDING_MS} ms.`)), ENDING_MS);
    };
    const timer = setTimeout(() => end({ ending: 'timeout' }), Math.min(job.timeoutMs, TIMER_MS_MAX));
    const onAbort = (): void => end({ ending: 'cancelled' });
    job.signal?.addEventListener('abort', onAbort, { once: true });
    const onOutput = async (stream: 'stdout' | 'stderr', piece: Uint8Array): Promise<void> => {
      if (stream === 'stderr') errors.add(Buffer.from(piece));
      try {
        await job.onOutput?.(stream, piece);
      } catch (problem) {
        end({ problem });
      }
    };
    try {
      const command = commandLineOf(job.argv);
      const code =
        'isShort' in job
          ? await this.reach(command, () => this.short.run(shortCommand(job, onOutput), over.signal), job.fencingToken)
          : await this.reach(command, () => this.transport.exec({ argv: this.runnerArgv(job), stdin: stdinOf(job, over.signal, (problem) => end({ problem })), onOutput, signal: givenUp.signal }));
      if (failure === undefined) return code;
    } catch (problem) {
      if (failure === undefined || givenUp.signal.aborted) throw problem;
    } finally {
      over.abort();
      clearTimeout(timer);
      clearTimeout(patience);
      job.signal?.removeEventListener('abort', onAbort);
    }
    if ('ending' in failure) throw new CommandFailed(this.machineId, job.argv, failure.ending, errors.text().trim());
    throw failure.problem instanceof Error ? failure.problem : new Error('The output callback failed.', { cause: failure.problem });
  }

  private runnerArgv(job: Job): [string, ...string[]] {
    const unit = `holdfast-${randomBytes(8).toString('hex')}.scope`;
    const seconds = String(Math.ceil(job.timeoutMs / 1000) + RESERVE_SECONDS);
    const bytesMax = String(job.inputBytesMax ?? Number.MAX_SAFE_INTEGER);
    return ['perl', RUNNER_PATH, unit, String(job.fencingToken ?? '-'), userOf(job), seconds, bytesMax, directoryOf(job), ...job.argv];
  }

  /** @param command a description for error messages */
  private async reach<T>(command: string, work: () => Promise<T>, fencingToken?: bigint): Promise<T> {
    try {
      return await work();
    } catch (problem) {
      const newer = problem instanceof CommandNotBegun ? highestIn(problem.message) : undefined;
      if (newer !== undefined && fencingToken !== undefined) throw tokenRefusal(this.machineId, fencingToken, newer);
      if (problem instanceof CommandNotBegun) throw new MachineUnreachable(`Machine ${this.machineId} cannot run commands: ${problem.message}.`, { cause: problem, command });
      if (!(problem instanceof TransportFailed)) throw problem;
      const code = problem.unreachableCode === undefined ? {} : { code: problem.unreachableCode };
      throw new MachineUnreachable(`Machine ${this.machineId} cannot be reached: ${problem.message}`, { cause: problem, command, ...code });
    }
  }
}

const highestIn = (text: string): bigint | undefined => {
  const found = new RegExp(`^${STALE_TOKEN_WORDS} (\\d+)$`, 'm').exec(text)?.[1];
  return found === undefined ? undefined : BigInt(found);
};

const environmentOf = (job: Pick<Job, 'as' | 'env'>): Readonly<Record<string, string>> => ({ ...(job.as === 'root' ? { ...BASE_ENVIRONMENT, HOME: '/root' } : BASE_ENVIRONMENT), ...job.env });
const directoryOf = (job: Pick<Job, 'as' | 'cwd'>): string => job.cwd ?? (job.as === 'root' ? '/' : DATA_DIRECTORY);
const userOf = (job: Pick<Job, 'as'>): string => (job.as === 'root' ? '-' : ACCOUNT);

const shortCommand = (job: ShortJob, onOutput: ShortCommand['onOutput']): ShortCommand => {
  const input = typeof job.input === 'string' ? Buffer.from(job.input) : (job.input ?? new Uint8Array());
  return { argv: job.argv, fencingToken: job.fencingToken, user: userOf(job), directory: directoryOf(job), env: environmentOf(job), input, onOutput };
};

const stdinOf = (job: Job, over: AbortSignal, onFailure: (problem: unknown) => void): AsyncIterable<Uint8Array> => {
  const { input } = job;
  const pieces = typeof input === 'string' || input instanceof Uint8Array || input === undefined ? onePiece(input) : watched(input, onFailure);
  return framesFor(environmentOf(job), pieces, over);
};

/** Reports a failure of the source, which the command would otherwise see as the end of its input. */
async function* watched(source: AsyncIterable<Uint8Array>, onFailure: (problem: unknown) => void): AsyncGenerator<Uint8Array> {
  try {
    yield* source;
  } catch (problem) {
    onFailure(problem);
    throw problem;
  }
}

/** As `CommandResult` says. */
const STDOUT_BYTES_MAX = 1024 * 1024;
const STDERR_BYTES_MAX = 64 * 1024;
const TAIL_CHARACTERS = 2000;

/** Runs the job and keeps the last of its output, in constant memory. Throws CommandFailed with it when the job was ended. */
export const capture = async (runner: MachineRunner, job: Job | ShortJob, tell?: Command['onOutput']): Promise<CommandResult> => {
  const tails = { stdout: new OutputTail(STDOUT_BYTES_MAX), stderr: new OutputTail(STDERR_BYTES_MAX) };
  const decoders = { stdout: new StringDecoder('utf8'), stderr: new StringDecoder('utf8') };
  const say = (stream: 'stdout' | 'stderr', text: string): unknown => (text === '' ? undefined : tell?.({ stream, text }));
  const result = (exitCode: number): CommandResult => ({ exitCode, stdout: tails.stdout.text(), stderr: tails.stderr.text() });
  try {
    const exitCode = await runner.run({
      ...job,
      onOutput: (stream, piece) => {
        tails[stream].add(Buffer.from(piece));
        const handled = tell && say(stream, decoders[stream].write(Buffer.from(piece)));
        return handled instanceof Promise ? (handled as Promise<void>) : undefined;
      },
    });
    for (const stream of ['stdout', 'stderr'] as const) say(stream, decoders[stream].end());
    return result(exitCode);
  } catch (problem) {
    if (problem instanceof CommandFailed && typeof problem.exitCode === 'string') throw new CommandFailed(problem.machineId, job.argv, problem.exitCode, outputTail(result(0)));
    throw problem;
  }
};

export const outputTail = ({ stdout, stderr }: Pick<CommandResult, 'stdout' | 'stderr'>): string => (stderr.trim() === '' ? stdout : stderr).trim().slice(-TAIL_CHARACTERS);

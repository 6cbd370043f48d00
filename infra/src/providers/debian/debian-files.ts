import { randomBytes } from 'node:crypto';
import { posix } from 'node:path';
import { readScript } from '../../scripts/index.js';
import { DATA_DIRECTORY } from './transport.js';
import { capture, type Job, type MachineRunner, type ShortJob } from './machine-runner.js';

const DEFAULT_MODE = 0o644;
/** A file of some kilobytes; a slow disk is waited for. */
const SMALL_FILE_MS = 60_000;
/** Generous, because a lost connection is detected separately. */
const LARGE_FILE_MS = 24 * 3600_000;
/** Buffered on the machine while its disk is slower than the connection. */
const UPLOAD_BUFFER_BYTES = 4 * 1024 * 1024;
const MISSING = 44;
const ERRORS_CHARACTERS_MAX = 2000;
/** Limit for files read into memory. Holdfast's own files are small, but a machine may have replaced them. */
const READ_BYTES_MAX = 16 * 1024 * 1024;

const WRITE = readScript(import.meta.url, 'scripts/write-file.sh');
const READ = `[ -e "$1" ] || { echo "$1: No such file or directory" >&2; exit ${MISSING}; }; exec cat -- "$1"`;

type Content = Pick<Job, 'input' | 'inputBytesMax' | 'timeoutMs' | 'signal'> | Pick<ShortJob, 'input' | 'isShort' | 'timeoutMs'>;

/**
 * Files of a Debian machine. Every access runs as the machine's unprivileged account, so a symbolic link to a file of another account cannot
 * be followed.
 */
export class DebianFiles {
  constructor(
    private readonly runner: MachineRunner,
    private readonly fencingToken?: bigint,
  ) {}

  async write(path: string, content: string | Uint8Array, mode = DEFAULT_MODE): Promise<void> {
    await this.put(path, { input: content, isShort: true, timeoutMs: SMALL_FILE_MS }, mode);
  }

  async upload(path: string, source: AsyncIterable<Uint8Array>, mode = DEFAULT_MODE, signal?: AbortSignal): Promise<void> {
    await this.put(path, { input: source, inputBytesMax: UPLOAD_BUFFER_BYTES, timeoutMs: LARGE_FILE_MS, ...(signal ? { signal } : {}) }, mode);
  }

  async read(path: string): Promise<string> {
    const target = this.absolute(path);
    const pieces: Buffer[] = [];
    let [errors, bytes] = ['', 0];
    const onOutput = (stream: string, piece: Uint8Array): void => {
      if (stream !== 'stdout') return void (errors = (errors + Buffer.from(piece).toString('utf8')).slice(-ERRORS_CHARACTERS_MAX));
      bytes += piece.length;
      if (bytes > READ_BYTES_MAX) throw new Error(`${target} on machine ${this.runner.machineId} has more than ${READ_BYTES_MAX} bytes, more than Holdfast ever writes there. Find out who changed it.`);
      pieces.push(Buffer.from(piece));
    };
    const code = await this.runner.run({ argv: ['sh', '-c', READ, 'sh', target], as: 'account', isShort: true, timeoutMs: SMALL_FILE_MS, onOutput });
    if (code !== 0) throw failure(target, code, errors);
    return Buffer.concat(pieces).toString('utf8');
  }

  /** Stops the remote command if the reader stops early. Rejects with ENOENT if the file does not exist. */
  async *download(path: string): AsyncGenerator<Uint8Array> {
    const abort = new AbortController();
    const handOver = new HandOver();
    const target = this.absolute(path);
    let errors = '';
    const reading = this.runner
      .run({
        argv: ['sh', '-c', READ, 'sh', target],
        as: 'account',
        timeoutMs: LARGE_FILE_MS,
        signal: abort.signal,
        onOutput: (stream, piece) => {
          if (stream === 'stdout') return handOver.give(piece);
          errors = (errors + Buffer.from(piece).toString('utf8')).slice(-ERRORS_CHARACTERS_MAX);
          return undefined;
        },
      })
      .then((code) => handOver.end(code === 0 ? undefined : failure(target, code, errors)), (problem: unknown) => handOver.end(problem));
    try {
      for (let piece = await handOver.take(); piece !== undefined; piece = await handOver.take()) yield piece;
    } finally {
      abort.abort();
      handOver.abandon();
      await reading;
    }
  }

  async exists(path: string): Promise<boolean> {
    // -e follows links, as stat does.
    const { exitCode, stderr } = await this.shell('[ -e "$1" ]', [this.absolute(path)]);
    if (exitCode > 1) throw failure(this.absolute(path), exitCode, stderr);
    return exitCode === 0;
  }

  async remove(path: string): Promise<void> {
    const target = this.inData(path);
    const { exitCode, stderr } = await this.shell('rm -rf -- "$1"', [target], this.fencingToken);
    if (exitCode !== 0) throw failure(target, exitCode, stderr);
  }

  absolute(path: string): string {
    return posix.resolve(DATA_DIRECTORY, path);
  }

  private async put(path: string, job: Content, mode: number): Promise<void> {
    const target = this.inData(path);
    const [folder, name] = [posix.dirname(target), posix.basename(target)];
    const prefix = `${folder}/.${name}.${randomBytes(6).toString('hex')}`;
    const argv: [string, ...string[]] = ['sh', '-c', WRITE, 'sh', prefix, folder, target, mode.toString(8), name];
    const { exitCode, stderr } = await capture(this.runner, { ...job, argv, as: 'account', fencingToken: this.fencingToken }).catch(async (problem: unknown) => {
      // Removes the partial file. If the machine cannot be reached, the next write of this file removes it.
      await this.shell('rm -f -- "$1"-*.part', [prefix]).catch(() => undefined);
      throw problem;
    });
    if (exitCode !== 0) throw failure(target, exitCode, stderr);
  }

  private inData(path: string): string {
    const target = this.absolute(path);
    if (!target.startsWith(`${DATA_DIRECTORY}/`)) throw new Error(`${path} is not within the data directory of ${this.runner.machineId}.`);
    return target;
  }

  private shell(script: string, args: readonly string[], fencingToken?: bigint): ReturnType<typeof capture> {
    return capture(this.runner, { argv: ['sh', '-c', script, 'sh', ...args], fencingToken, as: 'account', isShort: true, timeoutMs: SMALL_FILE_MS });
  }
}

const CODES: readonly (readonly [RegExp, string])[] = [
  [/No space left on device/, 'ENOSPC'],
  [/No such file or directory/, 'ENOENT'],
  [/Permission denied/, 'EACCES'],
];

/** Builds an error with the code that Node's fs module would use. */
const failure = (path: string, exitCode: number, stderr: string): Error => {
  const code = exitCode === MISSING ? 'ENOENT' : CODES.find(([text]) => text.test(stderr))?.[1];
  return Object.assign(new Error(`${path}: ${stderr.trim() || `exit code ${exitCode}`}`), code === undefined ? {} : { code });
};

/** A queue of one piece: turns a callback into an async iterator. */
class HandOver {
  private piece: Uint8Array | undefined;
  private ended = false;
  private problem: Error | undefined;
  private taken: (() => void) | undefined;
  private given: (() => void) | undefined;

  give(piece: Uint8Array): Promise<void> | undefined {
    if (this.ended) return undefined;
    this.piece = piece;
    this.given?.();
    return new Promise((resolve) => (this.taken = resolve));
  }

  end(problem: unknown): void {
    this.ended = true;
    this.problem = problem === undefined || problem instanceof Error ? problem : new Error('The download failed.', { cause: problem });
    this.given?.();
  }

  /** Discards further pieces. */
  abandon(): void {
    this.ended = true;
    this.taken?.();
  }

  async take(): Promise<Uint8Array | undefined> {
    while (this.piece === undefined && !this.ended) await new Promise<void>((resolve) => (this.given = resolve));
    const { piece } = this;
    if (piece === undefined && this.problem !== undefined) throw this.problem;
    this.piece = undefined;
    this.taken?.();
    return piece;
  }
}

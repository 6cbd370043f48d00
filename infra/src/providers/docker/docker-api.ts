import type { Duplex } from 'node:stream';
import { stripVTControlCharacters } from 'node:util';
import { MachineUnreachable } from '@holdfast/domain';
import Docker from 'dockerode';
import { waitFor } from '../../waiting/index.js';
import { ToolInstallFailed } from '../../toolchain/command.js';
import { withoutCredentials } from '../debian/debian-software.js';
import { TransportFailed, type Transport, type TransportCommand } from '../debian/transport.js';
import { HOST_UNREACHABLE_CODES, SOCKET_UNREACHABLE_CODES } from '../../networks/index.js';

/** Docker's daemon does not answer. It may be starting again: worth trying again. */
export class DockerUnavailable extends Error {
  override readonly name = 'DockerUnavailable';
}

/** The disk that holds Docker's data, this computer's, is full. */
class DockerDiskFull extends Error {
  override readonly name = 'DockerDiskFull';
  readonly code = 'ENOSPC';
}

/** System error codes for a daemon that is unreachable or exited during a request. */
const GONE_CODES = [...SOCKET_UNREACHABLE_CODES, ...HOST_UNREACHABLE_CODES, 'EACCES'];

/** At that socket, else as DOCKER_HOST says, else at Docker's usual one. */
export const connectDocker = (socketPath?: string): Docker => new Docker(socketPath === undefined ? {} : { socketPath });

/** Runs calls to Docker, and converts connection failures to DockerUnavailable. */
export const askDocker = async <T>(work: () => Promise<T>): Promise<T> => {
  try {
    return await work();
  } catch (problem) {
    if (isDiskFull(problem)) {
      throw new DockerDiskFull(`The disk that holds Docker's data is full (its folder: docker info --format '{{.DockerRootDir}}'; disk usage: docker system df). Docker says: ${(problem as Error).message.trim()}`, { cause: problem });
    }
    if (isGone(problem)) throw new DockerUnavailable(`Docker is unreachable (${(problem as Error).message}). Check that it is running and this user has access. See: docker info`, { cause: problem });
    throw problem;
  }
};

export const isGone = (problem: unknown): boolean => {
  if (statusOf(problem) !== undefined) return false;
  const { code, message } = (problem ?? {}) as { code?: unknown; message?: unknown };
  return GONE_CODES.includes(String(code)) || String(message).includes('socket hang up');
};

/** Matches Go's message for ENOSPC, which Docker passes on. */
const isDiskFull = (problem: unknown): boolean => statusOf(problem) !== undefined && /no space left on device/i.test(String((problem as Error).message));

/** The HTTP status that Docker answered with. */
export const statusOf = (problem: unknown): number | undefined => {
  const status = (problem as { statusCode?: unknown } | undefined)?.statusCode;
  return typeof status === 'number' ? status : undefined;
};

/** Returns undefined if Docker responds with one of these statuses. */
export const unlessStatus = async <T>(statuses: readonly number[], work: () => Promise<T>): Promise<T | undefined> => {
  try {
    return await askDocker(work);
  } catch (problem) {
    if (statuses.includes(statusOf(problem) ?? 0)) return undefined;
    throw problem;
  }
};

const OUTPUT_LINES = 15;

/** Waits for a build, pull or import. Throws ToolInstallFailed with its last lines, with credentials removed from URLs. */
export const follow = (docker: Docker, progress: NodeJS.ReadableStream): Promise<void> =>
  new Promise((resolve, reject) => {
    const lines: string[] = [];
    // Docker reports a failure as a progress line, then ends the stream normally.
    let failure: string | undefined;
    const onEnd = (problem: Error | null): void => {
      const said = problem?.message ?? failure;
      if (said === undefined) resolve();
      else reject(new ToolInstallFailed(stripVTControlCharacters(withoutCredentials(`${said}\n${lines.join('')}`))));
    };
    const onStep = (step: { stream?: string; error?: string }): void => {
      failure ??= step.error;
      if (step.stream !== undefined && step.stream.trim() !== '') lines.push(step.stream);
      if (lines.length > OUTPUT_LINES) lines.shift();
    };
    docker.modem.followProgress(progress, onEnd, onStep);
  });

/** Docker reports a program's exit a few milliseconds after its output ends. */
const END_KNOWN_MS = 15_000;
const LOOK_EVERY_MS = 5;
/** Before each piece of output: one byte for the stream, three of nothing, four for the length (API "Attach to a container"). */
const HEADER_BYTES = 8;
const STDERR = 2;

/** Runs programs in a container as root with Docker's exec, over one connection each. */
export class DockerTransport implements Transport {
  constructor(
    private readonly docker: Docker,
    private readonly machineId: string,
    private readonly containerId: string,
  ) {}

  async exec(command: TransportCommand): Promise<number> {
    command.signal.throwIfAborted();
    try {
      return await askDocker(() => this.start(command));
    } catch (problem) {
      command.signal.throwIfAborted();
      // 404: no such container; 409: it does not run, or is paused.
      if (statusOf(problem) === 404 || statusOf(problem) === 409) throw new MachineUnreachable(`Machine ${this.machineId} does not exist or is stopped.`, { cause: problem });
      if (problem instanceof DockerUnavailable) throw new TransportFailed(problem.message, { cause: problem });
      throw problem;
    }
  }

  private async start({ argv, stdin, onOutput, signal }: TransportCommand): Promise<number> {
    const exec = await this.docker.getContainer(this.containerId).exec({ Cmd: [...argv], AttachStdin: true, AttachStdout: true, AttachStderr: true });
    const connection = await exec.start({ hijack: true, stdin: true });
    const onAbort = (): void => void connection.destroy(signal.reason as Error);
    signal.addEventListener('abort', onAbort, { once: true });
    if (signal.aborted) onAbort();
    const input = stdin[Symbol.asyncIterator]();
    const sending = send(input, connection);
    try {
      await receive(connection, onOutput);
      return await this.exitCode(exec);
    } finally {
      signal.removeEventListener('abort', onAbort);
      connection.destroy();
      // Not waited for: the input may have no next piece for a while.
      void input.return?.();
      void sending;
    }
  }

  private async exitCode(exec: Docker.Exec): Promise<number> {
    const look = (): Promise<number | undefined> => exec.inspect().then(({ Running, ExitCode }) => (Running ? undefined : (ExitCode ?? undefined)));
    const onTimeout = (): Error => new TransportFailed(`The connection to a program on ${this.machineId} was lost.`);
    return waitFor(look, { timeoutMs: END_KNOWN_MS, intervalMs: LOOK_EVERY_MS, onTimeout });
  }
}

/** Ignores errors: the receiving side of the connection reports them. */
const send = async (input: AsyncIterator<Uint8Array>, connection: Duplex): Promise<void> => {
  try {
    for (let next = await input.next(); next.done !== true; next = await input.next()) {
      if (connection.destroyed || !connection.writable) return;
      if (!connection.write(next.value)) await drained(connection);
    }
    connection.end();
  } catch (problem) {
    connection.destroy(problem instanceof Error ? problem : new Error('The input failed.', { cause: problem }));
  }
};

const drained = (connection: Duplex): Promise<void> =>
  new Promise((resolve) => {
    const done = (): void => {
      for (const event of ['drain', 'close', 'error']) connection.removeListener(event, done);
      resolve();
    };
    for (const event of ['drain', 'close', 'error']) connection.once(event, done);
  });

/** Demultiplexes standard output and standard error, with backpressure. */
const receive = async (connection: Duplex, onOutput: TransportCommand['onOutput']): Promise<void> => {
  let header = Buffer.alloc(0);
  let left = 0;
  let stream: 'stdout' | 'stderr' = 'stdout';
  for await (const piece of connection as AsyncIterable<Buffer>) {
    let rest = piece;
    while (rest.length > 0) {
      if (left === 0) {
        const wanted = HEADER_BYTES - header.length;
        header = Buffer.concat([header, rest.subarray(0, wanted)]);
        rest = rest.subarray(wanted);
        if (header.length < HEADER_BYTES) break;
        stream = header[0] === STDERR ? 'stderr' : 'stdout';
        left = header.readUInt32BE(4);
        header = Buffer.alloc(0);
        continue;
      }
      const part = rest.subarray(0, left);
      left -= part.length;
      rest = rest.subarray(part.length);
      const pending = onOutput(stream, part);
      if (pending) await pending;
    }
  }
};

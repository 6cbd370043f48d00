import { constants } from 'node:os';
import type { Client, ClientChannel } from 'ssh2';
import { quoteForShell, TransportFailed, type Transport, type TransportCommand } from '../debian/transport.js';
import { DEFAULT_SSH_LIMITS, openConnection, placeOf, SshConnectFailed, type SshLimits, type SshTarget } from './ssh-connection.js';

/** Below sshd's MaxSessions of 10 (sshd_config(5)): a cancelled program may briefly keep its session. */
const PROGRAMS_PER_CONNECTION = 8;

interface Connection {
  readonly client: Promise<Client>;
  programs: number;
  isOver: boolean;
  idle?: NodeJS.Timeout;
}

/**
 * Runs programs on one server over SSH, as root. Connections are reused, checked by keepalives, and closed when idle.
 * A program whose connection is lost reads EOF on standard input.
 */
export class SshTransport implements Transport {
  private readonly connections = new Set<Connection>();

  constructor(
    private readonly target: SshTarget,
    private readonly limits: SshLimits = DEFAULT_SSH_LIMITS,
  ) {}

  /** Throws SshConnectFailed when there is no connection: then nothing was started. */
  async exec(command: TransportCommand): Promise<number> {
    const argv = this.target.user === 'root' ? command.argv : ['sudo', '-n', '--', ...command.argv];
    return this.execAsUser({ ...command, argv: argv as TransportCommand['argv'] });
  }

  /** Runs as the login account, for checks before it is known whether sudo works. */
  async execAsUser(command: TransportCommand): Promise<number> {
    try {
      return await this.execOnSome(command);
    } catch (problem) {
      if (!(problem instanceof TransportFailed) || problem instanceof SshConnectFailed) throw problem;
      throw new TransportFailed(`${placeOf(this.target)}: ${problem.message}`, { cause: problem });
    }
  }

  private async execOnSome(command: TransportCommand): Promise<number> {
    const line = quoteForShell(command.argv);
    for (let isFirst = true; ; isFirst = false) {
      command.signal.throwIfAborted();
      const connection = isFirst ? this.withRoom() : this.open();
      connection.programs += 1;
      clearTimeout(connection.idle);
      try {
        const client = await unlessAborted(connection.client, command.signal);
        return await runOnConnection(client, line, command);
      } catch (problem) {
        // The connection was dead or full: retry once on a new one.
        if (!(problem instanceof NoChannel) || !isFirst) throw problem;
        this.forget(connection);
      } finally {
        connection.programs -= 1;
        this.restIfUnused(connection);
      }
    }
  }

  /** Closes all connections, which ends their programs. The transport remains usable. */
  async close(): Promise<void> {
    for (const connection of this.connections) {
      clearTimeout(connection.idle);
      this.forget(connection);
      await connection.client.then((client) => client.destroy(), () => undefined); // One that failed has nothing to close.
    }
  }

  private withRoom(): Connection {
    for (const connection of this.connections) if (!connection.isOver && connection.programs < PROGRAMS_PER_CONNECTION) return connection;
    return this.open();
  }

  private open(): Connection {
    const connection: Connection = { client: openConnection(this.target, this.limits), programs: 0, isOver: false };
    this.connections.add(connection);
    connection.client.then(
      (client) => client.once('close', () => this.forget(connection)),
      () => this.forget(connection),
    );
    return connection;
  }

  /** Running programs continue; new ones use another connection. */
  private forget(connection: Connection): void {
    connection.isOver = true;
    this.connections.delete(connection);
  }

  private restIfUnused(connection: Connection): void {
    if (connection.programs > 0) return;
    const end = (): void => {
      this.forget(connection);
      void connection.client.then((client) => client.end(), () => undefined); // One that failed has nothing to close.
    };
    if (connection.isOver) return end();
    clearTimeout(connection.idle);
    connection.idle = setTimeout(end, this.limits.idleMs).unref();
  }
}

const unlessAborted = <T>(promise: Promise<T>, signal: AbortSignal): Promise<T> =>
  new Promise((resolve, reject) => {
    const onAbort = (): void => reject(signal.reason instanceof Error ? signal.reason : new Error('It was given up.', { cause: signal.reason }));
    signal.addEventListener('abort', onAbort, { once: true });
    promise.then(resolve, reject).finally(() => signal.removeEventListener('abort', onAbort));
  });

/** After the program exits, output is read until it pauses for this long; a child process could keep it open forever. */
const DRAIN_MS = 2_000;

/** The connection has no room for another program, or is gone: nothing was started. */
class NoChannel extends TransportFailed {}

/** Runs the program and returns its exit code. See Transport.exec. Throws NoChannel. */
const runOnConnection = (client: Client, line: string, command: Omit<TransportCommand, 'argv'>): Promise<number> =>
  new Promise((resolve, reject) => {
    const onAbort = (): void => reject(reasonOf(command.signal));
    command.signal.addEventListener('abort', onAbort, { once: true });
    // Attach listeners inside the callback: the server's next message may be in the same packet.
    const done = (problem: Error | undefined, channel?: ClientChannel): void => {
      command.signal.removeEventListener('abort', onAbort);
      if (channel === undefined) reject(new NoChannel(`The host cannot start a program now: ${problem?.message ?? 'it gave no reason'}.`, { cause: problem }));
      else resolve(followChannel(channel, command));
    };
    try {
      client.exec(line, done);
    } catch (problem) {
      done(problem instanceof Error ? problem : new Error(String(problem)));
    }
  });

/** Feeds the program and hands its output over until it has ended. */
const followChannel = (channel: ClientChannel, command: Omit<TransportCommand, 'argv'>): Promise<number> =>
  new Promise((resolve, reject) => {
    let exitCode: number | undefined;
    let drained: NodeJS.Timeout | undefined;
    let lastHeard = performance.now();
    const pending = new Set<Promise<void>>();
    const input = command.stdin[Symbol.asyncIterator]();
    const settle = (finish: () => void): void => {
      clearInterval(drained);
      command.signal.removeEventListener('abort', onAbort);
      void input.return?.().catch(() => undefined); // The program has ended; a failure of its input does not matter.
      // Closing the channel gives the remote program EOF on standard input.
      channel.close();
      finish();
    };
    const fail = (problem: unknown): void => settle(() => reject(problem instanceof Error ? problem : new Error('The output callback failed.', { cause: problem })));
    const onAbort = (): void => fail(reasonOf(command.signal));
    const hand = (stream: 'stdout' | 'stderr') => (piece: Buffer) => {
      lastHeard = performance.now();
      const taken = handOver(command, stream, piece, stream === 'stdout' ? channel : channel.stderr);
      if (taken === undefined) return;
      pending.add(taken);
      taken.then(() => pending.delete(taken), fail);
    };
    const finishIfQuiet = (): void => {
      if (pending.size === 0 && performance.now() - lastHeard >= DRAIN_MS) settle(() => resolve(exitCode ?? 0));
    };
    command.signal.addEventListener('abort', onAbort, { once: true });
    if (command.signal.aborted) return onAbort();
    channel.on('data', guarded(hand('stdout'), fail));
    channel.stderr.on('data', guarded(hand('stderr'), fail));
    channel.on('error', fail);
    channel.once('exit', (code: number | null, signalName?: string) => {
      exitCode = code ?? 128 + numberOf(signalName);
      lastHeard = performance.now();
      drained = setInterval(finishIfQuiet, DRAIN_MS / 4);
    });
    // Each stream reports its end separately, after all of its data.
    let open = 2;
    const closed = (): void => {
      open -= 1;
      if (open > 0) return;
      const ended = exitCode;
      if (ended === undefined) fail(new TransportFailed('The connection was cut before the program had ended.'));
      else void Promise.allSettled(pending).then(() => settle(() => resolve(ended)));
    };
    channel.once('close', closed);
    channel.stderr.once('close', closed);
    feed(channel, input).catch(fail);
  });

const guarded =
  (act: (piece: Buffer) => void, fail: (problem: unknown) => void) =>
  (piece: Buffer): void => {
    try {
      act(piece);
    } catch (problem) {
      fail(problem);
    }
  };

/** Pauses the stream until `onOutput` has finished, to apply backpressure. */
const handOver = (command: Pick<TransportCommand, 'onOutput'>, stream: 'stdout' | 'stderr', piece: Buffer, source: NodeJS.ReadableStream): Promise<void> | undefined => {
  const taken = command.onOutput(stream, piece);
  if (taken === undefined) return undefined;
  source.pause();
  return taken.then(() => void source.resume());
};

/** Sends the input with flow control. Stops without an error when the program has ended. */
const feed = async (channel: ClientChannel, input: AsyncIterator<Uint8Array>): Promise<void> => {
  for (;;) {
    const next = await input.next();
    if (next.done === true) break;
    if (channel.destroyed || !channel.writable) return;
    if (!channel.write(next.value)) await roomIn(channel);
  }
  if (channel.writable) channel.end();
};

const roomIn = (channel: ClientChannel): Promise<void> =>
  new Promise((resolve) => {
    const done = (): void => {
      channel.off('drain', done);
      channel.off('close', done);
      resolve();
    };
    channel.once('drain', done);
    channel.once('close', done);
  });

const isSignal = (name: string): name is NodeJS.Signals => name in constants.signals;
/** RFC 4254, 6.10 names signals without SIG. */
const numberOf = (name = ''): number => (isSignal(`SIG${name}`) ? constants.signals[`SIG${name}` as NodeJS.Signals] : 0);
const reasonOf = (signal: AbortSignal): Error => (signal.reason instanceof Error ? signal.reason : new Error('It was given up.', { cause: signal.reason }));

import { createHash } from 'node:crypto';
import { constants } from 'node:os';
import { HostRefused, type HostProblemCode } from '@holdfast/domain';
import ssh2 from 'ssh2';
import type { Client, ClientChannel, ConnectConfig, ServerHostKeyAlgorithm } from 'ssh2';
import { quoteForShell } from '../../scripts/index.js';
import { TransportFailed, type Transport, type TransportCommand } from '../debian/transport.js';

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
    // The firewall admits the address in SSH_CLIENT, which must be this computer's and not the jump host's.
    const own = await this.target.ownAddress?.();
    const program = own === undefined ? command.argv : ['env', `SSH_CLIENT=${own} 0 0`, ...command.argv];
    const argv = this.target.user === 'root' ? program : ['sudo', '-n', '--', ...program];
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
    const onAbort = (): void => reject(signal.reason instanceof Error ? signal.reason : new Error('It was aborted.', { cause: signal.reason }));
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
      // Not passed to `resolve`: after an abort that would leave its rejection unhandled, which ends the process.
      else followChannel(channel, command).then(resolve, reject);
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
      if (ended === undefined) fail(new TransportFailed('The connection was lost before the program finished.'));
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
const reasonOf = (signal: AbortSignal): Error => (signal.reason instanceof Error ? signal.reason : new Error('It was aborted.', { cause: signal.reason }));

/** A server's address, the login, and the check of its host key. */
export interface SshTarget {
  readonly hostId: string;
  readonly address: string;
  readonly port: number;
  readonly user: string;
  /** Called for each new connection, so that the key is not cached. */
  readonly privateKey: () => Promise<string>;
  /** Called with the host key's fingerprint before login. Rejects if it is not the known one. */
  readonly acceptHostKey: (fingerprint: string) => Promise<void>;
  /** The server that forwards the connection. It runs no program, and sees neither the key nor the traffic. */
  readonly jump?: SshTarget;
  /** With a jump host: the address from which this computer reaches the server directly. */
  readonly ownAddress?: () => Promise<string | undefined>;
}

/** Timeouts; tests use shorter ones. */
export interface SshLimits {
  /** TCP, key exchange and login. */
  readonly connectMs: number;
  /** Interval of keepalive messages, and how many may stay unanswered. */
  readonly keepAliveMs: number;
  readonly keepAliveCountMax: number;
  /** An unused connection is closed after this. */
  readonly idleMs: number;
}

export const DEFAULT_SSH_LIMITS: SshLimits = { connectMs: 15_000, keepAliveMs: 5_000, keepAliveCountMax: 3, idleMs: 120_000 };

/** The connection failed; `code` is one of those of a host's check. */
export class SshConnectFailed extends TransportFailed {
  constructor(
    readonly code: Extract<HostProblemCode, 'host-unreachable' | 'host-login-refused' | 'host-key-changed'>,
    message: string,
    options: ErrorOptions = {},
  ) {
    super(message, { ...options, ...(code === 'host-unreachable' ? {} : { unreachableCode: code }) });
  }
}

/**
 * This order determines which host key a server presents. It is fixed here, because a change in the library's default would look like a changed key.
 */
const HOST_KEY_ORDER: ServerHostKeyAlgorithm[] = ['ssh-ed25519', 'ecdsa-sha2-nistp256', 'ecdsa-sha2-nistp384', 'ecdsa-sha2-nistp521', 'rsa-sha2-512', 'rsa-sha2-256'];

/** As OpenSSH shows it: `SHA256:` and the digest in base64 without padding. */
export const fingerprintOf = (hostKey: Buffer): string => `SHA256:${createHash('sha256').update(hostKey).digest('base64').replace(/=+$/, '')}`;

/** Connects and logs in. Throws SshConnectFailed, or what `acceptHostKey` threw when that is no refusal. */
export const openConnection = async (target: SshTarget, limits: SshLimits): Promise<ssh2.Client> => {
  if (target.jump === undefined) return logIn(target, limits);
  const jump = await logIn(target.jump, limits).catch((problem: unknown) => {
    const isUnnamed = problem instanceof SshConnectFailed && problem.code !== 'host-key-changed';
    throw isUnnamed ? new SshConnectFailed(problem.code, `The jump host failed: ${problem.message}`, { cause: problem }) : problem;
  });
  try {
    const client = await logIn(target, limits, await forward(jump, target, limits));
    return client.once('close', () => jump.destroy());
  } catch (problem) {
    jump.destroy();
    throw problem;
  }
};

const forward = (jump: Client, target: SshTarget, { connectMs }: SshLimits): Promise<ClientChannel> =>
  new Promise((resolve, reject) => {
    const remedy = 'It must reach the host, and its sshd must have AllowTcpForwarding.';
    const fail = (cause: string): void =>
      reject(new SshConnectFailed('host-unreachable', `The jump host does not forward to ${placeOf(target)}: ${cause}. ${remedy}`));
    const timer = setTimeout(() => fail(`no answer within ${connectMs} ms`), connectMs).unref();
    jump.forwardOut('127.0.0.1', 0, target.address, target.port, (problem, channel) => {
      clearTimeout(timer);
      if (problem) fail(problem.message);
      else resolve(channel);
    });
  });

const logIn = async (target: SshTarget, limits: SshLimits, sock?: ClientChannel): Promise<ssh2.Client> => {
  const privateKey = await target.privateKey();
  return new Promise((resolve, reject) => {
    const client = new ssh2.Client();
    let refusal: unknown;
    const verify = (key: Buffer, answer: (isIt: boolean) => void): void => {
      target.acceptHostKey(fingerprintOf(key)).then(
        () => answer(true),
        (problem: unknown) => {
          refusal = problem;
          answer(false);
        },
      );
    };
    // After the handshake, an error closes the connection, and callers see their channels close.
    client.on('error', (problem) => reject(refusal === undefined ? failureOf(target, problem) : refusalOf(refusal)));
    client.once('close', () => reject(new SshConnectFailed('host-unreachable', `${placeOf(target)} closed the connection before login completed.`)));
    client.once('ready', () => resolve(client));
    connect(client, { ...configurationOf(target, limits), ...(sock && { sock }), privateKey, hostVerifier: verify }, reject);
  });
};

const connect = (client: ssh2.Client, configuration: ConnectConfig, reject: (problem: unknown) => void): void => {
  try {
    // Nagle's algorithm and delayed acknowledgements would add 40 ms to every short command.
    client.connect(configuration).setNoDelay(true);
  } catch {
    // The library's message may contain parts of the key.
    reject(new SshConnectFailed('host-login-refused', 'The private key stored for this host cannot be read. Remove the host, and add it with another key.'));
  }
};

const configurationOf = ({ address, port, user }: SshTarget, limits: SshLimits): ConnectConfig => ({
  host: address,
  port,
  username: user,
  readyTimeout: limits.connectMs,
  keepaliveInterval: limits.keepAliveMs,
  keepaliveCountMax: limits.keepAliveCountMax,
  algorithms: { serverHostKey: HOST_KEY_ORDER },
  authHandler: ['publickey'],
});

/** The address for use in messages. */
const placeOf = ({ address, port }: Pick<SshTarget, 'address' | 'port'>): string => `${address} port ${port}`;

const refusalOf = (refusal: unknown): Error => {
  if (refusal instanceof HostRefused && refusal.code === 'host-key-changed') return new SshConnectFailed('host-key-changed', refusal.message, { cause: refusal });
  return refusal instanceof Error ? refusal : new Error('The host key could not be verified.', { cause: refusal });
};

const failureOf = (target: SshTarget, problem: Error & ssh2.ClientErrorExtensions): SshConnectFailed => {
  if (problem.level === 'client-authentication') {
    return new SshConnectFailed('host-login-refused', `${placeOf(target)} rejected this key for user ${target.user}. Add the public key to ~${target.user}/.ssh/authorized_keys.`);
  }
  return new SshConnectFailed('host-unreachable', `${placeOf(target)} cannot be reached: ${problem.message || 'the connection failed'}.`, { cause: problem });
};

/** Returns why a private key is unusable, without revealing any of it; undefined if it is usable. */
export const faultOfPrivateKey = (text: string): string | undefined => {
  const parsed = ssh2.utils.parseKey(text);
  if (parsed instanceof Error) {
    if (/passphrase|encrypted/i.test(parsed.message)) return 'The private key is protected by a passphrase. Create an unprotected key for Holdfast: ssh-keygen -t ed25519 -N "" -f FILE.';
    return 'It is not a private key in the OpenSSH or PEM format. Create one: ssh-keygen -t ed25519 -N "" -f FILE.';
  }
  return parsed.isPrivateKey() ? undefined : 'It is a public key. Provide the private key; Holdfast stores it encrypted.';
};

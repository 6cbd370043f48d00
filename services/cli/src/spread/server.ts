// One server as the `control-plane` commands reach it: over SSH, as root, through on-server.sh.
import { isIPv6 } from 'node:net';
import { PassThrough, Readable, type Writable } from 'node:stream';
import { HOST_ADDRESS, messageOf } from '@holdfast/domain';
import { COMMAND_LOCK_SECONDS } from '@holdfast/infra/member';
import { isUrl, readUrl } from '@holdfast/domain/grammar';
import { problemOf, SshConnectFailed, SshTransport } from '@holdfast/infra/providers/ssh';
import { readScript } from '@holdfast/infra/scripts';
import { CliFailure, EXIT, malformed } from '../problem.js';

const SCRIPT = readScript(import.meta.url, 'on-server.sh');
const OUTPUT_FOLLOWS = 'holdfast-output-follows\n';
/** A step is given up when no byte has moved for this long. */
const STALL_MS = 15 * 60_000;
const SSH_PORT = 22;
const RENEW_MS = 5_000;

export interface Login {
  /** The name or address as it was typed. */
  readonly host: string;
  readonly port: number;
  readonly user: string;
  /** Of the host key. Without one, the first that the server shows is pinned. */
  readonly fingerprint?: string | undefined;
}

/** Reads `[user@]host[:port]`. Throws CliFailure. */
export const loginOf = (text: string, user = 'root'): Login => {
  if (isIPv6(text)) return { host: text.toLowerCase(), port: SSH_PORT, user };
  const { value: url } = readUrl(isUrl(text) ? text : `ssh://${text}`);
  if (url !== undefined && url.password !== '') throw malformed('Holdfast logs in with a key. Leave the password out.');
  if (url?.scheme !== 'ssh' || url.path !== '' || !HOST_ADDRESS.test(url.host))
    throw malformed(`${JSON.stringify(text)} is not a server. Write [user@]host[:port].`);
  return { host: url.host.toLowerCase(), port: url.port ?? SSH_PORT, user: url.user || user };
};

export const isSamePlace = (one: Login, other: Login): boolean => one.host === other.host && one.port === other.port;

export const failed = (code: string, detail: string, next = 'Fix the cause and repeat the command: it continues where it stopped.'): CliFailure =>
  new CliFailure(EXIT.failed, { title: 'The command failed', code, detail }, next);

export class Server {
  readonly transport: SshTransport;
  private readonly lock = new AbortController();

  /** @param acceptedKeys fingerprints that replace the pinned one */
  constructor(
    public login: Login,
    privateKey: string,
    acceptedKeys: readonly string[],
  ) {
    const { host, port, user } = login;
    const acceptHostKey = async (fingerprint: string): Promise<void> => {
      const pinned = this.login.fingerprint ?? fingerprint;
      if (pinned !== fingerprint && !acceptedKeys.includes(fingerprint)) {
        const remedy = 'If it was reinstalled, read the fingerprint on the server itself, and add: --accept-key FINGERPRINT';
        throw new SshConnectFailed('host-key-changed', `${host} shows the host key ${fingerprint}, but ${pinned} is known. ${remedy}`);
      }
      this.login = { ...login, fingerprint };
    };
    this.transport = new SshTransport({ hostId: host, address: host, port, user, privateKey: async () => privateKey, acceptHostKey });
  }

  get host(): string {
    return this.login.host;
  }

  /** Runs a function of the script, or a program, and returns its output. Throws CliFailure. */
  async run(what: string, argv: readonly string[], stdin?: AsyncIterable<Uint8Array>): Promise<string> {
    const pieces: Buffer[] = [];
    await this.stream(what, argv, (piece) => void pieces.push(piece), stdin);
    return Buffer.concat(pieces).toString().trim();
  }

  /** Like `run`, for output of any size. The stream fails if the program does. */
  output(what: string, argv: readonly string[]): Readable {
    const output = new PassThrough();
    this.stream(what, argv, (piece) => written(output, piece)).then(
      () => output.end(),
      // A reader that begins later gets the error from the stream's state.
      (error: Error) => output.on('error', () => undefined).destroy(error),
    );
    return output;
  }

  async readJson<T>(path: string): Promise<T | undefined> {
    const text = await this.run(`Reading ${path}`, ['show', path]);
    try {
      return text === '' ? undefined : (JSON.parse(text) as T);
    } catch {
      // The parser's message would quote the file, which may hold keys.
      throw failed('member-failed', `${path} on ${this.host} is damaged.`, 'Copy it from another member, or replace this one.');
    }
  }

  async existing(paths: readonly string[]): Promise<string[]> {
    return (await this.run('Looking for files', ['existing', ...paths])).split('\n').filter((path) => path !== '');
  }

  async has(path: string): Promise<boolean> {
    return (await this.existing([path])).length > 0;
  }

  /** New files can be read only by the owner of their folder. */
  async put(files: Readonly<Record<string, string>>): Promise<void> {
    const lines = Object.entries(files).map(([path, content]) => Buffer.from(`${path} ${Buffer.from(content).toString('base64')}\n`));
    await this.run('Writing files', ['put', String(lines.length)], Readable.from(lines));
  }

  /** Tries to lock the server until `close`, and returns the token of whoever has the lock. Once the lock is lost, every step fails. */
  hold(token: string): Promise<string> {
    const stdin = new PassThrough();
    const renewing = setInterval(() => stdin.write('\n'), RENEW_MS).unref();
    return new Promise((resolve, reject) => {
      let said = '';
      const onOutput = (_stream: string, piece: Uint8Array): void => {
        said += Buffer.from(piece).toString();
        const holder = /^holder=(.*)\n/m.exec(said)?.[1];
        if (holder !== undefined) resolve(holder);
      };
      const end = (cause: string): void => {
        clearInterval(renewing);
        const failure = failed('host-unreachable', `The session on ${this.host} has ended: ${cause}`);
        this.lock.abort(failure);
        reject(failure);
      };
      this.transport.exec({ argv: ['sh', '-c', SCRIPT, 'sh', 'hold', token, String(COMMAND_LOCK_SECONDS)], stdin, onOutput, signal: this.lock.signal }).then(
        () => end(said.replace(/^holder=.*/m, 'its lock has expired.').trim()),
        (error: unknown) => end(messageOf(error)),
      );
    });
  }

  async close(): Promise<void> {
    this.lock.abort();
    await this.transport.close();
  }

  private async stream(what: string, argv: readonly string[], take: (piece: Buffer) => Promise<void> | void, input?: AsyncIterable<Uint8Array>): Promise<void> {
    const stalled = new AbortController();
    const timer = setTimeout(() => stalled.abort(new Error(`it has made no progress for ${STALL_MS / 60_000} minutes.`)), STALL_MS);
    async function* stdin(): AsyncIterable<Uint8Array> {
      for await (const piece of input ?? []) {
        timer.refresh();
        yield piece;
      }
    }
    let complaints = '';
    const takeOutput = afterGreeting(take);
    const onOutput = (stream: string, piece: Uint8Array): Promise<void> | void => {
      timer.refresh();
      if (stream === 'stdout') return takeOutput(Buffer.from(piece));
      complaints = (complaints + Buffer.from(piece).toString()).slice(-4000);
    };
    try {
      const signal = AbortSignal.any([stalled.signal, this.lock.signal]);
      const exitCode = await this.transport.exec({ argv: ['sh', '-c', SCRIPT, 'sh', ...argv], stdin: stdin(), onOutput, signal });
      if (exitCode !== 0) throw new Error(complaints.trim() || `exit code ${exitCode}.`);
    } catch (error) {
      if (error instanceof CliFailure) throw error;
      const problem = problemOf(error);
      throw failed(problem?.code ?? 'member-failed', problem?.detail ?? `${what} failed on ${this.host}: ${messageOf(error)}`);
    } finally {
      clearTimeout(timer);
    }
  }
}

const written = (stream: Writable, piece: Buffer): Promise<void> =>
  new Promise((resolve, reject) => stream.write(piece, (error) => (error ? reject(error) : resolve())));

/** Passes on only what the script itself prints. */
const afterGreeting = <T>(take: (piece: Buffer) => T): ((piece: Buffer) => T | undefined) => {
  let start: Buffer | undefined = Buffer.alloc(0);
  return (piece) => {
    if (start === undefined) return take(piece);
    const seen = Buffer.concat([start, piece]);
    const at = seen.indexOf(OUTPUT_FOLLOWS);
    start = at < 0 ? seen : undefined;
    return at < 0 ? undefined : take(seen.subarray(at + OUTPUT_FOLLOWS.length));
  };
};

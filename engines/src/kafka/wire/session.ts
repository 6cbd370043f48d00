import { connect, type TLSSocket } from 'node:tls';
import type { Machine, PasswordLogin, ServerAddress } from '@holdfast/domain';
import { tlsTo, unprovenOr } from '../../kit/connection-checks.js';
import { withEitherPassword } from '../../kit/either-password.js';
import { fieldOf, NodeNotAnswering, WrongNodeState } from '../../kit/node-errors.js';
import { int16, int32, Reader, struct } from './codec.js';
import { AUTHENTICATE, CODES, TRANSIENT_CODES, type Api } from './requests.js';

export const REQUEST_MS = 20_000;
const RESPONSE_BYTES_MAX = 64 * 1024 ** 2;
const HANDSHAKE = { key: 17, version: 1 };
const TAGS = struct({});

export class KafkaRefused extends WrongNodeState {
  constructor(
    nodeName: string,
    purpose: string,
    readonly errorCode: number,
    readonly reason: string,
  ) {
    super(nodeName, `Kafka refused to ${purpose}: ${reason}`);
  }
}

export const isLoginRefusal = (error: unknown): boolean => error instanceof KafkaRefused && error.errorCode === CODES.loginFailed;

/** Finds the first error code at any depth of a response. */
const failureIn = (value: unknown, tolerated: readonly number[], within?: string): { code: number; reason: string } | undefined => {
  if (typeof value !== 'object' || value === null || Buffer.isBuffer(value)) return undefined;
  const { error = 0, message, name = within } = value as { error?: number; message?: string | null; name?: string };
  if (error !== 0 && !tolerated.includes(error)) return { code: error, reason: `error ${error}${name ? ` for ${name}` : ''}. ${message ?? ''}`.trim() };
  for (const part of Object.values(value)) {
    const failure = failureIn(part, tolerated, name);
    if (failure !== undefined) return failure;
  }
  return undefined;
};

const shortText = (value: string): Buffer => Buffer.concat([int16.write(value.length), Buffer.from(value)]);

/** One TLS connection to one server, which answers requests in their order. It never follows an address that the server reports. */
export class Session {
  private readonly socket: TLSSocket;
  private readonly waiting: { resolve(frame: Buffer): void; reject(error: unknown): void }[] = [];
  private chunks: Buffer[] = [];
  private buffered = 0;
  private frameBytes: number | undefined;
  private failure: unknown;
  onBroken: (() => void) | undefined;

  constructor(
    readonly node: ServerAddress,
    public timeoutMs = REQUEST_MS,
  ) {
    const tls = tlsTo(node);
    if (tls === undefined) throw new WrongNodeState(node.name, 'it has no certificate, and Holdfast runs Kafka only with TLS.');
    this.socket = connect({ ...tls, port: node.port }).setNoDelay();
    this.socket.on('data', (chunk: Buffer) => this.receive(chunk));
    this.socket.on('close', () => this.fail(this.silence('the connection was closed')));
    this.socket.on('error', (error) => {
      const unproven = unprovenOr(node, error, fieldOf(error, 'code'));
      this.fail(unproven === error ? this.silence(fieldOf(error, 'message'), fieldOf(error, 'code')) : unproven);
    });
  }

  /** Logs in as an account of the server's configuration file. */
  static open(node: ServerAddress, login: PasswordLogin, timeoutMs?: number): Promise<Session> {
    return withEitherPassword(login, (each) => Session.logIn(node, each, timeoutMs), isLoginRefusal);
  }

  private static async logIn(node: ServerAddress, { user, password }: PasswordLogin, timeoutMs?: number): Promise<Session> {
    const session = new Session(node, timeoutMs);
    try {
      await session.choose('PLAIN');
      await session.ask(AUTHENTICATE, { token: Buffer.from(`\0${user}\0${password}`) });
      return session;
    } catch (error) {
      session.close();
      throw error;
    }
  }

  get isOpen(): boolean {
    return this.failure === undefined;
  }

  async choose(mechanism: string): Promise<void> {
    const code = int16.read(await this.exchange(HANDSHAKE, shortText(mechanism)));
    if (code !== 0) throw new KafkaRefused(this.node.name, `use ${mechanism}`, code, `error ${code}.`);
  }

  /** Throws NodeNotAnswering for an error that passes by itself, and KafkaRefused for any other that is not tolerated. */
  async ask<In, Out>(api: Api<In, Out>, request: NoInfer<In>, ...tolerated: readonly number[]): Promise<Out> {
    if (api.isChange) await (this.node.machine as Partial<Machine>).assertFencingToken?.();
    const reader = await this.exchange(api, Buffer.concat([TAGS.write({}), api.request.write(request)]));
    TAGS.read(reader);
    const response = api.response.read(reader);
    const failure = failureIn(response, tolerated);
    if (failure === undefined) return response;
    if (TRANSIENT_CODES.includes(failure.code)) throw this.silence(`it cannot ${api.purpose} yet: ${failure.reason}`, String(failure.code));
    throw new KafkaRefused(this.node.name, api.purpose, failure.code, failure.reason);
  }

  close(): void {
    this.onBroken = undefined;
    this.fail(this.silence('the connection was closed'));
  }

  silence(why: string, code = ''): NodeNotAnswering {
    return new NodeNotAnswering(this.node.name, `${this.node.machine.address}:${this.node.port}`, why, code);
  }

  private async exchange({ key, version }: typeof HANDSHAKE, body: Buffer): Promise<Reader> {
    if (!this.isOpen) throw this.failure;
    const request = Buffer.concat([int16.write(key), int16.write(version), int32.write(0), shortText('holdfast'), body]);
    const timer = setTimeout(() => this.fail(this.silence(`no response within ${this.timeoutMs} ms`)), this.timeoutMs);
    const answered = new Promise<Buffer>((resolve, reject) => this.waiting.push({ resolve, reject }));
    this.socket.write(Buffer.concat([int32.write(request.length), request]));
    // A response begins with its request's number.
    return new Reader((await answered.finally(() => clearTimeout(timer))).subarray(4));
  }

  private receive(chunk: Buffer): void {
    this.chunks.push(chunk);
    this.buffered += chunk.length;
    while (this.buffered >= (this.frameBytes ?? 4)) {
      const [all, length] = [Buffer.concat(this.chunks), this.frameBytes ?? 4];
      [this.chunks, this.buffered] = [[all.subarray(length)], all.length - length];
      this.frameBytes = this.frameBytes === undefined ? all.readUInt32BE() : undefined;
      if (this.frameBytes === undefined) this.waiting.shift()?.resolve(all.subarray(0, length));
      else if (this.frameBytes > RESPONSE_BYTES_MAX) return this.fail(this.silence(`it announced a response of ${this.frameBytes} bytes`));
    }
  }

  private fail(error: unknown): void {
    if (!this.isOpen) return;
    this.failure = error;
    this.socket.destroy();
    if (this.waiting.length === 0) this.onBroken?.();
    for (const request of this.waiting.splice(0)) request.reject(error);
  }
}

export const withSession = async <T>(node: ServerAddress, login: PasswordLogin, work: (session: Session) => Promise<T>, timeoutMs?: number): Promise<T> => {
  const session = await Session.open(node, login, timeoutMs);
  return work(session).finally(() => session.close());
};

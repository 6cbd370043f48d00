import { createCipheriv, createDecipheriv, hkdfSync, randomBytes, randomUUID } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import { messageOf, type NodeCalls } from '@holdfast/domain';
import type { Pool, PoolClient, QueryConfig } from 'pg';
import { within } from '../networks/index.js';

export type CallName = keyof NodeCalls;
export type RequestOf<Name extends CallName> = NodeCalls[Name][0];
export type AnswerOf<Name extends CallName> = NodeCalls[Name][1];

/** Every worker sees every call. A handler returns undefined for a call that is for another worker. */
export type CallHandlers = { readonly [Name in CallName]: (request: RequestOf<Name>) => Promise<AnswerOf<Name>> | undefined };

/** The worker took the call and failed. The message is meant for the caller. */
export class CallFailed extends Error {
  override readonly name = 'CallFailed';
}

/** One key, or a function that returns those in use: the first encrypts, and all decrypt. */
export type RelayKeys = Uint8Array | (() => readonly [Uint8Array, ...Uint8Array[]]);

interface Call {
  readonly id: string;
  readonly name: CallName;
  readonly request: never;
  readonly replyTo: string;
}

interface Reply {
  readonly id: string;
  readonly answer?: unknown;
  readonly failure?: string;
}

const CALLS = 'holdfast_calls';

/**
 * Calls workers from the API, through the notifications of Holdfast's database: a worker needs no open port, and the API no access to machines.
 * Nothing is stored or repeated, so a call that is lost is not answered. See infra/README.md.
 */
export class RelayCaller {
  private readonly name = `holdfast_replies_${randomBytes(8).toString('hex')}`;
  private readonly waiting = new Map<string, (reply: Reply) => void>();
  private readonly channel: Channel<Reply>;

  constructor(pool: Pool, key: RelayKeys) {
    this.channel = new Channel(pool, key, this.name, (reply) => this.waiting.get(reply.id)?.(reply));
  }

  /** Throws CallFailed, or NoAnswer if no worker has answered in time. */
  async call<Name extends CallName>(name: Name, request: RequestOf<Name>, timeoutMs: number): Promise<AnswerOf<Name>> {
    const id = randomUUID();
    const replied = new Promise<Reply>((resolve) => this.waiting.set(id, resolve));
    try {
      await this.channel.listen();
      await this.channel.send(CALLS, { id, name, request, replyTo: this.name });
      const { answer, failure } = await within(timeoutMs, replied);
      if (failure !== undefined) throw new CallFailed(failure);
      return answer as AnswerOf<Name>;
    } finally {
      this.waiting.delete(id);
    }
  }

  close(): Promise<void> {
    return this.channel.close();
  }
}

const RETRY_MS = 1_000;

/** Answers calls until the signal is aborted. */
export const serveCalls = async (pool: Pool, key: RelayKeys, handlers: CallHandlers, signal: AbortSignal, onFailure: (error: unknown) => void): Promise<void> => {
  const channel = new Channel<Call>(pool, key, CALLS, ({ id, name, request, replyTo }) => {
    // An API of a newer version may know more calls.
    const answered = Object.hasOwn(handlers, name) ? handlers[name](request) : undefined;
    answered
      ?.then((answer) => ({ id, answer }), (error: unknown) => ({ id, failure: messageOf(error) }))
      .then((reply) => channel.send(replyTo, reply))
      .catch(onFailure);
  });
  while (!signal.aborted) {
    await channel.listen().catch(onFailure);
    await delay(RETRY_MS, undefined, { signal }).catch(() => undefined); // Only the signal ends it early.
  }
  await channel.close();
};

/** A notification holds less than 8000 bytes. */
const PIECE_CHARACTERS = 7_900;
const PULSE_MS = 5_000;
const IV_BYTES = 12;
const TAG_BYTES = 16;

const keyFrom = (secret: Uint8Array): Buffer => Buffer.from(hkdfSync('sha256', secret, '', 'holdfast relay', 32));

/** Receives the messages of one channel, and sends to any. They are encrypted, since the server may log statements, and a terminal's input may be a password. */
class Channel<Message> {
  private readonly secrets: Exclude<RelayKeys, Uint8Array>;
  private listening: Promise<() => void> | undefined;
  private isClosed = false;

  constructor(
    private readonly pool: Pool,
    secret: RelayKeys,
    private readonly name: string,
    private readonly onMessage: (message: Message) => void,
  ) {
    this.secrets = typeof secret === 'function' ? secret : () => [secret];
  }

  /** Connects unless it is connected. */
  async listen(): Promise<void> {
    if (this.isClosed) throw new Error('This process is shutting down.');
    this.listening ??= this.connect().catch((error: unknown) => {
      this.listening = undefined;
      throw error;
    });
    await this.listening;
  }

  /** The notifications of one transaction arrive together and in order. Each piece begins with the number of those that follow. */
  async send(channel: string, message: object): Promise<void> {
    const iv = randomBytes(IV_BYTES);
    const cipher = createCipheriv('aes-256-gcm', keyFrom(this.secrets()[0]), iv);
    const text = Buffer.concat([iv, cipher.update(JSON.stringify(message)), cipher.final(), cipher.getAuthTag()]).toString('base64');
    const count = Math.ceil(text.length / PIECE_CHARACTERS);
    const pieces = Array.from({ length: count }, (_, at) => `${count - at - 1} ${text.slice(at * PIECE_CHARACTERS, (at + 1) * PIECE_CHARACTERS)}`);
    await this.pool.query('select count(pg_notify($1, piece)) from unnest($2::text[]) as piece', [channel, pieces]);
  }

  async close(): Promise<void> {
    this.isClosed = true;
    const [connected] = await Promise.allSettled([this.listening]);
    if (connected.status === 'fulfilled') connected.value?.();
  }

  /** Returns the function that disconnects. */
  private async connect(): Promise<() => void> {
    const client = await this.pool.connect();
    const ask = (text: string): Promise<unknown> => client.query({ text, query_timeout: PULSE_MS } as QueryConfig);
    let isOpen = true;
    const disconnect = (): void => {
      if (!isOpen) return;
      [isOpen, this.listening] = [false, undefined];
      clearInterval(pulse);
      client.release(true);
    };
    // A connection that only listens would never notice that its server is lost.
    const pulse = setInterval(() => void ask('select').catch(disconnect), PULSE_MS).unref();
    this.receiveFrom(client.on('error', disconnect));
    try {
      // A listener that does not read keeps the server's queue of notifications from being emptied, so the server drops such a connection.
      await ask(`set tcp_user_timeout = '30s'; listen ${this.name}`);
    } catch (error) {
      disconnect();
      throw error;
    }
    return disconnect;
  }

  private receiveFrom(client: PoolClient): void {
    const pieces: string[] = [];
    client.on('notification', ({ payload = '' }) => {
      const [following, piece = ''] = payload.split(' ');
      pieces.push(piece);
      if (Number(following) > 0) return;
      const bytes = Buffer.from(pieces.splice(0).join(''), 'base64');
      const message = this.secrets().reduce<Message | undefined>((found, secret) => found ?? this.decrypt(keyFrom(secret), bytes), undefined);
      if (message !== undefined) this.onMessage(message);
    });
  }

  /** Returns undefined for what was not sent with this key. */
  private decrypt(key: Buffer, bytes: Buffer): Message | undefined {
    try {
      const decipher = createDecipheriv('aes-256-gcm', key, bytes.subarray(0, IV_BYTES), { authTagLength: TAG_BYTES }).setAuthTag(bytes.subarray(-TAG_BYTES));
      return JSON.parse(Buffer.concat([decipher.update(bytes.subarray(IV_BYTES, -TAG_BYTES)), decipher.final()]).toString()) as Message;
    } catch {
      return undefined;
    }
  }
}

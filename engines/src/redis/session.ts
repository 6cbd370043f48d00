import { ClientClosedError, ClientOfflineError, ConnectionTimeoutError, DisconnectsClientError, RedisClient, RESP_TYPES, SocketClosedUnexpectedlyError } from '@redis/client';
import type { PasswordLogin, ServerAddress } from '@holdfast/domain';
import { requireOwnListener, tlsTo, unprovenOr } from '../kit/connection-checks.js';
import { withEitherPassword } from '../kit/logs-in.js';
import { type Address, addressOf } from '../kit/members.js';
import { fieldOf, NodeNotAnswering } from '../kit/node-errors.js';
import { ADDRESS_UNREACHABLE_CODES, NoAnswer, within } from '@holdfast/infra/networks';

/** Limits of one connection. Callers that wait have deadlines of their own. */
const CONNECT_TIMEOUT_MS = 3_000;
const COMMAND_TIMEOUT_MS = 10_000;

const PROTOCOL = { RESP: 2 } as const;
const AS_BYTES = { typeMapping: { [RESP_TYPES.BLOB_STRING]: Buffer } };
/** The library's own `createClient` builds a class with every command for each new address: probes of a few stopped servers would keep the worker busy. */
const createClient = RedisClient.factory(PROTOCOL);

export interface SessionOptions {
  readonly connectTimeoutMs?: number;
  readonly commandTimeoutMs?: number;
  /** See `ServerAddress`. */
  readonly authority?: string | undefined;
  /** Called when the connection breaks; else the next command reports it. */
  readonly onBroken?: () => void;
}

/** One open connection. */
export interface Session {
  /** The CA certificate that verifies all servers of the cluster; see `ServerAddress`. */
  readonly authority?: string | undefined;
  /** Sends a command and returns its reply: strings, numbers, null or lists of these. Errors hold the server's message. */
  ask(...command: readonly (string | Buffer)[]): Promise<unknown>;
  /** As `ask`, with buffers in place of bulk strings. */
  bytes(...command: readonly string[]): Promise<unknown>;
  /** Returns the reply as a string. */
  text(...command: readonly string[]): Promise<string>;
}

/**
 * Connects to the node, lets `work` use the connection, and closes it whatever happens. Passwords are only sent in the protocol.
 *
 * @throws NodeNotAnswering when the server is not listening, does not accept connections yet, or the connection breaks.
 */
export const withSession = <T>(node: ServerAddress, login: PasswordLogin, work: (session: Session) => Promise<T>, options: SessionOptions = {}): Promise<T> =>
  withEitherPassword(login, isWrongPassword, (used) => withSessionAt(node.name, addressOf(node), used, work, { authority: node.authority, ...options }));

export const isWrongPassword = (error: unknown): boolean => errorCode(error) === 'WRONGPASS';

/** As `withSession`, for a server that is known by its address alone. */
export const withSessionAt = async <T>(name: string, { host, port }: Address, login: PasswordLogin, work: (session: Session) => Promise<T>, options: SessionOptions = {}): Promise<T> => {
  const connectTimeout = options.connectTimeoutMs ?? CONNECT_TIMEOUT_MS;
  const { authority } = options;
  const at = { name, port, machine: { address: host }, ...(authority === undefined ? {} : { authority }) };
  if (authority === undefined) await requireOwnListener(at);
  const client = createClient({
    username: login.user,
    password: login.password,
    ...PROTOCOL,
    // No reconnects: the caller decides whether to try again.
    socket: { port, connectTimeout, reconnectStrategy: false, ...(authority === undefined ? { host } : { tls: true, ...tlsTo(at), host }) },
    disableOfflineQueue: true,
  });
  // The running command reports a broken connection. Without this listener, Node would end the process.
  client.on('error', options.onBroken ?? (() => undefined));
  let isInTlsHandshake = authority !== undefined;
  client.on('connect', () => (isInTlsHandshake = false));
  const ask = async (command: readonly (string | Buffer)[], how?: typeof AS_BYTES): Promise<unknown> =>
    within(options.commandTimeoutMs ?? COMMAND_TIMEOUT_MS, client.sendCommand([...command], how));
  try {
    await within(connectTimeout, client.connect());
    return await work({ authority, ask: (...command) => ask(command), bytes: (...command) => ask(command, AS_BYTES), text: async (...command) => String(await ask(command)) });
  } catch (error) {
    if (error instanceof NodeNotAnswering || !isConnectionProblem(error)) throw unprovenOr(at, error, errorCode(error));
    const isClosedAtOnce = isInTlsHandshake && ['ECONNRESET', 'EPIPE'].includes(errorCode(error));
    throw new NodeNotAnswering(name, `${host}:${port}`, isClosedAtOnce ? CLOSED_AT_ONCE : messageOf(error), isClosedAtOnce ? FULL : errorCode(error));
  } finally {
    // Not `close`, which waits for the server: a frozen one never answers.
    client.destroy();
  }
};

export const messageOf = (error: unknown): string => fieldOf(error, 'message') || String(error);

/** Code of the refusal of a running server that has reached `maxclients`. */
export const FULL = 'MAXCLIENTS';
/** With TLS, a server at `maxclients` sends no error: it closes or resets the connection before the handshake. Node reports both as ECONNRESET. */
const CLOSED_AT_ONCE = 'it closes each new connection at once, which suggests that it has reached its max number of clients';
const isFull = (error: unknown): boolean => messageOf(error).includes('max number of clients reached');

/** The system's code (`ECONNREFUSED`), else the word that a server's error begins with (`READONLY`), else empty. */
export const errorCode = (error: unknown): string => isFull(error) ? FULL : fieldOf(error, 'code') || (/^-?([A-Z]{3,})\b/.exec(messageOf(error))?.[1] ?? '');

/** Errors of @redis/client for a connection that broke or was not made in time. They have no names of their own. */
const CLIENT_ERRORS = [SocketClosedUnexpectedlyError, ConnectionTimeoutError, ClientClosedError, ClientOfflineError, DisconnectsClientError];

/** Reports whether the error may be transient. False for wrong passwords and rejected commands. */
export const isConnectionProblem = (error: unknown): boolean =>
  error instanceof NodeNotAnswering || isFull(error) || error instanceof NoAnswer || ADDRESS_UNREACHABLE_CODES.includes(errorCode(error)) || CLIENT_ERRORS.some((known) => error instanceof known);

import { createHmac } from 'node:crypto';
import { createConnection as createSocket, type Socket } from 'node:net';
import type { PasswordLogin, ServerAddress } from '@holdfast/domain';
import { type Connection, type ConnectionOptions, createConnection, type RowDataPacket } from 'mysql2/promise';
import { requireOwnListener, unprovenOr, withAnswerLimit } from '../kit/connection-checks.js';
import { withEitherPassword } from '../kit/logs-in.js';
import { type Address, addressOf } from '../kit/members.js';
import { fieldOf, NodeNotAnswering } from '../kit/node-errors.js';
import { ADDRESS_UNREACHABLE_CODES } from '@holdfast/infra/networks';
import type { Dialect, Row, Session } from './dialect.js';
import { groupAddress } from './group-replication/address.js';
import { adminPortOf } from './layout.js';

export type { Row, Session } from './dialect.js';

/** Timeouts of a single attempt; polling loops have their own deadlines. */
const CONNECT_TIMEOUT_MS = 3_000;
const QUERY_TIMEOUT_MS = 10_000;

export interface SessionOptions {
  readonly timeoutMs?: number;
  /** By default `timeoutMs`. */
  readonly connectTimeoutMs?: number;
  /** See `ServerAddress`. */
  readonly authority?: string | undefined;
  /** Called when the connection breaks; else the next query reports it. */
  readonly onBroken?: () => void;
}

/**
 * Connects to the node, lets `work` use the connection, and closes it whatever happens. Passwords travel in the protocol alone.
 *
 * @throws NodeNotAnswering when the server is not listening, does not accept connections yet, or the connection breaks.
 */
export const withSession = <T>(dialect: Dialect, node: ServerAddress, login: PasswordLogin, work: (session: Session) => Promise<T>, options: SessionOptions = {}): Promise<T> =>
  withSessionAt(dialect, node.name, addressOf(node), login, work, { authority: node.authority, ...options });

/** As `withSession`, for a server that is known by its address alone. */
export const withSessionAt = async <T>(dialect: Dialect, name: string, address: Address, login: PasswordLogin, work: (session: Session) => Promise<T>, options: SessionOptions = {}): Promise<T> => {
  const { host, port } = address;
  const { authority } = options;
  const at = { name, port, machine: { address: host }, ...(authority === undefined ? {} : { authority }) };
  if (authority === undefined) await requireOwnListener(at);
  let connection: Connection | undefined;
  try {
    const timeoutMs = options.connectTimeoutMs ?? options.timeoutMs ?? CONNECT_TIMEOUT_MS;
    connection = await withEitherPassword(login, isAccessDenied, (used) => connect(address, { ...login, ...used }, timeoutMs, authority));
    // A connection that breaks is reported by the query that was under way.
    connection.on('error', options.onBroken ?? (() => undefined));
    const open = connection;
    await ask(name, open, dialect.ownSession, [], options.timeoutMs ?? QUERY_TIMEOUT_MS);
    return await work({ dialect, nodeName: name, authority, lockName: lockNameOf(login), query: (sql, values = [], timeoutMs = options.timeoutMs ?? QUERY_TIMEOUT_MS) => ask(name, open, sql, values, timeoutMs) });
  } catch (error) {
    if (error instanceof NodeNotAnswering || !isConnectionProblem(error)) throw unprovenOr(at, error, errorCode(error));
    throw new NodeNotAnswering(name, `${host}:${port}`, messageOf(error), errorCode(error));
  } finally {
    // Do not wait for a graceful close: a frozen server would never respond.
    connection?.destroy();
  }
};

/** Connects as an application does: to the usual port, and without Holdfast's own settings. The caller must destroy the connection. */
export const connectAsClient = async (node: ServerAddress, { user, password, database }: PasswordLogin & { readonly database: string }): Promise<Connection> => {
  const [address, { authority }] = [addressOf(node), node];
  if (authority === undefined) await requireOwnListener(node);
  // Without LOCAL_FILES the server refuses LOAD DATA LOCAL, which would ask for a file of this computer.
  const options = { flags: ['-LOCAL_FILES', '-IGNORE_SPACE'], multipleStatements: false, disableEval: true, connectTimeout: CONNECT_TIMEOUT_MS };
  try {
    return await createConnection({ ...address, user, password, database, ...options, ...encrypted(address.host, address, authority) });
  } catch (error) {
    throw isConnectionProblem(error) ? new NodeNotAnswering(node.name, `${address.host}:${address.port}`, messageOf(error), errorCode(error)) : unprovenOr(node, error, errorCode(error));
  }
};

/** Lock names are limited to 64 characters. */
const lockNameOf = ({ password }: PasswordLogin): string => `holdfast-${createHmac('sha256', password).update('holdfast lock').digest('base64url')}`;

/** Falls back to the admin port when all connections are taken. For a server started without that port, throws the original error. */
const connect = async ({ host, port }: Address, login: PasswordLogin, connectTimeout: number, authority: string | undefined): Promise<Connection> => {
  const { otherPassword: _, ...used } = login;
  const options = { ...used, connectTimeout, supportBigNumbers: true, bigNumberStrings: true, dateStrings: true, ...TEXT_ONLY };
  const to = (at: Address): Promise<Connection> => createConnection({ ...at, ...options, ...encrypted(host, at, authority) });
  try {
    return await to({ host, port });
  } catch (error) {
    if (errorCode(error) !== 'ER_CON_COUNT_ERROR') throw error;
    // A member of a group may have its admin port elsewhere. On loopback, only a certificate shows whose port that is.
    const ofMember = authority === undefined ? undefined : groupAddress({ host });
    const toAdminPort = to({ host, port: adminPortOf(port) });
    try {
      return await (ofMember === undefined ? toAdminPort : toAdminPort.catch(() => to(ofMember)));
    } catch {
      throw error;
    }
  }
};

/**
 * The client does not tell Node which address it checks the certificate for; Node then asks the socket.
 * Without TLS, MySQL takes an account's first login after a start only if the password is encrypted with a key that it sends.
 */
const encrypted = (host: string, at: Address, authority: string | undefined): Pick<ConnectionOptions, 'ssl' | 'stream' | 'allowPublicKeyRetrieval'> =>
  authority === undefined
    ? { allowPublicKeyRetrieval: true }
    : { ssl: { ca: authority, verifyIdentity: true }, stream: () => Object.assign(createSocket(at.port, at.host).setNoDelay(), { _host: host }) };

/** Returns values as text: the server's numbers may exceed JavaScript's precision. */
const TEXT_ONLY = { typeCast: (field: { string(): string | null }): string | null => field.string() } as const;

const ask = async (name: string, connection: Connection, sql: string, values: readonly unknown[], timeoutMs: number): Promise<readonly Row[]> => {
  const { stream } = (connection as unknown as { readonly connection: { readonly stream: Socket } }).connection;
  const [rows] = await withAnswerLimit(name, stream, () => connection.query<RowDataPacket[]>({ sql, timeout: timeoutMs }, [...values]));
  return Array.isArray(rows) ? rows : [];
};

/** Falls back to the code, because some client errors have an empty message. */
export const messageOf = (error: unknown): string => fieldOf(error, 'message') || fieldOf(error, 'code') || String(error);

/** The server's error name (`ER_…`), else the system's code (`ECONNREFUSED`), else empty. */
export const errorCode = (error: unknown): string => fieldOf(error, 'code');

export const isAccessDenied = (error: unknown): boolean => errorCode(error) === 'ER_ACCESS_DENIED_ERROR';

/** Transient error codes of the system, the client, and a server that is starting or stopping. */
const PASSING = [
  ...ADDRESS_UNREACHABLE_CODES,
  ...['PROTOCOL_CONNECTION_LOST', 'PROTOCOL_SEQUENCE_TIMEOUT'],
  ...['ER_SERVER_SHUTDOWN', 'ER_CONNECTION_KILLED', 'ER_QUERY_INTERRUPTED', 'ER_CON_COUNT_ERROR'],
];

/** Matches a disconnect during the TLS handshake, which the client reports with the same code as a rejected certificate. */
const BROKEN_HANDSHAKE = /disconnected before secure TLS connection|ECONNRESET|EPIPE/;

/** Reports whether the error is a transient connection failure. Wrong passwords and rejected statements are not. */
export const isConnectionProblem = (error: unknown): boolean => error instanceof NodeNotAnswering || PASSING.includes(errorCode(error)) || /closed state/.test(fieldOf(error, 'message')) || BROKEN_HANDSHAKE.test(fieldOf(error, 'message'));

const ESCAPES: Readonly<Record<string, string>> = { n: '\n', t: '\t', 0: '\0' };

/** Parses a result as the client prints it in batch mode. NULL is read as that word. */
export const rowsIn = (result: string): Row[] => {
  const unescape = (text: string): string => text.replaceAll(/\\(.)/g, (_, letter: string) => ESCAPES[letter] ?? letter);
  const [names = [], ...rows] = result.split('\n').slice(0, -1).map((line) => line.split('\t').map(unescape));
  return rows.map((row) => Object.fromEntries(names.map((name, at) => [name, row[at] ?? null])));
};

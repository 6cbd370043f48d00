import { createHmac } from 'node:crypto';
import { createConnection as createSocket, type Socket } from 'node:net';
import type { ServerAddress } from '@holdfast/domain';
import { type Connection, type ConnectionOptions, createConnection, type RowDataPacket } from 'mysql2/promise';
import { requireOwnListener, unprovenOr, withAnswerLimit } from '../../engine-support/connection-checks.js';
import { fieldOf, NodeNotAnswering } from '../../engine-support/node-errors.js';
import { ADDRESS_UNREACHABLE_CODES } from '../../networks/index.js';
import type { Dialect, Login, Row, Session } from './dialect.js';
import { type Address, addressOf, adminPortOf } from './layout.js';

export type { Login, Row, Session } from './dialect.js';

/** Limits of one look at a server; waits have deadlines of their own around it. */
const CONNECT_TIMEOUT_MS = 3_000;
const QUERY_TIMEOUT_MS = 10_000;

export interface SessionOptions {
  readonly timeoutMs?: number;
  /** See `ServerAddress`. */
  readonly authority?: string | undefined;
  /** Called when the connection breaks; else the next query reports it. */
  readonly onBroken?: () => void;
}

/**
 * Connects to the node, lets `work` use the connection, and closes it whatever happens. Passwords travel in the protocol alone.
 *
 * @throws NodeNotAnswering when nobody listens, the server does not let anyone in yet, or the connection breaks.
 */
export const withSession = <T>(dialect: Dialect, node: ServerAddress, login: Login, work: (session: Session) => Promise<T>, options: SessionOptions = {}): Promise<T> =>
  withSessionAt(dialect, node.name, addressOf(node), login, work, { authority: node.authority, ...options });

/** As `withSession`, for a server that is known by its address alone. */
export const withSessionAt = async <T>(dialect: Dialect, name: string, address: Address, login: Login, work: (session: Session) => Promise<T>, options: SessionOptions = {}): Promise<T> => {
  const { host, port } = address;
  const { authority } = options;
  const at = { name, port, machine: { address: host }, ...(authority === undefined ? {} : { authority }) };
  if (authority === undefined) await requireOwnListener(at);
  let connection: Connection | undefined;
  try {
    connection = await connect(address, login, options.timeoutMs ?? CONNECT_TIMEOUT_MS, authority);
    // A connection that breaks is reported by the query that was under way.
    connection.on('error', options.onBroken ?? (() => undefined));
    const open = connection;
    return await work({ dialect, nodeName: name, authority, lockName: lockNameOf(login), query: (sql, values = [], timeoutMs = options.timeoutMs ?? QUERY_TIMEOUT_MS) => ask(name, open, sql, values, timeoutMs) });
  } catch (error) {
    if (error instanceof NodeNotAnswering || !isConnectionProblem(error)) throw unprovenOr(at, error, errorCode(error));
    throw new NodeNotAnswering(name, `${host}:${port}`, messageOf(error), errorCode(error));
  } finally {
    // Does not wait for a goodbye: a frozen server would never give it.
    connection?.destroy();
  }
};

/** Of at most 64 characters. */
const lockNameOf = ({ password }: Login): string => `holdfast-${createHmac('sha256', password).update('holdfast lock').digest('base64url')}`;

/** A server whose connections are all taken serves well: it is asked through its other port. One that was started before it had that port says that it is full. */
const connect = async ({ host, port }: Address, login: Login, connectTimeout: number, authority: string | undefined): Promise<Connection> => {
  const to = (at: number): Promise<Connection> => createConnection({ host, port: at, ...login, ...encrypted(host, at, authority), connectTimeout, supportBigNumbers: true, bigNumberStrings: true, dateStrings: true, ...TEXT_ONLY });
  try {
    return await to(port);
  } catch (error) {
    if (errorCode(error) !== 'ER_CON_COUNT_ERROR') throw error;
    try {
      return await to(adminPortOf(port));
    } catch {
      throw error;
    }
  }
};

/** The client does not tell Node which address it checks the certificate for; Node then asks the socket. */
const encrypted = (host: string, port: number, authority: string | undefined): Pick<ConnectionOptions, 'ssl' | 'stream'> =>
  authority === undefined ? {} : { ssl: { ca: authority, verifyIdentity: true }, stream: () => Object.assign(createSocket(port, host), { _host: host }) };

/** Numbers of the server may be larger than ours; as texts they are what it said. */
const TEXT_ONLY = { typeCast: (field: { string(): string | null }): string | null => field.string() } as const;

const ask = async (name: string, connection: Connection, sql: string, values: readonly unknown[], timeoutMs: number): Promise<readonly Row[]> => {
  const { stream } = (connection as unknown as { readonly connection: { readonly stream: Socket } }).connection;
  const [rows] = await withAnswerLimit(name, stream, () => connection.query<RowDataPacket[]>({ sql, timeout: timeoutMs }, [...values]));
  return Array.isArray(rows) ? rows : [];
};

/** What an error says of itself; some of the client's have an empty message and only a code. */
export const messageOf = (error: unknown): string => fieldOf(error, 'message') || fieldOf(error, 'code') || String(error);

/** The server's name of its refusal (`ER_…`), else the system's code (`ECONNREFUSED`), else empty. */
export const errorCode = (error: unknown): string => fieldOf(error, 'code');

/** "Not now", by the system, the client, and a server that is coming up or going down. */
const PASSING = [
  ...ADDRESS_UNREACHABLE_CODES,
  ...['PROTOCOL_CONNECTION_LOST', 'PROTOCOL_SEQUENCE_TIMEOUT'],
  ...['ER_SERVER_SHUTDOWN', 'ER_CONNECTION_KILLED', 'ER_QUERY_INTERRUPTED', 'ER_CON_COUNT_ERROR'],
];

/** A server that ends in the middle of a handshake; the client gives that the code of a certificate that was refused. */
const BROKEN_HANDSHAKE = /disconnected before secure TLS connection|ECONNRESET|EPIPE/;

/** True for errors that say "not now". Wrong passwords and refused statements are not among them. */
export const isConnectionProblem = (error: unknown): boolean => error instanceof NodeNotAnswering || PASSING.includes(errorCode(error)) || /closed state/.test(fieldOf(error, 'message')) || BROKEN_HANDSHAKE.test(fieldOf(error, 'message'));

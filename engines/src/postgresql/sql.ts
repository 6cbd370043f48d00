import type { EventEmitter } from 'node:events';
import { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import pg from 'pg';
import { messageOf, type ServerAddress } from '@holdfast/domain';
import { allEnded } from '@holdfast/infra/waiting';
import { ServerNotProven, tlsTo, unprovenOr, withAnswerLimit } from '../kit/connection-checks.js';
import { NodeNotAnswering } from '../kit/node-errors.js';
import { ADDRESS_UNREACHABLE_CODES } from '@holdfast/infra/networks';

/** Timeouts of a single attempt; polling loops have their own deadlines. */
const CONNECT_TIMEOUT_MS = 3_000;
const QUERY_TIMEOUT_MS = 30_000;

/** What the server's views call the control plane's connections. */
export const OWN_APPLICATION_NAME = 'holdfast';

export interface Login {
  readonly user: string;
  readonly password: string;
  /** See `PasswordLogin`. */
  readonly otherPassword?: string;
  readonly database?: string;
  /** Leaves out the settings that only a superuser may change. */
  readonly isUnprivileged?: true;
}

export type Row = Readonly<Record<string, unknown>>;
export type Value = string | number | null | readonly string[];

/** Thrown when the program on the server's port requests cleartext or MD5 authentication. The password is not sent. */
export class PasswordNotSent extends Error {
  override readonly name = 'PasswordNotSent';
  constructor(nodeName: string) {
    super(`${nodeName}: a process on its port asked for a plaintext password, which Holdfast servers never do. Identify the process.`);
  }
}

/** One open connection. */
export interface Session {
  /** Fingerprint of the server's certificate; undefined on an unencrypted connection. */
  readonly fingerprint: string | undefined;
  /** Rows of one statement. Values go as parameters, names through `quoteIdentifier`. */
  query<R extends Row = Row>(sql: string, values?: readonly Value[]): Promise<R[]>;
}

export interface ConnectOptions {
  readonly connectTimeoutMs?: number;
  readonly queryTimeoutMs?: number;
  /** Called when the connection breaks; else the next statement reports it. */
  readonly onBroken?: () => void;
  /** Replaces `queryTimeoutMs` on a connection that serves several callers. */
  readonly currentQueryTimeoutMs?: () => number | undefined;
  /** Replaces Holdfast's own name and settings. */
  readonly startup?: Pick<pg.ClientConfig, 'application_name' | 'options'>;
}

/** `client` is for work that reads rows one by one. */
type Work<T> = (session: Session & { readonly client: pg.Client }) => Promise<T>;

/** SQLSTATE of a server's error, else the system's code (`ECONNREFUSED`), else empty. */
export const errorCode = (error: unknown): string => (typeof error === 'object' && error !== null && 'code' in error ? String(error.code) : '');

/** `the database system is starting up`, `… is shutting down`: there is a server, and it will answer in a while. */
export const CANNOT_CONNECT_NOW = '57P03';

/** `sorry, too many clients already`. */
export const TOO_MANY_CONNECTIONS = '53300';

export const isWrongPassword = (error: unknown): boolean => errorCode(error) === '28P01';

export const SQLSTATE = { undefinedObject: '42704', duplicateObject: '42710', duplicateDatabase: '42P04', undefinedDatabase: '3D000', objectInUse: '55006' } as const;

export const quoteIdentifier = (name: string): string => pg.escapeIdentifier(name);
export const quoteLiteral = (text: string): string => pg.escapeLiteral(text);

/**
 * Overrides settings that users can change for the server or with `ALTER DATABASE … SET`. With another `search_path`, the superuser could call the
 * owner's functions and operators; statements therefore schema-qualify everything that is not built in. Other settings could block the connection or end its
 * statements and sessions, and a replica rejects serializable transactions. The last setting keeps these statements out of pg_stat_statements.
 */
const OWN_SETTINGS = [
  'search_path=pg_catalog,pg_temp',
  'role=none',
  'local_preload_libraries=',
  'default_transaction_read_only=off',
  'statement_timeout=0',
  'lock_timeout=0',
  'exit_on_error=off',
  'quote_all_identifiers=off',
  'idle_session_timeout=0',
  'idle_in_transaction_session_timeout=0',
  'default_transaction_isolation=read\\ committed',
  'pg_stat_statements.track=none',
];

/** These settings as libpq's `options`. */
export const ownOptions = (login: Pick<Login, 'isUnprivileged'>): string =>
  OWN_SETTINGS.filter((setting) => login.isUnprivileged !== true || !setting.startsWith('pg_stat_statements.')).map((setting) => `-c ${setting}`).join(' ');

/**
 * Opens a connection to the node, lets `work` use it, and closes it whatever happens. Without a socket left open, a node that
 * is going away never keeps the control plane waiting.
 *
 * If all connection slots are taken, including those reserved for superusers, it uses a replication connection, so a full server can still be managed.
 */
export const withSession = async <T>(node: ServerAddress, login: Login, work: Work<T>, options: ConnectOptions = {}): Promise<T> => {
  try {
    return await withConnection(node, login, work, options, {});
  } catch (error) {
    if (errorCode(error) !== TOO_MANY_CONNECTIONS || login.isUnprivileged === true) throw error;
    return withConnection(node, login, work, options, { replication: 'database' });
  }
};

/** A session that also takes the commands of the replication protocol. */
export const withReplicationSession = <T>(
  node: ServerAddress,
  login: Login,
  work: (session: Session) => Promise<T>,
  options: ConnectOptions = {},
): Promise<T> =>
  withConnection(node, login, work, options, { replication: 'database' });

/** During a rotation the server has one of two passwords. It may get the new one between two attempts, so that is tried again last. */
const withConnection: typeof withPassword = async (node, login, work, options, kind) => {
  let isAdmitted = false;
  const admitted: typeof work = (session) => {
    isAdmitted = true;
    return work(session);
  };
  for (const password of login.otherPassword === undefined ? [] : [login.password, login.otherPassword]) {
    try {
      return await withPassword(node, { ...login, password }, admitted, options, kind);
    } catch (error) {
      if (isAdmitted || !isWrongPassword(error)) throw error;
    }
  }
  return withPassword(node, login, work, options, kind);
};

const withPassword = async <T>(
  node: ServerAddress,
  login: Login,
  work: Work<T>,
  options: ConnectOptions,
  kind: { readonly replication?: 'database' },
): Promise<T> => {
  const socket = new Socket();
  const tls = tlsTo(node);
  let wantsToReadIt = false;
  const config: pg.ClientConfig & typeof kind = {
    stream: () => socket,
    host: node.machine.address,
    port: node.port,
    user: login.user,
    password: () => {
      if (wantsToReadIt) throw new PasswordNotSent(node.name);
      return login.password;
    },
    database: login.database ?? 'postgres',
    application_name: OWN_APPLICATION_NAME,
    connectionTimeoutMillis: options.connectTimeoutMs ?? CONNECT_TIMEOUT_MS,
    query_timeout: options.queryTimeoutMs ?? QUERY_TIMEOUT_MS,
    ssl: tls ?? false,
    options: ownOptions(login),
    ...options.startup,
    ...kind,
  };
  const client = new pg.Client(config);
  // A connection that breaks between two statements is reported by the next statement; without a listener it would end the process.
  client.on('error', options.onBroken ?? (() => undefined));
  // Holdfast's servers use SCRAM. A request for another method comes from a different program that has taken the port of a stopped server.
  const { connection } = client as unknown as { readonly connection: EventEmitter & { readonly stream: Socket } };
  for (const request of ['authenticationCleartextPassword', 'authenticationMD5Password']) connection.prependListener(request, () => (wantsToReadIt = true));
  let hasAnyBytes = false;
  connection.on('parameterStatus', ({ parameterName, parameterValue }: Record<string, string>) => {
    if (parameterName === 'server_encoding') hasAnyBytes = parameterValue === 'SQL_ASCII';
  });
  try {
    await client.connect();
    // Otherwise one name that is not UTF-8 would fail every statement that lists it.
    if (hasAnyBytes) await withAnswerLimit(node.name, socket, () => client.query(`set client_encoding = 'SQL_ASCII'`));
    return await work({
      client,
      fingerprint: connection.stream instanceof TLSSocket ? connection.stream.getPeerX509Certificate()?.fingerprint256 : undefined,
      query: async <R extends Row>(sql: string, values: readonly Value[] = []) => {
        // Replication connections take statements without parameters only.
        const statement = kind.replication ? { text: withValues(sql, values) } : { text: sql, ...(values.length === 0 ? {} : { values: [...values] }) };
        const limit = options.currentQueryTimeoutMs && { query_timeout: options.currentQueryTimeoutMs() ?? QUERY_TIMEOUT_MS };
        // pg copies an object slowly, which counts in the watcher's probes.
        const query = values.length === 0 && limit === undefined ? statement.text : { ...statement, ...limit };
        return (await withAnswerLimit(node.name, socket, () => client.query(query))).rows as R[];
      },
    });
  } catch (error) {
    if (tls !== undefined && /does not support SSL/.test(messageOf(error))) throw new ServerNotProven(node, messageOf(error));
    if (error instanceof NodeNotAnswering || !isConnectionProblem(error)) throw unprovenOr(node, error, errorCode(error));
    throw new NodeNotAnswering(node.name, `${node.machine.address}:${node.port}`, messageOf(error), errorCode(error));
  } finally {
    const ended = client.end();
    // Do not wait for the server to close the connection: a frozen one never would. With TLS, this stream is not the original socket.
    connection.stream.destroySoon();
    await ended;
  }
};

/** For pg_database. The limit -2 marks a database whose dropping was interrupted. MULE_INTERNAL cannot be converted to UTF-8, which the driver asks for. */
export const TAKES_CONNECTIONS = `datallowconn and datconnlimit <> -2 and pg_encoding_to_char(encoding) <> 'MULE_INTERNAL'`;

/** Whether a name from the server had bytes that are not UTF-8. It can be shown, but not sent back. */
export const isGarbled = (name: string): boolean => name.includes('\uFFFD');

/** Does the same in each database that takes connections, by default one after the other. One that is dropped meanwhile is left out. */
export const inEachDatabase = async (
  node: ServerAddress,
  login: Login,
  work: (session: Session) => Promise<void>,
  { atOnce = 1, ...options }: ConnectOptions & { readonly atOnce?: number } = {},
): Promise<void> => {
  const databases = await withSession(node, login, (session) =>
    session.query<{ datname: string }>(`select datname from pg_database where ${TAKES_CONNECTIONS} order by datname`),
  );
  const inDatabase = async ({ datname: database }: { datname: string }): Promise<void> => {
    try {
      await withSession(node, { ...login, database }, work, options);
    } catch (error) {
      if (errorCode(error) !== SQLSTATE.undefinedDatabase) throw error;
    }
  };
  while (databases.length > 0) await allEnded(databases.splice(0, atOnce).map(inDatabase));
};

/** Substitutes values as literals, whose types the server infers as it does for parameters. */
export const withValues = (sql: string, values: readonly Value[]): string =>
  sql.replace(/\$(\d+)/g, (_, number: string) => {
    const value = values[Number(number) - 1];
    if (value === null || value === undefined) return 'null';
    if (!Array.isArray(value)) return quoteLiteral(typeof value === 'string' ? value : JSON.stringify(value));
    return quoteLiteral(`{${value.map((item) => `"${String(item).replace(/["\\]/g, '\\$&')}"`).join(',')}}`);
  });

/** The first row of a statement that always has one. */
export const oneRow = async <R extends Row>(session: Session, sql: string, values?: readonly Value[]): Promise<R> => {
  const [row] = await session.query<R>(sql, values);
  if (!row) throw new Error(`No row from: ${sql}`);
  return row;
};

/** Reports whether the error is a transient connection failure. Wrong passwords and SQL errors are not. */
export const isConnectionProblem = (error: unknown): boolean => {
  if (error instanceof NodeNotAnswering) return true;
  const code = errorCode(error);
  if (code === TOO_MANY_CONNECTIONS || code.startsWith('57P') || code.startsWith('08')) return true;
  if (ADDRESS_UNREACHABLE_CODES.includes(code)) return true;
  // pg reports its own time limits and broken connections by text only.
  // A server that cannot fork a backend reports that before the TLS handshake.
  return /error establishing an SSL connection|Connection terminated|Query read timeout|timeout expired|Client has encountered a connection error/.test(messageOf(error));
};

/** Settings of the driver that take effect by reload. */
export const OWNED_RELOADABLE: readonly string[] = ['primary_conninfo', 'primary_slot_name', 'synchronous_standby_names'];

/** Resets ALTER SYSTEM settings that would override the driver's files. */
export const resetOwnedSettings = async (session: Session, names: readonly string[]): Promise<void> => {
  const overridden = await session.query<{ name: string }>(
    `select distinct name from pg_file_settings where name = any($1) and sourcefile like '%/postgresql.auto.conf'`,
    [names],
  );
  for (const { name } of overridden) await session.query(`alter system reset ${quoteIdentifier(name)}`);
};

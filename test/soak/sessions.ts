import { Socket } from 'node:net';
import { createClient } from '@redis/client';
import { createConnection, type RowDataPacket } from 'mysql2/promise';
import pg from 'pg';
import { familyOf, type EngineFamily } from '../support/family-of.js';
import { through } from '../support/servers/mysql-asker.js';
import { withChecks } from '../support/servers/redis-asker.js';

/** A connection of the application. Its calls have no time limit. */
export interface Session {
  /** Returns the address of the node that answers. */
  open(): Promise<string>;
  createTable(): Promise<unknown>;
  /** `isConfirmed`: the client has asked for a replica's confirmation, and got it. */
  write(id: number): Promise<{ readonly isConfirmed: boolean }>;
  /** Needs no replica, so it also exposes a second primary whose synchronous commits would hang. */
  takesWrites(): Promise<boolean>;
  rows(): Promise<readonly number[]>;
  /** Whether the error says that the server has not executed the write. */
  isRefusal(error: unknown): boolean;
  close(): void;
}

const TABLE = 'soak';
const CREATE = `create table ${TABLE} (id bigint primary key)`;
const WAIT_MS = 500;

const codeOf = (error: unknown): unknown => (error as { readonly code?: unknown }).code;
/** A broken connection also fails the next request, which is recorded. */
const ignore = (): void => undefined;

/** Neither SQL client passes a local address on to its socket. */
const socketFrom = (localAddress: string): Socket => {
  const socket = new Socket().setNoDelay().on('error', ignore);
  const connect = socket.connect.bind(socket);
  return Object.assign(socket, { connect: (port: number, host: string) => connect({ port, host, localAddress }) });
};

const postgresql = (url: string, localAddress: string): Session => {
  const socket = socketFrom(localAddress);
  const client = new pg.Client({ connectionString: url, stream: () => socket }).on('error', ignore);
  const column = async (sql: string): Promise<unknown[]> => (await client.query<{ value: unknown }>(sql)).rows.map(({ value }) => value);
  return {
    open: async () => {
      await client.connect();
      return String((await column('select host(inet_server_addr()) as value'))[0]);
    },
    createTable: () => client.query(CREATE),
    write: async (id) => {
      await client.query(`insert into ${TABLE} values (${id})`);
      return { isConfirmed: false };
    },
    takesWrites: async () => (await column(`select current_setting('transaction_read_only') as value`))[0] === 'off',
    rows: async () => (await column(`select id as value from ${TABLE}`)).map(Number),
    isRefusal: (error) => codeOf(error) === '25006',
    close: () => void socket.destroy(),
  };
};

const mysql = (url: string, localAddress: string): Session => {
  const { hostname, port } = new URL(url);
  const socket = socketFrom(localAddress).connect(Number(port), hostname);
  const connecting = createConnection({ ...through(url), stream: socket, connectTimeout: 0, allowPublicKeyRetrieval: true });
  const query = async (sql: string): Promise<RowDataPacket[]> => (await (await connecting).query<RowDataPacket[]>(sql))[0];
  const column = async (sql: string): Promise<unknown[]> => (await query(sql)).map((row) => row['value'] as unknown);
  return {
    open: async () => {
      (await connecting).on('error', ignore);
      return String((await column('select @@report_host as value'))[0]);
    },
    createTable: () => query(CREATE),
    write: async (id) => {
      await query(`insert into ${TABLE} values (${id})`);
      return { isConfirmed: false };
    },
    takesWrites: async () => Number((await column('select @@global.read_only as value'))[0]) === 0,
    rows: async () => (await column(`select id as value from ${TABLE}`)).map(Number),
    isRefusal: (error) => codeOf(error) === 'ER_OPTION_PREVENTS_STATEMENT',
    close: () => void socket.destroy(),
  };
};

const redis = (url: string, localAddress: string): Session => {
  const closing = new AbortController();
  const socket = { localAddress, signal: closing.signal, connectTimeout: 0, reconnectStrategy: false } as const;
  const client = createClient({ ...withChecks(url, socket), RESP: 2, disableOfflineQueue: true }).on('error', ignore);
  const send = (...command: string[]): Promise<unknown> => client.sendCommand(command);
  return {
    open: async () => {
      await client.connect();
      return /\bladdr=(\S+):\d+/.exec(String(await send('CLIENT', 'INFO')))?.[1] ?? 'unknown';
    },
    createTable: () => Promise.resolve(),
    write: async (id) => {
      await send('SADD', TABLE, String(id));
      // The row is written, whatever becomes of WAIT.
      return { isConfirmed: Number(await send('WAIT', '1', String(WAIT_MS)).catch(() => 0)) >= 1 };
    },
    takesWrites: async () => (await send('SET', `${TABLE}-probe`, '1')) === 'OK',
    rows: async () => ((await send('SMEMBERS', TABLE)) as string[]).map(Number),
    isRefusal: (error) => error instanceof Error && /^(READONLY|NOREPLICAS) /.test(error.message),
    close: () => closing.abort(),
  };
};

const SESSIONS: Readonly<Record<EngineFamily, (url: string, localAddress: string) => Session>> = { postgresql, mysql, redis };

/** The caller must call `open` at once. */
export const newSession = (engine: string, url: string, localAddress: string): Session => SESSIONS[familyOf(engine)](url, localAddress);

import { once } from 'node:events';
import { readdirSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { createConnection, type RowDataPacket } from 'mysql2/promise';
import type { EngineNode, Machine, MemberCheck } from '@holdfast/domain';
import { MARIADB, MYSQL, MysqlEngine } from '@holdfast/engines/mysql';
import { credentialsOf, type EngineHarness, type RowClient } from '../engine.harness.js';
import { eventually, pidLives } from '../../machines/machine.harness.js';
import type { LocalHarness } from '../../machines/machine.local-harness.js';

export const MYSQL_CREDENTIALS = { ...credentialsOf(), administrator: { username: 'admin', password: 'administrator-\'"\\-secret-4' } };

export const SERVICE = 'mysql';
export const PORT = 3306;
/** Small enough for three servers beside other tests. */
const MEMORY_BYTES = 256 * 1024 * 1024;

export interface Client {
  query(sql: string, values?: readonly unknown[]): Promise<Record<string, unknown>[]>;
  close(): void;
}

/** A plain connection, as an application has it. */
export const connectTo = async (host: string, port: number, login: { user: string; password: string; database?: string } = MYSQL_CREDENTIALS.application, from?: string): Promise<Client> => {
  const { user, password, database } = login;
  const source = from === undefined ? {} : { stream: () => connect({ host, port, localAddress: from }) };
  const connection = await createConnection({ host, port, ...source, user, password, database, connectTimeout: 30_000, allowPublicKeyRetrieval: true });
  connection.on('error', () => undefined);
  return {
    query: async (sql, values = []) => {
      const [rows] = await connection.query<RowDataPacket[]>(sql, [...values]);
      return Array.isArray(rows) ? rows : [];
    },
    close: () => connection.destroy(),
  };
};

/** As the superuser, one after the other; answers what the last answered. */
export const inOneSession = async (node: EngineNode, statements: readonly string[]): Promise<Record<string, unknown>[]> => {
  const client = await connectTo(node.machine.address, node.port, MYSQL_CREDENTIALS.superuser);
  try {
    let rows: Record<string, unknown>[] = [];
    for (const sql of statements) rows = await client.query(sql);
    return rows;
  } finally {
    client.close();
  }
};

/** @param locally keeps what follows in the session from the other members */
export const hindrancesOf = ({ account }: MemberCheck, locally: string): string[][] => [
  ['SET GLOBAL require_secure_transport = ON', 'DO SLEEP(4)', 'SET GLOBAL require_secure_transport = OFF'],
  [locally, `ALTER USER ${account} ACCOUNT LOCK`],
  [locally, `DROP USER ${account}`],
];

/** One question as the superuser. */
export const ask = (node: EngineNode, sql: string): Promise<Record<string, unknown>[]> => inOneSession(node, [sql]);

/** As the application: which server answers there. */
export const addressBehind = async (host: string, port: number, from?: string): Promise<string> => {
  const client = await connectTo(host, port, undefined, from);
  try {
    return String((await client.query('SELECT @@global.bind_address AS address'))[0]?.['address']);
  } finally {
    client.close();
  }
};

export const rowsOf = ({ query, close }: Client): RowClient => ({
  prepare: async () => void (await query('CREATE TABLE IF NOT EXISTS row_written (id BIGINT PRIMARY KEY)')),
  write: async (id) => void (await query('INSERT INTO row_written VALUES (?)', [id])),
  read: async () => (await query('SELECT id FROM row_written ORDER BY id')).map((row) => Number(row['id'])),
  close: async () => close(),
});

export const MYSQL_PARAMETER: EngineHarness['parameter'] = {
  name: 'lock_wait_timeout',
  value: '321',
  read: async (node) => String((await ask(node, 'SELECT @@global.lock_wait_timeout AS value'))[0]?.['value']),
};

const CAPABILITIES = { protocol41: 0x200, ssl: 0x800, secureConnection: 0x8000, pluginAuth: 0x80000 } as const;

const SSL_REQUEST_BYTES = 36;

/** The first packet of a server, which asks for the password in clear (protocol::HandshakeV10, https://dev.mysql.com/doc/dev/mysql-server/latest/). */
const greeting = (encrypts: boolean): Buffer => {
  const { protocol41, ssl, secureConnection, pluginAuth } = CAPABILITIES;
  const flags = protocol41 | secureConnection | pluginAuth | (encrypts ? ssl : 0);
  const two = (value: number): number[] => [value & 0xff, (value >> 8) & 0xff];
  const text = (value: string): number[] => [...Buffer.from(`${value}\0`)];
  const body = [10, ...text('9.7.4'), ...[1, 0, 0, 0], ...text('12345678'), ...two(flags), 45, ...two(2), ...two(flags >> 16), 21, ...Array<number>(10).fill(0), ...text('123456789012'), ...text('mysql_clear_password')];
  return Buffer.from([...two(body.length), 0, 0, ...body]);
};

const DIALECTS = { mariadb: MARIADB, mysql: MYSQL } as const;

/** One of the family on machines whose processes run on this computer. */
export const mysqlHarness = (software: 'mariadb' | 'mysql', version: string, createMachine: (name: string, port: number) => Promise<Machine>, destroy: () => Promise<void>): EngineHarness => ({
  engine: new MysqlEngine(DIALECTS[software]),
  credentials: MYSQL_CREDENTIALS,
  createNode: async (name) => ({ machine: await createMachine(name, PORT), name, port: PORT, engineVersion: version, memoryBytes: MEMORY_BYTES }),
  connect: async (node) => rowsOf(await connectTo(node.machine.address, node.port)),
  reservationsOn: async (node) => (await ask(node, "SELECT User AS user FROM mysql.user WHERE User LIKE 'replica:%'")).map((row) => String(row['user'])),
  parameter: MYSQL_PARAMETER,
  connectedInClear: async (node) => {
    // The performance schema, which would tell it of every connection, is off in servers of this size: replicas tell of their own.
    const [upstream] = await ask(node, 'SHOW REPLICA STATUS');
    const tls = upstream?.['Master_SSL_Allowed'] ?? upstream?.['Source_SSL_Allowed'] ?? 'Yes';
    return tls === 'Yes' ? [] : [`${node.name} on its upstream`];
  },
  greetAs,
  freeze: async (node) => {
    const { pid } = await node.machine.serviceStatus(SERVICE);
    if (pid === undefined) throw new Error(`${node.name} does not run.`);
    process.kill(pid, 'SIGSTOP');
    return async () => {
      try {
        process.kill(pid, 'SIGCONT');
      } catch (problem) {
        // It was ended by force meanwhile.
        if ((problem as NodeJS.ErrnoException).code !== 'ESRCH') throw problem;
      }
    };
  },
  wayAfterDivergence: 'clone',
  // In the contract its upstream was copied anew meanwhile, and a copy has no log of before.
  wayAfterAbsence: 'clone',
  makeRewindImpossible: async () => undefined,
  midCopyMs: 60,
  leaveHalfCopy: async ({ machine }) => {
    await machine.writeFile('data-unfinished', '');
    await machine.run({ argv: ['mkdir', '-p', `${machine.dataDirectory}/data`, `${machine.dataDirectory}/copy-scratch/data`], timeoutMs: 10_000 });
    await machine.writeFile('data/ibdata1', 'half');
    await machine.writeFile('copy.mbstream', 'half');
    await machine.writeFile('copy-scratch/data/ibdata1', 'half');
  },
  destroy,
});

/** As when a machine loses its power: nothing is told, and nothing starts the server again. */
export const cutPower = async (local: LocalHarness, node: EngineNode): Promise<void> => {
  const { pid } = await node.machine.serviceStatus(SERVICE);
  if (pid === undefined) throw new Error(`${node.name} does not run.`);
  await local.killSupervisor(node.machine, SERVICE);
  process.kill(pid, 'SIGKILL');
  await eventually('the server is gone', () => !pidLives(pid));
};

/** A server removes logs, spare files and folders of its own meanwhile. */
export const unlessGone = <T>(read: () => T, otherwise: T): T => {
  try {
    return read();
  } catch (problem) {
    if ((problem as NodeJS.ErrnoException).code === 'ENOENT') return otherwise;
    throw problem;
  }
};

export const files = (folder: string): string[] =>
  unlessGone(() => readdirSync(folder, { withFileTypes: true }), []).flatMap((entry) => {
    const path = join(folder, entry.name);
    return entry.isDirectory() ? files(path) : entry.isFile() ? [path] : [];
  });

/** Greets a client as a server does, up to where TLS begins. */
export const greetAs: NonNullable<EngineHarness['greetAs']> = async (socket, encrypts) => {
  socket.write(greeting(encrypts));
  if (!encrypts) return;
  const [first] = (await once(socket, 'data')) as [Buffer];
  // The client does not wait: TLS may begin in the same piece.
  socket.pause();
  if (first.length > SSL_REQUEST_BYTES) socket.unshift(first.subarray(SSL_REQUEST_BYTES));
};

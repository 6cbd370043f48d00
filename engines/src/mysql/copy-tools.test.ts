import { PassThrough } from 'node:stream';
import type { EngineCredentials, EngineNode } from '@holdfast/domain';
import { beforeEach, expect, it, jest } from '@jest/globals';
import type { Dialect } from './dialect.js';
import type { Clone } from './replica.js';

const calls: string[] = [];
const note = async (call: string): Promise<void> => void calls.push(call);

/** An upstream with one MyISAM table. The test ends where it would be locked. */
const query = async ({ sql }: { sql: string }): Promise<unknown[]> => {
  if (sql.startsWith('FLUSH TABLES')) throw new Error('The tables are locked.');
  return [sql.includes("'MyISAM'") ? [{ db: 'app', name: 'old' }] : []];
};
const connection = { query, on: () => undefined, destroy: () => undefined, connection: { stream: new PassThrough() } };
jest.unstable_mockModule('mysql2/promise', () => ({ createConnection: async () => connection }));
const [{ cloneFrom }, { completeClone }] = [await import('./replica.js'), await import('./complete-clone.js')];
const [{ MARIADB }, { MYSQL }] = [await import('./mariadb.dialect.js'), await import('./mysql.dialect.js')];

const nodeOf = (name: string, canInstall: boolean): EngineNode => {
  const answer = async (): Promise<object> => ({ exitCode: 0, stdout: '', stderr: '' });
  const machine = {
    ...{ id: name, address: '127.0.0.1', dataDirectory: '/node', run: answer, exec: answer, writeFile: answer, removeService: answer },
    ...{ fileExists: async () => true, readFile: async () => '{}', metrics: async () => ({ diskFreeBytes: 2 ** 40 }) },
    removePath: (path: string) => note(`remove ${path} on ${name}`),
    ensureSoftware: async (software: string) => {
      if (!canInstall) throw new Error(`${software} cannot be installed on ${name}.`);
      return note(`install ${software} on ${name}`).then(() => ({ binDirectory: '/bin' }));
    },
  };
  return { name, machine, port: 3306, authority: 'unused' } as unknown as EngineNode;
};

const copyOf = (dialect: Dialect, failingOn?: string): Clone => {
  const login = { user: 'user', password: 'password' };
  return {
    server: { dialect, stopInAnyCase: () => note('stop'), program: async () => 'program' } as unknown as Clone['server'],
    node: nodeOf('node', failingOn !== 'node'),
    upstream: nodeOf('upstream', failingOn !== 'upstream'),
    credentials: { superuser: login, replication: login } as EngineCredentials,
    signal: new AbortController().signal,
  };
};

beforeEach(() => void calls.splice(0));

it.each([MARIADB, MYSQL])('a node of $software keeps its data if the tools of its copy cannot be installed', async (dialect) => {
  for (const side of ['node', 'upstream']) await expect(cloneFrom(copyOf(dialect, side))).rejects.toThrow(`age cannot be installed on ${side}`);
  expect(calls.filter((call) => !call.startsWith('install'))).toEqual([]);
});

it('the tools are installed before tables are locked for a copy', async () => {
  await expect(completeClone(MYSQL, copyOf(MYSQL))).rejects.toThrow('The tables are locked.');
  expect(calls).toEqual(['install age on node', 'install age on upstream']);
});

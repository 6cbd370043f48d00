import { createConnection } from 'mysql2/promise';
import pg from 'pg';
import { TestApi } from '../support/api-client.js';
import type { TestStack } from '../support/test-stack.js';
import { readCluster } from '../support/truth.js';

export const NAME = 'shop';

/** HOLDFAST_TEST_ENGINES: an engine, with `-group` or a version. */
const [engine = '', variant] = (process.env['HOLDFAST_TEST_ENGINES'] ?? 'postgresql').split('-');
export const isPostgresql = engine !== 'mariadb' && engine !== 'mysql';
export const DEPLOYMENT = variant === 'group' ? { engine, version: undefined, mode: 'multi-primary', nodes: 3 } : { engine, version: variant, nodes: 2 };

export interface Client {
  query(sql: string): Promise<Record<string, unknown>[]>;
  close(): Promise<void>;
}

export interface Login {
  readonly user: string;
  readonly password: string;
  readonly database?: string;
}

/** Connects as an application does: through the read-write address, or the read-only one. */
export const connect = async (stack: TestStack, login: Login, address: 'readWritePort' | 'readOnlyPort' = 'readWritePort'): Promise<Client> => {
  const endpoint = (await readCluster(stack, NAME)).endpoint!;
  const target = { host: endpoint.address, port: endpoint[address], ...login };
  if (isPostgresql) {
    const client = new pg.Client({ database: 'postgres', ...target });
    // Tests end sessions, which the next query reports.
    await client.on('error', () => undefined).connect();
    return { query: async (sql) => (await client.query(sql)).rows, close: () => client.end() };
  }
  const connection = (await createConnection({ ...target, allowPublicKeyRetrieval: true })).on('error', () => undefined);
  return { query: async (sql) => (await connection.query(sql))[0] as Record<string, unknown>[], close: async () => connection.destroy() };
};

export const queryAs = async (stack: TestStack, login: Login, sql: string): Promise<Record<string, unknown>[]> => {
  const client = await connect(stack, login);
  return client.query(sql).finally(() => client.close());
};

export const quoted = (name: string): string => (isPostgresql ? pg.escapeIdentifier(name) : `\`${name.replaceAll('`', '``')}\``);

/** The API as a service account with this role sees it. */
export const apiAs = async (stack: TestStack, role: string): Promise<TestApi> => {
  await stack.api.post('/service-accounts', { name: `the-${role}`, role });
  const { body } = await stack.api.post('/tokens', { name: `of-${role}`, serviceAccount: `the-${role}` });
  if (typeof body['token'] !== 'string') throw new Error(`No token was created: ${JSON.stringify(body)}`);
  return new TestApi(stack.api.url, body['token']);
};

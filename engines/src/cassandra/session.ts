// CQL to one server. The client never connects to the others that it learns of.
import type { Client } from 'cassandra-driver';
import type { PasswordLogin, ServerAddress } from '@holdfast/domain';
import { tlsTo, unprovenOr } from '../kit/connection-checks.js';
import { withEitherPassword } from '../kit/either-password.js';
import { EngineNodeError, fieldOf, NodeNotAnswering, WrongNodeState } from '../kit/node-errors.js';
import { hostAndPort } from '../kit/spec/values.js';
import { bytesReceivedBy, guardConnections, RESPONSE_BYTES_MAX, ROWS_MAX } from './guarded-connections.js';

const TIMEOUT_MS = 30_000;
/** The protocol's codes for unavailable, overloaded, bootstrapping, and a write or read that timed out. */
const TRANSIENT: readonly unknown[] = [0x1000, 0x1001, 0x1002, 0x1100, 0x1200];

export interface Session {
  /** Returns all pages. Throws NodeNotAnswering if together they exceed the limits of one response. */
  rows<Row>(statement: string, timeoutMs?: number): Promise<Row[]>;
}

export class StatementRefused extends EngineNodeError {
  override readonly name = 'StatementRefused';
}

export const isLoginRefusal = (error: unknown): boolean => error instanceof StatementRefused && error.message.includes('password are incorrect');

export const quoteName = (name: string): string => `"${name.replaceAll('"', '""')}"`;
export const quoteText = (text: string): string => `'${text.replaceAll("'", "''")}'`;

const clientFor = async (node: ServerAddress, { user, password }: PasswordLogin, timeoutMs: number): Promise<Client> => {
  const tls = tlsTo(node);
  if (tls === undefined) throw new WrongNodeState(node.name, 'it has no certificate. Run ./holdfast clusters renew-certificates.');
  const { default: cassandra } = await import('cassandra-driver');
  guardConnections();
  const { policies, types } = cassandra;
  const { address } = node.machine;
  const loadBalancing = new policies.loadBalancing.AllowListPolicy(new policies.loadBalancing.RoundRobinPolicy(), [`${address}:${node.port}`]);
  return new cassandra.Client({
    contactPoints: [hostAndPort(address, node.port)],
    credentials: { username: user, password },
    sslOptions: { ...tls, rejectUnauthorized: true },
    policies: { loadBalancing, retry: new policies.retry.FallthroughRetryPolicy() },
    protocolOptions: { port: node.port, maxVersion: 4, maxSchemaAgreementWaitSeconds: 0 },
    socketOptions: { connectTimeout: timeoutMs, readTimeout: timeoutMs },
    isMetadataSyncEnabled: false,
    monitorReporting: { enabled: false },
    queryOptions: { consistency: types.consistencies.localOne },
  });
};

/** The client's own errors carry the statement, which may hold a password's hash. */
const translated = (node: ServerAddress, thrown: unknown): unknown => {
  const [inner] = Object.values((thrown as { innerErrors?: Record<string, unknown> }).innerErrors ?? {});
  const error = (inner ?? thrown) as { name?: string; code?: unknown };
  const [message, code] = [fieldOf(error, 'message'), fieldOf(error, 'code')];
  const isRefusal = error.name === 'ResponseError' ? !TRANSIENT.includes(error.code) : error.name === 'AuthenticationError' && message.includes('incorrect');
  if (isRefusal) return new StatementRefused(node.name, `its server refused a request: ${message}`);
  const unproven = unprovenOr(node, error, code);
  return unproven === error ? new NodeNotAnswering(node.name, `${node.machine.address}:${node.port}`, message, code) : unproven;
};

const connected = async (node: ServerAddress, login: PasswordLogin, timeoutMs: number): Promise<Client> => {
  const client = await clientFor(node, login, timeoutMs);
  try {
    await client.connect();
    return client;
  } catch (error) {
    await client.shutdown();
    throw translated(node, error);
  }
};

export const withSession = async <T>(node: ServerAddress, login: PasswordLogin, work: (session: Session) => Promise<T>, timeoutMs = TIMEOUT_MS): Promise<T> => {
  const client = await withEitherPassword(login, (each) => connected(node, each, timeoutMs), isLoginRefusal);
  const fail = (error: unknown): never => {
    throw translated(node, error);
  };
  const read = async <Row>(statement: string, readTimeout: number): Promise<Row[]> => {
    const bytesBefore = bytesReceivedBy(client);
    const result = await client.execute(statement, [], { readTimeout });
    const rows: Row[] = [];
    if (result.rowLength === undefined) return rows;
    for await (const row of result) {
      if (bytesReceivedBy(client) - bytesBefore > RESPONSE_BYTES_MAX) throw new Error(`it sent more than ${RESPONSE_BYTES_MAX} bytes for one statement`);
      if (rows.length === ROWS_MAX) throw new Error(`it sent more than ${ROWS_MAX} rows for one statement`);
      rows.push(row as Row);
    }
    return rows;
  };
  try {
    return await work({ rows: <Row>(statement: string, limitMs = timeoutMs) => read<Row>(statement, limitMs).catch(fail) });
  } finally {
    await client.shutdown();
  }
};

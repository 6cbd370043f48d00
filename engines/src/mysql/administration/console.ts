import { isUtf8 } from 'node:buffer';
import type { Socket } from 'node:net';
import type { ConsoleStatement, ExplainMode, SqlAdministration } from '@holdfast/domain';
import type { Connection, FieldPacket, QueryError, ResultSetHeader, TypeCastField } from 'mysql2';
import { runWithinLimits, SERVER_LIMIT_LATER_MS, type ConsoleSession, type ResultSink } from '../../kit/console-statement.js';
import type { Dialect } from '../dialect.js';
import { connectAsClient, withSession } from '../session.js';
import { killConnection } from '../state.js';

/** With a format, the statement cannot turn them into ANALYZE TABLE or EXPLAIN ANALYZE. */
const EXPLAIN: Readonly<Record<Dialect['software'], Readonly<Record<ExplainMode, string>>>> = {
  mariadb: { plan: 'EXPLAIN FORMAT=TRADITIONAL ', analyze: 'ANALYZE FORMAT=TRADITIONAL ' },
  mysql: { plan: 'EXPLAIN FORMAT=TREE ', analyze: 'EXPLAIN ANALYZE FORMAT=TREE ' },
};
const TERMINATE = { timeoutMs: 5_000, connectTimeoutMs: 3_000 } as const;

/** The session has the server's own settings, such as its `sql_mode`. */
export const statementRunner =
  (dialect: Dialect): SqlAdministration['runStatement'] =>
  async (server, superuser, statement) => {
    const client = await connectAsClient(server, statement);
    const { connection } = client as unknown as { readonly connection: Connection & { readonly stream: Socket } };
    const terminate = (): Promise<void> => withSession(dialect, server, superuser, (session) => killConnection(session, connection.threadId), TERMINATE);
    // A statement without a callback does not learn that its connection has broken.
    const broken = new Promise<never>((_, reject) => client.on('error', reject));
    const run: ConsoleSession['run'] = (sink) => Promise.race([runOn(connection, dialect, statement, sink), broken]);
    try {
      return await runWithinLimits({ socket: connection.stream, run, terminate }, statement);
    } finally {
      client.destroy();
      connection.stream.destroy();
    }
  };

const runOn = async (connection: Connection, { software }: Dialect, statement: ConsoleStatement, sink: ResultSink): ReturnType<ConsoleSession['run']> => {
  const { text, explain, mayWrite, timeoutMs } = statement;
  const limitMs = timeoutMs + SERVER_LIMIT_LATER_MS;
  const preparations = [
    `SET SESSION autocommit = 1, ${software === 'mariadb' ? `max_statement_time = ${limitMs / 1000}` : `max_execution_time = ${limitMs}`}`,
    // The session's mode also holds after an implicit commit.
    ...(mayWrite ? [] : ['SET SESSION TRANSACTION READ ONLY', 'START TRANSACTION READ ONLY']),
  ];
  try {
    for (const sql of preparations) await connection.promise().query(sql);
    const header = await streamRows(connection, `${explain ? EXPLAIN[software][explain] : ''}${text}`, sink);
    if (header === undefined) return {};
    if (header.warningStatus > 0) {
      const [warnings] = await connection.promise().query('SHOW WARNINGS');
      for (const { Level, Message } of warnings as Record<string, string>[]) sink.notice(`${Level}: ${Message}`);
    }
    return header.affectedRows > 0 ? { changedRows: header.affectedRows } : {};
  } catch (error) {
    const { sqlMessage, errno } = error as QueryError & { readonly sqlMessage?: string };
    if (sqlMessage === undefined) throw error;
    return { error: { code: String(errno), message: sqlMessage } };
  }
};

/** Returns the server's summary of a statement without rows. */
export const streamRows = (connection: Connection, sql: string, sink: Pick<ResultSink, 'columns' | 'row'>): Promise<ResultSetHeader | undefined> =>
  new Promise((resolve, reject) => {
    let header: ResultSetHeader | undefined;
    connection
      .query({ sql, rowsAsArray: true, typeCast: asText })
      .on('fields', (fields: FieldPacket[] | undefined) => fields && sink.columns(fields.map(({ name }) => name)))
      .on('result', (result) => (Array.isArray(result) ? sink.row(result as (string | null)[]) : (header = result as unknown as ResultSetHeader)))
      .on('error', reject)
      .on('end', () => resolve(header));
  });

/** Bytes that are no text are shown in hexadecimal. */
const asText = (field: TypeCastField): string | null => {
  const bytes = field.buffer();
  if (bytes === null) return null;
  return isUtf8(bytes) && !['BIT', 'GEOMETRY'].includes(field.type) ? bytes.toString() : `0x${bytes.toString('hex')}`;
};

import type { Socket } from 'node:net';
import pg from 'pg';
import type { ConsoleStatement, ExplainMode, SqlAdministration } from '@holdfast/domain';
import { runWithinLimits, SERVER_LIMIT_LATER_MS, type ConsoleSession, type ResultSink } from '../../kit/console-statement.js';
import { withSession } from '../sql.js';

/** With options in parentheses, the statement cannot add ANALYZE. */
const EXPLAIN: Readonly<Record<ExplainMode, string>> = { plan: 'explain (costs) ', analyze: 'explain (analyze, buffers) ' };
const APPLICATION_NAME = 'SQL console';
const TERMINATE_MS = 5_000;
const CHANGING_COMMANDS = ['INSERT', 'UPDATE', 'DELETE', 'MERGE'];
const AS_TEXT = { getTypeParser: () => String } as unknown as pg.CustomTypesConfig;

/** The session has the user's own settings, such as its `search_path`, and those by which a migration or an upgrade keeps it from writing. */
export const runStatement: SqlAdministration['runStatement'] = (server, superuser, statement) => {
  const { user, password, database, mayWrite, timeoutMs } = statement;
  const settings = [`statement_timeout=${timeoutMs + SERVER_LIMIT_LATER_MS}`, 'client_connection_check_interval=1s'];
  if (!mayWrite) settings.push('default_transaction_read_only=on');
  const startup = { application_name: APPLICATION_NAME, options: settings.map((setting) => `-c ${setting}`).join(' ') };
  const work = ({ client }: { client: pg.Client }): ReturnType<typeof runWithinLimits> => {
    const { processID, connection } = client as unknown as { readonly processID: number; readonly connection: { readonly stream: Socket } };
    const terminate = async (): Promise<void> => {
      const sql = 'select pg_terminate_backend(pid) from pg_stat_activity where pid = $1 and usename::text = $2';
      await withSession(server, superuser, (session) => session.query(sql, [processID, user]), { queryTimeoutMs: TERMINATE_MS });
    };
    return runWithinLimits({ socket: connection.stream, run: (sink) => run(client, statement, sink), terminate }, statement);
  };
  return withSession(server, { user, password, database, isUnprivileged: true }, work, { startup, queryTimeoutMs: timeoutMs + 2 * TERMINATE_MS });
};

const run = async (client: pg.Client, { text, explain, mayWrite }: ConsoleStatement, sink: ResultSink): ReturnType<ConsoleSession['run']> => {
  client.on('notice', ({ severity, message }) => sink.notice(`${severity}: ${message}`));
  const { connection } = client as unknown as { readonly connection: pg.Connection };
  try {
    // After its first query a transaction cannot be made read-write. It is never committed.
    if (!mayWrite) await client.query('begin read only; select');
    connection.on('rowDescription', ({ fields }: { fields: pg.FieldDef[] }) => sink.columns(fields.map(({ name }) => name)));
    return changedRowsOf(await streamRows(client, `${explain ? EXPLAIN[explain] : ''}${text}`, (row) => sink.row(row)));
  } catch (error) {
    if (!(error instanceof pg.DatabaseError)) throw error;
    const { code = '', message, detail, hint } = error;
    const isSeveral = message.startsWith('cannot insert multiple commands');
    return { error: { code, message: isSeveral ? 'The console runs one statement at a time.' : [message, detail, hint].filter(Boolean).join('\n') } };
  }
};

/** Runs one statement, and keeps none of its rows. */
export const streamRows = (client: pg.Client, text: string, take: (row: (string | null)[]) => void): Promise<pg.QueryResult> =>
  new Promise((resolve, reject) => {
    // The extended protocol takes only one statement.
    const config = { text, queryMode: 'extended', rowMode: 'array', types: AS_TEXT };
    const query = new pg.Query(config, (error, result) => (error ? reject(error) : resolve(result)));
    query.on('row', (row: (string | null)[], result) => {
      take(row);
      // The library would keep every row.
      result?.rows.splice(0);
    });
    client.query(query);
  });

export const changedRowsOf = ({ command, rowCount }: pg.QueryResult): { changedRows?: number } =>
  CHANGING_COMMANDS.includes(command) && rowCount !== null ? { changedRows: rowCount } : {};

// The session that reads and writes users' rows on the primary. It is that of a short-lived account, because the superuser could write to a fenced server.
import { randomBytes } from 'node:crypto';
import { type EngineNode, type PasswordLogin, type RowsJob, RowsRefused } from '@holdfast/domain';
import { LONGEST_MS, unlessAborted } from '@holdfast/infra/waiting';
import { CERTIFICATE_FILES } from '../../kit/connection-checks.js';
import { type Client, IDLE_SECONDS, StatementFailed, type Writer, WRITER } from '../../kit/rows/dialect.js';
import { grantPattern } from '../accounts.js';
import type { Dialect, Session } from '../dialect.js';
import { pathOn } from '../layout.js';
import { CLIENT_OPTIONS, pluginOptions, quoted } from '../migration/servers.js';
import type { Server } from '../server.js';
import { isConnectionProblem, messageOf, withSession } from '../session.js';
import { killConnection, listConnections } from '../state.js';

const ACCOUNT = `'${WRITER}'@'%'`;
const RIGHTS = 'SELECT, INSERT, UPDATE, DELETE, CREATE, ALTER, DROP, INDEX, REFERENCES, LOCK TABLES';
const RELATED_RIGHTS = 'SELECT, REFERENCES';
const DAY_SECONDS = 86_400;

export const stageDatabaseOf = ({ id }: RowsJob): string => `${WRITER}_${id}`;

/** A key of 0 and a date that an earlier mode allowed come back as they were. Statements with rows stay out of the slow log. */
const settingsOf = ({ software }: Dialect): string =>
  `SET sql_mode = 'STRICT_ALL_TABLES,NO_AUTO_VALUE_ON_ZERO,ALLOW_INVALID_DATES,NO_ENGINE_SUBSTITUTION', time_zone = '+00:00', autocommit = 1,
    foreign_key_checks = 1, unique_checks = 1, sql_safe_updates = 0, sql_big_selects = 1, sql_select_limit = 18446744073709551615, long_query_time = ${DAY_SECONDS},
    wait_timeout = ${DAY_SECONDS}, net_write_timeout = ${DAY_SECONDS}, ${software === 'mariadb' ? 'max_statement_time' : 'max_execution_time'} = 0`;

const REASONS: readonly (readonly [readonly number[], StatementFailed['reason']])[] = [
  [[1062, 1586], 'duplicate'],
  [[1216, 1217, 1451, 1452], 'foreign-key'],
  [[1205, 1213, 3572], 'locked'],
  [[1021, 1114, 1180, 1290, 1792, 1836, 3100], 'passing'],
  [[1050], 'exists'],
  [[1049, 1146], 'no-table'],
  [[1044, 1054, 1064, 1142, 1143, 1227, 1305, 1449], 'definition'],
];

interface Databases {
  readonly written: readonly string[];
  /** Those that foreign keys lead to or come from. */
  readonly related: readonly string[];
}

/** The account exists only on this server, and is in no log. */
export const withWriter = async <T>(server: Server, job: RowsJob, { written, related }: Databases, work: (writer: Writer) => Promise<T>): Promise<T> => {
  const [{ dialect }, { primary, credentials, signal }] = [server, job];
  const login = { user: WRITER, password: randomBytes(16).toString('hex') };
  const editAccounts = (edit: (session: Session) => Promise<void>): Promise<void> =>
    withSession(dialect, primary, credentials.superuser, (session) => dialect.editAccounts(session, () => edit(session)));
  const createWriter = async (session: Session): Promise<void> => {
    await dropWriter(session);
    await session.query(`CREATE USER ${ACCOUNT} ${dialect.identifiedBy(login, credentials)}`);
    // With partial revokes, MySQL takes no name as a pattern.
    const [literal] = await session.query(`SHOW GLOBAL VARIABLES WHERE Variable_name = 'partial_revokes' AND Value = 'ON'`);
    for (const name of new Set([...written, ...related]))
      await session.query(`GRANT ${written.includes(name) ? RIGHTS : RELATED_RIGHTS} ON ${literal ? quoted(name) : grantPattern(name)}.* TO ${ACCOUNT}`);
  };
  const use = async (session: Session): Promise<T> => {
    const query: Writer['query'] = (sql) =>
      unlessAborted(session.query(sql, [], LONGEST_MS), signal).catch((error: unknown) => Promise.reject(withoutValues(primary, error)));
    // MariaDB can do without waiting for a row, and MySQL cannot.
    await query(`${settingsOf(dialect)}, lock_wait_timeout = 1, innodb_lock_wait_timeout = ${dialect.software === 'mariadb' ? 0 : 1}`);
    await query('SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED');
    return work({ query, transact: (statements) => transact(query, statements), clientOn: (node) => clientOf(server, node, primary, login) });
  };
  try {
    await editAccounts(createWriter);
    return await withSession(dialect, primary, login, use);
  } finally {
    await editAccounts(dropWriter);
  }
};

export const requireDatabase = async (writer: Writer, { database, primary }: RowsJob): Promise<void> => {
  await writer.query(`USE ${quoted(database)}`).catch((error: unknown) => {
    if (!(error instanceof StatementFailed) || error.reason !== 'no-table') throw error;
    throw new RowsRefused('no-such-database', `${primary.name} has no database ${database}. Create it, and try again.`);
  });
};

const dropWriter = async (session: Session): Promise<void> => {
  await session.query(`DROP USER IF EXISTS ${ACCOUNT}`);
  for (const { id } of (await listConnections(session)).filter(({ user }) => user === WRITER)) await killConnection(session, id);
};

const transact = async (query: Writer['query'], statements: readonly string[]): Promise<void> => {
  try {
    for (const statement of [`SET wait_timeout = ${IDLE_SECONDS}`, 'START TRANSACTION', ...statements, 'COMMIT']) await query(statement);
  } catch (error) {
    if (error instanceof StatementFailed) await query('ROLLBACK').then(() => query(`SET wait_timeout = ${DAY_SECONDS}`));
    throw error;
  }
  await query(`SET wait_timeout = ${DAY_SECONDS}`);
};

const withoutValues = ({ name }: EngineNode, error: unknown): Error => {
  const { errno = 0, sqlMessage } = error as { readonly errno?: number; readonly sqlMessage?: string };
  if (sqlMessage === undefined) return error as Error;
  const reason = isConnectionProblem(error) ? 'passing' : REASONS.find(([numbers]) => numbers.includes(errno))?.[1];
  return new StatementFailed(name, String(errno), reason ?? 'refused', messageOf(error));
};

export const clientOf = async (server: Server, from: EngineNode, to: EngineNode, { user, password }: PasswordLogin): Promise<Client> => {
  const { dialect } = server;
  const [isMariadb, program] = [dialect.software === 'mariadb', await server.program(from, dialect.clientProgram)];
  const verified = [`--ssl-ca=${pathOn(from, CERTIFICATE_FILES.authority)}`, isMariadb ? '--ssl-verify-server-cert' : '--ssl-mode=VERIFY_IDENTITY'];
  const clear = isMariadb ? ['--skip-ssl'] : ['--ssl-mode=DISABLED', '--get-server-public-key'];
  const address = [
    '--protocol=tcp',
    `--host=${to.machine.addresses.peers}`,
    `--port=${to.port}`,
    `--user=${user}`,
    ...(to.authority === undefined ? clear : verified),
  ];
  return {
    argv: [
      program,
      '--no-defaults',
      ...(await pluginOptions(from.machine, program, isMariadb)),
      ...address,
      ...CLIENT_OPTIONS,
      '--quick',
      '--skip-column-names',
    ],
    passwordVariable: 'MYSQL_PWD',
    password,
    settings: `${settingsOf(dialect)};`,
  };
};

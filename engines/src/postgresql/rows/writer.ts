// The session that reads and writes users' rows on the primary. It is that of a short-lived role with the rights of the table's owner and no others,
// since triggers, checks and the expressions of indexes run in it.
import { randomBytes } from 'node:crypto';
import { type EngineNode, messageOf, type PasswordLogin, type RowsJob, RowsRefused } from '@holdfast/domain';
import { CERTIFICATE_FILES } from '../../kit/connection-checks.js';
import { LONGEST_MS, unlessAborted } from '@holdfast/infra/waiting';
import { type Client, StatementFailed, type TableShape, type Writer, WRITER } from '../../kit/rows/dialect.js';
import { pathOn } from '../layout.js';
import { conninfo } from '../migration/links.js';
import type { Server } from '../server.js';
import { errorCode, quoteIdentifier, quoteLiteral, type Session, SQLSTATE, withSession } from '../sql.js';
import { scramVerifier } from '../users.js';
import { requireSchema } from './stages.js';

/** Both servers must print values alike. A scan or hash join for a batch of keys would read the whole table each time. */
const SETTINGS = `
  set timezone = 'UTC'; set datestyle = 'ISO'; set intervalstyle = 'postgres'; set extra_float_digits = 3; set bytea_output = 'hex'; set lc_monetary = 'C';
  set xmloption = content; set array_nulls = on; set standard_conforming_strings = on; set quote_all_identifiers = off; set row_security = off; set jit = off;
  set enable_hashjoin = off; set enable_mergejoin = off; set max_parallel_workers_per_gather = 0; set client_connection_check_interval = '1s';
  do 'begin perform set_config(name, ''0'', false) from pg_settings where name in (''idle_session_timeout'', ''transaction_timeout''); end';`;

/** Keeps rows and verifiers out of the server's log, and out of the views that other users can read. */
const UNSEEN = [
  ...['log_min_messages = panic', 'log_min_error_statement = panic', 'log_statement = none', 'log_min_duration_statement = -1'],
  ...['log_min_duration_sample = -1', 'log_transaction_sample_rate = 0', 'track_activities = off', 'pg_stat_statements.track = none'],
];

/** What the owner's own sessions get, except a setting of the database whose owner lacks its rights. Triggers rely on it. */
const SEARCH_PATH = `
  select substr(setting, 13) as path from pg_db_role_setting, unnest(setconfig) as setting, pg_database d
  where setting like 'search\\_path=%' and datname = current_database() and setrole in (0, $1::regrole) and setdatabase in (0, d.oid)
    and (setrole <> 0 or setdatabase = 0 or pg_has_role(datdba, $1::regrole::oid, 'member'))
  order by setrole desc, setdatabase desc limit 1`;

const TRIGGERS_PATH = 'holdfast.triggers_search_path';
const FOR_TRIGGERS = `select set_config('search_path', current_setting('${TRIGGERS_PATH}'), true)`;

/**
 * Holdfast's statements are parsed with a fixed path, since other users can put functions and operators on the owner's. Only triggers get that one:
 * a change in a WITH query that nothing reads runs after the main query.
 */
export const firing = (statement: string): string => `with changed as (${statement}) ${FOR_TRIGGERS}; set local search_path = pg_catalog, pg_temp`;

const REASONS: readonly (readonly [RegExp, StatementFailed['reason']])[] = [
  [/^(?:23505|23P01)$/, 'duplicate'],
  [/^(?:23503|23001)$/, 'foreign-key'],
  [/^(?:55P03|40)/, 'locked'],
  [/^(?:08|25|53|57|58|XX)/, 'passing'],
  [/^(?:42710|42P07)$/, 'exists'],
  [/^(?:42P01|3F000)$/, 'no-table'],
  [/^(?:42|0A|2B|54)/, 'definition'],
];

/** 55000 says that it takes no connections. */
export const lacksDatabase = (error: unknown): boolean => [SQLSTATE.undefinedDatabase, '55000'].includes(errorCode(error));

export const asSuperuser = async <T>({ primary, credentials, database }: RowsJob, work: (session: Session) => Promise<T>): Promise<T> => {
  try {
    return await withSession(primary, { ...credentials.superuser, database }, work);
  } catch (error) {
    if (!lacksDatabase(error)) throw error;
    throw new RowsRefused('no-such-database', `${primary.name} has no database ${database} that takes connections. Create or open it, and try again.`);
  }
};

/** Returns false if the role stays, since a user has granted it something that cannot be revoked from this database. */
const dropRole = async (session: Session, role: string): Promise<boolean> => {
  await session.query(`drop owned by ${role} cascade`);
  try {
    await session.query(`drop role ${role}`);
    return true;
  } catch (error) {
    if (errorCode(error) !== '2BP01') throw error;
    return false;
  }
};

/** A role that cannot be dropped is locked, and makes way for the next writer. */
export const dropWriter = async (session: Session): Promise<void> => {
  const [found] = await session.query<{ id: string }>(`select oid::text as id from pg_roles where rolname = '${WRITER}'`);
  if (found === undefined) return;
  await session.query(`select pg_terminate_backend(pid, 5000) from pg_stat_activity where usename = '${WRITER}'`);
  if (await dropRole(session, WRITER)) return;
  await session.query(`alter role ${WRITER} nologin password null; alter role ${WRITER} rename to ${WRITER}_${found.id}`);
};

/** Each of those locked roles goes with the last database that refers to it. */
export const dropFormerWriters = async (session: Session): Promise<void> => {
  const roles = await session.query<{ name: string }>(`select rolname as name from pg_roles where rolname = '${WRITER}_' || oid`);
  for (const { name } of roles) await dropRole(session, name);
};

export const withWriter = async <T>(server: Server, job: RowsJob, table: TableShape, work: (writer: Writer) => Promise<T>, stage?: 'new'): Promise<T> => {
  const { name, owner } = table;
  const { primary, database, signal } = job;
  const [role, login] = [quoteIdentifier(owner), { user: WRITER, password: randomBytes(24).toString('hex') }];
  const searchPath = await asSuperuser(job, async (session) => {
    const [found] = await session.query<{ isPrivileged: boolean }>(
      'select exists (select from pg_roles s where (s.rolsuper or s.rolreplication) and pg_has_role(r.oid, s.oid, $2)) as "isPrivileged" from pg_roles r where rolname = $1',
      [owner, 'member'],
    );
    if (found?.isPrivileged !== false)
      throw new RowsRefused('table-not-supported', `${owner} owned ${name}, and is no ordinary user now. Create that user, and try again.`);
    await session.query(UNSEEN.map((setting) => `set ${setting}`).join(';'));
    await dropWriter(session);
    await requireSchema(session, job, table, stage);
    const creation = `create role ${WRITER} login password ${quoteLiteral(scramVerifier(login.password))} in role ${role}`;
    const admission = `grant connect on database ${quoteIdentifier(database)} to ${WRITER}`;
    const [open] = await session.query(`select where has_database_privilege('public', current_database(), 'connect')`);
    await session.query([creation, ...(open ? [] : [admission]), ...UNSEEN.map((setting) => `alter role ${WRITER} set ${setting}`)].join(';'));
    return (await session.query<{ path: string }>(SEARCH_PATH, [role]))[0]?.path ?? '"$user", public';
  });
  const settings = `${SETTINGS} set role ${role};`;
  const use = async (session: Session): Promise<T> => {
    const query: Writer['query'] = (sql) => unlessAborted(session.query(sql), signal).catch((error: unknown) => Promise.reject(withoutValues(primary, error)));
    await session.query(`${settings} set lock_timeout = '200ms'`);
    await session.query(`select set_config('${TRIGGERS_PATH}', $1, false)`, [searchPath]);
    return work({
      query,
      // One message is one transaction, so a worker that freezes holds no lock. Deferred triggers run at its end.
      transact: async (statements) => void (await query([...statements, FOR_TRIGGERS].join(';\n'))),
      clientOn: async (node) => ({ ...(await clientOf(server, node, primary, login, database)), settings }),
    });
  };
  try {
    return await withSession(primary, { ...login, database, isUnprivileged: true }, use, { queryTimeoutMs: LONGEST_MS });
  } finally {
    await asSuperuser(job, dropWriter);
  }
};

/** Errors without a severity are not the server's. */
const withoutValues = ({ name }: EngineNode, error: unknown): Error => {
  if (!Object.hasOwn(error as object, 'severity')) return error as Error;
  const code = errorCode(error);
  return new StatementFailed(name, code, REASONS.find(([pattern]) => pattern.test(code))?.[1] ?? 'refused', messageOf(error));
};

export const connectionOf = (from: EngineNode, to: EngineNode, user: string, database: string): string =>
  conninfo({
    host: to.machine.addresses.peers,
    port: to.port,
    user,
    dbname: database,
    client_encoding: 'UTF8',
    application_name: WRITER,
    ...(to.authority !== undefined && { sslmode: 'verify-full', sslrootcert: pathOn(from, CERTIFICATE_FILES.authority) }),
  });

/**
 * A user's function can change the session's encoding, and so where psql thinks that a name ends. Without a backslash or a variable, whatever it then
 * reads is only SQL of the same login.
 */
const escapeNames = (statements: string): string =>
  statements.replace(/'[^']*'|(?:"[^"]*")+/g, (token) =>
    token.startsWith('"') && /[\\:]/.test(token) ? `U&${token.replace(/[\\:!]/g, (sign) => `!00${sign.charCodeAt(0).toString(16)}`)} uescape '!'` : token,
  );

export const clientOf = async (server: Server, from: EngineNode, to: EngineNode, { user, password }: PasswordLogin, database: string): Promise<Client> => ({
  argv: [await server.program(from, 'psql'), '-XqAtw', '-v', 'ON_ERROR_STOP=1', '-v', 'VERBOSITY=sqlstate', '-d', connectionOf(from, to, user, database)],
  passwordVariable: 'PGPASSWORD',
  password,
  settings: SETTINGS,
  escape: escapeNames,
});

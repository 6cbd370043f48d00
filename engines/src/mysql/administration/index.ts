import { isOwnUser, LOGINS, SHOWN_ACCOUNTS, SqlChangeRefused, type NamePage, type SqlAdministration, type SqlChange, type SqlTarget } from '@holdfast/domain';
import { escape } from 'mysql2';
import { readUntil } from '@holdfast/infra/waiting';
import { STAGE_DATABASES } from '../../kit/rows/dialect.js';
import { SQL_REFUSALS } from '../../kit/sql-refusals.js';
import { SERVERS_OWN, SYSTEM_SCHEMAS } from '../accounts.js';
import type { Dialect } from '../dialect.js';
import { REPLICA_PREFIX } from '../layout.js';
import { errorCode, messageOf, withSession, type Session } from '../session.js';
import { killConnection, listConnections } from '../state.js';
import { statementRunner } from './console.js';
import { mysqlQueries, REPORT } from './queries.js';
import { withSizes } from './sizes.js';

const DATABASE_CHARACTERS_MAX = 64;
const USER_CHARACTERS_MAX: Readonly<Record<Dialect['software'], number>> = { mariadb: 80, mysql: 32 };
/** Dropping a large database removes many files. */
const CHANGE_MS = 30 * 60_000;
const DROP_LOOK_MS = 200;
/** A statement that waits for a lock blocks all later ones on the same tables. */
const LOCK_WAIT_SECONDS = 10;
/** Errors that a retry does not cure. After a lock timeout, each retry would disconnect and block the clients again. */
const FINAL_ERRORS = /^ER_(?:WRONG_|TOO_LONG_|INVALID_|CANNOT_USER|CANT_CREATE_DB|FK_|ROW_IS_REFERENCED|PATH_LENGTH|IDENT_CAUSES|LOCK_WAIT_TIMEOUT)/;

const isOwnDatabase = (name: string): boolean =>
  [...SYSTEM_SCHEMAS, LOGINS.application.database].includes(name.toLowerCase()) || new RegExp(STAGE_DATABASES).test(name);
const isReservedUser = (name: string): boolean =>
  isOwnUser(name) || name.toLowerCase().startsWith(REPLICA_PREFIX) || SERVERS_OWN.some((own) => own.toLowerCase() === name.toLowerCase());

const quoted = (name: string): string => `\`${name.replaceAll('`', '``')}\``;
const accountOf = (user: string): string => `${escape(user)}@'%'`;

const onPage = (column: string, { after = '', search = '', limit }: NamePage): string =>
  `BINARY ${column} > BINARY ${escape(after)} AND LOCATE(BINARY LOWER(${escape(search)}), BINARY LOWER(${column})) > 0 ORDER BY BINARY ${column} LIMIT ${limit}`;

/** Manages the accounts for any host (`%`), which are the only ones that the administrator can create. */
export const mysqlSqlAdministration = (dialect: Dialect): SqlAdministration => ({
  ...mysqlQueries(dialect),
  runStatement: statementRunner(dialect),
  databases: async (server, superuser, page) => {
    const sql = `SELECT SCHEMA_NAME AS name, DEFAULT_CHARACTER_SET_NAME AS encoding FROM information_schema.SCHEMATA WHERE ${onPage('SCHEMA_NAME', page)}`;
    const rows = await withSession(dialect, server, superuser, (session) => session.query(sql), REPORT);
    const databases = rows.map((row) => ({ name: row['name'] ?? '', encoding: row['encoding'] ?? '', isProtected: isOwnDatabase(row['name'] ?? '') }));
    return page.withSizes ? withSession(dialect, server, superuser, (session) => withSizes(session, databases), REPORT) : databases;
  },
  users: async (server, superuser, page) => {
    const sql = `SELECT User AS name, Super_priv AS privileged FROM mysql.user WHERE Host = '%' AND ${onPage('User', page)}`;
    const rows = await withSession(dialect, server, superuser, (session) => session.query(sql), REPORT);
    return rows.map((row) => ({ name: row['name'] ?? '', isProtected: row['privileged'] === 'Y' || isReservedUser(row['name'] ?? '') }));
  },
  endSessions: (server, superuser, user) =>
    withSession(dialect, server, superuser, async (session) => {
      for (const each of await listConnections(session)) if (each.user === user) await killConnection(session, each.id);
    }),
  check: (target, change) => changing(dialect, target, (session) => check(session, change)),
  apply: (target, change, password) =>
    changing(dialect, target, async (session) => {
      // An undo may have connected first, and found nothing changed.
      await target.server.machine.assertFencingToken();
      const { name } = change;
      const identified = async (): Promise<string> => dialect.identifiedBy({ user: name, password: await password() }, target.credentials);
      switch (change.action) {
        case 'create database':
          return createDatabase(session, name, change.owner);
        case 'drop database':
          return dropDatabase(session, name);
        case 'create user':
          await session.query(`CREATE USER IF NOT EXISTS ${accountOf(name)} ${await identified()}`);
          if (!(await hasPassword(session, target, name, await password()))) throw SQL_REFUSALS.exists('user', name);
          return;
        case 'drop user':
          await session.query(`DROP USER IF EXISTS ${accountOf(name)}`);
          return;
        case 'reset password':
          for (const clause of dialect.passwords.clauses([{ user: name, password: await password() }], target.credentials)) {
            await session.query(`ALTER USER ${accountOf(name)} ${clause}`);
          }
      }
    }),
  hasPassword: (target, user, password) => changing(dialect, target, (session) => hasPassword(session, target, user, password)),
  withdraw: (target, { action, name }, password) =>
    changing(dialect, target, async (session) => {
      if (action === 'drop database' || action === 'drop user') return awaitDrops(session, target);
      if (action === 'create user' && (await hasPassword(session, target, name, await password()))) await session.query(`DROP USER ${accountOf(name)}`);
      if (action !== 'create database' || !(await hasDatabase(session, name))) return;
      const tables = await session.query('SELECT 1 FROM information_schema.TABLES WHERE TABLE_SCHEMA = ? LIMIT 1', [name]);
      if (tables.length === 0) await dropDatabase(session, name);
    }),
});

const changing = async <R>(dialect: Dialect, { server, credentials }: SqlTarget, work: (session: Session) => Promise<R>): Promise<R> => {
  try {
    return await withSession(dialect, server, credentials.superuser, async (session) => {
      await session.query(`SET SESSION lock_wait_timeout = ${LOCK_WAIT_SECONDS}`);
      return work(session);
    });
  } catch (error) {
    throw FINAL_ERRORS.test(errorCode(error)) ? SQL_REFUSALS.byServer(server.name, messageOf(error)) : error;
  }
};

/** The server goes on with a statement whose client has left. Galera has no named locks with which to wait for it. */
const awaitDrops = async (session: Session, { server, credentials }: SqlTarget): Promise<void> => {
  const sql = "SELECT 1 FROM information_schema.PROCESSLIST WHERE USER = ? AND (INFO LIKE 'DROP DATABASE %' OR INFO LIKE 'DROP USER %')";
  const hasEnded = async (): Promise<boolean> => (await session.query(sql, [credentials.superuser.user])).length === 0;
  if (await readUntil(hasEnded, Boolean, { timeoutMs: CHANGE_MS, intervalMs: DROP_LOOK_MS })) return;
  throw new Error(`${server.name} is still running the drop. Check its process list.`);
};

const check = async (session: Session, change: SqlChange): Promise<void> => {
  const { action, name } = change;
  if (/[\u{10000}-\u{10ffff}]/u.test(name)) throw new SqlChangeRefused('invalid-name', 'This engine cannot store characters such as emoji in a name.');
  if (action === 'drop user' || action === 'reset password') return requireOrdinaryUser(session, name);
  if (action === 'create user') {
    const most = USER_CHARACTERS_MAX[session.dialect.software];
    if (name.length > most) throw SQL_REFUSALS.tooLong('user', `${most} characters`);
    if (isReservedUser(name)) throw SQL_REFUSALS.reserved('user', name);
    if ((await session.query('SELECT 1 FROM mysql.user WHERE BINARY User = BINARY ?', [name])).length > 0) throw SQL_REFUSALS.exists('user', name);
    return;
  }
  // MariaDB reads what follows this prefix as a directory's name, which may be that of a system database.
  if (isOwnDatabase(name) || name.toLowerCase().startsWith('#mysql50#')) throw SQL_REFUSALS.reserved('database', name);
  const exists = await hasDatabase(session, name);
  if (change.action !== 'create database') {
    if (!exists) throw SQL_REFUSALS.unknown('database', name);
    return;
  }
  if (exists) throw SQL_REFUSALS.exists('database', name);
  const { exact, ofAdministrator } = await patternsOf(session, name);
  const limit = `${DATABASE_CHARACTERS_MAX} characters${exact === name ? '' : ', of which _, % and \\ count twice'}`;
  if (exact.length > DATABASE_CHARACTERS_MAX) throw SQL_REFUSALS.tooLong('database', limit);
  const [system] = await session.query(
    `SELECT ${SYSTEM_SCHEMAS.map((schema) => `${escape(schema)} LIKE LOWER(${escape(ofAdministrator)})`).join(' OR ')} AS hit`,
  );
  if (system?.['hit'] === '1')
    throw new SqlChangeRefused('protected-database', `As a pattern, ${name} matches a system database. Choose a name without _ and %.`);
  if (!SHOWN_ACCOUNTS.includes(change.owner)) await requireOrdinaryUser(session, change.owner);
};

const hasDatabase = async (session: Session, name: string): Promise<boolean> =>
  (await session.query('SELECT 1 FROM information_schema.SCHEMATA WHERE BINARY SCHEMA_NAME = BINARY ?', [name])).length > 0;

const userRow = async (session: Session, name: string) =>
  (await session.query("SELECT Super_priv AS privileged FROM mysql.user WHERE BINARY User = BINARY ? AND Host = '%'", [name]))[0];

const requireOrdinaryUser = async (session: Session, name: string): Promise<void> => {
  const row = await userRow(session, name);
  if (isReservedUser(name) || row?.['privileged'] === 'Y') throw SQL_REFUSALS.reserved('user', name);
  if (row === undefined) throw SQL_REFUSALS.unknown('user', name);
};

const hasPassword = async (session: Session, { credentials }: SqlTarget, user: string, password: string): Promise<boolean> => {
  const { passwords } = session.dialect;
  return (await passwords.storedHashes(session, user)).some((stored) => stored === passwords.hashOf({ user, password }, credentials, stored));
};

/**
 * The database in a grant is a pattern, unless MySQL has partial revokes. The administrator's keeps its wildcards, as in `holdfast.create_database`:
 * it could not pass its privileges on otherwise.
 */
const patternsOf = async (session: Session, name: string): Promise<{ exact: string; ofAdministrator: string }> => {
  const isLiteral = session.dialect.software === 'mysql' && (await session.query('SELECT @@global.partial_revokes AS is_on'))[0]?.['is_on'] === '1';
  return isLiteral ? { exact: name, ofAdministrator: name } : { exact: name.replaceAll(/[\\_%]/g, '\\$&'), ofAdministrator: name.replaceAll('\\', '\\\\') };
};

const createDatabase = async (session: Session, name: string, owner: string): Promise<void> => {
  const { exact, ofAdministrator } = await patternsOf(session, name);
  const { user: administrator } = LOGINS.administrator;
  await session.query(`CREATE DATABASE IF NOT EXISTS ${quoted(name)} CHARACTER SET utf8mb4`);
  // In MySQL, the administrator has its privileges globally.
  if (session.dialect.software === 'mariadb' && (await userRow(session, administrator))) {
    await session.query(`GRANT ALL PRIVILEGES ON ${quoted(ofAdministrator)}.* TO ${accountOf(administrator)} WITH GRANT OPTION`);
  }
  if (owner !== administrator) await session.query(`GRANT ALL PRIVILEGES ON ${quoted(exact)}.* TO ${accountOf(owner)}`);
};

/** The server keeps the grants on a dropped database, and would apply them to the next one of that name. */
const dropDatabase = async (session: Session, name: string): Promise<void> => {
  for (const row of await session.query('SELECT ID AS id, USER AS user FROM information_schema.PROCESSLIST WHERE BINARY DB = BINARY ?', [name])) {
    const user = row['user'] ?? '';
    if (SHOWN_ACCOUNTS.includes(user) || !isReservedUser(user)) await killConnection(session, Number(row['id']));
  }
  await session.query(`DROP DATABASE IF EXISTS ${quoted(name)}`, [], CHANGE_MS);
  const patterns = Object.values(await patternsOf(session, name));
  const grants = await session.query('SELECT User AS user, Host AS host, Db AS db, Grant_priv AS grants FROM mysql.db WHERE BINARY Db IN (?)', [patterns]);
  for (const { user, host, db, grants: mayGrant } of grants) {
    // A role of MariaDB has no host.
    const from = `ON ${quoted(db ?? '')}.* FROM ${escape(user)}${host === '' ? '' : `@${escape(host)}`}`;
    if (mayGrant === 'Y') await session.query(`REVOKE GRANT OPTION ${from}`);
    const left = await session.query('SELECT 1 FROM mysql.db WHERE User = ? AND Host = ? AND Db = ?', [user, host, db]);
    if (left.length > 0) await session.query(`REVOKE ALL PRIVILEGES ${from}`);
  }
};

import { createHash } from 'node:crypto';
import { withOtherPassword, type EngineCredentials, type EngineNode, type MemberCheck, type PasswordLogin } from '@holdfast/domain';
import { MYSQL_OPEN_IN_SQL as MYSQL_OPEN } from './spec/variables.js';
import { MYSQL_REPLICA_CHECK } from './spec/checks.js';
import { escape, escapeId } from 'mysql2';
import { checkLoginOf } from './check-account.js';
import type { Dialect } from './dialect.js';
import { REPLICA_PREFIX, replicaAccount } from './layout.js';
import { withSession, type Session } from './session.js';
import { killConnection, listConnections } from './state.js';

/**
 * The password of accounts that only servers and tools use. It is derived from the replication password, because a replica's is truncated to 32
 * characters (https://dev.mysql.com/doc/refman/9.4/en/change-replication-source-to.html) and an option file cannot hold every character.
 */
export const toolPassword = ({ replication }: EngineCredentials): string => derived(replication.password);

const derived = (password: string): string => createHash('sha256').update(`holdfast ${password}`).digest('base64url').slice(0, 32);

/** An account with that password; during a rotation, with both. */
export const toolLogin = (user: string, { replication: { password, otherPassword } }: EngineCredentials): PasswordLogin =>
  withOtherPassword({ user, password: derived(password) }, otherPassword && derived(otherPassword));

/** The account that copies are made with. */
export const backupLogin = (credentials: EngineCredentials): PasswordLogin => toolLogin(credentials.replication.user, credentials);

/** Returns statements that create or update one of the driver's accounts. */
export const account = (dialect: Dialect, login: PasswordLogin, credentials: EngineCredentials, rights: readonly string[]): string[] => {
  const name = `${escape(login.user)}@'%'`;
  const by = dialect.identifiedBy(login, credentials);
  const { protection } = dialect;
  // Also removes a second password, which a backup from the time of a rotation has.
  const clauses = dialect.passwords.clauses(login.otherPassword === undefined ? [login] : [login, { ...login, password: login.otherPassword }], credentials);
  const changes = clauses.map((clause) => `ALTER USER ${name} ${clause}`);
  return [`CREATE USER IF NOT EXISTS ${name} ${by}`, ...changes, ...[...rights, ...(protection ? [`GRANT ${protection} ON *.* TO $`] : [])].map((right) => right.replace('$', () => name))];
};

/** One statement per line, run at each server start without binary logging. Also removes the default accounts that have no password. */
export const renderAccounts = (dialect: Dialect, credentials: EngineCredentials): string =>
  [
    'SET sql_log_bin = 0',
    dialect.ownSession,
    ...dialect.removeOpenAccounts,
    ...account(dialect, credentials.superuser, credentials, ['GRANT ALL PRIVILEGES ON *.* TO $ WITH GRANT OPTION']),
    ...account(dialect, backupLogin(credentials), credentials, [`GRANT ${dialect.copyRights} ON *.* TO $`]),
  ]
    .map((statement) => `${statement};\n`)
    .join('');

/** Connection limit of the health check account. An endpoint checks sequentially, but reconnects when a check hangs. */
const CHECK_CONNECTIONS_MAX = 10;

/**
 * Statements that create the endpoints' health check account, one per line; not logged if they follow `renderAccounts`. The account
 * can read nothing secret, and can change only its own password.
 *
 * @param identified see `checkIdentifiedBy`
 */
export const renderCheckAccount = ({ account: user }: MemberCheck, identified: string, rights: readonly string[] = []): string => {
  const name = `${escape(user)}@'%'`;
  const as = `${name} ${identified} WITH MAX_USER_CONNECTIONS ${CHECK_CONNECTIONS_MAX}`;
  return [`CREATE USER IF NOT EXISTS ${as}`, `ALTER USER ${as}`, ...rights.map((right) => `GRANT ${right} TO ${name}`)].map((statement) => `${statement};\n`).join('');
};

/**
 * Creates the application's database, an account with all privileges on that database only, and the administrator. All are replicated.
 * Passwords are set only when an account is created.
 */
export const ensureUsers = async (session: Session, credentials: EngineCredentials): Promise<void> => {
  const { application } = credentials;
  const pattern = grantPattern(application.database);
  // The grant is the last step, so it marks completion.
  const granted = await session.query("SELECT 1 FROM mysql.db WHERE User = ? AND Host = '%'", [application.user]);
  if (granted.length === 0) {
    const name = `${escape(application.user)}@'%'`;
    await session.query(`CREATE DATABASE IF NOT EXISTS ${escapeId(application.database, true)} CHARACTER SET utf8mb4`);
    await session.query(`CREATE USER IF NOT EXISTS ${name} ${session.dialect.identifiedBy(application, credentials)}`);
    await session.query(`GRANT ALL PRIVILEGES ON ${pattern}.* TO ${name}`);
  }
  await ensureAdministrator(session, credentials);
  if (checkLoginOf(credentials) === undefined) await openCheckAccount(session);
};

/** Clears the check account's password, which any client could have set and so broken the health checks. A locked account stays locked. */
const openCheckAccount = async (session: Session): Promise<void> => {
  const { account: user } = MYSQL_REPLICA_CHECK;
  const closed = await session.query("SELECT 1 FROM mysql.user WHERE User = ? AND Host = '%' AND authentication_string <> ''", [user]);
  if (closed.length > 0) await session.query(session.dialect.clearPassword(`${escape(user)}@'%'`));
};

/** Creates the replica's account on this upstream only, without binary logging. */
export const reserveReplica = async (dialect: Dialect, upstream: EngineNode, replicaName: string, credentials: EngineCredentials): Promise<void> =>
  admitReader(dialect, upstream, replicaAccount(replicaName), credentials);

/** As `reserveReplica`, for an account of any name. */
export const admitReader = (dialect: Dialect, upstream: EngineNode, user: string, credentials: EngineCredentials): Promise<void> =>
  withSession(dialect, upstream, credentials.superuser, (session) =>
    dialect.editAccounts(session, async () => {
      const login = toolLogin(user, credentials);
      for (const statement of account(dialect, login, credentials, ['GRANT REPLICATION SLAVE ON *.* TO $'])) await session.query(statement);
      // A replica stops for good if one of the queries with which it connects is interrupted.
      if (dialect.withoutTimeLimit !== undefined) await session.query(`ALTER USER ${escape(login.user)}@'%' ${dialect.withoutTimeLimit}`);
    }),
  );

/** Drops the replica's account and disconnects it. Does nothing if the account does not exist. */
export const releaseReplica = (dialect: Dialect, upstream: EngineNode, replicaName: string, credentials: EngineCredentials): Promise<void> =>
  withSession(dialect, upstream, credentials.superuser, (session) => removeReplicas(session, [replicaAccount(replicaName)]));

/** Drops the replica accounts left on a former primary or on a copy of a primary. */
export const releaseAllReplicas = async (session: Session): Promise<void> => removeReplicas(session, await listReplicaAccounts(session));

export const listReplicaAccounts = async (session: Session): Promise<string[]> => {
  const rows = await session.query('SELECT User AS user FROM mysql.user WHERE LEFT(User, ?) = ?', [REPLICA_PREFIX.length, REPLICA_PREFIX]);
  return rows.map((row) => row['user'] ?? '');
};

/** Drops the accounts before terminating their connections, so that they cannot reconnect. */
export const removeReplicas = async (session: Session, accounts: readonly string[]): Promise<void> => {
  if (accounts.length === 0) return;
  await session.dialect.editAccounts(session, async () => {
    for (const user of accounts) await session.query("DROP USER IF EXISTS ?@'%'", [user]);
  });
  for (const { id } of (await listConnections(session)).filter(({ user }) => accounts.includes(user))) await killConnection(session, id);
};

/** Holds the administrator's procedures. Only the driver changes it. */
const SCHEMA = 'holdfast';
export const SYSTEM_SCHEMAS = ['mysql', 'information_schema', 'performance_schema', 'sys', SCHEMA];
/** Internal accounts of the server. The administrator may manage neither these nor the driver's. */
export const SERVERS_OWN = ['', 'root', 'PUBLIC', 'system user', 'event_scheduler', 'unauthenticated user', 'mariadb.sys', 'mysql.sys', 'mysql.session', 'mysql.infoschema'];

const list = (names: readonly string[]): string => names.map((name) => escape(name)).join(', ');
const refuse = (message: string): string => `SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = ${escape(message)};`;
/** Runs a dynamically built statement. Names and values must be escaped with QUOTE. */
const run = (statement: string): string => `SET @holdfast = ${statement}; PREPARE holdfast FROM @holdfast; SET @holdfast = NULL; EXECUTE holdfast; DEALLOCATE PREPARE holdfast;`;

const isReserved = (name: string, { superuser, replication }: EngineCredentials): string =>
  `(${name} IN (${list([...SERVERS_OWN, superuser.user, replication.user])}) OR ${name} LIKE 'holdfast%' OR ${name} LIKE 'replica:%')`;

interface Procedure {
  readonly name: string;
  readonly parameters: string;
  readonly comment?: string;
  readonly body: string;
}

/**
 * Procedures of both dialects, for tasks whose privileges would let a user stop replication, write on a replica, read passwords in the driver's statements,
 * or lock the driver out (an account with the driver's name and a host more specific than '%' takes precedence).
 *
 * @param byPassword builds the authentication clause from `user_password`
 */
const common = (credentials: EngineCredentials, byPassword: string): readonly Procedure[] => [
  ...users(credentials, byPassword),
  {
    name: 'sessions',
    parameters: '',
    body: `SELECT ID, USER, HOST, DB, COMMAND, TIME, STATE, INFO FROM information_schema.PROCESSLIST WHERE NOT ${isReserved('USER', credentials)} ORDER BY ID;`,
  },
  {
    name: 'kill_session',
    parameters: 'session_id BIGINT UNSIGNED',
    body: `DECLARE owner VARCHAR(128);
      SELECT MAX(USER) INTO owner FROM information_schema.PROCESSLIST WHERE ID = session_id;
      IF owner IS NULL THEN ${refuse('There is no such session.')} END IF;
      IF ${isReserved('owner', credentials)} THEN ${refuse('This session belongs to the server or to Holdfast.')} END IF;
      KILL session_id;`,
  },
  {
    name: 'set_variable',
    parameters: 'variable_name VARCHAR(64), variable_value VARCHAR(1000)',
    body: `IF FIND_IN_SET(LOWER(variable_name), ${escape(MYSQL_OPEN.join(','))}) = 0 THEN ${refuse('This variable cannot be set: replication or safety depends on it, or it does not exist.')} END IF;
      ${run("CONCAT('SET GLOBAL ', LOWER(variable_name), ' = ', IF(variable_value REGEXP '^-?[0-9]+([.][0-9]+)?$', variable_value, QUOTE(variable_value)))")}`,
  },
];

const guard = (credentials: EngineCredentials): string => `IF ${isReserved('user_name', credentials)} THEN ${refuse('This name belongs to the server or to Holdfast.')} END IF;`;

const users = (credentials: EngineCredentials, byPassword: string): readonly Procedure[] => [
  { name: 'create_user', parameters: 'user_name VARCHAR(80), user_password TEXT', body: `${guard(credentials)} ${run(`CONCAT('CREATE USER ', QUOTE(user_name), '@''%'' ', ${byPassword})`)}` },
  { name: 'set_password', parameters: 'user_name VARCHAR(80), user_password TEXT', body: `${guard(credentials)} ${run(`CONCAT('ALTER USER ', QUOTE(user_name), '@''%'' ', ${byPassword})`)}` },
  { name: 'drop_user', parameters: 'user_name VARCHAR(80)', body: `${guard(credentials)} ${run("CONCAT('DROP USER ', QUOTE(user_name), '@''%''')")}` },
];

/** Lets a migration out of this cluster fence it. @param list selects the columns `user` and `locked` of the accounts for any host */
const locks = (credentials: EngineCredentials, list: string): readonly Procedure[] => [
  { name: 'users', parameters: '', body: `SELECT user, '%' AS host, locked FROM (${list}) AS accounts WHERE NOT ${isReserved('user', credentials)};` },
  { name: 'lock_user', parameters: 'user_name VARCHAR(80), is_locked BOOL', body: `${guard(credentials)} ${run("CONCAT('ALTER USER IF EXISTS ', QUOTE(user_name), '@''%'' ACCOUNT ', IF(is_locked, 'LOCK', 'UNLOCK'))")}` },
];

/** With it the administrator reads the binary log, as a migration out of this cluster does. The passwords of the driver's accounts are never logged. */
const READ_LOG = 'GRANT REPLICATION SLAVE ON *.* TO';

/** Grants one database at a time: MariaDB cannot exclude the system schemas from a global privilege. */
const databases = (administrator: string): Procedure => ({
  name: 'create_database',
  parameters: 'database_name VARCHAR(64)',
  // Database names in grants are patterns. They are not escaped here, because later grants would have to escape them identically.
  // A name that also matches a system schema would grant privileges on that schema.
  body: `DECLARE quoted VARCHAR(140) DEFAULT CONCAT('\`', REPLACE(database_name, '\`', '\`\`'), '\`');
    IF ${SYSTEM_SCHEMAS.map((schema) => `${escape(schema)} LIKE LOWER(database_name)`).join(' OR ')} THEN ${refuse('This name belongs to the server or to Holdfast.')} END IF;
    ${run("CONCAT('CREATE DATABASE ', quoted, ' CHARACTER SET utf8mb4')")}
    ${run(`CONCAT('GRANT ALL PRIVILEGES ON ', quoted, '.* TO ', ${escape(escape(administrator))}, '@''%'' WITH GRANT OPTION')`)}`,
});

/** Escapes `_` and `%`, which are wildcards in a grant. */
export const grantPattern = (database: string): string => escapeId(database, true).replaceAll(/[_%]/g, '\\$&');

/** Rights in databases, which the administrator has in all but the server's own. */
export const DATABASE_RIGHTS =
  'SELECT, INSERT, UPDATE, DELETE, CREATE, DROP, REFERENCES, INDEX, ALTER, CREATE TEMPORARY TABLES, LOCK TABLES, EXECUTE, CREATE VIEW, SHOW VIEW, CREATE ROUTINE, ALTER ROUTINE, EVENT, TRIGGER';

/** MySQL protects SYSTEM_USER accounts from all others, and can exclude databases from a global grant (https://dev.mysql.com/doc/refman/9.7/en/partial-revokes.html). */
export const mysqlAdministration = (credentials: EngineCredentials, name: string): readonly string[] => [
  ...procedures(common(credentials, "'IDENTIFIED BY ', QUOTE(user_password)"), credentials),
  ...procedures(locks(credentials, "SELECT User AS user, account_locked = 'Y' AS locked FROM mysql.user WHERE Host = '%'"), credentials),
  `${READ_LOG} ${name}`,
  `GRANT ${DATABASE_RIGHTS}, PROCESS, SHOW DATABASES, REPLICATION CLIENT ON *.* TO ${name} WITH GRANT OPTION`,
  `REVOKE CREATE USER, CREATE ROLE, DROP ROLE ON *.* FROM ${name}`,
  `REVOKE ${DATABASE_RIGHTS} ON mysql.* FROM ${name}`,
  `REVOKE ${DATABASE_RIGHTS.replace('EXECUTE, ', '')} ON ${SCHEMA}.* FROM ${name}`,
];

export const mariadbAdministration = (credentials: EngineCredentials, name: string): readonly string[] => [
  ...procedures([...common(credentials, "'IDENTIFIED BY PASSWORD ', QUOTE(PASSWORD(user_password))"), databases(credentials.administrator?.username ?? '')], credentials),
  ...procedures(locks(credentials, `SELECT User AS user, Priv LIKE '%"account_locked":true%' AS locked FROM mysql.global_priv WHERE Host = '%'`), credentials),
  `${READ_LOG} ${name}`,
  `GRANT SHOW DATABASES, BINLOG MONITOR, SLAVE MONITOR ON *.* TO ${name}`,
  // The process list would reveal the password in CHANGE REPLICATION SOURCE.
  `REVOKE PROCESS ON *.* FROM ${name}`,
  `GRANT EXECUTE ON ${SCHEMA}.* TO ${name}`,
  // Otherwise a dump stops at the first routine that another account has defined.
  `GRANT SELECT ON mysql.proc TO ${name}`,
  `GRANT ALL PRIVILEGES ON ${escapeId(credentials.application.database, true)}.* TO ${name} WITH GRANT OPTION`,
];

const procedures = (all: readonly Procedure[], { superuser }: EngineCredentials): string[] => [
  `CREATE DATABASE IF NOT EXISTS ${SCHEMA} CHARACTER SET utf8mb4`,
  ...all.flatMap(({ name, parameters, comment = '', body }) => [
    `DROP PROCEDURE IF EXISTS ${SCHEMA}.${name}`,
    `CREATE DEFINER = ${escape(superuser.user)}@'%' PROCEDURE ${SCHEMA}.${name} (${parameters}) COMMENT ${escape(comment)} SQL SECURITY DEFINER BEGIN ${body} END`,
  ]),
];

/** Created last, so it marks completion. @param comment identifies the version that created it */
const last = (comment: string): Procedure => ({ name: 'variables', parameters: '', comment, body: `SELECT ${escape(MYSQL_OPEN.join(', '))} AS may_be_set;` });

/**
 * An administrator who is not the superuser: creates databases and users, grants rights, ends sessions, changes settings that cannot hurt replication.
 * Its privileges are updated when a Holdfast version changes them. Its password is set only at creation.
 */
const ensureAdministrator = async (session: Session, credentials: EngineCredentials): Promise<void> => {
  const { administrator } = credentials;
  if (administrator === undefined) return;
  const { dialect } = session;
  const { username: user, password } = administrator;
  const name = `${escape(user)}@'%'`;
  const administration = dialect.administration(credentials, name);
  const mark = createHash('sha256').update(administration.join(';')).digest('hex');
  const [known] = await session.query('SELECT ROUTINE_COMMENT AS mark FROM information_schema.ROUTINES WHERE ROUTINE_SCHEMA = ? AND ROUTINE_NAME = ?', [SCHEMA, last(mark).name]);
  if (known?.['mark'] === mark) return;
  const isGrantSafe = known === undefined || dialect.software === 'mariadb';
  const statements = [
    `CREATE USER IF NOT EXISTS ${name} ${dialect.identifiedBy({ user, password }, credentials)}`,
    // In MySQL, repeating a grant would briefly apply it to the system schemas.
    ...administration.filter((statement) => isGrantSafe || !statement.startsWith('GRANT ') || statement.startsWith(READ_LOG)),
    ...procedures([last(mark)], credentials),
  ];
  for (const statement of statements) await session.query(statement);
};

import { createHash } from 'node:crypto';
import { MYSQL_OPEN, MYSQL_REPLICA_CHECK, type EngineCredentials, type EngineNode, type MemberCheck } from '@holdfast/domain';
import { escape, escapeId } from 'mysql2';
import type { Dialect } from './dialect.js';
import { REPLICA_PREFIX, replicaAccount } from './layout.js';
import { withSession, type Login, type Session } from './session.js';
import { killConnection, listConnections } from './state.js';

/**
 * The password of accounts that only servers and tools use: made from the replication password, since a replica's is cut at 32
 * characters (https://dev.mysql.com/doc/refman/9.4/en/change-replication-source-to.html), and an option file cannot hold every one.
 */
export const toolPassword = ({ replication }: EngineCredentials): string => createHash('sha256').update(`holdfast ${replication.password}`).digest('base64url').slice(0, 32);

/** The account that copies are made with. */
export const backupLogin = (credentials: EngineCredentials): Login => ({ user: credentials.replication.user, password: toolPassword(credentials) });

/** Statements that make one of the driver's accounts what it is to be, whether it is there or not. */
const account = (dialect: Dialect, login: Login, credentials: EngineCredentials, rights: readonly string[]): string[] => {
  const name = `${escape(login.user)}@'%'`;
  const by = dialect.identifiedBy(login, credentials);
  const { protection } = dialect;
  return [`CREATE USER IF NOT EXISTS ${name} ${by}`, `ALTER USER ${name} ${by}`, ...[...rights, ...(protection ? [`GRANT ${protection} ON *.* TO $`] : [])].map((right) => right.replace('$', () => name))];
};

/** One statement a line, run by the server at each start and never part of its log. Nobody but ours gets in without a password. */
export const renderAccounts = (dialect: Dialect, credentials: EngineCredentials): string =>
  [
    'SET sql_log_bin = 0',
    ...dialect.removeOpenAccounts,
    ...account(dialect, credentials.superuser, credentials, ['GRANT ALL PRIVILEGES ON *.* TO $ WITH GRANT OPTION']),
    ...account(dialect, backupLogin(credentials), credentials, [`GRANT ${dialect.copyRights} ON *.* TO $`]),
  ]
    .map((statement) => `${statement};\n`)
    .join('');

/** Connections that the check's account may have at one time: an endpoint asks one after the other, and one that hangs is asked again. */
const CHECK_CONNECTIONS_MAX = 10;

/**
 * Statements for the account that endpoints ask with, one a line, not part of any log where they stand after `renderAccounts`. It has
 * no password: what it may see is not secret, and it may change nothing but that: see `openCheckAccount`.
 *
 * @param identified how the server is told that there is no password
 */
export const renderCheckAccount = ({ account: user }: MemberCheck, identified: string, rights: readonly string[] = []): string => {
  const name = `${escape(user)}@'%'`;
  const as = `${name} ${identified} WITH MAX_USER_CONNECTIONS ${CHECK_CONNECTIONS_MAX}`;
  return [`CREATE USER IF NOT EXISTS ${as}`, `ALTER USER ${as}`, ...rights.map((right) => `GRANT ${right} TO ${name}`)].map((statement) => `${statement};\n`).join('');
};

/**
 * The application's database, an account that may do everything in it and nothing elsewhere, and the administrator. Replicas get them with the log.
 * Each account is made once: from then on its password belongs to its owner.
 */
export const ensureUsers = async (session: Session, credentials: EngineCredentials): Promise<void> => {
  const { application } = credentials;
  const pattern = grantPattern(application.database);
  // What is done last.
  const granted = await session.query("SELECT 1 FROM mysql.db WHERE User = ? AND Host = '%'", [application.user]);
  if (granted.length === 0) {
    const name = `${escape(application.user)}@'%'`;
    await session.query(`CREATE DATABASE IF NOT EXISTS ${escapeId(application.database, true)} CHARACTER SET utf8mb4`);
    await session.query(`CREATE USER IF NOT EXISTS ${name} ${session.dialect.identifiedBy(application, credentials)}`);
    await session.query(`GRANT ALL PRIVILEGES ON ${pattern}.* TO ${name}`);
  }
  await ensureAdministrator(session, credentials);
  await openCheckAccount(session);
};

/** Every account may change its own password, so whoever reaches the port can keep endpoints from asking. One that somebody locked stays so. */
const openCheckAccount = async (session: Session): Promise<void> => {
  const { account: user } = MYSQL_REPLICA_CHECK;
  const closed = await session.query("SELECT 1 FROM mysql.user WHERE User = ? AND Host = '%' AND authentication_string <> ''", [user]);
  if (closed.length > 0) await session.query(`ALTER USER ${escape(user)}@'%' ${session.dialect.noPassword}`);
};

/** Lets the replica in from now on. Only here: the account is not part of the log, so that each upstream keeps its own. */
export const reserveReplica = (dialect: Dialect, upstream: EngineNode, replicaName: string, credentials: EngineCredentials): Promise<void> =>
  withSession(dialect, upstream, credentials.superuser, (session) =>
    dialect.editAccounts(session, async () => {
      const login = { user: replicaAccount(replicaName), password: toolPassword(credentials) };
      for (const statement of account(dialect, login, credentials, ['GRANT REPLICATION SLAVE ON *.* TO $'])) await session.query(statement);
    }),
  );

/** Ends the replica's connection and lets it in no more. Nothing to do when it was never let in. */
export const releaseReplica = (dialect: Dialect, upstream: EngineNode, replicaName: string, credentials: EngineCredentials): Promise<void> =>
  withSession(dialect, upstream, credentials.superuser, (session) => removeReplicas(session, [replicaAccount(replicaName)]));

/** What a former primary, or a copy of one, kept for replicas. */
export const releaseAllReplicas = async (session: Session): Promise<void> => {
  const rows = await session.query('SELECT User AS user FROM mysql.user WHERE LEFT(User, ?) = ?', [REPLICA_PREFIX.length, REPLICA_PREFIX]);
  await removeReplicas(session, rows.map((row) => row['user'] ?? ''));
};

/** Once the account is gone nobody comes in by it, so whoever is connected then is the last. */
const removeReplicas = async (session: Session, accounts: readonly string[]): Promise<void> => {
  if (accounts.length === 0) return;
  await session.dialect.editAccounts(session, async () => {
    for (const user of accounts) await session.query("DROP USER IF EXISTS ?@'%'", [user]);
  });
  for (const { id } of (await listConnections(session)).filter(({ user }) => accounts.includes(user))) await killConnection(session, id);
};

/** Holds what the administrator may call; nobody but the driver changes it. */
const SCHEMA = 'holdfast';
const SYSTEM_SCHEMAS = ['mysql', 'information_schema', 'performance_schema', 'sys', SCHEMA];
/** Neither accounts of the servers' own threads nor of the driver are the administrator's business. */
const SERVERS_OWN = ['', 'root', 'PUBLIC', 'system user', 'event_scheduler', 'unauthenticated user', 'mariadb.sys', 'mysql.sys', 'mysql.session', 'mysql.infoschema'];

const list = (names: readonly string[]): string => names.map((name) => escape(name)).join(', ');
const refuse = (message: string): string => `SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = ${escape(message)};`;
/** Runs a statement that is put together of names and values, which QUOTE makes harmless. */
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
 * Both dialects: what needs a right that would let somebody stop replication, write on a replica, read passwords in the driver's statements, or keep the
 * driver out: an account with its name and a host that is more than '%' goes before its own.
 *
 * @param byPassword makes the end of a statement for an account out of `user_password`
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

/** MariaDB cannot keep an account that may do everything in each database from changing the server's own. */
const databases = (administrator: string): Procedure => ({
  name: 'create_database',
  parameters: 'database_name VARCHAR(64)',
  // Names are patterns in grants, and are not made literal here, since who grants must then write them the same way. One that also stands for a
  // schema of the server would give rights in that.
  body: `DECLARE quoted VARCHAR(140) DEFAULT CONCAT('\`', REPLACE(database_name, '\`', '\`\`'), '\`');
    IF ${SYSTEM_SCHEMAS.map((schema) => `${escape(schema)} LIKE LOWER(database_name)`).join(' OR ')} THEN ${refuse('This name belongs to the server or to Holdfast.')} END IF;
    ${run("CONCAT('CREATE DATABASE ', quoted, ' CHARACTER SET utf8mb4')")}
    ${run(`CONCAT('GRANT ALL PRIVILEGES ON ', quoted, '.* TO ', ${escape(escape(administrator))}, '@''%'' WITH GRANT OPTION')`)}`,
});

/** In a grant, these two stand for any character. */
const grantPattern = (database: string): string => escapeId(database, true).replaceAll(/[_%]/g, '\\$&');

/** Rights in databases, which the administrator has in all but the server's own. */
const DATABASE_RIGHTS =
  'SELECT, INSERT, UPDATE, DELETE, CREATE, DROP, REFERENCES, INDEX, ALTER, CREATE TEMPORARY TABLES, LOCK TABLES, EXECUTE, CREATE VIEW, SHOW VIEW, CREATE ROUTINE, ALTER ROUTINE, EVENT, TRIGGER';

/** MySQL keeps accounts with SYSTEM_USER from all who lack it, and can take single databases out of a right (https://dev.mysql.com/doc/refman/9.7/en/partial-revokes.html). */
export const mysqlAdministration = (credentials: EngineCredentials, name: string): readonly string[] => [
  ...procedures(common(credentials, "'IDENTIFIED BY ', QUOTE(user_password)"), credentials),
  `GRANT ${DATABASE_RIGHTS}, PROCESS, SHOW DATABASES, REPLICATION CLIENT ON *.* TO ${name} WITH GRANT OPTION`,
  `REVOKE CREATE USER, CREATE ROLE, DROP ROLE ON *.* FROM ${name}`,
  `REVOKE ${DATABASE_RIGHTS} ON mysql.* FROM ${name}`,
  `REVOKE ${DATABASE_RIGHTS.replace('EXECUTE, ', '')} ON ${SCHEMA}.* FROM ${name}`,
];

export const mariadbAdministration = (credentials: EngineCredentials, name: string): readonly string[] => [
  ...procedures([...common(credentials, "'IDENTIFIED BY PASSWORD ', QUOTE(PASSWORD(user_password))"), databases(credentials.administrator?.username ?? '')], credentials),
  `GRANT SHOW DATABASES, BINLOG MONITOR, SLAVE MONITOR ON *.* TO ${name}`,
  // The list of sessions shows with which password a replica is sent to its upstream.
  `REVOKE PROCESS ON *.* FROM ${name}`,
  `GRANT EXECUTE ON ${SCHEMA}.* TO ${name}`,
  `GRANT ALL PRIVILEGES ON ${escapeId(credentials.application.database, true)}.* TO ${name} WITH GRANT OPTION`,
];

const procedures = (all: readonly Procedure[], { superuser }: EngineCredentials): string[] => [
  `CREATE DATABASE IF NOT EXISTS ${SCHEMA} CHARACTER SET utf8mb4`,
  ...all.flatMap(({ name, parameters, comment = '', body }) => [
    `DROP PROCEDURE IF EXISTS ${SCHEMA}.${name}`,
    `CREATE DEFINER = ${escape(superuser.user)}@'%' PROCEDURE ${SCHEMA}.${name} (${parameters}) COMMENT ${escape(comment)} SQL SECURITY DEFINER BEGIN ${body} END`,
  ]),
];

/** Made last: where it is there, all is. @param comment tells which version has made it */
const last = (comment: string): Procedure => ({ name: 'variables', parameters: '', comment, body: `SELECT ${escape(MYSQL_OPEN.join(', '))} AS may_be_set;` });

/**
 * An administrator who is not the superuser: creates databases and users, grants rights, ends sessions, changes settings that cannot hurt replication.
 * Made once, and changed by versions that give other rights. From the first on the account belongs to its owner, its password too.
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
  const statements = [
    `CREATE USER IF NOT EXISTS ${name} ${dialect.identifiedBy({ user, password }, credentials)}`,
    // Given again, a right of MySQL would for a moment hold in the server's own databases.
    ...administration.filter((statement) => known === undefined || !statement.startsWith('GRANT ')),
    ...procedures([last(mark)], credentials),
  ];
  for (const statement of statements) await session.query(statement);
};

import { createHash, createHmac, pbkdf2Sync, randomBytes, randomUUID, timingSafeEqual } from 'node:crypto';
import { passwordsOf, type EngineCredentials, type LoginWithOwnPassword, type PasswordLogin } from '@holdfast/domain';
import { POSTGRESQL_CHECK } from './spec/check.js';
import { ADMINISTRATOR_EXTENSIONS } from './spec/extensions.js';
import { shareAlternateSessions } from './alternate-role.js';
import { errorCode, quoteIdentifier, quoteLiteral, type Session, SQLSTATE } from './sql.js';

/** What pg_rewind reads from its source; with these rights it needs no superuser. From the manual, pg_rewind, "Notes". */
const REWIND_FUNCTIONS = [
  'pg_ls_dir(text, boolean, boolean)',
  'pg_stat_file(text, boolean)',
  'pg_read_binary_file(text)',
  'pg_read_binary_file(text, bigint, bigint, boolean)',
];

/**
 * Roles that the administrator has and may grant, if the server's version has them. Not pg_read_all_data: it can read
 * the superuser's password verifier, too.
 */
const ADMINISTRATOR_ROLES = [
  'pg_monitor',
  'pg_signal_backend',
  'pg_checkpoint',
  'pg_use_reserved_connections',
  'pg_create_subscription',
  'pg_maintain',
  'pg_signal_autovacuum_worker',
];

/** Parameters of a session that only superusers may set by default, and that harm nobody else. They can be granted since 15. */
const ADMINISTRATOR_PARAMETERS = [
  'deadlock_timeout',
  'log_duration',
  'log_lock_waits',
  'log_min_duration_sample',
  'log_min_duration_statement',
  'log_min_error_statement',
  'log_statement_sample_rate',
  'log_temp_files',
  'pg_stat_statements.track',
  'pg_stat_statements.track_utility',
  'session_replication_role',
  'temp_file_limit',
  'track_activities',
  'track_functions',
  'track_io_timing',
  'track_wal_io_timing',
];
const GRANTS_PARAMETERS_SINCE = 15;
const HAS_TRANSACTION_TIMEOUT_SINCE = 17;
/** Before this version, CREATEROLE can grant any non-superuser role, including those that run programs on the machine. */
export const SAFE_CREATEROLE_SINCE = 16;

/**
 * Creates the cluster's missing users on a primary. Resets the passwords of Holdfast's own users if they differ; those of the application
 * and the administrator are set only at creation.
 */
export const ensureUsers = async (session: Session, credentials: EngineCredentials, major: number): Promise<void> => {
  const { superuser, replication, application, administrator } = credentials;
  await ensureUser(session, superuser, 'superuser', 'always');
  // A role setting overrides a database's. It cannot be a connection option, because older versions reject the name.
  if (major >= HAS_TRANSACTION_TIMEOUT_SINCE) await session.query(`alter role ${quoteIdentifier(superuser.user)} set transaction_timeout = 0`);
  await ensureUser(session, replication, 'nosuperuser replication', 'always');
  await ensureUser(session, application, 'nosuperuser nocreaterole nocreatedb', 'when-created');
  await ensureCheckRole(session, credentials.checkPassword);
  const rewindFunctions = REWIND_FUNCTIONS.map((signature) => `pg_catalog.${signature}`).join(', ');
  await session.query(`grant execute on function ${rewindFunctions} to ${quoteIdentifier(replication.user)}`);
  if (administrator) await ensureAdministrator(session, administratorOf(administrator), application.user, major);
  // For clusters that an earlier release has rotated.
  for (const account of [application.user, ...(administrator ? [administrator.username] : [])]) await shareAlternateSessions(session, account);
};

/** Connection limit of the health check role. An endpoint opens one connection at a time. */
const CHECK_CONNECTIONS_MAX = 10;

/** Functions with which any user can fill the disk or the shared lock table. Their signatures differ between versions. */
const FILLING_FUNCTIONS = `
  select oid::regprocedure::text as signature from pg_proc
  where pronamespace = 'pg_catalog'::regnamespace and (proname ~ '^(lo_|lowrite$|pg_logical_emit_message$)' or proname ~ '^pg_(try_)?advisory_')
    and has_function_privilege('public', oid, 'execute')`;

/** The role cannot raise temp_file_limit. The other settings end hung sessions, and override server-wide values and any that the role has set. */
const CHECK_SETTINGS = ['temp_file_limit = 0', `statement_timeout = '5s'`, `idle_session_timeout = '10s'`, `default_transaction_isolation = 'read committed'`];

/**
 * Creates the role with which endpoints check that a server follows its primary. Its sessions are not encrypted.
 * To make one useless to whoever takes it over, PUBLIC loses CREATE, TEMPORARY and FILLING_FUNCTIONS in the database `postgres`.
 *
 * @param session in that database
 * @param password absent if no endpoint runs the check; the role then has no known password
 */
const ensureCheckRole = async (session: Session, password: string | undefined): Promise<void> => {
  const role = quoteIdentifier(POSTGRESQL_CHECK.account);
  const filling = await session.query<{ signature: string }>(FILLING_FUNCTIONS);
  const privileges = [`temporary on database ${quoteIdentifier(POSTGRESQL_CHECK.database)}`, 'create on schema public'];
  privileges.push(...filling.map(({ signature }) => `execute on function ${signature}`));
  await session.query(privileges.map((privilege) => `revoke ${privilege} from public`).join(';'));
  await ensureUser(session, { user: POSTGRESQL_CHECK.account, password: password ?? randomUUID() }, `connection limit ${CHECK_CONNECTIONS_MAX}`, password === undefined ? 'when-created' : 'always');
  // One transaction, so that no session starts without these settings.
  const settings = ['reset all', `in database ${quoteIdentifier(POSTGRESQL_CHECK.database)} reset all`, ...CHECK_SETTINGS.map((setting) => `set ${setting}`)];
  await session.query(settings.map((setting) => `alter role ${role} ${setting}`).join(';'));
};

export interface User {
  readonly user: string;
  readonly password: string;
}

const administratorOf = ({ username, password }: NonNullable<EngineCredentials['administrator']>): User => ({ user: username, password });

/** Undefined in a cluster without an administrator. */
export const userOf = ({ application, administrator }: EngineCredentials, login: LoginWithOwnPassword): User | undefined =>
  login === 'application' ? application : administrator && administratorOf(administrator);

/** As `userOf`, with the name that clients log in with: after a rotation that may be the alternate role. */
export const clientUserOf = (credentials: EngineCredentials, login: LoginWithOwnPassword): User | undefined => {
  const account = userOf(credentials, login);
  return account && { ...account, user: credentials.rotated?.[login]?.[0].user ?? account.user };
};

export const ensureUser = async (session: Session, login: PasswordLogin, attributes: string, setPassword: 'always' | 'when-created'): Promise<void> => {
  const { user, password } = login;
  const stored = await storedVerifier(session, user);
  if (stored === undefined) {
    await queryUnseen(session, `create role ${quoteIdentifier(user)} login ${attributes} password ${quoteLiteral(scramVerifier(password))}`);
  } else if (setPassword === 'always' && !passwordsOf(login).some((each) => verifierMatches(stored, each))) {
    await resetPassword(session, { user, password });
  }
};

/** Undefined when there is no such user. */
export const storedVerifier = async (session: Session, user: string): Promise<string | null | undefined> =>
  (await session.query<{ rolpassword: string | null }>('select rolpassword from pg_authid where rolname = $1', [user]))[0]?.rolpassword;

export const resetPassword = async (session: Session, { user, password }: User): Promise<void> => {
  await queryUnseen(session, `alter role ${quoteIdentifier(user)} login password ${quoteLiteral(scramVerifier(password))}`);
};

/** For statements with a verifier: the administrator may see what other sessions do. */
const queryUnseen = async (session: Session, sql: string): Promise<void> => {
  await session.query('set track_activities = off');
  await session.query(sql);
};

/** Grants what managed services typically allow: everything except access to the operating system and to Holdfast's own users. */
const ensureAdministrator = async (session: Session, administrator: User, application: string, major: number): Promise<void> => {
  const name = quoteIdentifier(administrator.user);
  // BYPASSRLS lets it dump tables with forced row security. An existing administrator does not get it: clients may rely on its policies.
  await ensureUser(session, administrator, `nosuperuser createdb bypassrls ${major >= SAFE_CREATEROLE_SINCE ? 'createrole' : 'nocreaterole'}`, 'when-created');
  const roles = await session.query<{ rolname: string }>('select rolname from pg_roles where rolname = any($1)', [[...ADMINISTRATOR_ROLES, application]]);
  await session.query(`grant ${roles.map(({ rolname }) => quoteIdentifier(rolname)).join(', ')} to ${name} with admin option`);
  // Otherwise the administrator could not act as the roles that it creates.
  if (major >= SAFE_CREATEROLE_SINCE) await session.query(`alter role ${name} set createrole_self_grant = 'set, inherit'`);
  if (major >= GRANTS_PARAMETERS_SINCE) await session.query(`grant set on parameter ${ADMINISTRATOR_PARAMETERS.join(', ')} to ${name}`);
};

/**
 * Functions in the schema `holdfast` of one database, by which the administrator does what PostgreSQL leaves to superusers. They run with
 * the superuser's rights and take only what is named here. A database whose users have a schema of that name gets none.
 */
export const ensureAdministratorFunctions = async (session: Session, administrator: User, major: number): Promise<void> => {
  const name = quoteIdentifier(administrator.user);
  const [schema] = await session.query<{ own: boolean }>(`select pg_get_userbyid(nspowner) = current_user as own from pg_namespace where nspname = 'holdfast'`);
  if (schema?.own === false) return;
  if (!schema) await session.query('create schema holdfast');
  const functions = [EXTENSION_FUNCTION, ...(major < SAFE_CREATEROLE_SINCE ? USER_FUNCTIONS : [])].map(([signature, body]) => {
    const types = signature.replace(/\w+ text/g, 'text');
    const definition = quoteLiteral(body.replaceAll(':administrator', quoteLiteral(administrator.user)));
    return `create or replace function holdfast.${signature} returns void language plpgsql security definer set search_path = pg_catalog, pg_temp as ${definition};
            revoke all on function holdfast.${types} from public;
            grant execute on function holdfast.${types} to ${name}`;
  });
  // One transaction: PUBLIC can execute a new function until the privilege is revoked.
  await session.query([...functions, `grant usage on schema holdfast to ${name}`].join(';'));
};

type SqlFunction = readonly [signature: string, body: string];

const EXTENSION_FUNCTION: SqlFunction = [
  'create_extension(extension text)',
  `
declare
  allowed text[] := '{${ADMINISTRATOR_EXTENSIONS.join(',')}}';
  routine regprocedure;
begin
  if extension <> all (allowed) then
    raise exception 'holdfast.create_extension does not create "%"', extension
      using hint = 'Trusted extensions need only CREATE EXTENSION. Others that can be created here: ' || array_to_string(allowed, ', ');
  end if;
  if not exists (select from pg_extension where extname = extension) then
    -- First where nobody else can have put functions that the extension's script would call.
    execute format('create extension %I schema holdfast', extension);
    execute format('alter extension %I set schema public', extension);
  end if;
  for routine in
    select objid::regprocedure from pg_depend join pg_extension on pg_extension.oid = refobjid
    where classid = 'pg_proc'::regclass and refclassid = 'pg_extension'::regclass and deptype = 'e' and extname = extension
  loop
    execute format('grant execute on function %s to %I with grant option', routine, :administrator);
  end loop;
  if extension = 'postgres_fdw' then
    execute format('grant usage on foreign data wrapper postgres_fdw to %I with grant option', :administrator);
  end if;
end`,
];

/** In place of CREATE ROLE, DROP ROLE and ALTER ROLE … PASSWORD. A user that was made so may be granted to others by the administrator. */
const USER_FUNCTIONS: readonly SqlFunction[] = [
  [
    'create_user(name text, password text)',
    `
begin
  execute format('create role %I login password %L', name, password);
  execute format('grant %I to %I with admin option', name, :administrator);
end`,
  ],
  [
    'set_password(name text, password text)',
    `
begin
  if not pg_has_role(:administrator, name, 'member with admin option') or name ~ '^pg_' then
    raise exception '"%" is not a user that % has created', name, :administrator;
  end if;
  execute format('alter role %I password %L', name, password);
end`,
  ],
  [
    'drop_user(name text)',
    `
begin
  if not pg_has_role(:administrator, name, 'member with admin option') or name ~ '^pg_' then
    raise exception '"%" is not a user that % has created', name, :administrator;
  end if;
  execute format('drop role %I', name);
end`,
  ],
];

export const ensureDatabase = async (session: Session, application: EngineCredentials['application']): Promise<void> => {
  const [found] = await session.query('select 1 as found from pg_database where datname = $1', [application.database]);
  if (found) return;
  try {
    await session.query(`create database ${quoteIdentifier(application.database)} owner ${quoteIdentifier(application.user)}`);
  } catch (error) {
    if (errorCode(error) !== SQLSTATE.duplicateDatabase) throw error;
  }
};

/** PostgreSQL's own default for `scram_iterations`. Our passwords are random, so more rounds would only slow each connection down. */
const SCRAM_ITERATIONS = 4096;
/** A user could choose an iteration count that takes hours to verify; this one takes about 50 ms. */
const COMPARED_ITERATIONS_MAX = 100_000;
const SALT_BYTES = 16;
const KEY_BYTES = 32;
const PRINTABLE_ASCII = /^[\x20-\x7e]+$/;
const VERIFIER = /^SCRAM-SHA-256\$(\d+):([A-Za-z0-9+/=]+)\$([A-Za-z0-9+/=]+):([A-Za-z0-9+/=]+)$/;

/** Thrown for a password that server and client could normalise differently (SASLprep, RFC 4013). Says nothing about the password itself. */
export class UnusablePassword extends Error {
  override readonly name = 'UnusablePassword';
  constructor() {
    super('A password must be printable ASCII and not empty: other characters are normalised differently by different clients.');
  }
}

const hmac = (key: Buffer, text: string): Buffer => createHmac('sha256', key).update(text).digest();

/** StoredKey and ServerKey of RFC 5802 §3, with SHA-256 as in RFC 7677. */
export const scramKeys = (password: string, salt: Buffer, iterations: number): { storedKey: Buffer; serverKey: Buffer } => {
  if (!PRINTABLE_ASCII.test(password)) throw new UnusablePassword();
  const salted = pbkdf2Sync(password, salt, iterations, KEY_BYTES, 'sha256');
  return {
    storedKey: createHash('sha256').update(hmac(salted, 'Client Key')).digest(),
    serverKey: hmac(salted, 'Server Key'),
  };
};

/**
 * What PostgreSQL keeps instead of a password, in the form of pg_authid.rolpassword. Computed here, so that the password itself
 * never stands in a statement that the server could log.
 */
export const scramVerifier = (password: string, salt: Buffer = randomBytes(SALT_BYTES)): string => {
  const { storedKey, serverKey } = scramKeys(password, salt, SCRAM_ITERATIONS);
  const base64 = (bytes: Buffer): string => bytes.toString('base64');
  return `SCRAM-SHA-256$${SCRAM_ITERATIONS}:${base64(salt)}$${base64(storedKey)}:${base64(serverKey)}`;
};

/** Reports whether a stored verifier matches the password. One with too many iterations counts as a mismatch. */
export const verifierMatches = (verifier: string | null, password: string): boolean => {
  const match = VERIFIER.exec(verifier ?? '');
  if (!match) return false;
  const [, iterations = '', salt = '', storedKey = ''] = match;
  if (Number(iterations) > COMPARED_ITERATIONS_MAX) return false;
  const expected = scramKeys(password, Buffer.from(salt, 'base64'), Number(iterations)).storedKey;
  const stored = Buffer.from(storedKey, 'base64');
  return stored.length === expected.length && timingSafeEqual(stored, expected);
};

import { isOwnUser, LOGINS, messageOf, SHOWN_ACCOUNTS, SqlChangeRefused, type NamePage, type SqlAdministration, type SqlTarget } from '@holdfast/domain';
import { SQL_REFUSALS } from '../../kit/sql-refusals.js';
import { errorCode, quoteIdentifier, quoteLiteral, withSession, type Session, type Value } from '../sql.js';
import { scramVerifier, verifierMatches } from '../users.js';
import { runStatement } from './console.js';
import { POSTGRESQL_QUERIES, withReportSession } from './queries.js';
import { withSizes } from './sizes.js';

/** The server would cut a longer name, and so act on another object. */
const NAME_BYTES_MAX = 63;
/** Dropping a large database removes many files. */
const CHANGE_MS = 30 * 60_000;
/** Classes of SQLSTATE that a retry does not cure: unsupported, invalid data, dependent objects, invalid or duplicate names. */
const FINAL_ERRORS = /^(?:0A|22|2B|42)/;
/** Keeps a password's verifier out of the log and of pg_stat_activity, whatever logging the cluster has. */
const UNSEEN = `set track_activities = off; set log_statement = none; set log_min_error_statement = panic; set log_min_duration_statement = -1;
  set log_min_duration_sample = -1; set log_transaction_sample_rate = 0`;

const isOwnDatabase = (name: string): boolean => ['postgres', 'template0', 'template1', LOGINS.application.database].includes(name);
const isReservedUser = (name: string): boolean => isOwnUser(name) || name.startsWith('pg_') || name === 'public' || name === 'none';

const onPage = (column: string): string => `${column} > $1::name and strpos(lower(${column}::text), lower($2)) > 0 order by ${column} limit $3`;
const valuesOf = ({ after = '', search = '', limit }: NamePage): Value[] => [after, search, limit];

export const POSTGRESQL_ADMINISTRATION: SqlAdministration = {
  ...POSTGRESQL_QUERIES,
  runStatement,
  databases: (server, superuser, page) =>
    withReportSession(server, superuser, async (session) => {
      const rows = await session.query<{ name: string; owner: string; encoding: string }>(
        `select datname as name, pg_get_userbyid(datdba) as owner, pg_encoding_to_char(encoding) as encoding from pg_database where ${onPage('datname')}`,
        valuesOf(page),
      );
      const databases = rows.map((row) => ({ ...row, isProtected: isOwnDatabase(row.name) }));
      return page.withSizes ? withSizes(session, databases) : databases;
    }),
  users: (server, superuser, page) =>
    withReportSession(server, superuser, async (session) => {
      const rows = await session.query<{ name: string; privileged: boolean }>(
        `select rolname as name, rolsuper or rolreplication as privileged from pg_roles where rolcanlogin and ${onPage('rolname')}`,
        valuesOf(page),
      );
      return rows.map(({ name, privileged }) => ({ name, isProtected: privileged || isReservedUser(name) }));
    }),
  endSessions: (server, superuser, user) =>
    withSession(server, superuser, async (session) => {
      // The sessions of a dropped role have no user name. On a replica, the role may still exist.
      await session.query(
        `select pg_terminate_backend(pid) from pg_stat_activity where backend_type = 'client backend' and usesysid is not null and coalesce(usename::text, $1) = $1`,
        [user],
      );
    }),

  check: (target, change) =>
    changing(target, async (session) => {
      const { name } = change;
      switch (change.action) {
        case 'create database':
          requireShort('database', name);
          if (await hasDatabase(session, name)) throw SQL_REFUSALS.exists('database', name);
          return SHOWN_ACCOUNTS.includes(change.owner) ? undefined : requireOrdinaryUser(session, change.owner);
        case 'drop database':
          return requireDroppable(session, name);
        case 'create user':
          requireShort('user', name);
          if (isReservedUser(name)) throw SQL_REFUSALS.reserved('user', name);
          if (await roleOf(session, name)) throw SQL_REFUSALS.exists('user', name);
          return undefined;
        case 'drop user':
          await requireOrdinaryUser(session, name);
          return requireNoObjects(session, name);
        case 'reset password':
          return requireOrdinaryUser(session, name);
      }
    }),

  apply: (target, change, password) =>
    changing(target, async (session) => {
      // An undo may have had its turn first, and found nothing changed.
      await target.server.machine.assertFencingToken();
      const name = quoteIdentifier(change.name);
      switch (change.action) {
        case 'create database':
          if (!(await hasDatabase(session, change.name))) await session.query(`create database ${name} owner ${quoteIdentifier(change.owner)}`);
          return;
        case 'drop database':
          await session.query(`drop database if exists ${name} with (force)`);
          return;
        case 'create user':
          return createUser(session, change.name, await password());
        case 'drop user':
          await session.query(`drop role if exists ${name}`);
          return;
        case 'reset password':
          await session.query(UNSEEN);
          await session.query(`alter role ${name} password ${quoteLiteral(scramVerifier(await password()))}`);
      }
    }),

  hasPassword: (target, user, password) => changing(target, async (session) => verifierMatches((await roleOf(session, user))?.verifier ?? null, password)),

  withdraw: (target, { action, name }, password) =>
    changing(target, async (session) => {
      if (action === 'create user' && verifierMatches((await roleOf(session, name))?.verifier ?? null, await password())) {
        await session.query(`drop role if exists ${quoteIdentifier(name)}`);
      }
      if (action === 'create database' && (await hasDatabase(session, name)) && (await isEmpty(target, name))) {
        await session.query(`drop database if exists ${quoteIdentifier(name)} with (force)`);
      }
    }),
};

/** Work waits for that of an earlier attempt, which the server goes on with after its worker was killed. */
const changing = async <R>({ server, credentials }: SqlTarget, work: (session: Session) => Promise<R>): Promise<R> => {
  const inTurn = async (session: Session): Promise<R> => {
    await session.query(`select pg_advisory_lock(hashtext('holdfast databases and users'))`);
    return work(session);
  };
  try {
    return await withSession(server, credentials.superuser, inTurn, { queryTimeoutMs: CHANGE_MS });
  } catch (error) {
    throw FINAL_ERRORS.test(errorCode(error)) ? SQL_REFUSALS.byServer(server.name, messageOf(error)) : error;
  }
};

const requireShort = (kind: 'database' | 'user', name: string): void => {
  if (Buffer.byteLength(name) > NAME_BYTES_MAX) throw SQL_REFUSALS.tooLong(kind, `${NAME_BYTES_MAX} bytes`);
};

/** Names are compared as text, since a value of the type `name` would be cut to the limit first. */
const hasDatabase = async (session: Session, name: string): Promise<boolean> =>
  (await session.query('select from pg_database where datname::text = $1::text', [name])).length > 0;

type Role = { readonly verifier: string | null; readonly privileged: boolean };

const roleOf = async (session: Session, name: string): Promise<Role | undefined> =>
  (
    await session.query<Role>('select rolpassword as verifier, rolsuper or rolreplication as privileged from pg_authid where rolname::text = $1::text', [name])
  )[0];

const requireOrdinaryUser = async (session: Session, name: string): Promise<void> => {
  const role = await roleOf(session, name);
  if (isReservedUser(name) || role?.privileged === true) throw SQL_REFUSALS.reserved('user', name);
  if (role === undefined) throw SQL_REFUSALS.unknown('user', name);
};

const requireDroppable = async (session: Session, name: string): Promise<void> => {
  if (isOwnDatabase(name)) throw SQL_REFUSALS.reserved('database', name);
  if (!(await hasDatabase(session, name))) throw SQL_REFUSALS.unknown('database', name);
  const [user] = await session.query<{ what: string }>(
    `select 'replication slot ' || slot_name as what from pg_replication_slots where database = $1::name
     union all select 'subscription ' || subname from pg_subscription join pg_database on pg_database.oid = subdbid where datname = $1::name
     union all select 'prepared transaction ' || gid from pg_prepared_xacts where database = $1::name limit 1`,
    [name],
  );
  if (user) throw new SqlChangeRefused('database-in-use', `The database ${name} is in use by the ${user.what}. Remove that first.`);
};

const requireNoObjects = async (session: Session, name: string): Promise<void> => {
  const places = await session.query<{ datname: string }>(
    `select distinct datname from pg_shdepend join pg_database on pg_database.oid = case classid when 'pg_database'::regclass then objid else dbid end
     where refclassid = 'pg_authid'::regclass and refobjid = $1::regrole order by 1 limit 5`,
    [quoteIdentifier(name)],
  );
  if (places.length === 0) return;
  const databases = places.map(({ datname }) => datname).join(', ');
  const remedy = 'Drop those databases, or run REASSIGN OWNED and DROP OWNED in each as the administrator.';
  throw new SqlChangeRefused('user-in-use', `The user ${name} owns objects or has privileges in: ${databases}. ${remedy}`);
};

/** One transaction. The administrator can then act as the user and manage it, as with one that it has created itself. */
const createUser = async (session: Session, name: string, password: string): Promise<void> => {
  const existing = await roleOf(session, name);
  if (existing && !verifierMatches(existing.verifier, password)) throw SQL_REFUSALS.exists('user', name);
  if (existing) return;
  const [role, { user: administrator }] = [quoteIdentifier(name), LOGINS.administrator];
  const grants = (await roleOf(session, administrator)) ? [`grant ${role} to ${quoteIdentifier(administrator)} with admin option`] : [];
  await session.query(UNSEEN);
  await session.query([`create role ${role} login password ${quoteLiteral(scramVerifier(password))}`, ...grants].join(';'));
};

/** Objects below this id come from initdb. */
const FIRST_USER_OID = 16_384;

const isEmpty = ({ server, credentials }: SqlTarget, database: string): Promise<boolean> =>
  withSession(server, { ...credentials.superuser, database }, async (session) => {
    return (await session.query(`select from pg_class where oid >= ${FIRST_USER_OID} limit 1`)).length === 0;
  });

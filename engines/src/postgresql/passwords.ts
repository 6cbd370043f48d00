import {
  alternateUser, CLIENT_LOGINS, POOL_LOOKUP, POOL_USERS, poolUserOf, type AcceptedLogins, type ClientPasswords, type EngineCredentials, type EngineNode,
  type LoginWithOwnPassword,
} from '@holdfast/domain';
import { ALTERNATE_MARK as MARK, shareAlternateSessions } from './alternate-role.js';
import { inEachDatabase, oneRow, quoteIdentifier, quoteLiteral, withSession, type Session } from './sql.js';
import { clientUserOf, ensureUser, resetPassword, userOf, verifierMatches } from './users.js';

const TERMINATE_TIMEOUT_MS = 5_000;

/**
 * A role has one password. The second belongs to an alternate role whose sessions begin as the account itself, which therefore owns all
 * that they create. The role that is not in use has no password. It keeps LOGIN, without which TimescaleDB would not run its jobs.
 */
export const PASSWORDS: ClientPasswords = {
  areReplicated: true,
  set: (node, account, logins, { superuser }) =>
    withSession(node, superuser, async (session) => {
      await session.query('begin');
      await setLogins(session, account, logins);
      await session.query('commit');
    }),
  compare: (node, account, logins, { superuser }) =>
    withSession(node, superuser, async (session) => {
      const roles = (await rolesOf(session, account)).filter(({ verifier }) => verifier !== null);
      const known = roles.filter(({ name, verifier }) => logins.some(({ user, password }) => user === name && verifierMatches(verifier, password)));
      return { hasAll: known.length === logins.length, hasOthers: known.length < roles.length };
    }),
  endSessions: (node, account, { superuser }) =>
    withSession(node, superuser, async (session) => {
      const names = (await rolesOf(session, account)).map(({ name }) => name);
      // Signal all backends first: waiting takes 100 ms for each one that is still running.
      for (const waitMs of [0, TERMINATE_TIMEOUT_MS]) {
        await session.query(
          `select pg_terminate_backend(pid, $2) from pg_stat_activity where usename = any($1) and backend_type in ('client backend', 'walsender')`,
          [names, waitMs],
        );
      }
    }),
};

/** Makes these the only logins of the account. */
export const setLogins = async (session: Session, account: string, logins: AcceptedLogins): Promise<void> => {
  if (logins[0].user !== account) await ensureAlternate(session, account);
  for (const { name, verifier } of await rolesOf(session, account)) {
    const login = logins.find(({ user }) => user === name);
    if (login === undefined) await session.query(`alter role ${quoteIdentifier(name)} password null`);
    else if (!verifierMatches(verifier, login.password)) await resetPassword(session, login);
  }
};

/** Sets the password that clients are given, and removes one that Holdfast does not know from the account's other role. */
export const resetLogin = async (session: Session, credentials: EngineCredentials, login: LoginWithOwnPassword): Promise<void> => {
  const current = clientUserOf(credentials, login);
  if (!current) return;
  await resetPassword(session, current);
  for (const name of await changedRoles(session, credentials, login)) if (name !== current.user) await session.query(`alter role ${quoteIdentifier(name)} password null`);
};

/** Returns the logins whose password differs from the one in `credentials`. */
export const usersWithOtherPassword = async (session: Session, credentials: EngineCredentials): Promise<LoginWithOwnPassword[]> => {
  const found: LoginWithOwnPassword[] = [];
  for (const login of CLIENT_LOGINS) if ((await changedRoles(session, credentials, login)).length > 0) found.push(login);
  return found;
};

/** Checks both roles of the account: a session of the alternate role can set the password of either. */
const changedRoles = async (session: Session, credentials: EngineCredentials, login: LoginWithOwnPassword): Promise<string[]> => {
  const [account, current] = [userOf(credentials, login), clientUserOf(credentials, login)];
  if (!account || !current) return [];
  const accepted = [current, ...(credentials.rotated?.[login]?.slice(1) ?? [])];
  const verifiers = new Map((await rolesOf(session, account.user)).filter(({ verifier }) => verifier !== null).map(({ name, verifier }) => [name, verifier]));
  const isKnown = (name: string): boolean => accepted.some(({ user, password }) => user === name && verifierMatches(verifiers.get(name) ?? null, password));
  return [...new Set([current.user, ...verifiers.keys()])].filter((name) => !isKnown(name));
};

/** Returns the account's role and its alternate, if any. */
const rolesOf = (session: Session, account: string): Promise<{ name: string; verifier: string | null }[]> =>
  session.query(
    `select rolname as name, rolpassword as verifier from pg_authid where rolname = $1 or (rolname = $2 and shobj_description(oid, 'pg_authid') = $3)`,
    [account, alternateUser(account), MARK],
  );

/** Also copies the account's settings and connection limit, which members of a role do not inherit. */
const ensureAlternate = async (session: Session, account: string): Promise<void> => {
  const [role, alternate] = [quoteIdentifier(account), quoteIdentifier(alternateUser(account))];
  if ((await rolesOf(session, account)).every(({ name }) => name === account)) {
    await session.query(`create role ${alternate} in role ${role}; comment on role ${alternate} is ${quoteLiteral(MARK)}`);
  }
  // In the catalogue: ALTER ROLE would need each value parsed, since it quotes lists such as search_path again.
  await session.query('delete from pg_db_role_setting where setrole = $1::regrole', [alternate]);
  await session.query('insert into pg_db_role_setting select setdatabase, $1::regrole, setconfig from pg_db_role_setting where setrole = $2::regrole', [alternate, role]);
  const { rolconnlimit, rolreplication } = await oneRow<{ rolconnlimit: number; rolreplication: boolean }>(
    session,
    'select * from pg_roles where rolname = $1',
    [account],
  );
  // A replication connection is admitted before its session becomes the account.
  if (rolreplication) await session.query(`alter role ${alternate} replication`);
  await session.query(`alter role ${alternate} connection limit ${rolconnlimit}; alter role ${alternate} set role = ${quoteLiteral(account)}`);
  await shareAlternateSessions(session, account);
};

const { user: ROLE, routine: ROUTINE } = POOL_LOOKUP;

/**
 * In pg_catalog, the only schema in which the owner of a new database cannot put a function of this name. It checks its caller itself, since pg_dump would
 * write privileges on it into every dump. PgBouncer knows nothing of NOLOGIN and VALID UNTIL.
 */
export const POOL_LOOKUP_FUNCTION = `
  create or replace function ${ROUTINE}(wanted text) returns table (name text, verifier text)
  language sql stable security definer set search_path = pg_catalog, pg_temp as $$
    select rolname::text, rolpassword from pg_authid
    where (session_user = '${ROLE}' or (session_user = '${POOL_USERS[1]}' and pg_has_role(session_user, '${ROLE}', 'member')))
      and rolname = wanted and rolcanlogin and coalesce(rolvaliduntil > now(), true)
      and not rolsuper and not rolreplication and rolname !~ '^holdfast(_|$)'
  $$`;

/** PgBouncer 1.18 looks a user up in the database that the client names, so each database gets the function; later ones inherit it from template1. */
export const admitPool = async (primary: EngineNode, password: string, { superuser }: EngineCredentials): Promise<void> => {
  await withSession(primary, superuser, async (session) => {
    const user = poolUserOf(password);
    if (user !== ROLE) await ensurePoolAlternate(session, user);
    await ensureUser(session, { user, password }, 'nosuperuser', 'always');
    await session.query(`alter role ${user} login; alter role ${user} set search_path = pg_catalog, pg_temp`);
  });
  await inEachDatabase(primary, superuser, async (session) => {
    const { database } = await oneRow<{ database: string }>(session, 'select current_database() as database');
    await session.query(POOL_LOOKUP_FUNCTION);
    // A session in the template would make CREATE DATABASE fail.
    if (database !== 'template1') await session.query(`grant connect on database ${quoteIdentifier(database)} to ${ROLE}`);
  });
};

/** It inherits the privileges of the pool's first role. A role of its name that is no member was made by a user, who could otherwise act as the pool. */
const ensurePoolAlternate = async (session: Session, alternate: string): Promise<void> => {
  if ((await session.query('select from pg_roles where rolname = $1', [ROLE])).length === 0) await session.query(`create role ${ROLE}`);
  const own = await session.query(`select from pg_roles where rolname = $1 and pg_has_role(oid, '${ROLE}', 'member')`, [alternate]);
  if (own.length === 0) await session.query(`drop role if exists ${alternate}; create role ${alternate} in role ${ROLE}`);
};

const poolRoles = async (session: Session): Promise<string[]> =>
  (await session.query<{ name: string }>('select rolname as name from pg_roles where rolname = any($1)', [POOL_USERS])).map(({ name }) => name);

/** Of the role that this password is not for. */
export const clearOtherPoolPassword = async (session: Session, password: string): Promise<void> => {
  for (const role of await poolRoles(session)) {
    if (role !== poolUserOf(password)) await session.query(`set synchronous_commit = local; alter role ${role} password null`);
  }
};

/** For a database after a major upgrade: pg_dump and pg_upgrade leave out pg_catalog. */
export const restorePoolLookup = async (session: Session): Promise<void> => {
  if ((await session.query(`select 1 from pg_roles where rolname = '${ROLE}'`)).length > 0) await session.query(POOL_LOOKUP_FUNCTION);
};

/** The function stays: it returns nothing to other roles. */
export const dismissPool = (primary: EngineNode, { superuser }: EngineCredentials): Promise<void> =>
  withSession(primary, superuser, async (session) => {
    for (const role of await poolRoles(session)) await session.query(`set synchronous_commit = local; alter role ${role} nologin`);
  });

import { POOL_LOOKUP, type EngineCredentials, type EngineNode } from '@holdfast/domain';
import { inEachDatabase, oneRow, quoteIdentifier, withSession } from './sql.js';
import { ensureUser } from './users.js';

const { user: ROLE, routine: ROUTINE } = POOL_LOOKUP;

/**
 * In pg_catalog, the only schema in which the owner of a new database cannot put a function of this name. It checks its caller itself, since pg_dump would
 * write privileges on it into every dump. PgBouncer knows nothing of NOLOGIN and VALID UNTIL.
 */
const LOOKUP = `
  create or replace function ${ROUTINE}(wanted text) returns table (name text, verifier text)
  language sql stable security definer set search_path = pg_catalog, pg_temp as $$
    select rolname::text, rolpassword from pg_authid
    where session_user = '${ROLE}' and rolname = wanted and rolcanlogin and coalesce(rolvaliduntil > now(), true)
      and not rolsuper and not rolreplication and rolname !~ '^holdfast(_|$)'
  $$`;

/** PgBouncer 1.18 looks a user up in the database that the client names, so each database gets the function; later ones inherit it from template1. */
export const admitPool = async (primary: EngineNode, password: string, { superuser }: EngineCredentials): Promise<void> => {
  await withSession(primary, superuser, async (session) => {
    await ensureUser(session, { user: ROLE, password }, 'nosuperuser', 'always');
    await session.query(`alter role ${ROLE} login; alter role ${ROLE} set search_path = pg_catalog, pg_temp`);
  });
  await inEachDatabase(primary, superuser, async (session) => {
    const { database } = await oneRow<{ database: string }>(session, 'select current_database() as database');
    await session.query(LOOKUP);
    // A session in the template would make CREATE DATABASE fail.
    if (database !== 'template1') await session.query(`grant connect on database ${quoteIdentifier(database)} to ${ROLE}`);
  });
};

/** The function stays: it returns nothing to other roles. */
export const dismissPool = (primary: EngineNode, { superuser }: EngineCredentials): Promise<void> =>
  withSession(primary, superuser, async (session) => {
    const found = await session.query('select from pg_roles where rolname = $1', [ROLE]);
    if (found.length > 0) await session.query(`set synchronous_commit = local; alter role ${ROLE} nologin`);
  });

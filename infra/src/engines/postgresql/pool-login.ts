import { POOL_LOOKUP, type EngineCredentials, type EngineNode } from '@holdfast/domain';
import { WrongNodeState } from '../../engine-support/node-errors.js';
import { inEachDatabase, oneRow, quoteIdentifier, withSession } from './sql.js';
import { ensureUser } from './users.js';

const { user: ROLE, routine: ROUTINE } = POOL_LOOKUP;

/** Sent as one transaction, since everybody may call a new function until that is revoked. PgBouncer itself knows nothing of NOLOGIN and VALID UNTIL. */
const LOOKUP = `
  create schema if not exists holdfast;
  create or replace function ${ROUTINE}(wanted text) returns table (name text, verifier text)
  language sql stable security definer set search_path = pg_catalog, pg_temp as $$
    select rolname::text, rolpassword from pg_authid
    where rolname = wanted and rolcanlogin and coalesce(rolvaliduntil > now(), true)
      and not rolsuper and not rolreplication and rolname !~ '^holdfast(_|$)'
  $$;
  revoke all on function ${ROUTINE}(text) from public;
  grant usage on schema holdfast to ${ROLE};
  grant execute on function ${ROUTINE}(text) to ${ROLE}`;

/** PgBouncer 1.18 looks a user up in the database that the client names, so each database gets the function; later ones inherit it from template1. */
export const admitPool = async (primary: EngineNode, password: string, { superuser }: EngineCredentials): Promise<void> => {
  await withSession(primary, superuser, async (session) => {
    await ensureUser(session, { user: ROLE, password }, 'nosuperuser', 'always');
    await session.query(`alter role ${ROLE} login; alter role ${ROLE} set search_path = pg_catalog, pg_temp`);
  });
  await inEachDatabase(primary, superuser, async (session) => {
    const { database, taken } = await oneRow<{ database: string; taken: boolean }>(
      session,
      `select current_database() as database, exists (select from pg_namespace join pg_roles on pg_roles.oid = nspowner where nspname = 'holdfast' and not rolsuper) as taken`,
    );
    if (taken) throw new WrongNodeState(primary.name, `the pool needs the schema holdfast, which belongs to a user in the database ${database}. Rename that schema.`);
    await session.query(LOOKUP);
    // A session in the template would make CREATE DATABASE fail.
    if (database !== 'template1') await session.query(`grant connect on database ${quoteIdentifier(database)} to ${ROLE}`);
  });
};

/** The function stays: no other role may call it. */
export const dismissPool = (primary: EngineNode, { superuser }: EngineCredentials): Promise<void> =>
  withSession(primary, superuser, async (session) => {
    const found = await session.query('select from pg_roles where rolname = $1', [ROLE]);
    if (found.length > 0) await session.query(`set synchronous_commit = local; alter role ${ROLE} nologin`);
  });

import { alternateUser, type AcceptedLogins, type CaptureJob } from '@holdfast/domain';
import { setLogins } from '../passwords.js';
import { inEachDatabase, quoteIdentifier, quoteLiteral, withSession, type Session } from '../sql.js';
import { ensureUser } from '../users.js';
import { CAPTURE_ROLES, CAPTURE_USER, endSessions } from './consumers.js';

const ROLE = quoteIdentifier(CAPTURE_USER);

/** The server's 5 s suit replicas. Consumers answer only between batches, and take their snapshots in long transactions. */
const SETTINGS = [`wal_sender_timeout = '60s'`, 'statement_timeout = 0', 'idle_in_transaction_session_timeout = 0', 'idle_session_timeout = 0'];

/** Reports whether the role can log in. In a restored cluster it exists without a password. */
export const hasLogin = async (session: Session): Promise<boolean> =>
  (await session.query(`select from pg_authid where rolname in ${CAPTURE_ROLES} and rolpassword is not null`)).length > 0;

/**
 * Grants table by table: pg_read_all_data would include pg_authid. Leaves out the tables of superusers, which belong to extensions and may hold secrets.
 * Each grant is committed by itself, so that the application's DDL never waits for long.
 *
 * Later tables are covered for the roles that can create some now. A role with default privileges cannot be dropped until they are, and no user can
 * connect to template1 for that. So it has them only for `accounts`, which are never dropped.
 */
const grantReading = (accounts: readonly string[]): string => `
declare
  statement text;
begin
  for statement in
    select format('alter default privileges for role %I grant %s to ${ROLE}', rolname, what)
    from pg_roles, unnest(array['select on tables', 'usage on schemas']) as what where not rolsuper and rolname !~ '^(pg|holdfast)_'
      and (rolname in (${accounts.map(quoteLiteral).join(', ')}) or current_database() <> 'template1' and (
        has_database_privilege(pg_roles.oid, current_database(), 'create')
        or exists (select from pg_namespace where nspname !~ '^pg_' and has_schema_privilege(pg_roles.oid, pg_namespace.oid, 'create'))))
  loop
    execute statement;
  end loop;
  commit;
  for statement in
    select format('grant connect on database %I to ${ROLE}', current_database()) where current_database() <> 'template1'
    union all
    select format('grant usage on schema %I to ${ROLE}', nspname) from pg_namespace
    where nspname !~ '^(pg_|information_schema$|holdfast$)' and not has_schema_privilege('${CAPTURE_USER}', oid, 'usage')
    union all
    select format('grant select on table %s to ${ROLE}', pg_class.oid::regclass) from pg_class join pg_roles on pg_roles.oid = relowner
    where relkind in ('r', 'p') and relpersistence <> 't' and not rolsuper and not has_table_privilege('${CAPTURE_USER}', pg_class.oid, 'select')
  loop
    begin
      execute statement;
    exception when undefined_table or invalid_schema_name then
      -- Dropped meanwhile.
    end;
    commit;
  end loop;
end`;

/** The loops run over all tables, so their number decides the time. */
const PATIENT = 10 * 60_000;

export const ensureCaptureRole = async ({ primary, credentials }: CaptureJob, logins: AcceptedLogins): Promise<void> => {
  const { superuser, application, administrator } = credentials;
  const accounts = [application.user, ...(administrator ? [administrator.username] : [])];
  await withSession(primary, superuser, async (session) => {
    await session.query('begin');
    // Decoding ignores row security, so a snapshot must, too.
    await ensureUser(session, { user: CAPTURE_USER, password: logins[0].password }, 'nosuperuser replication bypassrls', 'when-created');
    for (const setting of SETTINGS) await session.query(`alter role ${ROLE} set ${setting}`);
    await setLogins(session, CAPTURE_USER, logins);
    await session.query('commit');
  });
  // Includes the template, and so every database created from it later.
  const grant = async (session: Session): Promise<void> => {
    if ((await session.query(`select where current_database() = 'postgres'`)).length > 0) return;
    await session.query(`set synchronous_commit = local`);
    await session.query(`do ${quoteLiteral(grantReading(accounts))}`);
  };
  await inEachDatabase(primary, superuser, grant, { queryTimeoutMs: PATIENT });
};

/** Refuses new sessions of consumers, and ends theirs on the primary. */
export const lockOut = async (primaryName: string, session: Session): Promise<void> => {
  for (const role of await rolesIn(session)) await session.query(`alter role ${role} password null`);
  await endSessions(primaryName, session, `usename in ${CAPTURE_ROLES}`);
};

const rolesIn = async (session: Session): Promise<string[]> =>
  (await session.query<{ rolname: string }>(`select rolname from pg_roles where rolname in ${CAPTURE_ROLES}`)).map(({ rolname }) => quoteIdentifier(rolname));

/** Tables that a consumer has created pass to the application. */
export const dropCaptureRole = async ({ primary, credentials: { superuser, application } }: CaptureJob): Promise<void> => {
  const roles = (await withSession(primary, superuser, rolesIn)).join(', ');
  if (roles === '') return;
  const revoke = async (session: Session): Promise<void> =>
    void (await session.query(`reassign owned by ${roles} to ${quoteIdentifier(application.user)}; drop owned by ${roles}`));
  await inEachDatabase(primary, superuser, revoke, { queryTimeoutMs: PATIENT });
  await withSession(primary, superuser, (session) => session.query(`drop role if exists ${quoteIdentifier(alternateUser(CAPTURE_USER))}, ${ROLE}`));
};

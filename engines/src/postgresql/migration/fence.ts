// Closing a side to clients. A session can override default_transaction_read_only, and some drivers always do, so the fence revokes CONNECT.
import { z } from 'zod';
import { MigrationRefused, type Side } from '@holdfast/domain';
import { counted } from '@holdfast/domain/grammar';
import { waitFor } from '@holdfast/infra/waiting';
import { quoteLiteral } from '../sql.js';
import { inWords, QUOTED_NAME, RELATIONS } from './catalog.js';
import { databaseOn, type Job, type Link, nameOf, onSource, onTarget, plpgsql, textArray, withLink } from './links.js';

const SESSIONS_END_MS = 10_000;

/** Appended to the database's comment with the privileges that the fence took, so that opening needs nothing but that server. */
const NOTE = 'Closed by a Holdfast migration. CONNECT was granted to: ';
const NOTE_PATTERN = `\n?${NOTE.replace('.', '[.]')}({[^\n]*})$`;

/** `readable`: clients may connect, and their transactions are read-only by default. */
type Access = 'closed' | 'readable' | 'open';

/** The migration's own user keeps CONNECT, and so do Holdfast's roles. Superusers need none. @param databases an expression of type text[] */
export const setAccess = (databases: string, access: Access): string =>
  plpgsql(`
declare
  d record; g record; could jsonb;
begin
  for d in select datname, coalesce(datacl, acldefault('d', datdba)) as acl, coalesce(shobj_description(oid, 'pg_database'), '') as note
           from pg_database where datname = any(${databases}) loop
    could := substring(d.note from ${quoteLiteral(NOTE_PATTERN)});
    if ${access === 'closed'} then
      select coalesce(jsonb_object_agg(name, may_grant), '{}') as roles into g from (
        select coalesce(rolname, 'public') as name, bool_or(is_grantable) as may_grant from aclexplode(d.acl) left join pg_roles on oid = grantee
        where privilege_type = 'CONNECT' and coalesce(rolname, '') !~ '^holdfast_' group by 1) as granted;
      if could is null then
        execute format('comment on database %I is %L', d.datname, concat_ws(chr(10), nullif(d.note, ''), ${quoteLiteral(NOTE)} || g.roles::text));
      end if;
      for g in select jsonb_object_keys(g.roles) as name loop
        if g.name <> session_user then execute format('revoke connect on database %I from %I cascade', d.datname, g.name); end if;
      end loop;
      execute format('grant connect on database %I to session_user; alter database %1$I set default_transaction_read_only = on', d.datname);
    elsif could is not null then
      for g in select * from jsonb_each_text(could) where key = 'public' or key in (select rolname from pg_roles) loop
        execute format('grant connect on database %I to %I %s', d.datname, g.key, case g.value when 'true' then 'with grant option' end);
      end loop;
      continue when ${access === 'readable'};
      execute format('alter database %I reset default_transaction_read_only; comment on database %1$I is %L', d.datname, regexp_replace(d.note, ${quoteLiteral(NOTE_PATTERN)}, ''));
      if not could ? session_user then execute format('revoke connect on database %I from session_user', d.datname); end if;
    end if;
  end loop;
end`);

/** Whether the current database has the fence, or is only readable. */
export const IS_CLOSED = `(select coalesce(shobj_description(oid, 'pg_database'), '') ~ ${quoteLiteral(NOTE_PATTERN)} from pg_database where datname = current_database())`;

/** On the target, the application's database is closed too, whether or not it is migrated. */
export const closedDatabases = (job: Job, side: Side): string =>
  textArray([...job.source.databases.map((database) => databaseOn(job, side, database)), ...(side === 'target' ? [job.credentials.application.database] : [])]);

/** A connection for what belongs to the whole server. */
export const withServer = <T>(job: Job, side: Side, work: (link: Link) => Promise<T>): Promise<T> =>
  withLink(side === 'source' ? onSource(job, job.source.databases[0] ?? 'postgres') : onTarget(job), work);

export const fence = (job: Job, side: Side): Promise<void> => withServer(job, side, (link) => close(job, link, closedDatabases(job, side)));

const close = async (job: Job, link: Link, databases: string): Promise<void> => {
  await link.run(setAccess(databases, 'closed'));
  await endSessions(job, link, databases);
};

/** Superusers with which managed services watch their servers. */
const PROVIDERS = ['rdsadmin', 'cloudsqladmin', 'cloudsqlagent', 'azuresu', 'azure_superuser', 'supabase_admin', 'cloud_admin'];

/** The sessions of others in these databases, as `a`, with their roles `r`. */
export const clientSessions = (job: Job, side: Side, databases = closedDatabases(job, side)): string => {
  const isOurs = side === 'source' ? `usename = session_user and application_name = '${nameOf(job)}'` : `usename = session_user or usename ~ '^holdfast_'`;
  return `pg_stat_activity a join pg_roles r on r.oid = usesysid where datname = any(${databases}) and backend_type = 'client backend' and not (${isOurs})
    and (usename <> all(${textArray(PROVIDERS)}) or backend_xid is not null)`;
};

/** For `clientSessions`: only a superuser may end the session of a superuser. */
export const MAY_END = `(not r.rolsuper or current_setting('is_superuser')::bool)`;

/** Ends the sessions that began before the call. Later ones have got past the fence, which `refuseIfInUse` reports. */
export const endSessions = async (job: Job, link: Link, databases: string): Promise<void> => {
  const untilGone = async (pids: string, end = 'true'): Promise<void> => {
    let left = await link.rows(`select pid, ${end} from ${pids}`, { pid: z.int() });
    const onTimeout = (): Error => new MigrationRefused(`${counted(left.length, 'session')} on the ${link.side} did not end within ${SESSIONS_END_MS / 1000} s. Check pg_stat_activity and try again.`);
    const look = async (): Promise<true | undefined> => {
      if (left.length > 0) left = await link.rows(`select pid from ${pids} and pid in (${left.map(({ pid }) => pid).join(',')})`, { pid: z.int() });
      return left.length === 0 || undefined;
    };
    await waitFor(look, { timeoutMs: SESSIONS_END_MS, intervalMs: 2, signal: job.signal, onTimeout });
  };
  // A session that is starting may have passed the check of CONNECT. It holds this lock until it shows in pg_stat_activity.
  await untilGone(`pg_locks where classid = 'pg_database'::regclass and mode = 'RowExclusiveLock' and objid in (select oid from pg_database where datname = any(${databases}))`);
  await untilGone(`${clientSessions(job, link.side, databases)} and ${MAY_END}`, 'pg_terminate_backend(pid)');
  // The source goes on with a statement whose sender has died, and that may be one that opens or closes it.
  const earlier = `pg_stat_activity where backend_type = 'client backend' and usename = session_user and application_name = '${nameOf(job)}' and pid <> pg_backend_pid()`;
  if (link.side === 'source') await untilGone(earlier, 'pg_terminate_backend(pid)');
};

/** Throws MigrationRefused unless the link's database is closed, and nobody could still commit there. */
export const refuseIfInUse = async (job: Job, link: Link): Promise<void> => {
  const { isClosed, writers } = await link.row(
    `select ${IS_CLOSED} as "isClosed", array(
       select format('session %s of %s', pid, usename) from ${clientSessions(job, link.side, 'array[current_database()]')}
       union all select format('the prepared transaction %s', gid) from pg_prepared_xacts where database = current_database()) as writers`,
    { isClosed: z.boolean(), writers: z.array(z.string()) },
  );
  if (!isClosed) throw new MigrationRefused(`The ${link.side} was opened to clients again. Find out who did that, and try again.`);
  if (writers.length === 0) return;
  throw new MigrationRefused(`The ${link.side} can still be written to, by ${inWords(writers)}. The fence stops neither superusers nor the migration's own user: stop these clients, and try again.`);
};

/**
 * Lets clients read a closed database of the target. Triggers refuse the writes of those that override the read-only default; they do not fire for
 * replicated changes.
 */
export const admitReaders = async (job: Job, target: Link): Promise<void> => {
  const name = nameOf(job);
  const refusal = `begin raise read_only_sql_transaction using message = 'This database is being migrated, and takes no writes until the cut-over.'; end`;
  await target.run(`create schema if not exists ${name}; create or replace function ${name}.refuse() returns trigger language plpgsql as ${quoteLiteral(refusal)}`);
  await target.run(forEachTable(`not ${hasTrigger(job)}`, `create trigger ${name} before insert or update or delete or truncate on %s execute function ${name}.refuse()`));
  await target.run(setAccess('array[current_database()]', 'readable'));
};

const hasTrigger = (job: Job): string => `exists (select from pg_trigger where tgrelid = c.oid and tgname = '${nameOf(job)}')`;

/** One transaction for each, which cannot deadlock with the apply worker. Autovacuum gives up its lock after deadlock_timeout. */
const forEachTable = (condition: string, statement: string): string =>
  plpgsql(`
declare
  relation text;
begin
  for relation in select ${QUOTED_NAME} from ${RELATIONS} and relkind in ('r', 'p') and ${condition} loop
    perform set_config('synchronous_commit', 'off', true), set_config('deadlock_timeout', '20ms', true);
    execute format(${quoteLiteral(statement)}, relation);
    commit;
  end loop;
end`);

/** Closes the database again and removes the triggers, so that opening it takes no time. Does nothing if it has no readers. */
export const dismissReaders = async (job: Job, target: Link): Promise<void> => {
  if ((await target.texts(`select nspname from pg_namespace where nspname = '${nameOf(job)}'`)).length === 0) return;
  await close(job, target, 'array[current_database()]');
  await target.run(forEachTable(hasTrigger(job), `drop trigger ${nameOf(job)} on %s`));
  await target.run(`drop schema ${nameOf(job)} cascade`);
};

// What the superuser does on the target: roles, empty databases, and their removal. Of the source's answers it uses only names and values, and always quotes them.
import { z } from 'zod';
import { alternateUser, type EngineCredentials, messageOf, MigrationRefused, POOL_LOOKUP } from '@holdfast/domain';
import { readIfThere } from '@holdfast/infra/machine-files';
import { removeCopyJob } from '../../kit/migration-copy.js';
import { MIGRATION_SETTINGS } from '../configuration.js';
import { LAYOUT, majorOf } from '../layout.js';
import { UNICODE } from '../locale.js';
import { POOL_LOOKUP_FUNCTION } from '../passwords.js';
import type { Server } from '../server.js';
import { prepareForUsers } from '../settings.js';
import { isGarbled, quoteIdentifier, quoteLiteral, TAKES_CONNECTIONS } from '../sql.js';
import { ADMINISTRATOR_EXTENSIONS } from '../spec/extensions.js';
import { scramVerifier } from '../users.js';
import { FUNCTIONS, inWords, NAME, RELATIONS } from './catalog.js';
import { closedDatabases, dismissReaders, setAccess } from './fence.js';
import { removeMigrationFiles } from './leftovers.js';
import {
  databaseOn, ensureOwnRole, FILES, type Job, type Link, migrationLogin, nameOf, onTarget, plpgsql, reverseRoleOf, textArray, withLink, writePrivateFile,
} from './links.js';
import { dropSlots } from './replication.js';
import { addSettings, differingServerSettings, settingsOfDatabase, settingsOfRoles } from './source-settings.js';

/** A setting of each database that a migration has created, with the migration's id. No other database is ever erased. */
export const MARK = 'holdfast.migration';
export const roleMark = ({ id }: Job): string => quoteLiteral(`Copied by the migration ${id}.`);
const DATABASES = `pg_database d where ${TAKES_CONNECTIONS} and not datistemplate`;
const isCopied = (job: Job): string => `(datname = '${nameOf(job)}' or exists (select from pg_db_role_setting where setdatabase = d.oid and setrole = 0 and '${MARK}=${job.id}' = any(setconfig)))`;

/** Extensions that only a superuser can create, and that give no way out of the database. */
export const UNTRUSTED_EXTENSIONS = [...ADMINISTRATOR_EXTENSIONS, 'vector'];
/** The only predefined roles whose members stay members. */
export const HARMLESS_ROLES = ['pg_monitor', 'pg_read_all_settings', 'pg_read_all_stats', 'pg_stat_scan_tables'];

const clientRoles = ({ application, administrator }: EngineCredentials): string[] => [application.user, ...(administrator ? [administrator.username] : [])];

/** Matches the roles of the target that nothing from the source may own, join or become. */
export const reservedRoles = async (job: Job, target: Link): Promise<(name: string) => boolean> => {
  const names = [...(await target.texts('select rolname from pg_roles where rolsuper or rolreplication')), ...clientRoles(job.credentials).map(alternateUser)];
  return (name) => /^(?:pg_|holdfast(?:_|$))/.test(name) || names.includes(name);
};

/** Databases of the target that hold something, and are not this migration's. */
export const databasesInUse = async (job: Job, target: Link): Promise<string[]> => {
  const found: string[] = [];
  for (const database of await target.texts(`select datname from ${DATABASES} and datname <> 'postgres' and not ${isCopied(job)}`)) {
    const objects = await withLink(onTarget(job, database), (link) => link.texts(`select c.oid from ${RELATIONS} union all select p.oid from ${FUNCTIONS} union all select oid from pg_largeobject_metadata limit 1`));
    if (objects.length > 0) found.push(database);
  }
  return found;
};

export const refuseUnlessEmpty = async (job: Job, target: Link): Promise<void> => {
  const used = await databasesInUse(job, target);
  if (used.length > 0) throw new MigrationRefused(`The cluster already has data in ${inWords(used)}. Migrate into a new cluster.`);
};

/** The role that lets owners create objects in every schema during the restore. Only then can a role that is no superuser hand the objects over to them. */
export const ownersRoleOf = (job: Job): string => `${nameOf(job)}_owners`;

const MEMBERSHIP = z.object({ role: NAME, mayGrant: z.boolean(), inherits: z.boolean(), maySet: z.boolean() });
const ROLE = {
  name: NAME, canLogin: z.boolean(), inherits: z.boolean(), limit: z.int(), until: z.string().nullable(), memberOf: z.array(MEMBERSHIP), isOwner: z.boolean(),
};

/** The server records no dependencies on the role that initdb has created. */
const rolesQuery = (job: Job): string => `
  select rolname as name, rolcanlogin as "canLogin", rolinherit as inherits, rolconnlimit as limit, rolvaliduntil::text as until,
    array(select json_build_object('role', pg_get_userbyid(roleid), 'mayGrant', bool_or(admin_option),
            'inherits', bool_or(inherits), 'maySet', bool_or(may_set))
          from pg_auth_members m, to_jsonb(m) as j,
            lateral (select coalesce((j ->> 'inherit_option')::bool, r.rolinherit), coalesce((j ->> 'set_option')::bool, true)) as options(inherits, may_set)
          where member = r.oid group by roleid having bool_or(inherits or may_set)) as "memberOf",
    r.oid = 10 or exists (select from pg_database d where datname = any(${textArray(job.source.databases)})
      and (datdba = r.oid or exists (select from pg_shdepend where dbid = d.oid and refobjid = r.oid and deptype = 'o'))) as "isOwner"
  from pg_roles r order by 1`;

/** Override the settings that a database brings along. With array_nulls off, NULL in an array would arrive as the word. */
export const APPLY_SETTINGS = ['array_nulls = on', 'xmloption = content', 'role = none', 'lock_timeout = 0', 'idle_session_timeout = 0', 'exit_on_error = off'];

/** Creates the source's roles without their special rights, and the migration's own. A role that the cluster has already keeps its password. */
export const copyRoles = async (job: Job, source: Link, target: Link): Promise<void> => {
  const [own, owners, application] = [nameOf(job), ownersRoleOf(job), job.credentials.application.user];
  const major = majorOf(job.target.engineVersion);
  const isReserved = await reservedRoles(job, target);
  const roles = (await source.rows(rolesQuery(job), ROLE)).filter(({ name }) => !isReserved(name));
  const verifiers = await verifiersOf(source);
  await ensureOwnRole(target, own);
  const existing = await target.texts('select rolname from pg_roles');
  const kept = await target.texts(`select rolname from pg_roles where shobj_description(oid, 'pg_authid') is distinct from ${roleMark(job)}`);
  const copied = roles.filter(({ name }) => !kept.includes(name));
  const statements = [owners, ...copied.map(({ name }) => name)].flatMap((name) => (existing.includes(name) ? [] : `create role ${quoteIdentifier(name)}`));
  statements.push(`alter role ${own} login bypassrls password ${quoteLiteral(scramVerifier(migrationLogin(job).password))}`);
  for (const setting of [...APPLY_SETTINGS, ...(major >= 17 ? ['transaction_timeout = 0'] : [])]) statements.push(`alter role ${own} set ${setting}`);
  for (const { name, canLogin, inherits, limit, until } of copied) {
    const verifier = verifiers.get(name);
    const attributes = `${canLogin ? '' : 'no'}login ${inherits ? '' : 'no'}inherit connection limit ${limit} ${until === null ? '' : `valid until ${quoteLiteral(until)}`}`;
    statements.push(`alter role ${quoteIdentifier(name)} ${attributes} password ${verifier === undefined ? 'null' : quoteLiteral(verifier)}`, `comment on role ${quoteIdentifier(name)} is ${roleMark(job)}`);
  }
  // A membership that would close a circle is left out.
  const grant = (role: string, member: string, option = ''): string =>
    plpgsql(`begin if not pg_has_role(${quoteLiteral(role)}, ${quoteLiteral(member)}, 'member') then grant ${quoteIdentifier(role)} to ${quoteIdentifier(member)} ${option}; end if; end`);
  const mayBeJoined = [...copied.map(({ name }) => name), application, ...HARMLESS_ROLES];
  const optionsOf = ({ mayGrant, inherits, maySet }: z.infer<typeof MEMBERSHIP>): string =>
    major >= 16 ? `with ${mayGrant ? 'admin true,' : ''} inherit ${inherits}, set ${maySet}` : mayGrant ? 'with admin option' : '';
  for (const { name, memberOf } of roles) {
    // A membership among the cluster's own roles outlasts a cancellation, so it keeps its options.
    const isOwn = (role: string): boolean => kept.includes(role) && kept.includes(name);
    for (const each of memberOf) if (mayBeJoined.includes(each.role)) statements.push(grant(each.role, name, isOwn(each.role) ? '' : optionsOf(each)));
  }
  for (const { name, isOwner } of copied) {
    if (job.credentials.administrator) statements.push(grant(name, job.credentials.administrator.username, 'with admin option'));
    // If the source has a role of the application's name, that role keeps the rights that it has there.
    if (isOwner && !roles.some((role) => role.name === application)) statements.push(grant(name, application));
  }
  for (const name of new Set([application, ...roles.flatMap((role) => (role.isOwner || copied.includes(role) ? role.name : []))])) {
    statements.push(grant(name, own), grant(owners, name, major >= 16 ? 'with inherit true' : ''));
  }
  await target.run(statements.join(';'));
  await addSettings(target, (await settingsOfRoles(source)).filter(({ role }) => copied.some(({ name }) => name === role)));
};

/** The cluster accepts only SCRAM, so MD5 verifiers are of no use. */
export const verifiersOf = async (source: Link): Promise<Map<string, string>> => {
  if ((await source.texts(`select 1 where has_table_privilege('pg_authid', 'select')`)).length === 0) return new Map();
  const rows = await source.rows(`select rolname as name, rolpassword as verifier from pg_authid where rolpassword ~ '^SCRAM-SHA-256[$]'`, { name: NAME, verifier: z.string() });
  return new Map(rows.map(({ name, verifier }) => [name, verifier]));
};

const LOCALE = { encoding: z.string(), collate: z.string(), ctype: z.string(), provider: z.string(), locale: z.string(), rules: z.string().nullable() };

/** The options of CREATE DATABASE that come closest to the source's, and whether text then sorts as it does there. */
export const localeFor = async (job: Job, source: Link, target: Link): Promise<{ options: string; isSame: boolean; wanted: string }> => {
  const { encoding, collate, ctype, provider, locale, rules } = await source.row(
    `select pg_encoding_to_char(encoding) as encoding, datcollate as collate, datctype as ctype, coalesce(j ->> 'datlocprovider', 'c') as provider,
       coalesce(j ->> 'datlocale', j ->> 'daticulocale', datcollate) as locale, j ->> 'daticurules' as rules
     from pg_database d, to_jsonb(d) as j where datname = current_database()`,
    LOCALE,
  );
  const normal = (name: string): string => name.toLowerCase().replaceAll('-', '');
  const installed = ['C', 'POSIX', ...(await target.texts(`select coalesce(collcollate, '') from pg_collation where collprovider = 'c'`))].map(normal);
  const hasIcu = majorOf(job.target.engineVersion) >= 15 && (encoding === 'UTF8' || provider === 'i') &&
    (await target.texts(`select 1 from pg_collation where collprovider = 'i' limit 1`)).length > 0;
  const has = (name: string): boolean => installed.includes(normal(name));
  // With C, text search would know only the letters of ASCII.
  const letters = has(ctype) ? ctype : encoding === 'UTF8' && has(UNICODE) ? UNICODE : 'C';
  const base = `encoding ${quoteLiteral(encoding)} lc_collate ${quoteLiteral(has(collate) ? collate : 'C')} lc_ctype ${quoteLiteral(letters)}`;
  const libc = majorOf(job.target.engineVersion) >= 15 ? `${base} locale_provider libc` : base;
  if (provider === 'b') return { options: `${base} locale_provider builtin builtin_locale ${quoteLiteral(locale)}`, isSame: true, wanted: locale };
  if (provider === 'c' && has(collate)) return { options: libc, isSame: has(ctype), wanted: has(ctype) ? locale : ctype };
  const tag = provider === 'i' ? locale : (/^[a-z]{2,3}_[A-Z]{2}/.exec(locale)?.[0].replace('_', '-') ?? 'und');
  const icu = `${base} locale_provider icu icu_locale ${quoteLiteral(tag)} ${rules === null ? '' : `icu_rules ${quoteLiteral(rules)}`}`;
  return { options: hasIcu ? icu : libc, isSame: hasIcu && provider === 'i', wanted: locale };
};

const GRANT = z.object({ role: NAME, privilege: z.enum(['CREATE', 'CONNECT', 'TEMPORARY']), mayGrant: z.boolean() });

/** Replaces the database by an empty, closed one like the source's. It gets its name and its mark in one transaction. */
export const createDatabase = async (job: Job, database: string, source: Link, target: Link): Promise<void> => {
  const [own, name] = [nameOf(job), databaseOn(job, 'target', database)];
  if (/^(?:template[01]|postgres)$/.test(name)) throw new MigrationRefused(`The database ${name} cannot be migrated.`);
  const { owner, comment, grants } = await source.row(
    `select pg_get_userbyid(datdba) as owner, coalesce(shobj_description(oid, 'pg_database'), '') as comment,
       array(select json_build_object('role', coalesce(rolname, 'public'), 'privilege', privilege_type, 'mayGrant', is_grantable)
             from aclexplode(coalesce(datacl, acldefault('d', datdba))) left join pg_roles r on r.oid = grantee) as grants
     from pg_database where datname = current_database()`,
    { owner: NAME, comment: z.string(), grants: z.array(GRANT) },
  );
  const isReserved = await reservedRoles(job, target);
  const roles = (await target.texts('select rolname from pg_roles')).filter((role) => !isReserved(role));
  const { options } = await localeFor(job, source, target);
  for (const each of [own, name]) await target.run(`drop database if exists ${quoteIdentifier(each)} with (force)`);
  await target.run(`create database ${own} template template0 owner ${quoteIdentifier(roles.includes(owner) ? owner : job.credentials.application.user)} ${options}`);
  // The roles that the cluster has itself get their settings here, so that these go with the database if the migration is cancelled.
  const kept = await target.texts(`select rolname from pg_roles where shobj_description(oid, 'pg_authid') is distinct from ${roleMark(job)}`);
  const ofKept = (await settingsOfRoles(source)).filter(({ role }) => kept.includes(role));
  const settings = [...(await settingsOfDatabase(source)), ...ofKept, ...(await differingServerSettings(job, database, target)).carried];
  await addSettings(target, settings.filter(({ role }) => role === '' || roles.includes(role)), own);
  const granted = grants
    .filter(({ role }) => ['public', ...roles].includes(role))
    .map(({ role, privilege, mayGrant }) => `grant ${privilege} on database ${own} to ${quoteIdentifier(role)} ${mayGrant ? 'with grant option' : ''};`);
  await target.run(`
    revoke all on database ${own} from public; grant all on database ${own} to ${own};
    ${granted.join('')}
    comment on database ${own} is ${quoteLiteral(comment)}; alter database ${own} set ${MARK} = '${job.id}';
    ${setAccess(textArray([own]), 'closed')}; alter database ${own} rename to ${quoteIdentifier(name)}`);
};

/**
 * Creates what the restore may not, while the database holds nothing that an extension's script could call.
 *
 * @returns the source's object IDs of the schemas that exist now, and that the restore must leave alone
 */
export const prepareDatabase = async ({ flavour }: Server, job: Job, source: Link, target: Link): Promise<number[]> => {
  const [own, owners] = [nameOf(job), ownersRoleOf(job)];
  const schemas = await source.rows(
    `select oid::int8, nspname as name, pg_get_userbyid(nspowner) as owner, array(select extname from pg_extension where extnamespace = n.oid) as extensions from pg_namespace n`,
    { oid: z.int(), name: NAME, owner: NAME, extensions: z.array(NAME) },
  );
  const allowed = [...UNTRUSTED_EXTENSIONS, ...flavour.extensions];
  const members = await target.texts(`select rolname from pg_roles where pg_has_role('${own}', oid, 'member') and rolname !~ '^(pg|holdfast)_'`);
  const prepared = schemas.filter(({ name, extensions }) => name === 'public' || extensions.some((extension) => allowed.includes(extension)));
  for (const { name, owner, extensions } of prepared) {
    const schema = quoteIdentifier(name);
    const isSystem = /^(?:pg_|information_schema$|holdfast)/.test(name);
    if (!isSystem) await target.run(`create schema if not exists ${schema}`);
    for (const extension of extensions.filter((each) => allowed.includes(each))) await target.run(`create extension if not exists ${quoteIdentifier(extension)} schema ${isSystem ? 'public' : schema}`);
    if (!isSystem) await target.run(`alter schema ${schema} owner to ${members.includes(owner) ? quoteIdentifier(owner) : 'pg_database_owner'}; grant all on schema ${schema} to ${owners}`);
  }
  for (const extension of flavour.extensions) await target.run(`create extension if not exists ${extension} schema public`);
  if (schemas.some(({ extensions }) => extensions.includes('postgres_fdw'))) await target.run(`grant usage on foreign data wrapper postgres_fdw to ${members.map(quoteIdentifier).join(',')}`);
  await target.run(`alter default privileges for role ${own} grant all on schemas to ${owners}`);
  const [pool] = await target.texts(`select format('grant connect on database %I to %I', current_database(), rolname) from pg_roles where rolname = '${POOL_LOOKUP.user}'`);
  if (pool !== undefined) await target.run(`${POOL_LOOKUP_FUNCTION}; ${pool}`);
  return prepared.map(({ oid }) => oid);
};

/** With the values that earlier releases gave a primary, a subscriber would give up after 5 s of silence, and connect ten times a second after an error. */
export const setSubscriberSettings = async (target: Link, isSubscriber: boolean): Promise<void> => {
  for (const [name, value] of Object.entries(MIGRATION_SETTINGS)) await target.run(isSubscriber ? `alter system set ${name} = '${value}'` : `alter system reset ${name}`);
  await target.run('select pg_reload_conf()');
};

/**
 * A load spends much of its time on the log: it fills each new segment with zeros first, and flushes it itself while the WAL writer sleeps.
 * Neither setting affects what survives a crash.
 */
const LOAD_SETTINGS = { wal_init_zero: 'off', wal_writer_delay: '5ms' };

/** Leaves alone what users have set. A file notes the rest, so that only those are reset. */
export const setLoadSettings = async (job: Job, target: Link, isLoading: boolean): Promise<void> => {
  const noted = (await readIfThere(job.target.machine, FILES.loadSettings))?.split(' ');
  if (noted === undefined && !isLoading) return;
  const configured = await target.texts('select name from pg_file_settings');
  const own = Object.entries(LOAD_SETTINGS).filter(([name]) => noted?.includes(name) ?? !configured.includes(name));
  await writePrivateFile(job, FILES.loadSettings, own.map(([name]) => name).join(' '));
  for (const [name, value] of own) await target.run(isLoading ? `alter system set ${name} = '${value}'` : `alter system reset ${name}`);
  await target.run('select pg_reload_conf()');
  if (!isLoading) await job.target.machine.removePath(FILES.loadSettings);
};

/** Removes the objects of migrations from the current database. Trusted extensions belong to the role that restored them, and pass to the database's owner. @param id a regular expression */
export const forgetInDatabase = (id: string): string =>
  plpgsql(`
declare
  name name; heir name := (select rolname from pg_database join pg_roles r on r.oid = datdba where datname = current_database() and not rolsuper);
begin
  for name in select subname from pg_subscription join pg_database d on d.oid = subdbid where datname = current_database() and subname ~ '^holdfast_migration_${id}_' loop
    execute format('comment on subscription %I is null; alter subscription %1$I disable;
      alter subscription %1$I set (slot_name = none); drop subscription %1$I', name);
  end loop;
  for name in select pubname from pg_publication where pubname ~ '^holdfast_migration_${id}$' loop execute format('drop publication %I', name); end loop;
  for name in select nspname from pg_namespace where nspname ~ '^holdfast_migration_${id}$' loop execute format('drop schema %I cascade', name); end loop;
  for name in select rolname from pg_roles where rolname ~ '^holdfast_(migration|reverse)_${id}(_owners)?$' loop
    if heir is not null then execute format('reassign owned by %I to %I', name, heir); end if;
    execute format('drop owned by %I cascade', name);
  end loop;
end`);

export const dropRoles = (id: string): string =>
  plpgsql(`declare name name; begin for name in select rolname from pg_roles where rolname ~ '^holdfast_(migration|reverse)_${id}(_owners)?$' loop execute format('drop role %I', name); end loop; end`);

export const cleanUpTarget = (job: Job): Promise<void> =>
  withLink(onTarget(job), async (target) => {
    const roles = `pg_roles where rolname in ('${nameOf(job)}', '${reverseRoleOf(job)}')`;
    await removeCopyJob(job.target.machine);
    await target.run('set synchronous_commit = local');
    for (const role of await target.texts(`select rolname from ${roles}`)) await target.run(`alter role ${quoteIdentifier(role)} nologin`);
    await target.run(`select pg_terminate_backend(pid, 5000) from pg_stat_activity where usename in (select rolname from ${roles}) and backend_type <> 'logical replication worker'`);
    await dropSlots(job, target, `${nameOf(job)}_.*`);
    await target.run(`drop database if exists ${nameOf(job)} with (force)`);
    for (const database of await target.texts(`select datname from ${DATABASES}`)) {
      await withLink(onTarget(job, database), async (link) => {
        await link.run('set synchronous_commit = local');
        await dismissReaders(job, link);
        await link.run(forgetInDatabase(job.id));
      });
    }
    await target.run(dropRoles(job.id));
    await setSubscriberSettings(target, false);
    await setLoadSettings(job, target, false);
    await job.target.machine.removePath(LAYOUT.migration);
    // After a failover, the password is on a former primary. If that is down, it loses the file when it rejoins.
    for (const node of job.replicas) {
      await removeMigrationFiles(node).catch((error: unknown) =>
        job.log({ side: 'target', level: 'warning', text: `Could not remove the migration's files on ${node.name}: ${messageOf(error)}` }),
      );
    }
  });

/** For restored data: removes all that a migration had created when the backup was taken, and opens the databases. @param psql runs a script as the superuser */
export const forgetMigrations = async (psql: (script: string, database?: string) => Promise<string>): Promise<void> => {
  const anyId = '[0-9a-f]{12}';
  if ((await psql(`select 1 from pg_db_role_setting, unnest(setconfig) as setting where starts_with(setting, '${MARK}=') limit 1`)).trim() === '') return;
  const databases = (JSON.parse(await psql(`select json_agg(datname) from ${DATABASES}`)) as string[]).filter((name) => !isGarbled(name));
  for (const database of databases) await psql(forgetInDatabase(anyId), database);
  const unmark = databases.map((database) => `alter database ${quoteIdentifier(database)} reset ${MARK};`).join('');
  await psql(`${unmark} ${dropRoles(anyId)}; ${setAccess(textArray(databases), 'open')}`);
};

export const erase = async (server: Server, job: Job): Promise<void> => {
  await withLink(onTarget(job, 'postgres', { timeoutMs: 10 * 60_000 }), async (target) => {
    await target.run(`set synchronous_commit = local; set lock_timeout = 0`);
    for (const database of await target.texts(`select datname from pg_database d where ${isCopied(job)}`)) await target.run(`drop database ${quoteIdentifier(database)} with (force)`);
    const roles = await target.texts(`select rolname from pg_roles where shobj_description(oid, 'pg_authid') = ${roleMark(job)}`);
    if (roles.length > 0) await target.run(`drop owned by ${roles.map(quoteIdentifier).join(',')}; drop role ${roles.map(quoteIdentifier).join(',')}`);
    await target.run(setAccess(closedDatabases(job, 'target'), 'open'));
  });
  await prepareForUsers(server, job.target, job.credentials);
};

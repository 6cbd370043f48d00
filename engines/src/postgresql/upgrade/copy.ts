// The first copy. Whatever can run users' functions is restored by a role that is no superuser.
import { z } from 'zod';
import { MigrationRefused, type OnTables, type TableProgress } from '@holdfast/domain';
import { readIfThere } from '@holdfast/infra/machine-files';
import { removeCopyJob } from '../../kit/migration-copy.js';
import { renderPassfile } from '../configuration.js';
import { LAYOUT, majorOf } from '../layout.js';
import { belongsToExtension, HAS_ADMINISTRATOR_SCHEMA, IS_USER_SCHEMA, tablesOf } from '../migration/catalog.js';
import { catchUp, type Copy, type DatabaseSetup, isCopied, note, noteCopied, transferDatabase } from '../migration/copy.js';
import { ensureOwnRole, FILES, type Link, LONG_STATEMENT_MS, migrationLogin, nameOf, reverseRoleOf, writePrivateFile } from '../migration/links.js';
import { enable, type Pair, publish, withPair } from '../migration/replication.js';
import { finishRestart, reviveScheduler } from '../migration/scheduler.js';
import { APPLY_SETTINGS, localeFor, refuseUnlessEmpty, setLoadSettings, setSubscriberSettings } from '../migration/target.js';
import { restorePoolLookup } from '../passwords.js';
import type { Server } from '../server.js';
import { quoteIdentifier, quoteLiteral, withSession } from '../sql.js';
import { ADMINISTRATOR_EXTENSIONS } from '../spec/extensions.js';
import { ensureAdministratorFunctions, scramVerifier, userOf } from '../users.js';
import { ORDINARY_ROLES } from './checks.js';
import { carrySearchPaths, refuseIfDifferent } from './contents.js';
import { refuseAdditions } from './extension-checks.js';
import { carryExtensionData } from './extension-data.js';
import { extensionTables } from './extension-tables.js';
import { carryGlobals, sessionOf } from './globals.js';
import { inDatabase, type Servers, towards, type Upgrade, withDatabases, withServers } from './job.js';
import { guardSchema } from './schema-guard.js';
import { createState, endClients, fence, findState, USER_DATABASES } from './state.js';
import { awaitReplicas, subscribe } from './switch.js';

export const copy = async (server: Server, given: Upgrade, onTables: OnTables): Promise<void> => {
  await finishRestart(server, given);
  const job = await withServers(given, 'source', (servers) => begin(given, servers));
  const progress = new Map<string, TableProgress>();
  const report = (): void => onTables([...progress.values()]);
  const copies = job.source.databases.map((database): Copy => ({ server, job, database, progress, report }));
  for (const { database } of copies) await inDatabase(job, 'source', database, (source) => tryPublishing(job, source));
  for (const each of copies) {
    await inDatabase(job, 'source', each.database, async (source) => {
      await source.run(guardSchema(job));
      note(each, await tablesOf(job, source));
    });
  }
  for (const each of copies) {
    if (!(await isCopied(each))) {
      await transferDatabase(each, {
        create: (source, cluster) => createDatabase(job, each.database, source, cluster),
        prepare: (source, target) => prepareDatabase(job, each.database, source, target),
      });
      await withPair(job, each.database, 'source', (pair) => follow(job, pair));
      await removeCopyJob(job.target.machine);
    }
    noteCopied(each);
  }
  await reviveScheduler(server, job);
  for (const database of ['postgres', 'template1']) await inDatabase(job, 'target', database, admitPool);
  for (const each of copies) {
    await withPair(job, each.database, 'source', async (pair) => {
      await refuseIfDifferent(pair);
      await carrySearchPaths(pair);
      await catchUp(each, pair);
    });
  }
  await inDatabase(job, 'target', 'postgres', async (target) => {
    await setLoadSettings(job, target, false);
    await awaitReplicas(job, target, report);
  });
};

/** Before schema changes are refused, since a vacuum can keep a table from being published for hours. */
const tryPublishing = async (job: Upgrade, source: Link): Promise<void> => {
  if ((await source.texts(`select oid from pg_publication where pubname = '${nameOf(job)}'`)).length === 0) await publish(job, source, 'only-try');
};

const begin = async (given: Upgrade, servers: Servers): Promise<Upgrade> => {
  const { writer, reader } = servers;
  const [old, fresh] = await Promise.all([findState(given, writer), findState(given, reader)]);
  if (old?.isFenced === true || fresh?.isFenced === false) throw new MigrationRefused('The switch has begun, so the new nodes cannot be copied again.');
  const job = withDatabases(given, old?.databases ?? (await writer.texts(`select datname from ${USER_DATABASES} order by 1`)));
  if (!old) await writer.run(createState(job));
  if (!fresh) {
    await refuseUnlessEmpty(job, reader);
    for (const name of await reader.texts(`select datname from ${USER_DATABASES}`)) await dropDatabase(reader, name);
    await carryInitialConfig(job);
    await reader.run(`${createState(job)}; ${fence(job)}`);
  }
  await reader.run(endClients(job));
  await carryGlobals(job, servers);
  for (const link of [writer, reader]) await admitOtherSide(towards(job, link.side), link);
  await reader.run(fence(job));
  await setLoadSettings(job, reader, true);
  return job;
};

/** Stored data depends on these defaults, and a newer release of Holdfast may give new nodes others. */
const carryInitialConfig = async ({ sourceNode, target, replicas, credentials }: Upgrade): Promise<void> => {
  const path = `${LAYOUT.data}/${LAYOUT.initialConfig}`;
  const text = (await readIfThere(sourceNode.machine, path)) ?? '';
  for (const node of [target, ...replicas]) {
    await node.machine.writeFile(path, text, { mode: 0o600 });
    await withSession(node, credentials.superuser, (session) => session.query('select pg_reload_conf()'));
  }
};

/** Never promotes a role: whoever has created it may have kept a session, or a function that runs with its rights. */
const ensureSuperuser = async (link: Link, role: string): Promise<void> => {
  const [found] = await link.rows(`select rolsuper from pg_roles where rolname = '${role}'`, { rolsuper: z.boolean() });
  if (!found) await link.run(`create role ${role} superuser`);
  else if (!found.rolsuper) throw new MigrationRefused(`The role ${role} was not created by Holdfast. Find out who created it, and upgrade again.`);
};

/** Lets the job's target publish and subscribe. Passwords are in files, so neither a promoted replica nor a restored backup can subscribe. */
const admitOtherSide = async (job: Upgrade, link: Link): Promise<void> => {
  const [applier, sender] = [migrationLogin(job), { user: reverseRoleOf(job), password: job.source.password }];
  const settings = [
    ...APPLY_SETTINGS,
    ...['statement_timeout = 0', 'default_transaction_read_only = off', `default_transaction_isolation = 'read committed'`, `lc_monetary = 'C'`],
    ...(majorOf(job.target.engineVersion) >= 17 ? ['transaction_timeout = 0'] : []),
  ];
  await ensureSuperuser(link, sender.user);
  for (const { user, password } of [applier, sender]) {
    await ensureOwnRole(link, user);
    const attributes = `login bypassrls password ${quoteLiteral(scramVerifier(password))}`;
    await link.run([attributes, ...settings.map((setting) => `set ${setting}`)].map((change) => `alter role ${user} ${change}`).join(';'));
  }
  const roles = await link.texts(`select oid::regrole from (${ORDINARY_ROLES}) as ordinary where oid >= 16384`);
  if (roles.length > 0) await link.run(`grant ${roles.join(',')} to ${nameOf(job)}`);
  await writePrivateFile(job, FILES.sourcePassword, renderPassfile(sender));
  await writePrivateFile(job, FILES.targetPassword, renderPassfile(applier));
  if (job.source.authority !== undefined) await writePrivateFile(job, FILES.authority, job.source.authority);
  // Earlier releases gave primaries the timing of replicas.
  if ((await link.texts(`select 1 where current_setting('wal_receiver_timeout') = '5s'`)).length > 0) await setSubscriberSettings(link, true);
};

const dropDatabase = async (cluster: Link, name: string): Promise<void> => {
  await cluster.run(`update pg_database set datistemplate = false where datname = ${quoteLiteral(name)} and datistemplate`);
  await cluster.run(`drop database if exists ${quoteIdentifier(name)} with (force)`);
};

const createDatabase = async (job: Upgrade, name: string, source: Link, cluster: Link): Promise<void> => {
  await dropDatabase(cluster, name);
  await cluster.run(`create database ${quoteIdentifier(name)} template template0 ${(await localeFor(job, source, cluster)).options}`);
  await cluster.run(fence(job));
  await inDatabase(job, 'source', 'postgres', (writer) => carryGlobals(job, { writer, reader: cluster }));
};

/** Each after those that it requires. */
const EXTENSIONS = `
  select quote_ident(extname) as name, extnamespace::regnamespace as schema, extowner::regrole as owner from pg_extension e
  order by (with recursive required(id) as (select e.oid union select refobjid from required join pg_depend on objid = id
    where classid = 'pg_extension'::regclass and refclassid = classid) select count(*) from required)`;

/**
 * Creates schemas and extensions while the database holds nothing that an extension's script could call. An object can be given only to an owner who
 * could have created it, so everybody may create objects until the privileges are restored.
 */
const prepareDatabase = async (job: Upgrade, database: string, source: Link, target: Link): ReturnType<DatabaseSetup['prepare']> => {
  const schemas = await source.rows(
    `select oid::int8, quote_ident(nspname) as name, nspowner::regrole as owner from pg_namespace n
     where ${IS_USER_SCHEMA} and not ${belongsToExtension('pg_namespace', 'n.oid')}`,
    { oid: z.int(), name: z.string(), owner: z.string() },
  );
  const extensions = await source.rows(EXTENSIONS, { name: z.string(), schema: z.string(), owner: z.string() });
  const hasPublic = schemas.some(({ name }) => name === 'public');
  await target.run(
    [
      ...(hasPublic ? [] : ['drop schema public']),
      ...schemas.map(({ name, owner }) => `create schema if not exists ${name}; alter schema ${name} owner to ${owner}; grant all on schema ${name} to public`),
      `grant create on database ${quoteIdentifier(database)} to public`,
    ].join(';'),
  );
  for (const { name, schema, owner } of extensions) {
    // It can own an extension that it could not create, after REASSIGN OWNED or a migration.
    const create = `create extension if not exists ${name} schema ${schema} cascade`;
    await target.run(`do ${quoteLiteral(`begin set local role ${owner}; ${create}; exception when insufficient_privilege then ${create}; end`)}`);
  }
  await refuseAdditions(database, source, target);
  await target.run(`revoke create on database ${quoteIdentifier(database)} from public`);
  const administrator = userOf(job.credentials, 'administrator');
  if (administrator && (await source.texts(`select 1 where ${HAS_ADMINISTRATOR_SCHEMA}`)).length > 0) {
    await ensureAdministratorFunctions(sessionOf(target), administrator, majorOf(job.target.engineVersion));
    // This grants the functions that the extension's new version adds.
    for (const { name } of extensions) if (ADMINISTRATOR_EXTENSIONS.includes(name)) await target.run(`select holdfast.create_extension('${name}')`);
  }
  const wrappers = await target.texts(`select format('foreign data wrapper %I', fdwname) from pg_foreign_data_wrapper`);
  for (const wrapper of wrappers) await target.run(`grant usage on ${wrapper} to public`);
  const beforePrivileges = [
    ...[...wrappers, ...schemas.map(({ name }) => `schema ${name}`)].map((object) => `revoke all on ${object} from public`),
    ...(hasPublic ? ['grant usage on schema public to public'] : []),
  ].join(';');
  const leftOutTables = (await extensionTables(source)).map(({ name }) => name);
  return { preparedSchemas: schemas.map(({ oid }) => oid), upgrade: { leftOutTables, beforePrivileges } };
};

const admitPool = (target: Link): Promise<void> => restorePoolLookup(sessionOf(target));

const follow = async (job: Upgrade, pair: Pair): Promise<void> => {
  await admitPool(pair.reader);
  const timeoutMs = LONG_STATEMENT_MS;
  await withPair(job, pair.database, 'source', (patient) => carryExtensionData(patient, timeoutMs), { timeoutMs });
  await pair.reader.run(guardSchema(job));
  await subscribe(job, pair);
  await enable(pair);
};

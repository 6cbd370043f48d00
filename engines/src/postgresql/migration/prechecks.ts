// The prechecks. The source is asked a few large questions, and nothing is changed there.
import { z } from 'zod';
import { MIB, type MigrationMethod, type Precheck, type Validation } from '@holdfast/domain';
import { counted } from '@holdfast/domain/grammar';
import { creatableOn } from '../extensions/overlay.js';
import { majorOf } from '../layout.js';
import { loadedFunctions } from '../loaded-functions.js';
import { type Server, TOOL_TIMEOUT_MS } from '../server.js';
import { quoteIdentifier, quoteLiteral } from '../sql.js';
import { inWords, NAME, RELATIONS } from './catalog.js';
import { check, noneOf } from './checks.js';
import { differenceChecks, lostByRoles } from './difference-checks.js';
import { clientSessions, IS_CLOSED } from './fence.js';
import { addExtensions, described, dropExtensions, endTransactions, perDatabase, renameRoles, statementsOf } from './fixes.js';
import { databaseOn, type Job, type Link, nameOf, onSource, onTarget, SideFailed, sourceConninfo, textArray, withLink, withLinks } from './links.js';
import { inventory, objectChecks } from './object-checks.js';
import { databasesInUse, HARMLESS_ROLES, localeFor, reservedRoles, UNTRUSTED_EXTENSIONS, verifiersOf } from './target.js';

const OLDEST_SOURCE = 13;
/** In older versions, the owner of a subscription can point it at the node's own passfile. */
const OLDEST_LIVE_TARGET = 16;
/** The target's max_logical_replication_workers. */
export const LIVE_DATABASES_MAX = 8;
export const ROOM_FACTOR = 1.5;
/** Measured on two busy processors that run both servers; see docs/reference/engines/postgresql-migration.md. */
const RATES = { copyBytesPerMs: (30 * MIB) / 1000, compareBytesPerMs: (45 * MIB) / 1000, baseCopyBytesPerMs: (150 * MIB) / 1000, databaseMs: 2_000, tableMs: 15 };
const OWN_DATABASES = ['rdsadmin', 'cloudsqladmin', 'azure_maintenance', 'azure_sys', '_supabase', '_aiven'];

const size = (bytes: number): string => `${Math.ceil(bytes / MIB).toLocaleString('en')} MiB`;
const redUnless = (isFit: boolean): Precheck['level'] => (isFit ? 'green' : 'red');

export const validate = async (server: Server, job: Job, wanted: MigrationMethod | undefined): Promise<Validation> => {
  try {
    return await withLinks([onSource(job, await firstDatabase(job)), onTarget(job)], ([source, target]) => examine(server, job, wanted, source, target));
  } catch (error) {
    if (!(error instanceof SideFailed) || error.side !== 'source') throw error;
    return { method: wanted ?? 'live', checks: [unreachable(job, error.reason)] };
  }
};

const USE_LIVE = 'Or use --method live.';
const POOLER_FIX = "Use the server's own address and port. Replication, snapshots and the fence do not work through a pooler.";

const unreachable = ({ target, source }: Job, reason: string): Precheck => {
  const found = `${target.name} cannot use ${source.host}:${source.port}: ${reason}`;
  if (/unsupported startup parameter/.test(reason)) return check('pooler', 'red', found, POOLER_FIX);
  if (/password|authentication/.test(reason)) return check('connection', 'red', found, 'Correct the user and the password.');
  if (/SSL|certificate/.test(reason) && !/pg_hba/.test(reason)) return check('connection', 'red', found, "Correct the TLS mode, or provide the source's CA certificate.");
  return check('connection', 'red', found, `Check the address and the databases, and allow ${target.machine.address} in the source's firewall and pg_hba.conf.`);
};

/** Some services have no database `postgres`, or let nobody into it. */
const firstDatabase = async (job: Job): Promise<string> => job.source.databases[0] ?? ((await tryDatabase(job, 'postgres', async () => 'postgres')) ?? 'template1');

const tryDatabase = <T>(job: Job, database: string, work: (link: Link) => Promise<T>): Promise<T | undefined> =>
  withLink(onSource(job, database), work).catch((error: unknown) => {
    if (error instanceof SideFailed && /does not exist|permission denied for database|pg_hba/.test(error.reason)) return undefined;
    throw error;
  });

const SYSTEM = `(select system_identifier::text from pg_control_system())`;
const isMemberOf = (...roles: string[]): string => `exists (select from pg_roles where rolname = any(${textArray(roles)}) and pg_has_role(oid, 'usage'))`;
const WAL_POSITION = `select case when pg_is_in_recovery() then 0 else pg_current_wal_lsn() - '0/0' end as bytes, extract(epoch from clock_timestamp()) * 1000 as ms`;

const examine = async (server: Server, given: Job, wanted: MigrationMethod | undefined, source: Link, target: Link): Promise<Validation> => {
  const { version, major, isDirect, isStandby } = await source.row(
    `select current_setting('server_version') as version, current_setting('server_version_num')::int / 10000 as major,
       current_setting('holdfast.direct', true) is not null as "isDirect", pg_is_in_recovery() as "isStandby"`,
    { version: z.string().max(200), major: z.int(), isDirect: z.boolean(), isStandby: z.boolean() },
  );
  const ours = majorOf(given.target.engineVersion);
  const first = [
    check('connection', 'green', `${given.target.name} has logged in to ${given.source.host}:${given.source.port}, with TLS mode ${given.source.tls}.`, ''),
    check('pooler', redUnless(isDirect), isDirect ? 'The connection is direct.' : 'Something between the cluster and the source drops connection options, as a pooler does.', POOLER_FIX),
    check('primary', redUnless(!isStandby), `The source is a ${isStandby ? 'standby' : 'primary'}.`, 'Use the address of its primary.'),
    check('version', redUnless(major >= (wanted === 'fast' ? ours : OLDEST_SOURCE) && major <= ours), `The source has PostgreSQL ${version}, and the cluster ${ours}.`, wanted === 'fast' ? `A base copy needs the same major version. ${USE_LIVE}` : `The source must have version ${OLDEST_SOURCE} or newer, and the cluster the same or a newer one.`),
  ];
  if (first.some(({ level }) => level === 'red')) return { method: wanted ?? 'live', checks: first, sourceVersion: version };

  const walBefore = await source.row(WAL_POSITION, { bytes: z.number(), ms: z.number() });
  const databases = await resolveDatabases(given, source);
  const job = { ...given, source: { ...given.source, databases } };
  const found: Database[] = [];
  for (const name of databases) found.push(await withLink(onSource(job, name), (link) => readDatabase(job, wanted, name, link, target)));
  const facts = await readServer(job, source);
  const obstacles = await replicationChecks(job, facts);
  const hypertables = found.flatMap((each) => each.hypertables);
  const blocking = obstacles.filter(({ level }) => level === 'red');
  const method = wanted ?? (blocking.length === 0 ? 'live' : 'offline');
  const whole = method === 'fast' ? await baseCopyChecks(server, job, source, target, found) : undefined;
  const sizeBytes = whole?.bytes ?? found.reduce((sum, { bytes }) => sum + bytes, 0);
  const fixedMs = found.reduce((sum, { lists }) => sum + RATES.databaseMs + RATES.tableMs * (lists['tables']?.length ?? 0), 0);
  // The replicas copy the primary afterwards.
  const transferMs = whole ? ((job.replicas.length > 0 ? 2 : 1) * sizeBytes) / RATES.baseCopyBytesPerMs : sizeBytes / RATES.copyBytesPerMs;
  const copyMs = Math.round(fixedMs + transferMs + (method === 'offline' ? sizeBytes / RATES.compareBytesPerMs : 0));
  const walAfter = await source.row(WAL_POSITION, { bytes: z.number(), ms: z.number() });
  const walBytes = ((walAfter.bytes - walBefore.bytes) / Math.max(walAfter.ms - walBefore.ms, 1_000)) * copyMs;
  const offline = `The source cannot replicate, so writes are paused for the whole copy, about ${Math.ceil(copyMs / 1000)} s. ${blocking.map((each) => each.found).join(' ')}`;
  const checks = [
    ...first,
    ...(whole?.checks ?? []),
    ...(method === 'offline' ? [] : [...obstacles, ...liveChecks(job, facts, major, walBytes)]),
    ...(method === 'offline' && wanted === undefined ? [check('offline', 'amber', offline, blocking.map(({ fix }) => fix).join(' '))] : []),
    ...serverChecks(job, facts, found),
    ...objectFindings(job, method, found),
    noneOf('hypertables', 'red', 'Hypertables, whose chunks logical replication does not carry, and whose catalog only a superuser can restore', hypertables, 'Copy their rows into plain tables on the source, migrate those, and call create_hypertable after the cut-over.'),
    ...(await roleChecks(job, source, target, found)),
    ...(await differenceChecks(job, method, source, target)),
    ...(await targetChecks(server, job, target, found, { sizeBytes, system: facts.system })),
  ];
  return { method, checks, sourceVersion: version, databases, sizeBytes, copyMs };
};

/** Without a choice, all but those of the server and of its provider. `postgres` counts if it has tables. */
const resolveDatabases = async (job: Job, source: Link): Promise<string[]> => {
  if (job.source.databases.length > 0) return [...new Set(job.source.databases)];
  const all = await source.rows(`select datname from pg_database where datallowconn and not datistemplate and datconnlimit <> -2 and datname <> all(${textArray(OWN_DATABASES)}) order by 1`, { datname: NAME });
  const hasTables = await tryDatabase(job, 'postgres', async (link) => (await link.texts(`select c.oid from ${RELATIONS} limit 1`)).length > 0);
  return all.map(({ datname }) => datname).filter((name) => name !== 'postgres' || hasTables === true);
};

type Database = Awaited<ReturnType<typeof readDatabase>>;

const readDatabase = async (job: Job, wanted: MigrationMethod | undefined, name: string, source: Link, target: Link) => {
  const ofChecks = objectChecks(job, wanted).flatMap(({ id, sql, subjects }) => [[id, sql], ...(subjects === undefined ? [] : [[`${id} subjects`, subjects]])]);
  const queries = [...ofChecks, ...Object.entries({ ...inventory(job), loadedFunctions: loadedFunctions('rows') })];
  const { lists, bytes, ...facts } = await source.row(
    `select json_build_object(${queries.map(([id, sql]) => `'${id}', array(select value::text from (${sql}) as found(value) limit 100000)`).join(',')}) as lists,
       pg_database_size(oid) as bytes, pg_get_userbyid(datdba) as owner, pg_has_role(datdba, 'usage') as "isOwner",
       exists (select from pg_db_role_setting where setdatabase = oid and setrole = 0 and 'default_transaction_read_only=on' = any(setconfig)) or ${IS_CLOSED} as "isClosed"
     from pg_database where datname = current_database()`,
    { lists: z.record(z.string(), z.array(z.string())), bytes: z.number(), owner: NAME, isOwner: z.boolean(), isClosed: z.boolean() },
  );
  const hasTimescale = lists['extensions']?.some((extension) => extension.startsWith('timescaledb ')) === true;
  const hypertables = hasTimescale ? await source.texts(`select format('%s.%I.%I', current_database(), schema_name, table_name) from _timescaledb_catalog.hypertable`) : [];
  const excludedBytes = (lists['excludedBytes'] ?? []).reduce((sum, each) => sum + (Number(each) || 0), 0);
  return { name, lists, bytes: Math.max(bytes - excludedBytes, 0), ...facts, hypertables, locale: await localeFor(job, source, target) };
};

const listed = (databases: readonly Database[], id: string): string[] => databases.flatMap(({ lists }) => lists[id] ?? []);
const withDatabase = (databases: readonly Database[], id: string): string[] => databases.flatMap(({ name, lists }) => (lists[id] ?? []).map((object) => `${name}: ${object}`));
const userOf = (job: Job): string => quoteIdentifier(job.source.user ?? '');

const objectFindings = (job: Job, method: MigrationMethod, databases: readonly Database[]): Precheck[] => [
  ...objectChecks(job, method)
    .filter(({ methods = [method] }) => methods.includes(method))
    .map(({ id, level, found, fix, subjects, statement }) => {
      const statements = statement && perDatabase(databases, subjects === undefined ? id : `${id} subjects`, (subject) => statement(subject, userOf(job)));
      return noneOf(id, level, found, withDatabase(databases, id), statements ? `${fix} ${statements}` : fix);
    }),
  noneOf('unknown-tables', 'red', 'Excluded tables that the source does not have', job.source.excludedTables.filter((name) => !listed(databases, 'tables').includes(name)), 'Write each as schema.table, without quotes.'),
  functionsCheck(withDatabase(databases, 'loadedFunctions')),
  check('sequences', 'green', `Sequences, which are synced at the cut-over: ${listed(databases, 'sequences').length || 'none'}.`, ''),
];

const functionsCheck = (names: readonly string[]): Precheck =>
  check('functions', 'green', `Functions that the copy can run with the rights of all migrated roles: ${inWords(names) || 'none'}.`, '');

const OPEN = z.union([z.object({ pid: z.int(), user: z.string().nullable(), since: z.string() }), z.object({ gid: z.string(), database: NAME })]);

type ServerFacts = Awaited<ReturnType<typeof readServer>>;

const readServer = (job: Job, source: Link) =>
  source.row(
    `select (select json_object_agg(name, setting) from pg_settings where name ~ '^(wal_level|max_|synchronous_standby_names|output_plugin_libraries)') as settings,
       (select count(*) from pg_replication_slots where slot_name !~ '^${nameOf(job)}') as slots,
       (select count(*) from pg_stat_replication where application_name <> '${nameOf(job)}') as senders, (select count(*) from pg_stat_subscription where pid is not null) as workers,
       case when has_function_privilege('pg_control_system()', 'execute') then ${SYSTEM} end as system, rolsuper as "isSuperuser",
       rolsuper or rolreplication or ${isMemberOf('rds_replication')} as "mayReplicate",
       rolsuper or ${isMemberOf('pg_create_subscription', 'rds_superuser', 'cloudsqlsuperuser', 'azure_pg_admin', 'neon_superuser')} as "maySubscribe",
       ${isMemberOf('pg_signal_backend')} and ${isMemberOf('pg_read_all_stats')} as "mayEndSessions",
       array(select json_build_object('pid', pid, 'user', usename, 'since', date_trunc('second', xact_start)::text) from pg_stat_activity
             where backend_xid is not null and backend_type = 'client backend' and xact_start < now() - interval '5 minutes'
             union all select json_build_object('gid', gid, 'database', database) from pg_prepared_xacts) as transactions,
       array(select distinct usename from ${clientSessions(job, 'source')} and (r.rolsuper or pg_has_role(r.oid, session_user, 'usage'))) as unfenced
     from pg_roles where rolname = session_user`,
    {
      ...{ settings: z.record(z.string(), z.string()), slots: z.int(), senders: z.int(), workers: z.int(), system: z.string().nullable(), transactions: z.array(OPEN), unfenced: z.array(z.string()) },
      ...{ isSuperuser: z.boolean(), mayReplicate: z.boolean(), maySubscribe: z.boolean(), mayEndSessions: z.boolean() },
    },
  );

/** If one of these is red, the source cannot replicate at all. */
const replicationChecks = async (job: Job, { settings, slots, senders, mayReplicate }: ServerFacts): Promise<Precheck[]> => {
  const count = job.source.databases.length;
  const [freeSlots, freeSenders] = [Number(settings['max_replication_slots']) - slots, Number(settings['max_wal_senders']) - senders];
  // Only one of the two may be too low, and the fix must not lower the other.
  const [slotsWanted, sendersWanted] = [slots + Math.max(freeSlots, 2 * count + 2), senders + Math.max(freeSenders, count + 3)];
  const plugins = settings['output_plugin_libraries'] ?? 'pgoutput';
  const refusal = !mayReplicate
    ? 'The user may not replicate.'
    : freeSenders > 0 && (await withLink(onSource(job, job.source.databases[0] ?? 'postgres', { isReplication: true }), async () => false as const).catch((error: unknown) => {
        if (!(error instanceof SideFailed)) throw error;
        return `A replication connection fails: ${error.reason}`;
      }));
  const ours = majorOf(job.target.engineVersion);
  return [
    check('wal-level', redUnless(settings['wal_level'] === 'logical' && plugins.includes('pgoutput')), `wal_level is ${settings['wal_level']}, and the allowed output plugins are ${plugins}.`, 'ALTER SYSTEM SET wal_level = logical; Restart the source. output_plugin_libraries must include pgoutput.'),
    check('replication-slots', redUnless(freeSlots >= 2 * count && freeSenders > count),
      `${freeSlots} replication slots and ${freeSenders} WAL senders are free; ${2 * count} and ${count + 1} are needed.`,
      `ALTER SYSTEM SET max_replication_slots = ${slotsWanted}; ALTER SYSTEM SET max_wal_senders = ${sendersWanted}; ` +
      'Then restart the source. Raise max_wal_senders on its standbys first, or they stop replaying.'),
    check('replication-privilege', redUnless(refusal === false), refusal || 'The user may replicate.', `ALTER ROLE ${userOf(job)} REPLICATION;`),
    check('live-target', redUnless(ours >= OLDEST_LIVE_TARGET && count <= LIVE_DATABASES_MAX), `The cluster has version ${ours}, and ${counted(count, 'database is', 'databases are')} to be replicated.`, `A live migration needs a cluster of version ${OLDEST_LIVE_TARGET} or newer, and at most ${LIVE_DATABASES_MAX} databases.`),
  ];
};

const liveChecks = (job: Job, { settings, transactions, workers, maySubscribe }: ServerFacts, major: number, walBytes: number): Precheck[] => {
  const limitBytes = Number(settings['max_slot_wal_keep_size']) * MIB;
  const retention = limitBytes < 0 ? 'It has no limit, so its disk fills up if replication stops for long.' : `Beyond ${size(limitBytes)} the slot is lost and you must start over.`;
  const freeWorkers = Number(settings['max_logical_replication_workers']) - workers;
  const count = job.source.databases.length;
  const grant = major >= 16 ? `GRANT pg_create_subscription TO ${userOf(job)};` : 'Before version 16, only a superuser may create a subscription.';
  const raise = `ALTER SYSTEM SET max_logical_replication_workers = ${workers + count}; Then restart the source.`;
  const standbys = settings['synchronous_standby_names'] ?? '';
  return [
    noneOf('long-transactions', 'red', 'Transactions that are prepared, or have been writing for 5 minutes, and delay replication', transactions.map(described), endTransactions(transactions)),
    check('wal-retention', limitBytes < 0 || limitBytes < 2 * walBytes ? 'amber' : 'green',
      `The source keeps its WAL during the copy, about ${size(walBytes)} at the current rate. ${retention}`,
      `If its disk has room, and no slot in pg_replication_slots lags by more (it would be lost): ` +
        `ALTER SYSTEM SET max_slot_wal_keep_size = '${Math.ceil(Math.max(4 * walBytes, 10_240 * MIB) / MIB)}MB'; SELECT pg_reload_conf();`),
    check('way-back', maySubscribe && freeWorkers >= count ? 'green' : 'amber', `For a roll-back the source subscribes to ${job.target.machine.address}:${job.target.port}. The user may ${maySubscribe ? '' : 'not '}create subscriptions, and ${freeWorkers} apply workers are free, of ${count} needed.`, `${maySubscribe ? raise : grant} Or cut over with --one-way, which skips reverse replication.`),
    check('synchronous-standbys', standbys.includes('*') ? 'amber' : 'green', `The source's synchronous_standby_names is '${standbys}'.`, "Name its standbys: with *, the source's commits may wait for the cluster."),
  ];
};

const FORMAT = {
  platform: z.string().nullable(), layout: z.record(z.string(), z.unknown()), hasChecksums: z.boolean(), bytes: z.number().nullable(), libraries: z.array(z.string()).nullable(), tablespaces: z.array(z.string()), roles: z.array(z.string()),
};
/** The platform is the processor and the kernel, without the vendor. The libraries are hidden from users who may not read all settings. */
const FORMAT_QUERY = `
  select regexp_replace(substring(version() from ' on ([^ ,]+)'), '-(pc|unknown|redhat|suse)-', '-') as platform, to_jsonb(control) - 'data_page_checksum_version' as layout, data_page_checksum_version > 0 as "hasChecksums",
    (select sum(pg_database_size(oid)) from pg_database where pg_has_role('pg_read_all_stats', 'usage')) as bytes,
    (select regexp_split_to_array(string_agg(setting, ','), '[ ,"]+') from (select setting from pg_settings where name = 'shared_preload_libraries'
       union all select split_part(setting, '=', 2) from pg_db_role_setting, unnest(setconfig) as setting where setting ~ '^\\w+_preload_libraries=') as lists having pg_has_role('pg_read_all_settings', 'usage')) as libraries,
    array(select spcname from pg_tablespace where spcname !~ '^pg_') as tablespaces, array(select rolname from pg_roles where rolname !~ '^pg_') as roles
  from pg_control_init() as control`;

/** Whether the source's files are right on the node. Also returns their size. */
const baseCopyChecks = async ({ flavour }: Server, job: Job, source: Link, target: Link, databases: readonly Database[]): Promise<{ bytes: number; checks: Precheck[] }> => {
  const [theirs, ours, isReserved] = [await source.row(FORMAT_QUERY, FORMAT), await target.row(FORMAT_QUERY, FORMAT), await reservedRoles(job, target)];
  const failureOf = (sql: string): Promise<string | undefined> =>
    target.run(sql).then(() => undefined, (error: unknown) => {
      if (!(error instanceof SideFailed) || error.sqlState === '') throw error;
      return error.reason;
    });
  const physical = quoteLiteral(sourceConninfo(job, 'replication', { password: job.source.password, replication: 'true' }));
  const refusal = await failureOf(`create function pg_temp.try(text) returns text language c strict as '$libdir/dblink', 'dblink_connect'; select pg_temp.try(${physical})`);
  const locales: string[] = [];
  for (const [at, entry] of [...new Set(listed(databases, 'locales'))].entries()) {
    const [provider, locale, version] = z.tuple([z.enum(['b', 'c', 'i']), z.string(), z.string().nullable()]).parse(JSON.parse(entry));
    const isMissing = await failureOf(`create collation pg_temp.probe_${at} (provider = ${{ b: 'builtin', c: 'libc', i: 'icu' }[provider]}, locale = ${quoteLiteral(locale)})`);
    const [here = 'none'] = await target.texts(`select collversion from pg_collation where collname = 'probe_${at}' and collnamespace = pg_my_temp_schema() and collversion is not null`);
    if (isMissing !== undefined || (version ?? here) !== here) locales.push(`${locale} (${isMissing === undefined ? `version ${version}, and ${here} on the node` : 'not installed'})`);
  }
  const [timescale] = await target.texts(`select 'timescaledb ' || default_version from pg_available_extensions where name = 'timescaledb'`);
  const libraries = [...(theirs.libraries ?? []).filter((name) => name !== '' && !flavour.preloaded.includes(name)), ...listed(databases, 'extensions').filter((name) => name.startsWith('timescaledb ') && name !== timescale)];
  const [one, other] = [{ platform: theirs.platform, ...theirs.layout }, { platform: ours.platform, ...ours.layout }] as [Record<string, unknown>, Record<string, unknown>];
  const differing = Object.keys(other).flatMap((key) => (one[key] === other[key] ? [] : `${key} (${JSON.stringify(one[key])}, and ${JSON.stringify(other[key])} on the node)`));
  const hbaLine = `host replication ${userOf(job)} ${job.target.machine.address}/32 scram-sha-256`;
  const dropTablespaces = statementsOf([['', theirs.tablespaces.map((name) => `DROP TABLESPACE ${quoteIdentifier(name)};`)]]);
  const reserved = theirs.roles.filter(isReserved);
  const checks = [
    check('trusted-source', 'amber', "The source's files are copied to the nodes as is. Whoever controls the source can therefore run programs on the nodes.", `Accept this only if you would give the source's admins root there. ${USE_LIVE}`),
    check('physical-replication', redUnless(refusal === undefined), refusal === undefined ? 'The user may take a base backup.' : `A connection for physical replication fails: ${refusal}`, `On a managed service, use --method live. Otherwise add this line to the source's pg_hba.conf and reload: ${hbaLine}`),
    noneOf('architecture', 'red', "Properties of the source's platform and file format that differ from the node's", differing, `Use nodes of the source's platform. ${USE_LIVE}`),
    check('checksums', redUnless(theirs.hasChecksums), `The source has ${theirs.hasChecksums ? '' : 'no '}data checksums. Backup verification uses them.`, `Stop the source and run pg_checksums --enable. ${USE_LIVE}`),
    noneOf('collation-versions', 'red', 'Locales that the node lacks or has in another version, which would corrupt indexes', [...new Set(locales)], `Use nodes with the source's operating system and locales. ${USE_LIVE}`),
    noneOf('tablespaces', 'red', 'Tablespaces, which the cluster cannot have', theirs.tablespaces, `Move their tables, then run: ${dropTablespaces} ${USE_LIVE}`),
    theirs.libraries === null
      ? check('preloaded-libraries', 'red', 'The user may not read which libraries the source preloads.', `GRANT pg_read_all_settings TO ${userOf(job)};`)
      : noneOf('preloaded-libraries', 'red', 'Libraries that the source preloads, and the cluster does not or has in another version', libraries, `Remove them from the source's shared_preload_libraries, and from the settings of its roles and databases. ${USE_LIVE}`),
    noneOf('reserved-roles', 'red', 'Roles whose names are reserved in the cluster', reserved, `${renameRoles(reserved)} ${USE_LIVE}`),
  ];
  return { bytes: theirs.bytes ?? 0, checks };
};

const serverChecks = (job: Job, { mayEndSessions, unfenced }: ServerFacts, databases: readonly Database[]): Precheck[] => {
  const names = databases.map(({ name }) => databaseOn(job, 'target', name));
  const unfit = names.filter((name, at) => /^template[01]$/.test(name) || names.indexOf(name) !== at);
  const foreign = databases.filter(({ isOwner }) => !isOwner);
  const lacking = [...foreign.map(({ name }) => `the rights of the owner of ${name}`), ...(mayEndSessions ? [] : ['pg_signal_backend and pg_read_all_stats'])];
  const shown = databases.map(({ name }, at) => (name === names[at] ? name : `${name} (as ${names[at]})`)).join(', ');
  return [
    check('databases', redUnless(names.length > 0 && unfit.length === 0), `Databases to migrate: ${shown || 'none'}.`, 'Name at least one database, and no template. The database postgres becomes app, so only one of these two can be migrated.', unfit),
    noneOf('fence-privileges', 'red', 'Privileges the user lacks to fence the source at the cut-over', lacking, `GRANT ${[...new Set(foreign.map(({ owner }) => quoteIdentifier(owner))), 'pg_signal_backend', 'pg_read_all_stats'].join(', ')} TO ${userOf(job)};`),
    noneOf('fence', 'amber', "Connected users that the fence cannot keep out, because they are superusers or have the migration's user's rights", unfenced, 'Stop these clients before the cut-over, and give the migration a user of its own.'),
    noneOf('read-only', 'amber', 'Databases that are read-only or closed, and that a cut-over opens on the side that then takes writes', databases.flatMap(({ name, isClosed }) => (isClosed ? name : [])), 'If they are to stay read-only, set default_transaction_read_only again after the cut-over.'),
    noneOf('locale', 'amber', "Databases whose locale the cluster's machine lacks, so that text will sort a little differently", databases.flatMap(({ name, locale }) => (locale.isSame ? [] : `${name}: ${locale.wanted}`)), "Install the locale on the cluster's machines before you deploy, or accept the closest ICU locale."),
  ];
};

const roleChecks = async (job: Job, source: Link, target: Link, databases: readonly Database[]): Promise<Precheck[]> => {
  const [isReserved, verifiers] = [await reservedRoles(job, target), await verifiersOf(source)];
  const existing = await target.texts(`select rolname from pg_roles where shobj_description(oid, 'pg_authid') is distinct from 'Copied by the migration ${job.id}.'`);
  const roles = await source.rows(
    `select rolname as name, rolcanlogin as "canLogin", rolname <> session_user and (rolsuper or rolreplication or rolbypassrls or rolcreaterole or rolcreatedb
       or exists (select from pg_auth_members where member = r.oid and pg_get_userbyid(roleid) ~ '^pg_' and pg_get_userbyid(roleid) <> all(${textArray(HARMLESS_ROLES)}))) as "isSpecial"
     from pg_roles r where rolname !~ '^pg_' order by 1`,
    { name: NAME, canLogin: z.boolean(), isSpecial: z.boolean() },
  );
  const copied = roles.filter(({ name }) => !isReserved(name) && !existing.includes(name));
  const owners = [...new Set(listed(databases, 'owners'))].filter((name) => isReserved(name) && name !== 'pg_database_owner');
  const lost = await lostByRoles(source, copied.map(({ name }) => name), [job.credentials.application.user]);
  return [
    noneOf('role-details', 'amber', 'Comments, memberships and privileges on parameters that roles lose', lost, 'Grant them after the copy.'),
    noneOf('reserved-owners', 'red', 'Owners of objects whose names are reserved in the cluster', owners, `Move their objects to another role with REASSIGN OWNED. ${renameRoles(owners)}`.trim()),
    noneOf('own-roles', 'amber', "Roles that already exist in the cluster and keep the cluster's passwords, limits and rights", roles.flatMap((role) => (copied.includes(role) ? [] : role.name)), "After the cut-over, give their clients the cluster's credentials."),
    noneOf('role-rights', 'amber', 'Roles that are carried over without attributes such as SUPERUSER, CREATEDB or BYPASSRLS', copied.flatMap(({ name, isSpecial }) => (isSpecial ? name : [])), 'Use the administrator for tasks that need them.'),
    noneOf('passwords', 'amber', 'Roles whose password cannot be read or is not SCRAM, and that cannot log in to the cluster', copied.flatMap(({ name, canLogin }) => (canLogin && !verifiers.has(name) ? name : [])), `GRANT pg_read_all_data TO ${userOf(job)}; Or, after the copy, set them as the administrator with \\password in psql.`),
  ];
};

const targetChecks = async (server: Server, job: Job, target: Link, databases: readonly Database[], source: { sizeBytes: number; system: string | null }): Promise<Precheck[]> => {
  const nodes = [job.target, ...job.replicas];
  const [metrics, dump, used, { system, ownBytes, collations }, inBuild] = await Promise.all([
    Promise.all(nodes.map(({ machine }) => machine.metrics())),
    job.target.machine.run({ argv: [await server.program(job.target, 'pg_restore'), '--version'], timeoutMs: TOOL_TIMEOUT_MS }),
    databasesInUse(job, target),
    target.row(
      `select ${SYSTEM} as system, array(select collname from pg_collation) as collations, (select coalesce(sum(pg_database_size(setdatabase)), 0) from pg_db_role_setting where 'holdfast.migration=${job.id}' = any(setconfig)) as "ownBytes"`,
      { system: z.string(), collations: z.array(z.string()), ownBytes: z.number() },
    ),
    target.rows(
      `select name, version, trusted or not superuser as "isTrusted" from pg_available_extension_versions v join pg_available_extensions using (name) where version = default_version`,
      { name: z.string(), version: z.string(), isTrusted: z.boolean() },
    ),
  ]);
  const added = Object.entries(await creatableOn(job.target.machine)).map(([name, version]) => ({ name, version, isTrusted: true }));
  const offered = [...added, ...inBuild];
  const extensions = [...new Set(listed(databases, 'extensions'))].flatMap((extension) => {
    const [name = '', version = ''] = extension.split(' ');
    const ours = offered.find((each) => each.name === name);
    if (!ours || (name === 'timescaledb' && !server.flavour.extensions.includes(name))) return `${extension} (not installed)`;
    if (!ours.isTrusted && ![...UNTRUSTED_EXTENSIONS, ...server.flavour.extensions].includes(name)) return `${extension} (only for superusers)`;
    return version.localeCompare(ours.version, 'en', { numeric: true }) > 0 ? `${extension} (the cluster has ${ours.version})` : [];
  });
  const updated = [...new Set(listed(databases, 'extensions'))].flatMap((extension) => {
    const ours = offered.find(({ name }) => extension.startsWith(`${name} `));
    return ours === undefined || extension === `${ours.name} ${ours.version}` ? [] : `${extension} (${ours.version})`;
  });
  const neededBytes = ROOM_FACTOR * source.sizeBytes - ownBytes;
  const freeBytes = metrics.map(({ diskFreeBytes }) => diskFreeBytes);
  const tools = Number(/\d+/.exec(dump.stdout)?.[0]);
  return [
    check('same-server', redUnless(system !== source.system), `The source has the system identifier ${source.system ?? '(hidden)'}, and the cluster ${system}.`, 'Migrate into a cluster that is neither the source nor a copy of it.'),
    noneOf('extensions', 'red', 'Extensions that cannot be created in the cluster', extensions, addExtensions(extensions, job.target.engineVersion) + dropExtensions(databases, extensions)),
    check('extension-versions', 'green', `Extensions that a logical copy creates in another version: ${inWords(updated) || 'none'}.`, ''),
    noneOf('collations', 'red', "Collations of columns that the cluster's machine lacks", [...new Set(listed(databases, 'collations'))].filter((name) => !collations.includes(name)), "Install their locales on the cluster's machines before you deploy, or give the columns other collations."),
    check('disk-space', redUnless(Math.min(...freeBytes) >= neededBytes), `The source has ${size(source.sizeBytes)}. Each node needs ${size(Math.max(neededBytes, 0))}, and the fullest has ${size(Math.min(...freeBytes))} free.`, 'Use larger machines, or exclude tables.', nodes.flatMap(({ name }, at) => ((freeBytes[at] ?? 0) < neededBytes ? name : []))),
    noneOf('empty-target', 'red', 'Cluster databases that already have data', used, 'Migrate into a new cluster.'),
    check('client-programs', redUnless(tools === majorOf(job.target.engineVersion)), `${job.target.name} has pg_dump and pg_restore of version ${tools}.`, `They must match the cluster's version. Use a cluster of version ${OLDEST_LIVE_TARGET} or newer.`),
  ];
};

// What keeps a cluster from a live upgrade.
import { z } from 'zod';
import type { Precheck, UpgradeFindings } from '@holdfast/domain';
import { bytesInWords } from '@holdfast/domain';
import { creatableOn } from '../extensions/overlay.js';
import { warnOfLoadedFunctions } from '../loaded-functions.js';
import { belongsToExtension, FUNCTIONS, relations } from '../migration/catalog.js';
import { check, noneOf } from '../migration/checks.js';
import { onSource, SideFailed, sourceConninfo, withLink } from '../migration/links.js';
import { objectChecks } from '../migration/object-checks.js';
import { localeFor } from '../migration/target.js';
import type { Server } from '../server.js';
import { isGarbled, TAKES_CONNECTIONS } from '../sql.js';
import { tryUpgrade } from '../trial/index.js';
import { checkSearchPaths } from '../trial/routines.js';
import { keptByUsers, LARGE_KEPT, TIED_TO_KEPT, unconvertedExtensions } from './extension-checks.js';
import { inDatabase, type Upgrade, withServers } from './job.js';
import { USER_DATABASES } from './state.js';

/** The roles that give no way out of the server, not even through their memberships. */
export const ORDINARY_ROLES = `
  select oid from pg_roles r where rolname !~ '^holdfast_' and not exists (
    select from pg_roles s where (s.rolsuper or s.rolreplication or s.rolname ~ '^pg_.*_server_') and pg_has_role(r.oid, s.oid, 'member'))`;

const orOffline = (fix: string): string => `${fix}, or upgrade with --offline.`;

type ObjectRule = readonly [id: string, level: 'red' | 'amber', found: string, fix: string, sql: string];

const objectRules = (job: Upgrade): ObjectRule[] => {
  const shared = (id: string): string => z.string().parse(objectChecks(job, 'live').find((each) => each.id === id)?.sql);
  return [
    ['replica-identity', 'red', 'Tables without a usable key', 'Give each a primary key or REPLICA IDENTITY FULL', shared('replica-identity')],
    ['unlogged-tables', 'red', 'Unlogged tables, whose changes are not replicated', 'Run ALTER TABLE … SET LOGGED', shared('unlogged-tables')],
    [
      'large-objects',
      'red',
      'Databases with large objects, which are not replicated',
      'Move them into bytea columns',
      `select 'pg_largeobject' from pg_largeobject_metadata limit 1`,
    ],
    [
      'hypertables',
      'red',
      'Hypertables, whose new chunks are not replicated',
      'Convert them to ordinary tables',
      relations(`(c.oid in (select tgrelid from pg_trigger where tgname = 'ts_insert_blocker') or c.oid in (
        select inhparent from pg_inherits join pg_class k on k.oid = inhrelid where k.relnamespace = to_regnamespace('_timescaledb_internal')))`),
    ],
    [
      'columnar-tables',
      'red',
      'Tables with another access method than heap',
      'Convert them to ordinary tables',
      relations(`relkind = 'r' and relam <> (select oid from pg_am where amname = 'heap')`),
    ],
    ['hash-partitions', 'red', 'Tables that are partitioned by the hash of an enum', 'Partition them by list', shared('hash-partitions')],
    ['lock-table', 'amber', 'Databases whose copy could use up the server’s locks', 'Set that with ./holdfast clusters configure', shared('lock-table')],
    ['triggers', 'red', 'Triggers that also fire on replicated changes', 'Run ALTER TABLE … ENABLE TRIGGER for each', shared('triggers')],
    [
      'superuser-objects',
      'red',
      'Objects that only a superuser can restore',
      'Drop them',
      `${shared('superuser-objects')}
       union all ${relations(`relkind not in ('i', 'I') and not ${belongsToExtension('pg_type', 'reltype')} and relowner not in (${ORDINARY_ROLES})`)}
       union all ${keptByUsers(`relowner not in (${ORDINARY_ROLES})`)}
       union all select p.oid::regprocedure::text from ${FUNCTIONS} and proowner not in (${ORDINARY_ROLES})
       union all select 'event trigger ' || evtname from pg_event_trigger e
         where evtname !~ '${job.id}' and not ${belongsToExtension('pg_event_trigger', 'e.oid')}`,
    ],
    [
      'owner-privileges',
      'red',
      'Tables whose owner may not read them, or repeat the writes of others',
      'Grant each owner all privileges on its table',
      `${relations(`relkind = 'r' and exists (
        select from (select 'SELECT' union select privilege_type from aclexplode(nullif(relacl, '{}'))) as used(privilege)
        where privilege in ('SELECT', 'INSERT', 'UPDATE', 'DELETE', 'TRUNCATE') and not has_table_privilege(relowner, c.oid, privilege))`)}
       union all ${keptByUsers(`relkind = 'r' and false in (select has_table_privilege(relowner, c.oid, unnest('{SELECT,INSERT,DELETE}'::text[])))`)}`,
    ],
    ['extension-tables', 'red', 'Triggers on the tables of extensions, and foreign keys to them', 'Drop them until the upgrade is finished', TIED_TO_KEPT],
    ['large-extension-tables', 'amber', 'Large tables of extensions, which are copied while writes pause', 'Delete rows from them', LARGE_KEPT],
    [
      'truncate',
      'amber',
      'Tables whose TRUNCATE would stop replication, because a partitioned table refers to them',
      'Use DELETE until the upgrade is finished',
      shared('truncate'),
    ],
    [
      'invalid-indexes',
      'amber',
      'Invalid indexes, which are left out',
      'Rebuild or drop them',
      relations('c.oid in (select indexrelid from pg_index where not indisvalid)'),
    ],
  ];
};

const serverRules = ({ id }: Upgrade): ObjectRule[] => [
  ['prepared-transactions', 'red', 'Prepared transactions', 'Commit them or roll them back', 'select gid from pg_prepared_xacts'],
  ['subscriptions', 'red', 'Subscriptions, which would lose their position', 'Drop them', `select subname from pg_subscription where subname !~ '${id}'`],
  [
    'logical-slots',
    'red',
    'Logical replication slots, which would be lost',
    'Drop them',
    `select slot_name from pg_replication_slots where slot_type = 'logical' and slot_name !~ '${id}'`,
  ],
  [
    'superusers',
    'red',
    'Other superusers, whom the fence would not stop',
    'Take away their login',
    `select rolname from pg_roles where rolsuper and rolcanlogin and rolname <> session_user and rolname !~ '${id}'`,
  ],
];

/** Each database needs an apply worker, and two slots during a switch. */
const lowLimits = (databases: number, replicas: number): string => `
  select format('%s=%s', name, needed) from pg_settings join (values ('max_logical_replication_workers', ${databases}),
    ('max_active_replication_origins', ${databases}), ('max_worker_processes', ${databases + 2}),
    ('max_replication_slots', ${2 * databases + replicas + 2}), ('max_wal_senders', ${databases + replicas + 3})) as needs(name, needed) using (name)
  where case when vartype = 'integer' then setting::int < needed end
  union all select 'wal_level=logical' where current_setting('wal_level') <> 'logical'`;

const SET_PARAMETERS = orOffline('Set them with ./holdfast clusters configure');

export const checkOld = (job: Upgrade, replicas: number): Promise<UpgradeFindings> =>
  inDatabase(job, 'source', 'postgres', async (server) => {
    const databases = await server.rows(`select datname as name, ${TAKES_CONNECTIONS} as "isOpen", pg_database_size(oid) as bytes from ${USER_DATABASES}`, {
      name: z.string(),
      isOpen: z.boolean(),
      bytes: z.number(),
    });
    const closed = databases.flatMap(({ name, isOpen }) => (isOpen && !isGarbled(name) ? [] : name));
    const found = new Map(objectRules(job).map((rule) => [rule, [] as string[]]));
    for (const { name } of databases.filter((each) => !closed.includes(each.name))) {
      await inDatabase(job, 'source', name, async (link) => {
        for (const [rule, objects] of found) found.set(rule, objects.concat((await link.texts(rule[4])).map((object) => `${name}: ${object}`)));
      });
    }
    for (const rule of serverRules(job)) found.set(rule, await server.texts(rule[4]));
    const strays: string[] = [];
    for (const name of ['postgres', 'template1']) {
      const sql = `${relations(`relname !~ '^holdfast_'`)} union all select p.oid::regprocedure::text from ${FUNCTIONS}`;
      strays.push(...(await inDatabase(job, 'source', name, (link) => link.texts(sql))).map((object) => `${name}: ${object}`));
    }
    const [bound] = await server.texts(`select pg_size_bytes(current_setting('max_slot_wal_keep_size'))::text`);
    const checks = [
      ...[...found].map(([[id, level, what, fix], objects]) => noneOf(id, level, what, objects, id === 'prepared-transactions' ? `${fix}.` : orOffline(fix))),
      await checkSearchPaths(job.sourceNode, job.credentials.superuser, 'replication'),
      noneOf('closed-databases', 'red', 'Databases that take no connections', closed, 'Allow connections to them, or drop them.'),
      noneOf('system-databases', 'red', 'Objects in postgres and template1', strays, orOffline('Move them to another database')),
      noneOf('replication-settings', 'red', 'Settings that replication needs', await server.texts(lowLimits(databases.length, replicas)), SET_PARAMETERS),
      bound === '-1'
        ? check('retained-wal', 'amber', 'WAL for the other side is retained until the disk is full.', 'Set max_slot_wal_keep_size.')
        : check('retained-wal', 'green', `The upgrade fails if more than ${bytesInWords(Number(bound))} of WAL is written while one database is copied.`, ''),
    ];
    return { checks, sizeBytes: databases.reduce((sum, { bytes }) => sum + bytes, 0) };
  });

const asSuperuser = (job: Upgrade): Upgrade => ({ ...job, source: { ...job.source, ...job.credentials.superuser } });

const checkConnection = async (job: Upgrade): Promise<Precheck> => {
  const { host, port } = job.source;
  try {
    await withLink(onSource(asSuperuser(job), 'postgres'), (link) => link.texts('select 1'));
    return check('connection', 'green', `The new primary reaches the old one at ${host}:${port}.`, '');
  } catch (error) {
    if (!(error instanceof SideFailed) || error.side !== 'source') throw error;
    return check('connection', 'red', `The new primary cannot reach the old one: ${error.reason}`, orOffline(`Let it connect to ${host}:${port}`));
  }
};

export const checkNew = async (server: Server, job: Upgrade): Promise<Precheck[]> => {
  const { sourceNode: old, target: node, credentials, signal } = job;
  const checks = await checkEquipment(job);
  if (checks.some(({ level }) => level === 'red')) return checks;
  const conninfoOf = (database: string): string => sourceConninfo(asSuperuser(job), database, {}, ['role=none']);
  const fresh = { node, env: { PGPASSWORD: credentials.superuser.password }, conninfoOf };
  const warn = (text: string): void => job.log({ side: 'target', level: 'warning', text });
  const functions = await warnOfLoadedFunctions(old, credentials.superuser, 'rows');
  if (functions !== undefined) warn(functions);
  return [...checks, ...(await tryUpgrade(server, { method: 'live', old, fresh, credentials, signal }, warn))];
};

const checkEquipment = (job: Upgrade): Promise<Precheck[]> =>
  withServers(job, 'source', async ({ writer, reader }) => {
    const databases = await writer.texts(`select datname from ${USER_DATABASES}`);
    const added = await creatableOn(job.target.machine);
    const available = [...Object.keys(added), ...(await reader.texts('select name from pg_available_extensions'))];
    const [extensions, unconverted, locales] = [[] as string[], [] as string[], [] as string[]];
    for (const name of databases) {
      await inDatabase(job, 'source', name, async (source) => {
        for (const used of await source.texts('select extname from pg_extension')) if (!available.includes(used)) extensions.push(`${name}: ${used}`);
        unconverted.push(...(await unconvertedExtensions(source, added)).map((extension) => `${name}: ${extension}`));
        const { isSame, wanted } = await localeFor(job, source, reader);
        if (!isSame) locales.push(`${name}: ${wanted}`);
      });
    }
    const known = await reader.texts('select name from pg_settings');
    const used = await writer.texts(`select split_part(unnest(setconfig), '=', 1) from pg_db_role_setting intersect select name from pg_settings`);
    const removed = used.filter((name) => !name.includes('.') && !known.includes(name));
    const low = await reader.texts(lowLimits(databases.length, job.replicas.length));
    return [
      await checkConnection(job),
      noneOf('extensions', 'red', 'Extensions that the new version lacks', extensions, 'Drop them, or choose a version that has them.'),
      noneOf(
        'extension-data',
        'red',
        'Extensions whose data does not fit their new major version',
        unconverted,
        orOffline('Update them first, or empty their tables and VACUUM them'),
      ),
      noneOf('locales', 'red', 'Locales that the new machines lack', locales, orOffline('Install them there')),
      noneOf('removed-settings', 'amber', 'Settings of roles and databases that the new version lacks', removed, 'Reset them.'),
      noneOf('new-replication-settings', 'red', 'Settings that replication needs on the new nodes', low, SET_PARAMETERS),
    ];
  });

// The prechecks that look for objects in each database of the source. All are asked in one query.
import type { MigrationMethod } from '@holdfast/domain';
import { belongsToExtension, FUNCTIONS, isExcluded, IS_USER_SCHEMA, LACKS_IDENTITY, PLAIN_NAME, QUOTED_NAME, RELATIONS, relations, replicatedTables } from './catalog.js';
import type { Job } from './links.js';

export interface ObjectCheck {
  readonly id: string;
  readonly level: 'amber' | 'red';
  /** Absent if it concerns all. */
  readonly methods?: readonly MigrationMethod[];
  /** Lists the objects that fail the check. */
  readonly sql: string;
  /** What they are. Their number follows. */
  readonly found: string;
  /** Sentences only. The statements follow them. */
  readonly fix: string;
  /** Lists what the statements are about, quoted, if that is not the objects themselves. */
  readonly subjects?: string;
  /** @param subject one of the subjects, or else of the objects @param user the migration's user, quoted */
  readonly statement?: (subject: string, user: string) => string;
}

/** Objects of initdb have lower IDs. */
const addedTo = (catalog: string, kind: string, name: string, condition = 'true'): string =>
  `select '${kind} ' || ${name} from ${catalog} o where o.oid >= 16384 and not ${belongsToExtension(catalog, 'o.oid')} and ${condition}`;
const isInternal = (catalog: string): string => `exists (select from pg_depend where classid = '${catalog}'::regclass and objid = o.oid and deptype = 'i')`;

const SUPERUSER_OBJECTS = [
  `select 'function ' || p.oid::regprocedure from ${FUNCTIONS} and (proleakproof or prokind <> 'a' and prolang in (select oid from pg_language where not lanpltrusted))`,
  addedTo('pg_opclass', 'operator class', 'opcname'),
  addedTo('pg_cast', 'cast from', 'castsource::regtype', `not ${isInternal('pg_cast')} and (castmethod = 'b' or castsource < 16384 and casttarget < 16384)`),
  addedTo('pg_am', 'access method', 'amname'),
  addedTo('pg_language', 'language', 'lanname'),
  addedTo('pg_foreign_data_wrapper', 'foreign-data wrapper', 'fdwname'),
  addedTo('pg_ts_parser', 'text search parser', 'prsname'),
  addedTo('pg_ts_template', 'text search template', 'tmplname'),
].join(' union all ');

const NEVER_CARRIED = [
  addedTo('pg_event_trigger', 'event trigger', 'evtname'),
  `select 'publication ' || pubname from pg_publication where pubname !~ '^holdfast_migration_'`,
  `select 'subscription ' || subname from pg_subscription join pg_database d on d.oid = subdbid where datname = current_database() and subname !~ '^holdfast_migration_'`,
  `select 'replication slot ' || slot_name from pg_replication_slots where database = current_database() and slot_name !~ '^holdfast_migration_'`,
  `select 'the mark as a template' from pg_database where datname = current_database() and datistemplate and datname !~ '^template[01]$'`,
].join(' union all ');

/** The role that initdb has created becomes Holdfast's superuser. */
const LOST_BY_BASE_COPY = `${NEVER_CARRIED}
  union all select distinct 'default privileges of ' || defaclrole::regrole from pg_default_acl where defaclrole = 10`;

/** The objects of pg_catalog whose privileges are not those of initdb. */
const changedPrivileges = (catalog: string, prefix: string, type: string): string => `
  select 'privileges on ' || o.oid::${type} from ${catalog} o left join pg_init_privs on (classoid, objoid, objsubid) = (o.tableoid, o.oid, 0)
  where o.oid < 16384 and ${prefix}namespace = 'pg_catalog'::regnamespace and ${prefix}acl is not null
    and (select not (${prefix}acl @> initial and ${prefix}acl <@ initial)
         from coalesce(initprivs, acldefault('${prefix === 'pro' ? 'f' : 'r'}', ${prefix}owner)) as initial)`;

/** A base copy has the others. */
const NOT_CARRIED = [
  NEVER_CARRIED,
  `select 'connection limit ' || datconnlimit from pg_database where datname = current_database() and datconnlimit >= 0`,
  changedPrivileges('pg_proc', 'pro', 'regprocedure'),
  changedPrivileges('pg_class', 'rel', 'regclass'),
  `select 'user mapping for ' || usename || ' on ' || srvname from pg_user_mappings`,
  `select 'tablespace ' || spcname from pg_tablespace where oid in (select reltablespace from pg_class where not relisshared)`,
  `select 'security label of ' || objname from pg_seclabels`,
  `select 'privileges on ' || ${QUOTED_NAME} from ${RELATIONS} and exists (select from aclexplode(relacl) where grantor <> relowner)`,
].join(' union all ');

/** The owners whose privileges the user lacks. Nobody can be granted pg_database_owner, so the database's owner stands in for it. */
const rolesAmong = (owners: string): string => `
  select distinct quote_ident(pg_get_userbyid(case owner when to_regrole('pg_database_owner')::oid then datdba else owner end))
  from (${owners}) as owners(owner), pg_database where datname = current_database() and not pg_has_role(owner, 'usage')`;
const JOIN_OWNERS = {
  fix: 'Grant the user the roles that own them. It gets all privileges of those roles.',
  statement: (owner: string, user: string): string => `GRANT ${owner} TO ${user};`,
};

const REPLICA_TRIGGERS = `pg_trigger where tgenabled in ('A', 'R') and tgrelid in (select c.oid from ${RELATIONS})`;
const IS_INVALID_INDEX = 'c.oid in (select indexrelid from pg_index where not indisvalid)';
const UNVALIDATED = `pg_constraint where not convalidated and conrelid in (select c.oid from ${RELATIONS})`;

/** The hash is that of the value's object ID, which differs between servers. Domains, arrays and composite types are unfolded. */
const HASHES_ENUM = `c.oid in (select partrelid from pg_partitioned_table where partstrat = 'h' and (
  exists (select from pg_opclass where oid = any(partclass) and opcintype = 'anyenum'::regtype) or exists (
    with recursive parts(type) as (
      select atttypid from pg_attribute where attrelid = partrelid and attnum = any(partattrs) union
      select unnest(array(select atttypid from pg_attribute where attrelid = typrelid) || typbasetype || typelem) from parts join pg_type on oid = type)
    select from parts join pg_type on oid = type where typtype = 'e')))`;

/** Publishing and dumping lock every table in one transaction. The advice leaves half of the locks to clients. */
const LACKING_LOCKS = `
  select format('%s tables need max_locks_per_transaction=%s', tables, 2 * tables / processes + 1)
  from (select count(*) as tables from ${RELATIONS} and relkind in ('r', 'p')) as counted, (select sum(setting::int) as processes from pg_settings
    where name in ('max_connections', 'max_prepared_transactions', 'max_worker_processes', 'max_wal_senders', 'autovacuum_max_workers')) as limits
  where tables > processes * current_setting('max_locks_per_transaction')::int`;

const REPLICATING = ['live', 'fast'] as const;

export const objectChecks = (job: Job, method: MigrationMethod | undefined): ObjectCheck[] => [...blockingChecks(job, method), ...warningChecks(job, method)];

/** Of a partitioned table. */
const MAY_HAVE_ROWS = `exists (select from pg_inherits join pg_class part on part.oid = inhrelid
  where inhparent = c.oid and (part.relkind <> 'r' or pg_relation_size(part.oid) > 0))`;

const blockingChecks = (job: Job, method: MigrationMethod | undefined): ObjectCheck[] => [
  {
    id: 'read-privileges', level: 'red', found: 'Tables, sequences and large objects that the user cannot read',
    sql: `${relations(`case when relkind in ('r', 'p', 'S') then not (has_schema_privilege(n.oid, 'usage') and has_table_privilege(c.oid, 'select')) else false end`)}
      union all select 'large object ' || oid from pg_largeobject_metadata where not pg_has_role(lomowner, 'usage')`,
    subjects: rolesAmong(`select relowner from ${RELATIONS} and case when relkind in ('r', 'p', 'S') then not has_table_privilege(c.oid, 'select') end
      union select nspowner from ${RELATIONS} and relkind in ('r', 'p', 'S') and not has_schema_privilege(n.oid, 'usage')
      union select lomowner from pg_largeobject_metadata`),
    ...JOIN_OWNERS,
  },
  {
    id: 'ownership', level: 'red', methods: REPLICATING, found: "Tables that the user cannot publish, because it lacks their owner's privileges",
    sql: `select ${QUOTED_NAME} from ${replicatedTables(job)} and not pg_has_role(relowner, 'usage')`,
    subjects: rolesAmong(`select relowner from ${replicatedTables(job)}`),
    ...JOIN_OWNERS,
  },
  {
    id: 'replica-identity', level: 'red', methods: REPLICATING, found: 'Tables without a usable replica identity, whose UPDATE and DELETE would fail during the migration',
    sql: `select ${QUOTED_NAME} from ${replicatedTables(job)} and ${LACKS_IDENTITY}`,
    fix: 'Add a primary key, exclude the table, or use a full replica identity (slow for large tables; not for generated, json or geometric columns).',
    statement: (table) => `ALTER TABLE ${table} REPLICA IDENTITY FULL;`,
  },
  {
    id: 'hash-partitions', level: 'red', methods: ['live', 'offline'], found: 'Tables that are partitioned by the hash of an enum',
    // The first row of an empty table would stop replication.
    sql: relations(`${HASHES_ENUM} and not ${isExcluded(job)} and ${method === 'offline' ? MAY_HAVE_ROWS : 'true'}`),
    fix: 'Their rows would belong to other partitions in the cluster. Partition them by list, exclude them, or use the fast method.',
  },
  {
    id: 'row-security', level: 'red', found: 'Tables with rows that row security hides from the user',
    sql: relations(`relrowsecurity and row_security_active(c.oid)`),
    fix: 'Let the user bypass row security.',
    statement: (_, user) => `ALTER ROLE ${user} BYPASSRLS;`,
  },
  {
    id: 'superuser-objects', level: 'red', found: 'Objects that only a superuser can create', sql: SUPERUSER_OBJECTS,
    fix: 'Drop them on the source. Nothing from the source runs as a superuser in the cluster.',
  },
  {
    id: 'excluded-tables', level: 'red', found: 'Foreign keys that refer to an excluded table',
    sql: `select conname || ' of ' || conrelid::regclass from pg_constraint where contype = 'f' and ${isExcluded(job, 'confrelid')} and not ${isExcluded(job, 'conrelid')}`,
    fix: 'Exclude the referring tables too, or drop these foreign keys.',
  },
];

const warningChecks = (job: Job, method: MigrationMethod | undefined): ObjectCheck[] => [
  {
    id: 'unlogged-tables', level: 'amber', methods: REPLICATING, found: `Unlogged tables, which ${method === 'fast' ? 'arrive empty' : 'are copied once'} and get no later changes`,
    sql: relations(`relkind = 'r' and relpersistence = 'u' and not ${isExcluded(job)}`),
    fix: 'Make them logged if you need their changes. That rewrites each table, and blocks its reads and writes meanwhile.',
    statement: (table) => `ALTER TABLE ${table} SET LOGGED;`,
  },
  {
    id: 'lock-table', level: 'amber', found: 'Databases whose copy could use up the source’s locks', sql: LACKING_LOCKS,
    fix: 'Raise that setting on the source and in the cluster. Otherwise clients can get "out of shared memory".',
  },
  {
    id: 'large-objects', level: 'amber', methods: REPLICATING, found: 'Large objects, which are copied once and get no later changes',
    sql: 'select oid from pg_largeobject_metadata',
    fix: 'Do not create or change large objects during the migration, or migrate offline.',
  },
  {
    id: 'materialized-views', level: 'amber', found: `Materialized views, which are ${method === 'fast' ? 'copied once' : 'refreshed once, after the copy'}`, sql: relations(`relkind = 'm'`),
    fix: 'Refresh them in the cluster after the cut-over.',
    statement: (view) => `REFRESH MATERIALIZED VIEW ${view};`,
  },
  {
    id: 'not-carried', level: 'amber', found: 'Objects that are not carried over', sql: method === 'fast' ? LOST_BY_BASE_COPY : NOT_CARRIED,
    fix: "Create those that you need after the cut-over. Disable the source's subscriptions first: the fence does not stop them.",
  },
  {
    id: 'triggers', level: 'amber', methods: REPLICATING, found: 'Triggers that also fire on replicated changes, so they run on both sides',
    sql: `select format('%I on %s', tgname, tgrelid::regclass) from ${REPLICA_TRIGGERS}`,
    subjects: `select format('ALTER TABLE %s ENABLE TRIGGER %I;', tgrelid::regclass, tgname) from ${REPLICA_TRIGGERS}`,
    fix: 'Unless that is intended, make them fire only on local changes.',
    statement: (whole) => whole,
  },
  {
    id: 'truncate', level: 'amber', methods: REPLICATING,
    found: 'Tables whose TRUNCATE would stop replication, because a partitioned, unlogged or excluded table refers to them',
    sql: `select ${QUOTED_NAME} from ${replicatedTables(job)}
      and c.oid in (select confrelid from pg_constraint where contype = 'f' and conrelid not in (select c.oid from ${replicatedTables(job)}))`,
    fix: 'If you need to empty them during the migration, use DELETE instead of TRUNCATE.',
  },
  {
    id: 'invalid-objects', level: 'amber', methods: ['live', 'offline'], found: 'Invalid indexes, which are left out, and constraints that stay unvalidated',
    sql: `${relations(IS_INVALID_INDEX)} union all select conname || ' of ' || conrelid::regclass from ${UNVALIDATED}`,
    subjects: `select format('REINDEX INDEX CONCURRENTLY %s;', ${QUOTED_NAME}) from ${RELATIONS} and ${IS_INVALID_INDEX}
      union all select format('ALTER TABLE %s VALIDATE CONSTRAINT %I;', conrelid::regclass, conname) from ${UNVALIDATED}`,
    fix: 'Rebuild the indexes and validate the constraints.',
    statement: (whole) => whole,
  },
];

/** Lists that the prechecks compare with what the target has. */
export const inventory = (job: Job): Readonly<Record<'tables' | 'sequences' | 'owners' | 'collations' | 'extensions' | 'excludedBytes' | 'locales', string>> => ({
  tables: `select ${PLAIN_NAME} from ${RELATIONS} and relkind in ('r', 'p')`,
  sequences: relations(`relkind = 'S'`),
  owners: `select pg_get_userbyid(owner) from (
    select relowner from ${RELATIONS} union select proowner from ${FUNCTIONS} union select nspowner from pg_namespace n where ${IS_USER_SCHEMA} and nspname <> 'public') as owners(owner)`,
  collations: `select collname from pg_collation where collnamespace = 'pg_catalog'::regnamespace
    and oid in (select attcollation from pg_attribute where attrelid in (select c.oid from ${RELATIONS}))`,
  locales: `select json_build_array(collprovider, coalesce(j ->> 'colllocale', j ->> 'colliculocale', collcollate), j ->> 'collversion') from pg_collation c, to_jsonb(c) as j
    where collprovider <> 'd' and c.oid in (select attcollation from pg_attribute)
    union all select json_build_array(provider, locale, version) from pg_database d, to_jsonb(d) as j, lateral (values ('c', datcollate::text, null), ('c', datctype, null),
      (coalesce(j ->> 'datlocprovider', 'c'), coalesce(j ->> 'datlocale', j ->> 'daticulocale', datcollate), j ->> 'datcollversion')) as used(provider, locale, version)`,
  extensions: `select extname || ' ' || extversion from pg_extension`,
  excludedBytes: `select pg_total_relation_size(c.oid) from ${RELATIONS} and ${isExcluded(job)}`,
});

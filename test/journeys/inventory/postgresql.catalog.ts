// Queries of PostgreSQL's catalogues. Each returns a key and a value.

/** Holdfast's roles, schemas, slots and the like, and the roles that stand in for `app` and `admin` after a rotation. */
const INTERNAL = `'^(holdfast($|_)|(app|admin)_alt$)'`;
/** Objects from this id on were made after initdb. */
const FIRST_USER_OID = 16384;

const OF_NODE = [
  '.*_file|dynamic_library_path|extension_control_path|port|listen_addresses|cluster_name|primary_.*|recovery_.*|restore_command|archive_command|summarize_wal',
  'synchronous_standby_names|synchronized_standby_slots|sync_replication_slots|extension_destdir',
].join('|');
/** These follow the node's size, role or version, unless a user has set them. */
const DERIVED = [
  'shared_buffers|effective_cache_size|.*work_mem|autovacuum_max_workers|m(ax|in)_wal_size|max_parallel_.*|max_worker_processes',
  'max_slot_wal_keep_size|hot_standby_feedback|reserved_connections|wal_retrieve_retry_interval|wal_receiver_timeout',
].join('|');

/** The value in effect, or the file's where a setting of the superuser's role hides it. */
export const SERVER_SETTINGS = `
  select 'setting/server/' || name, coalesce(running.value, file.setting) || case when pending_restart then ' (restart pending)' else '' end
  from (select distinct on (1) lower(name) as name, setting, sourcefile from pg_file_settings order by 1, seqno desc) file
  full join (
    select lower(name) as name, current_setting(name) as value, pending_restart from pg_settings where source = 'configuration file' or pending_restart
  ) running using (name)
  where name !~ '^(${OF_NODE})$' and (name !~ '^(${DERIVED})$' or sourcefile like '%auto.conf')`;

/** The named columns of a row as JSON, without those that are null or that this version lacks. */
const columns = (row: string, names: string): string =>
  `(select jsonb_strip_nulls(jsonb_object_agg(key, value))::text from jsonb_each(to_jsonb(${row})) where key = any (string_to_array('${names}', ' ')))`;

const sorted = (array: string): string => `(select string_agg(item::text, ', ' order by item::text collate "C") from unnest(${array}) item)`;

/** One entry for each grantee of each (path, acl). From version 17 on, all privileges on a table include MAINTAIN. */
const rights = (lists: string): string => `
  select 'right/' || path || '/' || who,
    regexp_replace(string_agg(distinct privilege, ' ' order by privilege), '^DELETE INSERT (MAINTAIN )?REFERENCES SELECT TRIGGER TRUNCATE UPDATE$', 'ALL')
  from (${lists}) lists (path, acl), aclexplode(nullif(acl, '{}')),
    concat(case grantee when 0 then 'public' else pg_get_userbyid(grantee) end) who,
    concat(privilege_type, case when is_grantable then '*' end) privilege
  where who !~ ${INTERNAL} group by path, who`;

/** Null where they differ from the built-in ones only by a grant to Holdfast's own accounts. */
const DEFAULT_RIGHTS = `nullif(
  array(select item from unnest(defaclacl) item where item::text !~ '^holdfast'),
  acldefault(translate(defaclobjtype::text, 'S', 's')::"char", defaclrole))`;

const USER_DATABASES = `pg_database d where datname not in ('postgres', 'template0', 'template1')`;

export const OF_CLUSTER: readonly string[] = [
  `select 'account/' || rolname || '/attributes',
     concat_ws(' ', ${columns('r', 'rolsuper rolinherit rolcreaterole rolcreatedb rolcanlogin rolreplication rolbypassrls rolconnlimit rolvaliduntil')},
       shobj_description(oid, 'pg_authid'))
   from pg_roles r where rolname !~ '^pg_' and rolname !~ ${INTERNAL}`,
  // Holdfast gives the administrator these two roles on the versions that have them.
  `select 'right/member/' || m.rolname || '/' || r.rolname,
     format('admin=%s inherit=%s set=%s', bool_or(admin_option), bool_or(coalesce((to_jsonb(a) -> 'inherit_option')::bool, m.rolinherit)),
       bool_or(coalesce((to_jsonb(a) -> 'set_option')::bool, true)))
   from pg_auth_members a join pg_roles m on m.oid = member join pg_roles r on r.oid = roleid
   where m.rolname !~ '^pg_' and m.rolname !~ ${INTERNAL} and r.rolname !~ ${INTERNAL}
     and not (m.rolname = 'admin' and r.rolname in ('pg_maintain', 'pg_signal_autovacuum_worker'))
   group by 1`,
  `select concat_ws('/', 'setting', case setrole when 0 then 'database' else 'account' end, rolname, datname, lower(split_part(item, '=', 1))),
     substr(item, strpos(item, '=') + 1)
   from pg_db_role_setting left join pg_roles r on r.oid = setrole left join pg_database d on d.oid = setdatabase, unnest(setconfig) item
   where coalesce(rolname, '') !~ ${INTERNAL}`,
  `select 'database/' || datname,
     concat_ws(' ', 'owner', datdba::regrole, pg_encoding_to_char(encoding), to_jsonb(d) ->> 'datlocale', to_jsonb(d) ->> 'daticulocale',
       ${columns('d', 'datcollate datctype datconnlimit datallowconn datistemplate')}, shobj_description(oid, 'pg_database'))
   from ${USER_DATABASES}`,
  rights(`select datname || '/database', coalesce(datacl, acldefault('d', datdba)) from ${USER_DATABASES}`),
  `select 'slot/' || slot_name, concat_ws(' ', plugin, database) from pg_replication_slots
   where slot_type = 'logical' and not temporary and slot_name !~ ${INTERNAL}`,
  `select 'subscription/' || datname || '/' || subname,
     concat_ws(' ', 'owner', subowner::regrole, ${columns('s', 'subenabled subbinary subslotname subpublications')})
   from pg_subscription s join pg_database d on d.oid = subdbid where subname !~ ${INTERNAL}`,
];

/** The rows `o` of a catalogue that users made, each with its `path`. Parts of an extension or of another object are left out. */
const userObjects = (catalog: string): string => `
  (select * from ${catalog} c where ${catalog === 'pg_namespace' ? `nspname !~ '^(pg_|information_schema$)'` : `oid >= ${FIRST_USER_OID}`}
     and not exists (
       select from pg_depend where classid = '${catalog}'::regclass and objid = c.oid and objsubid = 0
         and (deptype = 'e' or deptype = 'i' and classid <> 'pg_class'::regclass))
   offset 0) o
  join lateral (select current_database() || '/' || replace(type, ' ', '-') || '/' || identity as path, identity
                from pg_identify_object('${catalog}'::regclass, o.oid, 0)) named
    on identity !~ '(^| )(holdfast($|[_.])|pg_toast|pg_temp|_?timescaledb_|cron[.])'`;

const definitions = (catalog: string, parts: string, condition = 'true'): string => `
  select 'definition/' || path, concat_ws(' ', ${parts}, 'comment: ' || obj_description(o.oid, '${catalog}'))
  from ${userObjects(catalog)} where ${condition}`;

/** Before version 16, the columns of a view on one table are printed with that table's name. */
const VIEW = String.raw`regexp_replace(
  case when pg_get_viewdef(o.oid) ~ 'JOIN' then pg_get_viewdef(o.oid) else regexp_replace(pg_get_viewdef(o.oid), '(?<!FROM |::)\m[a-z_]\w*\.', '', 'g') end,
  '\s+', ' ', 'g')`;

const COLUMNS = `${userObjects('pg_class')} join pg_attribute a on attrelid = o.oid and attnum > 0 and not attisdropped and relkind not in ('i', 'I', 'S')`;

const RELATIONS: readonly string[] = [
  definitions(
    'pg_class',
    `'owner', relowner::regrole, ${columns('o', 'relpersistence relreplident relrowsecurity relforcerowsecurity relispopulated')},
     (select amname from pg_am where oid = relam), ${sorted('reloptions')},
     (select 'toast ' || ${sorted('t.reloptions')} from pg_class t where t.oid = o.reltoastrelid),
     (select 'inherits ' || string_agg(inhparent::regclass::text, ', ' order by inhseqno) from pg_inherits where inhrelid = o.oid),
     pg_get_partkeydef(o.oid), pg_get_expr(relpartbound, o.oid), ${VIEW},
     (select ${sorted('ftoptions')} from pg_foreign_table where ftrelid = o.oid),
     (select seqtypid::regtype || ' ' || ${columns('s', 'seqstart seqincrement seqmin seqmax seqcache seqcycle')} from pg_sequence s where seqrelid = o.oid)`,
    `relkind not in ('i', 'I')`,
  ),
  definitions(
    'pg_class',
    `pg_get_indexdef(o.oid), (select ${columns('i', 'indisvalid indisclustered indisreplident')} from pg_index i where indexrelid = o.oid)`,
    `relkind in ('i', 'I')`,
  ),
  `select 'definition/' || path || '/' || attname,
     concat_ws(' ', rank() over (partition by attrelid order by attnum), format_type(atttypid, atttypmod), nullif(attcollation, 0)::regcollation,
       ${columns('a', 'attnotnull attidentity attgenerated attstorage attcompression attoptions')}, 'statistics ' || nullif(attstattarget, -1),
       'default ' || pg_get_expr(adbin, adrelid), 'owns ' || pg_get_serial_sequence(identity, attname), 'comment: ' || col_description(attrelid, attnum))
   from ${COLUMNS} left join pg_attrdef on (adrelid, adnum) = (attrelid, attnum)`,
  // Only newer versions list NOT NULL as a constraint.
  definitions('pg_constraint', 'pg_get_constraintdef(o.oid)', `contype <> 'n'`),
  definitions('pg_trigger', `pg_get_triggerdef(o.oid), 'enabled:', tgenabled`, 'not tgisinternal'),
  definitions('pg_rewrite', `pg_get_ruledef(o.oid), 'enabled:', ev_enabled`),
  definitions(
    'pg_policy',
    `polcmd, polpermissive, ${sorted('polroles::regrole[]')}, pg_get_expr(polqual, polrelid), 'check ' || pg_get_expr(polwithcheck, polrelid)`,
  ),
  definitions('pg_statistic_ext', `'owner', stxowner::regrole, pg_get_statisticsobjdef(o.oid)`),
];

const OTHER_OBJECTS: readonly string[] = [
  definitions('pg_namespace', `'owner', nspowner::regrole`),
  definitions(
    'pg_proc',
    `'owner', proowner::regrole, case when prokind <> 'a' then pg_get_functiondef(o.oid) end,
     (select ${columns('a', 'aggtransfn aggfinalfn aggcombinefn agginitval')} from pg_aggregate a where aggfnoid = o.oid)`,
  ),
  definitions(
    'pg_type',
    `'owner', typowner::regrole, ${columns('o', 'typtype typnotnull typdefault')}, format_type(nullif(typbasetype, 0), typtypmod),
     (select string_agg(enumlabel, ', ' order by enumsortorder) from pg_enum where enumtypid = o.oid),
     (select rngsubtype::regtype from pg_range where rngtypid = o.oid)`,
  ),
  definitions('pg_collation', `'owner', collowner::regrole, collprovider, collcollate, to_jsonb(o) ->> 'colllocale', to_jsonb(o) ->> 'colliculocale'`),
  definitions('pg_operator', `'owner', oprowner::regrole, oprcode`),
  definitions('pg_cast', 'castfunc::regprocedure, castcontext, castmethod'),
  definitions('pg_conversion', `'owner', conowner::regrole, conproc`),
  definitions('pg_ts_dict', `'owner', dictowner::regrole, dictinitoption`),
  definitions(
    'pg_ts_config',
    `'owner', cfgowner::regrole,
     (select string_agg(maptokentype || ':' || mapdict::regdictionary, ' ' order by maptokentype, mapseqno) from pg_ts_config_map where mapcfg = o.oid)`,
  ),
  definitions('pg_event_trigger', 'evtevent, evtfoid::regproc, evtenabled, evttags'),
  definitions('pg_foreign_server', `'owner', srvowner::regrole, ${sorted('srvoptions')}`),
  definitions('pg_user_mapping', `array(select item from unnest(umoptions) item where item !~ 'password=' order by 1)`),
];

/** Of the furnished objects, which nobody writes to. A sequence may skip values in a crash, but must not start again. */
const CONTENTS = [
  `select concat_ws('/', 'content', current_database(), schemaname, tablename),
     xpath('//r/text()', query_to_xml(format('select t::text as r from %I.%I t order by 1', schemaname, tablename), true, false, ''))::text
   from pg_tables where schemaname in ('inv', 'books')`,
  `select concat_ws('/', 'content', current_database(), schemaname, sequencename), 'used'
   from pg_sequences where schemaname in ('inv', 'books') and last_value is not null`,
];

export const OF_DATABASE: readonly string[] = [
  ...CONTENTS,
  ...RELATIONS,
  ...OTHER_OBJECTS,
  rights(`
    select path, coalesce(relacl, acldefault(case relkind when 'S' then 's' else 'r' end::"char", relowner))
      from ${userObjects('pg_class')} where relkind not in ('i', 'I', 'c')
    union all select path || '/' || attname, attacl from ${COLUMNS}
    union all select path, coalesce(nspacl, acldefault('n', nspowner)) from ${userObjects('pg_namespace')}
    union all select path, coalesce(proacl, acldefault('f', proowner)) from ${userObjects('pg_proc')}
    union all select path, coalesce(typacl, acldefault('T', typowner)) from ${userObjects('pg_type')}
    union all select path, coalesce(srvacl, acldefault('S', srvowner)) from ${userObjects('pg_foreign_server')}
    union all select path, ${DEFAULT_RIGHTS} from ${userObjects('pg_default_acl')}`),
  // Without its version, which follows the server's.
  `select 'extension/' || current_database() || '/' || extname, 'schema ' || extnamespace::regnamespace from pg_extension`,
  `select 'publication/' || current_database() || '/' || pubname,
     concat_ws(' ', 'owner', pubowner::regrole, ${columns('p', 'puballtables pubinsert pubupdate pubdelete pubtruncate pubviaroot')},
       (select string_agg(concat_ws(' ', schemaname || '.' || tablename, to_jsonb(t) ->> 'rowfilter'), ', ' order by schemaname, tablename)
        from pg_publication_tables t where t.pubname = p.pubname and not puballtables))
   from pg_publication p where pubname !~ '^holdfast_(migration|reverse|upgrade)'`,
];

export const CRON_JOBS = `
  select concat_ws('/', 'job', database, username, coalesce(jobname::text, jobid::text)), ${columns('j', 'schedule command active')} from cron.job j`;

/** pg_partman's configuration, and calls that need the libraries of the other two. */
export const OF_PACKAGED = `
  select 'partitioning/' || parent_table, ${columns('p', 'control partition_interval premake template_table')} from partman.part_config p
  union all select 'library/pg_repack', repack.version()
  union all select 'library/hypopg', count(*)::text from public.hypopg()`;

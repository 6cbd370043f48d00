// The extensions that Holdfast has examined. engines/src/postgresql/README.md says by what evidence one needs no consent.
import type { AddOn, ExtensionSpec } from '@holdfast/domain';
import { CRON_GRANTS, FILE_GRANTS, PARTMAN_GRANTS, POSTGIS_GRANTS, REPACK_GRANTS } from './extension-grants.js';

/** One extension: where it comes from, and what servers need for it. See engines/src/postgresql/README.md. */
export interface PostgresqlExtension extends ExtensionSpec {
  /** Absent if it comes with PostgreSQL. */
  readonly source?: Pick<AddOn, 'apt' | 'conda'>;
  /** Holdfast does not know it: each node reads in its package what can be created. */
  readonly isUnlisted?: true;
  /** The library that defines its parameters, or that is preloaded. */
  readonly library?: string;
  /** The names that owners of databases may give to CREATE EXTENSION. */
  readonly creatable: readonly string[];
  /** Offered without being added, where it is part of a build that Holdfast has installed. */
  readonly isOfferedWithBuild?: true;
  /** Holdfast's values of its parameters. `{database}` and `{user}` are the application's. */
  readonly settings?: Readonly<Record<string, string>>;
  /** Settings of the superuser's role. They override those of a database, which its owner chooses. */
  readonly superuserSettings?: readonly string[];
  /** The parameters that users may set. Absent: all that have one of its prefixes. */
  readonly openParameters?: readonly string[];
  /**
   * PL/pgSQL that runs as the superuser after each script of the first of `creatable`. It can use `owner` and `home`, the extension's role and schema;
   * `owners`, a list of that role and the database's owner; and `catalog` and `id`, which identify the extension in pg_depend.
   */
  readonly grants?: string;
}

type Source = NonNullable<PostgresqlExtension['source']>;

/** Takes the ends of the packages' names. */
export const packaged = (leading: string, ...companions: readonly string[]): Source => ({
  apt: [{ leading: `postgresql-#-${leading}`, companions: companions.map((name) => `postgresql-#-${name}`) }],
});

const language = (name: string): Source => ({ apt: [{ leading: `postgresql-${name}-#`, companions: [] }] });

/** An extension that needs nothing but its files. */
export const plain = (name: string, description: string, more: Partial<PostgresqlExtension> = {}): PostgresqlExtension => ({
  ...{ name, description, usage: `CREATE EXTENSION ${name}`, isPreloaded: false, creatable: [name], parameterPrefixes: [] },
  ...more,
});

const withParameters = (name: string): Partial<PostgresqlExtension> => ({ library: name, parameterPrefixes: [name] });
const preloaded = (name: string): Partial<PostgresqlExtension> => ({ ...withParameters(name), isPreloaded: true });

/** These need no consent with the settings and grants that they get here. */
const ADAPTED: readonly PostgresqlExtension[] = [
  {
    name: 'auto_explain',
    description: 'Logs the plans of slow statements.',
    usage: './holdfast clusters configure CLUSTER --set auto_explain.log_min_duration=1s',
    isPreloaded: true,
    library: 'auto_explain',
    creatable: [],
    parameterPrefixes: ['auto_explain'],
    superuserSettings: ['auto_explain.log_min_duration = -1'],
  },
  {
    name: 'pg_cron',
    aliases: ['cron', 'pgcron'],
    description: 'Runs statements on a schedule, on the primary.',
    usage: 'CREATE EXTENSION pg_cron',
    isPreloaded: true,
    source: packaged('cron'),
    library: 'pg_cron',
    creatable: ['pg_cron'],
    parameterPrefixes: ['cron'],
    openParameters: ['database_name', 'launch_active_jobs', 'log_min_messages', 'log_run', 'log_statement', 'max_running_jobs', 'timezone'],
    // Background workers need no password, and no address that a failover would change.
    settings: { 'cron.database_name': '{database}', 'cron.use_background_workers': 'on', 'cron.enable_superuser_jobs': 'off' },
    // The scheduler is a superuser's session in a user's database.
    superuserSettings: ['search_path = pg_catalog, pg_temp'],
    grants: CRON_GRANTS,
  },
  {
    name: 'pgaudit',
    aliases: ['pg_audit'],
    description: 'Writes an audit log of statements to the server’s log.',
    usage: 'CREATE EXTENSION pgaudit, and ./holdfast clusters configure CLUSTER --set pgaudit.log=ddl,role',
    isPreloaded: true,
    source: packaged('pgaudit'),
    library: 'pgaudit',
    creatable: ['pgaudit'],
    parameterPrefixes: ['pgaudit'],
    // Holdfast probes every server once a second.
    superuserSettings: ['pgaudit.log = none'],
  },
  {
    name: 'postgis',
    aliases: ['postgis_3', 'postgis_raster'],
    description: 'PostGIS: geographic types, functions and indexes, with rasters.',
    usage: 'CREATE EXTENSION postgis',
    isPreloaded: false,
    source: { ...packaged('postgis-3', 'postgis-3-scripts'), conda: { name: 'postgis', versions: ['18', '17', '16'] } },
    creatable: ['postgis', 'postgis_raster'],
    // Its parameters let rasters read the machine's files and the network.
    parameterPrefixes: [],
    grants: POSTGIS_GRANTS,
  },
  {
    name: 'vector',
    aliases: ['pgvector', 'pg_vector'],
    description: 'pgvector: vectors and similarity search.',
    usage: 'CREATE EXTENSION vector',
    isPreloaded: false,
    source: { ...packaged('pgvector'), conda: { name: 'pgvector', versions: ['18', '17', '16'] } },
    library: 'vector',
    creatable: ['vector'],
    isOfferedWithBuild: true,
    parameterPrefixes: ['hnsw', 'ivfflat'],
  },
  plain('pg_partman', 'Creates and drops the partitions of tables by time or number.', {
    aliases: ['partman'],
    usage: 'CREATE SCHEMA partman; CREATE EXTENSION pg_partman SCHEMA partman',
    source: packaged('partman'),
    grants: PARTMAN_GRANTS,
  }),
  plain('pg_partman_bgw', 'Runs pg_partman’s maintenance every hour, as the application’s user.', {
    ...preloaded('pg_partman_bgw'),
    usage: './holdfast clusters configure CLUSTER --set pg_partman_bgw.interval=3600',
    source: packaged('partman'),
    requires: ['pg_partman'],
    creatable: [],
    // The default role is the superuser.
    settings: { 'pg_partman_bgw.dbname': '{database}', 'pg_partman_bgw.role': '{user}' },
    openParameters: ['analyze', 'dbname', 'interval', 'jobmon'],
  }),
];

/** These only compute, with their caller's rights. */
const HARMLESS: readonly PostgresqlExtension[] = [
  plain('autoinc', 'A trigger that fills a column from a sequence.'),
  plain('bloom', 'Indexes that are Bloom filters.'),
  plain('earthdistance', 'Distances on the surface of the earth.', { usage: 'CREATE EXTENSION earthdistance CASCADE' }),
  plain('insert_username', 'A trigger that records who changed a row.'),
  plain('moddatetime', 'A trigger that records when a row was changed.'),
  plain('sslinfo', 'The session’s TLS version, cipher and client certificate.'),
  plain('first_last_agg', 'The aggregates first and last.', { source: packaged('first-last-agg') }),
  plain('hll', 'HyperLogLog: estimates of distinct values.', { source: packaged('hll') }),
  plain('hypopg', 'HypoPG: hypothetical indexes, to see in EXPLAIN whether an index would be used.', {
    ...withParameters('hypopg'),
    source: packaged('hypopg'),
  }),
  plain('icu_ext', 'Functions of the ICU library for collation and text.', { source: packaged('icu-ext') }),
  plain('ip4r', 'IP addresses and ranges, with indexes.', { source: packaged('ip4r') }),
  plain('pg_rational', 'Exact fractions.', { aliases: ['rational'], source: packaged('rational') }),
  plain('pg_stat_kcache', 'CPU time and disk I/O of each statement.', {
    ...preloaded('pg_stat_kcache'),
    usage: `SELECT holdfast.create_extension('pg_stat_statements'), and CREATE EXTENSION pg_stat_kcache`,
    source: packaged('pg-stat-kcache'),
  }),
  plain('pgrouting', 'pgRouting: shortest paths in PostGIS data.', {
    usage: 'CREATE EXTENSION pgrouting CASCADE',
    source: packaged('pgrouting', 'pgrouting-scripts'),
    requires: ['postgis'],
  }),
  plain('pgtap', 'pgTAP: unit tests in SQL.', { source: packaged('pgtap') }),
  plain('plperl', 'Functions in Perl, without access to the machine.', { source: language('plperl') }),
  plain('pltcl', 'Functions in Tcl, without access to the machine.', { source: language('pltcl') }),
  plain('prefix', 'Prefix matching, as for telephone numbers.', { source: packaged('prefix') }),
  plain('rum', 'Full-text indexes that can rank and order.', { source: packaged('rum') }),
  plain('tdigest', 't-digest: estimates of percentiles.', { source: packaged('tdigest') }),
];

const RUNS_PROGRAMS = 'lets its users run any program on the nodes';
const READS_FILES = 'lets its users read the files of the nodes';

const DANGEROUS: readonly PostgresqlExtension[] = [
  plain('dblink', 'Queries in other databases.', { risk: 'lets its users open connections as the server’s own account' }),
  plain('file_fdw', 'Files on the nodes as foreign tables.', { risk: READS_FILES, grants: FILE_GRANTS }),
  plain('orafce', 'Oracle’s functions and packages.', { source: packaged('orafce'), ...withParameters('orafce'), risk: READS_FILES }),
  plain('pg_repack', 'Rebuilds bloated tables and indexes without long locks.', {
    aliases: ['repack'],
    usage: 'CREATE EXTENSION pg_repack, and run pg_repack --no-superuser-check in the extension’s version on your own computer',
    source: packaged('repack'),
    risk: 'runs statements of its users as the superuser',
    grants: REPACK_GRANTS,
  }),
  plain('pglogical', 'Logical replication with conflict resolution.', {
    ...preloaded('pglogical'),
    source: packaged('pglogical'),
    risk: 'has background workers that run users’ triggers as the superuser',
  }),
  plain('plpython3u', 'Functions in Python.', { aliases: ['plpython', 'plpython3'], source: language('plpython3'), risk: RUNS_PROGRAMS }),
  plain('plr', 'Functions in R.', { source: packaged('plr'), risk: RUNS_PROGRAMS }),
  plain('plsh', 'Functions that are shell scripts.', { source: packaged('plsh'), risk: RUNS_PROGRAMS }),
];

/** The order is that of shared_preload_libraries. */
export const EXTENSIONS: readonly PostgresqlExtension[] = [...ADAPTED, ...HARMLESS, ...DANGEROUS];

import type { MigrationMethod, Precheck, Validation } from '@holdfast/domain';
import type { Row } from '../dialect.js';
import { type Account, canWrite, carriedOf, isReserved, readAccounts, readAllAccounts } from './accounts.js';
import { among, describeSource, listTables, type SourceServer, type Table, variablesIn } from './catalog.js';
import { contentsOfTarget } from './copy.js';
import { accountDifferences, differingSettings, findDifferences, type Finding } from './difference-checks.js';
import { type Collated, collationsFix, listCollated, retentionFix, storageEnginesFix, upstreamFix } from './fixes.js';
import { cell, Servers, SourceFailed } from './servers.js';

/** Of InnoDB's pages, indexes included: measured on two shared cores, with a replica. */
const COPY_BYTES_PER_MS = 6_000;
const COPY_MS_PER_TABLE = 30;
/** The tables, the binary log of their load, and room to grow. */
export const ROOM_SHARE = 2.5;
const RETENTION_SECONDS_MIN = 24 * 60 * 60;
const OBJECTS_SHOWN = 10;
const OLDEST = { mariadb: '10.5', mysql: '5.7' } as const;
const NAMES = { mariadb: 'MariaDB', mysql: 'MySQL' } as const;

/** All that the checks look at. */
interface Survey {
  readonly servers: Servers;
  readonly source: SourceServer;
  readonly databases: readonly string[];
  readonly tables: readonly Table[];
  readonly accounts: readonly Account[] | undefined;
  /** Accounts with privileges in the databases that are not migrated. */
  readonly otherAccounts: readonly Account[] | undefined;
  readonly collated: readonly Collated[];
  readonly differences: readonly Finding[];
  readonly names: Readonly<Record<keyof ReturnType<typeof questions>, readonly string[]>>;
  readonly target: { readonly variables: Readonly<Record<string, string>>; readonly collations: readonly string[]; readonly contents: readonly string[]; readonly freeBytes: number };
  /** Why the binary log cannot be fetched. */
  readonly logProblem: string | undefined;
  /** The values of `binlog_do_db` and `binlog_ignore_db`. */
  readonly filters: { readonly only: readonly string[]; readonly ignored: readonly string[] };
  /** Whether the source gets writes from another server. */
  readonly hasUpstream: boolean;
  /** For how long the source keeps its binary logs. */
  readonly keptSeconds: number;
  readonly sizeBytes: number;
  readonly copyMs: number;
}

/** Runs the prechecks that docs/reference/engines/mysql-migration.md lists. */
export const validate = async (servers: Servers, wanted: MigrationMethod | undefined): Promise<Validation> => {
  let survey: Survey;
  try {
    survey = await surveyOf(servers);
  } catch (error) {
    if (!(error instanceof SourceFailed)) throw error;
    const fix = `Check the address, user, password and TLS mode, and allow connections from ${servers.job.target.machine.addresses.clients}.`;
    return { method: wanted ?? 'live', checks: [{ id: 'connection', level: 'red', found: error.message, fix }] };
  }
  const live = liveChecks(survey);
  const obstacles = live.filter(({ level }) => level === 'red');
  const method = wanted ?? (obstacles.length === 0 ? 'live' : 'offline');
  const why = judge('method', 'amber', obstacles.length > 0,
    `The source cannot be replicated, so writes are blocked during the copy. ${obstacles.map(({ found }) => found).join(' ')}`,
    obstacles.map(({ fix }) => fix).join(' '));
  const contents = [...contentChecks(survey), ...survey.differences.map((finding) => none(...finding))];
  const checks = [...serverChecks(survey), ...contents, ...(method === 'live' ? live : wanted === undefined ? [why] : [])];
  // Offline, the pause includes the comparison, which reads as much as the copy.
  const copyMs = survey.copyMs * (method === 'offline' ? 2 : 1);
  return { method, checks, sourceVersion: survey.source.version, databases: survey.databases, sizeBytes: survey.sizeBytes, copyMs };
};

/** Where definitions name a collation: the table of the information schema, its column for the database, and that for the collation. */
const COLLATED = [
  ['COLUMNS', 'TABLE_SCHEMA', 'COLLATION_NAME'],
  ['SCHEMATA', 'SCHEMA_NAME', 'DEFAULT_COLLATION_NAME'],
  ['VIEWS', 'TABLE_SCHEMA', 'COLLATION_CONNECTION'],
  ...['ROUTINE', 'TRIGGER', 'EVENT'].flatMap((kind) => ['COLLATION_CONNECTION', 'DATABASE_COLLATION'].map((column) => [`${kind}S`, `${kind}_SCHEMA`, column] as const)),
] as const;

/** Each returns a column `name`. */
const questions = (databases: readonly string[], excluded: readonly string[]) => {
  const isMigrated = (prefix: string): string => `(${among(`${prefix}_SCHEMA`, databases)} AND NOT ${among(`CONCAT(${prefix}_SCHEMA, '.', ${prefix}_NAME)`, excluded)})`;
  const programs = (table: string, prefix: string, condition = 'TRUE'): string =>
    `SELECT CONCAT(${prefix}_SCHEMA, '.', ${prefix}_NAME) AS name FROM information_schema.${table} WHERE ${among(`${prefix}_SCHEMA`, databases)} AND ${condition}`;
  return {
    keyed: programs('STATISTICS', 'TABLE', "INDEX_NAME = 'PRIMARY' AND SEQ_IN_INDEX = 1"),
    floats: programs('COLUMNS', 'TABLE', "DATA_TYPE = 'float' AND NUMERIC_SCALE IS NULL"),
    floatKeyed: programs('COLUMNS', 'TABLE', "DATA_TYPE = 'float' AND COLUMN_KEY = 'PRI'"),
    // The log has no rows for what a foreign key cascades to, so the cluster needs the rows that are referred to.
    dependent: programs('KEY_COLUMN_USAGE', 'TABLE', `${isMigrated('TABLE')} AND REFERENCED_TABLE_NAME IS NOT NULL AND NOT ${isMigrated('REFERENCED_TABLE')}`),
    all: programs('TABLES', 'TABLE'),
    collations: COLLATED.map(([table, database, column]) => `SELECT ${column} AS name FROM information_schema.${table} WHERE ${among(database, databases)}`).join(' UNION '),
    defined: [programs('VIEWS', 'TABLE', "SECURITY_TYPE = 'DEFINER'"), programs('ROUTINES', 'ROUTINE', "SECURITY_TYPE = 'DEFINER'"), programs('TRIGGERS', 'TRIGGER'), programs('EVENTS', 'EVENT')].join(' UNION '),
    hidden: programs('ROUTINES', 'ROUTINE', 'ROUTINE_DEFINITION IS NULL'),
    events: programs('EVENTS', 'EVENT', "STATUS = 'ENABLED' AND @@global.event_scheduler = 'ON' AND NOT @@global.read_only"),
    clients: `SELECT DISTINCT USER AS name FROM information_schema.PROCESSLIST WHERE ${among('DB', databases)} AND USER NOT IN ('system user', 'event_scheduler')`,
    long: "SELECT CONCAT('session ', trx_mysql_thread_id) AS name FROM information_schema.INNODB_TRX WHERE trx_rows_modified > 0 AND trx_started < CONVERT_TZ(NOW(), '+00:00', @@global.time_zone) - INTERVAL 1 MINUTE",
    // Threads of replication, also those of Galera and Group Replication.
    appliers: "SELECT ID AS name FROM information_schema.PROCESSLIST WHERE USER = 'system user' AND COMMAND <> 'Daemon'",
    logs: 'SHOW BINARY LOGS',
  };
};

/** Errors for a missing privilege, and for a server without a binary log. */
const UNANSWERED = [1227, 1381];
const SYNTAX_ERROR = 1064;
/** The procedure does not exist, or the account may not run it. */
const NO_PROCEDURE = [1305, 1370];
/** Each version knows at least one statement of each kind. */
const LOG_STATUS = ['SHOW MASTER STATUS', 'SHOW BINARY LOG STATUS'];
const REPLICA_STATUS = ['SHOW ALL SLAVES STATUS', 'SHOW SLAVE STATUS', 'SHOW REPLICA STATUS'];

const surveyOf = async (servers: Servers): Promise<Survey> => {
  const { job } = servers;
  const source = await describeSource(servers);
  const databases = job.source.databases.length > 0 ? job.source.databases : source.databases;
  const asked = questions(databases, job.source.excludedTables);
  const others = source.databases.filter((database) => !databases.includes(database));
  const [tables, allAccounts, otherAccounts, answers, statuses, [variables, collations = []], contents, metrics] = await Promise.all([
    listTables(servers, 'source', databases),
    readAllAccounts(servers, source, databases),
    others.length === 0 ? [] : readAccounts(servers, source, others),
    servers.ask('source', Object.values(asked), { tolerated: UNANSWERED }),
    servers.ask('source', [...LOG_STATUS, ...REPLICA_STATUS], { tolerated: [...UNANSWERED, SYNTAX_ERROR] }),
    servers.ask('target', ['SHOW GLOBAL VARIABLES', 'SELECT * FROM information_schema.COLLATION_CHARACTER_SET_APPLICABILITY']),
    contentsOfTarget(servers),
    Promise.all([job.target, ...job.replicas].map(({ machine }) => machine.metrics())),
  ]);
  const accounts = allAccounts?.filter(({ rights }) => rights.length > 0);
  const resolved = new Servers(servers.server, { ...job, source: { ...job.source, databases } });
  const differences = [...(await findDifferences(resolved, source, tables)), ...accountDifferences(servers, allAccounts ?? [])];
  const sizeBytes = tables.reduce((sum, { bytes }) => sum + bytes, 0);
  const names = Object.fromEntries(Object.keys(asked).map((key, at) => [key, (answers[at] ?? []).map((row) => cell(row, 'name'))])) as unknown as Survey['names'];
  const filter = (column: string): string[] => cell(statuses.slice(0, LOG_STATUS.length).flat()[0], column).split(',').filter((name) => name !== '');
  return {
    servers, source, databases, tables, accounts, otherAccounts, differences, sizeBytes, names,
    collated: await listCollated(resolved, tables),
    filters: { only: filter('Binlog_Do_DB'), ignored: filter('Binlog_Ignore_DB') },
    hasUpstream: names.appliers.length + statuses.slice(LOG_STATUS.length).flat().length > 0,
    target: {
      variables: variablesIn(variables),
      collations: collations.map((row) => row['FULL_COLLATION_NAME'] ?? cell(row, 'COLLATION_NAME')),
      contents,
      freeBytes: Math.min(...metrics.map(({ diskFreeBytes }) => diskFreeBytes)),
    },
    keptSeconds: await keptSecondsOf(servers, source),
    logProblem: source.software === servers.dialect.software ? await tryLog(servers, answers.at(-1)?.at(-1)) : undefined,
    copyMs: Math.round(1_000 + sizeBytes / COPY_BYTES_PER_MS + tables.length * COPY_MS_PER_TABLE),
  };
};

/** RDS has a setting of its own. Without a limit, a plain server keeps its logs for ever, but RDS and Azure remove them at once. */
const keptSecondsOf = async (servers: Servers, { service, retentionSeconds }: SourceServer): Promise<number> => {
  if (service !== 'rds') return retentionSeconds || (service === 'azure' ? 0 : Infinity);
  const settings = await servers.rows('source', 'CALL mysql.rds_show_configuration', { tolerated: NO_PROCEDURE });
  return 3_600 * (Number(settings.find(({ name }) => name === 'binlog retention hours')?.['value']) || 0);
};

/** Fetches the end of the binary log into a temporary folder, as replication will. A pooler does not pass that request on. */
const tryLog = async (servers: Servers, newest: Row | undefined): Promise<string | undefined> => {
  const [file, offset] = [cell(newest, 'Log_name'), Number(cell(newest, 'File_size'))];
  if (!/^\w[\w.-]*\.\d+$/.test(file)) return 'SHOW BINARY LOGS lists no file.';
  const script = 'folder=$(mktemp -d -p .) && cd "$folder" || exit; timeout 5 "$@"; code=$?; cd .. && rm -r "$folder"; exit $code';
  const fetch = [...(await servers.towardsSource('binlog')), '--read-from-remote-server', '--raw', `--start-position=${offset}`, file];
  const { exitCode, stderr } = await servers.machine.exec({ argv: ['sh', '-c', script, 'sh', ...fetch], env: { MYSQL_PWD: servers.job.source.password }, timeoutMs: 30_000, signal: servers.job.signal });
  return exitCode === 0 ? undefined : stderr.trim().slice(0, 500) || 'The source sent nothing.';
};

const judge = (id: string, level: 'amber' | 'red', isWrong: boolean, found: string, fix: string): Precheck => (isWrong ? { id, level, found, fix } : { id, level: 'green', found });

/** A check that passes if there is no such object. @param what begins the sentence that counts them */
const none = (id: string, level: 'amber' | 'red', objects: readonly string[], what: string, fix: string): Precheck => {
  const distinct = [...new Set(objects)];
  return { ...judge(id, level, distinct.length > 0, `${what}: ${distinct.length || 'none'}.`, fix), ...(distinct.length > 0 ? { objects: distinct.slice(0, OBJECTS_SHOWN) } : {}) };
};

const isOlder = (version: string, than: string): boolean => {
  const [[major = 0, minor = 0], [otherMajor = 0, otherMinor = 0]] = [version.split('.').map(Number), than.split('.').map(Number)];
  return major < otherMajor || (major === otherMajor && minor < otherMinor);
};

const megabytes = (bytes: number): string => `${Math.ceil(bytes / 1e6)} MB`;

/** The privileges that the account lacks on all databases, and also on some of those given. */
const lacking = ({ privileges, grants }: SourceServer, wanted: readonly string[], databases: readonly string[]): string[] => {
  const on = (database: string): string[] =>
    grants.flatMap((grant) => (grant.replaceAll('\\', '').includes(` ON \`${database}\`.* TO `) ? (/^GRANT ([A-Z_, ]+) ON /.exec(grant)?.[1]?.split(/, ?/) ?? []) : []));
  return wanted.filter((privilege) => databases.some((database) => ![...privileges, ...on(database)].some((held) => held === privilege || held === 'ALL PRIVILEGES')));
};

const serverChecks = ({ servers, source, databases, accounts, names, target, sizeBytes, hasUpstream }: Survey): Precheck[] => {
  const { job, dialect } = servers;
  const { variables, account, software, version } = source;
  const isClear = job.source.tls !== 'disable' && !source.isEncrypted;
  const isItself = ['server_id', 'datadir', 'hostname'].every((name) => variables[name] === target.variables[name]);
  const isNewer = software === dialect.software && isOlder(target.variables['version'] ?? '', version);
  const toRead = [...lacking(source, ['SELECT', 'SHOW VIEW', 'TRIGGER', 'EVENT'], databases), ...names.hidden.map((name) => `the body of ${name}`)];
  const toFence =
    `SELECT, PROCESS, CREATE USER, ${software === 'mariadb' ? 'CONNECTION ADMIN' : isOlder(version, '8.0') ? 'SUPER' : 'CONNECTION_ADMIN, SYSTEM_USER'}`;
  const mayFence = source.may.fence && accounts?.every(({ isProtected, isLocked }) => !isProtected || isLocked || source.privileges.includes('SYSTEM_USER')) === true;
  const unstopped = [...names.clients.filter((user) => !(accounts ?? []).some((other) => other.user === user)).map((user) => `sessions of ${user}`), ...names.events.map((event) => `event ${event}`), ...(hasUpstream ? ['replication into the source'] : [])];
  const differing = [...differingSettings(variables, target.variables), ...(variables['lower_case_table_names'] === '1' ? ['lower_case_table_names = 1'] : [])];
  const needed = sizeBytes * ROOM_SHARE;
  return [
    judge('connection', 'red', isClear, `${job.target.name} logged in as ${account}, ${source.isEncrypted ? 'with' : 'without'} TLS.`, 'Turn on TLS on the source, or choose the TLS mode disable.'),
    judge('pooler', 'red', source.isProxy, source.isProxy ? 'The address points to ProxySQL.' : 'No pooler was detected.', 'Use the address of the server itself.'),
    judge('version', 'red', isNewer || isOlder(version, OLDEST[software]), `The source runs ${NAMES[software]} ${version}, the cluster ${target.variables['version']}.`, `Migrate from ${NAMES[software]} ${OLDEST[software]} or newer, into a cluster of at least the same version.`),
    judge('same-server', 'red', isItself, `The source is ${isItself ? '' : 'not '}the primary of this cluster.`, 'Use the address of another server.'),
    judge('source-writable', 'red', variables['read_only'] !== 'OFF', `The source has read_only = ${variables['read_only']}.`,
      'Use the address of the primary: fencing a replica does not stop writes.'),
    databases.length === 0
      ? judge('databases', 'red', true, 'The account cannot see any database.', `GRANT SELECT ON *.* TO ${account};`)
      : none('databases', 'red',
        [...databases.filter((name) => !source.databases.includes(name)), ...job.source.excludedTables.filter((name) => !names.all.includes(name))],
        'Databases and excluded tables that are missing on the source, or are system objects', 'Correct the names. A table is written as database.table.'),
    none('privileges', 'red', toRead, 'Missing privileges for reading the databases', `GRANT SELECT, SHOW VIEW, TRIGGER, EVENT ON *.* TO ${account};`),
    judge('fence', 'red', !mayFence, `The account can${mayFence ? '' : 'not'} list and lock the other accounts and end their sessions.`, `GRANT ${toFence} ON *.* TO ${account};`),
    none('unfenced-writers', 'amber', unstopped, 'Writers that the fence may not stop', 'Give the application its own account. Before the cut-over, stop replication into the source, and turn off its event scheduler: otherwise its events run on both sides.'),
    judge('table-name-case', 'red', variables['lower_case_table_names'] === '2', `The source has lower_case_table_names = ${variables['lower_case_table_names']}.`, 'Move the databases to a server on which it is 0 or 1 first.'),
    none('settings', 'amber', differing, 'Source settings that differ in the cluster',
      "Set them on the cluster, or in the application's sessions. Table names are case-sensitive in the cluster."),
    judge('room', 'red', target.freeBytes < needed, `The tables take ${megabytes(sizeBytes)}. With their binary log they need ${megabytes(needed)}, and the fullest node has ${megabytes(target.freeBytes)} free.`, 'Give the nodes larger disks, or exclude tables.'),
    none('target-empty', 'red', target.contents, 'Tables, stored programs and accounts already in the cluster', 'Remove them, or migrate into a new cluster.'),
  ];
};

const contentChecks = ({ servers, tables, accounts = [], otherAccounts = [], names, target, collated }: Survey): Precheck[] => {
  const carried = carriedOf(accounts, servers);
  const named = ({ user, host }: Account): string => `${user}@${host}`;
  const shared = accounts.filter((account) => canWrite(account) && !account.isLocked && otherAccounts.some(({ user }) => user === account.user));
  const known = new Set(target.collations.flatMap((name) => [name, name.replace(/^utf8mb3/, 'utf8')]));
  const isUnknown = (collation: string): boolean => collation !== 'NULL' && !known.has(collation);
  return [
    none('collations', 'red', [...names.collations, ...tables.map(({ collation }) => collation)].filter(isUnknown), 'Collations that the cluster lacks',
      collationsFix(collated, isUnknown)),
    none('foreign-keys', 'red', names.dependent, 'Tables with a foreign key to a table that is not migrated, which would refuse new rows and miss cascaded changes', 'Migrate the referenced tables, exclude these tables too, or drop the foreign keys.'),
    none('shared-accounts', 'amber', shared.map(named), 'Accounts that the cut-over locks permanently, although they have privileges in databases that are not migrated', 'Give the clients of those databases their own accounts, without write privileges on the migrated databases.'),
    none('definers', 'amber', names.defined, 'Views and stored programs that get a new definer, with all privileges in the migrated databases and no others', 'Check that none relies on CURRENT_USER() or on another database.'),
    none('float-columns', 'amber', names.floats.filter((name) => !names.keyed.includes(name) || names.floatKeyed.includes(name)), 'Tables whose FLOAT values are copied with six digits, because they have no primary key or a FLOAT in it', 'Change their FLOAT columns to DOUBLE, or add a primary key. Otherwise longer values fail the comparison.'),
    none('history', 'amber', tables.filter(({ type }) => type === 'SYSTEM VERSIONED').map(({ name }) => name), 'System-versioned tables, whose history is not copied', 'Copy the history into a plain table first.'),
    none('reserved-accounts', 'amber', accounts.filter(({ user }) => isReserved(user, servers.job)).map(named), 'Accounts that are not carried over because the name is reserved', 'Use app or admin, which keep their Holdfast passwords.'),
    none('accounts', 'amber', accounts.filter((account) => !carried.includes(account) && !isReserved(account.user, servers.job)).map(named), 'Accounts that are not carried over, because the cluster cannot check their passwords or another has the same name', 'Create them after the cut-over with the procedure holdfast.create_user.'),
    none('account-limits', 'amber', carried.filter(({ host, hasRoles }) => host !== '%' || hasRoles).map(named), 'Accounts that will accept any host, or that get the privileges of their roles directly', 'Restrict who can reach the cluster, and remove SET ROLE from the application.'),
  ];
};

const liveChecks = ({ servers, source, databases, tables, names, target, logProblem, copyMs, filters, hasUpstream, keptSeconds }: Survey): Precheck[] => {
  const { variables, account, software, version } = source;
  const isMariadb = software === 'mariadb';
  const wanted = { log_bin: 'ON', binlog_format: 'ROW', binlog_row_image: 'FULL', log_bin_compress: 'OFF', binlog_transaction_compression: 'OFF' };
  const wrong = Object.entries(wanted).filter(([name, value]) => (variables[name] ?? value) !== value);
  const setting = wrong.map(([name, value]) => (name === 'log_bin' ? 'Restart the source with log_bin in its configuration.' : `SET GLOBAL ${name} = '${value}';`));
  const unreadable = variables['log_bin'] === 'ON' ? (logProblem ?? (isMariadb || lacking(source, ['LOCK TABLES'], databases).length === 0 ? undefined : 'The account cannot lock tables.')) : undefined;
  const cannotReturn = !source.may.replay || lacking(source, ['INSERT', 'UPDATE', 'DELETE', 'DROP'], databases).length > 0 || lacking(source, ['CREATE', 'INSERT', 'UPDATE', 'DROP'], ['holdfast_migration_%']).length > 0;
  const toReplay = isMariadb ? 'BINLOG REPLAY' : isOlder(version, '8.0') ? 'SUPER' : 'REPLICATION_APPLIER';
  const keyed = new Set(names.keyed);
  // With `binlog_do_db`, the server does not look at `binlog_ignore_db`.
  const unlogged = databases.filter((name) => (filters.only.length > 0 ? !filters.only.includes(name) : filters.ignored.includes(name)));
  const unfilter = 'Restart the source without binlog_do_db and binlog_ignore_db.';
  const hidesUpstream = hasUpstream && (variables['log_replica_updates'] ?? variables['log_slave_updates']) !== 'ON';
  return [
    judge('same-engine', 'red', software !== servers.dialect.software, `The source is ${NAMES[software]}, the cluster ${NAMES[servers.dialect.software]} ${target.variables['version']}.`, `Deploy a cluster of ${NAMES[software]}, or migrate offline.`),
    none('binary-log', 'red', wrong.map(([name]) => `${name} = ${variables[name]}`), 'Settings that prevent full row images in the binary log', `${setting.join(' ')} Sessions keep their format until they reconnect.`),
    unlogged.length > 0
      ? none('log-filters', 'red', unlogged, 'Databases whose changes the source leaves out of its binary log', unfilter)
      : none('log-filters', 'amber', [...filters.only, ...filters.ignored], 'Binary log filters, which can hide a TRUNCATE or ALTER that is run from another database', unfilter),
    judge('upstream', 'red', hidesUpstream, hasUpstream
      ? `The source replicates from another server, and ${hidesUpstream ? 'does not log' : 'logs'} those changes.`
      : 'No replication into the source was detected.', upstreamFix(source)),
    judge('log-access', 'red', unreadable !== undefined,
      unreadable === undefined ? 'Nothing prevents the account from fetching the binary log.' : `The binary log cannot be fetched: ${unreadable}`,
      `GRANT REPLICATION SLAVE, ${isMariadb ? 'BINLOG MONITOR' : 'REPLICATION CLIENT, LOCK TABLES'} ON *.* TO ${account};`),
    judge('log-retention', keptSeconds < copyMs / 500 ? 'red' : 'amber', keptSeconds < Math.max(RETENTION_SECONDS_MIN, copyMs / 500),
      `${keptSeconds === Infinity ? "The source's binary logs do not expire" : `The source keeps binary logs for ${keptSeconds} s`}; ` +
        `the migration does not extend that. The copy takes about ${Math.ceil(copyMs / 1000)} s.`,
      retentionFix(source, copyMs / 500)),
    none('storage-engines', 'red', tables.filter(({ engine, type }) => engine !== 'InnoDB' || type === 'SYSTEM VERSIONED').map(({ name }) => name), 'Tables that are not in InnoDB or are system-versioned, and so cannot be copied while they change', storageEnginesFix(tables)),
    none('primary-keys', 'amber', tables.filter(({ name, type }) => type !== 'SEQUENCE' && !keyed.has(name)).map(({ name }) => name),
      'Tables without a primary key, whose changes are slow to apply and whose differing rows cannot be identified', 'Add a primary key to each of them.'),
    none('long-transactions', 'amber', names.long, 'Transactions that have been writing for over a minute, and would delay the migration', 'Wait for them to end.'),
    judge('roll-back', 'amber', cannotReturn, `The account can${cannotReturn ? 'not' : ''} apply the changes of the cluster to the source, as a roll-back needs.`, `Cut over without reverse replication, or run: GRANT ${toReplay}, INSERT, UPDATE, DELETE, CREATE, DROP ON *.* TO ${account};`),
  ];
};

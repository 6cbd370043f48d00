import { anyText, choice, either, matching, powerOf, quantityOf, rangeOf, switchOf, wholeNumber, type ValueRule } from '@holdfast/domain/value-rules';
import { GIB, KIB } from '@holdfast/domain';

const UINT_MAX = 4_294_967_295;
const YEAR_SECONDS = 31_536_000;

/** Expands the suffixes K, M and G, which option files know and SET GLOBAL does not. Other values are unchanged. */
export const mysqlBytesOf = (value: string): string => {
  const [, digits, unit = ''] = /^(\d+)([kmg])$/i.exec(value) ?? [];
  return digits === undefined ? value : String(Number(digits) * KIB ** (powerOf(unit) as number));
};

/** The character set that a collation's name begins with. Undefined for MariaDB's `uca1400_…`, which fit several. */
export const characterSetOf = (collation: string | undefined): string | undefined => /^(?!uca\d)[a-z0-9]+/.exec(collation?.toLowerCase() ?? '')?.[0];

/** @param step the server rounds down to a multiple of it, and so does the recorded value */
const size =
  (least: number, most = Infinity, step = 1): ValueRule =>
  (text) => {
    const { digits, amount, unit } = quantityOf(text);
    const bytes = Math.floor((amount * KIB ** (powerOf(unit) ?? NaN)) / step) * step;
    if (!(bytes >= least && bytes <= most)) return { expected: `a size such as 64M, in bytes ${rangeOf(least, most)}` };
    if (!Number.isSafeInteger(bytes)) return wholeNumber(least)(text);
    const short = `${digits}${unit.charAt(0).toUpperCase()}`;
    return { value: mysqlBytesOf(short) === String(bytes) ? short : String(bytes) };
  };

const flag = switchOf(/^(?:on|off|0|1)$/i, 'ON', 'OFF');
const seconds = matching(/^\d{1,7}(?:\.\d{1,6})?$/, 'seconds, such as 2 or 0.5');
const word = matching(/^\w+$/, 'a name');
/** Holdfast's own sessions have no limit, but the endpoint's health checks have this one. */
const timeLimit = (rule: ValueRule): ValueRule => either(matching(/^0+(?:\.0+)?$/, '0 (no limit)'), rule);

const isolation: ValueRule = (text) => choice('READ-UNCOMMITTED, READ-COMMITTED, REPEATABLE-READ, SERIALIZABLE')(text.toUpperCase().replace(/[ _]/, '-'));

const MODES = [
  'ALLOW_INVALID_DATES, ANSI, ANSI_QUOTES, ERROR_FOR_DIVISION_BY_ZERO, HIGH_NOT_PRECEDENCE, IGNORE_SPACE, NO_AUTO_VALUE_ON_ZERO, NO_BACKSLASH_ESCAPES',
  'NO_DIR_IN_CREATE, NO_ENGINE_SUBSTITUTION, NO_UNSIGNED_SUBTRACTION, NO_ZERO_DATE, NO_ZERO_IN_DATE, ONLY_FULL_GROUP_BY, PAD_CHAR_TO_FULL_LENGTH',
  'PIPES_AS_CONCAT, REAL_AS_FLOAT, STRICT_ALL_TABLES, STRICT_TRANS_TABLES, TRADITIONAL',
];

const sqlMode = (...own: readonly string[]): ValueRule => {
  const known = [...MODES, ...own].join(', ');
  return (text) => {
    const modes = text.toUpperCase().match(/[^\s,]+/g) ?? [];
    const unknown = modes.find((mode) => 'expected' in choice(known)(mode));
    return unknown === undefined ? { value: modes.join(',') } : { expected: `a list without ${unknown}, which this server does not have. It has ${known}` };
  };
};

/** Variables that users may set. None affects replication, authentication or durability, and all change without a restart. */
const COMMON: Readonly<Record<string, ValueRule>> = {
  character_set_server: word,
  collation_server: word,
  binlog_cache_size: size(4 * KIB, Infinity, 4 * KIB),
  bulk_insert_buffer_size: size(0),
  connect_timeout: wholeNumber(2, YEAR_SECONDS),
  default_week_format: wholeNumber(0, 7),
  div_precision_increment: wholeNumber(0, 30),
  eq_range_index_dive_limit: wholeNumber(0, UINT_MAX),
  explicit_defaults_for_timestamp: flag,
  group_concat_max_len: size(4),
  innodb_adaptive_hash_index: flag,
  innodb_buffer_pool_size: size(32 * KIB * KIB, Infinity, KIB * KIB),
  innodb_ft_enable_stopword: flag,
  innodb_io_capacity: wholeNumber(100, UINT_MAX),
  innodb_io_capacity_max: wholeNumber(100, UINT_MAX),
  innodb_lock_wait_timeout: wholeNumber(0, GIB),
  innodb_online_alter_log_max_size: size(64 * KIB),
  innodb_print_all_deadlocks: flag,
  innodb_stats_on_metadata: flag,
  innodb_stats_persistent_sample_pages: wholeNumber(1),
  innodb_strict_mode: flag,
  interactive_timeout: wholeNumber(1, YEAR_SECONDS),
  join_buffer_size: size(128, Infinity, 128),
  lc_time_names: matching(/^[a-z]{2}_[a-z]{2}$/i, 'a locale such as de_DE'),
  local_infile: flag,
  lock_wait_timeout: wholeNumber(0, YEAR_SECONDS),
  log_bin_trust_function_creators: flag,
  log_queries_not_using_indexes: flag,
  long_query_time: seconds,
  // MySQL's CLONE fails with less, so no replica could be added.
  max_allowed_packet: size(2 * KIB * KIB, GIB, KIB),
  max_connections: wholeNumber(10, 100_000),
  max_heap_table_size: size(16 * KIB, Infinity, KIB),
  max_prepared_stmt_count: wholeNumber(0, 4_194_304),
  max_sort_length: size(64, 8 * KIB * KIB),
  max_sp_recursion_depth: wholeNumber(0, 255),
  min_examined_row_limit: wholeNumber(0, UINT_MAX),
  net_read_timeout: wholeNumber(1, YEAR_SECONDS),
  net_write_timeout: wholeNumber(1, YEAR_SECONDS),
  optimizer_search_depth: wholeNumber(0, 62),
  optimizer_switch: matching(/^\w+=(?:on|off|default)(?:,\w+=(?:on|off|default))*$/i, 'flags such as index_merge=off,mrr=on'),
  read_buffer_size: size(8 * KIB, 2 * GIB - 1, 4 * KIB),
  read_rnd_buffer_size: size(1, 2 * GIB - 1),
  slow_query_log: flag,
  sort_buffer_size: size(32 * KIB),
  table_definition_cache: wholeNumber(400, 524_288),
  table_open_cache: wholeNumber(10, 524_288),
  thread_cache_size: wholeNumber(0, 16_384),
  time_zone: matching(/^(?:[+-]\d\d?:[0-5]\d|[a-z][\w/+-]*)$/i, 'a name such as Asia/Tokyo, an offset such as +09:00, or SYSTEM'),
  tmp_table_size: size(KIB),
  transaction_isolation: isolation,
  wait_timeout: wholeNumber(1, YEAR_SECONDS),
};

export const MYSQL_VARIABLES: Readonly<Record<string, ValueRule>> = {
  ...COMMON,
  block_encryption_mode: anyText,
  cte_max_recursion_depth: wholeNumber(0, UINT_MAX),
  explain_format: (text) => choice('TRADITIONAL, JSON, TREE')(text.toUpperCase()),
  explain_json_format_version: wholeNumber(1, 2),
  information_schema_stats_expiry: wholeNumber(0, YEAR_SECONDS),
  innodb_redo_log_capacity: size(32 * KIB * KIB, 512 * GIB, KIB * KIB),
  max_execution_time: timeLimit(wholeNumber(100, UINT_MAX)),
  range_optimizer_max_mem_size: size(0),
  restrict_fk_on_non_standard_key: flag,
  sql_mode: sqlMode('TIME_TRUNCATE_FRACTIONAL'),
  temptable_max_ram: size(2 * KIB * KIB),
};

export const MARIADB_VARIABLES: Readonly<Record<string, ValueRule>> = {
  ...COMMON,
  innodb_log_file_size: size(32 * KIB * KIB, 512 * GIB, KIB * KIB),
  innodb_snapshot_isolation: flag,
  max_recursive_iterations: wholeNumber(0, UINT_MAX),
  max_statement_time: timeLimit(matching(/^(?:[1-9]\d{0,6}(?:\.\d{1,6})?|0\.[1-9]\d{0,5})$/, 'at least 0.1 seconds')),
  performance_schema: matching(/^(?:on|off|0|1)$/i, 'ON or OFF'),
  sql_mode: sqlMode(
    'DB2, EMPTY_STRING_IS_NULL, IGNORE_BAD_TABLE_OPTIONS, MAXDB, MSSQL, MYSQL323, MYSQL40, NO_AUTO_CREATE_USER, NO_FIELD_OPTIONS, NO_KEY_OPTIONS',
    'NO_TABLE_OPTIONS, ORACLE, POSTGRESQL, SIMULTANEOUS_ASSIGNMENT, TIME_ROUND_FRACTIONAL',
  ),
};

/** Those of both servers. */
export const MYSQL_OPEN: readonly string[] = Object.keys({ ...MYSQL_VARIABLES, ...MARIADB_VARIABLES });

export const REDO_VARIABLES: readonly string[] = ['innodb_redo_log_capacity', 'innodb_log_file_size'];

/** Servers read these only when they start. */
export const START_VARIABLES: readonly string[] = ['performance_schema'];

/** Those that the administrator may set in SQL. The others must be checked against the machine first. */
export const MYSQL_OPEN_IN_SQL: readonly string[] = MYSQL_OPEN.filter(
  (name) => !['innodb_buffer_pool_size', ...REDO_VARIABLES, ...START_VARIABLES].includes(name),
);

/** `utf8` is another name of `utf8mb3`. */
const isSameSet = (one: string, other: string): boolean => one.toLowerCase().replace(/^utf8$/, 'utf8mb3') === other.replace(/^utf8$/, 'utf8mb3');

/** Returns why the values cannot be in force together. */
export const mysqlConflict = (values: Readonly<Record<string, string | null>>): string | undefined => {
  const { character_set_server: set, collation_server: collation, innodb_io_capacity: capacity, innodb_io_capacity_max: most } = values;
  const needed = characterSetOf(collation ?? undefined);
  if (typeof set === 'string' && needed !== undefined && !isSameSet(set, needed)) {
    return `collation_server = ${collation} is not a collation of character_set_server = ${set}. Change both, or unset one.`;
  }
  return Number(capacity) > Number(most ?? Infinity)
    ? `innodb_io_capacity = ${capacity} is above innodb_io_capacity_max = ${most}. Change both, or unset one.`
    : undefined;
};

import type { EngineFamily } from './engine-traits.js';

/**
 * PostgreSQL parameters that users may not set. Holdfast's guarantees, sessions and log parsing depend on them (`synchronous_commit=off` loses
 * acknowledged commits), or they set addresses and file locations. The driver also refuses whole categories of parameters.
 */
const POSTGRESQL_CLOSED: readonly string[] = [
  ...['fsync', 'full_page_writes', 'lc_messages', 'log_line_prefix', 'log_min_messages', 'pg_stat_statements.max', 'session_replication_role', 'synchronous_commit', 'wal_level', 'wal_log_hints'],
  ...['archive_command', 'archive_library', 'archive_mode', 'config_file', 'data_directory', 'hba_file', 'hot_standby', 'ident_file', 'listen_addresses', 'max_replication_slots', 'password_encryption', 'port'],
  ...['primary_conninfo', 'primary_slot_name', 'restart_after_crash', 'restore_command', 'shared_preload_libraries', 'ssl', 'superuser_reserved_connections', 'synchronous_standby_names'],
  ...['unix_socket_directories', 'wal_keep_size', 'wal_receiver_timeout', 'wal_sender_timeout'],
];

/** MySQL and MariaDB variables that users may set. None affects replication, authentication, durability or SQL parsing. */
export const MYSQL_OPEN: readonly string[] = [
  ...['character_set_server', 'collation_server', 'connect_timeout', 'group_concat_max_len', 'innodb_adaptive_hash_index', 'innodb_io_capacity', 'innodb_io_capacity_max'],
  ...['innodb_lock_wait_timeout', 'innodb_print_all_deadlocks', 'interactive_timeout', 'join_buffer_size', 'lock_wait_timeout', 'log_queries_not_using_indexes', 'long_query_time'],
  ...['max_allowed_packet', 'max_connections', 'max_heap_table_size', 'net_read_timeout', 'net_write_timeout', 'read_buffer_size', 'read_rnd_buffer_size', 'slow_query_log'],
  ...['sort_buffer_size', 'table_definition_cache', 'table_open_cache', 'thread_cache_size', 'time_zone', 'tmp_table_size', 'wait_timeout'],
];

/**
 * Valkey and Redis settings that users may set. None affects replication, durability, authentication or file locations.
 * All can be changed at run time: https://valkey.io/topics/valkey.conf/
 */
const REDIS_OPEN: readonly string[] = [
  ...['maxmemory-policy', 'maxmemory-samples', 'maxmemory-clients', 'maxclients', 'timeout', 'notify-keyspace-events', 'tracking-table-max-keys', 'busy-reply-threshold'],
  ...['slowlog-log-slower-than', 'slowlog-max-len', 'latency-monitor-threshold', 'latency-tracking', 'hz', 'dynamic-hz', 'activedefrag'],
  ...['lazyfree-lazy-eviction', 'lazyfree-lazy-expire', 'lazyfree-lazy-server-del', 'lazyfree-lazy-user-del', 'lazyfree-lazy-user-flush'],
  ...['hash-max-listpack-entries', 'hash-max-listpack-value', 'list-max-listpack-size', 'list-compress-depth', 'set-max-intset-entries', 'set-max-listpack-entries'],
  ...['set-max-listpack-value', 'zset-max-listpack-entries', 'zset-max-listpack-value', 'stream-node-max-bytes', 'stream-node-max-entries'],
];

/** Returns why a parameter cannot be set, as far as is known without a server. In PostgreSQL, resetting to the default (`null`) is always allowed. */
export const whyParameterIsClosed = (family: EngineFamily, name: string, value: string | null): string | undefined => {
  if (family === 'postgresql') return value !== null && POSTGRESQL_CLOSED.includes(name) ? `${name} is Holdfast's own and cannot be changed.` : undefined;
  const open = family === 'mysql' ? MYSQL_OPEN : REDIS_OPEN;
  return open.includes(name) ? undefined : `${name} cannot be set: replication or safety depends on it, or it does not exist. Possible are ${open.join(', ')}.`;
};

import { POOL_LOOKUP, POOL_SIZES, POOL_USERS, poolUserOf, type PoolMode, type PoolSettings } from '@holdfast/domain';
import { has } from './versions.js';

/** Relative to the machine's data directory, where services run. */
export const FILES = {
  config: 'pgbouncer.ini',
  hba: 'pool-hba.conf',
  users: 'pool-users.txt',
  identity: 'pool.pem',
  authority: 'pool-authority.pem',
  script: 'pool-control.pl',
} as const;

/** An alias of the database in which users are looked up. It has connections of its own, so that busy clients cannot keep others from logging in. */
const LOOKUP_DATABASE = 'holdfast_lookup';

/** What only a restart can change. */
export interface Setup {
  readonly version: string;
  /** A reload would change it too, but connected clients would lose their prepared statements or their session without being told. */
  readonly mode: PoolMode;
  /** The value of `track_extra_parameters`. */
  readonly tracked: string;
}

/** Tracked rather than ignored where possible: from 1.20 to 1.26.0, a list of ignored parameters lets anyone hang PgBouncer (CVE-2026-107349). */
const SENT_BY_JDBC = 'extra_float_digits';

/** What clients may set when they connect, besides the parameters that PostgreSQL reports. PgBouncer has no wildcard. Every user may set these. */
const UNREPORTED = [
  ...['statement_timeout', 'lock_timeout', 'idle_in_transaction_session_timeout', 'default_transaction_isolation', 'synchronous_commit'],
  ...['work_mem', 'maintenance_work_mem', 'jit', 'plan_cache_mode', 'client_min_messages', 'bytea_output'],
];

export const setupFor = (version: string, mode: PoolMode): Setup => {
  const extra = has(version, 'unreportedParameters') ? UNREPORTED : ['IntervalStyle'];
  return { version, mode, tracked: has(version, 'tracking') ? [SENT_BY_JDBC, ...extra].join(',') : '' };
};

/** Neither the console nor the roles for lookups can be used over the network. */
export const renderHba = (clients: readonly string[]): string => {
  const everybody = ['0.0.0.0/0', '::/0'];
  const ranges = clients.map((client) => (client.includes('/') ? client : `${client}/${client.includes(':') ? 128 : 32}`));
  return [
    ...everybody.flatMap((range) => [`host pgbouncer,${LOOKUP_DATABASE} all ${range} reject\n`, `host all ${POOL_USERS.join()} ${range} reject\n`]),
    ...(ranges.length === 0 ? everybody : ranges).map((range) => `host all all ${range} scram-sha-256\n`),
    // Without a matching rule, later versions would answer "no authentication method is found".
    ...everybody.map((range) => `host all all ${range} reject\n`),
  ].join('');
};

/** PgBouncer refuses a file with a setting that it does not know, so the text depends on the version. */
export const renderConfig = (
  address: string,
  { port, readWritePort, identity, password }: PoolSettings,
  { version, mode, tracked }: Setup,
): string => `; Written by Holdfast; changes are overwritten.
[databases]
* = host=${address} port=${readWritePort} auth_user=${poolUserOf(password)}
${LOOKUP_DATABASE} = host=${address} port=${readWritePort} auth_user=${poolUserOf(password)} dbname=${POOL_LOOKUP.database} pool_mode=transaction pool_size=5

[pgbouncer]
listen_addr = ${address}
listen_port = ${port}
listen_backlog = 1024
unix_socket_dir = .
unix_socket_mode = 0700
auth_type = hba
auth_hba_file = ${FILES.hba}
auth_file = ${FILES.users}
auth_query = select * from ${POOL_LOOKUP.routine}($1)
${has(version, 'lookupDatabase') ? `auth_dbname = ${LOOKUP_DATABASE}` : ''}
pool_mode = ${mode}
default_pool_size = ${POOL_SIZES[mode]}
${has(version, 'preparedStatements') ? 'max_prepared_statements = 200' : ''}
max_db_connections = 100
max_client_conn = 4000
; The default would keep clients out for 15 s after a failover.
server_login_retry = 0.1
; An idle connection keeps its database from being dropped.
server_idle_timeout = 60
; As at the other addresses. The system's default finds a client that has vanished only after two hours.
tcp_keepidle = 60
tcp_keepintvl = 10
tcp_keepcnt = 6
${has(version, 'tracking') ? `track_extra_parameters = ${tracked}` : ''}
ignore_startup_parameters = ${tracked.includes(SENT_BY_JDBC) ? '' : SENT_BY_JDBC}
log_connections = 0
log_disconnections = 0
log_stats = 0
${identity === undefined ? '' : ENCRYPTION}`;

/** Host names are not verified: the CA signs only for this cluster, and any node may be the primary. */
const ENCRYPTION = `client_tls_sslmode = require
client_tls_key_file = ${FILES.identity}
client_tls_cert_file = ${FILES.identity}
server_tls_sslmode = verify-ca
server_tls_ca_file = ${FILES.authority}
`;

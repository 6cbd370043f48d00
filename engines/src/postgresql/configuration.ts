import { GIB, LOG_BYTES_MIN, LOG_SHARE_OF_ROOM, type DiskSpace, type EngineCredentials, MIB, type Replay, type ServerSize, type SyncPolicy } from '@holdfast/domain';
import { clamp } from '../kit/spec/values.js';
import { POSTGRESQL_CHECK } from './spec/check.js';
import { memoryOfPlan, settingsFor, workerProcessesFor } from './spec/tuning.js';
import { NotASyncPolicy } from '../kit/node-errors.js';

/** A value in postgresql.conf: quotes are doubled; backslashes too, because the parser reads escapes. */
export const quoteSetting = (value: string): string => `'${value.replaceAll('\\', '\\\\').replaceAll("'", "''")}'`;

/** A value in a libpq connection string. */
export const quoteConninfo = (value: string): string => `'${value.replaceAll('\\', '\\\\').replaceAll("'", "\\'")}'`;

/** A field of a passfile: `:` and `\` are escaped. */
export const quotePassfile = (value: string): string => value.replace(/[\\:]/g, (found) => `\\${found}`);

const megabytes = (bytes: number): string => `${Math.floor(bytes / MIB)}MB`;

/**
 * A hot standby stops replaying when one of these is lower than on its primary. They therefore do not depend on the node's own machine,
 * and a new replica takes its upstream's values: see `SHARED_SETTINGS`.
 */
export const FIRST_SHARED_SETTINGS: Readonly<Record<string, string>> = {
  max_connections: '200',
  // Parallel queries, logical replication, extensions such as TimescaleDB: 8 each, and some for the users' own.
  max_worker_processes: '32',
  max_prepared_transactions: '0',
  max_locks_per_transaction: '64',
  // Enough for 11 replicas, each with a copy running, plus backups and subscribers. Each WAL sender slot costs a few kB.
  max_wal_senders: '32',
};

/** Settings in which a node must not be lower than its primary. */
export const SHARED_SETTINGS: readonly string[] = Object.keys(FIRST_SHARED_SETTINGS);

/** Holdfast's values of them on a node. */
export const sharedSettingsFor = ({ tunedFor }: ServerSize): Readonly<Record<string, string>> => ({
  ...FIRST_SHARED_SETTINGS,
  max_worker_processes: String(workerProcessesFor(tunedFor)),
});

export const renderSharedConfig = (settings: Readonly<Record<string, string>> = FIRST_SHARED_SETTINGS): string =>
  Object.entries(settings)
    .map(([name, value]) => `${name} = ${quoteSetting(value)}\n`)
    .join('');

/** Valid with or without replicas, so that adding a replica needs no restart. */
const REPLICATION: Readonly<Record<string, string>> = {
  // Needed for migrations and logical subscribers, not for physical replicas. Writes about 2 % more WAL (docs/reference/engines/postgresql.md).
  wal_level: 'logical',
  max_replication_slots: '32',
  max_logical_replication_workers: '8',
  // Changing archive_mode needs a restart, archive_command only a reload. Without a command, WAL would be kept forever.
  archive_mode: 'on',
  archive_command: 'true',
  hot_standby: 'on',
  // Lets pg_rewind work even on a data directory without checksums.
  wal_log_hints: 'on',
  wal_keep_size: '256MB',
  wal_receiver_status_interval: '1s',
  // The longest that an unresponsive replica can delay the primary's shutdown. A slow replica reconnects. Copies set their own, longer timeout.
  wal_sender_timeout: '5s',
  recovery_target_timeline: 'latest',
};

/** Only on replicas, since they also apply to the logical subscriptions of a primary. */
export const STANDBY_CONFIG = renderSharedConfig({
  // A replica sleeps this long (default: 5 s) when its upstream dies during a request for WAL, which delays its promotion.
  wal_retrieve_retry_interval: '100ms',
  wal_receiver_timeout: '5s',
});

export const OPERATION: Readonly<Record<string, string>> = {
  // Room for the control plane even when the application has taken every other connection.
  superuser_reserved_connections: '8',
  password_encryption: 'scram-sha-256',
  unix_socket_directories: '',
  checkpoint_timeout: '5min',
  checkpoint_completion_target: '0.9',
  max_wal_size: '1GB',
  min_wal_size: '80MB',
  restart_after_crash: 'on',
  // Frees the connection of an unreachable client after about half a minute instead of two hours.
  tcp_keepalives_idle: '10s',
  tcp_keepalives_interval: '5s',
  tcp_keepalives_count: '4',
  logging_collector: 'off',
  log_destination: 'stderr',
  log_line_prefix: '%m [%p] %q%u@%d ',
  log_checkpoints: 'on',
  log_statement: 'none',
  lc_messages: 'C',
  timezone: 'UTC',
  log_timezone: 'UTC',
};

/**
 * How much WAL a disconnected replica or subscriber may retain without filling the disk; beyond that it needs a new copy. At most a tenth of
 * the disk, and a third of what is free.
 */
export const slotKeepBytes = ({ diskTotalBytes, diskFreeBytes, tunedFor }: DiskSpace & Pick<ServerSize, 'tunedFor'>): number =>
  clamp(Math.min(diskTotalBytes / 10, diskFreeBytes * LOG_SHARE_OF_ROOM), LOG_BYTES_MIN, tunedFor === undefined ? 64 * GIB : Infinity);

export interface MainSettings extends ServerSize {
  readonly diskTotalBytes: number;
  readonly diskFreeBytes: number;
  /** Absolute paths on the machine. */
  readonly hbaPath: string;
  readonly identPath: string;
  readonly includes: readonly string[];
  /** Key and certificate in one file; absent if the server has none. */
  readonly identityPath?: string;
  /** Libraries that the server preloads, and their settings. */
  readonly preloaded?: readonly string[];
  readonly further?: Readonly<Record<string, string>>;
}

/** The whole postgresql.conf of a node. It has nothing in it that depends on the node's role. */
export const renderMainConfig = (settings: MainSettings): string => {
  const all: Record<string, string> = {
    ...REPLICATION,
    max_slot_wal_keep_size: megabytes(slotKeepBytes(settings)),
    ...memoryOfPlan(settings.memoryBytes),
    ...OPERATION,
    ...(settings.tunedFor && Object.fromEntries(Object.entries(settingsFor(settings)).filter(([name]) => !SHARED_SETTINGS.includes(name)))),
    ...(settings.preloaded?.length ? { shared_preload_libraries: settings.preloaded.join(',') } : {}),
    ...settings.further,
    ...(settings.identityPath === undefined ? { ssl: 'off' } : { ssl: 'on', ssl_cert_file: settings.identityPath, ssl_key_file: settings.identityPath }),
    hba_file: settings.hbaPath,
    ident_file: settings.identPath,
  };
  const lines = Object.entries(all).map(([name, value]) => `${name} = ${quoteSetting(value)}`);
  const includes = settings.includes.map((path) => `include_if_exists = ${quoteSetting(path)}`);
  return ['# Written by Holdfast; changes are overwritten.', ...lines, ...includes, ''].join('\n');
};

export interface UpstreamSettings {
  readonly host: string;
  readonly port: number;
  readonly user: string;
  readonly passfilePath: string;
  /** CA certificate for verifying the upstream; absent if the upstream has no certificate. */
  readonly authorityPath?: string;
  /** Becomes application_name, by which synchronous_standby_names knows this node. */
  readonly nodeName: string;
  readonly slotName: string;
  /** The replica copies the upstream's logical slots. */
  readonly synchronizesSlots?: boolean;
  readonly replay?: Replay | undefined;
}

/**
 * libpq's connection string for replication. Built here because newer client programs write options that older servers reject.
 *
 * @param settings for the session on the upstream. The idle timeout is always disabled, whatever users have configured
 */
export const conninfoOf = (upstream: Omit<UpstreamSettings, 'slotName'>, further: { readonly dbname?: string } = {}, settings: readonly string[] = []): string =>
  Object.entries({
    host: upstream.host,
    port: String(upstream.port),
    user: upstream.user,
    ...further,
    passfile: upstream.passfilePath,
    ...(upstream.authorityPath === undefined ? {} : { sslmode: 'verify-full', sslrootcert: upstream.authorityPath }),
    application_name: upstream.nodeName,
    options: ['idle_session_timeout=0', ...settings].map((setting) => `-c ${setting}`).join(' '),
    connect_timeout: '5',
    keepalives_idle: '5',
    keepalives_interval: '2',
    keepalives_count: '3',
  })
    .map(([key, value]) => `${key}=${quoteConninfo(value)}`)
    .join(' ');

/** The worker that copies logical slots connects to a database. */
export const primaryConninfoOf = (upstream: UpstreamSettings): string =>
  conninfoOf(upstream, upstream.synchronizesSlots === true ? { dbname: 'postgres' } : {});

export const renderUpstreamConfig = (upstream: UpstreamSettings): string =>
  [
    `primary_conninfo = ${quoteSetting(primaryConninfoOf(upstream))}`,
    `primary_slot_name = ${quoteSetting(upstream.slotName)}`,
    ...(upstream.synchronizesSlots === true ? ['sync_replication_slots = on', 'hot_standby_feedback = on'] : []),
    renderReplay(upstream.replay),
  ].join('\n');

/** A target needs a restart. Settings are read before the names of time zones are known. */
export const renderReplay = ({ delayMs, stopAt }: Replay = {}): string => {
  if (stopAt === undefined) return delayMs === undefined ? '' : renderSharedConfig({ recovery_min_apply_delay: `${delayMs}ms` });
  return renderSharedConfig({ recovery_target_time: stopAt.replace('Z', '+00'), recovery_target_inclusive: 'off', recovery_target_action: 'pause' });
};

/**
 * `ANY k ("a","b")`, or empty for asynchronous.
 *
 * @throws NotASyncPolicy when more replicas must confirm than there are: every commit would wait for ever.
 */
export const synchronousStandbyNames = (policy: SyncPolicy): string => {
  if (!Number.isInteger(policy.required) || policy.required < 0 || policy.required > new Set(policy.among).size) {
    throw new NotASyncPolicy(policy);
  }
  if (policy.required === 0) return '';
  const names = [...new Set(policy.among)].map((name) => `"${name.replaceAll('"', '""')}"`);
  return `ANY ${policy.required} (${names.join(',')})`;
};

export const renderSyncConfig = (policy: SyncPolicy): string => `synchronous_standby_names = ${quoteSetting(synchronousStandbyNames(policy))}\n`;

const quoteHba = (value: string): string => `"${value.replaceAll('"', '""')}"`;

/**
 * Who may connect: everybody by password (SCRAM), from the given networks only, and a backup from its own node. The replication user
 * reaches nothing but replication and, for pg_rewind, the database `postgres`.
 *
 * @param onlyEncrypted rejects unencrypted connections, except local ones
 */
export const renderHba = (credentials: EngineCredentials, networks: readonly string[], onlyEncrypted = false): string => {
  const replication = quoteHba(credentials.replication.user);
  const check = quoteHba(POSTGRESQL_CHECK.account);
  const rules = networks.flatMap((network) => {
    const host = onlyEncrypted && !network.startsWith('127.') ? 'hostssl' : 'host';
    return [
      // HAProxy cannot begin TLS the way PostgreSQL does.
      `host ${POSTGRESQL_CHECK.database} ${check} ${network} ${credentials.isCheckOpen ? 'password' : 'scram-sha-256'}`,
      `host all ${check} ${network} reject`,
      `${host} replication ${replication} ${network} scram-sha-256`,
      `${host} postgres ${replication} ${network} scram-sha-256`,
      `host all ${replication} ${network} reject`,
      `${host} all all ${network} scram-sha-256`,
    ];
  });
  // A node's backup reads from its own server. Those bytes never reach a network, and TLS would take a tenth of the backup's processor time.
  // It comes last, because testing it lists the network interfaces.
  const own = `hostnossl replication ${replication} samehost scram-sha-256`;
  return ['# Written by Holdfast; changes are overwritten.', ...rules, own, ''].join('\n');
};

/** The replication user's password for any upstream, so that a new upstream needs no new file. */
export const renderPassfile = (replication: EngineCredentials['replication']): string =>
  `*:*:*:${quotePassfile(replication.user)}:${quotePassfile(replication.password)}\n`;

/** Set on the primary while it subscribes to the source of a migration. */
export const MIGRATION_SETTINGS: Readonly<Record<string, string>> = { wal_receiver_timeout: '60s', wal_retrieve_retry_interval: '2s' };

/** Settings that only the driver sets. They are removed from postgresql.auto.conf, which would override the driver's files. */
export const OWNED_SETTINGS: readonly string[] = [
  'primary_conninfo',
  'primary_slot_name',
  'synchronous_standby_names',
  'recovery_target_timeline',
  'hba_file',
  'listen_addresses',
  'port',
  // Set on single nodes, and must not come along with a copy or a rewind: see SUMMARIZES_SINCE in settings.ts.
  'summarize_wal',
  ...Object.keys(MIGRATION_SETTINGS),
];

/** postgresql.auto.conf without the settings the driver owns; a copy brings its upstream's. */
export const withoutOwnedSettings = (autoConfig: string, kept: readonly string[] = []): string => {
  const removed = OWNED_SETTINGS.filter((name) => !kept.includes(name));
  return autoConfig
    .split('\n')
    .filter((line) => !removed.includes((/^\s*([A-Za-z_.]+)/.exec(line)?.[1] ?? '').toLowerCase()))
    .join('\n');
};

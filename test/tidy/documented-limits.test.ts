// The values in docs/reference/defaults-and-limits.md are those of the code.
import { readFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from '@jest/globals';
import 'reflect-metadata';
import * as domain from '@holdfast/domain';
import { POWER_OFF_MS } from '../../domain/src/health/cloud-health.js';
import { JSON_DEPTH_MAX } from '../../domain/src/grammar/json-depth.js';
import * as machines from '../../activities/src/machine.activities.js';
import * as keptData from '../../engines/src/kit/kept-data.js';
import * as archiver from '../../engines/src/mysql/backups/archiver.js';
import * as groupReplication from '../../engines/src/mysql/group-replication/configuration.js';
import * as mysqlMigration from '../../engines/src/mysql/migration/prechecks.js';
import * as mysql from '../../engines/src/mysql/server.js';
import * as postgresql from '../../engines/src/postgresql/configuration.js';
import { UNICODE } from '../../engines/src/postgresql/locale.js';
import * as postgresqlMigration from '../../engines/src/postgresql/migration/prechecks.js';
import { RESERVES_CONNECTIONS_SINCE } from '../../engines/src/postgresql/server.js';
import { SYNC_LAG_SECONDS_MAX } from '../../engines/src/redis/configuration.js';
import { INVITATION_DAYS } from '../../infra/src/access/members.js';
import { LINK_MINUTES, SESSION_HOURS } from '../../infra/src/access/sessions.js';
import { DEFAULT_PORTS, readConfiguration } from '../../infra/src/configuration/index.js';
import * as dns from '../../infra/src/dns/index.js';
import * as haproxy from '../../infra/src/endpoints/haproxy/configuration.js';
import { renderConfig, setupFor } from '../../infra/src/endpoints/pgbouncer/configuration.js';
import * as notifiers from '../../infra/src/notifiers/index.js';
import { LEASE_PORT, LEASE_TIMES } from '../../infra/src/providers/debian/debian-leases.js';
import * as reaper from '../../infra/src/providers/index.js';
import { RESOLUTIONS, SAMPLE_INTERVAL_MS } from '../../infra/src/read-models/node-samples.js';
import { LISTING_BYTES_MAX, NAMES_MAX } from '../../infra/src/repositories/limits.js';
import { OWN_CONNECTIONS } from '../../infra/src/storage/index.js';
import { RATE_LIMITS } from '../../services/api/src/access/access-hook.js';
import { MUTE_DAYS_MAX } from '../../services/api/src/alerts/alerts.module.js';
import * as availability from '../../services/api/src/audit/availability.controller.js';
import { BODY_LIMIT_BYTES } from '../../services/api/src/create-api.js';
import { STREAMS_PER_TOKEN_MAX } from '../../services/api/src/facts/facts.module.js';
import { LIMIT_DEFAULT, LIMIT_MAX } from '../../services/api/src/http/requests.js';
import { LINES_DEFAULT, LINES_MAX } from '../../services/api/src/nodes/log-limits.js';
import { LIFE_DAYS_MAX } from '../../services/api/src/tokens/tokens.module.js';
import { MISSED_INTERVALS_MAX, PROBE_INTERVAL_MS, UNTOUCHED_MS_MAX } from '../../services/worker/src/main/operations/direct-runs.js';
import * as dnsKeeper from '../../services/worker/src/main/dns-keeper.js';
import { LOG_INTERVAL_MS } from '../../services/worker/src/background/logs/log-collector.js';
import { TERMINAL_MS_MAX, TERMINALS_PER_NODE_MAX } from '../../services/worker/src/background/nodes/node-access.js';
import { REPLACEMENTS_PER_DAY_MAX } from '../../services/worker/src/main/remedies/remedies.js';
import * as updateWatch from '../../services/worker/src/background/nodes/update-watch.js';
import * as worker from '../../services/worker/src/wiring.js';
import * as drain from '../../workflows/src/operations/nodes/drain-node.js';
import * as rotation from '../../workflows/src/operations/security/rotate-credentials.js';
import { repository } from './repository-files.js';

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;

const count = (value: number): string => value.toLocaleString('en-US');
const plural = (value: number, unit: string): string => `${count(value)} ${unit}${value === 1 ? '' : 's'}`;
const seconds = (ms: number): string => `${ms / 1000} s`;
const minutes = (ms: number): string => plural(ms / 60_000, 'minute');
const hours = (ms: number): string => plural(ms / HOUR_MS, 'hour');
const days = (ms: number): string => plural(ms / DAY_MS, 'day');
const mib = (bytes: number): string => `${bytes / 1024 ** 2} MiB`;
const gib = (bytes: number): string => `${bytes / 1024 ** 3} GiB`;
const percent = (share: number): string => `${count(share * 100)} %`;
const every = (ms: number): string => ({ [DAY_MS]: 'daily', [7 * DAY_MS]: 'weekly' })[ms] ?? `every ${hours(ms)}`;

const textOf = (path: string): string => readFileSync(join(repository, path), 'utf8');
const numberIn = (text: string, pattern: RegExp): number => Number(pattern.exec(text)?.[1]);

const { ALERT_RULES, MAX_LAG_RANGE_MS, POOL_SIZES, RETENTION, SETTINGS } = domain;
const pool = renderConfig('127.0.0.1', { port: domain.POOL_PORT, readWritePort: 5432, password: '', clients: [] }, setupFor('1.24.0', 'transaction'));
const compose = textOf('docker-compose.yml');
const configuration = readConfiguration({}, join(tmpdir(), 'holdfast-documented-checkout'));
const workerConnections =
  worker.DATABASE_CONNECTIONS + OWN_CONNECTIONS + worker.BACKGROUND_CONNECTIONS.maxConnections + worker.BACKGROUND_CONNECTIONS.ownConnections;

/** Each row's title, and the phrases that the row must contain. */
const ROWS: Readonly<Record<string, readonly string[]>> = {
  'Failover: detection': [
    `no listener for ${seconds(domain.RESTART_MS)} (${seconds(domain.RESTART_BY_SYSTEMD_MS)} over SSH`,
    `no answer for ${seconds(domain.HANGING_MS)}`,
  ],
  'Failover: loss limit': [mib(SETTINGS.maxLossBytes)],
  'Failovers per hour': [count(SETTINGS.failoversPerHour)],
  Lease: [`${seconds(LEASE_TIMES.leaseMs)}, renewed every ${seconds(LEASE_TIMES.askMs)}`, `UDP ${LEASE_PORT}`, `waits ${seconds(LEASE_TIMES.waitMs)}`],
  Switchover: [`${mib(domain.PROMOTION_LAG_BYTES_MAX)} behind`, `up to ${seconds(haproxy.WAIT_MS)}`],
  'Automatic repair of a replica': [minutes(domain.FENCED_MS)],
  'Replacing a dedicated endpoint machine': [`${seconds(machines.RESTART_MS)} in Docker`, `${minutes(machines.HOST_RESTART_MS)} over SSH`],
  'Powering off a lost primary on a cloud': [seconds(POWER_OFF_MS)],
  'Replacing a lost member or shard replica': [minutes(domain.REPLACE_AFTER_MS), `${REPLACEMENTS_PER_DAY_MAX} attempts`, hours(reaper.GRACE_MS)],
  Maintenance: [`at most ${days(domain.MAINTENANCE_MS_MAX)}`],
  'Termination protection': [`${SETTINGS.terminationProtection ? 'on' : 'off'} (`],
  'Comparison of rows': [`at most ${domain.COMPARED_TABLES_MAX} tables`, `${domain.COMPARISON_DAYS} days`],
  'Schema change': [
    `${domain.SCHEMA_LIMITS.statements} statements`,
    `${domain.SCHEMA_LIMITS.lockTimeoutMs / 1000} s`,
    plural(domain.SCHEMA_LIMITS.retryForMs / 60_000, 'minute'),
  ],
  Drills: [`every ${plural(domain.drillsOf({}).drillWeeks, 'week')}`, `at most ${domain.DRILL_WEEKS_MAX}`, plural(availability.DEFAULT_DAYS, 'day')],
  'Drain grace period': [minutes(drain.GRACE_MS)],
  'Smallest group, smallest sharded cluster': [`${domain.MEMBERS_MIN} members`, `${domain.SHARDS_MIN} shards`],
  'Backups of a deleted cluster': [`${domain.DELETED_DAYS} days`],
  'Running without Temporal': [`${seconds(MISSED_INTERVALS_MAX * PROBE_INTERVAL_MS)} without an answer`, `${seconds(UNTOUCHED_MS_MAX)} without a start`],

  'Server certificates': [`valid ${domain.CERTIFICATE_DAYS} days`, `renewed after ${count(domain.CERTIFICATE_DAYS * domain.RENEWED_AT)}`],
  'Cluster CA': [`${domain.AUTHORITY_DAYS / 365} years`],
  Allowlist: [`${count(domain.ALLOWLIST_ENTRIES_MAX)} entries`],
  'Old password after a rotation': [`${hours(rotation.GRACE_MS)}, at most ${days(rotation.GRACE_MS_MAX)}`],
  Pool: [
    `port ${domain.POOL_PORT}`,
    `${POOL_SIZES.transaction} server connections`,
    `${POOL_SIZES.session} in session mode`,
    `${numberIn(pool, /^max_db_connections = (\d+)/m)} per database`,
  ],
  'Ports of an endpoint on nodes without `--address`': [`plus ${domain.NODE_PORT_OFFSET}`],
  'Check for updates': [`every ${updateWatch.CHECK_MS / HOUR_MS} hours`, `every ${updateWatch.SOONER_MS / 60_000} minutes`],
  'Automatic disk growth': [`below ${domain.GROWTH_FREE_SHARE * 100} % free`],
  'Replica lag on the read-only address': [`${seconds(domain.MAX_LAG_MS)}; ${seconds(MAX_LAG_RANGE_MS.min)} to ${days(MAX_LAG_RANGE_MS.max)}`],
  'Client connections': [`${count(haproxy.CONNECTIONS_MAX)} at the endpoint`, `${count(numberIn(pool, /^max_client_conn = (\d+)/m))} at the pool`],
  'Waiting for a server': [`${seconds(haproxy.WAIT_MS)} at the endpoint`],
  'DNS hook': [`${seconds(dns.LIMIT_MS)} a call`, `every ${minutes(dnsKeeper.TIMES.refreshMs)}`],

  'Databases in a live PostgreSQL migration': [`at most ${postgresqlMigration.LIVE_DATABASES_MAX}`],
  'Free disk for a migration': [`${postgresqlMigration.ROOM_FACTOR} (PostgreSQL)`, `${mysqlMigration.ROOM_SHARE} (MySQL`],
  'Age of the comparison at a cut-over': [`${domain.COMPARISON_HOURS_MAX} hours`],
  'Backup schedule': [`then ${every(domain.DEFAULT_SCHEDULE.everyMs)}`],
  'Backup retention': [`${RETENTION[1].days}, ${RETENTION[2].days} or ${RETENTION[3].days} days`],
  'Backup verification': [`then ${every(domain.PROOF_AGE_MS_MAX)}`, `${DAY_MS / domain.REPEAT_PAUSE.msMin} repeats a day`],
  "Objects in a repository's listing": [`${count(NAMES_MAX)} or ${mib(LISTING_BYTES_MAX)}`],

  'PostgreSQL `max_connections`': [
    `${postgresql.FIRST_SHARED_SETTINGS['max_connections']}, including ${postgresql.OPERATION['superuser_reserved_connections']} for Holdfast`,
    `(from ${RESERVES_CONNECTIONS_SINCE})`,
  ],
  'PostgreSQL locale and encoding': [`\`${UNICODE}\``],
  'Preserved data of a former primary': [`${keptData.KEPT_DAYS} days`],
  'Binary log archiving interval': [`${archiver.ROUND_SECONDS} s`],
  'Binary log on a node': [`${mysql.LOG_DAYS} days`, `${groupReplication.LOG_DAYS} days`],
  'Free disk for a backup of MySQL, MariaDB, Valkey': [`${keptData.FREE_PERCENT_MIN} % of the disk`, `at most ${gib(keptData.FREE_BYTES_ENOUGH)}`],
  'Valkey `--sync`': [`within ${SYNC_LAG_SECONDS_MAX} s`],
  'Alert `slot-abandoned`': [`${ALERT_RULES['slot-abandoned'].limit} % of the WAL limit`],

  'Free disk of a host': [`at least ${gib(domain.HOST_DISK_FREE_BYTES_MIN)}`, `${percent(domain.DISK_SHARE)} of the data`],
  "A host's clock offset": [seconds(domain.HOST_CLOCK_OFFSET_MS_MAX)],
  'Machines left by a killed worker': [`stopped after ${minutes(reaper.AGE_MIN_MS)}`, `removed ${hours(reaper.GRACE_MS)} later`],

  'Alerts on disk; memory, CPU, connections; lag': (['memory', 'cpu', 'connections'] as const).map(
    (rule) => `${ALERT_RULES.disk.limit} %; ${ALERT_RULES[rule].limit} %; ${ALERT_RULES.lag.limit} s`,
  ),
  'Alert mute': [`at most ${MUTE_DAYS_MAX} days`],
  'Webhook timeout': [seconds(notifiers.TIMEOUT_MS)],
  'Node metrics': [`every ${seconds(SAMPLE_INTERVAL_MS)}`, `kept ${days(RESOLUTIONS[2].keptSeconds * 1000)}`],
  'Collected logs': [
    `every ${seconds(LOG_INTERVAL_MS)}`,
    `kept ${days(domain.COLLECTED_LOGS.keptMs)}`,
    `${mib(configuration.logLimits.clusterBytes)} per cluster`,
    `${mib(configuration.logLimits.totalBytes)} in total`,
    `${count(domain.COLLECTED_LOGS.lineCharacters)} characters`,
    `${mib(domain.COLLECTED_LOGS.burstBytes)} at once`,
    `${domain.COLLECTED_LOGS.nodeBytesPerSecond / 1024} KiB`,
    `${domain.COLLECTED_LOGS.totalBytesPerSecond / 1024} KiB`,
  ],
  'Log lines per request': [`${LINES_DEFAULT}, at most ${count(LINES_MAX)}`],
  Terminals: [`${TERMINALS_PER_NODE_MAX} per node`, `${domain.TERMINAL_IDLE_MS / 60_000} idle minutes`, hours(TERMINAL_MS_MAX)],
  'SQL console': [
    `${domain.CONSOLE_LIMITS.timeoutMs.usual / 1000} seconds`,
    `${count(domain.CONSOLE_LIMITS.rows.usual)} rows`,
    mib(domain.CONSOLE_LIMITS.resultBytes),
    `${domain.CONSOLE_LIMITS.atOnce.perCluster} at once`,
  ],
  'Disk warning': [percent(domain.FREE_DISK_SHARE_MIN), gib(domain.FREE_DISK_BYTES_ENOUGH)],

  'API port': [String(DEFAULT_PORTS.api)],
  'Database connections': [`worker ${workerConnections}`, `Compose's PostgreSQL accepts ${numberIn(compose, /^ {2}postgresql:$[^]*?max_connections=(\d+)/m)}`],
  'APIs under Compose': [`${numberIn(compose, /HOLDFAST_APIS:-(\d+)/)}, at most ${numberIn(textOf('deploy/gateway.cfg'), /server-template api (\d+)/)}`],
  'Shutdown grace period': [seconds(configuration.shutdownGraceMs)],
  'Maintenance of a differing cluster after a recovery': [days(domain.MAINTENANCE_MS_MAX)],
  'Released unknown machine': [hours(reaper.GRACE_MS)],
  'Token lifetime': [`service account at most ${LIFE_DAYS_MAX['service-account']} days`, `person at most ${LIFE_DAYS_MAX.person}`],
  'API rate limit, per process': [
    `${count(RATE_LIMITS.perToken)} a minute per token`,
    `${count(RATE_LIMITS.perAddress)} per address`,
    `${count(RATE_LIMITS.failures)} per refused token`,
  ],
  'Event streams': [`${STREAMS_PER_TOKEN_MAX} per token`],
  'Session; invitation; sign-in link': [`${SESSION_HOURS} hours; ${INVITATION_DAYS} days; ${LINK_MINUTES} minutes`],
  Proposals: [hours(domain.PROPOSAL_VALID_MS), `${domain.OPEN_PER_PROPOSER_MAX} open per proposer`, `${domain.OPEN_PROPOSALS_MAX} per project`],
  'Request body': [mib(BODY_LIMIT_BYTES), `${JSON_DEPTH_MAX} levels`],
  'Rows of a list': [`${LIMIT_DEFAULT}; at most ${LIMIT_MAX}`],
};

/** Rows that describe a rule, or whose values have no constant of their own. */
const UNCHECKED = [
  'Monthly cost limit',
  'Endpoint',
  'Backup inspection',
  'WAL retained for a slot',
  'WAL archiving interval',
  'Valkey at its memory limit',
  'Valkey login without a user name',
  "Vendors' apt sources",
  'Control plane backups',
];

const page = textOf('docs/reference/defaults-and-limits.md').replaceAll('\n  ', ' ');
const documented = [...page.matchAll(/^- (?:\[(.+?)\]\(.+?\): )?(.*)$/gm)].map(([line, title = line, text = '']) => ({ title, text }));

/** Matches whole numbers and words only: "5 s" is not in "15 s", "0.5 s" or "5 shards". */
const whole = (phrase: string): RegExp => new RegExp(`(?<![\\w.,])${phrase.replaceAll(/[\\^$.*+?()[\]{}|]/g, '\\$&')}(?!\\w|[.,]\\d)`);

it('every row is compared with the code, or listed as unchecked', () => {
  expect(documented.map(({ title }) => title).sort()).toEqual([...Object.keys(ROWS), ...UNCHECKED].sort());
});

it.each(Object.entries(ROWS))('the row "%s" has the values of the code', (title, phrases) => {
  const text = documented.find((row) => row.title === title)?.text;
  for (const phrase of phrases) expect(text).toMatch(whole(phrase));
});

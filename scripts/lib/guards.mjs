// Which suites guard which source. CI runs them for the paths that changed, the first of each row first.
// A path takes the row with its longest prefix, and the rows of subjects (`*word`) that occur in it.
// A name stands for a suite with all its variants; `*` stands for any text.

const PROVIDERS = ['machines/machine.ssh', 'machines/cluster.ssh', 'machines/machine.docker', 'machines/cluster.docker'];
const MAKER_SOURCES = ['contract/maker-sources', 'machines/maker-sources.ssh'];
const MIGRATIONS = ['e2e/migration', 'contract/activities', 'e2e/migration-faults', 'e2e/migration-fast', 'browser/migration'];
const BACKUPS = [
  'e2e/backups',
  'e2e/default-backups',
  'e2e/undelete-cluster',
  'contract/backup-keeper',
  'e2e/restore-in-place',
  'e2e/inspect-backup',
  'e2e/backup-faults',
];
const FAILOVERS = ['chaos/failover', 'e2e/health', 'contract/watcher', 'e2e/losses', 'e2e/failover-report', 'chaos/failover-faults', 'e2e/lost-meanwhile', 'e2e/automatic-failover'];
const ALERTS = ['contract/alerts', 'contract/notifications', 'e2e/alerts', 'browser/alerts'];
const PARAMETERS = ['contract/parameters-*', 'e2e/parameters'];
const PEOPLE = ['contract/api*', 'contract/proposals', 'browser/people'];
const UPGRADES = ['e2e/upgrade b7a1cc57', 'e2e/upgrade 738a419b'];
const OPERATIONS = ['e2e/operations', 'e2e/add-node', 'e2e/restrict-access', 'e2e/resync-cluster'];
const SHARDS = ['e2e/sharded-cluster', 'e2e/synchronous-shards', 'chaos/resharding', 'e2e/groups-and-shards valkey'];
const GROUPS = ['e2e/multi-primary-cluster', 'e2e/groups-and-shards', 'e2e/five-members'];
const POSTGRESQL_BACKUPS = ['contract/backups-postgresql', 'contract/backup-inspection postgresql-*', 'contract/backups-node-faults', ...BACKUPS];

export const GUARDS = {
  '*-migration.ts': MIGRATIONS,
  '*lag.ts': ['contract/replica-lag'],
  '*locale': ['e2e/locale', 'contract/postgresql-defaults'],
  '*packages.ts': MAKER_SOURCES,
  '*maker-sources': MAKER_SOURCES,
  '*parameters': PARAMETERS,

  'domain/': ['contract/api*', 'contract/activities', 'contract/projections', ...UPGRADES],
  'domain/src/alert/': ALERTS,
  'domain/src/backup/': BACKUPS,
  'domain/src/grammar/': ['contract/input', 'contract/cli', 'contract/api*'],
  'domain/src/health/': ['contract/replica-lag', ...FAILOVERS],
  'domain/src/migration/': MIGRATIONS,
  'domain/src/people/': PEOPLE,

  'workflows/': ['workflow/*', 'contract/dispatcher', 'chaos/step-failures', 'chaos/kill-matrix', 'e2e/durability', 'e2e/without-temporal', ...UPGRADES],
  'workflows/src/operations/': ['workflow/runbooks.*', ...OPERATIONS, 'chaos/step-failures', 'e2e/every-engine', ...UPGRADES, ...SHARDS, ...GROUPS],
  'workflows/src/operations/add-extensions': ['e2e/extensions'],
  'workflows/src/operations/configure-cluster': PARAMETERS,
  'workflows/src/operations/migration-steps': MIGRATIONS,
  'workflows/src/operations/fail-over-cluster': FAILOVERS,
  'workflows/src/operations/restore-': BACKUPS,

  'activities/': ['contract/activities', ...OPERATIONS, 'e2e/every-engine', 'chaos/kill-matrix', 'chaos/step-failures', 'chaos/leaked-machine'],
  'activities/src/backup': BACKUPS,
  'activities/src/lib/backup-': BACKUPS,
  'activities/src/capture': ['contract/activities', 'e2e/cdc', 'e2e/change-capture-postgresql'],
  'activities/src/credential': ['e2e/rotate-credentials', 'contract/activities'],
  'activities/src/extension': ['e2e/extensions'],
  'activities/src/lib/extensions': ['e2e/extensions'],
  'activities/src/group': GROUPS,
  'activities/src/lib/group-': GROUPS,
  'activities/src/lib/pool': ['e2e/enable-pool'],
  'activities/src/migration': MIGRATIONS,
  'activities/src/pool': ['e2e/enable-pool'],
  'activities/src/recovery': ['contract/activities', ...FAILOVERS],
  'activities/src/shard': SHARDS,

  'engines/': ['contract/api*', 'e2e/every-engine', 'contract/activities', 'workflow/runbooks.*'],

  'infra/': ['contract/stack', 'contract/secrets', 'contract/api*'],
  'infra/src/access/': PEOPLE,
  'infra/src/audit/': ['contract/audit', 'browser/audit', 'e2e/recover'],
  'infra/src/configuration/': ['contract/stack', 'contract/temporal-access', 'contract/cli'],
  'infra/src/endpoints/haproxy/': [
    'contract/endpoint*',
    'contract/replica-lag',
    'e2e/restrict-access',
    'contract/engine-groups',
    'contract/engine-redis.sharded',
  ],
  'infra/src/endpoints/pgbouncer/': ['contract/pool', 'e2e/enable-pool'],
  '*programs.ts': ['contract/toolchain', 'e2e/every-engine'],
  'engines/src/postgresql/extensions/': ['contract/postgresql-extensions', 'e2e/extensions', 'machines/extensions.ssh'],
  'engines/src/postgresql/spec/extensions': ['contract/postgresql-extensions'],
  'engines/src/kit/': ['e2e/every-engine', 'contract/backup-inspection', 'contract/engine-*', 'contract/backups-*'],
  'engines/src/mysql/': [
    ...['contract/engine-mysql.mariadb', 'contract/parameters-mysql', 'contract/engine-mysql.mysql', 'e2e/every-engine m*', 'contract/engine-groups'],
    ...['contract/switchover', 'contract/passwords', 'contract/watcher', 'e2e/failover-report m*', 'e2e/resync-cluster m*'],
  ],
  'engines/src/mysql/backups/': ['contract/backups-mysql*', 'e2e/undelete-cluster m*', 'contract/backup-inspection m*', 'e2e/restore-in-place m*'],
  'engines/src/mysql/change-capture': ['contract/cdc-mysql', 'e2e/cdc'],
  'engines/src/mysql/galera/': ['contract/engine-groups mariadb', 'e2e/multi-primary-cluster mariadb', 'e2e/groups-and-shards mariadb'],
  'engines/src/mysql/group-replication/': ['contract/engine-groups mysql', 'e2e/multi-primary-cluster mysql', 'e2e/groups-and-shards mysql'],
  'engines/src/mysql/migration/': ['contract/migration-mysql* mysql', 'contract/migration-mysql* mariadb', 'e2e/migration mysql', 'e2e/migration mariadb'],
  'engines/src/postgresql/': [
    ...[
      'contract/engine-postgresql',
      'contract/postgresql-*',
      'contract/parameters-postgresql',
      'contract/passwords',
      'contract/switchover',
      'contract/engine-timescaledb',
      'contract/engine-postgresql.variants',
    ],
    ...['e2e/rotate-credentials postgresql', 'e2e/resync-cluster postgresql', 'e2e/locale', 'e2e/disk-full', 'machines/engine-postgresql.docker'],
  ],
  'engines/src/postgresql/archiv': POSTGRESQL_BACKUPS,
  'engines/src/postgresql/backups': POSTGRESQL_BACKUPS,
  'engines/src/postgresql/change-capture/': ['contract/change-capture-postgresql', 'e2e/change-capture-postgresql'],
  'engines/src/postgresql/restore': POSTGRESQL_BACKUPS,
  'engines/src/postgresql/sandbox': POSTGRESQL_BACKUPS,
  'engines/src/postgresql/migration/': ['contract/migration-postgresql*', 'e2e/migration postgresql', 'e2e/migration-fast', 'e2e/migration-faults'],
  'engines/src/redis/': [
    'contract/engine-redis*',
    'contract/redis-applications',
    'e2e/every-engine valkey',
    'contract/backups-redis',
    'contract/passwords',
    ...SHARDS,
  ],
  'engines/src/redis/migration/': ['contract/migration-redis*', 'contract/redis-migrated-writes', 'e2e/migration valkey'],
  'infra/src/event-store-': ['contract/event-store*', 'e2e/kurrentdb'],
  'infra/src/hosts/': ['contract/ssh-hosts', 'machines/provider.ssh'],
  'infra/src/migrations/': ['contract/projections', ...UPGRADES, 'contract/event-store*'],
  'infra/src/notifiers/': ALERTS,
  'infra/src/providers/': ['contract/provider', 'contract/takeover', 'e2e/recover', 'e2e/unknown-machines'],
  'infra/src/providers/debian/': ['contract/maker-sources', ...PROVIDERS, 'machines/firewall.*', 'machines/silent-primary.*', 'model/leases'],
  'infra/src/providers/docker/': ['machines/provider.docker', 'machines/debian-image.docker', 'machines/*.docker', 'machines/cluster.docker'],
  'infra/src/providers/local/': ['contract/machine', 'contract/provider', 'contract/takeover', 'contract/machine-reaper'],
  'infra/src/providers/ssh/': ['contract/ssh-*', 'machines/provider.ssh', 'machines/*.ssh'],
  'infra/src/read-models/': ['contract/projections', 'contract/audit', 'contract/alerts', 'contract/node-samples', 'contract/api*'],
  'infra/src/relay/': ['contract/node-access', 'browser/node'],
  'infra/src/repositories/': ['contract/repositories*', 'contract/object-lock', 'e2e/backups', 'e2e/backup-faults'],
  'infra/src/storage/': ['contract/event-store-copy', 'e2e/kurrentdb', 'contract/stack'],
  'infra/src/temporal/': ['contract/temporal-*', 'contract/dispatcher', 'workflow/*', 'e2e/temporal-ui'],
  'infra/src/waiting/': ['e2e/every-engine', 'contract/endpoint*'],
  'infra/src/machine-files/': ['e2e/every-engine', 'contract/endpoint*'],
  'infra/src/toolchain/': ['contract/toolchain', 'contract/provider', 'contract/stack', 'e2e/every-engine'],

  'services/api/': ['contract/api*', 'contract/input', 'contract/cli', 'contract/proposals', 'contract/node-access', 'contract/audit', 'browser/clusters'],
  'services/api/src/alerts/': ALERTS,
  'services/api/src/backups/': ['contract/api*', ...BACKUPS],
  'services/api/src/http/': ['contract/input', 'contract/api*'],
  'services/cli/': ['contract/cli', 'contract/input', 'contract/stack'],
  'services/cli/src/database/': ['contract/cli', 'contract/backups-mysql-contents'],
  'services/cli/src/stack/': ['contract/stack', ...UPGRADES, 'machines/service.docker', 'machines/systemd-hosts'],
  'services/cli/src/system/': ['contract/stack', 'contract/cli', 'e2e/recover', ...UPGRADES, 'machines/compose'],
  'services/dashboard/': ['browser/screens', 'browser/clusters', 'browser/*'],
  'services/projector/': ['contract/projections', 'contract/alerts', 'contract/api*'],
  'services/worker/': ['contract/dispatcher', ...FAILOVERS, 'e2e/without-temporal', 'e2e/several-workers', 'e2e/recover', 'e2e/unknown-machines'],
  'services/worker/src/alerting': ALERTS,
  'services/worker/src/lag-watch': ['contract/replica-lag'],
  'services/worker/src/slot-watch': ['e2e/change-capture-postgresql'],
  'services/worker/src/withholding': ['contract/replica-lag'],
  'services/worker/src/notifications': ALERTS,
  'services/worker/src/backup-': ['contract/backup-keeper', ...BACKUPS],

  'scripts/': ['unit/tooling'],
  'eslint.config.mjs': ['unit/tooling'],
  '.dependency-cruiser.cjs': ['unit/tooling'],
  'deploy/': ['machines/compose'],
  'docker-compose.yml': ['machines/compose'],
  Dockerfile: ['machines/compose'],
  'docs/production.md': ['machines/compose', 'machines/systemd-hosts'],
  holdfast: ['contract/cli', 'contract/stack'],
  'package-lock.json': ['workflow/*', 'contract/dispatcher', 'browser/screens', 'contract/repositories s3', 'contract/ssh-*', 'e2e/every-engine', ...UPGRADES],
  'test/model/': ['model/leases'],
};

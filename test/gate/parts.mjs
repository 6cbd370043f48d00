// What `./holdfast test gate` runs. Every other test file is listed in full-matrix.mjs.

/** @type {(project: string, ...names: string[]) => string[]} */
export const of = (project, ...names) => names.map((name) => `${project}/${name}`);

/**
 * The suites of each part, by their exact names. `simulation` stands for all files of test/simulation.
 * A journey takes most of a part's time, so no part has two long ones. Suites with Docker run one at a time, so such a journey has no other beside it.
 * Parts start in this order, which keeps the engines on the JVM apart.
 * @type {Record<string, string[]>}
 */
export const GATE = {
  core: [
    ...['check', 'unit', 'unit/tooling', 'simulation', 'model/leases'],
    ...of('workflow', 'chain', 'histories', 'history-limit', 'host-away', 'late-start', 'lost-primary', 'operator-answers', 'rolling-change'),
    ...of('workflow', 'run-operation', 'runbooks.flags', 'runners', 'toy-operations', 'undoing', 'web-ui', 'without-temporal'),
    ...of('contract', 'activities', 'dispatcher', 'watcher', 'takeover', 'temporal-access', 'alerts', 'notifications', 'windows', 'backup-keeper'),
    'contract/drills',
    'contract/schema-changes',
    ...of('contract', 'event-store', 'event-store-postgres', 'event-store-kurrentdb', 'unreplicated-events', 'projections', 'secrets', 'audit'),
  ],
  installation: ['machines/compose', 'e2e/package', 'contract/stack'],
  upgrades: of('e2e', 'upgrade 738a419b', 'upgrade b7a1cc57', 'upgrade 0c016c71', 'recover', 'recover-switch', 'master-key'),
  postgresql: [
    'journey/postgresql',
    ...of('contract', 'engine-postgresql 18', 'backups-postgresql postgresql-18', 'migration-postgresql 14-postgresql-18', 'pool', 'endpoint'),
    ...of('contract', 'change-capture-postgresql postgresql-18', 'postgresql-extensions postgresql-18', 'parameters-postgresql', 'tuning postgresql-18'),
    ...of('contract', 'postgresql-packages'),
    ...of('contract', 'major-upgrade-postgresql 14-18', 'major-upgrade-in-place postgresql-14-18', 'postgresql-privileges', 'postgresql-subnets'),
    ...of('contract', 'repositories local', 'repositories s3', 'repositories borg', 'postgresql-restored-jobs'),
    ...of('contract', 'postgresql-trial', 'postgresql-libraries', 'postgresql-promotions', 'migration-postgresql-cron'),
    ...of('contract', 'load-history', 'load-collector postgresql', 'load-collector mariadb'),
    'browser/load',
    ...['e2e/restrict-access', 'chaos/failover', 'e2e/sql-console postgresql'],
    ...of('contract', 'findings-postgresql postgresql-18', 'findings-mysql mariadb-10.11', 'findings-redis valkey-9'),
  ],
  mysql: [
    'journey/mysql',
    'e2e/sql-console mariadb',
    ...of('contract', 'engine-mysql.mysql', 'engine-mysql.mariadb', 'backups-mysql mysql', 'backups-mysql mariadb', 'migration-mysql mariadb'),
    ...of('contract', 'cdc-mysql mariadb', 'parameters-mysql mariadb', 'live-upgrade-mysql mariadb-10.11-11.8', 'major-upgrade-in-place mariadb-10.11-11.8'),
  ],
  opensearch: ['journey/opensearch', 'contract/peers-opensearch'],
  galera: ['journey/galera', 'contract/engine-groups mariadb', 'contract/backups-mysql mariadb-group'],
  'group-replication': ['journey/group-replication', 'contract/engine-groups mysql', 'contract/backups-mysql mysql-group'],
  'mysql-upgrades': of('contract', 'upgrade-trial-mysql', 'migration-mysql-versions', 'live-upgrade-mysql mysql-8.4-9.7'),
  ssh: [
    'journey/ssh',
    ...of(
      'contract',
      'machine',
      'provider',
      'ssh-hosts',
      'host-keys',
      'ssh-transport',
      'host-placement',
      'host-registry',
      'endpoint-on-nodes',
      'dns-hook',
      'acme',
    ),
    ...of(
      'contract',
      'maker-sources',
      'installer',
      'file-system-growth',
      'repositories-hostile',
      'node-access',
      'cluster-logs',
      'telemetry',
      'machine-reaper',
      'temporal-port',
      'passwords',
    ),
  ],
  kafka: ['journey/kafka', 'contract/peers-kafka', 'contract/backups-kafka'],
  valkey: [
    'journey/valkey',
    ...of('contract', 'engine-redis valkey-9', 'backups-redis valkey-9', 'migration-redis redis-7 valkey-9'),
    ...of('contract', 'live-upgrade-redis valkey-8-9', 'major-upgrade-in-place valkey-8-9', 'redis-versions', 'redis-losses'),
    'e2e/borrowed-servers valkey',
  ],
  shards: ['journey/shards', 'contract/engine-redis.sharded valkey-9'],
  clouds: [
    'journey/cloud',
    'contract/cloud-accounts',
    ...of('clouds', 'aws.driver', 'digitalocean.driver', 'hetzner.driver', 'hetzner.document', 'hetzner.firewall'),
  ],
  machines: of('machines', 'preparation', 'left-containers', 'machine.ssh', 'provider.ssh', 'firewall.ssh', 'machine.docker', 'provider.docker'),
  'three-servers': of('machines', 'shared-servers.ssh', 'three-servers-faults.ssh'),
  sites: [
    ...of('e2e', 'standby postgresql', 'standby valkey', 'standby mariadb', 'standby mysql', 'second-repository'),
    ...of('contract', 'postgresql-standby-archive', 'second-keeper', 'repositories-copies'),
    'machines/standby.ssh',
  ],
  cassandra: ['journey/cassandra', 'contract/peers-cassandra'],
  'other-peers': [
    ...of('journey', 'clickhouse', 'influxdb'),
    ...of('contract', 'peers-clickhouse', 'peers-clickhouse-replicas', 'peers-clickhouse-s3', 'peers-influxdb'),
  ],
  interfaces: [
    ...of('contract', 'api', 'api.accept', 'api.any-input', 'api.projects', 'cli', 'client', 'input', 'proposals', 'several-addresses', 'terraform-provider'),
    ...of('contract', 'policies', 'client-package'),
    ...of('e2e', 'terraform', 'mcp'),
    'e2e/telemetry',
    'browser/logs',
    // Not beside Compose, since suites with Docker run one at a time.
    'machines/systemd-hosts',
    'clouds/hetzner.cluster-recovery',
    'browser/members',
    'browser/connect',
    'browser/findings',
    'browser/plans',
    'browser/what-if',
    'browser/schema',
    ...of('browser', 'screens', 'clusters', 'people', 'input', 'databases', 'device-login', 'endpoint', 'export', 'extensions-and-capture', 'migration'),
    'browser/labels',
  ],
};

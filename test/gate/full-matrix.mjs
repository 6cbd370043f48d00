import { of } from './parts.mjs';

/**
 * The suites of which the gate runs no variant. They run by name, and in `./holdfast test --all`.
 * @type {string[]}
 */
export const FULL_MATRIX_ONLY = [
  ...of('workflow', 'runbooks.endpoint', 'runbooks.peers', 'runbooks.replicated'),

  ...of('contract', 'archive-million', 'backup-inspection', 'backups-mysql-contents', 'backups-node-faults', 'backups-postgresql-busy'),
  ...of('contract', 'backups-postgresql-other-version', 'backups-resumed', 'busy-servers', 'database-failover', 'disks', 'engine-postgresql.variants'),
  ...of('contract', 'engine-timescaledb', 'event-store-copy', 'event-store-unreachable', 'local-updates'),
  ...of('contract', 'major-upgrade-timescaledb', 'migration-mysql-contents', 'migration-postgresql-differences'),
  ...of('contract', 'migration-postgresql-fast', 'node-samples', 'object-lock', 'peers-columnstore', 'pg-upgrade-column-versions'),
  ...of('contract', 'pg-upgrade', 'pinned-software', 'postgresql-any-data', 'postgresql-defaults', 'power-cut', 'private-network', 'redis-applications'),
  ...of('contract', 'backups-kafka-faults', 'backups-locked-users', 'pg-upgrade-functions', 'postgresql-capture-impostor', 'redis-relay-allowlist'),
  ...of('e2e', 'check-and-locked-users'),
  ...of('e2e', 'standby-files', 'backup-keys', 'ca-of-peers'),
  ...of('contract', 'redis-migrated-writes', 'replica-lag', 'repositories-batches', 'repositories-keys', 'repositories-hosted-borg'),
  ...of(
    'contract',
    'repositories-confined',
    'repositories-logins',
    'repositories-rclone',
    'shared-work',
    'statement-planner',
    'switchover',
    'terminal-clients',
  ),
  ...of('contract', 'toolchain', 'updates', 'hand-over', 'release-guide', 'imported-authority'),

  ...of('machines', 'acme.ssh', 'backups.ssh', 'cluster.docker', 'cluster.ssh', 'control-plane.ssh', 'debian-image.docker', 'declared.ssh', 'dns-name.ssh'),
  ...of('machines', 'endpoint-moves.ssh', 'endpoint-on-nodes.ssh', 'engine-postgresql.docker', 'extensions.ssh', 'faults.docker', 'firewall.docker'),
  ...of('machines', 'host-setup.ssh', 'images.docker', 'lost-servers.ssh', 'major-upgrade.ssh', 'maker-sources.ssh', 'peers.ssh', 'pinned-software.ssh'),
  ...of('machines', 'placement.ssh', 'reaper.docker', 'service.docker', 'silent-primary.docker', 'silent-primary.ssh', 'soak.ssh', 'ssh-faults'),
  ...of('machines', 'tuning.ssh', 'updates.ssh', 'address-place.ssh', 'borrowed-servers.ssh', 'no-replica-matters.ssh', 'release.ssh'),
  ...of('machines', 'member.ssh', 'host-keys.ssh', 'three-servers.ssh', 'three-servers-keys.ssh', 'shared-servers-data.ssh'),

  ...of('clouds', 'aws.cluster-addresses', 'aws.cluster-resize', 'aws.cluster', 'aws.orders', 'aws.provider', 'aws.traps', 'aws.vendor-client', 'costs'),
  ...of('clouds', 'digitalocean.cluster-engines', 'digitalocean.cluster', 'digitalocean.orders', 'digitalocean.provider', 'digitalocean.selftest'),
  ...of('clouds', 'digitalocean.vendor-client', 'hetzner.cluster-endpoint', 'hetzner.cluster-upkeep', 'hetzner.cluster', 'hetzner.orders'),
  ...of('clouds', 'hetzner.peers', 'hetzner.provider', 'hetzner.vendor-client', 'server.containers', 'several-accounts'),
  ...of('clouds', 'aws.firewall', 'digitalocean.firewall', 'cluster-access'),

  ...of('e2e', 'add-node', 'alerts', 'apply-upgrade', 'apply', 'background-process', 'backup-faults', 'backups', 'cdc'),
  ...of('e2e', 'change-capture-postgresql', 'clone', 'data-bucket', 'databases', 'default-backups', 'disk-full', 'doctor-security'),
  ...of('e2e', 'enable-pool', 'every-engine', 'extensions', 'failover-and-restore', 'failover-report', 'filling-disk-engines', 'filling-disk'),
  ...of('e2e', 'five-members', 'groups-and-shards', 'health', 'inspect-backup', 'kurrentdb', 'locale', 'losses', 'lost-meanwhile'),
  ...of('e2e', 'major-upgrade-faults', 'major-upgrade-in-place', 'major-upgrade', 'migration-fast', 'migration-faults', 'migration'),
  ...of('e2e', 'multi-primary-cluster', 'operations', 'parameters', 'peers-lost', 'peers', 'rehearsal', 'resize-cluster', 'restore-in-place'),
  ...of('e2e', 'schema-change'),
  ...of('e2e', 'resync-cluster', 'rolling-change', 'rotate-ca', 'rotate-credentials', 'selftest', 'several-workers', 'sharded-cluster', 'synchronous-shards'),
  ...of('e2e', 'temporal-ui', 'terraform-faults', 'terraform-machines', 'tutorial', 'undelete-cluster', 'unknown-machines', 'update-kills'),
  ...of('e2e', 'rotate-passwords', 'without-temporal', 'payload-key'),

  ...of('browser', 'alerts', 'audit', 'cloud-accounts', 'clouds', 'data', 'default-backups', 'hosts', 'maintenance', 'new-cluster', 'node', 'peers'),
  ...of('browser', 'preview', 'standbys'),
  ...['contract/rows', 'contract/rows-rights', 'e2e/rows', 'browser/rows'],
  'machines/journal.ssh',

  ...of('chaos', 'failover-faults', 'kill-matrix', 'leaked-machine', 'resharding', 'step-failures'),
];

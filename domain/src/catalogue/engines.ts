import type { MemberCheck, MysqlCheck, PostgresqlCheck, RedisCheck } from '../ports/endpoint.js';
import { NOTHING_BUILT, working, type CatalogueEngine, type ClusterMode, type EngineCapabilities, type EngineTraits, type Replication } from './engine-traits.js';

/** The health check account. It may only query the server's state, and has a connection limit. */
const ACCOUNT = 'holdfast_check';
const YES = 'holdfast-yes';
const NO = 'holdfast-no';

/**
 * Checks that a Group Replication member is online, in the majority and writable. A starting server listens for half a minute
 * before that is true (https://dev.mysql.com/doc/refman/9.7/en/performance-schema-replication-group-members-table.html).
 */
export const GROUP_REPLICATION_CHECK: MysqlCheck = {
  protocol: 'mysql',
  account: ACCOUNT,
  plugin: 'caching_sha2_password',
  question:
    "SELECT IF(SUM(MEMBER_ID = @@global.server_uuid AND MEMBER_STATE = 'ONLINE') = 1 AND SUM(MEMBER_STATE IN ('ONLINE', 'RECOVERING')) * 2 > COUNT(*) " +
    `AND NOT @@global.super_read_only AND NOT @@global.offline_mode, '${YES}', '${NO}') AS answer FROM performance_schema.replication_group_members`,
  yes: YES,
};

/**
 * Checks that a Galera member is synced (4) or a donor (2), and in the primary component. Otherwise the member
 * rejects this query like any other (https://galeracluster.com/library/documentation/node-states.html).
 */
export const GALERA_CHECK: MysqlCheck = {
  protocol: 'mysql',
  account: ACCOUNT,
  plugin: 'mysql_native_password',
  question:
    `SELECT IF(COUNT(*) = 3, '${YES}', '${NO}') AS answer FROM information_schema.GLOBAL_STATUS WHERE (VARIABLE_NAME, VARIABLE_VALUE) IN ` +
    "(('WSREP_READY', 'ON'), ('WSREP_CLUSTER_STATUS', 'Primary'), ('WSREP_LOCAL_STATE', '4'), ('WSREP_LOCAL_STATE', '2'))",
  yes: YES,
};

/**
 * Checks that a server is either not a replica, or a replica whose I/O and SQL threads both run (the two columns are adjacent).
 * The account needs the privilege `REPLICATION CLIENT` in MySQL, `SLAVE MONITOR` in MariaDB.
 */
const REPLICA_QUESTION = { protocol: 'mysql', account: ACCOUNT, question: 'SHOW REPLICA STATUS', yes: '\x03Yes\x03Yes', orNoRow: true } as const;
export const MYSQL_REPLICA_CHECK: MysqlCheck = { ...REPLICA_QUESTION, plugin: 'caching_sha2_password' };
export const MARIADB_REPLICA_CHECK: MysqlCheck = { ...REPLICA_QUESTION, plugin: 'mysql_native_password' };

/** Checks that a PostgreSQL server is a primary or a connected replica. Needs no privilege. */
export const POSTGRESQL_CHECK: PostgresqlCheck = {
  protocol: 'postgresql',
  account: ACCOUNT,
  database: 'postgres',
  question: `SELECT CASE WHEN NOT pg_is_in_recovery() OR EXISTS (SELECT FROM pg_stat_wal_receiver) THEN '${YES}' ELSE '${NO}' END AS answer`,
  yes: YES,
};

/** Checks that a Valkey or Redis server is a primary or a connected replica. */
export const REDIS_CHECK: RedisCheck = { protocol: 'redis', account: ACCOUNT };

/** By mode, for clusters with one writable primary. A single node may get replicas later, and its endpoint is not opened again for them. */
export const checksOfReplicas = (check: MemberCheck): Readonly<Record<'single' | 'primary-replica', MemberCheck>> => ({ single: check, 'primary-replica': check });

const POSTGRESQL_TRAITS: EngineTraits = {
  family: 'postgresql',
  shortName: 'pg',
  serverPort: 5432,
  inspectionPort: 5452,
  memberChecks: checksOfReplicas(POSTGRESQL_CHECK),
  endpointPorts: { readWrite: 5432, readOnly: 5433 },
  urlScheme: 'postgresql',
  namedDatabases: true,
  fencing: 'stop',
  switchoverPauseMs: 600,
  localTables: 'unlogged tables',
  sharedLimits: { max_connections: 200, max_worker_processes: 32, max_prepared_transactions: 0, max_locks_per_transaction: 64, max_wal_senders: 32 },
};

const POSTGRESQL_CAPABILITIES: EngineCapabilities = {
  modes: { single: 'works', 'primary-replica': 'works', 'multi-primary': 'not-in-engine', sharded: 'not-in-engine' },
  replication: { async: 'works', sync: 'works' },
  syncPromise: 'A commit is acknowledged once one replica has it on its disk; while no replica is there, commits wait.',
  encryption: { single: 'works', 'primary-replica': 'works', 'multi-primary': 'not-in-engine', sharded: 'not-in-engine' },
  sharding: 'not-in-engine',
  pointInTimeRecovery: 'works',
  onlineAdd: 'works',
  allowlist: 'works',
  pool: 'works',
};

const POSTGRESQL_FAMILY: readonly CatalogueEngine[] = [
  {
    id: 'postgresql',
    title: 'PostgreSQL',
    description: 'A powerful, open-source object-relational database system, known for reliability, data integrity and performance.',
    versions: ['18', '17', '16', '15', '14'],
    capabilities: POSTGRESQL_CAPABILITIES,
    traits: POSTGRESQL_TRAITS,
  },
  {
    id: 'timescaledb',
    title: 'TimescaleDB',
    description: 'PostgreSQL for time-series data. Its version is that of PostgreSQL; what the extension can do depends on its licence (docs/compatibility.md).',
    versions: ['17'],
    capabilities: POSTGRESQL_CAPABILITIES,
    traits: { ...POSTGRESQL_TRAITS, shortName: 'ts', switchoverPauseMs: 1_500 },
  },
  {
    id: 'hydra',
    title: 'Hydra',
    description: 'Columnar PostgreSQL.',
    versions: ['1'],
    capabilities: { ...POSTGRESQL_CAPABILITIES, modes: NOTHING_BUILT.modes, encryption: NOTHING_BUILT.encryption, replication: { async: 'not-built', sync: 'not-built' }, pointInTimeRecovery: 'not-built', onlineAdd: 'not-built', allowlist: 'not-built', pool: 'not-built' },
    notDeployable: 'No source of these machines has its package: Debian has none in any release. Its makers publish a container image and its sources.',
  },
];

const MYSQL_TRAITS: EngineTraits = {
  family: 'mysql',
  shortName: 'my',
  serverPort: 3306,
  inspectionPort: 3326,
  adminPort: 3316,
  endpointPorts: { readWrite: 3306, readOnly: 3307 },
  urlScheme: 'mysql',
  namedDatabases: true,
  fencing: 'read-only',
  switchoverPauseMs: 400,
  keepsLogForDays: true,
};

/** Group communication, incremental and full state transfer (https://mariadb.com/kb/en/configuring-mariadb-galera-cluster/#network-ports). */
const GALERA_PORTS = [4567, 4568, 4444];

/** The group's own protocol (https://dev.mysql.com/doc/mysql-port-reference/en/mysql-ports-reference-tables.html). */
const GROUP_REPLICATION_PORTS = [33_061];

const MYSQL_CAPABILITIES: EngineCapabilities = {
  ...NOTHING_BUILT,
  modes: { single: 'works', 'primary-replica': 'works', 'multi-primary': 'works', sharded: 'not-in-engine' },
  replication: { async: 'works', sync: 'works' },
  syncPromise: 'A commit is acknowledged once one replica, whichever it is, has written it to its log, which may not be on its disk yet; it waits for as long as there is none.',
  encryption: { single: 'works', 'primary-replica': 'works', 'multi-primary': 'works', sharded: 'not-in-engine' },
  pointInTimeRecovery: 'works',
  onlineAdd: 'works',
  allowlist: 'works',
  pool: 'not-built',
};

/** Group Replication is tested only on 9.7. */
const WITHOUT_GROUPS: Partial<EngineCapabilities> = { modes: { ...MYSQL_CAPABILITIES.modes, 'multi-primary': 'not-built' }, encryption: { ...MYSQL_CAPABILITIES.encryption, 'multi-primary': 'not-built' } };

const MYSQL_FAMILY: readonly CatalogueEngine[] = [
  {
    id: 'mysql',
    title: 'MySQL',
    description: 'A widely used relational database.',
    // The contract tests run on 9.7. The other versions need a package source that has them; Debian does not.
    versions: ['9.7', '8.4', '8.0'],
    capabilities: MYSQL_CAPABILITIES,
    exceptions: { '8.4': WITHOUT_GROUPS, '8.0': WITHOUT_GROUPS },
    traits: { ...MYSQL_TRAITS, groupChangePauseMs: 400, peerPorts: { 'multi-primary': GROUP_REPLICATION_PORTS }, memberChecks: { ...checksOfReplicas(MYSQL_REPLICA_CHECK), 'multi-primary': GROUP_REPLICATION_CHECK } },
  },
  {
    id: 'mariadb',
    title: 'MariaDB',
    description: 'The open-source relational database.',
    // The version in Debian 12, on which the contract tests run.
    versions: ['10.11'],
    capabilities: MYSQL_CAPABILITIES,
    traits: { ...MYSQL_TRAITS, shortName: 'ma', groupChangePauseMs: 2_000, firstCertificateRestarts: true, peerPorts: { 'multi-primary': GALERA_PORTS }, memberChecks: { ...checksOfReplicas(MARIADB_REPLICA_CHECK), 'multi-primary': GALERA_CHECK } },
  },
];

const REDIS_TRAITS: EngineTraits = {
  family: 'redis',
  shortName: 'rd',
  serverPort: 6379,
  // The cluster bus: the server port plus 10000, unless cluster-port is set (redis.conf).
  peerPorts: { sharded: [16379] },
  memberChecks: checksOfReplicas(REDIS_CHECK),
  endpointPorts: { readWrite: 6379, readOnly: 6380 },
  urlScheme: 'redis',
  namedDatabases: false,
  fencing: 'read-only',
  switchoverPauseMs: 600,
};

const REDIS_CAPABILITIES: EngineCapabilities = {
  ...NOTHING_BUILT,
  modes: { single: 'works', 'primary-replica': 'works', 'multi-primary': 'not-in-engine', sharded: 'works' },
  replication: { async: 'works', sync: 'works' },
  syncPromise:
    'Writes are refused while no replica has confirmed anything for 3 seconds. The server still acknowledges a write before a replica has it; a client that must know that one has it sends WAIT.',
  encryption: { single: 'works', 'primary-replica': 'works', 'multi-primary': 'not-in-engine', sharded: 'works' },
  sharding: 'works',
  pointInTimeRecovery: 'not-in-engine',
  onlineAdd: 'works',
  allowlist: 'works',
};

const NO_KEYDB =
  'No KeyDB server can be had to test its driver on: neither Debian 12 and 13 nor the package registries of Python and npm have one. Valkey takes its place: it speaks the same protocol.';

const REDIS_FAMILY: readonly CatalogueEngine[] = [
  {
    id: 'redis',
    title: 'Redis',
    description: 'An in-memory database, cache and message broker.',
    versions: ['8', '7'],
    capabilities: REDIS_CAPABILITIES,
    traits: REDIS_TRAITS,
  },
  {
    id: 'valkey',
    title: 'Valkey',
    description: 'A flexible distributed key-value datastore.',
    versions: ['9', '8'],
    capabilities: REDIS_CAPABILITIES,
    traits: { ...REDIS_TRAITS, shortName: 'vk' },
  },
  {
    id: 'keydb',
    title: 'KeyDB',
    description: 'A multithreaded key-value datastore.',
    versions: ['6'],
    capabilities: NOTHING_BUILT,
    traits: { ...REDIS_TRAITS, shortName: 'kd' },
    notDeployable: NO_KEYDB,
  },
];

/** Engines without a driver: what they could do, and why they cannot be deployed. */
const OTHER_ENGINES: readonly CatalogueEngine[] = [
  {
    id: 'clickhouse',
    title: 'ClickHouse',
    description: 'A column-oriented database for online analytical processing.',
    versions: ['25'],
    capabilities: { ...NOTHING_BUILT, modes: { ...NOTHING_BUILT.modes, sharded: 'not-built' }, sharding: 'not-built', pointInTimeRecovery: 'not-in-engine' },
    notDeployable: "Its driver is not built yet, and these machines' sources have only version 18.16 of 2018 (Debian 12); its makers' repository has current ones.",
  },
  {
    id: 'scylladb',
    title: 'ScyllaDB',
    description: 'A NoSQL database for demanding applications.',
    versions: ['6'],
    capabilities: {
      ...NOTHING_BUILT,
      modes: { single: 'not-built', 'primary-replica': 'not-in-engine', 'multi-primary': 'not-built', sharded: 'not-in-engine' },
      replication: { async: 'not-built', sync: 'not-built' },
      syncPromise: 'Each request says how many nodes confirm it.',
      pointInTimeRecovery: 'not-in-engine',
    },
    notDeployable: "Its driver is not built yet, and no source of these machines has its package: Debian has none; its makers' repository has.",
  },
  {
    id: 'influxdb',
    title: 'InfluxDB',
    description: 'A datastore for IoT, analytics and monitoring.',
    versions: ['2'],
    capabilities: {
      ...NOTHING_BUILT,
      modes: { single: 'not-built', 'primary-replica': 'not-in-engine', 'multi-primary': 'not-in-engine', sharded: 'not-in-engine' },
      replication: { async: 'not-in-engine', sync: 'not-in-engine' },
      pointInTimeRecovery: 'not-in-engine',
      onlineAdd: 'not-in-engine',
    },
    notDeployable: "Its driver is not built yet, and these machines' sources have only version 1.6 (Debian 12); its makers' repository has 2.",
  },
];

/** All engines of the catalogue, including those that cannot be deployed. */
export const ENGINES: readonly CatalogueEngine[] = [...POSTGRESQL_FAMILY, ...MYSQL_FAMILY, ...REDIS_FAMILY, ...OTHER_ENGINES];

export const findEngine = (id: string): CatalogueEngine | undefined => ENGINES.find((engine) => engine.id === id);

export const deployableEngines = (): readonly CatalogueEngine[] => ENGINES.filter((engine) => engine.notDeployable === undefined);

export const defaultVersionOf = (engine: CatalogueEngine): string => engine.versions[0];

/** Returns the capabilities of one version of the engine. */
export const capabilitiesOf = (engine: CatalogueEngine, version: string): EngineCapabilities => ({
  ...engine.capabilities,
  ...(engine.exceptions?.[version] ?? {}),
});

export const workingModes = (engine: CatalogueEngine, version: string): ClusterMode[] => working(capabilitiesOf(engine, version).modes);

export const workingReplication = (engine: CatalogueEngine, version: string): Replication[] => working(capabilitiesOf(engine, version).replication);

export const findTraits = (engine: string): EngineTraits | undefined => findEngine(engine)?.traits;

/** Returns the traits of a deployed engine. Throws if there are none, which is a bug in the catalogue. */
export const traitsOf = (engine: string): EngineTraits => {
  const traits = findTraits(engine);
  if (traits === undefined) throw new Error(`Nothing is known of engine ${engine}.`);
  return traits;
};

/** Returns a node's ports. All must be free on its machine, and the firewall protects all of them. */
export const portsOfNode = (engine: string, mode: ClusterMode): readonly number[] => {
  const { serverPort, adminPort, peerPorts } = traitsOf(engine);
  return [serverPort, ...(adminPort === undefined ? [] : [adminPort]), ...(peerPorts?.[mode] ?? [])];
};

/** Returns the ports used by any machine of a cluster. Every mode but `sharded` has an endpoint. */
export const portsOfCluster = (engine: string, mode: ClusterMode): readonly number[] => {
  const { readWrite, readOnly } = traitsOf(engine).endpointPorts;
  return mode === 'sharded' ? portsOfNode(engine, mode) : [...portsOfNode(engine, mode), readWrite, readOnly];
};

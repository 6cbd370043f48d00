import { checksOfReplicas, NOTHING_BUILT, type CatalogueEngine, type EngineCapabilities, type EngineTraits } from '@holdfast/domain';
import { MARIADB_CAPTURE, MYSQL_CAPTURE } from './spec/change-capture.js';
import { GALERA_CHECK, GROUP_REPLICATION_CHECK, MARIADB_REPLICA_CHECK, MYSQL_REPLICA_CHECK } from './spec/checks.js';
import { MARIADB_CLIENT, MYSQL_CLIENT } from './spec/client.js';
import { CONTENTS } from './spec/contents.js';
import { COLUMNSTORE } from './spec/columnstore.js';
import { parametersOf } from './spec/parameters.js';
import { MARIADB_TESTED, MYSQL_TESTED } from './spec/tested.js';
import { MARIADB_TUNING, MYSQL_TUNING } from './spec/tuning.js';
import { MARIADB_UPGRADE, MYSQL_UPGRADE } from './spec/upgrade.js';
import { MARIADB_VARIABLES, MYSQL_VARIABLES } from './spec/variables.js';

export const MYSQL_TRAITS: EngineTraits = {
  shortName: 'my',
  // A replica's account is `replica:NODE`, and an account's name has at most 32 characters.
  nodeNameLengthMax: 24,
  serverPort: 3306,
  inspectionPort: 3326,
  dataFiles: { directory: 'data', except: ['binlog.*', 'relay*', 'ibtmp*'], isInMemory: false },
  adminPort: 3316,
  endpointPorts: { readWrite: 3306, readOnly: 3307 },
  client: MYSQL_CLIENT,
  parameters: parametersOf(MYSQL_VARIABLES),
  tuning: MYSQL_TUNING,
  upgrade: MYSQL_UPGRADE,
  migration: { protocol: 'mysql', hasTables: true, copiesFiles: false, isFenceReplicated: false, wayBackTrustsSource: false },
  changeCapture: MYSQL_CAPTURE,
  syncCommitSurvivesFailover: true,
  failoverCaveat: 'This assumes that no replica restarted as the primary was lost: a restart discards its relay log, so a failover then needs consent.',
  countsLogBytes: false,
  backupsTakeLocks: true,
  hasLocales: false,
  contents: CONTENTS,
  hasDualPasswords: true,
  locksUsersIn: 'every-version',
  mixesEncryption: true,
  limitsOwnMemory: false,
  hasDefaultUser: false,
  namedDatabases: true,
  administeredBy: 'holdfast',
  cancelsByNumber: true,
  fencing: 'read-only',
  standby: 'delayable',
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
  syncPromise:
    'A commit is acknowledged once any one replica has written it to its log, which may not be on its disk yet; ' +
    'commits wait while no replica is available.',
  encryption: { single: 'works', 'primary-replica': 'works', 'multi-primary': 'works', sharded: 'not-in-engine' },
  pointInTimeRecovery: 'works',
  onlineAdd: 'works',
  allowlist: 'works',
  pool: 'not-built',
  changeCapture: 'works',
};

/** Group Replication is not tested on 8.0, which is past its end of life. */
const WITHOUT_GROUPS: Partial<EngineCapabilities> = {
  modes: { ...MYSQL_CAPABILITIES.modes, 'multi-primary': 'not-built' },
  encryption: { ...MYSQL_CAPABILITIES.encryption, 'multi-primary': 'not-built' },
};

export const MYSQL_FAMILY: readonly CatalogueEngine[] = [
  {
    id: 'mysql',
    title: 'MySQL',
    category: 'relational',
    description: 'Oracle’s SQL database, with InnoDB storage and binary log replication.',
    versions: ['9.7', '8.4', '8.0'],
    endOfLife: { '8.4': '2032-04-30', '8.0': '2026-04-30' },
    tested: MYSQL_TESTED,
    unmaintained: { versions: ['8.0'], reason: 'It reached its end of life in April 2026.', instead: 'MySQL 8.4' },
    capabilities: MYSQL_CAPABILITIES,
    exceptions: { '8.0': WITHOUT_GROUPS },
    traits: {
      ...MYSQL_TRAITS,
      groupChangePauseMs: 400,
      // Data can go back to an earlier release of its series only from 8.0.35 on.
      oldestReaderOf: (exactVersion) => (exactVersion.localeCompare('8.0.35', 'en', { numeric: true }) < 0 ? exactVersion : '8.0.35'),
      peerPorts: { 'multi-primary': GROUP_REPLICATION_PORTS },
      memberPorts: { 'multi-primary': GROUP_REPLICATION_PORTS },
      memberChecks: { ...checksOfReplicas(MYSQL_REPLICA_CHECK), 'multi-primary': GROUP_REPLICATION_CHECK },
    },
  },
  {
    id: 'mariadb',
    title: 'MariaDB',
    category: 'relational',
    aliases: ['maria'],
    description: 'A community fork of MySQL that works with most MySQL clients.',
    versions: ['11.8', '10.11'],
    endOfLife: { '11.8': '2028-06-04', '10.11': '2028-02-16' },
    // Debian 12 has it, so it needs no other package source. Earlier releases deployed it when no version was named.
    defaultVersion: '10.11',
    tested: MARIADB_TESTED,
    capabilities: MYSQL_CAPABILITIES,
    traits: {
      ...MYSQL_TRAITS,
      shortName: 'ma',
      client: MARIADB_CLIENT,
      changeCapture: MARIADB_CAPTURE,
      parameters: parametersOf(MARIADB_VARIABLES),
      tuning: MARIADB_TUNING,
      upgrade: MARIADB_UPGRADE,
      groupChangePauseMs: 2_000,
      firstCertificateRestarts: true,
      peerPorts: { 'multi-primary': GALERA_PORTS },
      memberPorts: { 'multi-primary': GALERA_PORTS },
      memberChecks: { ...checksOfReplicas(MARIADB_REPLICA_CHECK), 'multi-primary': GALERA_CHECK },
    },
  },
  COLUMNSTORE,
];

import { checksOfReplicas, type CatalogueEngine, type EngineCapabilities, type EngineTraits } from '@holdfast/domain';
import { CHANGE_CAPTURE } from './spec/change-capture.js';
import { POSTGRESQL_CHECK } from './spec/check.js';
import { CLIENT } from './spec/client.js';
import { CONTENTS } from './spec/contents.js';
import { EXTENSIONS } from './spec/extension-table.js';
import { extensionNamed } from './spec/extensions.js';
import { HYDRA, HYDRA_CAPTURE, NO_MIGRATION } from './spec/hydra.js';
import { PARAMETERS } from './spec/parameters.js';
import { POSTGRESQL_TESTED, TIMESCALEDB_TESTED } from './spec/tested.js';
import { TUNING } from './spec/tuning.js';
import { TIMESCALEDB_UPGRADE, UPGRADE } from './spec/upgrade.js';

const END_OF_LIFE = { 18: '2030-11-14', 17: '2029-11-08', 16: '2028-11-09', 15: '2027-11-11', 14: '2026-11-12' };

const POSTGRESQL_TRAITS: EngineTraits = {
  shortName: 'pg',
  serverPort: 5432,
  inspectionPort: 5452,
  dataFiles: { directory: 'pgdata', except: ['pg_wal', 'pgsql_tmp'], isInMemory: false },
  memberChecks: checksOfReplicas(POSTGRESQL_CHECK),
  endpointPorts: { readWrite: 5432, readOnly: 5433 },
  client: CLIENT,
  parameters: PARAMETERS,
  tuning: TUNING,
  extensions: EXTENSIONS,
  otherExtension: extensionNamed,
  migration: { protocol: 'postgresql', hasTables: true, copiesFiles: true, isFenceReplicated: true, wayBackTrustsSource: true },
  changeCapture: CHANGE_CAPTURE,
  upgrade: UPGRADE,
  syncCommitSurvivesFailover: true,
  listsSyncReplicas: true,
  countsLogBytes: true,
  backupsTakeLocks: false,
  runsVersionsSideBySide: true,
  hasLocales: true,
  contents: CONTENTS,
  hasDualPasswords: false,
  locksUsersIn: 'every-version',
  mixesEncryption: true,
  limitsOwnMemory: false,
  hasDefaultUser: false,
  namedDatabases: true,
  administeredBy: 'holdfast',
  fencing: 'stop',
  standby: 'delayable',
  switchoverPauseMs: 600,
  localTables: 'unlogged tables',
  sharedLimits: { max_connections: 200, max_worker_processes: 32, max_prepared_transactions: 0, max_locks_per_transaction: 64, max_wal_senders: 32 },
};

const POSTGRESQL_CAPABILITIES: EngineCapabilities = {
  modes: { single: 'works', 'primary-replica': 'works', 'multi-primary': 'not-in-engine', sharded: 'not-in-engine' },
  replication: { async: 'works', sync: 'works' },
  syncPromise: 'A commit is acknowledged once one replica has it on its disk; commits wait while no replica is available.',
  encryption: { single: 'works', 'primary-replica': 'works', 'multi-primary': 'not-in-engine', sharded: 'not-in-engine' },
  sharding: 'not-in-engine',
  pointInTimeRecovery: 'works',
  onlineAdd: 'works',
  allowlist: 'works',
  pool: 'works',
  extensions: 'works',
  changeCapture: 'works',
};

export const POSTGRESQL_FAMILY: readonly CatalogueEngine[] = [
  {
    id: 'postgresql',
    title: 'PostgreSQL',
    category: 'relational',
    aliases: ['postgres', 'pg', 'pgsql', 'psql'],
    description: 'A general-purpose SQL database with transactions, JSON and many extensions.',
    versions: ['18', '17', '16', '15', '14'],
    tested: POSTGRESQL_TESTED,
    endOfLife: END_OF_LIFE,
    unmaintained: { versions: ['14'], reason: 'It reached its end of life in November 2026.', instead: 'a newer version of PostgreSQL' },
    capabilities: POSTGRESQL_CAPABILITIES,
    traits: POSTGRESQL_TRAITS,
  },
  {
    id: 'timescaledb',
    title: 'TimescaleDB',
    category: 'time-series',
    aliases: ['timescale'],
    description:
      "PostgreSQL for time-series data. Its version is that of PostgreSQL; the extension's features depend on its licence (docs/reference/engines/postgresql.md).",
    versions: ['18', '17'],
    defaultVersion: '17',
    tested: TIMESCALEDB_TESTED,
    endOfLife: END_OF_LIFE,
    capabilities: POSTGRESQL_CAPABILITIES,
    traits: { ...POSTGRESQL_TRAITS, shortName: 'ts', switchoverPauseMs: 1_500, upgrade: TIMESCALEDB_UPGRADE },
  },
  {
    ...HYDRA,
    capabilities: POSTGRESQL_CAPABILITIES,
    traits: { ...POSTGRESQL_TRAITS, shortName: 'hy', changeCapture: HYDRA_CAPTURE, migration: { ...POSTGRESQL_TRAITS.migration, refusal: NO_MIGRATION } },
  },
];

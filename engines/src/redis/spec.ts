import {
  ACCOUNTS_WITH_PASSWORDS,
  ALWAYS_KEPT,
  inRestores,
  checksOfReplicas,
  NOTHING_BUILT,
  type CatalogueEngine,
  type EngineCapabilities,
  type EngineTraits,
} from '@holdfast/domain';
import { REDIS_CHECK } from './spec/check.js';
import { clientOf } from './spec/client.js';
import { oldestReaderOf } from './spec/formats.js';
import { KEYDB_PARAMETERS, PARAMETERS } from './spec/parameters.js';
import { KEYDB_TESTED, REDIS_TESTED, VALKEY_TESTED } from './spec/tested.js';
import { TUNING } from './spec/tuning.js';
import { REDIS_UPGRADE } from './spec/upgrade.js';

const REDIS_TRAITS: EngineTraits = {
  shortName: 'rd',
  serverPort: 6379,
  // Leaves the snapshot with which the append-only file begins.
  dataFiles: { directory: 'data', except: ['*.aof', 'dump.rdb', 'temp-*'], isInMemory: true },
  // The cluster bus: the server port plus 10000, unless cluster-port is set (redis.conf).
  peerPorts: { sharded: [16379] },
  memberChecks: checksOfReplicas(REDIS_CHECK),
  endpointPorts: { readWrite: 6379, readOnly: 6380 },
  client: clientOf('redis'),
  parameters: PARAMETERS,
  tuning: TUNING,
  migration: { protocol: 'redis', hasTables: false, copiesFiles: false, hasRelay: true, isFenceReplicated: false, wayBackTrustsSource: false },
  syncCommitSurvivesFailover: false,
  countsLogBytes: true,
  backupsTakeLocks: false,
  hasLocales: false,
  contents: {
    accounts: ACCOUNTS_WITH_PASSWORDS,
    settings: 'none',
    jobs: 'none',
    links: 'none',
    volatileData: { ...ALWAYS_KEPT, ...inRestores({ is: 'left', says: 'Keys that have expired since the backup are gone, as are cached scripts.' }) },
  },
  hasDualPasswords: true,
  locksUsersIn: 'every-version',
  mixesEncryption: false,
  limitsOwnMemory: true,
  hasDefaultUser: true,
  namedDatabases: false,
  administeredBy: 'nobody',
  fencing: 'read-only',
  switchoverPauseMs: 600,
};

const REDIS_CAPABILITIES: EngineCapabilities = {
  ...NOTHING_BUILT,
  modes: { single: 'works', 'primary-replica': 'works', 'multi-primary': 'not-in-engine', sharded: 'works' },
  replication: { async: 'works', sync: 'works' },
  syncPromise:
    'Writes are refused while no replica has acknowledged anything for 3 seconds. ' +
    'The server still acknowledges a write before a replica has it; use WAIT to be sure that a write has reached a replica.',
  encryption: { single: 'works', 'primary-replica': 'works', 'multi-primary': 'not-in-engine', sharded: 'works' },
  sharding: 'works',
  pointInTimeRecovery: 'not-in-engine',
  onlineAdd: 'works',
  allowlist: 'works',
};

const KEYDB_CAPABILITIES: EngineCapabilities = {
  ...REDIS_CAPABILITIES,
  modes: { ...REDIS_CAPABILITIES.modes, 'multi-primary': 'not-built', sharded: 'not-built' },
  encryption: { ...REDIS_CAPABILITIES.encryption, 'multi-primary': 'not-built', sharded: 'not-built' },
  sharding: 'not-built',
};

const KEYDB_TRAITS: EngineTraits = {
  ...REDIS_TRAITS,
  shortName: 'kd',
  client: clientOf('keydb'),
  parameters: KEYDB_PARAMETERS,
  migration: { ...REDIS_TRAITS.migration, refusal: 'KeyDB cannot read the snapshots of Redis 7 and newer, or of Valkey. Migrate into Valkey instead.' },
};

export const REDIS_FAMILY: readonly CatalogueEngine[] = [
  {
    id: 'redis',
    title: 'Redis',
    category: 'key-value',
    description: 'Keeps keys and data structures in memory, for caches, sessions and queues.',
    versions: ['8', '7'],
    // 7 stands for 7.2 and 7.4: https://endoflife.date/redis
    endOfLife: { '7': '2029-12-01', '7.0': '2024-07-29' },
    tested: REDIS_TESTED,
    capabilities: REDIS_CAPABILITIES,
    traits: { ...REDIS_TRAITS, upgrade: REDIS_UPGRADE, standby: 'immediate', minorsChangeFormat: true, oldestReaderOf },
  },
  {
    id: 'valkey',
    title: 'Valkey',
    category: 'key-value',
    description: 'The Linux Foundation’s fork of Redis, which works with Redis clients.',
    versions: ['9', '8'],
    // Of 8.1: https://endoflife.date/valkey
    endOfLife: { '8': '2030-03-31' },
    tested: VALKEY_TESTED,
    capabilities: REDIS_CAPABILITIES,
    traits: { ...REDIS_TRAITS, shortName: 'vk', client: clientOf('valkey'), upgrade: REDIS_UPGRADE, standby: 'immediate' },
  },
  {
    id: 'keydb',
    title: 'KeyDB',
    category: 'key-value',
    description: 'A fork of Redis 6, which Holdfast runs with one thread.',
    versions: ['6'],
    tested: KEYDB_TESTED,
    unmaintained: { reason: 'Its last release, 6.3.4, dates from October 2023.', instead: 'Valkey' },
    howToInstall:
      'Its vendor has packages for Debian 12 and Ubuntu 22.04; other hosts need a source with keydb-tools. ' +
      'For provider local, put keydb-server on the PATH or set HOLDFAST_KEYDB to its folder.',
    capabilities: KEYDB_CAPABILITIES,
    traits: KEYDB_TRAITS,
  },
];

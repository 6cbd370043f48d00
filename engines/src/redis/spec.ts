import { checksOfReplicas, NOTHING_BUILT, type CatalogueEngine, type EngineCapabilities, type EngineTraits } from '@holdfast/domain';
import { REDIS_CHECK } from './spec/check.js';
import { clientOf } from './spec/client.js';
import { PARAMETERS } from './spec/parameters.js';
import { REDIS_TESTED, VALKEY_TESTED } from './spec/tested.js';

const REDIS_TRAITS: EngineTraits = {
  shortName: 'rd',
  serverPort: 6379,
  // The cluster bus: the server port plus 10000, unless cluster-port is set (redis.conf).
  peerPorts: { sharded: [16379] },
  memberChecks: checksOfReplicas(REDIS_CHECK),
  endpointPorts: { readWrite: 6379, readOnly: 6380 },
  client: clientOf('redis'),
  parameters: PARAMETERS,
  migration: { protocol: 'redis', hasTables: false, copiesFiles: false, isFenceReplicated: false, wayBackTrustsSource: false },
  syncCommitSurvivesFailover: false,
  countsLogBytes: true,
  backupsTakeLocks: false,
  hasLocales: false,
  hasDualPasswords: true,
  mixesEncryption: false,
  limitsOwnMemory: true,
  hasDefaultUser: true,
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

export const REDIS_FAMILY: readonly CatalogueEngine[] = [
  {
    id: 'redis',
    title: 'Redis',
    description: 'An in-memory database, cache and message broker.',
    versions: ['8', '7'],
    tested: REDIS_TESTED,
    capabilities: REDIS_CAPABILITIES,
    traits: REDIS_TRAITS,
  },
  {
    id: 'valkey',
    title: 'Valkey',
    description: 'A flexible distributed key-value datastore.',
    versions: ['9', '8'],
    tested: VALKEY_TESTED,
    capabilities: REDIS_CAPABILITIES,
    traits: { ...REDIS_TRAITS, shortName: 'vk', client: clientOf('valkey') },
  },
  {
    id: 'keydb',
    title: 'KeyDB',
    description: 'A multithreaded key-value datastore.',
    versions: ['6'],
    capabilities: NOTHING_BUILT,
    traits: { ...REDIS_TRAITS, shortName: 'kd', client: clientOf('keydb') },
    notDeployable: NO_KEYDB,
  },
];

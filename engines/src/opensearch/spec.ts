import { ACCOUNTS_WITH_PASSWORDS, ALWAYS_KEPT, inRestores, NOTHING_BUILT, type CatalogueEngine, type EngineTraits, type PeersTrait } from '@holdfast/domain';
import { NO_REPLICATION_CHOICE, noMigration, WITHOUT_PRIMARY } from '../kit/spec/peers.js';
import { CLIENT } from './spec/client.js';
import { PARAMETERS } from './spec/parameters.js';
import { OPENSEARCH_TESTED } from './spec/tested.js';
import { TUNING } from './spec/tuning.js';

const HTTP_PORT = 9200;
export const TRANSPORT_PORT = 9300;

const RESET = 'If you have set cluster.routing.allocation.enable, or excluded a member by its name, that is reset.';
const warnings = {
  add: RESET,
  remove: RESET,
  drain: RESET,
  replace: RESET,
  rebalance: RESET,
  restart: RESET,
  deploy:
    'This build has no index state management, so old indexes stay until you delete them. It also lacks k-NN, SQL and Dashboards. ' +
    'It is not the newest patch release: see docs/reference/java-engines.md.',
};

const PEERS: PeersTrait = {
  modes: {
    single: { nodesMin: 1, hasVoters: true, keepsCopies: false, warnings },
    'multi-primary': { nodesMin: 2, hasVoters: true, keepsCopies: true, warnings },
  },
  trustsOnlySigners: true,
  memoryBytesMin: 1024 ** 3,
  passwordRestarts: 2,
  safeWrites: 'An acknowledged write survives the loss of a node if its index is green and has at least one replica, which is the default.',
  shutsClientsOut: true,
  restoreGives:
    'A restore gives the indexes, data streams, aliases, templates, pipelines, stored scripts, users and roles. ' +
    'It has every write from before the backup began; shards are not saved at the same instant, so it may have some later ones. ' +
    'Besides its share of the data, each new node needs disk space for the whole of the largest index or data stream, and at least an eighth of the backup.',
};

const TRAITS: EngineTraits = {
  ...WITHOUT_PRIMARY,
  contents: {
    accounts: {
      ...ACCOUNTS_WITH_PASSWORDS,
      savedSince: {
        detail: 'accounts',
        says: 'This backup is from an earlier release: app and admin lack the roles and attributes that you gave them, and closed indexes are opened.',
      },
    },
    settings: {
      ...ALWAYS_KEPT,
      ...inRestores({ is: 'left', says: 'Transient settings, cluster blocks, and settings that limit which nodes get shards are not restored.' }),
    },
    jobs: 'none',
    links: { ...ALWAYS_KEPT, ...inRestores({ is: 'left', says: 'Remote clusters and snapshot repositories must be registered again.' }) },
    volatileData: 'none',
  },
  shortName: 'os',
  serverPort: HTTP_PORT,
  peerPorts: { single: [TRANSPORT_PORT], 'multi-primary': [TRANSPORT_PORT] },
  endpointPorts: { readWrite: HTTP_PORT, readOnly: HTTP_PORT },
  peers: PEERS,
  client: CLIENT,
  parameters: PARAMETERS,
  tuning: TUNING,
  migration: noMigration('Holdfast cannot follow the changes of another OpenSearch cluster. Deploy a cluster, and load the documents with the bulk API.'),
  minorsChangeFormat: true,
  oldestReaderOf: (exactVersion) => exactVersion,
  hasDualPasswords: false,
  limitsOwnMemory: false,
  namedDatabases: false,
  administeredBy: 'users',
  prefersTrueToOn: true,
};

const MODES = { single: 'works', 'primary-replica': 'not-in-engine', 'multi-primary': 'works', sharded: 'not-in-engine' } as const;

export const OPENSEARCH_FAMILY: readonly CatalogueEngine[] = [
  {
    id: 'opensearch',
    title: 'OpenSearch',
    description: 'A fork of Elasticsearch that indexes JSON documents, for full-text search and log analysis.',
    category: 'search',
    versions: ['2'],
    howToInstall: 'It needs Java 17: see docs/reference/java-engines.md.',
    tested: OPENSEARCH_TESTED,
    capabilities: {
      ...NOTHING_BUILT,
      modes: MODES,
      encryption: MODES,
      replication: NO_REPLICATION_CHOICE,
      pointInTimeRecovery: 'not-in-engine',
      onlineAdd: 'works',
      allowlist: 'works',
    },
    traits: TRAITS,
  },
];

import {
  ACCOUNTS_WITH_PASSWORDS,
  ALWAYS_KEPT,
  inCopies,
  inRestores,
  NOTHING_BUILT,
  type CatalogueEngine,
  type EngineTraits,
  type PeersTrait,
} from '@holdfast/domain';
import { NO_REPLICATION_CHOICE, noMigration, WITHOUT_COPIES, WITHOUT_PRIMARY } from '../kit/spec/peers.js';
import { CLIENT } from './spec/client.js';
import { PARAMETERS } from './spec/parameters.js';
import { PORTS } from './spec/ports.js';
import { TESTED, TESTED_ON_S3 } from './spec/tested.js';
import { TUNING } from './spec/tuning.js';

const ON_LIBRARY = 'Holdfast was tested with ClickHouse’s library, and not with its server or package.';
const ONLY_NODE = 'The only node has all the data. Delete the cluster, or restore a backup as a new one.';
const KEYS_MOVE = 'Rows with one sharding key may then be on several shards, which FINAL, local joins and optimize_skip_unused_shards do not expect.';
const ROWS_MOVE = `The shard’s rows move one part at a time, and a query may miss a part, or count it twice, at the moment when it moves. ${KEYS_MOVE}`;
const LOOKUP_TABLES =
  'An added shard gets a copy of each lookup table: one that no Distributed table reads, and that has the same rows on the other shards. ' +
  'Do not change those meanwhile. Tables with the engine Set cannot be copied: fill them on the new node.';
const REBALANCING =
  'Rebalancing moves whole parts of MergeTree, SummingMergeTree and AggregatingMergeTree tables that are sharded by rand() and alike on all shards. ' +
  'Other tables keep their rows where they are, since queries may rely on which rows are together. ' +
  'A query may miss a part, or count it twice, at the moment when it moves. Do not change the schema, or run UPDATE or DELETE, meanwhile.';
const ONLY_QUEUES = 'A server is restarted only if a Distributed table on it has sent rows in the background since it started.';

const PEERS: PeersTrait = {
  modes: {
    single: {
      ...WITHOUT_COPIES,
      refusals: {
        add: 'A single ClickHouse node cannot get a second one. Resize it, or deploy with --mode sharded, which grows from one node.',
        remove: ONLY_NODE,
        drain: ONLY_NODE,
        replace: ONLY_NODE,
      },
      warnings: { deploy: ON_LIBRARY, passwords: ONLY_QUEUES },
    },
    sharded: {
      ...WITHOUT_COPIES,
      settlingVerifies: true,
      refusals: { replace: 'A shard has no copy to rebuild it from. Bring its machine back, or restore a backup.' },
      warnings: {
        deploy: `${ON_LIBRARY} Shards run without Keeper, so ON CLUSTER is not available: create tables and users on every node.`,
        add: `The new shard gets the schema and its share of new rows. ${LOOKUP_TABLES} ${KEYS_MOVE} ${REBALANCING}`,
        rebalance: REBALANCING,
        remove: `${ROWS_MOVE} Most clients do not fail over: point them to another node first.`,
        drain: ROWS_MOVE,
        passwords: `Shards share one secret, which all replace at once. A query or insert that spans shards can fail at that moment. ${ONLY_QUEUES}`,
      },
    },
    'multi-primary': {
      nodesMin: 3,
      hasVoters: true,
      keepsCopies: true,
      whyNeedsAllowlist: 'Keeper’s ports accept connections without a password.',
      whyPasswordsStay: 'Keeper ties the rights to all its data to a login that is derived from them, so a new one would lock the replicas out.',
      refusals: { drain: 'Every replica has all the data, so there is nothing to move. Remove the node instead.' },
      warnings: {
        deploy: 'Only tables with a Replicated engine are copied. Keeper’s ports ask for no password, so allow only addresses that you trust fully.',
      },
    },
  },
  shutsClientsOut: true,
  authorityRestarts: true,
  passwordRestarts: 1,
  memoryBytesMin: 2 * 1024 ** 3,
  safeWrites: 'In mode multi-primary, a majority of nodes has each acknowledged insert into a Replicated table. In the other modes a row is on one node only.',
  restoreGives:
    'A restore gives the databases, tables, views, rows, functions and the users that were created with SQL. ' +
    'Each partition is from one moment during the backup, but not all from the same. Shards need at least as many nodes as they had. ' +
    'A deletion restarts the servers before its last backup, which empties Memory tables. ' +
    LOOKUP_TABLES,
};

const TRAITS: EngineTraits = {
  ...WITHOUT_PRIMARY,
  contents: {
    accounts: ACCOUNTS_WITH_PASSWORDS,
    settings: ALWAYS_KEPT,
    jobs: { ...ALWAYS_KEPT, ...inRestores({ is: 'kept', says: 'Refreshable views and TTL rules run on the restored data.' }) },
    links: {
      ...ALWAYS_KEPT,
      ...inCopies({ is: 'left', says: 'While its source exists, a copy lacks the tables that read a queue, and their views: they would take its messages.' }),
    },
    volatileData: 'none',
  },
  shortName: 'ch',
  serverPort: PORTS.https,
  peerPorts: { single: [PORTS.native], sharded: [PORTS.native], 'multi-primary': [PORTS.native, PORTS.parts, PORTS.keeper, PORTS.raft] },
  memberPorts: { 'multi-primary': [PORTS.keeper, PORTS.raft] },
  endpointPorts: { readWrite: PORTS.https, readOnly: PORTS.https },
  peers: PEERS,
  client: CLIENT,
  parameters: PARAMETERS,
  tuning: TUNING,
  migration: noMigration('Holdfast cannot migrate into ClickHouse. Copy each table with INSERT … SELECT FROM remoteSecure(…).'),
  hasDualPasswords: true,
  limitsOwnMemory: true,
  namedDatabases: true,
  administeredBy: 'users',
  prefersTrueToOn: true,
};

const MODES = { single: 'works', 'primary-replica': 'not-in-engine', 'multi-primary': 'works', sharded: 'works' } as const;

const CLICKHOUSE: CatalogueEngine = {
  id: 'clickhouse',
  title: 'ClickHouse',
  description: 'Stores tables by column, for SQL reports over large tables.',
  category: 'analytics',
  versions: ['26'],
  // A year after the release of 26.8.
  endOfLife: { '26': '2027-08-31' },
  tested: TESTED,
  howToInstall: 'Hosts get it from packages.clickhouse.com. For provider local, put clickhouse on the PATH or set HOLDFAST_CLICKHOUSE to its folder.',
  capabilities: {
    ...NOTHING_BUILT,
    modes: MODES,
    encryption: MODES,
    replication: NO_REPLICATION_CHOICE,
    sharding: 'works',
    pointInTimeRecovery: 'not-in-engine',
    onlineAdd: 'works',
    allowlist: 'works',
    extensions: 'not-in-engine',
    changeCapture: 'not-in-engine',
  },
  traits: TRAITS,
};

export const CLICKHOUSE_FAMILY: readonly CatalogueEngine[] = [
  CLICKHOUSE,
  {
    ...CLICKHOUSE,
    id: 'clickhouse-s3',
    title: 'ClickHouse on S3',
    description: 'ClickHouse with the data of its tables in an S3 bucket.',
    tested: TESTED_ON_S3,
    traits: { ...TRAITS, peers: { ...PEERS, needsBucket: true } },
  },
];

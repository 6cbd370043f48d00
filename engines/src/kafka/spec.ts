import { ALWAYS_KEPT, inRestores, NOTHING_BUILT, type CatalogueEngine, type EngineCapabilities, type EngineTraits, type PeersTrait } from '@holdfast/domain';
import { NO_REPLICATION_CHOICE, noMigration, WITHOUT_COPIES, WITHOUT_PRIMARY } from '../kit/spec/peers.js';
import { CLIENT } from './spec/client.js';
import { PARAMETERS } from './spec/parameters.js';
import { CLIENT_PORT, listenersAt, OTHER_PORTS, SANDBOX_PORT } from './spec/ports.js';
import { KAFKA_TESTED } from './spec/tested.js';
import { TUNING } from './spec/tuning.js';

const THROTTLED =
  'Each node receives partitions at 50 MiB/s, unless the parameter follower.replication.throttled.rate says otherwise. ' +
  'That limit is lifted for a move that does not gain on its producers.';
const NO_AUTO_CREATION = 'Unlike Kafka’s default, topics are not created at their first use, unless you set auto.create.topics.enable.';
const RETENTION_RAISED = {
  is: 'left',
  says: 'A topic that would delete restored messages within a day gets the backup’s age added to its retention.ms. The operation names such topics.',
} as const;

const PEERS: PeersTrait = {
  modes: {
    single: {
      ...WITHOUT_COPIES,
      warnings: {
        deploy: `If the only node is lost, so are the messages since the last backup. ${NO_AUTO_CREATION}`,
        add: {
          danger: 'Existing topics keep one replica, so losing any node loses messages. With three nodes, restart the cluster so that new topics get three.',
        },
      },
    },
    'multi-primary': {
      nodesMin: 3,
      hasVoters: true,
      keepsCopies: true,
      warnings: {
        deploy: NO_AUTO_CREATION,
        add: THROTTLED,
        remove: THROTTLED,
        drain: THROTTLED,
        replace: THROTTLED,
      },
    },
  },
  authorityRestarts: true,
  shutsClientsOut: true,
  hasIncrementalBackups: true,
  memoryBytesMin: 1024 ** 3,
  passwordRestarts: 3,
  safeWrites: 'Messages sent with acks=all to a topic with three replicas survive the loss of one node.',
  restoreGives:
    'A restore gives the topics with their settings and committed messages, ACLs, quotas and groups. Messages keep their partition, order, key, headers ' +
    'and time, but get new offsets. The positions of groups are translated; offsets that applications keep elsewhere are no longer valid. ' +
    'A transaction that ran during the backup may be there in part. Users other than the application and the administrator must be created again. ' +
    'A topic gets at most one replica for each node.',
};

const TRAITS: EngineTraits = {
  ...WITHOUT_PRIMARY,
  contents: {
    accounts: { ...ALWAYS_KEPT, ...inRestores({ is: 'left', says: 'Kafka does not reveal passwords, so backups hold only the rights of your own users.' }) },
    settings: {
      ...ALWAYS_KEPT,
      ...inRestores({ is: 'left', says: 'Settings made in a terminal for one broker, or for threads and buffers, are not restored.' }),
      savedSince: {
        detail: 'groupSettings',
        says: 'This backup is from an earlier release, and lacks the settings of groups, topics’ throttles, and most settings made in a terminal.',
      },
    },
    jobs: { ...ALWAYS_KEPT, restore: RETENTION_RAISED, undelete: RETENTION_RAISED },
    links: 'none',
    volatileData: 'none',
    records: {
      ...ALWAYS_KEPT,
      savedSince: {
        detail: 'messages',
        says: 'This backup is from an earlier release, and holds no messages: its topics are restored empty, with their groups at offset 0.',
      },
    },
  },
  shortName: 'kf',
  serverPort: CLIENT_PORT,
  peerPorts: { single: OTHER_PORTS, 'multi-primary': OTHER_PORTS },
  driverPorts: [listenersAt(CLIENT_PORT).CONTROLLER, SANDBOX_PORT],
  endpointPorts: { readWrite: CLIENT_PORT, readOnly: CLIENT_PORT },
  peers: PEERS,
  client: CLIENT,
  parameters: PARAMETERS,
  tuning: TUNING,
  migration: noMigration('Holdfast does not copy messages between Kafka clusters. Deploy a cluster, and copy the topics with MirrorMaker 2.'),
  hasDualPasswords: false,
  limitsOwnMemory: false,
  namedDatabases: false,
  administeredBy: 'users',
  prefersTrueToOn: true,
};

const MODES: EngineCapabilities['modes'] = { single: 'works', 'primary-replica': 'not-in-engine', 'multi-primary': 'works', sharded: 'not-in-engine' };

export const KAFKA_FAMILY: readonly CatalogueEngine[] = [
  {
    id: 'kafka',
    title: 'Kafka',
    description: 'Stores streams of messages in partitioned, replicated logs.',
    category: 'streaming',
    versions: ['4'],
    tested: KAFKA_TESTED,
    howToInstall: 'It needs Java 17: see docs/reference/java-engines.md.',
    capabilities: {
      ...NOTHING_BUILT,
      modes: MODES,
      encryption: MODES,
      replication: NO_REPLICATION_CHOICE,
      pointInTimeRecovery: 'not-in-engine',
      changeCapture: 'not-in-engine',
      onlineAdd: 'works',
      allowlist: 'works',
    },
    traits: TRAITS,
  },
];

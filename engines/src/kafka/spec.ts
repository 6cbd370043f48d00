import { NOTHING_BUILT, type CatalogueEngine, type EngineCapabilities, type EngineTraits, type PeersTrait } from '@holdfast/domain';
import { noMigration, WITHOUT_PRIMARY } from '../kit/spec/peers.js';
import { CLIENT } from './spec/client.js';
import { PARAMETERS } from './spec/parameters.js';
import { CLIENT_PORT, OTHER_PORTS } from './spec/ports.js';
import { KAFKA_TESTED } from './spec/tested.js';
import { TUNING } from './spec/tuning.js';

const THROTTLED = 'Partitions are copied at 50 MiB/s for each node, unless the parameters *.replication.throttled.rate say otherwise.';
const NO_MESSAGES = 'Backups of Kafka hold no messages.';

const PEERS: PeersTrait = {
  modes: {
    single: {
      nodesMin: 1,
      hasVoters: false,
      keepsCopies: false,
      warnings: {
        deploy: `${NO_MESSAGES} If the only node is lost, so are they.`,
        add: 'Existing topics keep one replica. Once the cluster has three nodes, restart it so that new topics get three by default.',
      },
    },
    'multi-primary': {
      nodesMin: 3,
      hasVoters: true,
      keepsCopies: true,
      warnings: { deploy: `${NO_MESSAGES} Only a topic's replicas protect them.`, add: THROTTLED, remove: THROTTLED, drain: THROTTLED, replace: THROTTLED },
    },
  },
  memoryBytesMin: 1024 ** 3,
  safeWrites: 'Messages sent with acks=all to a topic with three replicas survive the loss of one node.',
  restoreGives:
    'A restore gives empty topics with their partitions and settings, ACLs, quotas, and consumer groups at offset 0. It gives no messages. ' +
    'The former offsets are only recorded in the backup. Users other than the application and the administrator must be created again.',
};

const TRAITS: EngineTraits = {
  ...WITHOUT_PRIMARY,
  shortName: 'kf',
  serverPort: CLIENT_PORT,
  peerPorts: { single: OTHER_PORTS, 'multi-primary': OTHER_PORTS },
  endpointPorts: { readWrite: CLIENT_PORT, readOnly: CLIENT_PORT },
  peers: PEERS,
  client: CLIENT,
  parameters: PARAMETERS,
  tuning: TUNING,
  migration: noMigration('Holdfast does not copy messages between Kafka clusters. Deploy a cluster, and copy the topics with MirrorMaker 2.'),
  hasDualPasswords: false,
  limitsOwnMemory: false,
  namedDatabases: false,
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
    howToInstall: 'It needs Java 17, and on hosts HOLDFAST_MAKER_SOURCES=yes: see docs/reference/java-engines.md.',
    capabilities: {
      ...NOTHING_BUILT,
      modes: MODES,
      encryption: MODES,
      replication: { async: 'not-in-engine', sync: 'not-in-engine' },
      pointInTimeRecovery: 'not-in-engine',
      changeCapture: 'not-in-engine',
      onlineAdd: 'works',
      allowlist: 'works',
    },
    traits: TRAITS,
  },
];

import { ACCOUNTS_WITH_PASSWORDS, ALWAYS_KEPT, NOTHING_BUILT, type CatalogueEngine, type EngineCapabilities, type PeersTrait } from '@holdfast/domain';
import { NO_REPLICATION_CHOICE, noMigration, WITHOUT_COPIES, WITHOUT_PRIMARY } from '../kit/spec/peers.js';
import { CLIENT } from './spec/client.js';
import { PARAMETERS } from './spec/parameters.js';
import { TESTED } from './spec/tested.js';
import { TUNING } from './spec/tuning.js';

export const STORAGE_PORT = 7000;

const drain = 'A Cassandra node owns data for as long as it is a member. Remove the node instead, which moves its data to the others.';
const add = 'Up to the third node, the keyspace app gains a copy with each new one. Until that copy is repaired, reads below QUORUM can miss rows.';

const PEERS: PeersTrait = {
  modes: {
    single: {
      ...WITHOUT_COPIES,
      refusals: { drain, replace: 'No other node has a copy of the data. Restore a backup instead.' },
      warnings: { add: `${add} With two nodes, QUORUM needs both, so add a third.` },
    },
    'multi-primary': {
      nodesMin: 3,
      hasVoters: false,
      keepsCopies: true,
      refusals: { drain },
      warnings: {
        add,
        remove: 'Once the node has begun to hand over its data, cancelling does not stop it.',
        replace: {
          danger: 'The new node copies each range from one replica. Until its repair ends, reads at QUORUM can miss a write that this replica lacked.',
        },
      },
    },
  },
  trustsOnlySigners: true,
  memoryBytesMin: 2 * 1024 ** 3,
  safeWrites: 'Writes at QUORUM or LOCAL_QUORUM to a keyspace with a replication factor of 3 survive the loss of a node.',
  shutsClientsOut: true,
  restoreGives:
    'A restore gives the schema, the rows, and the roles that you created with their permissions. ' +
    'It has every write that was acknowledged at QUORUM before the backup began, and may have some later ones. ' +
    'Replication factors above the new number of nodes are lowered to it. Unless you have altered it, app gets a copy on each node, up to three.',
};

const MODES: EngineCapabilities['modes'] = { single: 'works', 'primary-replica': 'not-in-engine', 'multi-primary': 'works', sharded: 'not-in-engine' };

export const CASSANDRA_FAMILY: readonly CatalogueEngine[] = [
  {
    id: 'cassandra',
    title: 'Cassandra',
    description: 'Spreads wide rows over nodes that all take writes, and is queried with CQL.',
    category: 'wide-column',
    versions: ['5'],
    howToInstall: 'It needs Java 17: see docs/reference/java-engines.md.',
    tested: TESTED,
    capabilities: {
      ...NOTHING_BUILT,
      modes: MODES,
      encryption: MODES,
      replication: NO_REPLICATION_CHOICE,
      onlineAdd: 'works',
      allowlist: 'works',
    },
    traits: {
      ...WITHOUT_PRIMARY,
      contents: {
        accounts: ACCOUNTS_WITH_PASSWORDS,
        settings: {
          ...ALWAYS_KEPT,
          savedSince: {
            detail: 'replication',
            says: 'This backup is from an earlier release: all keyspaces get NetworkTopologyStrategy, and app its default number of copies.',
          },
        },
        jobs: 'none',
        links: 'none',
        volatileData: 'none',
      },
      shortName: 'cs',
      serverPort: 9042,
      peerPorts: { single: [STORAGE_PORT], 'multi-primary': [STORAGE_PORT] },
      endpointPorts: { readWrite: 9042, readOnly: 9043 },
      peers: PEERS,
      client: CLIENT,
      parameters: PARAMETERS,
      tuning: TUNING,
      migration: noMigration('Holdfast cannot migrate data into Cassandra. Deploy a cluster, and copy the rows with a CQL client.'),
      hasDualPasswords: false,
      limitsOwnMemory: false,
      namedDatabases: true,
      administeredBy: 'users',
      prefersTrueToOn: true,
    },
  },
];

import {
  ACCOUNTS_WITH_PASSWORDS,
  ALWAYS_KEPT,
  inCopies,
  inRestores,
  NOTHING_BUILT,
  type CatalogueEngine,
  type EngineCapabilities,
  type EngineTraits,
} from '@holdfast/domain';
import { NO_REPLICATION_CHOICE, noMigration, refusalsOfOneNode, WITHOUT_COPIES, WITHOUT_PRIMARY } from '../kit/spec/peers.js';
import { CLIENT } from './spec/client.js';
import { PARAMETERS, TUNING } from './spec/parameters.js';
import { TESTED } from './spec/tested.js';

export const REFUSALS = refusalsOfOneNode('The free edition of InfluxDB runs on one node.');

const RESTARTS = 'InfluxDB reads its certificate only when it starts, so each renewal, every 60 days, restarts the server.';

const TRAITS: EngineTraits = {
  ...WITHOUT_PRIMARY,
  contents: {
    accounts: ACCOUNTS_WITH_PASSWORDS,
    settings: ALWAYS_KEPT,
    jobs: {
      ...ALWAYS_KEPT,
      ...inCopies({ is: 'left', says: 'The copy’s tasks are inactive, since they can reach other systems. Continuous queries run.' }),
      undelete: { is: 'kept', says: 'Tasks and continuous queries run again. To keep tasks inactive, restore into a new cluster.' },
    },
    links: { ...ALWAYS_KEPT, ...inRestores({ is: 'left', says: 'Create subscriptions and replications again if you need them.' }) },
    volatileData: 'none',
  },
  shortName: 'ix',
  serverPort: 8086,
  endpointPorts: { readWrite: 8086, readOnly: 8086 },
  peers: {
    modes: { single: { ...WITHOUT_COPIES, refusals: REFUSALS, warnings: { deploy: RESTARTS } } },
    renewalRestarts: true,
    authorityRestarts: true,
    shutsClientsOut: true,
    memoryBytesMin: 512 * 1024 ** 2,
    safeWrites: 'A write is on disk when it is acknowledged, but only backups survive the loss of the node.',
    restoreGives:
      'A restore gives all databases with the points written before the backup began, retention policies, continuous queries or tasks, users and tokens. ' +
      'Tokens that you created work on both the source and its copy. ' +
      'Points that have outlived their retention policy are deleted at its next check, by default after 30 minutes: ' +
      'to keep them, lengthen the policy or set a long check-interval before then.',
  },
  client: CLIENT,
  parameters: PARAMETERS,
  tuning: TUNING,
  migration: noMigration('Holdfast cannot migrate into InfluxDB. Export the source as line protocol, and load it with influx -import.'),
  hasDualPasswords: false,
  locksUsersIn: ['1'],
  limitsOwnMemory: false,
  namedDatabases: true,
  administeredBy: 'users',
  prefersTrueToOn: true,
};

const ONLY_SINGLE: EngineCapabilities['modes'] = { ...NOTHING_BUILT.modes, single: 'works', 'primary-replica': 'not-in-engine' };

export const INFLUXDB_FAMILY: readonly CatalogueEngine[] = [
  {
    id: 'influxdb',
    title: 'InfluxDB',
    description: 'Stores metrics and other timestamped measurements.',
    category: 'time-series',
    versions: ['2', '1'],
    // The only one that every provider can install.
    defaultVersion: '1',
    unmaintained: { versions: ['1'], reason: 'Debian and Ubuntu package 1.6, for which the vendor makes no more fixes.', instead: 'InfluxDB 2' },
    tested: TESTED,
    howToInstall:
      'Debian has version 1, and its vendor has packages of version 2. ' +
      'For version 2 on provider local, put influxd on the PATH or set HOLDFAST_INFLUXDB to its folder.',
    capabilities: {
      ...NOTHING_BUILT,
      modes: ONLY_SINGLE,
      encryption: ONLY_SINGLE,
      replication: NO_REPLICATION_CHOICE,
      pointInTimeRecovery: 'not-in-engine',
      onlineAdd: 'not-in-engine',
      extensions: 'not-in-engine',
      allowlist: 'works',
    },
    traits: TRAITS,
  },
];

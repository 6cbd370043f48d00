import { NOTHING_BUILT, type CatalogueEngine } from '@holdfast/domain';

const NO_DRIVER = 'Its driver is not built yet.';

/** Engines without a driver: what they could do, and why they cannot be deployed. */
export const PLANNED_ENGINES: readonly CatalogueEngine[] = [
  {
    id: 'clickhouse',
    title: 'ClickHouse',
    description: 'A column-oriented database for online analytical processing.',
    versions: ['25'],
    capabilities: { ...NOTHING_BUILT, modes: { ...NOTHING_BUILT.modes, sharded: 'not-built' }, sharding: 'not-built', pointInTimeRecovery: 'not-in-engine' },
    notDeployable: NO_DRIVER,
  },
  {
    id: 'scylladb',
    title: 'ScyllaDB',
    description: 'A NoSQL database for demanding applications.',
    versions: ['6'],
    capabilities: {
      ...NOTHING_BUILT,
      modes: { single: 'not-built', 'primary-replica': 'not-in-engine', 'multi-primary': 'not-built', sharded: 'not-in-engine' },
      replication: { async: 'not-built', sync: 'not-built' },
      syncPromise: 'Each request says how many nodes confirm it.',
      pointInTimeRecovery: 'not-in-engine',
    },
    notDeployable: NO_DRIVER,
  },
  {
    id: 'influxdb',
    title: 'InfluxDB',
    description: 'A datastore for IoT, analytics and monitoring.',
    versions: ['2'],
    capabilities: {
      ...NOTHING_BUILT,
      modes: { single: 'not-built', 'primary-replica': 'not-in-engine', 'multi-primary': 'not-in-engine', sharded: 'not-in-engine' },
      replication: { async: 'not-in-engine', sync: 'not-in-engine' },
      pointInTimeRecovery: 'not-in-engine',
      onlineAdd: 'not-in-engine',
    },
    notDeployable: NO_DRIVER,
  },
];

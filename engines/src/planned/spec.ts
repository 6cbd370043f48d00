import { NOTHING_BUILT, type CatalogueEngine } from '@holdfast/domain';

/** Engines without a driver: what they could do, and why they cannot be deployed. */
export const PLANNED_ENGINES: readonly CatalogueEngine[] = [
  {
    id: 'scylladb',
    title: 'ScyllaDB',
    category: 'wide-column',
    description: 'A wide-column store that works with Cassandra clients.',
    aliases: ['scylla'],
    versions: ['6'],
    capabilities: {
      ...NOTHING_BUILT,
      modes: { single: 'not-built', 'primary-replica': 'not-in-engine', 'multi-primary': 'not-built', sharded: 'not-in-engine' },
      replication: { async: 'not-built', sync: 'not-built' },
      syncPromise: 'Each request sets how many nodes must acknowledge it.',
      pointInTimeRecovery: 'not-in-engine',
    },
    notDeployable:
      'Its driver is not built yet, because there is no server to test one on: neither Debian nor conda-forge has it, and compiling it takes many hours. ' +
      'Use Cassandra (cassandra), which takes the same clients.',
  },
];

import type { Evidence } from '@holdfast/domain';

/** TLS is not among what they show: a script accepts it for the library. */
const ON_LIBRARY = { version: '26', standIn: 'the vendor’s library, not its server' } as const;

export const TESTED: readonly Evidence[] = [
  { ...ON_LIBRARY, suite: 'contract/peers-clickhouse', shows: ['sharded', 'sharding', 'onlineAdd'] },
  { ...ON_LIBRARY, suite: 'contract/peers-clickhouse-s3', shows: ['single'] },
  { ...ON_LIBRARY, suite: 'machines/peers.ssh clickhouse', provider: 'ssh', shows: ['sharded', 'allowlist'] },
];

export const TESTED_ON_S3: readonly Evidence[] = [
  { ...ON_LIBRARY, suite: 'contract/peers-clickhouse-s3', shows: ['sharded', 'sharding', 'onlineAdd'] },
  { ...ON_LIBRARY, suite: 'e2e/data-bucket', shows: ['single'] },
];

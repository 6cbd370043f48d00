import { SHOWN_BY_CONTRACT, type Evidence } from '@holdfast/domain';

const contracts = (engine: string, version: string): Evidence[] => [
  { version, suite: `contract/engine-redis ${engine}-${version}`, shows: SHOWN_BY_CONTRACT.replicas },
  { version, suite: `contract/engine-redis.sharded ${engine}-${version}`, shows: SHOWN_BY_CONTRACT.shards },
];

export const REDIS_TESTED: readonly Evidence[] = [
  ...contracts('redis', '8'),
  ...contracts('redis', '7'),
  { version: '7', suite: 'machines/cluster.docker redis', provider: 'docker', shows: ['primary-replica'] },
  { version: '7', suite: 'machines/cluster.docker redis-sharded', provider: 'docker', shows: ['sharded'] },
];

export const VALKEY_TESTED: readonly Evidence[] = [
  ...contracts('valkey', '9'),
  ...contracts('valkey', '8'),
  { version: '8', suite: 'machines/cluster.docker valkey', provider: 'docker', shows: ['primary-replica'] },
  { version: '8', suite: 'machines/cluster.docker valkey-sharded', provider: 'docker', shows: ['sharded'] },
  { version: '8', suite: 'machines/cluster.ssh', provider: 'ssh', shows: ['primary-replica'] },
];

export const KEYDB_TESTED: readonly Evidence[] = [
  { version: '6', suite: 'contract/engine-redis keydb-6', shows: SHOWN_BY_CONTRACT.replicas, byHand: 'HOLDFAST_KEYDB' },
];

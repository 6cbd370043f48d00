import { randomBytes } from 'node:crypto';
import { expect } from '@jest/globals';
import type { EngineNode, MigrationJob, Migrator } from '@holdfast/domain';
import { RedisEngine, type RedisFlavour } from '@holdfast/engines/redis';
import { BINARY_KEY, connectRedis, type ForeignRedis, startForeignRedis } from '../../support/foreign-redis.js';
import { REDIS_CREDENTIALS, redisHarness } from '../engines/redis/engine-redis.harness.js';
import { request } from '../machines/machine.harness.js';
import { localHarness } from '../machines/machine.local-harness.js';
import type { MigrationHarness } from './migration.contract.js';

export interface RedisMigrationHarness extends MigrationHarness {
  readonly foreign: ForeignRedis;
}

/** Parses a name such as `redis-7`. */
type Migrated = Exclude<RedisFlavour, 'keydb'>;
export const serverOf = (name: string): { engine: Migrated; version: string } => ({
  engine: name.split('-')[0] as Migrated,
  version: name.split('-')[1] ?? '',
});

/** A foreign server, and local machines for clusters. */
export const redisMigrationHarness = async (from: string, to: string): Promise<RedisMigrationHarness> => {
  const { engine, version } = serverOf(to);
  const local = await localHarness();
  const nodes = redisHarness(engine, version, (name, port) => local.provider.create(request([port], name)), local.destroy);
  return {
    nodes,
    migrator: new RedisEngine(engine).migrator,
    foreign: await startForeignRedis(serverOf(from)),
    shopOn: ({ machine, port }) => ({ host: machine.address, port, ...nodes.credentials.application }),
  };
};

export const TEST_MS = 600_000;
export const quietly = (): void => undefined;

/** The same cluster, for another migration. */
export const nextJob = (job: MigrationJob, changes: Partial<MigrationJob> = {}): MigrationJob => ({ ...job, id: randomBytes(6).toString('hex'), ...changes });

export const cancel = async (migrator: Migrator, job: MigrationJob): Promise<void> => {
  for (const side of ['target', 'source'] as const) await migrator.cleanUp(job, side);
  await migrator.erase(job);
};

/** Checks that the node has all that the foreign server's shop starts with. */
export const expectShopOn = async (node: EngineNode, foreign: ForeignRedis): Promise<void> => {
  const { ask, close } = await connectRedis({ host: node.machine.address, port: node.port, ...REDIS_CREDENTIALS.application });
  try {
    const reads = [['GET', 'motto'], ['STRLEN', BINARY_KEY], ['PEXPIRETIME', 'session'], ['HGET', 'customer:1', 'town'], ['SCARD', 'tags'], ['ZRANGE', 'prices', '0', '-1'], ['XRANGE', 'events', '-', '+'], ['XPENDING', 'events', 'mailers']];
    for (const read of reads) expect(await ask(...read)).toEqual(await foreign.run(read));
    expect([await ask('FCALL_RO', 'greet', '0'), await ask('SELECT', '3'), await ask('GET', 'elsewhere')]).toEqual(['hello', 'OK', 'in another database']);
  } finally {
    close();
  }
};

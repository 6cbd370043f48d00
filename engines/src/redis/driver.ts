import type { DriverParts, EngineDrivers, EngineRegistry } from '@holdfast/domain';
import { surveyOf } from '../kit/disk-survey.js';
import { REDIS_CHECKER } from './checks.js';
import { REDIS_HAND_OVER } from './hand-over.js';
import { redisInPlace } from './in-place/index.js';
import { REDIS_MONITOR } from './info.js';
import { REDIS_INTERNAL_PASSWORDS } from './internal-passwords.js';
import { REDIS_LAG } from './lag.js';
import { FLAVOURS, LAYOUT, SINGLE_LOG, type RedisFlavour } from './layout.js';
import { RedisShardedEngine } from './redis-sharded.adapter.js';
import { RedisEngine } from './redis.adapter.js';
import { redisTerminal } from './terminal.js';
import { REDIS_TUNING as tuning } from './tuning.js';
import { RedisUpgrader } from './upgrade/upgrader.js';
import { REDIS_WRITE_PROBER as writeProber } from './write-prober.js';

const partsOf = (flavour: RedisFlavour): DriverParts => ({
  monitor: REDIS_MONITOR,
  checker: REDIS_CHECKER,
  // Replicas are served from memory, and the server rewrites its append-only file by itself.
  disk: { survey: surveyOf(LAYOUT.data, 'appendonlydir/*.incr.aof', SINGLE_LOG) },
  handOver: REDIS_HAND_OVER,
  internalPasswords: REDIS_INTERNAL_PASSWORDS,
  lag: REDIS_LAG,
  inPlace: redisInPlace(FLAVOURS[flavour]),
  tuning,
  terminal: redisTerminal(FLAVOURS[flavour].software),
});

const driversOf = (flavour: RedisFlavour): EngineDrivers => {
  const [replicated, sharded] = [new RedisEngine(flavour), new RedisShardedEngine(flavour)];
  const shared = { passwords: replicated.passwords, ...partsOf(flavour) };
  const { migrator, standby } = replicated;
  const upgrader = new RedisUpgrader(flavour);
  return [
    { ...shared, topology: 'primary-replica', server: replicated, backups: replicated.backups, migrator, upgrader, standby, writeProber },
    { ...shared, topology: 'slots', server: sharded, backups: sharded.backups },
  ];
};

const keydb = new RedisEngine('keydb');

export const REDIS_DRIVERS: EngineRegistry = {
  redis: driversOf('redis'),
  valkey: driversOf('valkey'),
  keydb: [{ topology: 'primary-replica', server: keydb, passwords: keydb.passwords, backups: keydb.backups, writeProber, ...partsOf('keydb') }],
};

import { redisMigrationFaults } from './migration-redis.faults.js';
import { redisMigrationHarness } from './migration-redis.harness.js';
import { redisMigrationSources } from './migration-redis.sources.js';
import { migrationContract } from './migration.contract.js';

/** HOLDFAST_TEST_MIGRATE_REDIS names the source and the cluster. The tests of other sources run with the default pair, those of faults from Redis 7 to any Valkey. */
const DEFAULT_PAIR = 'redis-7 valkey-9';
const pair = process.env['HOLDFAST_TEST_MIGRATE_REDIS'] ?? DEFAULT_PAIR;
const [from = '', to = ''] = pair.split(' ');

migrationContract(`${from} to ${to}`, () => redisMigrationHarness(from, to));
if (pair === DEFAULT_PAIR) redisMigrationSources();
if (pair.startsWith('redis-7 valkey')) redisMigrationFaults(to);

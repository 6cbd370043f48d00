// What each family's servers must report for two machines of one cluster. The values are written out, not computed by the product's formulas.
import type { EngineNode, Machine, ServerParameters, TunedFor } from '@holdfast/domain';
import { ask as askMysql, mysqlHarness } from './mysql/engine-mysql.harness.js';
import { connectTo, POSTGRESQL_CREDENTIALS, postgresqlHarness } from './postgresql/engine-postgresql.harness.js';
import { ask as askRedis, redisHarness } from './redis/engine-redis.harness.js';
import type { EngineHarness } from './engine.harness.js';

export const MIB = 1024 ** 2;
export const GIB = 1024 * MIB;

const COMMON = { leastMemoryBytes: GIB, mostCpuCount: 12 };
export const LARGE: TunedFor = { ...COMMON, memoryBytes: 3 * GIB, cpuCount: 12, diskBytes: 20 * GIB };
export const SMALL: TunedFor = { ...COMMON, memoryBytes: GIB, cpuCount: 1, diskBytes: 4 * GIB };

type Values = Readonly<Record<string, string>>;

export interface Family {
  harness(version: string, createMachine: (name: string, port: number) => Promise<Machine>, destroy: () => Promise<void>): EngineHarness;
  read(node: EngineNode, names: readonly string[]): Promise<Record<string, string>>;
  readonly large: Values;
  /** Where they differ from `large`. */
  readonly small: Values;
  readonly neverLowered?: Values;
  readonly memory: { readonly name: string; readonly value: string };
  readonly set: { readonly parameters: ServerParameters; readonly shown: Values };
  readonly gigabytes: string;
  readonly tooLarge: unknown;
}

const readEach = async (names: readonly string[], read: (name: string) => Promise<unknown>): Promise<Record<string, string>> => {
  const values: Record<string, string> = {};
  for (const name of names) values[name] = String(await read(name));
  return values;
};

const POSTGRESQL: Family = {
  harness: postgresqlHarness,
  read: async (node, names) => {
    const client = await connectTo(node, POSTGRESQL_CREDENTIALS.superuser);
    const read = async (name: string): Promise<unknown> =>
      (await client.query<{ value: string }>('select current_setting($1) as value', [name])).rows[0]?.value;
    return readEach(names, read).finally(() => client.end());
  },
  large: { shared_buffers: '688MB', work_mem: '5MB', max_wal_size: '1280MB', max_parallel_workers: '12', max_worker_processes: '36' },
  small: { shared_buffers: '192MB', work_mem: '2MB', max_wal_size: '1GB', max_parallel_workers: '1' },
  neverLowered: { max_worker_processes: '36' },
  memory: { name: 'shared_buffers', value: '32MB' },
  set: { parameters: { shared_buffers: '100MB', max_worker_processes: '50' }, shown: { shared_buffers: '100MB', max_worker_processes: '50' } },
  gigabytes: 'GB',
  tooLarge: expect.stringContaining('would not start again'),
};

const mysqlFamily = (software: 'mysql' | 'mariadb'): Family => {
  const [redo, appliers] = software === 'mysql' ? ['innodb_redo_log_capacity', 'replica_parallel_workers'] : ['innodb_log_file_size', 'slave_parallel_threads'];
  return {
    harness: (...given) => mysqlHarness(software, ...given),
    read: (node, names) => readEach(names, async (name) => (await askMysql(node, `SELECT @@global.${name} AS value`))[0]?.['value']),
    large: { innodb_buffer_pool_size: String(1280 * MIB), [redo]: String(256 * MIB), [appliers]: '12' },
    small: { innodb_buffer_pool_size: String(384 * MIB), [redo]: String(128 * MIB), [appliers]: '4' },
    memory: { name: 'innodb_buffer_pool_size', value: '128M' },
    set: {
      parameters: { innodb_buffer_pool_size: '1536M', [redo]: '160M' },
      shown: { innodb_buffer_pool_size: String(1536 * MIB), [redo]: String(160 * MIB) },
    },
    gigabytes: 'G',
    tooLarge: expect.stringContaining('of memory has room for'),
  };
};

const BUFFER = 'client-output-buffer-limit';

const redisFamily = (flavour: 'valkey' | 'redis'): Family => ({
  harness: (...given) => redisHarness(flavour, ...given),
  read: (node, names) =>
    readEach(names, async (name) =>
      ((await askRedis(node, ['CONFIG', 'GET', name])) as string[])[1]?.replace(/^normal.* (?:slave|replica) (.*) pubsub.*/, '$1'),
    ),
  large: { maxmemory: String(576 * MIB), 'repl-backlog-size': String(24 * MIB), [BUFFER]: `${344 * MIB} 0 0` },
  small: { [BUFFER]: `${256 * MIB} 0 0` },
  memory: { name: 'maxmemory', value: '100mb' },
  set: {
    parameters: { maxmemory: '1gb', 'repl-backlog-size': '8mb', [BUFFER]: 'replica 2gb 0 0' },
    shown: { maxmemory: String(GIB), 'repl-backlog-size': String(8 * MIB), [BUFFER]: `${2 * GIB} 0 0` },
  },
  gigabytes: 'gb',
  tooLarge: expect.stringContaining('of memory has room for'),
});

export const familyOf = (id: string): Family => {
  if (id === 'mysql' || id === 'mariadb') return mysqlFamily(id);
  if (id === 'valkey' || id === 'redis') return redisFamily(id);
  if (id === 'postgresql') return POSTGRESQL;
  throw new Error(`${id} is no engine of this suite.`);
};

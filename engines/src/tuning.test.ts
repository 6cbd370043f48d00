import { serverSizeOf, type Topology, type TunedSettings } from '@holdfast/domain';
import { mysqlBytesOf } from './mysql/spec/variables.js';
import { redisBytesOf } from './redis/spec/tuning.js';
import { traitsOf } from './specs.js';

const GIB = 1024 ** 3;

const onHost = (engine: string, gib: number, cpuCount: number, diskGib: number, topology: Topology = 'primary-replica', common = {}): TunedSettings => {
  const tunedFor = { memoryBytes: gib * GIB, cpuCount, diskBytes: diskGib * GIB, leastMemoryBytes: gib * GIB, mostCpuCount: cpuCount, ...common };
  return traitsOf(engine).tuning?.settingsFor(serverSizeOf({ plan: 'HOST', tunedFor }), topology) ?? {};
};
const onPlan = (engine: string, plan: string): TunedSettings => traitsOf(engine).tuning?.settingsFor(serverSizeOf({ plan }), 'primary-replica') ?? {};

const HOSTS = [
  [1, 1, 10],
  [8, 4, 200],
  [64, 16, 2000],
  [1024, 128, 16_000],
] as const;
const ENGINES = ['postgresql', 'mysql', 'mariadb', 'valkey'];

describe('tuning', () => {
  // A node's settings follow from its recorded size at every start, so other values would change existing nodes.
  it.each(ENGINES)('gives %s the released values from 1 GiB to 1 TiB', (engine) => {
    expect(Object.fromEntries(HOSTS.map(([gib, cores, disk]) => [`${gib} GiB, ${cores} cores`, onHost(engine, gib, cores, disk)]))).toMatchSnapshot();
  });

  it('gives plans what they always had', () => {
    expect(onPlan('postgresql', 'SMALL-1C-1G')).toMatchObject({ shared_buffers: '256MB', work_mem: '4096kB', max_worker_processes: '32' });
    expect(onPlan('mariadb', 'XLARGE-8C-16G')).toMatchObject({ innodb_buffer_pool_size: '8192M' });
    expect(onPlan('valkey', 'SMALL-1C-1G')).toMatchObject({ maxmemory: String(0.75 * GIB) });
  });

  it.each(ENGINES)('has the same names for %s on a plan and on a host', (engine) => {
    expect(Object.keys(onPlan(engine, 'SMALL-1C-1G')).sort()).toEqual(Object.keys(onHost(engine, 8, 4, 200)).sort());
  });

  it.each([
    ['postgresql', 'shared_buffers', (value: string): number => redisBytesOf(value), 0.18, 0.25],
    ['mysql', 'innodb_buffer_pool_size', (value: string): number => Number(mysqlBytesOf(value)), 0.3, 0.75],
    ['valkey', 'maxmemory', redisBytesOf, 0.56, 0.75],
  ] as const)('keeps the share of %s’s %s within bounds at every size', (engine, name, bytesOf, least, most) => {
    for (let gib = 1; gib <= 4096; gib *= 1.1) {
      const settings = onHost(engine, gib, 64, 1000);
      const share = bytesOf(settings[name] ?? '') / (gib * GIB);
      expect([gib, share >= least && share <= most, traitsOf(engine).tuning?.whyTooLarge?.(settings, gib * GIB)]).toEqual([gib, true, undefined]);
    }
  });

  it('keeps logs small on a small disk', () => {
    expect(onHost('postgresql', 512, 8, 32)['max_wal_size']).toBe('2048MB');
    expect(onHost('mariadb', 512, 8, 32)['innodb_log_file_size']).toBe('1024M');
  });

  it('gives nodes of different sizes the same value where a replica needs its primary’s', () => {
    const common = { leastMemoryBytes: 2 * GIB, mostCpuCount: 64 };
    const both = (engine: string, name: string): unknown[] => [2, 64].map((size) => onHost(engine, size, size, 100, 'primary-replica', common)[name]);
    expect(both('postgresql', 'max_worker_processes')).toEqual(['88', '88']);
    expect(both('valkey', 'maxmemory')).toEqual(['1313mb', '1313mb']);
    // A larger node that has joined later has only the worker processes of the others.
    expect(onHost('postgresql', 64, 64, 100, 'primary-replica', { mostCpuCount: 2 })).toMatchObject({ max_worker_processes: '32', max_parallel_workers: '8' });
  });

  it('gives Galera its own appliers', () => {
    expect(onHost('mariadb', 8, 6, 100, 'group')).toMatchObject({ wsrep_slave_threads: '6' });
  });

  it.each([
    ['valkey', 'maxmemory', '0'],
    ['valkey', 'maxmemory', '4'],
    ['valkey', 'client-output-buffer-limit', 'normal 1mb 0 0'],
    ['mariadb', 'innodb_buffer_pool_size', '8'],
    ['mysql', 'innodb_redo_log_capacity', '1T'],
  ])('refuses %s’s %s = %s', (engine, name, value) => {
    const rule = traitsOf(engine).parameters.ruleOf(name, '9');
    expect(typeof rule === 'string' ? rule : rule(value)).toHaveProperty('expected');
  });
});

import { GIB, MIB, whyMemoryIsShort, type ServerSize, type TunedFor, type TunedSettings, type TuningSpec } from '@holdfast/domain';
import { powerOf, quantityOf } from '@holdfast/domain/value-rules';
import { clamp } from '../../kit/spec/values.js';

const kilobytes = (bytes: number): string => `${Math.floor(bytes / 1024)}kB`;
const megabytes = (bytes: number): string => `${Math.floor(bytes / MIB)}MB`;

/** The server's own limits: of memory settings in kB, and of parallel workers. */
const KILOBYTES_MAX = 2047 * GIB;
const WORKERS_MAX = 1024;
/** Worker processes besides those of parallel queries: 8 each for logical replication, for extensions and for the users' own. */
const OTHER_WORKERS = 24;

/** A replica needs at least its primary's value, so it follows the cluster's largest machine. */
export const workerProcessesFor = (tunedFor: TunedFor | undefined): number => OTHER_WORKERS + clamp(tunedFor?.mostCpuCount ?? 0, 8, WORKERS_MAX);

/** The usual rules of thumb: a quarter for shared buffers, the rest left to the system's cache. */
export const memoryOfPlan = (memoryBytes: number): TunedSettings => ({
  shared_buffers: megabytes(clamp(memoryBytes / 4, 16 * MIB, 16 * GIB)),
  effective_cache_size: megabytes(clamp((memoryBytes * 6) / 10, 32 * MIB, 1024 * GIB)),
  maintenance_work_mem: megabytes(clamp(memoryBytes / 16, 16 * MIB, GIB)),
  work_mem: kilobytes(clamp(memoryBytes / 256, 2 * MIB, 64 * MIB)),
});

/** What a node of a plan runs with: PostgreSQL's defaults, but for the last. */
const OF_EVERY_PLAN: TunedSettings = {
  autovacuum_work_mem: '-1',
  autovacuum_max_workers: '3',
  max_wal_size: '1GB',
  min_wal_size: '80MB',
  max_parallel_workers: '8',
  max_parallel_workers_per_gather: '2',
  max_parallel_maintenance_workers: '2',
  max_worker_processes: String(workerProcessesFor(undefined)),
};

const ofMachine = (memoryBytes: number, tunedFor: TunedFor): TunedSettings => {
  const { cpuCount, diskBytes } = tunedFor;
  const parallel = Math.min(cpuCount, workerProcessesFor(tunedFor) - OTHER_WORKERS);
  // The session's own process works too, so one core gets no worker.
  const perQuery = String(clamp(parallel / 4, Math.min(2, parallel - 1)));
  const vacuums = clamp(cpuCount / 4, 3);
  const walBytes = clamp(Math.min(memoryBytes / 2, diskBytes / 16), GIB);
  return {
    shared_buffers: megabytes(clamp(memoryBytes / 4, 16 * MIB)),
    effective_cache_size: megabytes(clamp((memoryBytes * 3) / 4, 32 * MIB)),
    maintenance_work_mem: megabytes(clamp(memoryBytes / 16, 16 * MIB, KILOBYTES_MAX)),
    // Enough for one sort in each of 200 connections within 40 % of the memory.
    work_mem: megabytes(clamp(memoryBytes / 512, 2 * MIB, KILOBYTES_MAX)),
    autovacuum_work_mem: megabytes(clamp(memoryBytes / 16 / vacuums, 16 * MIB, KILOBYTES_MAX)),
    autovacuum_max_workers: String(vacuums),
    max_wal_size: megabytes(walBytes),
    min_wal_size: megabytes(walBytes / 8),
    max_parallel_workers: String(parallel),
    max_parallel_workers_per_gather: perQuery,
    max_parallel_maintenance_workers: perQuery,
    max_worker_processes: String(workerProcessesFor(tunedFor)),
  };
};

export const settingsFor = ({ memoryBytes, tunedFor }: ServerSize): TunedSettings =>
  tunedFor === undefined ? { ...memoryOfPlan(memoryBytes), ...OF_EVERY_PLAN } : ofMachine(memoryBytes, tunedFor);

/** A number without a unit counts blocks. */
const BLOCK_BYTES = 8192;

/** For hosts that get a value with their copy. A running server also tries it out: see `refuseUnlessItStarts`. */
const whyTooLarge: NonNullable<TuningSpec['whyTooLarge']> = ({ shared_buffers: buffers }, memoryBytes) => {
  const { amount, unit } = quantityOf(buffers ?? '0');
  return whyMemoryIsShort('shared_buffers', amount * (unit === '' ? BLOCK_BYTES : 1024 ** (powerOf(unit) ?? NaN)), memoryBytes);
};

export const TUNING: TuningSpec = { settingsFor, needsRestart: true, whyTooLarge };

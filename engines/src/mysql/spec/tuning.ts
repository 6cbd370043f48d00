import { GIB, MIB, whyMemoryIsShort, type ServerSize, type Topology, type TunedSettings, type TuningSpec } from '@holdfast/domain';
import { clamp } from '../../kit/spec/values.js';
import { mysqlBytesOf } from './variables.js';

/** MySQL rounds the buffer pool up to a multiple of this for each of its instances. */
const CHUNK_BYTES = 128 * MIB;
/** The largest redo log that every version accepts: MySQL before 8.0.34 has this limit. */
const REDO_BYTES_MAX = 128 * GIB;
/** MySQL's limits. */
const INSTANCES_MAX = 64;
const APPLIERS_MAX = 1024;
/** MariaDB applies optimistically: on rows that many transactions change, more threads only roll back more. */
const OPTIMISTIC_APPLIERS_MAX = 16;

const megabytes = (bytes: number): string => `${Math.floor(bytes / MIB)}M`;

/** Half of the memory, as the rest goes to connections and the system (https://mariadb.com/kb/en/innodb-buffer-pool/ gives up to 80 % to a dedicated server). */
export const bufferPoolBytes = (memoryBytes: number): number => Math.max(Math.floor(memoryBytes / 2 / MIB), 16) * MIB;

interface InnodbSize {
  readonly poolBytes: number;
  /** These three are absent for a plan, which has the server's defaults. */
  readonly instances?: number;
  readonly redoBytes?: number;
  readonly appliers?: number;
}

const innodbSize = ({ memoryBytes, tunedFor }: ServerSize): InnodbSize => {
  if (tunedFor === undefined) return { poolBytes: bufferPoolBytes(memoryBytes) };
  // Connections need about as much on a large machine as on a small one: half of the first 4 GiB, and three quarters of the rest.
  const wanted = memoryBytes / 2 + Math.max(memoryBytes - 4 * GIB, 0) / 4;
  const instances = clamp(wanted / (4 * GIB), 1, Math.min(tunedFor.cpuCount, INSTANCES_MAX));
  const step = wanted < CHUNK_BYTES ? 8 * MIB : instances * CHUNK_BYTES;
  const poolBytes = clamp(wanted / step, 1) * step;
  // A copy for a new replica fails when the server overwrites redo that it has not read yet.
  const redoBytes = clamp(Math.min(Math.max(poolBytes / 4, 256 * MIB), tunedFor.diskBytes / 32) / CHUNK_BYTES, 1, REDO_BYTES_MAX / CHUNK_BYTES) * CHUNK_BYTES;
  return { poolBytes, instances, redoBytes, appliers: clamp(tunedFor.cpuCount, 4, APPLIERS_MAX) };
};

const whyTooLarge: NonNullable<TuningSpec['whyTooLarge']> = ({ innodb_buffer_pool_size: pool }, memoryBytes) =>
  whyMemoryIsShort('innodb_buffer_pool_size', Number(mysqlBytesOf(pool ?? '0')), memoryBytes);

export const MYSQL_TUNING: TuningSpec = {
  settingsFor: (size) => {
    const { poolBytes, instances, redoBytes = 100 * MIB, appliers = 4 } = innodbSize(size);
    return {
      innodb_buffer_pool_size: megabytes(poolBytes),
      innodb_buffer_pool_instances: String(instances ?? 'default'),
      innodb_redo_log_capacity: megabytes(redoBytes),
      replica_parallel_workers: String(appliers),
    };
  },
  needsRestart: true,
  whyTooLarge,
};

export const MARIADB_TUNING: TuningSpec = {
  settingsFor: (size, topology: Topology): TunedSettings => {
    const { poolBytes, redoBytes = 96 * MIB, appliers } = innodbSize(size);
    return {
      innodb_buffer_pool_size: megabytes(poolBytes),
      innodb_log_file_size: megabytes(redoBytes),
      // Galera's limit is 512.
      ...(topology === 'group'
        ? { wsrep_slave_threads: String(Math.min(appliers ?? 1, 512)) }
        : { slave_parallel_threads: String(Math.min(appliers ?? 4, OPTIMISTIC_APPLIERS_MAX)) }),
    };
  },
  needsRestart: true,
  whyTooLarge,
};

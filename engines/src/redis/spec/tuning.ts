import { bytesInWords, memoryForServer, whyMemoryIsShort, type ServerParameters, type ServerSize, type TunedSettings, type TuningSpec } from '@holdfast/domain';
import { MIB } from '@holdfast/domain/grammar';

/** To the server `1m` is 1,000,000 bytes and `1mb` is 1,048,576. */
export const redisBytesOf = (value: string): number => {
  const [, digits, unit = '', binary] = /^(\d+)([kmg])?(b)?$/i.exec(value) ?? [];
  return Number(digits) * (binary === undefined ? 1000 : 1024) ** (unit === '' ? 0 : 'kmg'.indexOf(unit.toLowerCase()) + 1);
};

/**
 * Reserves a quarter for copy-on-write during AOF rewrites and full synchronizations, and for client buffers: the
 * share that managed services reserve (https://docs.aws.amazon.com/AmazonElastiCache/latest/dg/redis-memory-management.html).
 */
const dataBytesMax = (memoryBytes: number): number => Math.floor(memoryBytes * 0.75);

const megabytes = (bytes: number): string => `${Math.floor(bytes / MIB)}mb`;

/** Holds the writes during a full copy. A soft limit would end every copy that takes longer than its seconds. */
const replicaBufferLimit = (memoryBytes: number): string => `replica ${megabytes(Math.max(memoryBytes / 8, 256 * MIB))} 0 0`;

export const settingsFor = ({ memoryBytes, tunedFor }: ServerSize): TunedSettings => {
  if (tunedFor === undefined) {
    return {
      maxmemory: String(dataBytesMax(memoryBytes)),
      // For briefly disconnected replicas: a sixteenth of the memory, between the server's default and half a gigabyte.
      'repl-backlog-size': String(Math.floor(Math.min(Math.max(memoryBytes / 16, MIB), 512 * MIB))),
      'client-output-buffer-limit': replicaBufferLimit(memoryBytes),
    };
  }
  // Every replica holds all of its primary's data and may take over, so the cluster's smallest machine decides. The backlog counts as data.
  const least = memoryForServer(tunedFor.leastMemoryBytes);
  return {
    maxmemory: megabytes(dataBytesMax(least)),
    'repl-backlog-size': megabytes(Math.max(least / 32, MIB)),
    'client-output-buffer-limit': replicaBufferLimit(memoryBytes),
  };
};

const whyTooLarge: NonNullable<TuningSpec['whyTooLarge']> = (values, memoryBytes) =>
  whyMemoryIsShort('maxmemory', redisBytesOf(values['maxmemory'] ?? '0'), memoryBytes) ??
  whyMemoryIsShort('repl-backlog-size', redisBytesOf(values['repl-backlog-size'] ?? '0'), memoryBytes, 0.25);

export const BACKLOG = 'repl-backlog-size';

/** The backlog counts as data, so that of a large host could take all of a user's limit. It gets the share that it has of a tuned one. */
export const followingFrom = ({ maxmemory }: ServerParameters): TunedSettings =>
  typeof maxmemory === 'string' ? { [BACKLOG]: megabytes(Math.max(redisBytesOf(maxmemory) / 24, MIB)) } : {};

const MAKE_ROOM = `Lower ${BACKLOG}, or raise maxmemory.`;

export const whyBacklogLeavesNoRoom = ({ maxmemory, [BACKLOG]: backlog }: ServerParameters): string | undefined =>
  typeof maxmemory === 'string' && typeof backlog === 'string' && redisBytesOf(backlog) > redisBytesOf(maxmemory) / 2
    ? `${BACKLOG} ${backlog} counts towards maxmemory, and may take at most half of its ${bytesInWords(redisBytesOf(maxmemory))}. ${MAKE_ROOM}`
    : undefined;

/** With any other policy, a limit below the data is refused. */
const dataAtRisk: NonNullable<TuningSpec['dataAtRisk']> = (before, after) => {
  const [had, limit] = [redisBytesOf(String(before['maxmemory'])), redisBytesOf(String(after['maxmemory']))];
  const evicts = after['maxmemory-policy']?.startsWith('allkeys') === true;
  return evicts && limit < had ? `Keys that do not fit into the lower maxmemory of ${bytesInWords(limit)} are evicted.` : undefined;
};

export const TUNING: TuningSpec = { settingsFor, followingFrom, dataAtRisk, needsRestart: false, whyTooLarge };

import { choice, either, matching, powerOf, quantityOf, switchOf, wholeNumber, type ValueRule } from '@holdfast/domain/value-rules';
import { redisBytesOf } from './tuning.js';

const INT_MAX = 2_147_483_647;
const flag = switchOf(/^(?:yes|no)$/i, 'yes', 'no');

/** To the server `1m` is 1,000,000 bytes and `1mb` is 1,048,576. Other spellings become the latter. */
const size: ValueRule = (text) => {
  if (/^\d+(?:b|[kmg]b?)?$/i.test(text)) return { value: text };
  const { amount, unit } = quantityOf(text);
  const bytes = amount * 1024 ** (powerOf(unit) ?? NaN);
  if (!Number.isSafeInteger(bytes) || bytes < 0) return { expected: 'a size such as 64mb' };
  return { value: bytes % 1024 ** 2 === 0 ? `${bytes / 1024 ** 2}mb` : String(bytes) };
};

/** With a small limit, the server would disconnect replicas and Holdfast. */
const clientsMemory: ValueRule = (text) => {
  const read = size(text);
  return matching(/^(?:0|[1-9]\d*(?:mb?|gb?))$/i, '0 (no limit) or whole megabytes such as 64mb')('value' in read ? read.value : text);
};

const sizeFrom =
  (megabytes: number): ValueRule =>
  (text) => {
    const read = size(text);
    return 'value' in read && redisBytesOf(read.value) >= megabytes * 1024 ** 2 ? read : { expected: `a size of at least ${megabytes}mb, such as 4gb` };
  };

/**
 * Valkey and Redis settings that users may set. None affects durability, authentication or file locations.
 * All can be changed at run time: https://valkey.io/topics/valkey.conf/
 */
export const REDIS_SETTINGS: Readonly<Record<string, ValueRule>> = {
  // The exception: Holdfast's own, which admits clients that send the application's password without a user name.
  'default-user': switchOf(/^(?:yes|no)$/, 'yes', 'no'),
  // Not 0, which is no limit: the system would kill the server when it has taken all memory.
  maxmemory: sizeFrom(16),
  'repl-backlog-size': sizeFrom(1),
  'client-output-buffer-limit': matching(/^replica [1-9]\d*[mg]b (?:0 0|[1-9]\d*[mg]b [1-9]\d*)$/, 'limits for replicas, such as "replica 4gb 0 0"'),
  'maxmemory-policy': choice(
    'noeviction, allkeys-lru, allkeys-lfu, allkeys-random, volatile-lru, volatile-lfu, volatile-random, volatile-ttl, allkeys-lrm, volatile-lrm',
  ),
  'maxmemory-samples': wholeNumber(1, 64),
  'maxmemory-clients': either(clientsMemory, matching(/^(?:[1-9]\d?|100)%$/, 'a percentage')),
  // Replicas and Holdfast connect, too.
  maxclients: wholeNumber(100, INT_MAX),
  timeout: wholeNumber(0, INT_MAX),
  'notify-keyspace-events': matching(/^[A-Za-z$]*$/, 'letters such as KEA'),
  'tracking-table-max-keys': wholeNumber(0),
  'busy-reply-threshold': wholeNumber(0),
  'slowlog-log-slower-than': wholeNumber(-1),
  'slowlog-max-len': wholeNumber(0),
  'latency-monitor-threshold': wholeNumber(0),
  'latency-tracking': flag,
  // The server takes any number, and then uses the nearest of these.
  hz: wholeNumber(1, 500),
  'dynamic-hz': flag,
  activedefrag: flag,
  'active-expire-effort': wholeNumber(1, 10),
  'lfu-decay-time': wholeNumber(0, INT_MAX),
  'lfu-log-factor': wholeNumber(0, INT_MAX),
  'lazyfree-lazy-eviction': flag,
  'lazyfree-lazy-expire': flag,
  'lazyfree-lazy-server-del': flag,
  'lazyfree-lazy-user-del': flag,
  'lazyfree-lazy-user-flush': flag,
  'hash-max-listpack-entries': wholeNumber(0),
  'hash-max-listpack-value': size,
  'list-max-listpack-size': wholeNumber(-5, INT_MAX),
  'list-compress-depth': wholeNumber(0, INT_MAX),
  'set-max-intset-entries': wholeNumber(0),
  'set-max-listpack-entries': wholeNumber(0),
  'set-max-listpack-value': wholeNumber(0),
  'zset-max-listpack-entries': wholeNumber(0),
  'zset-max-listpack-value': size,
  'stream-node-max-bytes': size,
  'stream-node-max-entries': wholeNumber(0),
};

/** Redis 7 has added these or renamed them, or reads several words in one pair of quotes. */
const SINCE_REDIS_7 = /listpack|^(?:maxmemory-clients|busy-reply-threshold|latency-tracking|client-output-buffer-limit)$/;

export const KEYDB_SETTINGS: Readonly<Record<string, ValueRule>> = {
  ...Object.fromEntries(Object.entries(REDIS_SETTINGS).filter(([name]) => !SINCE_REDIS_7.test(name))),
  'maxmemory-policy': choice('noeviction, allkeys-lru, allkeys-lfu, allkeys-random, volatile-lru, volatile-lfu, volatile-random, volatile-ttl'),
  'lua-time-limit': wholeNumber(0),
  'hash-max-ziplist-entries': wholeNumber(0),
  'hash-max-ziplist-value': size,
  'list-max-ziplist-size': wholeNumber(-5, INT_MAX),
  'zset-max-ziplist-entries': wholeNumber(0),
  'zset-max-ziplist-value': size,
};

import { MIB, ruleAmong, whyNotOpen, type ParameterSpec } from '@holdfast/domain';
import { matching, wholeNumber, type ValueRule } from '@holdfast/domain/value-rules';
import { flag } from '../../kit/spec/values.js';

const INT_MAX = 2 ** 31 - 1;
const long = (least: number): ValueRule => wholeNumber(least, Number.MAX_SAFE_INTEGER);
/** Kafka minds the case. */
const oneOf = (...words: string[]): ValueRule => matching(new RegExp(`^(?:${words.join('|')})$`), `one of ${words.join(', ')}`);

/** Stored in the cluster's metadata, and in force at once on every node. */
const DYNAMIC: Readonly<Record<string, ValueRule>> = {
  'compression.type': oneOf('producer', 'uncompressed', 'gzip', 'snappy', 'lz4', 'zstd'),
  'follower.replication.throttled.rate': long(1024),
  'log.cleaner.delete.retention.ms': long(0),
  'log.cleaner.min.compaction.lag.ms': long(0),
  'log.cleanup.policy': oneOf('delete', 'compact', 'compact,delete'),
  'log.flush.interval.messages': long(1),
  'log.message.timestamp.type': oneOf('CreateTime', 'LogAppendTime'),
  'log.retention.bytes': long(-1),
  'log.retention.ms': long(-1),
  'log.roll.ms': long(60_000),
  'log.segment.bytes': wholeNumber(MIB, INT_MAX),
  'message.max.bytes': wholeNumber(64 * 1024, 64 * MIB),
};

/** Read from a node's file when its server starts. */
const STATIC: Readonly<Record<string, ValueRule>> = {
  'auto.create.topics.enable': flag,
  'delete.topic.enable': flag,
  'group.initial.rebalance.delay.ms': wholeNumber(0, 300_000),
  'num.io.threads': wholeNumber(2, 256),
  'num.network.threads': wholeNumber(1, 128),
  'num.partitions': wholeNumber(1, 1000),
  'num.replica.fetchers': wholeNumber(1, 32),
  'offsets.retention.minutes': wholeNumber(1, INT_MAX),
  'replica.lag.time.max.ms': wholeNumber(5000, 600_000),
  'transaction.max.timeout.ms': wholeNumber(1000, INT_MAX),
};

const RULES = { ...DYNAMIC, ...STATIC };

export const STATIC_NAMES: readonly string[] = Object.keys(STATIC);
export const isDynamic = (name: string): boolean => Object.hasOwn(DYNAMIC, name);

const DELETED_BY = new Map([
  ['log.cleaner.delete.retention.ms', 'tombstones that consumers have not read yet'],
  ['log.cleaner.min.compaction.lag.ms', 'earlier messages of each key in compacted topics'],
  ['log.cleanup.policy', 'old messages, or earlier messages of each key, in topics without a policy of their own'],
  ['log.retention.bytes', 'the oldest messages of topics without a limit of their own'],
  ['log.retention.ms', 'the oldest messages of topics without a retention time of their own'],
  ['offsets.retention.minutes', 'the offsets of inactive consumer groups'],
]);

const whatMayBeDeleted: NonNullable<ParameterSpec['whatMayBeDeleted']> = (name, values) => {
  // Only the size has no limit by default.
  const isUnlimited = values[name] === '-1' || (name === 'log.retention.bytes' && typeof values[name] !== 'string');
  return isUnlimited ? undefined : DELETED_BY.get(name);
};

export const PARAMETERS: ParameterSpec = {
  names: Object.keys(RULES),
  nameOf: (name) => name.replaceAll(/[_-]/g, '.'),
  ruleOf: ruleAmong(RULES),
  whyClosed: (name) => whyNotOpen(name, Object.keys(RULES)),
  quotes: `'"`,
  mayNeedRestart: (name) => !isDynamic(name),
  whatMayBeDeleted,
};

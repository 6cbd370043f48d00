import { MIB, ruleAmong, whyMemoryIsShort, whyNotOpen, type ParameterSpec, type TuningSpec } from '@holdfast/domain';
import { powerOf, quantityOf, wholeNumber, type ValueRule } from '@holdfast/domain/value-rules';
import { flag } from '../../kit/spec/values.js';

const CACHE = 'cache-max-memory-size';
const MILLISECONDS: Readonly<Record<string, number>> = { ms: 1, s: 1_000, m: 60_000, h: 3_600_000 };

const bytesOf = (text: string): number => {
  const { amount, unit } = quantityOf(text);
  return amount * 1024 ** (powerOf(unit) ?? NaN);
};

/** Well above the 25 MiB at which a cache is written out. A smaller one would fill up, and refuse writes. */
const cacheSize: ValueRule = (text) => {
  const megabytes = Math.floor(bytesOf(text) / MIB);
  return megabytes >= 64 && megabytes <= MIB ? { value: `${megabytes}m` } : { expected: 'a size from 64m to 1024g' };
};

/** TOML allows no leading zeros. */
const count: ValueRule = (text) => {
  const read = wholeNumber(0, 2 ** 31 - 1)(text);
  return 'value' in read ? { value: String(Number(read.value)) } : read;
};

const duration =
  (leastMs: number, zero?: string): ValueRule =>
  (text) => {
    const [value = '', amount, unit = ''] = /^(\d{1,6})(ms|s|m|h)$/.exec(text === '0' ? '0s' : text) ?? [];
    const ms = Number(amount) * (MILLISECONDS[unit] ?? NaN);
    if (ms >= leastMs || (ms === 0 && zero !== undefined)) return { value };
    return { expected: `a whole number with the unit ms, s, m or h, of at least ${leastMs}ms${zero === undefined ? '' : `, or 0 (${zero})`}` };
  };

/** What users may set, by section of version 1's configuration file. A wrong value would keep the server from starting. */
export const OPEN_SETTINGS: Readonly<Record<string, Readonly<Record<string, ValueRule>>>> = {
  data: {
    [CACHE]: cacheSize,
    'cache-snapshot-write-cold-duration': duration(1_000),
    'compact-full-write-cold-duration': duration(1_000),
    'max-concurrent-compactions': count,
    'max-series-per-database': count,
    'max-values-per-tag': count,
    'query-log-enabled': flag,
  },
  coordinator: {
    'log-queries-after': duration(1, 'never'),
    'max-select-buckets': count,
    'max-select-point': count,
    'max-select-series': count,
    'query-timeout': duration(1_000, 'no limit'),
    'write-timeout': duration(1_000),
  },
  retention: { 'check-interval': duration(1_000) },
  monitor: { 'store-enabled': flag },
  http: { 'max-body-size': count, 'max-concurrent-write-limit': count, 'max-enqueued-write-limit': count },
};

const RULES = Object.fromEntries(Object.values(OPEN_SETTINGS).flatMap((section) => Object.entries(section)));

/** Those that version 2 has, with what it puts before their names. */
const PREFIXES: Readonly<Record<string, string>> = {
  [CACHE]: 'storage-',
  'cache-snapshot-write-cold-duration': 'storage-',
  'compact-full-write-cold-duration': 'storage-',
  'max-concurrent-compactions': 'storage-',
  'write-timeout': 'storage-',
  'check-interval': 'storage-retention-',
  'max-select-buckets': 'influxql-',
  'max-select-point': 'influxql-',
  'max-select-series': 'influxql-',
};

export const serverNameOf = (name: string, version: string): string => (version === '1' ? name : `${PREFIXES[name] ?? ''}${name}`);

export const PARAMETERS: ParameterSpec = {
  names: Object.keys(RULES),
  nameOf: (name) => name.replaceAll('_', '-').replace(/^(?:storage-retention|storage|influxql)-/, ''),
  ruleOf: (name, version) => whyNotOpen(name, Object.keys(version === '1' ? RULES : PREFIXES)) ?? ruleAmong(RULES)(name),
  whyClosed: (name) => whyNotOpen(name, Object.keys(RULES)),
  quotes: `'"`,
  mayNeedRestart: () => true,
};

export const TUNING: TuningSpec = {
  // The limit is for each shard that takes writes. The index of series and queries need the rest.
  settingsFor: ({ memoryBytes }) => ({ [CACHE]: `${Math.min(1024, Math.max(64, Math.floor(memoryBytes / 4 / MIB)))}m` }),
  needsRestart: true,
  whyTooLarge: (values, memoryBytes) => whyMemoryIsShort(CACHE, bytesOf(values[CACHE] ?? '0'), memoryBytes),
};

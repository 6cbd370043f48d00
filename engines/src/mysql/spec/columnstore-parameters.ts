import { memoryForServer, MIB, whyMemoryIsShort, whyNotOpen, type ParameterSpec, type TunedSettings, type TuningSpec } from '@holdfast/domain';
import { powerOf, quantityOf, switchOf, type ValueRule } from '@holdfast/domain/value-rules';
import { parametersOf } from './parameters.js';
import { MARIADB_VARIABLES, MYSQL_OPEN_IN_SQL, mysqlBytesOf } from './variables.js';

const SIZES = ['block_cache_size', 'total_um_memory', 'innodb_buffer_pool_size'];

const size: ValueRule = (text) => {
  const { amount, unit } = quantityOf(text);
  const megabytes = Math.floor((amount * 1024 ** (powerOf(unit) ?? NaN)) / MIB);
  return megabytes >= 64 && megabytes <= 4 * MIB ? { value: `${megabytes}M` } : { expected: 'a size from 64M to 4096G' };
};

const flag = switchOf(/^(?:on|off)$/i, 'ON', 'OFF');

/** The node's servers read these only when they start. */
export const START_SETTINGS: Readonly<Record<string, ValueRule>> = {
  ...Object.fromEntries(SIZES.map((name) => [name, size])),
  allow_disk_based_aggregation: flag,
  allow_disk_based_join: flag,
};

const sqlMode: ValueRule = (text) =>
  /NO_BACKSLASH_ESCAPES/i.test(text)
    ? { expected: 'a list without NO_BACKSLASH_ESCAPES, with which joins would run the values of a query as SQL' }
    : (MARIADB_VARIABLES['sql_mode'] as ValueRule)(text);

/** A node has no binary log. */
const isOpen = (name: string): boolean => MYSQL_OPEN_IN_SQL.includes(name) && !/^(?:binlog|log_bin)_/.test(name);
const RULES = { ...Object.fromEntries(Object.entries(MARIADB_VARIABLES).filter(([name]) => isOpen(name))), sql_mode: sqlMode, ...START_SETTINGS };

export const COLUMNSTORE_PARAMETERS: ParameterSpec = {
  ...parametersOf(RULES),
  whyClosed: (name) => whyNotOpen(name, Object.keys(RULES)),
  mayNeedRestart: (name) => Object.hasOwn(START_SETTINGS, name),
};

/** The rest is for eight processes, and for bulk loads, whose buffers are not counted in any of these. */
const sharesOf = (memoryBytes: number): TunedSettings => {
  const share = (divisor: number): string => `${Math.max(64, Math.floor(memoryBytes / divisor / MIB))}M`;
  return { block_cache_size: share(4), total_um_memory: share(4), innodb_buffer_pool_size: share(16) };
};

export const COLUMNSTORE_TUNING: TuningSpec = {
  settingsFor: ({ memoryBytes }) => sharesOf(memoryBytes),
  needsRestart: true,
  // A size that is not given counts with its default.
  whyTooLarge: (values, memoryBytes) => {
    const defaults = sharesOf(memoryForServer(memoryBytes));
    const bytes = SIZES.reduce((sum, name) => sum + Number(mysqlBytesOf(values[name] ?? defaults[name] ?? '0')), 0);
    return whyMemoryIsShort(SIZES.join(' + '), bytes, memoryBytes);
  },
};

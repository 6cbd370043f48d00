import type { ParameterSpec } from '@holdfast/domain';
import { anyText } from '@holdfast/domain/value-rules';
import { extensionOfParameter, whyClosedInExtension } from './extensions.js';
import { POSTGRESQL_CLOSED, POSTGRESQL_NEEDS_RESTART, POSTGRESQL_PARAMETERS, POSTGRESQL_SINCE } from './parameter-table.js';

/** Parameters of these libraries differ between their versions, so only the server knows them. */
const OF_LIBRARIES = /^(?:pg_stat_statements|plpgsql|timescaledb)\./;

/** Resetting a parameter to its default is always allowed. */
export const whyClosed = (name: string, value: string | null): string | undefined =>
  value === null ? undefined : POSTGRESQL_CLOSED.includes(name) ? `${name} is managed by Holdfast and cannot be changed.` : whyClosedInExtension(name);

export const PARAMETERS: ParameterSpec = {
  names: Object.keys(POSTGRESQL_PARAMETERS),
  nameOf: (name) => name,
  ruleOf: (name, version) => {
    if (isOfOtherVersions(name, version)) return `PostgreSQL ${version} has no parameter ${name}.`;
    const rule = Object.hasOwn(POSTGRESQL_PARAMETERS, name) ? POSTGRESQL_PARAMETERS[name] : undefined;
    const unknown = `${name} cannot be set: PostgreSQL has no such parameter, or Holdfast manages it.`;
    return whyClosed(name, '') ?? rule ?? (OF_LIBRARIES.test(name) || extensionOfParameter(name) ? anyText : unknown);
  },
  whyClosed,
  quotes: "'",
  mayNeedRestart: (name) => POSTGRESQL_NEEDS_RESTART.includes(name) || /^(?:timescaledb|cron)\./.test(name),
  whatMayBeDeleted: (name, values) =>
    name === 'max_slot_wal_keep_size' && values[name] !== '-1' ? 'WAL that replication slots still need, which invalidates those slots' : undefined,
};

/** By name: the first version without it. */
const REMOVED_IN = new Map([['old_snapshot_threshold', 17]]);

/** Whether the parameter was added after this version, or removed by it. */
export const isOfOtherVersions = (name: string, version: string): boolean => {
  const major = Number.parseInt(version, 10);
  return major < (POSTGRESQL_SINCE.find(({ names }) => names.includes(name))?.major ?? 0) || major >= (REMOVED_IN.get(name) ?? Infinity);
};

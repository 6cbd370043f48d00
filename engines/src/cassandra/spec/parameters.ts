import { ruleAmong, whyNotOpen, type ParameterSpec } from '@holdfast/domain';
import { matching, wholeNumber, type ValueRule } from '@holdfast/domain/value-rules';
import { flag } from '../../kit/spec/values.js';

const MS_OF: Readonly<Record<string, number>> = { ms: 1, s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000 };

const millisecondsOf = (text: string): number => {
  const [, digits, unit = ''] = /^(\d+)(ms|[smhd])$/.exec(text) ?? [];
  return Number(digits) * (MS_OF[unit] ?? NaN);
};

const duration =
  (least: string, most: string): ValueRule =>
  (value) => {
    const isInRange = millisecondsOf(value) >= millisecondsOf(least) && millisecondsOf(value) <= millisecondsOf(most);
    // The server refuses a unit that is finer than the setting's own.
    return isInRange && (least.endsWith('ms') || !value.endsWith('ms')) ? { value } : { expected: `a duration from ${least} to ${most}` };
  };

const timeout = duration('100ms', '10m');
const rate = matching(/^(?:0|[1-9]\d{0,4})MiB\/s$/, 'a rate such as 64MiB/s, or 0MiB/s for no limit');
const size = matching(/^[1-9]\d{0,4}KiB$/, 'a size such as 50KiB');

const RULES: Readonly<Record<string, ValueRule>> = {
  // Deleted rows can return unless a repair ends within gc_grace_seconds, ten days by default.
  repair_interval: duration('10s', '7d'),
  compaction_throughput: rate,
  stream_throughput_outbound: rate,
  commitlog_sync: matching(/^(?:batch|periodic)$/, 'batch or periodic'),
  concurrent_reads: wholeNumber(2, 1024),
  concurrent_writes: wholeNumber(2, 1024),
  concurrent_compactors: wholeNumber(1, 64),
  read_request_timeout: timeout,
  range_request_timeout: timeout,
  write_request_timeout: timeout,
  slow_query_log_timeout: timeout,
  max_hint_window: duration('1m', '7d'),
  tombstone_warn_threshold: wholeNumber(1, 1e9),
  tombstone_failure_threshold: wholeNumber(1_000, 1e9),
  batch_size_warn_threshold: size,
  batch_size_fail_threshold: size,
  auto_snapshot: flag,
};

/** The parameters that a running server takes, with their defaults. */
export const LIVE_DEFAULTS = { repair_interval: '3d', compaction_throughput: '64MiB/s', stream_throughput_outbound: '24MiB/s' } as const;

export const PARAMETERS: ParameterSpec = {
  names: Object.keys(RULES),
  nameOf: (name) => name.replaceAll('-', '_'),
  ruleOf: ruleAmong(RULES),
  whyClosed: (name) => whyNotOpen(name, Object.keys(RULES)),
  quotes: `'"`,
  mayNeedRestart: (name) => !Object.hasOwn(LIVE_DEFAULTS, name),
};

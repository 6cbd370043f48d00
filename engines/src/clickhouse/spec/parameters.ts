import { ruleAmong, whyNotOpen, type ParameterSpec } from '@holdfast/domain';
import { powerOf, quantityOf, switchOf, wholeNumber, type ValueRule } from '@holdfast/domain/value-rules';

const flag = switchOf(/^[01]$/, '1', '0');
const count = wholeNumber(0, Number.MAX_SAFE_INTEGER);

const size: ValueRule = (text) => {
  const { amount, unit } = quantityOf(text);
  const bytes = amount * 1024 ** (powerOf(unit) ?? NaN);
  return Number.isSafeInteger(bytes) && bytes >= 0 ? { value: String(bytes) } : { expected: 'a size such as 512MB' };
};

/** Defaults of clients' queries. Holdfast's own run with 0 for each, which means off, automatic or no limit. */
export const QUERY_SETTINGS: Readonly<Record<string, ValueRule>> = {
  async_insert: flag,
  join_use_nulls: flag,
  log_queries: flag,
  log_queries_min_query_duration_ms: wholeNumber(0, 86_400_000),
  max_bytes_before_external_group_by: size,
  max_bytes_before_external_sort: size,
  max_bytes_to_read: size,
  max_concurrent_queries_for_all_users: count,
  max_concurrent_queries_for_user: count,
  max_execution_time: wholeNumber(0, 31_536_000),
  max_memory_usage: size,
  max_partition_size_to_drop: size,
  max_partitions_per_insert_block: count,
  max_result_rows: count,
  max_rows_to_read: count,
  max_table_size_to_drop: size,
  max_threads: wholeNumber(0, 1024),
  skip_unavailable_shards: flag,
};

export const PARAMETERS: ParameterSpec = {
  names: Object.keys(QUERY_SETTINGS),
  nameOf: (name) => name.replaceAll('-', '_'),
  ruleOf: ruleAmong(QUERY_SETTINGS),
  whyClosed: (name) => whyNotOpen(name, Object.keys(QUERY_SETTINGS)),
  quotes: `'"`,
  mayNeedRestart: () => false,
};

import { ruleAmong, whyNotOpen, type ParameterSpec } from '@holdfast/domain';
import { either, matching, wholeNumber, type ValueRule } from '@holdfast/domain/value-rules';
import { flag } from '../../kit/spec/values.js';

const INT_MAX = 2_147_483_647;
const duration = matching(/^[1-9]\d{0,5}(?:ms|s|m|h)$/, 'a duration such as 30s');
const shareOfHeap = matching(/^[1-9]\d?%$/, 'a share of the heap from 1% to 99%');

/** All are dynamic cluster settings. Their limits keep shards moving, which every change of members waits for. */
const RULES: Readonly<Record<string, ValueRule>> = {
  'action.auto_create_index': either(flag, matching(/^[+-][\w.*-]+(?:,[+-][\w.*-]+)*$/, 'patterns such as +logs-*,-*')),
  'action.destructive_requires_name': flag,
  'cluster.default_number_of_replicas': wholeNumber(0, 100),
  'cluster.max_shards_per_node': wholeNumber(10, 100_000),
  'cluster.routing.allocation.cluster_concurrent_rebalance': wholeNumber(1, 100),
  'cluster.routing.allocation.node_concurrent_recoveries': wholeNumber(1, 100),
  'indices.breaker.fielddata.limit': shareOfHeap,
  'indices.breaker.request.limit': shareOfHeap,
  'indices.query.bool.max_clause_count': wholeNumber(1, INT_MAX),
  'indices.recovery.max_bytes_per_sec': matching(/^[1-9]\d{0,5}[mg]b$/i, 'a size such as 100mb'),
  'search.allow_expensive_queries': flag,
  'search.default_allow_partial_results': flag,
  'search.default_search_timeout': either(duration, matching(/^-1$/, '-1 for none')),
  'search.max_buckets': wholeNumber(0, INT_MAX),
  'search.max_open_scroll_context': wholeNumber(0, INT_MAX),
};

export const PARAMETERS: ParameterSpec = {
  names: Object.keys(RULES),
  nameOf: (name) => name,
  ruleOf: ruleAmong(RULES),
  whyClosed: (name) => whyNotOpen(name, Object.keys(RULES)),
  quotes: `'"`,
  mayNeedRestart: () => false,
};

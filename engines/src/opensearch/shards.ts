// What is still awaited of the shards. Each function returns undefined when nothing is.
import { unlessStatus, type Api } from './api.js';
import { counted, type ClusterView, type Shard } from './cluster-view.js';

/** Refusals that no waiting ends. Health goes on reporting the missing copy. */
const LASTING = new Set(['same_shard', 'filter', 'shards_limit', 'awareness', 'node_version', 'disk_threshold']);

interface Explanation {
  readonly can_allocate?: string;
  readonly allocate_explanation?: string;
  readonly move_explanation?: string;
  readonly unassigned_info?: { readonly details?: string };
  readonly node_allocation_decisions?: readonly { readonly deciders?: readonly { readonly decider: string; readonly explanation: string }[] }[];
}

/** Empty if the copy has moved or was deleted meanwhile. */
export const explain = async (api: Api, { index, number }: Shard, copy: { primary: boolean; current_node?: string }): Promise<Explanation> =>
  (await api<Explanation>('GET', '/_cluster/allocation/explain', { index, shard: number, ...copy })
    .catch(unlessStatus(400))
    .catch(unlessStatus(404))) ?? {};

export const reasonOf = ({ node_allocation_decisions: nodes = [], allocate_explanation, move_explanation }: Explanation): string | undefined =>
  nodes.flatMap(({ deciders = [] }) => (deciders.some(({ decider }) => decider === 'same_shard') ? [] : deciders))[0]?.explanation ??
  allocate_explanation ??
  move_explanation;

const isFinal = ({ can_allocate: decision, node_allocation_decisions: nodes = [] }: Explanation): boolean =>
  decision === 'no_valid_shard_copy' || (decision === 'no' && nodes.every(({ deciders = [] }) => deciders.some(({ decider }) => LASTING.has(decider))));

/** Green cannot be the goal: an index may ask for more replicas than there are nodes, or may have had its only copy on a lost node. */
export const missingCopies = async (api: Api, { shards }: ClusterView, holders: readonly string[]): Promise<string | undefined> => {
  const short = shards.filter(({ activeOn, copies }) => activeOn.length < Math.min(copies, holders.length));
  const summary = `${counted(short.length, 'shard lacks', 'shards lack')} a copy`;
  if (short.some(({ arrivingOn }) => arrivingOn.length > 0)) return summary;
  for (const shard of short) {
    const explanation = await explain(api, shard, { primary: shard.activeOn.length === 0 });
    if (explanation.can_allocate === 'allocation_delayed') return `${summary}; OpenSearch still waits for the node that left`;
    if (!isFinal(explanation)) return `${summary}; ${shard.index}: ${reasonOf(explanation) ?? 'it is being assigned'}`;
  }
  return undefined;
};

/** A copy that every other node has too cannot move, and need not. */
export const shardsLeftOn = async (api: Api, name: string, { shards }: ClusterView, holders: readonly string[]): Promise<string | undefined> => {
  const isEverywhere = ({ activeOn }: Shard): boolean => holders.length > 0 && holders.every((holder) => activeOn.includes(holder));
  const left = shards.filter((shard) => [...shard.activeOn, ...shard.arrivingOn].includes(name) && !isEverywhere(shard));
  if (left[0] === undefined) return undefined;
  const summary = `${counted(left.length, 'shard is', 'shards are')} still on ${name}`;
  if (shards.some(({ arrivingOn }) => arrivingOn.length > 0)) return summary;
  for (const primary of [true, false]) {
    const reason = reasonOf(await explain(api, left[0], { primary, current_node: name }));
    if (reason !== undefined) return `${summary}; ${left[0].index}: ${reason}`;
  }
  return summary;
};

export const movingShards = async (api: Api): Promise<string | undefined> => {
  // Without the wait for pending tasks, the pause between two moves would look like the end.
  const health = await api<Record<'relocating_shards' | 'initializing_shards' | 'number_of_in_flight_fetch', number>>(
    'GET',
    '/_cluster/health?wait_for_events=languid',
  );
  const moving = health.relocating_shards + health.initializing_shards + health.number_of_in_flight_fetch;
  return moving === 0 ? undefined : `${counted(moving, 'shard is', 'shards are')} moving`;
};

// The rules of a failover that need no server: whether a replica may take over, and how often the watcher may ask for that.
import { WATCHER } from '../alert/alerts.decide.js';
import type { ClusterNode, ClusterShape } from '../cluster/cluster.shape.js';
import { FAILOVER, type ExistingCluster } from '../cluster/cluster.state.js';
import { confirmsCommits, SYNC_REPLICAS_REQUIRED } from '../cluster/sync-policy.js';
import { HOUR_MS } from '../grammar/quantities.js';
import type { EventStore } from '../ports/event-store.js';

/** Time to wait for a slow replica, which may be the most advanced one. */
export const SLOW_ANSWER_MS = 15_000;

export interface FoundReplicas {
  readonly answering: number;
  /** Those of the answering ones that may take over. */
  readonly fit: number;
  readonly silent: readonly ClusterNode[];
}

export interface NoSuccession {
  readonly code: 'no-replica-answers' | 'data-at-risk';
  readonly detail: string;
  /** The name of the node to bring back. */
  readonly node: string;
}

export const whyNoSuccessor = (
  cluster: ClusterShape,
  { name }: ClusterNode,
  { answering, fit, silent }: FoundReplicas,
  allowsDataLoss: boolean,
): NoSuccession | undefined => {
  const names = silent.map((node) => node.name);
  const nobody = silent.length === 0 ? 'No node is a replica with complete data' : `None of ${names.join(', ')} is reachable`;
  if (answering === 0) return { code: 'no-replica-answers', detail: `${nobody}: no replica can take over from ${name}.`, node: name };
  if (fit === 0) {
    const detail =
      `Every reachable replica stopped replicating before ${name} was lost, had not finished rejoining, or was found to differ by a resync. ` +
      `Bring ${[name, ...names].join(' or ')} back, or accept the loss (--allow-data-loss).`;
    return { code: 'data-at-risk', detail, node: name };
  }
  // Each commit is on SYNC_REPLICAS_REQUIRED replicas. If fewer than that are unreachable, a reachable replica has it.
  const missed = silent.flatMap((node) => (node.quorum === 'excluded' ? [] : node.name));
  const [first] = missed;
  if (first === undefined || missed.length < SYNC_REPLICAS_REQUIRED || !confirmsCommits(cluster) || allowsDataLoss) return undefined;
  const detail = `The last commits may exist only on ${missed.join(' or ')}, which is unreachable. Bring it back, or accept the loss (--allow-data-loss).`;
  return { code: 'data-at-risk', detail, node: first };
};

/** Whether the watcher has had all its failovers of the last hour. Uses the event store's clock, which dated the facts. */
export const isAtFailoverLimit = async (
  store: Pick<EventStore, 'now' | 'readOperationBounds'>,
  { operations, autoFailoverSince, failoversPerHour }: ExistingCluster,
): Promise<boolean> => {
  const all = Object.values(operations);
  const since = all.slice(1 + all.findIndex(({ id }) => id === autoFailoverSince));
  const failovers = since.filter(({ kind, outcome }) => kind === FAILOVER && outcome === 'succeeded');
  if (failovers.length < failoversPerHour) return false;
  const now = await store.now();
  const accepted = await Promise.all(failovers.map(async ({ id }) => (await store.readOperationBounds(id)).slice(0, 1)));
  return accepted.flat().filter(({ meta, at }) => meta.actor === WATCHER && now.getTime() - Date.parse(at) < HOUR_MS).length >= failoversPerHour;
};

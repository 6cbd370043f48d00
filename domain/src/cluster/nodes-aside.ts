// A restore in place gives a cluster a second set of nodes, which get no clients and are not watched. See decision 0079.
import type { ClusterEvent } from './cluster.events.js';
import type { ClusterNode, ClusterShape, NodeSet } from './cluster.shape.js';

/** The cluster with its two sets of nodes exchanged. Without nodes aside, the result has no nodes. */
export const exchangeNodes = <C extends ClusterShape & NodeSet>(cluster: C): C => {
  const { nodes, mode, unconfirmed, hasSoleCopy, withFormerRules, aside = { nodes: [], mode }, ...shared } = cluster;
  const serving = Object.fromEntries(Object.entries({ nodes, mode, unconfirmed, hasSoleCopy, withFormerRules }).filter(([, value]) => value !== undefined));
  return { ...shared, ...aside, ...(nodes.length > 0 && { aside: serving }) } as unknown as C;
};

/** Both sets. */
export const allNodesOf = ({ nodes, aside }: ClusterShape): readonly ClusterNode[] => [...nodes, ...(aside?.nodes ?? [])];

/** Makes it a fact about the nodes aside. */
export const aboutAside = (event: ClusterEvent): ClusterEvent => ({ ...event, data: { ...event.data, aside: true } }) as unknown as ClusterEvent;

/** Returns the fact without that mark, or undefined if it has none. */
export const withinAside = <E extends ClusterEvent>(event: E): E | undefined => {
  const { aside, ...data } = event.data as { aside?: true };
  return aside && { ...event, data };
};

/** Counts the swaps. The data of one era does not continue that of another, so each has its own backups and archived log. */
export const eraOf = ({ swaps = [] }: ClusterShape): number => swaps.length;

/** Undefined unless there are nodes aside that have had clients. */
export const asideServedUntil = ({ aside, swaps = [] }: ClusterShape): string | undefined => swaps.findLast(({ replacedIds }) => aside?.nodes.some(({ id }) => replacedIds.includes(id)))?.at;

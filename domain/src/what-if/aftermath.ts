// A cluster as its watcher would see it just after some machines have fallen silent. The rules for real failures then run on that.
import type { EngineSpec } from '../catalogue/engine-traits.js';
import { traitsOfProvider } from '../catalogue/providers.js';
import { linkedNodesOf, type ClusterNode } from '../cluster/cluster.shape.js';
import type { ExistingCluster } from '../cluster/cluster.state.js';
import { grantorIdsOf } from '../cluster/endpoint-roles.js';
import { hasServed } from '../health/node-health.js';
import type { NodeReading } from '../health/node-reading.js';
import { ignoringLag } from '../health/replica-lag.js';

/** What is recorded of a cluster now. */
export interface ClusterNow {
  readonly spec: EngineSpec;
  readonly cluster: ExistingCluster;
  /** A node without one counts as healthy. */
  readonly readings: readonly NodeReading[];
  /** The watcher would leave the next failover to a person. */
  readonly isAtFailoverLimit?: boolean;
  readonly now: Date;
}

/** What becomes of Holdfast's own services. They `move` if their server is lost and a majority of the members is left. */
export type HoldfastFate = 'runs' | 'moves' | 'stops';

export interface Aftermath extends ClusterNow {
  /** Without the effects of the loss. */
  readonly before: readonly NodeReading[];
  readonly holdfast: HoldfastFate;
}

/** What clients that write would notice. `depends`: on something that Holdfast does not know. `none`: the cluster takes no writes now. */
export interface WritesForecast {
  readonly writes: 'none' | 'continue' | 'pause' | 'depends' | 'stop';
  readonly pauseMs?: number;
  /** Clients that know only the present address would not find the cluster again. */
  readonly changesAddress?: true;
  /** Sentences. */
  readonly detail: string;
  /** How to survive this loss. */
  readonly advice?: string;
}

export const CONTINUES: WritesForecast = { writes: 'continue', detail: '' };

export const stops = (detail: string, advice: string): WritesForecast => ({ writes: 'stop', detail, advice });

/** Until another member runs the watcher: see docs/reference/benchmarks.md. */
const MOVE_MS = 30_000;

/** The forecast for a pause that only Holdfast can end. */
export const byHoldfast = ({ holdfast }: Aftermath, pause: WritesForecast & { readonly pauseMs: number }, cause: string): WritesForecast => {
  if (holdfast === 'runs') return pause;
  if (holdfast === 'moves') return { ...pause, pauseMs: pause.pauseMs + MOVE_MS, detail: `${pause.detail} Holdfast first moves to another server.` };
  return withoutHoldfast(cause);
};

export const withoutHoldfast = (cause: string): WritesForecast =>
  stops(`${cause} No worker of Holdfast would be there to react.`, 'Run Holdfast on servers that do not fail with the cluster.');

export const aftermathOf = (present: ClusterNow, lostIds: readonly string[], holdfast: HoldfastFate): Aftermath => {
  const { cluster, now } = present;
  const since = now.toISOString();
  const serving = linkedNodesOf(cluster).filter(hasServed);
  const ids = new Set([...serving.map(({ id }) => id), ...(cluster.endpoint ? [cluster.endpoint.machineId] : [])]);
  const known = ignoringLag(present.readings).filter(({ condition }) => condition !== 'unknown');
  const before = [...ids].map((nodeId): NodeReading => known.find((each) => each.nodeId === nodeId) ?? { nodeId, condition: 'healthy', evidence: '', since });
  const readings = before.map((reading): NodeReading => {
    const { nodeId, condition, logBytes } = reading;
    const changed = { nodeId, evidence: '', since: condition === 'healthy' ? since : reading.since, ...(logBytes !== undefined && { logBytes }) };
    if (lostIds.includes(nodeId)) return { ...changed, condition: 'unreachable', ...symptomsOf(cluster, nodeId, lostIds) };
    return condition === 'healthy' && followsOneOf(cluster, nodeId, lostIds) ? { ...changed, condition: 'replication-broken' } : reading;
  });
  return { ...present, before, readings, holdfast };
};

const symptomsOf = (cluster: ExistingCluster, nodeId: string, lostIds: readonly string[]): Partial<NodeReading> =>
  traitsOfProvider(cluster.provider).sharesComputer
    ? { isDown: true, hasCrashed: true }
    : { isSilent: true, isQuiet: cluster.endpoint?.leasedNodeId === nodeId && grantorIdsOf(cluster).every((id) => !lostIds.includes(id)) };

const followsOneOf = ({ nodes }: ExistingCluster, nodeId: string, lostIds: readonly string[]): boolean => {
  const own = nodes.find(({ id }) => id === nodeId);
  return own !== undefined && nodes.some(({ id, role, shard }) => role.endsWith('primary') && shard === own.shard && lostIds.includes(id));
};

const hasCondition = (readings: readonly NodeReading[], { id }: Pick<ClusterNode, 'id'>, wanted: NodeReading['condition']): boolean =>
  readings.some(({ nodeId, condition }) => nodeId === id && condition === wanted);

/** Also one that is unreachable already. */
export const isLost = ({ readings }: Aftermath, node: Pick<ClusterNode, 'id'>): boolean => hasCondition(readings, node, 'unreachable');

/** Those that a failover asks for the last commit. */
export const askedReplicas = ({ nodes }: ExistingCluster): ClusterNode[] =>
  nodes.filter(({ role, status, returning }) => role === 'replica' && (status === 'active' || returning));

/** The nodes that serve now. */
export const servingNodes = ({ cluster, before }: Aftermath): ClusterNode[] =>
  cluster.nodes.filter((node) => node.status === 'active' && hasCondition(before, node, 'healthy'));

/** The nodes that serve now, and outlive the loss. */
export const survivors = (aftermath: Aftermath): ClusterNode[] => servingNodes(aftermath).filter((node) => !isLost(aftermath, node));

export const USE_SERVERS = 'Run the cluster on servers of its own. See: ./holdfast hosts add --help';

/** How to get a further copy: from a node that is faulty now, or from a new one. */
export const adviceForCopies = (aftermath: Aftermath): string => {
  const { name, nodes, provider } = aftermath.cluster;
  if (traitsOfProvider(provider).isOnWorkerHost && aftermath.holdfast === 'stops' && survivors(aftermath).length === 0) return USE_SERVERS;
  return servingNodes(aftermath).length < nodes.length
    ? `Some nodes do not serve now. See: ./holdfast clusters show ${name}`
    : `Add a node that would not fail with these: ./holdfast nodes add ${name}`;
};

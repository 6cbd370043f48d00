import { TOPOLOGY_OF_ENGINE } from '../catalogue/engine-topologies.generated.js';
import type { ClusterMode } from '../catalogue/engine-traits.js';
import type { NodeRole } from './cluster.shape.js';
import type { Topology } from '../catalogue/topology-name.js';

export * from '../catalogue/topology-name.js';

/** The choices that make a topology. Its other traits follow from them. */
interface Design {
  /** Which nodes take writes. */
  readonly writers: 'one' | 'one-per-shard' | 'all';
  /** How a write gets its copies: replicas follow a `log`, all servers reach a `consensus`, or users choose `per-object`, such as a table or a topic. */
  readonly copies: 'log' | 'consensus' | 'per-object';
  /** Who decides which node holds which data; `nobody` if each holds all. If the `servers` do, only they know whether a node can be spared. */
  readonly dataPlacedBy: 'holdfast' | 'servers' | 'nobody';
  /** Who chooses the successor of a lost primary. Holdfast only records what the `servers` have elected. */
  readonly failoverBy: 'holdfast' | 'servers' | 'nobody';
  /** Clients connect through an endpoint. Without one they get the nodes' addresses as seeds. */
  readonly hasEndpoint: boolean;
  /** The mode that a `single` node enters with its second node. Undefined if the topology has no single nodes. */
  readonly growsInto: ClusterMode | undefined;
}

const DESIGNS: Readonly<Record<Topology, Design>> = {
  'primary-replica': { writers: 'one', copies: 'log', dataPlacedBy: 'nobody', failoverBy: 'holdfast', hasEndpoint: true, growsInto: 'primary-replica' },
  group: { writers: 'all', copies: 'consensus', dataPlacedBy: 'nobody', failoverBy: 'nobody', hasEndpoint: true, growsInto: undefined },
  slots: { writers: 'one-per-shard', copies: 'log', dataPlacedBy: 'holdfast', failoverBy: 'servers', hasEndpoint: false, growsInto: undefined },
  peers: { writers: 'all', copies: 'per-object', dataPlacedBy: 'servers', failoverBy: 'nobody', hasEndpoint: false, growsInto: 'multi-primary' },
};

interface WriterTraits {
  /** The role of a node that takes writes, and of one that copies it. */
  readonly roles: { readonly primary: NodeRole; readonly replica: NodeRole };
  /** One node takes all writes of the cluster. */
  readonly hasOnePrimary: boolean;
  /** Each shard has a primary, and may have replicas. For shards without, see `hasShardOnEachNode`. */
  readonly hasShardPrimaries: boolean;
  /** Every node takes writes, so there is no primary to promote or to lose. */
  readonly allTakeWrites: boolean;
}

const WRITERS: Readonly<Record<Design['writers'], WriterTraits>> = {
  one: { roles: { primary: 'primary', replica: 'replica' }, hasOnePrimary: true, hasShardPrimaries: false, allTakeWrites: false },
  'one-per-shard': { roles: { primary: 'shard-primary', replica: 'shard-replica' }, hasOnePrimary: false, hasShardPrimaries: true, allTakeWrites: false },
  all: { roles: { primary: 'member', replica: 'member' }, hasOnePrimary: false, hasShardPrimaries: false, allTakeWrites: true },
};

interface CopyTraits {
  /** Users choose between synchronous and asynchronous replication for the whole cluster. */
  readonly offersSync: boolean;
  /** The servers agree on each commit, and serve only while a majority of them is there. */
  readonly agreesOnCommits: boolean;
  /** The servers are started as a whole, since one that starts alone could bootstrap a second cluster. */
  readonly startsTogether: boolean;
  /** The log can be archived, where the engine supports point-in-time recovery. */
  readonly archivesLog: boolean;
  /** Undefined if a node has no lag as a whole. */
  readonly lagUnit: 'seconds' | 'transactions' | undefined;
}

const COPIES: Readonly<Record<Design['copies'], CopyTraits>> = {
  log: { offersSync: true, agreesOnCommits: false, startsTogether: false, archivesLog: true, lagUnit: 'seconds' },
  consensus: { offersSync: false, agreesOnCommits: true, startsTogether: true, archivesLog: true, lagUnit: 'transactions' },
  'per-object': { offersSync: false, agreesOnCommits: false, startsTogether: false, archivesLog: false, lagUnit: undefined },
};

/** What the rest of the code may ask about a topology. */
export interface TopologyTraits extends Design, WriterTraits, CopyTraits {
  readonly name: Topology;
}

export const TOPOLOGIES = Object.fromEntries(
  Object.entries(DESIGNS).map(([name, design]) => [name, { name, ...design, ...WRITERS[design.writers], ...COPIES[design.copies] }]),
) as Readonly<Record<Topology, TopologyTraits>>;

const TOPOLOGY_OF_MODE: Readonly<Record<ClusterMode, Topology>> = {
  single: 'primary-replica',
  'primary-replica': 'primary-replica',
  'multi-primary': 'group',
  sharded: 'slots',
};

/** A cluster, or a request for one. The engine is required because one mode may mean another topology in another engine. */
export interface EngineAndMode {
  readonly engine: string;
  readonly mode: ClusterMode;
}

export const topologyOf = ({ engine, mode }: EngineAndMode): TopologyTraits => TOPOLOGIES[TOPOLOGY_OF_ENGINE.get(engine) ?? TOPOLOGY_OF_MODE[mode]];

/** Returns the case for the cluster's topology. For what differs by no trait, such as a runbook or a sentence. */
export const byTopology = <Case>(cluster: EngineAndMode, cases: Readonly<Record<Topology, Case>>): Case => cases[topologyOf(cluster).name];

/** Reports whether the cluster is one node without replicas. A cluster leaves this mode with its second node. */
export const isSingleNode = ({ mode }: Pick<EngineAndMode, 'mode'>): boolean => mode === 'single';

/** Reports whether the cluster has replicas of which Holdfast promotes one when the primary is lost. */
export const hasManagedFailover = (cluster: EngineAndMode & { readonly standby?: object }): boolean =>
  topologyOf(cluster).failoverBy === 'holdfast' && !isSingleNode(cluster) && cluster.standby === undefined;

export const hasShardOnEachNode = (cluster: EngineAndMode): boolean => cluster.mode === 'sharded' && !topologyOf(cluster).hasShardPrimaries;

/** The mode of the cluster once it has so many nodes. Groups and shards keep theirs. */
export const modeWithNodes = (cluster: EngineAndMode, nodes: number): ClusterMode => {
  const { growsInto } = topologyOf(cluster);
  if (growsInto === undefined || cluster.mode === 'sharded') return cluster.mode;
  return nodes > 1 ? growsInto : 'single';
};

import type { ClusterMode } from '../catalogue/engine-traits.js';
import type { NodeRole } from './cluster.shape.js';
import type { Topology } from '../catalogue/topology-name.js';

export * from '../catalogue/topology-name.js';

/** What the rest of the code may ask about a topology. */
export interface TopologyTraits {
  readonly name: Topology;
  /** The role of a node that takes writes, and of one that copies it. */
  readonly roles: { readonly primary: NodeRole; readonly replica: NodeRole };
  /** Clients connect through an endpoint. Without one they get the nodes' addresses as seeds. */
  readonly hasEndpoint: boolean;
  /** One node takes all writes of the cluster. */
  readonly hasOnePrimary: boolean;
  /** Each node holds only a part of the data: that of its shard. */
  readonly hasShards: boolean;
  /** Every node takes writes, so there is no primary to promote or to lose. */
  readonly allTakeWrites: boolean;
  /** Who chooses the successor of a lost primary. Holdfast only records what the `servers` have elected. */
  readonly failoverBy: 'holdfast' | 'servers' | 'nobody';
  /** The servers are started as a whole, since one that starts alone could bootstrap a second cluster. */
  readonly startsTogether: boolean;
  /** A node that stays unreachable is replaced automatically. */
  readonly replacesLostNodes: boolean;
  /** The servers agree on each commit, so the choice between synchronous and asynchronous replication does not apply. */
  readonly agreesOnCommits: boolean;
  /** The log can be archived, where the engine supports point-in-time recovery. */
  readonly archivesLog: boolean;
  readonly lagUnit: 'seconds' | 'transactions';
}

const TOPOLOGIES: { readonly [Name in Topology]: TopologyTraits & { readonly name: Name } } = {
  'primary-replica': {
    name: 'primary-replica',
    roles: { primary: 'primary', replica: 'replica' },
    hasEndpoint: true,
    hasOnePrimary: true,
    hasShards: false,
    allTakeWrites: false,
    failoverBy: 'holdfast',
    startsTogether: false,
    replacesLostNodes: false,
    agreesOnCommits: false,
    archivesLog: true,
    lagUnit: 'seconds',
  },
  group: {
    name: 'group',
    roles: { primary: 'member', replica: 'member' },
    hasEndpoint: true,
    hasOnePrimary: false,
    hasShards: false,
    allTakeWrites: true,
    failoverBy: 'nobody',
    startsTogether: true,
    replacesLostNodes: true,
    agreesOnCommits: true,
    archivesLog: false,
    lagUnit: 'transactions',
  },
  slots: {
    name: 'slots',
    roles: { primary: 'shard-primary', replica: 'shard-replica' },
    hasEndpoint: false,
    hasOnePrimary: false,
    hasShards: true,
    allTakeWrites: false,
    failoverBy: 'servers',
    startsTogether: false,
    replacesLostNodes: true,
    agreesOnCommits: false,
    archivesLog: true,
    lagUnit: 'seconds',
  },
  peers: {
    name: 'peers',
    roles: { primary: 'member', replica: 'member' },
    hasEndpoint: false,
    hasOnePrimary: false,
    hasShards: false,
    allTakeWrites: true,
    failoverBy: 'nobody',
    startsTogether: false,
    replacesLostNodes: true,
    agreesOnCommits: false,
    archivesLog: false,
    lagUnit: 'seconds',
  },
};

/** Peers in every mode. Events name only the engine and the mode, and are folded without the catalogue, so the list is here. */
const ENGINES_OF_PEERS: ReadonlySet<string> = new Set(['cassandra', 'clickhouse', 'clickhouse-s3', 'columnstore', 'influxdb', 'kafka', 'opensearch']);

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

export const topologyOf = ({ engine, mode }: EngineAndMode): TopologyTraits => TOPOLOGIES[ENGINES_OF_PEERS.has(engine) ? 'peers' : TOPOLOGY_OF_MODE[mode]];

/** Reports whether the cluster is one node without replicas. A cluster leaves this mode with its second node. */
export const isSingleNode = ({ mode }: Pick<EngineAndMode, 'mode'>): boolean => mode === 'single';

/** Reports whether the cluster has replicas of which Holdfast promotes one when the primary is lost. */
export const hasManagedFailover = (cluster: EngineAndMode): boolean => topologyOf(cluster).failoverBy === 'holdfast' && !isSingleNode(cluster);

/** Reports whether the servers elect their leaders and move data by themselves. See docs/explanation/peers.md. */
export const hasPeers = ({ engine }: EngineAndMode): boolean => ENGINES_OF_PEERS.has(engine);

export const hasShardOnEachNode = (cluster: EngineAndMode): boolean => hasPeers(cluster) && cluster.mode === 'sharded';

/** The mode of a cluster of peers once it has so many nodes. Shards stay shards. */
export const modeOfPeers = ({ mode }: Pick<EngineAndMode, 'mode'>, nodes: number): ClusterMode =>
  mode === 'sharded' ? mode : nodes > 1 ? 'multi-primary' : 'single';

/** The mode of a cluster that has one primary and so many nodes in all. */
export const modeWithOnePrimary = (nodes: number): ClusterMode => (nodes > 1 ? 'primary-replica' : 'single');

import type { ClusterMode, Replication } from '../catalogue/engine-traits.js';
import type { MachineAddresses } from '../ports/machine.js';
import type { ClientLogins } from './logins.js';

/**
 * What a node is for. `primary`, `replica`: of a cluster with one writable node. `member`: of a group in which all write.
 * `shard-primary`, `shard-replica`: of one shard.
 */
export type NodeRole = 'primary' | 'replica' | 'member' | 'shard-primary' | 'shard-replica';

export const NODE_ROLES = ['primary', 'replica', 'member', 'shard-primary', 'shard-replica'] as const satisfies readonly NodeRole[];

/** `reserved` → `provisioned` → `configured` → `active`; a primary is `fenced` while another takes over. */
export type NodeStatus = 'reserved' | 'provisioned' | 'configured' | 'active' | 'fenced';

/** The certificate that a node's server shows, as its fact tells. Times are RFC 3339 UTC. */
export interface NodeCertificate {
  readonly issuedAt: string;
  readonly expiresAt: string;
  /** By which clients reach the server: its own addresses, those of the endpoint, and the cluster's alternative names. */
  readonly names: readonly string[];
  /** Connections in clear are refused, but those that do not leave the server's computer. */
  readonly onlyEncrypted: boolean;
}

/** Former data of a node that became a replica again: moved aside on its machine, and removed from there after some days. */
export interface KeptData {
  /** Absolute path on the node's machine. */
  readonly path: string;
  /** `data`: a whole data directory, on which a server can be started. `log`: only the log that the new primary does not have. */
  readonly contents: 'data' | 'log';
  /** ISO 8601. It is removed earlier when the disk is nearly full. */
  readonly keptUntil: string;
  /** MySQL and MariaDB: the transactions that the primary had when the data was moved aside. */
  readonly upstreamPosition?: string;
}

export interface ClusterNode {
  readonly id: string;
  readonly name: string;
  readonly ordinal: number;
  readonly role: NodeRole;
  readonly status: NodeStatus;
  readonly plan: string;
  /** Of the engine there; absent where it is the cluster's. While a cluster is upgraded its nodes have different ones. */
  readonly version?: string;
  /** Number of its shard, from 1; only in a sharded cluster. */
  readonly shard?: number;
  /** How many slots it served when they were last spread; only of a shard's primary. */
  readonly slots?: number;
  readonly address?: string;
  /** Absent where all are `address`. */
  readonly addresses?: MachineAddresses;
  readonly port?: number;
  /** Clients are led to others until it is put back. */
  readonly drained?: true;
  /** It is fenced or has not joined yet, but its server may be confirming commits: a failover has to ask it. */
  readonly returning?: true;
  /** What a resync has found and not aligned yet: `data` that must be copied again, or a server that takes `writes`. A failover passes over it. */
  readonly differs?: 'data' | 'writes';
  /** The data that was last moved aside on its machine. It may have been removed since. */
  readonly kept?: KeptData;
  /** Port of the read-only server on its kept data, while there is one. */
  readonly inspectionPort?: number;
  /** Absent where the server was built without TLS, and on nodes of versions before 0.2 until they get one. */
  readonly certificate?: NodeCertificate;
}

export interface ClusterEndpoint {
  readonly machineId: string;
  readonly address: string;
  /** Absent where all are `address`. */
  readonly addresses?: MachineAddresses;
  readonly readWritePort: number;
  readonly readOnlyPort: number;
  readonly readWriteNodeId?: string;
  readonly readOnlyNodeIds: readonly string[];
  /** The node that serves only during a lease, so that a replica can take over although its machine is silent. Absent: none does. */
  readonly leasedNodeId?: string;
}

/** The pooled read-write address, on the endpoint's machine. */
export interface ClusterPool {
  readonly port: number;
  /** Absent where the servers do not encrypt. The pool shows a newer one after its endpoint was opened again. */
  readonly certificate?: NodeCertificate;
}

/** What people decide about a cluster without an operation. What is about failover only of a cluster with one primary and replicas; groups and shards fail over by themselves. */
export interface ClusterSettings {
  /** Decides how long scheduled backups are kept. */
  readonly supportLevel: 1 | 2 | 3;
  /** Refuses every deletion. */
  readonly terminationProtection: boolean;
  /** Replaces a lost primary without asking anybody. */
  readonly autoFailover: boolean;
  /** So much of the log of an asynchronous cluster may be lost by a failover that nobody was asked for. */
  readonly maxLossBytes: number;
  /** After so many failovers within an hour a person is asked. */
  readonly failoversPerHour: number;
  /** Groups and shards: a node is replaced when it has not answered for so long; 0: never. Read it with `replaceAfterMsOf`. */
  readonly replaceAfterMs?: number;
  /** DNS names and addresses by which clients come, besides those of its machines. Certificates bear them; when they change, the watcher renews these. */
  readonly alternativeNames?: readonly string[];
}

/** Who has changed something, when, and why. */
export interface ChangeNote {
  readonly by: string;
  readonly at: string;
  readonly reason?: string;
}

/** Settings of servers, by the engine's own names; null is Holdfast's own value. */
export type ServerParameters = Readonly<Record<string, string | null>>;

/** Nodes that replicate among each other, with what holds for them alone. */
export interface NodeSet extends Pick<ClusterShape, 'nodes' | 'mode' | 'unconfirmed' | 'hasSoleCopy'> {
  readonly withFormerRules?: readonly string[];
}

/** What a cluster consists of. A plan is made from it, and its operation runs with exactly this state. */
export interface ClusterShape extends ClusterSettings {
  /** `stopped`: its servers were stopped in good order, and keep their data. */
  readonly status: 'deploying' | 'running' | 'stopped' | 'deleted';
  readonly id: string;
  readonly name: string;
  /** Counts the clusters that have borne this name, from 1. */
  readonly generation: number;
  readonly engine: string;
  readonly version: string;
  readonly mode: ClusterMode;
  readonly replication: Replication;
  readonly provider: string;
  /** The computer that its machines are part of, where only workers on that computer reach them. See `Provider.workerHost`. */
  readonly workerHost?: string;
  readonly region: string;
  readonly plan: string;
  /** Replicas that a new shard gets; only of a sharded cluster. */
  readonly replicasPerShard?: number;
  /** Of a synchronous cluster whose commits wait for no replica, since none followed its primary: they are on that alone. */
  readonly unconfirmed?: true;
  /** Of a synchronous cluster after a failover, until a replica has caught up: commits of the former primary may be on the new one alone. */
  readonly hasSoleCopy?: true;
  /** What people have set on every node. Null where it was taken back: a node that was away then may still have it. */
  readonly parameters?: ServerParameters;
  /** Those that were rotated; read them with `loginOf`. */
  readonly logins?: ClientLogins;
  /** Of the settings that somebody has changed. */
  readonly settingsChanged?: Readonly<Partial<Record<keyof ClusterSettings, ChangeNote>>>;
  /** Its machines have rules about who may connect, or had some and were away when they were taken back. The list itself is long, and stays out of plans. */
  readonly restricted?: true;
  /** In the order of their ordinals. */
  readonly nodes: readonly ClusterNode[];
  /** The copy that a restore in place builds; after a swap, the nodes that it has replaced. */
  readonly aside?: NodeSet;
  /** When `nodes` and `aside` changed places, oldest first. */
  readonly swaps?: readonly { readonly at: string; readonly replacedIds: readonly string[] }[];
  /** How many nodes were ever reserved: names are never used again. */
  readonly nodesEverReserved: number;
  readonly endpoint?: ClusterEndpoint;
  readonly pool?: ClusterPool;
  /** Of a group that was stopped: the member that has everything. */
  readonly lastStoppedId?: string;
}

/** The cluster with its two sets of nodes exchanged. Without nodes aside, the result has no nodes. */
export const exchangeNodes = <C extends ClusterShape & NodeSet>(cluster: C): C => {
  const { nodes, mode, unconfirmed, hasSoleCopy, withFormerRules, aside = { nodes: [], mode }, ...shared } = cluster;
  const serving = Object.fromEntries(Object.entries({ nodes, mode, unconfirmed, hasSoleCopy, withFormerRules }).filter(([, value]) => value !== undefined));
  return { ...shared, ...aside, ...(nodes.length > 0 && { aside: serving }) } as unknown as C;
};

/** Both sets. */
export const allNodesOf = ({ nodes, aside }: ClusterShape): readonly ClusterNode[] => [...nodes, ...(aside?.nodes ?? [])];

/** Counts the swaps. The data of one era does not continue that of another, so each has its own backups and archived log. */
export const eraOf = ({ swaps = [] }: ClusterShape): number => swaps.length;

/** Undefined unless there are nodes aside that have had clients. */
export const asideServedUntil = ({ aside, swaps = [] }: ClusterShape): string | undefined => swaps.findLast(({ replacedIds }) => aside?.nodes.some(({ id }) => replacedIds.includes(id)))?.at;

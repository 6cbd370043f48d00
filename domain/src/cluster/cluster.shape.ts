import type { MeasuredDrills } from '../drill/drill.state.js';
import type { ClusterMode, Replication } from '../catalogue/engine-traits.js';
import type { TunedFor } from '../catalogue/tuning-spec.js';
import type { DefaultBackups } from '../backup/backup-choice.js';
import type { CloudMachine, ClusterCloud } from '../cloud/cloud-machine.js';
import type { PlacementRules } from '../host/host-offer.js';
import type { MachineAddresses } from '../ports/machine.js';
import type { CaptureObjects } from './change-capture.js';
import type { AuthorityDescription } from '../ports/secrets.js';
import type { NextAuthority } from './authority.js';
import type { ClientLogins, PasswordRotation } from './logins.js';
import type { ReleasedServer } from './release.js';
import type { LinkedStandby, Standby } from '../standby/standby.shape.js';
import type { Upgrade } from '../upgrade/upgrade.state.js';
import type { Migration } from '../migration/migration.state.js';

/**
 * What a node is for. `primary`, `replica`: of a cluster with one writable node. `member`: of a group in which all write.
 * `shard-primary`, `shard-replica`: of one shard.
 */
export type NodeRole = 'primary' | 'replica' | 'member' | 'shard-primary' | 'shard-replica';

export const NODE_ROLES = ['primary', 'replica', 'member', 'shard-primary', 'shard-replica'] as const satisfies readonly NodeRole[];

/** `reserved` → `provisioned` → `configured` → `active`; a primary is `fenced` while another takes over. */
export type NodeStatus = 'reserved' | 'provisioned' | 'configured' | 'active' | 'fenced';

/** The recorded certificate of a node's server. Times are RFC 3339 UTC. */
export interface NodeCertificate {
  readonly issuedAt: string;
  readonly expiresAt: string;
  /** Subject alternative names: the node's addresses, the endpoint's addresses and the cluster's alternative names. */
  readonly names: readonly string[];
  /** Unencrypted connections are refused, except from the server's own computer. */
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
  /** Only with the plan HOST: what was measured when the node was made or last retuned. */
  readonly tunedFor?: TunedFor;
  /** Only on a cloud, where the plan is always HOST. */
  readonly cloud?: CloudMachine;
  /** The node's engine version, if it differs from the cluster's, as during an upgrade. */
  readonly version?: string;
  /** The id of the node that a resize has added in its place. That node may be gone again. */
  readonly supersededBy?: string;
  /** Number of its shard, from 1; only in a sharded cluster. */
  readonly shard?: number;
  /** Shard primaries only: the number of slots after the last rebalancing. */
  readonly slots?: number;
  readonly address?: string;
  /** Absent if all addresses equal `address`. */
  readonly addresses?: MachineAddresses;
  readonly port?: number;
  /** Clients are routed to other nodes until this one is undrained. */
  readonly drained?: true;
  /** Absent for the normal one: see `priorityOf`. */
  readonly priority?: 'preferred' | 'never';
  /** It is fenced or has not joined yet, but its server may be confirming commits: a failover has to ask it. */
  readonly returning?: true;
  /** `excluded`: the primary ignores its acknowledgements, and other replicas have its commits. `unknown`: that may or may not be so. */
  readonly quorum?: 'excluded' | 'unknown';
  /** Divergence that a resync found and has not fixed: `data` must be copied again, or the server accepts `writes`. A failover skips this node. */
  readonly differs?: 'data' | 'writes';
  /** The data that was last moved aside on its machine. It may have been removed since. */
  readonly kept?: KeptData;
  /** Port of the read-only server on its kept data, while there is one. */
  readonly inspectionPort?: number;
  /** Absent where the server was built without TLS, and on nodes of versions before 0.2 until they get one. */
  readonly certificate?: NodeCertificate;
}

/** How clients find an endpoint that is a role of nodes. With neither field, they are given the addresses of all nodes. */
export interface EndpointOnNodes {
  /** A spare address of the nodes' network, which moves with the role. */
  readonly address?: string;
  /** A name that a hook points at the holder. */
  readonly dnsName?: string;
  /** `address` is a floating address of the cloud. It is absent until the deployment has reserved it. */
  readonly isFromCloud?: true;
  /** The address follows the primary, which has two grantors. Otherwise it stays on a replica. */
  readonly addressOn?: 'primary' | 'primary-by-default';
}

export interface ClusterEndpoint {
  /** The endpoint's own machine, or the node that holds the role: see `holderOf`. */
  readonly machineId: string;
  readonly address: string;
  /** `address` is not the machine's own, and moves with the role. */
  readonly isMoving?: true;
  /** Absent if all addresses equal `address`. */
  readonly addresses?: MachineAddresses;
  readonly readWritePort: number;
  readonly readOnlyPort: number;
  readonly readWriteNodeId?: string;
  readonly readOnlyNodeIds: readonly string[];
  /** The node that needs a lease to serve, if any. The lease allows a failover while the node's machine is unreachable. */
  readonly leasedNodeId?: string;
  /** The machine that grants these leases; `machineId` if absent. See `grantorIdsOf`. */
  readonly grantorId?: string;
  /** A lease from either grantor lets the primary serve. */
  readonly secondGrantorId?: string;
  /** On nodes: the fencing token of the last attempt of the running operation that has changed the leases. See `whyNotRouted`. */
  readonly leaseToken?: number;
  /** Machines that may still run the proxy or have the address, since they did not answer when it moved. */
  readonly formerHolderIds?: readonly string[];
  /** An operation went on without the machine, which does not have this routing yet. See docs/explanation/failover.md. */
  readonly isPending?: true;
}

/** A certificate that was ordered by ACME. Times are RFC 3339 UTC. */
export interface PublicCertificate {
  readonly name: string;
  readonly issuedAt: string;
  readonly expiresAt: string;
}

/** The pooled read-write address, on the endpoint's machine. */
export interface ClusterPool {
  readonly port: number;
  /** Absent in transaction mode. */
  readonly mode?: 'session';
  /** Absent if the servers do not use TLS. After the endpoint is reopened, the pool presents a newer certificate than this. */
  readonly certificate?: NodeCertificate;
  /** Shown to clients in place of `certificate`. */
  readonly publicCertificate?: PublicCertificate;
}

/** Settings that change without an operation. The failover settings apply only to primary-replica clusters; groups and shards fail over by themselves. */
export interface ClusterSettings {
  /** Decides how long scheduled backups are kept. */
  readonly supportLevel: 1 | 2 | 3;
  /** Refuses every deletion. */
  readonly terminationProtection: boolean;
  /** Replaces a lost primary automatically. */
  readonly autoFailover: boolean;
  /** The most log that an automatic failover of an asynchronous cluster may lose. */
  readonly maxLossBytes: number;
  /** After this many failovers within an hour, the next one must be started manually. */
  readonly failoversPerHour: number;
  /** Groups and shards: a node is replaced when it has not answered for so long; 0: never. Read it with `replaceAfterMsOf`. */
  readonly replaceAfterMs?: number;
  /** A replica or member that is further behind is `lagging`, and gets no readers. Read it with `maxLagMsOf`. */
  readonly maxLagMs?: number;
  /** Clouds: each node's disk grows automatically up to this size; 0 or absent: never. */
  readonly diskLimitBytes?: number;
  /** Additional DNS names and addresses for the certificates. When they change, the watcher renews the certificates. */
  readonly alternativeNames?: readonly string[];
  /** For users to find and group clusters. Holdfast gives them no meaning. */
  readonly labels?: Readonly<Record<string, string>>;
}

/** Who has changed something, when, and why. */
export interface ChangeNote {
  readonly by: string;
  readonly at: string;
  readonly reason?: string;
}

/** Server parameters, by the engine's names. Null means Holdfast's default. */
export type ServerParameters = Readonly<Record<string, string | null>>;

/** Nodes that replicate among each other, with what holds for them alone. */
export interface NodeSet extends Pick<ClusterShape, 'nodes' | 'mode' | 'unconfirmed' | 'hasSoleCopy'> {
  /** If absent, that of the other set. */
  readonly version?: string;
  readonly withFormerRules?: readonly string[];
}

/** What a cluster consists of. A plan is made from it, and its operation runs with exactly this state. */
export interface ClusterShape extends ClusterSettings, PlacementRules {
  /** `stopped`: the servers were shut down cleanly and keep their data. */
  readonly status: 'deploying' | 'running' | 'stopped' | 'deleted';
  readonly id: string;
  readonly name: string;
  /** Counts the clusters that have had this name, from 1. */
  readonly generation: number;
  /** Absent for the default project; see `projectOfCluster`. */
  readonly project?: string;
  readonly engine: string;
  readonly version: string;
  readonly mode: ClusterMode;
  readonly replication: Replication;
  readonly provider: string;
  /** The computer that hosts the machines, if only its workers can reach them. See `Provider.workerHost`. */
  readonly workerHost?: string;
  /** These two only on a cloud. */
  readonly cloudAccountId?: string;
  readonly cloud?: ClusterCloud;
  /** Only on a cloud: clients get the machines' private addresses, and no floating one. See private-cluster.ts. */
  readonly private?: true;
  readonly region: string;
  readonly plan: string;
  /** Replicas that a new shard gets; only of a sharded cluster. */
  readonly replicasPerShard?: number;
  /** These two as in LocaleChoice. */
  readonly locale?: string;
  readonly encoding?: string;
  /** Absent for clusters of earlier versions, which get no schedule by default. */
  readonly defaultBackups?: DefaultBackups;
  readonly clonedFrom?: { readonly id: string; readonly name: string };
  /** The period that a clone was requested with. See `expiryOf` for the present one. */
  readonly deleteAfterMs?: number;
  /** Synchronous replication is suspended because no replica was streaming. Commits are only on the primary. */
  readonly unconfirmed?: true;
  /** Set after a failover of a synchronous cluster until a replica catches up: the old primary's commits may be only on the new primary. */
  readonly hasSoleCopy?: true;
  /** Parameters set by users. A reset is kept as null, since a node that was offline may still have the old value. */
  readonly parameters?: ServerParameters;
  /** Names of the extensions that every node has, sorted. */
  readonly extensions?: readonly string[];
  /** Logins that were rotated. Read them with `loginOf`. */
  readonly logins?: ClientLogins;
  readonly passwordRotation?: PasswordRotation;
  /** Absent while the cluster has the CA with which it was deployed. */
  readonly authority?: AuthorityDescription;
  readonly nextAuthority?: NextAuthority;
  /** The last change of each setting. */
  readonly settingsChanged?: Readonly<Partial<Record<keyof ClusterSettings, ChangeNote>>>;
  /** An allowlist applies, or a node that was offline still has an old one. The list itself is too long to include in plans. */
  readonly restricted?: true;
  /** In the order of their ordinals. */
  readonly nodes: readonly ClusterNode[];
  /** The copy that a restore in place or a live upgrade builds; after a swap, the nodes that it has replaced. */
  readonly aside?: NodeSet;
  /** From when the two sets begin to share the cluster's servers until one set has all its `nodes` again. See borrowing.ts. */
  readonly borrowing?: { readonly nodes: number; readonly servers: readonly Pick<ClusterNode, 'address' | 'priority'>[] };
  /** When `nodes` and `aside` changed places, oldest first. */
  readonly swaps?: readonly { readonly at: string; readonly replacedIds: readonly string[] }[];
  /** How many nodes were ever reserved: names are never used again. */
  readonly nodesEverReserved: number;
  /** Set in every plan. Operations that an earlier release accepted lack it, and make the nodes that their plans name: see `nodeNameFor`. */
  readonly numbersNodes?: true;
  readonly endpoint?: ClusterEndpoint;
  /** Absent if the endpoint has a machine of its own. During a conversion, `endpoint` still names that machine. */
  readonly endpointOnNodes?: EndpointOnNodes;
  /** The endpoint's health check proves its password, and the servers require that. */
  readonly isCheckSecured?: true;
  readonly pool?: ClusterPool;
  /** Present while change data capture is on: what Holdfast has created for it. Consumers may have created more slots. */
  readonly changeCapture?: CaptureObjects;
  readonly migration?: Migration;
  readonly upgrade?: Upgrade;
  /** Present while it takes no writes, and follows another cluster. Its `primary` is then only the node that the read-write address leads to. */
  readonly standby?: Standby;
  readonly standbys?: readonly LinkedStandby[];
  /** The last measurement of an offline upgrade to this version. `work` names the part that was timed; a rehearsal times all of it. */
  readonly measuredUpgrade?: { readonly version: string; readonly durationMs: number; readonly work?: string; readonly at: string };
  readonly drills?: MeasuredDrills;
  /** In a stopped group: the member that has all transactions. */
  readonly lastStoppedId?: string;
  /** With the status `deleted`: these servers were handed to their owner, and still run. */
  readonly released?: readonly ReleasedServer[];
}

/** The cluster with its two sets of nodes exchanged. Without nodes aside, the result has no nodes. */
export const exchangeNodes = <C extends ClusterShape & NodeSet>(cluster: C): C => {
  const { nodes, mode, unconfirmed, hasSoleCopy, withFormerRules, aside = { nodes: [], mode }, ...shared } = cluster;
  const serving = Object.fromEntries(Object.entries({ nodes, mode, unconfirmed, hasSoleCopy, withFormerRules }).filter(([, value]) => value !== undefined));
  return { ...shared, ...aside, ...(nodes.length > 0 && { aside: { ...serving, version: cluster.version } }) } as unknown as C;
};

/** The first node of a second set decides that set's version. */
export const withVersionOfSet = <C extends ClusterShape>(cluster: C, { version = cluster.version }: ClusterNode): C =>
  cluster.nodes.length === 0 && cluster.aside !== undefined ? { ...cluster, version } : cluster;

/** The nodes that connect to each other, and through which clients may come: during a live upgrade, both sets. */
export const linkedNodesOf = ({ nodes = [], aside, upgrade }: Partial<Pick<ClusterShape, 'nodes' | 'aside' | 'upgrade'>>): readonly ClusterNode[] =>
  upgrade === undefined || aside === undefined ? nodes : [...nodes, ...aside.nodes];

/** Both sets. */
export const allNodesOf = ({ nodes, aside }: ClusterShape): readonly ClusterNode[] => [...nodes, ...(aside?.nodes ?? [])];

/** Counts the swaps, and the times that a migration has replaced the files. The data of one era does not continue that of another, so each has its own backups and archived log. */
export const eraOf = ({ swaps = [] }: ClusterShape): number => swaps.length;

/** Undefined unless a restore in place has set nodes aside that have had clients. */
export const asideServedUntil = ({ aside, upgrade, swaps = [] }: ClusterShape): string | undefined =>
  upgrade ? undefined : swaps.findLast(({ replacedIds }) => aside?.nodes.some(({ id }) => replacedIds.includes(id)))?.at;

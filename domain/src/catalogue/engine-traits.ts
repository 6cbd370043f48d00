import type { MemberCheck } from '../ports/endpoint.js';

/** One engine as people see it, and as plans and activities need it. */
export interface CatalogueEngine {
  readonly id: string;
  readonly title: string;
  readonly description: string;
  /** Versions that a request names, newest first; the first is the default. */
  readonly versions: readonly [string, ...string[]];
  /** Of every version that `exceptions` does not list. */
  readonly capabilities: EngineCapabilities;
  /** Capabilities that differ, by version. */
  readonly exceptions?: Readonly<Record<string, Partial<EngineCapabilities>>>;
  /** Absent if no driver supports the engine. */
  readonly traits?: EngineTraits;
  /** Why it cannot be deployed; absent when it can. */
  readonly notDeployable?: string;
}

/** How the nodes of a cluster share the work. */
export type ClusterMode = 'single' | 'primary-replica' | 'multi-primary' | 'sharded';

/** When a commit is acknowledged: `async` by the primary alone, `sync` once at least one replica has it; what that promises is the engine's `syncPromise`. */
export type Replication = 'async' | 'sync';

/** `works`: built, and tested on real servers. `not-built`: the engine can, Holdfast cannot yet. `not-in-engine`: the engine has no such thing. */
export type Standing = 'works' | 'not-built' | 'not-in-engine';

/** What Holdfast can do with one version of an engine. Refusals, plans and the catalogue's answers come from here. */
export interface EngineCapabilities {
  readonly modes: Readonly<Record<ClusterMode, Standing>>;
  readonly replication: Readonly<Record<Replication, Standing>>;
  /** What `sync` promises with this engine, as a sentence; absent where it has none. */
  readonly syncPromise?: string;
  /** By mode: whether client, replication and Holdfast's own connections use TLS with server authentication. */
  readonly encryption: Readonly<Record<ClusterMode, Standing>>;
  /** Shards are added and removed while clients write. */
  readonly sharding: Standing;
  /** A backup is restored as of any moment. */
  readonly pointInTimeRecovery: Standing;
  /** A node joins while clients write. */
  readonly onlineAdd: Standing;
  /** Only listed addresses may connect. */
  readonly allowlist: Standing;
  /** Clients share connections to the servers. */
  readonly pool: Standing;
}

/** Baseline capabilities, in which nothing works. Engines override what they support. */
export const NOTHING_BUILT: EngineCapabilities = {
  modes: { single: 'not-built', 'primary-replica': 'not-built', 'multi-primary': 'not-in-engine', sharded: 'not-in-engine' },
  replication: { async: 'not-built', sync: 'not-in-engine' },
  encryption: { single: 'not-built', 'primary-replica': 'not-built', 'multi-primary': 'not-in-engine', sharded: 'not-in-engine' },
  sharding: 'not-in-engine',
  pointInTimeRecovery: 'not-built',
  onlineAdd: 'not-built',
  allowlist: 'not-built',
  pool: 'not-in-engine',
};

/** The keys of a row of the table that work, in the table's order. */
export const working = <Key extends string>(row: Readonly<Record<Key, Standing>>): Key[] =>
  (Object.entries(row) as [Key, Standing][]).filter(([, standing]) => standing === 'works').map(([key]) => key);

/** What plans and activities need to know of an engine; the catalogue says what people see. */
export interface EngineTraits {
  /** Engines of one family share a driver. */
  readonly family: EngineFamily;
  /** Prefix of node names: `pg-3f9a1c`. */
  readonly shortName: string;
  /** The port its servers listen on. */
  readonly serverPort: number;
  /** Port that Holdfast uses when clients have taken all connections. Any user with a password can connect, so it is firewalled like the server port. */
  readonly adminPort?: number;
  /** Port of the read-only server on a node's kept data. Absent where the engine has no such server. */
  readonly inspectionPort?: number;
  /** By mode: ports for traffic between nodes, besides the server port. */
  readonly peerPorts?: Readonly<Partial<Record<ClusterMode, readonly number[]>>>;
  /** By mode: the endpoint's health check. Absent if a TCP check is enough. */
  readonly memberChecks?: Readonly<Partial<Record<ClusterMode, MemberCheck>>>;
  /** Ports that clients connect to. Each endpoint has its own address, so all clusters of an engine use the same ports. */
  readonly endpointPorts: { readonly readWrite: number; readonly readOnly: number };
  /** Scheme of connection URLs, as the family's client programs and libraries read them. */
  readonly urlScheme: 'postgresql' | 'mysql' | 'redis';
  /** Whether a server holds databases by name, so that a client names one. */
  readonly namedDatabases: boolean;
  /** How a primary is kept from writing while another takes over: it stops, or refuses writes and lets readers stay. */
  readonly fencing: 'stop' | 'read-only';
  /** What a switchover of an idle local cluster takes, as `./holdfast bench promote` measures it. */
  readonly switchoverPauseMs: number;
  /** What people call tables that are not replicated, in the plural: a switchover empties them. Absent where there are none. */
  readonly localTables?: string;
  /** Parameters in which a replica must not be lower than its primary, with Holdfast's values. Replicas get a higher value first, and a lower one last. */
  readonly sharedLimits?: Readonly<Record<string, number>>;
  /** Servers keep their log for days, for offline replicas. When a disk is nearly full, a repair purges the log that all nodes have applied. */
  readonly keepsLogForDays?: true;
  /** How long a group takes no writes while a member joins or leaves; 0 when absent. */
  readonly groupChangePauseMs?: number;
  /** A server that started without a certificate needs a restart to load one. */
  readonly firstCertificateRestarts?: true;
}

/** Engines that speak one protocol. */
export type EngineFamily = 'postgresql' | 'mysql' | 'redis';

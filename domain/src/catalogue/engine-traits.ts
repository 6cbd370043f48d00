import type { DataFiles } from '../host/host-offer.js';
import type { CaptureTrait } from '../cluster/change-capture.js';
import type { PROTOCOLS } from '../grammar/connection-url.js';
import type { EngineCategory } from '../grammar/engine-search.js';
import type { MemberCheck } from '../ports/endpoint.js';
import type { UpgradePath } from '../upgrade/upgrade-method.js';
import type { ClusterMode, EngineCapabilities } from './capabilities.js';
import type { ServerContents } from './belonging.js';
import type { ClientSpec } from './client-spec.js';
import type { Evidence, Unmaintained } from './evidence.js';
import type { ParameterSpec } from './parameters/parameter-spec.js';
import type { PeersTrait } from './peers-trait.js';
import type { TuningSpec } from './tuning-spec.js';

export * from './capabilities.js';

/** One engine as people see it, and as plans and activities need it. */
export interface CatalogueEngine {
  readonly id: string;
  readonly title: string;
  readonly description: string;
  readonly category: EngineCategory;
  /** Other names that people type for it. */
  readonly aliases?: readonly string[];
  /** Versions that a request names, newest first. */
  readonly versions: readonly [string, ...string[]];
  /** The version of a request that names none; the newest when absent. */
  readonly defaultVersion?: string;
  /** Of every version that `exceptions` does not list. */
  readonly capabilities: EngineCapabilities;
  /** Capabilities that differ, by version. */
  readonly exceptions?: Readonly<Record<string, Partial<EngineCapabilities>>>;
  /** The suites that pass on its real servers. What is built and that none of them shows is a preview. */
  readonly tested?: readonly Evidence[];
  /** By version: untested modes that a release deployed without `--preview`. They never need the flag. */
  readonly releasedUntested?: Readonly<Record<string, readonly ClusterMode[]>>;
  readonly unmaintained?: Unmaintained;
  /** By version: the day of the last fixes, such as `2027-11-11`, where the maker has announced one. */
  readonly endOfLife?: Readonly<Record<string, string>>;
  /** What to do if machines cannot get it, in sentences. */
  readonly howToInstall?: string;
  /** Absent if no driver supports the engine. */
  readonly traits?: EngineTraits;
  /** Why it cannot be deployed; absent when it can. */
  readonly notDeployable?: string;
}

/** The description of an engine that has a driver. The core asks it, and compares no names. */
export interface EngineSpec extends CatalogueEngine {
  readonly traits: EngineTraits;
}

/** What plans and activities need to know of an engine; the catalogue says what people see. */
export interface EngineTraits {
  /** Prefix of the node names of earlier releases: `pg-3f9a1c`. */
  readonly shortName: string;
  /** Only where the engine allows less than `numberedNodeName` does. */
  readonly nodeNameLengthMax?: number;
  /** The port its servers listen on. */
  readonly serverPort: number;
  /** Port that Holdfast uses when clients have taken all connections. Any user with a password can connect, so it is firewalled like the server port. */
  readonly adminPort?: number;
  /** Port of the read-only server on a node's kept data. Absent where the engine has no such server. */
  readonly inspectionPort?: number;
  /** What a plan measures to refuse a host that is too small. If absent, only the copy finds that out. */
  readonly dataFiles?: DataFiles;
  /** Those of `peerPorts` to which the driver connects too. A cloud's firewall closes the others. */
  readonly driverPorts?: readonly number[];
  /** By mode: ports for traffic between nodes, besides the server port. */
  readonly peerPorts?: Readonly<Partial<Record<ClusterMode, readonly number[]>>>;
  /** Those of `peerPorts` that cannot tell a member from a removed one, or from a stranger. An allowlist admits no client to them. */
  readonly memberPorts?: Readonly<Partial<Record<ClusterMode, readonly number[]>>>;
  /** By mode: the endpoint's health check. Absent if a TCP check is enough. */
  readonly memberChecks?: Readonly<Partial<Record<ClusterMode, MemberCheck>>>;
  /** Ports that clients connect to. Each endpoint has its own address, so all clusters of an engine use the same ports. */
  readonly endpointPorts: { readonly readWrite: number; readonly readOnly: number };
  /** Only for engines of the topology `peers`. */
  readonly peers?: PeersTrait;
  /** What its servers hold besides rows, and what restores and upgrades do with it. */
  readonly contents: ServerContents;
  readonly client: ClientSpec;
  readonly parameters: ParameterSpec;
  /** Absent if no setting follows from the size of a node. */
  readonly tuning?: TuningSpec;
  readonly migration: MigrationTraits;
  /** Absent if its clusters cannot be upgraded to another major version. */
  readonly upgrade?: UpgradeTrait;
  /** A newer minor version may write data that an older one cannot replicate. */
  readonly minorsChangeFormat?: true;
  /** The oldest release that can load the data of this exact version. Absent if all releases of a major version can. */
  readonly oldestReaderOf?: (exactVersion: string) => string;
  /** A machine can have the programs of several major versions. */
  readonly runsVersionsSideBySide?: true;
  /** Absent if a cluster with one primary can have no standby. */
  readonly standby?: 'immediate' | 'delayable';
  /** Absent if the engine has no change data capture. */
  readonly changeCapture?: CaptureTrait;
  /** Whether `sync` acknowledges a commit only once a replica has it, so that a failover loses none. */
  readonly syncCommitSurvivesFailover: boolean;
  /** Only the replicas that `SyncPolicy.among` names can acknowledge a commit. */
  readonly listsSyncReplicas?: true;
  /** What that promise assumes, as a sentence for the failover report. */
  readonly failoverCaveat?: string;
  /** Whether a replica's lag in bytes includes the log that it has not received. */
  readonly countsLogBytes: boolean;
  /** Whether a backup takes locks that keep a replica from applying log. */
  readonly backupsTakeLocks: boolean;
  /** What can be added to its clusters. Absent if it has no extensions. */
  readonly extensions?: readonly ExtensionSpec[];
  /** Describes an extension that `extensions` does not list, but the nodes' package sources may have. Undefined if the name cannot be one. */
  readonly otherExtension?: (name: string) => ExtensionSpec | undefined;
  /** Whether a deployment chooses a locale and an encoding. */
  readonly hasLocales: boolean;
  /** Whether a user can have two passwords at once. If not, a rotation with a grace period alternates between two users. */
  readonly hasDualPasswords: boolean;
  /** The versions whose driver follows `RestoreJob.locksUsers`. */
  readonly locksUsersIn?: 'every-version' | readonly string[];
  /** Whether a server takes encrypted and unencrypted connections on one port. If not, TLS cannot be added to a running cluster. */
  readonly mixesEncryption: boolean;
  /** Whether a server has a memory limit of its own, which its metrics report in place of the machine's memory. */
  readonly limitsOwnMemory: boolean;
  /** Whether a client may log in with a password alone, where the cluster allows it. */
  readonly hasDefaultUser: boolean;
  /** Whether a server holds databases by name, so that a client names one. */
  readonly namedDatabases: boolean;
  /** Who manages databases, users and queries: `holdfast`, through SQL; `users`, with the engine's own client; or `nobody`. */
  readonly administeredBy: 'holdfast' | 'users' | 'nobody';
  /** A boolean of a cluster file is spelled `true` rather than `on`, where a parameter takes both. */
  readonly prefersTrueToOn?: true;
  /** Clients cancel a query by its session's number, which means another session on each server. */
  readonly cancelsByNumber?: true;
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

/** What plans need to know of a migration into the engine. */
export interface MigrationTraits {
  /** Why nothing can be migrated into the engine, in sentences. Absent if its driver has a migrator. */
  readonly refusal?: string;
  /** What a source must speak. Absent if Holdfast reads no source of the engine. */
  readonly protocol?: (typeof PROTOCOLS)[number];
  /** Whether a source has tables and accounts, and not only keys. */
  readonly hasTables: boolean;
  /** Whether the method `fast` can copy a source's files. */
  readonly copiesFiles: boolean;
  /** Reverse replication needs a port besides the server's. */
  readonly hasRelay?: true;
  /** Whether replicas get the fence of a cut-over too, so that a failover must lift it. */
  readonly isFenceReplicated: boolean;
  /** Whether the way back gives the source a login that can read the whole cluster. */
  readonly wayBackTrustsSource: boolean;
}

/** Something that can be added to the servers of a cluster, as plans and people see it. */
export interface ExtensionSpec {
  /** The name under which it is recorded. */
  readonly name: string;
  /** Other names that people type for it. */
  readonly aliases?: readonly string[];
  readonly description: string;
  /** Servers load it when they start, so adding it restarts them. */
  readonly isPreloaded: boolean;
  /** How users switch it on once it is added. */
  readonly usage: string;
  /** The first parts of its parameters' names, such as `hnsw`. */
  readonly parameterPrefixes: readonly string[];
  /** The extensions that are added with it. */
  readonly requires?: readonly string[];
  /** Why it may let a user become a superuser, as the end of a sentence that begins with its name. Adding it then needs an administrator's consent. */
  readonly risk?: string;
}

/** An engine's answer for two of its versions, of which `to` is newer. `through` is a version that must not be skipped. */
export type UpgradeTrait = (step: { readonly from: string; readonly to: string; readonly mode: ClusterMode }) => UpgradePath | { readonly through: string };

import type {
  BackupReadings, BackupRepositories, CloudAccounts, CloudCatalogue, ClusterReadings, EventStore, FactMetadata, HostCheck, MigrationReadings, Position,
  CheckReport, ControlPlaneMembers, RegisteredHost, Secrets, UpdateReport,
} from '@holdfast/domain';
import type { ApiTokens, DeviceLogins, Members, RecordedResponses, Sessions } from '@holdfast/infra/access';
import type { Checkpoint } from '@holdfast/infra/audit';
import type { Clouds } from '@holdfast/infra/cloud-accounts';
import type { OidcSettings } from '@holdfast/infra/configuration';
import type { ProjectChannels } from '@holdfast/infra/notifiers';
import type { CloudInventory } from '@holdfast/infra/providers/cloud';
import type { AlertTables, AuditTrail, OperationCount, ReadModelName, NodeSamples } from '@holdfast/infra/read-models';
import type { ClusterChanges, LoadHistory, NodeLogSearch } from '@holdfast/infra/read-models';
import type { RelayCaller } from '@holdfast/infra/relay';
import type { Logger } from 'pino';
import type { SupplySource, VersionSource } from './catalogue/offers.js';
import type { HostAddresses } from './operations/endpoint-checks.js';
import type { StartWorkflow, TemporalGateway } from './temporal/temporal-gateway.js';
import type { ClusterRow } from './views/cluster.view.js';
import type { OperationRow } from './views/operation.view.js';

/** Access to hosts and their keys, for the routes of hosts. */
export interface HostGateway {
  readonly secrets: Pick<Secrets, 'put' | 'destroy'>;
  /** Checks the host over SSH and records what was found, with the key pinned or compared. Throws HostRefused. */
  readonly check: (host: RegisteredHost, meta: FactMetadata, agreedKey?: string) => Promise<HostCheck>;
}

/** What the API needs for the metrics, logs and terminals of nodes. It reaches no machine itself. */
export interface NodeDependencies {
  readonly samples: Pick<NodeSamples, 'latest' | 'newestMs' | 'series'>;
  readonly workers: Pick<RelayCaller, 'call' | 'close'>;
  readonly logs: NodeLogSearch;
  readonly terminals: { readonly providers: readonly string[]; readonly forOperators: boolean };
}

/** Requests allowed in a minute, far above what clients and dashboards need. */
export interface RateLimits {
  readonly perToken: number;
  /** Counts requests with or without a token. Behind a proxy all clients have one address. */
  readonly perAddress: number;
  /** Requests with an invalid token, counted for each token id and address, so that one client's failures do not affect another. */
  readonly failures: number;
}

/** Adapters that the API works with. `main.ts` provides the real ones, tests replace some. */
export interface ApiDependencies {
  readonly store: EventStore;
  readonly readModels: ReadModels;
  readonly audit: { readonly trail: AuditTrail; readonly lastCheckpoint: () => Promise<Checkpoint> };
  /** Throws unless the database answers, and its tables fit this program. */
  readonly checkDatabase: () => Promise<void>;
  readonly tokens: ApiTokens;
  readonly members: Members;
  readonly sessions: Sessions;
  readonly deviceLogins: DeviceLogins;
  readonly responses: RecordedResponses;
  /** The origin at which browsers reach the API; by default that of each request. */
  readonly publicUrl?: string | undefined;
  /** Absent if people sign in only with tokens and links. */
  readonly oidc?: OidcSettings | undefined;
  readonly secrets: Pick<Secrets, 'get' | 'put' | 'ensure'>;
  /** Whether new clusters are backed up to the default repository. */
  readonly backsUpByDefault?: boolean;
  readonly backups: { readonly repositories: BackupRepositories; readonly readings: BackupReadings; readonly defaultFolder: string };
  readonly migrations: Pick<MigrationReadings, 'read' | 'messages'>;
  /** By the provider's id. */
  readonly versionSources: Readonly<Record<string, VersionSource>>;
  readonly load: { readonly history: Pick<LoadHistory, 'series'>; readonly changes: ClusterChanges };
  /** By the provider's id; only providers with a limited number of machines. */
  readonly supplies?: Readonly<Record<string, SupplySource>>;
  /** The providers that new clusters may use; by default all. */
  readonly allowedProviders?: readonly string[];
  /** Addresses and networks whose X-Forwarded-For header names the client; by default none. */
  readonly trustedProxies?: readonly string[];
  readonly startWorkflow: StartWorkflow;
  readonly temporal: TemporalGateway;
  /** The list of workflows in Temporal's web UI, if its address is known. */
  readonly temporalWorkflowsUrl?: string | undefined;
  readonly clouds: { readonly accounts: CloudAccounts; readonly catalogue: CloudCatalogue };
  /** The same, with what the routes of accounts need to change them. */
  readonly cloudAccounts: Clouds & { readonly inventory: CloudInventory };
  readonly hosts: HostGateway;
  /** Absent unless Holdfast runs on three servers. */
  readonly controlPlane?: ControlPlaneMembers | undefined;
  readonly hostAddresses?: HostAddresses;
  /** The only networks from which a cluster may get an address. Empty or absent: no such limit. */
  readonly addressNetworks?: readonly string[];
  /** The domains under which clusters may have names. Absent without a DNS hook. */
  readonly dnsSuffixes?: readonly string[] | undefined;
  readonly nodes: NodeDependencies;
  readonly alerts: { readonly tables: AlertTables; readonly channels: ProjectChannels };
  /** Origins whose pages may call the codec: Temporal's web UI. */
  readonly codecOrigins: readonly string[];
  readonly logger: Logger;
  /** Requests per minute; defaults to RATE_LIMITS. */
  readonly rateLimits?: RateLimits;
}

/** Injection tokens: all dependencies, and each one. */
export const API_DEPENDENCIES = Symbol('ApiDependencies');
export const EVENT_STORE = Symbol('EventStore');
export const READ_MODELS = Symbol('ReadModels');
export const SECRETS = Symbol('Secrets');
export const TEMPORAL_GATEWAY = Symbol('TemporalGateway');
export const HOST_GATEWAY = Symbol('HostGateway');

export type { ReadModelName };

export interface Page<Row> {
  readonly items: readonly Row[];
  /** Opaque; absent on the last page. */
  readonly nextCursor?: string;
}

export interface PageRequest {
  readonly limit: number;
  readonly cursor?: string;
}

/** Every list names its project. Only the installation's own metrics pass undefined, for all projects. */
interface ListRequest extends PageRequest {
  readonly project: string | undefined;
}

/** Tables made from facts, for lists and searches. Decisions read the facts. */
export interface ReadModels {
  /** Returns the position of the given read model, by default of the one that is furthest behind. */
  position(model?: ReadModelName): Promise<Position>;
  /** Returns the watcher's latest readings of a cluster's nodes. */
  readingsOf(clusterId: string): Promise<ClusterReadings>;
  /** By the cluster's id. Omits those that were never watched. */
  readingsOfAll(clusterIds: readonly string[]): Promise<ReadonlyMap<string, ClusterReadings>>;
  updatesOf(clusterId: string): Promise<UpdateReport[]>;
  checksOf(clusterId: string): Promise<CheckReport[]>;
  gaugesOf(clusterIds: readonly string[]): Promise<(Pick<CheckReport, 'scope' | 'name' | 'gauges'> & { clusterId: string })[]>;
  /** By the id of each of the project's clusters whose health is not plain and old: a text that changes with it. */
  healthDigests(project: string): Promise<ReadonlyMap<string, string>>;
  clusters(filter: ListRequest & Pick<ClusterRow, 'labels'> & { readonly ids?: readonly string[] | undefined; readonly status?: string; readonly deleted: boolean }): Promise<Page<ClusterRow>>;
  operations(filter: ListRequest & { readonly cluster?: string; readonly state?: string; readonly stuck?: boolean }): Promise<Page<OperationRow>>;
  /** Id of the cluster to which the node belongs, by the node's id or name; the newest if a name was used twice. */
  clusterOfNode(idOrName: string, project: string): Promise<string | undefined>;
  countOperations(): Promise<readonly OperationCount[]>;
  /** Returns the read models that have stopped at a fact that they cannot apply. */
  failed(): Promise<readonly { readonly name: string; readonly problem: string }[]>;
}

import type { CatalogueEngine, ClusterMode, Replication } from '../catalogue/engine-traits.js';
import { capabilitiesOf, workingModes, workingReplication } from '../catalogue/engines.js';
import { extensionFaults } from '../catalogue/extensions.js';
import { defaultPlanOf, findPlan, findProvider, hasOwnSizes, HOST_PLAN, PLANS, PROVIDERS } from '../catalogue/providers.js';
import type { CloudChoice } from '../cloud/cloud-machine.js';
import { refuse, type Fault, type Refusal } from '../kernel/decision.js';
import type { DefaultBackups } from '../backup/backup-choice.js';
import type { PlacementRequest } from '../host/host-offer.js';
import { labelFaults } from '../host/host-place.js';
import type { MachineSupply } from '../ports/provider.js';
import type { Standby } from '../standby/standby.shape.js';
import type { Rehearsal } from '../upgrade/rehearsal.js';
import { alternativeNamesFault } from './certificates.js';
import type { ServerParameters } from './cluster.shape.js';
import { privacyFaults } from '../cloud/private-cluster.js';
import { endpointFaults, type EndpointChoice } from './endpoint.rules.js';
import { bucketFaults, type BucketChoice } from './data-bucket.js';
import type { Inheritance } from './inheritance.js';
import { localeFaults, type LocaleChoice } from './locale.js';
import { openAccessFaults } from './needed-allowlist.js';
import { memoryFaults, peersFaults } from './peers.rules.js';
import { byTopology, isSingleNode, topologyOf, type Topology } from './topology.js';

/** A request for a new cluster, with all defaults filled in. */
export interface DeployClusterInput extends BucketChoice, LocaleChoice, EndpointChoice, PlacementRequest, CloudChoice {
  readonly name: string;
  readonly engine: string;
  readonly version: string;
  readonly mode: ClusterMode;
  /** Total node count. In a sharded cluster: shards × (1 + replicasPerShard). */
  readonly nodes: number;
  /** Only of a sharded cluster: at least 3. */
  readonly shards?: number;
  /** Only of a sharded cluster: replicas of each shard. */
  readonly replicasPerShard?: number;
  readonly replication: Replication;
  readonly provider: string;
  readonly region: string;
  readonly plan: string;
  readonly supportLevel: 1 | 2 | 3;
  /** Who may connect, in canonical form; absent: everybody. */
  readonly allowlist?: readonly string[];
  readonly allowLockout?: true;
  /** The caller accepts a mode or replication that was not tested on this version. */
  readonly preview?: true;
  /** Names for the certificates, besides the machines' addresses. */
  readonly alternativeNames?: readonly string[];
  readonly labels?: Readonly<Record<string, string>>;
  /** Names of the extensions that its nodes get. */
  readonly extensions?: readonly string[];
  /** An administrator consents to those of them that may let a user become a superuser. */
  readonly allowSuperuser?: true;
  /** The API fills it in, unless the request has decided it. */
  readonly defaultBackups?: DefaultBackups;
  readonly clonedFrom?: { readonly id: string; readonly name: string };
  readonly deleteAfterMs?: number;
  readonly standby?: Standby;
  /** Only of a standby. */
  readonly inherited?: Inheritance;
  /** Absent: the cluster begins empty. */
  readonly source?: RestoreSource;
}

/** The backup that a new cluster is filled from. */
export interface RestoreSource {
  readonly clusterId: string;
  readonly backupId: string;
  readonly backupAt: string;
  /** The archived log is replayed up to this time. */
  readonly at?: string;
  /** Backup and log are read from the second repository. */
  readonly fromSecond?: true;
  readonly parameters?: ServerParameters;
  /** These three follow from `BELONGINGS` and the engine's `contents`. Operations of earlier releases lack them. */
  readonly inherited?: Inheritance;
  readonly withoutJobs?: true;
  readonly warnings?: readonly string[];
  /** See `RestoreChoice`. */
  readonly dangers?: readonly string[];
  /** See `RestoreJob`. */
  readonly locksUsers?: true;
  /** The new cluster also gets the credentials and backup schedules of the source. */
  readonly isUndeletion?: true;
  readonly rehearsal?: Rehearsal;
  /** `name` is the source's. */
  readonly schemaRehearsal?: { readonly name: string; readonly user: string; readonly database: string };
  /** The source's present data is restored. Backup and time are chosen when the operation runs; until then `backupId` only stands for the size. */
  readonly isPresent?: true;
}

/** DNS label without capitals (RFC 1123), at least 3 characters: names become host names and file names. */
export const CLUSTER_NAME_PATTERN = /^[a-z](?:[a-z0-9-]{1,61}[a-z0-9])$/;
export const CLUSTER_NAME_RULE = '3 to 63 lower-case letters, digits and hyphens, beginning with a letter and not ending with a hyphen';

export const CLUSTER_MODES = ['single', 'primary-replica', 'multi-primary', 'sharded'] as const satisfies readonly ClusterMode[];

export const NODES_MIN = 1;
/** PostgreSQL needs a WAL sender and a slot per replica. More nodes would call for cascading replication. */
export const NODES_MAX = 16;

/** With two members, neither has a quorum after a partition, so the group stops. */
export const MEMBERS_MIN = 3;
/** Elections need a majority of primaries, and `valkey-cli --cluster create` also requires three. */
export const SHARDS_MIN = 3;

/** What a provider can supply now. Fetched before the decision. */
export interface Offer {
  readonly engineVersions: readonly string[];
  /** Absent: as many machines as are wanted. */
  readonly machines?: MachineSupply;
  /** Why this installation does not allow the provider; absent if it does. */
  readonly notAllowed?: string;
}

/** Returns all validation errors of a deployment. */
export const deploymentFaults = (engines: readonly CatalogueEngine[], input: DeployClusterInput, offer: Offer): Fault[] => [
  ...nameFaults(input.name),
  ...engineFaults(engines, input, offer),
  // A stored request can have a mode of a later version, which `engineFaults` refuses.
  ...(CLUSTER_MODES.includes(input.mode) ? [...sizeFaults(input, engines.find(({ id }) => id === input.engine)), ...endpointFaults(input)] : []),
  ...(CLUSTER_MODES.includes(input.mode) ? privacyFaults(input) : []),
  ...placeFaults(input, offer),
  ...localeFaults(engines, input),
  ...openAccessFaults(engines.find(({ id }) => id === input.engine), input, input.allowlist),
  ...bucketFaults(engines.find(({ id }) => id === input.engine), input, input.source !== undefined),
  ...extensionFaults(engines.find(({ id }) => id === input.engine), input.extensions),
  ...[alternativeNamesFault(input.alternativeNames ?? [])].filter((found) => found !== undefined),
  ...labelFaults('labels', { ...input.labels }),
];

const fault = (field: string, code: string, detail: string): Fault => ({ field, code, detail });

const nameFaults = (name: string): Fault[] =>
  CLUSTER_NAME_PATTERN.test(name) ? [] : [fault('name', 'invalid-name', `A cluster's name is ${CLUSTER_NAME_RULE}.`)];

const engineFaults = (engines: readonly CatalogueEngine[], input: DeployClusterInput, offer: Offer): Fault[] => {
  const engine = engines.find(({ id }) => id === input.engine);
  if (engine === undefined) {
    return [fault('engine', 'unknown-engine', `There is no engine ${input.engine}. Known: ${engines.map((known) => known.id).join(', ')}.`)];
  }
  if (engine.notDeployable !== undefined) {
    const deployable = engines.filter((known) => known.notDeployable === undefined).map((known) => known.id);
    return [fault('engine', 'engine-not-deployable', `${engine.title} cannot be deployed: ${engine.notDeployable} Deployable: ${deployable.join(', ')}.`)];
  }
  return [...versionFaults(engine, input.version, offer), ...modeFaults(engine, input), ...replicationFaults(engine, input)];
};

const versionFaults = (engine: CatalogueEngine, version: string, offer: Offer): Fault[] => {
  if (!engine.versions.includes(version)) {
    return [fault('version', 'unknown-version', `${engine.title} has no version ${version}. Known: ${engine.versions.join(', ')}.`)];
  }
  // Without a free machine, the available versions are unknown. The lack of machines is reported after validation.
  if (offer.machines?.free !== 0 && !offer.engineVersions.includes(version)) {
    const offered = engine.versions.filter((known) => offer.engineVersions.includes(known));
    const detail = `${engine.title} ${version} is not available on these hosts. Available: ${offered.join(', ') || 'none'}.`;
    return [fault('version', 'version-not-available', [detail, engine.howToInstall].join(' ').trim())];
  }
  return [];
};

const modeFaults = (engine: CatalogueEngine, input: DeployClusterInput): Fault[] => {
  const works = `Supported modes: ${workingModes(engine, input.version).join(', ')}.`;
  switch (capabilitiesOf(engine, input.version).modes[input.mode]) {
    case 'works':
      return [];
    case 'not-built':
      return [fault('mode', 'mode-not-built', `Mode ${input.mode} of ${engine.title} ${input.version} is not built yet. ${works}`)];
    default:
      return [fault('mode', 'unknown-mode', `${engine.title} has no mode ${input.mode}. ${works}`)];
  }
};

/** Checks that the engine supports the requested replication. */
export const replicationFaults = (engine: CatalogueEngine, input: DeployClusterInput): Fault[] => {
  // `async` is the default of every request, and means nothing where users choose the copies of each object. The requested mode may be unknown.
  if (topologyOf({ ...input, mode: 'single' }).copies === 'per-object' && input.replication === 'async') return [];
  const works = `Supported: ${workingReplication(engine, input.version).join(', ') || 'none'}.`;
  switch (capabilitiesOf(engine, input.version).replication[input.replication]) {
    case 'works':
      return [];
    case 'not-built':
      return [fault('replication', 'replication-not-built', `Replication ${input.replication} of ${engine.title} ${input.version} is not built yet. ${works}`)];
    default:
      return [fault('replication', 'replication-not-in-engine', `${engine.title} has no replication ${input.replication}. ${works}`)];
  }
};

const NODE_COUNT_FAULTS: Readonly<Record<Topology, (input: DeployClusterInput, engine: CatalogueEngine | undefined) => Fault[]>> = {
  'primary-replica': (input) => {
    const { nodes } = input;
    if (isSingleNode(input)) {
      return nodes === 1 ? [] : [fault('nodes', 'invalid-node-count', `Mode single has exactly 1 node, not ${nodes}. For more choose primary-replica.`)];
    }
    return nodes < 2 ? [fault('nodes', 'invalid-node-count', 'Mode primary-replica has at least 2 nodes. For 1 node choose single.')] : [];
  },
  group: ({ nodes }) => {
    const detail = `Mode multi-primary has at least ${MEMBERS_MIN} members, not ${nodes}: a smaller group has no quorum after a network partition.`;
    return nodes < MEMBERS_MIN ? [fault('nodes', 'too-few-members', detail)] : [];
  },
  // The count follows from the shards and their replicas: see `shardFaults`.
  slots: () => [],
  peers: (input, engine) => peersFaults(engine, input),
};

const sizeFaults = (input: DeployClusterInput, engine: CatalogueEngine | undefined): Fault[] => {
  const faults: Fault[] = [];
  if (!Number.isInteger(input.nodes) || input.nodes < NODES_MIN || input.nodes > NODES_MAX) {
    faults.push(fault('nodes', 'invalid-node-count', `A cluster has ${NODES_MIN} to ${NODES_MAX} nodes, not ${input.nodes}.`));
  } else {
    faults.push(...byTopology(input, NODE_COUNT_FAULTS)(input, engine));
  }
  // Shards that the servers place are checked with the count.
  const ofShards = topologyOf(input).dataPlacedBy === 'servers' ? [] : shardFaults(input);
  return [...faults, ...memoryFaults(engine, input), ...ofShards, ...syncFaults(input)];
};

const syncFaults = (input: DeployClusterInput): Fault[] => {
  if (input.replication !== 'sync') return [];
  if (topologyOf(input).agreesOnCommits)
    return [fault('replication', 'replication-not-in-mode', 'In mode multi-primary the group itself agrees on each commit: leave replication out.')];
  if (input.replicasPerShard === 0) return [fault('replicasPerShard', 'sync-needs-replica', 'Synchronous shards have at least 1 replica each: a primary without one would refuse every write.')];
  return input.nodes < 2 ? [fault('replication', 'sync-needs-replica', 'Synchronous replication needs at least 2 nodes.')] : [];
};

const isCount = (count: number, least: number): boolean => Number.isInteger(count) && count >= least;

const shardFaults = ({ engine, mode, nodes, shards, replicasPerShard }: DeployClusterInput): Fault[] => {
  const faults: Fault[] = [];
  if (!topologyOf({ engine, mode }).hasShardPrimaries) {
    if (shards !== undefined) faults.push(fault('shards', 'shards-not-in-mode', `Mode ${mode} has no shards. Choose mode sharded.`));
    if (replicasPerShard !== undefined) faults.push(fault('replicasPerShard', 'shards-not-in-mode', `Mode ${mode} has no shards. Choose mode sharded.`));
    return faults;
  }
  if (shards === undefined || !isCount(shards, SHARDS_MIN)) {
    faults.push(fault('shards', 'too-few-shards', `A sharded cluster has at least ${SHARDS_MIN} shards, not ${shards ?? 'none'}: a majority of their primaries must agree.`));
  }
  if (replicasPerShard === undefined || !isCount(replicasPerShard, 0)) {
    faults.push(fault('replicasPerShard', 'invalid-replica-count', `A shard has 0 or more replicas, not ${replicasPerShard ?? 'none'}.`));
  }
  const wanted = (shards ?? 0) * (1 + (replicasPerShard ?? 0));
  if (faults.length === 0 && wanted !== nodes) {
    faults.push(fault('nodes', 'invalid-node-count', `${shards} shards with ${replicasPerShard} replicas each are ${wanted} nodes, not ${nodes}.`));
  }
  return faults;
};

const placeFaults = (input: DeployClusterInput, { notAllowed }: Offer): Fault[] => {
  const faults = [...planFaults('plan', input.plan, input.provider)];
  const provider = findProvider(input.provider);
  if (provider === undefined) {
    faults.push(fault('provider', 'unknown-provider', `There is no provider ${input.provider}. Known: ${PROVIDERS.map((known) => known.id).join(', ')}.`));
  } else if (notAllowed !== undefined) {
    faults.push(fault('provider', 'provider-not-allowed', `Provider ${provider.id} cannot be used: ${notAllowed}`));
  } else if (!provider.isCloud && !provider.regions.includes(input.region)) {
    faults.push(fault('region', 'unknown-region', `${provider.title} has no region ${input.region}. Known: ${provider.regions.join(', ')}.`));
  }
  return faults;
};

export const planFaults = (field: string, plan: string, provider: string): Fault[] => {
  if (findPlan(plan) !== undefined || (plan === HOST_PLAN && hasOwnSizes(provider))) return [];
  const known = new Set([...PLANS.map(({ id }) => id), defaultPlanOf(provider)]);
  return [fault(field, 'unknown-plan', `There is no plan ${plan}. Known: ${[...known].join(', ')}.`)];
};

/** Machines that an operation makes. */
export interface MachineDemand {
  readonly nodes: number;
  /** Whether the endpoint needs a machine too. */
  readonly endpoint: boolean;
}

/** Why an operation cannot begin: it needs more machines than there are. Says how many are missing, and why the others cannot be used. */
export const supplyRefusal = ({ nodes, endpoint }: MachineDemand, { free, inUse, unusable, remedy }: MachineSupply): Refusal | undefined => {
  const needed = nodes + (endpoint ? 1 : 0);
  if (needed <= free) return undefined;
  const missing = needed - free;
  const sentences = [
    `${count(needed)} ${isOrAre(needed)} needed, one for each node${endpoint ? ' and one for the endpoint' : ''}, and ${free} ${isOrAre(free)} free: ${missing} more ${isOrAre(missing)} needed.`,
    ...(inUse === 0 ? [] : [`${inUse} ${inUse === 1 ? 'is' : 'are'} already in use.`]),
    ...unusable.map(({ id, reason }) => `${id} cannot be used: ${reason}`),
    remedy,
  ];
  return refuse('conflict', 'not-enough-machines', sentences.join(' '), { needed, free, missing, unusable }).refusal;
};

const count = (machines: number): string => `${machines} ${machines === 1 ? 'machine' : 'machines'}`;
const isOrAre = (number: number): string => (number === 1 ? 'is' : 'are');

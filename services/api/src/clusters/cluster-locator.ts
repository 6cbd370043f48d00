import {
  CLUSTER_FOLD, clusterStream, DEFAULT_PROJECT, endsCluster, projectOfCluster, readBackups, traitsOfProvider, type BackupReadings, type BackupSubject,
  type Caller, type Cluster, type DeployClusterInput, type EventStore, type ExistingCluster, type OperationRequest,
} from '@holdfast/domain';
import { canonicalNetworks, inNetworks, sourceTowards } from '@holdfast/infra/networks';
import { v5 } from 'uuid';
import type { InProject } from '../http/requests.js';
import { notFound } from '../problems/problem.js';

/** A cluster folded from its facts, now or at an instant, with the position of the newest fact. */
export interface ExistingHistory {
  readonly clusterId: string;
  readonly cluster: ExistingCluster;
  /** Version of the newest fact. */
  readonly version: number;
  /** Position of the newest fact. */
  readonly position: string;
  readonly requestedAt: string;
  readonly changedAt: string;
}

/**
 * Finds a cluster by its id or name in the event store alone, so that commands never depend on a read model. Clusters of the same name are
 * numbered; all but the last of them are deleted. Each project has its own names, and a cluster of another project than the caller's is never found.
 */
export class ClusterLocator {
  constructor(
    private readonly store: EventStore,
    private readonly readings: BackupReadings,
  ) {}

  async find(caller: InProject, idOrName: string): Promise<ExistingHistory | undefined> {
    const byId = looksLikeClusterId(idOrName) ? await this.load(caller, idOrName) : undefined;
    return byId ?? this.findByName(caller, idOrName);
  }

  /** As `find`. Throws 404. */
  async findOr404(caller: InProject, idOrName: string): Promise<ExistingHistory> {
    const history = await this.find(caller, idOrName);
    if (history === undefined) throw notFound('unknown-cluster', `There is no cluster ${idOrName}.`);
    return history;
  }

  /** A cluster with its backups. Lookup by name skips deployments that were undone, so that a failed undeletion does not hide the deleted cluster. Throws 404. */
  async findBackups(caller: InProject, idOrName: string): Promise<BackupSubject> {
    let { cluster } = await this.findOr404(caller, idOrName);
    const wasUndone = ({ status, operations }: ExistingCluster): boolean =>
      status === 'deleted' && !Object.values(operations).some(({ kind }) => endsCluster(kind));
    while (cluster.id !== idOrName && cluster.generation > 1 && wasUndone(cluster)) ({ cluster } = await this.findOr404(caller, clusterIdFor(cluster.name, cluster.generation - 1, caller.project)));
    return this.withBackups(cluster);
  }

  /** The id of the cluster that a deleted one is now, after one undeletion or several. Undefined if its name is free or belongs to an unrelated cluster. */
  async undeletedAs(caller: InProject, { id, name, status }: ExistingCluster): Promise<string | undefined> {
    const newest = status === 'deleted' ? await this.findByName(caller, name) : undefined;
    if (newest === undefined || newest.cluster.status === 'deleted') return undefined;
    let origin: string | undefined = newest.clusterId;
    while (origin !== undefined && origin !== id) origin = await this.undeletedFrom(origin);
    return origin === id ? newest.clusterId : undefined;
  }

  private async undeletedFrom(clusterId: string): Promise<string | undefined> {
    const first = (await this.store.readStream(clusterStream(clusterId), { limit: FIRST_FACTS })).find(({ type }) => type === 'OperationAccepted');
    const source = (first?.data as { input: DeployClusterInput } | undefined)?.input.source;
    return source?.isUndeletion === true ? source.clusterId : undefined;
  }

  /** The source that a cluster is or follows, then the standbys of that source. */
  async sitesOf(cluster: ExistingCluster): Promise<ExistingCluster[]> {
    const caller = { project: projectOfCluster(cluster) };
    const load = async (id: string): Promise<ExistingCluster | undefined> => (id === cluster.id ? cluster : (await this.load(caller, id))?.cluster);
    const source = await load(cluster.standby?.sourceId ?? cluster.id);
    const ids = new Set([...(source ? [source, ...(source.standbys ?? [])] : []), cluster].map(({ id }) => id));
    return (await Promise.all([...ids].map(load))).flatMap((site) => (site === undefined || (site !== cluster && site.status === 'deleted') ? [] : [site]));
  }

  async withBackups(cluster: ExistingCluster): Promise<BackupSubject> {
    const backups = await readBackups(this.store, cluster.id);
    return { cluster, backups, now: new Date(), reading: backups.repositories.length === 0 ? {} : await this.readings.read(cluster.id) };
  }

  /** @param at an instant of the past; now when absent */
  async load(caller: InProject, clusterId: string, at?: Date): Promise<ExistingHistory | undefined> {
    const found = await this.store.readState(clusterStream(clusterId), CLUSTER_FOLD, at === undefined ? {} : { at });
    if (found === undefined || found.state.status === 'absent' || projectOfCluster(found.state) !== caller.project) return undefined;
    const { state: cluster, beganAt, last } = found;
    return { clusterId, cluster, version: last.version, position: last.position, requestedAt: beganAt, changedAt: last.at };
  }

  /** The newest cluster of this name, which may be a deleted one. */
  async findByName(caller: InProject, name: string): Promise<ExistingHistory | undefined> {
    const first = await this.load(caller, clusterIdFor(name, 1, caller.project));
    // One read is usually enough. A name is used again only after its cluster was deleted.
    if (first?.cluster.status !== 'deleted') return first;
    const newest = await this.newestGeneration(caller, name);
    return newest === 1 ? first : this.load(caller, clusterIdFor(name, newest, caller.project));
  }

  /** The cluster that had the name at an instant, as it was then; not always the newest of that name. */
  async findAt(caller: InProject, idOrName: string, instant: Date): Promise<ExistingHistory | undefined> {
    const newest = await this.find(caller, idOrName);
    if (newest === undefined) return undefined;
    if (newest.clusterId === idOrName) return this.load(caller, idOrName, instant);
    for (let { generation } = newest.cluster; generation >= 1; generation -= 1) {
      const then = await this.load(caller, clusterIdFor(newest.cluster.name, generation, caller.project), instant);
      if (then !== undefined) return then;
    }
    return undefined;
  }

  /** Binary search: a thousand clusters of one name cost twenty short reads. */
  private async newestGeneration(caller: InProject, name: string): Promise<number> {
    let there = 1;
    let missing = 2;
    while (await this.exists(caller, name, missing)) {
      there = missing;
      missing *= 2;
    }
    while (missing - there > 1) {
      const middle = Math.floor((there + missing) / 2);
      if (await this.exists(caller, name, middle)) there = middle;
      else missing = middle;
    }
    return there;
  }

  private async exists(caller: InProject, name: string, generation: number): Promise<boolean> {
    const facts = await this.store.readStream(clusterStream(clusterIdFor(name, generation, caller.project)), { limit: 1 });
    return facts.length > 0;
  }
}

/** The acceptance of the operation that made a cluster is among so many facts at the start of its stream. */
const FIRST_FACTS = 50;

/** Namespace of cluster ids, drawn once at random and never changed. */
const CLUSTER_NAMESPACE = '5d1c7a0e-83f4-4a54-a9a5-1c0b64ff1d6c';
const CLUSTER_ID_PATTERN = /^cl-[0-9a-f]{16}$/;

/**
 * The id of the nth cluster of this name. The id is derived from the name, so concurrent requests for one name append to the same stream.
 * Both expect no stream and only one succeeds, which makes names unique without a separate lock.
 */
export const clusterIdFor = (name: string, generation: number, project = DEFAULT_PROJECT): string =>
  `cl-${v5(`${name}#${generation}${project === DEFAULT_PROJECT ? '' : `#${project}.`}`, CLUSTER_NAMESPACE).replaceAll('-', '').slice(0, 16)}`;

const looksLikeClusterId = (text: string): boolean => CLUSTER_ID_PATTERN.test(text);

const isOfThisComputer = inNetworks(['127.0.0.0/8', '::1']);

/**
 * Returns the caller's address as the cluster would see it. For a request from a loopback address, that is the source address of this
 * computer's route to the cluster, or undefined if there is no cluster address or no route.
 */
export const callerAt = async (requestAddress: string, clusterAddress: string | undefined): Promise<Caller | undefined> => {
  const [sent = requestAddress] = canonicalNetworks([requestAddress]).networks;
  const address = !isOfThisComputer(sent) ? sent : clusterAddress === undefined ? undefined : await sourceTowards(clusterAddress);
  return address === undefined ? undefined : { address, isIn: (networks) => inNetworks(networks)(address) };
};

/** Returns the address that clients connect to. For a cluster that does not exist yet, it is known only if the provider uses loopback addresses. */
export const addressToReach = (cluster: Cluster, request?: OperationRequest): string | undefined => {
  if (cluster.status !== 'absent' && cluster.status !== 'deleted') return cluster.endpoint?.address ?? cluster.nodes[0]?.address;
  const { provider = '' } = (request?.input ?? {}) as { readonly provider?: string };
  return traitsOfProvider(provider).isOnLoopback ? '127.0.0.1' : undefined;
};

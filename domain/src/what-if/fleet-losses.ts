// What can be lost at once, and which clusters that concerns.
import { linkedNodesOf, type ClusterNode, type ClusterShape } from '../cluster/cluster.shape.js';
import { holderOf } from '../cluster/endpoint-roles.js';
import type { RepositoryLocation } from '../ports/backups.js';
import type { HoldfastFate } from './aftermath.js';
import { forecastOf, isUnsurvived, type Damage, type Forecast, type ForecastSubject } from './forecast.js';

/** `computer`: the one that has all machines of clusters of the providers `local` and `docker`. */
export const LOSS_KINDS = ['server', 'zone', 'computer', 'repository', 'holdfast'] as const;

export interface Loss {
  readonly kind: (typeof LOSS_KINDS)[number];
  readonly name: string;
}

export const HOLDFAST_LOSS: Loss = { kind: 'holdfast', name: 'Holdfast' };

/** Where a machine or a member of Holdfast runs. The first of each list is the name that is shown. */
export interface Place {
  readonly server: readonly string[];
  readonly zone: readonly string[];
}

/** The nodes, and the endpoint if it has a machine of its own. */
export const machinesOf = (cluster: ClusterShape): Pick<ClusterNode, 'id' | 'name' | 'address'>[] => {
  const [{ name, endpoint }, nodes] = [cluster, linkedNodesOf(cluster)];
  return endpoint === undefined || holderOf(cluster) ? [...nodes] : [...nodes, { id: endpoint.machineId, name: `${name}-endpoint`, address: endpoint.address }];
};

export interface PlacedCluster extends ForecastSubject {
  /** By the id of each of `machinesOf`. */
  readonly places: ReadonlyMap<string, Place>;
  /** No worker watches it now. */
  readonly isUnwatched?: boolean;
}

export interface Fleet {
  /** By id. */
  readonly clusters: ReadonlyMap<string, PlacedCluster>;
  /** Empty unless Holdfast runs on three servers. */
  readonly members: readonly (Place & { readonly isLeader: boolean; readonly isHealthy: boolean })[];
}

export interface LossForecast {
  readonly loss: Loss;
  readonly holdfast: HoldfastFate;
  readonly clusters: readonly (Forecast & { readonly subject: PlacedCluster })[];
}

/** The forecasts for the clusters that the loss takes something from. Undefined if nothing has that name. */
export const whatIf = (fleet: Fleet, asked: Loss): LossForecast | undefined => {
  const loss = asked.kind === 'repository' ? { ...asked, name: withEndpoint(fleet, asked.name) } : asked;
  const holdfast = fateOfHoldfast(fleet, loss);
  const subjects = [...fleet.clusters.values()];
  if (loss.kind === 'computer' && !subjects.some((subject) => isComputerOf(subject, loss))) return undefined;
  const clusters = subjects.flatMap((subject) => {
    const damage = damageTo(fleet, subject, loss);
    return damage.machineIds.length + damage.repositoryIds.length > 0 || holdfast === 'stops' ? { ...forecastOf(subject, damage), subject } : [];
  });
  return clusters.length > 0 || loss.kind === 'holdfast' ? { loss, holdfast, clusters } : undefined;
};

/** Each loss that some cluster would not survive, with those clusters. The loss that concerns the most comes first. */
export const singlePointsOf = (fleet: Fleet): LossForecast[] => {
  const found = [...fleet.clusters.values()].flatMap((subject) =>
    forecastsFor(fleet, subject).flatMap(({ loss, forecast }) => (isUnsurvived(forecast) ? { loss, cluster: { ...forecast, subject } } : [])),
  );
  const byLoss = new Map<string, LossForecast & { clusters: LossForecast['clusters'][number][] }>();
  for (const { loss, cluster } of found) {
    const entry = byLoss.get(keyOf(loss)) ?? { loss, holdfast: fateOfHoldfast(fleet, loss), clusters: [] };
    entry.clusters.push(cluster);
    byLoss.set(keyOf(loss), entry);
  }
  return [...byLoss.values()].sort((one, other) => other.clusters.length - one.clusters.length);
};

/** For each thing that the cluster stands on. */
export const forecastsFor = (fleet: Fleet, subject: PlacedCluster): { readonly loss: Loss; readonly forecast: Forecast }[] =>
  lossesOf(subject).map((loss) => ({ loss, forecast: forecastOf(subject, damageTo(fleet, subject, loss)) }));

export const lossesOf = ({ cluster: { workerHost }, places, backups }: PlacedCluster): Loss[] => {
  const named = (kind: Loss['kind'], names: readonly (string | undefined)[]): Loss[] =>
    [...new Set(names)].flatMap((name) => (name === undefined ? [] : { kind, name }));
  const firstNames = (kind: keyof Place): Loss[] =>
    named(
      kind,
      Array.from(places.values(), (place) => place[kind][0]),
    );
  return [
    ...named('computer', [workerHost]),
    ...firstNames('zone'),
    ...firstNames('server'),
    ...named(
      'repository',
      backups.repositories.map(({ location }) => storageOf(location)),
    ),
  ];
};

const keyOf = ({ kind, name }: Loss): string => `${kind} ${name}`;

const isAt = (place: Place, { kind, name }: Loss): boolean => (kind === 'server' || kind === 'zone') && place[kind].includes(name);

const fateOfHoldfast = ({ members }: Fleet, loss: Loss): HoldfastFate => {
  if (loss.kind === 'holdfast' || (loss.kind === 'computer' && members.length === 0)) return 'stops';
  const lost = members.filter((member) => isAt(member, loss));
  if (lost.length === 0) return 'runs';
  if (2 * members.filter((member) => member.isHealthy && !lost.includes(member)).length <= members.length) return 'stops';
  return lost.some(({ isLeader }) => isLeader) ? 'moves' : 'runs';
};

const isComputerOf = ({ cluster }: PlacedCluster, { kind, name }: Loss): boolean => kind === 'computer' && cluster.workerHost === name;

const lostMachinesOf = (subject: PlacedCluster, loss: Loss): string[] =>
  [...subject.places].flatMap(([id, place]) => (isAt(place, loss) || isComputerOf(subject, loss) ? id : []));

const damageTo = (fleet: Fleet, subject: PlacedCluster, loss: Loss): Damage => {
  const { cluster, backups, places, isUnwatched } = subject;
  const machineIds = lostMachinesOf(subject, loss);
  const servers = [...[...places].flatMap(([id, { server }]) => (machineIds.includes(id) ? server : [])), ...(loss.kind === 'server' ? [loss.name] : [])];
  const isRepositoryLost = (id: string, location: RepositoryLocation): boolean => {
    if (loss.kind === 'repository') return [id, location.url, storageOf(location)].includes(loss.name);
    return location.url.startsWith('/') ? isComputerOf(subject, loss) : servers.includes(sshServerOf(location));
  };
  const siteIds = cluster.standby === undefined ? (cluster.standbys ?? []).map(({ id }) => id) : [cluster.standby.sourceId];
  const sites = siteIds.flatMap((id) => fleet.clusters.get(id) ?? []);
  return {
    machineIds,
    repositoryIds: backups.repositories.flatMap(({ id, location }) => (isRepositoryLost(id, location) ? id : [])),
    holdfast: isUnwatched === true ? 'stops' : fateOfHoldfast(fleet, loss),
    otherSite: sites.find((site) => keepsCurrentCopy(site, lostMachinesOf(site, loss)))?.cluster.name,
  };
};

const keepsCurrentCopy = ({ cluster, readings }: PlacedCluster, lostIds: readonly string[]): boolean => {
  const isCurrent = (id: string): boolean => readings.some(({ nodeId, standby }) => nodeId === id && standby?.isCurrent === true);
  return cluster.nodes.some(({ id }) => !lostIds.includes(id) && (cluster.standby === undefined || (cluster.status === 'running' && isCurrent(id))));
};

/** Empty unless it is reached over SSH. */
const sshServerOf = ({ url }: RepositoryLocation): string => /^ssh:\/\/(?:[^@/]*@)?(?:\[([^\]]+)\]|([^:/]+))/.exec(url)?.slice(1).join('') ?? '';

const bucketOf = ({ url }: RepositoryLocation): string => url.split('/').slice(2, 3).join();

/** `s3://BUCKET` also names a bucket outside AWS, unless several services have one of that name: those do not fail together. */
const withEndpoint = ({ clusters }: Fleet, name: string): string => {
  const locations = [...clusters.values()].flatMap(({ backups }) => backups.repositories.map(({ location }) => location));
  const [only = name, ...others] = new Set(locations.filter((each) => each.kind === 's3' && `s3://${bucketOf(each)}` === name).map(storageOf));
  return others.length === 0 ? only : name;
};

/** What repositories share that fail together: a bucket, a server or a folder. */
const storageOf = (location: RepositoryLocation): string => {
  const { kind, url, endpoint } = location;
  if (url.startsWith('ssh://')) return `ssh://${sshServerOf(location)}`;
  if (kind !== 's3') return url;
  const bucket = bucketOf(location);
  return endpoint === undefined ? `s3://${bucket}` : `${endpoint.replace(/\/$/, '')}/${bucket}`;
};

// Reads what forecasts need of many clusters, with a few queries for all of them.
import {
  BACKUPS_FOLD,
  BACKUPS_STREAM_PREFIX,
  backupsStream,
  CLUSTER_FOLD,
  CLUSTER_STREAM_PREFIX,
  isAtFailoverLimit,
  NO_BACKUPS,
  projectOfCluster,
  type ControlPlaneMember,
  type ExistingCluster,
  type Fleet,
  type PlacedCluster,
} from '@holdfast/domain';
import { specOf } from '@holdfast/engines/specs';
import pLimit from 'p-limit';
import type { ApiDependencies } from '../api-dependencies.js';
import { MachinePlaces } from './machine-places.js';

type Ports = Pick<ApiDependencies, 'store' | 'readModels' | 'backups'>;

/** Leaves the database's other connections to other requests. */
const READS_AT_ONCE = 4;

/** A deleted cluster never comes back in its stream, and each clone or rehearsal leaves one. Reading them again would crowd out the others' states. */
const deletedStreams = new WeakMap<object, Set<string>>();

const livingClusters = async (store: Ports['store']): Promise<ExistingCluster[]> => {
  const deleted = deletedStreams.get(store) ?? new Set<string>();
  deletedStreams.set(store, deleted);
  const states = await store.readStates(CLUSTER_STREAM_PREFIX, CLUSTER_FOLD, (stream) => !deleted.has(stream));
  for (const [stream, { status }] of states) if (status === 'deleted') deleted.add(stream);
  return [...states.values()].filter((state): state is ExistingCluster => state.status === 'running' || state.status === 'stopped');
};

/** @param project undefined for all */
export const readFleet = async (ports: Ports, members: readonly ControlPlaneMember[], project: string | undefined): Promise<Fleet> => {
  const { store, readModels } = ports;
  const [all, now] = await Promise.all([livingClusters(store), store.now()]);
  const clusters = all.filter((cluster) => (project ?? projectOfCluster(cluster)) === projectOfCluster(cluster));
  const ids = clusters.map(({ id }) => id);
  const streams = new Set(ids.map(backupsStream));
  const [places, readingsOf, backupsOf] = await Promise.all([
    MachinePlaces.read(store, clusters),
    readModels.readingsOfAll(ids),
    store.readStates(BACKUPS_STREAM_PREFIX, BACKUPS_FOLD, (stream) => streams.has(stream)),
  ]);
  const placed = async (cluster: ExistingCluster): Promise<[string, PlacedCluster]> => {
    const backups = backupsOf.get(backupsStream(cluster.id)) ?? NO_BACKUPS;
    const { nodes: readings = [], lostAt } = { ...readingsOf.get(cluster.id) };
    const reading = backups.backups.length === 0 ? {} : await ports.backups.readings.read(cluster.id);
    const limits = { isUnwatched: lostAt !== undefined && cluster.status === 'running', isAtFailoverLimit: await isAtFailoverLimit(store, cluster) };
    return [cluster.id, { spec: specOf(cluster.engine), cluster, readings, backups, reading, now, places: places.ofCluster(cluster), ...limits }];
  };
  const byName = clusters.toSorted((one, other) => one.name.localeCompare(other.name));
  const shown = new Map(await pLimit(READS_AT_ONCE).map(byName, placed));
  return {
    clusters: shown,
    members: members.map((member) => ({ ...places.ofMember(member, shown), isLeader: member.isLeader, isHealthy: member.problem === undefined })),
  };
};

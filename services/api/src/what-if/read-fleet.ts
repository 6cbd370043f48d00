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

/** @param project undefined for all */
export const readFleet = async (ports: Ports, members: readonly ControlPlaneMember[], project: string | undefined): Promise<Fleet> => {
  const { store, readModels } = ports;
  const [states, backupsOf, now] = await Promise.all([
    store.readStates(CLUSTER_STREAM_PREFIX, CLUSTER_FOLD),
    store.readStates(BACKUPS_STREAM_PREFIX, BACKUPS_FOLD),
    store.now(),
  ]);
  const clusters = [...states.values()].filter(
    (state): state is ExistingCluster =>
      (state.status === 'running' || state.status === 'stopped') && (project ?? projectOfCluster(state)) === projectOfCluster(state),
  );
  const [places, readingsOf] = await Promise.all([MachinePlaces.read(store, clusters), readModels.readingsOfAll(clusters.map(({ id }) => id))]);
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

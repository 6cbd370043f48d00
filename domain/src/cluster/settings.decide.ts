import { isCloudProvider } from '../catalogue/providers.js';
import { labelFaults, showLabels } from '../host/host-place.js';
import { accept, refuse, type Decision } from '../kernel/decision.js';
import { refuseDiskLimit } from '../resize/automatic-growth.js';
import { alternativeNamesFault } from './certificates.js';
import type { ClusterEvent } from './cluster.events.js';
import type { ClusterSettings } from './cluster.shape.js';
import { findNode, type Cluster, type ExistingCluster, type Maintenance } from './cluster.state.js';
import { byTopology, hasManagedFailover, hasShardOnEachNode, isSingleNode, topologyOf } from './topology.js';

/** Omitted settings are unchanged. */
export type SettingsChange = { readonly [K in keyof ClusterSettings]?: ClusterSettings[K] | undefined };

/** Limited because failovers are counted among the recent operations that the cluster's state keeps. */
export const FAILOVERS_PER_HOUR_MAX = 10;

/** The default: longer than a machine takes to restart. */
export const REPLACE_AFTER_MS = 30 * 60_000;

/** Undefined in the modes in which no node is replaced automatically. */
export const replaceAfterMsOf = ({ engine, mode, provider, replaceAfterMs = REPLACE_AFTER_MS }: ExistingCluster): number | undefined => {
  const hasCopies = !isSingleNode({ mode }) && !hasShardOnEachNode({ engine, mode });
  const isReplaced = byTopology({ engine, mode }, { 'primary-replica': isCloudProvider(provider), group: true, slots: true, peers: true });
  return hasCopies && isReplaced ? replaceAfterMs : undefined;
};

/** The default: twice as long as a PostgreSQL replica waits before it cancels the queries in its way. */
export const MAX_LAG_MS = 60_000;
/** Nodes are probed once a second. */
export const MAX_LAG_RANGE_MS = { min: 1_000, max: 7 * 24 * 60 * 60_000 } as const;

/** Undefined for a single node, and where nodes have no lag. */
export const maxLagMsOf = ({ engine, mode, maxLagMs = MAX_LAG_MS }: ExistingCluster): number | undefined =>
  isSingleNode({ mode }) || topologyOf({ engine, mode }).lagUnit === undefined ? undefined : maxLagMs;

const MONTH_MS = 30 * 24 * 60 * 60_000;

/** Changes the settings that are named. Takes no lock: settings change no server at once. @param now needed to change the support level again */
export const decideSettings = (cluster: Cluster, settings: SettingsChange, now?: Date): Decision<ClusterEvent> => {
  if (cluster.status === 'absent') return refuse('not-found', 'unknown-cluster', 'There is no such cluster.');
  if (cluster.status === 'deleted') return refuse('conflict', 'cluster-deleted', `Cluster ${cluster.name} is deleted.`);
  const changes = Object.fromEntries(Object.entries(settings).filter(([name, value]) => value !== undefined && differs(cluster, name as keyof ClusterSettings, settings))) as Partial<ClusterSettings>;
  const { autoFailover, maxLossBytes, failoversPerHour } = settings;
  if ((autoFailover ?? maxLossBytes ?? failoversPerHour) !== undefined && !hasManagedFailover(cluster)) {
    if (cluster.standby !== undefined) return refuse('conflict', 'no-failover-here', `Cluster ${cluster.name} is a standby, and has no failover.`);
    return refuse('conflict', 'no-failover-here', `Cluster ${cluster.name} is ${cluster.mode}: ${isSingleNode(cluster) ? 'it has no replica that could take over' : 'its servers handle failover themselves'}.`);
  }
  if (settings.replaceAfterMs !== undefined && replaceAfterMsOf(cluster) === undefined) {
    if (topologyOf(cluster).copies === 'per-object')
      return refuse('conflict', 'no-replacement-here', `Cluster ${cluster.name} keeps no copies from which a node could be replaced.`);
    return refuse('conflict', 'no-replacement-here', `Cluster ${cluster.name} is ${cluster.mode}; only nodes of groups and shards, and cloud replicas, are replaced.`);
  }
  if (settings.maxLagMs !== undefined && maxLagMsOf(cluster) === undefined) {
    if (topologyOf(cluster).lagUnit === undefined)
      return refuse('conflict', 'no-replicas-here', `Holdfast does not route the clients of ${cluster.name}, so it has no lag limit.`);
    return refuse('conflict', 'no-replicas-here', `Cluster ${cluster.name} is a single node: it has no replica that could lag.`);
  }
  if (changes.terminationProtection === true && cluster.busyWith?.kind === 'delete-cluster') {
    return refuse('conflict', 'cluster-busy', `Cluster ${cluster.name} is being deleted.`, { operationId: cluster.busyWith.operationId });
  }
  const unfitLimit = refuseDiskLimit(cluster, changes.diskLimitBytes);
  if (unfitLimit !== undefined) return { accepted: false, refusal: unfitLimit };
  const levelChanged = changes.supportLevel && cluster.settingsChanged?.supportLevel;
  if (levelChanged && !(Number(now) >= Date.parse(levelChanged.at) + MONTH_MS)) {
    return refuse('conflict', 'changed-this-month', `The support level can be changed once a month, next at ${new Date(Date.parse(levelChanged.at) + MONTH_MS).toISOString()}.`);
  }
  const fault = alternativeNamesFault(settings.alternativeNames ?? []) ?? labelFaults('labels', settings.labels ?? {})[0];
  if (fault !== undefined) return refuse('invalid', fault.code, fault.detail, { errors: [fault] });
  return Object.keys(changes).length === 0 ? accept() : accept<ClusterEvent>({ type: 'SettingsChanged', data: { clusterId: cluster.id, ...changes } });
};

/** Labels have no order: the event store may return them in another. */
const differs = (cluster: ExistingCluster, name: keyof ClusterSettings, settings: SettingsChange): boolean =>
  name === 'labels'
    ? showLabels({ ...cluster.labels }) !== showLabels({ ...settings.labels })
    : JSON.stringify(cluster[name] ?? []) !== JSON.stringify(settings[name]);

/** Longer maintenance must be renewed, so that a cluster is not left without automatic recovery by mistake. */
export const MAINTENANCE_MS_MAX = 7 * 24 * 60 * 60_000;

export interface MaintenanceOrder {
  /** Id or name of a node; absent: the whole cluster. */
  readonly node?: string | undefined;
  /** Duration from now. 0 ends maintenance. */
  readonly forMs: number;
}

/** Starts or ends maintenance of a cluster or node. Takes no lock, since no server is changed. */
export const decideMaintenance = (cluster: Cluster, { node: idOrName, forMs }: MaintenanceOrder, now: Date): Decision<ClusterEvent> => {
  if (cluster.status === 'absent') return refuse('not-found', 'unknown-cluster', 'There is no such cluster.');
  if (cluster.status === 'deleted') return refuse('conflict', 'cluster-deleted', `Cluster ${cluster.name} is deleted.`);
  const subjectId = idOrName === undefined ? cluster.id : findNode(cluster, idOrName)?.id;
  if (subjectId === undefined) return refuse('not-found', 'unknown-node', `Cluster ${cluster.name} has no node ${idOrName}.`);
  const about = { clusterId: cluster.id, subjectId };
  if (forMs > 0) return accept<ClusterEvent>({ type: 'MaintenanceBegan', data: { ...about, until: new Date(now.getTime() + forMs).toISOString() } });
  return maintenanceOf(cluster, subjectId, now) === undefined ? accept() : accept<ClusterEvent>({ type: 'MaintenanceEnded', data: about });
};

/** Returns the active maintenance mode of the cluster or node with this id, if any. */
export const maintenanceOf = ({ maintenance }: ExistingCluster, subjectId: string, now: Date): Maintenance | undefined => {
  const found = maintenance?.[subjectId];
  return found !== undefined && Date.parse(found.until) > now.getTime() ? found : undefined;
};

// What the report needs of the time before an event. The store keeps snapshots of both folds, so a report reads little more than its period.
import type { ClusterEvent } from '../cluster/cluster.events.js';
import { ABSENT_CLUSTER, CLUSTER_FOLD, OPERATION_OUTCOMES, type Cluster } from '../cluster/cluster.state.js';
import { holderOf, standbyHolderOf } from '../cluster/endpoint-roles.js';
import type { DrillCompleted } from '../drill/drill.state.js';
import { watchedNodes, type HealthEvent } from '../health/node-health.js';
import type { RecordedFact } from '../kernel/fact.js';
import type { StateFold } from '../ports/event-store.js';
import { obstacleOf, type Fault } from './obstacle.js';
import { referenceTo, type EventReference } from './outage.js';
import { pausingOperationOf, type PausingOperation } from './step-outages.js';

export type Measurement = DrillCompleted['data'] & { readonly operationId: string; readonly event: EventReference };

export interface Past {
  readonly cluster: Cluster;
  readonly deployedMs?: number;
  readonly deletedMs?: number;
  /** Since when the watcher has checked each node or machine without a break, by its id. */
  readonly watchedSinceMs: Readonly<Record<string, number>>;
  /** The event since which clients cannot write even if no node has a fault. */
  readonly blockedBy?: EventReference | undefined;
  /** Of the operations that have not ended. */
  readonly pausing: readonly PausingOperation[];
  readonly measurements: readonly Measurement[];
}

/** The state holds the cluster's, so its shape rises with that too. */
const OWN_SHAPE = 1;

export const PAST_FOLD: StateFold<Past> = {
  name: 'availability',
  shape: CLUSTER_FOLD.shape + OWN_SHAPE,
  initial: { cluster: ABSENT_CLUSTER, watchedSinceMs: {}, pausing: [], measurements: [] },
  evolve: (before, fact) => {
    const cluster = CLUSTER_FOLD.evolve(before.cluster, fact);
    const watchedSinceMs = Object.fromEntries(watchedIdsOf(cluster).map((id) => [id, before.watchedSinceMs[id] ?? Date.parse(fact.at)]));
    const cause = causeInRoles(cluster);
    const blockedBy = cause === undefined ? undefined : cause === causeInRoles(before.cluster) ? before.blockedBy : referenceTo(fact);
    return withEvent({ ...before, cluster, watchedSinceMs, blockedBy }, fact);
  },
};

const causeInRoles = (cluster: Cluster): string | undefined => obstacleOf(cluster, () => undefined)?.cause;

const watchedIdsOf = (cluster: Cluster): string[] => {
  if (cluster.status === 'absent' || cluster.status === 'stopped') return [];
  const endpointId = standbyHolderOf(cluster)?.id ?? (holderOf(cluster) === undefined ? cluster.endpoint?.machineId : undefined);
  return [watchedNodes(cluster).map(({ id }) => id), endpointId ?? []].flat();
};

const withEvent = (past: Past, fact: RecordedFact): Past => {
  const { type, data } = fact as unknown as ClusterEvent;
  if (type === 'ClusterDeployed') return { ...past, deployedMs: Date.parse(fact.at) };
  if (type === 'ClusterDeleted') return { ...past, deletedMs: Date.parse(fact.at) };
  if (type === 'OperationAccepted') return { ...past, pausing: past.pausing.concat(pausingOperationOf(data) ?? []) };
  if (type === 'DrillCompleted')
    return { ...past, measurements: [...past.measurements, { ...data, operationId: fact.meta.correlationId, event: referenceTo(fact) }] };
  if (!(type in OPERATION_OUTCOMES)) return past;
  const isOfOther = ({ operationId }: { operationId: string }): boolean => operationId !== (data as { operationId: string }).operationId;
  return { ...past, pausing: past.pausing.filter(isOfOther), measurements: past.measurements.filter(isOfOther) };
};

/** By the id of the node or machine. */
export type Faults = Readonly<Record<string, Fault>>;

export const FAULTS_FOLD: StateFold<Faults> = {
  name: 'faults',
  shape: 1,
  initial: {},
  evolve: (faults, fact) => {
    const { type, data } = fact as unknown as HealthEvent;
    const { [data.nodeId]: _, ...others } = faults;
    if (type === 'NodeHealthy') return others;
    return { ...others, [data.nodeId]: { name: data.name, condition: data.condition, since: data.since, event: referenceTo(fact) } };
  },
};

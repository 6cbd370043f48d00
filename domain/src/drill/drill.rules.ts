import type { ClusterShape } from '../cluster/cluster.shape.js';
import type { ExistingCluster } from '../cluster/cluster.state.js';
import { topologyOf } from '../cluster/topology.js';
import { healthWithoutAdvice } from '../health/cluster-health.js';
import type { NodeReading } from '../health/node-reading.js';
import { conflict, type Refusal } from '../kernel/decision.js';
import type { Warning } from '../operation/plan-review.js';
import type { DrillKind } from './drill.state.js';

/** A scheduled drill that is refused with this code keeps waiting in its window. */
export const NOT_HEALTHY = 'cluster-not-healthy';

/** Refuses a drill unless the watcher has seen every node, and finds nothing wrong. Other rules refuse a cluster that is not running. */
export const refuseUnhealthy = (cluster: ExistingCluster, nodes: readonly NodeReading[]): Refusal | undefined => {
  const health = cluster.status === 'running' ? healthWithoutAdvice(cluster, { nodes }) : undefined;
  if (health === undefined || health.state === 'healthy') return undefined;
  const advice = `Run the drill when ./holdfast clusters show ${cluster.name} reports it as healthy.`;
  return conflict(NOT_HEALTHY, `A drill needs a healthy cluster, and the health of ${cluster.name} is ${health.state}. ${health.evidence} ${advice}`);
};

/** Refuses a drill that the cluster's topology rules out, however many nodes it gets. */
export const refuseTopology = (cluster: Pick<ClusterShape, 'name' | 'engine' | 'mode'>, drill: DrillKind): Refusal | undefined =>
  drill === 'restore' || topologyOf(cluster).hasOnePrimary
    ? undefined
    : conflict('no-drill-here', `A ${drill} drill needs a cluster with one primary, and ${cluster.name} is ${cluster.mode}. It can run restore drills.`);

const MEASURED: Readonly<Record<DrillKind, string>> = {
  switchover: 'a switchover paused writes',
  failover: 'writes were unavailable, after the primary was known to be lost,',
  restore: 'a backup was being restored and checked',
};

/** Tells the reader of a plan what the last drill of this kind has measured. Empty before the first. */
export const drillBasis = ({ drills }: Pick<ClusterShape, 'drills'>, drill: DrillKind): Warning[] => {
  const measured = drills?.[drill];
  if (measured === undefined) return [];
  const path = measured.isDirect ? ' Its probe bypassed the endpoint, so clients may wait longer.' : '';
  return [{ basis: `In the drill of ${measured.at.slice(0, 10)}, ${MEASURED[drill]} for ${inSeconds(measured.durationMs)}.${path}` }];
};

export const inSeconds = (ms: number): string => `${(ms / 1000).toFixed(ms < 10_000 ? 2 : 0)} s`;

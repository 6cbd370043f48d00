// What the API, the alerts and the metrics say of a standby.
import type { ClusterShape } from '../cluster/cluster.shape.js';
import { lossOf, type StandbyLoss } from '../standby/standby-health.js';
import type { Replay } from '../standby/standby.shape.js';
import { replayOf } from '../standby/standby.state.js';
import type { ClusterReadings } from './node-health.js';

/** What a forced switch would lose now. */
export interface LossNow {
  readonly state: StandbyLoss['is'];
  readonly since?: string;
  /** How long ago `since` is, or 0. Absent if the loss is unknown. */
  readonly ms?: number;
  readonly detail: string;
}

export interface StandbyStatus extends Replay {
  readonly source: { readonly id: string; readonly name: string };
  readonly isRejoining?: true;
  /** This and `loss` need readings. */
  readonly isStopped?: boolean;
  readonly loss?: LossNow;
}

type Subject = Pick<ClusterShape, 'standby' | 'nodes'> & { readonly status: string };

/** Undefined for a cluster that is no standby. */
export const standbyStatusOf = (cluster: Subject, seen: ClusterReadings | undefined, now: Date): StandbyStatus | undefined => {
  const { standby, status } = cluster;
  if (standby === undefined || status === 'deleted') return undefined;
  const facts = { source: { id: standby.sourceId, name: standby.sourceName }, ...replayOf(standby), ...(standby.former && { isRejoining: true as const }) };
  if (seen === undefined) return facts;
  // The last readings of a cluster that nobody watches would go on saying that it is current.
  const readings = seen.lostAt === undefined && status === 'running' ? seen.nodes : [];
  const isStopped = standby.stopAt !== undefined && readings.some((reading) => reading.standby?.isStopped === true);
  return { ...facts, isStopped, loss: lossNow(standby.sourceName, lossOf(cluster, readings), now) };
};

const lossNow = (source: string, loss: StandbyLoss, now: Date): LossNow => {
  const lose = 'A forced switch would now lose';
  if (loss.is === 'since') {
    const ms = Math.max(0, now.getTime() - Date.parse(loss.since));
    return { state: 'since', since: loss.since, ms, detail: `${lose} every write that ${source} acknowledged after ${loss.since}.` };
  }
  if (loss.is === 'nothing') return { state: 'nothing', ms: 0, detail: `${lose} at most the last seconds of the writes to ${source}.` };
  return { state: 'unknown', detail: `${lose} an unknown number of the writes to ${source}.` };
};

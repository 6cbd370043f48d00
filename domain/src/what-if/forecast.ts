// What one loss would mean for one cluster. See docs/how-to/handle-a-failover.md#foresee-a-failure.
import { byTopology } from '../cluster/topology.js';
import { aftermathOf, type Aftermath, type ClusterNow, type HoldfastFate, type WritesForecast } from './aftermath.js';
import { dataAfter, type DataForecast, type StoredBackups } from './lost-data.js';
import { writesThroughEndpoint } from './lost-endpoint.js';
import { writesOfGroup, writesOfPeers, writesOfShards } from './majorities.js';
import { writesOfOnePrimary } from './one-primary.js';

export interface ForecastSubject extends ClusterNow, StoredBackups {}

/** What a loss takes from one cluster. */
export interface Damage {
  readonly machineIds: readonly string[];
  readonly repositoryIds: readonly string[];
  readonly holdfast: HoldfastFate;
  /** The name of a standby, or of a standby's source, that outlives it. */
  readonly otherSite?: string | undefined;
}

export interface Forecast extends WritesForecast, DataForecast {
  /** Until somebody acts, writes stay stopped, or no backup is taken. */
  readonly needsPerson: boolean;
}

/** The mildest first. */
export const WRITES_FORECASTS = ['none', 'continue', 'pause', 'depends', 'stop'] as const satisfies readonly WritesForecast['writes'][];

export const forecastOf = (subject: ForecastSubject, { machineIds, repositoryIds, holdfast, otherSite }: Damage): Forecast => {
  const aftermath = aftermathOf(subject, machineIds, holdfast);
  const [writes, data] = [writesOf(aftermath), dataAfter(aftermath, subject, repositoryIds, otherSite)];
  const endsBackups = subject.backups.repositories.some(({ id, isRetired }) => repositoryIds.includes(id) && isRetired !== true);
  const { busyWith, name } = subject.cluster;
  const sentences = [
    writes.detail,
    writes.writes === 'pause' && busyWith !== undefined && `${busyWith.kind} is running, and may have to make way first.`,
    data.detail,
    endsBackups && 'Backups to the lost repository fail until another is configured.',
    holdfast === 'stops' && writes.writes !== 'stop' && 'Until Holdfast is back, nothing fails over, and no backup is taken.',
  ];
  const advice = writes.advice ?? (data.dataLoss === 'backups' ? `Copy them elsewhere: ./holdfast backups configure-second ${name} KIND URL` : undefined);
  const needsPerson = writes.writes === 'stop' || endsBackups || holdfast === 'stops';
  return { ...writes, ...data, needsPerson, detail: sentences.filter(Boolean).join(' '), ...(advice !== undefined && { advice }) };
};

export const endsService = ({ writes, changesAddress }: Forecast): boolean => writes === 'stop' || changesAddress === true;

/** Whether the loss would end the cluster's service, or leave it without a copy of its data or without backups. */
export const isUnsurvived = (forecast: Forecast): boolean => endsService(forecast) || !['nothing', 'recent-writes'].includes(forecast.dataLoss);

const writesOf = (aftermath: Aftermath): WritesForecast => {
  const { cluster } = aftermath;
  if (cluster.status !== 'running') return { writes: 'none', detail: `It is ${cluster.status}.` };
  if (cluster.standby !== undefined) return { writes: 'none', detail: `It is a standby of ${cluster.standby.sourceName}.` };
  const rule = byTopology(cluster, { 'primary-replica': writesOfOnePrimary, group: writesOfGroup, slots: writesOfShards, peers: writesOfPeers });
  const ofNodes = rule(aftermath);
  return ofNodes.writes === 'stop' ? ofNodes : together(ofNodes, writesThroughEndpoint(aftermath));
};

/** Both pauses run at the same time. */
const together = (one: WritesForecast, other: WritesForecast): WritesForecast => {
  const worse = WRITES_FORECASTS.indexOf(other.writes) > WRITES_FORECASTS.indexOf(one.writes) ? other : one;
  if (worse.writes === 'stop' || worse.pauseMs === undefined) return worse;
  const pauseMs = Math.max(one.pauseMs ?? 0, other.pauseMs ?? 0);
  const sentences = new Set([one, other].flatMap(({ detail }) => detail.split(/(?<=\.) /)));
  return { ...worse, pauseMs, detail: [...sentences].join(' ').trim() };
};

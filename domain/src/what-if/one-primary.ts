// Whether a cluster with one primary would go on taking writes.
import type { ClusterNode } from '../cluster/cluster.shape.js';
import { confirmsCommits } from '../cluster/sync-policy.js';
import { hasManagedFailover } from '../cluster/topology.js';
import { needsPowerOff } from '../health/cloud-health.js';
import { failoverTrigger, whyNoFailover } from '../health/cluster-health.js';
import { lostBeforePrimary } from '../health/endpoint-health.js';
import type { NodeReading } from '../health/node-reading.js';
import { SLOW_ANSWER_MS, whyNoSuccessor } from '../health/succession.js';
import { waitsForAdmission } from '../health/sync-quorum.js';
import { adviceForCopies, askedReplicas, byHoldfast, CONTINUES, isLost, stops, survivors, type Aftermath, type WritesForecast } from './aftermath.js';

/** Until the last lease has ended, as a failover waits for it. */
const LEASE_END_MS = 2_600;
const POWER_OFF_CALL_MS = 15_000;
const ADMISSION_MS = 5_000;

export const writesOfOnePrimary = (aftermath: Aftermath): WritesForecast => {
  const { cluster, readings } = aftermath;
  const primary = cluster.nodes.find(({ role }) => role === 'primary');
  const lost = readings.find(({ nodeId, condition }) => nodeId === primary?.id && condition === 'unreachable');
  if (primary !== undefined && lost !== undefined) return withoutPrimary(aftermath, primary, lost);
  if (!hasManagedFailover(cluster) || !confirmsCommits(cluster)) return CONTINUES;
  if (survivors(aftermath).every(({ role }) => role !== 'replica')) {
    const release = `./holdfast clusters set-replication ${cluster.name} --to async`;
    return stops(`Commits wait, since no replica is left to acknowledge them. To go on without one: ${release}`, adviceForCopies(aftermath));
  }
  if (!waitsForAdmission(cluster, readings)) return CONTINUES;
  const cause = 'Commits wait for a replica that may not acknowledge them yet.';
  return byHoldfast(aftermath, { writes: 'pause', pauseMs: ADMISSION_MS, detail: `${cause} Holdfast admits it.` }, cause);
};

const withoutPrimary = (aftermath: Aftermath, primary: ClusterNode, lost: NodeReading): WritesForecast => {
  const { spec, cluster, readings, now, isAtFailoverLimit } = aftermath;
  const cause = `The primary ${primary.name} is lost.`;
  const show = `See: ./holdfast clusters show ${cluster.name}`;
  const successors = survivors(aftermath).filter(({ role, differs }) => role === 'replica' && differs === undefined);
  const objection = whyNoFailover(spec, cluster, readings, now) ?? refusalOfFailover(aftermath, primary);
  if (objection !== undefined) return stops(`${cause} ${objection}`, successors.length < 2 ? adviceForCopies(aftermath) : show);
  if (isAtFailoverLimit === true) return stops(`${cause} The limit of ${cluster.failoversPerHour} automatic failovers in an hour is reached.`, show);
  const fencingMs = fencingMsOf(aftermath, lost);
  if (fencingMs === undefined) {
    const byHand = `Switch it off, and run ./holdfast clusters fail-over ${cluster.name} --primary-is-off.`;
    return stops(`${cause} No lease would stop it, so it may still serve. ${byHand}`, `Run: ./holdfast clusters replace-endpoint ${cluster.name}`);
  }
  const pauseMs = failoverTrigger(cluster, readings).afterMs + fencingMs + searchMsOf(aftermath) + takeoverMsOf(aftermath);
  return byHoldfast(aftermath, { writes: 'pause', pauseMs, detail: `${cause} A replica takes over.` }, cause);
};

/** A drill measures what follows the detection and the fencing, unless its probe bypassed the endpoint. */
const takeoverMsOf = ({ spec, cluster }: Aftermath): number => {
  const measured = cluster.drills?.failover;
  return measured === undefined || measured.isDirect ? spec.traits.switchoverPauseMs : measured.durationMs;
};

/** What the failover's own check would say, once the watcher has started it. */
const refusalOfFailover = (aftermath: Aftermath, primary: ClusterNode): string | undefined => {
  const { cluster } = aftermath;
  const asked = askedReplicas(cluster);
  const silent = asked.filter((node) => isLost(aftermath, node));
  const fit = asked.length - silent.length;
  return whyNoSuccessor(cluster, primary, { answering: fit, fit, silent }, false)?.detail;
};

/** The failover waits for a silent replica, unless its machine was lost before the primary. */
const searchMsOf = ({ cluster, readings }: Aftermath): number => {
  const awaited = cluster.nodes.filter(
    ({ id, role, status }) => role === 'replica' && status === 'active' && !lostBeforePrimary(cluster, readings).includes(id),
  );
  const isSilent = ({ nodeId, condition, isDown }: NodeReading): boolean =>
    condition === 'unreachable' && isDown !== true && awaited.some(({ id }) => id === nodeId);
  return readings.some(isSilent) ? SLOW_ANSWER_MS : 0;
};

/** Returns undefined if only a person could make sure that the primary is off. */
const fencingMsOf = ({ cluster }: Aftermath, { isDown, isQuiet, isSilent }: NodeReading): number | undefined => {
  if (isDown === true) return 0;
  if (isQuiet === true) return LEASE_END_MS;
  return needsPowerOff(cluster.provider, isSilent) ? POWER_OFF_CALL_MS : undefined;
};

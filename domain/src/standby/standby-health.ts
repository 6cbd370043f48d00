// What a standby would lose now, and when it needs a repair.
import type { ClusterNode, ClusterShape } from '../cluster/cluster.shape.js';
import { unfinishedRotationId } from '../cluster/internal-passwords.js';
import type { NodeFinding, NodeReading } from '../health/node-reading.js';
import type { SourceLink } from '../ports/standby.js';
import type { Standby } from './standby.shape.js';

/** Combines the usual check of a replica with that of its link. A delayed or stopped node is healthy. */
export const judgeStandbyNode = ({ name }: ClusterNode, { sourceName }: Standby, found: NodeFinding, seen: SourceLink | undefined): NodeFinding => {
  if (found.condition === 'wrong-role') return { ...found, evidence: `${name}: it accepts writes, although ${sourceName} has taken them over.` };
  if (seen === undefined || !['healthy', 'replication-broken'].includes(found.condition)) return found;
  if (seen.link !== 'broken') return { ...found, condition: 'healthy', evidence: '' };
  const cause = seen.problem === undefined ? '' : ` Cause: ${seen.problem}.`;
  return { ...found, condition: 'replication-broken', evidence: `${name}: it receives no changes from ${sourceName}, and serves stale data.${cause}` };
};

/** What a forced switch would lose: `nothing` beyond the last seconds, the writes `since` a time, or an `unknown` amount. */
export type StandbyLoss = { readonly is: 'nothing' | 'unknown' } | { readonly is: 'since'; readonly since: string };

/** By the best node that answers, since that one would take over. */
export const lossOf = ({ standby, nodes }: Pick<ClusterShape, 'standby' | 'nodes'>, readings: readonly NodeReading[]): StandbyLoss => {
  const ids = standby?.stoppedIds ?? nodes.map(({ id }) => id);
  const seen = readings.filter(({ nodeId, condition }) => condition !== 'unreachable' && ids.includes(nodeId));
  if (standby?.stopAt === undefined && seen.some((reading) => reading.standby?.isCurrent === true)) return { is: 'nothing' };
  const since =
    seen
      .flatMap((reading) => reading.standby?.hasAllUntil ?? [])
      .sort()
      .at(-1) ?? standby?.former?.until;
  if (since === undefined) return { is: 'unknown' };
  return { is: 'since', since: standby?.stopAt !== undefined && standby.stopAt < since ? standby.stopAt : since };
};

/** Whether the node has received every commit before the stop. False without a stop. */
export const hasReachedStop = ({ standby }: Pick<ClusterShape, 'standby'>, reading: NodeReading): boolean => {
  const [{ stopAt }, { isStopped, isCurrent, hasAllUntil = '' }] = [{ ...standby }, { ...reading.standby }];
  return stopAt !== undefined && ((isStopped ?? isCurrent) === true || hasAllUntil >= stopAt);
};

/** A link that breaks for a moment connects again by itself, and so does a server that has crashed. */
const BROKEN_MS = 5_000;
const DOWN_MS = 30_000;

/** Whether a server of a standby takes writes, as a former primary does when its site returns. */
export const isUnfenced = ({ standby }: Pick<ClusterShape, 'standby'>, readings: readonly NodeReading[]): boolean =>
  standby !== undefined && readings.some(({ condition }) => condition === 'wrong-role');

export const needsStandbyRepair = (cluster: ClusterShape, readings: readonly NodeReading[], now: Date): boolean => {
  const { standby, nodes } = cluster;
  if (standby === undefined) return false;
  const seen = nodes.flatMap((node) => readings.filter(({ nodeId }) => nodeId === node.id).map((reading) => ({ ...reading, node })));
  const lasted = ({ since }: NodeReading): number => now.getTime() - Date.parse(since);
  // A former primary without its lease refuses no connection, although its machine answers.
  const inReach = seen.filter(
    ({ condition, isDown, isSilent, node }) => condition !== 'unreachable' || isDown === true || (node.status === 'fenced' && isSilent === false),
  );
  const isFirstLost = seen.some((each) => each.node.role === 'primary' && !inReach.includes(each) && lasted(each) >= BROKEN_MS);
  if (isUnfenced(cluster, seen) || (isFirstLost && inReach.some(({ condition, node }) => condition !== 'unreachable' && node.status === 'active'))) return true;
  return inReach.some((each) => {
    const { sourceVersion } = { ...each.standby };
    if (sourceVersion === undefined) return false;
    const patienceMs = { 'replication-broken': BROKEN_MS, unreachable: DOWN_MS }[each.condition as string] ?? Infinity;
    // A stopped standby takes nothing from its source but the log before the stop.
    if (standby.stopAt !== undefined) return lasted(each) >= patienceMs;
    const isOutdated = sourceVersion !== standby.followed || unfinishedRotationId(cluster) !== undefined;
    return isOutdated || each.node.status === 'fenced' || lasted(each) >= patienceMs;
  });
};

export const adviceForStandby = ({ name }: ClusterShape, { sourceName }: Standby): string =>
  `It is repaired automatically while ${sourceName} serves. To repair it now: ./holdfast clusters repair ${name}. ` +
  `If the site of ${sourceName} is lost: ./holdfast standbys switch ${name} --force`;

/** To be appended to the advice for a cluster in which no node can take over. Empty if it has no standby. */
export const adviceForLostSite = ({ name, standbys = [] }: ClusterShape): string => {
  const [first, second] = standbys;
  if (first === undefined) return '';
  return second === undefined
    ? ` If its site is lost, its standby can take over: ./holdfast standbys switch ${first.name} --force`
    : ` If its site is lost, a standby can take over: choose one from ./holdfast standbys list ${name}, and run ./holdfast standbys switch NAME --force`;
};

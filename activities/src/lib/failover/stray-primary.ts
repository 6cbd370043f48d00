// A failover chooses a replica that is already promoted, since clients may have written there.
// But one that was promoted while the primary still served, as by a paused worker, lacks the writes since.
import { primaryOf, type NodeCondition, type NodeReading } from '@holdfast/domain';
import type { FailoverAllowances } from '@holdfast/workflows/contracts';
import { ConditionNotMet } from '../calls/failures.js';
import type { OpenCluster } from '../cluster/cluster-access.js';
import type { Answering } from '../nodes/answering.js';

type Rule = (open: OpenCluster, readings: readonly NodeReading[], fit: readonly Answering[], allowed: FailoverAllowances) => ConditionNotMet | undefined;

/** Refuses a replica that was seen as a primary before the recorded primary was seen in one of the conditions. */
const promotedBefore =
  (conditions: readonly NodeCondition[]): Rule =>
  ({ cluster }, readings, fit, { dataLoss }) => {
    const primary = primaryOf(cluster);
    const lost = readings.find(({ nodeId }) => nodeId === primary?.id);
    if (dataLoss || primary?.status !== 'active' || lost === undefined || !conditions.includes(lost.condition)) return undefined;
    const earlier = readings.filter(({ condition, since }) => condition === 'wrong-role' && Date.parse(since) < Date.parse(lost.since));
    const name = fit.find(({ node, health }) => health.role === 'primary' && earlier.some(({ nodeId }) => nodeId === node.machine.id))?.node.name;
    if (name === undefined) return undefined;
    const sentence =
      `${name} was promoted before ${primary.name} was lost, and may lack the writes since. Bring ${primary.name} back, or fail over with --allow-data-loss. ` +
      `For another replica to take over, first stop the server of ${name}.`;
    return new ConditionNotMet('data-at-risk', sentence, name, true);
  };

export const strayBesideSilent: Rule = promotedBefore(['unreachable', 'not-serving']);

/** Holds only before the fence. If the primary replicates from the promoted node, that was a switchover which was not recorded. */
export const strayBesideReadOnly: Rule = (open, readings, fit, allowed) => {
  const isFollowed = ({ health }: Answering): boolean => health.replicas.some(({ name, streaming }) => streaming && name === primaryOf(open.cluster)?.name);
  return promotedBefore(['wrong-role', 'closed'])(
    open,
    readings,
    fit.filter((each) => !isFollowed(each)),
    allowed,
  );
};

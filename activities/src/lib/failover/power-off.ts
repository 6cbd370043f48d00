// The fence for a primary that neither its machine nor a lease can stop. See docs/explanation/failover.md.
import { CloudRefused, CloudUnavailable, replicasOf, type NodeReading, type Told } from '@holdfast/domain';
import type { FailoverAllowances, StepContext } from '@holdfast/workflows/contracts';
import { answeringOf } from '../nodes/answering.js';
import { memberOf, nodesInReach, type ClusterAccess, type OpenCluster } from '../cluster/cluster-access.js';
import { ConditionNotMet, problemOf, toApplicationFailure } from '../calls/failures.js';
import { endGrants, mayStillServe, recordedLeases } from './leases.js';
import { chooseSuccessor, recordingRefusal } from './successors.js';

const activeReplicaIds = ({ cluster }: OpenCluster): string[] => replicasOf(cluster).flatMap(({ id, status }) => (status === 'active' ? [id] : []));

/** Whether the provider can cut the power, the primary's machine does not answer, and it has no leases or a grantor does not answer either. */
export const isOnlyFence = async (open: OpenCluster, primaryId: string): Promise<boolean> => {
  if (open.provider.powerOff === undefined) return false;
  const { isLeased, grantorIds = [] } = recordedLeases(open, primaryId);
  // The endpoint's own machine is replaced before a failover, which ends the leases.
  if (isLeased && open.cluster.nodes.every(({ id }) => !grantorIds.includes(id))) return false;
  const inReach = await nodesInReach(open, [primaryId, ...grantorIds]);
  return inReach.every(({ machine }) => machine.id !== primaryId) && (!isLeased || inReach.length < grantorIds.length);
};

/** Whether the watcher and every reachable replica have lost the primary. The replicas use another network than Holdfast. */
export const isLostToAll = async (clusters: ClusterAccess, context: StepContext, open: OpenCluster): Promise<boolean> => {
  const witnesses = await answeringOf(open, activeReplicaIds(open), await clusters.credentials(context));
  return witnesses.length > 0 && witnesses.every(({ health }) => !health.streaming) && clusters.isPrimaryUnreachable(open.cluster);
};

/** Returns once the primary was seen off. Leaves it alone unless a replica can take over. */
export const powerOffPrimary = async (
  clusters: ClusterAccess,
  context: StepContext,
  open: OpenCluster,
  { primaryId, allowed, readings }: { readonly primaryId: string; readonly allowed: FailoverAllowances; readonly readings: readonly NodeReading[] },
): Promise<void> => {
  const { name } = memberOf(open.cluster, primaryId);
  const [search, credentials] = [{ primaryId, replicaIds: activeReplicaIds(open), allowed }, await clusters.credentials(context)];
  const { successor } = await recordingRefusal(clusters, context, { readings }, () => chooseSuccessor(open, readings, search, credentials));
  if (open.provider.powerOff === undefined || !(await isLostToAll(clusters, context, open))) throw mayStillServe(name);
  // The remaining one of two grantors would let the primary serve again when it is started.
  const { grantorIds = [] } = recordedLeases(open, primaryId);
  for (const { machine } of await nodesInReach(open, grantorIds)) await endGrants(open, primaryId, machine.id);
  // The cloud takes no fencing token, so these come as late as possible.
  await successor.machine.assertFencingToken();
  await clusters.ledger.held(context);
  try {
    await open.provider.powerOff(primaryId);
  } catch (error) {
    if (!(error instanceof CloudUnavailable || error instanceof CloudRefused)) throw error;
    // Final: retries would keep the lock from an operator who knows more.
    const sentence = `${name} was not seen off. ${error.message} If you know that it is off, fail over with --primary-is-off.`;
    throw new ConditionNotMet(String(toApplicationFailure(error).type), sentence, name, true);
  }
};

/** Undoes `powerOffPrimary`. A failure gives only a notice, since the next failover needs the lock. */
export const powerOnPrimary = async ({ ledger }: ClusterAccess, context: StepContext, open: OpenCluster, primaryId: string): Promise<Told> => {
  await ledger.held(context);
  const problem = await problemOf(async () => open.provider.powerOn?.(primaryId));
  const { name } = memberOf(open.cluster, primaryId);
  const advice = `Unless a replica has taken over, start it: ./holdfast clusters repair ${open.cluster.name}`;
  return problem === undefined ? undefined : { notice: `${name} may be powered off. ${problem} ${advice}` };
};

// The fence for a primary that neither its machine nor a lease can stop. See docs/explanation/failover.md.
import { CloudRefused, CloudUnavailable, grantorIdOf, replicasOf, type NodeReading, type Told } from '@holdfast/domain';
import type { FailoverAllowances, StepContext } from '@holdfast/workflows/contracts';
import { answeringOf } from '../nodes/answering.js';
import { memberOf, nodesInReach, type ClusterAccess, type OpenCluster } from '../cluster/cluster-access.js';
import { ConditionNotMet, problemOf, toApplicationFailure } from '../calls/failures.js';
import { isLeased, mayStillServe } from './leases.js';
import { chooseSuccessor, recordingRefusal } from './successors.js';

const activeReplicaIds = ({ cluster }: OpenCluster): string[] => replicasOf(cluster).flatMap(({ id, status }) => (status === 'active' ? [id] : []));

/** Whether the provider can cut the power, and neither the primary's machine nor its grantor answers. */
export const isOnlyFence = async (open: OpenCluster, primaryId: string): Promise<boolean> => {
  if (open.provider.powerOff === undefined) return false;
  const grantorId = isLeased(open, primaryId) ? grantorIdOf(open.cluster) : undefined;
  // The endpoint's own machine is replaced before a failover, which ends the leases.
  if (grantorId !== undefined && open.cluster.nodes.every(({ id }) => id !== grantorId)) return false;
  return (await nodesInReach(open, grantorId === undefined ? [primaryId] : [primaryId, grantorId])).length === 0;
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

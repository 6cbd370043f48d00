import { confirmsCommits, distrustExclusions, findNode, isAddedByOperation, isSingleNode, servingPrimaryOf, syncPolicyOf } from '@holdfast/domain';
import type { EngineNode, SyncPolicy } from '@holdfast/domain';
import type { StepContext } from '@holdfast/workflows/contracts';
import { claimedNode, engineNode, isGone, memberOf, type ClusterAccess, type OpenCluster } from '../cluster/cluster-access.js';
import { replicated } from '../cluster/engine-drivers.js';
import { ConditionNotMet } from '../calls/failures.js';
import { whilePrimaryLives } from '../failover/lost-node.js';
import { forAll } from '../calls/poll.js';

/** To be called before a fenced or new node is made a replica: it confirms commits as soon as it connects, and a failover must know that. */
export const announceReturn = async (clusters: ClusterAccess, context: StepContext, open: OpenCluster, nodeId: string, primary: EngineNode): Promise<void> => {
  const [{ cluster }, engine] = [open, replicated(open)];
  const { status, returning } = memberOf(cluster, nodeId);
  const isAdded = isAddedByOperation(cluster, memberOf(cluster, nodeId));
  // Engines with `setConfirming` have no list of confirming replicas that could leave a new one out.
  const isNew = status === 'configured' && engine.setConfirming !== undefined && isAdded && !isSingleNode(cluster) && confirmsCommits(cluster);
  if (cluster.replication !== 'sync' || (status !== 'fenced' && !isNew) || returning === true) return;
  // If the primary is lost already, the fact would only hold up the failover.
  const health = await engine.health(primary, await clusters.credentials(context));
  if (!health.reachable) throw new ConditionNotMet('primary-not-answering', health.problem, primary.name, false);
  await clusters.ledger.record(context, [{ type: 'NodeReturning', data: { clusterId: context.clusterId, nodeId, ...(isNew && { isNew }) } }]);
};

/** Sets the primary's sync policy. Disabling is recorded before the change and enabling after it, so the facts never overstate durability. */
export const setPrimaryPolicy = async (
  clusters: ClusterAccess,
  context: StepContext,
  open: OpenCluster,
  primary: EngineNode,
  policy: SyncPolicy,
): Promise<void> => {
  const { clusterId } = context;
  const { required } = policy;
  const record = async (): Promise<void> => {
    if (open.cluster.replication === 'sync') await clusters.ledger.record(context, [{ type: 'SyncPolicyChanged', data: { clusterId, required } }]);
  };
  if (required === 0) await record();
  await doubtExclusions(clusters, context, open);
  await replicated(open).setSyncPolicy(primary, policy, await clusters.credentials(context));
  if (required > 0) await record();
};

/** Must come before the primary gets a policy that may name an excluded replica. The watcher settles the doubt after the operation. */
export const doubtExclusions = async ({ ledger }: ClusterAccess, context: StepContext, { cluster }: OpenCluster): Promise<void> => {
  for (const event of distrustExclusions(cluster)) await ledger.record(context, [event]);
};

/** To be called before a replica is taken out of service: the one that stands in for it may have returned too lately for the watcher to admit it. */
export const admitExcluded = async (clusters: ClusterAccess, context: StepContext, open: OpenCluster): Promise<void> => {
  const { cluster } = open;
  if (!confirmsCommits(cluster) || cluster.nodes.every(({ quorum }) => quorum === undefined)) return;
  const [{ id }, names, credentials] = [servingPrimaryOf(cluster), cluster.nodes.map(({ name }) => name), await clusters.credentials(context)];
  await doubtExclusions(clusters, context, open);
  await whilePrimaryLives(open, id, credentials, async () =>
    replicated(open).setSyncPolicy(await claimedNode(open, id), syncPolicyOf(cluster, names), credentials),
  );
};

/**
 * Releases the log that an upstream retains for replicas. Does nothing if its machine is gone. Throws if an active upstream is unreachable,
 * since it could retain log until its disk is full.
 */
export const releaseReplicas = async (clusters: ClusterAccess, context: StepContext, upstreamId: string, replicaIds: readonly string[]): Promise<void> => {
  const open = await clusters.open(context);
  if (findNode(open.cluster, upstreamId) === undefined || (await isGone(open.provider, upstreamId))) return;
  const credentials = await clusters.credentials(context);
  if (memberOf(open.cluster, upstreamId).status !== 'active' && !(await replicated(open).health(await engineNode(open, upstreamId), credentials)).reachable)
    return;
  await whilePrimaryLives(open, upstreamId, credentials, async () => {
    const upstream = await claimedNode(open, upstreamId);
    await forAll(replicaIds, (id) => replicated(open).releaseReplica(upstream, memberOf(open.cluster, id).name, credentials));
  });
};

import { primaryOf, replicasOf, syncPolicyOf, topologyOf, type ClusterNode, type EngineCredentials, type Replication, type Told } from '@holdfast/domain';
import type { ReplicationModeActivities, StepContext } from '@holdfast/workflows/contracts';
import { claimedNode, engineNodes, hasServed, type ClusterAccess, type OpenCluster } from './lib/cluster/cluster-access.js';
import { replicated, serverAs } from './lib/cluster/engine-drivers.js';
import { problemOf } from './lib/calls/failures.js';
import { whilePrimaryLives } from './lib/failover/lost-node.js';
import { cancellationSignal, forAll, reconnecting } from './lib/calls/poll.js';
import { doubtExclusions } from './lib/nodes/replicas.js';

export class ReplicationModeActivitiesOnDriver implements ReplicationModeActivities {
  constructor(private readonly clusters: ClusterAccess) {}

  async applyReplication(context: StepContext, replication: Replication): Promise<Told> {
    const open = await this.clusters.open(context);
    const credentials = await this.clusters.credentials(context);
    const { cluster } = open;
    const policy = syncPolicyOf(
      { replication },
      cluster.nodes.map(({ name }) => name),
    );
    const driver = topologyOf(cluster).hasShardPrimaries ? serverAs(open, 'slots') : replicated(open);
    const apply = async ({ id }: ClusterNode): Promise<void> => driver.setSyncPolicy(await claimedNode(open, id), policy, credentials);
    const primary = primaryOf(cluster);
    const others = cluster.nodes.filter((node) => node !== primary && hasServed(node));
    await doubtExclusions(this.clusters, context, open);
    if (replication === 'sync') {
      await forAll(others, apply);
      if (primary !== undefined) await whilePrimaryLives(open, primary.id, credentials, () => requireReplica(open, primary, credentials, apply));
      return undefined;
    }
    // The primary comes first, since its commits may be waiting for a lost replica.
    if (primary !== undefined) await whilePrimaryLives(open, primary.id, credentials, () => apply(primary));
    const missed = await forAll(others, async (node) => {
      const problem = await problemOf(() => reconnecting(() => apply(node)));
      return problem === undefined ? [] : [`${node.name} keeps its former setting: ${problem}`];
    });
    const advice =
      primary === undefined ? `When that is fixed, run ./holdfast clusters set-replication ${cluster.name} --to async` : 'A promotion corrects that.';
    return missed.flat().length === 0 ? undefined : { notice: [...missed.flat(), advice].join(' ') };
  }
}

const requireReplica = async (
  open: OpenCluster,
  member: ClusterNode,
  credentials: EngineCredentials,
  apply: (node: ClusterNode) => Promise<void>,
): Promise<void> => {
  const engine = replicated(open);
  const primary = await claimedNode(open, member.id);
  const replicas = await engineNodes(
    open,
    replicasOf(open.cluster).map(({ id }) => id),
  );
  const catchUp = (): Promise<unknown> => forAll(replicas, (replica) => engine.waitUntilCaughtUp(replica, primary, credentials, cancellationSignal()));
  await forAll(replicas, async (replica) => engine.setConfirming?.(replica, true, credentials));
  // Commits would wait for as long as the replicas lag.
  await catchUp();
  await apply(member);
  // PostgreSQL's sessions wait only once the checkpointer has read the setting, which a checkpoint proves.
  await engine.prepareRestart?.(primary, credentials);
  // Commits that did not wait must be on a replica before the facts promise it.
  await catchUp();
};

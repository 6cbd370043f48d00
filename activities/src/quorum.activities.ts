import { replicasOf, replicasToExclude, servingPrimaryOf, syncPolicyOf, type ClusterNode, type Told } from '@holdfast/domain';
import { specOf } from '@holdfast/engines/specs';
import type { EngineActivities, StepContext } from '@holdfast/workflows/contracts';
import { problemOf } from './lib/calls/failures.js';
import { forAll } from './lib/calls/poll.js';
import { memberOf, type ClusterAccess, type OpenCluster } from './lib/cluster/cluster-access.js';
import { replicated } from './lib/cluster/engine-drivers.js';
import type { WatchRecord } from './lib/cluster/watch-record.js';
import { unlessHung } from './lib/failover/hung-calls.js';
import { ifAnswers } from './lib/failover/silence.js';
import { answeringOf } from './lib/nodes/answering.js';

/** A failover would wait for the lock meanwhile. The watcher tries again. */
const CATCH_UP_MS = 10_000;

/** Keeps lost replicas from acknowledging commits, so that a failover can do without them. */
export class QuorumActivities implements Pick<EngineActivities, 'findLostReplicas' | 'setQuorum'> {
  constructor(
    private readonly clusters: ClusterAccess,
    private readonly watches: WatchRecord,
  ) {}

  async findLostReplicas(context: StepContext): Promise<{ readonly lostIds?: readonly string[] }> {
    const cluster = await this.clusters.ledger.held(context);
    const lostIds = replicasToExclude(specOf(cluster.engine), cluster, await this.watches.kept(cluster.id), new Date());
    return { ...(lostIds && { lostIds }) };
  }

  async setQuorum(context: StepContext, lostIds: readonly string[]): Promise<Told> {
    const open = await this.clusters.open(context);
    const primary = servingPrimaryOf(open.cluster);
    let problem: string | undefined = `${primary.name} is unreachable.`;
    await ifAnswers(open, primary.id, async () => (problem = await unlessHung(open, () => change(this.clusters, context, open, lostIds))));
    return problem === undefined ? undefined : { notice: `The change of the acknowledging replicas is not finished, and will be retried. ${problem}` };
  }
}

/** Returns why it is not finished, if so. */
const change = async (clusters: ClusterAccess, context: StepContext, open: OpenCluster, lostIds: readonly string[]): Promise<string | undefined> => {
  const [{ cluster }, engine, credentials] = [open, replicated(open), await clusters.credentials(context)];
  const kept = cluster.nodes.filter(({ id }) => !lostIds.includes(id));
  const activeIds = replicasOf(cluster).flatMap((node) => (node.status === 'active' && kept.includes(node) ? [node.id] : []));
  const replicas = await answeringOf(open, activeIds, credentials);
  const [primary] = await answeringOf(open, [servingPrimaryOf(cluster).id], credentials);
  // The failover of a primary that was lost just now needs the facts as they are.
  if (primary?.health.role !== 'primary') return 'The primary does not serve.';
  const admitted = kept.filter(({ quorum }) => quorum !== undefined);
  const leaving = cluster.nodes.filter((node) => !kept.includes(node) && node.quorum !== 'excluded');
  const [ofKept, ofAll] = [syncPolicyOf(cluster, kept.map(nameOf)), syncPolicyOf(cluster, cluster.nodes.map(nameOf))];
  await recordQuorum(clusters, context, [...admitted, ...leaving], 'unknown');
  await engine.setSyncPolicy(primary.node, ofKept, credentials);
  // A former primary still has its shorter list, which would take effect at its next promotion.
  if (admitted.length > 0) await forAll(replicas, ({ node }) => engine.setSyncPolicy(node, ofAll, credentials));
  await recordQuorum(clusters, context, admitted, undefined);
  if (leaving.length === 0) return undefined;
  // Commits that only a lost replica has acknowledged must first reach another.
  const other = replicas.find(({ node, health }) => health.streaming && memberOf(cluster, node.name).differs === undefined)?.node;
  if (other === undefined) return 'No other replica is replicating.';
  const problem = await problemOf(() => engine.waitUntilCaughtUp(other, primary.node, credentials, AbortSignal.timeout(CATCH_UP_MS)));
  if (problem !== undefined) return `${other.name} has not caught up. ${problem}`;
  await recordQuorum(clusters, context, leaving, 'excluded');
  return undefined;
};

const recordQuorum = async ({ ledger }: ClusterAccess, context: StepContext, nodes: readonly ClusterNode[], quorum: ClusterNode['quorum']): Promise<void> => {
  const data = { clusterId: context.clusterId, ...(quorum && { quorum }) };
  for (const { id: nodeId } of nodes) await ledger.record(context, [{ type: 'NodeQuorumChanged', data: { ...data, nodeId } }]);
};

const nameOf = ({ name }: { readonly name: string }): string => name;

import { syncPolicyOf, type NodeHealth, type Told } from '@holdfast/domain';
import type { EngineActivities, StepContext } from '@holdfast/workflows/contracts';
import { replicated } from './lib/cluster/engine-drivers.js';
import { cancellationSignal, forAll, onEach, showProgress, untilContent } from './lib/calls/poll.js';
import { expectMachineSilent, isLost, unlessLost, whileEndpointLives, whilePrimaryLives } from './lib/failover/lost-node.js';
import { ConditionNotMet, problemOf } from './lib/calls/failures.js';
import { updateFormerRules } from './lib/security/firewall.js';
import { claimedNode, engineNode, engineNodes, memberOf, nodesInReach, type ClusterAccess, type OpenCluster } from './lib/cluster/cluster-access.js';
import { announceReturn, releaseReplicas, setPrimaryPolicy } from './lib/nodes/replicas.js';
import { repairIfUnused } from './lib/nodes/reservations.js';
import { adoptParameters } from './lib/nodes/restarts.js';
import { orderFor, recordedOrder, recordRouting } from './lib/endpoints/routing.js';

/** Six times the default reconnect interval of a PostgreSQL replica (5 s). */
const VERIFY_LIMITS = { timeoutMs: 30_000, intervalMs: 250 };
/** Fails fast, since nothing has been changed yet. */
const CHECK_LIMITS = { timeoutMs: 5_000, intervalMs: 250 };

type Replication = Pick<
  EngineActivities,
  'reserveReplicas' | 'releaseReplicas' | 'cloneReplica' | 'startReplica' | 'applySyncPolicy' | 'verifyReplication' | 'repointReplicas' | 'rejoinAsReplica'
  | 'expectReplicaSilent'
>;

/** Manages the replication topology and the synchronous commit policy. */
export class ReplicationActivities implements Replication {
  constructor(private readonly clusters: ClusterAccess) {}

  async reserveReplicas(context: StepContext, upstreamId: string, replicaIds: readonly string[]): Promise<void> {
    const open = await this.clusters.open(context);
    const credentials = await this.clusters.credentials(context);
    await whilePrimaryLives(open, upstreamId, credentials, async () => {
      const upstream = await claimedNode(open, upstreamId);
      await forAll(replicaIds, (id) => replicated(open).reserveReplica(upstream, memberOf(open.cluster, id).name, credentials));
    }).finally(() => repairIfUnused(this.clusters, context, upstreamId, replicaIds));
  }

  async releaseReplicas(context: StepContext, upstreamId: string, replicaIds: readonly string[]): Promise<void> {
    await releaseReplicas(this.clusters, context, upstreamId, replicaIds);
  }

  async cloneReplica(context: StepContext, nodeId: string, upstreamId: string): Promise<void> {
    const open = await this.clusters.open(context);
    const credentials = await this.clusters.credentials(context);
    await whilePrimaryLives(open, upstreamId, credentials, async () => {
      const [node, upstream] = await Promise.all([engineNode(open, nodeId), engineNode(open, upstreamId)]);
      await updateFormerRules(open, context, [nodeId, upstreamId]);
      await replicated(open).cloneFrom(node, upstream, credentials, cancellationSignal(), showProgress());
    }).finally(() => repairIfUnused(this.clusters, context, upstreamId, [nodeId]));
  }

  async startReplica(context: StepContext, nodeId: string, upstreamId: string): Promise<void> {
    const open = await this.clusters.open(context);
    const credentials = await this.clusters.credentials(context);
    await whilePrimaryLives(open, upstreamId, credentials, async () => {
      const [node, upstream] = await Promise.all([engineNode(open, nodeId), engineNode(open, upstreamId)]);
      await announceReturn(this.clusters, context, open, nodeId, upstream);
      await replicated(open).followUpstream(node, upstream, credentials);
      await replicated(open).waitUntilCaughtUp(node, upstream, credentials, cancellationSignal());
      await adoptParameters(open, node, credentials);
    }).finally(() => repairIfUnused(this.clusters, context, upstreamId, [nodeId]));
    await this.clusters.ledger.record(context, [{ type: 'ReplicaJoined', data: { clusterId: context.clusterId, nodeId, upstreamId } }]);
  }

  async applySyncPolicy(context: StepContext, memberIds: readonly string[]): Promise<void> {
    const open = await this.clusters.open(context);
    const members = memberIds.map((id) => memberOf(open.cluster, id));
    const policy = syncPolicyOf(open.cluster, members.map((member) => member.name));
    const credentials = await this.clusters.credentials(context);
    const running = members.filter((member) => member.status === 'active');
    await forAll(running, async ({ id, role }) => {
      if (role === 'primary') return whilePrimaryLives(open, id, credentials, async () => setPrimaryPolicy(this.clusters, context, open, await claimedNode(open, id), policy));
      try {
        await replicated(open).setSyncPolicy(await claimedNode(open, id), policy, credentials);
      } catch (error) {
        // The policy has no effect on a replica. A lost replica gets it from the repair that rejoins it.
        if (!(await isLost(open, id, credentials))) throw error;
      }
    });
  }

  async verifyReplication(context: StepContext, primaryId: string, replicaIds: readonly string[], before?: 'before-a-change'): Promise<void> {
    const open = await this.clusters.open(context);
    const credentials = await this.clusters.credentials(context);
    const verify = async (): Promise<void> => {
      // A fenced node has failed to rejoin and is waiting for a repair.
      const expected = replicaIds.filter((id) => memberOf(open.cluster, id).status !== 'fenced');
      const [primary, replicas] = await Promise.all([engineNode(open, primaryId), engineNodes(open, expected)]);
      const required = syncPolicyOf(open.cluster, [primary.name, ...replicas.map((node) => node.name)]).required;
      await untilContent(async () => {
        const [first, ...rest] = await Promise.all([primary, ...replicas].map((node) => replicated(open).health(node, credentials)));
        const problem = first === undefined ? undefined : problemAmong({ name: primary.name, health: first }, replicas.map((node, index) => ({ name: node.name, health: rest[index] })), required);
        return problem === undefined ? undefined : new ConditionNotMet('verification-failed', problem.sentence, problem.node, before !== undefined);
      }, before === undefined ? VERIFY_LIMITS : CHECK_LIMITS);
    };
    await (before === undefined ? whilePrimaryLives(open, primaryId, credentials, () => unlessLost(open, primaryId, credentials, verify())) : verify());
  }

  async expectReplicaSilent(context: StepContext, nodeId: string, primaryId: string, then?: 'power-off'): Promise<Told> {
    const open = await this.clusters.open(context);
    const { name } = memberOf(open.cluster, nodeId);
    await expectMachineSilent(open, nodeId);
    const primary = await claimedNode(open, primaryId);
    const health = await replicated(open).health(primary, await this.clusters.credentials(context));
    if (!health.reachable) throw new ConditionNotMet('primary-not-answering', health.problem, primary.name, true);
    if (health.replicas.some((replica) => replica.name === name && replica.streaming)) {
      throw new ConditionNotMet('machine-answers', `${name} still replicates, so it is not replaced. Check the network between here and ${name}.`, name, true);
    }
    const powerOff = async (): Promise<void> => open.provider.powerOff?.(nodeId);
    // Such a primary has no list that could exclude the replica, whose acknowledgements would count again if it returned.
    if (then === undefined && open.cluster.replication === 'sync' && replicated(open).setConfirming !== undefined) await powerOff();
    const problem = then === undefined ? undefined : await problemOf(powerOff);
    return problem === undefined ? undefined : { notice: `${name} was not seen off. Holdfast retries after its removal. ${problem}` };
  }

  async repointReplicas(context: StepContext, upstreamId: string, replicaIds: readonly string[]): Promise<{ leftOutIds?: readonly string[]; notice?: string }> {
    const open = await this.clusters.open(context);
    const credentials = await this.clusters.credentials(context);
    // Waiting for one replica would keep the others, and the former primary, from confirming commits.
    const inReach = await nodesInReach(open, replicaIds.filter((id) => memberOf(open.cluster, id).status !== 'fenced'));
    // Where no commit waits for a replica, a broken server is reported to whoever asked for the switchover.
    const healths = open.cluster.replication === 'sync' ? await Promise.all(inReach.map((node) => replicated(open).health(node, credentials))) : [];
    const replicas = inReach.filter((_, at) => healths[at]?.reachable !== false || healths[at].because === 'full');
    await whilePrimaryLives(open, upstreamId, credentials, async () => {
      const upstream = await engineNode(open, upstreamId);
      await onEach(replicas, async (node) => {
        await node.machine.assertFencingToken();
        await replicated(open).followUpstream(node, upstream, credentials);
      });
    }).finally(() => repairIfUnused(this.clusters, context, upstreamId, replicaIds));
    const leftOut = replicaIds.map((id) => memberOf(open.cluster, id)).filter(({ name }) => !replicas.some((node) => node.name === name));
    if (leftOut.length === 0) return {};
    const notice = `Skipped because fenced or unreachable: ${leftOut.map(({ name }) => name).join(', ')}. A repair reattaches such a node; if it is gone for good, remove it with --lost.`;
    return { leftOutIds: leftOut.map(({ id }) => id), notice };
  }

  async rejoinAsReplica(context: StepContext, nodeId: string, upstreamId: string): Promise<{ notice?: string }> {
    const open = await this.clusters.open(context);
    const credentials = await this.clusters.credentials(context);
    try {
      await whilePrimaryLives(open, upstreamId, credentials, async () => {
        const [node, upstream] = await Promise.all([claimedNode(open, nodeId), engineNode(open, upstreamId)]);
        // The former primary was fenced cleanly, and needs no lease as a replica.
        await node.machine.leases?.waive();
        if (node.machine.leases !== undefined) await resumeLeases(this.clusters, context, open, nodeId);
        await updateFormerRules(open, context, [nodeId, upstreamId]);
        await announceReturn(this.clusters, context, open, nodeId, upstream);
        const rejoined = await replicated(open).rejoinAsReplica(node, upstream, credentials, cancellationSignal(), showProgress());
        await adoptParameters(open, node, credentials);
        await this.clusters.ledger.record(context, [{ type: 'NodeRejoined', data: { clusterId: context.clusterId, nodeId, upstreamId, ...rejoined } }]);
      }).finally(() => repairIfUnused(this.clusters, context, upstreamId, [nodeId]));
      return {};
    } catch (error) {
      // Retry if only the server is stopped or broken. Give up if the machine is unreachable.
      if (!(await isLost(open, nodeId))) throw error;
      return { notice: `The machine of ${memberOf(open.cluster, nodeId).name} is unreachable, so it is not replicating. When it returns, a repair makes it a replica; if it is gone for good, remove it.` };
    }
  }
}

/** After a switchover, the new primary needs no lease yet, so only a person could replace it. That must not last while the former one copies or reboots. */
const resumeLeases = async (clusters: ClusterAccess, context: StepContext, open: OpenCluster, formerId: string): Promise<void> => {
  const { endpoint, status } = open.cluster;
  const { hasSuccessor, readWriteNodeId } = orderFor(open, { without: [formerId] });
  const isRouted = status === 'running' && context.aside !== true && endpoint?.readWriteNodeId === readWriteNodeId;
  if (!isRouted || !hasSuccessor || endpoint?.leasedNodeId !== undefined || endpoint?.isPending === true) return;
  await whileEndpointLives(open, () => recordRouting(clusters, context, open, { ...recordedOrder(open), hasSuccessor, awayFrom: [formerId] }, 'as-needed'));
};

interface Seen {
  readonly name: string;
  readonly health: NodeHealth | undefined;
}

interface Problem {
  readonly sentence: string;
  readonly node: string;
}

/** Returns the first replication problem, if any. */
const problemAmong = (primary: Seen, replicas: readonly Seen[], syncRequired: number): Problem | undefined => {
  const { name, health } = primary;
  const about = (sentence: string, node = name): Problem => ({ sentence, node });
  if (health?.reachable !== true) return about(health?.problem ?? `${name} was not checked.`);
  if (health.role !== 'primary') return about(`${name} is a replica; it must be the primary.`);
  for (const replica of replicas) {
    const seen = replica.health;
    if (seen?.reachable !== true) return about(seen?.problem ?? `${replica.name} was not checked.`, replica.name);
    if (seen.role !== 'replica') return about(`${replica.name} is writable too; it must be a replica of ${name}.`, replica.name);
    const streams = seen.streaming && health.replicas.some((view) => view.name === replica.name && view.streaming);
    if (!streams) return about(`${replica.name} is not streaming from ${name}.`, replica.name);
  }
  const synchronous = health.replicas.filter((view) => view.synchronous).length;
  return synchronous < syncRequired ? about(`${synchronous} replicas acknowledge the commits of ${name}; required: ${syncRequired}.`) : undefined;
};

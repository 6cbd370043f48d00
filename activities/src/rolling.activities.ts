import { allTold, byTopology, confirmsCommits, holderOf, replicasOf, servingPrimaryOf, topologyOf } from '@holdfast/domain';
import type { ClusterNode, EngineCredentials, Told } from '@holdfast/domain';
import type {
  EndpointActivities,
  EngineActivities,
  GroupActivities,
  MachineActivities,
  PeersActivities,
  PeersScope,
  RollingActivities,
  ShardActivities,
  ShardOrder,
  StepContext,
} from '@holdfast/workflows/contracts';
import { Context } from '@temporalio/activity';
import { ApplicationFailure } from '@temporalio/common';
import { answeringOf } from './lib/nodes/answering.js';
import { memberOf, type ClusterAccess, type OpenCluster } from './lib/cluster/cluster-access.js';
import { replicated } from './lib/cluster/engine-drivers.js';
import { ConditionNotMet, problemOf, toApplicationFailure } from './lib/calls/failures.js';
import { isLost } from './lib/failover/lost-node.js';
import { notBack, STOPS, unlessDown } from './lib/nodes/not-back.js';
import { admitExcluded } from './lib/nodes/replicas.js';
import { isIndispensable } from './lib/peers/peers-checks.js';
import { openPeers } from './lib/peers/peers-work.js';
import { cancellationSignal, reconnecting } from './lib/calls/poll.js';

type Others = EngineActivities & GroupActivities & PeersActivities & ShardActivities & MachineActivities & EndpointActivities;

const UNHEALTHY = ['verification-failed', 'quorum-at-risk', 'machine-unreachable'];
/** An undo must not wait without end for what its step could not get. */
const RECOVERY_LIMIT = { limitMs: 10 * 60_000 };
/** Without a quorum, peers cannot be resumed. A repair does it later. */
const RESUME_LIMIT = { limitMs: 2 * 60_000 };

/** Chooses among the other activities by the node's present role, and turns a wait for a lost node into a failure that ends the operation. */
export class RollingActivitiesOnOthers implements RollingActivities {
  constructor(
    private readonly clusters: ClusterAccess,
    private readonly others: () => Others,
  ) {}

  async expectHealthy(context: StepContext, exceptId?: string): Promise<void> {
    const [cluster, others] = [await this.clusters.ledger.held(context), this.others()];
    const nodes = cluster.nodes.filter(({ id }) => id !== exceptId);
    const advice = `${STOPS} Run the operation again when ./holdfast clusters show ${cluster.name} reports every node as healthy.`;
    const inactive = nodes.find(({ status }) => status !== 'active');
    if (inactive !== undefined) throw new ConditionNotMet('cluster-not-healthy', `${inactive.name} is ${inactive.status}. ${advice}`, inactive.name, true);
    const check = byTopology(cluster, {
      'primary-replica': () => others.verifyReplication(context, servingPrimaryOf(cluster).id, idsOf(nodes.filter(({ role }) => role === 'replica'))),
      group: () => (exceptId === undefined ? others.verifyGroup(context, idsOf(nodes)) : others.preflightLeave(context, idsOf(nodes))),
      slots: () => others.verifyShards(context, shardsAmong(nodes)),
      peers: () => others.verifyPeers(context, exceptId),
    });
    try {
      await reconnecting(check);
    } catch (error) {
      const { type, message, details } = toApplicationFailure(error);
      if (!UNHEALTHY.includes(type ?? '')) throw error;
      throw ApplicationFailure.nonRetryable(`${message} ${advice}`, 'cluster-not-healthy', ...(details ?? []));
    }
  }

  async vacateNode(context: StepContext, nodeId: string, toId: string, server?: 'stopped'): Promise<Told> {
    const cluster = await this.clusters.ledger.held(context);
    const away = { awayFrom: [nodeId], ...(server === 'stopped' && { without: [nodeId] }) };
    if (holderOf(cluster)?.id === nodeId) return this.others().moveEndpoint(context, { ...away, to: toId, orElsewhere: true });
    // An earlier attempt may have recorded the move without finishing it.
    const isHalfDone = cluster.endpoint?.isPending === true || cluster.endpoint?.formerHolderIds?.includes(nodeId) === true;
    return isHalfDone ? this.others().moveEndpoint(context, away) : undefined;
  }

  async takeOutNode(context: StepContext, nodeId: string, how?: 'even-if-unhealthy'): Promise<void> {
    const [open, others] = [await this.clusters.open(context), this.others()];
    // The failover of a lost primary needs the exclusions as they are.
    if (memberOf(open.cluster, nodeId).role === 'replica' && !(await this.clusters.isPrimaryUnreachable(open.cluster)))
      await admitExcluded(this.clusters, context, open);
    if (how !== undefined && !(await canHandOver(open, nodeId, await this.clusters.credentials(context)))) return void (await others.stopNode(context, nodeId));
    const { cluster } = open;
    const { role, status } = memberOf(cluster, nodeId);
    const hasStandIn = replicasOf(cluster).some((other) => other.id !== nodeId && other.status === 'active');
    const handsOver = role === 'replica' && status === 'active' && confirmsCommits(cluster) && hasStandIn;
    const writesWait = role === 'primary' || (role === 'replica' && confirmsCommits(cluster) && !hasStandIn);
    const stop = async (): Promise<void> => {
      // Such a server discards, when it restarts, log that it has confirmed and not applied.
      if (handsOver && replicated(open).setConfirming !== undefined) await others.handOverCommits(context, nodeId, servingPrimaryOf(cluster).id);
      await others.stopNode(context, nodeId, writesWait ? 'writes-wait' : undefined);
      if (handsOver) await others.withdrawReplica(context, nodeId, servingPrimaryOf(cluster).id, false);
    };
    const stops = { 'primary-replica': stop, group: () => others.leaveGroup(context, nodeId), slots: stop, peers: () => others.stopPeer(context, nodeId) };
    await unlessDown(open, nodeId, byTopology(cluster, stops));
  }

  async restartMachine(context: StepContext, nodeId: string): Promise<void> {
    const cluster = await this.clusters.ledger.held(context);
    const node = memberOf(cluster, nodeId);
    const rebooting = this.others().rebootNode(context, nodeId);
    // A failover does not wait for the boot, unless it needs this replica's commits.
    const isDispensable = node.role === 'replica' && (node.status === 'fenced' || !confirmsCommits(cluster));
    const abandoned = Context.current().cancelled.catch(async (cancellation: unknown) => {
      if (isDispensable && (await this.clusters.isPrimaryUnreachable(cluster))) throw cancellation;
      return rebooting;
    });
    const { notice } = await Promise.race([rebooting, abandoned]);
    if (notice !== undefined) throw notBack(cluster.name, node, 'Its machine is unreachable.');
  }

  async bringBackNode(context: StepContext, nodeId: string): Promise<void> {
    const open = await this.clusters.open(context);
    const node = memberOf(open.cluster, nodeId);
    try {
      await unlessDown(open, nodeId, () => start(this.others(), context, open, node));
    } catch (error) {
      // A node that is only slow is waited for, but not while another one needs a repair.
      const isRetried = !cancellationSignal().aborted && toApplicationFailure(error).nonRetryable !== true;
      if (isRetried && node.role !== 'primary' && node.role !== 'shard-primary') await this.expectHealthy(context, nodeId);
      throw error;
    }
  }

  async stopForRevert(context: StepContext, nodeId: string): Promise<boolean> {
    const open = await this.clusters.open(context);
    const isFailoverDue = memberOf(open.cluster, nodeId).role === 'replica' && (await this.clusters.isPrimaryUnreachable(open.cluster));
    if (isFailoverDue || (await isLost(open, nodeId))) return false;
    if (topologyOf(open.cluster).dataPlacedBy === 'servers' && (await isIndispensable(await openPeers(this.clusters, context), nodeId))) return false;
    await this.takeOutNode(context, nodeId);
    return true;
  }

  async recoverNode(context: StepContext, nodeId: string): Promise<Told> {
    const [open, others] = [await this.clusters.open(context), this.others()];
    const { cluster } = open;
    const node = memberOf(cluster, nodeId);
    const isReplica = node.role === 'replica';
    if (isReplica) await others.settleReplicas(context, [nodeId]);
    if (isReplica && (await this.clusters.isPrimaryUnreachable(cluster))) return undefined;
    const problem = await problemOf(() => start(others, context, open, node, RECOVERY_LIMIT));
    if (problem === undefined) return undefined;
    // If the primary is what failed, this replica may be its successor.
    if (isReplica && !(await isLost(open, servingPrimaryOf(cluster).id, await this.clusters.credentials(context)))) {
      const isSync = cluster.replication === 'sync';
      const data = { clusterId: cluster.id, nodeId };
      if (node.status === 'active') await this.clusters.ledger.record(context, [{ type: isSync ? 'NodeReturning' : 'NodeFenced', data }]);
      if (isSync) await others.confirmByFollowers(context, servingPrimaryOf(cluster).id);
    }
    const notResumed = topologyOf(cluster).dataPlacedBy === 'servers' ? await problemOf(() => others.resumePeers(context, RESUME_LIMIT)) : undefined;
    return allTold(`${node.name} is out of service until it is repaired. ${problem}`, notResumed);
  }
}

/** Whether another replica streams. Throws `primary-lost` instead of letting a running replica be stopped just when a failover needs it. */
const canHandOver = async (open: OpenCluster, nodeId: string, credentials: EngineCredentials): Promise<boolean> => {
  const answering = await answeringOf(open, idsOf(open.cluster.nodes.filter(({ status }) => status === 'active')), credentials);
  const answers = (id: string): boolean => answering.some(({ node }) => node.machine.id === id);
  const { id, name } = servingPrimaryOf(open.cluster);
  if (answers(id)) return answering.some(({ node, health }) => node.machine.id !== nodeId && health.role === 'replica' && health.streaming);
  if (!answers(nodeId) || !(await isLost(open, id, credentials))) return false;
  throw new ConditionNotMet('primary-lost', `The primary ${name} is unreachable, and a failover needs this replica.`, name, true);
};

const idsOf = (nodes: readonly ClusterNode[]): string[] => nodes.map(({ id }) => id);

const shardsAmong = (nodes: readonly ClusterNode[]): ShardOrder[] =>
  nodes
    .filter(({ role }) => role === 'shard-primary')
    .map(({ id, shard }) => ({ primaryId: id, replicaIds: idsOf(nodes.filter((node) => node.shard === shard && node.id !== id)) }));

const start = async (others: Others, context: StepContext, open: OpenCluster, { id, name, role, status }: ClusterNode, limit?: PeersScope): Promise<void> => {
  const { cluster } = open;
  await byTopology<() => Promise<unknown>>(cluster, {
    'primary-replica': async () => {
      const primaryId = servingPrimaryOf(cluster).id;
      if (status !== 'fenced') await others.startNode(context, id);
      else if ((await others.rejoinAsReplica(context, id, primaryId)).notice !== undefined) {
        throw new ConditionNotMet('machine-unreachable', 'Its machine is unreachable.', name, false);
      }
      await others.verifyReplication(context, primaryId, role === 'primary' ? [] : [id]);
      if (role !== 'primary') await others.awaitReplica(context, id, primaryId);
    },
    group: () => others.joinGroup(context, id, idsOf(cluster.nodes)),
    slots: async () => {
      await others.startNode(context, id);
      await others.verifyShards(context, shardsAmong(cluster.nodes));
    },
    peers: async () => {
      await others.startPeers(context, [id]);
      await others.resumePeers(context, limit);
      await others.settlePeers(context, limit);
      // The cluster also settles without a machine that is lost meanwhile.
      if (await isLost(open, id)) throw new ConditionNotMet('machine-unreachable', 'Its machine is unreachable.', name, false);
    },
  })();
};

import {
  isAddedByOperation, peerAddressOf, replicasBehind, SUCCESSOR_GONE, SYNC_REPLICAS_REQUIRED,
  type ClusterNode, type EngineNode, type MoveOptions, type NodeReading, type Shard, type ShardedEngine, type ShardNodeHealth,
} from '@holdfast/domain';
import type { FailoverAllowances, ShardActivities, ShardOrder, StepContext } from '@holdfast/workflows/contracts';
import { Context } from '@temporalio/activity';
import { serverAs } from './lib/cluster/engine-drivers.js';
import { expectSilent } from './lib/failover/leases.js';
import { expectMachineSilent, expectNoRival } from './lib/failover/lost-node.js';
import { readUntil, cancellationSignal, untilContent } from './lib/calls/poll.js';
import { ConditionNotMet } from './lib/calls/failures.js';
import { claimedNode, engineNode, engineNodes, isGone, memberOf, nodesInReach, type ClusterAccess, type OpenCluster } from './lib/cluster/cluster-access.js';
import { adoptParameters } from './lib/nodes/restarts.js';
import type { WatchRecord } from './lib/cluster/watch-record.js';

/** Twice the default `cluster-node-timeout` of 15 s. Gossip spreads changes within seconds. */
const VERIFY_LIMITS = { timeoutMs: 30_000, intervalMs: 250 };

/** A takeover pauses clients, so it is rolled back after this time. */
const TAKE_OVER_TIMEOUT_MS = 20_000;

/** Manages shards and their slots. */
export class ShardActivitiesOnDriver implements ShardActivities {
  constructor(
    private readonly clusters: ClusterAccess,
    private readonly watches: WatchRecord,
  ) {}

  async startEmptyNode(context: StepContext, nodeId: string): Promise<void> {
    const { driver, open, credentials } = await shardsOf(this.clusters, context);
    const node = await engineNode(open, nodeId);
    const primaries = open.cluster.nodes.filter(({ id, role, status }) => id !== nodeId && role === 'shard-primary' && status === 'active');
    const member = primaries.find(({ shard }) => shard === memberOf(open.cluster, nodeId).shard) ?? primaries[0];
    const required = open.cluster.replication === 'sync' ? SYNC_REPLICAS_REQUIRED : 0;
    await driver.startEmpty(node, required, credentials, member && (await engineNode(open, member.id)));
    // The primary of a new shard has no upstream to copy them from.
    await adoptParameters(open, node, credentials);
  }

  async formCluster(context: StepContext, orders: readonly ShardOrder[]): Promise<void> {
    const { driver, open, credentials } = await shardsOf(this.clusters, context);
    await driver.formCluster(await Promise.all(orders.map((order) => shardOf(open, order))), credentials, cancellationSignal());
    const nodeIds = orders.flatMap(({ primaryId, replicaIds }) => [primaryId, ...replicaIds]);
    await this.clusters.ledger.record(context, nodeIds.map((nodeId) => ({ type: 'ShardNodeJoined', data: { clusterId: context.clusterId, nodeId } })));
    await recordSlots(this.clusters, context, orders.map(({ primaryId }) => primaryId));
  }

  async attachReplica(context: StepContext, nodeId: string, primaryId: string): Promise<void> {
    const { driver, open, credentials } = await shardsOf(this.clusters, context);
    const { status, returning } = memberOf(open.cluster, nodeId);
    // The servers can elect the node as soon as it has its copy, which is before that can be recorded. A new shard has no data yet.
    if (status === 'configured' && returning !== true && memberOf(open.cluster, primaryId).status === 'active') {
      await this.clusters.ledger.record(context, [{ type: 'NodeReturning', data: { clusterId: context.clusterId, nodeId, isNew: true } }]);
    }
    await driver.attachReplica(await engineNode(open, nodeId), await engineNode(open, primaryId), credentials, cancellationSignal());
    await this.clusters.ledger.record(context, [{ type: 'ShardNodeJoined', data: { clusterId: context.clusterId, nodeId } }]);
  }

  async moveSlotsTo(context: StepContext, primaryId: string, primaryIds: readonly string[]): Promise<void> {
    const { driver, open, credentials } = await shardsOf(this.clusters, context);
    await driver.addShard(await engineNode(open, primaryId), await engineNodes(open, primaryIds), credentials, moveOptions());
    await this.clusters.ledger.record(context, [{ type: 'ShardNodeJoined', data: { clusterId: context.clusterId, nodeId: primaryId } }]);
    await recordSlots(this.clusters, context, [...primaryIds, primaryId]);
  }

  /**
   * Moves nothing if the machine is gone and no replica has its slots, or if the node is empty and has no open slots. That covers a new shard that never joined,
   * and one that an earlier attempt drained without recording it.
   */
  async drainShard(context: StepContext, primaryId: string, otherPrimaryIds: readonly string[]): Promise<void> {
    const { driver, open, credentials } = await shardsOf(this.clusters, context);
    const primary = (await isGone(open.provider, primaryId)) ? await electedAfter({ driver, open, credentials }, primaryId) : await engineNode(open, primaryId);
    if (primary === undefined) return;
    const seen = await driver.shardHealth(primary, credentials);
    const isDrained = seen.reachable && seen.role === 'empty' && seen.slotsInMotion === 0;
    if (!isDrained) await driver.drainShard(primary, await engineNodes(open, otherPrimaryIds), credentials, moveOptions());
    await recordSlots(this.clusters, context, otherPrimaryIds);
  }

  async spreadSlots(context: StepContext, primaryIds: readonly string[]): Promise<void> {
    const { driver, open, credentials } = await shardsOf(this.clusters, context);
    await driver.spreadEvenly(await engineNodes(open, primaryIds), credentials, moveOptions());
    await recordSlots(this.clusters, context, primaryIds);
  }

  /** Forgets the nodes one at a time in the given order, asking each for its cluster node id. Unreachable nodes of `otherIds` are skipped. */
  async forgetNodes(context: StepContext, nodeIds: readonly string[], otherIds: readonly string[], how?: 'even-if-silent'): Promise<void> {
    const { driver, open, credentials } = await shardsOf(this.clusters, context);
    const record = (type: 'NodeFenced' | 'NodeReturning', nodes: readonly ClusterNode[]): Promise<void> =>
      this.clusters.ledger.record(context, nodes.map(({ id: nodeId }) => ({ type, data: { clusterId: context.clusterId, nodeId } })));
    const undone = open.cluster.nodes.filter((node) => how === undefined && isAddedByOperation(open.cluster, node));
    const added = undone.filter(({ id, role }) => role === 'shard-replica' && nodeIds.includes(id));
    if (nodeIds.length === 1 && added[0] !== undefined && (await mayHaveOnlyCopy({ driver, open, credentials }, added[0]))) {
      // A copy that is not known to be complete is fenced, so it takes over only if the servers elect it.
      return record('NodeReturning', added.filter(({ status }) => status === 'configured'));
    }
    const others = await nodesInReach(open, otherIds);
    const lost = await Promise.all(nodeIds.map(async (id) => (how === undefined ? isGone(open.provider, id) : (await nodesInReach(open, [id])).length === 0)));
    for (const nodeId of nodeIds.filter((_, index) => lost[index] === false)) await driver.forgetNode(await engineNode(open, nodeId), others, credentials);
    // Also keep unreachable nodes, which may come back.
    const kept = otherIds.map((id) => memberOf(open.cluster, id)).map((node) => `${peerAddressOf(node)}:${node.port}`);
    if (lost.includes(true)) {
      const addresses = nodeIds.filter((_, index) => lost[index]).map((id) => memberOf(open.cluster, id)).map((node) => `${peerAddressOf(node)}:${node.port}`);
      await awaitFailed({ driver, open, credentials }, others, addresses.filter((address) => !kept.includes(address)));
      await driver.forgetLostNodes(others, kept, credentials);
    }
    await record('NodeFenced', added.filter(({ status, returning }) => status === 'active' || returning));
  }

  async expectReplicaLost(context: StepContext, lostId: string, primaryId: string): Promise<void> {
    const { driver, open, credentials } = await shardsOf(this.clusters, context);
    await expectMachineSilent(open, lostId);
    const lost = memberOf(open.cluster, lostId);
    const [{ name, port }, address] = [lost, peerAddressOf(lost)];
    const isAddressReused = open.cluster.nodes.some((node) => node.id !== lostId && peerAddressOf(node) === address);
    const primary = await engineNode(open, primaryId);
    await untilContent(async () => {
      const seen = await driver.shardHealth(primary, credentials);
      if (!seen.reachable || seen.role !== 'primary') {
        return new ConditionNotMet(
          'not-the-primary',
          `${primary.name} is not serving its shard, so ${name} may have the newest data. Repair the cluster first.`,
          primary.name,
          true,
        );
      }
      const isCounted = !isAddressReused && seen.knownAddresses.includes(`${address}:${port}`) && seen.failedAddresses?.includes(`${address}:${port}`) !== true;
      return isCounted ? new ConditionNotMet('node-still-in-shard', `${primary.name} can still reach ${name}. Check the network between Holdfast and that machine.`, name, true) : undefined;
    }, VERIFY_LIMITS);
  }

  async takeShardOver(context: StepContext, replicaId: string, primaryId: string): Promise<void> {
    const { driver, open, credentials } = await shardsOf(this.clusters, context);
    await driver.failOverWithinShard(await claimedNode(open, replicaId), await engineNode(open, primaryId), credentials, TAKE_OVER_TIMEOUT_MS);
  }

  async expectShardLost(context: StepContext, primaryId: string, primaryIsOff: boolean, replicaIds: readonly string[] = [], allowsLoss = false): Promise<void> {
    const shards = await shardsOf(this.clusters, context);
    const answering = await answeringAmong(shards, replicaIds);
    const isElected = answering.some(({ health }) => health.role === 'primary');
    // After an election the old primary has lost its slots, whether or not its machine is off.
    await expectSilent(shards.open, primaryId, primaryIsOff || isElected, (primary) => servesShard(shards, primary));
    // Operations of earlier versions pass no replicas.
    if (isElected || replicaIds.length === 0) return;
    const { name } = memberOf(shards.open.cluster, primaryId);
    if (answering.length === 0) {
      throw new ConditionNotMet('no-replica-answers', `No replica of the shard is reachable: no node can take over from ${name}.`, name, true);
    }
    await fitToBeForced(shards, answering, await this.watches.kept(context.clusterId), allowsLoss);
  }

  async replaceShardPrimary(context: StepContext, replicaIds: readonly string[], primaryId?: string, allowed?: FailoverAllowances): Promise<{ nodeId: string; notice?: string }> {
    const shards = await shardsOf(this.clusters, context);
    const { driver, open, credentials } = shards;
    const [lost] = primaryId === undefined ? [] : await nodesInReach(open, [primaryId]);
    const answering = await answeringAmong(shards, replicaIds);
    const elected = answering.filter(({ health }) => health.role === 'primary').map(({ node }) => node);
    // The preflight's checks are repeated: an elected replica may have been lost since, or another one restarted.
    const checkAgain = async (): Promise<Successors> => {
      if (elected.length > 0 || (lost !== undefined && (await servesShard(shards, lost)))) return { nodes: elected };
      if (answering.length === 0) {
        throw new ConditionNotMet('no-replica-answers', 'No replica of the shard is reachable. Bring one of them back, or the primary.', undefined, false);
      }
      if (primaryId !== undefined && lost === undefined && allowed?.primaryIsOff !== true) await expectSilent(open, primaryId, false, (primary) => servesShard(shards, primary));
      return fitToBeForced(shards, answering, await this.watches.kept(context.clusterId), allowed?.dataLoss === true);
    };
    const { nodes, ...doubt } = await checkAgain().catch((error: unknown) => {
      // This code ends the operation despite its point of no return, so that consent can be given to a new one.
      throw error instanceof ConditionNotMet && error.final ? new ConditionNotMet(SUCCESSOR_GONE, error.message, error.node, true) : error;
    });
    const serving = memberOf(open.cluster, await driver.replaceLostPrimary(lost, nodes, credentials));
    return { nodeId: serving.id, ...(serving.id === primaryId ? { notice: `${serving.name} is serving its shard again: nothing was changed.` } : doubt) };
  }

  async verifyShards(context: StepContext, ...orders: (readonly ShardOrder[])[]): Promise<void> {
    const { driver, open, credentials } = await shardsOf(this.clusters, context);
    const ways = await Promise.all(orders.map((way) => Promise.all(way.map((order) => shardOf(open, order)))));
    const nodes = [...new Map(ways.flat().flatMap(({ primary, replicas }) => [primary, ...replicas]).map((node) => [node.name, node])).values()];
    await untilContent(async () => {
      const seen = new Map(await Promise.all(nodes.map(async (node) => [node.name, await driver.shardHealth(node, credentials)] as const)));
      const complaints = ways.map((shards) => complaintOf(shards, seen));
      return complaints.every((complaint) => complaint !== undefined) ? complaints[0] : undefined;
    }, VERIFY_LIMITS);
  }
}

/**
 * Waits until the members count these addresses as failed. Gives up without an error: that verdict needs a majority of primaries, and by then each
 * member has found by itself that it cannot reach them.
 */
const awaitFailed = async ({ driver, credentials }: OpenShards, members: readonly EngineNode[], addresses: readonly string[]): Promise<void> => {
  const countsOne = (seen: ShardNodeHealth): boolean =>
    seen.reachable && addresses.some((address) => seen.knownAddresses.includes(address) && seen.failedAddresses?.includes(address) !== true);
  await readUntil(() => Promise.all(members.map((node) => driver.shardHealth(node, credentials))), (all) => !all.some(countsOne), VERIFY_LIMITS);
};

/** Reports whether the replica's shard may need it: it may have data, and its primary is not seen to serve. */
const mayHaveOnlyCopy = async ({ driver, open, credentials }: OpenShards, { id, shard }: ClusterNode): Promise<boolean> => {
  if (await isGone(open.provider, id)) return false;
  const roleOf = async (nodeIds: readonly string[]): Promise<ServingShardNode['role'] | undefined> => {
    const [node] = await nodesInReach(open, nodeIds);
    const seen = node && (await driver.shardHealth(node, credentials));
    return seen?.reachable === true ? seen.role : undefined;
  };
  const own = await roleOf([id]);
  // A paused primary still reports that role until it learns of the election.
  if (own === 'empty' || own === 'primary') return own === 'primary';
  return (await roleOf(open.cluster.nodes.filter((node) => node.role === 'shard-primary' && node.shard === shard).map((node) => node.id))) !== 'primary';
};

/** Returns the replica that serves the slots of a primary that is gone, if any. Throws while a replica has them, or may have them, and is not elected yet. */
const electedAfter = async ({ driver, open, credentials }: OpenShards, primaryId: string): Promise<EngineNode | undefined> => {
  const { name, shard } = memberOf(open.cluster, primaryId);
  const recorded = open.cluster.nodes.filter((node) => node.role === 'shard-replica' && node.shard === shard);
  const replicas = await nodesInReach(open, recorded.map(({ id }) => id));
  const seen = await Promise.all(replicas.map((node) => driver.shardHealth(node, credentials)));
  const elected = replicas[seen.findIndex((health) => health.reachable && health.role === 'primary')];
  const silent = recorded.filter(({ name, status }) => status === 'active' && seen[replicas.findIndex((node) => node.name === name)]?.reachable !== true);
  const mayComeBack = (await Promise.all(silent.map(({ id }) => isGone(open.provider, id)))).includes(false);
  if (elected !== undefined || !(mayComeBack || seen.some((health) => health.reachable && health.slotCount > 0))) return elected;
  throw new ConditionNotMet('not-the-primary', `${name} is gone, and its slots can be moved only when the servers have elected one of its replicas.`, name, false);
};

const servesShard = async ({ driver, credentials }: OpenShards, node: EngineNode): Promise<boolean> => {
  const health = await driver.shardHealth(node, credentials);
  return health.reachable && health.role === 'primary';
};

interface Answering {
  readonly node: EngineNode;
  readonly health: ServingShardNode;
}

/** A replica that a resync has fenced may be empty, so it counts only if the servers have elected it. */
const answeringAmong = async ({ driver, open, credentials }: OpenShards, replicaIds: readonly string[]): Promise<Answering[]> => {
  const seen = await Promise.all((await nodesInReach(open, replicaIds)).map(async (node) => ({ node, health: await driver.shardHealth(node, credentials) })));
  return seen.flatMap(({ node, health }) => (health.reachable && (health.role === 'primary' || memberOf(open.cluster, node.name).status !== 'fenced') ? [{ node, health }] : []));
};

interface Successors {
  readonly nodes: readonly EngineNode[];
  readonly notice?: string;
}

/**
 * Returns the replicas of which the most advanced may take over without an election. Unless a loss is accepted, one of them must have followed the primary
 * until it was lost: a primary that returns copies its successor. A restarted replica wins against that one only if it certainly has more.
 */
const fitToBeForced = async ({ driver, open, credentials }: OpenShards, answering: readonly Answering[], readings: readonly NodeReading[], allowsLoss: boolean): Promise<Successors> => {
  const follower = answering.find(({ health }) => health.streaming)?.node.name;
  if (follower !== undefined) {
    throw new ConditionNotMet('primary-connected', `${follower} is still connected to the primary of its shard, which is hung or recovering.`, follower, false);
  }
  const behind = replicasBehind(open.cluster, readings);
  const sound = answering.filter(({ node }) => memberOf(open.cluster, node.name).differs === undefined);
  const current = sound.filter(({ node }) => !behind.includes(node.machine.id));
  const hasFollowed = current.some(({ health }) => health.isUnlinked !== true);
  if (!hasFollowed && !allowsLoss) {
    const names = answering.map(({ node }) => node.name);
    const sentence = `Every reachable replica (${names.join(', ')}) stopped replicating before the primary was lost, has not been connected since it started, or was found to differ by a resync. Bring the primary back, or accept the loss (--allow-data-loss).`;
    throw new ConditionNotMet('data-at-risk', sentence, names[0], true);
  }
  const nodes = (hasFollowed ? current : sound.length > 0 ? sound : answering).map(({ node }) => node);
  return { nodes, ...(await expectNoRival(open, driver, nodes, allowsLoss, credentials)) };
};

/** Records the slot counts that the servers report. A primary that was demoted meanwhile reports its shard's count. */
const recordSlots = async (clusters: ClusterAccess, context: StepContext, primaryIds: readonly string[]): Promise<void> => {
  const { driver, open, credentials } = await shardsOf(clusters, context);
  const slots = await Promise.all(
    primaryIds.map(async (nodeId) => {
      const seen = await driver.shardHealth(await engineNode(open, nodeId), credentials);
      if (!seen.reachable) throw new ConditionNotMet('verification-failed', seen.problem, nodeId, false);
      return { nodeId, count: seen.slotCount };
    }),
  );
  await clusters.ledger.record(context, [{ type: 'SlotsSpread', data: { clusterId: context.clusterId, slots } }]);
};

type ServingShardNode = Extract<ShardNodeHealth, { reachable: true }>;

/** Returns the first problem of this layout, if any. */
const complaintOf = (shards: readonly Shard[], seen: ReadonlyMap<string, ShardNodeHealth>): ConditionNotMet | undefined => {
  for (const { primary, replicas } of shards) {
    for (const node of [primary, ...replicas]) {
      const health = seen.get(node.name);
      if (health?.reachable === false) return new ConditionNotMet('verification-failed', health.problem, node.name, false);
      const problem = health && (takenOver(health, node === primary ? replicas : []) ?? problemOf(health, node === primary ? undefined : primary));
      if (problem !== undefined) return new ConditionNotMet('verification-failed', `${node.name} ${problem}.`, node.name, false);
    }
  }
  return undefined;
};

/** Detects an unrecorded failover: the servers promote a replica by themselves when its primary is unresponsive for some seconds. */
const takenOver = (seen: ServingShardNode, replicas: readonly EngineNode[]): string | undefined => {
  const successor = seen.role === 'replica'
    ? replicas.find((node) => [node.name, `${node.machine.addresses.peers}:${node.port}`].includes(seen.primaryName ?? ''))
    : undefined;
  return successor && `is a replica now: ${successor.name} took over its shard automatically. Promote ${successor.name} to record that`;
};

interface OpenShards {
  readonly open: OpenCluster;
  readonly driver: ShardedEngine;
  readonly credentials: Awaited<ReturnType<ClusterAccess['credentials']>>;
}

const shardsOf = async (clusters: ClusterAccess, context: StepContext): Promise<OpenShards> => {
  const open = await clusters.open(context);
  return { open, driver: serverAs(open, 'slots'), credentials: await clusters.credentials(context) };
};

const shardOf = async (open: OpenCluster, { primaryId, replicaIds }: ShardOrder): Promise<Shard> => ({
  primary: await engineNode(open, primaryId),
  replicas: await engineNodes(open, replicaIds),
});

/** Reports progress in heartbeats, which Temporal's web UI shows. */
const moveOptions = (): MoveOptions => {
  const { heartbeat } = Context.current();
  return { signal: cancellationSignal(), onProgress: (progress) => heartbeat(progress) };
};

/** Returns what is wrong with a replica of `primary`, or with a primary if `primary` is undefined. */
const problemOf = (seen: ServingShardNode, primary: EngineNode | undefined): string | undefined => {
  if (!seen.clusterOk) return 'does not see every slot served';
  if (seen.slotsInMotion > 0) return `has ${seen.slotsInMotion} slots whose move was interrupted`;
  if (primary === undefined) return seen.role === 'primary' && seen.slotCount > 0 ? undefined : `is ${seen.role}; it must be a primary with slots`;
  if (seen.role !== 'replica') return `is ${seen.role}; it must be a replica of ${primary.name}`;
  const known = [primary.name, `${primary.machine.addresses.peers}:${primary.port}`];
  if (seen.primaryName !== undefined && !known.includes(seen.primaryName)) return `replicates from ${seen.primaryName} instead of ${primary.name}`;
  return seen.streaming ? undefined : `is not streaming from ${primary.name}`;
};

import {
  confirmsCommits, isSingleNode, replicasOf, syncPolicyOf, type Divergence, type EngineCredentials, type EngineNode, type ReplicaDifference,
} from '@holdfast/domain';
import type { EngineActivities, StepContext } from '@holdfast/workflows/contracts';
import { answeringOf } from './lib/nodes/answering.js';
import { claimedNode, engineNode, memberOf, nodesInReach, type ClusterAccess, type OpenCluster } from './lib/cluster/cluster-access.js';
import { replicated } from './lib/cluster/engine-drivers.js';
import { listed } from './lib/calls/listed.js';
import { startUnlessPrimaryLost, whilePrimaryLives } from './lib/failover/lost-node.js';
import { cancellationSignal, onEach } from './lib/calls/poll.js';
import { ConditionNotMet, presentable } from './lib/calls/failures.js';
import { admitExcluded, doubtExclusions, releaseReplicas, setPrimaryPolicy } from './lib/nodes/replicas.js';
import { starts } from './lib/nodes/restarts.js';
/** Waiting longer for a lagging replica would delay a failover. After this time the undo keeps the new node instead. */
const HAND_OVER_MS_MAX = 15_000;

type Resync = Pick<EngineActivities, 'compareReplicas' | 'prepareWithdrawal' | 'withdrawReplica' | 'handOverCommits' | 'dismissNewReplica' | 'awaitReplica' | 'settleReplicas'>;
type Depth = Parameters<Resync['compareReplicas']>[3];

/** Finds replicas that differ, and takes them out of service safely. `mendReplicas` aligns them. */
export class ResyncActivities implements Resync {
  constructor(private readonly clusters: ClusterAccess) {}

  compareReplicas(context: StepContext, primaryId: string, replicaIds: readonly string[], depth: Depth): ReturnType<Resync['compareReplicas']> {
    return withPrimary(this.clusters, context, primaryId, async (source) => {
      const { open } = source;
      const nodes = await nodesInReach(open, replicaIds);
      const silent = replicaIds.map((id) => memberOf(open.cluster, id).name).filter((name) => !nodes.some((node) => node.name === name));
      const sentences = silent.map((name) => `${name} was skipped: its machine is unreachable. Bring it back, or remove the node.`);
      if (nodes.length === 0) throw new ConditionNotMet('no-replica-answers', sentences.join(' '), silent[0], true);
      const differences: ReplicaDifference[] = [];
      for (const node of nodes) {
        const { divergence, skipped = [] } = await compare(source, node, depth);
        if (depth !== 'copy') await recordVerdict(this.clusters, context, source, node, divergence);
        const problem = presentable(divergence?.problem ?? 'no difference was found');
        if (divergence !== undefined) differences.push({ ...divergence, problem, nodeId: memberOf(open.cluster, node.name).id });
        sentences.push(`${node.name}: ${problem}.${skipped.length === 0 ? '' : ` Not compared: ${listed(skipped)}.`}`);
      }
      // Align broken replicas first, so that they serve again before a working replica is withdrawn.
      const following = (await followersOf(source)).map(({ machine }) => machine.id);
      differences.sort((one, other) => Number(following.includes(one.nodeId)) - Number(following.includes(other.nodeId)));
      if (depth !== 'copy' && differences.length > 0) {
        sentences.push('A replica with wrong data leaves the read-only address, and a failover skips it.');
        sentences.push(`Unless this run aligns it, do so soon: ./holdfast clusters resync ${open.cluster.name}${depth === 'rows' ? ' --rows' : ''}`);
      }
      return { differences, notice: sentences.join(' ') };
    });
  }

  prepareWithdrawal(context: StepContext, nodeId: string, primaryId: string, allowNoReplica: boolean, needsCopy: boolean): Promise<void> {
    return withPrimary(this.clusters, context, primaryId, async (source) => {
      const { open, primary, credentials } = source;
      const { name, status } = memberOf(open.cluster, nodeId);
      if (needsCopy && status === 'active') await replicated(open).requireRoomForCopy(await engineNode(open, nodeId), primary, credentials);
      const followers = await followersBefore(source, name);
      if (followers.some((node) => node.name !== name)) return;
      if ((followers.length > 0 || confirmsCommits(open.cluster)) && !allowNoReplica) {
        const sentence =
          `No other replica streams from ${primary.name}: while ${name} is aligned, commits exist only on the primary and no failover is possible. ` +
          'Add or repair another replica first, or accept that (--allow-no-replica).';
        throw new ConditionNotMet('last-replica', sentence, name, true);
      }
      await setPrimaryPolicy(this.clusters, context, open, await claimedNode(open, primaryId), syncPolicyOf(open.cluster, []));
    });
  }

  withdrawReplica(context: StepContext, nodeId: string, primaryId: string, needsCopy: boolean): Promise<void> {
    return withPrimary(this.clusters, context, primaryId, async (source) => {
      const { open, primary, credentials } = source;
      const node = await claimedNode(open, nodeId);
      await admitExcluded(this.clusters, context, open);
      if (confirmsCommits(open.cluster) && replicated(open).setConfirming !== undefined) {
        // A restart discards log that was confirmed but not applied, so keep this replica running until another one has that log.
        if ((await replicated(open).health(node, credentials)).reachable) await replicated(open).setConfirming?.(node, false, credentials);
        await awaitOtherReplica(source, node);
      }
      await replicated(open).halt(node);
      // A failover does not ask a fenced node, so no acknowledged commit may be on this replica alone.
      if (confirmsCommits(open.cluster)) await awaitOtherReplica(source, node);
      await this.clusters.ledger.record(context, [{ type: 'NodeFenced', data: { clusterId: context.clusterId, nodeId } }]);
      if (needsCopy) await replicated(open).condemnData(node, primary, credentials);
    });
  }

  handOverCommits(context: StepContext, nodeId: string, primaryId: string): Promise<void> {
    return withPrimary(this.clusters, context, primaryId, (source) => handOver(source, nodeId, cancellationSignal()));
  }

  async dismissNewReplica(context: StepContext, nodeId: string, primaryId: string): Promise<void> {
    const open = await this.clusters.open(context);
    const credentials = await this.clusters.credentials(context);
    const record = (type: 'NodeReturning' | 'NodeFenced'): Promise<void> => this.clusters.ledger.record(context, [{ type, data: { clusterId: context.clusterId, nodeId } }]);
    if (await mayHaveConfirmed(open, nodeId, credentials)) {
      // First, so that the node also stays if this undo fails or is skipped.
      await record('NodeReturning');
      await doubtExclusions(this.clusters, context, open);
      const keep = (): Promise<void> => keepConfirming({ open, credentials }, nodeId, primaryId);
      if ((await followersOf({ open, credentials })).every(({ machine }) => machine.id === nodeId)) return keep();
      const late = AbortSignal.timeout(HAND_OVER_MS_MAX);
      try {
        await withPrimary(this.clusters, context, primaryId, (source) => handOver(source, nodeId, AbortSignal.any([cancellationSignal(), late])));
      } catch (error) {
        const code = error instanceof ConditionNotMet ? error.code : undefined;
        await (code === 'primary-lost' ? resumeConfirming(open, nodeId, credentials) : keep());
        if (late.aborted || code === 'last-replica') return;
        throw error;
      }
      await record('NodeFenced');
    }
    await releaseReplicas(this.clusters, context, primaryId, [nodeId]);
  }

  awaitReplica(context: StepContext, nodeId: string, primaryId: string): Promise<void> {
    return withPrimary(this.clusters, context, primaryId, async ({ open, primary, credentials }) => {
      const { name, status } = memberOf(open.cluster, nodeId);
      if (status !== 'active') throw new ConditionNotMet('machine-unreachable', `${name} was not aligned: its machine is unreachable. Bring it back, or remove the node.`, name, true);
      await replicated(open).waitUntilCaughtUp(await engineNode(open, nodeId), primary, credentials, cancellationSignal());
    });
  }

  async settleReplicas(context: StepContext, replicaIds: readonly string[]): Promise<void> {
    const open = await this.clusters.open(context);
    const credentials = await this.clusters.credentials(context);
    const nodes = await nodesInReach(open, replicaIds);
    await onEach(nodes, async (node) => {
      const { status, returning } = memberOf(open.cluster, node.name);
      if (status === 'active') {
        // A replica that fails to start stays active: a failover must know that it may have commits.
        if ((await replicated(open).health(node, credentials)).reachable) await replicated(open).setConfirming?.(node, true, credentials);
        else await startUnlessPrimaryLost(open, node, credentials, (signal) => starts(open, node, credentials, signal));
      } else if (returning !== true || !(await replicated(open).hasCompleteData(node))) {
        // Stop the replica before it can confirm commits. If it may already have confirmed some, it keeps running so that a failover can check it.
        await replicated(open).halt(node);
      } else {
        await resumeConfirming(open, node.machine.id, credentials);
      }
    });
  }
}

/** The primary that replicas are aligned with. */
interface Source {
  readonly open: OpenCluster;
  readonly primary: EngineNode;
  readonly credentials: EngineCredentials;
}

/** Runs the work only if the primary serves: otherwise a replica may have the best data there is. */
const withPrimary = async <R>(clusters: ClusterAccess, context: StepContext, primaryId: string, work: (source: Source) => Promise<R>): Promise<R> => {
  const open = await clusters.open(context);
  const credentials = await clusters.credentials(context);
  return whilePrimaryLives(open, primaryId, credentials, async () => {
    const primary = await engineNode(open, primaryId);
    const health = await replicated(open).health(primary, credentials);
    if (!health.reachable) throw new ConditionNotMet('primary-not-answering', health.problem, primary.name, false);
    if (health.role !== 'primary') {
      throw new ConditionNotMet(
        'not-the-primary',
        `${primary.name} does not accept writes, so no replica is aligned with it. Repair the cluster first.`,
        primary.name,
        true,
      );
    }
    return work({ open, primary, credentials });
  });
};

const compare = async (source: Source, node: EngineNode, depth: Depth): Promise<{ divergence?: Divergence; skipped?: readonly string[] }> => {
  if (depth === 'copy') return { divergence: { problem: 'a new copy was requested', needsCopy: true } };
  const earlier = memberOf(source.open.cluster, node.name).differs === 'data' ? { divergence: { problem: 'an earlier comparison found that its data differs', needsCopy: true } } : undefined;
  const divergence = await divergenceOf(source, node);
  if (divergence?.needsCopy === true) return { divergence };
  if (divergence !== undefined) return earlier ?? { divergence, skipped: depth === 'rows' ? ['its rows (run this again when it is replicating)'] : [] };
  if (depth === 'log') return earlier ?? {};
  const { different, skipped } = await replicated(source.open).compareRows(node, source.primary, source.credentials, cancellationSignal());
  if (different.length > 0) return { skipped, divergence: { problem: `its data differs in ${listed(different)}`, needsCopy: true } };
  // Only a complete comparison withdraws an earlier finding.
  return { skipped, ...(skipped.length > 0 && earlier) };
};

/** Recorded at once, since a failover may cancel the resync. A replica that is only down or disconnected has no wrong data. */
const recordVerdict = async ({ ledger }: ClusterAccess, context: StepContext, { open, credentials }: Source, node: EngineNode, divergence: Divergence | undefined): Promise<void> => {
  const { id: nodeId, differs: before } = memberOf(open.cluster, node.name);
  const health = await replicated(open).health(node, credentials);
  const differs = divergence && (divergence.needsCopy ? 'data' : health.reachable && health.role === 'primary' ? 'writes' : before);
  if (differs !== before) await ledger.record(context, [{ type: 'NodeCompared', data: { clusterId: context.clusterId, nodeId, ...(differs && { differs }) } }]);
};

const divergenceOf = async ({ open, primary, credentials }: Source, node: EngineNode): Promise<Divergence | undefined> => {
  if (memberOf(open.cluster, node.name).status === 'fenced') return { problem: 'an earlier operation took it out of service', needsCopy: false };
  if (!(await replicated(open).health(node, credentials)).reachable) return { problem: 'its server is unreachable', needsCopy: false };
  return replicated(open).findDivergence(node, primary, credentials);
};

/** Engines with `setConfirming` let a new replica confirm as soon as it streams, before it has joined. */
const mayHaveConfirmed = async (open: OpenCluster, nodeId: string, credentials: EngineCredentials): Promise<boolean> => {
  const { status, returning } = memberOf(open.cluster, nodeId);
  if (!confirmsCommits(open.cluster) || isSingleNode(open.cluster)) return false;
  if (status !== 'configured' || returning === true) return status === 'active' || returning === true;
  // An earlier version started a new replica without recording that.
  const [running] = replicated(open).setConfirming === undefined ? [] : await answeringOf(open, [nodeId], credentials);
  return running !== undefined && replicated(open).hasCompleteData(running.node);
};

const resumeConfirming = async (open: OpenCluster, nodeId: string, credentials: EngineCredentials): Promise<void> => {
  for (const { node } of await answeringOf(open, [nodeId], credentials)) await replicated(open).setConfirming?.(node, true, credentials);
};

/** Puts a new replica that stays back on the primary's list: commits would otherwise wait for replicas that are dead or lag. See docs/explanation/failover.md. */
const keepConfirming = async ({ open, credentials }: Omit<Source, 'primary'>, nodeId: string, primaryId: string): Promise<void> => {
  await resumeConfirming(open, nodeId, credentials);
  // If the primary is lost, a failover waits for this undo.
  if ((await answeringOf(open, [primaryId], credentials)).length === 0) return;
  const policy = syncPolicyOf(open.cluster, open.cluster.nodes.map(({ name }) => name));
  await whilePrimaryLives(open, primaryId, credentials, async () => replicated(open).setSyncPolicy(await claimedNode(open, primaryId), policy, credentials));
};

const followersOf = async ({ open, credentials }: Omit<Source, 'primary'>): Promise<EngineNode[]> => {
  const activeIds = replicasOf(open.cluster).filter(({ status }) => status === 'active').map(({ id }) => id);
  return (await answeringOf(open, activeIds, credentials)).filter(({ health }) => health.streaming).map(({ node }) => node);
};

/** Before this node leaves. One lost answer must not make it seem the last replica. */
const followersBefore = async (source: Source, name: string): Promise<EngineNode[]> => {
  const followers = await followersOf(source);
  return followers.some((node) => node.name !== name) ? followers : followersOf(source);
};

const handOver = async (source: Source, nodeId: string, signal: AbortSignal): Promise<void> => {
  const { open, credentials } = source;
  if (!confirmsCommits(open.cluster)) return;
  const [running] = await answeringOf(open, [nodeId], credentials);
  if (running !== undefined) await replicated(open).setConfirming?.(await claimedNode(open, nodeId), false, credentials);
  await awaitOtherReplica(source, memberOf(open.cluster, nodeId), signal);
};

const awaitOtherReplica = async (source: Source, { name }: Pick<EngineNode, 'name'>, signal = cancellationSignal()): Promise<void> => {
  const { open, primary, credentials } = source;
  const other = (await followersBefore(source, name)).find((node) => node.name !== name);
  if (other === undefined) throw new ConditionNotMet('last-replica', `No other replica streams from ${primary.name} now, so ${name} is still needed. Repair the cluster first.`, name, true);
  await replicated(open).waitUntilCaughtUp(other, primary, credentials, signal);
};

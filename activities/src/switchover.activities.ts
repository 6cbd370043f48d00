import {
  bytesInWords,
  confirmsCommits, primaryOf, PROMOTION_LAG_BYTES_MAX, StaleFencingToken, syncPolicyOf,
  type ClusterNode, type EngineCredentials, type EngineNode, type LocalTable, type NodeHealth,
} from '@holdfast/domain';
import type { EngineActivities, PromotionCheck, StepContext } from '@holdfast/workflows/contracts';
import { Context } from '@temporalio/activity';
import { ApplicationFailure } from '@temporalio/common';
import { interruptBackup } from './lib/backups/backup-access.js';
import { replicated } from './lib/cluster/engine-drivers.js';
import { cancellationSignal, forAll, showProgress, untilContent } from './lib/calls/poll.js';
import { recordedServers } from './lib/cluster/recorded-servers.js';
import { ConditionNotMet, toApplicationFailure } from './lib/calls/failures.js';
import { updateFormerRules } from './lib/security/firewall.js';
import { isLost, whilePrimaryLives } from './lib/failover/lost-node.js';
import { claimedNode, engineNode, isGone, memberOf, nodesInReach, type OpenCluster, type ClusterAccess } from './lib/cluster/cluster-access.js';
import { releaseReplicas } from './lib/nodes/replicas.js';
import { starts } from './lib/nodes/restarts.js';

/** Lag or a broken connection that clears within this time is ignored. */
const PREFLIGHT_LIMITS = { timeoutMs: 3_000, intervalMs: 200 };
/** A new primary needs free space for its log: 5% of the disk or 256 MiB (16 default WAL segments), whichever is less. The limits are Holdfast's own. */
const FREE_DISK_SHARE_MIN = 0.05;
const FREE_DISK_BYTES_ENOUGH = 256 * 1024 * 1024;
/** Half of the step's deadline, so that the driver has the other half to let the primary serve again. */
const FENCE_TIMEOUT_MS = 15_000;
/** Short, because the primary has sent all its log by the time it is fenced. */
const CATCH_UP_TIMEOUT_MS = 10_000;
/** No client is connected to the candidate yet, so the driver can terminate its sessions after this time. */
const RETREAT_STOP_TIMEOUT_MS = 20_000;
/** A requested promotion is visible within milliseconds. If the role is unchanged after a second, none was requested. */
const PROMOTION_SHOWS_LOOKS = 5;
const PROMOTION_SHOWS_INTERVAL_MS = 200;
/** Can be long, because writes are not paused yet. */
const BACKUP_END_MS = 30_000;

type Switchover = Pick<
  EngineActivities,
  'preflightPromotion' | 'prepareSwitchover' | 'fencePrimary' | 'unfencePrimary' | 'waitForLogPosition' | 'promote' | 'retreatFromPromotion' | 'restoreCandidate'
>;

/** The steps of a switchover, and their undos. */
export class SwitchoverActivities implements Switchover {
  constructor(private readonly clusters: ClusterAccess) {}

  /** Fails without retries if a problem with the candidate persists for three seconds. */
  async preflightPromotion(context: StepContext, candidateId: string, primaryId: string, allowed?: PromotionCheck): Promise<void> {
    const open = await this.clusters.open(context);
    const credentials = await this.clusters.credentials(context);
    const [candidate, primary] = await Promise.all([engineNode(open, candidateId), engineNode(open, primaryId)]);
    await untilContent(async () => {
      if (allowed?.isEarly) return undefined;
      const [replica, upstream] = await Promise.all([replicated(open).health(candidate, credentials), replicated(open).health(primary, credentials)]);
      return whyNotPromote({ candidate, replica, primary, upstream }) ?? (await whyDiskForbids(candidate));
    }, PREFLIGHT_LIMITS);
    const lost = allowed?.dataLoss === false ? ((await replicated(open).tablesLostBySwitchover?.(primary, credentials)) ?? []) : [];
    if (lost.length > 0) throw rowsWouldBeLost(primary.name, lost);
    if (allowed?.dataLoss !== false || open.cluster.changeCapture === undefined) return;
    const slots = (await open.engine.slots?.lostBySwitchover(primary, candidate, credentials)) ?? [];
    if (slots.length > 0) throw slotsWouldBeLost(candidate.name, slots);
  }

  async prepareSwitchover(context: StepContext, candidateId: string, primaryId: string): Promise<{ readonly hasSoleCopy: true } | undefined> {
    const open = await this.clusters.open(context);
    const credentials = await this.clusters.credentials(context);
    await interruptBackup(open, othersOf(open, primaryId).map(({ id }) => id), BACKUP_END_MS);
    return whilePrimaryLives(open, primaryId, credentials, async () => {
      const [candidate, primary] = await Promise.all([engineNode(open, candidateId), engineNode(open, primaryId)]);
      // It may have been down when the cluster became asynchronous.
      if (open.cluster.replication === 'async') await replicated(open).setSyncPolicy(candidate, syncPolicyOf(open.cluster, []), credentials);
      const others = othersOf(open, candidateId);
      await replicated(open).prepareSwitchover(primary, candidate, credentials, recordedServers(others, candidate));
      if (!confirmsCommits(open.cluster) || others.length === 0) return undefined;
      // The fence sends the rest of the log only to replicas that are connected.
      const health = await replicated(open).health(primary, credentials);
      const following = health.reachable ? health.replicas.filter(({ streaming, catchingUp }) => streaming && catchingUp !== true) : [];
      return following.some(({ name }) => others.some((other) => other.name === name)) ? undefined : { hasSoleCopy: true as const };
    });
  }

  /** A fencing timeout is not retried: each attempt pauses clients, and the driver has already unfenced the primary. */
  async fencePrimary(context: StepContext, nodeId: string, candidateId?: string): Promise<{ logPosition: string }> {
    const open = await this.clusters.open(context);
    const credentials = await this.clusters.credentials(context);
    const fence = async (): Promise<string> => {
      const primary = await engineNode(open, nodeId);
      return replicated(open).fence(primary, credentials, FENCE_TIMEOUT_MS, recordedServers(othersOf(open, nodeId), primary));
    };
    const reach = async (id: string): Promise<EngineNode> => {
      const candidate = await engineNode(open, id);
      await replicated(open).connectAhead?.(candidate, credentials);
      return candidate;
    };
    const reached = candidateId === undefined ? undefined : reach(candidateId);
    // `catchUp` reports its failure, once the fence is in place.
    reached?.catch(() => undefined);
    const logPosition = await onlyOnce(nodeId, fence, 'stop-timed-out');
    const catchUp = async (): Promise<void> => reached && replicated(open).waitForPosition(await reached, logPosition, credentials, CATCH_UP_TIMEOUT_MS);
    // Side by side, since clients wait.
    const parts = [
      () => this.clusters.ledger.record(context, [{ type: 'NodeFenced', data: { clusterId: context.clusterId, nodeId, logPosition } }]),
      async () => candidateId && onlyOnce(candidateId, catchUp),
    ];
    await forAll(parts, (part): Promise<unknown> => part());
    return { logPosition };
  }

  /** A primary that cannot serve again stays fenced until a failover or a repair. */
  async unfencePrimary(context: StepContext, nodeId: string): Promise<void> {
    const open = await this.clusters.open(context);
    const credentials = await this.clusters.credentials(context);
    const record = (type: 'NodeFenced' | 'NodeUnfenced'): Promise<void> => this.clusters.ledger.record(context, [{ type, data: { clusterId: context.clusterId, nodeId } }]);
    const isFenced = memberOf(open.cluster, nodeId).status === 'fenced';
    try {
      await letServe(open, nodeId, credentials);
    } catch (error) {
      if (toApplicationFailure(error).type !== 'server-did-not-start' && !(await isLost(open, nodeId))) throw error;
      if (!isFenced) await record('NodeFenced');
      return;
    }
    // If the fencing was never recorded, no fact is needed to undo it. An interrupted attempt may have recorded it meanwhile.
    if (memberOf(await this.clusters.ledger.held(context), nodeId).status === 'fenced') await record('NodeUnfenced');
  }

  async waitForLogPosition(context: StepContext, nodeId: string, logPosition: string): Promise<void> {
    const open = await this.clusters.open(context);
    await replicated(open).waitForPosition(await engineNode(open, nodeId), logPosition, await this.clusters.credentials(context), CATCH_UP_TIMEOUT_MS);
  }

  async promote(context: StepContext, nodeId: string): Promise<{ readonly notice: string } | undefined> {
    const open = await this.clusters.open(context);
    const credentials = await this.clusters.credentials(context);
    const node = await claimedNode(open, nodeId);
    let isOvertaken = false;
    try {
      return (await replicated(open).promote(node, credentials)) ?? undefined;
    } catch (error) {
      isOvertaken = error instanceof StaleFencingToken;
      throw error;
    } finally {
      // A statement carries no fencing token, so a worker that was paused may have sent it after the undo. Only the commands after it are refused.
      const now = await this.clusters.ledger.current(context);
      const isLate = now.status === 'running' && (isOvertaken || now.busyWith?.operationId !== context.operationId) && primaryOf(now)?.id !== nodeId;
      if (isLate) await this.clusters.ledger.requestRepair(context, `a paused worker may have promoted ${node.name} late`);
    }
  }

  /**
   * Also stops an unresponsive candidate, which may be about to become a primary. A candidate that reports itself as a replica is polled
   * for a second, since a recent promotion may not be visible yet. A candidate on an unreachable machine is taken out of service.
   */
  async retreatFromPromotion(context: StepContext, candidateId: string): Promise<void> {
    const open = await this.clusters.open(context);
    if (await isGone(open.provider, candidateId)) return;
    try {
      await stopIfPromoted(open, candidateId, await this.clusters.credentials(context));
    } catch (error) {
      if (!(await isLost(open, candidateId))) throw error;
      await setAside(this.clusters, context, open, candidateId, 'silent');
    }
  }

  async restoreCandidate(context: StepContext, candidateId: string, primaryId: string, replicaIds: readonly string[]): Promise<void> {
    const open = await this.clusters.open(context);
    const credentials = await this.clusters.credentials(context);
    try {
      const [candidate, primary] = await Promise.all([claimedNode(open, candidateId), engineNode(open, primaryId)]);
      await updateFormerRules(open, context, [candidateId, primaryId]);
      const rejoined = await replicated(open).rejoinAsReplica(candidate, primary, credentials, cancellationSignal(), showProgress());
      // Record a fact only if the data was rewound or copied again.
      if (rejoined.way !== 'as-is') {
        await this.clusters.ledger.record(context, [{ type: 'NodeRejoined', data: { clusterId: context.clusterId, nodeId: candidateId, upstreamId: primaryId, ...rejoined } }]);
      }
    } catch (error) {
      if (await isLost(open, candidateId)) return setAside(this.clusters, context, open, candidateId, 'silent');
      if (!(await isLost(open, primaryId, credentials))) throw error;
      await keepAsSuccessor(this.clusters, context, open, { candidateId, primaryId }, credentials);
    }
    await releaseReplicas(this.clusters, context, candidateId, replicaIds);
  }
}

const letServe = async (open: OpenCluster, nodeId: string, credentials: EngineCredentials): Promise<void> => {
  const node = await claimedNode(open, nodeId);
  const health = await replicated(open).health(node, credentials);
  // The primary crashed while it was fenced (Valkey, Redis).
  if (health.reachable && health.isClosed === true)
    await replicated(open).reopenPrimary?.(node, await replicasInReach(open, nodeId), credentials, { signal: cancellationSignal(), withoutSilent: true });
  await replicated(open).unfence(node, credentials);
};

const stopIfPromoted = async (open: OpenCluster, candidateId: string, credentials: EngineCredentials): Promise<void> => {
  // Claimed, so that a paused worker cannot promote it after this has looked.
  const candidate = await claimedNode(open, candidateId);
  for (let look = 1; look <= PROMOTION_SHOWS_LOOKS; look += 1) {
    const health = await replicated(open).health(candidate, credentials);
    if (!health.reachable || health.role === 'primary') return replicated(open).stop(candidate, credentials, RETREAT_STOP_TIMEOUT_MS);
    await Context.current().sleep(PROMOTION_SHOWS_INTERVAL_MS);
  }
};

/**
 * Handles the candidate when the old primary is lost during an undo. If the primary has not served since it was fenced, the candidate has every acknowledged
 * write and runs for a failover, promoted or not. Otherwise a candidate that was promoted and then stopped lacks the later writes.
 */
const keepAsSuccessor = async (clusters: ClusterAccess, context: StepContext, open: OpenCluster, { candidateId, primaryId }: { candidateId: string; primaryId: string }, credentials: EngineCredentials): Promise<void> => {
  const candidate = await claimedNode(open, candidateId);
  if ((await replicated(open).health(candidate, credentials)).reachable) return;
  const isBehind = memberOf(open.cluster, primaryId).status === 'active' && othersOf(open, candidateId).length > 0;
  if (isBehind || !(await starts(open, candidate, credentials))) await setAside(clusters, context, open, candidateId, 'stopped');
};

/** Takes a replica out of service until a repair, since it may have been promoted before the primary resumed. The last replica is kept. */
const setAside = async (clusters: ClusterAccess, context: StepContext, open: OpenCluster, nodeId: string, server: 'silent' | 'stopped'): Promise<void> => {
  if (othersOf(open, nodeId).length === 0) return;
  const mayConfirm = server === 'silent' && open.cluster.replication === 'sync';
  await clusters.ledger.record(context, [{ type: mayConfirm ? 'NodeReturning' : 'NodeFenced', data: { clusterId: context.clusterId, nodeId } }]);
};

const othersOf = ({ cluster }: OpenCluster, nodeId: string): readonly ClusterNode[] => cluster.nodes.filter(({ id, role, status }) => id !== nodeId && role === 'replica' && status === 'active');

const replicasInReach = (open: OpenCluster, primaryId: string): Promise<EngineNode[]> =>
  nodesInReach(open, open.cluster.nodes.filter(({ id, status }) => id !== primaryId && status === 'active').map(({ id }) => id));

/** Makes a failure final: any, or only the one with this code. */
const onlyOnce = async <R>(nodeId: string, attempt: () => Promise<R>, code?: string): Promise<R> => {
  try {
    return await attempt();
  } catch (error) {
    const failure = toApplicationFailure(error, nodeId);
    if (code !== undefined && failure.type !== code) throw error;
    throw ApplicationFailure.create({ message: failure.message, type: failure.type ?? 'unexpected-error', nonRetryable: true, details: failure.details ?? [] });
  }
};

const rowsWouldBeLost = (primary: string, tables: readonly LocalTable[]): ConditionNotMet => {
  const names = tables.map(({ name, bytes }) => `${name} (${Math.ceil(bytes / 1024)} KiB)`).join(', ');
  return new ConditionNotMet(
    'local-tables',
    `Only ${primary} has the rows of these tables, and a switchover empties them: ${names}. ` +
      'Change them so that they replicate, or accept the loss (--allow-data-loss).',
    primary,
    true,
  );
};

const slotsWouldBeLost = (candidate: string, slots: readonly string[]): ConditionNotMet => {
  const advice = 'Remove the cause, drop the slots, or accept that their consumers need a new snapshot (--allow-data-loss).';
  return new ConditionNotMet('slots-not-ready', `A switchover would lose replication slots. ${slots.join(' ')} ${advice}`, candidate, true);
};

const mib = (bytes: number): string => `${(bytes / 1024 ** 2).toFixed(1)} MiB`;

interface Pair {
  readonly candidate: EngineNode;
  readonly replica: NodeHealth;
  readonly primary: EngineNode;
  readonly upstream: NodeHealth;
}

const whyNotPromote = ({ candidate, replica, primary, upstream }: Pair): ConditionNotMet | undefined => {
  if (!upstream.reachable) return new ConditionNotMet('primary-not-answering', upstream.problem, primary.name, false);
  if (upstream.role !== 'primary') return new ConditionNotMet('not-the-primary', `${primary.name} is not the primary.`, primary.name, true);
  if (!replica.reachable) return new ConditionNotMet('replica-not-streaming', replica.problem, candidate.name, true);
  const notStreaming = (why: string): ConditionNotMet => new ConditionNotMet('replica-not-streaming', `${candidate.name} cannot be promoted: ${why}`, candidate.name, true);
  if (replica.role !== 'replica') return notStreaming('it is not a replica.');
  const view = upstream.replicas.find((each) => each.name === candidate.name && each.streaming);
  if (!replica.streaming || view === undefined) return notStreaming(`it is not streaming from ${primary.name}.`);
  if (view.replayLagBytes <= PROMOTION_LAG_BYTES_MAX) return undefined;
  const sentence = `${candidate.name} is ${mib(view.replayLagBytes)} behind ${primary.name}; the limit is ${mib(PROMOTION_LAG_BYTES_MAX)}.`;
  return new ConditionNotMet('replica-behind', sentence, candidate.name, true);
};

const whyDiskForbids = async ({ machine, name }: EngineNode): Promise<ConditionNotMet | undefined> => {
  const { diskFreeBytes, diskTotalBytes } = await machine.metrics();
  const needed = Math.min(FREE_DISK_BYTES_ENOUGH, Math.ceil(diskTotalBytes * FREE_DISK_SHARE_MIN));
  if (diskFreeBytes >= needed) return undefined;
  return new ConditionNotMet('disk-full', `${name} has ${bytesInWords(diskFreeBytes)} of free disk; a primary needs ${bytesInWords(needed)}.`, name, true);
};

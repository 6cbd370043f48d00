import {
  confirmsCommits, grantorIdsOf, grantorOf, judgeDisk, MachineUnreachable, replicasOf, SUCCESSOR_GONE, syncPolicyOf, writerOf,
  type EngineCredentials, type EngineNode, type FencingMethod, type NodeHealth, type NodeReading, type Told,
} from '@holdfast/domain';
import type { EngineActivities, FailoverAllowances, FailoverCheck, Reported, StepContext } from '@holdfast/workflows/contracts';
import { Context } from '@temporalio/activity';
import { answeringOf } from './lib/nodes/answering.js';
import { interruptBackup } from './lib/backups/backup-access.js';
import { replicated } from './lib/cluster/engine-drivers.js';
import { updateFormerRules } from './lib/security/firewall.js';
import { attachAnswering, withEarlyFollowers } from './lib/failover/followers.js';
import { endFormerGrants, grantAgain, isKnownSilent, isLeased, mayStillServe, outlastLease, primaryServes } from './lib/failover/leases.js';
import { expectRoutedByFacts, isLost, routedWriter, whileEndpointLives, whilePrimaryLives } from './lib/failover/lost-node.js';
import { expectNoLostSwitch } from './lib/copies/lost-switch.js';
import { cancellationSignal, onEach, showProgress } from './lib/calls/poll.js';
import { isLostToAll, isOnlyFence, powerOffPrimary, powerOnPrimary } from './lib/failover/power-off.js';
import { applyPriorities, BACKUP_END_MS, endEarlierCatchUp } from './lib/failover/priorities.js';
import { announceReturn, setPrimaryPolicy } from './lib/nodes/replicas.js';
import { releaseUnused } from './lib/nodes/reservations.js';
import { adoptParameters, adoptRecorded, oneAtATime, starts } from './lib/nodes/restarts.js';
import { ConditionNotMet } from './lib/calls/failures.js';
import { claimedNode, engineNode, isGone, memberOf, nodesInReach, type OpenCluster, type ClusterAccess } from './lib/cluster/cluster-access.js';
import { ifAnswers } from './lib/failover/silence.js';
import { strayBesideReadOnly } from './lib/failover/stray-primary.js';
import { chooseSuccessor, NoSuccessor, recordingRefusal, successorsOf } from './lib/failover/successors.js';
import type { WatchRecord } from './lib/cluster/watch-record.js';
import { unlessHalfInstalled } from './lib/machines/unfinished-update.js';

/** 20 s in total. A repointed replica connects within its retry interval, by default 5 s in PostgreSQL. */
const FOLLOWING_LOOKS = 100;
const FOLLOWING_INTERVAL_MS = 200;

type Recovery = Pick<
  EngineActivities,
  'preflightFailover' | 'findSuccessors' | 'haltPrimary' | 'unhaltPrimary' | 'promoteSuccessor' | 'attachFollowers' | 'confirmByFollowers' | 'startPrimaryAgain' | 'mendReplicas'
>;

/** Activities of failovers and repairs. */
export class RecoveryActivities implements Recovery {
  constructor(
    private readonly clusters: ClusterAccess,
    private readonly watches: WatchRecord,
  ) {}

  async preflightFailover(context: StepContext, primaryId: string, replicaIds: readonly string[], allowed: FailoverAllowances): Promise<FailoverCheck> {
    const open = await this.clusters.open(context);
    await expectNoLostSwitch(this.clusters, context, open);
    const credentials = await this.clusters.credentials(context);
    const readings = await this.watches.kept(open.cluster.id);
    return recordingRefusal(this.clusters, context, { readings }, async () => {
      let seen: NodeHealth | undefined;
      const ask = async (primary: EngineNode): Promise<boolean> => serves(open, primary, (seen = await replicated(open).health(primary, credentials)), allowed);
      const silent = isKnownSilent(open, primaryId, allowed.primaryIsOff, ask).then(async (isKnown) => {
        if (isKnown) return seen?.reachable === true ? { primaryAnswers: true as const } : {};
        if ((await isOnlyFence(open, primaryId)) && (await isLostToAll(this.clusters, context, open))) return { needsPowerOff: true as const };
        throw mayStillServe(memberOf(open.cluster, primaryId).name);
      });
      const found = successorsOf(open, readings, { primaryId, replicaIds, allowed, enough: 'one' }, credentials);
      // Side by side, since clients wait. That the primary serves matters more than what is wrong with the replicas.
      const [fence, { fit, candidates }] = await Promise.all([silent, found.finally(() => silent)]);
      const stray = seen?.reachable === true ? strayBesideReadOnly(open, readings, fit, allowed) : undefined;
      if (stray !== undefined) throw new NoSuccessor(stray, candidates);
      return { findings: { readings, candidates }, ...fence };
    });
  }

  async haltPrimary(context: StepContext, nodeId: string, allowed: FailoverAllowances): Promise<Reported> {
    const open = await this.clusters.open(context);
    if (allowed.powerOff === true && (await isOnlyFence(open, nodeId))) {
      await powerOffPrimary(this.clusters, context, open, { primaryId: nodeId, allowed, readings: await this.watches.kept(open.cluster.id) });
      return { findings: { fencing: 'powered-off' } };
    }
    const ended = endServer(open, nodeId, allowed, await this.clusters.credentials(context));
    if (!isLeased(open, nodeId)) return { findings: { fencing: await ended } };
    // Race the shutdown against lease expiry: an unreachable primary cannot serve once its lease has expired.
    const outlasted = outlastLease(open, nodeId).then((): FencingMethod => 'lease-expired');
    const onMachine = ended.catch((error: unknown) => {
      if (error instanceof MachineUnreachable) return outlasted;
      throw error;
    });
    return { findings: { fencing: await Promise.race([onMachine, outlasted.catch(() => ended)]) } };
  }

  async unhaltPrimary(context: StepContext, nodeId: string, how?: 'power-on'): Promise<Told> {
    const open = await this.clusters.open(context);
    // Without a lease the primary serves nobody, until the endpoint's replacement grants one.
    for (const id of grantorIdsOf(open.cluster)) {
      const grant = (): Promise<void> => grantAgain(open, nodeId, id);
      await (grantorOf(open.cluster) === undefined ? whileEndpointLives(open, grant) : ifAnswers(open, id, grant));
    }
    if (await isGone(open.provider, nodeId)) return undefined;
    const [inReach] = await nodesInReach(open, [nodeId]);
    // A server that does not start must not keep the cluster locked: the next failover replaces it.
    if (inReach !== undefined) await starts(open, inReach, await this.clusters.credentials(context));
    return inReach === undefined && how === 'power-on' ? powerOnPrimary(this.clusters, context, open, nodeId) : undefined;
  }

  async findSuccessors(
    context: StepContext,
    primaryId: string,
    replicaIds: readonly string[],
    allowed: FailoverAllowances,
    beforeFence?: readonly NodeReading[],
  ): Promise<{ successorId: string } & Reported> {
    const open = await this.clusters.open(context);
    const credentials = await this.clusters.credentials(context);
    const readings = beforeFence ?? (await this.watches.kept(open.cluster.id));
    await endEarlierCatchUp(open, replicaIds, credentials);
    const { successor, candidates, ...doubt } = await recordingRefusal(this.clusters, context, { readings }, async () =>
      applyPriorities(open, await chooseSuccessor(open, readings, { primaryId, replicaIds, allowed }, credentials), credentials));
    return { successorId: memberOf(open.cluster, successor.name).id, findings: { candidates }, ...doubt };
  }

  async promoteSuccessor(context: StepContext, successorId: string, otherIds: readonly string[]): Promise<{ nodeId: string; notice?: string }> {
    const open = await this.clusters.open(context);
    const credentials = await this.clusters.credentials(context);
    const { name, returning } = memberOf(open.cluster, successorId);
    // Keep retrying on a machine that is only unreachable: the promotion may have succeeded and its response been lost.
    const [inReach] = await nodesInReach(open, [successorId]);
    if (inReach === undefined && (await isGone(open.provider, successorId))) {
      const sentence = `The machine of ${name}, the chosen replica, is gone, and the others may lack acknowledged writes. A new failover checks that, and says whether a loss must be accepted: ./holdfast clusters fail-over ${open.cluster.name}`;
      throw new ConditionNotMet(SUCCESSOR_GONE, sentence, name, true);
    }
    const successor = inReach ?? (await engineNode(open, successorId));
    await successor.machine.assertFencingToken();
    await interruptBackup(open, [successorId, ...otherIds], BACKUP_END_MS);
    // Commits wait until one of the others follows.
    const policy = syncPolicyOf(open.cluster, [successorId, ...otherIds].map((id) => memberOf(open.cluster, id).name));
    if (returning === true) {
      // The rest of what `mendReplicas` had begun.
      await adoptParameters(open, successor, credentials);
      await replicated(open).setSyncPolicy(successor, policy, credentials);
      await this.clusters.ledger.record(context, [{ type: 'NodeUnfenced', data: { clusterId: context.clusterId, nodeId: successorId } }]);
    }
    // Consumers of the new primary wait for the nodes that it has reserved, so that they are not ahead of those in another failover.
    const awaitedIds = open.cluster.changeCapture !== undefined && open.engine.slots !== undefined ? otherIds : [];
    for (const id of awaitedIds) await replicated(open).reserveReplica(successor, memberOf(open.cluster, id).name, credentials);
    return withEarlyFollowers(open, { primary: successor, ids: otherIds, credentials }, async () => {
      const told = await replicated(open).promote(successor, credentials);
      await replicated(open).setSyncPolicy(successor, policy, credentials);
      return { nodeId: successorId, ...told };
    });
  }

  async attachFollowers(context: StepContext, primaryId: string, replicaIds: readonly string[]): Promise<{ leftOut: readonly string[] }> {
    return { leftOut: await attachAnswering(await this.clusters.open(context), primaryId, replicaIds, await this.clusters.credentials(context)) };
  }

  async confirmByFollowers(context: StepContext, primaryId: string): Promise<{ confirming: readonly string[] }> {
    const open = await this.clusters.open(context);
    const credentials = await this.clusters.credentials(context);
    return whilePrimaryLives(open, primaryId, credentials, async () => {
      const primary = await claimedNode(open, primaryId);
      const silentIds = await open.silentIds();
      // One that was excluded from the quorum has been away for too long to keep commits waiting for it.
      const expected = replicasOf(open.cluster).filter(({ id, quorum }) => quorum === undefined || !silentIds.includes(id));
      const isAlone = !expected.some(({ status, differs }) => status === 'active' && differs === undefined);
      for (let look = 1; ; look += 1) {
        const health = await replicated(open).health(primary, credentials);
        if (!health.reachable) throw new ConditionNotMet('primary-not-answering', health.problem, primary.name, false);
        // Exclude replicas that are catching up: commits would wait until they finish.
        const following = health.replicas.filter(({ streaming, catchingUp }) => streaming && catchingUp !== true).map(({ name }) => name);
        if (following.length === 0 && !isAlone && look < FOLLOWING_LOOKS) {
          await Context.current().sleep(FOLLOWING_INTERVAL_MS);
          continue;
        }
        // List all nodes, including offline ones, so that each can confirm as soon as it streams again.
        const among = following.length === 0 ? [] : open.cluster.nodes.map(({ name }) => name);
        await setPrimaryPolicy(this.clusters, context, open, primary, syncPolicyOf(open.cluster, among));
        return { confirming: following };
      }
    });
  }

  async startPrimaryAgain(context: StepContext, nodeId: string, replicaIds: readonly string[], withoutSilent: boolean): Promise<{ notice?: string }> {
    const open = await this.clusters.open(context);
    const credentials = await this.clusters.credentials(context);
    if (context.aside !== true) await expectRoutedByFacts(this.clusters, open);
    await expectNoLostSwitch(this.clusters, context, open);
    if (withoutSilent && open.cluster.status === 'stopped' && (await isLost(open, nodeId))) return startReplicas(open, nodeId, replicaIds, credentials);
    const { name } = memberOf(open.cluster, nodeId);
    const other = (await answeringOf(open, replicaIds, credentials)).find(({ health }) => health.role === 'primary')?.node.name;
    if (other !== undefined && !(await isPromotedLate(this.clusters, open, nodeId, credentials))) {
      const sentence =
        `${other} accepts writes, but ${name} is recorded as the primary, for example after an event store restore. Nothing was changed. ` +
        `To record that ${other} is the primary: ./holdfast clusters fail-over ${open.cluster.name}.`;
      throw new ConditionNotMet('another-primary', sentence, other, true);
    }
    // The undo of a failover may have left it off. Only a person turns it on, since one may be about to declare it off.
    const mayBeOff = open.provider.powerOn !== undefined && !context.actor.startsWith('system:') && (await nodesInReach(open, [nodeId])).length === 0;
    if (mayBeOff) await open.provider.powerOn?.(nodeId);
    const node = await claimedNode(open, nodeId);
    // A replaced primary that was unreachable at the swap still requires leases, and gets none.
    if (context.aside === true) await node.machine.leases?.waive();
    const engine = replicated(open);
    if (engine.reopenPrimary === undefined) {
      await engine.unfence(node, credentials);
    } else {
      const replicas = withoutSilent ? await nodesInReach(open, replicaIds) : await Promise.all(replicaIds.map((id) => engineNode(open, id)));
      await updateFormerRules(open, context, [node, ...replicas].map(({ machine }) => machine.id));
      await engine.reopenPrimary(node, replicas, credentials, { signal: cancellationSignal(), withoutSilent });
    }
    if (replicasOf(open.cluster).length === 0) await freeDisks(this.clusters, open, [nodeId], credentials);
    // A switchover that could not be undone left the primary fenced.
    if (memberOf(open.cluster, nodeId).status === 'fenced') await this.clusters.ledger.record(context, [{ type: 'NodeUnfenced', data: { clusterId: context.clusterId, nodeId } }]);
    return {};
  }

  async mendReplicas(context: StepContext, primaryId: string, replicaIds: readonly string[]): Promise<{ leftOut: readonly string[] }> {
    const open = await this.clusters.open(context);
    const [primary, credentials] = [await engineNode(open, primaryId), await this.clusters.credentials(context)];
    const inReach = await nodesInReach(open, replicaIds);
    // Synchronous commits and readers need a replica that runs.
    const restarts = oneAtATime();
    await whilePrimaryLives(open, primaryId, credentials, () => onEach(inReach, async (node) => {
      const member = memberOf(open.cluster, node.name);
      if (node.machine.leases !== undefined) {
        // A fenced node may have restarted as a primary, blocked only by its missing lease. Stop it before waiving the lease.
        if (member.status === 'fenced') await replicated(open).halt(node);
        await node.machine.leases.waive();
        await endFormerGrants(open, node.machine);
      }
      await updateFormerRules(open, context, [member.id, primaryId]);
      await announceReturn(this.clusters, context, open, member.id, primary);
      // Also for a streaming replica, which may follow the wrong upstream. The driver checks.
      const rejoining = replicated(open).rejoinAsReplica(node, primary, credentials, cancellationSignal(), showProgress());
      const rejoined = await unlessHalfInstalled(open.cluster.name, node, rejoining);
      await adoptRecorded(open, node, credentials, restarts);
      // The policy takes effect at a promotion. A replica that was offline may have an outdated one.
      if (open.cluster.replication === 'sync')
        await replicated(open).setSyncPolicy(
          node,
          syncPolicyOf(
            open.cluster,
            open.cluster.nodes.map(({ name }) => name),
          ),
          credentials,
        );
      // An undo may have failed to re-enable confirmations on this replica.
      if (open.cluster.replication === 'sync' && member.status === 'active') await replicated(open).setConfirming?.(node, true, credentials);
      if (rejoined.way === 'as-is' && member.status === 'active' && member.differs !== 'writes') return;
      await this.clusters.ledger.record(context, [{ type: 'NodeRejoined', data: { clusterId: context.clusterId, nodeId: member.id, upstreamId: primaryId, ...rejoined } }]);
    }));
    await freeDisks(this.clusters, open, [primaryId, ...replicaIds], credentials);
    // The primary may have missed an undo. It comes last, since its commits may need a replica. Upgrades and migrations restrict it on purpose.
    const { requestedRepairId, upgrade } = open.cluster;
    const canChange = (upgrade ?? writerOf(open.cluster)) === undefined && (inReach.length > 0 || !confirmsCommits(open.cluster));
    if (requestedRepairId === context.operationId && canChange) {
      await whilePrimaryLives(open, primaryId, credentials, () => adoptRecorded(open, primary, credentials));
    }
    const leftOut = replicaIds.map((id) => memberOf(open.cluster, id).name).filter((name) => !inReach.some((node) => node.name === name));
    await this.clusters.ledger.repairAgainFor(context, open.cluster, leftOut);
    return { leftOut };
  }
}

/** Whether a second primary is a paused worker's doing: that has requested a repair, and clients still write to the recorded primary. */
const isPromotedLate = async (clusters: ClusterAccess, open: OpenCluster, primaryId: string, credentials: EngineCredentials): Promise<boolean> => {
  if (open.cluster.requestedRepairId !== open.cluster.busyWith?.operationId) return false;
  const [primary] = await answeringOf(open, [primaryId], credentials);
  return primary?.health.role === 'primary' && (await routedWriter(clusters, open))?.name === primary.node.name;
};

/** Starts the replicas without the primary, so that they serve reads and a failover can choose one. */
const startReplicas = async (open: OpenCluster, primaryId: string, replicaIds: readonly string[], credentials: EngineCredentials): Promise<{ notice: string }> => {
  const { name } = memberOf(open.cluster, primaryId);
  const replicas = await nodesInReach(open, replicaIds);
  if (replicas.length === 0) throw new ConditionNotMet('no-replica-answers', `The machines of ${name} and of all replicas are unreachable: there is nothing to start.`, name, true);
  await onEach(replicas, (replica) => replicated(open).start(replica, credentials));
  return {
    notice:
      `The machine of ${name}, the primary, is unreachable. Its replicas are running; one must take over: ./holdfast clusters fail-over ${open.cluster.name}`,
  };
};

/** Releases log that no replica needs, and purges log on nearly full disks. Purges none if any node is unreachable, since that node may need it later. */
const freeDisks = async (clusters: ClusterAccess, open: OpenCluster, repairedIds: readonly string[], credentials: EngineCredentials): Promise<void> => {
  const [{ cluster }, engine] = [open, replicated(open)];
  // An engine without `dropLog` retains log for each replica instead.
  if (engine.dropLog === undefined) return releaseUnused(clusters, open, repairedIds, credentials);
  try {
    const nodes = await nodesInReach(open, cluster.nodes.map(({ id }) => id));
    if (nodes.length < cluster.nodes.length) return;
    for (const node of nodes) {
      if (judgeDisk(node, await node.machine.metrics()) !== undefined) await engine.dropLog(node, nodes.filter((other) => other !== node), credentials);
    }
  } catch (error) {
    // The repair continues. The watcher and the next repair check the disk again.
    Context.current().log.warn('Log that all nodes already have could not be purged.', { err: error });
  }
};

const endServer = async (open: OpenCluster, nodeId: string, allowed: FailoverAllowances, credentials: EngineCredentials): Promise<FencingMethod> => {
  if (await isGone(open.provider, nodeId)) return 'machine-gone';
  const [inReach] = allowed.primaryIsOff ? await nodesInReach(open, [nodeId]) : [await engineNode(open, nodeId)];
  if (inReach === undefined) return 'declared-off';
  // The primary may have recovered since the preflight check, as after a paused machine or a slow disk.
  if (serves(open, inReach, await replicated(open).health(inReach, credentials), allowed)) throw primaryServes(inReach.name);
  await replicated(open).halt(inReach);
  return 'server-stopped';
};

/** Throws `primary-starts` if the primary is starting and may have commits that no replica has. */
const serves = (open: OpenCluster, primary: EngineNode, health: NodeHealth, { dataLoss }: FailoverAllowances): boolean => {
  if (health.reachable) return health.role === 'primary';
  if (health.because !== 'starting' || confirmsCommits(open.cluster) || dataLoss) return health.because === 'full';
  throw new ConditionNotMet('primary-starts', `${primary.name} is starting, and may have commits that no replica has. Wait for it, or accept their loss (--allow-data-loss).`, primary.name, true);
};

import { setTimeout as delay } from 'node:timers/promises';
import {
  allTold,
  decideGivingUp,
  decideHold,
  decideRelease,
  decideUnlink,
  hasReachedStop,
  hasServed,
  linkOf,
  PROMOTION_LAG_BYTES_MAX,
  servingPrimaryOf,
  syncPolicyOf,
  whyNotHeld,
  type ClusterEvent,
  type EngineCredentials,
  type EngineNode,
  type ExistingCluster,
  type Replay,
  type Told,
} from '@holdfast/domain';
import type { MayFail, StandbyActivities, StepContext, TakeOver } from '@holdfast/workflows/contracts';
import { Context } from '@temporalio/activity';
import { ConditionNotMet, problemOf, Refused, toApplicationFailure } from './lib/calls/failures.js';
import { cancellationSignal, forAll, untilContent } from './lib/calls/poll.js';
import { claimedNode, engineNode, memberOf, type ClusterAccess, type OpenCluster } from './lib/cluster/cluster-access.js';
import { partOf, replicated } from './lib/cluster/engine-drivers.js';
import { recordedServers } from './lib/cluster/recorded-servers.js';
import type { WatchRecord } from './lib/cluster/watch-record.js';
import { pointName } from './lib/endpoints/dns-name.js';
import { isLost, unlessLost } from './lib/failover/lost-node.js';
import { problemsOn } from './lib/security/password-changes.js';
import { chooseSuccessor, isPassedOver } from './lib/standby/site-successor.js';
import { findSource, openAsPlain, openOther, releaseOnSource, routeWritesOf, shutOutFormerStandby, sourceVersionOf, standbyOf } from './lib/standby/source.js';

/** Longer than the step that fences, with its undo. */
const HOLD_MS = 90_000;
const FENCE_MS = 15_000;
const CATCH_UP_MS = 10_000;
/** A site that answers is stopped within this time. Clients wait meanwhile. */
const STOP_FORMER_MS = 3_000;
const WARM_UP_MS = 1_000;
const REACHING_STOP = { timeoutMs: 30_000, intervalMs: 500 };
const PREFLIGHT = { timeoutMs: 3_000, intervalMs: 200 };

type SwitchCalls = Omit<StandbyActivities, 'joinSource' | 'releaseSource' | 'leaveSource' | 'fenceSite' | 'followSource' | 'setReplay'>;

/** Lets a standby take the writes. */
export class SiteSwitchActivities implements SwitchCalls {
  constructor(
    private readonly clusters: ClusterAccess,
    private readonly watches: WatchRecord,
    private readonly following: { followSource(context: StepContext, isBrief: boolean): Promise<Told> },
  ) {}

  async prepareTakeOver(context: StepContext, takeOver: TakeOver): Promise<{ readonly nodeId: string }> {
    if (takeOver.how === 'planned') return { nodeId: (await this.#preparePlanned(context)).machine.id };
    const [open, credentials] = [await openAsPlain(this.clusters, context), await this.clusters.credentials(context)];
    if (takeOver.how === 'detached') await this.#requireStopReached(open.cluster);
    const { node, loss } = await chooseSuccessor(open, credentials, await this.watches.kept(open.cluster.id));
    const nodeId = node.machine.id;
    if (takeOver.how !== 'forced' || takeOver.lostSince === '') return { nodeId };
    // The plan's time is that of the best node, which may be lost by now.
    if (loss.is === 'nothing' || (loss.is === 'since' && loss.since >= takeOver.lostSince)) return { nodeId };
    throw new ConditionNotMet('data-at-risk', `No reachable node is known to have all writes until ${takeOver.lostSince}. Review a new plan.`, node.name, true);
  }

  /** Not retried, since each attempt pauses the clients. */
  async fenceSourceSite(context: StepContext, nodeId: string): Promise<void> {
    const { ledger } = this.clusters;
    const open = await this.clusters.open(context);
    const hold = { operationId: context.operationId, until: new Date((await ledger.now()).getTime() + HOLD_MS).toISOString() };
    const held = await ledger.recordOn(context, standbyOf(open.cluster).sourceId, (now) => decideHold(now, hold));
    if (standbyOf(open.cluster).followed !== sourceVersionOf(held)) {
      throw new ConditionNotMet('switch-not-complete', `${held.name} keeps the writes, since it was changed during the switch. Switch again.`, undefined, true);
    }
    const source = await openOther(this.clusters, held, open.fencing);
    const [engine, credentials] = [replicated(source), await this.clusters.credentials(context)];
    const node = await engineNode(open, nodeId);
    // The pause must not wait for another site. Only the switch that holds the source may disconnect one, or two switches would end each other.
    const others = (held.standbys ?? []).filter(({ id }) => id !== open.cluster.id).flatMap(({ nodeNames }) => nodeNames);
    await releaseOnSource(this.clusters, source, others);
    // Opens the connections that the pause needs. The node that is to take over must answer.
    const warmUp = problemsOn(open, open.cluster.nodes.filter(hasServed), async (each) => engine.connectAhead?.(each, credentials));
    const [primary] = await Promise.all([claimedNode(source, servingPrimaryOf(held).id), Promise.race([warmUp, delay(WARM_UP_MS, undefined, { ref: false })])]);
    await engine.connectAhead?.(node, credentials);
    this.#turnWritersAway(source);
    const replicas = held.nodes.filter(({ role, status }) => role === 'replica' && status === 'active');
    try {
      const position = await engine.fence(primary, await this.clusters.credentialsOf(held), FENCE_MS, [node, ...recordedServers(replicas, primary)]);
      await engine.waitForPosition(node, position, credentials, CATCH_UP_MS);
    } catch (error) {
      cancellationSignal().throwIfAborted();
      const { type, message } = toApplicationFailure(error);
      throw type === 'stale-fencing-token' ? error : new ConditionNotMet('switch-not-complete', `${held.name} keeps the writes. ${message}`, undefined, true);
    }
  }

  async unfenceSource(context: StepContext): Promise<Told> {
    const { ledger } = this.clusters;
    const open = await this.clusters.open(context);
    // The switch was decided, and the machine of its successor is gone.
    if (open.cluster.standby === undefined) return undefined;
    const held = await this.#other(context, open.cluster.standby.sourceId);
    if (held.heldBy?.operationId !== context.operationId) return undefined;
    const [source, primaryId] = [await openOther(this.clusters, held, open.fencing), servingPrimaryOf(held).id];
    const problem = await problemOf(async () => replicated(source).unfence(await claimedNode(source, primaryId), await this.clusters.credentialsOf(held)));
    if (problem !== undefined && !(await isLost(source, primaryId))) throw new ConditionNotMet('source-not-serving', problem, undefined, false);
    if (problem === undefined && (await problemOf(() => routeWritesOf(this.clusters, source, primaryId))) !== undefined) {
      await ledger.requestRepair({ ...context, clusterId: held.id }, 'its read-write address may lead to a replica');
    }
    await ledger.recordOn(context, held.id, (now) => decideRelease(now, context.operationId, problem !== undefined));
    return allTold(problem && `The primary of ${held.name} may be stopped. It is replaced or repaired as soon as its site can be reached. ${problem}`);
  }

  async recordTakeOver(context: StepContext, nodeId: string, takeOver: TakeOver): Promise<MayFail> {
    const [{ ledger }, { clusterId, operationId }] = [this.clusters, context];
    const cluster = await ledger.held(context);
    if (cluster.standby === undefined) return {};
    // Its link has moved if two other sites have switched.
    const sourceId = (takeOver.how === 'detached' ? (await findSource(ledger.store, cluster))?.id : undefined) ?? cluster.standby.sourceId;
    let source: ExistingCluster;
    try {
      source = await ledger.recordOn(context, sourceId, (now) =>
        takeOver.how === 'detached'
          ? decideUnlink(now, clusterId)
          : decideGivingUp(now, cluster, operationId, takeOver.how === 'forced' ? takeOver.lostSince : undefined),
      );
    } catch (error) {
      if (error instanceof Refused && error.code !== 'lock-not-held') return { failsWith: { code: error.code, message: error.message } };
      throw error;
    }
    const [first, dnsName] = [servingPrimaryOf(cluster), source.endpointOnNodes?.dnsName];
    const standbys = [...(source.standbys ?? []).filter(({ id }) => id !== clusterId), linkOf(source)];
    const moved = {
      ...(dnsName !== undefined && cluster.endpointOnNodes && { dnsName }),
      ...(source.terminationProtection === true && { terminationProtection: true as const }),
    };
    const taken = takeOver.how === 'detached' ? { standbys: [] } : { standbys, ...moved };
    if (takeOver.how === 'detached') await shutOutFormerStandby(this.clusters, context, source);
    // A node that has missed the stop has the mistake, and no failover may choose it.
    const unstopped = cluster.nodes.filter(({ id, status }) => id !== nodeId && status === 'active' && cluster.standby?.stoppedIds?.includes(id) === false);
    const events: (ClusterEvent | false)[] = [
      ...unstopped.map(({ id }) => ({ type: 'NodeFenced' as const, data: { clusterId, nodeId: id } })),
      memberOf(cluster, nodeId).status === 'fenced' && { type: 'NodeUnfenced', data: { clusterId, nodeId } },
      first.id !== nodeId && { type: 'NodePromoted', data: { clusterId, nodeId, demotedId: first.id } },
      { type: 'StandbyPromoted', data: { clusterId, ...taken } },
    ];
    await ledger.record(
      context,
      events.filter((event) => event !== false),
    );
    return {};
  }

  async stopFormerSource(context: StepContext, sourceId: string): Promise<Told> {
    const open = await this.clusters.open(context);
    const former = await this.#other(context, sourceId);
    const { primaryId } = { ...former.standby?.former };
    if (primaryId === undefined || former.standby?.switchId !== context.operationId) return undefined;
    const source = await openOther(this.clusters, former, open.fencing);
    const stopping = problemOf(async () => replicated(source).halt(await claimedNode(source, primaryId)));
    const problem = await Promise.race([stopping, delay(STOP_FORMER_MS, 'It does not respond.', { ref: false })]);
    // Its end no longer matters.
    stopping.catch(() => undefined);
    return allTold(
      problem && `${former.name} was not stopped, and clients at its site may still write to it. It is stopped once it can be reached. ${problem}`,
    );
  }

  async finishReplay(context: StepContext, nodeId: string, replay: Replay): Promise<MayFail> {
    const open = await this.clusters.open(context);
    const [{ cluster }, credentials] = [open, await this.clusters.credentials(context)];
    if (cluster.standby !== undefined) return { failsWith: { code: 'site-taken-over', message: `${cluster.standby.sourceName} has taken the writes back.` } };
    const others = cluster.nodes.filter(({ id, status }) => id !== nodeId && status === 'active');
    try {
      await unlessLost(open, nodeId, undefined, replayOn(open, nodeId, replay, credentials));
    } catch (error) {
      if (others.length === 0 || !(await isPassedOver(this.clusters, context, nodeId))) throw error;
      const { name } = memberOf(cluster, nodeId);
      const problems = await problemsOn(open, others, ({ machine }) => replayOn(open, machine.id, replay, credentials));
      return { failsWith: { code: 'primary-lost', message: [`${name} was lost during its promotion, so a failover takes over.`, ...problems].join(' ') } };
    }
    if (cluster.replication !== 'sync') return {};
    // No commit may be acknowledged before a replica has it. A replica that is passed over gets the policy from a repair.
    const policy = syncPolicyOf(
      cluster,
      cluster.nodes.map(({ name }) => name),
    );
    const setPolicy = (server: EngineNode): Promise<void> => replicated(open).setSyncPolicy(server, policy, credentials);
    await forAll([() => engineNode(open, nodeId).then(setPolicy), () => problemsOn(open, others, setPolicy)], (part): Promise<unknown> => part());
    return {};
  }

  async moveSiteName(context: StepContext, sourceId: string): Promise<Told> {
    const { ledger, drivers } = this.clusters;
    const cluster = await ledger.held(context);
    const { dnsName } = { ...cluster.endpointOnNodes };
    for (const { id } of (cluster.standbys ?? []).filter(({ id: other }) => other !== sourceId)) {
      await ledger.requestRepair({ ...context, clusterId: id }, `${cluster.name} has become its source`);
    }
    if (dnsName === undefined || cluster.standby !== undefined) return undefined;
    await ledger.recordOn(context, sourceId, ({ id: clusterId, endpointOnNodes }) => ({
      accepted: true,
      events: endpointOnNodes?.dnsName === dnsName ? [{ type: 'SiteNameGivenUp', data: { clusterId } }] : [],
    }));
    return allTold(await pointName(drivers, { cluster }));
  }

  /** The proxy would keep clients waiting for the stopped primary. A replica's refusal sends them to the other site at once. Not awaited. */
  #turnWritersAway(source: OpenCluster): void {
    const [{ log }, [replicaId]] = [Context.current(), source.cluster.endpoint?.readOnlyNodeIds ?? []];
    if (replicaId === undefined) return;
    routeWritesOf(this.clusters, source, replicaId).catch((err: unknown) => void log.warn('Clients of the source wait for its stopped primary.', { err }));
  }

  #other(context: StepContext, clusterId: string): Promise<ExistingCluster> {
    return this.clusters.ledger.current({ ...context, clusterId }) as Promise<ExistingCluster>;
  }

  /** A forced switch states what it lacks instead. */
  async #requireStopReached(cluster: ExistingCluster): Promise<void> {
    const { stopAt, stoppedIds = [] } = standbyOf(cluster);
    if (stopAt === undefined) return;
    const sentence = `${cluster.name} has not received every commit before ${stopAt} yet. See ./holdfast clusters show ${cluster.name}.`;
    await untilContent(async () => {
      const readings = (await this.watches.kept(cluster.id)).filter(({ nodeId, condition }) => stoppedIds.includes(nodeId) && condition !== 'unreachable');
      return readings.some((reading) => hasReachedStop(cluster, reading)) ? undefined : new ConditionNotMet('standby-behind', sentence, undefined, true);
    }, REACHING_STOP);
  }

  /** Returns whether there were any. No repair can run now, and the switch would bring a former CA, password or parameter back. */
  async #adoptChanges(context: StepContext): Promise<boolean> {
    const isUpToDate = async (): Promise<boolean> => {
      const { followed, sourceId } = standbyOf(await this.clusters.ledger.held(context));
      return followed === sourceVersionOf(await this.#other(context, sourceId));
    };
    if (await isUpToDate()) return false;
    const told = await this.following.followSource(context, true);
    if (await isUpToDate()) return true;
    const sentence = ['The standby lacks the latest changes of its source.', told?.notice, 'Switch when it is healthy; if the site is lost, add --force.'];
    throw new ConditionNotMet('standby-behind', sentence.filter(Boolean).join(' '), undefined, true);
  }

  async #requireCaughtUp(context: StepContext): Promise<{ readonly source: OpenCluster; readonly primary: EngineNode; readonly node: EngineNode }> {
    const open = await openAsPlain(this.clusters, context);
    const held = await this.#other(context, standbyOf(open.cluster).sourceId);
    const refusal = whyNotHeld(held, context.operationId);
    if (refusal !== undefined) throw new Refused(refusal);
    const [source, theirs] = [await openOther(this.clusters, held), await this.clusters.credentialsOf(held)];
    const [primary, node] = await Promise.all([engineNode(source, servingPrimaryOf(held).id), engineNode(open, servingPrimaryOf(open.cluster).id)]);
    await untilContent(async () => {
      const health = await replicated(source).health(primary, theirs);
      const view = health.reachable ? health.replicas.find(({ name, streaming }) => name === node.name && streaming) : undefined;
      if (view !== undefined && view.replayLagBytes <= PROMOTION_LAG_BYTES_MAX) return undefined;
      const why = health.reachable ? `${node.name} is ${view ? 'too far behind' : 'not streaming from'} ${primary.name}.` : health.problem;
      return new ConditionNotMet('standby-behind', `${why} Switch when it has caught up; if the site is lost, add --force.`, node.name, true);
    }, PREFLIGHT);
    return { source, primary, node };
  }

  async #preparePlanned(context: StepContext): Promise<EngineNode> {
    // Again after changes, since they may restart a server.
    const first = await this.#requireCaughtUp(context);
    const { source, primary, node } = (await this.#adoptChanges(context)) ? await this.#requireCaughtUp(context) : first;
    const [engine, theirs, credentials] = [replicated(source), await this.clusters.credentialsOf(source.cluster), await this.clusters.credentials(context)];
    const lost = (await engine.tablesLostBySwitchover?.(primary, theirs)) ?? [];
    if (lost.length > 0 && ((await this.clusters.ledger.accepted(context))?.input as { allowDataLoss?: true }).allowDataLoss !== true) {
      const names = lost.map(({ name }) => name).join(', ');
      throw new ConditionNotMet(
        'data-at-risk',
        `These tables are not replicated, and would be empty: ${names}. To accept that, add --allow-data-loss.`,
        undefined,
        true,
      );
    }
    await engine.prepareSwitchover(primary, node, credentials);
    return node;
  }
}

const replayOn = async (open: OpenCluster, nodeId: string, replay: Replay, credentials: EngineCredentials): Promise<void> => {
  const node = { ...(await claimedNode(open, nodeId)), standby: replay };
  if (!(await replicated(open).health(node, credentials)).reachable) {
    // A former primary may still require a lease that nobody grants.
    await node.machine.leases?.waive();
    await replicated(open).start(node, credentials);
  }
  await partOf(open, 'standby').finishReplay?.(node, credentials, cancellationSignal());
};

import { allTold, decideUnlink, hasServed, primaryOf, replayOf, settingsToFollow, type ExistingCluster, type Replay, type Told } from '@holdfast/domain';
import type { StandbyActivities, StepContext } from '@holdfast/workflows/contracts';
import type { Ports } from './lib/backups/backup-jobs.js';
import { ConditionNotMet, problemOf } from './lib/calls/failures.js';
import { cancellationSignal } from './lib/calls/poll.js';
import { claimedNode, memberOf, nodesInReach, type ClusterAccess, type OpenCluster } from './lib/cluster/cluster-access.js';
import { partOf, replicated } from './lib/cluster/engine-drivers.js';
import { endFormerGrants } from './lib/failover/leases.js';
import { answeringOf } from './lib/nodes/answering.js';
import { restartIfNeeded } from './lib/nodes/restarts.js';
import type { Certifier } from './lib/security/certifier.js';
import { problemsOn } from './lib/security/password-changes.js';
import { followNode, reachStop, sentenceFor, type NodeToFollow } from './lib/standby/follow-node.js';
import {
  applyPasswords,
  beginFollowingPasswords,
  copyClientSecrets,
  copyOwnSecrets,
  finishFollowingPasswords,
  followAuthority,
} from './lib/standby/followed-secrets.js';
import { haltIfWriting, whileFencing } from './lib/standby/site-fence.js';
import {
  findSource,
  linkedNames,
  linkToSource,
  releaseOnSource,
  openAsPlain,
  openSource,
  primaryOfSource,
  shutOutFormerStandby,
  sourceVersionOf,
  standbyOf,
} from './lib/standby/source.js';

type FollowingCalls = Pick<StandbyActivities, 'joinSource' | 'releaseSource' | 'leaveSource' | 'fenceSite' | 'followSource' | 'setReplay'>;

/** Keeps a standby following its source. */
export class FollowingActivities implements FollowingCalls {
  private readonly clusters: ClusterAccess;

  constructor(
    private readonly certifier: Certifier,
    private readonly ports: Ports,
  ) {
    this.clusters = certifier.clusters;
  }

  async joinSource(context: StepContext): Promise<void> {
    const { cluster: source } = await linkToSource(this.clusters, context, await this.clusters.ledger.held(context));
    await copyOwnSecrets(this.clusters, context, source);
    await this.#adoptSettings(context, source);
    await this.clusters.ledger.record(context, [{ type: 'SourceFollowed', data: { clusterId: context.clusterId, followed: sourceVersionOf(source) } }]);
  }

  async releaseSource(context: StepContext, sourceId: string, nodeNames: readonly string[]): Promise<Told> {
    const cluster = await this.clusters.ledger.held(context);
    const problem = await problemOf(async () => {
      const source = await openSource(this.clusters, { name: cluster.name, standby: { sourceId } });
      await releaseOnSource(this.clusters, source, [...new Set([...nodeNames, ...linkedNames(source.cluster, cluster.id)])]);
    });
    return allTold(problem && `The source retains log for ${cluster.name} until it can be repaired. ${problem}`);
  }

  async leaveSource(context: StepContext, sourceId: string, isLogRetained: boolean): Promise<void> {
    const { ledger } = this.clusters;
    const source = await findSource(ledger.store, { standby: { sourceId } });
    if (source === undefined) return;
    await ledger.recordOn(context, source.id, (now) => decideUnlink(now, context.clusterId));
    await shutOutFormerStandby(this.clusters, context, source);
    if (isLogRetained) await ledger.requestRepair({ ...context, clusterId: source.id }, 'it retains log for a former standby');
  }

  async fenceSite(context: StepContext): Promise<Told> {
    const { clusterId } = context;
    const open = await openAsPlain(this.clusters, context);
    const [{ cluster }, credentials] = [open, await this.clusters.credentials(context)];
    await this.#adoptSource(context, cluster);
    const writers: string[] = [];
    const problems = await problemsOn(open, cluster.nodes.filter(hasServed), async (node) => {
      if (await haltIfWriting(open, node, credentials)) writers.push(node.machine.id);
    });
    const fenced = writers.filter((id) => memberOf(cluster, id).status !== 'fenced');
    await this.clusters.ledger.record(
      context,
      fenced.map((nodeId) => ({ type: 'NodeFenced', data: { clusterId, nodeId } })),
    );
    const first = primaryOf(cluster);
    if (first !== undefined && (await nodesInReach(open, [first.id])).length === 0) {
      const others = cluster.nodes.filter(({ id, status }) => id !== first.id && status === 'active' && !writers.includes(id));
      const [next] = await answeringOf(
        open,
        others.map(({ id }) => id),
        credentials,
      );
      if (next) await this.clusters.ledger.record(context, [{ type: 'NodePromoted', data: { clusterId, nodeId: next.node.machine.id, demotedId: first.id } }]);
    }
    return allTold(...problems);
  }

  async followSource(context: StepContext, isBrief = false): Promise<Told> {
    const { clusters, certifier } = this;
    const told: (string | undefined)[] = [];
    const problem = await problemOf(async () => {
      const before = await clusters.open(context);
      // The source's passwords may be ahead of a stopped standby's for good.
      if (standbyOf(before.cluster).stopAt !== undefined) return void told.push(...(await this.#keepStopped(context, before)));
      const { cluster: source } = await openSource(clusters, before.cluster);
      await beginFollowingPasswords(clusters, context, source);
      const problems = await followAuthority(certifier, context, source);
      problems.push(...(await this.#installExtensions(context, source)));
      await this.#adoptSettings(context, source);
      const inReach = await nodesInReach(
        before,
        before.cluster.nodes.filter(hasServed).map(({ id }) => id),
      );
      const isOutdated = async (): Promise<boolean> =>
        sourceVersionOf((await findSource(clusters.ledger.store, before.cluster)) ?? source) !== sourceVersionOf(source);
      // One at a time, so that the others can take over if a copy is cut short.
      for (const { machine } of inReach) {
        const [open, credentials] = [await openAsPlain(clusters, context), await clusters.credentials(context)];
        const fenced = open.cluster.nodes.filter(({ id, status }) => status === 'fenced' && id !== machine.id);
        const failed = await problemOf(
          async () => void told.push(await whileFencing(open, fenced, credentials, this.#follow(context, machine.id, { isOutdated, isBrief }))),
        );
        if (failed === undefined) continue;
        problems.push(failed);
        // Its copy may be going on, and the next repair waits for it.
        if (await isOutdated()) break;
      }
      told.push(...problems, ...(await finishFollowingPasswords(certifier, context)));
      const missed = before.cluster.nodes.filter((node) => hasServed(node) && !inReach.some(({ name }) => name === node.name));
      if (missed.length > 0)
        await clusters.ledger.requestRepair(
          context,
          'a node has missed changes of the source',
          missed.map(({ id }) => id),
        );
      const followed = { clusterId: context.clusterId, followed: sourceVersionOf(source) };
      if (problems.length === 0) await clusters.ledger.record(context, [{ type: 'SourceFollowed', data: followed }]);
    });
    return allTold(...told, problem);
  }

  async setReplay(context: StepContext, replay: Replay): Promise<Told> {
    const open = await this.clusters.open(context);
    const [{ cluster }, credentials] = [open, await this.clusters.credentials(context)];
    const [nodes, doneIds] = [cluster.nodes.filter(({ status }) => status === 'active'), [] as string[]];
    const problems = await problemsOn(open, nodes, async (node) => {
      if ((await partOf(open, 'standby').setReplay?.({ ...node, standby: replay }, credentials)) !== 'too-late') return void doneIds.push(node.machine.id);
      throw alreadyApplied(node.name);
    });
    if (doneIds.length === 0) {
      const sentence = `Nothing was changed. ${problems.join(' ')} For an earlier time, restore a backup of ${standbyOf(cluster).sourceName}.`;
      throw new ConditionNotMet('replay-not-changed', sentence, undefined, true);
    }
    const stopped = replay.stopAt !== undefined && { stoppedIds: doneIds.sort() };
    await this.clusters.ledger.record(context, [{ type: 'StandbyReplayChanged', data: { clusterId: cluster.id, ...replay, ...stopped } }]);
    const isPrompt = (replay.delayMs ?? replay.stopAt) === undefined;
    if (isPrompt && cluster.parameters !== undefined) await this.clusters.ledger.requestRepair(context, 'a delay overrides some parameters');
    if (problems.length === 0) return undefined;
    await this.clusters.ledger.requestRepair(context, 'a node has missed a change of the delay');
    return allTold(...problems, stopped ? 'Only the other nodes have stopped, and only they can take over.' : undefined);
  }

  /** After a switch between two other sites. A stopped standby adopts nothing else, and could otherwise not take over. */
  async #adoptSource(context: StepContext, cluster: ExistingCluster): Promise<void> {
    const { ledger } = this.clusters;
    const now = await findSource(ledger.store, cluster);
    if (now === undefined || now.id === standbyOf(cluster).sourceId) return;
    await ledger.record(context, [{ type: 'SourceSettingsAdopted', data: { clusterId: cluster.id, source: settingsToFollow(now, cluster).source } }]);
  }

  async #adoptSettings(context: StepContext, source: ExistingCluster): Promise<void> {
    const { ledger } = this.clusters;
    await copyClientSecrets(this.clusters, context, source);
    const settings = settingsToFollow(source, await ledger.held(context));
    await ledger.record(context, [{ type: 'SourceSettingsAdopted', data: { clusterId: context.clusterId, ...settings } }]);
  }

  async #installExtensions(context: StepContext, { extensions = [] }: ExistingCluster): Promise<string[]> {
    const [open, credentials] = [await this.clusters.open(context), await this.clusters.credentials(context)];
    const added = extensions.filter((name) => open.cluster.extensions?.includes(name) !== true);
    if (added.length === 0) return [];
    return problemsOn(open, open.cluster.nodes.filter(hasServed), async (node) => void (await partOf(open, 'extensions').install(node, added, credentials)));
  }

  /** Lets the servers reach the stop, and stops the replay of those that have missed the stop. One that is past it cannot take over. */
  async #keepStopped(context: StepContext, open: OpenCluster): Promise<string[]> {
    const [{ cluster }, { ledger }, credentials] = [open, this.clusters, await this.clusters.credentials(context)];
    const [replay, { stoppedIds = [] }] = [replayOf(standbyOf(cluster)), standbyOf(cluster)];
    const active = cluster.nodes.filter(({ status }) => status === 'active');
    const outcomes = new Map<string, string | undefined>();
    const problems = await problemsOn(open, active, async (node) => {
      if (stoppedIds.includes(node.machine.id)) return reachStop(this.clusters, this.ports, context, open, node);
      outcomes.set(node.machine.id, await partOf(open, 'standby').setReplay?.({ ...node, standby: replay }, credentials));
      if (outcomes.get(node.machine.id) === 'too-late') throw alreadyApplied(node.name);
    });
    const ids = [...stoppedIds, ...[...outcomes].flatMap(([id, outcome]) => (outcome === 'too-late' ? [] : [id]))].sort();
    if (ids.length > stoppedIds.length)
      await ledger.record(context, [{ type: 'StandbyReplayChanged', data: { clusterId: cluster.id, ...replay, stoppedIds: ids } }]);
    const missed = active.filter(({ id }) => !stoppedIds.includes(id) && !outcomes.has(id)).map(({ id }) => id);
    if (missed.length > 0) await ledger.requestRepair(context, 'a node has missed the stop', missed);
    return problems;
  }

  async #follow(context: StepContext, nodeId: string, limits: Pick<NodeToFollow, 'isOutdated' | 'isBrief'>): Promise<string | undefined> {
    const { clusters, ports } = this;
    const open = await clusters.open(context);
    const [node, credentials] = [await claimedNode(open, nodeId), await clusters.credentials(context)];
    const { clusterId } = context;
    const isFenced = memberOf(open.cluster, nodeId).status === 'fenced';
    const from = await linkToSource(clusters, context, open.cluster);
    const [engine, source] = [replicated(from), await primaryOfSource(from)];
    // A former primary may have restarted, blocked only by its missing lease.
    if (isFenced) await haltIfWriting({ ...open, engine: from.engine }, node, credentials);
    await node.machine.leases?.waive();
    if (node.machine.leases !== undefined) await endFormerGrants(open, node.machine);
    const mustRejoin = isFenced || !(await engine.hasCompleteData(node));
    // The server's own accounts come first where it runs, since it may log in to the source with one of them.
    if (!mustRejoin && (await engine.health(node, credentials)).reachable) requireNone(await applyPasswords(clusters, context, [nodeId]));
    const rejoined = await followNode(clusters, { node, source, credentials, signal: cancellationSignal(), ports, context, from, mustRejoin, ...limits });
    if (rejoined !== undefined || standbyOf(open.cluster).unfollowedIds?.includes(nodeId) === true) {
      await clusters.ledger.record(context, [{ type: 'NodeRejoined', data: { clusterId, nodeId, upstreamId: source.machine.id, way: 'as-is', ...rejoined } }]);
    }
    requireNone(await applyPasswords(clusters, context, [nodeId]));
    await open.engine.extensions?.apply(node, credentials);
    await restartIfNeeded(await clusters.open(context), node, credentials);
    return rejoined && sentenceFor(node, rejoined);
  }
}

const alreadyApplied = (name: string): Error => new ConditionNotMet('already-applied', `${name} has already applied later commits.`, name, true);

const requireNone = (problems: readonly string[]): void => {
  if (problems.length > 0) throw new ConditionNotMet('passwords-not-rotated', problems.join(' '), undefined, false);
};

import { statusWord, type EngineNode, type MemberHealth, type Told } from '@holdfast/domain';
import type { GroupActivities, StepContext } from '@holdfast/workflows/contracts';
import { Context } from '@temporalio/activity';
import { awaitUnarchivedLog } from './lib/backups/unarchived-log.js';
import { engineNode, engineNodes, hasServed, isGone, memberOf, nodesInReach, type ClusterAccess } from './lib/cluster/cluster-access.js';
import { ConditionNotMet } from './lib/calls/failures.js';
import { updateFormerRules } from './lib/security/firewall.js';
import { groupOf, joinAmong, lookAtMember, rememberAmong, type OpenGroup, type SeenMember } from './lib/cluster/group-access.js';
import { expectMachineSilent, expectRoutedByFacts } from './lib/failover/lost-node.js';
import { readUntil, cancellationSignal, forAll, untilContent } from './lib/calls/poll.js';
import { adoptParameters } from './lib/nodes/restarts.js';
import { expectNoSecondGroup, noteGivenUp, readmitReturned } from './lib/failover/split-group.js';
import type { WatchRecord } from './lib/cluster/watch-record.js';

/** A clean shutdown flushes memory to disk. No client waits for the member meanwhile. */
const LEAVE_TIMEOUT_MS = 120_000;

/** Manages the membership of a multi-primary group. */
export class GroupActivitiesOnDriver implements GroupActivities {
  constructor(
    private readonly clusters: ClusterAccess,
    private readonly watches: WatchRecord,
  ) {}

  async bootstrapGroup(context: StepContext, nodeId: string, memberIds: readonly string[]): Promise<{ notice: string } | undefined> {
    const { driver, open, credentials } = await groupOf(this.clusters, context);
    await driver.bootstrapGroup(await engineNode(open, nodeId), await engineNodes(open, memberIds), credentials);
    await this.clusters.ledger.record(context, [{ type: 'MemberJoined', data: { clusterId: context.clusterId, nodeId } }]);
    return driver.noticeOfFirstStart?.();
  }

  async joinGroup(context: StepContext, nodeId: string, memberIds: readonly string[], how?: 'unless-group-is-down'): Promise<Told> {
    const { driver, open, credentials } = await groupOf(this.clusters, context);
    const node = await engineNode(open, nodeId);
    await updateFormerRules(open, context, [nodeId, ...memberIds]);
    try {
      await joinAmong({ driver, open, credentials }, node, memberIds);
    } catch (error) {
      if (how === undefined || !(await staysWithoutQuorum({ driver, open, credentials }, node, memberIds))) throw error;
      await this.clusters.ledger.requestRepair(context, `${node.name} could not rejoin its group`);
      const remedy = `A repair starts automatically; during maintenance, run ./holdfast clusters repair ${open.cluster.name}`;
      return { notice: `${node.name} has not rejoined, since its group has lost its majority. ${remedy}` };
    }
    await adoptParameters(open, node, credentials);
    await this.clusters.ledger.record(context, [{ type: 'MemberJoined', data: { clusterId: context.clusterId, nodeId } }]);
    return undefined;
  }

  async rememberMembers(context: StepContext, nodeIds: readonly string[], memberIds: readonly string[]): Promise<void> {
    const { driver, open, credentials } = await groupOf(this.clusters, context);
    const members = await engineNodes(open, memberIds);
    const running = nodeIds.filter((id) => memberOf(open.cluster, id).status === 'active');
    await forAll(running, async (id) => driver.rememberMembers(await engineNode(open, id), members, credentials));
  }

  /** Also aborts an unfinished join. */
  async leaveGroup(context: StepContext, nodeId: string, how?: 'for-good'): Promise<void> {
    const { driver, open, credentials } = await groupOf(this.clusters, context);
    if (await isGone(open.provider, nodeId)) return;
    // No notice: the members that stay nearly always have the same log, and a gap is reported and closed by a new backup.
    const unarchived = how === 'for-good' ? await awaitUnarchivedLog(open, nodeId) : undefined;
    if (unarchived !== undefined) Context.current().log.warn(`${memberOf(open.cluster, nodeId).name} leaves its group before it has archived all of its log.`);
    await driver.leaveGroup(await engineNode(open, nodeId), credentials, LEAVE_TIMEOUT_MS, cancellationSignal());
  }

  async verifyGroup(context: StepContext, memberIds: readonly string[]): Promise<void> {
    await watchMembers(this.clusters, context, memberIds, 'verification-failed', (seen, names) =>
      seen.members.join() === names.join() ? undefined : `sees ${seen.members.join(', ') || 'no members'}, not ${names.join(', ')}`,
    );
  }

  async preflightLeave(context: StepContext, stayingIds: readonly string[]): Promise<void> {
    await watchMembers(this.clusters, context, stayingIds, 'quorum-at-risk', (seen, names) => {
      const unheard = names.filter((name) => seen.unheard?.includes(name));
      if (unheard.length > 0) return `gets no messages from ${unheard.join(', ')}, so the group could lose its majority. Repair the cluster first`;
      const staying = names.filter((name) => seen.members.includes(name)).length;
      return staying * 2 > seen.groupSize ? undefined : `sees ${seen.groupSize} members, of which only ${staying} stay`;
    });
  }

  async preflightLost(context: StepContext, lostId: string, stayingIds: readonly string[]): Promise<void> {
    await expectLost(await groupOf(this.clusters, context), lostId, stayingIds, this.watches);
  }

  async expectMemberLost(context: StepContext, lostId: string): Promise<{ answeringIds: string[] }> {
    const group = await groupOf(this.clusters, context);
    const otherIds = group.open.cluster.nodes.filter(hasServed).map(({ id }) => id).filter((id) => id !== lostId);
    await expectMachineSilent(group.open, lostId);
    await expectLost(group, lostId, otherIds, this.watches);
    return { answeringIds: (await nodesInReach(group.open, otherIds)).map(({ machine }) => machine.id) };
  }

  async expectServing(context: StepContext, nodeId: string): Promise<void> {
    const { driver, open, credentials } = await groupOf(this.clusters, context);
    const [node] = await nodesInReach(open, [nodeId]);
    const seen = node && (await driver.memberHealth(node, credentials));
    const { name } = memberOf(open.cluster, nodeId);
    if (seen?.reachable !== true || !seen.writable) {
      throw new ConditionNotMet(
        'member-not-serving',
        `${name} does not accept writes, and this operation needs it. Repair the cluster or replace the node first.`,
        name,
        true,
      );
    }
  }

  async forgetLost(context: StepContext, stayingIds: readonly string[]): Promise<void> {
    await rememberAmong(await groupOf(this.clusters, context), stayingIds);
  }

  /** Skips members that have never served. */
  async startGroup(context: StepContext, memberIds: readonly string[], withoutSilent = false): Promise<void> {
    const { driver, open, credentials } = await groupOf(this.clusters, context);
    const served = memberIds.filter((id) => hasServed(memberOf(open.cluster, id)));
    if (served.length === 0) return;
    if (context.aside !== true) await expectRoutedByFacts(this.clusters, open);
    const { lastStoppedId } = open.cluster;
    const isComplete = lastStoppedId !== undefined && (await nodesInReach(open, [lastStoppedId])).length > 0;
    const members = withoutSilent || isComplete ? await nodesInReach(open, served) : await engineNodes(open, served);
    const lost = served.map((id) => memberOf(open.cluster, id).name).filter((name) => !members.some((node) => node.name === name));
    const wrong = open.cluster.nodes.filter(({ differs }) => differs !== undefined).map(({ name }) => name);
    await updateFormerRules(open, context, members.map(({ machine }) => machine.id));
    await readmitReturned({ driver, open, credentials }, members.map(({ machine }) => machine.id));
    const mayConvert = statusWord(open.cluster) === 'starting';
    const { missing = [] } = await driver.startGroup(members, credentials, cancellationSignal(), { lost, wrong, ...(mayConvert && { mayConvert }) });
    await noteGivenUp(members.filter(({ name }) => !missing.includes(name)), withoutSilent || isComplete ? [...lost, ...missing] : []);
  }
}

type Serving = Extract<MemberHealth, { reachable: true }>;

/** Polls the members until each is writable and passes `complaintOf`. */
const watchMembers = async (
  clusters: ClusterAccess,
  context: StepContext,
  memberIds: readonly string[],
  code: string,
  complaintOf: (seen: Serving, names: readonly string[]) => string | undefined,
): Promise<void> => {
  const { driver, open, credentials } = await groupOf(clusters, context);
  const nodes = await engineNodes(open, memberIds);
  const names = nodes.map((node) => node.name).sort();
  await untilContent(async () => {
    const seen = await Promise.all(nodes.map((node) => driver.memberHealth(node, credentials)));
    for (const [index, node] of nodes.entries()) {
      const member = seen[index] as MemberHealth;
      if (!member.reachable) return new ConditionNotMet(code, member.problem, node.name, false);
      const problem = problemOf(member) ?? complaintOf(member, names);
      if (problem !== undefined) return new ConditionNotMet(code, `${node.name} ${problem}.`, node.name, false);
    }
    return undefined;
  }, VERIFY_LIMITS);
};

const problemOf = (seen: Serving): string | undefined => {
  if (!seen.hasQuorum) return 'has lost its group majority and refuses writes';
  return seen.writable ? undefined : `does not accept writes: it is ${seen.state} (${seen.detail})`;
};

/** Six times the default failure detection period of Galera and Group Replication (5 s). */
const VERIFY_LIMITS = { timeoutMs: 30_000, intervalMs: 250 };

/** Another member must say so: silence may be the fault of this worker's network, and the joining node is outside the group anyway. */
const staysWithoutQuorum = async (group: OpenGroup, joining: EngineNode, memberIds: readonly string[]): Promise<boolean> => {
  const hasQuorum = ({ health }: Awaited<ReturnType<typeof lookAtMember>>): boolean => health.reachable && health.hasQuorum;
  const seen = await readUntil(() => Promise.all(memberIds.map((id) => lookAtMember(group, id))), (all) => all.some(hasQuorum), VERIFY_LIMITS);
  return !seen.some(hasQuorum) && seen.some(({ name, health }) => health.reachable && name !== joining.name);
};

/**
 * The worker cannot tell a dead machine from a network partition, so it asks the group. If a serving majority no longer lists the member,
 * the member cannot have acknowledged any write that the majority lacks.
 */
const expectLost = (group: OpenGroup, lostId: string, stayingIds: readonly string[], watches: WatchRecord): Promise<void> =>
  untilContent(async () => {
    const [lost, ...staying] = (await Promise.all([lostId, ...stayingIds].map((id) => lookAtMember(group, id)))) as [SeenMember, ...SeenMember[]];
    const { health, name } = lost;
    if (health.reachable && health.hasQuorum) {
      throw new ConditionNotMet('member-serves', `${name} is reachable and in its group (${health.detail}), so it is not lost.`, name, true);
    }
    const complaint = complaintOf(lost, staying);
    if (complaint === undefined) await expectNoSecondGroup(group.open, [lost, ...staying], await watches.kept(group.open.cluster.id));
    return complaint;
  }, VERIFY_LIMITS);

const complaintOf = (lost: SeenMember, staying: readonly SeenMember[]): ConditionNotMet | undefined => {
  const complaint = (code: string, text: string, node: string): ConditionNotMet => new ConditionNotMet(code, text, node, false);
  const serving = staying.filter(({ health }) => health.reachable && health.writable);
  const total = staying.length + 1;
  // A group that was started again without its lost members is a majority of its own.
  const isListed = (name: string): boolean => serving.some(({ health }) => health.reachable && health.members.includes(name));
  const isWhole = serving.length > 0 && staying.every((member) => serving.includes(member) || (!member.health.reachable && !isListed(member.name)));
  if (serving.length * 2 <= total && !isWhole) {
    const said = staying
      .filter((member) => !serving.includes(member))
      .map(({ name, health }) => `${name} ${health.reachable ? `does not accept writes (${health.detail})` : 'is unreachable'}`);
    return complaint('quorum-lost', `Only ${serving.length} of ${total} members accept writes: ${said.join(', ')}.`, lost.name);
  }
  const counting = serving.find(({ health }) => health.reachable && health.members.includes(lost.name));
  return counting && complaint(
    'member-still-in-group',
    `${counting.name} still counts ${lost.name} in the group: it may be running, and unreachable only from Holdfast.`,
    lost.name,
  );
};

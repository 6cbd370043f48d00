import {
  topologyOf, type ClusterNode, type Divergence, type EngineCredentials, type EngineNode, type ReplicaDifference, type RowComparison, type ShardedEngine,
} from '@holdfast/domain';
import type { EngineActivities, StepContext } from '@holdfast/workflows/contracts';
import { claimedNode, engineNode, memberOf, nodesInReach, type ClusterAccess, type OpenCluster } from './lib/cluster/cluster-access.js';
import { ConditionNotMet, presentable } from './lib/calls/failures.js';
import { updateFormerRules } from './lib/security/firewall.js';
import { groupOf, joinAmong, rememberAmong, type OpenGroup } from './lib/cluster/group-access.js';
import { listed } from './lib/calls/listed.js';
import { isEndpointLost, whileEndpointLives } from './lib/failover/lost-node.js';
import { cancellationSignal } from './lib/calls/poll.js';
import { adoptParameters } from './lib/nodes/restarts.js';

const STOP_TIMEOUT_MS = 120_000;

type Resync = Pick<EngineActivities, 'compareNodes' | 'fenceNode' | 'withdrawNode' | 'returnNode'>;
type Depth = Parameters<Resync['compareNodes']>[2];

/** The resync of a group's members and of the replicas of shards. See workflows/README.md. */
export class NodeResyncActivities implements Resync {
  constructor(private readonly clusters: ClusterAccess) {}

  async compareNodes(context: StepContext, nodeIds: readonly string[], depth: Depth): ReturnType<Resync['compareNodes']> {
    const mode = await modeOf(this.clusters, context);
    const nodes = await nodesInReach(mode.open, nodeIds);
    const silent = nodeIds.filter((id) => !nodes.some(({ machine }) => machine.id === id)).map((id) => memberOf(mode.open.cluster, id).name);
    const sentences = silent.map((name) => `${name} was skipped: its machine is unreachable. Bring it back, or replace the node.`);
    if (nodes.length === 0) throw new ConditionNotMet('no-replica-answers', sentences.join(' '), silent[0], true);
    const [broken, serving]: [ReplicaDifference[], ReplicaDifference[]] = [[], []];
    for (const node of nodes) {
      const member = memberOf(mode.open.cluster, node.name);
      const source = await mode.sourceOf(member);
      const fault = (await mode.faultOf(node, source)) ?? (member.status === 'fenced' ? 'an earlier resync took it out of service' : undefined);
      const rows = depth === 'rows' && fault === undefined ? await mode.compareRows(node, source) : undefined;
      const divergence = depth === 'copy' ? { problem: 'a new copy was requested', needsCopy: true } : divergenceOf(member, fault, rows);
      if (rows !== undefined) await this.clusters.ledger.record(context, verdictOn(context, member, divergence !== undefined));
      const problem = presentable(divergence?.problem ?? 'no difference was found');
      if (divergence !== undefined) (fault === undefined ? serving : broken).push({ ...divergence, problem, nodeId: member.id });
      sentences.push(`${node.name}: ${problem}.${depth === 'rows' ? notCompared(rows) : ''}`);
    }
    // A group compares all members to find its majority. One that differs must not become a donor, although it was not asked about.
    for (const [name, { different }] of mode.verdicts?.() ?? []) {
      if (different.length === 0 || nodes.some((node) => node.name === name)) continue;
      await this.clusters.ledger.record(context, verdictOn(context, memberOf(mode.open.cluster, name), true));
      sentences.push(`${name} differs from the majority: resync it, too.`);
    }
    // Broken nodes come first, so that they serve when it is the turn of the others.
    return { differences: [...broken, ...serving], notice: sentences.join(' ') };
  }

  async fenceNode(context: StepContext, nodeId: string, needsCopy: boolean, allowNoReplica: boolean): Promise<void> {
    const mode = await modeOf(this.clusters, context);
    const member = memberOf(mode.open.cluster, nodeId);
    const source = await mode.sourceOf(member);
    await mode.expectSpare(member, source, allowNoReplica);
    if (needsCopy) await mode.driver.requireRoomForCopy(await engineNode(mode.open, nodeId), source, mode.credentials);
    await this.clusters.ledger.record(context, [{ type: 'NodeFenced', data: { clusterId: context.clusterId, nodeId } }]);
  }

  async withdrawNode(context: StepContext, nodeId: string, needsCopy: boolean, allowNoReplica: boolean): Promise<{ notice?: string }> {
    const mode = await modeOf(this.clusters, context);
    const member = memberOf(mode.open.cluster, nodeId);
    await mode.expectSpare(member, await mode.sourceOf(member), allowNoReplica);
    const node = await claimedNode(mode.open, nodeId);
    await mode.driver.stop(node, mode.credentials, STOP_TIMEOUT_MS, 'while-flushing', cancellationSignal());
    if (!needsCopy) return {};
    // Asked again: data is only discarded while the others serve without this node.
    const kept = await mode.driver.discardData(node, await mode.sourceOf(member), mode.credentials);
    await this.clusters.ledger.record(context, verdictOn(context, member, false));
    return kept === undefined ? {} : { notice: `The old ${kept.contents} of ${node.name} is preserved in ${kept.path} until ${kept.keptUntil}.` };
  }

  async returnNode(context: StepContext, nodeId: string, how?: 'if-possible'): Promise<void> {
    const mode = await modeOf(this.clusters, context);
    const member = memberOf(mode.open.cluster, nodeId);
    if (member.status !== 'fenced') return;
    const join = async (signal: AbortSignal): Promise<void> => {
      await expectInReach(mode.open, [member]);
      const node = await claimedNode(mode.open, nodeId);
      await updateFormerRules(mode.open, context, mode.open.cluster.nodes.map(({ id }) => id));
      await mode.join(node, await mode.sourceOf(member), signal);
      await adoptParameters(mode.open, node, mode.credentials);
    };
    try {
      if (how === undefined || !topologyOf(mode.open.cluster).hasEndpoint) await join(cancellationSignal());
      // The replacement of the endpoint must not wait for a copy, which may take hours.
      else if ((await isEndpointLost(mode.open)) || !(await whileEndpointLives(mode.open, join))) return;
    } catch (error) {
      // A failover, repair or replacement needs the lock. The node stays fenced, which the cluster's health reports.
      if (how === 'if-possible' && error instanceof ConditionNotMet) return;
      throw error;
    }
    await this.clusters.ledger.record(context, [{ type: 'NodeUnfenced', data: { clusterId: context.clusterId, nodeId } }]);
  }
}

const divergenceOf = ({ differs }: ClusterNode, fault: string | undefined, rows: RowComparison | undefined): Divergence | undefined => {
  if (rows !== undefined && rows.different.length > 0) return { problem: `its data differs in ${listed(rows.different)}`, needsCopy: true };
  // Only a complete comparison withdraws an earlier finding.
  if (differs !== undefined && rows?.skipped.length !== 0) return { problem: 'an earlier comparison found that its data differs', needsCopy: true };
  return fault === undefined ? undefined : { problem: fault, needsCopy: false };
};

const verdictOn = ({ clusterId }: StepContext, { id: nodeId, differs }: ClusterNode, isDifferent: boolean) =>
  isDifferent === (differs !== undefined) ? [] : [{ type: 'NodeCompared' as const, data: { clusterId, nodeId, ...(isDifferent && { differs: 'data' as const }) } }];

const notCompared = ({ skipped }: Pick<RowComparison, 'skipped'> = { skipped: ['its rows (run this again when it is in service)'] }): string =>
  (skipped.length === 0 ? '' : ` Not compared: ${presentable(listed(skipped))}.`);

const expectInReach = async (open: OpenCluster, members: readonly ClusterNode[]): Promise<void> => {
  const answering = await nodesInReach(open, members.map(({ id }) => id));
  const name = members.find(({ id }) => !answering.some(({ machine }) => machine.id === id))?.name;
  if (name !== undefined) throw new ConditionNotMet('machine-unreachable', `The machine of ${name} is unreachable. Bring it back, or replace the node: ./holdfast nodes add ${open.cluster.name} --replace ${name}`, name, true);
};

/** What differs between a group and shards. */
interface Mode {
  /** What `compareRows` has found about all members of a group, by name. */
  verdicts?(): ReadonlyMap<string, RowComparison> | undefined;
  readonly open: OpenCluster;
  readonly credentials: EngineCredentials;
  readonly driver: Pick<ShardedEngine, 'stop' | 'requireRoomForCopy' | 'discardData'>;
  /** Another node that serves the member's data. Throws ConditionNotMet where there is none. */
  sourceOf(member: ClusterNode): Promise<EngineNode>;
  /** Why the node does not replicate; undefined where it does. */
  faultOf(node: EngineNode, source: EngineNode): Promise<string | undefined>;
  compareRows(node: EngineNode, source: EngineNode): Promise<RowComparison | undefined>;
  /** Throws ConditionNotMet unless the cluster can do without the member. */
  expectSpare(member: ClusterNode, source: EngineNode, allowNoReplica: boolean): Promise<void>;
  join(node: EngineNode, source: EngineNode, signal: AbortSignal): Promise<void>;
}

const modeOf = async (clusters: ClusterAccess, context: StepContext): Promise<Mode> => {
  const open = await clusters.open(context);
  const { engine } = open;
  return engine.topology === 'slots' ? inShards(open, engine.server, await clusters.credentials(context)) : inGroup(await groupOf(clusters, context));
};

const inShards = (open: OpenCluster, driver: ShardedEngine, credentials: EngineCredentials): Mode => {
  const inShard = ({ shard }: ClusterNode, role: ClusterNode['role']): Promise<EngineNode[]> =>
    nodesInReach(open, open.cluster.nodes.filter((node) => node.shard === shard && node.role === role && node.status === 'active').map(({ id }) => id));
  const faultOf: Mode['faultOf'] = async (node, primary) => {
    const seen = await driver.shardHealth(node, credentials);
    if (!seen.reachable) return 'its server is unreachable';
    if (seen.role === 'primary') {
      throw new ConditionNotMet(
        'not-a-replica',
        `${node.name} serves slots, so it was left unchanged. Run this again when its failover is recorded.`,
        node.name,
        true,
      );
    }
    const known = [primary.name, `${primary.machine.addresses.peers}:${primary.port}`];
    return seen.streaming && known.includes(seen.primaryName ?? '') ? undefined : `it is not replicating from ${primary.name}`;
  };
  return {
    ...{ open, driver, credentials, faultOf },
    sourceOf: async (member) => {
      const [primary] = await inShard(member, 'shard-primary');
      const seen = primary && (await driver.shardHealth(primary, credentials));
      if (primary !== undefined && seen?.reachable === true && seen.role === 'primary') return primary;
      throw new ConditionNotMet('not-the-primary', `The primary of shard ${member.shard} is not serving it, so ${member.name} is not aligned. Run this again after the repair or failover.`, member.name, true);
    },
    compareRows: (node, primary) => driver.compareRows(node, primary, credentials, cancellationSignal()),
    expectSpare: async (member, primary, allowNoReplica) => {
      await expectInReach(open, [member]);
      if ((await faultOf(await engineNode(open, member.id), primary)) !== undefined || allowNoReplica) return;
      const others = (await inShard(member, 'shard-replica')).filter(({ name }) => name !== member.name);
      if ((await Promise.all(others.map((node) => faultOf(node, primary)))).includes(undefined)) return;
      const meanwhile = `shard ${member.shard} cannot fail over${open.cluster.replication === 'sync' ? ' and refuses writes' : ''}`;
      throw new ConditionNotMet(
        'last-replica',
        `No other replica streams from ${primary.name}: while ${member.name} is aligned, ${meanwhile}. ` +
          'Add a replica first, or accept that (--allow-no-replica).',
        member.name,
        true,
      );
    },
    join: async (node, primary, signal) => {
      await driver.start(node, credentials);
      await driver.attachReplica(node, primary, credentials, signal);
    },
  };
};

const inGroup = (group: OpenGroup): Mode => {
  const { open, driver, credentials } = group;
  const { nodes } = open.cluster;
  const ids = nodes.map(({ id }) => id);
  const faultOf = async (node: EngineNode): Promise<string | undefined> => {
    const seen = await driver.memberHealth(node, credentials);
    if (!seen.reachable) return 'its server is unreachable';
    return seen.writable ? undefined : `it is not in sync with its group (${seen.detail})`;
  };
  const serving = async (without?: ClusterNode): Promise<EngineNode[]> => {
    const answering = await nodesInReach(open, ids.filter((id) => id !== without?.id));
    const faults = await Promise.all(answering.map(faultOf));
    return answering.filter((_, index) => faults[index] === undefined);
  };
  let verdicts: ReadonlyMap<string, RowComparison> | undefined;
  return {
    ...{ open, driver, credentials, faultOf },
    sourceOf: async (member) => {
      const source = (await serving(member)).at(-1);
      if (source !== undefined) return source;
      throw new ConditionNotMet(
        'quorum-lost',
        `No other member accepts writes, so ${member.name} is not aligned. Repair the cluster first.`,
        member.name,
        true,
      );
    },
    compareRows: async ({ name }) => (verdicts ??= await compareWithMajority(group, await serving())).get(name),
    verdicts: () => verdicts,
    expectSpare: async (member) => {
      // Joining rewrites the lists of members, which would shut a silent one out.
      await expectInReach(open, nodes);
      const { length } = await serving(member);
      if (length * 2 > nodes.length) return;
      throw new ConditionNotMet(
        'quorum-at-risk',
        `Without ${member.name} only ${length} of ${nodes.length} members accept writes, which is not a majority. Repair the cluster first.`,
        member.name,
        true,
      );
    },
    join: async (node, _, signal) => {
      await expectInReach(open, nodes);
      // A replacement that was undone has taken it from the lists.
      await rememberAmong(group, ids);
      await joinAmong(group, node, ids, signal);
    },
  };
};

/** Looks for a member with which more than half of the group agrees, and returns how each differs from that one, by name. */
const compareWithMajority = async ({ open, driver, credentials }: OpenGroup, serving: readonly EngineNode[]): Promise<ReadonlyMap<string, RowComparison>> => {
  const findings: string[] = [];
  for (const reference of serving) {
    const verdicts = new Map<string, RowComparison>();
    for (const node of serving.filter((other) => other !== reference)) verdicts.set(node.name, await driver.compareRows(node, reference, credentials, cancellationSignal()));
    const disputed = [...verdicts.values()].flatMap(({ different }) => different);
    // A member on which a disputed table was not compared has no vote.
    const agreeing = [...verdicts.values()].filter(({ different, skipped }) => different.length === 0 && !disputed.some((table) => skipped.some((entry) => entry.startsWith(`${table} (`))));
    // A member that was found wrong before may have passed its data on, so its side overrules nobody.
    const isTainted = disputed.length > 0 && serving.some(({ name }) => memberOf(open.cluster, name).differs !== undefined && (verdicts.get(name)?.different.length ?? 0) === 0);
    if (!isTainted && (1 + agreeing.length) * 2 > open.cluster.nodes.length) return verdicts.set(reference.name, { different: [], skipped: [...new Set(agreeing.flatMap(({ skipped }) => skipped))] });
    findings.push(...disputed);
  }
  const reason =
    findings.length === 0
      ? 'too few of them accept writes. Repair the cluster first.'
      : `they differ in ${presentable(listed([...new Set(findings)]))}. Correct those rows manually, or restore a backup.`;
  throw new ConditionNotMet('no-majority', `No majority of members has the same data, so none is aligned: ${reason}`, undefined, true);
};

// A restore in place or a live upgrade on the cluster's own servers. These steps only free servers. The watcher fills each free one with add-node,
// however the operation has ended, so no undo copies data while a failover waits. See decision 0079.
import {
  byPriority,
  exchangeNodes,
  fullNodeCountOf,
  holderOf,
  mayBePromoted,
  servingPrimaryOf,
  standbyShareOf,
  topologyOf,
  type ClusterNode,
  type ClusterShape,
  type PlacementRequest,
  type Refusal,
  type Warning,
} from '@holdfast/domain';
import type { ActivityTools, RunbookGiven, RunbookSummary, StepResult, StepTools, StepUndo } from '../../../lib/operation.js';
import { conflict, invalid, namesOf } from '../../../lib/plan-operation.js';
import { detachMember, detachReplica } from '../../nodes/remove-node.js';
import { GOES_WITH_THE_MACHINE } from '../common-steps.js';
import { isHolder, MOVE_PAUSE_MS, whatClientsDo, withMove } from '../endpoint-steps.js';

export const SINGLE_COPY_FIELD = {
  allowSingleCopy: {
    type: 'flag',
    description: 'On three borrowed servers: accept that commits of a synchronous cluster or a group are on one server after the swap, until it is copied.',
  },
} as const;

export const BORROW_FIELDS = {
  borrowServers: { type: 'flag', description: 'Use the servers of the cluster’s replicas instead of spare ones. The cluster has fewer nodes meanwhile.' },
  ...SINGLE_COPY_FIELD,
} as const;

export interface BorrowChoice extends PlacementRequest {
  readonly borrowServers?: true;
  readonly allowSingleCopy?: true;
}

type Given = Pick<RunbookGiven, 'cluster' | 'step' | 'forwardStep'>;

/** With fewer, the primary would be alone during the whole copy. */
const NODES_MIN = 3;

const idsOf = (nodes: readonly ClusterNode[]): string[] => nodes.map(({ id }) => id);
const listed = (nodes: readonly ClusterNode[]): string => namesOf(nodes).join(', ');

/** For the refusal of a request that lacks spare servers. */
export const borrowingAdvice = ({ nodes }: ClusterShape): string =>
  `With --borrow-servers, ${nodes.length < NODES_MIN ? `a cluster of ${NODES_MIN} or more nodes` : 'it'} needs no spare server.`;

export const refuseBorrowing = (cluster: ClusterShape, input: BorrowChoice): Refusal | undefined => {
  const { name, nodes } = cluster;
  if (input.borrowServers !== true) return undefined;
  const field = (['hosts', 'hostLabels'] as const).find((each) => Object.keys(input[each] ?? {}).length > 0);
  if (field !== undefined) {
    return invalid({ field, code: 'contradicting-options', detail: `--borrow-servers uses the hosts that ${name} has, so leave out ${field}.` });
  }
  const refuse = (why: string): Refusal => conflict('cannot-borrow', why);
  if (cluster.cloud !== undefined) return refuse(`${name} is on a cloud, which creates the machines that it needs. Leave out --borrow-servers.`);
  if (nodes.length < fullNodeCountOf(cluster)) return refuse(`${name} still lacks a node whose server was borrowed. See ./holdfast clusters show ${name}`);
  if (nodes.length < NODES_MIN) return refuse(`${name} needs ${NODES_MIN} nodes to lend a server, and has ${nodes.length}. Add a node, or use spare servers.`);
  const unfit = nodes.find(({ status, differs, drained }) => status !== 'active' || differs !== undefined || drained === true);
  if (unfit !== undefined) return refuse(`${unfit.name} is not in service, so ${name} cannot spare a node. Repair, resync or undrain it first.`);
  if (lendersOf(cluster, input).some(mayBePromoted)) return refuseSingleCopy(cluster, input);
  return refuse(`The new primary needs a replica’s server, but every replica of ${name} has the priority never. Change one: ./holdfast nodes set-priority`);
};

const promisesTwoCopies = (cluster: ClusterShape): boolean => cluster.replication === 'sync' || topologyOf(cluster).agreesOnCommits;

/**
 * Of three servers, one has the way back and one is being filled after a swap, so the third commits alone. Commits could only wait for the whole copy.
 * Every swap asks anew, since the way back may be taken days later, by somebody else.
 */
export const refuseSingleCopy = (cluster: ClusterShape, input: BorrowChoice): Refusal | undefined => {
  const standby = cluster.borrowing && cluster.aside?.nodes;
  if ((standby ?? lendersOf(cluster, input)).length !== 1 || !promisesTwoCopies(cluster) || input.allowSingleCopy === true) return undefined;
  return conflict(
    'single-copy',
    `After the swap, one node of ${cluster.name} serves alone until it is copied, so the loss of its server would lose acknowledged writes. ` +
      `Accept that with --allow-single-copy${standby ? '' : ', or first add a fourth node'}.`,
  );
};

/** What the command that swaps back needs. @param cluster as it is before the swap */
export const wayBackOption = (cluster: ClusterShape): string =>
  cluster.borrowing !== undefined && promisesTwoCopies(cluster) && keptAfterSwap(cluster).length === 1 ? ' --allow-single-copy' : '';

/** The nodes whose servers the copy gets, first that of its primary. Empty without the option. */
export const lendersOf = (cluster: ClusterShape, { borrowServers }: BorrowChoice): ClusterNode[] => {
  if (borrowServers !== true) return [];
  const harm = (node: ClusterNode): number => 2 * Number(node.kept !== undefined) + Number(isHolder(cluster, node));
  return cluster.nodes
    .filter(({ role }) => role !== 'primary')
    .sort((one, other) => byPriority(one, other) || harm(one) - harm(other) || other.ordinal - one.ordinal)
    .slice(0, standbyShareOf(cluster));
};

/** The cluster as `borrowServers` leaves it. */
export const withoutLenders = (cluster: ClusterShape, lenders: readonly ClusterNode[]): ClusterShape =>
  lenders.length === 0
    ? cluster
    : { ...cluster, nodes: cluster.nodes.filter((node) => !lenders.includes(node)), borrowing: { nodes: fullNodeCountOf(cluster), servers: [] } };

/** Removes the lenders with the steps of remove-node, but before the operation's point of no return. */
export const borrowServers = ({ cluster, step, forwardStep }: Given, lenders: readonly ClusterNode[]): void => {
  if (lenders.length === 0) return;
  const { length } = cluster.nodes;
  step('borrow-servers', {
    title: `Check that every node is healthy, and record that the cluster returns to ${length} nodes.`,
    deadline: '5m',
    do: async ({ engine, record }) => {
      await engine.expectHealthy();
      await record({ type: 'ServersBorrowed', nodes: length });
    },
    noUndo: 'When the operation has ended, Holdfast adds a node for each that was removed.',
  });
  // The holder goes last, so that the endpoint moves only to a node that stays.
  const inOrder = lenders.toSorted((one, other) => Number(isHolder(cluster, one)) - Number(isHolder(cluster, other)));
  for (const [at, node] of inOrder.entries()) removeLender({ cluster: withoutLenders(cluster, inOrder.slice(0, at)), step, forwardStep }, node);
};

const removeLender = ({ cluster, step: list, forwardStep }: Given, node: ClusterNode): void => {
  const unlessRemoved = (undo: StepUndo): StepUndo => ({
    ...undo,
    title: `${undo.title} Skipped once ${node.name} is removed.`,
    do: async (tools) => ((await tools.backups.hasNode(node.id)) ? undo.do(tools) : undefined),
  });
  const step: Given['step'] = (name, its) => list(`${name}-${node.ordinal}`, its.undo ? { ...its, undo: unlessRemoved(its.undo) } : its);
  const isGroup = topologyOf(cluster).startsTogether;
  const restIds = idsOf(cluster.nodes).filter((id) => id !== node.id);
  // Only members with a quorum learn the list, and without the node there may have been none when `forget-node` was undone.
  const withList = (undo: StepUndo): StepUndo => ({
    ...undo,
    do: async (tools) => {
      const told = await undo.do(tools);
      await tools.group.forgetLost(idsOf(cluster.nodes));
      return told;
    },
  });
  const groupStep: Given['step'] = (name, its) => step(name, its.undo && name === 'leave-group' ? { ...its, undo: withList(its.undo) } : its);
  if (isGroup) detachMember({ cluster, node, step: groupStep, forwardStep });
  else detachReplica({ cluster, node, step, forwardStep });
  step('forget-node', {
    title: `Remove the replication state for ${node.name} from the other nodes.`,
    deadline: '5m',
    do: ({ engine, group }) => (isGroup ? group.rememberMembers(restIds, restIds) : engine.releaseReplicas(servingPrimaryOf(cluster).id, [node.id])),
    undo: {
      title: 'Restore it.',
      do: ({ engine, group }) => (isGroup ? group.forgetLost(idsOf(cluster.nodes)) : engine.reserveReplicas(servingPrimaryOf(cluster).id, [node.id])),
    },
  });
  const free = (tools: StepTools): Promise<unknown> => freeServers(cluster, tools, tools, [node]);
  list(`free-server-${node.ordinal}`, {
    title: `Remove ${node.name}, and erase its copy of the data. Its server stays reserved for this cluster.`,
    nodes: [node],
    deadline: '15m',
    do: free,
    undo: { title: 'Finish erasing it. Holdfast then adds a new node there.', do: free, skippable: true },
  });
};

/** The fact comes first, so that no failover waits for a node that is half erased. */
const freeServers = async ({ restricted }: ClusterShape, tools: StepTools, ofSet: ActivityTools, nodes: readonly ClusterNode[]): Promise<unknown> => {
  await ofSet.record(...nodes.map(({ id }) => ({ type: 'NodeRemoved' as const, nodeId: id })));
  await tools.each(nodes, ({ id }) => ofSet.machines.destroyNode(id));
  return restricted === true ? tools.machines.enforceAllowlist() : undefined;
};

/** The direct URL still lists a borrowed server, and its clients would take the copy there for the primary. @param aside lists steps on the copy */
export const hideCopy = ({ cluster, step }: Pick<Given, 'cluster' | 'step'>): void => {
  step('shut-out-clients', {
    title: `Block clients on ${listed(cluster.nodes)}, whose address they may still know.`,
    nodes: cluster.nodes,
    deadline: '5m',
    do: ({ backups }) => backups.shutOutClients(),
    noUndo: GOES_WITH_THE_MACHINE,
  });
};

/** The serving nodes that give up their servers after a swap. The primary never does. */
const surplusOf = (cluster: ClusterShape): ClusterNode[] => {
  const { nodes, borrowing } = cluster;
  if (borrowing === undefined) return [];
  const share = standbyShareOf(cluster);
  const count = Math.min(nodes.length - share, borrowing.nodes - share - exchangeNodes(cluster).nodes.length);
  const others = nodes.filter(({ role }) => role !== 'primary');
  return others
    .toSorted((one, other) => Number(one.differs === undefined) - Number(other.differs === undefined) || other.ordinal - one.ordinal)
    .slice(0, Math.max(0, count));
};

/** The nodes that keep the data which a swap replaces. */
export const keptAfterSwap = (cluster: ClusterShape): ClusterNode[] => cluster.nodes.filter((node) => !surplusOf(cluster).includes(node));

/** An upgrade's switch leaves the endpoint where it is. */
const displacesHolder = (cluster: ClusterShape): boolean =>
  cluster.endpointOnNodes !== undefined &&
  surplusOf(cluster).length > 0 &&
  ![...keptAfterSwap(cluster), ...exchangeNodes(cluster).nodes].some(({ id }) => id === holderOf(cluster)?.id);

type Stopped = StepResult<{ readonly isStopped?: true; readonly notice?: string } | undefined>;

/**
 * After a swap: takes the surplus out of the replaced set. Nothing is given up while a node of that set is down, since another may then have the only copy.
 * @param given has the cluster as it was before the swap
 * @param rest whether the other replaced nodes go on following. If not, their sync policy stays: changing it would admit clients again.
 */
export const stopSurplus = ({ cluster, forwardStep }: Given, rest: 'follows' | 'stops'): Stopped | undefined => {
  const [surplus, keptIds] = [surplusOf(cluster), idsOf(keptAfterSwap(cluster))];
  if (surplus.length === 0) return undefined;
  const moves = rest === 'follows' && displacesHolder(cluster);
  const staying = { notice: `A standby node is down, so ${listed(surplus)} keeps its data, and the serving nodes do not get its server yet.` };
  return forwardStep('stop-surplus', {
    title: `${moves ? 'Move the endpoint to the serving nodes. ' : ''}Take ${listed(surplus)} out of the standby nodes, if the others are up.`,
    nodes: surplus,
    deadline: '10m',
    skippable: 'by-watcher',
    givesUp: true,
    do: async ({ endpoint, aside: { backups, engine, group } }) => {
      if (!(await backups.areNodesUp(keptIds))) return staying;
      if (moves) await endpoint.moveEndpoint({ awayFrom: idsOf(cluster.nodes) });
      if (rest === 'follows' && cluster.replication === 'sync') await engine.applySyncPolicy(keptIds);
      for (const { id } of surplus) await engine.stopNode(id, 'unless-lost');
      if (topologyOf(cluster).startsTogether) await group.rememberMembers(keptIds, keptIds);
      else await engine.releaseReplicas(servingPrimaryOf(cluster).id, idsOf(surplus));
      // The server may have reloaded its configuration for that.
      if (rest === 'stops') await backups.stopDirectWrites();
      return (await backups.areNodesUp(keptIds)) ? { isStopped: true as const } : staying;
    },
  });
};

export const freeSurplus = ({ cluster, forwardStep }: Given, stopped: Stopped | undefined): void => {
  if (stopped === undefined) return;
  const surplus = surplusOf(cluster);
  forwardStep('free-surplus', {
    title: `Remove ${listed(surplus)}, and erase its copy of the data. Holdfast then adds a serving node on its server.`,
    nodes: surplus,
    deadline: '15m',
    skippable: 'by-watcher',
    do: async (tools) => (stopped.result?.isStopped === true ? freeServers(cluster, tools, tools.aside, surplus) : undefined),
  });
};

type Summary = Pick<RunbookSummary, 'warnings' | 'writePauseMs' | 'destroys'>;

const COPY_TIME = 'That takes one copy of the data: at 1 Gbit/s, about 15 minutes for each 100 GB.';

const keptDataWarnings = (nodes: readonly ClusterNode[]): Warning[] =>
  nodes.flatMap(({ name, kept }) => (kept ? [{ danger: `Data that was preserved on ${name} until ${kept.keptUntil} is erased, if it is still there.` }] : []));

/** Adds what a swap on borrowed servers means. @param cluster as it is before the swap */
export const withSurplus = <S extends Summary>(cluster: ClusterShape, rest: 'follows' | 'stops', summary: S): S => {
  if (cluster.borrowing === undefined) return summary;
  const [surplus, { nodes: serving }] = [surplusOf(cluster), exchangeNodes(cluster)];
  const moves = rest === 'follows' && displacesHolder(cluster);
  const alone =
    `${listed(serving)} serves alone at first, until Holdfast has added a node after this operation. ${COPY_TIME} ` +
    'Until then no failover is possible, and commits are on one server: its loss loses them.';
  const warnings = [
    ...(serving.length === 1 ? [{ danger: alone }] : []),
    `The way back depends on ${listed(keptAfterSwap(cluster))}. To take it while a node is being added, cancel that operation first.`,
    ...(moves ? [`After the switch, the endpoint moves to the serving nodes, which also affects pooled clients. ${whatClientsDo(cluster)}`] : []),
    ...keptDataWarnings(surplus),
  ];
  const writePauseMs = (summary.writePauseMs ?? 0) + (moves ? MOVE_PAUSE_MS : 0);
  return { ...summary, writePauseMs, destroys: surplus, becomes: { nodes: serving }, warnings: [...warnings, ...(summary.warnings ?? [])] };
};

/** Adds what `borrowServers` means. @param ending the command that destroys the standby nodes */
export const withLenders = (cluster: ClusterShape, lenders: readonly ClusterNode[], ending: string, summary: RunbookSummary): RunbookSummary => {
  if (lenders.length === 0) return { ...summary, ifTooFewMachines: borrowingAdvice(cluster) };
  const { nodes } = withoutLenders(cluster, lenders);
  const warnings = [
    `The cluster has at most ${nodes.length} of its ${cluster.nodes.length} nodes from the removal of ${listed(lenders)} until you run ${ending}, ` +
      'and Holdfast has added the rest. It also adds them if this operation is undone, but never in maintenance mode.',
    ...(nodes.length === 2 ? [`With two nodes, ${whatTwoNodesRisk(cluster, nodes)}.`] : []),
    `Remove the address of ${listed(lenders)} from direct URLs first. ` +
      'A firewall keeps clients from the copy, unless they run on a server of Holdfast or this cluster.',
    ...keptDataWarnings(lenders),
  ];
  const borrowing: RunbookSummary = {
    ...summary,
    borrows: lenders,
    nodesTouched: [...lenders, ...summary.nodesTouched],
    destroys: [...lenders, ...(summary.destroys ?? [])],
    warnings: [...warnings, ...(summary.warnings ?? [])],
  };
  return lenders.reduce((moved, node) => withMove(cluster, node, moved), borrowing);
};

const whatTwoNodesRisk = (cluster: ClusterShape, nodes: readonly ClusterNode[]): string => {
  if (topologyOf(cluster).startsTogether) return 'the loss of either stops the group';
  const failover = nodes.every(mayBePromoted) ? 'a lost primary still fails over, to a node that then commits alone' : 'the priority never prevents a failover';
  return `${failover}, and ${cluster.replication === 'sync' ? 'commits wait while the replica is down' : 'the loss of the replica can pause writes'}`;
};

/** For the operations that destroy the standby nodes. */
export const returnWarnings = (cluster: ClusterShape): string[] =>
  cluster.nodes.length < fullNodeCountOf(cluster) ? [`Afterwards Holdfast adds nodes until the cluster has ${fullNodeCountOf(cluster)} again.`] : [];

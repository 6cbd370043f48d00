// A resize by new nodes: the steps of add-node for each, one switchover, and the steps of remove-node for each.
import {
  allTold,
  findNode,
  NODES_MAX,
  topologyOf,
  type ClusterNode,
  type ClusterShape,
  type NodeResize,
  type Refusal,
  type StepProblem,
  type Told,
} from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';
import type { ForwardStep, RunbookGiven, RunbookSummary, Step, StepResult, StepTools, StepUndo } from '../../lib/operation.js';
import { conflict } from '../../lib/plan-operation.js';
import { addNode } from '../nodes/add-node.js';
import { GOES_WITH_THE_MACHINE, ONLY_READS } from '../shared/common-steps.js';
import { clientsListNodes, FINISH_MOVE, isHolder, leaving, withMove } from '../shared/endpoint-steps.js';
import { refuseWhileMixed } from '../nodes/add-node.mixed-versions.js';
import { switchOver, takeShardOver, type Switchover } from '../nodes/promote-node.js';
import { removeNode } from '../nodes/remove-node.js';
import { checkSwitchover, refuseRolling, type RollingInput } from '../shared/rolling/rolling-change.js';
import { isPrimary } from '../shared/rolling/rolling-order.js';

type Given = RunbookGiven<RollingInput>;
type Lists = Pick<Given, 'step' | 'forwardStep'>;

export const NEW_ADDRESSES = 'The nodes get new addresses. Afterwards give clients those of ./holdfast clusters connect.';

/** The node that an earlier run has added in its place. */
const earlierSuccessor = (cluster: ClusterShape, resizes: readonly NodeResize[], { supersededBy = '' }: ClusterNode): ClusterNode | undefined =>
  resizes.some(({ node }) => node.id === supersededBy) ? undefined : findNode(cluster, supersededBy);

export const refuseReplacing = (cluster: ClusterShape, resizes: readonly NodeResize[]): Refusal | undefined => {
  const copies = [...cluster.nodes, ...resizes.map(({ node }) => node).filter((node) => earlierSuccessor(cluster, resizes, node) === undefined)];
  if (copies.some(({ shard }) => copies.filter((other) => other.shard === shard).length > NODES_MAX)) {
    return conflict('too-many-nodes', `Old and new nodes would exceed the maximum of ${NODES_MAX}. Replace some first, with nodes add and nodes remove.`);
  }
  return refuseWhileMixed(cluster) ?? refuseRolling({ cluster, input: {} }, { stops: 'server', nodes: [] });
};

/** Everything up to the first switchover or removal can be undone. Each part is planned for the cluster as the parts before it leave it. */
export const replaceNodes = (given: Given, resizes: readonly NodeResize[]): Partial<RunbookSummary> => {
  const { cluster: before, input, step, forwardStep } = given;
  const { hasShardPrimaries, agreesOnCommits } = topologyOf(before);
  const title = 'Check that every node is healthy.';
  step('check-nodes', { title, nodes: before.nodes, deadline: '5m', do: ({ engine }) => engine.expectHealthy(), noUndo: ONLY_READS });
  if (resizes.some(({ node }) => node.role === 'primary')) checkSwitchover(given, 'new-node');
  let cluster = before;
  const pairs = resizes.map((resize) => {
    const earlier = earlierSuccessor(before, resizes, resize.node);
    const successor = earlier ?? addSuccessor(given, cluster, resize);
    if (earlier === undefined) cluster = { ...cluster, nodes: [...cluster.nodes, successor], nodesEverReserved: successor.ordinal };
    return { old: resize.node, successor };
  });
  const [makes, destroys] = [cluster.nodes.slice(before.nodes.length), pairs.map(({ old }) => old)];

  const parts = new LateParts(forwardStep);
  let switched: Switchover | undefined;
  for (const { old, successor } of pairs.filter((pair) => isPrimary(pair.old))) {
    const promotion = { cluster, input, node: successor, step, forwardStep };
    switched = hasShardPrimaries ? takeShardOver({ ...promotion, ...parts.next(`shard-${old.shard}`) }) : switchOver(promotion);
    const roles = { [old.id]: successor.role, [successor.id]: old.role };
    cluster = { ...cluster, nodes: cluster.nodes.map((node) => ({ ...node, role: roles[node.id] ?? node.role })) };
  }
  const holder = destroys.find((node) => isHolder(before, node));
  if (holder !== undefined) {
    parts.next('endpoint').step('move', {
      ...(switched?.movesAddress === true
        ? { title: `Make sure that the endpoint has left ${holder.name}.` }
        : { title: `Move the endpoint from ${holder.name} to a node that stays.`, writes: 'paused' }),
      deadline: '3m',
      do: ({ endpoint }) => endpoint.moveEndpoint({ awayFrom: destroys.map(({ id }) => id) }),
      undo: FINISH_MOVE,
    });
  }
  const joined = cluster;
  // A group's writes go to its first member, so they move only once.
  for (const { old, successor } of pairs.toReversed()) {
    const node = findNode(cluster, old.id) as ClusterNode;
    // No old node holds the endpoint by now, but any old replica may grant the leases.
    const roles = cluster.endpointOnNodes && { machineId: successor.id, ...(node.role === 'replica' && { grantorId: node.id, leasedNodeId: successor.id }) };
    const endpoint = cluster.endpoint && { ...cluster.endpoint, ...roles };
    removeNode.runbook({ cluster: { ...cluster, endpoint }, node, input: {}, plan: given.plan, ...parts.next(String(node.ordinal)) });
    cluster = { ...cluster, nodes: cluster.nodes.filter((other) => other !== node) };
  }
  parts.finish();
  const summary = {
    ...{ makes, destroys, nodesTouched: [...before.nodes, ...makes], becomes: { nodes: cluster.nodes } },
    writePauseMs: agreesOnCommits ? (traitsOf(before.engine).groupChangePauseMs ?? 0) * (makes.length + destroys.length) : switched?.writePauseMs,
    dataAtRisk: switched?.dataAtRisk ?? 'Nothing: an old node is destroyed only after its successor has caught up.',
    warnings: [
      'The nodes are replaced: each new one gets a new name and a full copy. Data that was preserved on the old ones is destroyed with them.',
      ...(switched?.warnings ?? []),
      ...(hasShardPrimaries || clientsListNodes(before) ? [{ danger: NEW_ADDRESSES }] : []),
    ],
    stillBilled: "Old and new machines are both billed while this runs; the plan's cost and the monthly limit leave that out.",
  };
  return holder === undefined || switched?.movesAddress === true ? summary : withMove(joined, holder, summary);
};

const addSuccessor = ({ step }: Lists, cluster: ClusterShape, { node, to }: NodeResize): ClusterNode => {
  const ordinal = cluster.nodesEverReserved + 1;
  const { makes } = addNode.runbook({
    cluster,
    node,
    input: { plan: to.plan, shard: node.shard, priority: node.priority, ...(to.cloud && { cloudOrder: { machine: to.cloud } }) },
    step: (name, listed) => step(`${name}-${ordinal}`, listed),
    forwardStep: (name, listed) =>
      step(`${name}-${ordinal}`, {
        ...listed,
        do: async (tools) => {
          await tools.record({ type: 'NodeSuperseded', nodeId: node.id, supersededBy: added.id });
          return listed.do(tools);
        },
        ...(topologyOf(cluster).hasEndpoint
          ? {
              undo: { title: 'Stop routing clients to it.', do: ({ endpoint }: StepTools) => endpoint.routeEndpoint(leaving(cluster, added)), skippable: true },
            }
          : { noUndo: GOES_WITH_THE_MACHINE }),
      }),
  });
  const added: ClusterNode = { ...(makes as [ClusterNode])[0], status: 'active' };
  return added;
};

type Outcome = { readonly isDone?: true; readonly gaveUp?: StepProblem } | undefined;

/**
 * Lists other operations' steps past this one's point of no return. Those that could be undone there give way here: after a failure or a skip,
 * their part is undone, later parts do nothing, and the operation ends as failed. The parts must not read their steps' results.
 */
class LateParts {
  private readonly listed: { readonly part: string; readonly undo: StepUndo | undefined; readonly outcome: StepResult<Outcome> }[] = [];

  constructor(private readonly list: Given['forwardStep']) {}

  /** @param part ends the names of its steps */
  next(part: string): Lists {
    const forwardStep = (name: string, step: ForwardStep<unknown>): StepResult<Outcome> =>
      this.list<Outcome>(`${name}-${part}`, {
        ...step,
        do: async (tools) => (this.failedAt() < 0 ? { ...allTold(((await step.do(tools)) as Told | null)?.notice), isDone: true } : {}),
      });
    const step = (name: string, asked: Step<unknown>): StepResult<Outcome> => {
      const outcome = forwardStep(name, { ...asked, skippable: 'by-watcher', givesUp: true });
      this.listed.push({ part, undo: asked.undo, outcome });
      return outcome;
    };
    return { step, forwardStep } as Lists;
  }

  finish(): void {
    this.list('revert-unfinished', {
      title: 'Undo a switchover or a removal that has stopped half way, if any.',
      deadline: '1h',
      skippable: 'by-watcher',
      givesUp: true,
      do: async (tools) => {
        const begun = this.listed.slice(0, this.failedAt() + 1).toReversed();
        for (const { part, undo } of begun) if (part === begun[0]?.part) await undo?.do(tools);
      },
    });
    this.list('finish-replacing', {
      title: 'End as failed if an old node is left.',
      deadline: '1m',
      do: async () => {
        if (this.failedAt() < 0) return undefined;
        const problem = this.listed[this.failedAt()]?.outcome.result?.gaveUp ?? { code: 'step-skipped', message: 'A step was skipped.' };
        return { failsWith: { ...problem, message: `${problem.message} The new nodes stay. Run the same resize again to remove the old ones.` } };
      },
    });
  }

  private failedAt(): number {
    return this.listed.findIndex(({ outcome }) => outcome.hasEnded && outcome.result?.isDone !== true);
  }
}

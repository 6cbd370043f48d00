import { MEMBERS_MIN, traitsOf, type Refusal } from '@holdfast/domain';
import type { Given, RunbookGiven, RunbookSummary } from '../lib/operation.js';
import { conflict } from '../lib/plan-operation.js';
import { destroyNodes, evenGroupWarnings, ONLY_READS } from './common-steps.js';

/** The remaining members must have a quorum. The minimum group size does not apply to removing a lost member, which adds no redundancy. */
export const refuseMemberRemoval = ({ cluster, node }: Given, lost: boolean): Refusal | undefined => {
  const left = cluster.nodes.filter((other) => other.id !== node.id && other.status === 'active').length;
  if (lost) {
    if (left * 2 > left + 1) return undefined;
    return conflict(
      'quorum-lost',
      `Without ${node.name} ${left} of ${left + 1} members are left, which is no majority: the group takes no writes, and nobody can tell from here whether ${node.name} serves. See the page of groups: "Quorum is lost".`,
    );
  }
  if (left >= MEMBERS_MIN) return undefined;
  return conflict(
    'too-few-members',
    `Without ${node.name} the group would have ${left} members that serve; ${MEMBERS_MIN} is the least that survives the loss of one. Add a node first, or delete the cluster. If ${node.name} is lost for good, say so (lost): it is removed, and another can be added after it.`,
  );
};

/**
 * Removes a member for good; its data on that machine is destroyed. It leaves the group instead of vanishing, so the others keep their quorum
 * and take writes all the time. Until `forget-member` it can join again with what it has.
 */
export const removeMember = (given: RunbookGiven): RunbookSummary => {
  const { cluster, node, step, forwardStep } = given;
  const rest = cluster.nodes.filter((other) => other.id !== node.id);
  const restIds = rest.map(({ id }) => id);

  step('preflight', {
    title: `Check that the others have a quorum without ${node.name}.`,
    nodes: rest,
    deadline: '60s',
    do: ({ group }) => group.preflightLeave(restIds),
    noUndo: ONLY_READS,
  });
  leaveEndpoint(given);
  step('leave-group', {
    title: `Let ${node.name} leave the group and stop.`,
    nodes: [node],
    deadline: '5m',
    do: ({ group }) => group.leaveGroup(node.id),
    undo: { title: `Let ${node.name} join again.`, do: ({ group }) => group.joinGroup(node.id, cluster.nodes.map(({ id }) => id)) },
  });

  // Point of no return: its data is given up.
  forwardStep('forget-member', {
    title: `Take ${node.name} from the lists of the others.`,
    nodes: rest,
    deadline: '5m',
    do: ({ group }) => group.rememberMembers(restIds, restIds),
  });
  destroyNodes(given, [node]);
  return {
    nodesTouched: [node, ...rest],
    destroys: [node],
    writePauseMs: traitsOf(cluster.engine).groupChangePauseMs ?? 0,
    dataAtRisk: `The copy on ${node.name}; the others keep theirs.`,
    warnings: [`Connections to ${node.name} are closed; clients reconnect through the endpoint.`, ...evenGroupWarnings(rest.length)],
    undo: 'Add a node: it gets a new name and a fresh copy.',
  };
};

/**
 * Removes a lost member. The proof of the loss is that the group no longer lists the member: one that is only unreachable
 * from the control plane would still be listed.
 */
export const removeLostMember = (given: RunbookGiven): RunbookSummary => {
  const { cluster, node, step, forwardStep } = given;
  const rest = cluster.nodes.filter((other) => other.id !== node.id);
  const restIds = rest.map(({ id }) => id);

  step('preflight', {
    title: `Check that the others take writes, and that their group no longer counts ${node.name}.`,
    nodes: rest,
    deadline: '2m',
    do: ({ group }) => group.preflightLost(node.id, restIds),
    noUndo: ONLY_READS,
  });
  leaveEndpoint(given);

  // Point of no return: its data is given up.
  forwardStep('forget-member', { title: `Take ${node.name} from the lists of the others.`, nodes: rest, deadline: '5m', do: ({ group }) => group.forgetLost(restIds) });
  destroyNodes(given, [node]);
  return {
    nodesTouched: [node, ...rest],
    destroys: [node],
    dataAtRisk: `What only ${node.name} has: transactions that were never acknowledged. The others keep their copies.`,
    warnings: [
      `${node.name} is taken for lost. Make sure that its machine is switched off for good: a server that comes back after this is no member, and the others refuse it as long as they can tell it by its address.`,
      ...(rest.length < MEMBERS_MIN ? [`${rest.length} members are left: the loss of one more stops the group. Add a node at once.`] : evenGroupWarnings(rest.length)),
    ],
    undo: 'Add a node: it gets a new name and a fresh copy.',
  };
};

const leaveEndpoint = ({ node, step }: RunbookGiven): void => {
  step('leave-endpoint', {
    title: `Lead no new client to ${node.name}.`,
    nodes: [node],
    deadline: '1m',
    do: ({ endpoint }) => endpoint.routeEndpoint({ without: [node.id] }),
    undo: { title: `Lead clients to ${node.name} again.`, do: ({ endpoint }) => endpoint.routeEndpoint() },
  });
};

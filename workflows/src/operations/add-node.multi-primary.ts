import { traitsOf, type ClusterNode } from '@holdfast/domain';
import type { RunbookGiven, RunbookSummary } from '../lib/operation.js';
import { evenGroupWarnings, makeNodes, newNodes, ONLY_READS } from './common-steps.js';

/**
 * Adds one member to a group in which every node takes writes. The others are not restarted, and no client reaches the new member before
 * `publish`. On undo, the member leaves the group cleanly and is destroyed.
 * @param lost the member that it replaces, which is not among the nodes of `given`
 */
export const addMember = (given: RunbookGiven, plan: string, lost?: ClusterNode): RunbookSummary => {
  const { cluster, step, forwardStep } = given;
  const [added] = newNodes(cluster, [{ role: 'member' }], plan) as [ClusterNode];
  const expectLost = (name: string) =>
    lost &&
    step(name, {
      title: `Check that the machine of ${lost.name} does not answer, and that a majority takes writes without it.`,
      nodes: cluster.nodes,
      deadline: '2m',
      do: ({ group }) => group.expectMemberLost(lost.id),
      noUndo: ONLY_READS,
    });

  expectLost('preflight');
  makeNodes(given, [added], { endpoint: false });
  // It may have come back meanwhile, and the next step shuts it out.
  const found = expectLost('check-again');
  const before = (): readonly string[] => found?.result.answeringIds ?? cluster.nodes.map(({ id }) => id);
  const members = (): string[] => [...before(), added.id];
  step('remember-member', {
    title: `Tell the members of ${added.name}, so that each finds it after a restart.`,
    nodes: cluster.nodes,
    deadline: '5m',
    do: ({ group }) => group.rememberMembers(before(), members()),
    undo: { title: 'Restore the former list.', do: ({ group }) => (lost ? group.forgetLost([...cluster.nodes, lost].sort((one, other) => one.ordinal - other.ordinal).map(({ id }) => id)) : group.rememberMembers(before(), before())) },
  });
  step('join-group', {
    title: `Let ${added.name} join; it gets the group's state.`,
    nodes: [...cluster.nodes, added],
    deadline: '12h',
    do: ({ group }) => group.joinGroup(added.id, members()),
    undo: { title: `Let ${added.name} leave, so that the group does not miss it.`, do: ({ group }) => group.leaveGroup(added.id), ...(lost && { skippable: true }) },
  });
  step('verify', {
    title: 'Ask every member whether it takes writes and whom it sees.',
    nodes: [...cluster.nodes, added],
    deadline: '5m',
    do: ({ group }) => group.verifyGroup(members()),
    noUndo: ONLY_READS,
  });

  // Point of no return: clients may be connected to the member.
  forwardStep('publish', {
    title: `Open the read-only address to ${added.name}.`,
    nodes: [added],
    deadline: '2m',
    do: async ({ endpoint, record }) => {
      await (lost ? endpoint.routeEndpoint({ without: [lost.id] }) : endpoint.routeEndpoint());
      await record({ type: 'NodeAdded', nodeId: added.id });
    },
  });
  return {
    nodesTouched: [...cluster.nodes, added],
    makes: [added],
    writePauseMs: traitsOf(cluster.engine).groupChangePauseMs ?? 0,
    dataAtRisk: 'Nothing: existing members are only read.',
    warnings: evenGroupWarnings(cluster.nodes.length + 1),
    undo: `Remove ${added.name}.`,
  };
};

import type { ClusterNode, DeployClusterInput } from '@holdfast/domain';
import type { RunbookGiven, RunbookSummary } from '../lib/operation.js';
import { namesOf } from '../lib/plan-operation.js';
import { evenGroupWarnings, GOES_WITH_THE_MACHINE, makeNodes, NEW_CLUSTER, newNodes, ONLY_READS, openEndpoint, publishCluster } from './common-steps.js';

/** Makes a new group in which every node takes writes, and its two addresses. The first node begins the group. */
export const deployGroup = (given: RunbookGiven<DeployClusterInput>): RunbookSummary => {
  const { cluster, input, step } = given;
  const nodes = newNodes(cluster, Array.from({ length: input.nodes }, () => ({ role: 'member' as const })), cluster.plan);
  const [first, ...others] = nodes as [ClusterNode, ...ClusterNode[]];
  const members = nodes.map(({ id }) => id);

  makeNodes(given, nodes, { endpoint: true, source: input.source });
  step('bootstrap-group', {
    title: `Begin the group with ${first.name}.`,
    nodes: [first],
    deadline: '10m',
    do: ({ group }) => group.bootstrapGroup(first.id, members),
    undo: { title: 'Destroy the generated passwords; the server goes with its machine.', do: ({ destroySecrets }) => destroySecrets() },
  });
  step('join-members', {
    title: `Let ${namesOf(others).join(', ')} join, one after the other; each gets the group's state.`,
    nodes,
    deadline: '1h',
    // One after the other: a donor serves one joiner, and a group that grows by two at once may split.
    do: async ({ group }) => {
      for (const { id } of others) await group.joinGroup(id, members);
    },
    noUndo: GOES_WITH_THE_MACHINE,
  });
  openEndpoint(given);
  step('verify', {
    title: 'Ask every member whether it takes writes and whom it sees.',
    nodes,
    deadline: '5m',
    do: ({ group }) => group.verifyGroup(members),
    noUndo: ONLY_READS,
  });
  publishCluster(given, nodes);
  return { ...NEW_CLUSTER, nodesTouched: nodes, makes: nodes, makesEndpoint: true, warnings: evenGroupWarnings(nodes.length) };
};

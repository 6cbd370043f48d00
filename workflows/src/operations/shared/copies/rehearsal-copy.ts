// The copy on which a change is rehearsed. It is a cluster of its own whose deployment never completes. So the source is not locked,
// the copy is neither watched nor backed up, and a failure removes it as it would any deployment.
import { topologyOf, type ClusterNode, type DeployClusterInput, type RestoreSource, type Topology } from '@holdfast/domain';
import type { RunbookGiven, RunbookSummary, StepTools } from '../../../lib/operation.js';
import { GOES_WITH_THE_MACHINE, makeNodes, newNodes, newShards, setParameters, shardsOf, type EarlySteps } from '../common-steps.js';
import { neverForPeers } from '../peers-rules.js';

type Given = RunbookGiven<DeployClusterInput & { readonly source: RestoreSource }>;
type Work = (tools: StepTools) => Promise<unknown>;

export const BRIEF = { deadline: '1h', noUndo: GOES_WITH_THE_MACHINE } as const;
export const LONG = { ...BRIEF, deadline: '12h' } as const;
/** Leaves room for the suffix in a name of 63 characters. */
const NAME_CHARACTERS_MAX = 53;

const idsOf = (nodes: readonly ClusterNode[]): string[] => nodes.map(({ id }) => id);

/** No endpoint is made. Asking for this keeps it off the nodes, and leaves out what the source has chosen for its own. */
export const NO_ENDPOINT = { endpoint: 'machine' } as const;

export const nameOfCopy = (sourceName: string): string => `${sourceName.slice(0, NAME_CHARACTERS_MAX)}-rehearsal`;

export const startCopy = (given: Given, early: EarlySteps): ClusterNode[] => {
  const { cluster, input, step } = given;
  const { source } = input;
  const { name: topology, hasShardPrimaries, roles } = topologyOf(cluster);
  const places = Array.from({ length: input.nodes }, () => ({ role: roles.primary }));
  const nodes = hasShardPrimaries ? newShards(cluster, { first: 1, count: input.shards ?? 0, plan: cluster.plan }) : newNodes(cluster, places, cluster.plan);
  const [firstId = '', ...otherIds] = idsOf(nodes);
  const starts: Record<Topology, Work> = {
    peers: neverForPeers,
    'primary-replica': ({ engine }) => engine.startPrimary(firstId),
    group: async ({ group }) => {
      await group.bootstrapGroup(firstId, idsOf(nodes));
      for (const id of otherIds) await group.joinGroup(id, idsOf(nodes));
    },
    slots: async ({ shards, each }) => {
      await each(nodes, ({ id }) => shards.startEmptyNode(id));
      await shards.formCluster(shardsOf(nodes));
    },
  };
  makeNodes(given, nodes, { endpoint: false, source, ...early });
  step('start-copy', { ...LONG, title: `Start the copy in version ${cluster.version}.`, nodes, do: starts[topology] });
  if (source.parameters !== undefined) setParameters(given, nodes, source.parameters);
  step('plan-statements', { ...BRIEF, title: `Plan the statements in version ${cluster.version}.`, do: ({ rehearsal }) => rehearsal.planStatements() });
  return nodes;
};

export const discardCopy = (
  { cluster, forwardStep }: Given,
  nodes: readonly ClusterNode[],
  name: string,
  notice: string,
): RunbookSummary & { warnings: string[] } => {
  forwardStep('destroy-machines', {
    title: 'Destroy the copy’s machines.',
    nodes,
    deadline: '30m',
    do: ({ machines, each }) => each(nodes, ({ id }) => machines.destroyNode(id)),
    skippable: true,
  });
  forwardStep('discard-copy', {
    title: `Remove ${cluster.name} and its passwords.`,
    deadline: '1m',
    do: async ({ record }) => {
      await record({ type: 'ClusterDiscarded' });
      return { notice };
    },
  });
  return {
    nodesTouched: nodes,
    makes: nodes,
    whenLate: 'undo',
    dataAtRisk: `Nothing: ${name} and its backups are only read.`,
    warnings: [`The copy is listed as the cluster ${cluster.name}${cluster.cloud ? ', and billed,' : ''} until the rehearsal ends.`],
    undo: 'There is nothing to undo.',
  };
};

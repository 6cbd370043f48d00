import { byTopology, findNode, servingPrimaryOf, topologyOf, type ClusterNode, type ClusterShape, type ReplicaDifference } from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';
import { operation, type InputOf, type RunbookGiven, type RunbookSummary, type StepTools } from '../../lib/operation.js';
import { conflict, invalid, namesOf, notFound } from '../../lib/plan-operation.js';
import { FINISH_MOVE, isHolder, whatClientsDo } from '../shared/endpoint-steps.js';
import { neverForPeers, refusalOfEngine } from '../shared/peers-rules.js';

const INPUT = {
  node: { type: 'text', description: 'Only this replica or member, by id or name. Default: all.', example: 'shop-2' },
  rows: { type: 'flag', description: 'Also compare hashes of the rows. This reads all data on the primary and on the replicas.' },
  copy: { type: 'flag', description: 'Do not compare: replace the data of the replicas with a new copy.' },
  checkOnly: { type: 'flag', description: 'Only report differences; change nothing.' },
  allowNoReplica: { type: 'flag', description: 'Also resync the last working replica. Meanwhile no failover is possible, and commits do not wait for a replica.' },
} as const;

type Input = InputOf<typeof INPUT>;

/**
 * Compares replicas with the primary, and aligns those that differ, one at a time. All of that comes before the point of no return, so that a person or a
 * failover can cancel it. A replica is fenced while its data is changed: it has no clients, and no failover chooses it. See workflows/README.md.
 */
export const resyncCluster = operation({
  name: 'resync-cluster',
  summary: 'Finds replicas or group members whose data has diverged, and resyncs them one at a time, by rewind or from a new copy.',
  route: 'POST /v1/clusters/{cluster}/resync',
  permission: 'cluster.resync',
  command: 'clusters resync <cluster>',
  examples: ['shop --plan-only', 'shop --confirm shop --wait', 'shop --rows --check-only --confirm shop --wait', 'shop --node shop-2 --copy --confirm shop'],
  confirm: true,
  input: INPUT,
  refuse: ({ cluster, input }) => {
    const { name } = cluster;
    if (topologyOf(cluster).copies === 'per-object')
      return refusalOfEngine(cluster, 'no-replica', `has no primary to resync from. Run ./holdfast clusters repair ${name}, or replace a damaged node.`);
    if (topologyOf(cluster).allTakeWrites && input.copy === true && input.node === undefined) {
      return invalid({ field: 'node', code: 'copy-needs-node', detail: 'Copying every member would spread the unchecked data of one to all. Name the member (--node), or compare them (--rows).' });
    }
    if (input.copy === true && (input.rows ?? input.checkOnly) === true) return invalid({ field: 'copy', code: 'copy-compares-nothing', detail: 'A new copy compares nothing, so --copy cannot be combined with --rows or --check-only.' });
    if (!cluster.nodes.some(canBeAligned)) return conflict('no-replica', `Cluster ${name} has no replica.`);
    if (input.node === undefined) return undefined;
    const node = findNode(cluster, input.node);
    if (node === undefined) return notFound('unknown-node', `Cluster ${name} has no node ${input.node}. It has: ${namesOf(cluster.nodes).join(', ')}.`);
    return canBeAligned(node) ? undefined : conflict('not-a-replica', `${node.name} is the primary, which the others are resynced from. If its data is damaged, promote a replica first.`);
  },
  runbook: (given) => {
    return byTopology(given.cluster, { 'primary-replica': resyncReplicas, group: resyncNodes, slots: resyncNodes, peers: neverForPeers })(given);
  },
});

const resyncReplicas = (given: RunbookGiven<Input>): RunbookSummary => {
  const { cluster, input, step } = given;
  const primary = servingPrimaryOf(cluster);
  const replicas = chosenOf(cluster, input);
  const names = namesOf(replicas).join(', ');
  const depth = depthOf(input);
  const aligns = input.checkOnly !== true;

  const compared = step('compare', {
    title: `Compare the replication state${depth === 'rows' ? ' and the rows' : ''} of ${names} with ${primary.name}.`,
    nodes: [primary, ...replicas],
    deadline: depth === 'rows' ? '12h' : '2m',
    do: ({ engine }) => engine.compareReplicas(primary.id, replicas.map(({ id }) => id), depth),
    noUndo: 'It changes no data.',
  });
  const moveWarnings = aligns ? moveEndpoint(given, replicas, () => compared.result.differences) : [];
  if (aligns) for (const index of replicas.keys()) alignReplica(given, replicas, index + 1, () => compared.result.differences);
  publish(given, () => compared.result.differences);

  const warnings =
    depth === 'rows'
      ? [`All data is read on ${primary.name}, once for each replica. MySQL and MariaDB: writes to a busy table may wait for a few seconds.`]
      : [];
  if (!aligns) return { nodesTouched: [], dataAtRisk: 'Nothing: it only compares.', warnings, undo: 'There is nothing to undo.' };
  return {
    nodesTouched: replicas,
    dataAtRisk: `${depth === 'copy' ? `All data on ${names}` : `Data on ${names} that differs`} is erased and replaced with a copy from ${primary.name}. The previous data is preserved on its machine for 7 days if there is enough disk space.`,
    warnings: [
      ...warnings,
      'Connections to a replica are closed while it is resynced.',
      ...moveWarnings,
      `If no other replica is replicating meanwhile, no failover is possible, and commits are only on ${primary.name}.`,
    ],
    undo: 'It cannot be undone; the NodeRejoined event says where a replica’s previous data is preserved.',
  };
};

const canBeAligned = ({ role }: ClusterNode): boolean => role !== 'primary' && role !== 'shard-primary';
const chosenOf = (cluster: ClusterShape, input: Input): ClusterNode[] => cluster.nodes.filter((node) => canBeAligned(node) && (input.node === undefined || node === findNode(cluster, input.node)));
const depthOf = ({ copy, rows }: Input) => (copy === true ? 'copy' : rows === true ? 'rows' : 'log');

const publish = ({ input, forwardStep }: RunbookGiven<Input>, differences: () => readonly ReplicaDifference[]): void => {
  forwardStep('publish', {
    title: 'Record what differed.',
    deadline: '1m',
    do: ({ record }) => record({ type: input.checkOnly === true ? 'ClusterCompared' : 'ClusterResynced', differences: differences() }),
  });
};

/**
 * Lists the step that moves the endpoint once, to a node that need not be aligned, and returns the plan's warning.
 * The granting of leases leaves each node when it is taken out of service.
 */
const moveEndpoint = ({ cluster, step }: RunbookGiven<Input>, nodes: readonly ClusterNode[], differences: () => readonly ReplicaDifference[]): string[] => {
  const holder = nodes.find((node) => isHolder(cluster, node));
  if (holder === undefined) return [];
  step('move-endpoint', {
    title: `If ${holder.name} needs a resync, move the endpoint to another node. Connections through it then drop once.`,
    nodes: [holder],
    deadline: '3m',
    do: async ({ endpoint }) => {
      const awayFrom = differences().map(({ nodeId }) => nodeId);
      return awayFrom.includes(holder.id) ? endpoint.moveEndpoint({ awayFrom }) : undefined;
    },
    undo: FINISH_MOVE,
  });
  return [`${holder.name} holds the endpoint, which moves if it is resynced. ${whatClientsDo(cluster)}`];
};

/** Lists the steps for one replica. The comparison decides which one; they do nothing where fewer replicas differ. */
const alignReplica = ({ cluster, input, step }: RunbookGiven<Input>, replicas: readonly ClusterNode[], turn: number, differences: () => readonly ReplicaDifference[]): void => {
  const primary = servingPrimaryOf(cluster);
  const ifAny = (work: (tools: StepTools, difference: ReplicaDifference) => Promise<unknown>) => async (tools: StepTools) => {
    const difference = differences()[turn - 1];
    return difference && work(tools, difference);
  };
  const undo = {
    title: 'Return replicas with complete data to service. A partly resynced one stays out of service until a repair finishes it.',
    do: async ({ engine, endpoint }: StepTools) => {
      await engine.settleReplicas(differences().map(({ nodeId }) => nodeId));
      return endpoint.routeEndpoint();
    },
  };
  const covered = { noUndo: 'Resynced nodes stay resynced; the undo of withdraw-replica-1 covers every replica.' };
  step(`withdraw-replica-${turn}`, {
    title: `Take the ${turn === 1 ? 'first' : 'next'} replica that differs, if any, out of service.`,
    nodes: replicas,
    deadline: '10m',
    do: ifAny(async ({ engine, endpoint }, { nodeId, needsCopy }) => {
      await engine.prepareWithdrawal(nodeId, primary.id, input.allowNoReplica === true, needsCopy);
      await endpoint.routeEndpoint({ without: [nodeId] });
      await engine.withdrawReplica(nodeId, primary.id, needsCopy);
    }),
    ...(turn === 1 ? { undo } : covered),
  });
  step(`align-replica-${turn}`, {
    title: `Reattach it to ${primary.name}: as it is, by rewind, or from a new copy.`,
    nodes: replicas,
    // A copy goes on after the deadline; a person is told.
    deadline: '12h',
    do: ifAny(({ engine }, { nodeId }) => engine.mendReplicas(primary.id, [nodeId])),
    ...covered,
  });
  step(`return-replica-${turn}`, {
    title: 'Wait until it has caught up, and route clients to it.',
    nodes: replicas,
    deadline: '1h',
    do: ifAny(async ({ engine, endpoint }, { nodeId }) => {
      await engine.awaitReplica(nodeId, primary.id);
      if (cluster.replication === 'sync') await engine.confirmByFollowers(primary.id);
      return endpoint.routeEndpoint();
    }),
    ...covered,
  });
};

/** Groups and shards. A member is compared with the majority of its group, a replica with the primary of its shard. See workflows/README.md. */
const resyncNodes = (given: RunbookGiven<Input>): RunbookSummary => {
  const { cluster, input, step } = given;
  const [nodes, depth, isGroup] = [chosenOf(cluster, input), depthOf(input), topologyOf(cluster).allTakeWrites] as const;
  const names = namesOf(nodes).join(', ');
  const source = isGroup ? 'the majority of the group' : 'the primary of the shard';
  const compared = step('compare', {
    title: `Compare the replication state${depth === 'rows' ? ' and the rows' : ''} of ${names} with ${source}.`,
    nodes: cluster.nodes,
    deadline: depth === 'rows' ? '12h' : '2m',
    do: ({ engine }) => engine.compareNodes(nodes.map(({ id }) => id), depth),
    noUndo: 'It changes no data.',
  });
  const moveWarnings = input.checkOnly === true ? [] : moveEndpoint(given, nodes, () => compared.result.differences);
  if (input.checkOnly !== true) for (const index of nodes.keys()) alignNode(given, nodes, index + 1, () => compared.result.differences[index]);
  publish(given, () => compared.result.differences);

  const warnings = depth === 'rows' ? ['All data is read on the nodes that are compared, some of it several times.'] : [];
  if (input.checkOnly === true) return { nodesTouched: [], dataAtRisk: 'Nothing: it only compares.', warnings, undo: 'There is nothing to undo.' };
  const meanwhile = isGroup ? 'The group has one member fewer meanwhile.' : `A shard without another replica cannot fail over meanwhile${cluster.replication === 'sync' ? ', and refuses writes' : ''}.`;
  return {
    nodesTouched: nodes,
    writePauseMs: isGroup ? (traitsOf(cluster.engine).groupChangePauseMs ?? 0) : 0,
    dataAtRisk: `${depth === 'copy' ? `All data on ${names}` : `Data on ${names} that differs`} is erased and replaced with a copy from ${isGroup ? 'another member' : source}. The previous data is preserved on its machine for 7 days if there is enough disk space.`,
    warnings: [...warnings, 'Connections to a node are closed while it is resynced.', meanwhile, ...moveWarnings],
    undo: 'It cannot be undone; the operation says where a node’s previous data is preserved.',
  };
};

/** As `alignReplica`. A cancel takes effect between nodes: the undo finishes the one that was begun. */
const alignNode = ({ cluster, input, step }: RunbookGiven<Input>, nodes: readonly ClusterNode[], turn: number, difference: () => ReplicaDifference | undefined): void => {
  const { hasEndpoint } = topologyOf(cluster);
  const ifAny = (work: (tools: StepTools, found: ReplicaDifference) => Promise<unknown>) => async (tools: StepTools) => {
    const found = difference();
    return found && work(tools, found);
  };
  step(`withdraw-node-${turn}`, {
    title: `Take the ${turn === 1 ? 'first' : 'next'} node that differs, if any, out of service, and move diverged data aside.`,
    nodes,
    deadline: '1h',
    do: ifAny(async ({ engine, endpoint }, { nodeId, needsCopy }) => {
      await engine.fenceNode(nodeId, needsCopy, input.allowNoReplica === true);
      if (hasEndpoint) await endpoint.routeEndpoint({ without: [nodeId] });
      return engine.withdrawNode(nodeId, needsCopy, input.allowNoReplica === true);
    }),
    undo: {
      title: 'Rejoin it, if the other nodes are up.',
      do: ifAny(async ({ engine, endpoint }, { nodeId }) => {
        await engine.returnNode(nodeId, 'if-possible');
        if (hasEndpoint) await endpoint.routeEndpoint();
      }),
      // The node stays fenced until the next resync.
      skippable: true,
    },
  });
  step(`align-node-${turn}`, {
    title: 'Rejoin it, by catching up or from a new copy, and return it to service.',
    nodes,
    // A copy goes on after the deadline; a person is told.
    deadline: '12h',
    do: ifAny(async ({ engine, endpoint }, { nodeId }) => {
      await engine.returnNode(nodeId);
      if (hasEndpoint) await endpoint.routeEndpoint();
    }),
    noUndo: 'Resynced nodes stay resynced.',
  });
};

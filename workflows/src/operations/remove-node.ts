import { replicasOf, servingPrimaryOf, SYNC_REPLICAS_REQUIRED, type ClusterNode, type Refusal } from '@holdfast/domain';
import { operation, type Given, type InputOf, type RunbookGiven, type RunbookSummary } from '../lib/operation.js';
import { conflict, invalid } from '../lib/plan-operation.js';
import { destroyNodes, ONLY_READS } from './common-steps.js';
import { refuseMemberRemoval, removeLostMember, removeMember } from './remove-node.multi-primary.js';
import { refuseShardRemoval, removeShard, removeShardReplica } from './remove-node.sharded.js';

const INPUT = {
  wholeShard: { type: 'flag', description: 'Sharded cluster: the node’s whole shard is removed; its data moves to the others first.' },
  lost: { type: 'flag', description: 'Its machine is gone for good. Members of a group that are left must serve and no longer count it.' },
} as const;

export type RemoveNodeInput = InputOf<typeof INPUT>;

export const removeNode = operation({
  name: 'remove-node',
  summary: 'Removes a replica or a member with its data, or a whole shard. Never a primary alone.',
  route: 'DELETE /v1/clusters/{cluster}/nodes/{node}',
  permission: 'node.remove',
  command: 'nodes remove <node>',
  examples: ['pg-3f9a1c', 'pg-3f9a1c --plan-only', 'pg-3f9a1c --confirm pg-3f9a1c --wait', 'vk-3f9a1c --whole-shard', 'my-3f9a1c --lost'],
  confirm: true,
  input: INPUT,
  refuse: (given) => {
    const { name, mode } = given.cluster;
    const { lost, wholeShard } = given.input;
    if (lost === true && mode === 'sharded') return invalid({ field: 'lost', code: 'lost-not-in-mode', detail: `Cluster ${name} is sharded; its nodes forget one that is lost without being told.` });
    if (wholeShard === true && mode !== 'sharded') return invalid({ field: 'wholeShard', code: 'shards-not-in-mode', detail: `Cluster ${name} is ${mode}; it has no shards.` });
    if (mode === 'sharded') return refuseShardRemoval(given, wholeShard === true);
    return mode === 'multi-primary' ? refuseMemberRemoval(given, lost === true) : refuseReplicaRemoval(given);
  },
  runbook: (given) => {
    const { lost, wholeShard } = given.input;
    if (given.cluster.mode === 'sharded') return wholeShard === true ? removeShard(given) : removeShardReplica(given);
    if (given.cluster.mode === 'multi-primary') return lost === true ? removeLostMember(given) : removeMember(given);
    return removeReplica(given, lost === true);
  },
});

const refuseReplicaRemoval = ({ cluster, node }: Given): Refusal | undefined => {
  if (node.role === 'primary') return conflict('node-is-primary', `${node.name} is the primary. Promote another node first, or delete the cluster.`);
  const replicasLeft = othersOf(cluster.nodes, node).filter(({ role, status }) => role === 'replica' && status === 'active').length;
  if (cluster.replication !== 'sync' || replicasLeft >= SYNC_REPLICAS_REQUIRED) return undefined;
  return conflict('last-sync-replica', `${node.name} is the last synchronous replica: without it every commit would wait. Add a node first.`);
};

const othersOf = (nodes: readonly ClusterNode[], node: ClusterNode): ClusterNode[] => nodes.filter((other) => other.id !== node.id);

/**
 * Removes one replica for good; its data on that machine is destroyed. Writes are never interrupted. Until `release-replica` the node can come
 * back as it was: afterwards the primary no longer keeps the log that it would need.
 */
const removeReplica = ({ cluster, node, step, forwardStep }: RunbookGiven, lost: boolean): RunbookSummary => {
  const primary = servingPrimaryOf(cluster);
  const rest = othersOf(cluster.nodes, node);
  const replicas = replicasOf(cluster);
  const restIds = [primary, ...othersOf(replicas, node)].map(({ id }) => id);
  const replicasLeft = rest.length - 1;

  step('preflight', {
    title: `Check that the others serve without ${node.name}.`,
    nodes: rest,
    deadline: '60s',
    do: ({ engine }) => engine.verifyReplication(primary.id, othersOf(replicas, node).map(({ id }) => id), 'before-a-change'),
    noUndo: ONLY_READS,
  });
  step('leave-endpoint', {
    title: `Lead no new reader to ${node.name}.`,
    nodes: [node],
    deadline: '1m',
    do: ({ endpoint }) => endpoint.routeEndpoint({ without: [node.id] }),
    undo: { title: `Open the read-only address to ${node.name} again.`, do: ({ endpoint }) => endpoint.routeEndpoint() },
  });
  if (cluster.replication === 'sync') {
    step('leave-sync-policy', {
      // Before the node stops: commits must not wait for it.
      title: `Take ${node.name} from those that confirm commits.`,
      nodes: rest,
      deadline: '2m',
      do: async ({ engine, patched }) => {
        await engine.applySyncPolicy(restIds);
        if (patched('commits-handed-over')) await engine.handOverCommits(node.id, primary.id);
      },
      undo: {
        title: 'Restore the former list.',
        do: async ({ engine, patched }) => {
          if (patched('commits-handed-over')) await engine.settleReplicas([node.id]);
          await engine.applySyncPolicy([primary, ...replicas].map(({ id }) => id));
        },
      },
    });
  }
  if (!lost) {
    step('stop-replica', {
      title: `Stop ${node.name}.`,
      nodes: [node],
      deadline: '5m',
      do: ({ engine }) => engine.stopNode(node.id),
      // A fenced node may be a former primary: only a repair starts it.
      undo: { title: `Start ${node.name} again.`, do: async ({ engine, patched }) => (node.status === 'fenced' && patched('fenced-stays-stopped') ? undefined : engine.startNode(node.id)) },
    });
  }

  // Point of no return: without its slot the node could not follow again.
  forwardStep('release-replica', {
    title: `Remove what ${primary.name} keeps for ${node.name}.`,
    nodes: [primary],
    deadline: '2m',
    do: ({ engine }) => engine.releaseReplicas(primary.id, [node.id]),
  });
  destroyNodes({ cluster, forwardStep }, [node]);
  return {
    nodesTouched: [node, primary],
    destroys: [node],
    dataAtRisk: `The copy on ${node.name}; the others keep theirs.`,
    warnings: [
      ...(replicasLeft === 0 ? ['One node is left: when it is lost, the data is lost with it.'] : []),
      ...(replicasLeft === 1 && cluster.replication === 'sync' ? ['One synchronous replica is left: while it is away, commits wait.'] : []),
    ],
    undo: 'Add a node: it gets a new name and a fresh copy.',
  };
};

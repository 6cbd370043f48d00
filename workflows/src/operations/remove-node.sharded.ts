import { shardPrimariesOf, SHARDS_MIN, type ClusterNode, type Refusal } from '@holdfast/domain';
import type { Given, RunbookGiven, RunbookSummary } from '../lib/operation.js';
import { conflict, namesOf } from '../lib/plan-operation.js';
import { destroyNodes, ONLY_READS, shardsOf, shareOfShard } from './common-steps.js';

export const refuseShardRemoval = ({ cluster, node }: Given, wholeShard: boolean): Refusal | undefined => {
  if (wholeShard) {
    const shards = shardPrimariesOf(cluster).length;
    return shards > SHARDS_MIN ? undefined : conflict('too-few-shards', `Cluster ${cluster.name} has ${shards} shards; ${SHARDS_MIN} is the least. Add a shard first, or delete the cluster.`);
  }
  if (node.role === 'shard-primary') {
    return conflict('node-is-primary', `${node.name} is the primary of shard ${node.shard}. Promote a replica of its shard first, or remove the whole shard.`);
  }
  const left = cluster.nodes.filter((other) => other.shard === node.shard && other.role === 'shard-replica' && other.id !== node.id && other.status === 'active');
  return left.length > 0 ? undefined : conflict('last-shard-replica', `${node.name} is the last replica of shard ${node.shard}: without it the loss of one node loses the shard's data. Add a replica first.`);
};

/** Removes one replica of a shard. It can come back by a new copy until its machine is destroyed. */
export const removeShardReplica = (given: RunbookGiven): RunbookSummary => {
  const { cluster, node, step } = given;
  const rest = cluster.nodes.filter((other) => other.id !== node.id);
  const primaries = shardPrimariesOf(cluster);
  const [primary] = primaries.filter(({ shard }) => shard === node.shard) as [ClusterNode];
  const replicas = rest.filter(({ shard, role, status }) => shard === node.shard && role === 'shard-replica' && status === 'active');
  const left = replicas.length;

  step('preflight', {
    title: `Check that all slots are served, and that ${namesOf(replicas).join(' or ')} has the data of shard ${node.shard}, too.`,
    nodes: [...primaries, ...replicas],
    deadline: '60s',
    // One healthy replica is enough, since others may be lost too.
    do: ({ shards }) => shards.verifyShards(...replicas.map((replica) => shardsOf([...primaries, replica]))),
    noUndo: ONLY_READS,
  });
  step('leave-shard', {
    title: `Let every node forget ${node.name}.`,
    nodes: cluster.nodes,
    deadline: '5m',
    do: ({ shards }) => shards.forgetNodes([node.id], rest.map(({ id }) => id)),
    undo: { title: `Let ${node.name} copy its shard again.`, do: ({ shards }) => shards.attachReplica(node.id, primary.id) },
  });
  // Point of no return: its data is given up.
  destroyNodes(given, [node], 'destroy-machines');
  return {
    nodesTouched: cluster.nodes,
    destroys: [node],
    dataAtRisk: `The copy on ${node.name}; its shard keeps ${left === 1 ? 'another' : `${left} others`} beside its primary.`,
    undo: `Add a node to shard ${node.shard}: it gets a new name and a fresh copy.`,
  };
};

/** Removes a shard after moving its data to the others, online. Can be undone until its nodes are forgotten. */
export const removeShard = (given: RunbookGiven): RunbookSummary => {
  const { cluster, node, step, forwardStep } = given;
  const gone = cluster.nodes.filter(({ shard }) => shard === node.shard);
  const rest = cluster.nodes.filter(({ shard }) => shard !== node.shard);
  const primaries = shardPrimariesOf(cluster);
  const primaryIds = primaries.map(({ id }) => id);
  const [drained] = primaries.filter(({ shard }) => shard === node.shard) as [ClusterNode];

  step('preflight', {
    title: 'Check that all slots are served.',
    nodes: primaries,
    deadline: '60s',
    do: ({ shards }) => shards.verifyShards(shardsOf(primaries)),
    noUndo: ONLY_READS,
  });
  step('drain-shard', {
    title: `Move all that shard ${node.shard} holds, ${shareOfShard(primaries.length, drained.slots)}, evenly to the other shards while clients write.`,
    nodes: primaries,
    deadline: '24h',
    do: ({ shards }) => shards.drainShard(drained.id, primaryIds.filter((id) => id !== drained.id)),
    undo: { title: 'Spread the slots evenly over all shards again.', do: ({ shards }) => shards.spreadSlots(primaryIds) },
  });
  // Point of no return: the nodes are given up.
  forwardStep('forget-nodes', {
    title: `Let every node forget ${namesOf(gone).join(', ')}.`,
    nodes: cluster.nodes,
    deadline: '5m',
    do: ({ shards }) => shards.forgetNodes(gone.map(({ id }) => id), rest.map(({ id }) => id)),
  });
  destroyNodes(given, gone, 'destroy-machines');
  return {
    nodesTouched: [...gone, ...shardPrimariesOf({ ...cluster, nodes: rest })],
    destroys: gone,
    dataAtRisk: 'Nothing: the shard is empty before its machines are destroyed.',
    warnings: ['The other shards must have room in memory for what this one holds.', 'While slots move, commands on keys that move are redirected once more, so they take longer.'],
    undo: 'Add a new shard.',
  };
};

import {
  byTopology, hasShardOnEachNode, MEMBERS_MIN, replicasOf, servingPrimaryOf, shardPrimariesOf, SHARDS_MIN, SYNC_REPLICAS_REQUIRED, topologyOf, type ClusterNode,
  type Refusal,
} from '@holdfast/domain';
import { counted } from '@holdfast/domain/grammar';
import { traitsOf } from '@holdfast/engines/specs';
import { operation, type Given, type RunbookGiven, type RunbookSummary } from '../../lib/operation.js';
import { conflict, invalid, namesOf } from '../../lib/plan-operation.js';
import { destroyNodes, evenGroupWarnings, ONLY_READS, shardsOf, shareOfShard, SPLIT_GROUP_WARNING } from '../shared/common-steps.js';
import { clientsListNodes, leaving, moveEndpointAway, withMove } from '../shared/endpoint-steps.js';
import { ALLOW_DATA_LOSS, refuseUnusedConsent, refusePeerRemoval } from '../shared/peers-rules.js';
import { removePeer } from '../shared/peers-steps.js';

const INPUT = {
  wholeShard: { type: 'flag', description: 'Sharded cluster: remove the node’s whole shard. Its data moves to the other shards first.' },
  lost: { type: 'flag', description: 'The node’s machine is permanently lost. In a group, the remaining members must be up and must have evicted it.' },
  allowDataLoss: ALLOW_DATA_LOSS,
} as const;

export const removeNode = operation({
  name: 'remove-node',
  summary: 'Removes a replica or a member with its data, or a whole shard. A primary can only be removed with its shard.',
  route: 'DELETE /v1/clusters/{cluster}/nodes/{node}',
  permission: 'node.remove',
  command: 'nodes remove <node>',
  examples: ['shop-2', 'shop-2 --plan-only', 'shop-2 --confirm shop-2 --wait', 'cache-2 --whole-shard', 'orders-2 --lost'],
  confirm: true,
  input: INPUT,
  refuse: (given) => {
    const { name, mode } = given.cluster;
    const { lost, wholeShard } = given.input;
    const topology = topologyOf(given.cluster);
    if (lost === true && topology.hasShardPrimaries)
      return invalid({ field: 'lost', code: 'lost-not-in-mode', detail: `Cluster ${name} is sharded; remove a lost node without --lost.` });
    if (wholeShard === true && !topology.hasShardPrimaries && !hasShardOnEachNode(given.cluster))
      return invalid({ field: 'wholeShard', code: 'shards-not-in-mode', detail: `Cluster ${name} is ${mode}; it has no shards.` });
    const refuse = byTopology(given.cluster, {
      'primary-replica': () => refuseReplicaRemoval(given),
      group: () => refuseMemberRemoval(given, lost === true),
      slots: () => refuseShardRemoval(given, wholeShard === true),
      peers: () => refusePeerRemoval(given.cluster, given.node, lost === true),
    });
    return refuseUnusedConsent(given.cluster, given.input.allowDataLoss, lost === true) ?? refuse();
  },
  runbook: (given) => {
    const { lost, wholeShard } = given.input;
    const remove = byTopology(given.cluster, {
      'primary-replica': () => removeReplica(given, lost === true),
      group: () => (lost === true ? removeLostMember(given) : removeMember(given)),
      slots: () => (wholeShard === true ? removeShard(given) : removeShardReplica(given)),
      peers: () => removePeer(given, lost === true),
    });
    const { cluster, node } = given;
    const summary = withMove(cluster, node, remove());
    if (!clientsListNodes(cluster)) return summary;
    return { ...summary, warnings: [...(summary.warnings ?? []), `Remove the address of ${node.name} from your clients' host lists.`] };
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
const removeReplica = ({ cluster, node, plan, step, forwardStep }: RunbookGiven, lost: boolean): RunbookSummary => {
  const primary = servingPrimaryOf(cluster);
  const replicasLeft = cluster.nodes.length - 2;

  detachReplica({ cluster, node, step, forwardStep }, lost);

  // Point of no return: without its slot the node could not follow again.
  forwardStep('release-replica', {
    title: `Remove the replication state for ${node.name} from ${primary.name}.`,
    nodes: [primary],
    deadline: '2m',
    do: ({ engine }) => engine.releaseReplicas(primary.id, [node.id]),
    // A repair does the same. Under a plan without this flag, the history may show a wait for a lost primary, and must still replay.
    ...(plan?.steps.some(({ name, dispensable }) => name.startsWith('release-replica') && !dispensable) !== true && { skippable: 'by-watcher' as const }),
  });
  destroyNodes({ cluster, forwardStep }, [node]);
  return {
    nodesTouched: [node, primary],
    destroys: [node],
    dataAtRisk: `The copy on ${node.name}; the others keep theirs.`,
    warnings: [
      ...(replicasLeft === 0 ? [{ danger: 'One node is left: if it is lost, its data is lost too.' }] : []),
      ...(replicasLeft === 1 && cluster.replication === 'sync' ? ['One synchronous replica is left: while it is unreachable, commits wait.'] : []),
    ],
    undo: 'Add a node: it gets a new name and a fresh copy.',
  };
};

type Leaving = Pick<RunbookGiven, 'cluster' | 'node' | 'step' | 'forwardStep'>;

/** Takes a replica out of service and stops it. Every step can be undone. */
export const detachReplica = ({ cluster, node, step, forwardStep }: Leaving, lost = false): void => {
  const primary = servingPrimaryOf(cluster);
  const rest = othersOf(cluster.nodes, node);
  const replicas = replicasOf(cluster);
  const restIds = [primary, ...othersOf(replicas, node)].map(({ id }) => id);
  step('preflight', {
    title: `Check that the other nodes can serve without ${node.name}.`,
    nodes: rest,
    deadline: '60s',
    do: ({ engine }) => engine.verifyReplication(primary.id, othersOf(replicas, node).map(({ id }) => id), 'before-a-change'),
    noUndo: ONLY_READS,
  });
  moveEndpointAway({ cluster, step, forwardStep }, node);
  step('leave-endpoint', {
    title: `Stop routing reads to ${node.name}.`,
    nodes: [node],
    deadline: '1m',
    do: ({ endpoint }) => endpoint.routeEndpoint(leaving(cluster, node)),
    undo: { title: `Route reads to ${node.name} again.`, do: ({ endpoint }) => endpoint.routeEndpoint() },
  });
  if (cluster.replication === 'sync') {
    step('leave-sync-policy', {
      // Before the node stops: commits must not wait for it.
      title: `Remove ${node.name} from the synchronous replicas.`,
      nodes: rest,
      deadline: '2m',
      do: async ({ engine, patched }) => {
        await engine.applySyncPolicy(restIds);
        if (patched('commits-handed-over')) await engine.handOverCommits(node.id, primary.id);
      },
      undo: {
        title: 'Restore the previous list.',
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
      do: ({ engine }) => engine.stopNode(node.id, 'for-good'),
      // A fenced node may be a former primary: only a repair starts it.
      undo: { title: `Start ${node.name} again.`, do: async ({ engine, patched }) => (node.status === 'fenced' && patched('fenced-stays-stopped') ? undefined : engine.startNode(node.id)) },
    });
  }
};

/** The remaining members must have a quorum. The minimum group size does not apply to removing a lost member, which adds no redundancy. */
const refuseMemberRemoval = ({ cluster, node }: Given, lost: boolean): Refusal | undefined => {
  const left = cluster.nodes.filter((other) => other.id !== node.id && other.status === 'active').length;
  if (lost) {
    if (left * 2 > left + 1) return undefined;
    return conflict(
      'quorum-lost',
      `Without ${node.name} ${left} of ${left + 1} members are left, which is not a majority: the group refuses writes, and Holdfast cannot tell whether ${node.name} is up. See the page of groups: "Quorum is lost".`,
    );
  }
  if (left >= MEMBERS_MIN) return undefined;
  return conflict(
    'too-few-members',
    `Without ${node.name} the group would have ${left} active members; it needs ${MEMBERS_MIN} to survive the loss of one. Add a node first, or delete the cluster. If ${node.name} is permanently lost, remove it with --lost, then add another node.`,
  );
};

/**
 * Removes a member for good; its data on that machine is destroyed. It leaves the group instead of vanishing, so the others keep their quorum
 * and take writes all the time. Until `forget-member` it can join again with what it has.
 */
const removeMember = (given: RunbookGiven): RunbookSummary => {
  const { cluster, node, forwardStep } = given;
  const rest = cluster.nodes.filter((other) => other.id !== node.id);
  const restIds = rest.map(({ id }) => id);

  detachMember(given);

  // Point of no return: its data is given up.
  forwardStep('forget-member', {
    title: `Remove ${node.name} from the other members' peer lists.`,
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

/** As `detachReplica`, for a member of a group. */
export const detachMember = (given: Leaving): void => {
  const { cluster, node, step } = given;
  const rest = othersOf(cluster.nodes, node);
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
    title: `Take ${node.name} out of the group, and stop it.`,
    nodes: [node],
    deadline: '5m',
    do: ({ group }) => group.leaveGroup(node.id, 'for-good'),
    undo: {
      title: `Rejoin ${node.name} to the group.`,
      do: ({ group }) => group.joinGroup(node.id, cluster.nodes.map(({ id }) => id), 'unless-group-is-down'),
    },
  });
};

/**
 * Removes a lost member. The proof of the loss is that the group no longer lists the member: one that is only unreachable
 * from the control plane would still be listed.
 */
const removeLostMember = (given: RunbookGiven): RunbookSummary => {
  const { cluster, node, step, forwardStep } = given;
  const rest = cluster.nodes.filter((other) => other.id !== node.id);
  const restIds = rest.map(({ id }) => id);

  step('preflight', {
    title: `Check that the others accept writes, and that the group has evicted ${node.name}.`,
    nodes: rest,
    deadline: '2m',
    do: ({ group }) => group.preflightLost(node.id, restIds),
    noUndo: ONLY_READS,
  });
  leaveEndpoint(given);

  // Point of no return: its data is given up.
  forwardStep('forget-member', { title: `Remove ${node.name} from the other members' peer lists.`, nodes: rest, deadline: '5m', do: ({ group }) => group.forgetLost(restIds) });
  destroyNodes(given, [node]);
  return {
    nodesTouched: [node, ...rest],
    destroys: [node],
    dataAtRisk: `Unacknowledged transactions that exist only on ${node.name}. The others keep their copies.`,
    warnings: [
      { danger: `${node.name} is treated as lost. Make sure that its machine stays powered off: if it comes back, it is no longer a member, and the others reject it only as long as they recognize its address.` },
      ...(rest.length < MEMBERS_MIN ? [{ danger: `${counted(rest.length, 'member is', 'members are')} left: losing one more stops the group. Add a node now.` }] : evenGroupWarnings(rest.length)),
      { danger: SPLIT_GROUP_WARNING },
    ],
    undo: 'Add a node: it gets a new name and a fresh copy.',
  };
};

const leaveEndpoint = ({ cluster, node, step, forwardStep }: Leaving): void => {
  moveEndpointAway({ cluster, step, forwardStep }, node);
  step('leave-endpoint', {
    title: `Stop routing new clients to ${node.name}.`,
    nodes: [node],
    deadline: '1m',
    do: ({ endpoint }) => endpoint.routeEndpoint(leaving(cluster, node)),
    undo: { title: `Route clients to ${node.name} again.`, do: ({ endpoint }) => endpoint.routeEndpoint() },
  });
};

const refuseShardRemoval = ({ cluster, node }: Given, wholeShard: boolean): Refusal | undefined => {
  if (wholeShard) {
    const shards = shardPrimariesOf(cluster).length;
    return shards > SHARDS_MIN ? undefined : conflict('too-few-shards', `Cluster ${cluster.name} has ${shards} shards; the minimum is ${SHARDS_MIN}. Add a shard first, or delete the cluster.`);
  }
  if (node.role === 'shard-primary') {
    return conflict('node-is-primary', `${node.name} is the primary of shard ${node.shard}. Promote a replica of its shard first, or remove the whole shard.`);
  }
  const left = cluster.nodes.filter((other) => other.shard === node.shard && other.role === 'shard-replica' && other.id !== node.id && other.status === 'active');
  return left.length > 0 ? undefined : conflict('last-shard-replica', `${node.name} is the last replica of shard ${node.shard}: without it, one node failure would lose the shard's data. Add a replica first.`);
};

/** Removes one replica of a shard. It can come back by a new copy until its machine is destroyed. */
const removeShardReplica = (given: RunbookGiven): RunbookSummary => {
  const { cluster, node, step } = given;
  const rest = cluster.nodes.filter((other) => other.id !== node.id);
  const primaries = shardPrimariesOf(cluster);
  const [primary] = primaries.filter(({ shard }) => shard === node.shard) as [ClusterNode];
  const replicas = rest.filter(({ shard, role, status }) => shard === node.shard && role === 'shard-replica' && status === 'active');
  const left = replicas.length;

  step('preflight', {
    title: `Check that all slots are served, and that ${namesOf(replicas).join(' or ')} also has the data of shard ${node.shard}.`,
    nodes: [...primaries, ...replicas],
    deadline: '60s',
    // One healthy replica is enough, since others may be lost too.
    do: ({ shards }) => shards.verifyShards(...replicas.map((replica) => shardsOf([...primaries, replica]))),
    noUndo: ONLY_READS,
  });
  step('leave-shard', {
    title: `Remove ${node.name} from the cluster's node list.`,
    nodes: cluster.nodes,
    deadline: '5m',
    do: ({ shards }) => shards.forgetNodes([node.id], rest.map(({ id }) => id)),
    undo: { title: `Reattach ${node.name} to its shard.`, do: ({ shards }) => shards.attachReplica(node.id, primary.id) },
  });
  // Point of no return: its data is given up.
  destroyNodes(given, [node], 'destroy-machines');
  return {
    nodesTouched: cluster.nodes,
    destroys: [node],
    dataAtRisk: `The copy on ${node.name}; its shard keeps ${left === 1 ? 'another' : `${left} others`} besides its primary.`,
    undo: `Add a node to shard ${node.shard}: it gets a new name and a fresh copy.`,
  };
};

/** Removes a shard after moving its data to the others, online. Can be undone until its nodes are forgotten. */
const removeShard = (given: RunbookGiven): RunbookSummary => {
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
    title: `Move all data of shard ${node.shard}, ${shareOfShard(primaries.length, drained.slots)}, evenly to the other shards without stopping writes.`,
    nodes: primaries,
    deadline: '24h',
    do: ({ shards }) => shards.drainShard(drained.id, primaryIds.filter((id) => id !== drained.id)),
    undo: { title: 'Spread the slots evenly over all shards again.', do: ({ shards }) => shards.spreadSlots(primaryIds) },
  });
  // Point of no return: the nodes are given up.
  forwardStep('forget-nodes', {
    title: `Remove ${namesOf(gone).join(', ')} from the cluster's node list.`,
    nodes: cluster.nodes,
    deadline: '5m',
    do: ({ shards }) => shards.forgetNodes(gone.map(({ id }) => id), rest.map(({ id }) => id)),
  });
  destroyNodes(given, gone, 'destroy-machines');
  return {
    nodesTouched: [...gone, ...shardPrimariesOf({ ...cluster, nodes: rest })],
    destroys: gone,
    dataAtRisk: 'Nothing: the shard is empty before its machines are destroyed.',
    warnings: [{ danger: 'The other shards need enough free memory for this shard’s data.' }, 'While slots move, commands on the affected keys need an extra redirect, so they take longer.'],
    undo: 'Add a new shard.',
  };
};

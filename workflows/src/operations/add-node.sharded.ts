import { shardPrimariesOf, type ClusterNode } from '@holdfast/domain';
import type { RunbookGiven, RunbookSummary } from '../lib/operation.js';
import { namesOf } from '../lib/plan-operation.js';
import { GOES_WITH_THE_MACHINE, makeNodes, newNodes, newShards, ONLY_READS, shardsOf, shareOfShard } from './common-steps.js';

/** Adds one replica to a shard. */
export const addReplicaToShard = (given: RunbookGiven, shard: number, plan: string, lost?: ClusterNode): RunbookSummary => {
  const { cluster, step } = given;
  const [primary] = shardPrimariesOf(cluster).filter((node) => node.shard === shard) as [ClusterNode];
  const [added] = newNodes(cluster, [{ role: 'shard-replica', shard }], plan) as [ClusterNode];
  const expectLost = (name: string) =>
    lost &&
    step(name, {
      title: `Check that the machine of ${lost.name} does not answer, and that ${primary.name} serves and counts it as failed.`,
      nodes: [primary],
      deadline: '2m',
      do: ({ shards }) => shards.expectReplicaLost(lost.id, primary.id),
      noUndo: ONLY_READS,
    });

  expectLost('preflight');
  startNodes(given, [added]);
  step('attach-replica', {
    title: `Let ${added.name} copy ${primary.name} until it has caught up.`,
    nodes: [primary, added],
    deadline: '12h',
    do: ({ shards }) => shards.attachReplica(added.id, primary.id),
    undo: { title: `Let every node forget ${added.name}.`, do: ({ shards }) => shards.forgetNodes([added.id], cluster.nodes.map(({ id }) => id)), ...(lost && { skippable: true }) },
  });
  // It may have come back during the copy.
  expectLost('check-again');
  publish(given, [added]);
  return { nodesTouched: [primary, added], makes: [added], dataAtRisk: 'Nothing: existing nodes are only read.', undo: `Remove ${added.name}.` };
};

/** Adds a replica to the shard of a lost one, which is then forgotten. `given` does not include the lost node. */
export const replaceShardReplica = (given: RunbookGiven, plan: string, lost: ClusterNode): RunbookSummary => {
  const { cluster, forwardStep } = given;
  const summary = addReplicaToShard(given, Number(lost.shard), plan, lost);
  const nodes = [...cluster.nodes, ...(summary.makes ?? [])];
  forwardStep('forget-node', {
    title: `Let every node forget ${lost.name}.`,
    nodes,
    deadline: '5m',
    do: ({ shards }) => shards.forgetNodes([lost.id], nodes.map(({ id }) => id), 'even-if-silent'),
    skippable: true,
  });
  return summary;
};

/** Adds a shard, which takes its share of the data while clients write. A slot is served by one node at any time; undone, slots that moved go back. */
export const addShard = (given: RunbookGiven, plan: string): RunbookSummary => {
  const { cluster, step } = given;
  const primaries = shardPrimariesOf(cluster);
  const primaryIds = primaries.map(({ id }) => id);
  const number = Math.max(...primaries.map(({ shard }) => Number(shard))) + 1;
  const added = newShards(cluster, { first: number, count: 1, plan });
  const [primary, ...replicas] = added as [ClusterNode, ...ClusterNode[]];

  startNodes(given, added);
  if (replicas.length > 0) {
    step('attach-replicas', {
      // Attach replicas before the shard gets slots, so that its data is never on only one node.
      title: `Let ${namesOf(replicas).join(', ')} follow ${primary.name}.`,
      nodes: added,
      deadline: '15m',
      do: ({ shards, each }) => each(replicas, ({ id }) => shards.attachReplica(id, primary.id)),
      noUndo: GOES_WITH_THE_MACHINE,
    });
  }
  step('move-slots', {
    title: `Move ${shareOfShard(primaries.length + 1)} to ${primary.name}, evenly from ${namesOf(primaries).join(', ')}, while clients write.`,
    nodes: [...primaries, primary],
    deadline: '24h',
    do: ({ shards }) => shards.moveSlotsTo(primary.id, primaryIds),
    undo: {
      title: `Move the slots back, and let every node forget shard ${number}.`,
      do: async ({ shards }) => {
        await shards.drainShard(primary.id, primaryIds);
        await shards.forgetNodes(added.map(({ id }) => id), cluster.nodes.map(({ id }) => id));
      },
    },
  });
  publish(given, added);
  return {
    nodesTouched: [...primaries, ...added],
    makes: added,
    dataAtRisk: 'Nothing: a slot is served by one node at any time.',
    warnings: ['While slots move, commands on keys that move are redirected once more, so they take longer.'],
    undo: `Remove ${primary.name} with its whole shard.`,
  };
};

const startNodes = (given: RunbookGiven, added: readonly ClusterNode[]): void => {
  makeNodes(given, added, { endpoint: false });
  given.step('start-nodes', {
    title: `Start ${namesOf(added).join(', ')} empty, in cluster mode.`,
    nodes: added,
    deadline: '10m',
    do: ({ shards, each }) => each(added, ({ id }) => shards.startEmptyNode(id)),
    noUndo: GOES_WITH_THE_MACHINE,
  });
};

const publish = ({ cluster, step, forwardStep }: RunbookGiven, added: readonly ClusterNode[]): void => {
  // Do not verify the other replicas: the new node may be replacing a lost one.
  const needed = [...shardPrimariesOf(cluster), ...added];
  step('verify', {
    title: `Check that all slots are served, and that ${namesOf(added).join(', ')} ${added.length === 1 ? 'does its part' : 'do their part'}.`,
    nodes: needed,
    deadline: '5m',
    do: ({ shards }) => shards.verifyShards(shardsOf(needed)),
    noUndo: ONLY_READS,
  });
  // Point of no return: clients may be connected to the nodes.
  forwardStep('publish', {
    title: `Record that ${namesOf(added).join(', ')} ${added.length === 1 ? 'serves' : 'serve'}.`,
    nodes: added,
    deadline: '1m',
    do: ({ record }) => record(...added.map(({ id }) => ({ type: 'NodeAdded' as const, nodeId: id }))),
  });
};

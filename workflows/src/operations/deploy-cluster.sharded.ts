import type { ClusterShape, DeployClusterInput } from '@holdfast/domain';
import type { RunbookGiven, RunbookSummary } from '../lib/operation.js';
import { GOES_WITH_THE_MACHINE, makeNodes, NEW_CLUSTER, newShards, ONLY_READS, publishCluster, shardsOf } from './common-steps.js';

/** Deploys a sharded cluster. It has no endpoint: clients connect to any node and are redirected to the node that has a key. */
export const deployShards = (given: RunbookGiven<DeployClusterInput>): RunbookSummary => {
  const { cluster, input, step } = given;
  const nodes = newShards(cluster, { first: 1, count: input.shards ?? 0, plan: cluster.plan });

  makeNodes(given, nodes, { endpoint: false, source: input.source });
  step('start-nodes', {
    title: 'Start every node empty, in cluster mode.',
    nodes,
    deadline: '10m',
    do: ({ shards, each }) => each(nodes, ({ id }) => shards.startEmptyNode(id)),
    undo: { title: 'Destroy the generated passwords; the servers go with their machines.', do: ({ destroySecrets }) => destroySecrets() },
  });
  step('form-cluster', {
    title: `Let the nodes meet, spread the slots over ${input.shards} shards, and attach the replicas.`,
    nodes,
    deadline: '15m',
    do: ({ shards }) => shards.formCluster(shardsOf(nodes)),
    noUndo: GOES_WITH_THE_MACHINE,
  });
  step('verify', {
    title: 'Ask every node for its role, and whether all slots are served.',
    nodes,
    deadline: '5m',
    do: ({ shards }) => shards.verifyShards(shardsOf(nodes)),
    noUndo: ONLY_READS,
  });
  publishCluster(given, nodes);
  return { ...NEW_CLUSTER, nodesTouched: nodes, makes: nodes, warnings: warningsOf(cluster) };
};

const warningsOf = ({ replicasPerShard, replication }: ClusterShape): string[] => {
  if (replicasPerShard === 0) return ['No replicas: when a node is lost, the data of its shard is lost with it.'];
  return replication === 'sync' && replicasPerShard === 1 ? ['One replica for each shard, and synchronous: while one of its two nodes is away, a shard takes no writes. With two replicas it does.'] : [];
};

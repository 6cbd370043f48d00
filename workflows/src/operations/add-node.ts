import { capabilitiesOf, findEngine, findNode, isReplaceable, NODES_MAX, planFaults, replicasOf, servingPrimaryOf, shardPrimariesOf, type ClusterNode, type ClusterShape, type Refusal } from '@holdfast/domain';
import { operation, type InputOf, type RunbookGiven, type RunbookSummary } from '../lib/operation.js';
import { conflict, invalid, notFound } from '../lib/plan-operation.js';
import { addMember } from './add-node.multi-primary.js';
import { addReplicaToShard, addShard, replaceShardReplica } from './add-node.sharded.js';
import { GOES_WITH_THE_MACHINE, makeNodes, newNodes, ONLY_READS } from './common-steps.js';

const INPUT = {
  plan: { type: 'text', description: 'Machine size; the cluster’s own when absent.', example: 'MEDIUM-2C-4G' },
  shard: { type: 'number', description: 'Sharded cluster: number of the shard that gets one more replica.' },
  newShard: { type: 'flag', description: 'Sharded cluster: one more shard, a primary with its replicas.' },
  replace: { type: 'text', description: 'A member of a group or a replica of a shard whose machine is lost, by id or name. It is removed once the new node serves. Needs the permission `node.remove`, too.' },
} as const;

export type AddNodeInput = InputOf<typeof INPUT>;

export const addNode = operation({
  name: 'add-node',
  summary: 'Adds a replica, a member or a shard. Nodes that serve are not restarted.',
  route: 'POST /v1/clusters/{cluster}/nodes',
  permission: 'node.add',
  furtherPermission: ({ replace }) => (replace === undefined ? undefined : 'node.remove'),
  command: 'nodes add <cluster>',
  examples: ['shop', 'shop --plan MEDIUM-2C-4G --plan-only', 'shop --wait --json', 'cache --shard 2', 'cache --new-shard', 'cache --replace vk-3f9a1c'],
  confirm: false,
  makesNodes: true,
  input: INPUT,
  refuse: ({ cluster, input }) => {
    const { name, mode, nodes } = cluster;
    const [fault] = input.plan === undefined ? [] : planFaults('plan', input.plan);
    if (fault !== undefined) return invalid(fault);
    const engine = findEngine(cluster.engine);
    if (engine !== undefined && capabilitiesOf(engine, cluster.version).onlineAdd !== 'works') {
      return conflict('add-node-not-built', `Nodes cannot be added to a cluster of ${engine.title} ${cluster.version}.`);
    }
    if (input.replace !== undefined) return refuseReplacement(cluster, input.replace, input);
    const added = input.newShard === true ? 1 + (cluster.replicasPerShard ?? 0) : 1;
    if (nodes.length + added > NODES_MAX) return conflict('too-many-nodes', `Cluster ${name} has ${nodes.length} nodes; ${NODES_MAX} is the most.`);
    if (mode !== 'sharded') {
      const field = input.shard !== undefined ? 'shard' : 'newShard';
      return input[field] === undefined ? undefined : invalid({ field, code: 'shards-not-in-mode', detail: `Cluster ${name} is ${mode}; it has no shards.` });
    }
    if ((input.shard === undefined) === (input.newShard !== true)) {
      return invalid({ field: 'shard', code: 'shard-or-new-shard', detail: `Cluster ${name} is sharded: give either the shard that gets a replica, or newShard.` });
    }
    const shards = shardPrimariesOf(cluster).map(({ shard }) => shard);
    if (input.shard === undefined || shards.includes(input.shard)) return undefined;
    return notFound('unknown-shard', `Cluster ${name} has no shard ${input.shard}. It has: ${shards.join(', ')}.`);
  },
  runbook: (given) => {
    const { cluster, input } = given;
    const lost = findNode(cluster, input.replace ?? '');
    if (lost !== undefined) return replaceNode(given, input.plan ?? lost.plan, lost);
    const plan = input.plan ?? cluster.plan;
    if (cluster.mode === 'sharded') return input.shard === undefined ? addShard(given, plan) : addReplicaToShard(given, input.shard, plan);
    return cluster.mode === 'multi-primary' ? addMember(given, plan) : addReplica(given, plan);
  },
});

const refuseReplacement = (cluster: ClusterShape, idOrName: string, { shard, newShard }: AddNodeInput): Refusal | undefined => {
  if ((shard ?? newShard) !== undefined) return invalid({ field: 'replace', code: 'replace-or-shard', detail: 'The new node takes the place of the lost one, so --replace cannot be combined with --shard or --new-shard.' });
  const lost = findNode(cluster, idOrName);
  if (lost === undefined) return notFound('unknown-node', `Cluster ${cluster.name} has no node ${idOrName}.`);
  if (lost.role === 'shard-primary') return conflict('node-is-primary', `${lost.name} is the primary of shard ${lost.shard}, and may have its only copy. Fail the shard over first.`);
  return isReplaceable(lost) ? undefined : conflict('no-replacement-here', `Cluster ${cluster.name} is ${cluster.mode}. Add a node, and remove the lost one with --lost.`);
};

/** The lost node is given up only when the new one serves, and its machine is left to the reaper. The watcher begins this by itself: see decision 0075. */
const replaceNode = ({ cluster, input, step, forwardStep }: RunbookGiven, plan: string, lost: ClusterNode): RunbookSummary => {
  const rest = { cluster: { ...cluster, nodes: cluster.nodes.filter((node) => node !== lost) }, node: lost, input, step, forwardStep };
  const summary = lost.role === 'member' ? addMember(rest, plan, lost) : replaceShardReplica(rest, plan, lost);
  forwardStep('give-up-node', {
    title: `Record that ${lost.name} is gone.`,
    nodes: [lost],
    deadline: '5m',
    do: async ({ record, machines }) => {
      await record({ type: 'NodeRemoved', nodeId: lost.id });
      return cluster.restricted === true ? machines.enforceAllowlist() : undefined;
    },
  });
  return {
    ...summary,
    nodesTouched: [...summary.nodesTouched, lost],
    destroys: [lost],
    // Nobody may be watching, and a repair needs the lock.
    whenLate: 'undo',
    dataAtRisk: `The copy on ${lost.name}. If its machine comes back, it is stopped and put into quarantine with its data.`,
    undo: `It cannot be undone: ${lost.name} does not join again.`,
  };
};

/**
 * Adds one replica. Writes are never interrupted, the primary is not restarted, and no client reaches the new node before `publish`.
 * The undo destroys the node and releases its replication slot, unless it may be the only replica with acknowledged commits.
 */
const addReplica = (given: RunbookGiven, plan: string): RunbookSummary => {
  const { cluster, step, forwardStep } = given;
  const primary = servingPrimaryOf(cluster);
  const before = [primary, ...replicasOf(cluster)].map(({ id }) => id);
  const [added] = newNodes(cluster, [{ role: 'replica' }], plan) as [ClusterNode];

  makeNodes(given, [added], { endpoint: false });
  step('clone-data', {
    title: `Copy the data of ${primary.name} to ${added.name}.`,
    nodes: [primary, added],
    deadline: '12h',
    do: async ({ engine }) => {
      await engine.reserveReplicas(primary.id, [added.id]);
      await engine.cloneReplica(added.id, primary.id);
    },
    undo: {
      // An inactive slot would retain log on the primary up to the configured limit.
      title: `Remove the replication slot on ${primary.name}; the copy goes with the machine.`,
      do: ({ engine, patched }) => (cluster.replication === 'sync' && patched('commits-handed-over') ? engine.dismissNewReplica(added.id, primary.id) : engine.releaseReplicas(primary.id, [added.id])),
      // A lost primary must not block a failover. The leftover slot is dropped when that node rejoins as a replica.
      skippable: true,
    },
  });
  step('catch-up', {
    title: `Let ${added.name} follow ${primary.name} until it has caught up.`,
    nodes: [added],
    deadline: '2h',
    do: ({ engine }) => engine.startReplica(added.id, primary.id),
    noUndo: GOES_WITH_THE_MACHINE,
  });
  if (cluster.replication === 'sync') {
    step('set-sync-policy', {
      title: `Let ${added.name} count among those that confirm commits.`,
      nodes: [...cluster.nodes, added],
      deadline: '2m',
      do: ({ engine }) => engine.applySyncPolicy([...before, added.id]),
      undo: { title: 'Restore the former list.', do: ({ engine }) => engine.applySyncPolicy(before) },
    });
  }
  step('verify', {
    title: `Ask the servers whether ${added.name} streams.`,
    nodes: [primary, added],
    deadline: '5m',
    do: ({ engine }) => engine.verifyReplication(primary.id, [added.id]),
    noUndo: ONLY_READS,
  });

  // Point of no return: readers may be connected to the node.
  forwardStep('publish', {
    title: `Open the read-only address to ${added.name}.`,
    nodes: [added],
    deadline: '2m',
    do: async ({ endpoint, record }) => {
      const told = await endpoint.routeEndpoint();
      await record({ type: 'NodeAdded', nodeId: added.id });
      return told;
    },
  });
  return { nodesTouched: [primary, added], makes: [added], dataAtRisk: 'Nothing: existing nodes are only read.', undo: `Remove ${added.name}.` };
};

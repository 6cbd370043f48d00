import {
  byTopology, capabilitiesOf, canBeReplaced, findNode, NODES_MAX, planFaults, replicasOf, servingPrimaryOf, shardPrimariesOf, topologyOf, type ClusterNode,
  inheritedPriority, type CloudChoice, type ClusterShape, type Refusal,
} from '@holdfast/domain';
import { findEngine, traitsOf } from '@holdfast/engines/specs';
import { operation, type InputOf, type RunbookGiven, type RunbookSummary } from '../../lib/operation.js';
import { billedInQuarantine } from '../shared/cloud-steps.js';
import { conflict, invalid, namesOf, notFound } from '../../lib/plan-operation.js';
import { PRIORITY_FIELD, refusePriorities } from './set-priority.js';
import { SIZE_FIELDS } from '../shared/fields/cloud-fields.js';
import {
  evenGroupWarnings, GOES_WITH_THE_MACHINE, makeNodes, newNodes, newShards, ONLY_READS, shardsOf, shareOfShard, SPLIT_GROUP_WARNING,
} from '../shared/common-steps.js';
import { certifyForEndpoint, clientsListNodes, FINISH_MOVE } from '../shared/endpoint-steps.js';
import { refuseWhileMixed, versionToReplace } from './add-node.mixed-versions.js';
import { ALLOW_DATA_LOSS, refusePeerRequest } from '../shared/peers-rules.js';
import { addPeer } from '../shared/peers-steps.js';
import { HOST_FIELDS } from '../shared/fields/placement-fields.js';
import { replaceReplica, type ReplacementSteps } from './add-node.replacing.js';

const INPUT = {
  plan: { type: 'text', description: 'Machine size. Default: the cluster’s size.', example: 'MEDIUM-2C-4G' },
  shard: { type: 'number', description: 'Sharded cluster: the number of the shard to add a replica to.' },
  newShard: { type: 'flag', description: 'Sharded cluster: add a shard, with a primary and its replicas.' },
  replace: {
    type: 'text',
    description: 'The lost group member, peer, shard replica or cloud replica to replace, by id or name. ' +
      'It is removed once the new node is in service. Also needs the permission `node.remove`.',
  },
  allowDataLoss: ALLOW_DATA_LOSS,
  priority: PRIORITY_FIELD,
  ...HOST_FIELDS,
  ...SIZE_FIELDS,
  region: { type: 'text', description: 'Clouds: a region that shares the cluster’s private network. Default: the cluster’s region.' },
} as const;

export type AddNodeInput = InputOf<typeof INPUT>;

export const addNode = operation({
  name: 'add-node',
  summary: 'Adds a replica, a member or a shard. Existing nodes are not restarted.',
  route: 'POST /v1/clusters/{cluster}/nodes',
  permission: 'node.add',
  furtherPermission: ({ replace }) => (replace === undefined ? undefined : 'node.remove'),
  command: 'nodes add <cluster>',
  examples: ['shop', 'shop --plan MEDIUM-2C-4G --plan-only', 'shop --wait --json', 'cache --shard 2', 'cache --new-shard', 'cache --replace cache-2'],
  confirm: false,
  makesNodes: true,
  input: INPUT,
  refuse: ({ cluster, input }) => {
    const { name, mode, nodes } = cluster;
    const [fault] = input.plan === undefined ? [] : planFaults('plan', input.plan, cluster.provider);
    if (fault !== undefined) return invalid(fault);
    const [engine, refusal] = [findEngine(cluster.engine), refusePeerRequest(cluster, input) ?? (input.priority && refusePriorities(cluster))];
    if (refusal !== undefined) return refusal;
    if (engine !== undefined && capabilitiesOf(engine, cluster.version).onlineAdd !== 'works') {
      return conflict('add-node-not-built', `Nodes cannot be added to a cluster of ${engine.title} ${cluster.version}.`);
    }
    const mixed = input.replace !== undefined && topologyOf(cluster).hasShardPrimaries ? undefined : refuseWhileMixed(cluster);
    if (mixed !== undefined) return mixed;
    if (input.replace !== undefined) return refuseReplacement(cluster, input.replace, input);
    const added = input.newShard === true ? 1 + (cluster.replicasPerShard ?? 0) : 1;
    if (nodes.length + added > NODES_MAX) return conflict('too-many-nodes', `Cluster ${name} has ${nodes.length} nodes; the maximum is ${NODES_MAX}.`);
    if (!topologyOf(cluster).hasShardPrimaries) {
      const field = input.shard !== undefined ? 'shard' : 'newShard';
      if (input[field] === undefined || topologyOf(cluster).dataPlacedBy === 'servers') return undefined;
      return invalid({ field, code: 'shards-not-in-mode', detail: `Cluster ${name} is ${mode}; it has no shards.` });
    }
    if ((input.shard === undefined) === (input.newShard !== true)) {
      return invalid({ field: 'shard', code: 'shard-or-new-shard', detail: `Cluster ${name} is sharded: give either the shard that gets a replica, or newShard.` });
    }
    const shards = shardPrimariesOf(cluster).map(({ shard }) => shard);
    if (input.shard === undefined || shards.includes(input.shard)) return undefined;
    return notFound('unknown-shard', `Cluster ${name} has no shard ${input.shard}. It has: ${shards.join(', ')}.`);
  },
  runbook: (asked) => {
    const { cluster, input } = asked;
    const lost = findNode(cluster, input.replace ?? '');
    const machine = (input as CloudChoice).cloudOrder?.machine ?? lost?.cloud;
    // Not spread, since reading `node` throws here.
    const given = machine === undefined ? asked : Object.assign(asked, { cluster: { ...cluster, cloud: { ...cluster.cloud, machine } } });
    const replace = byTopology(cluster, { 'primary-replica': replaceNode, group: replaceNode, slots: replaceNode, peers: addPeer });
    if (lost !== undefined) return replace(given, input.plan ?? lost.plan, lost);
    const plan = input.plan ?? cluster.plan;
    return byTopology(cluster, {
      'primary-replica': () => addReplica(given, plan),
      group: () => addMember(given, plan),
      slots: () => (input.shard === undefined ? addShard(given, plan) : addReplicaToShard(given, input.shard, plan)),
      peers: () => addPeer(given, plan),
    })();
  },
});

const refuseReplacement = (cluster: ClusterShape, idOrName: string, { shard, newShard }: AddNodeInput): Refusal | undefined => {
  if ((shard ?? newShard) !== undefined) return invalid({ field: 'replace', code: 'replace-or-shard', detail: 'The new node takes the place of the lost one, so --replace cannot be combined with --shard or --new-shard.' });
  const lost = findNode(cluster, idOrName);
  if (lost === undefined) return notFound('unknown-node', `Cluster ${cluster.name} has no node ${idOrName}.`);
  if (lost.role === 'shard-primary') return conflict('node-is-primary', `${lost.name} is the primary of shard ${lost.shard}, and may have its only copy. Fail the shard over first.`);
  return canBeReplaced(cluster, lost) ? undefined : conflict('no-replacement-here', `Cluster ${cluster.name} is ${cluster.mode}. Add a node, and remove the lost one with --lost.`);
};

/** The lost node is given up only when the new one serves, and its machine is left to the reaper. The watcher begins this by itself: see workflows/README.md. */
const replaceNode = ({ cluster, input, plan: accepted, step, forwardStep }: RunbookGiven, plan: string, lost: ClusterNode): RunbookSummary => {
  const version = versionToReplace(cluster, lost);
  const rest = { cluster: { ...cluster, version, nodes: cluster.nodes.filter((node) => node !== lost) }, node: lost, input, step, forwardStep };
  const all = { ...rest, cluster, input: { ...inheritedPriority(lost), ...input } };
  const summary = lost.role === 'replica'
    ? replaceReplica({ ...all, plan: accepted }, lost, (more) => addReplica(all, plan, more))
    : (lost.role === 'member' ? addMember : replaceShardReplica)(rest, plan, lost);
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
    stillBilled: billedInQuarantine(lost),
    // Nobody may be watching, and a repair needs the lock.
    whenLate: 'undo',
    dataAtRisk: `The copy on ${lost.name}. If its machine comes back, it is stopped and quarantined with its data.`,
    undo: `It cannot be undone: ${lost.name} cannot rejoin.`,
  };
};

/** Makes the machine of a replica or a member. Where the endpoint is on nodes, it may hold it as soon as it serves. */
const makeNode = (given: RunbookGiven, added: ClusterNode): void => {
  const { endpointOnNodes } = given.cluster;
  makeNodes(given, [added], { endpoint: false });
  // Without an address that moves, clients may reach every server by the new node's address.
  if (endpointOnNodes !== undefined && endpointOnNodes.address === undefined) certifyForEndpoint(given);
};

const listWarnings = (cluster: ClusterShape, { name }: ClusterNode): string[] =>
  clientsListNodes(cluster) ? [`The endpoint may move to ${name}. Add its address to your clients' host lists: see ./holdfast clusters connect.`] : [];

/**
 * Adds one replica. Writes are never interrupted, the primary is not restarted, and no client reaches the new node before `publish`.
 * The undo destroys the node and releases its replication slot, unless it may be the only replica with acknowledged commits.
 */
const addReplica = (given: RunbookGiven, plan: string, more?: ReplacementSteps): RunbookSummary => {
  const { cluster, step, forwardStep } = given;
  const primary = servingPrimaryOf(cluster);
  const before = [primary, ...replicasOf(cluster)].map(({ id }) => id);
  const [added] = newNodes(cluster, [{ role: 'replica', ...inheritedPriority(given.input) }], plan) as [ClusterNode];

  makeNode(given, added);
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
      title: `Remove the replication slot on ${primary.name}; the copy is destroyed with the machine.`,
      do: ({ engine, patched }) => (cluster.replication === 'sync' && patched('commits-handed-over') ? engine.dismissNewReplica(added.id, primary.id) : engine.releaseReplicas(primary.id, [added.id])),
      // A lost primary must not block a failover. The leftover slot is dropped when that node rejoins as a replica.
      skippable: true,
    },
  });
  more?.beforeCatchUp();
  step('catch-up', {
    title: `Replicate from ${primary.name} to ${added.name} until it has caught up.`,
    nodes: [added],
    deadline: '2h',
    do: ({ engine }) => engine.startReplica(added.id, primary.id),
    noUndo: GOES_WITH_THE_MACHINE,
  });
  if (cluster.replication === 'sync') {
    step('set-sync-policy', {
      title: `Add ${added.name} to the synchronous replicas.`,
      nodes: [...cluster.nodes, added],
      deadline: '2m',
      do: ({ engine }) => engine.applySyncPolicy([...before, added.id]),
      undo: { title: 'Restore the previous list.', do: ({ engine }) => engine.applySyncPolicy(before) },
    });
  }
  step('verify', {
    title: `Check that ${added.name} is replicating.`,
    nodes: [primary, added],
    deadline: '5m',
    do: ({ engine }) => engine.verifyReplication(primary.id, [added.id]),
    noUndo: ONLY_READS,
  });
  more?.beforePublish(added);
  // Point of no return: readers may be connected to the node.
  forwardStep('publish', {
    title: `Route reads to ${added.name}.`,
    nodes: [added],
    deadline: '2m',
    do: async ({ endpoint, record }) => {
      const told = await endpoint.routeEndpoint();
      await record({ type: 'NodeAdded', nodeId: added.id });
      return told;
    },
  });
  const warnings = listWarnings(cluster, added);
  const dataAtRisk = 'Nothing: existing nodes are only read.';
  return { nodesTouched: [primary, added], makes: [added], dataAtRisk, warnings, undo: `Remove ${added.name}.`, isChained: true };
};

/**
 * Adds one member to a group in which every node takes writes. The others are not restarted, and no client reaches the new member before
 * `publish`. On undo, the member leaves the group cleanly and is destroyed.
 * @param lost the member that it replaces, which is not among the nodes of `given`
 */
const addMember = (given: RunbookGiven, plan: string, lost?: ClusterNode): RunbookSummary => {
  const { cluster, step, forwardStep } = given;
  const [added] = newNodes(cluster, [{ role: 'member' }], plan) as [ClusterNode];
  const expectLost = (name: string) =>
    lost &&
    step(name, {
      title: `Check that the machine of ${lost.name} is unreachable, and that a majority accepts writes without it.`,
      nodes: cluster.nodes,
      deadline: '2m',
      do: ({ group }) => group.expectMemberLost(lost.id),
      noUndo: ONLY_READS,
    });

  expectLost('preflight');
  if (lost !== undefined && cluster.endpoint?.machineId === lost.id) {
    step('move-endpoint', {
      title: `Move the endpoint from ${lost.name} to another member.`,
      deadline: '3m',
      do: ({ endpoint }) => endpoint.moveEndpoint({ awayFrom: [lost.id] }),
      undo: FINISH_MOVE,
    });
  }
  makeNode(given, added);
  // It may have come back meanwhile, and the next step shuts it out.
  const found = expectLost('check-again');
  const before = (): readonly string[] => found?.result.answeringIds ?? cluster.nodes.map(({ id }) => id);
  const members = (): string[] => [...before(), added.id];
  step('remember-member', {
    title: `Add ${added.name} to every member's peer list, so that they find it after a restart.`,
    nodes: cluster.nodes,
    deadline: '5m',
    do: ({ group }) => group.rememberMembers(before(), members()),
    undo: { title: 'Restore the previous list.', do: ({ group }) => (lost ? group.forgetLost([...cluster.nodes, lost].sort((one, other) => one.ordinal - other.ordinal).map(({ id }) => id)) : group.rememberMembers(before(), before())) },
  });
  step('join-group', {
    title: `Join ${added.name} to the group, with a state transfer.`,
    nodes: [...cluster.nodes, added],
    deadline: '12h',
    do: ({ group }) => group.joinGroup(added.id, members()),
    undo: { title: `Remove ${added.name} from the group cleanly.`, do: ({ group }) => group.leaveGroup(added.id), ...(lost && { skippable: true }) },
  });
  step('verify', {
    title: 'Check that every member accepts writes and sees the others.',
    nodes: [...cluster.nodes, added],
    deadline: '5m',
    do: ({ group }) => group.verifyGroup(members()),
    noUndo: ONLY_READS,
  });

  // Point of no return: clients may be connected to the member.
  forwardStep('publish', {
    title: `Route reads to ${added.name}.`,
    nodes: [added],
    deadline: '2m',
    do: async ({ endpoint, record }) => {
      await (lost ? endpoint.routeEndpoint({ without: [lost.id], unlessLost: true }) : endpoint.routeEndpoint());
      await record({ type: 'NodeAdded', nodeId: added.id });
    },
  });
  return {
    nodesTouched: [...cluster.nodes, added],
    makes: [added],
    writePauseMs: traitsOf(cluster.engine).groupChangePauseMs ?? 0,
    dataAtRisk: 'Nothing: existing members are only read.',
    warnings: [...evenGroupWarnings(cluster.nodes.length + 1), ...listWarnings(cluster, added), ...(lost ? [{ danger: SPLIT_GROUP_WARNING }] : [])],
    undo: `Remove ${added.name}.`,
  };
};

/** Adds one replica to a shard. The undo keeps it if it may have the shard's only copy: see decision 0066. */
const addReplicaToShard = (given: RunbookGiven, shard: number, plan: string, lost?: ClusterNode): RunbookSummary => {
  const { cluster, step } = given;
  const [primary] = shardPrimariesOf(cluster).filter((node) => node.shard === shard) as [ClusterNode];
  const [added] = newNodes(cluster, [{ role: 'shard-replica', shard }], plan) as [ClusterNode];
  const expectLost = (name: string) =>
    lost &&
    step(name, {
      title: `Check that the machine of ${lost.name} is unreachable, and that ${primary.name} is up and has marked it as failed.`,
      nodes: [primary],
      deadline: '2m',
      do: ({ shards }) => shards.expectReplicaLost(lost.id, primary.id),
      noUndo: ONLY_READS,
    });

  expectLost('preflight');
  startNodes(given, [added]);
  step('attach-replica', {
    title: `Replicate from ${primary.name} to ${added.name} until it has caught up.`,
    nodes: [primary, added],
    deadline: '12h',
    do: ({ shards }) => shards.attachReplica(added.id, primary.id),
    undo: { title: `Remove ${added.name} from the cluster's node list. It is kept if ${primary.name} is down.`, do: ({ shards }) => shards.forgetNodes([added.id], cluster.nodes.map(({ id }) => id)), ...(lost && { skippable: true }) },
  });
  // It may have come back during the copy.
  expectLost('check-again');
  publish(given, [added]);
  return { nodesTouched: [primary, added], makes: [added], dataAtRisk: 'Nothing: existing nodes are only read.', undo: `Remove ${added.name}.` };
};

/** Adds a replica to the shard of a lost one, which is then forgotten. `given` does not include the lost node. */
const replaceShardReplica = (given: RunbookGiven, plan: string, lost: ClusterNode): RunbookSummary => {
  const { cluster, forwardStep } = given;
  const summary = addReplicaToShard(given, Number(lost.shard), plan, lost);
  const nodes = [...cluster.nodes, ...(summary.makes ?? [])];
  forwardStep('forget-node', {
    title: `Remove ${lost.name} from the cluster's node list.`,
    nodes,
    deadline: '5m',
    do: ({ shards }) => shards.forgetNodes([lost.id], nodes.map(({ id }) => id), 'even-if-silent'),
    skippable: true,
  });
  return summary;
};

/** Adds a shard, which takes its share of the data while clients write. A slot is served by one node at any time; undone, slots that moved go back. */
const addShard = (given: RunbookGiven, plan: string): RunbookSummary => {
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
      title: `Attach ${namesOf(replicas).join(', ')} to the new primary ${primary.name}.`,
      nodes: added,
      deadline: '15m',
      do: ({ shards, each }) => each(replicas, ({ id }) => shards.attachReplica(id, primary.id)),
      noUndo: GOES_WITH_THE_MACHINE,
    });
  }
  step('move-slots', {
    title: `Move ${shareOfShard(primaries.length + 1)} to ${primary.name}, evenly from ${namesOf(primaries).join(', ')}, without stopping writes.`,
    nodes: [...primaries, primary],
    deadline: '24h',
    do: ({ shards }) => shards.moveSlotsTo(primary.id, primaryIds),
    undo: {
      title: `Move the slots back, and remove shard ${number} from the cluster.`,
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
    dataAtRisk: 'Nothing: each slot is always served by exactly one node.',
    warnings: ['While slots move, commands on the affected keys need an extra redirect, so they take longer.'],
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
    title: `Check that all slots are served, and that ${namesOf(added).join(', ')} ${added.length === 1 ? 'is healthy' : 'are healthy'}.`,
    nodes: needed,
    deadline: '5m',
    do: ({ shards }) => shards.verifyShards(shardsOf(needed)),
    noUndo: ONLY_READS,
  });
  // Point of no return: clients may be connected to the nodes.
  forwardStep('publish', {
    title: `Record that ${namesOf(added).join(', ')} ${added.length === 1 ? 'is' : 'are'} in service.`,
    nodes: added,
    deadline: '1m',
    do: ({ record }) => record(...added.map(({ id }) => ({ type: 'NodeAdded' as const, nodeId: id }))),
  });
};

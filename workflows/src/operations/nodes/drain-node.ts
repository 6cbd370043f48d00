import { byPriority, byTopology, mayBePromoted, topologyOf, type ClusterNode, type ClusterShape } from '@holdfast/domain';
import { operation, type RunbookSummary, type InputOf, type RunbookGiven } from '../../lib/operation.js';
import { conflict, invalid } from '../../lib/plan-operation.js';
import { isHolder, moveEndpointAway, withMove } from '../shared/endpoint-steps.js';
import { refusePeerDrain } from '../shared/peers-rules.js';
import { drainPeer } from '../shared/peers-steps.js';
import { plannedSuccessor, PROMOTION_INPUT, refuseInspected, switchOver, takeShardOver, type Switchover } from './promote-node.js';

const INPUT = {
  graceMs: { type: 'duration', description: 'How long clients of a replica or member get to finish before their connections are closed. Default: 1 minute.', example: 300_000 },
  ...PROMOTION_INPUT,
} as const;

type Input = InputOf<typeof INPUT>;

export const GRACE_MS = 60_000;
const GRACE_MS_MAX = 24 * 60 * 60_000;

export const drainNode = operation({
  name: 'drain-node',
  summary: 'Routes all clients away from a node until it is undrained. A primary is switched over to a replica first. A peer’s data moves to the others.',
  route: 'POST /v1/clusters/{cluster}/nodes/{node}/drain',
  permission: 'node.drain',
  command: 'nodes drain <node>',
  examples: ['shop-2 --wait', 'shop-2 --grace 10m --reason "new disk"', 'shop-2 --plan-only'],
  confirm: false,
  duringMigration: 'on-replicas',
  input: INPUT,
  refuse: ({ cluster, node, input: { graceMs = 0 } }) => {
    if (!(graceMs >= 0 && graceMs <= GRACE_MS_MAX)) return invalid({ field: 'graceMs', code: 'invalid-grace', detail: 'The grace period is at most 24 hours.' });
    if (node.drained === true) return conflict('already-drained', `${node.name} is already drained.`);
    if (node.status !== 'active') return conflict('node-not-active', `${node.name} is ${node.status}; it has no clients.`);
    if (topologyOf(cluster).dataPlacedBy === 'servers') return refusePeerDrain(cluster, node);
    if (node.role === 'replica' || node.role === 'shard-replica') return undefined;
    const successor = successorOf(cluster, node);
    if (successor !== undefined) return refuseInspected(successor);
    return conflict('no-other-node', `No other node could serve the clients of ${node.name}. Add a node, undrain one, or change a priority of never.`);
  },
  runbook: (given) => byTopology(given.cluster, { 'primary-replica': routeAway, group: routeAway, slots: routeAway, peers: drainPeer })(given),
});

const routeAway = (given: RunbookGiven<Input>): RunbookSummary => {
  const { cluster, node, forwardStep } = given;
  const moved = moveRoleAway(given);
  // Clients of a sharded cluster learn from its servers where to go.
  const { hasEndpoint } = topologyOf(cluster);
  if (moved === undefined && hasEndpoint) waitForClients(given);
  forwardStep('set-aside', {
    title: `Record that ${node.name} is drained${hasEndpoint ? ', and close its remaining connections' : ''}.`,
    nodes: [node],
    deadline: '2m',
    do: async ({ endpoint, record }) => {
      await record({ type: 'NodeDrained', nodeId: node.id });
      if (hasEndpoint) await endpoint.routeEndpoint();
    },
  });
  giveUpEndpoint(given);
  const undo = `Return ${node.name} to service: ./holdfast nodes undrain ${node.name}.`;
  return withMove(cluster, node, { nodesTouched: [node], dataAtRisk: 'Nothing: the node keeps running, without clients.', ...moved, undo });
};

/** Comes last, since the move would break the connections that were given time to finish. The routing has already chosen another grantor, if there is one. */
const giveUpEndpoint = (given: RunbookGiven<Input>): void => {
  const { cluster, node, forwardStep } = given;
  if (!isHolder(cluster, node)) return;
  moveEndpointAway(given, node, 'forward');
  if (node.role === 'member' || cluster.nodes.filter(({ status }) => status === 'active').length > 2) return;
  forwardStep('grant-leases', {
    title: `Make ${node.name} the lease grantor, since no other replica can.`,
    nodes: [node],
    deadline: '1m',
    do: ({ endpoint }) => endpoint.routeEndpoint(),
    skippable: true,
  });
};

const waitForClients = ({ node, input: { graceMs = GRACE_MS }, step }: RunbookGiven<Input>): void => {
  const seconds = Math.ceil(graceMs / 1000);
  step('wait-for-clients', {
    title: `Stop routing new clients to ${node.name}, and give connected ones ${seconds} s to finish.`,
    nodes: [node],
    deadline: `${seconds + 60}s`,
    do: ({ endpoint }) => endpoint.drainNode(node.id, graceMs),
    undo: { title: `Route clients to ${node.name} again.`, do: ({ endpoint }) => endpoint.routeEndpoint() },
  });
};

/** Returns a node that can take over this node's clients: a replica for a primary, any other member for a member. */
export const successorOf = (cluster: ClusterShape, { id, role, shard }: ClusterNode): ClusterNode | undefined => {
  const wanted: ClusterNode['role'] = role === 'primary' ? 'replica' : role === 'shard-primary' ? 'shard-replica' : role;
  // A primary that holds the endpoint takes it along when it is lost, so the holder comes last.
  const nodes = cluster.nodes.filter(mayBePromoted).toSorted((one, other) => Number(isHolder(cluster, one)) - Number(isHolder(cluster, other)));
  const able = nodes.filter((other) => other.id !== id && other.role === wanted && other.shard === shard && other.status === 'active' && other.drained !== true && other.differs === undefined);
  const free = able.filter(({ inspectionPort }) => inspectionPort === undefined);
  return firstOfLargest(free.filter((node) => free.every((other) => byPriority(node, other) <= 0))) ?? able[0];
};

/** Passes over nodes whose hosts have clearly less memory than another's. Hosts that were not measured count only where none was. */
const firstOfLargest = (nodes: readonly ClusterNode[]): ClusterNode | undefined => {
  const memoryOf = ({ tunedFor }: ClusterNode): number => tunedFor?.memoryBytes ?? 0;
  return nodes.find((node) => memoryOf(node) >= 0.9 * Math.max(...nodes.map(memoryOf)));
};

/** Lists the switchover steps of promote-node. Lists nothing and returns undefined if the node is not a primary or has no successor. */
export const moveRoleAway = (given: RunbookGiven<InputOf<typeof PROMOTION_INPUT>>): Switchover | undefined => {
  const { cluster, input, node, step, forwardStep } = given;
  const successor = plannedSuccessor(given, successorOf(cluster, node));
  if (successor === undefined || (node.role !== 'primary' && node.role !== 'shard-primary')) return undefined;
  const promotion = { cluster, input, node: successor, step, forwardStep };
  return topologyOf(cluster).hasShardPrimaries ? takeShardOver(promotion) : switchOver(promotion);
};

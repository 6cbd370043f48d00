// What differs between the topologies in a rolling change.
import { byTopology, replicasOf, servingPrimaryOf, SYNC_REPLICAS_REQUIRED, type ClusterNode, type ClusterShape, type Topology } from '@holdfast/domain';
import type { StepTools } from '../../../lib/operation.js';
import { switchOver, takeShardOver } from '../../nodes/promote-node.js';
import { shardsOf } from '../common-steps.js';
import { outageOfPeer } from '../peers-rules.js';

export interface RollingRules {
  /** `chosen`: the leader is known only while the operation runs, so the steps are numbered by turn, and each turn chooses its node. */
  readonly order: 'planned' | 'chosen';
  /** Fails unless every node is up. */
  readonly verify: (tools: StepTools, cluster: ClusterShape) => Promise<unknown>;
  /** Describes the outage that clients see while the node is down. Returns undefined if there is none. */
  readonly outage: (cluster: ClusterShape, node: ClusterNode, successor: ClusterNode | undefined) => string | undefined;
  readonly downtimeAdvice: string;
  readonly switchOver?: typeof switchOver;
  /** Restarts a replica or member within a step. Starts it even if no restart is pending: an earlier run may have ended between the stop and the start. */
  readonly restartInStep?: (tools: StepTools, cluster: ClusterShape, node: ClusterNode, isPending: boolean, primary?: ClusterNode) => Promise<void>;
}

export const rulesOf = (cluster: ClusterShape): RollingRules => byTopology(cluster, RULES);

/** Whether commits wait while a replica is down. */
export const commitsWait = (cluster: ClusterShape): boolean => cluster.replication === 'sync' && replicasOf(cluster).length === 1;

export const idsOf = (nodes: readonly ClusterNode[]): string[] => nodes.map(({ id }) => id);

const ADD_A_NODE = 'Add a node first, or accept the downtime (--allow-downtime).';

const RULES: Readonly<Record<Topology, RollingRules>> = {
  'primary-replica': {
    order: 'planned',
    verify: ({ engine }, cluster) => engine.verifyReplication(servingPrimaryOf(cluster).id, idsOf(replicasOf(cluster)), 'before-a-change'),
    outage: (cluster, { role, name }, successor) => {
      if (role === 'primary' && successor === undefined) return `clients can neither read nor write ${cluster.name}`;
      if (cluster.replication !== 'sync') return undefined;
      // The primary's successor no longer confirms.
      const confirming = replicasOf(cluster).filter((replica) => replica.status === 'active' && replica.name !== name).length - (role === 'primary' ? 1 : 0);
      return confirming >= SYNC_REPLICAS_REQUIRED ? undefined : 'commits wait for it, since no other replica can acknowledge them';
    },
    downtimeAdvice: ADD_A_NODE,
    switchOver,
    restartInStep: async ({ engine }, cluster, { id }, isPending, primary = servingPrimaryOf(cluster)) => {
      if (isPending) await (commitsWait(cluster) ? engine.stopNode(id, 'writes-wait') : engine.stopNode(id));
      await engine.startNode(id, 'unless-fenced');
      await engine.verifyReplication(primary.id, [id]);
    },
  },
  group: {
    order: 'planned',
    verify: ({ group }, { nodes }) => group.verifyGroup(idsOf(nodes)),
    outage: ({ nodes }, { id }) =>
      nodes.every((other) => other.id === id || other.drained === true) ? 'clients have no member, since all others are drained' : undefined,
    downtimeAdvice: ADD_A_NODE,
    restartInStep: async ({ group, endpoint }, { nodes }, { id }, isPending) => {
      if (isPending) {
        await group.preflightLeave(idsOf(nodes).filter((other) => other !== id));
        await endpoint.routeEndpoint({ without: [id] });
        await group.leaveGroup(id);
      }
      await group.joinGroup(id, idsOf(nodes));
      await endpoint.routeEndpoint();
    },
  },
  slots: {
    order: 'planned',
    verify: ({ shards }, { nodes }) => shards.verifyShards(shardsOf(nodes)),
    outage: ({ nodes, replication }, { id, role, shard }, successor) => {
      if (role === 'shard-primary' && successor === undefined) return `clients can neither read nor write shard ${shard}`;
      const left = nodes.filter((other) => other.shard === shard && other.status === 'active' && other.id !== id).length;
      return replication !== 'sync' || left > SYNC_REPLICAS_REQUIRED
        ? undefined
        : `shard ${shard} refuses writes, since its primary has no other working replica`;
    },
    downtimeAdvice: ADD_A_NODE,
    switchOver: takeShardOver,
  },
  peers: {
    order: 'chosen',
    verify: ({ peers }) => peers.verifyPeers(),
    outage: outageOfPeer,
    downtimeAdvice: 'To accept the downtime, add --allow-downtime.',
  },
};

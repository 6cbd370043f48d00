import type { EngineNode, ServerAddress, ShardedEngine, ShardNodeHealth } from '@holdfast/domain';
import { PromotionTimedOut, ReplicaNotReady, WrongNodeState } from '../../../../engines/src/kit/node-errors.js';
import { ask, commonDriver, probeOf } from '../../replicated/common.js';
import { Data } from '../../world/data.js';
import type { World } from '../../world/world.js';
import { answering, comparing, keepData, startAs } from '../servers.js';
import { mostAdvanced, ShardNode, SLOT_COUNT } from './shard-node.js';
import { moveToEvenShares } from './slot-moves.js';

const LINK_TIMEOUT_MS = 60_000;

const without = (nodes: readonly EngineNode[], node: EngineNode): EngineNode[] => nodes.filter(({ name }) => name !== node.name);

/** Follows the driver of Valkey 9: it makes the same checks, and uses the protocol where that one does. */
export const shardsDriver = (world: World, engine: string): ShardedEngine => {
  const connect = (node: ServerAddress): ShardNode => world.connect<ShardNode>(node);
  const look = async (node: ServerAddress): Promise<ShardNodeHealth> => ask(world, node, (server: ShardNode) => server.health());

  const join = (node: EngineNode, member: EngineNode): void => {
    connect(member).meet(connect(node));
    connect(node).parameters = connect(member).parameters;
  };

  const attach = async (node: EngineNode, primary: EngineNode, signal: AbortSignal): Promise<void> => {
    join(node, primary);
    const [replica, upstream] = [connect(node), connect(primary)];
    if (replica.slots.size > 0 || upstream.upstream) throw new ReplicaNotReady(node.name, `it did not become a replica of ${primary.name}.`);
    replica.follow(upstream);
    if (!(await world.until(() => connect(node).isStreaming, LINK_TIMEOUT_MS, signal))) throw new ReplicaNotReady(node.name, 'its link is down.');
  };

  return {
    ...commonDriver(world, engine, (host, node) => new ShardNode(host, node)),
    ...comparing(world),
    probe: (node) => probeOf(world, node, (server: ShardNode) => server.health()),
    shardHealth: look,
    start: async (node) => startAs(world.manage(node), node),
    attachReplica: async (node, primary, _, signal) => attach(node, primary, signal),
    drainShard: async (primary, others, _, options) => moveToEvenShares(world, [primary, ...without(others, primary)], options, primary),
    spreadEvenly: async (primaries, _, options) => moveToEvenShares(world, primaries, options),

    async startEmpty(node, required) {
      const server = world.manage(node);
      server.sync = { required, among: [] };
      server.data ??= new Data();
      server.start();
    },

    async setSyncPolicy(node, policy) {
      world.command(node.machine);
      connect(node).sync = policy;
    },

    async formCluster(shards, _, signal) {
      const primaries = shards.map(({ primary }) => connect(primary));
      // Restored nodes have the slots of their backups.
      if (primaries.every(({ slots }) => slots.size === 0)) {
        for (let slot = 0; slot < SLOT_COUNT; slot += 1) primaries[Math.floor((slot * primaries.length) / SLOT_COUNT)]!.slots.add(slot);
      }
      for (const primary of primaries) primaries[0]!.meet(primary);
      for (const { primary, replicas } of shards) for (const replica of replicas) await attach(replica, primary, signal);
      if (!primaries[0]!.isClusterOk) throw new WrongNodeState(primaries[0]!.name, 'it does not see all slots covered.');
    },

    async addShard(primary, primaries, _, options) {
      const others = without(primaries, primary);
      join(primary, others[0]!);
      await moveToEvenShares(world, [...others, primary], options);
    },

    async forgetNode(node, others) {
      await world.spend(500);
      const own = answering<ShardNode>(world, node);
      if (own?.upstream?.slots.size && !own.upstream.answers) throw new ReplicaNotReady(node.name, 'its primary does not answer.');
      const views = without(others, node).map((other) => connect(other).known);
      const server = own ?? views.flatMap((known) => [...known]).find(({ host }) => host.address === node.machine.address);
      if (server === undefined) return;
      if (server.slots.size > 0) throw new WrongNodeState(node.name, `it serves ${server.slots.size} slots.`);
      forget(server);
      own?.replaceRows([]);
    },

    async forgetLostNodes(members, addresses) {
      for (const member of members) {
        for (const node of connect(member).known) if (node.hasFailed && node.slots.size === 0 && !addresses.includes(node.address)) forget(node);
      }
    },

    async discardData(node) {
      const server = world.manage<ShardNode>(node);
      if (server.slots.size > 0) {
        server.start();
        throw new WrongNodeState(node.name, 'it served slots when it stopped.');
      }
      const kept = keepData(server);
      server.replaceRows([]);
      return kept;
    },

    async failOverWithinShard(replica, primary, _, timeoutMs) {
      const taker = connect(replica);
      const timedOut = new PromotionTimedOut(replica.name, `it did not take over from ${primary.name}.`);
      if (taker.slots.size === 0) {
        if (taker.upstream !== connect(primary)) throw new WrongNodeState(replica.name, `it is not a replica of ${primary.name}.`);
        if (!(await world.until(() => taker.isStreaming || taker.slots.size > 0, timeoutMs))) throw timedOut;
        if (taker.isStreaming) taker.takeOver();
      }
      if (!(await world.until(() => answering<ShardNode>(world, primary)?.isStreaming === true, timeoutMs))) throw timedOut;
    },

    async replaceLostPrimary(lost, replicas) {
      const candidates = replicas.flatMap((node) => answering<ShardNode>(world, node) ?? []);
      const serving = [...candidates, lost && answering<ShardNode>(world, lost)].find((node) => node?.slots.size);
      if (serving !== undefined) return serving.name;
      const follower = candidates.find(({ isStreaming }) => isStreaming);
      if (follower !== undefined) throw new ReplicaNotReady(follower.name, 'it is still replicating from the primary of its shard.');
      const successor = mostAdvanced(candidates);
      if (successor?.upstream === undefined) throw new ReplicaNotReady(replicas.map(({ name }) => name).join(', '), 'no replica is reachable.');
      successor.takeOver();
      return successor.name;
    },
  };
};

const forget = (node: ShardNode): void => {
  node.known.delete(node);
  Object.assign(node, { known: new Set([node]), role: 'primary', upstream: undefined });
};

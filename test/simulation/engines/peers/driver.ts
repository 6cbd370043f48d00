import type { PeerAddress, Peers, PeersDriver, PeerWait } from '@holdfast/domain';
import { ServerDidNotStart, WrongNodeState } from '../../../../engines/src/kit/node-errors.js';
import { commonDriver, probeOf } from '../../replicated/common.js';
import type { World } from '../../world/world.js';
import { answering } from '../servers.js';
import { joinRound } from './password-rounds.js';
import { Peer, Ring } from './ring.js';

const NO_QUORUM = 'The cluster has no quorum.';
/** A server that stays down for this long keeps exiting. */
const RESTART_MS = 60_000;

const memberOf = (ring: Ring, { name }: PeerAddress): Peer | undefined => [...ring.members].find((peer) => peer.name === name);

/** Makes the cluster follow Holdfast's list of drained members. */
const align = (ring: Ring, { members, unreachable }: Peers, ...leaving: PeerAddress[]): undefined => {
  ring.restarting = undefined;
  ring.excluded = new Set([...[...members, ...unreachable].filter(({ isDrained }) => isDrained), ...leaving].map(({ name }) => name));
};

/** Follows the driver of OpenSearch. @param rings by the identity of their clusters */
export const peersDriver = (world: World, engine: string, rings: Map<string, Ring>): PeersDriver => {
  const ringOf = ({ members }: Peers): Ring | undefined => members.map((node) => answering<Peer>(world, node)).find((peer) => peer?.takesWrites)?.ring;

  /** Repeats the step until it names nothing more to wait for. @param watched must have joined first */
  const until = async (peers: Peers, wait: PeerWait, step: (ring: Ring) => string | undefined, watched: Peers['members'] = []): Promise<void> => {
    for (const began = Date.now(); ; await world.spend(Date.now() - began < RESTART_MS ? 300 : 5_000, wait.signal)) {
      wait.signal.throwIfAborted();
      const [ring, down] = [ringOf(peers), watched.find((node) => !world.manage(node).isRunning)];
      if (down && Date.now() - began > RESTART_MS) throw new ServerDidNotStart(down.name, 'its server keeps exiting.');
      const awaited = down ? `${down.name} has not joined` : ring ? step(ring) : NO_QUORUM;
      if (awaited === undefined) return;
      wait.onProgress(awaited);
    }
  };

  const drain = async (node: PeerAddress, peers: Peers, wait: PeerWait, mayLoseData = false): Promise<void> => {
    await until(peers, wait, (ring) => align(ring, peers, node));
    await until(peers, wait, (ring) => {
      const peer = memberOf(ring, node);
      if (peer?.answers === true) return ring.loadOf(peer) > 0 ? `${ring.loadOf(peer)} partitions are still on ${node.name}` : undefined;
      const hasLastCopy = peer && ring.partitions.some(({ holders, live }) => live.length === 0 && holders.has(peer));
      if (hasLastCopy && !mayLoseData) throw new WrongNodeState(node.name, 'it is down, and has the last copy of a partition.');
      return undefined;
    });
  };

  const remove = (node: PeerAddress, peers: Peers, wait: PeerWait): Promise<void> =>
    until(peers, wait, (ring): undefined => {
      const peer = memberOf(ring, node);
      if (peer) ring.remove(peer);
    });

  return {
    ...commonDriver(world, engine, (host, node) => new Peer(host, node)),
    probe: (node) => probeOf(world, node, (peer: Peer) => peer.health()),
    admit: async (node, peers, wait) => until(peers, wait, (ring) => align(ring, peers), [node]),
    rebalance: async (peers, wait) => until(peers, wait, (ring) => ring.nextMove() && 'partitions are moving'),
    drain: async (node, peers, wait) => drain(node, peers, wait),
    whyUnsafeToAdd: async (peers) => (ringOf(peers) ? undefined : NO_QUORUM),

    async start(node, peers, why, { signal }) {
      await world.spend(500, signal);
      const peer = world.manage<Peer>(node);
      if (why === 'bootstrap' && !rings.has(peers.identity)) rings.set(peers.identity, new Ring());
      if (peer.ring === undefined) {
        peer.ring = rings.get(peers.identity);
        peer.ring?.members.add(peer);
        peer.data = peer.ring?.catalogue;
        peer.parameters = peers.parameters;
        if (why !== 'bootstrap') joinRound(peer, peers.credentials);
      }
      peer.start();
    },

    async createAccounts(peers, wait) {
      const setUp = (ring: Ring): undefined => {
        if (ring.catalogue.log.length > 0) return;
        world.put(ring.catalogue, `logins/${peers.credentials.application.user}`, [peers.credentials.application]);
        ring.copies = Math.min(2, ring.up.length);
        for (const [at, { holders }] of ring.partitions.entries()) holders.add(ring.up[at % ring.up.length]!);
      };
      await until(peers, wait, setUp, peers.members);
    },

    async awaitSettled(peers, wait) {
      const unsettled = (ring: Ring): string | undefined => {
        if (ring.restarting) align(ring, peers);
        const lacking = ring.partitions.filter(({ live }) => live.length > 0 && live.length < Math.min(ring.copies, ring.eligible.length));
        return lacking.length > 0 ? `${lacking.length} partitions lack a copy` : undefined;
      };
      await until(peers, wait, unsettled, peers.members);
    },

    async whyUnsafeToStop(node, peers) {
      const [ring, peer] = [ringOf(peers), answering<Peer>(world, node)];
      if (peer === undefined) return undefined;
      if (ring === undefined) return NO_QUORUM;
      if (ring.up.length < ring.members.size && !ring.isQuorum(ring.up.filter((other) => other !== peer))) return `The quorum needs ${node.name}.`;
      const hasLastCopy = ring.copies > 1 && ring.partitions.some(({ live }) => live.length === 1 && live[0] === peer);
      return hasLastCopy ? `${node.name} has the last copy of a partition.` : undefined;
    },

    async whyUnsafeToRemove(node, peers) {
      const ring = ringOf(peers);
      if (ring === undefined) return NO_QUORUM;
      const isUp = memberOf(ring, node)?.answers === true;
      if (isUp && (ring.up.length - 1) * 2 <= ring.members.size - 1) return `The quorum needs ${node.name}.`;
      if (!isUp && ring.condition === 'unavailable') return `${node.name} may have the last copy of a partition.`;
      const holders = ring.eligible.filter(({ name }) => name !== node.name);
      return node.isJoining || holders.length >= ring.copies ? undefined : `Without ${node.name}, too few nodes can hold the copies.`;
    },

    async prepareStop(node, peers) {
      const ring = ringOf(peers);
      if (ring) ring.restarting = memberOf(ring, node);
    },

    async resume(peers) {
      const ring = ringOf(peers);
      if (ring) align(ring, peers);
    },

    async decommission(node, peers, wait) {
      await drain(node, peers, wait);
      await remove(node, peers, wait);
      world.manage(node).stop();
    },

    async forget(lost, peers, wait) {
      await drain(lost, peers, wait, true);
      await remove(lost, peers, wait);
    },
  };
};

// Says what a stop, a removal or a join would cost.
import { bytesInWords, type PeerAddress, type Peers } from '@holdfast/domain';
import { NodeNotAnswering } from '../kit/node-errors.js';
import { withCluster } from './cluster.js';
import { everyMember, idsOf, without } from './layout.js';
import { planMoves, type Move } from './placement.js';
import { brokersOf, counted, diskOf, inWords, keyOf, minimumsOf, movesOf, partitionsOf, quorumOf, unfenced, type Partition, type Quorum } from './view.js';
import type { Session } from './wire/session.js';

const ANSWER_MS = 10_000;
const REPAIR = 'Start or replace the nodes that are down, and wait until they have caught up.';

interface State {
  readonly session: Session;
  readonly sessions: ReadonlyMap<number, Session>;
  readonly quorum: Quorum;
  readonly partitions: readonly Partition[];
  /** Kafka notices a dead broker only after seconds, so these must also answer. */
  readonly up: readonly number[];
}

const judging = (peers: Peers, judge: (state: State) => Promise<string | undefined> | undefined): Promise<string | undefined> =>
  withCluster(
    peers,
    async (cluster) => {
      const [sessions, session] = [await cluster.answering(), await cluster.any()];
      const [quorum, partitions] = [await quorumOf(session), await partitionsOf(session, await movesOf(session))];
      return judge({ session, sessions, quorum, partitions, up: unfenced(await brokersOf(session)).filter((id) => sessions.has(id)) });
    },
    ANSWER_MS,
  ).catch((error: unknown) => {
    if (error instanceof NodeNotAnswering) return `Kafka's quorum does not answer. ${error.message} Start the nodes that are down.`;
    throw error;
  });

const whyQuorumIsLost = ({ name, number }: PeerAddress, { quorum: { voters }, up }: State): string | undefined => {
  // With fewer than three voters, no moment is better than another.
  if (voters.length < 3 || !voters.some(({ id }) => id === number)) return undefined;
  const left = voters.filter(({ id, isCaughtUp }) => id !== number && isCaughtUp && up.includes(id)).length;
  return 2 * left > voters.length ? undefined : `Without ${name}, only ${left} of ${voters.length} voters would be up, which is no quorum. ${REPAIR}`;
};

export const whyUnsafeToAdd = (peers: Peers): Promise<string | undefined> => judging(peers, () => undefined);

export const whyUnsafeToStop = async (node: PeerAddress, peers: Peers): Promise<string | undefined> => {
  if (everyMember(peers).length === 1) return undefined;
  return judging(peers, async (state) => {
    const held = state.partitions.filter(({ inSync }) => inSync.includes(node.number));
    const minimum = await minimumsOf(state.session, held);
    // A topic that needs all of its replicas would forbid every restart for ever. Health warns of it instead.
    const needed = (partition: Partition): number => Math.min(minimum(partition), partition.replicas.length - 1);
    const short = held.filter((partition) => partition.inSync.filter((id) => id !== node.number && state.up.includes(id)).length < needed(partition));
    return (
      whyQuorumIsLost(node, state) ??
      (short.length === 0 ? undefined : `Without ${node.name}, ${inWords(short)} would fall below min.insync.replicas. ${REPAIR}`)
    );
  });
};

const whyNoRoom = async (moves: readonly Move[], { members }: Peers, { sessions }: State): Promise<string | undefined> => {
  const [sizes, free] = [new Map<string, number>(), new Map<number, number>()];
  for (const [id, session] of sessions) {
    const { freeBytes, partitions } = await diskOf(session);
    free.set(id, freeBytes);
    for (const partition of partitions) sizes.set(keyOf(partition), Math.max(partition.bytes, sizes.get(keyOf(partition)) ?? 0));
  }
  for (const { name, number } of members) {
    const arriving = moves.filter(({ target, replicas }) => target.includes(number) && !replicas.includes(number));
    const [bytes, room] = [arriving.reduce((sum, move) => sum + (sizes.get(keyOf(move)) ?? 0), 0), free.get(number) ?? 0];
    if (bytes > 0.9 * room)
      return `${name} would get ${bytesInWords(bytes)} of partitions, and has ${bytesInWords(room)} free. Add a node or disk space first.`;
  }
  return undefined;
};

export const whyUnsafeToRemove = (node: PeerAddress, peers: Peers): Promise<string | undefined> =>
  judging(peers, async (state) => {
    const keepers = idsOf(everyMember(without(peers, node)).filter(({ isDrained }) => !isDrained));
    const takers = keepers.filter((id) => state.up.includes(id));
    const held = state.partitions.filter(({ replicas }) => replicas.includes(node.number));
    const last = held.filter(({ inSync }) => !inSync.some((id) => state.up.includes(id)));
    if (last.length > 0) return `No running node has a current replica of ${inWords(last)}. Start ${node.name}, or delete these topics.`;
    const crowded = held.filter(({ replicas }) => takers.every((id) => replicas.includes(id)));
    if (crowded.length > 0)
      return `Without ${node.name}, ${counted(takers.length, 'running node')} could not hold all replicas of ${inWords(crowded)}. Add a node first, or replace this one.`;
    return whyQuorumIsLost(node, state) ?? whyNoRoom(planMoves(state.partitions, { keepers, takers, spreads: false }).moves, peers, state);
  });

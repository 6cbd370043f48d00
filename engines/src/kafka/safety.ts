// Says what a stop, a removal or a join would cost.
import type { PeerAddress, Peers } from '@holdfast/domain';
import { NodeNotAnswering } from '../kit/node-errors.js';
import { withCluster } from './cluster.js';
import { everyMember, idsOf, without } from './layout.js';
import { planWithinRoom, roomOf } from './room.js';
import { brokersOf, counted, inWords, minimumsOf, movesOf, partitionsOf, quorumOf, unfenced, type Partition, type Quorum } from './view.js';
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

/** A partition without a leader cannot be reassigned. */
export const whyStranded = ({ name, number }: Pick<PeerAddress, 'name' | 'number'>, partitions: readonly Partition[]): string | undefined => {
  const offline = partitions.filter(({ leader, replicas }) => leader < 0 && replicas.includes(number));
  const advice = `Bring ${name} back, or give that data up: delete these topics with kafka-topics --delete, and try again.`;
  return offline.length === 0 ? undefined : `No running node has a current replica of ${inWords(offline)}. ${advice}`;
};

export const whyUnableToForget = (lost: PeerAddress, peers: Peers): Promise<string | undefined> =>
  judging(peers, async ({ partitions }) => whyStranded(lost, partitions));

export const whyUnsafeToRemove = (node: PeerAddress, peers: Peers): Promise<string | undefined> =>
  judging(peers, async (state) => {
    const keepers = idsOf(everyMember(without(peers, node)).filter(({ isDrained }) => !isDrained));
    const takers = keepers.filter((id) => state.up.includes(id));
    const held = state.partitions.filter(({ replicas }) => replicas.includes(node.number));
    const last = held.filter(({ inSync }) => !inSync.some((id) => state.up.includes(id)));
    if (last.length > 0) return `No running node has a current replica of ${inWords(last)}. Start ${node.name}, or delete these topics.`;
    const crowded = held.filter(({ replicas, isInternal }) => !(isInternal && node.isJoining) && takers.every((id) => replicas.includes(id)));
    const rest = counted(takers.length, 'running node');
    if (crowded.length > 0) return `Without ${node.name}, ${rest} could not hold all replicas of ${inWords(crowded)}. Add a node first, or replace this one.`;
    const { tooLarge } = planWithinRoom(state.partitions, { keepers, takers, spreads: false }, await roomOf(state.sessions));
    if (tooLarge.length > 0) return `No other node has disk space for ${inWords(tooLarge)}. Add a node or disk space first.`;
    return whyQuorumIsLost(node, state);
  });

// Carries out reassignments in throttled batches. Each is planned from the cluster's present state, so any call can be interrupted.
import { bytesInWords, type PeerWait, type ServerParameters } from '@holdfast/domain';
import { unlessSilent, WrongNodeState } from '../kit/node-errors.js';
import { MoveStalled } from '../kit/peer-wait.js';
import type { Cluster } from './cluster.js';
import { openBrokers } from './cordon.js';
import { everyMember, idsOf, zonesOf } from './layout.js';
import { isNoted, liftThrottles, notesOf, prepareTopics, RATE, tidyTopics } from './move-settings.js';
import type { Goal, Move } from './placement.js';
import { planWithinRoom, roomOf } from './room.js';
import { brokersOf, byTopic, catchUp, diskOf, inWords, keyOf, movesOf, partitionsOf, unfenced, type RunningMove } from './view.js';
import { CODES, REASSIGN } from './wire/requests.js';
import { REQUEST_MS, type Session } from './wire/session.js';

const BATCH = 50;
/** A batch that gains nothing on its producers for this long loses its throttle. */
const STALL_MS = 10 * 60_000;
/** After so many such periods it is cancelled. */
const STALLS_MAX = 6;
/** A broker may be away this long before moves go on without it. Cancelling a move discards what it has copied. */
const ABSENCE_MS = 10 * 60_000;

const begin = async (cluster: Cluster, session: Session, moves: readonly Move[]): Promise<void> => {
  await prepareTopics(session, moves);
  await catchUp([...(await cluster.answering()).values()]);
  await session.ask(REASSIGN, { timeoutMs: REQUEST_MS, topics: byTopic(moves.map((move) => ({ ...move, replicas: move.target }))) }, CODES.unknownTopic);
};

/** Kafka lets a move go on if only its new replicas are in sync. */
const cancel = async (session: Session, moves: readonly RunningMove[]): Promise<void> => {
  const topics = byTopic(moves.map((move) => ({ ...move, replicas: null })));
  if (topics.length > 0) await session.ask(REASSIGN, { timeoutMs: REQUEST_MS, topics }, CODES.noReassignment, CODES.unknownTopic, CODES.invalidAssignment);
};

/** Cancels what an abandoned operation has left running. Users' own moves go on. */
export const abandonMoves = async (session: Session, parameters: ServerParameters): Promise<void> => {
  const notes = await notesOf(session);
  const own = (await movesOf(session)).filter((move) => isNoted(move, notes));
  await cancel(session, own);
  await tidyTopics(session, parameters);
};

/** Cancels moves to other brokers than the awaited ones, which would never end. Returns the bytes that are copied, and those that are left. */
const follow = async (cluster: Cluster, session: Session, running: readonly RunningMove[], awaited: readonly number[]): Promise<[number, number]> => {
  await cancel(
    session,
    running.filter(({ adding }) => adding.some((id) => !awaited.includes(id))),
  );
  const { sizes } = await roomOf(await cluster.answering());
  let [copied, total] = [0, 0];
  for (const id of awaited) {
    const filling = new Set(running.filter(({ adding }) => adding.includes(id)).map(keyOf));
    if (filling.size === 0) continue;
    const { partitions } = await diskOf(await cluster.on(cluster.member(id)));
    copied += partitions.filter((partition) => filling.has(keyOf(partition))).reduce((sum, { bytes }) => sum + bytes, 0);
    total += [...filling].reduce((sum, key) => sum + (sizes.get(key) ?? 0), 0);
  }
  return [copied, total - copied];
};

type StallCheck = (session: Session, running: readonly RunningMove[], leftBytes: number) => Promise<void>;

const stallCheck = ({ peers }: Cluster, stallMs: number): StallCheck => {
  let best = { batch: '', leftBytes: 0, at: 0, stalls: 0 };
  return async (session, running, leftBytes) => {
    const [batch, at] = [running.map(keyOf).sort().join(), performance.now()];
    if (batch !== best.batch || leftBytes < best.leftBytes) best = { batch, leftBytes, at, stalls: 0 };
    if (at - best.at < stallMs) return;
    best = { batch, leftBytes, at, stalls: best.stalls + 1 };
    if (best.stalls < STALLS_MAX) return liftThrottles(session);
    await abandonMoves(session, peers.parameters);
    const advice = `Slow the producers down, or raise num.replica.fetchers. If you have throttled these topics, raise ${RATE.name}. Then try again.`;
    throw new MoveStalled(peers.clusterName, `the move of ${inWords(running)} does not catch up with its producers. ${advice}`);
  };
};

/** Begins the next batch. Returns what is awaited. */
const advance = async (cluster: Cluster, session: Session, goal: Goal): Promise<string | undefined> => {
  // A broker that still shows a finished move lists both its old and its new replicas.
  await catchUp([session]);
  await tidyTopics(session, cluster.peers.parameters);
  const partitions = await partitionsOf(session, []);
  const [online, sessions] = [partitions.filter(({ leader }) => leader >= 0), new Map<number, Session>()];
  for (const id of goal.takers) sessions.set(id, await cluster.on(cluster.member(id)));
  const { moves, homeless, tooLarge } = planWithinRoom(online, goal, await roomOf(new Map([...sessions, ...(await cluster.answering())])));
  const refuse = (why: string): never => {
    throw new WrongNodeState(cluster.peers.clusterName, why);
  };
  if (homeless.some(({ replicas, isInternal }) => !isInternal && replicas.length > goal.keepers.length))
    refuse(`too few nodes are left for the replicas of ${inWords(homeless)}. Add a node first.`);
  if (moves.length > 0) {
    const closed = await openBrokers(cluster, goal.takers);
    if (closed === undefined) await begin(cluster, session, moves.slice(0, BATCH));
    return closed ?? `${inWords(moves)} left to move`;
  }
  if (tooLarge.length > 0) refuse(`no node has disk space for ${inWords(tooLarge)}. Add a node or disk space, and try again.`);
  const stuck = partitions.filter(({ replicas }) => replicas.some((id) => !goal.keepers.includes(id)));
  const lost = stuck.filter(({ leader, replicas }) => leader < 0 && !replicas.some((id) => goal.keepers.includes(id)));
  const canStart = lost.every(({ replicas }) => replicas.some((id) => idsOf(everyMember(cluster.peers)).includes(id)));
  const advice = canStart ? 'Start it, or delete these topics' : 'It cannot rejoin, so delete these topics with kafka-topics --delete';
  if (lost.length > 0) refuse(`the node that leaves is down, and has the only replica of ${inWords(lost)}. ${advice}, and try again.`);
  return stuck.length > 0 ? `${inWords(stuck)} cannot move until more nodes are up` : undefined;
};

/** Returns when only members that are not drained hold replicas. */
export const movePartitions = (cluster: Cluster, wait: PeerWait, { spreads }: Pick<Goal, 'spreads'>, stallMs = STALL_MS): Promise<void> => {
  const checkStall = stallCheck(cluster, stallMs);
  const keepers = idsOf(everyMember(cluster.peers).filter(({ isDrained }) => !isDrained));
  const reachable = cluster.peers.members.filter(({ isDrained }) => !isDrained);
  const seenAt = new Map(keepers.map((id) => [id, performance.now()]));
  return cluster.until(wait, async (session) => {
    const [up, running] = [unfenced(await brokersOf(session)), await movesOf(session)];
    for (const id of up) seenAt.set(id, performance.now());
    const awaited = keepers.filter((id) => performance.now() - (seenAt.get(id) ?? 0) < ABSENCE_MS);
    if (running.length > 0) {
      const [copied, left] = await follow(cluster, session, running, awaited);
      await checkStall(session, running, left);
      return `moving ${inWords(running)}: ${bytesInWords(copied)} copied`;
    }
    const fenced = reachable.find(({ number }) => awaited.includes(number) && !up.includes(number));
    if (spreads && fenced !== undefined) return `${fenced.name} is fenced`;
    const takers = idsOf(reachable).filter((id) => up.includes(id));
    for (const node of cluster.peers.unreachable.filter(({ number }) => keepers.includes(number) && up.includes(number)))
      await cluster.on(node).then(() => takers.push(node.number), unlessSilent);
    return advance(cluster, session, { keepers, takers, spreads, zones: zonesOf(cluster.peers) });
  });
};

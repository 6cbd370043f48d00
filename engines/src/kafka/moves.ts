// Carries out reassignments in throttled batches. Each is planned from the cluster's present state, so an interrupted call leaves nothing to remember.
import { bytesInWords, type PeerWait } from '@holdfast/domain';
import { WrongNodeState } from '../kit/node-errors.js';
import type { Cluster } from './cluster.js';
import { MIN_IN_SYNC, type Settings } from './configuration.js';
import { openBrokers } from './cordon.js';
import { everyMember, idsOf } from './layout.js';
import type { Goal, Move } from './placement.js';
import { planWithinRoom, roomOf } from './room.js';
import { alterSettings, readSettings, SOURCES, TOPIC } from './settings.js';
import { brokersOf, byTopic, catchUp, diskOf, inWords, keyOf, minimumsOf, movesOf, partitionsOf, topicsOf, unfenced, type RunningMove } from './view.js';
import { CODES, REASSIGN } from './wire/requests.js';
import { REQUEST_MS, unlessSilent, type Session } from './wire/session.js';

const BATCH = 50;
/** Senders are not throttled: their limit also counts what they send to replicas in sync, so a busy topic would never arrive. */
const RECEIVERS = 'follower.replication.throttled.replicas';
export const THROTTLES: readonly string[] = ['leader.replication.throttled.replicas', RECEIVERS];
/** A broker may be away this long before moves go on without it. Cancelling a move discards what it has copied. */
const ABSENCE_MS = 10 * 60_000;

const begin = async (cluster: Cluster, session: Session, moves: readonly Move[]): Promise<void> => {
  const minimum = await minimumsOf(session, moves);
  const settingsFor = (own: readonly Move[]): Settings => {
    const arriving = own.flatMap(({ index, replicas, target }) => target.filter((id) => !replicas.includes(id)).map((id) => `${index}:${id}`));
    const copies = Math.min(...own.flatMap(({ replicas, target }) => [replicas.length, target.length]));
    return {
      [RECEIVERS]: arriving.join(','),
      // Kafka caps the minimum at the number of replicas, but counts those that are being filled. Writes would be refused for the whole move.
      ...(own.some((move) => minimum(move) > copies) && { [MIN_IN_SYNC]: String(copies) }),
    };
  };
  await alterSettings(
    session,
    TOPIC,
    byTopic(moves).map(({ name, partitions }) => [name, settingsFor(partitions)]),
  );
  await catchUp([...(await cluster.answering()).values()]);
  await session.ask(REASSIGN, { timeoutMs: REQUEST_MS, topics: byTopic(moves.map((move) => ({ ...move, replicas: move.target }))) }, CODES.unknownTopic);
};

/** Removes what finished moves have left in their topics' settings. A throttle would slow a restarted broker down. */
const tidyTopics = async (session: Session): Promise<void> => {
  const moves = await movesOf(session);
  const partitions = await partitionsOf(session, moves);
  const settings = await readSettings(session, TOPIC, topicsOf(partitions), { names: [RECEIVERS, MIN_IN_SYNC], source: SOURCES.topic });
  const moving = new Set(topicsOf(moves));
  const moved = partitions.filter(({ topic }) => !moving.has(topic) && settings.get(topic)?.[RECEIVERS] !== undefined);
  const changes = byTopic(moved).map(({ name, partitions: own }) => {
    const wasLowered = settings.get(name)?.[MIN_IN_SYNC] === '1' && own.every(({ isInternal, replicas }) => isInternal || replicas.length === 1);
    return [name, { [RECEIVERS]: null, ...(wasLowered && { [MIN_IN_SYNC]: null }) }] as const;
  });
  await alterSettings(session, TOPIC, changes);
};

/** Kafka lets a move go on if only its new replicas are in sync. */
const cancel = async (session: Session, moves: readonly RunningMove[]): Promise<void> => {
  const topics = byTopic(moves.map((move) => ({ ...move, replicas: null })));
  if (topics.length > 0) await session.ask(REASSIGN, { timeoutMs: REQUEST_MS, topics }, CODES.noReassignment, CODES.unknownTopic, CODES.invalidAssignment);
};

/** Cancels what an abandoned operation has left running. Users' own moves go on: Kafka's tool throttles both sides or neither. */
export const abandonMoves = async (session: Session): Promise<void> => {
  const running = await movesOf(session);
  const settings = await readSettings(session, TOPIC, topicsOf(running), { names: THROTTLES, source: SOURCES.topic });
  const own = running.filter(({ topic }) => Object.keys(settings.get(topic) ?? {}).join() === RECEIVERS);
  if (own.length > 0) await cancel(session, own).then(() => catchUp([session]));
  await tidyTopics(session);
};

/** Cancels moves to other brokers than the awaited ones, which would never end. Returns the progress. */
const follow = async (cluster: Cluster, session: Session, running: readonly RunningMove[], awaited: readonly number[]): Promise<string> => {
  await cancel(
    session,
    running.filter(({ adding }) => adding.some((id) => !awaited.includes(id))),
  );
  let copied = 0;
  for (const id of awaited) {
    const filling = new Set(running.filter(({ adding }) => adding.includes(id)).map(keyOf));
    if (filling.size === 0) continue;
    const { partitions } = await diskOf(await cluster.on(cluster.member(id)));
    copied += partitions.filter((partition) => filling.has(keyOf(partition))).reduce((sum, { bytes }) => sum + bytes, 0);
  }
  return `moving ${inWords(running)}: ${bytesInWords(copied)} copied`;
};

/** Begins the next batch. Returns what is awaited. */
const advance = async (cluster: Cluster, session: Session, goal: Goal): Promise<string | undefined> => {
  // A broker that still shows a finished move lists both its old and its new replicas.
  await catchUp([session]);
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
export const movePartitions = (cluster: Cluster, wait: PeerWait, { spreads }: Pick<Goal, 'spreads'>): Promise<void> => {
  const keepers = idsOf(everyMember(cluster.peers).filter(({ isDrained }) => !isDrained));
  const reachable = cluster.peers.members.filter(({ isDrained }) => !isDrained);
  const seenAt = new Map(keepers.map((id) => [id, performance.now()]));
  return cluster.until(wait, async (session) => {
    const [up, running] = [unfenced(await brokersOf(session)), await movesOf(session)];
    for (const id of up) seenAt.set(id, performance.now());
    const awaited = keepers.filter((id) => performance.now() - (seenAt.get(id) ?? 0) < ABSENCE_MS);
    if (running.length > 0) return follow(cluster, session, running, awaited);
    const fenced = reachable.find(({ number }) => awaited.includes(number) && !up.includes(number));
    if (spreads && fenced !== undefined) return `${fenced.name} is fenced`;
    const takers = idsOf(reachable).filter((id) => up.includes(id));
    for (const node of cluster.peers.unreachable.filter(({ number }) => keepers.includes(number) && up.includes(number)))
      await cluster.on(node).then(() => takers.push(node.number), unlessSilent);
    return (await advance(cluster, session, { keepers, takers, spreads })) ?? tidyTopics(session);
  });
};

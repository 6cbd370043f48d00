// Carries out reassignments in throttled batches. Each is planned from the cluster's present state, so an interrupted call leaves nothing to remember.
import { bytesInWords, type PeerWait } from '@holdfast/domain';
import { WrongNodeState } from '../kit/node-errors.js';
import type { Cluster } from './cluster.js';
import { MIN_IN_SYNC, type Settings } from './configuration.js';
import { openBrokers } from './cordon.js';
import { everyMember, idsOf } from './layout.js';
import { planMoves, type Goal, type Move } from './placement.js';
import { alterSettings, readSettings, SOURCES, TOPIC } from './settings.js';
import { brokersOf, byTopic, catchUp, diskOf, inWords, keyOf, minimumsOf, movesOf, partitionsOf, topicsOf, unfenced, type RunningMove } from './view.js';
import { CODES, REASSIGN } from './wire/requests.js';
import { REQUEST_MS, type Session } from './wire/session.js';

const BATCH = 50;
const [SENDERS, RECEIVERS] = ['leader.replication.throttled.replicas', 'follower.replication.throttled.replicas'];
export const THROTTLES: readonly string[] = [SENDERS, RECEIVERS];

const begin = async (cluster: Cluster, session: Session, moves: readonly Move[]): Promise<void> => {
  const minimum = await minimumsOf(session, moves);
  const settingsFor = (own: readonly Move[]): Settings => {
    const listed = (ids: (move: Move) => readonly number[]): string => own.flatMap((move) => ids(move).map((id) => `${move.index}:${id}`)).join(',');
    const copies = Math.min(...own.flatMap(({ replicas, target }) => [replicas.length, target.length]));
    return {
      [SENDERS]: listed(({ replicas }) => replicas),
      [RECEIVERS]: listed(({ replicas, target }) => target.filter((id) => !replicas.includes(id))),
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
export const tidyTopics = async (session: Session): Promise<void> => {
  const moves = await movesOf(session);
  const partitions = await partitionsOf(session, moves);
  const settings = await readSettings(session, TOPIC, topicsOf(partitions), { names: [...THROTTLES, MIN_IN_SYNC], source: SOURCES.topic });
  const moving = new Set(topicsOf(moves));
  const changes = byTopic(partitions.filter(({ topic }) => !moving.has(topic))).map(({ name, partitions: own }) => {
    const set = settings.get(name) ?? {};
    const hasGrown = set[MIN_IN_SYNC] === '1' && own.every(({ isInternal, replicas }) => isInternal && replicas.length > 2);
    return [name, { ...(THROTTLES.some((each) => each in set) && { [SENDERS]: null, [RECEIVERS]: null }), ...(hasGrown && { [MIN_IN_SYNC]: '2' }) }] as const;
  });
  await alterSettings(session, TOPIC, changes);
};

/** Cancels moves to brokers that leave or are down, which would never end. Returns the progress of the others. */
const follow = async (cluster: Cluster, session: Session, running: readonly RunningMove[], { takers }: Goal): Promise<string> => {
  const doomed = running.filter(({ adding }) => adding.some((id) => !takers.includes(id))).map((move) => ({ ...move, replicas: null }));
  if (doomed.length > 0) await session.ask(REASSIGN, { timeoutMs: REQUEST_MS, topics: byTopic(doomed) }, CODES.noReassignment, CODES.unknownTopic);
  let copied = 0;
  for (const id of takers) {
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
  const { moves, homeless } = planMoves(
    partitions.filter(({ leader }) => leader >= 0),
    goal,
  );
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
  const stuck = partitions.filter(({ replicas }) => replicas.some((id) => !goal.keepers.includes(id)));
  const lost = stuck.filter(({ leader, replicas }) => leader < 0 && !replicas.some((id) => goal.keepers.includes(id)));
  if (lost.length > 0) refuse(`the node that leaves is down, and has the only replica of ${inWords(lost)}. Start it, or delete these topics, and try again.`);
  return stuck.length > 0 ? `${inWords(stuck)} cannot move until more nodes are up` : undefined;
};

/** Returns when only members that are not drained hold replicas. */
export const movePartitions = (cluster: Cluster, wait: PeerWait, { spreads }: Pick<Goal, 'spreads'>): Promise<void> =>
  cluster.until(wait, async (session) => {
    const keepers = idsOf(everyMember(cluster.peers).filter(({ isDrained }) => !isDrained));
    const takers = unfenced(await brokersOf(session)).filter((id) => keepers.includes(id) && idsOf(cluster.peers.members).includes(id));
    const [goal, running] = [{ keepers, takers, spreads }, await movesOf(session)];
    return running.length > 0 ? follow(cluster, session, running, goal) : ((await advance(cluster, session, goal)) ?? tidyTopics(session));
  });

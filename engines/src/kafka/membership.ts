import type { PeerAddress, PeerNode, Peers, PeerStart, PeerWait } from '@holdfast/domain';
import { unlessSilent } from '../kit/node-errors.js';
import { ensureAccounts, restoreRetiredUsers } from './accounts.js';
import { reopen } from './closing.js';
import { withCluster, type Cluster } from './cluster.js';
import { membershipSettings, updateServerFile } from './configuration.js';
import { openBrokers, setCordon, takesPartitions } from './cordon.js';
import { everyMember, idsOf, SERVICE, votersFor, without } from './layout.js';
import { abandonMoves, movePartitions } from './moves.js';
import { applyDynamic } from './parameters.js';
import { halt, isFormatted, start } from './server.js';
import { brokersOf, catchUp, inWords, movesOf, partitionsOf, quorumOf, unfenced } from './view.js';
import { settleVoters } from './voters.js';
import { CODES, DESCRIBE_CLUSTER, ELECT_LEADERS, FIND_COORDINATORS, UNREGISTER_BROKER, UNREGISTER_CONTROLLER } from './wire/requests.js';
import { REQUEST_MS, type Session } from './wire/session.js';

/** A key for each type of coordinator: of groups, transactions and share groups. */
const COORDINATED = ['holdfast', 'holdfast', 'holdfast:AAAAAAAAAAAAAAAAAAAAAQ:0'];

const recordMembers = async (peers: Peers): Promise<void> => {
  for (const node of peers.members) await updateServerFile(node, membershipSettings(node, peers));
};

const isRegistered = async (session: Session, { number }: PeerAddress): Promise<boolean> => (await brokersOf(session)).some(({ id }) => id === number);

export const createAccounts = (peers: Peers, wait: PeerWait): Promise<void> =>
  withCluster(peers, async (cluster) => {
    const until = (work: (session: Session) => Promise<string | void>): Promise<void> => cluster.until(wait, work, peers.members);
    await until(() => openBrokers(cluster, idsOf(peers.members)));
    await until((session) => ensureAccounts(session, peers.credentials).then(() => applyDynamic(session, peers.parameters)));
    // Kafka creates its internal topics at their first use, which fails if a node is down then.
    await until(async (session) => {
      await Promise.all(COORDINATED.map((key, type) => session.ask(FIND_COORDINATORS, { type, keys: [key] })));
      await catchUp(await cluster.all());
    });
  });

export const startMember = async (node: PeerNode, peers: Peers, why: PeerStart, wait: PeerWait): Promise<void> => {
  // Once it is formatted it may have a vote, which the others need before they can answer.
  const isNew = why !== 'bootstrap' && why !== 'restart' && !(await isFormatted(node));
  if (isNew) await withCluster(without(peers, node), (others) => others.until(wait, (session) => restoreRetiredUsers(session, peers.credentials)));
  await start(node, peers, why, wait);
};

export const admit = (node: PeerNode, peers: Peers, wait: PeerWait): Promise<void> =>
  withCluster(peers, async (cluster) => {
    await cluster.until(wait, () => openBrokers(cluster, [node.number]), [node]);
    await recordMembers(peers);
    await cluster.until(wait, async (session) => {
      await catchUp([session]);
      // A replaced node keeps its vote until `forget`, so that a failed replacement changes nothing.
      if ((await quorumOf(session)).voters.every(({ id }) => idsOf(everyMember(peers)).includes(id))) await settleVoters(cluster, wait);
    });
  });

export const rebalance = (peers: Peers, wait: PeerWait): Promise<void> =>
  withCluster(peers, async (cluster) => {
    await movePartitions(cluster, wait, { spreads: true });
    await cluster.until(wait, async (session) => {
      await session.ask(ELECT_LEADERS, { isUnclean: false, topics: null, timeoutMs: REQUEST_MS }, CODES.electionNotNeeded, CODES.preferredLeaderAway);
    });
  });

export const drain = async (node: PeerAddress, peers: Peers, wait: PeerWait): Promise<void> => {
  await withCluster(peers, (cluster) =>
    cluster.until(wait, async (session) => {
      if (!(await isRegistered(session, node))) return undefined;
      await setCordon(cluster, node.number, true);
      return (await takesPartitions(session, node.number)) ? `${node.name} still takes new partitions` : undefined;
    }),
  );
  const members = peers.members.map((member) => (member.number === node.number ? { ...member, isDrained: true } : member));
  await withCluster({ ...without(peers, node), members }, (cluster) => movePartitions(cluster, wait, { spreads: false }));
};

/** Waits for a quorum while most servers run. Otherwise nothing can be changed, and the `resume` that follows their start does it. */
export const resume = (peers: Peers, wait: PeerWait): Promise<void> =>
  withCluster(peers, async (cluster) => {
    const undo = async (session: Session): Promise<void> => {
      for (const node of peers.members) if (!node.isDrained && (await isRegistered(session, node))) await setCordon(cluster, node.number, false);
      await abandonMoves(session, peers.parameters);
      await reopen(session);
    };
    const states = await Promise.all(peers.members.map(({ machine }) => machine.serviceStatus(SERVICE)));
    const running = peers.members.filter((_, at) => states[at]?.state === 'running');
    const all = everyMember(peers).length;
    // Any of those that are down may be a voter.
    await (2 * (all - running.length) < votersFor(all) ? cluster.until(wait, undo, running) : cluster.any().then(undo).catch(unlessSilent));
  });

/** A controller that stays registered would hold back upgrades of the metadata's version. */
const unregister = async (cluster: Cluster, id: number): Promise<void> => {
  const controller = await cluster.activeController();
  const { nodes } = await controller.ask(DESCRIBE_CLUSTER, { withOperations: false, endpointType: 2, withFenced: false });
  if (nodes.some((node) => node.id === id)) await controller.ask(UNREGISTER_CONTROLLER, { id });
  await controller.ask(UNREGISTER_BROKER, { id }, CODES.brokerNotRegistered);
  await catchUp([...(await cluster.answering()).values()]);
};

export const decommission = (node: PeerNode, peers: Peers, wait: PeerWait): Promise<void> =>
  withCluster(without(peers, node), async (rest) => {
    await drain(node, peers, wait);
    await settleVoters(rest, wait);
    await recordMembers(rest.peers);
    await halt(node);
    await rest.until(wait, () => unregister(rest, node.number));
  });

/** The quorum comes first, since copying the partitions may take hours. */
export const forget = (lost: PeerAddress, peers: Peers, wait: PeerWait): Promise<void> =>
  withCluster(peers, async (cluster) => {
    await settleVoters(cluster, wait);
    await recordMembers(peers);
    await drain(lost, peers, wait);
    await cluster.until(wait, () => unregister(cluster, lost.number));
  });

const whyUnsettled = async (cluster: Cluster, session: Session): Promise<string | undefined> => {
  const { members } = cluster.peers;
  const [ids, sessions] = [idsOf(members), await cluster.all()];
  const [{ voters, observers }, moves] = [await quorumOf(session), await movesOf(session)];
  const late = members.find(({ number }) => ![...voters, ...observers].some(({ id, isCaughtUp }) => id === number && isCaughtUp));
  if (late !== undefined) return `${late.name} is copying the cluster's metadata`;
  for (const each of sessions) {
    const up = unfenced(await brokersOf(each));
    const fenced = members.find(({ number }) => !up.includes(number));
    if (fenced !== undefined) return `${fenced.name} is fenced`;
    const behind = (await partitionsOf(each, moves)).filter(({ leader, replicas, inSync }) =>
      leader < 0 ? replicas.every((id) => ids.includes(id)) : replicas.some((id) => ids.includes(id) && !inSync.includes(id)),
    );
    if (behind.length > 0) return `replicas are catching up in ${inWords(behind)}`;
  }
  return undefined;
};

/** A node that returns after its removal registers again. */
const unregisterStrays = async (cluster: Cluster, session: Session): Promise<void> => {
  const known = idsOf(everyMember(cluster.peers));
  for (const { id } of (await brokersOf(session)).filter((broker) => broker.isFenced && !known.includes(broker.id))) {
    const votes = (await quorumOf(session)).voters.some((voter) => voter.id === id);
    if (!votes && !(await partitionsOf(session, [])).some(({ replicas }) => replicas.includes(id))) await unregister(cluster, id);
  }
};

export const awaitSettled = (peers: Peers, wait: PeerWait): Promise<void> =>
  withCluster(peers, (cluster) =>
    cluster.until(wait, async (session) => (await whyUnsettled(cluster, session)) ?? unregisterStrays(cluster, session), peers.members),
  );

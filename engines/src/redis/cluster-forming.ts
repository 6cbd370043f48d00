import { setTimeout as sleep } from 'node:timers/promises';
import type { EngineCredentials, EngineNode, Shard } from '@holdfast/domain';
import { peerOf, requireMember } from '../kit/members.js';
import { PromotionTimedOut, ReplicaNotReady, unlessSilent, WrongNodeState } from '../kit/node-errors.js';
import { readIfThere } from '@holdfast/infra/machine-files';
import { readUntil, waitFor } from '@holdfast/infra/waiting';
import { parseInfo } from './info.js';
import { addressIn, addressTextOf, rangesOf, shardHealth, SLOT_COUNT, slotsIn, viewOf, whyNotAllSlots } from './cluster-view.js';
import { LAYOUT } from './layout.js';
import { mostAdvanced } from './most-advanced.js';
import { messageOf, type Session, withSession, withSessionAt } from './session.js';
import { alignReleases, matchRelease, runningRelease } from './releases.js';
import { adoptSettings, waitUntilLinked } from './replica.js';
import type { Server } from './server.js';
import { adoptUsers } from './users.js';

/** Gossip reaches every node within a second or two. */
const MEET_TIMEOUT_MS = 60_000;
const POLL_MS = 50;
/** Servers cancel an ordered failover after 5 s (CLUSTER_MF_TIMEOUT). */
const FAILOVER_ENDS_MS = 5_500;

const QUIET_MS = 1_000;
/** Limit for clients that keep asking the wrong node. */
const QUIET_TIMEOUT_MS = 10_000;

/** Parameters of all calls. */
export interface Forming {
  readonly server: Server;
  readonly credentials: EngineCredentials;
  readonly signal: AbortSignal;
}

const on = <T>(node: EngineNode, { credentials }: Pick<Forming, 'credentials'>, work: (session: Session) => Promise<T>): Promise<T> => withSession(node, credentials.superuser, work);

/** Assigns the slots, then introduces the nodes to each other, then attaches the replicas. In this order no two nodes claim the same slot. */
export const formCluster = async (shards: readonly Shard[], forming: Forming): Promise<void> => {
  const primaries = shards.map(({ primary }) => primary);
  const nodes = shards.flatMap(({ primary, replicas }) => [primary, ...replicas]);
  const [first] = primaries;
  if (!first) throw new Error('A cluster without a shard cannot be formed.');
  const shares = await sharesOf(primaries);
  const problem = whyNotAllSlots(shares);
  if (problem !== undefined) throw new WrongNodeState(first.name, `its cluster cannot be formed. ${problem}`);
  const { server, credentials } = forming;
  // An earlier attempt may have ended between a stop and its start.
  await Promise.all(nodes.map((node) => server.start(node, credentials)));
  await alignReleases(server, nodes, credentials);
  for (const { primary, replicas } of shards) for (const node of replicas) await matchRelease(server, node, await runningRelease(primary, credentials));
  for (const [at, primary] of primaries.entries()) await takeSlots(primary, at, shares[at] ?? [], forming);
  for (const node of nodes.slice(1)) await meet(first, node, forming);
  await waitUntilAll(nodes, forming, 'has not discovered all nodes', (session) => knowsAll(session, nodes));
  // A restored primary has the users of its backup.
  await Promise.all(shards.flatMap(({ primary, replicas }) => replicas.map((replica) => adoptUsers(replica, primary, forming.credentials))));
  for (const { primary, replicas } of shards) for (const replica of replicas) await copy(replica, primary, forming);
  for (const replica of shards.flatMap(({ replicas }) => replicas)) await waitUntilLinked({ ...forming, node: replica });
  await waitUntilWhole(nodes, forming);
};

/** A node's public address arrives later than the node itself. Until then, clients would be redirected to "?". */
const knowsAll = async (session: Session, nodes: readonly EngineNode[]): Promise<boolean> => {
  const known = (await viewOf(session)).members.filter(({ handshake }) => !handshake);
  return nodes.every((node) => known.some((each) => addressIn(each) === addressTextOf(node) && [each.host, each.hostname].includes(node.machine.address)));
};

/** The slots of each primary: those of its backup in a restored cluster, else an even share. */
const sharesOf = async (primaries: readonly EngineNode[]): Promise<number[][]> => {
  const restored = await Promise.all(primaries.map(({ machine }) => readIfThere(machine, LAYOUT.restoredSlots)));
  if (restored.some((ranges) => ranges !== undefined)) return restored.map((ranges) => slotsIn(ranges ?? ''));
  const bound = (place: number): number => Math.floor((place * SLOT_COUNT) / primaries.length);
  return primaries.map((_, at) => slotsIn(`${bound(at)}-${bound(at + 1) - 1}`));
};

/** Assigns the primary its share of the slots, and an epoch of its own, as the cluster's protocol wants it. */
const takeSlots = async (primary: EngineNode, at: number, share: readonly number[], forming: Forming): Promise<void> => {
  await on(primary, forming, async (session) => {
    const { me, members } = await viewOf(session);
    const missing = share.filter((slot) => !me.slots.includes(slot));
    if (missing.length > 0) await session.ask('CLUSTER', 'ADDSLOTSRANGE', ...rangesOf(missing).flat().map(String));
    const epoch = parseInfo(await session.text('CLUSTER', 'INFO')).get('cluster_my_epoch');
    if (members.length === 1 && epoch === '0') await session.ask('CLUSTER', 'SET-CONFIG-EPOCH', String(at + 1));
  });
};

/** Introduces the node to a member. The others learn of it by gossip. */
const meet = async (member: EngineNode, node: EngineNode, forming: Forming): Promise<void> => {
  await on(member, forming, async (session) => {
    const { members } = await viewOf(session);
    if (!members.some((known) => addressIn(known) === addressTextOf(node))) await session.ask('CLUSTER', 'MEET', peerOf(node).host, String(node.port));
  });
};

/** Adds an empty node to the cluster, and waits until it and its replicas know who serves which slot. Does nothing for a member. */
export const joinCluster = async (node: EngineNode, members: readonly EngineNode[], forming: Forming): Promise<void> => {
  const [first] = members;
  if (!first) throw new Error(`${node.name} has no cluster node to join.`);
  await meet(first, node, forming);
  await waitUntilAll([node, ...members], forming, 'has not discovered all nodes', (session) => knowsAll(session, [node, ...members]));
  await waitForItsMap(node, first, forming);
  await adoptSettings(node, first, forming.credentials);
};

/**
 * A new node learns the members first and their slots a moment later. Once it has a slot, clients ask it and its replica for the map of all
 * slots (CLUSTER SLOTS), and would get CLUSTERDOWN for those that are missing.
 */
const waitForItsMap = async (node: EngineNode, member: EngineNode, forming: Forming): Promise<void> => {
  const known = await on(member, forming, assignedSlots);
  const isTold = (name: string) => (session: Session): Promise<true> =>
    waitFor(async () => ((await assignedSlots(session)) >= known ? true : undefined), {
      timeoutMs: MEET_TIMEOUT_MS,
      intervalMs: POLL_MS,
      signal: forming.signal,
      onTimeout: () => new WrongNodeState(name, 'it has not learned the slot assignments.'),
    });
  const { me, members } = await on(node, forming, viewOf);
  await on(node, forming, isTold(node.name));
  for (const replica of members.filter(({ primaryId }) => primaryId === me.id)) {
    const name = `${addressIn(replica)} (a replica of ${node.name})`;
    await withSessionAt(name, requireMember(node, replica), forming.credentials.superuser, isTold(name), { authority: node.authority });
  }
};

/** Slots that have an owner, as the node sees it. */
const assignedSlots = async (session: Session): Promise<number> => Number(parseInfo(await session.text('CLUSTER', 'INFO')).get('cluster_slots_assigned'));

export const attachReplica = async (node: EngineNode, primary: EngineNode, forming: Forming): Promise<void> => {
  await joinCluster(node, [primary], forming);
  await copy(node, primary, forming);
  await waitUntilLinked({ ...forming, node });
};

/** Makes the node a replica. Tries again while gossip has not told it enough about the primary. */
const copy = async (replica: EngineNode, primary: EngineNode, forming: Forming): Promise<void> => {
  const primaryId = await on(primary, forming, (session) => session.text('CLUSTER', 'MYID'));
  await on(replica, forming, (session) =>
    waitFor(
      async () => {
        const { me } = await viewOf(session);
        if (me.primaryId === primaryId) return true;
        try {
          await session.ask('CLUSTER', 'REPLICATE', primaryId);
        } catch (error) {
          if (!/Unknown node|only replicate a (?:master|primary)/i.test(messageOf(error))) throw new ReplicaNotReady(replica.name, messageOf(error));
        }
        return undefined;
      },
      { timeoutMs: MEET_TIMEOUT_MS, intervalMs: POLL_MS, signal: forming.signal, onTimeout: () => new ReplicaNotReady(replica.name, `it did not become a replica of ${primary.name}.`) },
    ),
  );
};

const waitUntilAll = async (nodes: readonly EngineNode[], forming: Forming, problem: string, isSo: (session: Session) => Promise<boolean>): Promise<void> => {
  await Promise.all(nodes.map((node) => on(node, forming, (session) =>
    waitFor(async () => ((await isSo(session)) ? true : undefined), {
      timeoutMs: MEET_TIMEOUT_MS,
      intervalMs: POLL_MS,
      signal: forming.signal,
      onTimeout: () => new WrongNodeState(node.name, `it ${problem}.`),
    }))));
};

const waitUntilWhole = (nodes: readonly EngineNode[], forming: Forming): Promise<void> =>
  waitUntilAll(nodes, forming, 'does not see all slots covered', async (session) => {
    const info = parseInfo(await session.text('CLUSTER', 'INFO'));
    return info.get('cluster_state') === 'ok' && info.get('cluster_slots_ok') === String(SLOT_COUNT);
  });

/** The other nodes forget it before it is reset. For a minute they ignore gossip about it. */
export const forgetNode = async (node: EngineNode, others: readonly EngineNode[], credentials: EngineCredentials): Promise<void> => {
  const health = await shardHealth(node, credentials);
  if (health.reachable && health.role === 'primary') throw new WrongNodeState(node.name, `it serves ${health.slotCount} slots.`);
  if (health.reachable && health.knownAddresses.length > 1) await on(node, { credentials }, waitUntilQuiet);
  if (health.reachable && health.slotCount > 0) await requireOtherCopy(node, credentials);
  for (const other of others) {
    await on(other, { credentials }, async (session) => {
      const known = (await viewOf(session)).members.find((member) => addressIn(member) === addressTextOf(node));
      if (!known) return;
      if (known.slots.length > 0) throw new WrongNodeState(node.name, `it serves ${known.slots.length} slots, according to ${other.name}.`);
      await session.ask('CLUSTER', 'FORGET', known.id);
    });
  }
  if (health.reachable && health.knownAddresses.length > 1) await resetUnlessAway(node, credentials);
};

/**
 * Throws unless the replica's primary serves at this moment. Whatever the caller has checked is seconds old after the wait for clients, and a primary
 * that has died meanwhile leaves the replica with what may be the only copy of its shard.
 */
const requireOtherCopy = async (node: EngineNode, credentials: EngineCredentials): Promise<void> => {
  const { me, members } = await on(node, { credentials }, viewOf);
  const primary = members.find(({ id }) => id === me.primaryId);
  if (primary === undefined) throw new ReplicaNotReady(node.name, 'it is now the primary of its shard, so it was not removed.');
  const name = `${addressIn(primary)} (the primary of ${node.name})`;
  const theirs = await withSessionAt(name, requireMember(node, primary), credentials.superuser, viewOf, { authority: node.authority });
  if (theirs.me.role !== 'primary') throw new ReplicaNotReady(node.name, 'its shard is failing over, so it cannot be removed yet.');
};

/** Forgets nodes that are silent and are at none of these addresses. A lost machine's own address may have been reused, so it does not identify the node. */
export const forgetLostNodes = async (members: readonly EngineNode[], addresses: readonly string[], credentials: EngineCredentials): Promise<void> => {
  for (const member of members) {
    await on(member, { credentials }, async (session) => {
      const lost = (await viewOf(session)).members.filter((known) => known.isSilent && known.slots.length === 0 && !addresses.includes(addressIn(known)));
      for (const { id } of lost) await session.ask('CLUSTER', 'FORGET', id);
    });
  }
};

/**
 * Waits until clients no longer ask this node for slots that have moved: it can redirect them (MOVED) only while it knows the cluster.
 */
const waitUntilQuiet = async (session: Session): Promise<void> => {
  const readMoved = async (): Promise<string> => parseInfo(await session.text('INFO', 'errorstats')).get('errorstat_MOVED') ?? '';
  const deadline = performance.now() + QUIET_TIMEOUT_MS;
  let [told, since] = [await readMoved(), performance.now()];
  while (performance.now() - since < QUIET_MS && performance.now() < deadline) {
    await sleep(POLL_MS);
    const now = await readMoved();
    if (now !== told) [told, since] = [now, performance.now()];
  }
};

const resetUnlessAway = async (node: EngineNode, credentials: EngineCredentials): Promise<void> => {
  await on(node, { credentials }, (session) => session.ask('CLUSTER', 'RESET', 'HARD')).catch(unlessSilent);
};

/**
 * Orders a failover (CLUSTER FAILOVER): the primary pauses its clients, and the replica takes over with all of its log. A primary ignores the
 * request while gossip has not told it that the node is its replica, so that is checked before. When the servers cancel the failover, it is
 * ordered again until the time limit.
 * Source: clusterProcessPacket, CLUSTERMSG_TYPE_MFSTART in cluster_legacy.c of both.
 */
export const failOverWithinShard = async (replica: EngineNode, primary: EngineNode, credentials: EngineCredentials, timeoutMs: number): Promise<void> => {
  const until = performance.now() + Math.max(timeoutMs, FAILOVER_ENDS_MS);
  for (let asked = 1; ; asked += 1) {
    if (!(await isTaken(replica, primary, { credentials }))) {
      await waitUntilKnown(replica, primary, { credentials }, until - performance.now());
      await on(replica, { credentials }, (session) => session.ask('CLUSTER', 'FAILOVER'));
    }
    if (await isDoneIn(FAILOVER_ENDS_MS, replica, primary, credentials)) return;
    if (performance.now() + FAILOVER_ENDS_MS > until) {
      throw new PromotionTimedOut(replica.name,
        `it did not take over from ${primary.name} when asked ${asked === 1 ? 'once' : `${asked} times`}; ${primary.name} is still serving.`);
    }
  }
};

/** Throws unless the node is a replica of that primary, or has its slots already. */
const isTaken = (replica: EngineNode, primary: EngineNode, forming: Pick<Forming, 'credentials'>): Promise<boolean> =>
  on(replica, forming, async (session) => {
    const { me, members } = await viewOf(session);
    if (me.role === 'primary' && me.slots.length > 0) return true;
    if (me.role === 'primary') throw new WrongNodeState(replica.name, 'it is not a member of a shard.');
    const former = members.find(({ id }) => id === me.primaryId);
    if (!former || addressIn(former) !== addressTextOf(primary)) throw new WrongNodeState(replica.name, `it is not a replica of ${primary.name}.`);
    return false;
  });

/** Waits until the primary sees the node as its replica. */
const waitUntilKnown = (replica: EngineNode, primary: EngineNode, forming: Pick<Forming, 'credentials'>, timeoutMs: number): Promise<true> =>
  on(primary, forming, (session) =>
    waitFor(
      async () => {
        const { me, members } = await viewOf(session);
        return members.some((member) => addressIn(member) === addressTextOf(replica) && member.primaryId === me.id) ? true : undefined;
      },
      { timeoutMs, intervalMs: POLL_MS, onTimeout: () => new PromotionTimedOut(replica.name, `${primary.name} does not list it as a replica.`) },
    ),
  );

const isDoneIn = async (timeoutMs: number, replica: EngineNode, primary: EngineNode, credentials: EngineCredentials): Promise<boolean> => {
  const isDone = async (): Promise<boolean> => {
    const [taker, giver] = [await shardHealth(replica, credentials), await shardHealth(primary, credentials)];
    return taker.reachable && taker.role === 'primary' && giver.reachable && giver.role === 'replica' && giver.streaming;
  };
  return readUntil(isDone, Boolean, { timeoutMs, intervalMs: POLL_MS });
};

const TAKEOVER_TIMEOUT_MS = 10_000;

/**
 * A takeover needs no votes, so it works even if most primaries are lost. The servers resolve slot ownership by epoch, so a former
 * primary that returns becomes a replica.
 */
export const replaceLostPrimary = async (lost: EngineNode | undefined, replicas: readonly EngineNode[], credentials: EngineCredentials): Promise<string> => {
  const seen = await Promise.all(replicas.map(async (node) => ({ node, health: await shardHealth(node, credentials) })));
  const answering = seen.flatMap(({ node, health }) => (health.reachable ? [{ node, health }] : []));
  const successor = answering.find(({ health }) => health.role === 'primary');
  if (successor !== undefined) return successor.node.name;
  // Checked after the replicas: a paused primary still reports that role until it learns of the takeover.
  const former = lost && (await shardHealth(lost, credentials));
  if (lost !== undefined && former?.reachable === true && former.role === 'primary') return lost.name;
  const follower = answering.find(({ health }) => health.streaming);
  if (follower !== undefined) {
    throw new ReplicaNotReady(follower.node.name, 'it is still replicating from the primary of its shard, which may be serving clients.');
  }
  const node = await mostAdvanced(answering.map((each) => each.node), credentials);
  if (node === undefined) throw new ReplicaNotReady(replicas.map(({ name }) => name).join(', '), 'no replica of the shard is reachable.');
  await withSession(node, credentials.superuser, (session) => session.ask('CLUSTER', 'FAILOVER', 'TAKEOVER'));
  await waitFor(
    async () => {
      const health = await shardHealth(node, credentials);
      return health.reachable && health.role === 'primary' ? true : undefined;
    },
    { timeoutMs: TAKEOVER_TIMEOUT_MS, onTimeout: () => new ReplicaNotReady(node.name, 'it did not take over its shard.') },
  );
  return node.name;
};

import {
  bytesInWords,
  type CopyProgress, type Divergence, type EngineCredentials, type EngineNode, type KeptData, memoryForServer, type Rejoined, WorkerStopping,
} from '@holdfast/domain';
import { hasRoomBesideKept, moveToKept, planToKeep } from '../kit/kept-data.js';
import { readIfThere } from '@holdfast/infra/machine-files';
import { peerOf } from '../kit/members.js';
import { EngineNodeError, NotEnoughDisk, ReplicaNotReady, WrongNodeState } from '../kit/node-errors.js';
import { waitFor, whileChanging } from '@holdfast/infra/waiting';
import { parseClusterNodes } from './cluster-view.js';
import { dialectOf } from './dialect.js';
import { hasReached, isOfHistory, parseInfo, positionOf, readState, type ReplicationState } from './info.js';
import { isReplicaOf, LAYOUT, pathOn, replicaOf, roleOf, saveRole, saveTerm, SERVICE, SINGLE_LOG, termOf, type Role } from './layout.js';
import { leadOf, readLogEnd } from './most-advanced.js';
import { peoplesParametersOf } from '../kit/own-parameters.js';
import { adoptParameters } from './settings.js';
import { endClients, setEach } from './primary.js';
import { matchRelease, runningRelease } from './releases.js';
import type { Server } from './server.js';
import { type Session, withSession } from './session.js';
import { admitStandby, adoptUsers, loginOf, releaseAllReplicas, reserveReplica } from './users.js';

/** Limit for a copy that has not begun. A running copy has none. */
const NO_PROGRESS_TIMEOUT_MS = 60_000;
const COPY_POLL_MS = 10;

/** Parameters of the calls that wait for a copy. */
export interface Copy {
  readonly server: Server;
  readonly node: EngineNode;
  readonly upstream: EngineNode;
  readonly credentials: EngineCredentials;
  readonly signal: AbortSignal;
  readonly onProgress?: ((progress: CopyProgress) => void) | undefined;
}

/** Thrown before a copy is begun that does not fit into the node's memory. */
export class NotEnoughMemory extends EngineNodeError {
  override readonly name = 'NotEnoughMemory';
}

/**
 * The first copy of an upstream's data, which is replication's own full synchronisation. A mark file exists until it is complete,
 * and a node with that file does not start. Continues a running copy that another worker began, and removes the rest of a broken one.
 */
export const cloneFrom = async (copy: Copy): Promise<void> => {
  const { server, node, upstream, credentials, signal } = copy;
  const { machine } = node;
  const unfinished = await machine.fileExists(LAYOUT.unfinished);
  if (!unfinished && (await roleOf(node)) !== undefined) return;
  signal.throwIfAborted();
  if (!unfinished || !(await isCopying(copy))) {
    await requireRoomForCopy(node, upstream, credentials);
    await machine.writeFile(LAYOUT.unfinished, '');
    await server.stopInAnyCase(node);
    await matchRelease(server, node, await runningRelease(upstream, credentials), { isEmpty: true });
    await machine.removePath(LAYOUT.data);
    if (node.standby === undefined) await reserveReplica(upstream, node.name, credentials);
    else await withSession(upstream, credentials.superuser, (session) => admitStandby(upstream, session, node.name, credentials));
    await saveTerm(node, await termOf(upstream));
    await server.startAs(node, replicaRole(node, upstream, credentials), credentials);
  }
  try {
    await waitUntilLinked(copy);
    signal.throwIfAborted();
  } catch (error) {
    if (signal.aborted && !(signal.reason instanceof WorkerStopping)) await server.stopInAnyCase(node);
    throw error;
  }
  await adoptSettings(node, upstream, credentials);
  await machine.removePath(LAYOUT.unfinished);
};

const replicaRole = (node: EngineNode, upstream: EngineNode, credentials: EngineCredentials): Role => ({
  role: 'replica',
  upstream: peerOf(upstream),
  ...(node.standby && { settings: loginOf(node, credentials) }),
});

/** Makes the node a replica of the upstream from its next start on. */
const saveUpstream = async (node: EngineNode, upstream: EngineNode, credentials: EngineCredentials): Promise<void> => {
  await saveTerm(node, await termOf(upstream));
  await saveRole(node, replicaRole(node, upstream, credentials));
};

/** Copies the users and parameters that people have set: replication does not include them. */
export const adoptSettings = async (node: EngineNode, upstream: EngineNode, credentials: EngineCredentials): Promise<void> => {
  await adoptUsers(node, upstream, credentials);
  await adoptParameters(node, upstream, credentials);
};

const isCopying = async ({ server, node, upstream, credentials }: Copy): Promise<boolean> => {
  const state = await server.look(node, credentials);
  return state !== undefined && isPointedTo(state, upstream) && (state.syncing || state.linkUp);
};

/** Disk space for a copy: the received file and the log made from it, each at most as large as the data in memory. */
const copyBytesOf = async (node: EngineNode, upstream: EngineNode, credentials: EngineCredentials): Promise<number> => {
  const info = parseInfo(await withSession(upstream, credentials.superuser, (session) => session.text('INFO', 'memory')));
  const dataBytes = Number(info.get('used_memory_dataset') ?? 0);
  // A limit that a user has set replaces the plan's, and the node gets it with its copy.
  const isUsers = typeof (await peoplesParametersOf(upstream, LAYOUT.parameters))['maxmemory'] === 'string';
  const memoryBytes = isUsers ? memoryForServer((await node.machine.metrics()).memoryTotalBytes) : node.memoryBytes;
  if (dataBytes > memoryBytes) {
    const sizes = `${upstream.name} holds ${bytesInWords(dataBytes)} of data, and this node has ${bytesInWords(memoryBytes)} of memory`;
    throw new NotEnoughMemory(node.name, `${sizes}. Use a larger machine.`);
  }
  return 2 * dataBytes;
};

const requireRoom = async ({ machine, name }: EngineNode, upstream: EngineNode, bytes: number): Promise<void> => {
  const { diskFreeBytes } = await machine.metrics();
  if (diskFreeBytes < bytes) throw new NotEnoughDisk(name, upstream.name, bytes, diskFreeBytes);
};

/** Starts a replica if it is stopped, and makes it follow the upstream. Throws for a primary. */
export const followUpstream = async (server: Server, node: EngineNode, upstream: EngineNode, credentials: EngineCredentials): Promise<void> => {
  if (await node.machine.fileExists(LAYOUT.unfinished)) throw new WrongNodeState(node.name, 'its copy of the data is incomplete.');
  const role = await roleOf(node);
  if (role?.role !== 'replica') throw new WrongNodeState(node.name, role === undefined ? 'it has no data yet.' : 'it is a primary, and must rejoin to become a replica.');
  await reserveReplica(upstream, node.name, credentials);
  // The file comes first, so that the server follows the new upstream after a restart too.
  await saveUpstream(node, upstream, credentials);
  await server.startWhole(node, credentials);
  await withSession(node, credentials.superuser, (session) => setEach(session, loginOf(node, credentials)).then(() => pointTo(session, upstream)));
  await adoptSettings(node, upstream, credentials);
};

/** Makes the server follow the upstream, unless it does. */
export const pointTo = async (session: Session, upstream: EngineNode): Promise<void> => {
  if (!isPointedTo(await readState(session), upstream)) await session.ask(...replicaOf(peerOf(upstream)));
};

export const isPointedTo = (state: ReplicationState, upstream: EngineNode): boolean =>
  state.role === 'replica' && state.upstream?.host === upstream.machine.addresses.peers && state.upstream.port === upstream.port;

const PROGRESS_INTERVAL_MS = 2_000;
/** A primary drops a replica whose buffer overflows, and the replica asks again without end. */
const COPIES_MAX = 4;
const BEGINS_AGAIN =
  `its full sync started ${COPIES_MAX} times. If the primary's log mentions output buffer limits, raise the parameter client-output-buffer-limit.`;

/** Waits until the replica is connected and its copy is complete. There is no timeout while the copy makes progress. */
export const waitUntilLinked = async ({ server, node, credentials, signal, onProgress }: Omit<Copy, 'upstream'>): Promise<void> => {
  let deadline = performance.now() + NO_PROGRESS_TIMEOUT_MS;
  let told = { at: performance.now(), doneBytes: 0 };
  let copies = { broken: 0, bytes: 0 };
  const notFed = async (): Promise<Error> => new ReplicaNotReady(node.name, 'it is receiving nothing from its upstream.', await server.logTail(node));
  await waitFor(
    async () => {
      const state = await server.look(node, credentials);
      if (state?.linkUp && !state.loading) return true;
      if (state) copies = { broken: copies.broken + Number(state.copiedBytes < copies.bytes), bytes: state.copiedBytes };
      if (copies.broken >= COPIES_MAX) throw new ReplicaNotReady(node.name, BEGINS_AGAIN, await server.logTail(node));
      if (state?.syncing || state?.loading) deadline = performance.now() + NO_PROGRESS_TIMEOUT_MS;
      if (state && state.copiedBytes > told.doneBytes && performance.now() - told.at > PROGRESS_INTERVAL_MS) {
        told = { at: performance.now(), doneBytes: state.copiedBytes };
        onProgress?.({ doneBytes: state.copiedBytes });
      }
      if (performance.now() > deadline) throw await notFed();
      return undefined;
    },
    { ...whileChanging(() => server.look(node, credentials).then((state) => `${state?.copiedBytes} ${state?.loadedBytes}`)), intervalMs: COPY_POLL_MS, signal, onTimeout: notFed },
  );
};

/**
 * Waits until the replica has applied what the upstream had at the call. The upstream's position is read after the replica is connected: a
 * primary that was restarted begins a new history with its first replica, and older positions have no meaning in it.
 */
export const waitUntilCaughtUp = async (copy: Copy): Promise<void> => {
  const { node, upstream, credentials, signal } = copy;
  await waitUntilLinked(copy);
  const readGoal = async (): Promise<string> => positionOf(await withSession(upstream, credentials.superuser, readState));
  let goal = await readGoal();
  await withSession(node, credentials.superuser, (session) =>
    waitFor(
      async () => {
        const state = await readState(session);
        if (state.linkUp && hasReached(state, goal)) return true;
        if (state.linkUp && !isOfHistory(state, goal)) goal = await readGoal();
        return undefined;
      },
      { ...whileChanging(async () => positionOf(await readState(session))), signal, onTimeout: () => new ReplicaNotReady(node.name, `it did not reach ${goal}.`) },
    ),
  );
};

export type RejoinWay = 'as-is' | 'clone';

/** A long copy logs many lines; the one that tells how it began must be among these. */
export const LOG_LINES = 2_000;

/**
 * Makes a former primary a replica. The servers themselves decide how: the upstream sends only what the node lacks when its history
 * is a part of the upstream's and still in the backlog, and a full copy otherwise. A node that was restarted always gets a full copy, since
 * an append-only file does not hold its position. Data that only this node had are kept aside.
 */
export const rejoinAsReplica = async (copy: Copy): Promise<Rejoined> => {
  const { server, node, upstream, credentials } = copy;
  await requirePrimary(upstream, credentials);
  await reserveReplica(upstream, node.name, credentials);
  const role = await roleOf(node);
  if ((await node.machine.fileExists(LAYOUT.unfinished)) || role === undefined) {
    await cloneFrom(copy);
    const kept = await settleFormerData(node, upstream, 'clone');
    return { way: 'clone', ...(kept ? { kept } : {}) };
  }
  const before = await server.look(node, credentials);
  if (before === undefined || !isFollowing(before, upstream) || !isReplicaOf(role, upstream)) {
    if (role.role !== 'replica') await setAside(node, upstream, credentials);
    await turnTo(copy);
  }
  await waitUntilLinked(copy);
  await adoptSettings(node, upstream, credentials);
  const way = wayIn(await node.machine.serviceLog(SERVICE, LOG_LINES));
  const kept = await settleFormerData(node, upstream, way);
  return { way, ...(kept ? { kept } : {}) };
};

export const requireRoomForCopy = async (node: EngineNode, upstream: EngineNode, credentials: EngineCredentials): Promise<void> =>
  requireRoom(node, upstream, await copyBytesOf(node, upstream, credentials));

export const condemnData = async (node: EngineNode, primary: EngineNode, credentials: EngineCredentials): Promise<void> => {
  const { machine } = node;
  if (await machine.fileExists(LAYOUT.unfinished)) return;
  if (await machine.fileExists(`${LAYOUT.data}/${dialectOf(node).hasLogFolder ? LOG_FOLDER : SINGLE_LOG}`)) {
    await setAside(node, primary, credentials);
    await keepFormerData(node);
  }
  await machine.writeFile(LAYOUT.unfinished, '');
};

/** Keeps nodes.conf, and with it the node's place in its shard. The servers elect no replica that has not been connected since its start. */
export const discardShardData = async ({ server, node, upstream, credentials }: Omit<Copy, 'signal'>): Promise<KeptData | undefined> => {
  const { machine } = node;
  const view = await readIfThere(machine, `${LAYOUT.data}/nodes.conf`);
  if (view !== undefined && parseClusterNodes(view).me.slots.length > 0) {
    await server.start(node, credentials);
    throw new WrongNodeState(node.name, 'it served slots when it stopped, so it was started again with its data.');
  }
  await matchRelease(server, node, await runningRelease(upstream, credentials));
  await machine.removePath(`${LAYOUT.data}/dump.rdb`);
  if (!(await machine.fileExists(`${LAYOUT.data}/${LOG_FOLDER}`))) return undefined;
  await setAside(node, upstream, credentials);
  const kept = await keepFormerData(node);
  await machine.removePath(`${LAYOUT.data}/${LOG_FOLDER}`);
  return kept;
};

export const findDivergence = async (node: EngineNode, primary: EngineNode, credentials: EngineCredentials): Promise<Divergence | undefined> => {
  const state = await withSession(node, credentials.superuser, readState);
  if (state.isMigrating) return { problem: 'it was the primary during a migration', needsCopy: true };
  if (state.role === 'primary') return { problem: `it accepts writes, and its history has diverged from that of ${primary.name}`, needsCopy: true };
  return isFollowing(state, primary) ? undefined : { problem: `it is not replicating from ${primary.name}`, needsCopy: false };
};

const isFollowing = (state: ReplicationState, upstream: EngineNode): boolean => isPointedTo(state, upstream) && state.linkUp;

const requirePrimary = async (upstream: EngineNode, credentials: EngineCredentials): Promise<void> => {
  const { role } = await withSession(upstream, credentials.superuser, readState);
  if (role !== 'primary') throw new WrongNodeState(upstream.name, 'it is not a primary, so a former primary cannot replicate from it.');
};

/**
 * The file comes first, so that the node is a replica after a restart too.
 * @param admit lets a standby's node in. Its own replicas are shut out before, since they would copy its new data over theirs. Its readers stay.
 */
export const turnTo = async ({ server, node, upstream, credentials }: Copy, admit?: () => Promise<void>): Promise<void> => {
  // A running server would keep the migration's login for its upstream.
  if ((await roleOf(node))?.role === 'migrating') await server.stopInAnyCase(node);
  // A server that starts needs a full copy.
  if (!(await server.isRunning(node))) await matchRelease(server, node, await runningRelease(upstream, credentials));
  await saveUpstream(node, upstream, credentials);
  await server.start(node, credentials);
  await withSession(node, credentials.superuser, async (session) => {
    await setEach(session, loginOf(node, credentials));
    if (admit) await releaseAllReplicas(node, session, credentials).then(admit);
    await pointTo(session, upstream);
    if (!admit) await endClients(session);
    await releaseAllReplicas(node, session, credentials);
    await session.ask('CONFIG', 'SET', 'replica-serve-stale-data', 'yes');
  });
  await node.machine.removePath(LAYOUT.closed);
};

/**
 * Lines of the log of Redis and Valkey: the first connection to a new upstream, and how it was synchronised. The last alternative is
 * that of Redis 8 and Valkey 9, where a copy has a connection of its own.
 */
const CONNECTING = /Connecting to (?:MASTER|PRIMARY) /;
const GOES_ON = /Successful partial resynchronization with (?:master|primary)/;
const FULL_COPY = /Full resync from (?:master|primary)\b|PSYNC is not possible, initialize RDB channel/;

/** Reads from the log how the node was synchronised with its upstream. */
export const wayIn = (lines: readonly string[]): RejoinWay => {
  const since = lines.slice(lines.findLastIndex((line) => CONNECTING.test(line)) + 1);
  const outcome = since.find((line) => GOES_ON.test(line) || FULL_COPY.test(line));
  return outcome !== undefined && FULL_COPY.test(outcome) ? 'clone' : 'as-is';
};

const FILES_TIMEOUT_MS = 60_000;
const LOG_FOLDER = 'appendonlydir';
/** Records the kept data, so that a repeated call returns the same result. */
const KEPT_FILE = `${LAYOUT.former}/kept.json`;

/**
 * Hard-links the node's append-only files. A full copy writes new files and unlinks the old ones, so the links preserve the data, and take
 * no space until then. If the disk has no room for both, keeps only the writes since the last AOF rewrite. A single file is always kept whole.
 *
 * @throws NotEnoughDisk before anything is changed, when a copy would not fit at all
 */
export const setAside = async (node: EngineNode, upstream: EngineNode, credentials: EngineCredentials): Promise<void> => {
  const { machine } = node;
  const copyBytes = await copyBytesOf(node, upstream, credentials);
  await requireRoom(node, upstream, copyBytes);
  const { hasLogFolder } = dialectOf(node);
  const files = !hasLogFolder ? SINGLE_LOG : (await hasRoomBesideKept(machine, copyBytes)) ? '*' : '*.incr.aof';
  await machine.removePath(LAYOUT.former);
  const script = 'mkdir -p "$2" && cd "$1" && cp -l $3 "$2"';
  const [from, to] = [pathOn(node, hasLogFolder ? `${LAYOUT.data}/${LOG_FOLDER}` : LAYOUT.data), pathOn(node, `${LAYOUT.former}/${LOG_FOLDER}`)];
  await machine.run({ argv: ['sh', '-c', script, 'sh', from, to, files], timeoutMs: FILES_TIMEOUT_MS });
};

/** Moves what was set aside to the data that is kept for some days. */
export const keepFormerData = async ({ machine }: EngineNode): Promise<KeptData> => {
  const folder = `${LAYOUT.former}/${LOG_FOLDER}`;
  const isWhole = (await machine.fileExists(`${folder}/appendonly.aof.manifest`)) || (await machine.fileExists(`${folder}/${SINGLE_LOG}`));
  const kept = await planToKeep(machine, isWhole ? 'data' : 'log');
  await machine.writeFile(KEPT_FILE, JSON.stringify(kept));
  await moveToKept(machine, kept, [folder]);
  return kept;
};

/** Keeps what was set aside, unless the upstream has all of it. A repeated call returns the same result. */
const settleFormerData = async (node: EngineNode, upstream: EngineNode, way: RejoinWay): Promise<KeptData | undefined> => {
  const { machine } = node;
  if (await machine.fileExists(`${LAYOUT.former}/${LOG_FOLDER}`)) {
    if (way === 'clone' && !(await hasAllOf(upstream, node))) return keepFormerData(node);
    await machine.removePath(LAYOUT.former);
  }
  return lastKept(node);
};

export const lastKept = async ({ machine }: EngineNode): Promise<KeptData | undefined> => {
  const text = await readIfThere(machine, KEPT_FILE);
  return text === undefined ? undefined : (JSON.parse(text) as KeptData);
};

const hasAllOf = async (upstream: EngineNode, node: EngineNode): Promise<boolean> => {
  const lead = leadOf((await readLogEnd(node, LAYOUT.former)).text, (await readLogEnd(upstream)).text);
  return lead !== undefined && lead <= 0;
};

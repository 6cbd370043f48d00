import type { EngineCredentials, EngineNode, KeptData, Reopened, ReopenOptions } from '@holdfast/domain';
import { ReplicaNotReady, WrongNodeState } from '../../engine-support/node-errors.js';
import { waitFor, whileWriting } from '../../engine-support/waiting.js';
import { isClosed, parseInfo, readState, type ReplicationState } from './info.js';
import { isReplicaOf, LAYOUT, replicaOf, roleOf, saveRole } from './layout.js';
import { type LogEnd, leadOf, readLogEnd } from './log-end.js';
import { applyRequired, refuseWrites } from './primary.js';
import { isPointedTo, keepFormerData, pointTo, setAside, waitUntilCaughtUp } from './replica.js';
import type { Server } from './server.js';
import { withSession } from './session.js';
import { releaseReplica, reserveReplica } from './users.js';

/**
 * A log on disk lacks up to two seconds after a power cut, and after a crash what a busy disk held back (appendfsync everysec). Clocks of
 * machines differ by less than the rest.
 */
const LAST_WRITES_SECONDS = 10;
/** What a primary sends every 10 s where nobody writes: 14 bytes. Two of them show that it lived on after a replica had copied it. */
const TWO_PINGS_BYTES = 28;
/** A replica notices after 60 s (repl-timeout) that a machine is gone without a word. */
const SETTLE_TIMEOUT_MS = 90_000;

/**
 * Opens a primary that its starter started closed, with the newest data that it or a replica has. Also opens a fenced one.
 *
 * The replicas keep what they have meanwhile: a closed primary feeds nobody. A replica that has more is made a primary that refuses
 * writes, for as long as the node copies it. That stands in no file: whatever is killed in the middle, a restart brings back a closed
 * primary and its replicas, and the next call begins anew.
 */
export const reopenPrimary = async (server: Server, node: EngineNode, replicas: readonly EngineNode[], credentials: EngineCredentials, options: ReopenOptions): Promise<Reopened> => {
  const role = await roleOf(node);
  if (role?.role !== 'primary' && role?.role !== 'fenced') throw new WrongNodeState(node.name, 'it is not a primary.');
  await server.start(node, credentials);
  const answering: EngineNode[] = [];
  for (const replica of replicas) if (await isAnswering(server, replica, node, credentials)) answering.push(replica);
  const silent = replicas.filter((replica) => !answering.includes(replica)).map(({ name }) => name);
  const [wasOpen, mayLack] = await withSession(node, credentials.superuser, async (session) => [(await readState(session)).role === 'primary', await isClosed(session)] as const);
  let taken: Pick<Reopened, 'source' | 'kept'> = {};
  // One that an operation has fenced, and that was stopped cleanly since or not at all, has all its data.
  if (!wasOpen && mayLack) {
    if (silent.length > 0 && !options.withoutSilent) throw new ReplicaNotReady(silent.join(', '), `no answer, so nobody knows whether newer data is there than on ${node.name}, which stays closed.`);
    // From here on it must not open by itself.
    await node.machine.removePath(LAYOUT.opensByItself);
    const source = await newestOf(node, answering, credentials, options.signal);
    if (source) taken = { source: source.replica.name, ...(await takeDataFrom(server, source, node, credentials, options.signal)) };
  }
  await open(node, credentials);
  for (const replica of answering) await followAgain(replica, node, credentials);
  return { way: wasOpen ? 'was-open' : taken.source === undefined ? 'own-data' : 'from-replica', silent, ...taken };
};

const isAnswering = async (server: Server, replica: EngineNode, primary: EngineNode, credentials: EngineCredentials): Promise<boolean> => {
  if ((await server.look(replica, credentials)) === undefined) return false;
  if ((await roleOf(replica))?.role === 'primary') throw new WrongNodeState(primary.name, `${replica.name} was promoted meanwhile. It can only rejoin as a replica.`);
  return true;
};

interface Newer {
  readonly replica: EngineNode;
  readonly state: ReplicationState;
  /** Bytes of log that the primary lacks; infinite where only the times tell that the replica was written to until the end. */
  readonly lead: number;
}

/** The replica whose data is newer than the primary's, the newest of them; undefined where there is none. */
const newestOf = async (primary: EngineNode, replicas: readonly EngineNode[], credentials: EngineCredentials, signal: AbortSignal): Promise<Newer | undefined> => {
  const own = await readOwnEnd(primary);
  let newest: Newer | undefined;
  for (const replica of replicas) {
    // An unfinished copy is no data.
    if (await replica.machine.fileExists(LAYOUT.unfinished)) continue;
    const state = await stateAtRest(replica, credentials, signal);
    const lead = leadOver(own, await readLogEnd(replica), state);
    if (lead > 0 && (newest === undefined || isNewer({ replica, state, lead }, newest))) newest = { replica, state, lead };
  }
  return newest;
};

/** Offsets tell it exactly while both count in the same history, which a server forgets with its restart. */
const isNewer = (one: Newer, other: Newer): boolean => (one.state.replid === other.state.replid ? one.state.offset > other.state.offset : one.lead > other.lead);

/** Once it has read all that the primary had sent, which the end of their connection tells, and written it to its file. */
const stateAtRest = (replica: EngineNode, credentials: EngineCredentials, signal: AbortSignal): Promise<ReplicationState> =>
  withSession(replica, credentials.superuser, (session) =>
    waitFor(
      async () => {
        const state = await readState(session);
        const isWritten = parseInfo(await session.text('INFO', 'persistence')).get('aof_buffer_length') === '0';
        return isWritten && !state.linkUp && !state.loading ? state : undefined;
      },
      { timeoutMs: SETTLE_TIMEOUT_MS, signal, onTimeout: () => new ReplicaNotReady(replica.name, 'it does not come to rest, so its data cannot be compared.') },
    ),
  );

/** The time of its last write is that of the mark: the file's own is changed where the server cuts off half a command. */
const readOwnEnd = async (node: EngineNode): Promise<LogEnd> => {
  const end = await readLogEnd(node);
  const { stdout } = await node.machine.run({ argv: ['stat', '-c', '%Y', LAYOUT.closed], timeoutMs: SETTLE_TIMEOUT_MS });
  return { ...end, writtenAt: Number(stdout) };
};

const leadOver = (own: LogEnd, theirs: LogEnd, state: ReplicationState): number => {
  const lead = leadOf(theirs.text, own.text);
  if (lead !== undefined) return lead;
  if (theirs.text === '' && state.historyBytes >= TWO_PINGS_BYTES) return 0;
  return theirs.writtenAt >= own.writtenAt - LAST_WRITES_SECONDS ? Number.POSITIVE_INFINITY : 0;
};

/** Where the replica is known to have all of the node's log, nothing of the node is given up. */
const takeDataFrom = async (server: Server, { replica: source, lead }: Newer, node: EngineNode, credentials: EngineCredentials, signal: AbortSignal): Promise<{ kept?: KeptData }> => {
  const isCertain = Number.isFinite(lead);
  if (!isCertain) await setAside(node, source, credentials);
  await withSession(source, credentials.superuser, async (session) => {
    await refuseWrites(session);
    await session.ask(...replicaOf(undefined));
  });
  await reserveReplica(source, node.name, credentials);
  await withSession(node, credentials.superuser, (session) => pointTo(session, source));
  await waitUntilCaughtUp({ server, node, upstream: source, credentials, signal });
  await waitUntilOnDisk(node, credentials, signal);
  return isCertain ? {} : { kept: await keepFormerData(node) };
};

/** The copy was only in memory at first. */
const waitUntilOnDisk = (node: EngineNode, credentials: EngineCredentials, signal: AbortSignal): Promise<true> =>
  withSession(node, credentials.superuser, (session) =>
    waitFor(
      async () => {
        const info = parseInfo(await session.text('INFO', 'persistence'));
        return info.get('aof_rewrite_in_progress') === '0' && info.get('aof_rewrite_scheduled') === '0' && info.get('aof_last_bgrewrite_status') === 'ok' ? true : undefined;
      },
      { ...whileWriting(node.machine), signal, onTimeout: () => new ReplicaNotReady(node.name, 'its new log is not written.') },
    ),
  );

const open = async (node: EngineNode, credentials: EngineCredentials): Promise<void> => {
  await withSession(node, credentials.superuser, async (session) => {
    if ((await readState(session)).role === 'replica') await session.ask(...replicaOf(undefined));
    await session.ask('CONFIG', 'SET', 'replica-serve-stale-data', 'yes');
  });
  if ((await roleOf(node))?.role !== 'primary') await saveRole(node, { role: 'primary' });
  await node.machine.removePath(LAYOUT.closed);
};

/** For the one that gave its data; the others come back by themselves. */
const followAgain = async (replica: EngineNode, primary: EngineNode, credentials: EngineCredentials): Promise<void> => {
  if (!isReplicaOf(await roleOf(replica), primary)) return;
  await withSession(replica, credentials.superuser, async (session) => {
    if (isPointedTo(await readState(session), primary)) return;
    await pointTo(session, primary);
    await applyRequired(replica, session);
  });
  await releaseReplica(replica, primary.name, credentials);
};

// The nodes of a standby cluster. A node is let in to its source only when the source has all of its data, or that data is preserved.
import type { EngineNode, Following, Rejoined, SourceLink, StandbyDriver } from '@holdfast/domain';
import { KeptProbe } from '../kit/kept-probe.js';
import { WrongNodeState } from '../kit/node-errors.js';
import { parseInfo, parsePosition, PROBE_LIMITS, readState, stateIn } from './info.js';
import { useUpstreamPassword } from './internal-passwords.js';
import { isReplicaOf, LAYOUT, NOBODY, replicaOf, roleOf, saveRole, SERVICE, type Role } from './layout.js';
import { leadOf, peekLogEnd, readLogEnd } from './most-advanced.js';
import { endClients } from './primary.js';
import { matchRelease, runningRelease } from './releases.js';
import { adoptSettings, cloneFrom, isPointedTo, keepFormerData, lastKept, LOG_LINES, setAside, turnTo, waitUntilLinked, wayIn, type Copy } from './replica.js';
import type { Server } from './server.js';
import { withSession, type Session } from './session.js';
import { admittedStandbys, standbyUser } from './standby-login.js';
import { waitUntilOnDisk } from './unclean-stop.js';
import { admitStandby, releaseReplica } from './users.js';

type Info = ReadonlyMap<string, string>;

const readInfo = async (session: Session): Promise<Info> => parseInfo(await session.text('INFO', 'default'));

export const redisStandby = (server: Server): StandbyDriver => ({
  probe: (node, superuser) =>
    new KeptProbe(
      (work) => withSession(node, superuser, work, PROBE_LIMITS),
      async (session: Session) => linkIn(await readInfo(session)),
      { server: node },
    ),
  follow: ({ node, source, credentials, signal }: Following) =>
    follow({ server, node: { ...node, standby: node.standby ?? {} }, upstream: source, credentials, signal }),
  // A full copy from a lost source would block the promotion for a minute. The node has its former data until it loads the copy.
  finishReplay: async (node, credentials) => {
    await server.start(node, credentials);
    await withSession(node, credentials.superuser, (session) => node.machine.assertFencingToken().then(() => session.ask(...replicaOf(NOBODY))));
  },
});

/** The default of repl-timeout, after which a replica gives a silent connection up. Users cannot change it. */
const SILENCE_SECONDS_MAX = 60;
/** The server counts whole seconds, and checks its connection once a second. */
const ROUNDING_SECONDS = 2;

/**
 * A server knows when it last heard from its source, but not when that was written. So `hasAllUntil` is absent while data is arriving,
 * and afterwards it overlooks what was still queued at the source.
 */
const linkIn = (info: Info): SourceLink => {
  const { role, linkUp, hasLinked, linkDownSeconds, time, syncing, loading, upstream } = stateIn(info);
  const silentSeconds = linkUp ? Number(info.get('master_last_io_seconds_ago')) : linkDownSeconds + SILENCE_SECONDS_MAX;
  const canTell = role === 'replica' && hasLinked && !loading && silentSeconds >= ROUNDING_SECONDS;
  const isStreaming = linkUp && !loading;
  const problem = role === 'primary' ? 'it is a primary' : syncing || loading ? 'it is loading a full copy' : 'it is not connected';
  return {
    reachable: true,
    link: isStreaming ? 'streaming' : 'broken',
    upstreamHost: upstream?.host,
    received: historiesIn(info).join(','),
    ...(canTell && { hasAllUntil: new Date((time - silentSeconds - ROUNDING_SECONDS) * 1000).toISOString() }),
    ...(!isStreaming && { problem }),
  };
};

/** The server's position, and its last one in the history that it continues. `slave_repl_offset` is lost when a full copy begins. */
const historiesIn = (info: Info): [own: string, former: string] => [
  `${info.get('master_replid')}:${info.get('master_repl_offset')}`,
  `${info.get('master_replid2')}:${Math.max(Number(info.get('second_repl_offset')) - 1, 0)}`,
];

/** A source that has dropped its backlog sends a full copy, so there is no `lacks-log`. */
export const follow = async (copy: Copy): Promise<'follows' | 'diverged'> => {
  const { node } = copy;
  if ((await node.machine.fileExists(LAYOUT.unfinished)) || (await roleOf(node))?.role !== 'replica') return 'diverged';
  return (await connect(copy, { mayOverwrite: false })) ? 'follows' : 'diverged';
};

/** `rejoinAsReplica` for a node of a standby, in any role. A fenced primary that was not stopped needs no full copy. */
export const rejoinAsStandby = async (copy: Copy): Promise<Rejoined> => {
  const { server, node } = copy;
  const role = await roleOf(node);
  const isEmpty = role === undefined || (await node.machine.fileExists(LAYOUT.unfinished));
  // A running server would keep the migration's login for its upstream.
  if (role?.role === 'migrating') await server.stopInAnyCase(node);
  // A fenced primary's file has its position, and already keeps it from taking writes.
  if (role?.role === 'primary' || role?.role === 'migrating') await saveRole(node, { role: 'replica', upstream: NOBODY });
  await (isEmpty ? cloneFrom(copy) : connect(copy, { mayOverwrite: true }));
  const kept = await lastKept(node);
  return { way: isEmpty ? 'clone' : wayIn(await node.machine.serviceLog(SERVICE, LOG_LINES)), ...(kept && { kept }) };
};

/** Returns false for a node that may have writes which the source lacks, unless `mayOverwrite`. It then follows nobody. */
const connect = async (copy: Copy, { mayOverwrite }: { readonly mayOverwrite: boolean }): Promise<boolean> => {
  const { server, node, upstream: source, credentials } = copy;
  if (!(await server.isRunning(node))) await matchRelease(server, node, await runningRelease(source, credentials));
  await server.start(node, credentials);
  await useUpstreamPassword(node, credentials);
  const role = await roleOf(node);
  const isPointed = wasStandby(role) && isReplicaOf(role, source) && isPointedTo(await withSession(node, credentials.superuser, readState), source);
  // One connection, so that the server which admits the node is the one that was compared with it.
  const isAdmitted = await withSession(source, credentials.superuser, async (session) => {
    const admit = (): Promise<void> => admitStandby(source, session, node.name, credentials);
    if (isPointed && (await admittedStandbys(session)).includes(standbyUser(credentials, node.name))) return admit().then(() => true);
    if (await isContained(copy, role, session)) await node.machine.removePath(LAYOUT.former);
    else if (mayOverwrite) await setAside(node, source, credentials).then(() => keepFormerData(node));
    else return false;
    await turnTo(copy, admit);
    return true;
  });
  if (!isAdmitted) return false;
  await waitUntilLinked(copy);
  await adoptSettings(node, source, credentials);
  return true;
};

const wasStandby = (role: Role | undefined): boolean => role?.role === 'replica' && role.settings !== undefined;

/** Disconnects the node, and reports whether the source is known to have all of its writes. Throws for a source that must not be copied. */
const isContained = async ({ node, upstream: source, credentials, signal }: Copy, role: Role | undefined, atSource: Session): Promise<boolean> => {
  if ((await readState(atSource)).role !== 'primary') {
    throw new WrongNodeState(source.name, `it is not an open primary, so ${node.name} keeps its own data. Repair the cluster of ${source.name} first.`);
  }
  await releaseReplica(source, node.name, credentials);
  const own = await withSession(node, credentials.superuser, async (session) => {
    await node.machine.assertFencingToken();
    const wasPrimary = (await readState(session)).role === 'primary';
    await session.ask(...replicaOf(NOBODY));
    if (wasPrimary) await endClients(session);
    return readInfo(session);
  });
  const theirs = await readInfo(atSource);
  const position = parsePosition(role?.role === 'fenced' ? role.position : historiesIn(own)[0]);
  const shared = historiesIn(theirs)
    .map(parsePosition)
    .find(({ replid }) => replid === position.replid);
  if (shared !== undefined && position.offset <= shared.offset) return true;
  // A restart forgets the history, and pings alone put a node ahead.
  await waitUntilOnDisk(node, credentials, signal);
  if ((leadOf((await readLogEnd(node)).text, await peekLogEnd(source)) ?? 1) <= 0) return true;
  if (shared === undefined && wasStandby(role)) refuseEmptied(node, keysIn(own), source, keysIn(theirs));
  return false;
};

/** `db0:keys=3,expires=0,avg_ttl=0` */
const keysIn = (info: Info): number => [...info].reduce((sum, [name, value]) => sum + (/^db\d+$/.test(name) ? Number(/keys=(\d+)/.exec(value)?.[1]) : 0), 0);

/** Clients write to a source that has lost its data at once, so it is never quite empty. */
const refuseEmptied = (node: EngineNode, own: number, source: EngineNode, theirs: number): void => {
  if (2 * theirs >= own) return;
  throw new WrongNodeState(
    source.name,
    `it has ${theirs} keys of another history than the ${own} keys of ${node.name}, so it seems to have lost its data. The standby does not copy it. ` +
      'To use the data of the standby, switch to it with --force. To discard that data, delete the standby and create it again.',
  );
};

import { createHash, randomInt } from 'node:crypto';
import type { Divergence, EngineCredentials, EngineNode, Rejoined as RejoinResult } from '@holdfast/domain';
import { CERTIFICATE_FILES } from '../kit/connection-checks.js';
import { peerOf } from '../kit/members.js';
import { ReplicaNotReady, WrongNodeState } from '../kit/node-errors.js';
import { waitFor, whileWriting } from '@holdfast/infra/waiting';
import { releaseAllReplicas, reserveReplica, toolPassword } from './accounts.js';
import { purgeLogsTo } from './change-capture-readers.js';
import { gapInClone } from './complete-clone.js';
import { tryToInstallComponents } from './components.js';
import { firstUnarchived } from './backups/archiver.js';
import { clearForCopy, condemnData, isCopying } from './data-directory.js';
import type { Copying, Dialect, Gap, Upstream } from './dialect.js';
import { LAYOUT, pathOn, type Rejoined, replicaAccount, type Role, roleOf } from './layout.js';
import { endClients, endOtherDrivers } from './primary.js';
import { applyRole, type Server, waitsForReplicas } from './server.js';
import { type Session, withSession } from './session.js';
import { syncDelay } from './standby/applier.js';
import { delayFor } from './standby/delay.js';
import { hasMore as hasMoreTransactions, readState, type ReplicationState } from './state.js';

/** A replica without any progress for this long is considered stalled. */
const NO_PROGRESS_TIMEOUT_MS = 60_000;
/** How long an upstream takes at most to send the first transaction. */
const DECISION_TIMEOUT_MS = 60_000;
/** Server numbers have 32 bits; 0 means none. */
const SERVER_IDS = { from: 1, below: 2 ** 32 } as const;

export interface Clone extends Copying {
  readonly server: Server;
}

/**
 * Makes a full online copy by the dialect's method. A marker file keeps the server from starting meanwhile, and makes the next call
 * discard an interrupted copy.
 */
export const cloneFrom = async (clone: Clone): Promise<void> => {
  const { node } = clone;
  if (!(await node.machine.fileExists(LAYOUT.unfinished)) && (await roleOf(node)) !== undefined) return;
  await copyAnew(clone);
};

const copyAnew = async (clone: Clone, rejoined?: Rejoined): Promise<void> => {
  const { server, node, upstream, signal } = clone;
  // Before any data is removed, since a mirror may be unreachable. A copy that has begun may no longer need its upstream.
  if (!(await isCopying(node, upstream))) await server.dialect.prepareCopy(clone);
  signal.throwIfAborted();
  const { kept } = await clearForCopy(clone);
  const seed = await server.dialect.copy(clone);
  signal.throwIfAborted();
  await server.saveRole(node, {
    role: 'replica',
    requiredAcks: (await roleOf(node))?.requiredAcks ?? 0,
    seed,
    ...(node.standby && { standby: {} }),
    // GTIDs contain the server ID. A new ID keeps future transactions distinct from those that this node wrote earlier and lost.
    serverId: randomInt(SERVER_IDS.from, SERVER_IDS.below),
    ...(rejoined ? { rejoined: { ...rejoined, ...(kept ? { kept } : {}) } } : {}),
  });
  await node.machine.removePath(LAYOUT.unfinished);
};

/** Points a replica at its upstream, starting it if necessary. Throws for a primary. */
export const followUpstream = async (server: Server, node: EngineNode, upstream: EngineNode, credentials: EngineCredentials): Promise<void> => {
  const gap = await tryToFollow(server, node, upstream, credentials);
  if (gap !== undefined) throw new ReplicaNotReady(node.name, `${gap.problem}. It must be rebuilt from a new copy.`);
};

/** As `followUpstream`, but returns the reason if the node cannot follow with its data. */
export const tryToFollow = async (server: Server, node: EngineNode, upstream: EngineNode, credentials: EngineCredentials): Promise<Gap | undefined> => {
  if (await node.machine.fileExists(LAYOUT.unfinished)) throw new WrongNodeState(node.name, 'its copy of the data is incomplete.');
  const role = await roleOf(node);
  if (role?.role !== 'replica') throw new WrongNodeState(node.name, role === undefined ? 'it has no data yet.' : 'it is a primary, and must rejoin to become a replica.');
  await reserveReplica(server.dialect, upstream, node.name, credentials);
  await server.start(node, credentials);
  const gap = await withSession(server.dialect, node, credentials.superuser, async (session) => {
    await applyRole(session, role);
    // It may have been away when the others got them. If it cannot load them, it follows all the same, and `configure` says so.
    await tryToInstallComponents(session);
    if (role.seed !== undefined) await plant(session, role.seed);
    return (await gapInClone(session, role.seed)) ?? pointTo(server, session, node, upstream, credentials);
  });
  if (gap === undefined) await noteFollowing(server, node, upstream, role);
  return gap;
};

/** Removes the seed from the role, and records the promotions of this primary. */
export const noteFollowing = async (server: Server, node: EngineNode, upstream: EngineNode, { seed, promotedAt: before, ...rest }: Role): Promise<void> => {
  const { promotedAt, promotions = [] } = (await roleOf(upstream)) ?? {};
  if (seed === undefined && promotedAt === before) return;
  // `pointTo` may have changed that part.
  const standby = (rest.standby ?? node.standby) && (await roleOf(node))?.standby;
  await server.saveRole(node, { ...rest, standby, ...(promotedAt === undefined ? {} : { promotedAt, promotions }) });
};

/** Resets the replication settings and replica accounts copied from the upstream. */
const plant = async (session: Session, seed: string): Promise<void> => {
  await session.dialect.plant(session, seed);
  await releaseAllReplicas(session);
};

/** If the node cannot follow the upstream, returns the reason and changes nothing. A node that already follows it is only checked. */
export const pointTo = async (server: Server, session: Session, node: EngineNode, upstream: EngineNode, credentials: EngineCredentials):
  Promise<Gap | undefined> => {
  const [before, role] = await Promise.all([readState(session), roleOf(node)]);
  const follows = isFollowing(before, upstream) && isAsWanted(before, role, node) && before.upstream?.isEncrypted === (upstream.authority !== undefined);
  if (!follows) await session.query('STOP REPLICA');
  const gap = await gapOf(await readState(session), session.dialect, upstream, credentials);
  if (gap !== undefined || follows) return gap;
  // First, or it would confirm the source's commits after a restart.
  if (role !== undefined && role.standby === undefined && node.standby !== undefined) await server.saveRole(node, { ...role, standby: {} });
  // After a crash without GTIDs for its place, MySQL may refuse any other change.
  if (role?.standby?.isSteered) await session.query('RESET REPLICA ALL');
  const stopAt = role?.standby?.stopAt === node.standby?.stopAt ? node.standby?.stopAt : undefined;
  const delaySeconds = delayFor(node.standby, stopAt === undefined ? 0 : before.delaySeconds);
  await setUpstream(session, node, { ...peerOf(upstream), isEncrypted: upstream.authority !== undefined }, credentials, { delaySeconds });
  // Before it can confirm a commit: `hasMore` would otherwise take its log for that of an older primary.
  const promotedAt = (await roleOf(upstream))?.promotedAt ?? role?.promotedAt;
  const hasStandby = (role?.standby ?? node.standby) !== undefined;
  if (role !== undefined && (hasStandby || promotedAt !== role.promotedAt)) {
    const next = { ...role, ...(promotedAt !== undefined && { promotedAt }), standby: node.standby && { stopAt, link: linkOf(upstream, credentials) } };
    if (hasStandby) await Promise.all([syncDelay(node, session), applyRole(session, next)]);
    await server.saveRole(node, next);
  }
  await session.query('START REPLICA');
  return undefined;
};

/** Reports whether a node is a standby's if it should be one, and then has its delay. */
const isAsWanted = ({ delaySeconds }: ReplicationState, role: Role | undefined, { standby }: EngineNode): boolean =>
  standby === undefined ? role?.standby === undefined : role?.standby !== undefined && delaySeconds === delayFor(standby, delaySeconds);

/** See `StandbyRole`. */
export const linkOf = (upstream: EngineNode, credentials: EngineCredentials): string =>
  createHash('sha256').update(JSON.stringify([peerOf(upstream), toolPassword(credentials)])).digest('hex');

/** Replication must be stopped. Discards the relay log, unless it is to be applied from `relayPlace`. */
export const setUpstream = async (
  session: Session,
  node: EngineNode,
  { host, port, isEncrypted }: Pick<Upstream, 'host' | 'port' | 'isEncrypted'>,
  credentials: EngineCredentials,
  { delaySeconds = 0, relayPlace }: { readonly delaySeconds?: number; readonly relayPlace?: readonly [file: string, offset: number] } = {},
): Promise<void> => {
  const { changeUpstream, checkUpstream, plainUpstream = '', upstreamOptions } = session.dialect;
  const { delay, byGtid, byFile, archiveFile } = upstreamOptions;
  const fromArchive = archiveFile === '' ? byFile : `${byFile}, MASTER_LOG_FILE = '${archiveFile}', MASTER_LOG_POS = 4`;
  const change = `${changeUpstream.replace(byGtid, relayPlace === undefined ? byGtid : fromArchive)}, ${delay}`;
  const login = [host, port, replicaAccount(node.name), toolPassword(credentials), ...(relayPlace ?? []), delaySeconds];
  if (isEncrypted) await session.query(change + checkUpstream, [...login, pathOn(node, CERTIFICATE_FILES.authority)]);
  else await session.query(change + plainUpstream, login);
};

/** The node's position must be read first: the upstream keeps writing, so the reverse order could show a false gap. */
const gapOf = ({ position }: ReplicationState, dialect: Dialect, upstream: EngineNode, credentials: EngineCredentials): Promise<Gap | undefined> =>
  withSession(dialect, upstream, credentials.superuser, (theirs) => dialect.gapTo(theirs, position, upstream));

export const isPointedTo = ({ upstream }: ReplicationState, node: EngineNode): boolean =>
  upstream?.host === peerOf(node).host && upstream.port === node.port;

const isFollowing = (state: ReplicationState, upstream: EngineNode): boolean => isPointedTo(state, upstream) && state.upstream?.receiving === true && state.upstream.applying;

/** Compares transactions only if both replicas followed the same primary. Writes of a primary after its replacement are discarded. */
export const hasMore = async (dialect: Dialect, replica: EngineNode, other: EngineNode, credentials: EngineCredentials): Promise<boolean> => {
  const [ownPrimary = 0, theirPrimary = 0] = (await Promise.all([replica, other].map(roleOf))).map((role) => role?.promotedAt);
  return ownPrimary === theirPrimary ? hasMoreTransactions(dialect, replica, other, credentials) : ownPrimary > theirPrimary;
};

/** A binary log's header lists the GTIDs of all older files: `Previous_gtids` in MySQL, `Gtid_list` in MariaDB. */
const HEADER_EVENTS = 5;

export const dropLog = async (dialect: Dialect, node: EngineNode, others: readonly EngineNode[], credentials: EngineCredentials): Promise<void> => {
  const applied = await Promise.all(others.map(async (other) => (await withSession(dialect, other, credentials.superuser, readState)).applied));
  await withSession(dialect, node, credentials.superuser, async (session) => {
    const names = (await session.query('SHOW BINARY LOGS')).map((log) => log['Log_name']).reverse();
    for (const name of names.slice(Math.max(names.indexOf(await firstUnarchived(node)), 0))) {
      const events = await session.query(`SHOW BINLOG EVENTS IN ? LIMIT ${HEADER_EVENTS}`, [name]);
      const older = events.find((event) => /^(Previous_gtids|Gtid_list)$/i.test(event['Event_type'] ?? ''))?.['Info']?.replaceAll(/[\s[\]]/g, '');
      if (older === undefined || !applied.every((position) => dialect.hasReached(position, older))) continue;
      await purgeLogsTo(session, name ?? '', credentials);
      return;
    }
  });
};

export const isVisible = async (session: Session, goal: string): Promise<boolean> => {
  const { isVisible: expression } = session.dialect;
  if (expression === undefined) return true;
  const [row] = await session.query(`SELECT ${expression} AS seen`, [goal]);
  return row?.['seen'] === '1';
};

/** Waits until the replica streams and its readers see what the upstream had at the time of the call. A delayed node need only have received that. */
export const waitUntilCaughtUp = async (dialect: Dialect, node: EngineNode, upstream: EngineNode, credentials: EngineCredentials, signal: AbortSignal): Promise<void> => {
  const goal = (await withSession(dialect, upstream, credentials.superuser, readState)).position;
  const isDelayed = delayFor(node.standby) > 0;
  let last = '';
  let movedAt = performance.now();
  await withSession(dialect, node, credentials.superuser, (session) =>
    waitFor(
      async () => {
        const state = await readState(session);
        if (isFollowing(state, upstream) && dialect.hasReached(state.applied, goal) && (await isVisible(session, goal))) return true;
        if (isDelayed && isFollowing(state, upstream) && dialect.hasReached(`${state.applied},${state.upstream?.received}`, goal)) return true;
        const reached = isDelayed ? `${state.upstream?.received} ${state.receivedUpTo?.offset}` : state.position;
        if (reached !== last || (!isDelayed && state.upstream?.applying === true && state.upstream.unappliedBytes > 0)) movedAt = performance.now();
        last = reached;
        if (performance.now() - movedAt > NO_PROGRESS_TIMEOUT_MS) {
          throw new ReplicaNotReady(node.name, `it is receiving nothing from its upstream. ${state.upstream?.problem ?? ''}`.trim());
        }
        return undefined;
      },
      { ...whileWriting(node.machine, LAYOUT.data), signal, onTimeout: () => new ReplicaNotReady(node.name, `it did not reach ${goal}.`) },
    ),
  );
};

/**
 * Makes a former primary or a returning replica follow the upstream: as it is, if its history is a prefix of the upstream's and the upstream's
 * log has the rest; otherwise by a new copy. Data that may exist nowhere else is then kept for some days.
 */
export const rejoinAsReplica = async (rejoin: Clone): Promise<RejoinResult> => {
  const { server, node, upstream, credentials } = rejoin;
  if ((await withSession(server.dialect, upstream, credentials.superuser, readState)).readOnly) {
    throw new WrongNodeState(upstream.name, 'it is not a primary, so a former primary cannot replicate from it.');
  }
  const role = await roleOf(node);
  await reserveReplica(server.dialect, upstream, node.name, credentials);
  const isWhole = role !== undefined && !(await node.machine.fileExists(LAYOUT.unfinished));
  if (isWhole) {
    const before = role.role === 'replica' && role.seed === undefined ? await server.look(node, credentials) : undefined;
    // Also check for a gap: just after connecting, a replica appears to follow an upstream that was rebuilt at the same address.
    const follows = before?.readOnly === true && isFollowing(before, upstream) && isAsWanted(before, role, node);
    if (follows && (await gapOf(before, server.dialect, upstream, credentials)) === undefined) {
      await noteFollowing(server, node, upstream, role);
      return wayOf(node, upstream);
    }
    const gap = await goOn(rejoin, role);
    if (gap === undefined) return wayOf(node, upstream);
    await condemnData(node, upstream, gap.hasMore, (await withSession(server.dialect, upstream, credentials.superuser, readState)).applied);
  }
  await copyAnew(rejoin, { upstream: peerOf(upstream), way: 'clone' });
  await followUpstream(server, node, upstream, credentials);
  // Wait for the connection. Otherwise a repeated call would treat the node as a returning replica and not report the copy.
  await withSession(server.dialect, node, credentials.superuser, (session) => waitFor(
    async () => isFollowing(await readState(session), upstream) || undefined,
    { timeoutMs: DECISION_TIMEOUT_MS, signal: rejoin.signal, onTimeout: () => new ReplicaNotReady(node.name, `it is not streaming from ${upstream.name}.`) },
  ));
  return wayOf(node, upstream);
};

/** The I/O thread reads the setting when it starts. It is left running, because a failover skips a replica that has stopped following. */
export const setConfirming = (dialect: Dialect, node: EngineNode, confirms: boolean, credentials: EngineCredentials): Promise<void> =>
  withSession(dialect, node, credentials.superuser, async (session) => {
    if ((await roleOf(node))?.standby !== undefined) return;
    const setting = `@@global.rpl_semi_sync_${dialect.software === 'mysql' ? 'replica' : 'slave'}_enabled`;
    const [row] = await session.query(`SELECT ${setting} + 0 AS enabled`);
    if ((confirms && row?.['enabled'] === '1') || (await readState(session)).upstream === undefined) return;
    await session.query('STOP REPLICA IO_THREAD');
    await session.query(`SET ${setting} = ${Number(confirms)}`);
    // MariaDB discards the relay log when a thread starts while both are stopped.
    if ((await readState(session)).upstream?.applying === true) await session.query('START REPLICA IO_THREAD');
  });

/** Data that is marked already keeps its mark, which says where it was moved. */
export const condemnReplica = async (dialect: Dialect, node: EngineNode, primary: EngineNode, credentials: EngineCredentials): Promise<void> => {
  if (!(await node.machine.fileExists(LAYOUT.unfinished))) await condemnData(node, primary, true, (await withSession(dialect, primary, credentials.superuser, readState)).applied);
};

/** Finds errant transactions also on a replica that follows: the servers do not look for them. */
export const findDivergence = async (dialect: Dialect, node: EngineNode, primary: EngineNode, credentials: EngineCredentials): Promise<Divergence | undefined> => {
  const state = await withSession(dialect, node, credentials.superuser, readState);
  const gap = await gapOf(state, dialect, primary, credentials);
  if (gap !== undefined) return { problem: gap.problem, needsCopy: true };
  if (!state.readOnly) return { problem: 'it accepts writes', needsCopy: false };
  if (isFollowing(state, primary)) return undefined;
  // Only the number: the server's message may quote rows.
  const { applyError = 0, receiveError = 0 } = state.upstream ?? {};
  const error = applyError || receiveError;
  return { problem: `it is not replicating from ${primary.name}${error === 0 ? '' : ` (error ${error})`}`, needsCopy: applyError !== 0 };
};

/** Returns the saved result of the rejoin, so that a repeated call returns the same. */
const wayOf = async (node: EngineNode, upstream: EngineNode): Promise<RejoinResult> => {
  const rejoined = (await roleOf(node))?.rejoined;
  const { host, port } = peerOf(upstream);
  if (rejoined?.upstream.host !== host || rejoined.upstream.port !== port) return { way: 'as-is' };
  return { way: rejoined.way, ...(rejoined.kept ? { kept: rejoined.kept } : {}) };
};

/** Saves the role first, so that the node always restarts as a replica. Returns the reason if it cannot follow with its existing data. */
const goOn = async ({ server, node, upstream, credentials, signal }: Clone, role: Role): Promise<Gap | undefined> => {
  // Keep the record of a copy that an earlier call made.
  const rejoined: Rejoined = role.seed !== undefined && role.rejoined ? role.rejoined : { upstream: peerOf(upstream), way: 'as-is' };
  const replica: Role = { ...role, role: 'replica', rejoined };
  if (waitsForReplicas(role)) await server.halt(node);
  await server.saveRole(node, replica);
  await server.start(node, credentials);
  const gap = await withSession(server.dialect, node, credentials.superuser, async (session) => {
    await endOtherDrivers(session, credentials);
    await applyRole(session, replica);
    await endClients(session, credentials);
    await releaseAllReplicas(session);
    // A replica that starts goes on with its last upstream by itself.
    await session.query('STOP REPLICA');
    if (replica.seed === undefined) await session.dialect.standWhereItWrote(session);
    else await session.dialect.plant(session, replica.seed);
    const lack = await gapInClone(session, replica.seed);
    if (lack !== undefined) return lack;
    const { applied } = await readState(session);
    const goal = (await withSession(server.dialect, upstream, credentials.superuser, readState)).position;
    return (await pointTo(server, session, node, upstream, credentials)) ?? (await refusal(session, node, upstream, { applied, goal }, signal));
  });
  if (gap === undefined) await noteFollowing(server, node, upstream, replica);
  return gap;
};

/**
 * Waits until the upstream has sent a transaction or has none to send. The I/O thread reports that it is waiting for events before the
 * upstream has checked the position, so a rejection can still follow.
 */
const refusal = async (session: Session, node: EngineNode, upstream: EngineNode, before: { readonly applied: string; readonly goal: string }, signal: AbortSignal): Promise<Gap | undefined> => {
  const { dialect } = session;
  const hasNothingToGet = dialect.hasReached(before.applied, before.goal);
  const { gap } = await waitFor<{ gap?: Gap }>(
    async () => {
      const state = await readState(session);
      const { receiveError = 0, applyError = 0, problem = '', received = '', settled = false } = state.upstream ?? {};
      // An apply error means divergence, just as extra transactions do.
      if (dialect.fatalReadErrors.includes(receiveError) || applyError !== 0) return { gap: { problem, hasMore: true } };
      return isFollowing(state, upstream) && settled && (hasNothingToGet || !dialect.hasReached(before.applied, received)) ? {} : undefined;
    },
    { timeoutMs: DECISION_TIMEOUT_MS, signal, onTimeout: () => new ReplicaNotReady(node.name, `it is not streaming from ${upstream.name}.`) },
  );
  return gap;
};

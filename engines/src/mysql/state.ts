import { MachineUnreachable, PROBE_TIMEOUT_MS, type EngineCredentials, type EngineNode, type NodeHealth, type NodeProbe, type OwnHealth, type ReplicaView, type ServerAddress } from '@holdfast/domain';
import { KeptProbe, PROBE_CONNECT_MS, unreachable } from '../kit/kept-probe.js';
import { NodeNotAnswering } from '../kit/node-errors.js';
import type { Dialect, Upstream } from './dialect.js';
import { replicaNameOf, roleOf, SERVICE } from './layout.js';
import { bytesUpTo, LogMeter, type LogPlace } from './log-meter.js';
import { errorCode, type Row, type Session, withSession } from './session.js';

/** Where a server stands in replication. Columns: https://mariadb.com/kb/en/show-replica-status/, https://dev.mysql.com/doc/refman/9.7/en/show-replica-status.html */
export interface ReplicationState {
  readonly readOnly: boolean;
  /** In the dialect's GTID format. */
  readonly position: string;
  /** All transactions that it has, for `Dialect.hasReached`. */
  readonly applied: string;
  readonly upstream?: Upstream;
  /** In the upstream's log. The server id is 0 until the replica has connected. */
  readonly receivedUpTo?: LogPlace;
  readonly delaySeconds?: number;
  readonly serverVersion: string;
}

export const readState = async (session: Session): Promise<ReplicationState> => {
  const { dialect } = session;
  const [own] = await session.query(`SELECT @@global.read_only AS read_only, ${dialect.position} AS position, ${dialect.applied} AS applied, VERSION() AS version`);
  const [row] = await session.query('SHOW REPLICA STATUS');
  return {
    readOnly: own?.['read_only'] === '1',
    position: (own?.['position'] ?? '').replaceAll(/\s/g, ''),
    applied: own?.['applied'] ?? '',
    ...(row ? { upstream: dialect.upstreamIn(row), delaySeconds: Number(row['SQL_Delay']), receivedUpTo: placeIn(row, 'Source_Host' in row ? 'Source' : 'Master') } : {}),
    serverVersion: own?.['version'] ?? 'unknown',
  };
};

const placeIn = (row: Row, upstream: 'Master' | 'Source'): LogPlace =>
  ({ serverId: row[`${upstream}_Server_Id`] ?? '', file: row[`${upstream}_Log_File`] ?? '', offset: Number(row[`Read_${upstream}_Log_Pos`]) });

/** Compares transactions only if both replicas followed the same primary. Writes of a primary after its replacement are discarded. */
export const hasMore = async (dialect: Dialect, replica: EngineNode, other: EngineNode, credentials: EngineCredentials): Promise<boolean> => {
  const [ownPrimary = 0, theirPrimary = 0] = (await Promise.all([replica, other].map(roleOf))).map((role) => role?.promotedAt);
  if (ownPrimary !== theirPrimary) return ownPrimary > theirPrimary;
  const states = await Promise.all([replica, other].map((node) => withSession(dialect, node, credentials.superuser, readState)));
  const [own = '', theirs = ''] = states.map(({ applied, upstream }) => [applied, upstream?.received ?? ''].filter((set) => set !== '').join(','));
  return dialect.hasReached(own, theirs) && !dialect.hasReached(theirs, own);
};

/** Exact if the backlog is within one binary log of the upstream; otherwise estimated as the size of all relay logs. */
export const unappliedBytes = (row: Row, upstream: 'Master' | 'Source'): number => {
  const sameFile = row[`${upstream}_Log_File`] === row[`Relay_${upstream}_Log_File`];
  return Math.max(0, sameFile ? Number(row[`Read_${upstream}_Log_Pos`]) - Number(row[`Exec_${upstream}_Log_Pos`]) : Number(row['Relay_Log_Space']));
};

/** Uses SHOW PROCESSLIST, which works in every version and dialect regardless of instrumentation. */
export const listConnections = async (session: Session): Promise<readonly { id: number; user: string; command: string; state: string }[]> =>
  (await session.query('SHOW PROCESSLIST')).map((row) => ({ id: Number(row['Id']), user: row['User'] ?? '', command: row['Command'] ?? '', state: row['State'] ?? '' }));

/** Ends a connection; nothing to do when it ended by itself meanwhile. */
export const killConnection = async (session: Session, id: number): Promise<void> => {
  try {
    await session.query(`KILL CONNECTION ${id}`);
  } catch (error) {
    if (errorCode(error) !== 'ER_NO_SUCH_THREAD') throw error;
  }
};

/** From a server that was started before it had a port for the driver. */
const REFUSALS = { ER_CON_COUNT_ERROR: 'full' } as const;

/** Returns false if the machine is unreachable too. */
const isRunning = async (node: EngineNode): Promise<boolean> => {
  try {
    return (await node.machine.serviceStatus(SERVICE)).state === 'running';
  } catch (error) {
    if (error instanceof MachineUnreachable) return false;
    throw error;
  }
};

/** A probe runs each second for each node: it must not hang on one that is frozen. */
export const PROBE = { timeoutMs: 2_000 };

/**
 * Returns the state of the node and, for a primary, of its replicas. A fenced primary is reported as a replica without an upstream.
 * An unreachable node is not an error.
 */
export const health = async (dialect: Dialect, node: EngineNode, credentials: EngineCredentials, timeoutMs = PROBE.timeoutMs): Promise<NodeHealth> => {
  try {
    return await withSession(dialect, node, credentials.superuser, (session) => lookAt(session, node), { timeoutMs });
  } catch (error) {
    if (!(error instanceof NodeNotAnswering)) throw error;
    const seen = unreachable(error, REFUSALS);
    // A server that starts does not listen before it has recovered its data.
    return seen.because === 'down' && (await isRunning(node)) ? { ...seen, because: 'starting' } : seen;
  }
};

/** Timeouts of a probe with a persistent connection. */
export const PROBE_LIMITS = { timeoutMs: PROBE_TIMEOUT_MS, connectTimeoutMs: PROBE_CONNECT_MS };

export const probe = (dialect: Dialect, node: ServerAddress, superuser: EngineCredentials['superuser'], onBroken?: () => void): NodeProbe<OwnHealth> => {
  const meter = new LogMeter(dialect, node, superuser);
  const kept = new KeptProbe(
    (work, broken) => withSession(dialect, node, superuser, work, { ...PROBE_LIMITS, onBroken: broken }),
    (session: Session) => lookAtItself(session, meter),
    { server: node, onBroken, refusals: REFUSALS },
  );
  return { look: () => kept.look(), close: () => [kept, meter].forEach((part) => part.close()) };
};

const lookAt = async (session: Session, { members }: EngineNode): Promise<NodeHealth> => {
  const own = await lookAtItself(session);
  const replicas = own.role === 'replica' ? [] : await replicasOf(session);
  // The server does not say which replicas confirm. Those of a standby do not.
  const isMember = ({ name }: ReplicaView): boolean => members?.some((member) => member.name === name) ?? true;
  return { ...own, replicas: replicas.map((view) => ({ ...view, synchronous: view.synchronous && isMember(view) })) };
};

const lookAtItself = async (session: Session, meter?: LogMeter): Promise<Extract<OwnHealth, { reachable: true }>> => {
  const { readOnly, position, upstream, receivedUpTo, serverVersion } = await readState(session);
  const logBytes = readOnly ? bytesUpTo(receivedUpTo) : await meter?.writtenBytes();
  return {
    reachable: true,
    role: readOnly ? 'replica' : 'primary',
    position,
    streaming: readOnly && upstream?.receiving === true && upstream.applying,
    replayLagBytes: upstream?.unappliedBytes ?? 0,
    ...(logBytes !== undefined && { logBytes }),
    serverVersion,
  };
};

/** States of a sender that has sent all: https://mariadb.com/kb/en/binlog-dump-thread-states/, https://dev.mysql.com/doc/refman/9.7/en/source-thread-states.html */
const ALL_SENT = /has sent all binlog to (slave|replica)/;

/**
 * Identifies replicas by their accounts. A primary knows only whether it has sent everything, not what was applied. Lag is 0 in that case,
 * and otherwise at most the size of the newest binary log.
 */
const replicasOf = async (session: Session): Promise<ReplicaView[]> => {
  // The administrator may read the log too, as a migration out of this cluster does.
  const senders = (await listConnections(session)).filter(({ command, user }) => command.startsWith('Binlog Dump') && replicaNameOf(user) !== undefined);
  if (senders.length === 0) return [];
  const names = ['Binlog_snapshot_position', 'Rpl_semi_sync_master_status', 'Rpl_semi_sync_source_status'];
  const rows = await session.query('SHOW GLOBAL STATUS WHERE Variable_name IN (?)', [names]);
  const [committedBytes, ...sync] = names.map((name) => rows.find((row) => row['Variable_name'] === name)?.['Value']);
  // Only MariaDB has that position. SHOW BINARY LOGS hangs there while commits wait for a replica, and in both while they wait for room.
  const isAllSent = senders.every(({ state }) => ALL_SENT.test(state));
  const logBytes = isAllSent ? 0 : Number(committedBytes ?? (await session.query('SHOW BINARY LOGS')).at(-1)?.['File_size'] ?? 0);
  // The dump thread of a broken connection may linger beside the new one. A replica's newest thread is listed last.
  const newest = new Map(senders.map(({ user, state }) => [user, state]));
  return [...newest].map(([user, state]) => ({
    name: replicaNameOf(user) ?? user,
    streaming: true,
    ...(!ALL_SENT.test(state) && { catchingUp: true }),
    synchronous: sync.includes('ON'),
    replayLagBytes: ALL_SENT.test(state) ? 0 : logBytes,
  }));
};

// Changes how a standby's node applies its relay log, without losing that log: it may be the only copy of the source's last hours.
import type { EngineNode } from '@holdfast/domain';
import { readScript } from '@holdfast/infra/scripts';
import { LONGEST_MS } from '@holdfast/infra/waiting';
import { WrongNodeState } from '../../kit/node-errors.js';
import { countTransactions } from '../backups/archive.js';
import type { Session, Upstream } from '../dialect.js';
import { LAYOUT, roleOf } from '../layout.js';
import type { Server } from '../server.js';
import type { StandbyRole } from './delay.js';

const READ_LOG = readScript(import.meta.url, 'read-log.pl');
/** Stopping the applier waits for its transaction. */
export const SESSION_LIMITS = { timeoutMs: 120_000, connectTimeoutMs: 3_000 };

export interface Steering {
  readonly server: Server;
  readonly node: EngineNode;
  readonly session: Session;
  readonly signal?: AbortSignal;
}

export interface Applier extends Upstream {
  readonly position: string;
  readonly applied: string;
  readonly delaySeconds: number;
  /** It waits until its next transaction is due. */
  readonly isDelaying: boolean;
  readonly isIdle: boolean;
  /** It has received transactions that it has not applied. */
  readonly hasBacklog: boolean;
  /** Its I/O thread runs, connected or not. */
  readonly isConnecting: boolean;
  /** Its place is a file of the relay log, and not a GTID. It must receive nothing then. */
  readonly isByFile: boolean;
  readonly isFromArchive: boolean;
  /** It was told to stop before a certain transaction. */
  readonly hasStop: boolean;
  readonly file: string;
  readonly offset: number;
}

/** Undefined for a server without an upstream. */
export const readApplier = async (session: Session): Promise<Applier | undefined> => {
  const { dialect } = session;
  const [own] = await session.query(`SELECT ${dialect.position} AS position, ${dialect.applied} AS applied`);
  const [row] = await session.query('SHOW REPLICA STATUS');
  if (row === undefined) return undefined;
  const [upstream, applied] = [dialect.upstreamIn(row), own?.['applied'] ?? ''];
  const isByFile = row['Auto_Position'] === '0' || row['Using_Gtid'] === 'No';
  return {
    ...upstream,
    position: (own?.['position'] ?? '').replaceAll(/\s/g, ''),
    applied,
    delaySeconds: Number(row['SQL_Delay']),
    isDelaying: row['SQL_Remaining_Delay'] !== null,
    isIdle: /read all relay log/.test(row['Replica_SQL_Running_State'] ?? row['Slave_SQL_Running_State'] ?? ''),
    hasBacklog: !dialect.hasReached(applied, upstream.received),
    isConnecting: (row['Replica_IO_Running'] ?? row['Slave_IO_Running']) !== 'No',
    isByFile,
    isFromArchive: isByFile && (row['Source_Log_File'] ?? row['Master_Log_File']) === dialect.upstreamOptions.archiveFile,
    hasStop: ['SQL_BEFORE_GTIDS', 'Relay'].includes(row['Until_Condition'] ?? ''),
    file: row['Relay_Log_File'] ?? '',
    offset: Number(row['Relay_Log_Pos']),
  };
};

export const requireApplier = async (session: Session): Promise<Applier> => {
  const applier = await readApplier(session);
  if (applier === undefined) throw new WrongNodeState(session.nodeName, 'it does not replicate from any server. Repair the cluster first.');
  return applier;
};

/** Returns a test of whether a node has applied all that is in its relay log now. A restart discards that log, and leaves the applier stopped. */
export const endOfRelayLog = async ({ node, session }: Steering, { received, isFromArchive, applying }: Applier): Promise<(now: Applier) => boolean> => {
  const loaded = (isFromArchive && applying && (await roleOf(node))?.standby?.loaded) || 0;
  return ({ applied, position }) => session.dialect.hasReached(applied, received) && countTransactions(position) >= loaded;
};

export const noteStandby = async ({ server, node }: Pick<Steering, 'server' | 'node'>, change: StandbyRole): Promise<void> => {
  const role = await roleOf(node);
  if (role?.role !== 'replica') throw new WrongNodeState(node.name, 'it is not a replica.');
  const next = { ...role, standby: { ...role.standby, ...change } };
  if (JSON.stringify(next) !== JSON.stringify(role)) await server.saveRole(node, next);
};

/**
 * Stops the applier, and gives it this delay. MySQL keeps its relay log while one thread runs. Otherwise the servers keep it only if they
 * are told their place in it, and stop using GTIDs for that place.
 */
export const stopApplier = async (steering: Steering, delaySeconds: number): Promise<Applier> => {
  const { session } = steering;
  const { change, delay, byFile } = session.dialect.upstreamOptions;
  await noteStandby(steering, { isSteered: true });
  await session.query('STOP REPLICA SQL_THREAD');
  if (session.dialect.software === 'mysql' && (await requireApplier(session)).isConnecting) await session.query(`${change} ${delay}`, [delaySeconds]);
  else {
    await session.query('STOP REPLICA');
    const { file, offset } = await requireApplier(session);
    await session.query(`${change} ${delay}, ${byFile}`, [delaySeconds, file, offset]);
  }
  return requireApplier(session);
};

/** Lets the applier run with this delay. Unless the relay log must be kept, a node that cannot otherwise receive again discards it. */
export const runApplier = async (steering: Steering, delaySeconds: number, keepsLog: boolean): Promise<void> => {
  const { session, node } = steering;
  const { change, delay, byGtid } = session.dialect.upstreamOptions;
  const before = await requireApplier(session);
  const isSet = before.delaySeconds === delaySeconds && before.applying && !before.hasStop && (keepsLog || !before.isByFile);
  if (!isSet && (keepsLog || (session.dialect.software === 'mysql' && before.isConnecting))) {
    await stopApplier(steering, delaySeconds);
    await session.query('START REPLICA SQL_THREAD');
  } else if (!isSet) {
    await session.query('STOP REPLICA');
    await session.query(`${change} ${delay}, ${byGtid}`, [delaySeconds]);
    await session.query('START REPLICA');
  }
  if (!isSet) await syncDelay(node, session);
  if (!(await requireApplier(session)).isByFile) await noteStandby(steering, { isSteered: undefined });
};

/** MariaDB keeps its delay in a file that it does not sync. */
export const syncDelay = async ({ machine }: EngineNode, { dialect }: Session): Promise<void> => {
  const files = ['relay-log.info', 'master.info'].map((name) => `${LAYOUT.data}/${name}`);
  if (dialect.software === 'mariadb') await machine.run({ argv: ['sync', '-d', ...files], timeoutMs: SESSION_LIMITS.timeoutMs });
};

/** Returns the words that read-log.pl prints. */
export const readLog = async ({ node, signal }: Steering, stopAt: string | undefined, command: readonly string[], stdin = ''): Promise<string[]> => {
  const argv = ['perl', '-e', READ_LOG, LAYOUT.data, String(stopAt === undefined ? 0 : Date.parse(stopAt)), ...command] as const;
  const { stdout } = await node.machine.run({ argv, stdin, timeoutMs: LONGEST_MS, ...(signal && { signal }) });
  return stdout.split(' ').filter((word) => word !== '');
};

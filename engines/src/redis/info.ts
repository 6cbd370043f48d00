import { PROBE_TIMEOUT_MS, type EngineCredentials, type EngineNode, type NodeHealth, type NodeProbe, type OwnHealth, type ReplicaView, type ServerAddress, type EngineMonitor, type ServerActivity } from '@holdfast/domain';
import { KeptProbe, PROBE_CONNECT_MS, unreachable } from '../kit/kept-probe.js';
import { NodeNotAnswering } from '../kit/node-errors.js';
import { grantReplayRights } from './application-user.js';
import { SERVICE } from './layout.js';
import { FULL, type Session, withSession } from './session.js';
import { standbyNameIn } from './standby-login.js';
import { replicaNameOf } from './users.js';
import { readWeakAccounts } from './weak-accounts.js';

/** Parses the `name:value` lines of INFO. Of a repeated name the first value counts. */
export const parseInfo = (text: string): ReadonlyMap<string, string> => {
  const fields = new Map<string, string>();
  for (const line of text.split(/\r?\n/)) {
    const at = line.indexOf(':');
    if (at > 0 && !line.startsWith('#') && !fields.has(line.slice(0, at))) fields.set(line.slice(0, at), line.slice(at + 1));
  }
  return fields;
};

/** The address under which the relay of a migration appears as a replica. It is no node of the cluster. */
export const MIGRATION_HOST = 'holdfast-migration';

/** A connected replica in its upstream's list. */
export interface ConnectedReplica {
  readonly host: string;
  readonly port: number;
  readonly online: boolean;
  /** Confirmed by the replica, once a second. */
  readonly offset: number;
}

/** A server's replication state. Fields of INFO: https://valkey.io/commands/info/ */
export interface ReplicationState {
  readonly role: 'primary' | 'replica';
  /** Present on a cluster's primary that a migration keeps closed to writes. Its server runs as a replica. */
  readonly isMigrating?: true;
  /** Id of the replication history. `offset` is the number of its bytes that this server has applied. */
  readonly replid: string;
  readonly replid2: string;
  readonly offset: number;
  /** On a replica: bytes received, applied or not. */
  readonly receivedOffset: number;
  readonly upstream?: { readonly host: string; readonly port: number };
  /** Size of the replication backlog. A full copy resets it. */
  readonly historyBytes: number;
  readonly linkUp: boolean;
  /** On a replica: it has been connected to an upstream since the server started. If not, it has only what its files held. */
  readonly hasLinked: boolean;
  /** On a replica that has linked: when its connection ended, in seconds before `time`; 0 while it is up. */
  readonly linkDownSeconds: number;
  /** The server's clock, in seconds since 1970. */
  readonly time: number;
  readonly syncing: boolean;
  /** Bytes received of a running full copy. */
  readonly copiedBytes: number;
  readonly loadedBytes: number;
  readonly loading: boolean;
  readonly replicas: readonly ConnectedReplica[];
  readonly minReplicasToWrite: boolean;
  readonly serverVersion: string;
}

export const readState = async (session: Session): Promise<ReplicationState> => {
  // One command, so that all fields are of the same moment.
  const info = parseInfo(await session.text('INFO', 'default'));
  return stateIn(info);
};

export const stateIn = (info: ReadonlyMap<string, string>): ReplicationState => {
  const number = (name: string): number => Number(info.get(name) ?? 0);
  const replica = info.get('role') === 'slave';
  const host = info.get('master_host');
  return {
    role: replica ? 'replica' : 'primary',
    ...(info.get('replica_announced') === '0' ? { isMigrating: true } : {}),
    replid: info.get('master_replid') ?? '',
    replid2: info.get('master_replid2') ?? '',
    offset: number(replica ? 'slave_repl_offset' : 'master_repl_offset'),
    receivedOffset: replica ? Math.max(number('slave_read_repl_offset'), number('slave_repl_offset')) : number('master_repl_offset'),
    ...(replica && host !== undefined ? { upstream: { host, port: number('master_port') } } : {}),
    historyBytes: number('repl_backlog_histlen'),
    linkUp: info.get('master_link_status') === 'up',
    hasLinked: info.get('master_link_down_since_seconds') !== '-1',
    linkDownSeconds: number('master_link_down_since_seconds'),
    time: number('server_time_usec') / 1e6,
    syncing: info.get('master_sync_in_progress') === '1',
    copiedBytes: number('master_sync_read_bytes'),
    loadedBytes: number('loading_loaded_bytes'),
    loading: info.get('loading') === '1' || info.get('async_loading') === '1',
    replicas: [...info].filter(([name]) => /^slave\d+$/.test(name)).map(([, value]) => parseReplica(value)).filter((each) => each.host !== MIGRATION_HOST),
    minReplicasToWrite: info.has('min_slaves_good_slaves'),
    serverVersion: info.get('valkey_version') ?? info.get('redis_version') ?? 'unknown',
  };
};

/** `ip=127.0.0.3,port=6379,state=online,offset=42,lag=0` */
const parseReplica = (value: string): ConnectedReplica => {
  const fields = new Map(value.split(',').map((field): [string, string] => [field.split('=')[0] ?? '', field.slice(field.indexOf('=') + 1)]));
  return { host: fields.get('ip') ?? '', port: Number(fields.get('port') ?? 0), online: fields.get('state') === 'online', offset: Number(fields.get('offset') ?? 0) };
};

/** A position is the id of a history and an offset in it: `8371b4…:1042`. */
export const positionOf = ({ replid, offset }: Pick<ReplicationState, 'replid' | 'offset'>): string => `${replid}:${offset}`;

export const parsePosition = (position: string): { replid: string; offset: number } => {
  const match = /^([0-9a-f]{40}):(\d+)$/.exec(position);
  if (!match?.[1] || !match[2]) throw new Error(`${JSON.stringify(position)} is not a position in a replication history.`);
  return { replid: match[1], offset: Number(match[2]) };
};

/** Reports whether the position belongs to the server's history, or to the one that it continues. */
export const isOfHistory = (state: ReplicationState, position: string): boolean => [state.replid, state.replid2].includes(parsePosition(position).replid);

/** Reports whether the server has applied everything up to the position. */
export const hasReached = (state: ReplicationState, position: string): boolean => isOfHistory(state, position) && state.offset >= parsePosition(position).offset;

/** One line of CLIENT LIST: `id=3 addr=127.0.0.1:5000 … user=app …`; values hold no blanks. */
export const parseClients = (text: string): ReadonlyMap<string, string>[] =>
  text
    .split('\n')
    .filter((line) => line.trim() !== '')
    .map((line) => new Map(line.split(' ').map((field): [string, string] => [field.slice(0, field.indexOf('=')), field.slice(field.indexOf('=') + 1)])));

/** A probe runs each second for each node: it must not hang on one that is frozen. */
export const PROBE = { connectTimeoutMs: 2_000, commandTimeoutMs: 2_000 };

/** The node's own state and, on a primary, its replicas. A node that does not answer is a result, not an error. */
export const health = async (node: EngineNode, credentials: EngineCredentials, patienceMs?: number): Promise<NodeHealth> => {
  try {
    const limits = patienceMs === undefined ? PROBE : { connectTimeoutMs: patienceMs, commandTimeoutMs: patienceMs };
    return await withSession(node, credentials.superuser, (session) => lookAt(session, credentials), limits);
  } catch (error) {
    if (!(error instanceof NodeNotAnswering)) throw error;
    return unreachable(error, REFUSALS);
  }
};

/** Only a closed primary disables this setting, so that clients cannot read stale data. */
export const isClosed = async (session: Session): Promise<boolean> => ((await session.ask('CONFIG', 'GET', 'replica-serve-stale-data')) as string[])[1] === 'no';

const REFUSALS = { [FULL]: 'full' } as const;

/** Timeouts of one check by a probe with a persistent connection. */
export const PROBE_LIMITS = { connectTimeoutMs: PROBE_CONNECT_MS, commandTimeoutMs: PROBE_TIMEOUT_MS };

export const probe = (node: ServerAddress, superuser: EngineCredentials['superuser'], onBroken?: () => void): NodeProbe<OwnHealth> =>
  new KeptProbe(
    (work, broken) => withSession(node, superuser, work, { ...PROBE_LIMITS, onBroken: broken }),
    async (session: Session) => ownHealthIn(session, await readState(session)),
    { server: node, onBroken, refusals: REFUSALS },
  );

const lookAt = async (session: Session, credentials: EngineCredentials): Promise<NodeHealth> => {
  const state = await readState(session);
  return { ...(await ownHealthIn(session, state)), replicas: isReplicaInCluster(state) ? [] : await replicasOf(session, state, credentials) };
};

const isReplicaInCluster = ({ role, isMigrating }: ReplicationState): boolean => role === 'replica' && isMigrating !== true;

const ownHealthIn = async (session: Session, state: ReplicationState): Promise<Extract<OwnHealth, { reachable: true }>> => {
  const isReplica = isReplicaInCluster(state);
  return {
    reachable: true,
    role: isReplica ? 'replica' : 'primary',
    ...(isReplica && (await isClosed(session)) ? { isClosed: true } : {}),
    position: positionOf(state),
    streaming: isReplica && state.linkUp,
    replayLagBytes: Math.max(0, state.receivedOffset - state.offset),
    logBytes: state.receivedOffset,
    serverVersion: state.serverVersion,
  };
};

/**
 * INFO lists replicas by address, CLIENT LIST has the users that they logged in as, which hold their names. The address that a replica
 * connects from, set in its configuration, joins the two.
 */
const replicasOf = async (session: Session, state: ReplicationState, credentials: EngineCredentials): Promise<ReplicaView[]> => {
  if (state.replicas.length === 0) return [];
  const names = new Map<string, string>();
  for (const client of parseClients(await session.text('CLIENT', 'LIST', 'TYPE', 'replica'))) {
    const name = replicaNameOf(credentials, client.get('user') ?? '');
    if (name !== undefined) names.set((client.get('addr') ?? '').replace(/:\d+$/, ''), name);
  }
  return state.replicas.map((replica) => ({
    name: standbyNameIn(replica.host) ?? names.get(replica.host) ?? `${replica.host}:${replica.port}`,
    streaming: replica.online,
    // The server counts a standby too, but no operation may rely on one.
    synchronous: replica.online && state.minReplicasToWrite && standbyNameIn(replica.host) === undefined,
    replayLagBytes: Math.max(0, state.offset - replica.offset),
  }));
};

const activityOf = async (session: Session): Promise<ServerActivity> => {
  const info = parseInfo(await session.text('INFO', 'default'));
  const number = (name: string): number => Number(info.get(name));
  // The server compares this with maxmemory, and refuses writes long before its machine is short of memory. A server that evicts keys is meant to be full.
  const memory = { memoryUsedBytes: number('used_memory') - number('mem_not_counted_for_evict'), memoryTotalBytes: number('maxmemory') };
  return {
    ...{ connections: number('connected_clients'), connectionsMax: number('maxclients'), writes: number('rdb_changes_since_last_save'), appliedBytes: stateIn(info).offset },
    version: stateIn(info).serverVersion,
    ...(memory.memoryTotalBytes > 0 && info.get('maxmemory_policy') === 'noeviction' && { memory }),
  };
};

/** The monitor connects to every node soon after an upgrade, so it also protects those of earlier versions against a loss at their next start. */
export const REDIS_MONITOR: EngineMonitor = {
  service: SERVICE,
  weakAccounts: (node, superuser) => withSession(node, superuser, (session) => readWeakAccounts(session, superuser.user), PROBE),
  probe: (node, superuser) =>
    new KeptProbe((work) => withSession(node, superuser, (session) => grantReplayRights(session).then(() => work(session)), PROBE), activityOf),
};

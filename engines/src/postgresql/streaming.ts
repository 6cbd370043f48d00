import {
  PROBE_TIMEOUT_MS, type EngineCredentials, type EngineNode, type LocalTable, type NodeHealth, type NodeProbe, type OwnHealth,
  type ReplicatedEngine, type ReplicaView, type ServerAddress, type EngineMonitor, type ServerActivity,
} from '@holdfast/domain';
import { KeptProbe, PROBE_CONNECT_MS, unreachable } from '../kit/kept-probe.js';
import { NodeNotAnswering, WrongNodeState } from '../kit/node-errors.js';
import { waitFor } from '@holdfast/infra/waiting';
import { POSTGRESQL_LOAD, WAITS } from './administration/load.js';
import { stopAwaiting, synchronizesSlots } from './change-capture/awaited-replicas.js';
import { CAPTURE_ROLES } from './change-capture/consumers.js';
import { withKeptSession } from './kept-session.js';
import { slotNameOf, SERVICE } from './layout.js';
import { readLocales } from './locale.js';
import { lagBytes, parseLsn } from './log-position.js';
import { findRefusal, type Server } from './server.js';
import { pendingRestartSince } from './settings-pending.js';
import { CANNOT_CONNECT_NOW, errorCode, inEachDatabase, isConnectionProblem, oneRow, OWN_APPLICATION_NAME, SQLSTATE, TOO_MANY_CONNECTIONS, withSession, type Session } from './sql.js';
import { readWeakAccounts } from './weak-accounts.js';

/** A replica that can stream does so within a second; one that first replays much is waited for elsewhere. */
const STREAMING_TIMEOUT_MS = 10_000;

/** Waits until the replica streams or logs that it cannot. A timeout means that it is busy, and is not a refusal. */
export const waitForStreaming = async (server: Server, node: EngineNode, upstream: EngineNode, credentials: EngineCredentials, signal: AbortSignal): Promise<void> => {
  const deadline = performance.now() + STREAMING_TIMEOUT_MS;
  await waitFor(
    async () => {
      if (performance.now() > deadline || (await findRefusal(node)) !== undefined) return true;
      if (!(await server.isRunning(node))) return undefined;
      return (await isFed(node, upstream, credentials, 'true')) ? true : undefined;
    },
    { timeoutMs: 2 * STREAMING_TIMEOUT_MS, intervalMs: 20, signal, onTimeout: () => new Error(`Could not check whether ${node.name} is streaming.`) },
  );
};

/**
 * A replica pauses replay when its primary starts with a higher max_connections. It keeps receiving WAL, serves stale data, and needs a restart.
 */
const REPLAY_IS_PAUSED = `(case when pg_is_in_recovery() then pg_get_wal_replay_pause_state() = 'paused' else false end)`;

/** Whether the node is a replica that streams from this upstream at the moment, and replays. */
export const isFollowing = (node: EngineNode, upstream: EngineNode, credentials: EngineCredentials): Promise<boolean> =>
  isFed(node, upstream, credentials, `not ${REPLAY_IS_PAUSED}`);

/**
 * A receiver reports that it streams as soon as it is connected, also if it has diverged or its WAL is gone. Over a slow link that is most of the time.
 * So the upstream is asked: it never sends such a replica anything beyond its position.
 */
const isFed = async (node: EngineNode, upstream: EngineNode, { superuser }: EngineCredentials, condition: string): Promise<boolean> => {
  const receiving = `select pg_last_wal_replay_lsn()::text as replayed from pg_stat_wal_receiver
    where status = 'streaming' and sender_host = $1 and sender_port = $2 and pg_is_in_recovery() and ${condition}`;
  const sending = `select from pg_stat_replication where application_name = $1 and (sent_lsn > $2 or (sent_lsn = $2 and state = 'streaming'))`;
  try {
    const from = [upstream.machine.addresses.peers, upstream.port];
    const [receiver] = await withKeptSession(node, superuser, (session) => session.query<{ replayed: string }>(receiving, from));
    return receiver !== undefined && (await withKeptSession(upstream, superuser, (session) => session.query(sending, [node.name, receiver.replayed]))).length > 0;
  } catch (error) {
    if (isConnectionProblem(error)) return false;
    throw error;
  }
};

/** A slot is free a moment after its sender was told to end. */
const RELEASE_TIMEOUT_MS = 15_000;

type SlotRow = { readonly active_pid: number | null; readonly wal_status: string | null; readonly slot_type: string };

const findSlot = async (session: Session, slot: string): Promise<SlotRow | undefined> =>
  (await session.query<SlotRow>('select active_pid, wal_status, slot_type from pg_replication_slots where slot_name = $1', [slot]))[0];

/** Creates a physical slot that reserves WAL immediately. Recreates a slot whose WAL is lost, which would reject the replica forever. */
export const reserveReplica = (upstream: EngineNode, replicaName: string, credentials: EngineCredentials): Promise<void> =>
  withKeptSession(upstream, credentials.superuser, (session) => reserveIn(upstream, session, replicaName));

export const reserveIn = async (upstream: EngineNode, session: Session, replicaName: string): Promise<void> => {
  const slot = slotNameOf(replicaName);
  const found = await findSlot(session, slot);
  if (found?.slot_type === 'logical') {
    const remedy = 'Drop that slot, or cancel the operation and add a node again.';
    throw new WrongNodeState(upstream.name, `${replicaName} needs the slot name ${slot}, which a logical slot has. ${remedy}`);
  }
  if (found && found.wal_status !== 'lost') return;
  if (found) await dropSlot(upstream, session, slot);
  try {
    await session.query('select pg_create_physical_replication_slot($1, true)', [slot]);
  } catch (error) {
    if (errorCode(error) !== SQLSTATE.duplicateObject) throw error;
  }
};

/** Returns the slot once it is inactive. Terminates any connection left by an interrupted copy. */
export const claimSlot = async (upstream: EngineNode, replicaName: string, credentials: EngineCredentials): Promise<string> => {
  const slot = slotNameOf(replicaName);
  await reserveReplica(upstream, replicaName, credentials);
  await withKeptSession(upstream, credentials.superuser, (session) =>
    waitFor(
      async () => {
        const found = await findSlot(session, slot);
        if (found?.active_pid == null) return true;
        await session.query('select pg_terminate_backend($1)', [found.active_pid]);
        return undefined;
      },
      { timeoutMs: RELEASE_TIMEOUT_MS, onTimeout: () => staysInUse(upstream, slot) },
    ),
  );
  return slot;
};

const staysInUse = (upstream: EngineNode, slot: string): Error => new WrongNodeState(upstream.name, `its replication slot ${slot} is still active.`);

/** Removes the slot; a replica that still uses it is disconnected first. Nothing to do when there is none. */
export const releaseReplica = async (upstream: EngineNode, replicaName: string, credentials: EngineCredentials): Promise<void> => {
  await withSession(upstream, credentials.superuser, async (session) => {
    if (synchronizesSlots(upstream)) await stopAwaiting(session, slotNameOf(replicaName));
    // A consumer's slot may have the same name.
    if ((await findSlot(session, slotNameOf(replicaName)))?.slot_type === 'logical') return;
    await dropSlot(upstream, session, slotNameOf(replicaName));
  });
};

const IDLE_SLOTS = `pg_replication_slots where slot_type = 'physical' and not active`;

/** Disconnects nobody: a slot that has become active since it was listed stays. */
export const releaseIdle: NonNullable<ReplicatedEngine['releaseIdle']> = (upstream, names, credentials, mayRelease) =>
  withSession(upstream, credentials.superuser, async (session) => {
    for (const { slot } of await session.query<{ slot: string }>(`select slot_name as slot from ${IDLE_SLOTS}`)) {
      const name = names.find((each) => slotNameOf(each) === slot);
      if (name === undefined || !(await mayRelease(name))) continue;
      if (synchronizesSlots(upstream)) await stopAwaiting(session, slot);
      await session.query(`select pg_drop_replication_slot(slot_name) from ${IDLE_SLOTS} and slot_name = $1`, [slot]);
    }
  });

export const dropSlot = async (upstream: EngineNode, session: Session, slot: string): Promise<void> => {
  await waitFor(
    async () => {
      const found = await findSlot(session, slot);
      if (!found) return true;
      if (found.active_pid !== null) await session.query('select pg_terminate_backend($1)', [found.active_pid]);
      try {
        await session.query('select pg_drop_replication_slot($1)', [slot]);
        return true;
      } catch (error) {
        // Still in use, or the replica was faster and is connected again; or gone already.
        if (errorCode(error) !== SQLSTATE.objectInUse && errorCode(error) !== SQLSTATE.undefinedObject) throw error;
        return undefined;
      }
    },
    { timeoutMs: RELEASE_TIMEOUT_MS, onTimeout: () => staysInUse(upstream, slot) },
  );
};

/** A probe runs each second for each node: it must not hang on one that is frozen. */
const PROBE = { connectTimeoutMs: 2_000, queryTimeoutMs: 2_000 };

interface OwnState extends Record<string, unknown> {
  readonly replica: boolean;
  readonly position: string;
  readonly received: string | null;
  readonly streaming: boolean;
  readonly version: string;
  readonly loaded: string;
}

const OWN_STATE = `
  select replica,
         (case when replica then coalesce(pg_last_wal_replay_lsn(), '0/0') else pg_current_wal_lsn() end)::text as position,
         (case when replica then pg_last_wal_receive_lsn() end)::text as received,
         exists (select from pg_stat_wal_receiver where status = 'streaming') and not ${REPLAY_IS_PAUSED} as streaming,
         current_setting('server_version') as version, pg_conf_load_time()::text as loaded
  from (select pg_is_in_recovery() as replica) as self`;

/** Only a server that runs gives these answers. */
const REFUSALS = { [CANNOT_CONNECT_NOW]: 'starting', [TOO_MANY_CONNECTIONS]: 'full' } as const;

/** Returns the state of the node and, for a primary, of its replicas. An unreachable node is not an error. */
export const health = async (node: EngineNode, credentials: EngineCredentials, patienceMs?: number): Promise<NodeHealth> => {
  try {
    const limits = patienceMs === undefined ? PROBE : { connectTimeoutMs: patienceMs, queryTimeoutMs: patienceMs };
    return await withKeptSession(node, credentials.superuser, lookAt, limits);
  } catch (error) {
    if (!(error instanceof NodeNotAnswering)) throw error;
    return unreachable(error, REFUSALS);
  }
};

export const probe = (node: ServerAddress, superuser: EngineCredentials['superuser'], onBroken?: () => void): NodeProbe<OwnHealth> =>
  new KeptProbe(
    (work, broken) => withSession(node, superuser, work, { connectTimeoutMs: PROBE_CONNECT_MS, queryTimeoutMs: PROBE_TIMEOUT_MS, onBroken: broken }),
    lookAtItself,
    { server: node, onBroken, refusals: REFUSALS },
  );

const lookAt = async (session: Session): Promise<NodeHealth> => {
  const own = await lookAtItself(session, false);
  return { ...own, replicas: own.role === 'replica' ? [] : await replicasOf(session, own.position) };
};

const lookAtItself = async (session: Session, isProbe = true): Promise<Extract<OwnHealth, { reachable: true }>> => {
  const own = await oneRow<OwnState>(session, OWN_STATE);
  return {
    reachable: true,
    role: own.replica ? 'replica' : 'primary',
    position: own.position,
    streaming: own.streaming,
    replayLagBytes: own.received === null ? 0 : lagBytes(own.received, own.position),
    logBytes: Math.max(...[own.position, own.received ?? '0/0'].map((position) => Number(parseLsn(position)))),
    serverVersion: own.version,
    ...(isProbe ? await pendingRestartSince(session, own.loaded) : {}),
  };
};

/** Copies, log archivers, consumers, the source of a migration and the control plane itself may show up among the senders too, and are no replicas. */
const replicasOf = async (session: Session, position: string): Promise<ReplicaView[]> => {
  const rows = await session.query<{ name: string; state: string; sync_state: string; replayed: string | null }>(
    `select application_name as name, state, sync_state, replay_lsn::text as replayed
     from pg_stat_replication where application_name !~ '^pg_(basebackup|receivewal)' and application_name <> $1 and usename !~ '^holdfast_reverse_'
       and usename not in ${CAPTURE_ROLES}
     order by application_name, pid`,
    [OWN_APPLICATION_NAME],
  );
  return rows.map((row) => ({
    name: row.name,
    streaming: row.state === 'streaming',
    synchronous: row.sync_state === 'quorum' || row.sync_state === 'sync',
    replayLagBytes: lagBytes(position, row.replayed ?? '0/0'),
  }));
};

const LOCAL_TABLES_MAX = 20;

/** Unlogged tables that hold rows: replicas have them as empty files. Each database lists only its own. */
export const tablesLostBySwitchover = async (primary: EngineNode, credentials: EngineCredentials): Promise<readonly LocalTable[]> => {
  const found: LocalTable[] = [];
  await inEachDatabase(primary, credentials.superuser, async (session) => {
    const rows = await session.query<{ name: string; bytes: string }>(
      `select current_database() || '.' || nspname || '.' || relname as name, pg_table_size(pg_class.oid)::text as bytes
       from pg_class join pg_namespace on pg_namespace.oid = relnamespace
       where relpersistence = 'u' and relkind = 'r' and pg_relation_size(pg_class.oid) > 0
       order by pg_table_size(pg_class.oid) desc limit ${LOCAL_TABLES_MAX}`,
    );
    found.push(...rows.map(({ name, bytes }) => ({ name, bytes: Number(bytes) })));
  });
  return found.sort((a, b) => b.bytes - a.bytes).slice(0, LOCAL_TABLES_MAX);
};

/** Each transaction that writes takes a transaction id, and replicas see the ids of their primary. Applications are refused when only reserved connections are left. */
const ACTIVITY = `
  select (select count(*) from pg_stat_activity where backend_type = 'client backend')::float8 as connections,
         current_setting('max_connections')::float8 - current_setting('superuser_reserved_connections')::float8
           - coalesce(current_setting('reserved_connections', true)::float8, 0) as "connectionsMax",
         pg_snapshot_xmax(pg_current_snapshot())::text::float8 as writes, current_setting('server_version') as version, ${WAITS} as waits,
         ((case when pg_is_in_recovery() then coalesce(pg_last_wal_replay_lsn(), '0/0') else pg_current_wal_flush_lsn() end) - '0/0')::float8 as "appliedBytes"`;

export const POSTGRESQL_MONITOR: EngineMonitor = {
  service: SERVICE,
  load: POSTGRESQL_LOAD,
  weakAccounts: (node, superuser) => withSession(node, superuser, readWeakAccounts, PROBE),
  locales: (node, superuser) => withSession(node, superuser, readLocales, PROBE),
  probe: (node, superuser) => new KeptProbe((work) => withSession(node, superuser, work, PROBE), (session: Session) => oneRow<ServerActivity & Record<string, unknown>>(session, ACTIVITY)),
};

import { CommandFailed, type EngineCredentials, type EngineNode, type LogPosition, type ServerAddress } from '@holdfast/domain';
import { ServerNotProven } from '../kit/connection-checks.js';
import { PromotionTimedOut, ReplicaNotReady, StopTimedOut, WrongNodeState } from '../kit/node-errors.js';
import { awaitReservedReplicas, synchronizesSlots } from './change-capture/awaited-replicas.js';
import { CAPTURE_ROLES } from './change-capture/consumers.js';
import { hasRecord, updateRecord } from './change-capture/slot-record.js';
import { withKeptSession } from './kept-session.js';
import { LAYOUT } from './layout.js';
import { compareLsn, historyFileOf, isAhead, isCleanlyStopped, parseLsn, parseTimelineHistory, type ReceivedLog, restPosition, segmentSuffix } from './log-position.js';
import { isInRecovery, type Server, TOOL_TIMEOUT_MS } from './server.js';
import { errorCode, isConnectionProblem, oneRow, type Session, withSession } from './sql.js';
import { alignPassfile } from './passfile.js';
import { stopSummarizer } from './settings.js';
import { allEnded, waitFor } from '@holdfast/infra/waiting';

/** Replay is considered finished when its position has not changed for this long. */
const RESTING_MS = 2_000;
const REST_TIMEOUT_MS = 60_000;
const CHECKPOINT_TIMEOUT_MS = 4 * 60_000;
/** How long a replica may take to replay before a switchover. Sessions that block replay are terminated. */
const REPLAY_TIMEOUT_MS = 60_000;
/** A replica that streams confirms what was just written within milliseconds. */
const CONFIRM_TIMEOUT_MS = 1_000;
/** PostgreSQL itself kills what is left 5 s after an immediate shutdown (SIGKILL_CHILDREN_AFTER_SECS in postmaster.c). */
const IMMEDIATE_STOP_TIMEOUT_MS = 8_000;
const PROMOTE_TIMEOUT_MS = 60_000;

/**
 * Runs checkpoints on both nodes, to shorten the shutdown and the promotion. Then waits until the candidate has replayed the WAL and every replica has
 * confirmed it: a fast shutdown waits for all connected replicas, up to wal_sender_timeout. Terminates the WAL sender of an unresponsive replica,
 * and fails if that replica is the candidate.
 */
export const prepareSwitchover = async (primary: EngineNode, candidate: EngineNode, credentials: EngineCredentials, others: readonly ServerAddress[]): Promise<void> => {
  const patient = { queryTimeoutMs: CHECKPOINT_TIMEOUT_MS };
  await withSession(
    primary,
    credentials.superuser,
    async (session) => {
      await requireCandidate(session, primary, candidate);
      await withKeptSession(candidate, credentials.superuser, (other) => stopSummarizer(candidate, other));
      const restartpoint = (): Promise<unknown> => withKeptSession(candidate, credentials.superuser, (other) => other.query('checkpoint'), patient);
      const before = await logFileOf(session);
      await Promise.all([session.query('checkpoint'), restartpoint()]);
      const isFilled = await fillLogFile(session, before);
      // In the last quarter of a log file, a checkpoint creates the next file, and so does a restartpoint. Otherwise the stop would have to.
      if (isFilled) await session.query('checkpoint');
      const { position } = await oneRow<{ position: string }>(session, 'select pg_current_wal_flush_lsn()::text as position');
      await waitForReplay(candidate, credentials, { goal: position, isReached: (at) => compareLsn(at, position) >= 0, timeoutMs: REPLAY_TIMEOUT_MS });
      if (isFilled) await Promise.all([restartpoint(), ...others.map((other) => tryRestartpoint(other, credentials))]);
      await endSilentSenders(session, position, candidate);
      await requireCandidate(session, primary, candidate);
    },
    patient,
  );
};

/** The restartpoint only saves time, so a slow or unreachable replica is skipped. */
const tryRestartpoint = async (replica: ServerAddress, { superuser }: EngineCredentials): Promise<void> => {
  try {
    await withSession(replica, superuser, (session) => session.query('checkpoint'), { connectTimeoutMs: CONFIRM_TIMEOUT_MS, queryTimeoutMs: CONFIRM_TIMEOUT_MS });
  } catch (error) {
    // Server errors are ignored too: the check on the primary finds replicas that would delay the shutdown.
    if (!isConnectionProblem(error) && !(error instanceof ServerNotProven) && errorCode(error) === '') throw error;
  }
};

/** Small enough that commits of clients hardly wait behind it. */
const FILLER_BYTES = 1024 * 1024;
/** Room is left for what clients write in this time, and for the pages that are logged whole after a checkpoint. */
const UNTIL_STOP_MS = 2_000;
const ROOM_BYTES_MIN = 512 * 1024;

interface LogFile {
  readonly position: bigint;
  /** The end of the current WAL segment. */
  readonly end: bigint;
  readonly atMs: number;
}

const logFileOf = async (session: Session): Promise<LogFile> => {
  const row = await oneRow<{ lsn: string; size: string }>(session, `select pg_current_wal_insert_lsn()::text as lsn, pg_size_bytes(current_setting('wal_segment_size'))::text as size`);
  const [position, size] = [parseLsn(row.lsn), BigInt(row.size)];
  return { position, end: position - (position % size) + size, atMs: performance.now() };
};

/**
 * With archive_mode, a server that stops fills the rest of its log file with zeros, and waits until every replica has written them: up to 16 MB each,
 * while nobody can commit. This writes most of those bytes beforehand, as messages that are rolled back, so no subscriber sees them. It gives up when a
 * replica does not keep pace. Reports whether it has filled the file.
 *
 * @param before an earlier reading, from which the clients' rate of writing is estimated
 */
const fillLogFile = async (session: Session, before: LogFile): Promise<boolean> => {
  const { position, end, atMs } = await logFileOf(session);
  const roomBytes = ROOM_BYTES_MIN + (Number(position - before.position) / (atMs - before.atMs)) * UNTIL_STOP_MS;
  for (let at = position; ; at = (await logFileOf(session)).position) {
    const bytes = Math.min(FILLER_BYTES, Math.floor(Number(end - at) - roomBytes));
    if (bytes <= 0) return at !== position;
    // The commit flushes the message, which lets it be sent.
    await session.query(`begin; set local synchronous_commit = local; savepoint filler; select pg_logical_emit_message(true, 'holdfast', repeat(' ', ${bytes})); rollback to filler; commit`);
    const { flushed } = await oneRow<{ flushed: string }>(session, 'select pg_current_wal_flush_lsn()::text as flushed');
    if ((await sendersBehind(session, flushed)).length > 0) return false;
  }
};

const requireCandidate = async (session: Session, primary: EngineNode, candidate: EngineNode): Promise<void> => {
  if (await isInRecovery(session)) throw new WrongNodeState(primary.name, 'it is not the primary.');
  const found = await session.query(`select 1 as found from pg_stat_replication where application_name = $1 and state = 'streaming'`, [candidate.name]);
  if (found.length === 0) throw new ReplicaNotReady(candidate.name, `it is not streaming from ${primary.name}.`);
};

/** Fails if a replica is merely far behind: it reconnects at once and would still delay the shutdown. */
const endSilentSenders = async (session: Session, position: LogPosition, candidate: EngineNode): Promise<void> => {
  const silent = await sendersBehind(session, position);
  if (silent.some((sender) => sender.name === candidate.name)) {
    throw new ReplicaNotReady(candidate.name, `it did not acknowledge ${position} within ${CONFIRM_TIMEOUT_MS} ms.`);
  }
  for (const { pid } of silent) await session.query('select pg_terminate_backend($1)', [pid]);
  const [behind] = silent.length === 0 ? [] : await sendersBehind(session, position);
  if (behind) throw new ReplicaNotReady(behind.name, "it is too far behind: the primary's shutdown would wait for it.");
};

type Sender = { readonly pid: number; readonly name: string };

/** Returns the WAL senders whose replica has not flushed the position in time. Returns early when all have. Consumers are disconnected before the stop. */
const sendersBehind = async (session: Session, position: LogPosition): Promise<Sender[]> => {
  const deadline = performance.now() + CONFIRM_TIMEOUT_MS;
  return waitFor(
    async () => {
      const late = await session.query<Sender>(
        `select pid, application_name as name
         from pg_stat_replication
         where state in ('streaming', 'catchup') and coalesce(flush_lsn, '0/0') < $1::pg_lsn and usename not in ${CAPTURE_ROLES}`,
        [position],
      );
      return late.length === 0 || performance.now() > deadline ? late : undefined;
    },
    { timeoutMs: CHECKPOINT_TIMEOUT_MS, onTimeout: () => new Error('Unreachable: the check itself ends at the deadline.') },
  );
};

/**
 * Fast shutdown: clients are disconnected, a checkpoint is written, and every connected replica gets all of the log.
 *
 * A fast shutdown cannot be taken back: from its signal on the server refuses new clients. When it takes longer than allowed, the
 * way to a serving primary is therefore to end it at once (immediate shutdown) and start it again. Nothing is lost by that:
 * what was acknowledged is in the log, the checkpoint of `prepareSwitchover` keeps the recovery short, and no other node was
 * promoted.
 */
export const stopCleanly = async (server: Server, node: EngineNode, timeoutMs: number): Promise<LogPosition> => {
  if (!(await server.isRunning(node))) {
    await server.stop(node, { timeoutMs, killAfterTimeout: true });
    const control = await server.controlData(node);
    if (isCleanlyStopped(control)) return restPosition(control);
    // It crashed, or an earlier call was killed between ending it and starting it again.
    await serveAgain(server, node);
  }
  try {
    await server.stop(node, { timeoutMs, killAfterTimeout: false, signal: 'SIGINT' });
  } catch (error) {
    if (!(error instanceof CommandFailed)) throw error;
    const logTail = await server.logTail(node);
    await server.stop(node, { timeoutMs: IMMEDIATE_STOP_TIMEOUT_MS, killAfterTimeout: true, signal: 'SIGQUIT' });
    await serveAgain(server, node);
    throw new StopTimedOut(node.name, `it did not stop within ${timeoutMs} ms; it was restarted and is serving again.`, logTail);
  }
  return positionAtRest(server, node);
};

/** Starts the server and waits for it without logging in: the caller has no credentials. */
const serveAgain = async (server: Server, node: EngineNode): Promise<void> => {
  await server.ensureRunning(node);
  await server.waitUntilAcceptingByTool(node);
};

/**
 * The position a stopped node's files end at.
 *
 * @throws WrongNodeState while the server runs, and after a crash: then the files do not say how far its log goes.
 */
export const positionAtRest = async (server: Server, node: EngineNode): Promise<LogPosition> => {
  const [isRunning, control] = await Promise.all([server.isRunning(node), server.controlData(node)]);
  if (isRunning) throw new WrongNodeState(node.name, 'it is still running, so it has no final WAL position.');
  if (!isCleanlyStopped(control)) {
    throw new WrongNodeState(node.name, `it was not shut down cleanly: "${control.state}".`, await server.logTail(node));
  }
  return restPosition(control);
};

export const connectAhead = async (node: EngineNode, { superuser }: EngineCredentials): Promise<void> => {
  await withKeptSession(node, superuser, isInRecovery);
};

/**
 * Waits until the replica has replayed the record that starts at `position` (a shutdown checkpoint). Replay ends at the end of a
 * record, so *beyond* the start means that the whole record is there; only what was received and written is ever replayed.
 */
export const waitForPosition = (node: EngineNode, position: LogPosition, credentials: EngineCredentials, timeoutMs: number): Promise<void> =>
  waitForReplay(node, credentials, { goal: `past ${position}`, isReached: (at) => compareLsn(at, position) > 0, timeoutMs });

interface ReplayGoal {
  readonly goal: string;
  readonly isReached: (replayed: LogPosition) => boolean;
  readonly timeoutMs: number;
}

const waitForReplay = async (node: EngineNode, credentials: EngineCredentials, { goal, isReached, timeoutMs }: ReplayGoal): Promise<void> => {
  let replayed = 'nothing';
  await withKeptSession(node, credentials.superuser, async (session) => {
    const endReaders = readersEnder(session);
    await waitFor(
      async () => {
        const row = await oneRow<{ at: string | null }>(
          session,
          'select (case when pg_is_in_recovery() then pg_last_wal_replay_lsn() else pg_current_wal_lsn() end)::text as at',
        );
        replayed = row.at ?? replayed;
        if (row.at !== null && isReached(row.at)) return true;
        await endReaders();
        return undefined;
      },
      {
        timeoutMs,
        onTimeout: () => new ReplicaNotReady(node.name, `it has replayed ${replayed}, not ${goal}, in ${timeoutMs} ms.`),
      },
    );
  });
};

/**
 * Replay waits for conflicting queries for up to `max_standby_streaming_delay`, possibly forever, and ignores a new value while it waits.
 * The server does not report which sessions conflict, so all sessions with an open transaction are terminated.
 */
const endReadersInTheWay = async (session: Session): Promise<void> => {
  await session.query(
    `select pg_terminate_backend(pid) from pg_stat_activity
     where backend_type = 'client backend' and xact_start is not null and pid <> pg_backend_pid()
       and exists (select from pg_stat_activity
                   where backend_type = 'startup' and (wait_event like 'RecoveryConflict%' or wait_event_type in ('Lock', 'BufferPin', 'Buffer')))`,
  );
};

/** Most waits are over sooner, and the statement takes processor time from the server that is waited for. */
const END_READERS_INTERVAL_MS = 100;

/** Returns a function for a polling loop, which calls `endReadersInTheWay` at intervals. */
const readersEnder = (session: Session): (() => Promise<void>) => {
  let lastAt = performance.now();
  return async () => {
    if (performance.now() - lastAt < END_READERS_INTERVAL_MS) return;
    await endReadersInTheWay(session);
    lastAt = performance.now();
  };
};

export const hasMore = async (replica: EngineNode, other: EngineNode, credentials: EngineCredentials): Promise<boolean> => {
  const read = (node: EngineNode): Promise<ReceivedLog> => withKeptSession(node, credentials.superuser, (session) => readReceivedLog(node, session));
  const [own, theirs] = await Promise.all([read(replica), read(other)]);
  return isAhead(own, theirs);
};

/** Once streaming has stopped, no function returns the timeline of the received WAL. It is taken from the name of the last segment. */
const readReceivedLog = async (node: EngineNode, session: Session): Promise<ReceivedLog> => {
  const position = await endOfLog(node, session);
  const { bytes: segmentBytes } = await oneRow<{ bytes: string }>(session, `select pg_size_bytes(current_setting('wal_segment_size'))::text as bytes`);
  const { file } = await oneRow<{ file: string }>(session, 'select name as file from pg_ls_waldir() where length(name) = 24 and substr(name, 9) = $1 order by name desc limit 1', [
    segmentSuffix(parseLsn(position) - 1n, BigInt(segmentBytes)),
  ]);
  const timeline = Number.parseInt(file.slice(0, 8), 16);
  if (timeline === 1) return { position, timeline, history: [], timelineKnownSince: 0 };
  const { text, since } = await oneRow<{ text: string; since: string }>(
    session,
    `select pg_read_file('pg_wal/' || name) as text, extract(epoch from modification)::text as since from pg_ls_waldir() where name = $1`,
    [historyFileOf(timeline)],
  );
  return { position, timeline, history: parseTimelineHistory(text), timelineKnownSince: Number(since) };
};

/** A replica restarted after losing its primary does not know its receive position, so this waits until replay stops advancing. */
const endOfLog = (node: EngineNode, session: Session): Promise<LogPosition> => {
  let [before, restingSince] = ['', performance.now()];
  return waitFor(
    async () => {
      const { received, replayed } = await oneRow<{ received: string | null; replayed: string | null }>(
        session,
        'select pg_last_wal_receive_lsn()::text as received, pg_last_wal_replay_lsn()::text as replayed',
      );
      const replay = replayed ?? '0/0';
      if (received !== null) return compareLsn(received, replay) > 0 ? received : replay;
      if (replay !== before) [before, restingSince] = [replay, performance.now()];
      return performance.now() - restingSince >= RESTING_MS ? replay : undefined;
    },
    { timeoutMs: REST_TIMEOUT_MS, onTimeout: () => new ReplicaNotReady(node.name, 'it is still replaying its own WAL, so its final position is unknown.') },
  );
};

/** Promotes the node and returns when it accepts writes. Polls instead of letting pg_promote wait, which checks only every 100 ms. */
export const promote = async (server: Server, node: EngineNode, credentials: EngineCredentials): Promise<void> => {
  const tooLate = async (): Promise<Error> =>
    new PromotionTimedOut(node.name, `it is still in recovery ${PROMOTE_TIMEOUT_MS} ms after the promotion request.`, await server.logTail(node));
  await waitFor(
    async () => {
      try {
        return await withKeptSession(node, credentials.superuser, (session) => promoteBySession(node, session, tooLate));
      } catch (error) {
        if (!isConnectionProblem(error) || !(await server.isRunning(node))) throw error;
        return undefined;
      }
    },
    { timeoutMs: PROMOTE_TIMEOUT_MS, intervalMs: 50, onTimeout: tooLate },
  );
  // For its archiver.
  await alignPassfile(node, node, credentials);
};

const promoteBySession = async (node: EngineNode, session: Session, onTimeout: () => Promise<Error>): Promise<true> => {
  await stopSummarizer(node, session);
  if (synchronizesSlots(node)) await awaitReservedReplicas(node, session);
  await session.query('select pg_promote(false) where pg_is_in_recovery()');
  const endReaders = readersEnder(session);
  await waitFor(
    async () => {
      if (!(await isInRecovery(session))) return true;
      // The promotion waits for this worker, which may be waiting for a frozen primary.
      if (synchronizesSlots(node)) await session.query(`select pg_terminate_backend(pid) from pg_stat_activity where backend_type = 'slotsync worker'`);
      await endReaders();
      return undefined;
    },
    { timeoutMs: PROMOTE_TIMEOUT_MS, onTimeout },
  );
  await allEnded<unknown>([
    // Test with a real write. It must not wait for replicas, which are repointed only after the promotion.
    session.query('begin read write; set local synchronous_commit = local; select pg_current_xact_id(); commit'),
    // Neither needs room on the disk.
    node.machine.run({ argv: ['sh', '-c', `: > ${LAYOUT.standbyConfig} && rm -f ${LAYOUT.rejoined}`], timeoutMs: TOOL_TIMEOUT_MS, isShort: true }),
  ]);
  if (node.capturesChanges === true && (await hasRecord(session))) await updateRecord(session);
  await session.query('select pg_reload_conf()');
  return true;
};

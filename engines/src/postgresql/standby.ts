// The nodes of a standby cluster. Their delay and recovery target are in the file that names their upstream, so a new upstream ends both.
import { PROBE_TIMEOUT_MS, type EngineCredentials, type EngineNode, type Following, type SourceLink, type StandbyDriver } from '@holdfast/domain';
import { waitFor } from '@holdfast/infra/waiting';
import { KeptProbe, PROBE_CONNECT_MS } from '../kit/kept-probe.js';
import { ReplicaNotReady } from '../kit/node-errors.js';
import { renderReplay } from './configuration.js';
import { withKeptSession } from './kept-session.js';
import { LAYOUT, SERVICE } from './layout.js';
import { compareLsn } from './log-position.js';
import { refusalIn, type Server } from './server.js';
import { FEEDBACK, isLate, reloadAndWait } from './settings.js';
import { oneRow, withSession, type Session } from './sql.js';
import { replayArchive } from './standby-archive.js';
import { followUpstream } from './start.js';
import { isFollowing } from './streaming.js';

const CONNECT_MS = 20_000;
const STOP_TIMEOUT_MS = 120_000;
/** Replay has run out of WAL when it has not moved for this long. */
const RESTING_MS = 2_000;
const LOG_LINES = 20;

export const postgresqlStandby = (server: Server): StandbyDriver => ({
  probe: (node, superuser) =>
    new KeptProbe((work) => withSession(node, superuser, work, { connectTimeoutMs: PROBE_CONNECT_MS, queryTimeoutMs: PROBE_TIMEOUT_MS }), linkReader(), {
      server: node,
    }),
  follow: (job) => follow(server, job),
  replayArchive,
  setReplay: (node, credentials) => setReplay(server, node, credentials),
  finishReplay: (node, credentials, signal) => finishReplay(server, node, credentials, signal),
});

interface Recovery extends Record<string, unknown> {
  readonly isReplica: boolean;
  readonly isPaused: boolean;
  readonly isStreaming: boolean;
  readonly isDelaying: boolean;
  readonly target: string;
  readonly upstreamHost: string | null;
  readonly replayed: string;
  readonly received: string;
  readonly lastCommitMs: number | null;
}

/** A receiver that has diverged, or whose WAL is gone, also reports that it streams. Until its first message both times are those of its start. */
const IS_STREAMING = `exists (select from pg_stat_wal_receiver where status = 'streaming' and
  case when last_msg_send_time <> last_msg_receipt_time then latest_end_lsn >= replayed else last_msg_receipt_time < now() - interval '2 s' end)`;

const RECOVERY = `
  select replica as "isReplica", case when replica then pg_get_wal_replay_pause_state() = 'paused' else false end as "isPaused",
         ${IS_STREAMING} as "isStreaming",
         exists (select from pg_stat_activity where backend_type = 'startup' and wait_event = 'RecoveryApplyDelay') as "isDelaying",
         current_setting('recovery_target_time') as target,
         coalesce((select sender_host from pg_stat_wal_receiver), substring(current_setting('primary_conninfo') from $$^host='?([^ ']+)$$)) as "upstreamHost",
         replayed::text, coalesce(pg_last_wal_receive_lsn(), '0/0')::text as received,
         floor(extract(epoch from pg_last_xact_replay_timestamp()) * 1000)::float8 as "lastCommitMs"
  from (select pg_is_in_recovery() as replica, coalesce(pg_last_wal_replay_lsn(), '0/0') as replayed) as self`;

const readRecovery = (session: Session): Promise<Recovery> => oneRow<Recovery>(session, RECOVERY);

/** A server connects only when it has replayed all of its own WAL. With a delay, that takes as long as the delay. */
const linkOf = (now: Recovery, before: Recovery = now): SourceLink['link'] => {
  if (!now.isReplica) return 'broken';
  if (now.isPaused) return now.target === '' ? 'broken' : 'stopped';
  if (now.isStreaming) return 'streaming';
  return now.isDelaying || now.replayed !== before.replayed ? 'waiting' : 'broken';
};

const linkReader = (): ((session: Session) => Promise<SourceLink>) => {
  let before: Recovery | undefined;
  return async (session) => {
    const now = await readRecovery(session);
    const link = linkOf(now, before);
    before = now;
    return {
      reachable: true,
      link,
      upstreamHost: now.upstreamHost ?? undefined,
      received: link !== 'stopped' && compareLsn(now.received, now.replayed) > 0 ? now.received : now.replayed,
      ...(now.isReplica && now.lastCommitMs !== null && { hasAllUntil: new Date(now.lastCommitMs).toISOString() }),
      ...(link === 'broken' && now.isPaused && { problem: 'replay is paused' }),
    };
  };
};

/** Only a refusal that is logged from now on counts: an older one must not cost a node its data while the network is down. */
const follow = async (server: Server, { node, source, credentials, signal }: Following): ReturnType<StandbyDriver['follow']> => {
  await followUpstream(server, node, source, credentials);
  const readLog = (): Promise<string[]> => node.machine.serviceLog(SERVICE, LOG_LINES);
  const earlier = new Set(await readLog());
  const onTimeout = async (): Promise<Error> => new ReplicaNotReady(node.name, `it cannot connect to ${source.name}.`, await server.logTail(node));
  return withSession(node, credentials.superuser, async (session) => {
    let [before, movedAt] = [await readRecovery(session), performance.now()];
    const look = async (): Promise<Awaited<ReturnType<StandbyDriver['follow']>> | undefined> => {
      const now = await readRecovery(session);
      if (now.replayed !== before.replayed) [before, movedAt] = [now, performance.now()];
      if (now.isDelaying || linkOf(now) === 'stopped' || (await isFollowing(node, source, credentials))) return 'follows';
      if (now.isPaused) await session.query('select pg_wal_replay_resume()');
      const refusal = refusalIn((await readLog()).filter((line) => !earlier.has(line)));
      if (refusal !== undefined) return /already been removed|replication slot/.test(refusal) ? 'lacks-log' : 'diverged';
      if (performance.now() - movedAt > CONNECT_MS) throw await onTimeout();
      return undefined;
    };
    return waitFor(look, { timeoutMs: Infinity, intervalMs: 100, signal, onTimeout });
  });
};

/** Replay is paused meanwhile, so that it cannot pass the time between the check and the restart that a target needs. */
const setReplay = async (server: Server, node: EngineNode, credentials: EngineCredentials): Promise<'set' | 'too-late'> => {
  const { stopAt } = { ...node.standby };
  await server.start(node, credentials);
  const outcome = await withSession(node, credentials.superuser, async (session) => {
    const { target, isPaused } = await readRecovery(session);
    if (stopAt !== undefined) await pauseReplay(node, session);
    if (stopAt !== undefined && (await appliedUntilMs(session)) >= Date.parse(stopAt)) {
      // At a target, this would end the recovery.
      if (target === '' && !isPaused) await session.query('select pg_wal_replay_resume()');
      return 'too-late';
    }
    // Before a stop, since the source keeps the last feedback that it has got.
    if (isLate(node)) await session.query(`alter system reset ${FEEDBACK}`).then(() => reloadAndWait(node, session));
    const kept = (await node.machine.readFile(LAYOUT.upstreamConfig)).split(/(?<=\n)/).filter((line) => !line.startsWith('recovery_'));
    await node.machine.writeFile(LAYOUT.upstreamConfig, kept.join('') + renderReplay(node.standby), { mode: 0o600 });
    if (stopAt !== undefined || target !== '') return 'restart';
    await reloadAndWait(node, session);
    return 'set';
  });
  if (outcome !== 'restart') return outcome;
  await server.stopInAnyCase(node, STOP_TIMEOUT_MS);
  await server.start(node, credentials);
  return 'set';
};

/** A server that has replayed no commit since its start has those until its checkpoint, whose time is cut to seconds. */
const appliedUntilMs = async (session: Session): Promise<number> => {
  const checkpoint = 'select extract(epoch from checkpoint_time)::float8 * 1000 + 999 as ms from pg_control_checkpoint()';
  return (await readRecovery(session)).lastCommitMs ?? (await oneRow<{ ms: number }>(session, checkpoint)).ms;
};

/** A server that waits for its delay confirms no pause, but takes it before the commit. */
const pauseReplay = async (node: EngineNode, session: Session): Promise<void> => {
  await session.query('select pg_wal_replay_pause()');
  const onTimeout = (): Error => new ReplicaNotReady(node.name, `its replay did not pause within ${CONNECT_MS / 1000} s.`);
  const look = (): Promise<true | undefined> => readRecovery(session).then(({ isPaused, isDelaying }) => isPaused || isDelaying || undefined);
  await waitFor(look, { timeoutMs: CONNECT_MS, intervalMs: 20, onTimeout });
};

/** A promotion ignores the delay. It fails before the target is reached, so a target without any later commit is removed. */
const finishReplay = async (server: Server, node: EngineNode, credentials: EngineCredentials, signal: AbortSignal): Promise<void> => {
  const isUnreached = await withKeptSession(node, credentials.superuser, async (session) => {
    let [replayed, movedAt] = ['', performance.now()];
    const look = async (): Promise<'ready' | 'unreached' | undefined> => {
      const now = await readRecovery(session);
      if (!now.isReplica || now.target === '' || now.isPaused) return 'ready';
      const isBusy = (await session.query(`select from pg_stat_activity where backend_type = 'startup' and ${IS_OUT_OF_WAL}`)).length === 0;
      if (now.replayed !== replayed || isBusy) [replayed, movedAt] = [now.replayed, performance.now()];
      return performance.now() - movedAt > RESTING_MS ? 'unreached' : undefined;
    };
    const onTimeout = (): Error => new ReplicaNotReady(node.name, 'it has not reached the time at which it stops.');
    return (await waitFor(look, { timeoutMs: Infinity, intervalMs: 100, signal, onTimeout })) === 'unreached';
  });
  if (!isUnreached) return;
  await server.stopInAnyCase(node, STOP_TIMEOUT_MS);
  // Without its upstream, it gets no commit from after the target either.
  await node.machine.writeFile(LAYOUT.upstreamConfig, '', { mode: 0o600 });
  await server.start(node, credentials);
};

const IS_OUT_OF_WAL = `wait_event in ('RecoveryWalStream', 'RecoveryRetrieveRetryInterval')`;

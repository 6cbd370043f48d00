// Puts a delay or a stop in force. Neither server can stop at a time, so the driver looks up the transaction in the relay log.
import type { Replay } from '@holdfast/domain';
import { waitFor, whileWriting } from '@holdfast/infra/waiting';
import { ReplicaNotReady, WrongNodeState } from '../../kit/node-errors.js';
import { whyBlocked } from '../lag.js';
import { LAYOUT, roleOf } from '../layout.js';
import { type Applier, endOfRelayLog, noteStandby, readApplier, readLog, requireApplier, runApplier, type Steering, stopApplier } from './applier.js';
import { delayFor, PAUSED_SECONDS, type StandbyRole, STOPPED_SECONDS } from './delay.js';

/** A longer replay goes on by itself. The node then receives nothing until `follow` is called, unless it is a MySQL server. */
const PATIENCE_MS = 5_000;
const POLL_MS = 20;
/** InnoDB refreshes its list of transactions only when nobody has read it for 100 ms. */
const LOCK_CHECK_INTERVAL_MS = 250;

export interface Replaying extends Steering {
  /** Present if the replay must be finished: ends the sessions of readers whose locks hold it up. */
  readonly unblock?: (() => Promise<void>) | undefined;
  /** The node has received every commit before its `stopAt`. */
  readonly hasAll?: boolean;
}

export const setReplay = async (job: Replaying, replay: Replay): Promise<'set' | 'too-late'> => {
  const before = await requireApplier(job.session);
  const isAtEnd = await endOfRelayLog(job, before);
  if (replay.stopAt !== undefined) return stopAt(job, replay.stopAt, before, isAtEnd);
  await noteStandby(job, { stopAt: undefined });
  const seconds = delayFor(replay);
  // The backlog of a node that streams without a delay is only a moment old, and it gets that again.
  const isCurrent = before.receiving && before.applying && before.delaySeconds === 0 && job.unblock === undefined;
  await runApplier(job, seconds, !isCurrent && !isAtEnd(before));
  if (seconds > 0 || isCurrent) return 'set';
  const isDone = await endOfRelayLog(job, await requireApplier(job.session));
  if (await awaitApplier(job, isDone)) await runApplier(job, 0, !(await requireApplier(job.session)).isByFile);
  return 'set';
};

/** Applies all that a promotion may apply. Does nothing to a server that no longer has an upstream. */
export const finishReplay = async (job: Replaying, { stopAt: time }: StandbyRole): Promise<void> => {
  if ((await readApplier(job.session)) === undefined) return;
  if ((await setReplay(job, time === undefined ? {} : { stopAt: time })) === 'too-late') throw tooLate(job.node.name, time);
};

export const tooLate = (name: string, time = ''): Error =>
  new WrongNodeState(name, `it cannot stop at ${time}, because it has applied later commits. Remove that node, or let the standby go on.`);

const stopAt = async (job: Replaying, time: string, before: Applier, isAtEnd: (now: Applier) => boolean): Promise<'set' | 'too-late'> => {
  const { session } = job;
  const known = (await roleOf(job.node))?.standby?.stopAt;
  if (known === time && before.delaySeconds === STOPPED_SECONDS) return 'set';
  const hasPassed = async (): Promise<boolean> =>
    (known === undefined || Date.parse(known) > Date.parse(time)) && (await readLog(job, time, ['passed'])).length > 0;
  if (await hasPassed()) return 'too-late';
  // A relay log without a backlog is not searched: after a restart, the server's place in it means nothing.
  if (isAtEnd(before) && !before.applying) await runApplier(job, PAUSED_SECONDS, false);
  const stopped = await stopApplier(job, PAUSED_SECONDS);
  const isDone = (now: Applier): boolean => isAtEnd(now) && session.dialect.hasReached(now.applied, stopped.received);
  if (await hasPassed()) {
    await runApplier(job, before.delaySeconds, !isDone(stopped) && !(before.receiving && before.delaySeconds === 0));
    return 'too-late';
  }
  await noteStandby(job, { stopAt: time });
  const [file, offset, gtid] = await readLog(job, time, ['find', stopped.file, String(stopped.offset)]);
  if (file !== undefined || !isDone(stopped)) {
    await stopApplier(job, 0);
    await session.query(`START REPLICA SQL_THREAD ${until(stopped, file, gtid)}`, [gtid ?? file ?? stopped.received, Number(offset)]);
    if (!(await awaitApplier(job, file === undefined ? isDone : (now) => !now.applying))) return 'set';
  }
  const now = await requireApplier(session);
  await runApplier(job, file !== undefined || job.hasAll === true ? STOPPED_SECONDS : PAUSED_SECONDS, now.hasBacklog || !isAtEnd(now));
  return 'set';
};

/** Without a later transaction, it must still apply none that arrives meanwhile. */
const until = ({ isByFile }: Applier, file: string | undefined, gtid: string | undefined): string => {
  if (file === undefined) return isByFile ? '' : 'UNTIL SQL_AFTER_GTIDS = ?';
  return gtid === undefined ? 'UNTIL RELAY_LOG_FILE = ?, RELAY_LOG_POS = ?' : 'UNTIL SQL_BEFORE_GTIDS = ?';
};

/** Returns false if the replay need not be finished and takes long. Errors give only their number: the server's message may quote rows. */
export const awaitApplier = async (job: Replaying, isDone: (now: Applier) => boolean, patienceMs = job.unblock ? Infinity : PATIENCE_MS): Promise<boolean> => {
  const { node, session, signal, unblock } = job;
  const begun = performance.now();
  let lockCheckAt = begun + LOCK_CHECK_INTERVAL_MS;
  const failure = (why: string): Error =>
    new ReplicaNotReady(node.name, `it cannot apply the transactions that it has received: ${why}. See the server's log.`);
  const look = async (): Promise<{ isDone: boolean } | undefined> => {
    const now = await requireApplier(session);
    if (now.applyError !== 0) throw failure(`error ${now.applyError}`);
    if (isDone(now)) return { isDone: true };
    if (performance.now() - begun > patienceMs) return { isDone: false };
    if (unblock === undefined || performance.now() < lockCheckAt) return undefined;
    if ((await whyBlocked(session)) !== undefined) await unblock();
    lockCheckAt = performance.now() + LOCK_CHECK_INTERVAL_MS;
    return undefined;
  };
  const limits = { ...whileWriting(node.machine, LAYOUT.data), intervalMs: POLL_MS, ...(signal && { signal }) };
  return (await waitFor(look, { ...limits, onTimeout: () => failure('its replay has stalled') })).isDone;
};
